"""One module per Kafka API: its request, its response, and the changes in each version.

The modules contain only declarations; `codec` compiles them. This package maps the API key in a
request header to the two message classes. It imports a module on first use, so that brokers and
clients load only the APIs that they need.

A module has the name of the API in snake_case, and its classes are named after the API plus Request
or Response. Fields have Kafka's names in snake_case. Modules do not share structures, because
Kafka's messages change independently of each other: a field can be tagged in one `NodeEndpoint` and
not in another.

The client also uses sasl_handshake and sasl_authenticate, which the broker does not serve.
"""

import functools
from enum import IntEnum
from importlib import import_module
from importlib.util import find_spec
from typing import Any


class ApiKey(IntEnum):
    """The keys of Kafka's APIs, also of those that have no module here. Kafka 4 removed 4 to 7."""

    PRODUCE = 0
    FETCH = 1
    LIST_OFFSETS = 2
    METADATA = 3
    OFFSET_COMMIT = 8
    OFFSET_FETCH = 9
    FIND_COORDINATOR = 10
    JOIN_GROUP = 11
    HEARTBEAT = 12
    LEAVE_GROUP = 13
    SYNC_GROUP = 14
    DESCRIBE_GROUPS = 15
    LIST_GROUPS = 16
    SASL_HANDSHAKE = 17
    API_VERSIONS = 18
    CREATE_TOPICS = 19
    DELETE_TOPICS = 20
    DELETE_RECORDS = 21
    INIT_PRODUCER_ID = 22
    OFFSET_FOR_LEADER_EPOCH = 23
    ADD_PARTITIONS_TO_TXN = 24
    ADD_OFFSETS_TO_TXN = 25
    END_TXN = 26
    WRITE_TXN_MARKERS = 27
    TXN_OFFSET_COMMIT = 28
    DESCRIBE_ACLS = 29
    CREATE_ACLS = 30
    DELETE_ACLS = 31
    DESCRIBE_CONFIGS = 32
    ALTER_CONFIGS = 33
    ALTER_REPLICA_LOG_DIRS = 34
    DESCRIBE_LOG_DIRS = 35
    SASL_AUTHENTICATE = 36
    CREATE_PARTITIONS = 37
    CREATE_DELEGATION_TOKEN = 38
    RENEW_DELEGATION_TOKEN = 39
    EXPIRE_DELEGATION_TOKEN = 40
    DESCRIBE_DELEGATION_TOKEN = 41
    DELETE_GROUPS = 42
    ELECT_LEADERS = 43
    INCREMENTAL_ALTER_CONFIGS = 44
    ALTER_PARTITION_REASSIGNMENTS = 45
    LIST_PARTITION_REASSIGNMENTS = 46
    OFFSET_DELETE = 47
    DESCRIBE_CLIENT_QUOTAS = 48
    ALTER_CLIENT_QUOTAS = 49
    DESCRIBE_USER_SCRAM_CREDENTIALS = 50
    ALTER_USER_SCRAM_CREDENTIALS = 51
    VOTE = 52
    BEGIN_QUORUM_EPOCH = 53
    END_QUORUM_EPOCH = 54
    DESCRIBE_QUORUM = 55
    ALTER_PARTITION = 56
    UPDATE_FEATURES = 57
    ENVELOPE = 58
    FETCH_SNAPSHOT = 59
    DESCRIBE_CLUSTER = 60
    DESCRIBE_PRODUCERS = 61
    BROKER_REGISTRATION = 62
    BROKER_HEARTBEAT = 63
    UNREGISTER_BROKER = 64
    DESCRIBE_TRANSACTIONS = 65
    LIST_TRANSACTIONS = 66
    ALLOCATE_PRODUCER_IDS = 67
    CONSUMER_GROUP_HEARTBEAT = 68
    CONSUMER_GROUP_DESCRIBE = 69
    CONTROLLER_REGISTRATION = 70
    GET_TELEMETRY_SUBSCRIPTIONS = 71
    PUSH_TELEMETRY = 72
    ASSIGN_REPLICAS_TO_DIRS = 73
    LIST_CONFIG_RESOURCES = 74
    DESCRIBE_TOPIC_PARTITIONS = 75
    SHARE_GROUP_HEARTBEAT = 76
    SHARE_GROUP_DESCRIBE = 77
    SHARE_FETCH = 78
    SHARE_ACKNOWLEDGE = 79
    ADD_RAFT_VOTER = 80
    REMOVE_RAFT_VOTER = 81
    UPDATE_RAFT_VOTER = 82
    INITIALIZE_SHARE_GROUP_STATE = 83
    READ_SHARE_GROUP_STATE = 84
    WRITE_SHARE_GROUP_STATE = 85
    DELETE_SHARE_GROUP_STATE = 86
    READ_SHARE_GROUP_STATE_SUMMARY = 87
    STREAMS_GROUP_HEARTBEAT = 88
    STREAMS_GROUP_DESCRIBE = 89
    DESCRIBE_SHARE_GROUP_OFFSETS = 90
    ALTER_SHARE_GROUP_OFFSETS = 91
    DELETE_SHARE_GROUP_OFFSETS = 92


API_MODULES: dict[int, str] = {key: name.lower() for name, key in ApiKey.__members__.items()}
"""The name that the module of each API has or would have, by API key."""


def declared_apis() -> dict[int, str]:
    """Return the name of each API's module in this package, by the API's key."""
    return {int(key): module for key, module in API_MODULES.items() if _exists(module)}


def api_name(api_key: int) -> str:
    """Return Kafka's name of the API, such as `ListOffsets`; `API 99` for an unknown key."""
    module = API_MODULES.get(api_key)
    return f"API {api_key}" if module is None else module.title().replace("_", "")


def request_class(api_key: int) -> type[Any] | None:
    """Return the class of the API's request, or None if the API has no module."""
    return _load(api_key, "Request") if api_key in API_MODULES else None


def response_class(api_key: int) -> type[Any] | None:
    """Return the class of the API's response, or None if the API has no module."""
    return _load(api_key, "Response") if api_key in API_MODULES else None


@functools.cache
def _load(api_key: int, kind: str) -> type[Any] | None:
    module = API_MODULES[api_key]
    if not _exists(module):
        return None
    return getattr(import_module(f".{module}", __name__), api_name(api_key) + kind)


def _exists(module: str) -> bool:
    return find_spec(f".{module}", __name__) is not None

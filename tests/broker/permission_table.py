"""API x ACLs x resource: requests with the permissions that they need, and sets of ACLs.

The table states Kafka's rules a second time, independently of `routes.py`. It is sent to our broker
and to Apache Kafka. An allowed request changes nothing that a later one depends on.
"""

from collections.abc import Iterator
from typing import Any, NamedTuple

from minikafka import Acl
from minikafka.broker.requests.routes import APIS
from minikafka.protocol.acls import CLUSTER_NAME, RESOURCE_OPERATIONS
from minikafka.protocol.api import ApiKey, request_class
from minikafka.protocol.api.fetch import ReplicaState
from minikafka.protocol.codec import schema_of
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.schema import Array

from .in_process import RawClient, batch_of

PRINCIPAL = "User:stranger"
PREFIX = "acl-"
"""The ACLs are for the names that begin with it."""
TOPIC, MISSING = "acl-orders", "acl-missing"
DENIED = {each for each in ErrorCode if each.name.endswith("AUTHORIZATION_FAILED")}
READ_GROUP, WRITE_ID = "read group", "write transactional-id"
NODES = "cluster-action cluster"


class Case(NamedTuple):
    """A request. `needs` has "operation resource" separated by commas, and alternatives by "|"."""

    api: str
    needs: str
    values: dict[str, Any] = {}
    versions: range = range(100)
    label: str = ""

    def __str__(self) -> str:
        return f"{self.api} {self.label}".strip()

    def served_versions(self) -> list[int]:
        first, last = APIS[ApiKey[self.api.upper()]].versions
        return [each for each in self.versions if first <= each <= last]

    def is_allowed(self, allowed: set[str]) -> bool:
        needed = filter(None, self.needs.split(", "))
        return all(allowed & set(each.split(" | ")) for each in needed)


def config_cases(api: str, operation: str) -> list[Case]:
    resources = {"topic": (2, None), "cluster": (4, ""), "group": (32, "acl-group")}
    return [
        Case(
            api,
            f"{operation} {kind}",
            {"resource_type": code, "configs": []}
            | ({} if name is None else {"resource_name": name}),
            label=kind,
        )
        for kind, (code, name) in resources.items()
    ]


FOLLOWER = {"replica_id": 9}
IN_TRANSACTION = {"records": batch_of(producer=(7, 0, 0), transactional=True)}
NEW_SHARE_GROUP = {"group_id": "acl-share", "partition_index": 5}
BY_INDEX = {"partition_indexes": [5]}
TO_CREATE = {"name": "acl-invalid!", "allow_auto_topic_creation": True}
CASES = (
    Case("produce", "write topic", {"transactional_id": None}),
    Case("produce", f"{WRITE_ID}, write topic", IN_TRANSACTION | {"index": 5}, label="transaction"),
    Case("fetch", "read topic"),
    Case("fetch", NODES, FOLLOWER, label="follower"),
    Case("list_offsets", "describe topic"),
    Case("list_offsets", "describe topic", FOLLOWER, label="follower"),
    Case("metadata", "describe topic", versions=range(12, 100), label="by id"),
    Case("metadata", "describe topic", {"topic_id": bytes(16)}, range(4, 100), "by name"),
    Case(
        "metadata",
        "describe topic, create topic | create cluster",
        TO_CREATE | {"topic_id": bytes(16)},
        label="creation",
    ),
    Case("offset_commit", f"{READ_GROUP}, read topic"),
    Case("offset_fetch", "describe group, describe topic", {"member_id": None}),
    Case("find_coordinator", "describe group"),
    Case("find_coordinator", "describe transactional-id", {"key_type": 1}, range(1, 100), "id"),
    Case("join_group", READ_GROUP),
    Case("heartbeat", READ_GROUP),
    Case("leave_group", READ_GROUP),
    Case("sync_group", READ_GROUP),
    Case("describe_groups", "describe group"),
    Case("list_groups", ""),
    Case("api_versions", "", versions=range(4)),
    Case("create_topics", "create topic | create cluster"),
    Case("delete_topics", "delete topic | delete cluster, describe topic | delete cluster"),
    Case("delete_records", "delete topic"),
    Case("init_producer_id", WRITE_ID, {"producer_id": -1, "producer_epoch": -1}),
    Case(
        "init_producer_id",
        "write topic | idempotent-write cluster",
        {"transactional_id": None, "producer_id": -1, "producer_epoch": -1},
        label="idempotence",
    ),
    Case("offset_for_leader_epoch", f"describe topic | {NODES}"),
    Case("offset_for_leader_epoch", f"describe topic | {NODES}", FOLLOWER, label="follower"),
    Case("add_partitions_to_txn", f"{WRITE_ID}, write topic", versions=range(4)),
    Case("add_partitions_to_txn", NODES, versions=range(4, 100), label="broker"),
    Case("add_offsets_to_txn", f"{WRITE_ID}, {READ_GROUP}"),
    Case("end_txn", WRITE_ID),
    Case("write_txn_markers", f"alter cluster | {NODES}", BY_INDEX),
    Case("txn_offset_commit", f"{WRITE_ID}, {READ_GROUP}, read topic", {"partition_index": 5}),
    Case("describe_acls", "describe cluster"),
    Case("create_acls", "alter cluster", {"resource_type": 2, "resource_name": ""}),
    Case("delete_acls", "alter cluster"),
    *config_cases("describe_configs", "describe-configs"),
    *config_cases("alter_configs", "alter-configs"),
    *config_cases("incremental_alter_configs", "alter-configs"),
    Case("alter_replica_log_dirs", "alter cluster"),
    Case("describe_log_dirs", "describe cluster"),
    Case("create_partitions", "alter topic", {"assignments": None}),
    Case("delete_groups", "delete group"),
    Case("elect_leaders", "alter cluster"),
    Case("alter_partition_reassignments", "alter cluster", {"replicas": None}),
    Case("list_partition_reassignments", "describe cluster"),
    Case("offset_delete", "delete group, read topic", {"partition_index": 5}),
    Case("describe_client_quotas", "describe-configs cluster", {"components": []}),
    Case("describe_user_scram_credentials", "describe cluster"),
    Case("alter_user_scram_credentials", "alter cluster", {"upsertions": []}),
    Case("describe_quorum", "describe cluster"),
    Case("describe_cluster", ""),
    Case("describe_producers", "read topic"),
    Case("unregister_broker", "alter cluster"),
    Case("describe_transactions", "describe transactional-id"),
    Case("list_transactions", ""),
    Case(
        "consumer_group_heartbeat",
        f"{READ_GROUP}, describe topic",
        {"subscribed_topic_names": [TOPIC], "member_epoch": 7},
    ),
    Case("consumer_group_describe", "describe group", {"group_ids": ["acl-group"]}),
    Case("list_config_resources", "describe-configs cluster"),
    Case("describe_topic_partitions", "describe topic"),
    Case("initialize_share_group_state", NODES, {"partition": 5}),
    Case("read_share_group_state", NODES, {"partition": 5}),
    Case("write_share_group_state", NODES, {"partition": 5}),
    Case("delete_share_group_state", NODES, {"partition": 5}),
    Case("read_share_group_state_summary", NODES, {"partition": 5}),
    Case("share_group_heartbeat", f"{READ_GROUP}, describe topic", {"member_epoch": 7}),
    Case("share_group_describe", "describe group", {"group_ids": ["acl-group"]}),
    Case(
        "share_fetch",
        f"{READ_GROUP}, read topic",
        {"acknowledgement_batches": [], "max_records": 1},
    ),
    Case("share_acknowledge", READ_GROUP),
    Case("describe_share_group_offsets", "describe group, describe topic"),
    Case("alter_share_group_offsets", f"{READ_GROUP}, read topic", NEW_SHARE_GROUP),
    Case("delete_share_group_offsets", "delete group, read topic"),
)
_VALUES: dict[str, Any] = {
    **dict.fromkeys(("group_id", "key"), "acl-group"),
    **dict.fromkeys(("transactional_id", "v3_and_below_transactional_id"), "acl-id"),
    **dict.fromkeys(("coordinator_keys", "groups_names", "transactional_ids"), ("acl-a",)),
    **dict.fromkeys(("member_id", "protocol_type", "protocol_name", "path"), "x"),
    **dict.fromkeys(("client_software_name", "client_software_version"), "x"),
    **dict.fromkeys(("resource_type_filter", "pattern_type_filter"), 1),
    **dict.fromkeys(("operation", "permission_type", "resource_pattern_type"), 3),
    **dict.fromkeys(("assignments", "configs", "forgotten_topics_data"), ()),
    **dict.fromkeys(("generation_id", "generation_id_or_member_epoch", "producer_id"), 7),
    **dict.fromkeys(("validate_only", "include_authorized_operations"), True),
    **dict.fromkeys(("include_cluster_authorized_operations",), True),
    **dict.fromkeys(("include_topic_authorized_operations",), True),
    **dict.fromkeys(("acks", "num_partitions", "replication_factor", "mechanism"), 1),
    **{"principal_filter": "User:nobody", "principal": "User:nobody", "host": "*"},
    **{"records": batch_of(), "allow_auto_topic_creation": False, "replica_id": -1},
    **{"timeout_ms": 30_000, "timestamp": -1, "broker_id": 99, "count": 2},
}


def request_of(case: Case, version: int, name: str, topic_id: bytes) -> Any:
    """Return the request for one topic, with one element in each array."""
    names = dict.fromkeys(("name", "topic", "topic_name", "resource_name"), name)
    lists = dict.fromkeys(("topic_names", "subscribed_topic_names"), (name,))
    values = _VALUES | names | lists | {"topic_id": topic_id} | case.values
    return _build(request_class(ApiKey[case.api.upper()]), version, values)


def _build(cls: Any, version: int, values: dict[str, Any]) -> Any:
    made = cls()
    fields = {each.name: each for each in schema_of(cls).fields if version in each.versions}
    for name, field in fields.items():
        element = field.type.element if isinstance(field.type, Array) else None
        if name in values:
            value = values[name]
            setattr(made, name, list(value) if isinstance(value, tuple) else value)
        elif isinstance(element, type):
            setattr(made, name, [_build(element, version, values)])
        elif name in ("partitions", "partition_indexes", "groups"):
            setattr(made, name, ["acl-group" if name == "groups" else 0])
        elif name == "replica_state":
            made.replica_state = ReplicaState(replica_id=values["replica_id"])
    if {"name", "topic_id"} <= fields.keys() and any(made.topic_id):
        made.name = None
    return made


class Scenario(NamedTuple):
    """The ACLs of PRINCIPAL, and what they allow."""

    name: str
    acls: list[Acl]
    allowed: set[str]


def scenarios() -> Iterator[Scenario]:
    """Yield no ACL, all operations, only each operation, and all except each operation."""
    kinds = ("topic", "group", "transactional-id", "cluster")
    pairs = [(str(each), kind) for kind in kinds for each in RESOURCE_OPERATIONS[kind]]
    pairs += [("delete", "cluster")]
    everything = {" ".join(each) for each in pairs}
    allow_all = [acl("all", kind) for kind in kinds]
    yield Scenario("no ACL", [], set())
    yield Scenario("all", allow_all, everything)
    for operation, kind in pairs:
        name = f"{operation} {kind}"
        implied = dict.fromkeys(("read", "write", "delete", "alter"), "describe")
        implied["alter-configs"] = "describe-configs"
        allowed = {name, f"{implied.get(operation, operation)} {kind}"}
        yield Scenario(f"only {name}", [acl(operation, kind)], allowed)
        denying = acl(operation, kind)._replace(permission="deny")
        yield Scenario(f"all except {name}", [*allow_all, denying], everything - {name})


def acl(operation: str, kind: str) -> Acl:
    """Return the ACL that allows PRINCIPAL an operation on the resources of the table."""
    if kind == "cluster":
        return Acl(PRINCIPAL, operation, kind, CLUSTER_NAME)
    return Acl(PRINCIPAL, operation, kind, PREFIX, "prefixed")


async def responses(
    client: RawClient, scenario: Scenario, topic_id: bytes
) -> dict[tuple[str, int, str], Any]:
    """Send the table; return the responses by case, version and topic.

    Most scenarios send the newest version for the existing topic, and the oldest for a missing one.
    """
    found = {}
    for case in CASES:
        versions = case.served_versions()
        wanted = [(versions[-1], TOPIC), (versions[0], MISSING)]
        if scenario.name in ("no ACL", "all"):
            wanted = [(version, name) for version in versions for name in (TOPIC, MISSING)]
        for version, name in wanted:
            if case.api == "delete_topics" and name == TOPIC and case.is_allowed(scenario.allowed):
                continue
            request = request_of(case, version, name, topic_id if name == TOPIC else b"?" * 16)
            found[str(case), version, name] = await client.call(request, version)
    return found


def values_of(message: Any, *endings: str) -> list[Any]:
    """Return the values of all fields of a message whose names end in one of these ways."""
    if isinstance(message, list):
        return [value for each in message for value in values_of(each, *endings)]
    if not hasattr(type(message), "__kafka__"):
        return []
    fields = {each.name: getattr(message, each.name) for each in schema_of(type(message)).fields}
    own = [value for name, value in fields.items() if name.endswith(endings)]
    return own + values_of(list(fields.values()), *endings)


def denials(response: Any) -> set[int]:
    """Return the errors of authorization in a response."""
    hidden = values_of(response, "topic_config_error_code")
    return set() if any(hidden) else DENIED & set(values_of(response, "error_code"))

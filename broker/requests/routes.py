"""The APIs that the broker serves: one row for each, and a route for each of its versions.

`api.py` explains the columns. A row has a version only if its handler implements all of it.
Handlers and messages are imported, and their codecs compiled, at the first request, so that a node
starts quickly.

**Chapters.** The broker of a chapter of the tutorials neither advertises nor serves the APIs of
later chapters. An API belongs to the chapter that explains it or its subject. Some
come earlier because ordinary clients need them. Fetch is in chapter 5: librdkafka sends the current
record format only to brokers that support Fetch 4. And in chapter 6, consumers without a group can
already commit offsets, and find the coordinator for it.
"""

import functools
from collections.abc import Mapping
from importlib import import_module

from ...protocol.api import ApiKey, request_class, response_class
from ...protocol.codec import decoder_of, encoder_of
from ...protocol.header import has_flexible_request_header, has_flexible_response_header
from .api import AT_ONCE, CONFIRMED, FORWARDED, IN_TURN, LOCAL, PIPELINED, RECORDS, UNCONFIRMED, Api
from .dispatcher import FindRoute
from .exchange import Handle, Route
from .forwarding import forwarding
from .permissions import (
    ALTER,
    ALTER_CONFIGS,
    ANYONE,
    CLUSTER,
    CLUSTER_ACTION,
    CONFIG_RESOURCE,
    CREATE,
    DELETE,
    DESCRIBE,
    DESCRIBE_CONFIGS,
    FOR_GROUPS,
    FOR_OTHER_KEYS,
    FOR_TRANSACTIONS,
    FROM_BROKER,
    GROUP,
    READ,
    TOPIC,
    TRANSACTIONAL_ID,
    WRITE,
    in_handler,
    needs,
)

# fmt: off
_ROWS = (
    #   handler                            versions scheduling forwarding confirmation chapter
    #   requires
    Api("produce",                         (3, 13), RECORDS,   LOCAL,     CONFIRMED,    5,
        needs(WRITE, TRANSACTIONAL_ID, "transactional_id") + needs(WRITE, TOPIC, "topic_data")),
    Api("fetch",                           (4, 18), AT_ONCE,   LOCAL,     CONFIRMED,    5,
        in_handler(READ, TOPIC) + in_handler(CLUSTER_ACTION, CLUSTER, "instead, as a follower")),
    Api("list_offsets",                    (1, 11), IN_TURN,   LOCAL,     CONFIRMED,    6,
        needs(DESCRIBE, TOPIC, "topics")),
    Api("metadata",                        (0, 13), IN_TURN,   LOCAL,     UNCONFIRMED,  4,
        in_handler(DESCRIBE, TOPIC) + in_handler(CREATE, TOPIC, "or cluster, to create it")),
    Api("offset_commit",                   (2, 10), AT_ONCE,   LOCAL,     CONFIRMED,    6,
        needs(READ, GROUP, "group_id") + needs(READ, TOPIC, "topics")),
    Api("offset_fetch",                    (1, 10), IN_TURN,   LOCAL,     CONFIRMED,    6,
        needs(DESCRIBE, GROUP, "group_id", "groups") + in_handler(DESCRIBE, TOPIC)),
    Api("find_coordinator",                (0, 6),  IN_TURN,   LOCAL,     UNCONFIRMED,  6,
        needs(DESCRIBE, GROUP, "key", "coordinator_keys", when=FOR_GROUPS)
        + needs(DESCRIBE, TRANSACTIONAL_ID, "key", "coordinator_keys", when=FOR_TRANSACTIONS)
        + needs(CLUSTER_ACTION, CLUSTER, "key", "coordinator_keys", when=FOR_OTHER_KEYS)),
    Api("join_group",                      (0, 9),  IN_TURN,   LOCAL,     CONFIRMED,    7,
        needs(READ, GROUP, "group_id")),
    Api("heartbeat",                       (0, 4),  IN_TURN,   LOCAL,     CONFIRMED,    7,
        needs(READ, GROUP, "group_id")),
    Api("leave_group",                     (0, 5),  IN_TURN,   LOCAL,     UNCONFIRMED,  7,
        needs(READ, GROUP, "group_id")),
    Api("sync_group",                      (0, 5),  IN_TURN,   LOCAL,     CONFIRMED,    7,
        needs(READ, GROUP, "group_id")),
    Api("describe_groups",                 (0, 6),  IN_TURN,   LOCAL,     UNCONFIRMED,  7,
        needs(DESCRIBE, GROUP, "groups")),
    Api("list_groups",                     (0, 5),  IN_TURN,   LOCAL,     UNCONFIRMED,  7,
        in_handler(DESCRIBE, GROUP, "or cluster")),
    Api("sasl_handshake",                  (0, 1),  IN_TURN,   LOCAL,     UNCONFIRMED, 10,
        ANYONE),
    Api("api_versions",                    (0, 5),  IN_TURN,   LOCAL,     UNCONFIRMED,  1,
        ANYONE),
    Api("create_topics",                   (2, 7),  IN_TURN,   FORWARDED, UNCONFIRMED,  4,
        needs(CREATE, TOPIC, "topics", unless=CREATE)
        + in_handler(DESCRIBE_CONFIGS, TOPIC, "to get its options")),
    Api("delete_topics",                   (1, 6),  IN_TURN,   FORWARDED, UNCONFIRMED,  4,
        needs(DELETE, TOPIC, "topic_names", "topics", unless=DELETE)
        + needs(DESCRIBE, TOPIC, "topic_names", "topics", unless=DELETE)),
    Api("delete_records",                  (0, 2),  IN_TURN,   LOCAL,     UNCONFIRMED,  5,
        needs(DELETE, TOPIC, "topics")),
    Api("init_producer_id",                (0, 5),  IN_TURN,   LOCAL,     CONFIRMED,    5,
        needs(WRITE, TRANSACTIONAL_ID, "transactional_id")
        + in_handler(WRITE, TOPIC, "without that id: any topic, or idempotent-write cluster")),
    Api("offset_for_leader_epoch",         (2, 4),  IN_TURN,   LOCAL,     CONFIRMED,    8,
        needs(DESCRIBE, TOPIC, "topics", unless=CLUSTER_ACTION)),
    Api("add_partitions_to_txn",           (0, 5),  PIPELINED, LOCAL,     CONFIRMED,   12,
        needs(WRITE, TRANSACTIONAL_ID, "v3_and_below_transactional_id")
        + in_handler(WRITE, TOPIC) + needs(CLUSTER_ACTION, CLUSTER, when=FROM_BROKER)),
    Api("add_offsets_to_txn",              (0, 4),  AT_ONCE,   LOCAL,     CONFIRMED,   12,
        needs(WRITE, TRANSACTIONAL_ID, "transactional_id") + needs(READ, GROUP, "group_id")),
    Api("end_txn",                         (0, 5),  AT_ONCE,   LOCAL,     CONFIRMED,   12,
        needs(WRITE, TRANSACTIONAL_ID, "transactional_id")),
    Api("write_txn_markers",               (1, 2),  PIPELINED, LOCAL,     UNCONFIRMED, 12,
        needs(ALTER, CLUSTER, unless=CLUSTER_ACTION)),
    Api("txn_offset_commit",               (0, 6),  AT_ONCE,   LOCAL,     CONFIRMED,   12,
        needs(WRITE, TRANSACTIONAL_ID, "transactional_id") + needs(READ, GROUP, "group_id")
        + needs(READ, TOPIC, "topics")),
    Api("describe_acls",                   (1, 3),  IN_TURN,   LOCAL,     UNCONFIRMED,  4,
        needs(DESCRIBE, CLUSTER)),
    Api("create_acls",                     (1, 3),  IN_TURN,   FORWARDED, UNCONFIRMED,  4,
        needs(ALTER, CLUSTER)),
    Api("delete_acls",                     (1, 3),  IN_TURN,   FORWARDED, UNCONFIRMED,  4,
        needs(ALTER, CLUSTER)),
    Api("describe_configs",                (1, 4),  IN_TURN,   LOCAL,     UNCONFIRMED,  4,
        needs(DESCRIBE_CONFIGS, CONFIG_RESOURCE, "resources")),
    Api("alter_configs",                   (0, 2),  IN_TURN,   FORWARDED, UNCONFIRMED,  4,
        needs(ALTER_CONFIGS, CONFIG_RESOURCE, "resources")),
    Api("alter_replica_log_dirs",          (1, 2),  IN_TURN,   LOCAL,     UNCONFIRMED,  4,
        needs(ALTER, CLUSTER)),
    Api("describe_log_dirs",               (1, 5),  IN_TURN,   LOCAL,     UNCONFIRMED,  4,
        needs(DESCRIBE, CLUSTER)),
    Api("sasl_authenticate",               (0, 2),  IN_TURN,   LOCAL,     UNCONFIRMED, 10,
        ANYONE),
    Api("create_partitions",               (0, 3),  IN_TURN,   FORWARDED, UNCONFIRMED,  4,
        needs(ALTER, TOPIC, "topics")),
    Api("delete_groups",                   (0, 3),  IN_TURN,   LOCAL,     UNCONFIRMED,  7,
        needs(DELETE, GROUP, "groups_names")),
    Api("elect_leaders",                   (0, 2),  IN_TURN,   FORWARDED, UNCONFIRMED,  9,
        needs(ALTER, CLUSTER)),
    Api("incremental_alter_configs",       (0, 1),  IN_TURN,   FORWARDED, UNCONFIRMED,  4,
        needs(ALTER_CONFIGS, CONFIG_RESOURCE, "resources")),
    Api("alter_partition_reassignments",   (0, 1),  IN_TURN,   FORWARDED, UNCONFIRMED,  8,
        needs(ALTER, CLUSTER)),
    Api("list_partition_reassignments",    (0, 0),  IN_TURN,   FORWARDED, UNCONFIRMED,  8,
        needs(DESCRIBE, CLUSTER)),
    Api("offset_delete",                   (0, 0),  IN_TURN,   LOCAL,     UNCONFIRMED,  7,
        needs(DELETE, GROUP, "group_id") + needs(READ, TOPIC, "topics")),
    Api("describe_client_quotas",          (0, 1),  IN_TURN,   LOCAL,     UNCONFIRMED,  4,
        needs(DESCRIBE_CONFIGS, CLUSTER)),
    Api("describe_user_scram_credentials", (0, 0),  IN_TURN,   LOCAL,     UNCONFIRMED,  4,
        needs(DESCRIBE, CLUSTER)),
    Api("alter_user_scram_credentials",    (0, 0),  IN_TURN,   FORWARDED, UNCONFIRMED,  4,
        needs(ALTER, CLUSTER)),
    Api("describe_quorum",                 (0, 2),  IN_TURN,   FORWARDED, UNCONFIRMED,  9,
        needs(DESCRIBE, CLUSTER)),
    Api("describe_cluster",                (0, 2),  IN_TURN,   LOCAL,     UNCONFIRMED,  4,
        in_handler(DESCRIBE, CLUSTER, "to get the authorized operations")),
    Api("describe_producers",              (0, 0),  IN_TURN,   LOCAL,     UNCONFIRMED,  5,
        needs(READ, TOPIC, "topics")),
    Api("unregister_broker",               (0, 0),  IN_TURN,   FORWARDED, UNCONFIRMED,  9,
        needs(ALTER, CLUSTER)),
    Api("describe_transactions",           (0, 0),  IN_TURN,   LOCAL,     UNCONFIRMED, 12,
        needs(DESCRIBE, TRANSACTIONAL_ID, "transactional_ids") + in_handler(DESCRIBE, TOPIC)),
    Api("list_transactions",               (0, 2),  IN_TURN,   LOCAL,     UNCONFIRMED, 12,
        in_handler(DESCRIBE, TRANSACTIONAL_ID)),
    Api("consumer_group_heartbeat",        (0, 1),  IN_TURN,   LOCAL,     CONFIRMED,    7,
        needs(READ, GROUP, "group_id") + in_handler(DESCRIBE, TOPIC)),
    Api("consumer_group_describe",         (0, 1),  IN_TURN,   LOCAL,     UNCONFIRMED,  7,
        needs(DESCRIBE, GROUP, "group_ids") + in_handler(DESCRIBE, TOPIC)),
    Api("list_config_resources",           (0, 1),  IN_TURN,   LOCAL,     UNCONFIRMED,  4,
        needs(DESCRIBE_CONFIGS, CLUSTER)),
    Api("describe_topic_partitions",       (0, 0),  IN_TURN,   LOCAL,     UNCONFIRMED,  4,
        in_handler(DESCRIBE, TOPIC)),
    Api("share_group_heartbeat",           (1, 1),  IN_TURN,   LOCAL,     UNCONFIRMED, 13,
        needs(READ, GROUP, "group_id") + in_handler(DESCRIBE, TOPIC)),
    Api("share_group_describe",            (1, 1),  IN_TURN,   LOCAL,     UNCONFIRMED, 13,
        needs(DESCRIBE, GROUP, "group_ids") + in_handler(DESCRIBE, TOPIC)),
    Api("share_fetch",                     (1, 2),  AT_ONCE,   LOCAL,     UNCONFIRMED, 13,
        needs(READ, GROUP, "group_id") + in_handler(READ, TOPIC)),
    Api("share_acknowledge",               (1, 2),  AT_ONCE,   LOCAL,     UNCONFIRMED, 13,
        needs(READ, GROUP, "group_id") + in_handler(READ, TOPIC)),
    Api("initialize_share_group_state",    (0, 0),  PIPELINED, LOCAL,     UNCONFIRMED, 13,
        needs(CLUSTER_ACTION, CLUSTER)),
    Api("read_share_group_state",          (0, 0),  PIPELINED, LOCAL,     UNCONFIRMED, 13,
        needs(CLUSTER_ACTION, CLUSTER)),
    Api("write_share_group_state",         (0, 1),  PIPELINED, LOCAL,     UNCONFIRMED, 13,
        needs(CLUSTER_ACTION, CLUSTER)),
    Api("delete_share_group_state",        (0, 0),  PIPELINED, LOCAL,     UNCONFIRMED, 13,
        needs(CLUSTER_ACTION, CLUSTER)),
    Api("read_share_group_state_summary",  (0, 1),  PIPELINED, LOCAL,     UNCONFIRMED, 13,
        needs(CLUSTER_ACTION, CLUSTER)),
    Api("describe_share_group_offsets",    (0, 1),  IN_TURN,   LOCAL,     UNCONFIRMED, 13,
        needs(DESCRIBE, GROUP, "groups") + in_handler(DESCRIBE, TOPIC)),
    Api("alter_share_group_offsets",       (0, 0),  IN_TURN,   LOCAL,     UNCONFIRMED, 13,
        needs(READ, GROUP, "group_id") + needs(READ, TOPIC, "topics")),
    Api("delete_share_group_offsets",      (0, 0),  IN_TURN,   LOCAL,     UNCONFIRMED, 13,
        needs(DELETE, GROUP, "group_id") + needs(READ, TOPIC, "topics")),
)
# fmt: on
APIS: dict[int, Api] = {int(api.key): api for api in _ROWS}
"""The rows by API key."""
LAST_CHAPTER = 10
"""The default of the option `chapter`, with which a broker serves the APIs of all chapters."""
MAX_ROUTES = 1024
"""Maximum number of routes in the cache; larger than the number of APIs and versions, because
clients may also ask for versions that do not exist."""


@functools.lru_cache(MAX_ROUTES)
def find_route(api_key: int, version: int) -> Route | None:
    """Return the route of a request, or None if the API or its version is not supported."""
    api = APIS.get(api_key)
    if api is None or not api.versions[0] <= version <= api.versions[1]:
        return None
    request, response = request_class(api_key), response_class(api_key)
    if request is None or response is None:
        raise LookupError(f"there is no protocol/api/{api.handler}.py")
    handle: Handle = import_module(f"..handlers.{api.handler}", __package__).handle
    return Route(
        api,
        api_key,
        version,
        has_flexible_request_header(request, version),
        has_flexible_response_header(response, version),
        decoder_of(request, version),
        encoder_of(response, version),
        forwarding(handle) if api.is_forwarded else handle,
    )


def advertised_versions(api_key: int) -> tuple[int, int]:
    """Return the first and last version that ApiVersions lists for an API.

    Produce is listed from version 0 although versions 0 to 2 are refused: older releases of
    librdkafka derive the supported compression codecs from these versions (KAFKA-18659).
    """
    first, last = APIS[api_key].versions
    return (0 if api_key == ApiKey.PRODUCE else first), last


@functools.cache
def served_until(chapter: int) -> Mapping[int, Api]:
    """Return the rows of the APIs that the broker of this chapter supports, by API key."""
    if chapter >= LAST_CHAPTER:
        return APIS
    return {key: api for key, api in APIS.items() if api.chapter <= chapter}


def find_route_until(chapter: int) -> FindRoute:
    """Return a `find_route` with only the APIs that the broker of this chapter supports."""
    if chapter >= LAST_CHAPTER:
        return find_route
    served = served_until(chapter)
    return lambda api_key, version: find_route(api_key, version) if api_key in served else None

"""The options of a broker, with Kafka's names, units and meanings.

If a default differs from Kafka's, because Kafka's is unsuitable for a single machine, the
description says so. Options that Kafka stores in 32 bits have a corresponding maximum, since
DescribeConfigs reports the type to clients.

Dynamic broker options can be changed while the node runs. These are the ones that topics inherit,
and those that the broker reads on each use. Requests to change other options are refused, because
they are read-only.

An option for TLS or SASL can be set for one listener, with the prefix `listener.name.NAME.`, and
for one of its mechanisms, with `listener.name.NAME.MECHANISM.` (KIP-103, KIP-226).
"""

import re
from collections.abc import Iterator, Mapping
from dataclasses import field, replace
from functools import cache
from typing import Any, NamedTuple

from ...hosting.addresses import Address, host_and_port
from ...protocol.compression import (
    GZIP_DEFAULT_LEVEL,
    LZ4_DEFAULT_LEVEL,
    ZSTD_DEFAULT_LEVEL,
)
from ...protocol.lazy_dataclass import dataclass
from .options import (
    ConfigError,
    Form,
    Secret,
    field_name,
    option,
    option_name,
    option_rules,
    option_texts,
    read_options,
    shown,
)

MAX_INT16 = 2**15 - 1
MAX_INT32 = 2**31 - 1
MAX_INT64 = 2**63 - 1
MAX_RECORD_BYTES = MAX_INT32 - 8  # what Kafka can allocate
MEBIBYTE = 1 << 20
HOUR_MS = 3_600_000
DAY_MS = 24 * HOUR_MS

STANDARD_AUTHORIZER = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
"""The name that turns ACLs on. It is only compared: nothing is imported by name."""


SECURITY_PROTOCOLS = ("PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL")
NODE_USER = "__minikafka_node"
"""The name with which nodes use SASL. Its password comes from the cluster secret."""
_LISTENER_OPTION = (
    r"listener\.name\.(.+?)(?:\.(plain|scram[-.]sha[-.](?:256|512)))?\.("
    r"ssl\.(?!ssl\.|sasl\.|plain\.|scram|connections\.).+|connections\.max\.reauth\.ms"
    r"|sasl\.(?:enabled\.mechanisms|jaas\.config|server\.max\.receive\.size))"
)
"""Groups: listener, mechanism, option. In a variable, SASL_SSL has become "sasl.ssl"."""
_TIMESTAMP_TYPES = ("CreateTime", "LogAppendTime")
_CLEANUP_POLICIES = ("delete", "compact")
_COMPRESSION_TYPES = ("producer", "uncompressed", "gzip", "snappy", "lz4", "zstd")

_ONE_LOOP = "a node runs in one event loop"
_FLUSHED = "the broker option `flush` decides when records are flushed to disk"
NOT_TIERED = "tiered storage is not supported"
GROUP_LIMITS = {
    f"group.{kind}.{name}": (f"group.{kind}.min.{name}", f"group.{kind}.max.{name}")
    for kind, name in (
        ("consumer", "heartbeat.interval.ms"),
        ("consumer", "session.timeout.ms"),
        ("share", "heartbeat.interval.ms"),
        ("share", "session.timeout.ms"),
        ("share", "delivery.count.limit"),
        ("share", "partition.max.record.locks"),
        ("share", "record.lock.duration.ms"),
    )
}
"""Broker option that groups can override -> (option with its minimum, option with its maximum)."""


class ListenerOption(NamedTuple):
    """An option for one listener, or for one of its mechanisms if `mechanism` is not empty."""

    full_name: str
    listener: str
    mechanism: str
    name: str
    value: Any

    def is_for(self, listener: str, mechanism: str = "") -> bool:
        """Whether it applies there. Variables cannot tell ".", "-" and "_" apart; nor does this."""
        own, other = (
            re.sub("[-_]", ".", "/".join(names).lower())
            for names in ((self.listener, self.mechanism), (listener, self.mechanism and mechanism))
        )
        return own == other


def split_listener_option(name: str) -> tuple[str, str, str] | None:
    """Return listener, mechanism (or "") and option, if this is an option for one listener."""
    found = re.fullmatch(_LISTENER_OPTION, name) if name.startswith("listener.name.") else None
    if found is None or found[3] not in option_rules(BrokerConfig):
        return None
    return found[1], found[2] or "", found[3]


@dataclass(frozen=True, slots=True)
class BrokerConfig:
    """Every option of a broker. `BrokerConfig.parse` reads them from texts."""

    node_id: int = option(1, "id of this node, unique in the cluster", minimum=0, maximum=MAX_INT32)
    listen: str = option(
        "127.0.0.1:9092", "HOST:PORT for client connections; port 0 picks a free port"
    )
    advertise: str = option(
        "", "HOST:PORT that clients connect to; empty: the address that the client already uses"
    )
    secure: bool = option(
        False,
        "turn on TLS, passwords and ACLs, with the files in the folder `security` of data.dir",
    )
    insecure_listen: bool = option(
        False, "allow connections from other machines without encryption or without authentication"
    )
    listeners: str = option(
        "",
        "NAME://HOST:PORT,… of several listeners, instead of `listen`; without a host: all "
        "interfaces",
    )
    advertised_listeners: str = option(
        "",
        "NAME://HOST:PORT,… that the clients of each listener connect to, instead of `advertise`",
    )
    listener_security_protocol_map: str = option(
        "",
        f"NAME:PROTOCOL,… of the listeners: {', '.join(SECURITY_PROTOCOLS)}; default: the "
        "protocol with the listener's name, or PLAINTEXT",
    )
    security_inter_broker_protocol: str = option(
        "",
        "protocol of the listener through which brokers replicate; without `listeners`, of the "
        "only listener",
        form=Form(f"({'|'.join(SECURITY_PROTOCOLS)})?", ", ".join(SECURITY_PROTOCOLS)),
    )
    inter_broker_listener_name: str = option(
        "",
        "name of the listener through which brokers replicate; empty: PLAINTEXT, or the first one",
    )
    controller_listener_names: str = option(
        "", "name of the listener for connections between nodes, instead of `controller.listen`"
    )
    controller_listen: str = option(
        "", "HOST:PORT for connections between nodes; empty: the client host, client port + 10000"
    )
    voters: str = option(
        "",
        "ID@HOST:PORT,… of all controllers; the same list on each of them; only `add-voters` "
        "changes the ids; empty, without `join`: a standalone node",
    )
    join: str = option(
        "", "HOST:PORT,… of one or more controllers: join their cluster as a broker only"
    )
    cluster_id: str = option("", "id of the cluster; empty: a new cluster gets a random one")
    cluster_secret_file: str = option(
        "",
        "file with the secret that the cluster's nodes share; required when nodes run "
        "on several machines",
    )
    cluster_secret_optional: bool = option(
        False, "also work with nodes that have no secret, while a running cluster gets one"
    )
    controller_accept_plaintext: bool = option(
        False, "also accept connections without TLS on the control port, while a cluster gets TLS"
    )
    ssl_keystore_location: str = option(
        "", "PEM file with the node's key and its chain of certificates; renewals are picked up"
    )
    ssl_keystore_key: Secret = option(Secret(), "the node's key in PEM, instead of a file")
    ssl_keystore_certificate_chain: Secret = option(
        Secret(), "the node's chain of certificates in PEM, instead of a file"
    )
    ssl_keystore_type: str = option("PEM", "format of the keystore: only PEM (Kafka: JKS)")
    ssl_key_password: Secret = option(Secret(), "password of the node's key, if it is encrypted")
    ssl_truststore_location: str = option(
        "", "PEM file with the authorities that sign the certificates of clients and other nodes"
    )
    ssl_truststore_certificates: Secret = option(
        Secret(), "these authorities in PEM, instead of a file"
    )
    ssl_truststore_type: str = option("PEM", "format of the truststore: only PEM (Kafka: JKS)")
    ssl_client_auth: str = option(
        "none",
        "whether clients present a certificate; for SASL_SSL, only with the listener's prefix",
        choices=("none", "requested", "required"),
    )
    ssl_enabled_protocols: str = option(
        "TLSv1.2,TLSv1.3", "versions of TLS; earlier ones are never used", is_list=True
    )
    ssl_endpoint_identification_algorithm: str = option(
        "https", "https: check the host name in the certificate of another node; empty: do not"
    )
    ssl_principal_mapping_rules: str = option(
        "DEFAULT",
        "RULE:PATTERN/REPLACEMENT/[LU],… that make a user's name of a certificate's subject; "
        "DEFAULT: the subject as in RFC 2253",
    )
    sasl_enabled_mechanisms: str = option(
        "SCRAM-SHA-256,SCRAM-SHA-512",
        "mechanisms of a SASL listener: PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 (Kafka: GSSAPI)",
        is_list=True,
    )
    sasl_jaas_config: Secret = option(
        Secret(), 'further users for PLAIN: PlainLoginModule required user_NAME="PASSWORD" …;'
    )
    sasl_mechanism_inter_broker_protocol: str = option(
        "",
        "mechanism with which a node without a cluster secret logs in to other brokers, as "
        "`username` of sasl.jaas.config; empty: the first enabled one",
    )
    sasl_first_user_file: str = option(
        "", "file with NAME:PASSWORD of the user that is created if the cluster has never had one"
    )
    sasl_server_max_receive_size: int = option(
        64 * 1024,
        "maximum size of a request before authentication (Kafka: 512 KiB)",
        minimum=1024,
        maximum=MAX_INT32,
    )
    connections_max_reauth_ms: int = option(
        0, "time after which a SASL client must authenticate again; 0: never", minimum=0
    )
    connection_failed_authentication_delay_ms: int = option(
        100, "delay of the response to a failed authentication", minimum=0, maximum=MAX_INT32
    )
    authorizer_class_name: str = option(
        "",
        "Kafka's name of the authorizer that turns ACLs on; empty: everything is allowed",
        form=Form(f"({re.escape(STANDARD_AUTHORIZER)})?", f"empty or {STANDARD_AUTHORIZER}"),
    )
    super_users: str = option(
        "",
        "principals that may do everything, whatever the ACLs say",
        form=Form(r"(([^:;]+:[^;]*| *)(;|\Z))*", "User:NAME;User:NAME;…"),
    )
    allow_everyone_if_no_acl_found: bool = option(
        False, "allow every operation on a resource to which no ACL applies"
    )
    route: str = option(
        "",
        "ID=HOST:PORT,…: replicate from these brokers through a proxy, for fault injection tests",
    )
    metrics: str = option(
        "",
        "HOST:PORT for Prometheus metrics (`/metrics`) and health checks (`/health/live`, "
        "`/health/ready`); empty: none",
    )
    insecure_metrics: bool = option(
        False, "allow other machines to read the metrics, which have no encryption or password"
    )
    data_dir: str = option("", "directory for logs and metadata; empty: minikafka-data/node-ID")
    flush: str = option(
        "fsync",
        "fsync: records are on disk before acks=all is acknowledged; os: the operating "
        "system flushes them later, as in Kafka",
        choices=("fsync", "os"),
    )
    chapter: int = option(
        10,
        "serve only the APIs that the tutorials cover up to this chapter; from 10 on, all of them",
        minimum=1,
        maximum=13,
    )
    log_format: str = option("text", "format of log lines", choices=("text", "json"))
    log_level: str = option(
        "info", "minimum log level", choices=("debug", "info", "warning", "error")
    )

    num_partitions: int = option(
        1, "default number of partitions of a new topic", minimum=1, maximum=MAX_INT32
    )
    auto_create_topics_enable: bool = option(
        True, "create a topic when a client requests metadata of one that does not exist"
    )
    delete_topic_enable: bool = option(True, "allow clients to delete topics")
    default_replication_factor: int = option(
        3,
        "default replication factor of a new topic, limited to the number of nodes (Kafka: 1)",
        minimum=1,
        maximum=MAX_INT16,
    )
    min_insync_replicas: int = option(
        1,
        "minimum number of in-sync replicas for a write with acks=all; by default, new topics "
        "with three or more replicas get 2",
        minimum=1,
        maximum=MAX_INT32,
        is_dynamic=True,
    )
    unclean_leader_election_enable: bool = option(
        False,
        "allow a replica that is not in sync to become leader; acknowledged records may be lost",
        is_dynamic=True,
    )

    broker_heartbeat_interval_ms: int = option(
        500, "interval between heartbeats to the controller (Kafka: 2 s)", minimum=1
    )
    broker_session_timeout_ms: int = option(
        6_000,
        "time without a heartbeat after which the controller fences the broker (Kafka: 9 s)",
        minimum=1,
    )
    controller_quorum_election_timeout_ms: int = option(
        1000,
        "minimum time that a voter waits for the result of an election before it starts another",
        minimum=0,
        maximum=MAX_INT32,
        floor=100,
    )
    controller_quorum_fetch_timeout_ms: int = option(
        1000,
        "minimum time without a response of the controller before a voter stands for election; a "
        "controller without a majority resigns after twice this time (Kafka: 2 s)",
        minimum=0,
        maximum=MAX_INT32,
        floor=100,
    )
    controller_quorum_request_timeout_ms: int = option(
        0,
        "time that a node waits for a vote or for metadata; 0: the election timeout, and half the "
        "fetch timeout (Kafka: 2 s)",
        minimum=0,
        maximum=MAX_INT32,
    )
    controller_quorum_retry_backoff_ms: int = option(
        50,
        "time between two attempts to find the controller (Kafka: 20 ms)",
        minimum=0,
        maximum=MAX_INT32,
        floor=1,
    )
    metadata_log_segment_bytes: int = option(
        MEBIBYTE,
        "size of a segment of the metadata log; each start scans the last one (Kafka: 1 GiB)",
        minimum=1,
        maximum=MAX_INT32,
    )
    metadata_log_max_record_bytes_between_snapshots: int = option(
        MEBIBYTE // 4,
        "size of the metadata records after which the next snapshot is written, unless the last "
        "snapshot is larger (Kafka: 20 MiB)",
        minimum=1,
        maximum=MAX_INT64,
    )
    auto_leader_rebalance_enable: bool = option(
        True, "move leadership back to the preferred leader once it is in sync"
    )
    leader_imbalance_check_interval_seconds: int = option(
        300, "interval between checks for partitions not led by their preferred leader", minimum=1
    )
    replica_lag_time_max_ms: int = option(
        10_000,
        "time after which a follower that has not caught up leaves the in-sync "
        "replicas (Kafka: 30 s)",
        minimum=1,
    )
    replica_fetch_wait_max_ms: int = option(
        500,
        "maximum time that a follower's fetch request waits for new records",
        minimum=0,
        maximum=MAX_INT32,
    )
    replica_fetch_max_bytes: int = option(
        MEBIBYTE,
        "maximum bytes per partition in a follower's fetch response",
        minimum=1,
        maximum=MAX_INT32,
    )
    replica_fetch_response_max_bytes: int = option(
        10 * MEBIBYTE, "maximum bytes in a follower's fetch response", minimum=1, maximum=MAX_INT32
    )
    replica_fetch_backoff_ms: int = option(
        100, "wait of a follower before it retries a failed fetch (Kafka: 1 s)", minimum=0
    )
    follower_replication_throttled_rate: int = option(
        0,
        "maximum bytes per second that this broker fetches for replicas added by a "
        "reassignment; 0: no limit",
        minimum=0,
        is_dynamic=True,
    )

    log_segment_bytes: int = option(
        1 << 30,
        "maximum size of a segment before a new one is started",
        minimum=14,
        maximum=MAX_INT32,
        is_dynamic=True,
    )
    log_roll_ms: int = option(
        7 * DAY_MS,
        "maximum age of a segment before a new one is started",
        minimum=1,
        is_dynamic=True,
    )
    log_index_interval_bytes: int = option(
        4096,
        "bytes of log between two entries of the offset index",
        minimum=0,
        maximum=MAX_INT32,
        is_dynamic=True,
    )
    log_retention_ms: int = option(
        7 * DAY_MS, "retention time of records; -1: no limit", minimum=-1, is_dynamic=True
    )
    log_retention_bytes: int = option(
        -1,
        "maximum size of a partition before old segments are deleted; -1: no limit",
        floor=-1,
        is_dynamic=True,
    )
    log_retention_check_interval_ms: int = option(
        300_000, "interval between retention checks", minimum=1
    )
    log_cleanup_policy: str = option(
        "delete",
        "delete old segments, compact by key, or both; empty: keep all records",
        choices=_CLEANUP_POLICIES,
        is_list=True,
        is_dynamic=True,
    )
    log_cleaner_enable: bool = option(
        True, "run log compaction for topics with cleanup.policy=compact"
    )
    log_cleaner_backoff_ms: int = option(
        15_000,
        "wait before the next check when no log needs compaction",
        minimum=1,
        is_dynamic=True,
    )
    log_cleaner_dedupe_buffer_size: int = option(
        128 * MEBIBYTE,
        "maximum memory for the keys of one compaction, about 150 bytes per key",
        minimum=1,
        is_dynamic=True,
    )
    log_cleaner_replica_wait_ms: int = option(
        7 * DAY_MS,
        "maximum time beyond delete.retention.ms for which tombstones and transaction markers stay "
        "while a replica is out of sync; a replica that misses some copies the partition again",
        minimum=0,
    )
    log_verify_interval_ms: int = option(
        7 * DAY_MS,
        "time between the starts of two background passes, which verify the files of all replicas",
        minimum=1,
    )
    log_verify_max_bytes_per_second: int = option(
        32 << 20, "maximum rate at which the background pass reads", minimum=1024, is_dynamic=True
    )
    log_cleaner_min_cleanable_ratio: float = option(
        0.5,
        "minimum ratio of uncompacted bytes to log size that triggers compaction",
        is_dynamic=True,
    )
    log_cleaner_min_compaction_lag_ms: int = option(
        0, "minimum age of a record before it is compacted", minimum=0, is_dynamic=True
    )
    log_cleaner_max_compaction_lag_ms: int = option(
        MAX_INT64, "maximum age of a record before it is compacted", minimum=1, is_dynamic=True
    )
    log_cleaner_delete_retention_ms: int = option(
        DAY_MS,
        "how long compaction keeps tombstones (records that delete a key)",
        minimum=0,
        is_dynamic=True,
    )
    log_message_timestamp_type: str = option(
        "CreateTime",
        "timestamp type: set by the producer (CreateTime) or by the broker (LogAppendTime)",
        choices=_TIMESTAMP_TYPES,
        is_dynamic=True,
    )
    log_message_timestamp_after_max_ms: int = option(
        HOUR_MS,
        "how far a record's timestamp may be ahead of the broker's clock",
        minimum=0,
        is_dynamic=True,
    )
    log_message_timestamp_before_max_ms: int = option(
        MAX_INT64,
        "how far a record's timestamp may be behind the broker's clock",
        minimum=0,
        is_dynamic=True,
    )
    message_max_bytes: int = option(
        1_048_588, "maximum size of a record batch", minimum=0, maximum=MAX_INT32, is_dynamic=True
    )
    max_decompressed_message_bytes: int = option(
        MAX_RECORD_BYTES,
        "maximum size of a record in a compressed batch, after decompression; below "
        "the default, the broker decompresses every such batch to check it",
        minimum=1,
        maximum=MAX_RECORD_BYTES,
        is_dynamic=True,
    )
    compression_type: str = option(
        "producer",
        "compression of stored batches; producer: as sent by the producer",
        choices=_COMPRESSION_TYPES,
        is_dynamic=True,
    )
    compression_gzip_level: int = option(
        GZIP_DEFAULT_LEVEL,
        "compression level for compression.type=gzip; -1: gzip's default",
        choices=("-1", *map(str, range(1, 10))),
        maximum=9,
        is_dynamic=True,
    )
    compression_lz4_level: int = option(
        LZ4_DEFAULT_LEVEL,
        "compression level for compression.type=lz4; 9: lz4's fast mode",
        minimum=1,
        maximum=17,
        is_dynamic=True,
    )
    compression_zstd_level: int = option(
        ZSTD_DEFAULT_LEVEL,
        "compression level for compression.type=zstd",
        minimum=-131_072,
        maximum=22,
        is_dynamic=True,
    )
    log_flush_offset_checkpoint_interval_ms: int = option(
        5_000,
        "interval between recovery checkpoints; after a crash, log recovery starts with the "
        "segment of the last checkpoint (Kafka: 60 s)",
        minimum=1,
    )

    socket_request_max_bytes: int = option(
        16 * MEBIBYTE,
        "maximum size of a request; raised automatically if max.message.bytes allows "
        "larger batches (Kafka: 100 MiB)",
        minimum=1024,
        maximum=MAX_INT32,
    )
    queued_max_request_bytes: int = option(
        128 * MEBIBYTE,
        "maximum total size of requests in progress (Kafka: no limit)",
        minimum=MEBIBYTE,
    )
    max_connections: int = option(
        10_000,
        "maximum number of client connections (Kafka: no limit)",
        minimum=1,
        maximum=MAX_INT32,
        is_dynamic=True,
    )
    connections_max_idle_ms: int = option(
        600_000, "time after which an idle connection is closed", minimum=1
    )
    fetch_max_bytes: int = option(
        55 * MEBIBYTE, "maximum size of a fetch response", minimum=1024, maximum=MAX_INT32
    )
    group_initial_rebalance_delay_ms: int = option(
        100,
        "how long the first rebalance of an empty group waits for more members (Kafka: 3 s)",
        minimum=0,
    )
    group_max_session_timeout_ms: int = option(
        1_800_000, "maximum session timeout that a member of a classic group may request", minimum=1
    )
    group_max_size: int = option(
        MAX_INT32, "maximum number of members in a classic group", minimum=1, maximum=MAX_INT32
    )
    group_min_session_timeout_ms: int = option(
        6_000, "minimum session timeout that a member of a classic group may request", minimum=1
    )
    group_consumer_assignors: str = option(
        "uniform,range",
        "assignors that members of a consumer group may choose; the first is the default",
        is_list=True,
        form=Form("(uniform|range)(,(uniform|range))?", "a list of uniform, range"),
    )
    group_consumer_max_size: int = option(
        MAX_INT32, "maximum number of members in a consumer group", minimum=1, maximum=MAX_INT32
    )
    group_consumer_migration_policy: str = option(
        "bidirectional",
        "whether a classic group with members may become a consumer group (upgrade), and the "
        "reverse (downgrade)",
        choices=("bidirectional", "upgrade", "downgrade", "disabled"),
        ignores_case=True,
    )
    group_consumer_heartbeat_interval_ms: int = option(
        5_000,
        "interval between heartbeats in a stable consumer group",
        minimum=1,
        maximum=MAX_INT32,
    )
    group_consumer_min_heartbeat_interval_ms: int = option(
        5_000, "minimum of consumer.heartbeat.interval.ms", minimum=1, maximum=MAX_INT32
    )
    group_consumer_max_heartbeat_interval_ms: int = option(
        15_000, "maximum of consumer.heartbeat.interval.ms", minimum=1, maximum=MAX_INT32
    )
    group_consumer_session_timeout_ms: int = option(
        45_000,
        "time without a heartbeat after which a member is removed from a consumer group",
        minimum=1,
        maximum=MAX_INT32,
    )
    group_consumer_min_session_timeout_ms: int = option(
        45_000, "minimum of consumer.session.timeout.ms", minimum=1, maximum=MAX_INT32
    )
    group_consumer_max_session_timeout_ms: int = option(
        60_000, "maximum of consumer.session.timeout.ms", minimum=1, maximum=MAX_INT32
    )
    group_share_max_size: int = option(
        200, "maximum number of members in a share group", minimum=1, maximum=1000
    )
    group_share_max_share_sessions: int = option(
        2000, "maximum number of share sessions on a broker", minimum=1, maximum=MAX_INT32
    )
    group_share_heartbeat_interval_ms: int = option(
        5_000, "interval between heartbeats in a stable share group", minimum=1, maximum=MAX_INT32
    )
    group_share_min_heartbeat_interval_ms: int = option(
        5_000, "minimum of share.heartbeat.interval.ms", minimum=1, maximum=MAX_INT32
    )
    group_share_max_heartbeat_interval_ms: int = option(
        15_000, "maximum of share.heartbeat.interval.ms", minimum=1, maximum=MAX_INT32
    )
    group_share_session_timeout_ms: int = option(
        45_000,
        "time without a heartbeat after which a member is removed from a share group",
        minimum=1,
        maximum=MAX_INT32,
    )
    group_share_min_session_timeout_ms: int = option(
        45_000, "minimum of share.session.timeout.ms", minimum=1, maximum=MAX_INT32
    )
    group_share_max_session_timeout_ms: int = option(
        60_000, "maximum of share.session.timeout.ms", minimum=1, maximum=MAX_INT32
    )
    group_share_delivery_count_limit: int = option(
        5, "number of deliveries after which a share group gives up a record", minimum=2, maximum=10
    )
    group_share_min_delivery_count_limit: int = option(
        2, "minimum of share.delivery.count.limit", minimum=2, maximum=5
    )
    group_share_max_delivery_count_limit: int = option(
        10, "maximum of share.delivery.count.limit", minimum=5, maximum=25
    )
    group_share_partition_max_record_locks: int = option(
        2000,
        "number of offsets from the oldest unfinished record within which a share group "
        "acquires records",
        minimum=100,
        maximum=10_000,
    )
    group_share_min_partition_max_record_locks: int = option(
        100, "minimum of share.partition.max.record.locks", minimum=100, maximum=2000
    )
    group_share_max_partition_max_record_locks: int = option(
        4000, "maximum of share.partition.max.record.locks", minimum=2000, maximum=10_000
    )
    group_share_record_lock_duration_ms: int = option(
        30_000,
        "time after which a record that a member has not acknowledged is delivered again",
        minimum=1000,
        maximum=HOUR_MS,
    )
    group_share_min_record_lock_duration_ms: int = option(
        15_000, "minimum of share.record.lock.duration.ms", minimum=1000, maximum=30_000
    )
    group_share_max_record_lock_duration_ms: int = option(
        60_000, "maximum of share.record.lock.duration.ms", minimum=30_000, maximum=HOUR_MS
    )
    errors_deadletterqueue_auto_create_topics_enable: bool = option(
        False, "create the dead letter topic of a share group if it does not exist", is_dynamic=True
    )
    errors_deadletterqueue_topic_name_prefix: str = option(
        "dlq.", "required start of the name of a share group's dead letter topic", is_dynamic=True
    )
    share_coordinator_state_topic_num_partitions: int = option(
        8,
        "number of partitions of __share_group_state when it is created (Kafka: 50)",
        minimum=1,
        maximum=MAX_INT32,
    )
    share_coordinator_state_topic_replication_factor: int = option(
        -1,
        "replication factor of __share_group_state when it is created, limited to the number of "
        "nodes; -1: as default.replication.factor (Kafka: 3)",
        minimum=-1,
        maximum=MAX_INT16,
    )
    share_coordinator_state_topic_min_isr: int = option(
        -1,
        "min.insync.replicas of __share_group_state when it is created; -1: as for other new "
        "topics (Kafka: 2)",
        minimum=-1,
        maximum=MAX_INT16,
    )
    share_coordinator_state_topic_segment_bytes: int = option(
        16 * MEBIBYTE,
        "segment size of __share_group_state; a starting broker reads the active "
        "segment (Kafka: 100 MiB)",
        minimum=14,
        maximum=MAX_INT32,
    )
    offset_metadata_max_bytes: int = option(
        4096, "maximum length of offset commit metadata", minimum=0
    )
    offsets_retention_check_interval_ms: int = option(
        600_000, "interval between checks for expired group offsets", minimum=1
    )
    offsets_retention_minutes: int = option(
        MAX_INT32,
        "retention time of committed offsets after the group has become empty; unless it is set, "
        "offsets expire only if there are very many unused groups (Kafka: 7 days)",
        minimum=1,
    )
    offsets_topic_num_partitions: int = option(
        8, "number of partitions of __consumer_offsets when it is created (Kafka: 50)", minimum=1
    )
    offsets_topic_replication_factor: int = option(
        -1,
        "replication factor of __consumer_offsets when it is created, limited to the number of "
        "nodes; -1: as default.replication.factor (Kafka: 3)",
        minimum=-1,
        maximum=MAX_INT16,
    )
    offsets_topic_segment_bytes: int = option(
        16 * MEBIBYTE,
        "segment size of __consumer_offsets; a starting broker reads the active "
        "segment (Kafka: 100 MiB)",
        minimum=14,
        maximum=MAX_INT32,
    )
    transaction_state_log_num_partitions: int = option(
        8, "number of partitions of __transaction_state when it is created (Kafka: 50)", minimum=1
    )
    transaction_state_log_replication_factor: int = option(
        -1,
        "replication factor of __transaction_state when it is created, limited to the number of "
        "nodes; -1: as default.replication.factor (Kafka: 3)",
        minimum=-1,
        maximum=MAX_INT16,
    )
    transaction_state_log_min_isr: int = option(
        -1,
        "min.insync.replicas of __transaction_state when it is created; -1: as for other new "
        "topics (Kafka: 2)",
        minimum=-1,
        maximum=MAX_INT32,
    )
    transaction_state_log_segment_bytes: int = option(
        16 * MEBIBYTE,
        "segment size of __transaction_state; a starting broker reads the active "
        "segment (Kafka: 100 MiB)",
        minimum=14,
        maximum=MAX_INT32,
    )
    transaction_max_timeout_ms: int = option(
        900_000,
        "maximum timeout that a transactional producer may request",
        minimum=1,
        maximum=MAX_INT32,
    )
    transaction_abort_timed_out_transaction_cleanup_interval_ms: int = option(
        1_000,
        "interval between checks for transactions that have exceeded their timeout (Kafka: 10 s)",
        minimum=1,
        maximum=MAX_INT32,
    )
    transactional_id_expiration_ms: int = option(
        7 * DAY_MS,
        "time after which an unused transactional id is deleted",
        minimum=1,
        maximum=MAX_INT32,
    )
    transaction_remove_expired_transaction_cleanup_interval_ms: int = option(
        HOUR_MS,
        "interval between checks for unused transactional ids",
        minimum=1,
        maximum=MAX_INT32,
    )
    max_incremental_fetch_session_cache_slots: int = option(
        1000,
        "maximum number of incremental fetch sessions",
        minimum=0,
        maximum=MAX_INT32,
    )
    producer_id_expiration_ms: int = option(
        DAY_MS,
        "time after which the state of an idle idempotent producer is removed",
        minimum=1,
        maximum=MAX_INT32,
        is_dynamic=True,
    )

    # These options have no effect. They are accepted because tools and existing settings use them.
    background_threads: int = option(
        1,
        "number of threads for background tasks",
        minimum=1,
        maximum=MAX_INT32,
        is_dynamic=True,
        no_effect=_ONE_LOOP,
    )
    controller_quorum_append_linger_ms: int = option(
        25,
        "time that the controller collects changes before it writes them",
        minimum=0,
        maximum=MAX_INT32,
        no_effect="changes that arrive during a write form the next one",
    )
    controller_quorum_election_backoff_max_ms: int = option(
        1000,
        "maximum time between two elections",
        minimum=0,
        maximum=MAX_INT32,
        no_effect="see controller.quorum.election.timeout.ms",
    )
    leader_replication_throttled_rate: int = option(
        0,
        "maximum bytes per second that this broker sends to replicas added by a reassignment",
        minimum=0,
        is_dynamic=True,
        no_effect="followers apply the limit, see follower.replication.throttled.rate",
    )
    log_cleaner_io_buffer_load_factor: float = option(
        0.9,
        "how full the memory for keys may become before compaction reads no further",
        is_dynamic=True,
        no_effect="compaction uses all of the memory for keys",
    )
    log_cleaner_io_buffer_size: int = option(
        512 * 1024,
        "size of the read and write buffers of compaction",
        minimum=0,
        maximum=MAX_INT32,
        is_dynamic=True,
        no_effect="compaction reads one batch at a time",
    )
    log_cleaner_threads: int = option(
        1,
        "number of threads for log compaction",
        minimum=0,
        maximum=MAX_INT32,
        is_dynamic=True,
        no_effect=_ONE_LOOP,
    )
    log_flush_interval_messages: int = option(
        MAX_INT64,
        "number of records between forced flushes",
        minimum=1,
        is_dynamic=True,
        no_effect=_FLUSHED,
    )
    log_flush_interval_ms: int = option(
        MAX_INT64, "time between forced flushes", minimum=0, is_dynamic=True, no_effect=_FLUSHED
    )
    log_index_size_max_bytes: int = option(
        10 * MEBIBYTE,
        "maximum size of a segment's offset index",
        minimum=4,
        maximum=MAX_INT32,
        is_dynamic=True,
        no_effect="the index grows with its segment",
    )
    log_local_retention_bytes: int = option(
        -2,
        "maximum size of a partition's segments on local disk; -2: as log.retention.bytes",
        minimum=-2,
        is_dynamic=True,
        no_effect=NOT_TIERED,
    )
    log_local_retention_ms: int = option(
        -2,
        "retention time of records on local disk; -2: as log.retention.ms",
        minimum=-2,
        is_dynamic=True,
        no_effect=NOT_TIERED,
    )
    log_preallocate: bool = option(
        False,
        "preallocate the file of a new segment",
        is_dynamic=True,
        no_effect="a segment's file grows with each write",
    )
    log_remote_copy_lag_bytes: int = option(
        -1,
        "maximum bytes that wait to be copied to remote storage",
        minimum=-1,
        is_dynamic=True,
        no_effect=NOT_TIERED,
    )
    log_remote_copy_lag_ms: int = option(
        0,
        "maximum time that a segment waits to be copied to remote storage",
        minimum=-1,
        is_dynamic=True,
        no_effect=NOT_TIERED,
    )
    log_roll_jitter_ms: int = option(
        0,
        "maximum random time subtracted from the maximum segment age",
        minimum=0,
        is_dynamic=True,
        no_effect="a new segment starts exactly at the maximum age",
    )
    log_segment_delete_delay_ms: int = option(
        60_000,
        "delay between deleting a segment and removing its files",
        minimum=0,
        is_dynamic=True,
        no_effect="the files are removed immediately",
    )
    producer_id_expiration_check_interval_ms: int = option(
        600_000,
        "interval between checks for idle producers",
        minimum=1,
        maximum=MAX_INT32,
        no_effect="checks run with each checkpoint, see log.flush.offset.checkpoint.interval.ms",
    )
    num_io_threads: int = option(
        1,
        "number of threads that handle requests",
        minimum=1,
        maximum=MAX_INT32,
        is_dynamic=True,
        no_effect=_ONE_LOOP,
    )
    num_network_threads: int = option(
        1,
        "number of threads for network connections",
        minimum=1,
        maximum=MAX_INT32,
        is_dynamic=True,
        no_effect=_ONE_LOOP,
    )
    num_recovery_threads_per_data_dir: int = option(
        1,
        "number of threads for log recovery",
        minimum=1,
        maximum=MAX_INT32,
        is_dynamic=True,
        no_effect=_ONE_LOOP,
    )
    num_replica_fetchers: int = option(
        1,
        "number of threads that replicate from each leader",
        minimum=1,
        maximum=MAX_INT32,
        is_dynamic=True,
        no_effect=_ONE_LOOP,
    )
    replica_alter_log_dirs_io_max_bytes_per_second: int = option(
        0,
        "maximum rate at which replicas move between data directories",
        minimum=0,
        is_dynamic=True,
        no_effect="a node has one data directory",
    )
    sasl_kerberos_min_time_before_relogin: int = option(
        60_000,
        "time in ms between two attempts to renew a Kerberos ticket",
        is_dynamic=True,
        no_effect="Kerberos is not supported",
    )
    sasl_mechanism_controller_protocol: str = option(
        "PLAIN",
        "mechanism with which a node logs in to the control port",
        no_effect="nodes use the cluster secret, or else PLAIN",
    )
    ssl_keystore_password: Secret = option(
        Secret(), "password of the keystore", no_effect="PEM files have none, see ssl.key.password"
    )
    ssl_truststore_password: Secret = option(
        Secret(), "password of the truststore", no_effect="PEM files have none"
    )
    listener_options: tuple[ListenerOption, ...] = ()
    """The options with the prefix `listener.name.`."""
    given: frozenset[str] = field(default=frozenset(), repr=False, compare=False)
    """The names of the options that `parse` has read."""
    ignores_case: bool = field(default=False, repr=False, compare=False)
    """Whether file names in the data directory ignore case; the node finds this out."""
    has_device_names: bool = field(default=False, repr=False, compare=False)
    """Whether the system reserves file names such as `aux.txt`; the node finds this out."""

    @staticmethod
    def parse(values: Mapping[str, str | None]) -> BrokerConfig:
        """Read the options from texts by name; raises ConfigError."""
        general = in_milliseconds(values)
        own: list[ListenerOption] = []
        for name in values:
            if parts := split_listener_option(name):
                (value,) = read_options(BrokerConfig, {parts[2]: general.pop(name)}).values()
                own.append(ListenerOption(name, *parts, value))
        arguments = read_options(BrokerConfig, general)
        given = frozenset(map(option_name, arguments))
        return BrokerConfig(**arguments, listener_options=tuple(own), given=given)

    def of_listener(self, listener: str, mechanism: str = "") -> BrokerConfig:
        """Return the options that apply to a listener, or to one of its SASL mechanisms."""
        own = [each for each in self.listener_options if each.is_for(listener, mechanism)]
        own.sort(key=lambda each: each.mechanism)  # The more specific one comes last, and counts.
        return replace(self, **{field_name(each.name): each.value for each in own})

    def texts_set(self) -> dict[str, str]:
        """Return the options that were given or differ from their default; secrets are hidden."""
        defaults = default_texts()
        return {
            name: text
            for name, text in option_texts(self).items()
            if name in self.given or text != defaults[name]
        }

    def check_group_limits(self, of_group: Mapping[str, Any] | None = None) -> None:
        """Raise ConfigError if the defaults for groups, or a group's own values, are out of range.

        `of_group` has values by the name of the broker option that they override.
        """
        own = of_group or {}

        def value(name: str) -> int:
            return own.get(name, getattr(self, field_name(name)))

        def text(name: str) -> str:
            return f"{name.removeprefix('group.') if name in own else name}={value(name)}"

        for name, (least, most) in GROUP_LIMITS.items():
            if of_group is not None and name not in own:
                continue
            if value(name) < value(least):
                raise ConfigError(f"{text(name)} is smaller than {text(least)}")
            if value(name) > value(most):
                raise ConfigError(f"{text(name)} is larger than {text(most)}")
        for kind in ("group.consumer", "group.share"):
            interval, timeout = f"{kind}.heartbeat.interval.ms", f"{kind}.session.timeout.ms"
            is_checked = of_group is None or interval in own or timeout in own
            if is_checked and value(interval) >= value(timeout):
                raise ConfigError(f"{text(interval)} is not smaller than {text(timeout)}")

    def contradictions(self) -> Iterator[str]:
        """Yield a warning for each pair of options that contradict each other."""
        try:
            self.check_group_limits()
        except ConfigError as error:
            yield f"{error}: the value applies, but Apache Kafka would refuse it"
        if self.message_max_bytes > self.socket_request_max_bytes:
            yield (
                f"message.max.bytes={self.message_max_bytes} is larger than "
                f"socket.request.max.bytes={self.socket_request_max_bytes}: the request limit "
                "is raised so that producers can send such batches"
            )
        if self.group_min_session_timeout_ms > self.group_max_session_timeout_ms:
            yield (
                f"group.min.session.timeout.ms={self.group_min_session_timeout_ms} is larger than "
                f"group.max.session.timeout.ms={self.group_max_session_timeout_ms}: "
                "no consumer can join a group"
            )
        if self.broker_heartbeat_interval_ms >= self.broker_session_timeout_ms:
            yield (
                f"broker.heartbeat.interval.ms={self.broker_heartbeat_interval_ms} is not "
                f"smaller than broker.session.timeout.ms={self.broker_session_timeout_ms}: the "
                "controller fences this broker between two heartbeats"
            )
        if self.log_cleaner_min_compaction_lag_ms > self.log_cleaner_max_compaction_lag_ms:
            yield (
                f"log.cleaner.min.compaction.lag.ms={self.log_cleaner_min_compaction_lag_ms} is "
                "larger than "
                f"log.cleaner.max.compaction.lag.ms={self.log_cleaner_max_compaction_lag_ms}: "
                "compaction happens later than the maximum allows"
            )
        if "compact" in self.log_cleanup_policy and not self.log_cleaner_enable:
            yield (
                f"log.cleanup.policy={self.log_cleanup_policy} requires log compaction, but "
                "log.cleaner.enable=false: topics are not compacted"
            )

    @property
    def is_clustered(self) -> bool:
        """Whether the node belongs to a cluster with other nodes; otherwise it is standalone."""
        return bool(self.voters or self.join)

    @property
    def needs_other_nodes(self) -> bool:
        """Whether the node cannot start alone, unlike a standalone node or the only voter."""
        return bool(self.join) or len(self.voter_addresses) > 1

    @property
    def voter_addresses(self) -> dict[int, Address]:
        """The control addresses of all voters, by node id; empty without --voters."""
        return _addresses_by_id(self.voters, "voters", "@")

    @property
    def join_addresses(self) -> list[Address]:
        """The control addresses at which to ask for the cluster's voters; empty without --join."""
        return [parse_address(text, "join") for text in split_list(self.join)]

    @property
    def routes(self) -> dict[int, Address]:
        """The addresses that replace those of some brokers for replication, by node id."""
        return _addresses_by_id(self.route, "route", "=")


@dataclass(frozen=True, slots=True)
class CoarseTimes:
    """Broker options that Kafka also has in hours and minutes; `in_milliseconds` converts them."""

    log_retention_minutes: int = option(
        7 * 24 * 60, "log.retention.ms in minutes; -1: no limit", minimum=-1, maximum=MAX_INT32
    )
    log_retention_hours: int = option(
        7 * 24, "log.retention.ms in hours; -1: no limit", minimum=-1, maximum=MAX_INT32
    )
    log_roll_hours: int = option(7 * 24, "log.roll.ms in hours", minimum=1, maximum=MAX_INT32)


@dataclass(frozen=True, slots=True)
class BrokerFacts:
    """Read-only facts about a broker that DescribeConfigs reports as options.

    All but the last have Kafka's names. Other options determine their values here.
    """

    advertised_listeners: str = option("", "the address that clients connect to", is_list=True)
    broker_id: int = option(-1, "the same as node.id", maximum=MAX_INT32)
    listener_security_protocol_map: str = option("PLAINTEXT:PLAINTEXT", "NAME:PROTOCOL,…")
    listeners: str = option(
        "", "the address on which this node accepts client connections", is_list=True
    )
    log_dir: str = option("", "the data directory", is_list=True)
    log_dirs: str = option("", "the data directory", is_list=True)
    process_roles: str = option(
        "",
        "broker, controller (can become the active controller) or both",
        is_list=True,
    )
    minikafka_control_listener: str = option("", "HOST:PORT for connections between nodes")


COARSE_TIMES = {
    "log.retention.minutes": ("log.retention.ms", 60_000),
    "log.retention.hours": ("log.retention.ms", HOUR_MS),
    "log.roll.hours": ("log.roll.ms", HOUR_MS),
}
"""Option in hours or minutes -> (equivalent option in ms, length of the unit in ms); finer units
first."""


def in_milliseconds(values: Mapping[str, str | None]) -> dict[str, str | None]:
    """Replace options in hours and minutes (CoarseTimes) by those in milliseconds.

    If the same time is given in several units, the finest one counts, as in Kafka. Raises
    ConfigError.
    """
    result = {name: text for name, text in values.items() if name not in COARSE_TIMES}
    for name, (finer, unit_ms) in COARSE_TIMES.items():
        if name in values:
            time = read_options(CoarseTimes, {name: values[name]})[field_name(name)]
            result.setdefault(finer, str(max(time * unit_ms, -1)))
    return result


def coarse_times(config: BrokerConfig) -> dict[str, str | None]:
    """Return the options in hours and minutes, by name; None for a time that is not whole."""
    times = option_texts(config)
    result: dict[str, str | None] = {}
    for name, (finer, unit_ms) in COARSE_TIMES.items():
        count, rest_ms = divmod(int(times[finer]), unit_ms)
        result[name] = "-1" if count < 0 else None if rest_ms else str(count)
    return result


@cache
def default_texts() -> Mapping[str, str]:
    """Return the default of every option of a node, as texts by name."""
    return option_texts(BrokerConfig())


def inherited_values(config_class: type, broker: BrokerConfig) -> dict[str, Any]:
    """Return the values that the options of a topic or group inherit, by field name."""
    return {field: getattr(broker, source) for field, source in _inherited_fields(config_class)}


@cache
def _inherited_fields(config_class: type) -> tuple[tuple[str, str], ...]:
    """Return (field of an option, field of the broker option that it inherits) for each."""
    rules = option_rules(config_class).items()
    return tuple(
        (field_name(name), field_name(rule.inherits)) for name, rule in rules if rule.inherits
    )


def parse_address(text: str, option_name: str) -> Address:
    """Return the host and port in HOST:PORT (IPv6 in brackets); raises ConfigError."""
    try:
        return host_and_port(text, option_name)
    except ValueError as error:
        raise ConfigError(str(error)) from error


def _addresses_by_id(text: str, option_name: str, separator: str) -> dict[int, Address]:
    addresses: dict[int, Address] = {}
    for part in split_list(text):
        number, found, address = part.partition(separator)
        if not found or not number.isascii() or not number.isdigit() or int(number) > MAX_INT32:
            form = f"ID{separator}HOST:PORT"
            raise ConfigError(f"option {option_name!r} must be a list of {form}, not {shown(part)}")
        if int(number) in addresses:
            raise ConfigError(f"option {option_name!r} lists node {int(number)} twice")
        addresses[int(number)] = parse_address(address, option_name)
    return addresses


def split_list(text: str) -> list[str]:
    """Return the elements of a list separated by commas, without spaces around them."""
    return [part.strip() for part in text.split(",")] if text else []

"""Every metric of a node: its name, its type and its meaning.

The names are those that the JMX exporter gives Kafka's metrics with its example configuration for
Kafka (`kafka-2_0_0.yml`), so that existing dashboards and alerts work:

    kafka.server:type=ReplicaManager,name=LeaderCount    kafka_server_replicamanager_leadercount

That configuration leaves out Kafka's `socket-server-metrics` and `group-coordinator-metrics`; their
names here follow its style. `kafka_consumergroup_...`, `kafka_topic_...` and `kafka_brokers` are
from `kafka_exporter`, and `kafka_sharegroup_...` follow these. The library adds metrics of the
process, such as `process_cpu_seconds_total`.
"""

from collections.abc import Iterator, Mapping
from typing import Final, cast

from ...hosting.exposition import Family


def _counter(name: str, meaning: str, *labels: str) -> Family:
    return Family(f"kafka_{name}_total", "counter", meaning, labels)


def _gauge(name: str, meaning: str, *labels: str) -> Family:
    return Family(f"kafka_{name}", "gauge", meaning, labels)


def _summary(name: str, meaning: str, *labels: str) -> Family:
    return Family(f"kafka_{name}", "summary", meaning, labels)


TOPIC_TOTALS: Final[Mapping[str, Family]] = {
    "records_in": _counter(
        "server_brokertopicmetrics_messagesin", "records from producers", "topic"
    ),
    "bytes_in": _counter("server_brokertopicmetrics_bytesin", "bytes from producers", "topic"),
    "bytes_out": _counter("server_brokertopicmetrics_bytesout", "bytes to consumers", "topic"),
    "batches_in": _counter(
        "server_brokertopicmetrics_totalproducerequests", "record batches from producers", "topic"
    ),
    "refused_batches": _counter(
        "server_brokertopicmetrics_failedproducerequests",
        "record batches that were refused",
        "topic",
    ),
    "fetches": _counter(
        "server_brokertopicmetrics_totalfetchrequests", "reads of partitions by consumers", "topic"
    ),
    "failed_fetches": _counter(
        "server_brokertopicmetrics_failedfetchrequests",
        "reads that failed because of the disk",
        "topic",
    ),
}
"""Totals of each topic, and of the node without the label `topic`, by the partitions' counters."""

NODE_TOTALS: Final[Mapping[str, Family]] = {
    "replicated_bytes_in": _counter(
        "server_brokertopicmetrics_replicationbytesin", "bytes fetched from leaders"
    ),
    "replicated_bytes_out": _counter(
        "server_brokertopicmetrics_replicationbytesout", "bytes sent to followers"
    ),
    "isr_shrinks": _counter(
        "server_replicamanager_isrshrinks", "times that replicas left the in-sync replicas"
    ),
    "isr_expansions": _counter(
        "server_replicamanager_isrexpands", "times that replicas joined the in-sync replicas"
    ),
    "unclean_elections": _counter(
        "controller_controllerstats_uncleanleaderelections",
        "elections of this node although it was not in sync; acknowledged records may be lost",
    ),
}
"""Totals of the node alone, by the partitions' counters."""

LOG_SIZE: Final = _gauge("log_log_size", "size of a replica's log in bytes", "topic", "partition")
LOG_START: Final = _gauge(
    "log_log_logstartoffset", "offset of a replica's first record", "topic", "partition"
)
LOG_END: Final = _gauge(
    "log_log_logendoffset", "offset after a replica's last record", "topic", "partition"
)

CURRENT_OFFSET: Final = _gauge(
    "topic_partition_current_offset",
    "end of a partition for consumers (high watermark)",
    "topic",
    "partition",
)
OLDEST_OFFSET: Final = _gauge(
    "topic_partition_oldest_offset", "offset of a partition's first record", "topic", "partition"
)
REPLICAS: Final = _gauge(
    "cluster_partition_replicascount", "replicas of a partition", "topic", "partition"
)
IN_SYNC: Final = _gauge(
    "cluster_partition_insyncreplicascount", "in-sync replicas of a partition", "topic", "partition"
)
UNDER_REPLICATED: Final = _gauge(
    "cluster_partition_underreplicated",
    "1 if a replica of the partition is not in sync",
    "topic",
    "partition",
)
AT_MIN_ISR: Final = _gauge(
    "cluster_partition_atminisr",
    "1 if writes with acks=all will fail after one more failure",
    "topic",
    "partition",
)
UNDER_MIN_ISR: Final = _gauge(
    "cluster_partition_underminisr", "1 if writes with acks=all fail", "topic", "partition"
)

PARTITION_COUNT: Final = _gauge("server_replicamanager_partitioncount", "replicas on this node")
LEADER_COUNT: Final = _gauge("server_replicamanager_leadercount", "partitions that this node leads")
UNDER_REPLICATED_COUNT: Final = _gauge(
    "server_replicamanager_underreplicatedpartitions",
    "partitions led by this node with a replica that is not in sync",
)
AT_MIN_ISR_COUNT: Final = _gauge(
    "server_replicamanager_atminisrpartitioncount",
    "partitions led by this node for which writes with acks=all will fail after one more failure",
)
UNDER_MIN_ISR_COUNT: Final = _gauge(
    "server_replicamanager_underminisrpartitioncount",
    "partitions led by this node for which writes with acks=all fail",
)
OFFLINE_REPLICAS: Final = _gauge(
    "server_replicamanager_offlinereplicacount", "replicas that this node could not open"
)
DAMAGED_REPLICAS: Final = _gauge(
    "log_logmanager_damagedreplicacount", "damaged replicas that are not repaired yet; not in Kafka"
)
DAMAGED_DIRECTORIES: Final = _gauge(
    "log_logmanager_damageddirectorycount",
    "damaged logs that were set aside, and are still on the disk; not in Kafka",
)
REPLACED_REPLICAS: Final = _counter(
    "log_logmanager_replacedreplicas", "damaged replicas that were repaired; not in Kafka"
)
REPAIRED_FILES: Final = _counter(
    "log_logmanager_repairedfiles",
    "damaged indexes, snapshots and checkpoints that were rebuilt; not in Kafka",
)
VERIFIED_BYTES: Final = _counter(
    "log_logmanager_verifiedbytes",
    "work of the background pass; a batch counts as at least 4 KiB; not in Kafka",
)
VERIFICATION_PASSES: Final = _counter(
    "log_logmanager_verificationpasses", "completed background passes; not in Kafka"
)
DISK_FULL: Final = _gauge(
    "log_logmanager_diskfull",
    "1 while this node gives up replicated partitions because its disk is full; not in Kafka",
)
DISK_HANGS: Final = _gauge(
    "log_logmanager_diskhangs",
    "1 if a current or recent flush has exceeded replica.lag.time.max.ms; not in Kafka",
)

ACTIVE_CONTROLLER: Final = _gauge(
    "controller_kafkacontroller_activecontrollercount", "1 if this node is the active controller"
)
OFFLINE_PARTITIONS: Final = _gauge(
    "controller_kafkacontroller_offlinepartitionscount", "partitions without a leader"
)
IMBALANCED_PARTITIONS: Final = _gauge(
    "controller_kafkacontroller_preferredreplicaimbalancecount",
    "partitions not led by their preferred leader",
)
TOPICS: Final = _gauge("controller_kafkacontroller_globaltopiccount", "topics of the cluster")
PARTITIONS: Final = _gauge(
    "controller_kafkacontroller_globalpartitioncount", "partitions of the cluster"
)
ACTIVE_BROKERS: Final = _gauge(
    "controller_kafkacontroller_activebrokercount", "brokers of the cluster that are not fenced"
)
FENCED_BROKERS: Final = _gauge(
    "controller_kafkacontroller_fencedbrokercount", "brokers that the controller has fenced"
)
MISSING_VOTES: Final = _gauge(
    "controller_kafkacontroller_missingvotecount",
    "voters that run with a new data directory and have no vote yet; not in Kafka",
)

BROKERS: Final = _gauge("brokers", "brokers of the cluster that are not fenced")
TOPIC_PARTITIONS: Final = _gauge("topic_partitions", "partitions of a topic", "topic")
PARTITION_LEADER: Final = _gauge(
    "topic_partition_leader",
    "node id of a partition's leader; -1 without one",
    "topic",
    "partition",
)
PARTITION_IS_PREFERRED: Final = _gauge(
    "topic_partition_leader_is_preferred",
    "1 if the preferred leader leads the partition",
    "topic",
    "partition",
)
PARTITION_REPLICAS: Final = _gauge(
    "topic_partition_replicas", "replicas of a partition", "topic", "partition"
)
PARTITION_IN_SYNC: Final = _gauge(
    "topic_partition_in_sync_replica", "in-sync replicas of a partition", "topic", "partition"
)
PARTITION_UNDER_REPLICATED: Final = _gauge(
    "topic_partition_under_replicated_partition",
    "1 if a replica of the partition is not in sync",
    "topic",
    "partition",
)

GROUP_OFFSET: Final = _gauge(
    "consumergroup_current_offset",
    "committed offset of a group in a partition",
    "consumergroup",
    "topic",
    "partition",
)
GROUP_LAG: Final = _gauge(
    "consumergroup_lag",
    "records between the committed offset and the end of the partition",
    "consumergroup",
    "topic",
    "partition",
)
GROUP_LAG_SECONDS: Final = _gauge(
    "consumergroup_lag_seconds",
    "age of the first record after the committed offset; 0 without lag",
    "consumergroup",
    "topic",
    "partition",
)
GROUP_OFFSET_SUM: Final = _gauge(
    "consumergroup_current_offset_sum",
    "sum of a group's committed offsets in a topic",
    "consumergroup",
    "topic",
)
GROUP_LAG_SUM: Final = _gauge(
    "consumergroup_lag_sum", "sum of a group's lag in a topic", "consumergroup", "topic"
)
GROUP_MEMBERS: Final = _gauge(
    "consumergroup_members", "members of a group of any kind", "consumergroup"
)
GROUPS: Final = _gauge(
    "coordinator_group_groupmetadatamanager_numgroups", "groups that this node coordinates"
)
GROUP_COUNT: Final = _gauge(
    "server_groupcoordinatormetrics_group_count",
    "groups that this node coordinates, by kind (classic, consumer or share) and state",
    "protocol",
    "state",
)
REBALANCES: Final[Mapping[str, Family]] = {
    "classic": _counter(
        "server_groupcoordinatormetrics_group_completed_rebalance_count",
        "new generations of classic groups",
    ),
    "consumer": _counter(
        "server_groupcoordinatormetrics_consumer_group_rebalance_count",
        "new target assignments of consumer groups (KIP-848)",
    ),
    "share": _counter(
        "server_groupcoordinatormetrics_rebalance_count", "new target assignments of share groups"
    ),
}
"""By the type of the group."""

_OF_SHARE: Final = "group", "topic", "partition"
SHARE_START_OFFSET: Final = _gauge(
    "sharegroup_start_offset", "offset of a share group's oldest unfinished record", *_OF_SHARE
)
SHARE_LAG: Final = _gauge(
    "sharegroup_lag",
    "unfinished records from the start offset to the end of the partition",
    *_OF_SHARE,
)
SHARE_LAG_SECONDS: Final = _gauge(
    "sharegroup_lag_seconds", "age of the oldest unfinished record; 0 without lag", *_OF_SHARE
)
SHARE_LOCKED: Final = _gauge(
    "sharegroup_locked_records",
    "records that members have acquired and not acknowledged",
    *_OF_SHARE,
)
SHARE_IN_FLIGHT: Final = _gauge(
    "server_sharepartitionmetrics_inflightmessagecount",
    "offsets from the start offset to the newest delivered record, which fill the window",
    *_OF_SHARE,
)
SHARE_ACKNOWLEDGEMENTS: Final = _counter(
    "server_sharegroupmetrics_recordacknowledgements",
    "acknowledged records: Accept, Release (also at the end of a session), Reject or Renew",
    "acktype",
    *_OF_SHARE,
)
SHARE_TOTALS: Final[Mapping[str, Family]] = {
    "acquired": _counter("sharegroup_deliveries", "deliveries of records", *_OF_SHARE),
    "expired": _counter(
        "server_sharepartitionmetrics_acquisitionlocktimeout",
        "records whose lock has expired",
        *_OF_SHARE,
    ),
    "given_up": _counter(
        "sharegroup_given_up_records",
        "records that were rejected, or have reached the delivery limit",
        *_OF_SHARE,
    ),
    "dead_lettered": _counter(
        "server_sharegroupmetrics_deadletterqueuerecordcount",
        "dead letters written by the broker",
        *_OF_SHARE,
    ),
    "failed_dead_letter_writes": _counter(
        "sharegroup_failed_dead_letter_writes", "failed attempts to write dead letters", *_OF_SHARE
    ),
}
"""Totals of each share partition, by its counters."""
SHARE_SESSIONS: Final = _gauge("sharegroup_sessions", "share sessions on this node")

BROKER_STATE: Final = _gauge(
    "server_kafkaserver_brokerstate",
    "state of this node: 3 is running, 6 is shutting down while other brokers take over",
)
UNTRUSTED_CLOCK: Final = _gauge(
    "server_kafkaserver_untrustedclock",
    "1 while this node deletes nothing by age, because its clock is not known to agree with the "
    "cluster; not in Kafka",
)
CONNECTIONS: Final = _gauge(
    "server_socketservermetrics_connection_count", "client connections", "listener"
)
SUCCESSFUL_AUTHENTICATIONS: Final = _counter(
    "server_socketservermetrics_successful_authentication",
    "successful authentications with TLS or SASL",
    "listener",
)
FAILED_AUTHENTICATIONS: Final = _counter(
    "server_socketservermetrics_failed_authentication",
    "connections that the node closed because they did not authenticate",
    "listener",
)
IDLE: Final = _gauge(
    "network_socketserver_networkprocessoravgidlepercent",
    "share of the time, from 0 to 1, in which the event loop was idle",
)
REQUESTS: Final = _counter(
    "network_requestmetrics_requests", "requests of clients and followers", "request", "version"
)
CERTIFICATE_EXPIRY: Final = Family(
    "minikafka_certificate_expiry_timestamp_seconds",
    "gauge",
    "Unix time at which the node's certificate, or another one of its chain, ends",
    ("listener",),
)
DENIALS: Final = Family(
    "minikafka_authorization_denials_total",
    "counter",
    "operations that clients were denied",
    ("operation", "resource_type"),
)
REQUEST_TIMES: Final = _summary(
    "network_requestmetrics_totaltimems",
    "ms from the arrival of a request to its response; a fetch may wait for new records",
    "request",
    "quantile",
)
FLUSH_TIMES: Final = _summary(
    "log_logflushstats_logflushrateandtimems", "ms to write new records to disk (fsync)", "quantile"
)


def all_families() -> Iterator[Family]:
    """Yield every metric, in the order of this file."""
    for value in globals().values():
        if isinstance(value, Family):
            yield value
        elif any(value is each for each in (TOPIC_TOTALS, NODE_TOTALS, REBALANCES, SHARE_TOTALS)):
            yield from cast(Mapping[str, Family], value).values()

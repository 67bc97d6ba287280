"""The options of a topic, with Kafka's names, units and meanings.

A topic option that inherits overrides the given broker option (`segment.bytes` overrides
`log.segment.bytes`).
"""

from collections.abc import Mapping
from typing import Any

from ...protocol.compression import CompressionType
from ...protocol.lazy_dataclass import dataclass
from .broker import MAX_RECORD_BYTES, NOT_TIERED, BrokerConfig, inherited_values
from .options import ConfigError, Form, inherited, option, read_options

_REASSIGNED = "throttling applies only to replicas that a reassignment adds"
_THROTTLED_REPLICAS = Form(
    r"(\*|\d{1,10}:\d{1,10}(,\d{1,10}:\d{1,10})*)?", "* or a list of PARTITION:BROKER"
)


@dataclass(frozen=True, slots=True)
class TopicConfig:
    """The options of a topic; those that it does not set have the broker's values."""

    KAFKA_UNKNOWN = "Unknown topic config name: {name}; "
    """The start of the error for an unknown option. Test suites look for these words of Kafka."""

    cleanup_policy: str = inherited(BrokerConfig, "log.cleanup.policy")
    compression_gzip_level: int = inherited(BrokerConfig, "compression.gzip.level")
    compression_lz4_level: int = inherited(BrokerConfig, "compression.lz4.level")
    compression_type: str = inherited(BrokerConfig, "compression.type")
    compression_zstd_level: int = inherited(BrokerConfig, "compression.zstd.level")
    delete_retention_ms: int = inherited(BrokerConfig, "log.cleaner.delete.retention.ms")
    errors_deadletterqueue_group_enable: bool = option(
        False, "allow share groups to write their dead letters to the topic"
    )
    file_delete_delay_ms: int = inherited(BrokerConfig, "log.segment.delete.delay.ms")
    flush_messages: int = inherited(BrokerConfig, "log.flush.interval.messages")
    flush_ms: int = inherited(BrokerConfig, "log.flush.interval.ms")
    follower_replication_throttled_replicas: str = option(
        "",
        "follower replicas whose replication is throttled",
        is_list=True,
        form=_THROTTLED_REPLICAS,
        no_effect=_REASSIGNED,
    )
    index_interval_bytes: int = inherited(BrokerConfig, "log.index.interval.bytes")
    leader_replication_throttled_replicas: str = option(
        "",
        "leader replicas whose replication is throttled",
        is_list=True,
        form=_THROTTLED_REPLICAS,
        no_effect=_REASSIGNED,
    )
    local_retention_bytes: int = inherited(BrokerConfig, "log.local.retention.bytes")
    local_retention_ms: int = inherited(BrokerConfig, "log.local.retention.ms")
    max_compaction_lag_ms: int = inherited(BrokerConfig, "log.cleaner.max.compaction.lag.ms")
    max_decompressed_message_bytes: int = inherited(BrokerConfig, "max.decompressed.message.bytes")
    max_message_bytes: int = inherited(BrokerConfig, "message.max.bytes")
    message_timestamp_after_max_ms: int = inherited(
        BrokerConfig, "log.message.timestamp.after.max.ms"
    )
    message_timestamp_before_max_ms: int = inherited(
        BrokerConfig, "log.message.timestamp.before.max.ms"
    )
    message_timestamp_type: str = inherited(BrokerConfig, "log.message.timestamp.type")
    min_cleanable_dirty_ratio: float = inherited(BrokerConfig, "log.cleaner.min.cleanable.ratio")
    min_compaction_lag_ms: int = inherited(BrokerConfig, "log.cleaner.min.compaction.lag.ms")
    min_insync_replicas: int = inherited(BrokerConfig, "min.insync.replicas")
    preallocate: bool = inherited(BrokerConfig, "log.preallocate")
    remote_copy_lag_bytes: int = inherited(BrokerConfig, "log.remote.copy.lag.bytes")
    remote_copy_lag_ms: int = inherited(BrokerConfig, "log.remote.copy.lag.ms")
    remote_log_copy_disable: bool = option(
        False, "stop copying segments to remote storage", no_effect=NOT_TIERED
    )
    remote_log_delete_on_disable: bool = option(
        False,
        "delete the topic's remote segments when remote.storage.enable is switched off",
        no_effect=NOT_TIERED,
    )
    remote_storage_enable: bool = option(
        False, "move old segments to remote storage", only_default=NOT_TIERED
    )
    retention_bytes: int = inherited(BrokerConfig, "log.retention.bytes")
    retention_ms: int = inherited(BrokerConfig, "log.retention.ms")
    segment_bytes: int = inherited(BrokerConfig, "log.segment.bytes")
    segment_index_bytes: int = inherited(BrokerConfig, "log.index.size.max.bytes")
    segment_jitter_ms: int = inherited(BrokerConfig, "log.roll.jitter.ms")
    segment_ms: int = inherited(BrokerConfig, "log.roll.ms")
    unclean_leader_election_enable: bool = inherited(BrokerConfig, "unclean.leader.election.enable")

    @staticmethod
    def of(broker: BrokerConfig, overrides: Mapping[str, str | None]) -> TopicConfig:
        """Create a topic's options: `overrides`, and the broker's for the rest.

        The topic's own options are texts by name. Raises ConfigError.
        """
        return TopicConfig.over(broker, read_options(TopicConfig, overrides))

    @staticmethod
    def over(broker: BrokerConfig, arguments: Mapping[str, Any]) -> TopicConfig:
        """Create a topic's options like `of`, from its own values by field name."""
        return TopicConfig(**inherited_values(TopicConfig, broker) | dict(arguments))

    @property
    def is_compacted(self) -> bool:
        """Whether the newest record of a key replaces earlier ones; every record needs a key."""
        return "compact" in self.cleanup_policy

    @property
    def codec(self) -> CompressionType | None:
        """The compression type of stored batches; None: that of the producer."""
        if self.compression_type == "producer":
            return None
        if self.compression_type == "uncompressed":
            return CompressionType.none
        return CompressionType[self.compression_type]

    @property
    def compression_level(self) -> int | None:
        """The compression level for `codec`; None if the codec has no levels."""
        levels = {
            CompressionType.gzip: self.compression_gzip_level,
            CompressionType.lz4: self.compression_lz4_level,
            CompressionType.zstd: self.compression_zstd_level,
        }
        return None if self.codec is None else levels.get(self.codec)

    @property
    def has_record_limit(self) -> bool:
        """Whether the broker must check the size of records in compressed batches."""
        return self.max_decompressed_message_bytes < MAX_RECORD_BYTES

    @property
    def longest_segment_ms(self) -> int:
        """The time after which a new segment begins: segment.ms, or less if compaction needs it."""
        if self.is_compacted:
            return min(self.segment_ms, self.max_compaction_lag_ms)
        return self.segment_ms

    @property
    def allows_deletion(self) -> bool:
        """Whether retention deletes old records."""
        return "delete" in self.cleanup_policy

    @property
    def allows_delete_records(self) -> bool:
        """Whether clients may delete records: not if the topic is only compacted."""
        return self.allows_deletion or not self.is_compacted

    def refuse_contradiction(self) -> None:
        """Raise ConfigError if two options contradict each other."""
        least_ms, most_ms = self.min_compaction_lag_ms, self.max_compaction_lag_ms
        if least_ms > most_ms:
            least, most = f"min.compaction.lag.ms={least_ms}", f"max.compaction.lag.ms={most_ms}"
            raise ConfigError(f"{least} is larger than {most}")

"""The options of a consumer group or share group, with Kafka's names (KIP-848, KIP-932). PURE.

They are stored in the metadata by group id, whether or not the group exists, and stay when it is
deleted. Most inherit a broker option, and two more broker options limit them (`GROUP_LIMITS`). A
value outside the limits is refused. If the limits change later, the nearest allowed value applies.

Left out: the options of Streams groups.
"""

from collections.abc import Mapping
from typing import Any

from ...protocol.api.list_offsets import EARLIEST_TIMESTAMP, LATEST_TIMESTAMP
from ...protocol.lazy_dataclass import dataclass
from ...protocol.offset_reset import BY_DURATION, duration_ms
from .broker import GROUP_LIMITS, BrokerConfig, inherited_values
from .options import Form, field_name, inherited, option, option_name

_AT_ONCE = "assignments are computed at once"
_ONE_LOOP = "a node runs in one event loop"


@dataclass(frozen=True, slots=True)
class GroupConfig:
    """The options of a group; those that it does not set have the broker's values."""

    consumer_assignment_interval_ms: int = option(
        0, "minimum time between two assignments", minimum=0, maximum=15_000, no_effect=_AT_ONCE
    )
    consumer_assignor_offload_enable: bool = option(
        True, "compute assignments in another thread", no_effect=_ONE_LOOP
    )
    consumer_heartbeat_interval_ms: int = inherited(
        BrokerConfig, "group.consumer.heartbeat.interval.ms"
    )
    consumer_session_timeout_ms: int = inherited(BrokerConfig, "group.consumer.session.timeout.ms")
    errors_deadletterqueue_copy_record_enable: bool = option(
        False, "copy the key and value of a record into its dead letter"
    )
    errors_deadletterqueue_topic_name: str = option(
        "",
        "topic for the records that a share group rejects or gives up; empty: none",
        form=Form(r"(?!__)[a-zA-Z0-9._-]{0,249}", "a topic name that does not start with __"),
    )
    share_assignment_interval_ms: int = option(
        0, "minimum time between two assignments", minimum=0, maximum=15_000, no_effect=_AT_ONCE
    )
    share_assignor_offload_enable: bool = option(
        True, "compute assignments in another thread", no_effect=_ONE_LOOP
    )
    share_auto_offset_reset: str = option(
        "latest",
        "where a share group starts in a topic that is new to it",
        form=Form(
            f"latest|earliest|{BY_DURATION}",
            "latest, earliest or by_duration:PnDTnHnMn.nS",
        ),
    )
    share_delivery_count_limit: int = inherited(
        BrokerConfig, "group.share.delivery.count.limit", maximum=25
    )
    share_heartbeat_interval_ms: int = inherited(BrokerConfig, "group.share.heartbeat.interval.ms")
    share_isolation_level: str = option(
        "read_uncommitted",
        "whether a share group gets the records of open and aborted transactions",
        choices=("read_committed", "read_uncommitted"),
    )
    share_partition_max_record_locks: int = inherited(
        BrokerConfig, "group.share.partition.max.record.locks"
    )
    share_record_lock_duration_ms: int = inherited(
        BrokerConfig, "group.share.record.lock.duration.ms"
    )
    share_renew_acknowledge_enable: bool = option(True, "allow members to renew their locks")
    share_session_timeout_ms: int = inherited(BrokerConfig, "group.share.session.timeout.ms")

    @staticmethod
    def over(broker: BrokerConfig, arguments: Mapping[str, Any]) -> GroupConfig:
        """Create a group's options from its own values by field name, within the limits."""
        values = inherited_values(GroupConfig, broker) | dict(arguments)
        for field in arguments:
            if (name := f"group.{option_name(field)}") in GROUP_LIMITS:
                least, most = (getattr(broker, field_name(each)) for each in GROUP_LIMITS[name])
                values[field] = max(least, min(values[field], most))
        return GroupConfig(**values)

    @property
    def reads_committed(self) -> bool:
        """Whether a share group gets only the records of committed transactions."""
        return self.share_isolation_level == "read_committed"

    def start_timestamp(self, now_ms: int) -> int:
        """Return where a share group starts, as the timestamp of a ListOffsets request."""
        age_ms = duration_ms(self.share_auto_offset_reset)
        if age_ms is not None:
            return max(now_ms - age_ms, 0)
        is_earliest = self.share_auto_offset_reset == "earliest"
        return EARLIEST_TIMESTAMP if is_earliest else LATEST_TIMESTAMP

"""The coordinators of a node, by the internal topic that stores their state. PURE.

    FindCoordinator   finds the row by the key type, and has the controller create the topic
    the controller    creates it with the row's options; clients cannot write to it or delete it

The classes are in higher layers: `requests/coordinators.py` has the one for each topic.
"""

from collections.abc import Callable, Mapping
from typing import Final, NamedTuple

from ...protocol.lazy_dataclass import dataclass
from ..config.broker import BrokerConfig

OFFSETS_TOPIC: Final = "__consumer_offsets"
TRANSACTIONS_TOPIC: Final = "__transaction_state"
SHARE_STATE_TOPIC: Final = "__share_group_state"


class TopicOptions(NamedTuple):
    """How an internal topic is created. It is compacted unless `configs` says otherwise."""

    partitions: int
    replication_factor: int
    """Limited to the number of nodes; -1 means the default for topics."""
    configs: Mapping[str, str]


@dataclass(frozen=True, slots=True)
class InternalTopic:
    """The registration of a coordinator."""

    key_type: int
    """The type of its keys in FindCoordinator."""
    options: Callable[[BrokerConfig], TopicOptions]


def _offsets_options(config: BrokerConfig) -> TopicOptions:
    configs = {"segment.bytes": str(config.offsets_topic_segment_bytes)}
    return TopicOptions(
        config.offsets_topic_num_partitions, config.offsets_topic_replication_factor, configs
    )


def _transactions_options(config: BrokerConfig) -> TopicOptions:
    configs = {"segment.bytes": str(config.transaction_state_log_segment_bytes)}
    if config.transaction_state_log_min_isr > 0:
        configs["min.insync.replicas"] = str(config.transaction_state_log_min_isr)
    return TopicOptions(
        config.transaction_state_log_num_partitions,
        config.transaction_state_log_replication_factor,
        configs,
    )


def _share_state_options(config: BrokerConfig) -> TopicOptions:
    configs = {"segment.bytes": str(config.share_coordinator_state_topic_segment_bytes)}
    if config.share_coordinator_state_topic_min_isr > 0:
        configs["min.insync.replicas"] = str(config.share_coordinator_state_topic_min_isr)
    return TopicOptions(
        config.share_coordinator_state_topic_num_partitions,
        config.share_coordinator_state_topic_replication_factor,
        configs,
    )


INTERNAL_TOPICS: Final[dict[str, InternalTopic]] = {
    OFFSETS_TOPIC: InternalTopic(key_type=0, options=_offsets_options),
    TRANSACTIONS_TOPIC: InternalTopic(key_type=1, options=_transactions_options),
    SHARE_STATE_TOPIC: InternalTopic(key_type=2, options=_share_state_options),
}


def find_topic_of(key_type: int) -> str | None:
    """Return the internal topic for a key type of FindCoordinator, None if there is none."""
    return next((name for name, each in INTERNAL_TOPICS.items() if each.key_type == key_type), None)

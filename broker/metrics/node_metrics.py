"""Reads the metrics of one node from its parts.

Each node reports its own replicas, the partitions that it leads, and the groups that it
coordinates. Only the active controller counts the topics, partitions and brokers of the cluster;
the other nodes report 0, so that a sum over all nodes is correct. It also reports the leaders and
replicas in the metadata, which include the partitions without a leader.
"""

from collections import Counter
from collections.abc import Mapping
from typing import Final

from ...hosting.durations import Durations
from ...hosting.exposition import Family, Page, format_labels
from ...protocol.api.describe_quorum import missing_votes
from ...transport.connector import Connector
from ..config.addresses import peer_listener
from ..metadata.image import Image, PartitionImage
from ..metadata.records import BrokerState
from ..network.server import Server
from ..raft.driver import RaftDriver
from ..raft.messages import NO_NODE
from ..replica.counters import PartitionCounters, add_up
from ..replica.manager import ReplicaManager
from ..replica.partition import Partition
from ..replica.store import PartitionStore
from ..runtime.process import stopwatch_s, thread_cpu_s
from . import families
from .consumer_lag import ConsumerLag, committed_readers, share_readers
from .group_metrics import add_groups, add_share_partitions
from .other_leaders import OtherLeaders
from .request_times import RequestTimes

RUNNING: Final = 3
SHUTTING_DOWN: Final = 6
"""Kafka's numbers for the state of a broker."""
QUANTILES: Final = {f"0.{digits}": float(f"0.{digits}") for digits in (50, 75, 95, 98, 99, 999)}
"""The quantiles of Kafka's metrics, by their labels."""
MIN_LOAD_WINDOW_S: Final = 1.0
COUNTS: Final = {
    families.UNDER_REPLICATED: families.UNDER_REPLICATED_COUNT,
    families.AT_MIN_ISR: families.AT_MIN_ISR_COUNT,
    families.UNDER_MIN_ISR: families.UNDER_MIN_ISR_COUNT,
}
"""The metric for a problem of one partition, and the metric for the number of such partitions."""


class NodeMetrics:
    """Creates the page with the metrics of a running node."""

    def __init__(self, server: Server, times: RequestTimes, connector: Connector) -> None:
        self.state = RUNNING
        self._server = server
        self._times = times
        self._load = EventLoopLoad()
        context = server.context
        image, config = context.controller.image, context.config
        self._leaders = OtherLeaders(image, config.routes, connector, peer_listener(config))
        self._lag = ConsumerLag(context.replicas, self._leaders)

    async def page(self) -> list[bytes]:
        """Return all metrics in Prometheus' text format. Other tasks run in between."""
        page, context = Page(), self._server.context
        self._add_server(page, context.replicas)
        await _add_partitions(page, context.replicas)
        _add_storage(page, context.replicas, context.store)
        await _add_cluster(page, context.controller.image, context.controller.is_active)
        page.add(families.MISSING_VOTES, _count_missing_votes(context.controller.quorum))
        await self._add_groups(page)
        return await page.encode()

    async def close(self) -> None:
        """Close the connections to other brokers."""
        await self._leaders.close()

    async def _add_groups(self, page: Page) -> None:
        context = self._server.context
        coordinators, image = context.coordinators, context.controller.image
        of_groups = coordinators.groups.running
        groups = [] if of_groups is None else of_groups.loaded_groups()
        await add_groups(page, groups, coordinators.parts.rebalances)
        await add_share_partitions(page, coordinators.shares.running, image)
        readers = await committed_readers(page, groups)
        of_shares = coordinators.share_states.running
        if of_shares is not None:
            readers += await share_readers(page, of_shares.loaded_states(), image.topic_names)
        await self._lag.add(page, readers, context.clock.now_ms())

    def _add_server(self, page: Page, replicas: ReplicaManager) -> None:
        page.add(families.BROKER_STATE, self.state)
        page.add(families.UNTRUSTED_CLOCK, int(not self._server.context.clock.is_trusted()))
        page.add(families.IDLE, self._load.idle_share())
        for listener, count in self._server.count_connections().items():
            page.add(families.CONNECTIONS, count, format_labels(listener=listener))
        if (admission := self._server.admission) is not None:
            for listener, security in admission.listeners.items():
                labels = format_labels(listener=listener)
                page.add(families.SUCCESSFUL_AUTHENTICATIONS, admission.successes[listener], labels)
                page.add(families.FAILED_AUTHENTICATIONS, admission.failures[listener], labels)
                if security.keystore is not None:
                    expiry_s = int(security.keystore.expiry().timestamp())
                    page.add(families.CERTIFICATE_EXPIRY, expiry_s, labels)
        for (name, version), count in self._times.counts_by_name().items():
            page.add(families.REQUESTS, count, format_labels(request=name, version=str(version)))
        for name, durations in self._times.by_name().items():
            _add_durations(page, families.REQUEST_TIMES, durations, request=name)
        for (operation, resource_type), count in self._server.context.denials.items():
            labels = format_labels(operation=operation, resource_type=resource_type)
            page.add(families.DENIALS, count, labels)
        _add_durations(page, families.FLUSH_TIMES, replicas.flush_times)


def _add_durations(page: Page, family: Family, durations: Durations, **labels: str) -> None:
    """Add a summary in milliseconds."""
    quantiles_s = durations.quantiles_s([*QUANTILES.values()], stopwatch_s())
    for name, quantile_s in zip(QUANTILES, quantiles_s, strict=False):
        page.add(family, round(quantile_s * 1000, 3), format_labels(**labels, quantile=name))
    text = format_labels(**labels) if labels else ""
    page.add(family, durations.total_s * 1000, text, "_sum")
    page.add(family, durations.count, text, "_count")


async def _add_partitions(page: Page, replicas: ReplicaManager) -> None:
    """Add the replicas of this node, and the totals of their topics."""
    partitions = list(replicas.partitions.values())
    problems: Counter[Family] = Counter()
    topics: dict[str, list[PartitionCounters]] = {}
    for partition in partitions:
        labels = format_labels(topic=partition.topic, partition=str(partition.index))
        page.add_row(_log(partition), labels)
        if partition.is_leader:
            page.add_row(_leadership(partition), labels)
            found = _problems(partition)
            page.add_row(found, labels)
            problems.update(found)
        if partition.counters.is_used:
            topics.setdefault(partition.topic, []).append(partition.counters)
        await page.pause()
    page.add(families.PARTITION_COUNT, len(partitions))
    page.add(families.LEADER_COUNT, sum(partition.is_leader for partition in partitions))
    page.add(families.OFFLINE_REPLICAS, len(replicas.unserved))
    for family, count_family in COUNTS.items():
        page.add(count_family, problems[family])
    await _add_totals(page, topics, replicas.former_counters)


def _add_storage(page: Page, replicas: ReplicaManager, store: PartitionStore) -> None:
    faults = replicas.faults
    page.add(families.DAMAGED_REPLICAS, len(replicas.damaged()))
    page.add(families.DAMAGED_DIRECTORIES, len(store.damaged_directories()))
    page.add(families.REPLACED_REPLICAS, faults.repaired_replicas)
    page.add(families.REPAIRED_FILES, store.repaired_files)
    page.add(families.VERIFIED_BYTES, faults.verified_bytes)
    page.add(families.VERIFICATION_PASSES, faults.passes)
    page.add(families.DISK_FULL, int(faults.is_full))
    page.add(families.DISK_HANGS, int(faults.disk.is_suspect))


def _log(partition: Partition) -> dict[Family, float]:
    log = partition.log
    return {
        families.LOG_SIZE: log.size_bytes,
        families.LOG_START: log.log_start_offset,
        families.LOG_END: log.log_end_offset,
    }


def _leadership(partition: Partition) -> dict[Family, float]:
    return {
        families.CURRENT_OFFSET: partition.high_watermark,
        families.OLDEST_OFFSET: partition.log.log_start_offset,
        families.REPLICAS: len(partition.replicas),
        families.IN_SYNC: len(partition.isr),
    }


def _problems(partition: Partition) -> dict[Family, int]:
    """Return 1 for each of the problems in `COUNTS` that a partition led by this node has."""
    replicas, isr = partition.replicas, partition.isr
    min_isr = min(partition.config.min_insync_replicas, len(replicas))
    return {
        families.UNDER_REPLICATED: int(not {*replicas} <= {*isr, *partition.adding}),
        families.AT_MIN_ISR: int(len(isr) == min_isr),
        families.UNDER_MIN_ISR: int(len(isr) < min_isr),
    }


async def _add_totals(
    page: Page, topics: dict[str, list[PartitionCounters]], former: PartitionCounters
) -> None:
    """Add the totals of each topic, and of the node with the partitions that it no longer has."""
    node = [former]
    for name, counters in topics.items():
        total = add_up(counters)
        node.append(total)
        page.add_row(_totals(families.TOPIC_TOTALS, total), format_labels(topic=name))
        await page.pause()
    page.add_row(_totals({**families.TOPIC_TOTALS, **families.NODE_TOTALS}, add_up(node)), "")


def _totals(named: Mapping[str, Family], counters: PartitionCounters) -> dict[Family, float]:
    return {family: getattr(counters, name) for name, family in named.items()}


def _count_missing_votes(quorum: RaftDriver) -> int:
    fetches = [(node, progress.fetched_ms) for node, progress in quorum.progress()]
    voters = dict.fromkeys(quorum.voters, -1)
    voters |= {node.node_id: at_ms for node, at_ms in fetches if quorum.is_voter(node)}
    observers = ((node.node_id, at_ms) for node, at_ms in fetches if not quorum.is_voter(node))
    return len(missing_votes(voters, observers))


async def _add_cluster(page: Page, image: Image, is_active: bool) -> None:
    """Add what the active controller counts; the other nodes report 0."""
    topics = list(image.topics.values()) if is_active else []
    partitions = offline = imbalanced = 0
    for topic in topics:
        page.add(families.TOPIC_PARTITIONS, len(topic.partitions), format_labels(topic=topic.name))
        for partition in list(topic.partitions.values()):
            labels = format_labels(topic=topic.name, partition=str(partition.index))
            page.add_row(_placement(partition), labels)
            partitions += 1
            offline += partition.leader == NO_NODE
            imbalanced += partition.leader != partition.replicas[0]
            await page.pause()
    brokers = [broker.state for broker in image.brokers.values()] if is_active else []
    fenced = brokers.count(BrokerState.FENCED)
    page.add(families.ACTIVE_CONTROLLER, int(is_active))
    page.add(families.TOPICS, len(topics))
    page.add(families.PARTITIONS, partitions)
    page.add(families.OFFLINE_PARTITIONS, offline)
    page.add(families.IMBALANCED_PARTITIONS, imbalanced)
    page.add(families.ACTIVE_BROKERS, len(brokers) - fenced)
    page.add(families.FENCED_BROKERS, fenced)
    if is_active:  # Queries for kafka_exporter expect a single sample.
        page.add(families.BROKERS, len(brokers) - fenced)


def _placement(partition: PartitionImage) -> dict[Family, float]:
    replicas, isr = partition.replicas, partition.isr
    return {
        families.PARTITION_LEADER: partition.leader,
        families.PARTITION_IS_PREFERRED: int(partition.leader == replicas[0]),
        families.PARTITION_REPLICAS: len(replicas),
        families.PARTITION_IN_SYNC: len(isr),
        families.PARTITION_UNDER_REPLICATED: int(len(isr) < len(replicas)),
    }


class EventLoopLoad:
    """Measures how busy the event loop is, by the processor time of its thread."""

    def __init__(self) -> None:
        self._idle_share = 1.0
        self._since_s, self._used_s = stopwatch_s(), thread_cpu_s()

    def idle_share(self) -> float:
        """Return the share of the time since the last call in which the event loop was idle.

        Calls within a second return the same share. Call this in the event loop's thread.
        """
        now_s, used_s = stopwatch_s(), thread_cpu_s()
        window_s = now_s - self._since_s
        if window_s >= MIN_LOAD_WINDOW_S:
            self._idle_share = max(0.0, 1 - (used_s - self._used_s) / window_s)
            self._since_s, self._used_s = now_s, used_s
        return round(self._idle_share, 4)

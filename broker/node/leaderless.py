"""A broker's part in finding leaders for the partitions that have none.

It reports the ends of its logs to the controller, which elects the longest one if no replica is in
sync or eligible (see `controller.log_ends`). If that takes long, it logs what the partitions wait
for, and the command that ends the wait.
"""

import asyncio
import logging
from collections.abc import Callable, Sequence
from contextlib import suppress

from ...protocol.control import UNKNOWN_CRC, EpochStart, LogEnd, ReportLogEnds
from ...protocol.control_frame import MAX_ELEMENTS
from ...protocol.primitives import NO_EPOCH
from ..controller.controller import Controller
from ..controller.log_ends import can_report
from ..controller.partitions import UNKNOWN_END, all_partitions
from ..log.files import StorageError
from ..metadata.image import Image, PartitionImage, TopicImage
from ..metadata.records import BrokerChanged, PartitionChanged, PartitionCreated
from ..raft.link import ControllerUnavailable
from ..raft.messages import NO_NODE
from ..raft.records import ControllerElected, MetadataRecord
from ..replica.manager import ReplicaManager
from ..replica.partition import Partition

PAUSE_S = 0.1
"""Minimum time between two reports: changes of the cluster come in bursts."""
REPEAT_S = 2.0
"""Time after which a report is sent again: it may be lost, or the controller waits for others."""
TIMEOUT_MS = 5000
FIRST_WARNING_S = 3.0
WARNING_INTERVAL_S = 60.0
MAX_NAMES_LOGGED = 5
MAX_EPOCH_STARTS = 6
"""Per log, so that a report of MAX_ELEMENTS logs fits into a frame."""
log = logging.getLogger("minikafka.cluster")


class LeaderlessPartitions:
    """Reports and logs the partitions without a leader that have a replica on this broker.

    `broker_epoch` returns the epoch of its registration.
    """

    def __init__(
        self,
        node_id: int,
        broker_epoch: Callable[[], int],
        controller: Controller,
        replicas: ReplicaManager,
    ) -> None:
        self._node_id = node_id
        self._broker_epoch = broker_epoch
        self._controller = controller
        self._replicas = replicas
        self._has_changed = asyncio.Event()
        controller.listeners.append(self._on_record)

    async def run(self) -> None:
        """Report and log until the task is cancelled."""
        loop = asyncio.get_running_loop()
        warning_s: float | None = None
        has_waited = False
        while True:
            self._has_changed.clear()
            waiting = self._find_waiting()
            if not waiting:
                warning_s = None
            elif warning_s is None:
                warning_s = loop.time() + FIRST_WARNING_S
            elif warning_s <= loop.time():
                warning_s = loop.time() + WARNING_INTERVAL_S
                _log_wait(self._controller.image, waiting)
            await self._report(waiting, has_waited)
            with suppress(TimeoutError):
                async with asyncio.timeout(REPEAT_S if waiting else None):
                    await self._has_changed.wait()
            await asyncio.sleep(PAUSE_S)
            has_waited = not self._has_changed.is_set()

    def _on_record(self, record: MetadataRecord, offset: int) -> None:
        del offset
        is_about_node = isinstance(record, BrokerChanged | ControllerElected)
        has_no_leader = (
            isinstance(record, PartitionCreated | PartitionChanged) and record.leader == NO_NODE
        )
        if is_about_node or has_no_leader:
            self._has_changed.set()

    def _find_waiting(self) -> list[tuple[TopicImage, PartitionImage]]:
        """Return the partitions without a leader; none while this broker could not lead them."""
        image = self._controller.image
        if not image.can_lead(self._node_id):
            return []
        return [
            (topic, partition)
            for topic, partition in all_partitions(image)
            if partition.leader == NO_NODE and self._node_id in partition.replicas
        ]

    def _torn_end(self, topic: TopicImage, image: PartitionImage) -> LogEnd | None:
        """Return the end of this broker's replica before its first tear; None if it has none."""
        unloaded = self._replicas.unloaded.get((topic.name, image.index))
        if unloaded is None or not unloaded.tears:
            return None
        offset = unloaded.tears[0].start_offset
        epoch = unloaded.epoch_of_record(offset - 1)
        return LogEnd(topic.topic_id, image.index, image.leader_epoch, epoch, offset)

    def _log_end(self, topic: TopicImage, image: PartitionImage) -> LogEnd | None:
        """Return the end of this broker's replica; None if it will be known later."""
        found = self._replicas.look_up(topic.name, image.index)
        key = topic.topic_id, image.index, image.leader_epoch
        if not isinstance(found, Partition):
            unloaded = self._replicas.unloaded.get((topic.name, image.index))
            if unloaded is not None and (epoch := unloaded.last_epoch) != NO_EPOCH:
                return LogEnd(*key, epoch, unloaded.log.log_end_offset)
            return LogEnd(*key, UNKNOWN_END.epoch, UNKNOWN_END.offset) if found.is_damaged else None
        if found.leader_epoch != image.leader_epoch:
            return None
        # Not the latest epoch: its records may be lost. In an empty log, only the start is known.
        start_offset, end_offset = found.log.log_start_offset, found.log.log_end_offset
        epoch = found.epochs.epoch_at(max(end_offset - 1, start_offset)) if end_offset else NO_EPOCH
        if start_offset < end_offset:
            epoch = max(epoch, 0)  # If all its segments were missing, it knows none of its epochs.
        elif epoch == NO_EPOCH and not found.start_check.may_lead:
            return None  # The comparison of its start shows whether they are missing.
        if epoch >= image.leader_epoch:
            epoch, end_offset = _end_with_future_epoch(found, epoch)
        return LogEnd(*key, epoch, end_offset)

    def _replica_of(self, end: LogEnd) -> Partition | None:
        topic = self._controller.image.topic_by_id(end.topic_id)
        return self._replicas.find(topic.name, end.partition) if topic else None

    def _is_empty(self, end: LogEnd) -> bool:
        replica = self._replica_of(end)
        return replica is not None and replica.log.log_start_offset == replica.log.log_end_offset

    def _confirmed_epoch(self, end: LogEnd) -> int:
        """Return the last leader epoch of a log, without relying on an unverified last batch."""
        replica = self._replica_of(end)
        if replica is None or (last := replica.elections.unverified_batch) is None:
            return end.last_epoch
        if replica.log.log_start_offset >= max(last.base_offset, 1):
            return end.last_epoch  # The batches before it are deleted, and their epochs forgotten.
        return min(end.last_epoch, replica.epochs.epoch_at(last.base_offset - 1))

    def _epoch_starts(self, end: LogEnd) -> tuple[EpochStart, ...] | None:
        """Return the first batches of the leader epochs since the saved high watermark."""
        if (replica := self._replica_of(end)) is None:
            return None
        starts: list[EpochStart] = []
        for epoch, offset in replica.epochs.entries[-MAX_EPOCH_STARTS:]:
            if replica.elections.loaded_high_watermark <= offset < end.end_offset:
                is_log_start = offset <= replica.log.log_start_offset
                starts.append(EpochStart(epoch, offset, _crc_at(replica, offset), is_log_start))
        return tuple(starts)

    async def _report(
        self, waiting: Sequence[tuple[TopicImage, PartitionImage]], has_waited: bool
    ) -> None:
        torn, whole = list[LogEnd](), list[LogEnd]()
        for each in waiting:
            if end := self._torn_end(*each):
                torn.append(end)
            elif end := self._log_end(*each):
                whole.append(end)
        await self._send(torn, has_waited, are_torn=True)
        await self._send(whole, has_waited, are_torn=False)

    async def _send(self, ends: list[LogEnd], has_waited: bool, *, are_torn: bool) -> None:
        with suppress(ControllerUnavailable):
            for first in range(0, len(ends), MAX_ELEMENTS):
                some = tuple(ends[first : first + MAX_ELEMENTS])
                request = ReportLogEnds(
                    self._node_id,
                    self._broker_epoch(),
                    some,
                    has_waited,
                    are_torn,
                    confirmed_epochs=tuple(map(self._confirmed_epoch, some)),
                    are_empty=tuple(map(self._is_empty, some)),
                    epoch_starts=tuple(map(self._epoch_starts, some)),
                )
                await self._controller.send_request(request, TIMEOUT_MS)


def _crc_at(replica: Partition, offset: int) -> int:
    """Return the CRC of the batch at `offset`, or UNKNOWN_CRC if it cannot be read."""
    try:
        header = replica.log.header_at(offset)
    except StorageError:  # For example, no file descriptor is left to open an older segment.
        return UNKNOWN_CRC
    return header.crc if header else UNKNOWN_CRC


def _end_with_future_epoch(replica: Partition, last_epoch: int) -> tuple[int, int]:
    """Return the epoch and offset to report for a log whose last epoch has had no leader yet.

    If records before the last checkpoint have such an epoch too, the cluster has lost metadata, and
    the log is right. Otherwise a bit has flipped, and followers would reject that batch for ever.
    The log then counts as just shorter than its saved high watermark: it loses the election against
    each replica that was in sync, but not against one that is far behind.
    """
    last_committed = replica.elections.loaded_high_watermark - 1
    epoch = replica.epochs.epoch_at(last_committed)
    if epoch >= replica.leader_epoch:
        return last_epoch, replica.log.log_end_offset
    return epoch, -1 if epoch == NO_EPOCH else last_committed


def _log_wait(image: Image, waiting: Sequence[tuple[TopicImage, PartitionImage]]) -> None:
    """Log what these partitions wait for, and how to end the wait."""
    names = [f"{topic.name}-{partition.index}" for topic, partition in waiting]
    needed = {each for _, partition in waiting for each in partition.elr or partition.replicas}
    awaited = [
        f"broker {each} to {'be upgraded' if image.can_lead(each) else 'start'}"
        for each in sorted(needed)
        if not can_report(image, each)
    ]
    log.warning(
        "partitions without a leader: %d (%s); waiting for %s. To continue with the longest "
        "available log, which may lack acknowledged records, run `minikafka topic elect --all "
        "--unclean`",
        len(names),
        ", ".join(names[:MAX_NAMES_LOGGED]) + (", ..." if len(names) > MAX_NAMES_LOGGED else ""),
        " and ".join(awaited) or "the replicas to repair and report their logs",
    )

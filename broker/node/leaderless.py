"""A broker's part in finding leaders for the partitions that have none.

It reports the ends of its logs to the controller, which elects the longest one if no replica is in
sync or eligible (see `controller.log_ends`). If that takes long, it logs what the partitions wait
for, and the command that ends the wait.
"""

import asyncio
import logging
from collections.abc import Callable, Sequence
from contextlib import suppress
from itertools import pairwise
from typing import NamedTuple

from ...hosting.log_limit import LogLimit
from ...protocol.batch import BatchHeader
from ...protocol.control import UNKNOWN_CRC, EpochEnd, EpochStart, LogDetails, LogEnd, ReportLogEnds
from ...protocol.primitives import NO_EPOCH
from ..controller.controller import Controller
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
MAX_LOGS = 500
MAX_EPOCHS = 6
"""The limits per report and per log, so that a report fits into a frame."""
log = logging.getLogger("minikafka.cluster")


class _Entry(NamedTuple):
    """What a report says about one log."""

    end: LogEnd
    details: LogDetails
    is_torn: bool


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
        warnings: LogLimit | None = None
        has_waited = False
        while True:
            self._has_changed.clear()
            waiting = self._find_waiting()
            if not waiting:
                warnings = None
            elif warnings is None:
                warnings = LogLimit(WARNING_INTERVAL_S, loop.time() + FIRST_WARNING_S)
            elif warnings.admit(loop.time()):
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

    def _entry(self, topic: TopicImage, image: PartitionImage) -> _Entry | None:
        """Return what to report about this broker's replica; None if that will be known later."""
        key = topic.topic_id, image.index, image.leader_epoch
        found = self._replicas.look_up(topic.name, image.index)
        if isinstance(found, Partition):
            if found.leader_epoch != image.leader_epoch or (end := _end_of(found)) is None:
                return None
            return _Entry(LogEnd(*key, *end), _details_of(found, *end), is_torn=False)
        unloaded = self._replicas.unloaded.get((topic.name, image.index))
        tears, may_have_later_epoch = unloaded.tears if unloaded else [], False
        if unloaded and tears:
            offset = tears[0].start_offset
            epoch = unloaded.epoch_of_record(offset - 1)
        elif unloaded and (epoch := unloaded.last_epoch) != NO_EPOCH:
            offset, may_have_later_epoch = unloaded.log.log_end_offset, unloaded.ends_in_lower_epoch
        elif found.is_damaged:
            epoch, offset = UNKNOWN_END.epoch, UNKNOWN_END.offset
        else:
            return None
        details = LogDetails(epoch, may_have_later_epoch=may_have_later_epoch)
        return _Entry(LogEnd(*key, epoch, offset), details, is_torn=bool(tears))

    async def _report(
        self, waiting: Sequence[tuple[TopicImage, PartitionImage]], has_waited: bool
    ) -> None:
        entries = [entry for each in waiting if (entry := self._entry(*each))]
        for are_torn in (True, False):
            alike = [each for each in entries if each.is_torn == are_torn]
            with suppress(ControllerUnavailable):
                for first in range(0, len(alike), MAX_LOGS):
                    ends, details, _ = zip(*alike[first : first + MAX_LOGS], strict=True)
                    request = ReportLogEnds(
                        self._node_id, self._broker_epoch(), ends, has_waited, are_torn, details
                    )
                    await self._controller.request_decision(request, TIMEOUT_MS)


def _end_of(replica: Partition) -> tuple[int, int] | None:
    """Return the last leader epoch and the end offset of a log; None if they are not known yet."""
    # Not the latest epoch: its records may be lost. In an empty log, only the start is known.
    start_offset, end_offset = replica.log.log_start_offset, replica.log.log_end_offset
    epoch = replica.epochs.epoch_at(max(end_offset - 1, start_offset)) if end_offset else NO_EPOCH
    if start_offset < end_offset:
        epoch = max(epoch, 0)  # If all its segments were missing, it knows none of its epochs.
    elif epoch == NO_EPOCH and not replica.start_check.may_lead:
        return None  # The comparison of its start shows whether they are missing.
    if epoch >= replica.leader_epoch:
        return _end_with_future_epoch(replica, epoch)
    return epoch, end_offset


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


def _details_of(replica: Partition, last_epoch: int, end_offset: int) -> LogDetails:
    """Return the details of a log, which counts up to `end_offset`."""
    high_watermark, entries = replica.elections.loaded_high_watermark, replica.epochs.entries
    recent = [each for each in entries if each[1] < end_offset][-MAX_EPOCHS:]
    starts, ends = list[EpochStart](), list[EpochEnd]()
    for (epoch, offset), (_, next_offset) in pairwise([*recent, (NO_EPOCH, end_offset)]):
        if offset >= high_watermark:
            starts.append(_epoch_start(replica, epoch, offset))
        if next_offset > high_watermark and (last := _header_at(replica, next_offset - 1)):
            ends.append(EpochEnd(epoch, last.base_offset, _crc_of(last, next_offset - 1)))
    is_empty = replica.log.log_start_offset == replica.log.log_end_offset
    return LogDetails(_confirmed_epoch(replica, last_epoch), is_empty, tuple(starts), tuple(ends))


def _confirmed_epoch(replica: Partition, last_epoch: int) -> int:
    """Return the last leader epoch of a log, without relying on an unverified last batch."""
    if (last := replica.elections.unverified_batch) is None:
        return last_epoch
    if replica.log.log_start_offset >= max(last.base_offset, 1):
        return last_epoch  # The batches before it are deleted, and their epochs forgotten.
    return min(last_epoch, replica.epochs.epoch_at(last.base_offset - 1))


def _epoch_start(replica: Partition, epoch: int, offset: int) -> EpochStart:
    # A replica does not know the epochs of a first segment that a repair has restored.
    is_first_known = replica.epochs.epoch_at(offset - 1) == NO_EPOCH
    may_begin_earlier = is_first_known or offset <= replica.log.log_start_offset
    if not may_begin_earlier and (before := _header_at(replica, offset - 1)):
        # A follower that has copied a compacted log never got the batches in its gaps.
        may_begin_earlier = before.base_offset >= offset
    crc = _crc_of(_header_at(replica, offset), offset)
    return EpochStart(epoch, offset, crc, may_begin_earlier)


def _header_at(replica: Partition, offset: int) -> BatchHeader | None:
    """Return the header of the batch with `offset`, or of the next; None if it cannot be read."""
    try:
        return replica.log.header_at(offset)
    except StorageError:  # For example, no file descriptor is left to open an older segment.
        return None


def _crc_of(header: BatchHeader | None, offset: int) -> int:
    """Return the CRC with which the batch at `offset` was written, or UNKNOWN_CRC."""
    if header is None or header.base_offset > offset or header.is_changed_by_compaction:
        return UNKNOWN_CRC
    return header.crc


def _log_wait(image: Image, waiting: Sequence[tuple[TopicImage, PartitionImage]]) -> None:
    """Log what these partitions wait for, and how to end the wait."""
    names = [f"{topic.name}-{partition.index}" for topic, partition in waiting]
    needed = {each for _, partition in waiting for each in partition.elr or partition.replicas}
    awaited = [f"broker {each} to start" for each in sorted(needed) if not image.can_lead(each)]
    log.warning(
        "partitions without a leader: %d (%s); waiting for %s. To continue with the longest "
        "available log, which may lack acknowledged records, run `minikafka topic elect --all "
        "--unclean`",
        len(names),
        ", ".join(names[:MAX_NAMES_LOGGED]) + (", ..." if len(names) > MAX_NAMES_LOGGED else ""),
        " and ".join(awaited) or "the replicas to repair and report their logs",
    )

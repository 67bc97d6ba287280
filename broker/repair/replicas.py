"""Repairs the damaged partitions of a node, with one asyncio task for each.

A task repeats `mend` until the log is free of damage, and warns at intervals while it waits. During
the repair, a replica with an open log keeps its role and its place in the ISR. A leader gives up
its leadership only if that can help: if the lost records are not committed.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Coroutine
from contextlib import suppress
from functools import partial

from ...protocol.api.fetch import (
    ANY_REPLICA_ID,
    FetchRequest,
    FetchRequestPartition,
    FetchRequestTopic,
    FetchResponse,
    ReplicaState,
)
from ...protocol.control import Batches
from ...transport.connector import Connector
from ..config.addresses import peer_listener
from ..log.files import CorruptLog, DiskFull, StorageError, StorageFailed
from ..log.log import Log
from ..log.offset_checkpoints import directory_name
from ..log.scan import Gaps
from ..log.topic_partition import TopicPartition
from ..log.unloaded import UnloadedLog
from ..metadata.image import Image, PartitionImage, TopicImage
from ..metadata.live_config import LiveConfig
from ..peers.addresses import peer_address
from ..peers.brokers import Brokers, Purpose
from ..replica.deleting import move_start
from ..replica.manager import ReplicaManager
from ..replica.partition import Partition
from ..replica.problems import describe_damage
from ..replica.store import PartitionStore
from ..runtime.tasks import restarting, start_task
from .copies import from_fetch_response
from .damaged_log import DamagedLog, LogChanged, Source
from .log_start import MAX_WAIT_AT_ZERO_S, MAX_WAIT_S, agreed_start, has_witness
from .mending import FIRST_WARNING_S, LOG_CHANGED, MAX_PAUSE_S, Patience, mend, offset_to_cut
from .tears import tear_to_cut

HAND_OVER_INTERVAL_S = 20.0
"""A damaged leader asks to be replaced at most this often. Otherwise leadership would rotate
quickly among replicas that have all lost the same batches."""
TEAR_WAIT_S = 2 * MAX_PAUSE_S
"""How long to wait, once all replicas answer, before truncating a log at what may be an interrupted
write. Meanwhile the others try their own repairs, which can recover the missing batch
(`Filling._take_own`)."""
_DIVERGED = "%s: the leader lacks the records from offset %d on; they are now in %s"
_TORN = "%s: cannot complete the write at offset %d; the records after it are now in %s"
_UNCONFIRMED = (
    "%s: cannot confirm that the log starts at offset %d, and serves no followers until then; "
    "start these brokers, or reassign the partition without them: %s"
)

log = logging.getLogger("minikafka.repair")


def _log_failure(broker_id: int, reason: object) -> None:
    log.debug("cannot ask broker %d for batches: %s", broker_id, reason)


REPAIR = Purpose("broker-{node_id}-repair", 2_000, 5_000, _log_failure)


class ReplicaRepairs:
    """Runs the background tasks that repair the damaged partitions of one node.

    `reopen` is called after the repair of a log that could not be opened. It opens the partition,
    given its name and the end offset that its log must reach.
    """

    def __init__(
        self,
        image: Image,
        live: LiveConfig,
        replicas: ReplicaManager,
        store: PartitionStore,
        connector: Connector,
        reopen: Callable[[TopicPartition, int], Awaitable[None]],
    ) -> None:
        self._image = image
        self._live = live
        self._replicas = replicas
        self._store = store
        self._reopen = reopen
        self._loop = asyncio.get_running_loop()
        config = live.config
        routes, listener = config.routes, peer_listener(config)
        address_of = partial(peer_address, brokers=image.brokers, routes=routes, listener=listener)
        self._brokers = Brokers(
            config.node_id, address_of, self._loop, connector, REPAIR, image.brokers
        )
        self._tasks: dict[object, asyncio.Task[None]] = {}
        self._writing = asyncio.Lock()

    def repair(self, name: TopicPartition) -> None:
        """Begin to repair a damaged log from the other replicas, unless that is under way."""
        self._start(name, partial(self._repair, name))

    def compare_start(self, partition: Partition) -> None:
        """Start a task that checks an unconfirmed log start against those of the other replicas.

        The task corrects the start if necessary, and then allows this replica to lead.
        """
        self._start(partition, partial(self._compare_start, partition))

    async def stop(self) -> None:
        """End all repairs; no log is being changed on return."""
        tasks = list(self._tasks.values())
        for task in tasks:
            task.cancel()
        if tasks:
            await asyncio.wait(tasks)
        await self._brokers.stop()

    def _start(self, key: object, work: Callable[[], Coroutine[None, None, None]]) -> None:
        async def attempt() -> None:
            try:
                await work()
            except StorageFailed as error:
                self._replicas.on_failure(error)

        async def run() -> None:
            try:
                await restarting(attempt, "the repair of a partition")
            finally:
                del self._tasks[key]

        if key not in self._tasks:
            self._tasks[key] = start_task(run(), "the repair of a partition")

    def _find_damaged(self, name: TopicPartition) -> Partition | UnloadedLog | None:
        found = self._replicas.find(*name) or self._replicas.unloaded.get(name)
        return found if found is not None and found.log.damage else None

    async def _repair(self, name: TopicPartition) -> None:
        patience, hand_over_s = Patience(self._loop.time()), self._loop.time() + FIRST_WARNING_S
        if isinstance(first := self._find_damaged(name), Partition):
            log.error("partition %s is damaged: %s", first, first.damage)
        while replica := self._find_damaged(name):
            try:
                if isinstance(replica, Partition):
                    obstacle = await self._mend_loaded(replica)
                else:
                    obstacle = await self._mend_unloaded(name, replica)
            except StorageFailed:
                raise
            except StorageError as error:
                obstacle = str(error)
            if obstacle and patience.warnings.admit(self._loop.time()):
                log.error("%s", describe_damage(replica.log, obstacle))
            is_due = bool(obstacle) and self._loop.time() >= hand_over_s
            if unloaded := self._replicas.unloaded.get(name):
                unloaded.is_stuck = is_due and self._is_elected(name)
                if unloaded.is_stuck:
                    self._replicas.faults.has_news.set()
                elif not self._is_elected(name):
                    hand_over_s = self._loop.time() + FIRST_WARNING_S
            elif is_due and isinstance(replica, Partition) and self._should_hand_over(replica):
                replica.trouble.hand_over_epoch = replica.leader_epoch
                self._replicas.faults.has_news.set()
                hand_over_s = self._loop.time() + HAND_OVER_INTERVAL_S
            await asyncio.sleep(patience.next_pause_s())

    def _should_hand_over(self, partition: Partition) -> bool:
        holes = partition.log.holes
        is_uncommitted = any(each.end_offset > partition.high_watermark for each in holes)
        return partition.is_led_here and is_uncommitted

    async def _mend_loaded(self, partition: Partition) -> str | None:
        damaged = DamagedLog(
            files=self._replicas.files,
            log=partition.log,
            sources=self._sources(partition.log_name),
            epoch_at=partition.epochs.epoch_at,
            compacted_offset=partition.compacted_offset,
            before_swap=partial(self._before_swap, partition.log_name, partition),
            on_swap=partial(self._on_swap, partition.log_name, partition.log),
            is_compacted=partition.config.is_compacted,
            is_removed=lambda: partition.is_removed,
            writing=self._writing,
        )
        if obstacle := await mend(damaged):
            return obstacle
        try:
            await self._store.index_aborted(partition)
        except CorruptLog as damage:
            partition.log.report(damage)
            return str(damage)
        if partition.is_removed or partition.log.suspects:
            return LOG_CHANGED
        self._replicas.faults.count_repair()
        partition.repaired()
        self._replicas.changed_role(partition)
        return None

    async def _mend_unloaded(self, name: TopicPartition, unloaded: UnloadedLog) -> str | None:
        damaged = DamagedLog(
            files=self._replicas.files,
            log=unloaded.log,
            sources=self._sources(name),
            epoch_at=unloaded.epoch_at,
            unloaded=unloaded,
            compacted_offset=unloaded.compacted_offset,
            before_swap=partial(self._before_swap, name, unloaded),
            on_swap=partial(self._on_swap, name, unloaded.log),
            save_start=partial(self._save_start, name, unloaded.log),
            is_elected=partial(self._is_elected, name),
            is_removed=lambda: self._replicas.unloaded.get(name) is not unloaded,
            writing=self._writing,
        )
        obstacle, end_offset = await mend(damaged), unloaded.log.log_end_offset
        if damaged.is_removed():
            return None
        may_wait = self._may_wait(name, unloaded, is_answered=not damaged.has_silent_source)
        offset = offset_to_cut(damaged)
        try:
            if (tear_offset := await tear_to_cut(damaged, may_wait=may_wait)) is not None:
                await self._cut(name, damaged, unloaded, tear_offset, _TORN)
                # The holes before it stay unconfirmed, since they may be tears too.
                end_offset = min(tear_offset, unloaded.confirmed.end_offset)
            elif offset is not None and self._may_cut(name, unloaded, offset):
                await self._cut(name, damaged, unloaded, end_offset := offset, _DIVERGED)
            elif obstacle:
                return obstacle
        except LogChanged:
            return LOG_CHANGED
        await self._reopen(name, end_offset)
        if name not in self._replicas.partitions:
            return "the log still cannot be loaded"
        self._replicas.faults.count_repair()
        return None

    async def _cut(
        self,
        name: TopicPartition,
        damaged: DamagedLog,
        unloaded: UnloadedLog,
        offset: int,
        message: str,
    ) -> None:
        """Truncate a log that could not be opened, and keep the removed batches in .cut files.

        Logs `message` as a warning, with the partition, `offset` and the files. Raises LogChanged.
        """
        copies = await damaged.finish(unloaded.prepare_cut(offset))
        self._store.checkpoints.lower(name, offset)
        kept = ", ".join(unloaded.cut_at(offset, copies)) or "no file"
        log.warning(message, directory_name(name), offset, kept)

    def _may_wait(self, name: TopicPartition, unloaded: UnloadedLog, *, is_answered: bool) -> bool:
        """Return whether to keep waiting before truncating a log at a possibly interrupted write.

        Another replica may still supply the missing batch. So the log waits until all of them have
        been answering (`is_answered`) for TEAR_WAIT_S. It does not wait if it has been elected
        leader.
        """
        if name[0] not in self._image.topics or not self._replicas.lease.is_valid:
            return True  # The metadata may be outdated.
        now_s = self._loop.time()
        if not is_answered:
            unloaded.answered_s = None
        elif unloaded.answered_s is None:
            unloaded.answered_s = now_s
        is_early = unloaded.answered_s is None or now_s < unloaded.answered_s + TEAR_WAIT_S
        return is_early and not self._is_elected(name)

    def _is_elected(self, name: TopicPartition) -> bool:
        if (image := self._find_image(name)) is None or not self._replicas.lease.is_valid:
            return False
        return image.leader == self._live.config.node_id

    def _may_cut(self, name: TopicPartition, unloaded: UnloadedLog, offset: int) -> bool:
        """Return whether a damaged log that diverges from the leader's may be truncated now.

        Committed records may be removed only after an unclean election. The replica must also have
        left the ISR and the eligible leader replicas, so this asks the controller to remove it.
        """
        if (image := self._find_image(name)) is None:
            return False
        is_committed = offset < unloaded.confirmed.high_watermark
        # Only an unclean election gives up committed records. Without one, the leader has lost
        # them, and this log may have the last copy.
        is_given_up = image.unclean_epoch > unloaded.last_epoch
        if is_committed and not is_given_up:
            return False
        unloaded.is_diverging = True
        self._replicas.faults.has_news.set()
        # The controller must first stop counting on this log to be complete.
        may_be_elected = self._live.config.node_id in (*image.isr, *image.elr)
        return not may_be_elected

    def _save_start(self, name: TopicPartition, opened: Log) -> None:
        """Save the start of a flushed log in the manifest, even if it has no checkpoint yet."""
        row, topic = self._store.checkpoints.find(name), self._image.topics.get(name[0])
        if topic is not None:
            row = row._replace(
                log_start_offset=opened.log_start_offset,
                high_watermark=max(row.high_watermark, opened.log_start_offset),
                gaps=opened.expected.gaps,
                topic_id=row.topic_id or topic.topic_id,
                checksums=None,
            )
            self._store.checkpoints.update({name: row})

    def _before_swap(
        self, name: TopicPartition, replica: Partition | UnloadedLog, copied_offset: int
    ) -> None:
        """Save checkpoints that are valid both before and after repaired segments are swapped in.

        A crash may then leave either set of segments. Below `copied_offset`, the new segments are a
        copy of another replica's log.
        """
        row = self._store.checkpoints.find(name)
        start_offset = max(replica.log.log_start_offset, row.log_start_offset)
        if not (replica.start_check if isinstance(replica, Partition) else replica).had_checkpoint:
            start_offset = row.log_start_offset  # Its first segments may be missing.
        if copied_offset:  # The other replica may have compacted less, or more.
            row = row._replace(cleaned_offset=0)
            if isinstance(replica, Partition):
                replica.cleaned_offset = 0
                replica.note_purged(copied_offset)
        if copied_offset or start_offset > self._store.checkpoints.saved_start(name):
            row = row._replace(log_start_offset=start_offset, checksums=None)
            self._store.checkpoints.update({name: row})

    def _on_swap(self, name: TopicPartition, opened: Log, copied_offset: int) -> None:
        """Update the checkpoints after repaired segments have replaced the damaged ones.

        Below `copied_offset`, the log is now a copy of another replica's, so gaps from compaction
        are allowed there. The checksums of the replaced segments (fingerprints) are dropped.
        """
        row, gaps = self._store.checkpoints.find(name), Gaps(copied_offset, 0)
        changed_offset = max(copied_offset, opened.log_start_offset)
        kept = tuple(each for each in row.fingerprints if each[0] >= changed_offset)
        opened.expected.gaps = opened.expected.gaps.including(gaps)
        if copied_offset or kept != row.fingerprints:
            row = row._replace(gaps=row.gaps.including(gaps), fingerprints=kept)
            with suppress(DiskFull):  # The next checkpoint saves it.
                self._store.checkpoints.update({name: row})

    async def _compare_start(self, partition: Partition) -> None:
        began_s = self._loop.time()
        patience = Patience(began_s)
        name, check = partition.log_name, partition.start_check
        while (claimed := check.claimed_start) is not None and not partition.is_removed:
            others = self._other_replicas(name)
            answers = await asyncio.gather(*(source(0, 1) for source in self._sources(name)))
            first_offset = partition.log.segments[0].base_offset
            if self._loop.time() >= began_s + (MAX_WAIT_S if claimed else MAX_WAIT_AT_ZERO_S):
                silent = {each for each, answer in zip(others, answers, strict=True) if not answer}
                awaited = sorted(silent - self._given_up_replicas(partition))
                if claimed and awaited and not has_witness(first_offset, answers):
                    self._let_lead(partition)
                    if patience.warnings.admit(self._loop.time()):
                        log.error(_UNCONFIRMED, partition, claimed, ", ".join(map(str, awaited)))
                else:
                    answers = [each for each in answers if each]
            agreed = agreed_start(claimed, first_offset, answers)
            try:
                if agreed is not None and not partition.is_removed:
                    self._set_start(partition, claimed, agreed)
            except StorageFailed:
                raise
            except StorageError as error:
                log.warning("%s: cannot correct the log start, retrying: %s", partition, error)
            await asyncio.sleep(patience.next_pause_s())

    def _set_start(self, partition: Partition, claimed: int, agreed: int) -> None:
        opened = partition.log
        if agreed != claimed:
            message = "%s: the log starts at offset %d as on the other replicas, and not at %d"
            log.warning(message, partition, agreed, claimed)
        if agreed < opened.log_start_offset == opened.segments[0].base_offset <= claimed:
            opened.lower_start(agreed)
        move_start(partition, min(agreed, opened.written_offset))
        partition.start_agreed()
        self._let_lead(partition)

    def _let_lead(self, partition: Partition) -> None:
        if not partition.is_removed:
            partition.let_lead(is_suspended=self._replicas.lease.is_suspended)
            self._replicas.changed_role(partition)

    def _find_image(self, name: TopicPartition) -> PartitionImage | None:
        topic = self._image.topics.get(name[0])
        return topic.partitions.get(name[1]) if topic else None

    def _given_up_replicas(self, partition: Partition) -> set[int]:
        """Return the replicas that the comparison of log starts no longer has to wait for.

        An operator ends that wait by reassigning the partition without them. Replicas that a
        reassignment was already removing before do not count.
        """
        image = self._find_image(partition.log_name)
        removing = set(image.removing if image else ())
        return removing.difference(partition.start_check.leaving_earlier)

    def _other_replicas(self, name: TopicPartition) -> list[int]:
        """Return the broker ids of the other replicas, in the order in which to ask them.

        Live brokers come first, and among them the leader.
        """
        if (image := self._find_image(name)) is None:
            return []
        others = [each for each in image.replicas if each != self._live.config.node_id]
        others.sort(key=lambda each: (not self._image.is_alive(each), each != image.leader))
        return others

    def _sources(self, name: TopicPartition) -> list[Source]:
        others = self._other_replicas(name)
        return [partial(self._fetch, each, self._image.topics[name[0]], name[1]) for each in others]

    async def _fetch(
        self, broker_id: int, topic: TopicImage, index: int, offset: int, max_bytes: int
    ) -> Batches | None:
        wanted = FetchRequestPartition(
            partition=index,
            current_leader_epoch=topic.partitions[index].leader_epoch,
            fetch_offset=offset,
            partition_max_bytes=max_bytes,
        )
        request = FetchRequest(
            replica_state=ReplicaState(replica_id=ANY_REPLICA_ID),
            max_wait_ms=0,  # These two zeros tell the request from those of Kafka's tools.
            min_bytes=0,
            topics=[FetchRequestTopic(topic_id=topic.topic_id, partitions=[wanted])],
        )
        response = await self._brokers.ask(broker_id, request, FetchResponse)
        if response is None or not response.responses or not response.responses[0].partitions:
            return None
        return from_fetch_response(response.responses[0].partitions[0])

"""A worker's source of records in a consumer group: it owns partitions, and commits offsets.

Guarantees: records with the same key are handled in the order of their partition, and the committed
offset never passes an unfinished record (see ledger). With `exactly_once`, the records that the
handler returns are written once (see transactions).

`turn` polls the consumer often enough for the group to keep this member. With `max_in_flight`
records in work, the worker takes no more records, and the limits of the consumer then stop its
fetches.

When a partition is revoked, the worker starts none of its waiting records; the next owner reads
them. It waits up to `stop_timeout_s` for running handlers, commits the finished records and gives
up the partition. When a partition is lost, the worker commits nothing, because another member may
already handle its records; it commits them if the partition returns unchanged (see ledger). In a
cooperative group, the worker puts off a revocation while it waits for the handlers, and serves all
its partitions meanwhile (see handovers).

When a topic is deleted and created again, the worker drops its waiting records and commits nothing
more for them. Only then does the consumer continue in the new topic.

After an outage, the cluster may be a restored backup, with other records at the same offsets. The
worker of a queue would skip and delete them. So it treats its partitions as lost and returned.

The worker stops as after a revocation of all partitions. While it waits for a long job, it hands
over the others if its group can express that (see group/member). A commit that is missing loses
nothing: the next worker handles the records again.
"""

import asyncio
import contextlib
import sys
from collections.abc import Awaitable, Callable, Collection
from typing import Final, cast

from ...client.consume.session import RebalanceListener
from ...client.consumer import Consumer
from ...client.record import ProducerRecord
from ...hosting.failure_report import report_of
from ...hosting.real_time import monotonic_s
from ...protocol.topic_partition import TopicPartition
from ..dead_letters.resend_log import LOG_SUFFIX
from ..dispatcher import (
    LAST_COMMIT_S,
    RETIRE_AFTER_S,
    TURN_MS,
    Dispatcher,
    WorkSettings,
    add_note,
    log,
)
from ..retries import RetryPolicy
from ..runners import Inline, has_pool, slots_of
from ..stalls import StallLog
from .commits import WorkCommits
from .finished import decode_finished
from .handovers import Handovers
from .ledger import MAX_UNCOMMITTED, OffsetWork, Output, WorkLedger
from .transactions import WorkTransactions

URGENT_COMMIT_S: Final = 1.0
"""How long handlers wait for the commit of a start, or of a lost partition that came back."""


class PartitionSource:
    """The records of the partitions that a `Consumer` is assigned."""

    def __init__(self, consumer: Consumer, settings: WorkSettings, retries: RetryPolicy) -> None:
        """Prepare to feed a worker from the partitions of a consumer.

        Take over the commits of a consumer that is not started; raises ValueError.
        """
        if settings.isolation_level not in (None, consumer.isolation_level):
            raise ValueError(f'give isolation_level="{settings.isolation_level}" to the Consumer')
        concurrency, is_ordered = settings.concurrency, settings.order_by_key is not False
        self._ledger = ledger = WorkLedger(
            slots_of(concurrency),
            settings.max_in_flight,
            by_partition=is_ordered and isinstance(concurrency, Inline),
            is_ordered=is_ordered,
            skips_finished=not settings.exactly_once,
        )
        # Not more, because a retry that becomes due waits behind them, however slow they are.
        ledger.ahead = ledger.slots if has_pool(concurrency) else 0
        self.feed = consumer._feed  # pyright: ignore[reportPrivateUsage]
        if (letters := settings.dead_letter_topic) is not None:
            self.feed.own_topics |= {letters, letters + LOG_SUFFIX}
        self.feed.restarts_replaced = False
        self.feed.commits_starts = not settings.exactly_once
        self.feed.on_expired = self._count_expired
        keep = self._keep if settings.exactly_once else None
        self.dispatcher: Dispatcher[OffsetWork] = Dispatcher(
            settings, self.feed, ledger, retries, self._ended, keep
        )
        self._consumer = consumer
        self._distrusts_outages = settings.deletes_finished
        self._stop_timeout_s = settings.stop_timeout_s
        self._commit_interval_s = settings.commit_interval_s
        together = consumer.group_protocol == "consumer"
        self._handovers = Handovers(ledger, settings.stop_timeout_s, together=together)
        self._commits = self._new_commits(settings)
        self._stalls = StallLog()
        self._is_retiring = False
        self._commit_at_s = 0.0
        self._hand_over_at_s = 0.0
        self._commit_deadline_s = 0.0
        """Until when to wait for the last commit, in the time of the event loop."""
        self._is_turn_complete = True
        self._is_rebalancing = False
        """Whether a rebalance is under way in which the worker has already given up partitions."""
        self._urgent: set[TopicPartition] = set()
        """The partitions to commit before the next handler is called; see `_commit_first`."""
        listener = _Listener(self._release, self._end_rebalance)
        hold_ms = int(min(2 * settings.stop_timeout_s * 1000, sys.maxsize))  # It waits twice.
        self.feed.hand_over(listener, holds_partitions=True, hold_ms=hold_ms)

    def _new_commits(self, settings: WorkSettings) -> WorkCommits:
        if not settings.exactly_once:
            return WorkCommits(self._consumer, self._ledger, self.dispatcher.stop_with)
        _require_committed(self._consumer)
        return WorkTransactions(
            self._consumer,
            self.feed,
            self._ledger,
            self.dispatcher.stop_with,
            self._unwritable,
            settings.producer,
            settings.random,
            self.dispatcher.letters,
        )

    async def start(self) -> None:
        """Start the consumer, and with `exactly_once` the producer."""
        await self._commits.start()
        await self._consumer.start()
        if self._distrusts_outages:
            self.feed.on_outage(self._read_again)
        if self.dispatcher.letters is not None:
            await self.dispatcher.letters.keep_letters()

    async def close(self) -> None:
        """Close the commits and the consumer, even if one of them fails."""
        async with contextlib.AsyncExitStack() as steps:  # They run from the last to the first.
            steps.push_async_callback(self._close_consumer)
            steps.push_async_callback(self._commits.close)
            async with self.dispatcher.waits.until(self._commit_deadline_s):
                await self._commits.wait()  # A cancelled `run` may have left its last commit.

    async def _close_consumer(self) -> None:
        # After another start, the worker handles the unfinished records again.
        names = tuple(self._ledger.partitions)
        self._hand_back(names)
        self._ledger.forget(names)
        self._ledger.former.clear()  # The group's offsets may be reset before the next start.
        self._handovers.update((), monotonic_s())
        self._is_retiring = False
        if names:
            self.dispatcher.news.fire()  # A rebalance may still wait for their handlers.
        async with self.dispatcher.waits.until():
            await self._consumer.close()

    async def turn(self) -> None:
        """Poll the consumer, which also keeps the membership alive, and take a few records."""
        now_s, ledger = monotonic_s(), self._ledger
        if self._is_retiring:
            self._is_retiring = False
            self.feed.retire(None)
        if replaced := self.feed.replaced():
            self._leave_deleted(replaced)
        if now_s >= self._commit_at_s:
            self._note_positions(advances=True)
            self._commit_if_due(now_s)
        if now_s >= self._hand_over_at_s:
            self._hand_over(now_s)
            self._warn_about_stalls(now_s)
            self._hand_over_at_s = now_s + TURN_MS / 1000
        self._limit_consumer()
        self._is_turn_complete = False
        batches = await self._consumer.getmany(TURN_MS, ledger.room)
        now_s, originals = monotonic_s(), self.feed.take_originals()
        for name, records in batches.items():
            self._open(name, records[0].offset)
            if self._lacks_start(name):
                self._urgent |= self._consumer.assignment()
            ledger.admit(name, records, now_s, self.feed.topic_id_at(name), originals)
        self._is_turn_complete = True
        if batches and self._urgent:
            await self._commit_first()
        self.dispatcher.dispatch()

    async def end_run(self) -> None:
        """Wait for all running handlers, then commit the finished records."""
        if self._is_turn_complete:
            self._note_positions(advances=True)
        names = self._consumer.assignment() | self._ledger.partitions.keys()
        loop = asyncio.get_running_loop()
        deadline_s = loop.time() + self._stop_timeout_s
        try:
            await self._drain(names, is_stop=True)
        finally:  # also if `run` is cancelled while it waits
            self._commit_deadline_s = max(deadline_s, loop.time() + LAST_COMMIT_S)
            has_ended = False
            async with self.dispatcher.waits.until(self._commit_deadline_s):
                await self._commits.finish(names)
                has_ended = True
            if not has_ended:
                log.warning("the cluster did not confirm the last commit in time (stop_timeout_s)")
            self._warn_about_repeats(names)

    def _lacks_start(self, name: TopicPartition) -> bool:
        """Return whether a transaction has to commit the start before the first record."""
        if self.feed.commits_starts or not self.feed.needs_commit(name):
            return False
        partition = self._ledger.partitions[name]
        return partition.committed is None and partition.next_offset == partition.start.offset

    def _leave_deleted(self, names: Collection[TopicPartition]) -> None:
        """Drop the waiting records of partitions whose topic was deleted and created again.

        Once no commit is running, the consumer restarts in the new topic.
        """
        self._take_back(names)
        if self._commits.is_idle:
            self._forget(names)
            self.feed.restart(names)

    def _read_again(self) -> None:
        """After an outage, read all partitions again from their committed offsets.

        The cluster may have been restored from a backup. Records that are unchanged and finished
        are skipped.
        """
        if self.dispatcher.runner is None:  # The worker starts or closes.
            return
        self.dispatcher.empty_runner()
        self._commits.cancel()
        self._let_go(tuple(self._ledger.partitions))
        self.feed.read_again()

    def _let_go(self, names: Collection[TopicPartition]) -> None:
        """Stop tracking partitions, but keep the start offsets of those without a commit.

        They may be assigned to this worker again.
        """
        for name in self._ledger.partitions.keys() & names:
            if (partition := self._ledger.partitions[name]).committed is None:
                self.feed.keep_start(name, partition.start)
        self._forget(names)

    async def _commit_first(self) -> None:
        """Commit the earlier work of partitions that were lost, and the starts of new ones.

        This comes before the next handler, which may crash, or block the event loop and lose them.
        """
        names, self._urgent = self._urgent, set()
        self._note_positions()
        async with self.dispatcher.waits.until(asyncio.get_running_loop().time() + URGENT_COMMIT_S):
            await self._commits.finish(names)

    def _forget(self, names: Collection[TopicPartition]) -> None:
        self._ledger.forget(names)
        self._commits.forget(names)
        self._handovers.forget(names)

    def _count_expired(self, count: int) -> None:
        self.dispatcher.statistics.expired += count

    def _commit_if_due(self, now_s: float) -> None:
        if now_s >= self._commit_at_s:
            self._commits.begin()
            self._commit_at_s = now_s + self._commit_interval_s

    def _note_positions(self, *, advances: bool = False) -> None:
        """Track all partitions that have a position; with `advances`, let commits reach it.

        That may follow only a complete turn. If an exception such as SystemExit ends a turn, the
        consumer may have passed records that the ledger did not get.
        """
        if not self._is_rebalancing:
            for name, position in self._consumer.positions().items():
                self._open(name, position)
                if advances:
                    self._ledger.advance(name, position, self.feed.epoch_at(name))

    def _open(self, name: TopicPartition, offset: int) -> None:
        """Start to track a partition, with the finished records that its last commit lists."""
        if name in self._ledger.partitions:
            return
        group_id, commit = self._consumer.group_id, self.feed.start_of(name)
        if group_id is None or commit is None:
            self._ledger.open(name, offset, epoch=self.feed.epoch_at(name))
        else:
            finished = decode_finished(commit, group_id, name.partition)
            topic_id = self.feed.topic_id_at(name)
            self._ledger.open(name, commit.offset, finished, topic_id, commit.leader_epoch)

    def _limit_consumer(self) -> None:
        """Let the consumer return only as many records of each partition as there is room for."""
        limits = self._ledger.limits(self._consumer.assignment())
        self.feed.limit(limits | dict.fromkeys(self._handovers.closed & limits.keys(), 0))

    def _warn_about_stalls(self, now_s: float) -> None:
        ledger = self._ledger
        for partition in ledger.stalled(self._consumer.assignment()):
            if self._consumer.lag(partition.name):
                limit = f"max_in_flight={ledger.max_in_flight} (--max-in-flight)"
                if partition.is_far_ahead:
                    limit = f"the limit of {MAX_UNCOMMITTED} offsets after the oldest of them"
                self._stalls.note(partition.name, ledger.retrying().total(), limit, now_s)

    def _ended(self, work: OffsetWork) -> None:
        if self._ledger.makes_room(work):
            self._limit_consumer()

    def _hand_over(self, now_s: float) -> None:
        """Wind down the partitions that a cooperative group wants back; release the idle ones."""
        handovers = self._handovers
        if self._is_rebalancing:
            return
        handovers.update(self.feed.leaving(), now_s)
        if handovers.closed:
            self._take_back(handovers.closed)
        if handovers.ready:
            self.feed.release(handovers.ready)

    def _keep(self, work: OffsetWork, records: list[ProducerRecord], is_dead_letter: bool) -> None:
        cast(WorkTransactions, self._commits).keep(work, records, is_dead_letter)

    def _unwritable(self, output: Output, error: Exception) -> Output | None:
        """Return the dead letter for an output that cannot be written, or stop the worker.

        The handler is not called again, because later records with its key may be done already.
        """
        work, letters = output.work, self.dispatcher.letters
        if letters is None:
            add_note(error, f"the worker stopped at {work}: its output cannot be written")
            self.dispatcher.stop_with(error)
            return None
        self.dispatcher.statistics.done -= 1
        self.dispatcher.count_dead_letter(work, error)
        return self._ledger.keep(work, letters.forms_of(work, report_of(error)), True)

    def _take_back(self, names: Collection[TopicPartition]) -> None:
        """Drop the waiting records of these partitions, to be read again; go on with the others."""
        self.dispatcher.empty_runner()
        self._hand_back(names)
        self.dispatcher.dispatch()

    def _hand_back(self, names: Collection[TopicPartition]) -> None:
        """Remove the waiting records of these partitions, and let the consumer read them again."""
        assigned = self._consumer.assignment()
        for name, offset in self._ledger.hand_back(names).items():
            if name in assigned:
                self.feed.seek(name, offset, self._ledger.partitions[name].epoch)
        self.dispatcher.count_in_flight()

    async def _drain(self, names: Collection[TopicPartition], *, is_stop: bool = False) -> None:
        """Start no more records of these partitions, and wait for their running handlers."""
        ledger = self._ledger
        self._note_positions()
        self._take_back(names)
        loop = asyncio.get_running_loop()
        retire_at_s = loop.time() + RETIRE_AFTER_S
        # A stop also waits for the handlers of partitions that are lost meanwhile.
        awaited = ledger.unfinished(names) if is_stop else []
        if is_stop and self._distrusts_outages:  # These may have lost theirs in `_read_again`.
            awaited += ledger.running
        async with self.dispatcher.waits.until(loop.time() + self._stop_timeout_s):
            while ledger.unfinished(names) or not ledger.running.isdisjoint(awaited):
                if is_stop and loop.time() >= retire_at_s:
                    await self._retire()
                await self.dispatcher.news.wait(int(loop.time() * 1000) + TURN_MS)
                self._hand_back(names)  # without retrying those that have failed
                self._commit_if_due(monotonic_s())  # The process may be killed during a long wait.
        if left := ledger.unfinished(names):
            text = "handlers did not finish %d records within %s s (stop_timeout_s)"
            log.warning(text, len(left), self._stop_timeout_s)

    async def _retire(self) -> None:
        """While the worker stops, give up the partitions in which no handler is running."""
        ledger = self._ledger
        busy = {name for name, partition in ledger.partitions.items() if partition.unfinished}
        self._is_retiring = self.feed.retire(busy)
        if self._is_retiring:
            try:
                await self.feed.poll_group()
            except Exception as error:  # noqa: BLE001 - `run` raises it, after the handlers
                self.dispatcher.stop_with(error)

    async def _release(self, names: Collection[TopicPartition], is_lost: bool) -> None:
        """Give up partitions that another member gets, or already has if `is_lost`."""
        if (
            is_lost or self.dispatcher.idle.is_set()
        ):  # Between two runs, there is nothing to wait for.
            self._take_back(names)
            await self._commits.finish(())
        else:
            self._take_back(names)
            await self._drain(set(names) - self._handovers.ready)  # These have had their time.
            await self._commits.finish(names)
        self._warn_about_repeats(names)
        self._let_go(names)
        self._is_rebalancing = True

    def _warn_about_repeats(self, names: Collection[TopicPartition]) -> None:
        """Warn of the running and uncommitted records, which the next owner may handle again."""
        running = self._ledger.unfinished(names)
        finished = self._ledger.uncommitted(names) if self._consumer.group_id else 0
        if running or finished:
            log.warning(
                "records that may be handled again: %d still running%s, and up to %d finished but "
                "not committed",
                len(running),
                f" (the first is {running[0]})" if running else "",
                finished,
            )

    def _end_rebalance(self) -> None:
        self._is_rebalancing = False
        self._urgent = self._consumer.assignment() & self._ledger.former.keys()
        self._limit_consumer()


def _require_committed(consumer: Consumer) -> None:
    """Raise ValueError for a consumer whose records or offsets cannot be part of a transaction."""
    if consumer.group_id is None:
        raise ValueError("exactly_once needs a consumer with a group_id, to commit its offsets")
    if consumer.isolation_level != "read_committed":
        raise ValueError('exactly_once needs a consumer with isolation_level="read_committed"')


class _Listener(RebalanceListener):
    """Tells the worker about revoked and lost partitions, and the end of each rebalance."""

    def __init__(
        self,
        release: Callable[[set[TopicPartition], bool], Awaitable[None]],
        end: Callable[[], None],
    ) -> None:
        self._release = release
        self._end = end

    async def on_partitions_revoked(self, revoked: set[TopicPartition]) -> None:
        await self._release(revoked, False)

    async def on_partitions_lost(self, lost: set[TopicPartition]) -> None:
        await self._release(lost, True)

    async def on_partitions_assigned(self, assigned: set[TopicPartition]) -> None:
        self._end()

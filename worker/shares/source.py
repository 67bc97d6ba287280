"""A worker's source of records in a share group: it locks records, and accepts them one by one.

    fetch ──> locked ──> the handler has returned, or the dead letter is written ──> accept
                │  ^
                └──┘ renew, after a third of the lock's time: also in a backoff or a pause

The worker writes dead letters itself (dead_letters/writing). It releases records only when it
stops, and none that is spent (shares/in_flight). So the broker's limit of deliveries is reached
only if the worker dies while it writes such a dead letter; for this case, see shares/group.

If a lock is lost, as after a new leader, the record comes again, perhaps to another worker. Only
the worker of a queue can claim it (see protocol/claims).

A cluster that comes back empty, or from a backup, may lack the configs of the group, and would then
skip records. So whenever that is possible (see share/feed), the worker sets them before it fetches.
"""

import asyncio
import logging
from asyncio.tasks import sleep
from collections.abc import Iterable
from dataclasses import replace
from functools import partial
from itertools import chain
from typing import ClassVar, Final, cast

from ...client.group.coordinator import Coordinator
from ...client.group.member import BLOCKED_LOOP
from ...client.record import ShareRecord
from ...client.share.acquired import UnreadableRecord
from ...client.share.group_setup import DEFAULT_WINDOW, WINDOW, default_dead_letter_topic
from ...client.share_consumer import ShareConsumer
from ...hosting.failure_report import drop_frames
from ...hosting.real_time import monotonic_s
from ...protocol.errors import KafkaError
from ...protocol.topic_partition import TopicPartition
from ..dead_letters.writing import LetterWriter
from ..dispatcher import LAST_COMMIT_S, RETIRE_AFTER_S, TURN_MS, Dispatcher, WorkSettings, log
from ..handler import TooManyDeliveries
from ..quiet import QUIET_TURN_MS, Quiet
from ..retries import RetryPolicy
from ..runners import slots_of
from ..stalls import StallLog
from ..supervisor import SideTask
from . import backlog
from .group import isolate_new_group, prepare_group
from .in_flight import SharesInFlight, ShareWork

RENEW_AFTER: Final = 1 / 3
"""The part of a lock's time after which it is renewed, so that one renewal may fail."""
LINGER_MS: Final = 1
"""How long the next fetch waits for new calls to end. A fetch and an acknowledgement cost as much
for one slot as for all, and without this wait, short calls end up in two halves that take turns."""


class ShareSource:
    """The records that a share group locks for a `ShareConsumer`."""

    IN_FLIGHT: ClassVar[type[SharesInFlight]] = SharesInFlight

    def __init__(
        self, consumer: ShareConsumer, settings: WorkSettings, retries: RetryPolicy
    ) -> None:
        """Prepare to feed a worker from an unstarted share consumer; raises ValueError."""
        if settings.exactly_once or settings.order_by_key:
            option = "exactly_once" if settings.exactly_once else "order_by_key"
            raise ValueError(
                f"{option} is not available in a share group, which gives each record to any "
                "worker: use a Consumer instead of a ShareConsumer"
            )
        if settings.producer is not None:
            raise ValueError(
                "leave out the option producer: in a share group, the worker writes its dead "
                "letters itself, with the original bytes"
            )
        self.feed = consumer._feed  # pyright: ignore[reportPrivateUsage]
        if not self.feed.configures_group:
            raise ValueError(
                "leave out the option configure_group: a worker sets only the configs that its "
                "group lacks, and could lose records without them"
            )
        self._dead_letter_topic = settings.dead_letter_topic or default_dead_letter_topic(
            consumer.group_id
        )
        settings = replace(settings, dead_letter_topic=self._dead_letter_topic)
        self._consumer = consumer
        self._settings = settings
        self._records = self.IN_FLIGHT(
            slots_of(settings.concurrency), settings.max_in_flight, self._accept
        )
        self.dispatcher: Dispatcher[ShareWork] = Dispatcher(
            settings, self.feed, self._records, retries, self._records.survived
        )
        self._timer: asyncio.TimerHandle | None = None
        self._backlog = backlog.Backlog()
        self._stalls = StallLog()
        self._quiet = Quiet()
        self._window = DEFAULT_WINDOW
        self._is_retiring = False
        self._linger_until_ms = 0
        self._has_unadmitted = False
        self._has_confirmations = False
        self.feed.hand_over()
        if settings.isolation_level is None:
            self.feed.before_join = partial(isolate_new_group, consumer.group_id)

    async def start(self) -> None:
        """Start the consumer and configure the share group; fetching begins only with `turn`."""
        await self._consumer.start()
        self.feed.prepared = self.feed.lifetime()
        await self._prepare()
        self._backlog, network = backlog.Backlog(), self.feed.network
        coordinator = Coordinator(network, self._consumer.group_id)
        await self._check_backlog(coordinator)
        network.start_task(partial(self._watch_backlog, coordinator))
        network.start_task(self._keep_prepared)
        self._keep_locks(monotonic_s())

    async def close(self) -> None:
        """Close the consumer, which releases the records that are left."""
        if self._timer is not None:
            self._timer.cancel()
        self._records.lose(self._records.locked)
        self._records.forget_unaccepted()
        self.dispatcher.count_in_flight()
        async with self.dispatcher.waits.until(_loop_time_s() + LAST_COMMIT_S):
            await self._consumer.close()

    async def turn(self) -> None:
        """Take as many records as can start, or wait until that is possible."""
        if self._is_retiring:
            self._is_retiring = False
            self.feed.retire(False)
        while self._records.running and await self.dispatcher.news.wait(self._linger_until_ms):
            pass
        if wanted := self._wanted():
            if self._records.in_flight or not self.dispatcher.waits_only_for_records:
                self._end_quiet()
            else:
                self._quiet.note(monotonic_s(), is_busy=False)
            await self._fetch(wanted, self._turn_ms)
        else:
            self._admit(await self.feed.take_fetched())
            if not self._wanted() and not self.dispatcher.is_stopping:
                await self._wait_for_news()

    async def _fetch(self, count: int, wait_ms: int) -> None:
        records = [*chain(*(await self._consumer.getmany(wait_ms, count)).values())]
        self._has_unadmitted = True
        try:
            if self.dispatcher.moves.open:
                await self.dispatcher.moves.wait_for(records)
        finally:
            self._has_unadmitted = False
            self._admit(records)

    async def end_run(self) -> None:
        """Release the waiting records, wait for the others, and then for the confirmations."""
        waits, timeout_s = self.dispatcher.waits, self._settings.stop_timeout_s
        deadline_s, retire_at_s = _loop_time_s() + timeout_s, _loop_time_s() + RETIRE_AFTER_S
        try:
            self._release_waiting()
            async with waits.until(deadline_s):
                self._admit(await self.feed.take_fetched())
                while self._release_waiting():
                    if not self._is_retiring and _loop_time_s() >= retire_at_s:
                        self._is_retiring = True  # No other member may have some partitions.
                        self.feed.retire(True)
                    await self._wait_for_news()
                    self._admit(await self.feed.take_fetched())  # Those that it has claimed.
        finally:  # also if `run` is cancelled while it waits
            if left := len(self._records.locked):
                text = "records that may be handled again: %d did not finish in %s s (%s)"
                log.warning(text, left, timeout_s, "stop_timeout_s")
            has_ended = False
            async with waits.until(max(deadline_s, _loop_time_s() + LAST_COMMIT_S)):
                await self._consumer.commit()  # It logs failures.
                has_ended = True
            if not has_ended:
                log.warning("records may be handled again: the cluster did not confirm them")

    async def _prepare(self) -> None:
        letters = cast(LetterWriter, self.dispatcher.letters)
        self._records.last_delivery, self._window, letters.brokers_topic = await prepare_group(
            self.feed,
            self._consumer.group_id,
            self._dead_letter_topic,
            self._settings.isolation_level,
        )
        await letters.keep_letters()

    async def _prepare_again(self) -> None:
        await self._prepare()

    async def _keep_prepared(self) -> None:
        group_id, supervisor = self._consumer.group_id, self.dispatcher.supervisor
        task = SideTask(f"configure the share group {group_id!r}")
        while True:
            await sleep(max(supervisor.backoff_s(task), TURN_MS / 1000))
            if self._quiet.is_quiet:
                await self.feed.wait_for_fetch()
            if self.feed.needs_preparing():
                lifetime = self.feed.lifetime()
                if await supervisor.run(task, self._prepare_again()):
                    self.feed.prepared = lifetime

    @property
    def _turn_ms(self) -> int:
        return QUIET_TURN_MS if self._quiet.is_quiet else TURN_MS

    def _end_quiet(self) -> None:
        was_quiet, now_s = self._quiet.is_quiet, monotonic_s()
        self._quiet.note(now_s, is_busy=True)
        if was_quiet and self._timer is not None:
            self._timer.cancel()
            self._keep_locks(now_s)

    def _wanted(self) -> int:
        pauses = self.dispatcher.pauses
        return 0 if pauses.is_requested else self._records.wanted(is_outage=pauses.is_paused)

    def _admit(self, records: Iterable[ShareRecord]) -> None:
        if records := list(records):
            self._linger_until_ms = int(_loop_time_s() * 1000) + LINGER_MS
            self._end_quiet()
        if not self._settings.deletes_finished:
            self._backlog.take(records)
        for work in self._records.admit(map(self._work_of, records)):
            problem = cast(Exception, work.problem)
            self.dispatcher.retries.prepare(work)
            if not self.dispatcher.ends_as_cancelled(work, problem):
                self.dispatcher.give_up(work, problem)
            drop_frames(problem)
        self._dispatch()

    def _dispatch(self) -> None:
        self.dispatcher.dispatch()

    def _new_work(self, record: ShareRecord) -> ShareWork:
        return ShareWork(record, monotonic_s())

    def _work_of(self, record: ShareRecord) -> ShareWork:
        work = self._new_work(record)
        if work.deliveries >= self._records.last_delivery:
            earlier = work.deliveries - 1
            text = f"no worker has finished it in {earlier} deliveries: they crashed or stopped"
            work.failures, work.problem = earlier - 1, TooManyDeliveries(text)
        elif isinstance(record, UnreadableRecord):
            work.problem = record.error
        else:
            try:
                work.record = self.feed.deserialized(record)
            except Exception as error:  # noqa: BLE001 - a user's function may raise anything
                work.problem = error
        return work

    def _accept(self, work: ShareWork) -> None:
        self.feed.accept(work.delivery, partial(self._confirmed, work))

    def _confirmed(self, work: ShareWork, error: KafkaError | None) -> None:
        """Note the broker's response to the acceptance of a record, and schedule the next calls.

        After an error the worker continues too: the consumer logs it, and the record is delivered
        again.
        """
        if error is not None:
            self._records.not_accepted(work)
        self._records.confirmed()
        if not self._has_confirmations:
            self._has_confirmations = True
            asyncio.get_running_loop().call_soon(self._after_confirmations)

    def _after_confirmations(self) -> None:
        self._has_confirmations = False
        self.dispatcher.dispatch()
        self.dispatcher.news.fire()

    def _release_waiting(self) -> bool:
        """Release the records that are not running; return whether any are still in flight."""
        self.dispatcher.empty_runner()
        waiting = [work for work in self._records.locked if not work.is_running]
        self._records.lose(waiting)
        self.dispatcher.count_in_flight()
        for work in waiting:
            self._consumer.acknowledge(work.delivery, "release")
        return self._records.in_flight > 0

    def _keep_locks(self, last_s: float) -> None:
        """Renew locks, and drop the records whose locks are lost; repeats until `close`."""
        consumer, records, now_s = self._consumer, self._records, monotonic_s()
        loop = asyncio.get_running_loop()
        self._timer = loop.call_later(self._turn_ms / 1000, self._keep_locks, now_s)
        lock_s = (consumer.lock_timeout_ms or 0) / 1000
        if 0 < lock_s < now_s - last_s and not self._quiet.is_quiet:
            log.warning(
                f"no lock was renewed while {BLOCKED_LOOP}; move such work to another process "
                f"(--processes), or raise the group config share.record.lock.duration.ms",
                now_s - last_s,
            )
        if lost := [work for work in records.locked if not consumer.holds(work.delivery)]:
            text = "records that may be handled again: %d have lost their locks (one is %s)"
            # Each restart of a broker ends its locks, but one that has expired shows a problem.
            is_routine = all(self.feed.has_lost_leader(work.delivery) for work in lost)
            log.log(logging.INFO if is_routine else logging.WARNING, text, len(lost), lost[0])
            records.lose(lost)
            for work in lost:
                if work.is_running:
                    self.feed.claim(work.delivery)
        oldest_s = min((work.locked_s for work in records.locked), default=now_s)
        if oldest_s <= now_s - self._renew_after_s(lock_s):
            for work in records.locked:  # All at once, because they share a request.
                work.locked_s = now_s
                consumer.acknowledge(work.delivery, "renew")

    def _renew_after_s(self, lock_s: float) -> float:
        return lock_s * RENEW_AFTER

    async def _watch_backlog(self, coordinator: Coordinator) -> None:
        while True:
            await sleep(backlog.CHECK_EVERY_S)
            # A queue's records do not expire, and only an old record can stall its partition.
            old_s = monotonic_s() - backlog.STALLS_AFTER_S
            has_old = any(work.admitted_s <= old_s for work in self._records.locked)
            if has_old or not self._settings.deletes_finished:
                await self._check_backlog(coordinator)

    async def _check_backlog(self, coordinator: Coordinator) -> None:
        """Report records that were deleted before their delivery, and stalled partitions."""
        topics, progress = self._consumer.subscription(), {}
        try:
            progress = await backlog.fetch_progress(self.feed.network, coordinator, topics)
        except (KafkaError, ValueError) as error:  # The consumer reports outages.
            log.debug("cannot look for deleted records: %s", error)
        self._warn_about_stalls(progress)
        deleted = self._backlog.check(progress)
        # If workers delete the finished records, those of the others would look expired.
        for name, count in () if self._settings.deletes_finished else deleted.items():
            self.dispatcher.statistics.expired += count
            log.warning(
                "%s-%d: up to %d records were deleted before they were delivered; unless they were "
                "purged, raise the topic's retention.ms or retention.bytes",
                *(*name, count),
            )
        self._backlog.take(work.delivery for work in self._records.locked)

    def _warn_about_stalls(self, progress: dict[TopicPartition, backlog.ShareOffsets]) -> None:
        records = self._records
        retrying = records.postponed()
        for work in retrying:
            name = TopicPartition(*work.record[:2])
            if len(retrying) >= records.max_in_flight:
                limit = f"max_in_flight={records.max_in_flight} (--max-in-flight)"
            elif name in progress and progress[name].is_stalled_by(work.record, self._window):
                limit = f"the group config {WINDOW}={self._window}"
            else:
                continue
            self._stalls.note(name, len(retrying), limit, monotonic_s())
        for work in records.running:
            found = progress.get(TopicPartition(*work.record[:2]))
            if found is not None and found.is_stalled_by(work.record, self._window):
                self._stalls.note_running(str(work), f"{WINDOW}={self._window}", monotonic_s())

    async def _wait_for_news(self) -> None:
        await self.dispatcher.news.wait(int(_loop_time_s() * 1000) + TURN_MS)


def _loop_time_s() -> float:
    return asyncio.get_running_loop().time()

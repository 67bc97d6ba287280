"""A share partition on the leader of its partition: a `Window` with its log, writes and timer.

It exists for one leader epoch. It reads the stored state first, which fences earlier leaders. Then
one task writes the changes of the window; those that arrive during a write share the next one.

**Tickets.** Each request gets a rising number when it arrives. A write that succeeds *confirms* the
tickets that were given out before it began. That proves three things to such a request:

    its acknowledgements are replicated
    no later leader had read the state when the request arrived
    no administrator had reset the group's offsets by then

So a fetch acquires records only if the ticket that added the partition to its session is confirmed.
If the partition has followers, its own ticket must be confirmed too: a leader that was replaced
and does not know it yet would deliver records that its successor has seen accepted.

A write that fails, or whose result stays unknown, closes the share partition. The next fetch
creates another one from the stored state.
"""

import asyncio
import logging
from collections.abc import Callable, Coroutine, Generator, Hashable, Sequence
from contextlib import contextmanager
from typing import Any, NamedTuple

from ...protocol.claims import QUEUE_PREFIX, RESERVED_MS
from ...protocol.control import ShareWindow, WindowRun
from ...protocol.errors import ErrorCode, Refusal
from ...protocol.primitives import NO_EPOCH
from ..config.options import shown
from ..coordinator.node_parts import NodeParts
from ..log.files import CorruptLog, StorageError
from ..log.segment import FileSlice
from ..log.time_lookup import Walk
from ..replica.partition import Partition
from ..runtime.outcome import outcome
from ..runtime.patience import Patience
from . import reading
from .dead_letters import DeadLetters
from .events import ShareEvents
from .persister import Persister
from .state import NO_OFFSET, SharePartitionKey, ShareState
from .window import (
    ACQUIRED,
    ARCHIVING,
    Acknowledgement,
    Limits,
    Offer,
    Returned,
    Run,
    ShareCounters,
    Window,
)

OVERTIME_MS = 5_000
"""How much longer than `max_wait_ms` a fetch waits for the share coordinator."""
MIN_LATE_MS = 250
"""A write is late after this time, or after twice the time of the previous one if that is more."""
MAX_GAP_READS = 100
"""Number of reads that find only gaps, after which other work runs before a fetch continues."""
MAX_EXTRA_RECORDS = 10_000
"""How far beyond its offer a fetch acquires a batch. Each record may become a run of the window,
and the stored state must fit into one record."""
HIGH_WATERMARK_POLL_S = 0.02
MAX_BACKOFF_S = 5.0
"""Maximum time between two attempts to write dead letters."""
STALLED_AFTER_FAILURES = 4
NO_LOCKS = Refusal(
    ErrorCode.INVALID_RECORD_STATE, "the member has no locks here; the leader may have changed"
)

log = logging.getLogger("minikafka.share")


class Wanted(NamedTuple):
    """What a fetch may still take."""

    member_id: str
    max_records: int
    max_bytes: int
    is_record_limit: bool
    """Whether `max_records` also holds within a batch (KIP-1206)."""
    is_first: bool
    """Whether the response has no records yet, so that a batch may exceed `max_bytes` (KIP-74)."""


class Delivery(NamedTuple):
    """Acquired records, and the batches that contain them."""

    records: FileSlice
    acquired: list[Run]
    is_throttled: bool


class Reservation(NamedTuple):
    """Until `until_ms`, only claims get the records below `end_offset` (`protocol/claims.py`)."""

    leader_epoch: int
    end_offset: int
    until_ms: int


class Host(NamedTuple):
    """What all share partitions of a node use; `leader.py` provides it."""

    parts: NodeParts
    persister: Persister
    dead_letters: DeadLetters
    events: ShareEvents
    reservations: dict[SharePartitionKey, Reservation]
    """They outlast a share partition that is closed because its group has no session."""
    take_ticket: Callable[[], int]
    start: Callable[[Coroutine[Any, Any, None]], asyncio.Task[None]]
    on_task_end: Callable[[SharePartition], None]
    on_close: Callable[[SharePartition], None]


class SharePartition:
    """One partition as one share group consumes it; `window` is None while it loads."""

    def __init__(
        self,
        key: SharePartitionKey,
        partition: Partition,
        counters: ShareCounters,
        host: Host,
        max_start_offset: int,
    ) -> None:
        self.key = key
        self.partition = partition
        self.counters = counters
        self.max_start_offset = max_start_offset
        """The log end offset at the group's first fetch; a new group starts there at the latest."""
        self.window: Window | None = None
        self.waiting: dict[Callable[[], None], bool] = {}
        """For each waiting fetch, oldest first: the function that tries again, and whether the
        fetch waits for a ticket rather than for records."""
        self.error: ErrorCode | None = None
        """Why the share partition is closed."""
        self._dead_letter_failures = 0
        """The number of attempts since the last dead letter that was written."""
        self._host, self._parts = host, host.parts
        self._leader_epoch = partition.leader_epoch
        self._state_epoch = 0
        self._config = self._parts.group_config(key.group_id)
        self.patience = Patience(OVERTIME_MS)
        """Whether the share coordinator was slow with the last write."""
        self.is_late = False
        """Whether the current write takes unusually long; the share coordinator may have failed."""
        self._confirmed_ticket = self._wanted_ticket = 0
        self._late_ms = MIN_LATE_MS
        self._unconfirmed: list[tuple[int, Callable[[ErrorCode], None]]] = []
        self._timer: asyncio.TimerHandle | None = None
        self._timer_ms = 0
        self._is_waking = False
        self._forwarding: asyncio.Task[None] | None = None
        self._storing: asyncio.Task[None] | None = self._start(self._store())
        partition.watchers[self] = None

    @property
    def is_current(self) -> bool:
        """Whether the leader epoch of the share partition continues."""
        return self.partition.is_led_here and self.partition.leader_epoch == self._leader_epoch

    @property
    def is_idle(self) -> bool:
        """Whether all changes and dead letters are written."""
        return self._storing is None and self._forwarding is None

    @property
    def is_stalled(self) -> bool:
        """Whether all changes are written, but dead letters fail again and again."""
        return self._storing is None and self._dead_letter_failures >= STALLED_AFTER_FAILURES

    def is_confirmed(self, ticket: int) -> bool:
        """Return whether a ticket is confirmed; if not, start a write that confirms it."""
        if ticket > self._confirmed_ticket:
            self._wanted_ticket = max(self._wanted_ticket, ticket)
            self._store_soon()
        return ticket <= self._confirmed_ticket

    def confirm(self, done: Callable[[ErrorCode], None]) -> None:
        """Call `done` with NONE when the present state is replicated, or with an error."""
        ticket = self._host.take_ticket()
        self._unconfirmed.append((ticket, done))
        self.is_confirmed(ticket)

    def offer(self, max_records: int) -> Offer | None:
        """Return the oldest available records; None if there are none, or while it loads."""
        window = self._current_window()
        return None if window is None else window.offer(max_records, self._readable_offset())

    def available_bytes(self, max_records: int, enough_bytes: int) -> int:
        """Return the size of the available records, or `enough_bytes` if waiting adds none."""
        offer, end_offset = self.offer(max_records), self._readable_offset()
        if offer is None:
            return 0
        part = self.partition.read(offer.first_offset, enough_bytes, True, end_offset, verify=False)
        is_all = part is not None and part.end_offset == offer.end_offset == end_offset
        return len(part) if part is not None and is_all else enough_bytes

    def acquire(self, wanted: Wanted) -> Delivery | None:
        """Lock the oldest available records for a member; raises CorruptLog and StorageError."""
        for _ in range(MAX_GAP_READS):
            offer, window = self.offer(wanted.max_records), self.window
            if window is None or offer is None or (offer.is_throttled and not wanted.is_first):
                return None
            found = self._find(offer, wanted)
            if found.records is None and not found.gaps:
                return None
            # New records are acquired up to the end of their batch, which is sent whole anyway.
            ends_with_batch = offer.end_offset > window.end_offset and not wanted.is_record_limit
            extra = MAX_EXTRA_RECORDS if ends_with_batch else 0
            end = min(found.end_offset, offer.end_offset + extra)
            if found.gaps:
                window.skip(found.gaps)
                self._store_soon()
            if found.records is not None:
                now_ms = self._now_ms()
                if acquired := window.acquire(wanted.member_id, offer.first_offset, end, now_ms):
                    self._expire_by(acquired[0].status.deadline_ms)
                    return Delivery(found.records, acquired, offer.is_throttled)
        self._wake_soon()
        return None

    def claimable(self, offsets: Sequence[int]) -> list[int]:
        """Return those of the sorted offsets that `claim` would lock."""
        window = self._current_window()
        return [] if window is None else window.claimable(offsets, self._readable_offset())

    def claim(self, wanted: Wanted, offsets: Sequence[int]) -> Delivery | None:
        """Do the same as `acquire`, for those of the sorted offsets that fit into a response."""
        offsets, window = self.claimable(offsets)[: wanted.max_records], self.window
        if window is None or not offsets:
            return None
        found = self._find(Offer(offsets[0], offsets[-1] + 1, False), wanted)
        window.skip(found.gaps)
        self._store_soon()
        read = [offset for offset in offsets if offset < found.end_offset]
        if found.records is None or not (
            acquired := window.acquire_each(wanted.member_id, read, self._now_ms())
        ):
            return None
        self._expire_by(acquired[0].status.deadline_ms)
        return Delivery(found.records, acquired, False)

    def _find(self, offer: Offer, wanted: Wanted) -> reading.Found:
        partition, end_offset = self.partition, self._readable_offset()
        part = partition.read(
            offer.first_offset, wanted.max_bytes, wanted.is_first, end_offset, verify=False
        )
        if part is None:
            return reading.last_gap(partition.log, offer.first_offset, end_offset)
        reads_committed = self._config.reads_committed
        return reading.find(partition.log, offer, part, reads_committed=reads_committed)

    def acknowledge(self, member_id: str, batches: list[Acknowledgement]) -> Refusal | None:
        """Apply all acknowledgements or none; they count when `confirm` says so."""
        window = self._current_window()
        if window is None:
            return NO_LOCKS
        returned = window.acknowledge(member_id, batches, self._now_ms())
        if isinstance(returned, Refusal):
            return returned
        self._expire_by(self._now_ms() + window.limits.lock_duration_ms)  # It may be shorter now.
        self._changed(returned)
        return None

    def release_all(self, member_id: str) -> None:
        """Take back the records of a member whose session has ended."""
        window = self._current_window()
        if window is not None and (returned := window.release_all(member_id)):
            self._changed(returned)

    def describe(self, max_runs: int) -> ShareWindow | None:
        """Return the window with its oldest runs; None while it loads, or after its epoch."""
        window = self.window
        if window is None or not self.is_current:
            return None
        runs = [(run, run.status) for run in window.runs[:max_runs]]
        return ShareWindow(
            self.partition.topic,
            self.key.partition,
            window.start_offset,
            window.end_offset,
            window.limits.max_record_locks,
            window.count(ACQUIRED),
            tuple(
                WindowRun(run.first_offset, run.end_offset, state.name.lower(), count, member_id)
                for run, (state, count, member_id, _, _) in runs
            ),
        )

    def _current_window(self) -> Window | None:
        """Return the window, after it has followed the group's configs and the log's start."""
        window, group_id = self.window, self.key.group_id
        if window is None or self.error is not None:
            return None
        if (config := self._parts.group_config(group_id)) is not self._config:
            self._config = config
            window.limits = self._limits()
        log_start_offset = self.partition.log.log_start_offset
        if count := window.follow_log_start(log_start_offset):
            self._host.events.deleted(group_id, self.partition, count, log_start_offset)
            self._store_soon()
        return window

    def _limits(self) -> Limits:
        config = self._config
        return Limits(
            config.share_partition_max_record_locks,
            config.share_delivery_count_limit,
            config.share_record_lock_duration_ms,
            config.share_renew_acknowledge_enable,
            has_dead_letters=bool(config.errors_deadletterqueue_topic_name),
        )

    def _readable_offset(self) -> int:
        partition, reads_committed = self.partition, self._config.reads_committed
        return partition.last_stable_offset if reads_committed else partition.high_watermark

    def _changed(self, returned: list[Returned]) -> None:
        self._host.events.returned(self.key.group_id, self.partition, returned)
        if any(each.is_given_up for each in returned):
            self._forward_soon()
        self._store_soon()
        self._wake_soon()

    def _now_ms(self) -> int:
        return int(self._parts.group_loop.time() * 1000)

    def _expire_by(self, deadline_ms: int) -> None:
        """Run the timer at this time or earlier. An acknowledgement does not cancel it."""
        if self._timer is not None:
            if self._timer_ms <= deadline_ms:
                return
            self._timer.cancel()
        self._timer_ms = deadline_ms
        self._timer = self._parts.group_loop.call_at(deadline_ms / 1000, self._expire)

    def _expire(self) -> None:
        self._timer = None
        if (window := self._current_window()) is not None:
            self._changed(window.expire(max(self._now_ms(), self._timer_ms)))
            if (deadline_ms := window.deadline_ms()) is not None:
                self._expire_by(deadline_ms)

    def moved(self) -> Hashable:
        """Note new records or a new role of the partition; see `purgatory.Watcher`."""
        self.partition.watchers[self] = None
        if self.waiting or not self.is_current:
            self._wake_soon()
        return self

    def _wake_soon(self) -> None:
        if not self._is_waking:
            self._is_waking = True
            self._parts.loop.call_soon(self._wake)

    def _wake(self) -> None:
        """Let the waiting fetches try again, in their order, while there is something for them."""
        self._is_waking = False
        if not self.is_current:
            self.close(ErrorCode.NOT_LEADER_OR_FOLLOWER)
        has_news = True
        for try_again in list(self.waiting):
            has_news = has_news and self._has_news()
            if try_again in self.waiting and (has_news or self.waiting[try_again]):
                try_again()

    def _has_news(self) -> bool:
        return self.error is not None or not self.partition.is_leader or self.offer(1) is not None

    def close(self, error: ErrorCode) -> None:
        """Deliver no more records. Changes are still written, unless a later leader fences them."""
        if self.error is not None:
            return
        self.error = error
        self.partition.watchers.pop(self, None)
        self._host.on_close(self)
        for running in (self._timer, self._forwarding):
            if running is not None:
                running.cancel()
        self._wake_soon()

    def _start(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        task = self._host.start(work)
        task.add_done_callback(self._ended)
        return task

    def _ended(self, task: asyncio.Task[None]) -> None:
        if task.cancelled():
            if task is self._storing:
                self._fail(ErrorCode.NOT_LEADER_OR_FOLLOWER)
        elif (error := task.exception()) is not None:
            group = shown(self.key.group_id)
            log.error("share group %s cannot use %s", group, self.partition, exc_info=error)
            is_disk = isinstance(error, CorruptLog | StorageError)
            self._fail(ErrorCode.KAFKA_STORAGE_ERROR if is_disk else ErrorCode.UNKNOWN_SERVER_ERROR)
        else:
            self._host.on_task_end(self)

    def _fail(self, error: ErrorCode) -> None:
        if self.error is None and self.window is not None and self.window.count(ACQUIRED):
            self._host.reservations.pop(self.key, None)  # These locks are lost too.
        self.close(error)
        unconfirmed, self._unconfirmed = self._unconfirmed, []
        for _, done in unconfirmed:
            done(error)

    def _store_soon(self) -> None:
        if self._storing is None and self._must_store():
            self._storing = self._start(self._store())

    def _must_store(self) -> bool:
        window = self.window
        return window is None or window.has_changes or self._wanted_ticket > self._confirmed_ticket

    async def _store(self) -> None:
        """Load the state, and write until all is stored. After an error, `_storing` stays set."""
        while self._must_store():
            ticket, is_loading = self._host.take_ticket(), self.window is None
            with self._timing():
                error = await (self._load() if self.window is None else self._write(self.window))
            if error:
                self._fail(_as_seen_by_members(error))
                return
            self._confirmed_ticket = ticket
            self._wake()  # The fetches that wait come before those that have just acknowledged.
            if is_loading:
                self._forward_soon()
            unconfirmed = self._unconfirmed
            self._unconfirmed = [each for each in unconfirmed if each[0] > ticket]
            for number, done in unconfirmed:
                if number <= ticket:
                    done(ErrorCode.NONE)
        self._storing = None

    @contextmanager
    def _timing(self) -> Generator[None]:
        """Keep `is_late` and `patience` up to date during a call of the share coordinator."""
        began_ms = self._now_ms()
        timer = self._parts.group_loop.call_later(self._late_ms / 1000, self._note_late)
        try:
            yield
        finally:
            timer.cancel()
        now_ms = self._now_ms()
        self.is_late, self._late_ms = False, max(MIN_LATE_MS, 2 * (now_ms - began_ms))
        self.patience.note(began_ms, now_ms)

    def _note_late(self) -> None:
        self.is_late = True
        self._wake()

    async def _write(self, window: Window) -> ErrorCode:
        epochs, changes = (self._state_epoch, self._leader_epoch), window.take_changes()
        return await self._host.persister.write(self.key, *epochs, window.start_offset, changes)

    async def _load(self) -> ErrorCode:
        partition = self.partition
        last = await self._host.persister.summarize(self.key)
        if isinstance(last, ErrorCode):
            return last
        is_first = last.leader_epoch == NO_EPOCH or last.start_offset == NO_OFFSET
        if is_first and not await self._learn_configs():
            return ErrorCode.FENCED_LEADER_EPOCH
        state = await self._read(last.leader_epoch)
        if isinstance(state, ErrorCode):
            return state
        self._state_epoch = state.state_epoch
        is_new = state.start_offset == NO_OFFSET
        while is_new and self.is_current and not partition.is_high_watermark_known:
            await asyncio.sleep(HIGH_WATERMARK_POLL_S)
        if not self.is_current:
            return ErrorCode.FENCED_LEADER_EPOCH
        start_offset = state.start_offset
        if is_new:
            start_offset = await self._find_first_offset()
            if start_offset is None:
                return ErrorCode.FENCED_LEADER_EPOCH
            start_offset = min(start_offset, self.max_start_offset)
        window = Window(start_offset, state.batches, self._limits(), self.counters)
        # Otherwise the next leader would choose a later start, and skip unfinished records.
        if is_new and (error := await self._write(window)):
            return error
        self.window = window
        if self.key.group_id.startswith(QUEUE_PREFIX):
            self._reserve(window, 0 if is_new else RESERVED_MS)
        events, group_id = self._host.events, self.key.group_id
        if is_new:
            events.started(group_id, partition, start_offset, self._config.share_auto_offset_reset)
        else:
            events.loaded(group_id, partition, start_offset, self._leader_epoch)
        return ErrorCode.NONE

    async def _learn_configs(self) -> bool:
        """Wait for the configs that a new group has just got; False if the leader epoch ends.

        With the defaults, the group would skip records, get aborted ones, or have no dead letters.
        """
        while self.is_current:
            if await self._parts.catch_up():
                self._config = self._parts.group_config(self.key.group_id)
                return self.is_current
        return False

    def _reserve(self, window: Window, duration_ms: int) -> None:
        """Keep the present records for the members that may have had them, once in an epoch."""
        now_ms, found = self._now_ms(), self._host.reservations.get(self.key)
        if found is None or found.leader_epoch != self._leader_epoch:
            end_offset = self.partition.log.log_end_offset
            found = Reservation(self._leader_epoch, end_offset, now_ms + duration_ms)
            self._host.reservations[self.key] = found
        if found.until_ms > now_ms and found.end_offset > window.start_offset:
            window.reserved_offset = found.end_offset
            self._parts.group_loop.call_at(found.until_ms / 1000, self._end_reservation, window)

    def _end_reservation(self, window: Window) -> None:
        window.reserved_offset = 0
        self._wake_soon()

    async def _find_first_offset(self) -> int | None:
        """Apply `share.auto.offset.reset`; None if the leader changes during the search."""
        timestamp, walk = self._config.start_timestamp(self._parts.clock.now_ms()), Walk()
        while self.is_current:
            offset = reading.first_offset(self.partition, timestamp, walk)
            if not walk.is_paused:
                return offset
            await asyncio.sleep(0)
        return None

    async def _read(self, stored_epoch: int) -> ShareState | ErrorCode:
        """Return the stored state, after a reset if it is about records that the log has lost.

        That can happen in an unclean election, or in a power failure. The group would skip the new
        records at these offsets. `stored_epoch` is the leader epoch that the state has so far.
        """
        partition, common_end = self.partition, NO_OFFSET
        # A sole replica needs no election after a crash. It only begins a new leader epoch.
        is_sole = len(partition.replicas) == 1
        lossy_epoch = self._leader_epoch if is_sole else partition.elections.lossy_epoch
        if NO_EPOCH < stored_epoch < lossy_epoch:
            log_end_offset = partition.log.log_end_offset
            _, common_end = partition.epochs.end_offset_for(stored_epoch, log_end_offset)
            # A read stores its leader epoch, and only the old one shows that records are lost.
            # So the state keeps that until it is corrected, in case the reset fails.
            state = await self._read_below(common_end, stored_epoch)
            if isinstance(state, ErrorCode) or not self.is_current:
                return state
        return await self._read_below(common_end, self._leader_epoch)

    async def _read_below(self, common_end: int, leader_epoch: int) -> ShareState | ErrorCode:
        """Read the state, and reset it if it goes beyond `common_end`, by default the log's end."""
        persister, partition = self._host.persister, self.partition
        state = await persister.read(self.key, leader_epoch)
        if isinstance(state, ErrorCode) or not self.is_current:
            return state
        if common_end == NO_OFFSET:
            common_end = partition.log.log_end_offset
        if (end_offset := state.end_offset) <= common_end:
            return state
        start_offset = min(state.start_offset, common_end)
        message = "share group %s was at offset %d of %s, which the log lacks; it continues at %d"
        log.warning(message, shown(self.key.group_id), end_offset, partition, start_offset)
        error = await persister.reset(self.key, start_offset)
        return error or await persister.read(self.key, leader_epoch)

    def _forward_soon(self) -> None:
        window = self._current_window()
        if self._forwarding is None and window is not None and window.count(ARCHIVING):
            self._forwarding = self._start(self._forward(window))

    async def _forward(self, window: Window) -> None:
        """Write the dead letters of the ARCHIVING records, and archive these."""
        while runs := window.dead_letters():
            # A record with a dead letter must not come back, so its state is stored first.
            if await outcome(self.confirm):
                return
            written = await self._host.dead_letters.write(self.key, self.partition, runs)
            if written is None:
                self._dead_letter_failures += 1
                self.counters.failed_dead_letter_writes += 1
                backoff_s = 0.01 * 2 ** min(self._dead_letter_failures, 10)
                await asyncio.sleep(min(backoff_s, MAX_BACKOFF_S))
                continue
            self._dead_letter_failures = 0
            self.counters.dead_lettered += written.letters
            window.finish_dead_letters(runs, written.end_offset)
            self._changed([])
        self._forwarding = None


def _as_seen_by_members(error: ErrorCode) -> ErrorCode:
    """Translate an error of the share coordinator."""
    match error:
        case ErrorCode.FENCED_LEADER_EPOCH:
            return ErrorCode.NOT_LEADER_OR_FOLLOWER
        case ErrorCode.FENCED_STATE_EPOCH:
            return ErrorCode.INVALID_RECORD_STATE
        case ErrorCode.COORDINATOR_NOT_AVAILABLE:
            return ErrorCode.REQUEST_TIMED_OUT
        case ErrorCode.INVALID_REQUEST:  # The group has no state for the partition.
            return ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
        case _:
            return error

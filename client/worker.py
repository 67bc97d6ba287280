"""The worker calls a handler for each record, many at once, and commits finished records.

    consumer ──getmany──> ledger ──> runner ──> handler
                            │  ^                   │
            commit <────────┘  └── done, or failed ┘──> retry after a pause ──> dead letter, or stop

    ledger    the records in work, their order, and the offsets to commit (work/ledger)
    runner    calls the handler in tasks, threads or processes (work/runners)

Guarantees: each record is handled at least once, records with the same key are handled in the order
of their partition, and the committed offset never passes an unfinished record. A record may be
handled again after a crash, a timeout or a rebalance. With `exactly_once`, the records that the
handler returns are nevertheless written once (work/transactions).

The event loop makes all decisions, in `_turn` and `_finished`. `_turn` polls the consumer often
enough for the group to keep this member. With `max_in_flight` records in work, the worker takes no
more records, and the limits of the consumer then stop its fetches.

When a partition is revoked, the worker starts none of its waiting records; the next owner reads
them. It waits up to `stop_timeout_s` for running handlers, commits the finished records and gives
up the partition. When a partition is lost, the worker commits nothing, because another member may
already handle its records. In a cooperative group, the worker puts off a revocation while it waits
for the handlers, and serves all its partitions meanwhile (work/handovers).

The worker stops in the same way, but each wait has a time limit (work/waits), because the cluster
may be down. A commit that is missing loses nothing: the next worker handles the records again.
"""

import asyncio
import contextlib
import logging
import signal
from collections.abc import Awaitable, Callable, Collection, Iterator
from functools import partial
from itertools import count
from random import Random
from types import TracebackType
from typing import Final

from ..protocol.topic_partition import TopicPartition
from .config import suggest_keywords
from .consume.session import RebalanceListener
from .consumer import Consumer
from .errors import ClientNotRunning
from .errors import KafkaError as KafkaError  # Programs may import it from here.
from .network.network import Signal
from .producer import Producer
from .shared_start import SharedStart
from .work.clock import REAL_CLOCK, Clock
from .work.dead_letter_topic import DeadLetterSetup
from .work.finished import decode
from .work.forwarder import Forwarders
from .work.handler import (
    CannotStartHandler,
    Handler,
    HandlerCancelled,
    HandlerTimeout,
    Pause,
    Reject,
    Retry,
    decision_of,
    describe,
    outputs_of,
)
from .work.handovers import Handovers
from .work.ledger import Output, Work, WorkLedger
from .work.pauses import Backoff, Pauses
from .work.real_time import monotonic_s
from .work.results import DeadLetters, WorkCommits, WorkStatistics, dead_letter
from .work.runners import (
    Concurrency,
    Inline,
    Runner,
    ahead_of,
    make_runner,
    require_fitting,
    slots_of,
)
from .work.transactions import WorkTransactions
from .work.waits import Waits

log = logging.getLogger(__name__)

Until = Callable[[WorkStatistics], bool]

TURN_MS: Final = 100
"""The longest time between two polls of the consumer."""
OVERDUE_S: Final = 60.0
"""Handlers that take longer cause a warning, unless `handler_timeout_s` sets another limit."""
LAST_COMMIT_S: Final = 5.0
"""The least time for the last commit of a run, even if the handlers have used `stop_timeout_s`."""
STOP_SIGNALS: Final = (signal.SIGINT, signal.SIGTERM)

INLINE: Final = Inline()


class Worker:
    """Calls `handler` for every record of `consumer`, which the worker starts, commits and closes.

    async with Worker(consumer, handle, concurrency=Pool(5, 10)) as worker:
        await worker.run()
    """

    @suggest_keywords
    def __init__(
        self,
        consumer: Consumer,
        handler: Handler,
        *,
        concurrency: Concurrency = INLINE,
        max_in_flight: int = 1000,
        max_attempts: int = 3,
        retry_backoff_ms: int = 100,
        retry_backoff_max_ms: int = 10_000,
        dead_letter_topic: str | None = None,
        producer: Producer | None = None,
        exactly_once: bool = False,
        handler_timeout_s: float | None = None,
        stop_timeout_s: float = 10.0,
        commit_interval_ms: int = 1000,
        random: Random | None = None,
        clock: Clock = REAL_CLOCK,
    ) -> None:
        """Check the options; raises ValueError or TypeError. `start` opens the connections.

        After `max_attempts` failures, a record goes to the `dead_letter_topic`, through `producer`
        or one that the worker creates. A missing topic is created, with unlimited retention.
        Without this option, the worker stops. A handler can also raise Reject, Retry or Pause.

        With `exactly_once`, the handler returns None, a ProducerRecord or a list of them. They are
        written in a transaction with the offset, for which `producer` needs a transactional id.

        `handler_timeout_s` cancels async handlers and ends handlers in processes; for handlers in
        threads, it only logs a warning. `stop_timeout_s` limits the wait for running handlers when
        the worker stops or partitions are revoked. When it stops, the last commit gets the rest of
        this time, and at least LAST_COMMIT_S.

        Delayed jobs and backoff follow `clock`, which a test can take from its broker and advance.
        """
        slots = slots_of(concurrency)
        if max_in_flight < slots:
            raise ValueError(f"max_in_flight={max_in_flight} is too low for {concurrency}")
        if max_attempts < 1:
            raise ValueError("max_attempts must be 1 or more: it includes the first attempt")
        require_fitting(concurrency, handler)
        self.statistics = WorkStatistics()
        self._consumer = consumer
        self._handler = handler
        self._concurrency = concurrency
        self._max_attempts = max_attempts
        self._dead_letter_topic: DeadLetterSetup | None = None
        self._dead_letters: DeadLetters | None = None
        if dead_letter_topic is not None:
            self._dead_letter_topic = DeadLetterSetup(dead_letter_topic, consumer)
            if not exactly_once:
                self._dead_letters = DeadLetters(self._dead_letter_topic, consumer, producer)
        self._handler_timeout_s = handler_timeout_s
        self._stop_timeout_s = stop_timeout_s
        self._commit_interval_s = commit_interval_ms / 1000
        random = random or Random()
        self._backoff = Backoff(retry_backoff_ms / 1000, retry_backoff_max_ms / 1000, random.random)
        lanes_are_partitions = isinstance(concurrency, Inline)
        slots += ahead_of(concurrency)
        self._ledger = WorkLedger(
            slots, max_in_flight, by_partition=lanes_are_partitions, skips_finished=not exactly_once
        )
        self._handovers = Handovers(self._ledger, stop_timeout_s)
        self._pauses = Pauses(self._ledger, self._backoff)
        self._transactions: WorkTransactions | None = None
        if exactly_once:
            _require_committed(consumer)
            self._transactions = WorkTransactions(
                consumer,
                self._ledger,
                self._stop_with,
                self._unwritable,
                producer,
                random,
                self._dead_letter_topic,
            )
        self._commits = self._transactions or WorkCommits(consumer, self._ledger, self._stop_with)
        self._clock = clock
        self._forwarders = Forwarders(consumer, clock)
        self._runner: Runner | None = None
        self._starting = SharedStart(self._start)
        self._start_task: asyncio.Task[object] | None = None
        self._closing: asyncio.Task[None] | None = None
        self._waits = Waits()
        self._commit_deadline_s = 0.0
        """Until when to wait for the last commit, in the time of the event loop."""
        self._news: Signal
        self._is_rebalancing = False
        """Whether partitions were given up that the consumer still has."""
        self._until: Until | None = None
        self._is_stopping = False
        self._idle = asyncio.Event()
        self._idle.set()
        self._failure: BaseException | None = None
        self._commit_at_s = 0.0
        self._check_at_s = 0.0
        self._dead_letter_tasks: set[asyncio.Task[None]] = set()
        consumer.hand_over(_Listener(self._release, self._end_rebalance), holds_partitions=True)

    async def start(self) -> "Worker":
        """Start the consumer, and the tasks, threads or processes."""
        if self._closing is not None and not self._closing.done():
            await asyncio.wait([self._closing])
        await self._starting()
        return self

    async def _start(self) -> None:
        if self._runner is not None:
            return
        self._start_task = asyncio.current_task()
        self._news = Signal(asyncio.get_running_loop())
        self._waits = Waits()
        self._idle = asyncio.Event()  # The last one may belong to another event loop.
        self._idle.set()
        if self._dead_letter_topic is not None:
            self._dead_letter_topic.reset()
        try:
            if self._dead_letters is not None:
                await self._dead_letters.start()
            await self._commits.start()
            await self._consumer.start()
            self._runner = make_runner(
                self._concurrency,
                self._handler,
                self._handler_timeout_s,
                self._finished,
                needs_results=self._transactions is not None,
            )
        except BaseException:
            await self._close_parts()
            raise

    async def close(self) -> None:
        """Wait for `run` to end, then close everything.

        Handlers that still run are cancelled, killed with their process, or ignored in a thread.
        If this call is cancelled, the worker finishes closing in the background, in a few seconds.
        """
        if self._closing is None or self._closing.done():
            self.stop()
            self._closing = asyncio.create_task(self._close())
        try:
            await asyncio.shield(self._closing)
        except asyncio.CancelledError:
            self._waits.hurry()
            raise

    async def _close(self) -> None:
        if self._start_task is not None and not self._start_task.done():
            await asyncio.wait([self._start_task])
        await self._idle.wait()
        await self._close_parts()

    async def _close_parts(self) -> None:
        """Close each part, even if closing another one fails."""
        runner, self._runner = self._runner, None
        self._is_stopping = False
        async with contextlib.AsyncExitStack() as steps:  # They run from the last to the first.
            steps.push_async_callback(self._close_forwarders)
            steps.push_async_callback(self._close_consumer)
            steps.push_async_callback(self._close_dead_letters)
            steps.push_async_callback(self._close_commits)
            if runner is not None:
                async with self._waits.until():
                    await runner.close()

    async def _close_commits(self) -> None:
        try:
            async with self._waits.until(self._commit_deadline_s):
                await self._commits.wait()  # A cancelled `run` may have left its last commit.
        finally:
            await self._commits.close()

    async def _close_forwarders(self) -> None:
        async with self._waits.until():
            await self._forwarders.close()

    async def _close_dead_letters(self) -> None:
        for task in self._dead_letter_tasks:
            task.cancel()
        await asyncio.gather(*self._dead_letter_tasks, return_exceptions=True)
        if self._dead_letters is not None:
            await self._dead_letters.close()

    async def _close_consumer(self) -> None:
        # After another start, the worker handles the unfinished records again.
        names = tuple(self._ledger.partitions)
        self._ledger.put_back(tuple(self._ledger.running))
        self._hand_back(names)
        self._ledger.forget(names)
        self._handovers.update((), monotonic_s())
        if names:
            self._news.fire()  # A rebalance may still wait for their handlers.
        async with self._waits.until():
            await self._consumer.close()

    async def __aenter__(self) -> "Worker":
        """Call `start`, and return this worker."""
        return await self.start()

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        """Call `close`, also after an error."""
        await self.close()

    async def run(self, until: Until | None = None) -> None:
        """Work until `stop` is called or `until` returns True; `until` is called after each record.

        Then wait for running handlers and commit the finished records. Raises the error of a
        handler that stopped the worker, and errors of the consumer. Can be called again, also after
        it was cancelled; a cancellation ends it like `stop`, and another one ends the waiting.
        """
        if self._runner is None:
            raise ClientNotRunning("this worker is not started: use `async with` or start()")
        if not self._idle.is_set():
            raise RuntimeError("this worker is running already: wait until run() has returned")
        self._until = until
        self._idle.clear()
        try:
            while not self._is_stopping:
                await self._turn()
            self._note_positions(self._ledger.advance)
        finally:
            self._is_stopping = True
            try:
                await self._end_run()
            finally:
                failure, self._failure = self._failure, None
                self._until = None
                self._is_stopping = False
                self._idle.set()
        if failure is not None:
            raise failure

    def stop(self) -> None:
        """Make `run` end. If it is not running, its next call ends at once.

        From another thread, use `loop.call_soon_threadsafe`.
        """
        self._is_stopping = True
        self._consumer.interrupt()

    def pause(self) -> None:
        """Start no more handlers until `resume`; running ones continue.

        The worker stays in its group, keeps its partitions and commits. From another thread, use
        `loop.call_soon_threadsafe`.
        """
        self._pauses.pause()
        self._empty_runner()

    def resume(self) -> None:
        """Start handlers again, after `pause` or after a handler has raised `Pause`."""
        self._pauses.resume()
        self._dispatch()

    @property
    def is_paused(self) -> bool:
        """Whether the worker is paused: by `pause`, or because a handler has raised `Pause`."""
        return self._pauses.is_paused

    def run_forever(self) -> None:
        """Start, work until SIGINT or SIGTERM, and close: a whole program in one call.

        After a second signal, this returns within a few seconds, even if handlers still run or the
        cluster is down. A third signal ends the process.
        """
        asyncio.run(self.run_until_signal())

    async def run_until_signal(self) -> None:
        """Do the same as `run_forever`, in the running event loop of the main thread."""
        with contextlib.ExitStack() as restore:
            async with self:
                on_signal = partial(self._on_signal, asyncio.get_running_loop(), count(1))
                for number in STOP_SIGNALS:
                    previous = signal.signal(number, on_signal) or signal.SIG_DFL
                    restore.callback(signal.signal, number, previous)
                await self.run()

    def _on_signal(
        self, loop: asyncio.AbstractEventLoop, counter: Iterator[int], *_: object
    ) -> None:
        """Stop, then hurry. A signal handler of the loop would wait for a handler that blocks."""
        self._is_stopping = True
        if next(counter) == 1:
            loop.call_soon_threadsafe(self._consumer.interrupt)
            text = "stopping: running handlers have %g s to finish; a second signal ends the wait"
            loop.call_soon_threadsafe(log.info, text, self._stop_timeout_s)
            return
        for each in STOP_SIGNALS:
            signal.signal(each, signal.SIG_DFL)
        loop.call_soon_threadsafe(self._waits.hurry)
        if self._runner is not None:
            self._runner.interrupt()

    async def _turn(self) -> None:
        """Poll the consumer, which also keeps the membership alive, and take a few records."""
        now_s = monotonic_s()
        if now_s >= self._commit_at_s:
            self._note_positions(self._ledger.advance)
            self._commit_if_due(now_s)
        if now_s >= self._check_at_s:
            self._forwarders.poll()
            self._warn_about_overdue(now_s)
            self._check_until()
            self._hand_over(now_s)
            self._check_at_s = now_s + TURN_MS / 1000
        ledger = self._ledger
        self._limit_consumer()
        batches = await self._consumer.getmany(TURN_MS, ledger.room)
        now_s = monotonic_s()
        for name, records in batches.items():
            self._open(name, records[0].offset)
            ledger.admit(name, records, now_s, self._consumer.topic_id(name.topic))
        self.statistics.in_flight = ledger.in_flight
        self._dispatch()

    def _commit_if_due(self, now_s: float) -> None:
        if now_s >= self._commit_at_s:
            self._commits.begin()
            self._commit_at_s = now_s + self._commit_interval_s

    def _note_positions(self, note: Callable[[TopicPartition, int], None]) -> None:
        """Pass the consumer's positions to `open` or `advance` of the ledger.

        `advance` may follow only a complete turn. If an exception such as SystemExit ends a turn,
        the consumer may have passed records that the ledger did not get.
        """
        if not self._is_rebalancing:
            for name, position in self._consumer.positions().items():
                self._open(name, position)
                note(name, position)

    def _open(self, name: TopicPartition, offset: int) -> None:
        """Add a partition to the ledger, with the records that its last owner has finished."""
        if name in self._ledger.partitions:
            return
        group_id, commit = self._consumer.group_id, self._consumer.start_of(name)
        if group_id is None or commit is None:
            self._ledger.open(name, offset)
        else:
            self._ledger.open(name, commit.offset, decode(commit, group_id, name.partition))

    def _limit_consumer(self) -> None:
        """Let the consumer return as many records of each partition as the ledger has room for."""
        limits = self._ledger.limits(self._consumer.assignment())
        self._consumer.limit(limits | dict.fromkeys(self._handovers.closed & limits.keys(), 0))

    def _hand_over(self, now_s: float) -> None:
        """Take the next steps for the partitions that a cooperative group wants back."""
        handovers = self._handovers
        if self._is_rebalancing:
            return
        handovers.update(self._consumer.leaving(), now_s)
        if handovers.closed:
            self._take_back(handovers.closed)
        if handovers.ready:
            self._consumer.release(handovers.ready)

    def _dispatch(self) -> None:
        """Start the handlers of all records that may start now."""
        if self._is_stopping or self._idle.is_set() or self._runner is None:
            return
        now_s = self._backoff_now_s()
        self._ledger.make_due(now_s)
        if not self._pauses.is_paused:
            while (work := self._ledger.take()) is not None:
                self._runner.run(work)
        elif (probe := self._pauses.take_probe(now_s)) is not None:
            self._runner.run(probe)

    def _backoff_now_s(self) -> float:
        """Return the time for retries and probes; `_turn` notices when a test advances it."""
        return monotonic_s() + self._clock.ahead_s

    def _dispatch_after(self, delay_s: float | None) -> None:
        if delay_s is not None:
            asyncio.get_running_loop().call_later(delay_s, self._dispatch)

    def _empty_runner(self) -> None:
        """Take back the records that wait for a task or a thread."""
        if self._runner is not None:
            self._ledger.put_back(self._runner.take_back())

    def _finished(self, work: Work, ended_s: float, error: BaseException | None) -> None:
        """Process the end of a handler call; raises nothing, because that would end a runner."""
        try:
            self._note_result(work, ended_s, error)
            self._continue(work)
        except BaseException as failure:  # noqa: BLE001 - `run` raises it
            self._stop_with(failure)

    def _note_result(self, work: Work, ended_s: float, error: BaseException | None) -> None:
        """Mark the record as done, or handle the `error`."""
        statistics = self.statistics
        if self._pauses.is_paused:
            self._note_probe(work, error)
        if not self._ledger.owns(work):
            self._ledger.done(work)  # The partition has another owner, which handles it again.
            return
        if error is not None and isinstance(decision_of(error), Pause):
            self._pause_at(work, error)
            return
        if not work.failures:
            statistics.wait.add(work.began_s - work.admitted_s)
        statistics.work.add(ended_s - work.began_s)
        if error is None and self._transactions is not None:
            error = _keep_output(work)
        if error is None:
            self._ledger.done(work)
            statistics.done += 1
        elif not isinstance(error, asyncio.CancelledError):
            self._failed(work, error)
        elif self._is_stopping or self._idle.is_set():
            self._ledger.put_back([work])  # The program ends, which is no fault of the record.
        else:
            self._failed(work, _as_failure(error))

    def _note_probe(self, work: Work, error: BaseException | None) -> None:
        """End or prolong an outage, if this call was a probe."""
        if error is None or isinstance(decision_of(error), Reject):
            self._pauses.call_succeeded(work)
            if not self._pauses.is_paused:
                log.warning("%s: the probe has succeeded, and the worker continues", work)
        else:
            self._dispatch_after(self._pauses.call_failed(work, self._backoff_now_s()))

    def _pause_at(self, work: Work, error: BaseException) -> None:
        """Pause for an outage. Other records probe first, because this one may always fail."""
        self._ledger.postpone(work)
        if (delay_s := self._pauses.begin_outage(self._backoff_now_s())) is not None:
            log.warning("%s: the worker pauses until a probe succeeds: %s", work, describe(error))
            self._empty_runner()
            self._dispatch_after(delay_s)

    def _continue(self, ended: Work) -> None:
        """Start the next handlers after one has ended, and wake `_turn` or `_drain`."""
        self.statistics.in_flight = self._ledger.in_flight
        self._check_until()
        self._dispatch()
        if self._ledger.makes_room(ended):
            self._limit_consumer()
        self._news.fire()

    def _check_until(self) -> None:
        """Stop the worker if the function `until`, an argument of `run`, returns True."""
        if self._until is None or self._is_stopping:
            return
        try:
            is_complete = self._until(self.statistics)
        except BaseException as error:  # noqa: BLE001 - `run` raises it
            self._stop_with(error)
        else:
            if is_complete:
                self.stop()

    def _failed(self, work: Work, error: BaseException) -> None:
        """Retry the record, send it to the dead-letter topic, or stop the worker."""
        if isinstance(error, HandlerTimeout) and not work.is_overdue:
            self.statistics.overdue += 1
        attempts, decision = work.failures + 1, decision_of(error)
        if isinstance(error, CannotStartHandler | KeyboardInterrupt):
            self._stop_at(work, error)
        elif attempts < self._max_attempts and not isinstance(decision, Reject):
            self.statistics.retried += 1
            delay_s = decision.after_s if isinstance(decision, Retry) else None
            if delay_s is None:
                delay_s = self._backoff.delay_s(work.failures)
            log.warning("%s: attempt %d failed, trying again: %s", work, attempts, describe(error))
            self._ledger.retry(work, self._backoff_now_s() + delay_s)
            self._dispatch_after(delay_s)
        elif self._keep_dead_letter(work, error) is not None:
            self._bury(work, error)
        elif self._dead_letters is not None:
            self._ledger.leave_slot(work)
            sending = self._dead_letters.send(work.record, describe(error), attempts)
            task = asyncio.create_task(sending)
            self._dead_letter_tasks.add(task)
            task.add_done_callback(partial(self._dead_letter_sent, work, error))
        else:
            self._stop_at(work, error)

    def _dead_letter_sent(
        self, work: Work, error: BaseException, task: "asyncio.Task[None]"
    ) -> None:
        """Finish a record whose dead letter was written; if that has failed, stop the worker."""
        self._dead_letter_tasks.discard(task)
        if task.cancelled():
            self._ledger.put_back([work])
        elif (send_error := task.exception()) is not None:
            self._stop_at(work, send_error)
        else:
            self._bury(work, error)
        self._continue(work)

    def _keep_dead_letter(self, work: Work, error: BaseException) -> Output | None:
        """With `exactly_once` and a dead-letter topic, make the dead letter the record's output."""
        if self._transactions is None or self._dead_letter_topic is None:
            return None
        attempts = work.failures + 1
        letter = dead_letter(self._dead_letter_topic.name, work.record, describe(error), attempts)
        output = Output(work, [letter], is_dead_letter=True)
        work.partition.outputs[work.record.offset] = output
        return output

    def _unwritable(self, output: Output, error: Exception) -> Output | None:
        """Return the dead letter for an output that cannot be written, or stop the worker.

        The handler is not called again, because later records with its key may be done already.
        """
        work = output.work
        letter = None if output.is_dead_letter else self._keep_dead_letter(work, error)
        if letter is not None:
            self.statistics.done -= 1
            self._count_dead_letter(work, error)
        else:
            what = "dead letter" if output.is_dead_letter else "output"
            _add_note(error, f"the worker stopped at {work}: its {what} cannot be written")
            self._stop_with(error)
        return letter

    def _bury(self, work: Work, error: BaseException) -> None:
        """Count a record as finished, because the dead-letter topic has it."""
        self._ledger.done(work)
        self._count_dead_letter(work, error)

    def _count_dead_letter(self, work: Work, error: BaseException) -> None:
        self.statistics.failed += 1
        log.warning(
            "%s: sent to the dead-letter topic after attempt %d: %s",
            work,
            work.failures + 1,
            describe(error),
            exc_info=error,
        )

    def _stop_at(self, work: Work, error: BaseException) -> None:
        """Stop the worker at an unfinished record, which the next run or owner handles again."""
        self.statistics.failed += 1
        _add_note(error, f"the worker stopped at {work}, attempt {work.failures + 1}")
        self._ledger.retry(work, self._backoff_now_s())
        self._stop_with(error)

    def _stop_with(self, error: BaseException) -> None:
        """Make `run` raise this error; between two runs, log it."""
        if self._idle.is_set():
            log.warning("the worker failed after run() had ended: %s", describe(error))
            return
        if self._failure is None:
            self._failure = error
        self.stop()

    def _warn_about_overdue(self, now_s: float) -> None:
        """Log handlers that take too long, because commits of their partitions wait for them."""
        limit_s = self._handler_timeout_s or OVERDUE_S
        for work in self._ledger.running:
            if work.began_s and not work.is_overdue and now_s - work.began_s > limit_s:
                work.is_overdue = True
                self.statistics.overdue += 1
                log.warning("%s: its handler has been running for more than %s s", work, limit_s)

    def _take_back(self, names: Collection[TopicPartition]) -> None:
        """Start no more records of these partitions; continue with the others."""
        self._empty_runner()
        self._hand_back(names)
        self._dispatch()

    def _hand_back(self, names: Collection[TopicPartition]) -> None:
        """Remove the waiting records of these partitions, and let the consumer read them again."""
        assigned = self._consumer.assignment()
        for name, offset in self._ledger.hand_back(names).items():
            if name in assigned:
                self._consumer.seek(name, offset)
        self.statistics.in_flight = self._ledger.in_flight

    async def _end_run(self) -> None:
        """Wait for all running handlers, then commit the finished records."""
        names = self._consumer.assignment() | self._ledger.partitions.keys()
        loop = asyncio.get_running_loop()
        deadline_s = loop.time() + self._stop_timeout_s
        try:
            await self._drain(names)
        finally:  # also if `run` is cancelled while it waits
            self._commit_deadline_s = max(deadline_s, loop.time() + LAST_COMMIT_S)
            has_ended = False
            async with self._waits.until(self._commit_deadline_s):
                await self._commits.finish(names)
                has_ended = True
            if not has_ended:
                log.warning("the cluster did not confirm the last commit in time (stop_timeout_s)")
            self._warn_about_repeats(names)

    async def _drain(self, names: Collection[TopicPartition]) -> None:
        """Start no more records of these partitions, and wait for their running handlers."""
        ledger = self._ledger
        self._note_positions(ledger.open)
        self._take_back(names)
        loop = asyncio.get_running_loop()
        async with self._waits.until(loop.time() + self._stop_timeout_s):
            while ledger.unfinished(names):
                await self._news.wait(int(loop.time() * 1000) + TURN_MS)
                self._hand_back(names)  # without retrying those that have failed
                self._commit_if_due(monotonic_s())  # The process may be killed during a long wait.
        if left := ledger.unfinished(names):
            text = "handlers did not finish %d records within %s s (stop_timeout_s)"
            log.warning(text, len(left), self._stop_timeout_s)

    async def _release(self, names: Collection[TopicPartition], is_lost: bool) -> None:
        """Give up partitions that another member gets, or already has if `is_lost`."""
        if is_lost or self._idle.is_set():  # Between two runs, there is nothing to wait for.
            self._take_back(names)
            await self._commits.finish(())
        else:
            self._take_back(names)
            await self._drain(set(names) - self._handovers.ready)  # These have had their time.
            await self._commits.finish(names)
        self._warn_about_repeats(names)
        self._ledger.forget(names)
        self._handovers.forget(names)
        self._is_rebalancing = True

    def _warn_about_repeats(self, names: Collection[TopicPartition]) -> None:
        """Log what the next owner of these partitions handles again: all but committed records."""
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
        self._limit_consumer()


def _require_committed(consumer: Consumer) -> None:
    """Raise ValueError for a consumer whose records or offsets cannot be part of a transaction."""
    if consumer.group_id is None:
        raise ValueError("exactly_once needs a consumer with a group_id, to commit its offsets")
    if consumer.isolation_level != "read_committed":
        raise ValueError('exactly_once needs a consumer with isolation_level="read_committed"')


def _keep_output(work: Work) -> TypeError | None:
    """Keep the records that a handler has returned for the next commit, or return the error."""
    try:
        # Also an empty list: it replaces the output of an earlier call.
        work.partition.outputs[work.record.offset] = Output(work, outputs_of(work.result))
    except TypeError as error:
        return error
    return None


def _as_failure(cancelled: asyncio.CancelledError) -> HandlerCancelled:
    """Return an error that `run` can raise: with CancelledError, its task would end silently."""
    error = HandlerCancelled("the handler was cancelled, or awaited something that was cancelled")
    error.__cause__ = cancelled
    return error


def _add_note(error: BaseException, note: str) -> None:
    """Add a note to an exception; log it if the exception refuses, as a frozen dataclass does."""
    try:
        error.add_note(note)
    except (AttributeError, TypeError):
        log.warning("%s", note)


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

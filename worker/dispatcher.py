"""What a worker does with its records, whatever their source: calls, retries and dead letters.

    source ──admit──> in flight ──> runner ──> handler
                       │  ^                       │
         source <──────┘  └──── done, or failed ──┘──> retry after a backoff ──> dead letter or stop

A record is done only when its handler has returned or the cluster has its dead letter. The event
loop makes all decisions, in `dispatch` and `_finished`, except one: if the policy has instructions,
the runner asks `_may_call` immediately before each call.
"""

import asyncio
import logging
from collections.abc import Callable, Coroutine, Sequence, Set
from dataclasses import dataclass, field
from functools import partial
from random import Random
from typing import Any, Final, Protocol, cast

from ..client.consume.arguments import IsolationLevel
from ..client.feed import Feed
from ..client.lifecycle.waking import Signal
from ..client.producer import Producer
from ..client.record import ProducerRecord
from ..hosting.clock import REAL_CLOCK, Clock
from ..hosting.failure_report import LoggedNote, describe, drop_frames, drop_outer_frames, report_of
from ..hosting.real_time import monotonic_s
from ..protocol.envelope import JobOutcome
from .dead_letters.writing import LetterWriter
from .handler import (
    CannotStartHandler,
    Handler,
    HandlerCancelled,
    HandlerTimeout,
    NotStarted,
    Pause,
    Postpone,
    Reject,
    Retry,
    decision_of,
    is_output,
    outputs_of,
)
from .in_flight import NOT_CALLED, InFlight, Work
from .moves import Moves
from .pauses import Backoff, Pauses
from .policy import Policy
from .retries import RetryPolicy, Tries
from .runners import Concurrency, Runner, make_runner
from .stacks import stack_in_thread
from .starts import Starts
from .statistics import WorkStatistics, count_failure
from .supervisor import Supervisor
from .waits import Waits

log = logging.getLogger("minikafka.client.worker")
job_log = log.getChild("jobs")

Until = Callable[[WorkStatistics], bool]

TURN_MS: Final = 100
"""The longest time between two polls of the consumer."""
TRIES_OF_A_DEPLOYMENT: Final = 10
"""How often a job may reach workers without its task before they warn; that takes some minutes.

While a deployment lasts, it is normal that old workers get the jobs of a new task.
"""
OVERDUE_S: Final = 60.0
"""Handlers that take longer cause a warning, unless `handler_timeout_s` sets another limit."""
RETIRE_AFTER_S: Final = 0.5
"""When a stopping worker still runs handlers after this time, it hands over its idle partitions.

It does not do so at once, because that costs an extra rebalance.
"""
LAST_COMMIT_S: Final = 5.0
"""The least time for the last commit of a run, even if the handlers have used `stop_timeout_s`."""


@dataclass(frozen=True, slots=True, kw_only=True)
class WorkSettings:
    """The options of a `Worker`, and what all its parts share."""

    handler: Handler
    concurrency: Concurrency
    max_in_flight: int
    max_attempts: int
    backoff: Backoff
    """The delays between probes: the single calls with which a paused worker tests for recovery."""
    dead_letter_topic: str | None
    producer: Producer | None
    exactly_once: bool
    handler_timeout_s: float | None
    stop_timeout_s: float
    commit_interval_s: float
    random: Random
    clock: Clock
    order_by_key: bool | None
    isolation_level: IsolationLevel | None
    statistics: WorkStatistics
    supervisor: Supervisor
    deletes_finished: bool = False
    """Whether workers delete the finished records from their topic, as those of a queue do."""
    policy: Policy = field(default_factory=Policy)


class Source(Protocol):
    """Takes records from a consumer, and tells the cluster which of them are done."""

    @property
    def dispatcher(self) -> Dispatcher[Any]:
        """The dispatcher of these records."""
        ...

    @property
    def feed(self) -> Feed:
        """The consumer's internal interface, through which a worker controls its fetches."""
        ...

    async def start(self) -> None:
        """Start the source's consumer, which then connects to the cluster."""
        ...

    async def turn(self) -> None:
        """Fetch a few records, and pass them to the dispatcher, which starts their handlers.

        Waits for records for up to TURN_MS, or longer if the worker has been idle for a while.
        """
        ...

    async def end_run(self) -> None:
        """Wait for the running handlers, give back the other records, and commit or acknowledge."""
        ...

    async def close(self) -> None:
        """Close the consumer, also if `start` has failed."""
        ...


class Dispatcher[W: Work]:
    """Runs the handler for the records in flight, and decides what follows each call."""

    def __init__(
        self,
        settings: WorkSettings,
        feed: Feed,
        records: InFlight[W],
        retries: RetryPolicy,
        on_ended: Callable[[W], None],
        keep: Callable[[W, list[ProducerRecord], bool], object] | None = None,
    ) -> None:
        """Create the part of a worker that calls the handler and acts on each result.

        `on_ended` is called after each call of the handler and each dead letter. With
        `exactly_once`, `keep` gets the output of a record, and whether it is its dead letter.
        """
        self.statistics = settings.statistics
        self.pauses = Pauses(records, settings.backoff)
        self.policy = settings.policy
        self.waits = Waits()
        self.news: Signal
        """Fires when a call of the handler or the write of a dead letter has ended."""
        self.moves = Moves()
        self.is_held = False
        """Whether no handler may start, because another job needs the process for itself."""
        self.is_stopping = False
        self.idle = asyncio.Event()
        """Set while no `run` of the worker is in progress."""
        self.idle.set()
        self.runner: Runner | None = None
        self.supervisor = settings.supervisor
        self.letters: LetterWriter | None = None
        if (topic := settings.dead_letter_topic) is not None:
            self.letters = LetterWriter(
                topic,
                feed,
                settings.producer,
                self.supervisor,
                self.policy,
                may_point=not settings.deletes_finished,
            )
        self.retries = retries
        self._writes: set[asyncio.Task[Any]] = set()
        """The dead letters and retries that are being written."""
        self._settings = settings
        self._feed = feed
        self._records = records
        self._on_ended = on_ended
        self._keep = keep
        self._starts: Starts | None = None
        self._until: Until | None = None
        self._failure: BaseException | None = None

    async def start(self) -> None:
        """Reset the waits and signals for a worker's run, which may use a new event loop."""
        self.news = Signal(asyncio.get_running_loop())
        self.waits = Waits()
        self.idle = asyncio.Event()
        self.idle.set()

    def start_runner(self) -> Runner:
        """Start the tasks, threads or processes that call the handler."""
        settings = self._settings
        if (trust_s := self.policy.trust_s) is not None:
            self._starts = Starts(cast("Any", self._may_call), trust_s)
        self.runner = make_runner(
            settings.concurrency,
            settings.handler,
            settings.handler_timeout_s,
            cast("Any", self._finished),  # A runner returns the objects that it has got.
            self._starts,
            needs_results=self._keep is not None,
        )
        return self.runner

    async def close(self) -> None:
        """Stop the handlers, and cancel the unfinished writes of dead letters and retries."""
        runner, self.runner = self.runner, None
        self.is_stopping = False
        try:
            if runner is not None:
                async with self.waits.until():
                    await runner.close()
        finally:
            for task in self._writes:
                task.cancel()
            await asyncio.gather(*self._writes, return_exceptions=True)
            self._records.put_back(tuple(self._records.running))
            if self.letters is not None:
                await self.letters.close()
            await self.retries.close()

    def begin_run(self, until: Until | None) -> None:
        """Allow handlers to start, until `stop` is called or the condition `until` is true."""
        self._until = until
        self.idle.clear()

    def end_run(self) -> BaseException | None:
        """Mark the worker's run as ended, and return the error that stopped it, if any."""
        failure, self._failure = self._failure, None
        self._until = None
        self.is_stopping = False
        self.idle.set()
        return failure

    def stop(self) -> None:
        """Start no more handlers, so that `run` returns. Between two runs, this stops the next."""
        self.is_stopping = True
        self._feed.interrupt()

    @property
    def has_stop_condition(self) -> bool:
        """Whether the current run was given a function `until`."""
        return self._until is not None

    @property
    def waits_only_for_records(self) -> bool:
        """Whether only a new record can give the worker something to do, so it may poll rarely.

        False while it stops or is paused, has a stop condition (`until`) to check, or uses a test's
        clock.
        """
        is_real = self._settings.clock is REAL_CLOCK
        return is_real and self._until is None and not (self.is_stopping or self.pauses.is_paused)

    @property
    def running(self) -> Set[W]:
        """The records that count against the concurrency limit: being handled, or about to be."""
        return self._records.running

    def check(self, now_s: float) -> None:
        """Do the periodic checks: of slow handlers, the runner, the policy, and `until`."""
        self._warn_about_overdue(now_s)
        self._check_runner()
        self.policy.check()
        self._check_until()

    def _check_runner(self) -> None:
        """If the runner cannot recover, let the running handlers finish, and stop the worker."""
        if self.runner is None or (error := self.runner.lasting_error()) is None:
            return
        # A stop at once would end the handlers that need longer than `stop_timeout_s`.
        self.pauses.pause()
        self.empty_runner()
        if not any(work.was_called for work in self.running):
            error.add_note(LoggedNote("the worker stopped"))
            self.stop_with(error)

    def count_in_flight(self) -> None:
        """Update the statistics after records were added or removed."""
        self.statistics.in_flight = self._records.in_flight

    def dispatch(self) -> None:
        """Start the handlers of all records that may start now."""
        self.count_in_flight()
        if self.is_stopping or self.is_held or self.idle.is_set() or self.runner is None:
            return
        now_s = self._backoff_now_s()
        self._records.make_due(now_s)
        if not self.pauses.is_paused:
            while (work := self._records.take()) is not None:
                self._run(self.runner, work)
        elif (probe := self.pauses.take_probe(now_s)) is not None:
            self._run(self.runner, probe)

    def _run(self, runner: Runner, work: W) -> None:
        self.retries.prepare(work)
        if work.may_be_changed and self._feed.has_deserializers:
            try:
                work.record = self._feed.deserialized(work.as_fetched())
            except Exception as error:  # noqa: BLE001 - it counts as a failed call
                work.began_s = monotonic_s()
                asyncio.get_running_loop().call_soon(self._finished, work, work.began_s, error)
                return
        runner.run(work)

    def _may_call(self, work: W, ready_s: float) -> bool:
        """Decide whether a job starts, when a task, thread or child is ready to call it.

        Much may have happened since `dispatch`: the job may have waited for a thread or for a new
        child, or the process was suspended. Returns False if the job has to wait for `ask_again`,
        and raises NotStarted if it must not start. Any thread may call this.
        """
        # First, so that the checks below see at least the instructions on which this is based.
        is_informed = self.policy.is_informed(ready_s)
        if (
            self.policy.is_cancelled(work)
            or (self.pauses.is_paused and self.pauses.forbids(work))
            or self.is_stopping
            or self.is_held
            or not self.policy.is_ready()
            or self.idle.is_set()
            # Another worker may have the job by now. But a worker that is always late may lose each
            # lock before the call, and has to start the job all the same.
            or (not self._records.owns(work) and self.policy.is_informed(monotonic_s()))
        ):
            work.began_s = NOT_CALLED
            raise NotStarted
        return is_informed

    def ask_again(self) -> None:
        """Wake the jobs that wait just before their call, to check again if they may start."""
        if self._starts is not None:
            self._starts.wake()

    def _not_started(self, work: W) -> None:
        """Handle a job that was refused just before its call: drop it if cancelled, or requeue."""
        self.pauses.call_skipped(work)
        self.policy.check()  # Otherwise the job could be dispatched and refused without end.
        if self.policy.is_cancelled(work):
            self._drop_cancelled(work)
        else:
            self._records.put_back([work])

    def _drop_cancelled(self, work: W) -> None:
        job_log.info("%s: dropped, because it was cancelled", work)
        self.statistics.cancelled += 1
        self.conclude(work, "cancelled")

    def _backoff_now_s(self) -> float:
        """Return the monotonic time for backoffs, in seconds, plus what a test has added to it."""
        return monotonic_s() + self._settings.clock.ahead_s

    def _dispatch_after(self, delay_s: float | None) -> None:
        if delay_s is not None:
            asyncio.get_running_loop().call_later(delay_s, self.dispatch)

    def empty_runner(self) -> None:
        """Move the records that wait for a free task or thread back to the worker's ready queue."""
        if self.runner is not None:
            self._records.put_back(cast("list[W]", self.runner.take_back()))
        self.ask_again()

    def _finished(self, work: W, ended_s: float, error: BaseException | None) -> None:
        """Act on the result of a handler call, and start the next calls.

        An error in doing so stops the worker. It is not raised, because that would end the calling
        task or thread.
        """
        try:
            if work.was_called:
                self._note_result(work, ended_s, error)
            else:
                self._not_started(work)
            self._continue(work)
        except BaseException as failure:  # noqa: BLE001 - `run` raises it
            self.stop_with(failure)
        if error is not None and error is not self._failure:
            drop_frames(error)

    def _note_result(self, work: W, ended_s: float, error: BaseException | None) -> None:
        """Mark the record as done, or handle the `error`."""
        statistics, work.may_be_changed = self.statistics, True
        if error is None and work.result is not None and not self._keep and is_output(work.result):
            error = TypeError(
                "the handler has returned a ProducerRecord, which only a worker with exactly_once "
                "writes: use that option, or send the record with a producer"
            )
        if error is not None:
            error = self.policy.outcome_of(work, error)
        if error is None and work.job_id:
            job_log.debug("%s: done in %.3f s", work, ended_s - work.began_s)
        if self.pauses.is_paused:
            self._note_probe(work, error)
        if not self._records.owns(work):
            if error is None and self._keep is None:
                self.conclude(work, "done", ended_s - work.began_s)
                statistics.done += 1
            else:
                self._records.done(work)  # Another worker handles it again.
            return
        if error is not None and isinstance(decision := decision_of(error), Pause):
            self._pause_at(work, error, decision.after_s)
            return
        if not work.failures:
            statistics.wait.add(work.began_s - work.admitted_s)
        statistics.work.add(ended_s - work.began_s)
        if error is None and self._keep is not None:
            try:
                self._keep(work, outputs_of(work.result), False)
            except TypeError as wrong_type:
                error = wrong_type
        if error is None:
            self.conclude(work, "done", ended_s - work.began_s)
            statistics.done += 1
        elif isinstance(decision := decision_of(error), Postpone):
            self._postpone(work, decision.after_s)
        elif not isinstance(error, asyncio.CancelledError):
            self._failed(work, error)
        elif self.is_stopping or self.idle.is_set():
            self._records.put_back([work])  # The program ends; the record is not at fault.
        else:
            self._failed(work, _as_failure(error))

    def conclude(self, work: W, outcome: JobOutcome, duration_s: float = 0.0) -> None:
        """Finish a record that has succeeded or was cancelled.

        The policy may first want to store the outcome. The record then stays unfinished until the
        policy calls `release`.
        """
        if self.policy.holds(work, outcome, duration_s):
            self._records.await_receipt(work)
        else:
            self._done(work)

    def release(self, works: Sequence[W]) -> None:
        """Finish records that `conclude` kept unfinished until the policy stored their outcome."""
        for work in works:
            self._done(work)
            self._on_ended(work)
        self.dispatch()
        self.news.fire()

    def _note_probe(self, work: W, error: BaseException | None) -> None:
        """If this call was a paused worker's trial call (a probe), resume or extend the pause."""
        if error is None or isinstance(decision_of(error), Reject):
            self.pauses.call_succeeded(work)
            if not self.pauses.is_paused:
                log.warning("%s: the probe has succeeded, and the worker continues", work)
        else:
            self._dispatch_after(self.pauses.call_failed(work, self._backoff_now_s()))

    def _pause_at(self, work: W, error: BaseException, after_s: float | None) -> None:
        """Handle a handler's `Pause`: pause the whole worker, and queue the record again.

        If other records have succeeded since this one first raised Pause, only this record waits.
        """
        now_s = self._backoff_now_s()
        if self.pauses.is_alone(work):
            log.warning("%s: waits alone, since other records succeed: %s", work, describe(error))
        elif (delay_s := self.pauses.begin_outage(now_s, describe(error))) is not None:
            log.warning("%s: the worker pauses until a probe succeeds: %s", work, describe(error))
            self.empty_runner()
            self._dispatch_after(delay_s)
        self._dispatch_after(self.pauses.requeue(work, now_s, after_s))

    def _continue(self, ended: W) -> None:
        """After a record's call or write has ended, notify the source and start more handlers."""
        self._check_until()
        self._on_ended(ended)
        self.dispatch()
        self.news.fire()

    def _check_until(self) -> None:
        """Stop the worker if the function `until`, an argument of `run`, returns True."""
        if self._until is None or self.is_stopping:
            return
        self.count_in_flight()
        try:
            is_complete = self._until(self.statistics)
        except BaseException as error:  # noqa: BLE001 - `run` raises it
            self.stop_with(error)
        else:
            if is_complete:
                self.stop()

    def _failed(self, work: W, error: BaseException) -> None:
        """Retry the record, send it to the dead-letter topic, or stop the worker."""
        drop_outer_frames(error)
        if isinstance(error, HandlerTimeout) and not work.is_overdue:
            self.statistics.overdue += 1
        attempts, decision = work.failures + 1, decision_of(error)
        tries = self.retries.tries_of(work, decision)
        work.has_stopped_worker = isinstance(error, KeyboardInterrupt)
        stops_worker = work.has_stopped_worker or isinstance(error, CannotStartHandler)
        if not stops_worker and self.ends_as_cancelled(work, error):
            return
        if work.task:
            count_failure(self.statistics, work.task, describe(error), attempts)
        if stops_worker:
            self._stop_at(work, error)
        elif tries.are_over(decision):
            self.give_up(work, error)
        elif not tries.are_attempts:
            self._pass_on(work, error, tries)
        else:
            self.statistics.retried += 1
            delay_s = decision.after_s if isinstance(decision, Retry) else None
            if delay_s is None:
                delay_s = tries.delay_s()
            is_traced = self.retries.TRACES_FIRST_FAILURE and attempts == 1 and decision is None
            is_traced |= isinstance(error, HandlerTimeout)  # Its message does not name the place.
            log.warning(
                "%s: attempt %d failed, trying again in %.1f s: %s",
                *(str(work), attempts, delay_s, describe(error)),
                exc_info=error if is_traced else None,
            )
            writing = self.retries.store(work, delay_s, error)
            self._repeat(work, writing, partial(self._back_off, work, delay_s))

    def ends_as_cancelled(self, work: W, error: BaseException) -> bool:
        """If a failed job was cancelled meanwhile, finish it as cancelled and return True.

        The caller then neither retries it nor writes a dead letter.
        """
        if not self.policy.is_cancelled(work):
            return False
        log.info("%s: was cancelled, and is dropped after its failure: %s", work, describe(error))
        self.statistics.cancelled += 1
        self.conclude(work, "cancelled")
        return True

    def _pass_on(self, work: W, error: BaseException, tries: Tries) -> None:
        """Let a job whose task this worker lacks wait for another worker."""
        self.statistics.retried += 1
        delay_s = tries.delay_s()
        level = logging.INFO if tries.made <= TRIES_OF_A_DEPLOYMENT else logging.WARNING
        log.log(level, "%s: not called, trying again in %.1f s: %s", work, delay_s, describe(error))
        writing = self.retries.store(work, delay_s, error)
        self._repeat(work, writing, partial(self._wait, work, delay_s))

    def _postpone(self, work: W, delay_s: float | None) -> None:
        if delay_s is None:
            delay_s = self.retries.tries_of(work, None).delay_s()
        self.statistics.postponed += 1
        job_log.debug("%s: postponed for %.1f s", work, delay_s)
        self._repeat(work, self.retries.postpone(work, delay_s), partial(self._wait, work, delay_s))

    def _wait(self, work: W, delay_s: float) -> None:
        self._records.back_off(work, self._backoff_now_s() + delay_s)
        self._dispatch_after(delay_s)

    def _repeat(
        self, work: W, writing: Coroutine[Any, Any, bool] | None, keep: Callable[[], None]
    ) -> None:
        if writing is None:
            keep()
        else:
            self.finish_after(work, writing, keep)

    def _back_off(self, work: W, delay_s: float) -> None:
        self._records.retry(work, self._backoff_now_s() + delay_s)
        self._dispatch_after(delay_s)

    def finish_after(
        self, work: W, writing: Coroutine[Any, Any, bool], keep: Callable[[], None]
    ) -> None:
        """Run `writing`, which stores a copy of the record, and finish the record if it succeeds.

        The copy is a retry, for example. If the write fails, call `keep`: the record stays in this
        worker.
        """
        self._records.leave_slot(work)
        self._write(writing, partial(self._copy_sent, work, keep))

    def _copy_sent(self, work: W, keep: Callable[[], None], task: asyncio.Task[bool]) -> None:
        if task.cancelled() or not task.result():
            keep()
        else:
            self._done(work)
        self._continue(work)

    def _done(self, work: W) -> None:
        """Mark a record as done, even if the worker has lost its partition or lock meanwhile."""
        if self._records.owns(work):
            self._records.done(work)
        else:
            self._records.done_late(work)

    def _write[T](
        self, writing: Coroutine[Any, Any, T], ended: Callable[[asyncio.Task[T]], None]
    ) -> None:
        task = asyncio.create_task(writing)
        self._writes.add(task)
        task.add_done_callback(self._writes.discard)
        task.add_done_callback(ended)

    def give_up(self, work: W, error: BaseException) -> None:
        """Make a record a dead letter, or stop the worker if it has no topic for them."""
        if self.letters is None:
            self._stop_at(work, error)
        elif self._keep is not None:
            try:
                forms = self.letters.forms_of(work, report_of(error))
            except Exception as letter_error:  # noqa: BLE001 - a deserializer may raise anything
                self._stop_at(work, letter_error)
                return
            self._keep(work, forms, True)
            self._records.done(work)
            self.count_dead_letter(work, error)
        else:
            _log_failure(work, error)
            self._records.leave_slot(work)
            waits = partial(self._set_aside, work), partial(self._records.take_up, work)
            writing = self.letters.send(work, report_of(error), *waits)
            self._write(writing, partial(self._dead_letter_sent, work))

    def _set_aside(self, work: W) -> None:
        """Continue with the other records while the dead letter of this one waits."""
        self._records.set_aside(work)
        self._continue(work)

    def _dead_letter_sent(self, work: W, task: asyncio.Task[None]) -> None:
        """Finish a record whose dead letter was written."""
        if not self._records.take_up(work):
            return  # It was handed back while its letter waited.
        if task.cancelled():
            self._records.put_back([work])
        elif (send_error := task.exception()) is not None:
            self._stop_at(work, send_error)
        else:
            self._done(work)
            self.statistics.failed += 1
            log.info("%s: sent to the dead-letter topic", work)
        self._continue(work)

    def count_dead_letter(self, work: W, error: BaseException) -> None:
        """Count and log a record whose dead letter is part of a transaction."""
        self.statistics.failed += 1
        _log_failure(work, error)

    def _stop_at(self, work: W, error: BaseException) -> None:
        """Stop the worker because this record has failed.

        The record stays unfinished, so the next run, or the next owner of its partition, handles it
        again.
        """
        self.statistics.failed += 1
        _log_failure(work, error)
        add_note(error, LoggedNote(f"the worker stopped at {work}, attempt {work.failures + 1}"))
        self._records.retry(work, self._backoff_now_s())
        self.stop_with(error)

    def stop_with(self, error: BaseException) -> None:
        """Make `run` raise this error; between two runs, log it."""
        if self.idle.is_set():
            log.warning("the worker failed after run() had ended: %s", describe(error))
            return
        if self._failure is None:
            self._failure = error
        self.stop()

    def _warn_about_overdue(self, now_s: float) -> None:
        """Log handlers that take too long, because they hold up their partitions."""
        for work in self._records.running:
            limit_s = work.timeout_s or self._settings.handler_timeout_s or OVERDUE_S
            if not work.is_overdue and work.running_s(now_s) > limit_s:
                work.is_overdue = True
                self.statistics.overdue += 1
                _log_overdue(work, limit_s)


def _log_overdue(work: Work, limit_s: float) -> None:
    place = None
    if stack := stack_in_thread(work.thread_id):  # The message itself must stay on one line.
        place = TimeoutError("the handler continues, because a thread cannot be stopped")
        place.add_note(stack)
    text = "%s: its handler has been running for more than %s s"
    log.warning(text, work, limit_s, exc_info=place)


def _log_failure(work: Work, error: BaseException) -> None:
    """Log a record that has failed for good, while its exception still has its frames."""
    text = "%s: failed for good in attempt %d: %s"
    log.error(text, str(work), work.failures + 1, describe(error), exc_info=error)


def _as_failure(cancelled: asyncio.CancelledError) -> HandlerCancelled:
    """Wrap a handler's CancelledError in an ordinary exception, for `run` to raise.

    A CancelledError would end the task of `run` silently.
    """
    error = HandlerCancelled("the handler was cancelled, or awaited something that was cancelled")
    error.__cause__ = cancelled
    return error


def add_note(error: BaseException, note: str) -> None:
    """Add a note to an exception; log it if the exception refuses, as a frozen dataclass does."""
    try:
        error.add_note(note)
    except AttributeError, TypeError:
        log.warning("%s", note)

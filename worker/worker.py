"""The worker calls a handler for each record, many at once, and stores which records are done.

    consumer <──> feed <──> source <──> dispatcher ──> runner ──> handler

    feed         what only a worker needs of its consumer (client/feed)
    source       takes records, and commits (worker/partitions) or accepts (worker/shares) them
    dispatcher   starts handlers; retries, pauses and dead letters (worker/dispatcher)
    runner       calls the handler in tasks, threads or processes (worker/runners)

Each record is handled at least once: it may be handled again after a crash, a timeout or a
rebalance. This module starts, runs and stops the parts. When the worker stops, each wait has a time
limit (worker/waits), because the cluster may be down.
"""

import asyncio
import contextlib
import inspect
import logging
import os
import signal
from collections.abc import Iterator, Sequence
from datetime import timedelta
from functools import partial
from itertools import count
from random import Random
from types import TracebackType
from typing import Any, Final, Self, get_args

from ..client.administration.remedy import Remedy, add_remedy, naming
from ..client.consume.arguments import IsolationLevel
from ..client.consumer import Consumer
from ..client.errors import ClientNotRunning
from ..client.lifecycle.process_end import sigterm
from ..client.lifecycle.shared_start import SharedStart
from ..client.lifecycle.signals import ending_action, handling_stop_signals
from ..client.lifecycle.threads import GreenLoop
from ..client.network.retry_log import is_cluster_lost
from ..client.options.config import suggest_keywords
from ..client.options.durations import in_ms, in_seconds
from ..client.producer import Producer
from ..client.public_path import repr_in
from ..client.share_consumer import ShareConsumer
from ..hosting.clock import REAL_CLOCK, Clock
from ..hosting.real_time import monotonic_s
from ..hosting.system.signals import STOP_SIGNALS, wake_for_signals
from ..hosting.system.threads import has_gevent_threads
from ..protocol.acl_command import grant
from .dispatcher import TURN_MS, Source, Until, WorkSettings
from .exit_limit import limit_exit
from .forwarder import Forwarders
from .handler import Handler
from .partitions.source import PartitionSource
from .pauses import Backoff
from .retries import RetriesInMemory
from .runners import Concurrency, Inline, require_fitting, require_runnable, slots_of
from .shares.source import ShareSource
from .statistics import WorkStatistics
from .supervisor import Supervisor

log = logging.getLogger("minikafka.client.worker")

INLINE: Final = Inline()


class Worker[Key = Any, Value = Any]:
    """Calls `handler` for every record of `consumer`, which the worker starts, commits and closes.

    Pass a consumer that has not been started. The worker uses the consumer's options for TLS and
    SASL for all its connections. Call `run_forever`, or call `run` inside `async with Worker(...)`.

    Decode records in the handler, so that invalid ones become dead letters. An exception in the
    deserializer of a Consumer would end `run` instead.
    """

    __repr__ = repr_in("minikafka")

    @suggest_keywords
    def __init__(
        self,
        consumer: Consumer[Key, Value] | ShareConsumer[Key, Value],
        handler: Handler[Key, Value],
        *,
        concurrency: Concurrency = INLINE,
        max_in_flight: int = 1000,
        max_attempts: int = 3,
        retry_backoff_ms: int | timedelta = 100,
        retry_backoff_max_ms: int | timedelta = 10_000,
        dead_letter_topic: str | None = None,
        producer: Producer | None = None,
        exactly_once: bool = False,
        handler_timeout_s: float | timedelta | None = None,
        stop_timeout_s: float | timedelta = 10.0,
        commit_interval_ms: int | timedelta = 1000,
        random: Random | None = None,
        clock: Clock = REAL_CLOCK,
        order_by_key: bool | None = None,
        isolation_level: IsolationLevel | None = None,
    ) -> None:
        """Check the options; raises ValueError or TypeError. `start` opens the connections.

        Each duration may also be a timedelta.

        Args:
            concurrency: How handlers run, such as `Threads(20)` for 20 at once in threads; see
                docs/worker-reference.md#concurrency.
            max_in_flight: How many unfinished records the worker may hold, divided among its
                partitions. Allow at least three for each concurrent handler, so that one slow key
                does not block other partitions.
            max_attempts: How often a failing record is tried, including the first time.
            retry_backoff_ms: The wait before the first retry. It doubles with each failure, and is
                shortened at random by up to half.
            retry_backoff_max_ms: The longest wait before a retry.
            dead_letter_topic: The topic for records that fail for good. Without it, such a record
                stops the worker. For a ShareConsumer, the default is "dlq.GROUP".
            producer: A producer for dead letters and results, which you start and close yourself.
                Its serializers, if any, have to match the consumer's deserializers. By default, the
                worker creates its own, and a dead letter has the record's original bytes.
            exactly_once: If True, the handler returns None, a ProducerRecord or a list of them. The
                worker writes these results and commits the offset in one transaction.
            handler_timeout_s: The time limit of a call; see
                docs/worker-reference.md#timeouts-and-crashes.
            stop_timeout_s: How long the worker waits for running handlers at a stop or a rebalance.
                Set it above the duration of your longest call, and below the consumer's
                `max_poll_interval_ms`.
            commit_interval_ms: The time between two commits.
            random: A `random.Random`. Seed it in a test to repeat the waits before retries.
            clock: The clock for delayed jobs and backoff, which a test can replace; see
                docs/testing-with-minikafka.md#delayed-jobs-and-retries-of-a-worker.
            order_by_key: Records with the same key run in order, unless this is False or the
                consumer is a ShareConsumer.
            isolation_level: With "read_committed", the worker skips the records of aborted
                transactions. By default, it uses the level of its consumer or share group.
        """
        if not inspect.iscoroutinefunction(consumer.start):
            raise TypeError("a Worker needs a consumer from minikafka, not from minikafka.sync")
        if max_in_flight < slots_of(concurrency):
            raise ValueError(f"max_in_flight={max_in_flight} is too low for {concurrency}")
        if isolation_level not in (None, *get_args(IsolationLevel)):
            choices = " or ".join(get_args(IsolationLevel))
            raise ValueError(f"isolation_level must be {choices}, not {isolation_level!r}")
        if max_attempts < 1:
            raise ValueError("max_attempts must be 1 or more: it includes the first attempt")
        require_fitting(concurrency, handler)
        random = random or Random()
        stop_timeout_s = in_seconds(stop_timeout_s)
        backoff = Backoff(
            in_ms(retry_backoff_ms) / 1000, in_ms(retry_backoff_max_ms) / 1000, random.random
        )
        self.statistics = WorkStatistics()
        settings = WorkSettings(
            handler=handler,
            concurrency=concurrency,
            max_in_flight=max_in_flight,
            max_attempts=max_attempts,
            backoff=backoff,
            dead_letter_topic=dead_letter_topic,
            producer=producer,
            exactly_once=exactly_once,
            handler_timeout_s=in_seconds(handler_timeout_s),
            stop_timeout_s=stop_timeout_s,
            commit_interval_s=in_ms(commit_interval_ms) / 1000,
            random=random,
            clock=clock,
            order_by_key=order_by_key,
            isolation_level=isolation_level,
            statistics=self.statistics,
            supervisor=Supervisor(
                self._count_side_failure,
                self._remedy,
                lambda: is_cluster_lost(consumer.bootstrap_servers),
            ),
        )
        self._work_settings = settings
        self._source = self._new_source(consumer, settings)
        self._dispatcher = self._source.dispatcher
        self._stop_timeout_s = stop_timeout_s
        self._stopped_s = 0.0
        """When the last run began to stop."""
        self._forwarders = self._new_forwarders(clock)
        self._starting = SharedStart(self._start)
        self._start_task: asyncio.Task[object] | None = None
        self._closing: asyncio.Task[None] | None = None

    def _new_source(self, consumer: Consumer | ShareConsumer, settings: WorkSettings) -> Source:
        retries = RetriesInMemory(settings.max_attempts, settings.backoff)
        if isinstance(consumer, ShareConsumer):
            return ShareSource(consumer, settings, retries)
        return PartitionSource(consumer, settings, retries)

    def _new_forwarders(self, clock: Clock) -> Forwarders:
        return Forwarders(self._source.feed, clock, self._dispatcher)

    def _needs_ready_runner(self) -> bool:
        """In a share group, each fetch costs its records a delivery."""
        return isinstance(self._source, ShareSource)

    def _remedy(self) -> Remedy:
        """Return the roles that this worker needs, for the error of a missing permission."""
        feed, settings = self._source.feed, self._work_settings
        topics, group = sorted(feed.topics()), feed.consumer.group_id
        if not topics or group is None:  # The role needs both.
            return Remedy(feed.consumer.connector)
        flags = ["worker", "share"] if isinstance(self._source, ShareSource) else ["worker"]
        letters = settings.dead_letter_topic
        grants = [grant(*flags, topic=topics, group=group, dead_letter_topic=letters)]
        if settings.exactly_once and settings.producer is None:
            grants.append(grant("prefix", operation="write", transactional_id=f"{group}-"))
        return Remedy(feed.consumer.connector, *grants)

    def _count_side_failure(self) -> None:
        self.statistics.side_failures += 1

    async def start(self) -> Self:
        """Start the consumer, and the tasks, threads or processes."""
        if self._closing is not None and not self._closing.done():
            await asyncio.wait([self._closing])
        require_runnable()
        with naming(self._remedy()):
            await self._starting()
        return self

    async def _start(self) -> None:
        if self._dispatcher.runner is not None:
            return
        self._start_task = asyncio.current_task()
        try:
            await self._dispatcher.start()
            await self._source.start()
            runner = self._dispatcher.start_runner()
            if self._needs_ready_runner():
                await runner.wait_until_ready()
        except BaseException:
            await self._close_parts()
            raise

    async def close(self) -> None:
        """Wait for `run` to end, then close everything; see docs/worker-reference.md#stopping.

        Async handlers that still run are cancelled, and child processes are killed. A handler in a
        thread continues, but its result is ignored.
        """
        if self._closing is None or self._closing.done():
            self.stop()
            self._closing = asyncio.create_task(self._close())
        try:
            await asyncio.shield(self._closing)
        except asyncio.CancelledError:
            self._dispatcher.waits.cut_short()
            raise

    async def _close(self) -> None:
        if self._start_task is not None and not self._start_task.done():
            await asyncio.wait([self._start_task])
        await self._dispatcher.idle.wait()
        await self._close_parts()

    async def _close_parts(self) -> None:
        """Close each part, even if closing another one fails."""
        async with contextlib.AsyncExitStack() as steps:  # They run from the last to the first.
            steps.push_async_callback(self._close_forwarders)
            steps.push_async_callback(self._source.close)
            await self._dispatcher.close()

    async def _close_forwarders(self) -> None:
        async with self._dispatcher.waits.until():
            await self._forwarders.close()

    async def __aenter__(self) -> Self:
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
        """Work until `stop` is called, or until `until(statistics)` returns True after a record.

        Then wait for running handlers and commit the finished records. Cancelling this call has the
        same effect as `stop`, and cancelling it a second time ends the wait. You can call `run`
        again afterwards.

        Raises the error of a handler that stopped the worker, and errors of the consumer.
        """
        if self._dispatcher.runner is None:
            raise ClientNotRunning("this worker is not started: use `async with` or start()")
        if not self._dispatcher.idle.is_set():
            raise RuntimeError("this worker is running already: wait until run() has returned")
        self._dispatcher.begin_run(until)
        try:
            with naming(self._remedy()):
                await self._take_turns()
        finally:
            self._dispatcher.is_stopping = True
            self._stopped_s = monotonic_s()
            try:
                await self._source.end_run()
            finally:
                failure = self._dispatcher.end_run()
        if failure is not None:
            if not hasattr(failure, "__notes__"):  # A handler's error has a note with its record.
                add_remedy(failure, self._remedy())
            raise failure

    async def _take_turns(self) -> None:
        check_at_s = 0.0
        while not self._dispatcher.is_stopping:
            if (now_s := monotonic_s()) >= check_at_s:
                self._forwarders.poll()
                self._dispatcher.check(now_s)
                check_at_s = now_s + TURN_MS / 1000
            await self._source.turn()

    def stop(self) -> None:
        """Make `run` end. If `run` is not running, its next call ends at once.

        From another thread, use `loop.call_soon_threadsafe`.
        """
        self._dispatcher.stop()

    def pause(self) -> None:
        """Start no more handlers until `resume` is called. Running handlers continue.

        The worker stays in its group, and keeps its partitions or locks. From another thread, use
        `loop.call_soon_threadsafe`.
        """
        self._dispatcher.pauses.pause()
        self._dispatcher.empty_runner()

    def resume(self) -> None:
        """Start handlers again, after `pause` or after a handler has raised `Pause`."""
        self._dispatcher.pauses.resume()
        self._dispatcher.dispatch()

    @property
    def is_paused(self) -> bool:
        """Whether the worker is paused, for any of the reasons in `pause_causes`."""
        return self._dispatcher.pauses.is_paused

    @property
    def pause_causes(self) -> dict[str, str]:
        """Why the worker is paused, with one key for each reason.

        "program" means that `pause` was called. "task" means that a handler raised `Pause`, and its
        value is the error. For a queue, "operator" means that the queue was paused, "cluster" that
        the worker cannot check whether it was, and "lifespan" that the lifespan has failed.
        """
        return self._dispatcher.pauses.causes

    def run_forever(self) -> None:
        """Start, work until SIGINT or SIGTERM, and close; see docs/worker-reference.md#stopping."""
        with asyncio.Runner(loop_factory=GreenLoop if has_gevent_threads() else None) as runner:
            runner.run(self.run_until_signal())

    async def run_until_signal(self, *others: Worker) -> None:
        """Do the same as `run_forever`, in the running event loop of the main thread.

        The workers in `others` run beside this one. When any of them ends, all stop.
        """
        workers = (self, *others)
        wake_for_signals(asyncio.get_running_loop())
        with contextlib.ExitStack() as steps:
            if os.getpid() == 1:  # It would miss a SIGTERM while the worker starts.
                sigterm.add(self, lambda _: True)
                steps.callback(sigterm.discard, self)
            async with contextlib.AsyncExitStack() as started:
                for worker in workers:
                    await started.enter_async_context(worker)
                on_signal = partial(self._on_signal, workers, asyncio.get_running_loop(), count(1))
                steps.enter_context(handling_stop_signals(on_signal))
                steps.callback(self._limit_exit)
                await (_run_together(workers) if others else self.run())

    def _limit_exit(self) -> None:
        rest_s = self._stopped_s + self._stop_timeout_s - monotonic_s()
        limit_exit(self._dispatcher.waits.shortened(rest_s))

    def _on_signal(
        self,
        workers: Sequence[Worker],
        loop: asyncio.AbstractEventLoop,
        counter: Iterator[int],
        _: int,
    ) -> None:
        """Stop the workers at the first signal, and shorten their waits at the next.

        A signal handler of the event loop would have to wait for a handler that blocks.
        """
        is_first = next(counter) == 1
        for worker in workers:
            worker._dispatcher.is_stopping = True
            step = worker._source.feed.interrupt if is_first else worker._dispatcher.waits.cut_short
            loop.call_soon_threadsafe(step)
        if is_first:
            text = "stopping: running handlers have %g s to finish; a second signal ends the wait"
            loop.call_soon_threadsafe(log.info, text, self._stop_timeout_s)
            return
        for each in STOP_SIGNALS:
            signal.signal(each, ending_action())
        for worker in workers:
            if worker._dispatcher.runner is not None:
                worker._dispatcher.runner.interrupt()


async def _run_together(workers: Sequence[Worker]) -> None:
    """Run workers until one ends; raises its error when all have stopped."""

    async def run(worker: Worker) -> BaseException | None:
        try:
            return await worker.run()
        except BaseException as error:  # noqa: BLE001 - in a task, SystemExit would end the loop
            return error
        finally:
            for each in workers:
                each.stop()

    for error in await asyncio.gather(*map(run, workers)):
        if error is not None:
            raise error

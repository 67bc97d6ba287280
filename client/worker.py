"""The worker calls a handler for each record, many at once, and stores which records are done.

    consumer <──> feed <──> source <──> dispatcher ──> runner ──> handler

    feed         what only a worker needs of its consumer (client/feed)
    source       takes records, and commits (work/partitions) or accepts (work/shares) them
    dispatcher   starts handlers; retries, pauses and dead letters (work/dispatcher)
    runner       calls the handler in tasks, threads or processes (work/runners)

Each record is handled at least once: it may be handled again after a crash, a timeout or a
rebalance. This module starts, runs and stops the parts. When the worker stops, each wait has a time
limit (work/waits), because the cluster may be down.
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
from typing import Final, Generic, Self, get_args

from ..hosting.system.signals import STOP_SIGNALS, wake_for_signals
from ..hosting.system.threads import has_gevent_threads
from ..protocol.acl_command import grant
from .administration.remedy import Remedy, add_remedy, naming
from .consumer import Consumer, IsolationLevel
from .errors import ClientNotRunning
from .lifecycle.exit_limit import limit_exit
from .lifecycle.process_end import sigterm
from .lifecycle.shared_start import SharedStart
from .lifecycle.signals import ending_action, handling_stop_signals
from .lifecycle.threads import GreenLoop
from .network.retry_log import is_cluster_lost
from .options.config import suggest_keywords
from .options.durations import in_ms, in_seconds
from .producer import Producer
from .public_path import repr_in
from .record import Key, Value
from .share_consumer import ShareConsumer
from .work.clock import REAL_CLOCK, Clock
from .work.dispatcher import TURN_MS, Source, Until, WorkSettings
from .work.forwarder import Forwarders
from .work.handler import Handler
from .work.partitions.source import PartitionSource
from .work.pauses import Backoff
from .work.real_time import monotonic_s
from .work.retries import RetriesInMemory
from .work.runners import Concurrency, Inline, require_fitting, require_runnable, slots_of
from .work.shares.source import ShareSource
from .work.statistics import WorkStatistics
from .work.supervisor import Supervisor

log = logging.getLogger(__name__)

INLINE: Final = Inline()


class Worker(Generic[Key, Value]):
    """Calls `handler` for every record of `consumer`, which the worker starts, commits and closes.

    Pass a consumer that has not been started. The worker uses its options for TLS and SASL for all
    connections. Call `run_forever`, or `run` inside `async with Worker(...) as worker`.

    Decode records in the handler, so that invalid ones become dead letters: an exception in a
    deserializer of a Consumer ends `run`.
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
            concurrency: Where handlers run, and how many at once.
            max_in_flight: The unfinished records in memory; each partition gets only its share.
                With at least three for each handler, a slow key does not block other partitions. If
                retries stall a partition, the worker logs a warning.
            max_attempts: The calls for a record, including the first.
            retry_backoff_ms: The wait before the first retry or probe. It doubles each time, and is
                shortened by a random part, so that records that failed together are not retried
                together.
            retry_backoff_max_ms: The longest wait before a retry or probe.
            dead_letter_topic: The topic for records that fail for good. Without it, such a record
                stops the worker. For a ShareConsumer, the default is "dlq.GROUP".
            producer: Writes dead letters and results; start and close it yourself. By default the
                worker has its own, with gzip. Without matching serializers, the letter of a
                deserialized record only points to it. A ShareConsumer refuses this option, because
                its letters have the original bytes.
            exactly_once: The handler returns None, a ProducerRecord or a list of them, which are
                written in a transaction with the offset. The Consumer needs a `group_id` and
                "read_committed", and a `producer` needs a transactional id.
            handler_timeout_s: The time limit of a call; see
                docs/worker-reference.md#timeouts-and-crashes.
            stop_timeout_s: The wait for running handlers at a stop or a rebalance. Set it above the
                longest job, and below the consumer's `max_poll_interval_ms`, for which the group
                waits.
            commit_interval_ms: The time between two commits.
            random: The source of random numbers, for tests.
            clock: Delayed jobs and backoff follow it. A test can take it from its broker and
                advance it; see docs/testing-with-minikafka.md#delayed-jobs-and-retries-of-a-worker.
            order_by_key: Records with the same key run in order, unless this is False. A
                ShareConsumer has no order, so it refuses True.
            isolation_level: By default that of the consumer or share group. With "read_committed",
                a share group skips aborted records.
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
        """Wait for `run` to end, then close everything.

        Handlers that still run are cancelled, killed with their process, or ignored in a thread.
        Each step has a time limit; see docs/worker-reference.md#stopping.
        If this call is cancelled, the worker finishes closing in the background, in a few seconds.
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

        Then wait for running handlers and commit the finished records. Raises the error of a
        handler that stopped the worker, and errors of the consumer. Can be called again, also after
        it was cancelled; a cancellation ends it like `stop`, and another one ends the waiting.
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
        """Make `run` end. If it is not running, its next call ends at once.

        From another thread, use `loop.call_soon_threadsafe`.
        """
        self._dispatcher.stop()

    def pause(self) -> None:
        """Start no more handlers until `resume`, not even probes; running ones continue.

        The worker stays in its group, keeps its partitions or locks, and commits. From another
        thread, use `loop.call_soon_threadsafe`.
        """
        self._dispatcher.pauses.pause()
        self._dispatcher.empty_runner()

    def resume(self) -> None:
        """Start handlers again, after `pause` or after a handler has raised `Pause`."""
        self._dispatcher.pauses.resume()
        self._dispatcher.dispatch()

    @property
    def is_paused(self) -> bool:
        """Whether the worker is paused: by `pause`, by a handler's `Pause`, or with its queue."""
        return self._dispatcher.pauses.is_paused

    @property
    def pause_causes(self) -> dict[str, str]:
        """What pauses it: "program", "operator", "cluster", "lifespan", or "task" with an error."""
        return self._dispatcher.pauses.causes

    def run_forever(self) -> None:
        """Start, work until SIGINT or SIGTERM, and close: a whole program in one call.

        Stopping has time limits, which further signals shorten; they also cover the exit of the
        program. See docs/worker-reference.md#stopping.
        """
        with asyncio.Runner(loop_factory=GreenLoop if has_gevent_threads() else None) as runner:
            runner.run(self.run_until_signal())

    async def run_until_signal(self, *others: Worker) -> None:
        """Do the same as `run_forever`, in the running event loop of the main thread.

        `others` run beside this worker. When one of them ends, all stop.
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

"""The blocking clients: the same clients for scripts, notebooks and threads, without asyncio.

    from minikafka.sync import AdminClient, Cluster, Consumer, Producer

    any thread ──coroutine──> background loop ──result or exception──> the thread that waits

Each class has the methods and parameters of the asyncio class with the same name, and runs that
class in a background loop. Use `with` and `for` instead of `async with` and `async for`, and no
`await`. There are some differences:

- `Producer.send` returns a concurrent.futures.Future, which cannot be cancelled. Errors of records
  are also logged, since a script may never check its futures. After a timeout of `result`, the
  record may still be written. `ShareConsumer.acknowledge` returns nothing: call `commit`.
- Each call passes through another thread, which takes a tenth of a millisecond or more. `send_many`
  and `getmany` do this once for many records. `Producer.send` does not wait for that thread if the
  record consists of `bytes`, has less than 16 KiB, and finds room in the buffer. It does wait if
  the producer has a serializer, a partitioner function or a `transactional_id`, and with gevent.
- All classes are thread-safe. A consumer hands each record to one thread only. If several threads
  read from it, auto-commit also covers records that some of them are still processing. To lose
  none after a crash, use a consumer for each thread.
- Rebalance listeners and callbacks of futures run in threads of their own, and may call clients.
  So may a logging handler, also for the client's own warnings. `flush` and `close` wait for the
  callbacks; `result` does not. A callback that is added to a finished future runs at once, perhaps
  before those of earlier records.
- Serializers, deserializers and partitioners run in the thread of the background loop. A blocking
  call from there would wait for itself, so it raises RuntimeError. If they block the thread for 30
  seconds, all calls that wait for it raise KafkaTimeout.
- Ctrl-C interrupts a call, and the client remains usable. An interrupted read skips no record. If
  threads share the consumer, they may get some records twice.

All clients of a process share one background loop (`client/blocking/background_loop.py`).
"""

import asyncio
import contextlib
import functools
import inspect
import logging
import sys
import threading
import weakref
from collections.abc import (
    AsyncGenerator,
    Awaitable,
    Callable,
    Coroutine,
    Generator,
    Iterable,
    Iterator,
    Mapping,
)
from concurrent.futures import Future
from datetime import datetime
from itertools import chain
from typing import Any, Concatenate, Final, ParamSpec, Protocol, Self, TypeVar

from ...protocol.topic_partition import TopicPartition
from .. import admin, cluster, consumer, producer, share_consumer
from ..cluster import Broker, Topics
from ..consume.session import RebalanceListener, threaded_change
from ..errors import ClientNotRunning, KafkaError
from ..lifecycle.process_end import MainProgram, sigterm
from ..lifecycle.threads import in_thread
from ..options.config import options_of
from ..produce.delivery import Delivery
from ..record import ConsumerRecord, RecordMetadata, ShareRecord
from ..work.dead_letters import topic as dead_letters
from .background_loop import BackgroundLoop, background_loop, end_process, log_outside_loop
from .posting import PostingProducer

__all__ = ["AdminClient", "Cluster", "Consumer", "DeadLetterTopic", "Producer", "ShareConsumer"]
log = logging.getLogger(__name__)

# All modules that log in the background loop are imported by now.
for name in list(logging.root.manager.loggerDict):
    if name == "asyncio" or name.startswith("minikafka.client."):
        log_outside_loop(logging.getLogger(name))

FOR_EVER_MS: Final = 10**12
FUTURE_WAIT_S: Final = 1.0
"""How long the background loop waits for the lock of a future."""
FUTURE_RETRY_S: Final = 0.05

P = ParamSpec("P")
Result = TypeVar("Result")
Wrapped = TypeVar("Wrapped", covariant=True)


class BlockingClient(Protocol[Wrapped]):
    """A class of this module: it wraps an object that runs in the background loop."""

    background: BackgroundLoop
    """The background loop of the wrapped object."""

    @property
    def asyncio_client(self) -> Wrapped:
        """The wrapped object; only the thread of the background loop uses it."""
        ...


Starting = TypeVar("Starting", bound=BlockingClient[Any])


def blocking(
    method: Callable[Concatenate[Wrapped, P], Coroutine[Any, Any, Result]],
) -> Callable[Concatenate[BlockingClient[Wrapped], P], Result]:
    """Convert an async method to one that blocks until the result is there."""

    @functools.wraps(method)
    def run(client: BlockingClient[Wrapped], *args: P.args, **kwargs: P.kwargs) -> Result:
        return client.background.run(method(client.asyncio_client, *args, **kwargs))

    return run


def in_loop(
    method: Callable[Concatenate[Wrapped, P], Result],
) -> Callable[Concatenate[BlockingClient[Wrapped], P], Result]:
    """Convert a method that is not async to one that runs in the thread of the background loop."""

    async def call(client: Wrapped, *args: P.args, **kwargs: P.kwargs) -> Result:
        return method(client, *args, **kwargs)

    return functools.wraps(method)(blocking(call))


def iterating(
    method: Callable[Concatenate[Wrapped, P], AsyncGenerator[Result]],
) -> Callable[Concatenate[BlockingClient[Wrapped], P], Iterator[Result]]:
    """Convert an async generator to one that blocks; the loop closes it if the caller drops it."""

    @functools.wraps(method)
    def run(client: BlockingClient[Wrapped], *args: P.args, **kwargs: P.kwargs) -> Iterator[Result]:
        values = method(client.asyncio_client, *args, **kwargs)

        async def take() -> Result | None:
            return await anext(values, None)

        while (value := client.background.run(take())) is not None:
            yield value

    return run


def starting(
    method: Callable[[Any], Coroutine[Any, Any, object]],
) -> Callable[[Starting], Starting]:
    """Convert an async method that starts a client; it may have been created before a fork."""

    @functools.wraps(method)
    def start(client: Starting) -> Starting:
        background = background_loop()
        background.run(method(client.asyncio_client))
        client.background = background
        if isinstance(client, Producer):
            sigterm.add(client, end_process)
        return client

    return start


def delivering(
    method: Callable[Concatenate[Wrapped, P], Coroutine[Any, Any, None]],
) -> Callable[Concatenate[BlockingClient[Wrapped], P], None]:
    """Convert an async method that completes futures, and wait for their callbacks too."""
    call = blocking(method)

    @functools.wraps(method)
    def run(client: BlockingClient[Wrapped], *args: P.args, **kwargs: P.kwargs) -> None:
        try:
            call(client, *args, **kwargs)
        except KafkaError:
            client.background.wait_for_callbacks()
            raise
        client.background.wait_for_callbacks()

    return run


def finishing(
    method: Callable[Concatenate[Wrapped, P], Coroutine[Any, Any, None]],
) -> Callable[Concatenate[BlockingClient[Wrapped], P], None]:
    """Convert `flush` or `close`, which clean-up code also calls at exit and in forked children."""
    call = delivering(method)

    @functools.wraps(method)
    def run(client: BlockingClient[Wrapped], *args: P.args, **kwargs: P.kwargs) -> None:
        try:
            call(client, *args, **kwargs)
        except ClientNotRunning:
            if not client.background.is_over:
                raise

    return run


def closing(
    method: Callable[Concatenate[Wrapped, P], Coroutine[Any, Any, None]],
) -> Callable[Concatenate[BlockingClient[Wrapped], P], None]:
    """Convert a method that closes a producer, after which SIGTERM need not wait for it."""
    call = finishing(method)

    @functools.wraps(method)
    def run(client: BlockingClient[Wrapped], *args: P.args, **kwargs: P.kwargs) -> None:
        try:
            call(client, *args, **kwargs)
        finally:
            sigterm.discard(client)

    return run


def same_options(
    client_class: Callable[P, Any],
) -> Callable[[Callable[..., None]], Callable[Concatenate[Any, P], None]]:
    """Give a constructor the parameters of the asyncio class."""

    def decorate(init: Callable[..., None]) -> Callable[Concatenate[Any, P], None]:
        return functools.wraps(client_class.__init__)(init)

    return decorate


class Producer:
    """Writes records; one per program is enough, since all threads can share it."""

    @same_options(producer.Producer)
    def __init__(self, *args: Any, **kwargs: Any) -> None:
        self.asyncio_client = PostingProducer(*args, **kwargs)
        self.background = background_loop()
        self._logged: BaseException | None = None

    @classmethod
    def from_config(cls, config: Mapping[str, object]) -> Self:
        """Create a producer from options with Java names, as strings or typed (see config).

        Raises ValueError for an option that is unknown or not supported.
        """
        return cls(**options_of(cls, config))

    start = starting(producer.Producer.start)
    __enter__ = starting(producer.Producer.__aenter__)
    close = closing(producer.Producer.close)
    __exit__ = closing(producer.Producer.__aexit__)

    def send(
        self,
        topic: str,
        value: Any = None,
        key: Any = None,
        headers: producer.Headers | None = None,
        partition: int | None = None,
        timestamp_ms: int | None = None,
    ) -> Future[RecordMetadata]:
        """Add a record to the buffer, and return a future of its position.

        Waits up to `max_block_ms` for free buffer memory and for the metadata of a new topic, then
        raises KafkaTimeout. Raises MessageTooLarge, and ValueError for an unknown partition.
        """

        async def send() -> None:
            future.follow(await self.asyncio_client.send(*record))

        record = (topic, value, key, headers, partition, timestamp_ms)
        future = _RecordFuture(self.background, self._prepare_send())
        self.background.check_caller()
        if self.background.is_green or not self.asyncio_client.post(*record, future.follow):
            self.background.run(send())
        return future

    def send_many(
        self, topic: str, values: Iterable[Any], key: Any = None, partition: int | None = None
    ) -> list[Future[RecordMetadata]]:
        """Send values in order and return their futures; much faster than single sends."""

        async def send() -> list[Future[RecordMetadata]]:
            deliveries = await self.asyncio_client.send_many(topic, listed, key, partition)
            return [_RecordFuture(self.background, log_error).follow(each) for each in deliveries]

        listed = list(values)  # in this thread, because an iterator may block, or call a client
        log_error = self._prepare_send()
        return self.background.run(send())

    def send_later(
        self,
        topic: str,
        value: Any = None,
        key: Any = None,
        headers: producer.Headers | None = None,
        partition: int | None = None,
        *,
        delay_s: float | None = None,
        at: datetime | None = None,
    ) -> Future[RecordMetadata]:
        """Send a record that reaches its topic after `delay_s` seconds, or at the time `at`.

        The future gives its position in the delay topic. See `minikafka.Producer.send_later`.
        """

        async def send() -> Future[RecordMetadata]:
            delivery = await self.asyncio_client.send_later(
                topic, value, key, headers, partition, delay_s=delay_s, at=at
            )
            return _RecordFuture(self.background, log_error).follow(delivery)

        log_error = self._prepare_send()
        return self.background.run(send())

    send_and_wait = blocking(producer.Producer.send_and_wait)
    flush = finishing(producer.Producer.flush)
    partitions_for = blocking(producer.Producer.partitions_for)

    begin_transaction = blocking(producer.Producer.begin_transaction)
    commit_transaction = delivering(producer.Producer.commit_transaction)
    abort_transaction = delivering(producer.Producer.abort_transaction)
    send_offsets_to_transaction = blocking(producer.Producer.send_offsets_to_transaction)

    @contextlib.contextmanager
    def transaction(self) -> Generator[None]:
        """Begin a transaction for a `with` block: commit it at the end.

        An exception in the block aborts the transaction. So does a record that was not delivered;
        its error is raised at the end of the block. After a ProducerFenced that is not `retriable`,
        this producer cannot continue. After most other errors, another transaction can begin.
        """
        # The stack knows whether the block is open, even if Ctrl-C has interrupted a call.
        block = contextlib.AsyncExitStack()
        try:
            self.background.run(block.enter_async_context(self.asyncio_client.transaction()))
            yield
            self.background.run(block.aclose())
        except BaseException as error:
            self.background.run(block.__aexit__(type(error), error, error.__traceback__))
            raise
        self.background.wait_for_callbacks()

    def _prepare_send(self) -> Callable[[BaseException], None] | None:
        """Wait for callbacks that have fallen behind; return the function to log an error with.

        A logging handler may send our own warnings. Logging their failure would never end.
        """
        if self.background.callbacks.is_full:
            self.background.wait_for_callbacks()
        return None if self.background.logs.is_current_thread else self._log_error

    def _log_error(self, error: BaseException) -> None:
        """Log the error of a record, but only once for all records of a batch."""
        if error is not self._logged:
            self._logged = error
            log.warning("records were not delivered: %s", error)


class _RecordFuture(Future[RecordMetadata]):
    """The result of a delivery, for which any thread can wait."""

    def __init__(
        self, background: BackgroundLoop, log_error: Callable[[BaseException], None] | None
    ) -> None:
        super().__init__()
        self._background = background
        self._log_error = log_error
        self.set_running_or_notify_cancel()

    def follow(self, delivery: Delivery) -> Self:
        """In the loop: arrange to get the result of this delivery."""
        delivery.add_done_callback(self._copy_result)
        return self

    def add_done_callback(self, fn: Callable[[Future[RecordMetadata]], object]) -> None:
        """Call `fn` in the thread for callbacks, or at once if the record has its result."""

        def call(_: object) -> None:
            if self._background.is_current_thread:
                self._background.callbacks.add(functools.partial(fn, self))
            else:
                fn(self)

        super().add_done_callback(call)

    def result(self, timeout: float | None = None) -> RecordMetadata:
        """Wait for the record's position; raises its error."""
        if not self.done():
            self._background.check_caller()
        return super().result(timeout)

    def exception(self, timeout: float | None = None) -> BaseException | None:
        """Wait for the record's error, or None."""
        if not self.done():
            self._background.check_caller()
        return super().exception(timeout)

    def _copy_result(self, delivery: Delivery) -> None:
        """Complete the future, or try again later if the program keeps a lock that this needs.

        A signal handler can run while a lock is held, and after Ctrl-C it may stay held. The loop
        must still deliver the other records. It waits only for the first of such locks, because
        `futures.wait` takes those of all its futures.
        """
        locked = self._background.locked_futures
        if not self._lock(0 if locked else FUTURE_WAIT_S):
            locked.add(self)
            self._background.loop.call_later(FUTURE_RETRY_S, self._copy_result, delivery)
            return
        try:
            locked.discard(self)
            self._complete(delivery)
        finally:
            self._condition.release()

    def _lock(self, timeout_s: float) -> bool:
        """Take the future's lock, unless it or the event of a `futures.wait` stays locked."""
        if not self._condition.acquire(timeout=timeout_s):
            return False
        for waiter in self._waiters:
            condition: threading.Condition = vars(waiter.event)["_cond"]
            if not condition.acquire(timeout=timeout_s):
                self._condition.release()
                return False
            condition.release()
        return True

    def _complete(self, delivery: Delivery) -> None:
        error = delivery.exception()
        if error is None:
            self.set_result(delivery.result())
            return
        if self._log_error is not None:
            self._log_error(error)
        self.set_exception(error)


class _ThreadedListener(RebalanceListener):
    """Calls a rebalance listener in another thread, so that the listener can call the consumer."""

    def __init__(self, listener: RebalanceListener) -> None:
        self._listener = listener

    async def on_partitions_revoked(self, revoked: set[TopicPartition]) -> None:
        await self._call(self._listener.on_partitions_revoked, revoked)

    async def on_partitions_assigned(self, assigned: set[TopicPartition]) -> None:
        await self._call(self._listener.on_partitions_assigned, assigned)

    async def on_partitions_lost(self, lost: set[TopicPartition]) -> None:
        await self._call(self._listener.on_partitions_lost, lost)

    async def _call(
        self,
        method: Callable[[set[TopicPartition]], Awaitable[None] | None],
        partitions: set[TopicPartition],
    ) -> None:
        threaded_change.set(asyncio.current_task())
        result = await in_thread(functools.partial(method, partitions))
        if inspect.isawaitable(result):
            await result


class _AsyncioConsumer(consumer.Consumer):
    """The consumer behind a blocking one."""

    program: MainProgram

    def put_back_one(self, record: ConsumerRecord) -> None:
        """Undo `getone`."""
        self._put_back([record])

    def put_back_many(self, batches: dict[TopicPartition, list[ConsumerRecord]]) -> None:
        """Undo `getmany`."""
        self._put_back(records[0] for records in batches.values())

    async def close_after(self, error: BaseException | None) -> None:
        """Close; `error` is the exception that the calling thread handles."""
        await self._close(error)

    async def _end(self) -> None:
        """Close as at the end of a `with` block around the whole program."""
        await (self._close(None) if self.program.is_finished else super()._end())


_subscribe = in_loop(consumer.Consumer.subscribe)
_close_after = finishing(_AsyncioConsumer.close_after)


class Consumer:
    """Reads records; each record goes to one of the calling threads."""

    @same_options(consumer.Consumer)
    def __init__(self, *args: Any, **kwargs: Any) -> None:
        self.asyncio_client = _AsyncioConsumer(*args, **kwargs)
        self.asyncio_client.program = MainProgram()
        self.background = background_loop()

    @classmethod
    def from_config(cls, config: Mapping[str, object], *topics: str) -> Self:
        """Create a consumer from options with Java names, as strings or typed (see config).

        Raises ValueError for an option that is unknown or not supported.
        """
        return cls(*topics, **options_of(cls, config))

    start = starting(consumer.Consumer.start)
    __enter__ = starting(consumer.Consumer.__aenter__)
    __exit__ = finishing(consumer.Consumer.__aexit__)

    def close(self) -> None:
        """Commit the returned records (with auto-commit), leave the group and disconnect.

        During an exception, as in `finally`, records that may be unfinished are not committed.
        """
        _close_after(self, sys.exception())

    def __iter__(self) -> Iterator[ConsumerRecord]:
        """Yield records without end, as `for record in consumer`; getmany is faster."""
        # Not a generator, which would end at the first Ctrl-C or error.
        return iter(functools.partial(self.getone, FOR_EVER_MS), None)

    def getone(self, timeout_ms: int | None = None) -> ConsumerRecord:
        """Return the next record; raises KafkaTimeout after `default_api_timeout_ms` by default."""
        wrapped = self.asyncio_client
        wrapped.program.note_caller()
        return self.background.run(wrapped.getone(timeout_ms), wrapped.put_back_one)

    def getmany(
        self, timeout_ms: int = 0, max_records: int | None = None
    ) -> dict[TopicPartition, list[ConsumerRecord]]:
        """Return the available records by partition; wait up to `timeout_ms` for the first one.

        Returns at most `max_records`, by default max_poll_records. The dict is empty if no records
        arrive.
        """
        wrapped = self.asyncio_client
        wrapped.program.note_caller()
        return self.background.run(wrapped.getmany(timeout_ms, max_records), wrapped.put_back_many)

    def subscribe(
        self,
        topics: Iterable[str] = (),
        *,
        pattern: str | None = None,
        listener: RebalanceListener | None = None,
    ) -> None:
        """Read these topics, or all whose names match the pattern, instead of the previous ones.

        In a group, the consumer gets some of the partitions, and the listener is called for each
        rebalance, in a thread of its own. Without a group, the consumer reads all partitions. The
        assignment changes at the next poll.
        """
        threaded = None if listener is None else _ThreadedListener(listener)
        _subscribe(self, topics, pattern=pattern, listener=threaded)

    unsubscribe = blocking(consumer.Consumer.unsubscribe)
    subscription = in_loop(consumer.Consumer.subscription)
    commit = blocking(consumer.Consumer.commit)
    committed = blocking(consumer.Consumer.committed)
    assign = in_loop(consumer.Consumer.assign)
    assignment = in_loop(consumer.Consumer.assignment)
    position = blocking(consumer.Consumer.position)
    seek = in_loop(consumer.Consumer.seek)
    seek_to_beginning = blocking(consumer.Consumer.seek_to_beginning)
    seek_to_end = blocking(consumer.Consumer.seek_to_end)
    pause = in_loop(consumer.Consumer.pause)
    resume = in_loop(consumer.Consumer.resume)
    paused = in_loop(consumer.Consumer.paused)
    group_metadata = in_loop(consumer.Consumer.group_metadata)
    highwater = in_loop(consumer.Consumer.highwater)
    lag = in_loop(consumer.Consumer.lag)
    beginning_offsets = blocking(consumer.Consumer.beginning_offsets)
    end_offsets = blocking(consumer.Consumer.end_offsets)
    offsets_for_times = blocking(consumer.Consumer.offsets_for_times)
    partitions_for_topic = blocking(consumer.Consumer.partitions_for_topic)


class _AsyncioShareConsumer(share_consumer.ShareConsumer):
    """The share consumer behind a blocking one; its takers are threads, not tasks."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self._program = MainProgram()
        self._thread = threading.local()
        self._creator = self.taker()

    def taker(self) -> object:
        """Return a weak reference that stands for the calling thread, and ends with it."""
        self._program.note_caller()
        return weakref.ref(vars(self._thread).setdefault("token", lambda: None))

    async def getone_for(self, taker: object, timeout_ms: int | None, loop: object) -> ShareRecord:
        """`getone` for a thread."""
        return await self._getone(taker, timeout_ms, loop)

    async def getmany_for(
        self, taker: object, timeout_ms: int, max_records: int | None
    ) -> dict[TopicPartition, list[ShareRecord]]:
        """`getmany` for a thread."""
        return await self._getmany(taker, timeout_ms, max_records)

    async def commit_for(self, taker: object) -> dict[TopicPartition, KafkaError]:
        """`commit` for a thread."""
        return await self._commit(taker)

    async def close_for(self, taker: object) -> None:
        """Close; `taker` has processed its records, if there is one."""
        await self._close(taker)

    def release(self, records: Iterable[ShareRecord]) -> None:
        """Undo a call whose records the program never got."""
        for record in filter(self.holds, records):
            self.acknowledge(record, "release")

    def _has_succeeded(self, taker: Any) -> bool | None:
        """It is unknown how a thread has ended."""
        return None if taker() is not None else False

    async def _end(self) -> None:
        """Close as at the end of a `with` block around the whole program."""
        await self.close_for(self._creator if self._program.is_finished else None)


_acknowledge = in_loop(share_consumer.ShareConsumer.acknowledge)
_close_for = finishing(_AsyncioShareConsumer.close_for)


class ShareConsumer:
    """Reads records as a member of a share group; each thread acknowledges only its own."""

    @same_options(share_consumer.ShareConsumer)
    def __init__(self, *args: Any, **kwargs: Any) -> None:
        self.asyncio_client = _AsyncioShareConsumer(*args, **kwargs)
        self.background = background_loop()

    @classmethod
    def from_config(cls, config: Mapping[str, object], *topics: str) -> Self:
        """Create a share consumer from options with Java names, as strings or typed (see config).

        Raises ValueError for an option that is unknown or not supported.
        """
        return cls(*topics, **options_of(cls, config))

    start = starting(share_consumer.ShareConsumer.start)
    __enter__ = starting(share_consumer.ShareConsumer.__aenter__)

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        """Close; after an error, do not accept records that the program may not have finished."""
        _close_for(self, None if error else self.asyncio_client.taker())

    def close(self) -> None:
        """Send the acknowledgements, release all other records, leave the group and disconnect.

        In implicit mode, this accepts the records from this thread's last `getone` or `getmany`,
        but not during an exception, as in `finally`.
        """
        self.__exit__(*sys.exc_info())

    def __iter__(self) -> Iterator[ShareRecord]:
        """Yield records without end; the one at which a loop is left is not accepted implicitly."""
        return iter(functools.partial(self._getone, FOR_EVER_MS, object()), None)

    def getone(self, timeout_ms: int | None = None) -> ShareRecord:
        """Return the next record; raises KafkaTimeout after `default_api_timeout_ms` by default."""
        return self._getone(timeout_ms, None)

    def getmany(
        self, timeout_ms: int = 0, max_records: int | None = None
    ) -> dict[TopicPartition, list[ShareRecord]]:
        """Fetch records and return them by partition; wait up to `timeout_ms` for the first one.

        Returns at most `max_records`, by default max_poll_records. The dict is empty if no records
        arrive.
        """
        wrapped = self.asyncio_client
        call = wrapped.getmany_for(wrapped.taker(), timeout_ms, max_records)
        return self.background.run(call, lambda batches: wrapped.release(chain(*batches.values())))

    def acknowledge(
        self, record: ShareRecord, kind: share_consumer.AcknowledgeType = "accept"
    ) -> None:
        """Accept, release or reject a record, or renew its lock; `commit` returns the errors."""
        _acknowledge(self, record, kind)

    def commit(self) -> dict[TopicPartition, KafkaError]:
        """Wait for all acknowledgements; in implicit mode, first accept this thread's records.

        Returns an error for each partition in which one has failed since the last commit.
        """
        return self.background.run(self.asyncio_client.commit_for(self.asyncio_client.taker()))

    @property
    def lock_timeout_ms(self) -> int | None:
        """How long the group locks a record; None before the first fetch."""
        return self.asyncio_client.lock_timeout_ms

    subscribe = in_loop(share_consumer.ShareConsumer.subscribe)
    subscription = in_loop(share_consumer.ShareConsumer.subscription)
    assignment = in_loop(share_consumer.ShareConsumer.assignment)
    holds = in_loop(share_consumer.ShareConsumer.holds)

    def _getone(self, timeout_ms: int | None, loop: object) -> ShareRecord:
        wrapped = self.asyncio_client
        call = wrapped.getone_for(wrapped.taker(), timeout_ms, loop)
        return self.background.run(call, lambda record: wrapped.release([record]))


class AdminClient:
    """Describes and changes a cluster."""

    @same_options(admin.AdminClient)
    def __init__(self, *args: Any, **kwargs: Any) -> None:
        self.asyncio_client = admin.AdminClient(*args, **kwargs)
        self.background = background_loop()

    @classmethod
    def from_config(cls, config: Mapping[str, object]) -> Self:
        """Create an admin client from options with Java names, as strings or typed (see config).

        Raises ValueError for an option that is unknown or not supported.
        """
        return cls(**options_of(cls, config))

    start = starting(admin.AdminClient.start)
    __enter__ = starting(admin.AdminClient.__aenter__)
    close = finishing(admin.AdminClient.close)
    __exit__ = finishing(admin.AdminClient.__aexit__)

    create_topics = blocking(admin.AdminClient.create_topics)
    create_partitions = blocking(admin.AdminClient.create_partitions)
    delete_topics = blocking(admin.AdminClient.delete_topics)
    delete_records = blocking(admin.AdminClient.delete_records)
    elect_leaders = blocking(admin.AdminClient.elect_leaders)
    alter_partition_reassignments = blocking(admin.AdminClient.alter_partition_reassignments)
    list_partition_reassignments = blocking(admin.AdminClient.list_partition_reassignments)
    describe_quorum = blocking(admin.AdminClient.describe_quorum)
    unregister_broker = blocking(admin.AdminClient.unregister_broker)
    describe_producers = blocking(admin.AdminClient.describe_producers)
    list_offsets = blocking(admin.AdminClient.list_offsets)
    list_topics = blocking(admin.AdminClient.list_topics)
    describe_topics = blocking(admin.AdminClient.describe_topics)
    describe_cluster = blocking(admin.AdminClient.describe_cluster)
    describe_configs = blocking(admin.AdminClient.describe_configs)
    alter_configs = blocking(admin.AdminClient.alter_configs)
    incremental_alter_configs = blocking(admin.AdminClient.incremental_alter_configs)
    list_config_resources = blocking(admin.AdminClient.list_config_resources)
    describe_log_dirs = blocking(admin.AdminClient.describe_log_dirs)
    list_groups = blocking(admin.AdminClient.list_groups)
    describe_groups = blocking(admin.AdminClient.describe_groups)
    delete_groups = blocking(admin.AdminClient.delete_groups)
    remove_group_members = blocking(admin.AdminClient.remove_group_members)
    list_group_offsets = blocking(admin.AdminClient.list_group_offsets)
    list_offsets_of_groups = blocking(admin.AdminClient.list_offsets_of_groups)
    alter_group_offsets = blocking(admin.AdminClient.alter_group_offsets)
    delete_group_offsets = blocking(admin.AdminClient.delete_group_offsets)
    list_share_group_offsets = blocking(admin.AdminClient.list_share_group_offsets)
    alter_share_group_offsets = blocking(admin.AdminClient.alter_share_group_offsets)
    delete_share_group_offsets = blocking(admin.AdminClient.delete_share_group_offsets)
    list_transactions = blocking(admin.AdminClient.list_transactions)
    describe_transactions = blocking(admin.AdminClient.describe_transactions)
    abort_transaction = blocking(admin.AdminClient.abort_transaction)
    describe_users = blocking(admin.AdminClient.describe_users)
    set_user = blocking(admin.AdminClient.set_user)
    delete_user = blocking(admin.AdminClient.delete_user)
    create_acls = blocking(admin.AdminClient.create_acls)
    describe_acls = blocking(admin.AdminClient.describe_acls)
    delete_acls = blocking(admin.AdminClient.delete_acls)


class DeadLetterTopic:
    """The dead letters in one topic. Each call opens its own connections, and closes them."""

    @same_options(dead_letters.DeadLetterTopic)
    def __init__(self, *args: Any, **kwargs: Any) -> None:
        self.asyncio_client = dead_letters.DeadLetterTopic(*args, **kwargs)

    @property
    def background(self) -> BackgroundLoop:
        """The loop of the calling process: without connections, the object survives a fork."""
        return background_loop()

    letters = iterating(dead_letters.DeadLetterTopic.letters)
    resend = blocking(dead_letters.DeadLetterTopic.resend)
    resent_offsets = blocking(dead_letters.DeadLetterTopic.resent_offsets)


class Cluster:
    """A read-only view of a cluster."""

    @same_options(cluster.Cluster)
    def __init__(self, *args: Any, **kwargs: Any) -> None:
        self.asyncio_client = cluster.Cluster(*args, **kwargs)
        self.background = background_loop()

    @classmethod
    def from_config(cls, config: Mapping[str, object]) -> Self:
        """Create a cluster view from options with Java names, as strings or typed (see config).

        Raises ValueError for an option that is unknown or not supported.
        """
        return cls(**options_of(cls, config))

    start = starting(cluster.Cluster.start)
    __enter__ = starting(cluster.Cluster.__aenter__)
    close = finishing(cluster.Cluster.close)
    __exit__ = finishing(cluster.Cluster.__aexit__)

    @property
    def id(self) -> str | None:
        """The cluster's id; None if the broker does not send it."""
        return self.asyncio_client.id

    @property
    def brokers(self) -> tuple[Broker, ...]:
        """The live brokers, in order of id."""
        return self.asyncio_client.brokers

    @property
    def topics(self) -> "Topics[Topic]":
        """All topics, including internal ones."""
        topics = self.asyncio_client.topics.items()
        return Topics((name, Topic(view, self.background)) for name, view in topics)

    refresh = blocking(cluster.Cluster.refresh)
    offsets = blocking(cluster.Cluster.offsets)
    groups = blocking(cluster.Cluster.groups)
    node_events = blocking(cluster.Cluster.node_events)
    share_windows = blocking(cluster.Cluster.share_windows)
    security_report = blocking(cluster.Cluster.security_report)
    storage_report = blocking(cluster.Cluster.storage_report)
    events = iterating(cluster.Cluster.events)


class Topic:
    """A topic and its partitions."""

    def __init__(self, view: cluster.Topic, background: "BackgroundLoop") -> None:
        """Created by a Cluster."""
        self._view = view
        self._background = background

    @property
    def name(self) -> str:
        """The name of the topic."""
        return self._view.name

    @property
    def id(self) -> bytes:
        """The topic's id: 16 bytes, zeros if unknown; a recreated topic has another id."""
        return self._view.id

    @property
    def is_internal(self) -> bool:
        """Whether the cluster itself uses this topic, such as __consumer_offsets."""
        return self._view.is_internal

    @property
    def partitions(self) -> "tuple[Partition, ...]":
        """The partitions, in order of index."""
        return tuple(Partition(each, self._background) for each in self._view.partitions)


class Partition:
    """A partition: its replicas, their offsets and their segments."""

    def __init__(self, view: cluster.Partition, background: "BackgroundLoop") -> None:
        """Created by a Topic."""
        self.asyncio_client = view
        self.background = background

    @property
    def topic(self) -> str:
        """The name of the topic."""
        return self.asyncio_client.topic

    @property
    def index(self) -> int:
        """The index of the partition in its topic."""
        return self.asyncio_client.index

    @property
    def leader(self) -> int | None:
        """The id of the leader; None if there is none."""
        return self.asyncio_client.leader

    @property
    def leader_epoch(self) -> int:
        """The number of leader changes so far; -1 if the broker does not send it."""
        return self.asyncio_client.leader_epoch

    @property
    def replicas(self) -> tuple[int, ...]:
        """The ids of the brokers with a replica, including those that still have to create it."""
        return self.asyncio_client.replicas

    @property
    def in_sync_replicas(self) -> tuple[int, ...]:
        """The ids of the brokers whose replicas have all acknowledged records."""
        return self.asyncio_client.in_sync_replicas

    offsets = blocking(cluster.Partition.offsets)
    segments = blocking(cluster.Partition.segments)
    movements = blocking(cluster.Partition.movements)

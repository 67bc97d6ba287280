"""The blocking producer; see `sync.py`."""

import contextlib
import functools
import sys
import threading
from collections.abc import Callable, Coroutine, Generator, Iterable, Mapping
from concurrent.futures import Future
from datetime import datetime, timedelta
from typing import Any, Concatenate, Generic, Self

from .. import producer
from ..errors import KafkaTimeout
from ..lifecycle.process_end import sigterm
from ..network.metadata import TopicInfo
from ..options.config import options_of
from ..produce.bulk import Encoded
from ..produce.unseen_errors import is_failure
from ..producer import Key, Value
from ..public_path import repr_in
from ..record import RecordMetadata
from .background_loop import background_loop, end_process
from .posting import PostingProducer
from .record_future import RecordFuture
from .wrappers import (
    BlockingClient,
    P,
    Starting,
    Wrapped,
    blocking,
    delivering,
    finishing,
    same_options,
    starting,
)

Encode = Callable[[TopicInfo, producer.Arguments, RecordFuture], Encoded]


def opening(
    method: Callable[[Any], Coroutine[Any, Any, object]],
) -> Callable[[Starting], Starting]:
    """Convert a method that starts a producer, after which SIGTERM waits for its records."""

    @functools.wraps(method)
    def start(client: Starting) -> Starting:
        sigterm.add(starting(method)(client), end_process)
        return client

    return start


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


class Producer(Generic[Key, Value]):
    """Writes records; one per program is enough, since all threads can share it."""

    __repr__ = repr_in("minikafka.sync")

    @same_options(producer.Producer[Key, Value])
    def __init__(self, *args: Any, **kwargs: Any) -> None:
        self._asyncio_client = PostingProducer(*args, **kwargs)
        self._background = background_loop()
        self._turn = threading.RLock() if self._asyncio_client.has_functions else None
        """Held while the program's functions run; a logging or signal handler may send again.

        A consumer's `Turn` would not do: it polls, and this one is held while the buffer is full.
        """

    @classmethod
    def from_config(cls, config: Mapping[str, object]) -> Self:
        """Create a producer from options with Java names, as strings or typed (see config).

        Raises ValueError for an option that is unknown or not supported.
        """
        return cls(**options_of(cls, config))

    start = opening(producer.Producer.start)
    __enter__ = opening(producer.Producer.__aenter__)
    __exit__ = closing(producer.Producer.__aexit__)
    _close = closing(PostingProducer.close_for_caller)

    def close(self, timeout: float | None = None) -> None:
        """Deliver all sent records, then close; see `minikafka.Producer.close` for the errors."""
        self._close(timeout, not (is_failure(sys.exception()) or self._background.is_at_exit))

    def send(
        self,
        topic: str,
        value: Value | None = None,
        key: Key | None = None,
        headers: producer.Headers | None = None,
        partition: int | None = None,
        timestamp_ms: int | None = None,
    ) -> Future[RecordMetadata]:
        """Add a record to the buffer, and return a future of its position.

        Waits up to `max_block_ms` for free buffer memory, for the metadata of a new topic, and for
        the serializers of another thread, then raises KafkaTimeout. Raises MessageTooLarge, and
        ValueError for an unknown partition.
        """
        future = self._send((topic, value, key, headers, partition, timestamp_ms))
        if self._background.is_green:  # The loop runs only while its callers wait.
            self._background.run(self._asyncio_client.take_posted())
        return future

    def send_and_wait(
        self,
        topic: str,
        value: Value | None = None,
        key: Key | None = None,
        headers: producer.Headers | None = None,
        partition: int | None = None,
        timestamp_ms: int | None = None,
    ) -> RecordMetadata:
        """Send a record and wait until it is written; raises its error."""
        future = self._send((topic, value, key, headers, partition, timestamp_ms), is_quiet=True)
        return self._background.run(self._asyncio_client.result_of(future))

    def send_many(
        self,
        topic: str,
        values: Iterable[Value | None],
        key: Key | None = None,
        partition: int | None = None,
        *,
        keys: Iterable[Key | None] | None = None,
    ) -> list[Future[RecordMetadata]]:
        """Send values in order, and return their futures; see `minikafka.Producer.send_many`."""
        records = producer.many_arguments(topic, values, key, partition, keys)
        futures: list[Future[RecordMetadata]] = [self._send(each) for each in records]
        if self._background.is_green:
            self._background.run(self._asyncio_client.take_posted())
        return futures

    def send_later(
        self,
        topic: str,
        value: Value | None = None,
        key: Key | None = None,
        headers: producer.Headers | None = None,
        partition: int | None = None,
        *,
        delay_s: float | timedelta | None = None,
        at: datetime | None = None,
    ) -> Future[RecordMetadata]:
        """Send a record that reaches its topic after `delay_s` seconds, or at the time `at`.

        The future gives its position in the delay topic. See `minikafka.Producer.send_later`.
        """
        client = self._asyncio_client
        due_ms, now_ms = times_ms = client.due_time(delay_s, at)
        if due_ms <= now_ms:
            return self.send(topic, value, key, headers, partition)
        known = self._topic_for(topic, partition)
        waits_in = client.mailbox and client.mailbox.delay_topic(topic)
        if waits_in is None:
            known, waits_in = self._background.run(client.topics_for_later(topic, partition))
        encode = functools.partial(client.encode_later, waits_in, times_ms)
        arguments = topic, value, key, headers, partition, None
        future = self._in_turn(encode, known, arguments, self._new_future())
        if self._background.is_green:
            self._background.run(client.take_posted())
        return future

    flush = finishing(PostingProducer.flush)
    partitions_for = blocking(producer.Producer.partitions_for)

    begin_transaction = blocking(PostingProducer.begin_transaction)
    commit_transaction = delivering(PostingProducer.commit_transaction)
    abort_transaction = delivering(PostingProducer.abort_transaction)
    send_offsets_to_transaction = blocking(PostingProducer.send_offsets_to_transaction)

    @contextlib.contextmanager
    def transaction(self) -> Generator[None]:
        """Begin a transaction for a `with` block: commit it at the end.

        An exception in the block aborts the transaction. So does a record that was not delivered;
        its error is raised at the end of the block. After a ProducerFenced that is not `retriable`,
        this producer cannot continue. After most other errors, another transaction can begin.
        """
        # "Undo" in `__init__.py`: the stack always knows whether the block is open.
        block = contextlib.AsyncExitStack()
        try:
            self._background.run(block.enter_async_context(self._asyncio_client.transaction()))
            yield
            self._background.run(block.aclose())
        except BaseException as error:
            self._background.run(block.__aexit__(type(error), error, error.__traceback__))
            raise
        self._background.wait_for_callbacks()

    def _send(self, arguments: producer.Arguments, is_quiet: bool = False) -> RecordFuture:
        topic, _, _, _, partition, _ = arguments
        known = self._topic_for(topic, partition)
        return self._in_turn(
            self._asyncio_client.encode, known, arguments, self._new_future(is_quiet)
        )

    def _topic_for(self, topic: str, partition: int | None) -> TopicInfo:
        """Return the topic of a record; raises the reason why the producer cannot accept it."""
        self._background.check_caller()
        client = self._asyncio_client
        known = client.mailbox and client.mailbox.topic(topic, partition)
        return known or self._background.run(client.topic_for(topic, partition))

    def _new_future(self, is_quiet: bool = False) -> RecordFuture:
        """Return a future, after a wait for callbacks that have fallen behind."""
        background = self._background
        if background.callbacks.is_full:
            background.wait_for_callbacks()
        future = RecordFuture(background)
        # A logging handler may send our own warnings. Logging their failure would never end.
        if is_quiet or background.logs.is_current_thread:
            future.is_seen = future.is_quiet = True
        return future

    def _in_turn(
        self, encode: Encode, known: TopicInfo, record: producer.Arguments, future: RecordFuture
    ) -> RecordFuture:
        """Encode and post a record, while no other thread calls the program's functions."""
        if (turn := self._turn) is None:
            return self._post(encode(known, record, future), future)
        try:  # This includes `acquire` ("No call" in `__init__.py`).
            if not turn.acquire(False):
                self._wait_for(turn)
            return self._post(encode(known, record, future), future)
        finally:
            try:  # noqa: SIM105 - `suppress` would be a call
                turn.release()
            except RuntimeError:
                pass  # This thread has not got the lock.

    def _wait_for(self, turn: threading.RLock) -> None:
        limit_ms = self._asyncio_client.max_block_ms
        if not turn.acquire(True, min(limit_ms / 1000, threading.TIMEOUT_MAX)):
            raise KafkaTimeout(
                f"another thread has been in `send` for max_block_ms={limit_ms}: the buffer is "
                "full, or a serializer or partitioner waits for a lock"
            )

    def _post(self, record: Encoded, future: RecordFuture) -> RecordFuture:
        """Pass a record on; within the turn, so that records keep their serializers' order."""
        client = self._asyncio_client
        mailbox = client.mailbox
        if mailbox is None or not mailbox.post(record):
            self._background.run(client.append(record))
        elif client.has_transactions and (mailbox.may_refuse or future.refusal):
            self._background.run(client.take_posted())  # Another thread is ending the transaction.
            if future.refusal is not None:
                raise future.refusal.with_traceback(None)
        return future

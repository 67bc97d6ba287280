"""The blocking producer; see `sync.py`."""

import contextlib
import functools
import sys
from collections.abc import Callable, Coroutine, Generator, Iterable, Mapping, MutableSequence
from concurrent.futures import Future
from datetime import datetime, timedelta
from threading import current_thread
from typing import Any, Concatenate, Final, Generic, Self

from .. import producer
from ..lifecycle.process_end import sigterm
from ..options.config import options_of
from ..produce.bulk import Checked, Results
from ..produce.table import Arguments, Headers, many_arguments
from ..produce.unseen_errors import is_failure
from ..producer import Key, Value
from ..public_path import repr_in
from ..record import RecordMetadata
from .background_loop import background_loop, end_process
from .posting import PostingProducer
from .record_future import RecordFuture
from .wrappers import (
    BlockingClient,
    blocking,
    delivering,
    finishing,
    same_options,
    starting,
)

MIN_TABLE_RECORDS: Final = 50
"""Fewer records are posted one by one, which is faster than a wait for the loop."""


def opening[Starting: BlockingClient[Any]](
    method: Callable[[Any], Coroutine[Any, Any, object]],
) -> Callable[[Starting], Starting]:
    """Convert a method that starts a producer, after which SIGTERM waits for its records."""

    @functools.wraps(method)
    def start(client: Starting) -> Starting:
        sigterm.add(starting(method)(client), end_process)
        return client

    return start


def closing[Wrapped, **P](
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
        self._check = self._asyncio_client.check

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
        headers: Headers | None = None,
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
        headers: Headers | None = None,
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
    ) -> MutableSequence[Future[RecordMetadata]]:
        """Send values in order, and return their futures; see `minikafka.Producer.send_many`."""
        records = many_arguments(topic, values, key, partition, keys)
        background, client = self._background, self._asyncio_client
        if background.callbacks.is_full:
            background.wait_for_callbacks()
        is_quiet = background.logs.is_current_thread
        if client.is_plain(records) and len(records) >= MIN_TABLE_RECORDS and not is_quiet:
            sender = RecordFuture(background)
            spans = background.run(client.append_table(records, sender))
            return Results[Future[RecordMetadata]].of(spans, sender.sibling)
        futures: list[Future[RecordMetadata]] = [self._send(each) for each in records]
        if background.is_green:
            background.run(client.take_posted())
        return futures

    def send_later(
        self,
        topic: str,
        value: Value | None = None,
        key: Key | None = None,
        headers: Headers | None = None,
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
        running = client.mailbox and client.mailbox.running
        waits_in = running and running.topic(topic, partition) and running.delay_topics.find(topic)
        if waits_in is None:
            waits_in = self._background.run(client.delay_topic_for(topic, partition))
        check = functools.partial(client.check_later, waits_in, times_ms)
        future = self._send((topic, value, key, headers, partition, None), check=check)
        if self._background.is_green:
            self._background.run(client.take_posted())
        return future

    def flush(self, timeout: float | None = None, *, raise_errors: bool = True) -> None:
        """Wait until all sent records are written; see `minikafka.Producer.flush` for errors."""
        self._flush_for(current_thread(), timeout, raise_errors)

    _flush_for = finishing(PostingProducer.flush_for)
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

    def _send(
        self,
        arguments: Arguments,
        is_quiet: bool = False,
        check: Callable[..., Checked] | None = None,
    ) -> RecordFuture:
        """Check and post a record. This runs for every record, so it makes few calls."""
        background, client = self._background, self._asyncio_client
        # A logging handler may send our own warnings. Logging their failure would never end.
        is_quiet = background.check_caller() == background.logs.thread_id or is_quiet
        topic, value, key, headers, partition, time_ms = arguments
        if not ((mailbox := client.mailbox) and (known := mailbox.running.topic(topic, partition))):
            known = background.run(client.topic_for(topic, partition))
        if background.callbacks.is_full:
            background.wait_for_callbacks()
        future, turn = RecordFuture(background, is_quiet), client.turn
        try:  # This includes `acquire` ("No call" in `__init__.py`).
            if turn is not None and not turn.acquire(False):
                client.wait_for_turn(turn)
            check = check or self._check
            record = check(known, topic, value, key, headers, partition, time_ms, future)
            # Within the turn, so that records keep the order in which they were serialized.
            if (mailbox := client.mailbox) is None or not mailbox.post(record):
                background.run(client.append(record))
            elif client.has_transactions and (
                client.ending_count or mailbox.running.sender.refusal or future.refusal
            ):
                background.run(client.take_posted())  # Another thread is ending the transaction.
                if future.refusal is not None:
                    raise future.refusal.with_traceback(None)
            return future
        finally:
            if turn is not None:
                try:  # noqa: SIM105 - `suppress` would be a call
                    turn.release()
                except RuntimeError:
                    pass  # This thread has not got the lock.

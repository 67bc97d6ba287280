"""The blocking producer; see `sync.py`."""

import contextlib
import functools
import sys
from collections.abc import Callable, Coroutine, Generator, Iterable, Mapping
from concurrent.futures import Future
from datetime import datetime, timedelta
from typing import Any, Concatenate, Self

from .. import producer
from ..lifecycle.process_end import sigterm
from ..options.config import options_of
from ..record import RecordMetadata
from .background_loop import background_loop, end_process, log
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

    start = opening(producer.Producer.start)
    __enter__ = opening(producer.Producer.__aenter__)
    __exit__ = closing(producer.Producer.__aexit__)
    _close = closing(PostingProducer.close_for_caller)

    def close(self, timeout: float | None = None) -> None:
        """Deliver all sent records, then close; see `minikafka.Producer.close` for the errors."""
        self._close(timeout, sys.exception() is None and not self.background.is_at_exit)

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
            future.follow(await self.asyncio_client.send_prepared(*record))

        self.background.check_caller()
        key, value = self.asyncio_client.prepare(key, value)
        record = (topic, value, key, headers, partition, timestamp_ms)
        future = RecordFuture(self.background, self._prepare_send())
        if self.background.is_green or not self.asyncio_client.post(*record, future.follow):
            self.background.run(send())
        return future

    def send_many(
        self, topic: str, values: Iterable[Any], key: Any = None, partition: int | None = None
    ) -> list[Future[RecordMetadata]]:
        """Send values in order and return their futures; faster than single sends."""

        async def send() -> list[Future[RecordMetadata]]:
            deliveries = await self.asyncio_client.send_many(topic, listed, key, partition)
            return [RecordFuture(self.background, log_error).follow(each) for each in deliveries]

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
        delay_s: float | timedelta | None = None,
        at: datetime | None = None,
    ) -> Future[RecordMetadata]:
        """Send a record that reaches its topic after `delay_s` seconds, or at the time `at`.

        The future gives its position in the delay topic. See `minikafka.Producer.send_later`.
        """

        async def send() -> Future[RecordMetadata]:
            delivery = await self.asyncio_client.send_later(
                topic, value, key, headers, partition, delay_s=delay_s, at=at
            )
            return RecordFuture(self.background, log_error).follow(delivery)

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

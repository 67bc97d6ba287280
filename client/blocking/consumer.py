"""The blocking consumer; see `sync.py`."""

import asyncio
import contextlib
import functools
import inspect
import sys
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping
from typing import Any, Final, Self

from ...protocol.topic_partition import TopicPartition
from .. import consumer
from ..consume.session import RebalanceListener, threaded_change
from ..errors import ClientNotRunning
from ..lifecycle.threads import in_thread
from ..options.config import options_of
from ..record import ConsumerRecord
from ..work.real_time import monotonic_s
from .background_loop import background_loop
from .lending import NO_OFFER, LendingConsumer, Offer
from .wrappers import blocking, finishing, in_loop, same_options, starting

FOR_EVER_MS: Final = 10**12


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


class _AsyncioConsumer(LendingConsumer):
    """The consumer behind a blocking one."""

    def put_back_one(self, result: tuple[ConsumerRecord, Offer]) -> None:
        """Undo `getone_and_lend`."""
        record, _ = result
        self._put_back([record])

    def put_back_many(self, batches: dict[TopicPartition, list[ConsumerRecord]]) -> None:
        """Undo `getmany`."""
        self._put_back(records[0] for records in batches.values())

    async def close_after(self, error: BaseException | None) -> None:
        """Close; `error` is the exception that the calling thread handles."""
        await self._close(error)


_subscribe = in_loop(consumer.Consumer.subscribe)
_close_after = finishing(_AsyncioConsumer.close_after)


class Consumer:
    """Reads records; each record goes to one of the calling threads."""

    @same_options(consumer.Consumer)
    def __init__(self, *args: Any, **kwargs: Any) -> None:
        self.asyncio_client = _AsyncioConsumer(*args, **kwargs)
        self.background = background_loop()
        self._offer = NO_OFFER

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
        """Commit the processed records (with auto-commit), leave the group and disconnect.

        A record counts as processed when the program has asked for more, or has called `commit`.
        """
        _close_after(self, sys.exception())

    def __iter__(self) -> Iterator[ConsumerRecord]:
        """Yield records without end, as `for record in consumer`."""
        # Not a generator, which would end at the first Ctrl-C or error.
        return iter(functools.partial(self.getone, FOR_EVER_MS), None)

    def getone(self, timeout_ms: int | None = None) -> ConsumerRecord:
        """Return the next record; raises KafkaTimeout after `default_api_timeout_ms` by default."""
        wrapped = self.asyncio_client
        try:
            self.background.check_caller()
            offer = self._offer
            is_offered = monotonic_s() < offer.until_s
        except BaseException:
            # After Ctrl-C here, `close` has to commit, as it does after an interrupted wait.
            self._offer = NO_OFFER
            with contextlib.suppress(ClientNotRunning, RuntimeError):  # from `check_caller` again
                self.background.run(wrapped.note_interrupted_read())
            raise
        if is_offered:
            # Not `next`: Python raises KeyboardInterrupt after a call, which would lose the record.
            for record in offer.records:
                return record
        call = wrapped.getone_and_lend(timeout_ms)
        record, self._offer = self.background.run(call, wrapped.put_back_one)
        return record

    def getmany(
        self, timeout_ms: int = 0, max_records: int | None = None
    ) -> dict[TopicPartition, list[ConsumerRecord]]:
        """Return the available records by partition; wait up to `timeout_ms` for the first one.

        Returns at most `max_records`, by default max_poll_records. The dict is empty if no records
        arrive.
        """
        wrapped = self.asyncio_client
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

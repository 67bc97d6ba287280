"""The blocking consumer; see `sync.py`."""

import asyncio
import contextlib
import functools
import inspect
import os
import sys
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping
from itertools import islice
from typing import Any, Final, Generic, Self

from ...protocol.topic_partition import TopicPartition
from .. import consumer
from ..consume.deserializing import RecordDeserializer
from ..consume.session import RebalanceListener, threaded_change
from ..errors import ClientNotRunning, DeserializationError
from ..lifecycle.threads import in_thread
from ..options.config import options_of
from ..public_path import repr_in
from ..record import ConsumerRecord, Key, Value
from ..work.real_time import monotonic_s
from .background_loop import background_loop
from .lending import LendingConsumer, Offer
from .turn import Turn
from .wrappers import blocking, finishing, in_loop, same_options, starting

FOR_EVER_MS: Final = 10**12
_HAS_GIL: Final[bool] = getattr(sys, "_is_gil_enabled", lambda: True)()

_Batches = dict[TopicPartition, list[ConsumerRecord]]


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


_subscribe = in_loop(consumer.Consumer.subscribe)
_close_after = finishing(LendingConsumer.close_after)
_put_back = in_loop(LendingConsumer.put_back)


class Consumer(Generic[Key, Value]):
    """Reads records; each record goes to one of the calling threads."""

    __repr__ = repr_in("minikafka.sync")

    @same_options(consumer.Consumer[Key, Value])
    def __init__(self, *args: Any, **kwargs: Any) -> None:
        self._asyncio_client = LendingConsumer(*args, **kwargs)
        self._background = background_loop()
        self._deserialize = self._asyncio_client.deserialize
        self._turn = Turn(self._asyncio_client.timeout_ms)
        self._untaken: tuple[ConsumerRecord, ConsumerRecord] | None = None
        """A record whose offer ended while it was being deserialized, and the result of that."""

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

    def __iter__(self) -> Iterator[ConsumerRecord[Key, Value]]:
        """Yield records without end, as `for record in consumer`."""
        # Not a generator, which would end at the first Ctrl-C or error.
        return iter(functools.partial(self.getone, FOR_EVER_MS), None)

    def getone(self, timeout_ms: int | None = None) -> ConsumerRecord[Key, Value]:
        """Return the next record; raises KafkaTimeout after `default_api_timeout_ms` by default."""
        offer = self._asyncio_client.offer
        try:
            if offer is None or monotonic_s() >= offer.until_s or os.getpid() != offer.process_id:
                record = None
            elif self._deserialize is None:
                record = self._take(offer)
            else:
                record = self._turn.run(self._take, offer)
        except BaseException:
            # After Ctrl-C here, `close` has to commit, as it does after an interrupted wait.
            with contextlib.suppress(ClientNotRunning, RuntimeError):  # from `check_caller`
                self._background.run(self._asyncio_client.note_interrupted_read())
            raise
        return self._getone_of_new_offer(timeout_ms) if record is None else record

    def getmany(
        self, timeout_ms: int = 0, max_records: int | None = None
    ) -> dict[TopicPartition, list[ConsumerRecord[Key, Value]]]:
        """Return the available records by partition; wait up to `timeout_ms` for the first one.

        Returns at most `max_records`, by default max_poll_records. The dict is empty if no records
        arrive.
        """
        wrapped = self._asyncio_client
        batches = self._background.run(wrapped.getmany(timeout_ms, max_records), wrapped.put_back)
        if not batches or self._deserialize is None:
            return batches
        try:
            deserialize_all = functools.partial(self._deserialize_all, self._deserialize)
            return self._turn.run(deserialize_all, batches)
        except DeserializationError:
            raise
        except BaseException:
            _put_back(self, batches)
            raise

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
    seek_to_time = blocking(consumer.Consumer.seek_to_time)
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

    def _getone_of_new_offer(self, timeout_ms: int | None) -> ConsumerRecord:
        wrapped, began_s = self._asyncio_client, monotonic_s()
        timeout_ms = wrapped.timeout_ms if timeout_ms is None else timeout_ms
        while True:  # Another thread may take the records, or the loop may withdraw them.
            self._background.run(wrapped.lend(timeout_ms, int((monotonic_s() - began_s) * 1000)))
            record = wrapped.offer and self._turn.run(self._take, wrapped.offer)
            if record is not None:
                return record

    def _take(self, offer: Offer) -> ConsumerRecord | None:
        """Deserialize the next record, and then take it; return None if the offer has ended.

        The callers must return the record without another call, after which Ctrl-C could lose it.
        """
        raw = record = None
        if self._deserialize is not None:
            raw = offer.loan.next_record
            if raw is None or not offer.is_open:
                return None
            try:
                untaken = self._untaken
                record = untaken[1] if untaken and untaken[0] is raw else self._deserialize(raw)
            except DeserializationError as error:
                self._background.run(self._asyncio_client.stop_loan(offer.loan, error))
                raise
        # Not `next`, which is a call. Without the GIL, only the loop can take a record atomically.
        for taken in offer.records if _HAS_GIL else self._take_in_loop(offer):
            return record or taken
        if raw is not None and record is not None:
            self._untaken = raw, record
        return None

    def _take_in_loop(self, offer: Offer) -> list[ConsumerRecord]:
        async def take() -> list[ConsumerRecord]:
            return list(islice(offer.records, 1))

        def undo(records: list[ConsumerRecord]) -> None:
            self._asyncio_client.put_back({TopicPartition(*each[:2]): [each] for each in records})

        return self._background.run(take(), undo)

    def _deserialize_all(self, deserialize: RecordDeserializer, batches: _Batches) -> _Batches:
        """Return the records up to the first error in each partition; without any, raise it."""
        done: _Batches = {}
        errors: list[DeserializationError] = []
        known = self._untaken
        for name, raws in batches.items():
            records = [known[1]] if known is not None and known[0] is raws[0] else []
            try:
                records.extend(map(deserialize, raws[len(records) :]))
            except DeserializationError as error:
                errors.append(error)
            if records:
                done[name] = records
        if errors:
            self._background.run(self._asyncio_client.stop_batches(errors, bool(done)))
        if not done:
            raise errors[0]
        return done

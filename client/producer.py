"""The producer: buffers records, and sends them in batches in the background.

    send ──> partitioner ──> accumulator ──> sender ──> broker
      └── Delivery <────────────────────────────┘ RecordMetadata, or the error

`await producer.send(...)` waits only for free buffer memory and, once per topic, for metadata. It
returns a Delivery; await this to know that the record is written. The defaults give the strongest
guarantees of Kafka: `acks="all"`, and no duplicates from retries (KIP-98).

Invariants:

- Records of one partition are written in the order in which their calls began, also if these wait.
- Every delivery ends within `delivery_timeout_ms` plus the time of one request.
- Every wait has a time limit, and a timeout error that names what was missing.
- The error of a record is raised by its delivery, or by `close` if the program never checks that.
- Memory use: `buffer_memory_bytes` for encoded records, the overhead that produce/accumulator
  describes, and for each broker one request of `max_request_bytes` that waits for the socket.

With a `transactional_id`, records are sent in transactions, which a `TransactionalSender` runs.
`send_later` writes to a delay topic, from which a Worker forwards the record (see delay/steps).

Left out: two-phase commit (KIP-939).
"""

import asyncio
import contextlib
import copy
import logging
import sys
import time
from asyncio.tasks import sleep
from collections.abc import AsyncGenerator, Callable, Iterable, Iterator, Mapping, Sequence, Sized
from datetime import datetime, timedelta
from functools import partial
from itertools import repeat
from random import Random
from types import TracebackType
from typing import TYPE_CHECKING, Any, Final, Generic, Literal, Self, TypeVar, Unpack

from ..protocol.compression import CompressionType
from ..protocol.errors import ErrorCode, KafkaError
from ..protocol.records import PLACE_BYTES, RecordHeader, encode_content
from ..transport.connection import MAX_QUOTA_DELAY_MS
from .administration.side_topics import SideTopics
from .client import Client
from .delay import steps as delay_steps
from .delay.topic import DelayTopic, DelayTopics
from .errors import ClientNotRunning, KafkaTimeout, ProducerFenced
from .foreign_methods import ForeignMethod
from .group.offsets import GroupMetadata, Offsets, committable
from .lifecycle.lifetime import END_S
from .lifecycle.process_end import sigterm
from .lifecycle.tasks import require_loop
from .network.metadata import TopicInfo
from .network.network import Network
from .options.config import suggest_keywords
from .options.security_options import SecurityOptions
from .produce.accumulator import (
    ADDED,
    BATCH_FULL,
    RECORD_OVERHEAD_BYTES,
    Accumulator,
    AccumulatorSettings,
    record_bytes,
)
from .produce.buffers import PLAIN_TYPES, as_bytes, header_pairs, value_as_bytes
from .produce.bulk import BulkAppender, Encoded, Span, make_encoded, room_for
from .produce.call_order import AT_ONCE, Lines, Place, Turn
from .produce.delivery import Delivery
from .produce.linger import DEFAULT_LINGER_MS
from .produce.partitioner import Partitioner, PartitionerName, PartitionFunction, make_partitioner
from .produce.sender import Sender
from .produce.transactional_sender import TransactionalSender
from .produce.unseen_errors import is_failure
from .record import ConsumerRecord, RecordMetadata

log = logging.getLogger(__name__)

# Without the bound, pyright takes the parameter of a lambda for an `object`.
Key = TypeVar("Key", bound=Any, contravariant=True, default=Any)
Value = TypeVar("Value", bound=Any, contravariant=True, default=Any)
Headers = Mapping[str, bytes | None] | Sequence[RecordHeader]
CompressionName = Literal["none", "gzip", "snappy", "lz4", "zstd"]
Acks = Literal["all", -1, 0, 1]
Serializer = Callable[[Value], bytes | None]
OnSpan = Callable[[Span], object]
Arguments = tuple[str, Any, Any, Headers | None, int | None, int | None]
"""The arguments of `send`, as in a ProducerRecord."""

BATCH_SIZE_BYTES: Final = 64 << 10  # Kafka's 16 KiB halve the throughput at the same latency.
BUFFER_MEMORY_BYTES: Final = 32 << 20
MAX_REQUEST_BYTES: Final = 1 << 20  # also the largest record; the default limit of brokers
CLOSE_AFTER_ERROR_S: Final = 5.0
NO_TIMESTAMP: Final = -1
MAX_TIMESTAMP_MS: Final = 2**63 - 1
_WRONG_TYPE: Final = (TypeError, ValueError, AttributeError, OverflowError)


class Producer(Client["Running"], Generic[Key, Value]):
    """Writes records; one per program is enough, since all tasks of its event loop can share it."""

    _FAILED_ABORT_LEVEL = logging.WARNING
    """A worker's own producers log less: the user has opened no transaction, and need not act."""

    if not TYPE_CHECKING:
        create_batch = ForeignMethod("use send_many()")
        send_batch = ForeignMethod("use send_many()")

    @suggest_keywords
    def __init__(
        self,
        *,
        bootstrap_servers: str | list[str] | None = None,
        client_id: str = "minikafka",
        acks: Acks = "all",
        enable_idempotence: bool | None = None,
        enable_gapless_guarantee: bool = False,
        compression_type: CompressionName | None = None,
        linger_ms: int = DEFAULT_LINGER_MS,
        batch_size_bytes: int = BATCH_SIZE_BYTES,
        buffer_memory_bytes: int = BUFFER_MEMORY_BYTES,
        max_request_bytes: int = MAX_REQUEST_BYTES,
        partitioner: PartitionerName | PartitionFunction = "murmur2",
        key_serializer: Serializer[Key] | None = None,
        value_serializer: Serializer[Value] | None = None,
        transactional_id: str | None = None,
        transaction_timeout_ms: int = 60_000,
        max_block_ms: int = 60_000,
        request_timeout_ms: int = 30_000,
        delivery_timeout_ms: int = 120_000,
        retry_backoff_ms: int = 100,
        metadata_max_age_ms: int = 300_000,
        random: Random | None = None,
        wall_clock: Callable[[], float] = time.time,
        **security: Unpack[SecurityOptions],
    ) -> None:
        """Check the options; raises ValueError or TypeError. `start` opens the connections.

        Args:
            acks: The acknowledgement to wait for: "all", 1 or 0. The last two turn idempotence off,
                so records can be lost or duplicated; see docs/replication.md#acknowledgements-acks.
            enable_idempotence: Retries create no duplicates and keep the order. With None, it is on
                if `acks` is "all".
            enable_gapless_guarantee: Stop after a record has failed, so that no later record of its
                partition is written without it. No effect with a `transactional_id`, because the
                whole transaction fails.
            compression_type: "gzip", "snappy", "lz4" or "zstd".
            linger_ms: The wait for further records before a batch is sent. If you do not set it, a
                batch is sent at once when a single caller waits for its result, unless `acks` is 0,
                a request is in flight, or callers have overlapped in the last second.
            batch_size_bytes: The maximum size of a batch.
            buffer_memory_bytes: The memory for records that are not delivered yet.
            max_request_bytes: The maximum size of a record and of a request. Requests with several
                batches never exceed 8 MiB.
            partitioner: Chooses the partition of a key: "murmur2" as in Java, "consistent_random"
                as in librdkafka, "round_robin", or a function.
            key_serializer, value_serializer: A function from an object to bytes.
            transactional_id: Names the producer across restarts; each running producer needs its
                own. With it, records can be sent only in transactions.
            transaction_timeout_ms: The time after which the cluster aborts a transaction, so that
                consumers do not wait for a crashed producer.
            max_block_ms: The longest wait of `send` for buffer memory or metadata, and of a
                transaction for its coordinator.
            delivery_timeout_ms: The time limit of a record, with all retries. A request in progress
                at this time still has its full `request_timeout_ms`.
            wall_clock: Returns seconds since 1970, for tests.
        """
        self._acks = _acks(acks)
        is_idempotent = self._acks == -1 if enable_idempotence is None else enable_idempotence
        if is_idempotent and self._acks != -1:
            raise ValueError('enable_idempotence=True needs acks="all": change one of the two')
        if enable_gapless_guarantee and not is_idempotent:
            raise ValueError('enable_gapless_guarantee needs acks="all" and idempotence')
        if transactional_id == "":
            raise ValueError("transactional_id must not be empty")
        if transactional_id is not None and not is_idempotent:
            raise ValueError('transactional_id needs acks="all" and idempotence')
        if delivery_timeout_ms < linger_ms + request_timeout_ms:
            raise ValueError(
                f"delivery_timeout_ms={delivery_timeout_ms} is less than linger_ms + "
                f"request_timeout_ms = {linger_ms + request_timeout_ms}: raise "
                "delivery_timeout_ms, or lower the other two"
            )
        super().__init__(
            "producer",
            bootstrap_servers=bootstrap_servers,
            client_id=client_id,
            request_timeout_ms=request_timeout_ms,
            retry_backoff_ms=retry_backoff_ms,
            metadata_max_age_ms=metadata_max_age_ms,
            allow_auto_create_topics=True,
            random=random,
            security=security,
        )
        self._settings = AccumulatorSettings(
            batch_size_bytes=min(batch_size_bytes, max_request_bytes),
            max_record_bytes=max_request_bytes,
            buffer_memory_bytes=buffer_memory_bytes,
            linger_ms=linger_ms,
            # With acks=0, a wait ends as soon as the batch is sent, so callers would never overlap.
            may_skip_linger=linger_ms is DEFAULT_LINGER_MS and self._acks != 0,
            delivery_timeout_ms=delivery_timeout_ms,
            compression=_compression(compression_type),
            is_idempotent=is_idempotent,
            is_transactional=transactional_id is not None,
            # A transaction is aborted if one of its records fails.
            is_gapless=enable_gapless_guarantee and transactional_id is None,
        )
        self._transactional_id = transactional_id
        self._transaction_timeout_ms = transaction_timeout_ms
        self._partitioner = make_partitioner(partitioner, self._random)
        self._key_serializer = key_serializer
        self._value_serializer = value_serializer
        self._max_block_ms = max_block_ms
        self._wall_clock = wall_clock
        self._small_bytes = (max_request_bytes - RECORD_OVERHEAD_BYTES) // 5
        """Up to this encoded size, no record is too large, even if it has only headers."""

    async def start(self) -> Self:
        """Find the cluster; raises CannotConnect or KafkaTimeout within `request_timeout_ms`.

        With a `transactional_id`, this aborts the open transaction of an earlier producer with the
        same id, whose next call raises ProducerFenced. Raises UnsupportedByCluster if there are no
        transactions.
        """
        await super().start()
        return self

    async def _start(self) -> None:
        if self._running is not None:
            return
        network = self._new_network()
        await network.start()
        accumulator = Accumulator(self._settings, network.loop)
        if self._transactional_id is None:
            sender = Sender(network, accumulator, self._acks)
            sender.start()
        else:
            sender = await self._start_transactional(network, accumulator, self._transactional_id)
        self._running = Running(network, accumulator, sender, self._partitioner)
        sigterm.add_in_loop(self, self._deliver_before_sigterm)

    async def _deliver_before_sigterm(self) -> None:
        """Refuse new records, and deliver the others.

        This does not close: the program may now fail, and cancel all tasks in the middle of it.
        """
        if self._running is not None:
            self._prepare_close(raises_unseen=False)
            sender = self._running.sender
            sender.refusal = sender.refusal or ClientNotRunning("SIGTERM is ending the process")
            with contextlib.suppress(KafkaError):
                await self.flush(END_S)
            sender.unseen_errors.log()
            self._lifetime.abandon()
        sigterm.discard(self)

    async def _start_transactional(
        self, network: Network, accumulator: Accumulator, transactional_id: str
    ) -> TransactionalSender:
        """Start a sender that has its producer id; after an error, close the network."""
        sender = TransactionalSender(
            network,
            accumulator,
            self._acks,
            transactional_id,
            self._transaction_timeout_ms,
        )
        sender.start()
        try:
            await sender.initialize(self._max_block_ms)
        except BaseException:
            sender.close()
            await network.close()
            raise
        return sender

    async def close(self, timeout: float | None = None) -> None:
        """Deliver all sent records, then close; raises KafkaTimeout after `timeout` seconds.

        Without a timeout, this takes until each record is delivered or `delivery_timeout_ms` has
        passed. Aborts an open transaction. The producer is closed in any case.

        Raises the first error of a record whose result the program has not retrieved, except in
        transactions. `asyncio.wait` retrieves no results. In the blocking producer, any callback
        counts as a check. If another exception, except that of `sys.exit(0)`, is the reason for
        closing, the record's error is only logged.

        If an `async with` block ends with such an exception, the producer gives up after 5 seconds.
        """
        if (running := self._running) is None:
            return
        self._lifetime.check_loop()
        self._prepare_close(raises_unseen=not is_failure(sys.exception()))
        sender = running.sender
        try:
            try:
                if isinstance(sender, TransactionalSender):
                    await self._abort_within(sender, timeout)
                else:
                    await self.flush(timeout)
            finally:
                await self._stop()
            if running.raises_unseen:
                await sleep(0)  # The callbacks of the last records may still check their results.
                sender.unseen_errors.raise_first()
        finally:
            sender.unseen_errors.log()

    async def _end(self) -> None:
        self._prepare_close(raises_unseen=False)
        await self.close()

    def _prepare_close(self, *, raises_unseen: bool) -> None:
        """Decide whether `close` raises an unseen error or logs it; the first decision counts."""
        if self._running is not None and self._running.raises_unseen is None:
            self._running.raises_unseen = raises_unseen

    async def _stop(self) -> None:
        running, self._running = self._running, None
        self._lifetime.closed()
        if running is not None:  # unless another task has closed it meanwhile
            running.sender.close()
            sigterm.discard(self)
            await running.network.close()

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        """Close; after an error, for CLOSE_AFTER_ERROR_S at most, as the cluster may be down."""
        self._prepare_close(raises_unseen=not is_failure(error))
        if not is_failure(error):
            await self.close()
            return
        with contextlib.suppress(KafkaError):  # The first error is the reason for any other.
            await self.close(CLOSE_AFTER_ERROR_S)

    async def send(
        self,
        topic: str,
        value: Value | None = None,
        key: Key | None = None,
        headers: Headers | None = None,
        partition: int | None = None,
        timestamp_ms: int | None = None,
    ) -> Delivery:
        """Add a record to the buffer; return its delivery, which gives the position when awaited.

        Waits up to `max_block_ms` for free buffer memory and for the metadata of a new topic, then
        raises KafkaTimeout. Raises MessageTooLarge, and ValueError for an unknown partition. If
        this call is cancelled, the record may be written anyway.

        Keys, values and the values of headers are None, bytes, or any other buffer, such as a NumPy
        array. Only its bytes are stored, without type or shape. Text and single numbers raise
        TypeError, including those of NumPy: encode them, or use a serializer.

        An empty key counts: all records with `b""` go to the same partition. Records without a key
        go to one partition for about `batch_size_bytes`, and then to another one. `headers` are a
        dictionary or pairs.

        A batch that exceeds the topic's `max.message.bytes` is sent again in smaller batches. Only
        a single record above the limit fails, with MESSAGE_TOO_LARGE.
        """
        running = self._running
        if running is None or running.sender.refusal is not None:
            running = self._require_accepting()
        known = running.topics.get(topic)
        if (
            known is None
            or running.waiting
            or topic in running.lines
            or not (partition is None or _has_partition(known, partition))
        ):
            return await self._send_in_line((topic, value, key, headers, partition, timestamp_ms))
        raw_key, raw_value, partition, timestamp_ms = self._prepare(
            known, value, key, partition, timestamp_ms
        )
        if partition is None:
            count = len(known.partitions)
            partition = self._partitioner.partition(topic, None, count, known.available)
        # This writes straight into the batch. `_encode` and `append_all` take twice the CPU time.
        try:
            pairs = header_pairs(headers) if headers else ()
            result, batch = running.append(
                topic, partition, timestamp_ms, raw_key, raw_value, pairs, running.now_ms
            )
        except _WRONG_TYPE as error:
            raise _wrong_type(topic, raw_key, raw_value, error) from error
        if batch is None:
            content = self._content(topic, partition, raw_key, raw_value, pairs)
            span = await self._append_one(Encoded(timestamp_ms, content, topic, partition))
            return span.delivery()
        delivery = Delivery(batch.delivery, batch.builder.record_count - 1)
        if result != ADDED:
            running.sender.wake()
            if result == BATCH_FULL:
                self._partitioner.batch_full(topic)
                await _let_sender_run(delivery)
        return delivery

    async def send_and_wait(
        self,
        topic: str,
        value: Value | None = None,
        key: Key | None = None,
        headers: Headers | None = None,
        partition: int | None = None,
        timestamp_ms: int | None = None,
    ) -> RecordMetadata:
        """Send a record and wait until it is written; raises its error."""
        return await (await self.send(topic, value, key, headers, partition, timestamp_ms))

    async def send_many(
        self,
        topic: str,
        values: Iterable[Value | None],
        key: Key | None = None,
        partition: int | None = None,
        *,
        keys: Iterable[Key | None] | None = None,
    ) -> list[Delivery]:
        """Send values in order, a batch at a time; return their deliveries in order.

        `key` is for all records, and `keys` has one for each. If a record raises one of the errors
        of `send`, the earlier ones are sent, and the later ones are not. A generator may reuse the
        object that it yields. If it yields more or fewer values than there are `keys`, ValueError
        comes only after the earlier records.
        """
        deliveries: list[Any] = []

        def note(span: Span) -> None:
            deliveries.extend(repeat(None, span.records[-1].tag + 1 - len(deliveries)))
            for index, number in span.tags():
                deliveries[number] = Delivery(span.batch, index)

        records = many_arguments(topic, values, key, partition, keys)
        with self._place_for(topic) as place:
            await self._send_all(records, note, self._turn(place.in_turn))
        return deliveries

    async def send_later(
        self,
        topic: str,
        value: Value | None = None,
        key: Key | None = None,
        headers: Headers | None = None,
        partition: int | None = None,
        *,
        delay_s: float | timedelta | None = None,
        at: datetime | None = None,
    ) -> Delivery:
        """Send a record that reaches its topic after `delay_s` seconds, or at the time `at`.

        Until then, it waits in a delay topic, which this call creates if needed; the delivery gives
        the position there. A Worker of `topic` has to run to forward it. A time in the past means
        now. Raises ValueError for a time more than 366 days ahead or without a time zone, and the
        errors of `send`.

        Serializers, partitioner, headers and transactions work as with `send`. The partition is
        chosen now. The timestamp is the time at which the record reaches its topic, or -1 if the
        broker refuses the worker's clock. See docs/worker-reference.md#delayed-jobs.
        """
        due_ms, now_ms = times_ms = self._due_time(delay_s, at)
        if due_ms <= now_ms:
            return await self.send(topic, value, key, headers, partition)
        _check_topic(topic)
        with self._place_for(delay_steps.delay_topic_of(topic)) as place:
            turn = self._turn(place.finish_in_turn)
            known, waits_in = await self._topics_for_later(topic, partition)
            arguments = topic, value, key, headers, partition, None
            record = self._encode_later(waits_in, times_ms, known, arguments, None)
            return (await self._append_one(record, turn=turn)).delivery()

    async def flush(self, timeout: float | None = None) -> None:
        """Wait until every record sent so far is written or has failed.

        Without a `timeout` in seconds, this takes `delivery_timeout_ms` plus the time of one
        request at most. KafkaTimeout gives the number of unfinished records. Errors of records are
        raised by their deliveries, not here.
        """
        running = self._require_running()
        request_ms = self._network_settings.request_timeout_ms + MAX_QUOTA_DELAY_MS
        limit_ms = self._settings.delivery_timeout_ms + request_ms
        timeout_ms = limit_ms if timeout is None else int(timeout * 1000)
        deadline_ms = running.network.now_ms() + timeout_ms
        running.accumulator.close_open()
        running.sender.wake()
        sent = [batch.delivery for batch in running.accumulator.batches()]
        for delivery in sent:
            while delivery.open_count:
                if await running.sender.progress.wait(deadline_ms):
                    continue
                if left := sum(each.open_count for each in sent):
                    raise KafkaTimeout(
                        f"{left} records were not delivered within {timeout_ms} ms"
                        f"{_last_error(running)}"
                    )

    @contextlib.asynccontextmanager
    async def transaction(self) -> AsyncGenerator[None]:
        """Begin a transaction for an `async with` block: commit it at the end.

        An exception in the block aborts the transaction. So does a record that was not delivered;
        its error is raised at the end of the block. After a ProducerFenced that is not `retriable`,
        this producer cannot continue.

        A producer has one transaction at a time, with the records of all tasks that share it.
        """
        await self.begin_transaction()
        sender = self._require_transactional()
        try:
            yield
            if sender.transaction.needs_commit:  # unless the block has ended the transaction
                await self.commit_transaction()
        except BaseException as error:
            await self._abort_after(sender, error)
            raise

    async def begin_transaction(self) -> None:
        """Begin a transaction; all records belong to it until it is committed or aborted.

        First finishes the previous one, if its abort has failed or its commit was cancelled.
        """
        sender = self._require_transactional()
        await sender.finish_previous(self._max_block_ms)
        sender.begin()

    async def commit_transaction(self) -> None:
        """Deliver all records and commit; raises the error of a record that was not delivered.

        After such an error, abort the transaction. After KafkaTimeout, it may have been committed:
        call this method again, or start another producer with the same `transactional_id`.
        """
        await self._require_transactional().commit(self._max_block_ms)

    async def abort_transaction(self) -> None:
        """Abort the transaction: consumers with `read_committed` never see its records."""
        await self._require_transactional().abort(self._max_block_ms)

    async def send_offsets_to_transaction(
        self, offsets: Offsets | ConsumerRecord, group: str | GroupMetadata
    ) -> None:
        """Commit offsets of a consumer group with the transaction; its consumer must not do so.

        `offsets` are as in `Consumer.commit`. With `Consumer.group_metadata()` as `group`, the
        transaction fails if the consumer has lost its partitions to another member; a group id
        alone does not check this (KIP-447).

        With `group_metadata()`, offsets of a topic that was deleted and created again raise
        UNKNOWN_TOPIC_ID, and the transaction has to be aborted.
        """
        member = GroupMetadata(group) if isinstance(group, str) else group
        sender = self._require_transactional()
        await sender.send_offsets(committable(offsets), member, self._max_block_ms)

    async def partitions_for(self, topic: str) -> list[int]:
        """Return the topic's partitions; raises KafkaTimeout, or the error of the topic."""
        network = self._require_running().network
        return list(range(len((await network.topic(topic, self._max_block_ms)).partitions)))

    def _undelivered_count(self) -> int:
        batches = () if self._running is None else self._running.accumulator.batches()
        return sum(batch.record_count for batch in batches)

    def _require_running(self) -> Running:
        running = super()._require_running()
        self._lifetime.check_loop()
        if running.sender.error is not None:
            raise running.sender.error.with_traceback(None)
        return running

    def _require_transactional(self) -> TransactionalSender:
        sender = self._require_running().sender
        if not isinstance(sender, TransactionalSender):
            raise ValueError("this producer has no transactions: create it with a transactional_id")
        return sender

    def _require_accepting(self) -> Running:
        """Return the running parts; raises the reason why no records can be sent now."""
        running = self._require_running()
        if running.sender.refusal is not None:
            raise running.sender.refusal.with_traceback(None)
        return running

    async def _abort_after(self, sender: TransactionalSender, error: BaseException) -> None:
        """Abort after an error in the block of a transaction; log it if that fails."""
        if not sender.transaction.can_abort:
            return
        may_have_timed_out = sender.transaction.may_have_timed_out
        try:
            await sender.abort(self._max_block_ms)
        except ProducerFenced as fenced:
            if isinstance(error, KafkaError):
                raise fenced from error
            log.warning("the transaction was aborted already: %s", fenced)
        except KafkaError as failure:
            remedy = "the broker will abort it after a timeout"
            if sender.is_abort_unfinished:
                remedy = (
                    "the producer will abort it before its next transaction, "
                    "or the broker after a timeout"
                )
            log.log(
                self._FAILED_ABORT_LEVEL, "cannot abort the transaction: %s; %s", failure, remedy
            )
        else:
            if may_have_timed_out and isinstance(error, KafkaError):
                raise sender.timed_out() from error

    async def _abort_within(self, sender: TransactionalSender, timeout: float | None) -> None:
        """Abort an open transaction before the producer closes; log it if that fails."""
        if not sender.transaction.can_abort:
            return
        try:
            async with asyncio.timeout(timeout):
                await sender.abort(self._max_block_ms)
        except ProducerFenced:
            pass  # The cluster has aborted it.
        except (KafkaError, TimeoutError) as error:
            log.log(
                self._FAILED_ABORT_LEVEL,
                "cannot abort the transaction: %s; the broker will abort it after a timeout",
                str(error) or "close() timed out",
            )
        finally:
            sender.transaction.stop(ClientNotRunning("the producer was closed in a transaction"))

    def _place_for(self, topic: str) -> Place:
        _check_topic(topic)
        return Place(self._require_accepting().lines, topic)

    def _turn(self, run: Callable[[Callable[[], object]], object]) -> Turn:
        return Turn(run, self._require_running().sender.transaction_count)

    async def _send_in_line(self, arguments: Arguments) -> Delivery:
        """Send a record that may have to wait: for its topic, for memory, or for earlier calls."""
        topic, _, _, _, partition, _ = arguments
        with self._place_for(topic) as place:
            turn = self._turn(place.finish_in_turn)
            record = self._encode(await self._topic_for(topic, partition), arguments, None)
            return (await self._append_one(record, turn=turn)).delivery()

    async def _topic_for(self, topic: str, partition: int | None) -> TopicInfo:
        """Return the topic of a record, when it is known and has this partition."""
        _check_topic(topic)
        running = self._require_accepting()
        known = await running.side_topics.wait_for(topic, self._max_block_ms)
        if partition is not None and not _has_partition(known, partition):
            known = await running.network.topic_with(topic, partition, self._max_block_ms)
        return known

    def _prepare(
        self,
        known: TopicInfo,
        value: Any,
        key: Any,
        partition: int | None,
        timestamp_ms: int | None,
    ) -> tuple[bytes | None, bytes | None, int | None, int]:
        """Return the key and value as bytes, the partition and the timestamp of a record.

        The partition stays None if it is the sticky one, which is chosen when the record is added.
        """
        if self._key_serializer is not None and key is not None:
            key = self._key_serializer(key)
        if self._value_serializer is not None and value is not None:
            value = self._value_serializer(value)
        if type(value) not in PLAIN_TYPES or type(key) not in PLAIN_TYPES:
            key, value = _as_bytes(known.name, key, value)
        if timestamp_ms is None:
            timestamp_ms = int(self._wall_clock() * 1000)
        else:
            _check_timestamp(known.name, timestamp_ms)
        if partition is None and (key is not None or not self._partitioner.is_sticky):
            count = len(known.partitions)
            partition = self._partitioner.partition(known.name, key, count, known.available)
        return key, value, partition, timestamp_ms

    def _encode(self, known: TopicInfo, arguments: Arguments, tag: object) -> Encoded:
        """Check and encode a record, which cannot change afterwards. Any thread can call this."""
        topic, value, key, headers, partition, timestamp_ms = arguments
        key, value, partition, timestamp_ms = self._prepare(
            known, value, key, partition, timestamp_ms
        )
        content = self._content(topic, partition, key, value, headers)
        return make_encoded(Encoded, (timestamp_ms, content, topic, partition, tag))

    def _content(
        self,
        topic: str,
        partition: int | None,
        key: bytes | None,
        value: bytes | None,
        headers: Headers | None,
    ) -> bytes:
        """Encode key, value and headers; raises TypeError and MessageTooLarge."""
        try:
            pairs = header_pairs(headers) if headers else ()
            content = encode_content(key, value, pairs)
        except _WRONG_TYPE as error:
            raise _wrong_type(topic, key, value, error) from error
        if len(content) > self._small_bytes:
            limit_bytes = self._settings.max_record_bytes
            if record_bytes(key, value, pairs) > limit_bytes:
                raise _too_large(topic, partition, len(key or b"") + len(value or b""), limit_bytes)
        return content

    async def _send_all(
        self, records: Iterable[Arguments], on_span: OnSpan, turn: Turn = AT_ONCE
    ) -> None:
        """Append records in chunks of about one batch; their tags count from 0."""
        topics, settings = self._require_accepting().topics, self._settings
        chunk_bytes = min(settings.batch_size_bytes, BATCH_SIZE_BYTES)
        chunk_bytes = min(chunk_bytes, settings.buffer_memory_bytes // 8)
        chunk: list[Encoded] = []
        size_bytes = 0
        try:
            for number, record in enumerate(records):
                topic, _, _, _, partition, _ = record
                known = topics.get(topic)
                if known is None or not (partition is None or _has_partition(known, partition)):
                    known = await self._topic_for(topic, partition)
                chunk.append(encoded := self._encode(known, record, number))
                size_bytes += len(encoded.content) + PLACE_BYTES
                if size_bytes >= chunk_bytes:
                    full, chunk, size_bytes = chunk, [], 0
                    await self._append_all(full, on_span, turn)
                    await sleep(0)  # Otherwise the buffer would be full before the sender runs.
        except Exception:
            if chunk:
                await self._append_all(chunk, on_span, turn)
            raise
        if chunk:
            await self._append_all(chunk, on_span, turn)

    async def _append_all(self, records: list[Encoded], on_span: OnSpan, turn: Turn) -> None:
        """Append records when there is memory for all of them; raises KafkaTimeout."""
        running = self._require_accepting()
        append = partial(running.append_all, records, on_span)
        size_bytes = room_for(records)
        if not await running.sender.append_in_turn(size_bytes, append, self._max_block_ms, turn):
            if turn.is_outlived(self._require_accepting().sender.transaction_count):
                raise KafkaError.of(
                    ErrorCode.INVALID_TXN_STATE,
                    "the transaction ended while this call was waiting, so its records are left "
                    "out: await each send within its transaction",
                )
            limit_bytes = self._settings.buffer_memory_bytes
            raise KafkaTimeout(
                f"the buffer of {limit_bytes} bytes was full for {self._max_block_ms} ms: the "
                f"brokers are slow or unreachable; see buffer_memory_bytes and max_block_ms"
                f"{_last_error(running)}"
            )

    async def _append_one(
        self, record: Encoded, on_span: OnSpan | None = None, turn: Turn = AT_ONCE
    ) -> Span:
        """Append one record when there is memory for it; raises KafkaTimeout."""
        spans: list[Span] = []

        def note(span: Span) -> None:
            spans.append(span)
            if on_span is not None:
                on_span(span)

        try:
            await self._append_all([record], note, turn)
        except asyncio.CancelledError:
            for span in spans:
                span.delivery().cancel()  # The program does not get it, so it cannot check it.
            raise
        if spans[0].result == BATCH_FULL:
            await _let_sender_run(spans[0].delivery())
        return spans[0]

    def _due_time(self, delay_s: float | timedelta | None, at: datetime | None) -> tuple[int, int]:
        """Return when a delayed record is due, and the present time, in ms since 1970."""
        now_s = self._wall_clock()
        return delay_steps.due_time_ms(delay_s, at, now_s), int(now_s * 1000)

    async def _topics_for_later(
        self, topic: str, partition: int | None
    ) -> tuple[TopicInfo, DelayTopic]:
        """Return the topic of a delayed record, and its delay topic."""
        known = await self._topic_for(topic, partition)
        delay_topics = self._require_accepting().delay_topics
        if (waits_in := delay_topics.find(topic)) is None:
            waits_in = await delay_topics.prepare(topic, self._max_block_ms)
            known = await self._topic_for(topic, partition)  # It may be a new topic by now.
        return known, waits_in

    def _encode_later(
        self,
        waits_in: DelayTopic,
        times_ms: tuple[int, int],
        known: TopicInfo,
        arguments: Arguments,
        tag: object,
    ) -> Encoded:
        """Like `_encode`, for a delay topic; `times_ms` is the result of `_due_time`."""
        (topic, value, key, headers, partition, _), (due_ms, now_ms) = arguments, times_ms
        key, value, partition, _ = self._prepare(known, value, key, partition, now_ms)
        key, value = _as_bytes(topic, key, value)
        if partition is None:
            count = len(known.partitions)
            partition = self._partitioner.partition(topic, key, count, known.available)
        try:
            job = delay_steps.DelayedRecord(
                topic, partition, key, value, header_pairs(headers or ()), due_ms
            )
            waits_in.check_size(job, self._settings.compression)
            step, pairs = delay_steps.enter_step(job, now_ms)
        except _WRONG_TYPE as error:
            raise _wrong_type(topic, key, value, error) from error
        content = self._content(waits_in.name, step, key, value, pairs)
        return Encoded(now_ms, content, waits_in.name, step, tag)


async def send_records(producer: Producer, records: Iterable[Arguments], on_span: OnSpan) -> None:
    """Send records of any topics like `send_many`, without a Delivery for each.

    `on_span` gets those that were appended to one batch. The records are read one by one. If one of
    them or their iterator raises an error, all earlier ones are appended first, so another call
    with the same iterator continues behind it.
    """
    await producer._send_all(records, on_span)  # pyright: ignore[reportPrivateUsage]


def many_arguments(
    topic: str, values: Iterable[Any], key: Any, partition: int | None, keys: Iterable[Any] | None
) -> Iterable[Arguments]:
    """Return the arguments of `send` for those of `send_many`; raises ValueError or TypeError."""
    if isinstance(values, str | bytes | Mapping):  # A serializer would accept its parts.
        raise TypeError("send_many needs a list of values: for one string or dict, use send")
    if keys is None:
        pairs = zip(values, repeat(key))
    elif key is not None:
        raise ValueError("pass key for all records, or keys with one for each, but not both")
    else:
        # The keys are read first. If they share an iterator with the values, that gives an error,
        # and not keys with the values of other records.
        pairs = _with_keys(values, [*keys] if isinstance(keys, Sized) else [*map(_copy_of, keys)])
    return ((topic, value, key, None, partition, None) for value, key in pairs)


def _with_keys(values: Iterable[Any], keys: list[Any]) -> Iterator[tuple[Any, Any]]:
    """Yield each value with its key; raises ValueError as soon as their numbers differ."""
    if isinstance(values, Sized) and len(values) != len(keys):
        raise ValueError(f"send_many has got {len(keys)} keys for {len(values)} values")
    count = 0
    for count, value in enumerate(values, 1):
        if count > len(keys):
            raise ValueError(f"send_many has got {len(keys)} keys for more values than that")
        yield value, keys[count - 1]
    if count < len(keys):
        raise ValueError(f"send_many has got {len(keys)} keys for {count} values")


def _copy_of(key: Any) -> Any:
    """Return a key that stays as it is, even if its generator reuses the object."""
    return key.tobytes() if isinstance(key, memoryview) else copy.deepcopy(key)


class Running:
    """The parts of a started producer, with direct references to what send() needs."""

    __slots__ = (
        "accumulator",
        "append",
        "bulk",
        "delay_topics",
        "lines",
        "network",
        "now_ms",
        "partitioner",
        "raises_unseen",
        "sender",
        "side_topics",
        "topics",
        "waiting",
    )

    def __init__(
        self, network: Network, accumulator: Accumulator, sender: Sender, partitioner: Partitioner
    ) -> None:
        self.network = network
        self.accumulator = accumulator
        self.sender = sender
        self.partitioner = partitioner
        self.raises_unseen: bool | None = None
        self.topics: dict[str, TopicInfo] = network.metadata.topics
        self.append = accumulator.append
        self.waiting = sender.waiting
        self.lines: Lines = {}
        self.now_ms = partial(_now_in_loop_ms, network)
        self.side_topics = SideTopics(network, partial(_has_records_for, accumulator))
        self.delay_topics = DelayTopics(network, self.side_topics)
        self.bulk = BulkAppender(accumulator, partitioner, self.topics, self.now_ms)

    def append_all(self, records: list[Encoded], on_span: OnSpan) -> None:
        """Append records for which there is room."""
        for span in self.bulk.append(records):
            on_span(span)
            if span.result != ADDED:
                self.sender.wake()
                self._note_delayed(span)

    def _note_delayed(self, span: Span) -> None:
        """Count a new or full batch of a delay topic for the topic that its records will reach."""
        if (topic := self.delay_topics.targets.get(span.batch.topic)) is not None:
            self.network.metadata.use([topic], self.now_ms())
            if span.result == BATCH_FULL:
                self.partitioner.batch_full(topic)


async def _let_sender_run(delivery: Delivery) -> None:
    """Yield after a full batch, since a loop of sends would fill the buffer first."""
    try:
        await sleep(0)
    except asyncio.CancelledError:
        delivery.cancel()  # The program does not get this delivery, so it cannot check it.
        raise


def _has_records_for(accumulator: Accumulator, topic: str) -> bool:
    return any(batch.topic == topic for batch in accumulator.batches())


def _now_in_loop_ms(network: Network) -> int:
    """Return the time for a new batch; raises ClientNotRunning in another event loop.

    A check for each record would take a large part of the time of `send`.
    """
    require_loop(network.loop)
    return network.now_ms()


def _last_error(running: Running) -> str:
    """Return the last error of an unfinished batch, as the end of a timeout message."""
    errors = map(running.sender.last_error, running.accumulator.batches())
    return next((f"; {error}" for error in errors if error is not None), "")


def _acks(acks: Acks) -> int:
    """Return the number in the protocol, -1 for "all"."""
    if acks not in ("all", -1, 0, 1):
        raise ValueError(f'acks must be "all", 1 or 0, not {acks!r}')
    return -1 if acks == "all" else acks


def _compression(name: CompressionName | None) -> int:
    """Return the codec's number in the protocol."""
    try:
        return int(CompressionType[name or "none"])
    except KeyError:
        names = ", ".join(each.name for each in CompressionType)
        raise ValueError(f"compression_type must be one of {names}, not {name!r}") from None


def _as_bytes(topic: str, key: Any, value: Any) -> tuple[bytes | None, bytes | None]:
    """Convert a key and a value that may be any buffers; raises TypeError."""
    try:
        return as_bytes(key), value_as_bytes(value)
    except (TypeError, ValueError) as error:
        raise _wrong_type(topic, key, value, error) from error


def _check_topic(topic: Any) -> None:
    """Refuse empty names and other types; the broker checks the rest."""
    if not isinstance(topic, str):
        raise TypeError(f"a topic name must be a str, not {topic!r}")
    if not topic:
        raise ValueError("a topic name must not be empty")


def _has_partition(topic: TopicInfo, partition: Any) -> bool:
    if not isinstance(partition, int):
        raise TypeError(f"a partition of topic {topic.name} must be an int, not {partition!r}")
    return 0 <= partition < len(topic.partitions)


def _check_timestamp(topic: str, timestamp_ms: Any) -> None:
    if not isinstance(timestamp_ms, int):
        raise TypeError(f"timestamp_ms for topic {topic} must be an int, not {timestamp_ms!r}")
    if not NO_TIMESTAMP <= timestamp_ms <= MAX_TIMESTAMP_MS:
        limits = f"0 to {MAX_TIMESTAMP_MS}, in ms since 1970"
        raise ValueError(f"timestamp_ms for topic {topic} must be {limits}, not {timestamp_ms}")


def _too_large(topic: str, partition: int | None, size_bytes: int, limit_bytes: int) -> KafkaError:
    name = topic if partition is None else f"{topic}-{partition}"
    message = (
        f"a record of {size_bytes} bytes for {name} exceeds "
        f"max_request_bytes={limit_bytes}: raise it, and max.message.bytes of the topic; or send "
        f"less at a time"
    )
    return KafkaError.of(ErrorCode.MESSAGE_TOO_LARGE, message)


def _wrong_type(topic: str, key: Any, value: Any, error: Exception) -> TypeError:
    if all(isinstance(each, bytes | bytearray | memoryview | None) for each in (key, value)):
        return TypeError(f"the headers for {topic} must be pairs of str and bytes ({error})")
    types = f"key {type(key).__name__}, value {type(value).__name__}"
    return TypeError(
        f"a record for {topic} has {types}: key and value must be bytes or None; encode them, or "
        f"give key_serializer and value_serializer ({error})"
    )

"""The producer: buffers records, and sends them in batches in the background.

    send ──> partitioner ──> accumulator ──> sender ──> broker
      └── Delivery <────────────────────────────┘ RecordMetadata, or the error

`await producer.send(...)` waits only for free buffer memory and, once per topic, for metadata. It
returns a Delivery; await this to know that the record is written. The defaults give the strongest
guarantees of Kafka: `acks="all"`, and no duplicates from retries (KIP-98).

Invariants:

- Records of one partition are written in the order in which their calls began, also if these wait.
- Every delivery ends within `delivery_timeout_ms` plus the time of one request.
- Every wait for the cluster has a time limit, and a timeout error that names what was missing.
- The error of a record is raised by its delivery, or else by `flush` or `close`.
- Memory use: `buffer_memory_bytes` for encoded records, the overhead that produce/accumulator
  describes, and for each broker one request of `max_request_bytes` that waits for the socket.

With a `transactional_id`, records are sent in transactions, which a `TransactionalSender` runs.
`send_later` writes to a delay topic, from which a Worker forwards the record (see delay/steps).

Left out: two-phase commit (KIP-939).
"""

import asyncio
import contextlib
import logging
import math
import sys
import time
from asyncio.tasks import current_task, sleep
from collections.abc import AsyncGenerator, Callable, Iterable, MutableSequence
from datetime import datetime, timedelta
from functools import partial
from random import Random
from types import TracebackType
from typing import TYPE_CHECKING, Any, Final, Generic, Literal, Self, TypeGuard, TypeVar, Unpack

from ..protocol.compression import CompressionType
from ..protocol.errors import ErrorCode, KafkaError
from ..protocol.records import encode_record_headers
from ..transport.connection import MAX_QUOTA_DELAY_MS
from .administration.side_topics import SideTopics, configs_of
from .client import Client
from .delay import steps as delay_steps
from .delay.topic import DelayTopic, DelayTopics
from .errors import ClientNotRunning, KafkaTimeout, ProducerFenced
from .foreign_methods import ForeignMethod
from .group.offsets import GroupMetadata, Offsets
from .lifecycle.lifetime import END_S
from .lifecycle.process_end import sigterm
from .lifecycle.tasks import require_loop
from .network.metadata import TopicInfo
from .network.network import Network
from .options.config import suggest_keywords
from .options.security_options import SecurityOptions
from .produce.accumulator import ADDED, BATCH_FULL, Accumulator, AccumulatorSettings
from .produce.buffers import PLAIN_TYPES, as_bytes, header_pairs, value_as_bytes
from .produce.bulk import OVERHEAD_BYTES, BulkAppender, Checked, Columns, Results, Span
from .produce.call_order import Lines, Place
from .produce.delivery import Delivery
from .produce.expiry import Configs, ExpiryWarnings, looks_like_seconds
from .produce.linger import DEFAULT_LINGER_MS
from .produce.partitioner import Partitioner, PartitionerName, PartitionFunction
from .produce.sender import Sender
from .produce.table import Arguments, Headers, Table, many_arguments
from .produce.transactional_sender import TransactionalSender
from .produce.unseen_errors import is_failure
from .record import ProducerRecord, RecordMetadata, Records

log = logging.getLogger(__name__)

# Without the bound, pyright takes the parameter of a lambda for an `object`.
Key = TypeVar("Key", bound=Any, contravariant=True, default=Any)
Value = TypeVar("Value", bound=Any, contravariant=True, default=Any)
CompressionName = Literal["none", "gzip", "snappy", "lz4", "zstd"]
Acks = Literal["all", -1, 0, 1]
Serializer = Callable[[Value], bytes | None]
type OnSpan = Callable[[Span], object]

BATCH_SIZE_BYTES: Final = 64 << 10  # Kafka's 16 KiB halve the throughput at the same latency.
BUFFER_MEMORY_BYTES: Final = 32 << 20
MAX_REQUEST_BYTES: Final = 1 << 20  # also the largest record; the default limit of brokers
CHUNK_BYTES: Final = 128 << 10
"""How much of many records is appended in one step, which delays all other tasks."""
CLOSE_AFTER_ERROR_S: Final = 5.0
NO_TIMESTAMP: Final = -1
MAX_TIMESTAMP_MS: Final = 2**63 - 1
_NO_HEADERS: Final = encode_record_headers(())
_WRONG_TYPE: Final = (TypeError, ValueError, AttributeError, OverflowError)


class Producer(Client["Running"], Generic[Key, Value]):
    """Writes records; one per program is enough, since all tasks of its event loop can share it."""

    _FAILED_ABORT_LEVEL = logging.WARNING
    """A worker's own producers log less: the user has opened no transaction, and need not act."""
    _WARNS_OF_EXPIRY = True
    """Whether to warn of records that are older than the retention; a command may check itself."""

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
        check_timestamp_unit: bool = True,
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
            acks: The acknowledgement to wait for: "all", 1 or 0. With 1 or 0, records can be lost
                or duplicated; see docs/replication.md#acknowledgements-acks.
            enable_idempotence: Prevents retries from duplicating or reordering records. By default,
                it is on if `acks` is "all".
            enable_gapless_guarantee: Stop the producer when a record fails, so that no later record
                of its partition is written. It has no effect in transactions.
            compression_type: "gzip", "snappy", "lz4" or "zstd".
            linger_ms: How long a batch waits for more records. If you do not set it, a program that
                awaits each record before it sends the next has no such wait, unless `acks` is 0.
            batch_size_bytes: The maximum size of a batch.
            buffer_memory_bytes: The memory for records that are not delivered yet.
            max_request_bytes: The maximum size of a record and of a request. Requests with several
                batches never exceed 8 MiB.
            partitioner: Chooses the partition of a record: "murmur2" as in Java,
                "consistent_random" as in librdkafka, "round_robin", or a function. The function
                gets the key, all partitions, and those with a leader.
            key_serializer, value_serializer: A function from an object to bytes.
            check_timestamp_unit: Refuse a `timestamp_ms` with ten digits, which looks like seconds.
                Set it to False to copy existing records with whatever timestamps they have.
            transactional_id: Names the producer across restarts; each running producer needs its
                own. With it, records can be sent only in transactions.
            transaction_timeout_ms: The time after which the cluster aborts a transaction, so that
                consumers do not wait for a crashed producer.
            max_block_ms: The longest time that `send` waits for buffer memory or metadata, and that
                a transaction waits for its coordinator.
            delivery_timeout_ms: The time limit for delivering a record, including retries. A
                request that is already in flight may still take `request_timeout_ms`.
            wall_clock: Replaces the system clock in tests. It returns seconds since 1970.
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
        self._partitioner = Partitioner(partitioner, self._random)
        self._key_serializer = key_serializer
        self._value_serializer = value_serializer
        self._has_serializers = key_serializer is not None or value_serializer is not None
        self._max_block_ms = max_block_ms
        self._wall_clock = wall_clock
        self._checks_timestamp_unit = check_timestamp_unit
        self._chunk_bytes = min(CHUNK_BYTES, 2 * batch_size_bytes, buffer_memory_bytes // 8)

    async def start(self) -> Self:
        """Connect to the cluster; raises CannotConnect or KafkaTimeout.

        With a `transactional_id`, this aborts the open transaction of an earlier producer with the
        same id. That producer's next call raises ProducerFenced.
        """
        await super().start()
        return self

    async def _start(self) -> None:
        if self._running is not None:
            return
        network = self._new_network()
        await network.start()
        accumulator = Accumulator(self._settings, network.loop)
        if (name := self._transactional_id) is None:
            sender = Sender(network, accumulator, self._acks)
            sender.start()
        else:
            timeout_ms = self._transaction_timeout_ms
            sender = TransactionalSender(network, accumulator, self._acks, name, timeout_ms)
            sender.start()
            try:
                await sender.initialize(self._max_block_ms)
            except BaseException:
                sender.close()
                await network.close()
                raise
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
                await self.flush(END_S, raise_errors=False)
            sender.unseen_errors.log()
            self._lifetime.abandon()
        sigterm.discard(self)

    async def close(self, timeout: float | None = None) -> None:
        """Deliver all sent records, then close; raises KafkaTimeout after `timeout` seconds.

        This aborts an open transaction. The producer is closed even if this raises an error.

        Like `flush`, this raises the error of a failed record that the program has not seen.

        If the producer is closed because of another exception, it only logs the record's error. An
        `async with` block then waits at most 5 seconds for the remaining records.
        """
        if (running := self._running) is None:
            return
        self._lifetime.check_loop()
        self._prepare_close(raises_unseen=not is_failure(sys.exception()))
        sender = running.sender
        deadline_ms = running.network.now_ms() + (math.inf if timeout is None else timeout * 1000)
        try:
            try:
                if isinstance(sender, TransactionalSender):
                    await self._abort_within(sender, timeout)
                else:
                    await self.flush(timeout, raise_errors=False)
                await running.expiry.finish(deadline_ms)
            finally:
                await self._stop()
            if running.raises_unseen:
                await running.raise_unseen()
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
        """Add a record to the buffer; return a Delivery, which you can await for its offset.

        Waits up to `max_block_ms` for buffer memory and for the topic's metadata, then raises
        KafkaTimeout. Raises MessageTooLarge for a record above `max_request_bytes`. If this call is
        cancelled, the record may be written anyway.

        Without serializers, keys and values are None, bytes, or another buffer, such as a NumPy
        array. An array is stored without its type or shape. `headers` are a dictionary or pairs.

        The default partitioner treats `b""` as a key like any other. It sends records without a key
        to one partition for about `batch_size_bytes`, and then to another one.

        `timestamp_ms` is in milliseconds since 1970; a number that looks like seconds raises
        ValueError. Retention counts from it, so a record that is already older than the topic's
        `retention.ms` is soon deleted.
        """
        running = self._running or self._require_running()
        # `Running.topic` would be another call for each record.
        known = running.topics.get(topic) if partition is None else running.topic(topic, partition)
        if known is None or running.sender.refusal or running.waiting or topic in running.lines:
            return await self._send_in_line((topic, value, key, headers, partition, timestamp_ms))
        record = self._check(known, topic, value, key, headers, partition, timestamp_ms)
        size, _, count, partition, time_ms, raw_key, raw_value, encoded, _ = record
        if partition is None:
            partition = self._partitioner.partition(topic, raw_key, count, known.available)
        # This writes straight into the batch. `append_all` is much slower for a single record.
        result, batch = running.accumulator.append(
            topic, partition, time_ms, raw_key, raw_value, encoded, size, running.now_ms
        )
        if batch is None:
            return (await self._append_one(record)).delivery()
        if batch.delivery.last_sender() is not current_task():
            batch.delivery.note_sender(current_task())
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
    ) -> MutableSequence[Delivery]:
        """Send a record for each of the values; return their deliveries in the same order.

        `key` is one key for all records, and `keys` has one for each. If this raises an error at
        one value, the earlier values are sent, and the later ones are not.

        Other calls that send to the same topic wait until this one ends, even beyond
        `max_block_ms`. So give a long import a producer of its own.
        """
        records, spans = many_arguments(topic, values, key, partition, keys), list[Span]()
        with self._place_for(topic, is_single=False) as place:
            await self._send_all(records, spans.append, place)
        return Results[Delivery].of(spans, Delivery)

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

        Until then, for at most 366 days, the record waits in a delay topic, and the delivery gives
        its position there. A Worker of `topic` has to run to forward it; see
        docs/worker-reference.md#delayed-jobs. A time in the past means now.

        The record's partition is chosen now. Its timestamp is the time at which it reaches its
        topic, or -1 if the broker refuses that timestamp because the worker's clock is wrong.
        """
        due_ms, now_ms = times_ms = self._due_time(delay_s, at)
        if due_ms <= now_ms:
            return await self.send(topic, value, key, headers, partition)
        _check_topic(topic)
        with self._place_for(delay_steps.delay_topic_of(topic), is_single=True) as place:
            waits_in = await self._delay_topic_for(topic, partition)
            known = await self._topic_for(topic, partition)
            arguments = topic, value, key, headers, partition, None, None
            record = self._check_later(waits_in, times_ms, known, *arguments)
            return (await self._append_one(record, place=place)).delivery()

    async def flush(self, timeout: float | None = None, *, raise_errors: bool = True) -> None:
        """Wait until every record sent so far is written; raises the error of one that has failed.

        This raises KafkaTimeout after `timeout` seconds. In a transaction, the commit raises the
        errors of records, and this method does not.

        An error is raised only once, and only if the program has not retrieved the record's result.
        `asyncio.wait` does not retrieve results, but a callback on a blocking producer's future
        does. To check the results yourself afterwards, pass `raise_errors=False`.

        If tasks or threads share the producer, each one gets the errors of its own records, so call
        `flush` in the one that has called `send`. It also raises the error of another one's record,
        unless that sender is waiting in `flush` itself, or has already got the error.
        """
        await self._flush_for(current_task(), timeout, raise_errors)

    async def _flush_for(self, caller: object, timeout: float | None, raise_errors: bool) -> None:
        running = self._require_running()
        if not raise_errors:
            await self._wait_for_outcomes(running, timeout)
            return
        with running.sender.unseen_errors.flushing(caller):
            await self._wait_for_outcomes(running, timeout)
            await running.raise_unseen(caller)

    async def _wait_for_outcomes(self, running: Running, timeout: float | None) -> None:
        """Wait until every record sent so far is written or has failed; raises KafkaTimeout."""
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
                        f"{running.last_error()}"
                    )

    @contextlib.asynccontextmanager
    async def transaction(self) -> AsyncGenerator[None]:
        """Begin a transaction for an `async with` block, and commit it at the end.

        An exception in the block aborts the transaction. So does a record that fails, and the end
        of the block then raises its error. A producer has one transaction at a time, which includes
        the records of all tasks that share the producer.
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

        If the abort of the previous transaction has failed, or the call that committed it was
        cancelled, this method first completes that abort or commit.
        """
        sender = self._require_transactional()
        await sender.finish_previous(self._max_block_ms)
        sender.begin()

    async def commit_transaction(self) -> None:
        """Deliver all records and commit; raises the error of a record that was not delivered.

        See docs/producer-reference.md#errors-of-transactions.
        """
        await self._require_transactional().commit(self._max_block_ms)

    async def abort_transaction(self) -> None:
        """Abort the transaction: consumers with `read_committed` never see its records."""
        await self._require_transactional().abort(self._max_block_ms)

    async def send_offsets_to_transaction(
        self, offsets: Offsets | Records, group: str | GroupMetadata
    ) -> None:
        """Commit offsets of a consumer group as part of the transaction.

        `offsets` are as in `Consumer.commit`. Pass `Consumer.group_metadata()` as `group`, so that
        the transaction fails if the consumer has lost its partitions to another member (KIP-447).

        With `group_metadata()`, this also raises RuntimeError if the offsets would skip records
        whose offsets were sent to an aborted transaction. So call it first in each transaction; see
        docs/client.md#transactions. With only a group id, neither is checked.
        """
        member = GroupMetadata(group) if isinstance(group, str) else group
        sender = self._require_transactional()
        await sender.send_offsets(offsets, member, self._max_block_ms)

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

    def _place_for(self, topic: str, *, is_single: bool) -> Place:
        _check_topic(topic)
        running = self._require_accepting()
        return Place(running.lines, topic, running.sender.transaction_count, is_single=is_single)

    async def _send_in_line(self, arguments: Arguments) -> Delivery:
        """Send a record that may have to wait: for its topic, for memory, or for earlier calls."""
        topic, _, _, _, partition, _ = arguments
        with self._place_for(topic, is_single=True) as place:
            record = self._check(await self._topic_for(topic, partition), *arguments)
            return (await self._append_one(record, place=place)).delivery()

    async def _topic_for(self, topic: str, partition: int | None) -> TopicInfo:
        """Return the topic of a record, when it is known and has this partition."""
        _check_topic(topic)
        running = self._require_accepting()
        known = await running.side_topics.wait_for(topic, self._max_block_ms)
        if partition is not None and not _has_partition(known, partition):
            known = await running.network.topic_with(topic, partition, self._max_block_ms)
        return known

    def _check(
        self,
        known: TopicInfo,
        topic: str,
        value: Any,
        key: Any,
        headers: Headers | None,
        partition: int | None,
        time_ms: int | None,
        tag: object = None,
        is_serialized: bool = False,
    ) -> Checked:
        """Serialize and check a record, which cannot change afterwards; for any thread.

        The partition stays None if the sticky partitioner chooses it, when the record is added.
        This runs for every record, so the usual one needs no further call.
        """
        is_plain = type(value) is bytes and (key is None or type(key) is bytes)
        if (self._has_serializers or not is_plain) and not is_serialized:
            key, value = self._serialize(topic, key, value)
        if time_ms is None:
            time_ms = math.trunc(self._wall_clock() * 1000)  # `int` takes twice as long.
        else:
            _check_timestamp(topic, time_ms)
            now_ms = self._wall_clock() * 1000
            if self._checks_timestamp_unit and looks_like_seconds(time_ms, now_ms):
                raise _in_seconds(topic, time_ms)
            if time_ms >= 0 and self._WARNS_OF_EXPIRY and (running := self._running):
                running.expiry.note(known.name, now_ms - time_ms)
        count = len(known.partitions)
        if partition is None and not self._partitioner.is_sticky:
            partition = self._partitioner.partition(topic, key, count, known.available)
        try:
            encoded = encode_record_headers(header_pairs(headers)) if headers else _NO_HEADERS
        except _WRONG_TYPE as error:
            raise _wrong_type(topic, key, value, error) from error
        data_bytes = (len(key) if key else 0) + (len(value) if value else 0)
        size = data_bytes + len(encoded) + OVERHEAD_BYTES
        if size > self._settings.max_record_bytes:
            raise _too_large(topic, partition, data_bytes, self._settings.max_record_bytes)
        return size, topic, count, partition, time_ms, key, value, encoded, tag

    def _serialize(self, topic: str, key: Any, value: Any) -> tuple[bytes | None, bytes | None]:
        """Return the key and the value as bytes; raises TypeError, or a serializer's error."""
        if self._key_serializer is not None and key is not None:
            key = bytes(key) if type(key) is _Serialized else self._key_serializer(key)
        if self._value_serializer is not None and value is not None:
            value = bytes(value) if type(value) is _Serialized else self._value_serializer(value)
        if type(value) in PLAIN_TYPES and type(key) in PLAIN_TYPES:
            return key, value
        try:
            return as_bytes(key), value_as_bytes(value)
        except (TypeError, ValueError) as error:
            raise _wrong_type(topic, key, value, error) from error

    def _snapshot(
        self, topic: str, value: Any, key: Any, headers: Headers | None, *rest: int | None
    ) -> ProducerRecord:
        key, value = self._serialize(topic, key, value)
        try:
            headers = header_pairs(headers) if headers else None
        except _WRONG_TYPE as error:
            raise _wrong_type(topic, key, value, error) from error
        if self._key_serializer is not None and key is not None:
            key = _Serialized(key)
        if self._value_serializer is not None and value is not None:
            value = _Serialized(value)
        return ProducerRecord(topic, value, key, headers, *rest)

    def _is_plain(self, records: Iterable[Arguments]) -> TypeGuard[Table]:
        """Return whether this is a table in which no record needs a call, or raises an error."""
        return (
            isinstance(records, Table)
            and not self._has_serializers
            and (self._partitioner.is_sticky or records.partition is not None)
            and 0 < records.largest_bytes <= self._settings.max_record_bytes
        )

    async def _send_all(
        self, records: Iterable[Arguments], on_span: OnSpan, place: Place | None = None
    ) -> None:
        """Append records in chunks; their tags count from 0."""
        if not self._is_plain(records):
            await self._send_each(records, on_span, place)
            return
        for numbers in records.chunks(self._chunk_bytes):
            if numbers.start:
                await sleep(0)  # Otherwise the buffer would be full before the sender runs.
            known = await self._topic_for(records.topic, records.partition)
            chunk = records.columns(numbers, len(known.partitions), int(self._wall_clock() * 1000))
            await self._append_all(chunk, on_span, place)

    async def _send_each(
        self, records: Iterable[Arguments], on_span: OnSpan, place: Place | None
    ) -> None:
        """Check one record after the other; before an error, append the earlier ones."""
        running, size_bytes = self._require_accepting(), 0
        chunk: list[Any] = []
        try:
            for number, (topic, value, key, headers, partition, time_ms) in enumerate(records):
                known = running.topic(topic, partition) or await self._topic_for(topic, partition)
                checked = self._check(known, topic, value, key, headers, partition, time_ms, number)
                chunk += checked
                size_bytes += checked[0]
                if size_bytes >= self._chunk_bytes:
                    full, chunk, size_bytes = chunk, [], 0
                    await self._append_all(Columns.of(full), on_span, place)
                    await sleep(0)
        except Exception:
            if chunk:
                await self._append_all(Columns.of(chunk), on_span, place)
            raise
        if chunk:
            await self._append_all(Columns.of(chunk), on_span, place)

    async def _append_all(self, records: Columns, on_span: OnSpan, place: Place | None) -> None:
        """Append records when there is memory for all of them; raises KafkaTimeout."""
        running, task = self._require_accepting(), current_task()

        def note(span: Span) -> None:
            span.batch.note_sender(task)
            on_span(span)

        append = partial(running.append_all, records, note)
        size_bytes = sum(records.sizes)
        if not await running.sender.append_in_turn(size_bytes, append, self._max_block_ms, place):
            transaction_count = self._require_accepting().sender.transaction_count
            if place is not None and place.transaction_count != transaction_count:
                raise KafkaError.of(
                    ErrorCode.INVALID_TXN_STATE,
                    "the transaction ended while this call was waiting, so its records are left "
                    "out: await each send within its transaction",
                )
            limit_bytes = self._settings.buffer_memory_bytes
            raise KafkaTimeout(
                f"the buffer of {limit_bytes} bytes was full for {self._max_block_ms} ms: the "
                f"brokers are slow or unreachable; see buffer_memory_bytes and max_block_ms"
                f"{running.last_error()}"
            )

    async def _append_one(
        self, record: Checked, on_span: OnSpan | None = None, place: Place | None = None
    ) -> Span:
        """Append one record when there is memory for it; raises KafkaTimeout."""
        spans: list[Span] = []

        def note(span: Span) -> None:
            spans.append(span)
            if on_span is not None:
                on_span(span)

        try:
            await self._append_all(Columns.of(record), note, place)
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

    async def _delay_topic_for(self, topic: str, partition: int | None) -> DelayTopic:
        """Return the delay topic of a topic. Preparing it may create that topic again."""
        await self._topic_for(topic, partition)
        delay_topics = self._require_accepting().delay_topics
        return delay_topics.find(topic) or await delay_topics.prepare(topic, self._max_block_ms)

    def _check_later(
        self, waits_in: DelayTopic, times_ms: tuple[int, int], known: TopicInfo, *arguments: Any
    ) -> Checked:
        """Like `_check`, for a delay topic; `times_ms` is the result of `_due_time`."""
        (topic, value, key, headers, partition, _, tag), (due_ms, now_ms) = arguments, times_ms
        key, value = self._serialize(topic, key, value)
        if partition is None:
            count = len(known.partitions)
            partition = self._partitioner.partition(topic, key, count, known.available)
        try:
            delayed = delay_steps.DelayedRecord(
                topic, partition, key, value, header_pairs(headers or ()), due_ms
            )
            waits_in.check_size(delayed, self._settings.compression)
            step, pairs = delay_steps.enter_step(delayed, now_ms)
        except _WRONG_TYPE as error:
            raise _wrong_type(topic, key, value, error) from error
        return self._check(known, waits_in.name, value, key, pairs, step, now_ms, tag, True)


async def send_records(producer: Producer, records: Iterable[Arguments], on_span: OnSpan) -> None:
    """Send records of any topics like `send_many`, without a Delivery for each.

    `on_span` gets those that were appended to one batch. The records are read one by one. If one of
    them or their iterator raises an error, all earlier ones are appended first, so another call
    with the same iterator continues behind it.
    """
    await producer._send_all(records, on_span)  # pyright: ignore[reportPrivateUsage]


class _Serialized(bytes):
    """A key or value that the producer's serializer has returned, and must not get again."""


def snapshot_of(producer: Producer, record: ProducerRecord) -> ProducerRecord:
    """Return a serialized copy of a record, which this producer can send later.

    Raises TypeError, or a serializer's error.
    """
    return producer._snapshot(*record)  # pyright: ignore[reportPrivateUsage]


class Running:
    """The parts of a started producer, with direct references to what send() needs."""

    def __init__(
        self, network: Network, accumulator: Accumulator, sender: Sender, partitioner: Partitioner
    ) -> None:
        self.network = network
        self.accumulator = accumulator
        self.sender = sender
        self.partitioner = partitioner
        self.raises_unseen: bool | None = None
        self.topics: dict[str, TopicInfo] = network.metadata.topics
        self.waiting = sender.waiting
        self.lines: Lines = {}
        self.now_ms = self._now_ms
        self.side_topics = SideTopics(network, self._has_records_for)
        self.delay_topics = DelayTopics(network, self.side_topics)
        self.expiry = ExpiryWarnings(network, partial(_configs_of, network))
        self.bulk = BulkAppender(accumulator, partitioner, self.topics, self.now_ms)

    def topic(self, name: str, partition: int | None) -> TopicInfo | None:
        """Return a record's topic, in any thread; None if it takes a look-up, or is refused."""
        known = self.topics.get(name)
        if known is None or self.sender.refusal is not None:
            return None
        return known if partition is None or _has_partition(known, partition) else None

    def _now_ms(self) -> int:
        """Return the time for a new batch; raises ClientNotRunning in another event loop.

        A check for each record would take a large part of the time of `send`.
        """
        require_loop(self.network.loop)
        return self.network.now_ms()

    def last_error(self) -> str:
        """Return the last error of an unfinished batch, as the end of a timeout message."""
        errors = map(self.sender.last_error, self.accumulator.batches())
        return next((f"; {error}" for error in errors if error is not None), "")

    async def raise_unseen(self, caller: object = None) -> None:
        """Raise the error of a record that the program, or this task or thread, has not seen."""
        if self.sender.unseen_errors.has_batches:
            await sleep(0)  # The callbacks of the last records may still check their results.
        self.sender.unseen_errors.raise_first(caller)

    def append_all(self, records: Columns, on_span: OnSpan) -> None:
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

    def _has_records_for(self, topic: str) -> bool:
        return any(batch.topic == topic for batch in self.accumulator.batches())


async def _let_sender_run(delivery: Delivery) -> None:
    """Yield after a full batch, since a loop of sends would fill the buffer first."""
    try:
        await sleep(0)
    except asyncio.CancelledError:
        delivery.cancel()  # The program does not get this delivery, so it cannot check it.
        raise


async def _configs_of(network: Network, topic: str) -> Configs:
    [entries] = await configs_of(network, [topic], network.settings.request_timeout_ms)
    return {name: each.value for name, each in entries.items()}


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


def _in_seconds(topic: str, timestamp_ms: int) -> ValueError:
    return ValueError(
        f"timestamp_ms={timestamp_ms} for topic {topic} looks like seconds. As milliseconds it is "
        "in 1970, so retention may delete the record at once: multiply it by 1000. To copy records "
        "that have such timestamps, create the Producer with check_timestamp_unit=False"
    )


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

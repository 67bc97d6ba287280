"""Exactly-once processing: the handlers' output and the offsets of a worker commit together.

    finished records ──> one transaction: their output, then the offsets ──> committed, or aborted

An offset is committed only when all records below it are done, so the output of a later record
waits in the ledger until then. If a transaction is aborted, the same output is written again in the
next one, also by the next `run`, without another call of the handlers.

Some output can never be written: it is too large, has a wrong type, or names no existing topic. An
error from a broker does not tell which one it is, because it fails a whole batch. So the worker
splits the outputs in two parts, commits each, and splits again what fails, until it has found the
output. That one goes to `on_unwritable`. A dead letter that cannot be written in any of its forms
holds back the offset of its partition, until a later commit writes it.

When the consumer has lost its partitions, brokers refuse its offsets by their generation (KIP-447),
and the transaction is aborted: the next owner handles these records.
"""

import logging
from collections.abc import Callable, Collection
from dataclasses import replace
from random import Random
from typing import Final, cast

from ...client.administration.permissions import is_denial
from ...client.administration.remedy import Remedy, add_remedy
from ...client.consume.feed import PartitionFeed
from ...client.consumer import Consumer
from ...client.copies import COMPRESSION, MAX_RECORD_BYTES, is_refusal, without_timestamp
from ...client.errors import KafkaTimeout, ProducerFenced
from ...client.produce.delivery import Delivery
from ...client.producer import Producer, snapshot_of
from ...client.record import ProducerRecord
from ...protocol.acl_command import grant
from ...protocol.errors import ErrorCode, KafkaError
from ...protocol.topic_partition import TopicPartition
from ..dead_letters.letter import is_pointer
from ..dead_letters.writing import LetterWriter
from .commits import ABORT_S, WorkCommits
from .ledger import Commits, OffsetWork, Output, WorkLedger

log = logging.getLogger("minikafka.client.work.partitions.transactions")

TRANSACTION_TIMEOUT_MS: Final = 10_000
"""After a crash, readers of committed records wait this long (the value of Kafka Streams)."""
_PRODUCER_ENDED: Final = frozenset(
    {ErrorCode.PRODUCER_FENCED, ErrorCode.INVALID_PRODUCER_ID_MAPPING, ErrorCode.INVALID_TXN_STATE}
)
"""The errors after which the worker creates a new transactional producer.

No other worker has its transactional id, so nobody has fenced it. The cluster has aborted a slow
transaction, or has expired the id.
"""
_OUTPUT_REFUSED: Final = frozenset(
    {
        ErrorCode.INVALID_RECORD,
        ErrorCode.INVALID_TIMESTAMP,
        ErrorCode.INVALID_TOPIC_EXCEPTION,
        ErrorCode.MESSAGE_TOO_LARGE,
        ErrorCode.POLICY_VIOLATION,
        ErrorCode.RECORD_LIST_TOO_LARGE,
        ErrorCode.TOPIC_AUTHORIZATION_FAILED,
        ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
        ErrorCode.UNSUPPORTED_FOR_MESSAGE_FORMAT,
    }
)
"""The errors that are due to a record or its topic, not to the state of cluster or producer."""


class _Unwritable(Exception):
    """A record that a handler returned, or a dead letter, cannot be written in the transaction."""

    def __init__(self, reason: Exception, split: int) -> None:
        self.reason = reason
        self.split = split
        """How many of the outputs to try on their own next; 0 if the first one is the cause."""


class WorkTransactions(WorkCommits):
    """Commits the offsets of one worker, and the output of its handlers, in transactions."""

    def __init__(
        self,
        consumer: Consumer,
        feed: PartitionFeed,
        ledger: WorkLedger,
        on_refused: Callable[[BaseException], None],
        on_unwritable: Callable[[Output, Exception], Output | None],
        producer: Producer | None,
        random: Random,
        letters: LetterWriter | None,
    ) -> None:
        """Prepare to commit a worker's offsets and its handlers' output in transactions.

        Write with `producer`, which has a transactional id; with None, create one. `on_unwritable`
        gets an output and its error. It returns the output to write instead, or None to end the
        commit there.
        """
        super().__init__(consumer, ledger, on_refused)
        self._feed = feed
        self._on_unwritable = on_unwritable
        self._is_own = producer is None
        self._random = random
        self._letters = letters
        self._producer = producer or self._new_producer()
        self._in_doubt: Commits | None = None
        """The offsets of a transaction that may or may not be committed."""

    async def start(self) -> None:
        """Start the producer, unless it is the user's."""
        await super().start()
        if self._is_own:
            self._in_doubt = None  # The start completes or aborts an earlier transaction.
            if not {*self._consumer.bootstrap_servers} <= {*self._producer.bootstrap_servers}:
                self._producer = self._new_producer()  # The variables have named another cluster.
            await self._producer.start()

    async def close(self) -> None:
        """Cancel all commits, and close the producer unless it is the user's."""
        try:
            await super().close()
        finally:
            if self._is_own:
                await self._producer.close(ABORT_S)

    def keep(self, work: OffsetWork, records: list[ProducerRecord], is_dead_letter: bool) -> None:
        """Keep the output of a record until its commit.

        A handler's records are serialized now, because its next call may change their objects.
        """
        try:
            if not is_dead_letter:
                records = [snapshot_of(self._producer, each) for each in records]
        except Exception as error:  # noqa: BLE001 - a serializer may raise anything
            self._ledger.keep(work, [*records], is_dead_letter, error)
        else:
            self._ledger.keep(work, records, is_dead_letter)

    def forget(self, names: Collection[TopicPartition]) -> None:
        """Remove these partitions from a transaction whose outcome is unknown.

        Otherwise its late commit would mark other records at the same offsets as finished.
        """
        for name in names:
            if self._in_doubt is not None:
                self._in_doubt.pop(name, None)

    def _end_background(self) -> None:
        """Do not cancel the background commit, or its output would have to be written again."""

    def _changed(self) -> Commits:
        """Return only the offsets that have changed, or whose epochs have.

        Records beyond them do not count as finished, because their output is not written yet.
        """
        return self._ledger.committable()

    def _new_producer(self) -> Producer:
        return Producer(
            bootstrap_servers=self._feed.known_servers(),
            connector=self._consumer.connector,
            transactional_id=f"{self._consumer.group_id}-{self._random.getrandbits(64):016x}",
            transaction_timeout_ms=TRANSACTION_TIMEOUT_MS,
            compression_type=COMPRESSION,
            max_request_bytes=MAX_RECORD_BYTES,
        )

    async def _commit(self, offsets: Commits) -> None:
        try:
            try:
                await self._try_to_commit(offsets)
            except KafkaError as error:
                if error.code not in _PRODUCER_ENDED or not (self._is_own or error.retriable):
                    raise
                log.warning("the worker commits again after this error: %s", error)
                if not error.retriable:  # After a timeout, the producer can usually continue.
                    await self._producer.close(ABORT_S)
                    self._producer = self._new_producer()
                await self._try_to_commit(offsets)
        except KafkaError as error:
            if error.code is ErrorCode.UNKNOWN_TOPIC_ID:
                self._feed.request_refresh()
            self._failed(error)

    async def _try_to_commit(self, offsets: Commits) -> None:
        if self._is_own:
            await self._producer.start()  # A new producer may not be running yet.
        if self._in_doubt is not None:
            try:
                await self._end(self._in_doubt)
            except ProducerFenced:  # It has timed out, unless the abort raises this too.
                await self._producer.abort_transaction()
        if offsets:
            await self._write(offsets)

    async def _write(self, offsets: Commits) -> None:
        """Commit the offsets and the handlers' output in one transaction.

        If an output cannot be written, split the outputs over several transactions to find it.
        """
        offsets, outputs = dict(offsets), self._ledger.outputs(offsets)
        parts = [outputs]  # The last one is next.
        letters = [each for each in outputs if each.is_dead_letter]
        if letters and not await self._may_write_letters():
            self._hold_back(letters, parts, offsets)
        while parts and offsets:
            outputs = parts.pop()
            if parts and not outputs:
                continue
            try:
                await self._transact(outputs, _lowered_to(outputs, offsets) if parts else offsets)
            except _Unwritable as failure:
                if failure.split:
                    parts += outputs[failure.split :], outputs[: failure.split]
                    continue
                parts.append(outputs)
                if outputs[0].is_dead_letter:
                    letter = self._next_form(outputs[0], failure.reason)
                elif (letter := self._on_unwritable(outputs[0], failure.reason)) is None:
                    return
                elif not await self._may_write_letters():
                    letter = None
                if letter is None:
                    self._hold_back(outputs[:1], parts, offsets)
                else:
                    outputs[0] = letter

    async def _may_write_letters(self) -> bool:
        """Create the dead-letter topic if it is missing, and return whether it can be used.

        Returns False if that fails, and during the backoff after a failure.
        """
        letters = cast(LetterWriter, self._letters)
        if letters.supervisor.backoff_s(letters.task):
            return False
        try:
            await letters.ensure_topic(self._producer)
        except KafkaError as error:
            letters.supervisor.failed(letters.task, error)
            return False
        return True

    def _next_form(self, letter: Output, error: Exception) -> Output | None:
        """Return the next version of a dead letter to try after `error`; None if none is left."""
        letters, (failed, *others) = cast(LetterWriter, self._letters), letter.records
        if (timeless := without_timestamp(failed, error)) is not None:
            return letter._replace(records=[timeless, *others])
        if not others or not is_refusal(error):
            letters.supervisor.failed(letters.task, error)
            return None
        if is_pointer(others[0]) and not is_pointer(failed):
            letters.note_pointer(letter.work, error)
        return letter._replace(records=others)

    def _hold_back(
        self, letters: list[Output], parts: list[list[Output]], offsets: Commits
    ) -> None:
        """Leave dead letters that cannot be written now out of a commit.

        Lowers `offsets` to their records, and removes them and later outputs of their partitions
        from `parts`.
        """
        firsts = {letter.work.partition.name: letter.work for letter in reversed(letters)}
        for name, work in firsts.items():
            offsets[name] = offsets[name]._replace(offset=work.record.offset)
            if offsets[name] == work.partition.committed:
                del offsets[name]
        for part in parts:
            part[:] = [each for each in part if _is_below(each, offsets)]

    async def _transact(self, outputs: list[Output], offsets: Commits) -> None:
        producer = self._producer
        async with producer.transaction():
            if outputs:
                await self._send(outputs)
            # The ledger keeps the output of an aborted transaction for the next one.
            member = replace(self._consumer.group_metadata(), on_sent=None)
            await producer.send_offsets_to_transaction(offsets, member)
            await self._end(offsets)

    async def _send(self, outputs: list[Output]) -> None:
        """Wait until the outputs are written; raises _Unwritable, or another KafkaError."""
        deliveries: list[Delivery] = []
        split = 0
        try:
            for output in outputs:
                if output.error is not None:
                    raise output.error
                for record in output.records[: 1 if output.is_dead_letter else None]:
                    deliveries.append(await self._producer.send(*record))
                split += 1
            split //= 2
            await self._producer.flush()
            for delivery in deliveries:
                delivery.result()
        except Exception as error:  # A serializer may raise anything.
            if isinstance(error, KafkaError) and error.code not in _OUTPUT_REFUSED:
                raise
            if is_denial(error):
                topics = sorted({record.topic for each in outputs for record in each.records})
                add_remedy(error, Remedy(self._producer.connector, grant("producer", topic=topics)))
            raise _Unwritable(error, split) from error

    async def _end(self, offsets: Commits) -> None:
        self._in_doubt = offsets  # also after a cancellation
        try:
            await self._producer.commit_transaction()
        except KafkaTimeout:
            raise
        except KafkaError as error:
            self._in_doubt = None
            if error.code is ErrorCode.INVALID_TXN_STATE:  # The cluster has aborted it: too slow.
                raise ProducerFenced(str(error)) from error
            raise
        self._in_doubt = None
        self._ledger.committed(offsets)


def _is_below(output: Output, offsets: Commits) -> bool:
    commit = offsets.get(output.work.partition.name)
    return commit is not None and output.belongs_to(commit)


def _lowered_to(outputs: list[Output], offsets: Commits) -> Commits:
    """Return `offsets`, lowered to just after the records that produced these ordered outputs."""
    ends = {each.work.partition.name: each.work.record.offset + 1 for each in outputs}
    return {name: offsets[name]._replace(offset=end) for name, end in ends.items()}

"""The sender of a transactional producer: it also begins and ends the transactions.

    begin ──> records, offsets ──> flush ──> EndTxn ──> id and epoch for the next transaction

`transaction` has the rules, and this module the requests that follow from them. Each is repeated
until it succeeds, fails for good or times out. Most of them go to the coordinator of the
transactional id; the offsets of a consumer group go to the coordinator of that group.

When a transaction fails or is aborted, batches that were never sent are dropped at once. The others
are sent until their outcome is known, so that none of them arrives after the end of the
transaction.
"""

import asyncio
from collections.abc import Callable, Iterable
from typing import Final

from ...protocol.api.add_offsets_to_txn import AddOffsetsToTxnRequest, AddOffsetsToTxnResponse
from ...protocol.api.add_partitions_to_txn import (
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnResponse,
    AddPartitionsToTxnTopic,
)
from ...protocol.api.end_txn import EndTxnRequest, EndTxnResponse
from ...protocol.api.find_coordinator import TRANSACTION
from ...protocol.api.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from ...protocol.api.produce import ProduceRequest, ProduceResponsePartition
from ...protocol.api.txn_offset_commit import (
    TxnOffsetCommitRequest,
    TxnOffsetCommitRequestPartition,
    TxnOffsetCommitRequestTopic,
    TxnOffsetCommitResponse,
)
from ...protocol.errors import ErrorCode, KafkaError
from ...protocol.topic_partition import TopicPartition
from ...transport.connection import Connection
from ..errors import KafkaTimeout, ProducerFenced, TransactionTimedOut, UnsupportedByCluster
from ..group.coordinator import Coordinator
from ..group.offsets import Commit, GroupMetadata, Offsets, are_offsets, committable
from ..group.outcome import Outcome
from ..lifecycle.tasks import BackgroundTask
from ..network.metadata import by_topic, error_code_of
from ..network.network import ANY_NODE, Network
from ..network.reactions import (
    ADD_OFFSETS_TO_TXN,
    ADD_PARTITIONS_TO_TXN,
    END_TXN,
    INIT_PRODUCER_ID,
    PRODUCE,
    TXN_OFFSET_COMMIT,
    Reaction,
    Reactions,
)
from ..record import Records, records_in
from .accumulator import Accumulator, ProducerBatch
from .sender import Sender
from .transaction import State, Transaction

FEATURE: Final = "transaction.version"

ADD_BACKOFF_MS: Final = 20
"""Pause while the markers of the previous transaction are written, which takes a few ms."""

# The last versions in which a request does not add its partition to the transaction.
_LAST_EXPLICIT_PRODUCE: Final = 11
_LAST_EXPLICIT_OFFSET_COMMIT: Final = 4
_LAST_OFFSET_COMMIT_BY_NAME: Final = 5
_LAST_END_WITHOUT_EPOCH: Final = 4
_LAST_ADD_OF_CLIENTS: Final = 3
_FIRST_INIT_WITH_EPOCH: Final = 3
_FIRST_OFFSET_COMMIT_WITH_MEMBER: Final = 3
_NOT_ATTEMPTED: Final = int(ErrorCode.OPERATION_NOT_ATTEMPTED)
_STALE_MEMBER: Final = frozenset({ErrorCode.STALE_MEMBER_EPOCH, ErrorCode.GROUP_ID_NOT_FOUND})
"""A program gets ILLEGAL_GENERATION for these, as in the versions by name."""
_TOPIC_ERRORS: Final = frozenset(
    {int(ErrorCode.TOPIC_AUTHORIZATION_FAILED), int(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)}
)


class TransactionalSender(Sender):
    """Sends the batches of one accumulator in transactions."""

    def __init__(
        self,
        network: Network,
        accumulator: Accumulator,
        acks: int,
        transactional_id: str,
        transaction_timeout_ms: int,
    ) -> None:
        """Use a started network. Call `initialize` after `start`."""
        super().__init__(network, accumulator, acks)
        self.transaction = Transaction()
        self._id = transactional_id
        self._timeout_ms = transaction_timeout_ms
        self._coordinator = Coordinator(network, transactional_id, TRANSACTION)
        self._groups: dict[str, Coordinator] = {}
        self._producer_id = -1
        self._producer_epoch = -1
        self.is_abort_unfinished = False
        """Whether the last `abort` has failed, and has to be called again."""
        self._is_commit_cancelled = False
        self._outcome = Outcome()
        """That of the open transaction, or else of the next one."""
        self._adding: BackgroundTask | None = None
        """Adds the waiting partitions to the transaction."""
        self._update()

    async def initialize(self, timeout_ms: int) -> None:
        """Take over the transactional id from earlier producers, whose transaction is aborted.

        Raises KafkaTimeout, UnsupportedByCluster, or the error of the coordinator.
        """
        connection = await self._network.connection(ANY_NODE, timeout_ms)
        if not connection.serves(EndTxnRequest):
            raise UnsupportedByCluster(
                f"{connection.address} does not support transactions: upgrade the cluster, or "
                f"create the producer without transactional_id={self._id!r}"
            )
        await self._increase_epoch(timeout_ms)

    async def finish_previous(self, timeout_ms: int) -> None:
        """Finish the previous transaction if its outcome is decided, but no call waits for that."""
        if self._is_commit_cancelled and self.transaction.state is State.COMMITTING:
            try:
                await self.commit(timeout_ms)
            except KafkaError:
                self._is_commit_cancelled = True
                self.is_abort_unfinished = self.transaction.can_abort
                raise
        if self.is_abort_unfinished:
            await self.abort(timeout_ms)

    def begin(self) -> None:
        """Begin a transaction."""
        self.transaction.begin(self._network.feature_level(FEATURE))
        self.transaction_count += 1
        self._is_commit_cancelled = False
        self._update()

    async def commit(self, timeout_ms: int) -> None:
        """Deliver all records, then commit; raises the error of the first record that failed.

        After KafkaTimeout from the coordinator the outcome is unknown, and only another commit is
        allowed. `timeout_ms` limits the wait for the coordinator.
        """
        transaction = self.transaction
        transaction.flush()
        self._update()
        await self._flush()
        transaction.end(commit=True)
        self._is_commit_cancelled = False
        try:
            await self._end(timeout_ms, commit=True)
        except asyncio.CancelledError:
            self._is_commit_cancelled = True
            raise

    async def abort(self, timeout_ms: int) -> None:
        """Drop the records that were not sent, and abort; raises KafkaTimeout.

        `timeout_ms` limits the wait for earlier requests, and that for the coordinator's decision.
        After KafkaTimeout, only another abort is allowed.
        """
        self.transaction.end(commit=False)
        self.is_abort_unfinished = False
        self._update()
        aborted = "the transaction was aborted before this record was sent"
        self._drop_unsent(KafkaError.of(ErrorCode.TRANSACTION_ABORTABLE, aborted))
        try:
            await self._flush_within(timeout_ms)
            await self._end(timeout_ms, commit=False)
        finally:
            self.is_abort_unfinished = self.transaction.state is State.ABORTING

    def timed_out(self) -> KafkaError:
        """Return the error for a transaction that the cluster, and then this producer, aborted."""
        return TransactionTimedOut(
            f"transactional id {self._id!r}: the cluster has aborted the transaction, because it "
            f"took longer than transaction_timeout_ms={self._timeout_ms}: begin another one"
        )

    async def send_offsets(
        self, argument: Offsets | Records, group: GroupMetadata, timeout_ms: int
    ) -> None:
        """Commit offsets of a group with the transaction, which fails if this does."""
        records = [] if are_offsets(argument) else records_in(argument)
        offsets = committable(records or argument)
        if group.on_sent is not None and self.transaction.can_abort:  # also if it has failed
            try:
                group.on_sent(offsets, records, self._outcome)
            except RuntimeError as error:
                self._fail_transaction(KafkaError(str(error)))
                raise
        if self.refusal is not None:
            raise self.refusal.with_traceback(None)
        if not offsets:
            return
        commit = Commit(offsets, group.topic_id_of)
        self.transaction.is_known = True
        try:
            if not self.transaction.is_implicit:
                await self._add_group(group.group_id, timeout_ms)
            await self._send_offsets(commit, group, timeout_ms)
        except BaseException as error:
            # Without a response, the coordinator may or may not have the offsets.
            is_ours = isinstance(error, KafkaError)
            self._fail_transaction(error if is_ours else KafkaError("the offsets were not sent"))
            raise

    def close(self) -> None:
        """Stop; a transaction that has not ended counts as failed."""
        self._outcome.has_failed = True
        super().close()

    def _ready(self, now_ms: int) -> list[TopicPartition]:
        """Return the partitions that have a batch to send and belong to the transaction.

        Raises the error after which the producer cannot continue; it ends the sender.
        """
        if self.transaction.state is State.STOPPED and self.transaction.error is not None:
            raise self.transaction.error
        ready = self.transaction.writable(super()._ready(now_ms))
        if self.transaction.waiting and (self._adding is None or self._adding.has_ended):
            self._adding = self._network.start_task(self._add_partitions)
        return ready

    def _version(self, connection: Connection, batches: list[ProducerBatch]) -> int:
        version = super()._version(connection, batches)
        return version if self.transaction.is_implicit else min(version, _LAST_EXPLICIT_PRODUCE)

    def _request(self, batches: list[ProducerBatch]) -> ProduceRequest:
        request = super()._request(batches)
        request.transactional_id = self._id
        return request

    def _process_result(self, batch: ProducerBatch, result: ProduceResponsePartition) -> None:
        """Process the result of one batch; a transactional batch never gets another number."""
        code = error_code_of(result.error_code)
        if PRODUCE[code] is Reaction.RENUMBER:
            is_late = code is ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
            if not is_late or not self._accumulator.is_behind_another(batch):
                self._fail_refused(batch, self._error(code, result.error_message))
                return
        super()._process_result(batch, result)

    def _fail(self, batch: ProducerBatch, error: KafkaError) -> None:
        """Resolve the batch's deliveries with an error, after which there can be no commit."""
        super()._fail(batch, error)
        batch.delivery.is_logged = True
        self._fail_transaction(error)

    def _fail_transaction(self, error: KafkaError, *, is_fatal: bool = False) -> None:
        """Refuse records until the transaction is aborted, or for good."""
        transaction, before = self.transaction, self.transaction.state
        transaction.fail(error, is_fatal=is_fatal)
        if transaction.state is before:
            return
        self._update()
        self.wake()
        if transaction.state is State.FAILED:
            self._drop_unsent(error)

    def _drop_unsent(self, error: KafkaError) -> None:
        for batch in list(self._accumulator.batches()):
            if not batch.has_number:
                self._fail_refused(batch, error)

    def _update(self) -> None:
        """Let `send` accept or refuse records, according to the state of the transaction."""
        self.refusal = self.transaction.refusal()
        if self.transaction.state in (State.FAILED, State.ABORTING, State.STOPPED):
            self._outcome.has_failed = True

    async def _flush(self) -> None:
        """Wait until each batch has an outcome, which all have after their delivery timeout."""
        self._accumulator.close_open()
        self.wake()
        while list(self._accumulator.batches()):
            await self.progress.wait(self._network.now_ms() + self._settings.request_timeout_ms)

    async def _flush_within(self, timeout_ms: int) -> None:
        """Wait for all requests that may open the transaction; raises KafkaTimeout."""
        try:
            async with asyncio.timeout(timeout_ms / 1000):
                await self._flush()
                if self._adding is not None:
                    await self._adding.wait()
        except TimeoutError as error:
            message = f"requests were still unanswered {timeout_ms} ms after the abort began"
            raise KafkaTimeout(message) from error

    async def _add_partitions(self) -> None:
        """Add the waiting partitions to the transaction, until none is left."""

        def codes_of(response: AddPartitionsToTxnResponse) -> list[int]:
            """Return the error codes; the reasons for OPERATION_NOT_ATTEMPTED come first."""
            topics = response.results_by_topic_v3_and_below
            codes = [e.partition_error_code for topic in topics for e in topic.results_by_partition]
            if ErrorCode.UNKNOWN_TOPIC_OR_PARTITION in codes:  # The topic may be a new one.
                self._network.request_refresh()
            return sorted(codes, key=lambda code: code == _NOT_ATTEMPTED)

        while waiting := list(self.transaction.waiting):
            topics = [
                AddPartitionsToTxnTopic(name=name, partitions=indexes)
                for name, indexes in by_topic(waiting).items()
            ]
            request = AddPartitionsToTxnRequest(
                v3_and_below_transactional_id=self._id,
                v3_and_below_producer_id=self._producer_id,
                v3_and_below_producer_epoch=self._producer_epoch,
                v3_and_below_topics=topics,
            )
            try:
                await self._ask(
                    request,
                    AddPartitionsToTxnResponse,
                    self._settings.request_timeout_ms,
                    codes_of,
                    ADD_PARTITIONS_TO_TXN,
                    _LAST_ADD_OF_CLIENTS,
                    backoff_ms=ADD_BACKOFF_MS,
                    message_of=_message_about_topics,
                )
            except KafkaTimeout:
                continue  # until the batches expire, or the transaction is aborted
            except KafkaError as error:
                self._fail_transaction(error)
                return
            self.transaction.added(waiting)
            self.wake()

    async def _add_group(self, group_id: str, timeout_ms: int) -> None:
        request = AddOffsetsToTxnRequest(
            transactional_id=self._id,
            producer_id=self._producer_id,
            producer_epoch=self._producer_epoch,
            group_id=group_id,
        )
        await self._ask(
            request, AddOffsetsToTxnResponse, timeout_ms, _only_code, ADD_OFFSETS_TO_TXN
        )

    async def _send_offsets(self, commit: Commit, group: GroupMetadata, timeout_ms: int) -> None:
        coordinator = self._groups.setdefault(
            group.group_id, Coordinator(self._network, group.group_id)
        )

        def codes_of(response: TxnOffsetCommitResponse) -> list[int]:
            codes = commit.codes(response).values()
            return [ErrorCode.ILLEGAL_GENERATION if c in _STALE_MEMBER else c for c in codes]

        async def request_of(version: int) -> TxnOffsetCommitRequest:
            is_by_id = version > _LAST_OFFSET_COMMIT_BY_NAME
            await commit.drop_replaced(coordinator, timeout_ms, is_by_id=is_by_id)
            if group.member_id and version < _FIRST_OFFSET_COMMIT_WITH_MEMBER:
                raise UnsupportedByCluster(
                    "the cluster is older than Kafka 2.5 and cannot check the consumer's group "
                    "membership: pass the group id instead of the group metadata"
                )
            return TxnOffsetCommitRequest(
                transactional_id=self._id,
                group_id=group.group_id,
                producer_id=self._producer_id,
                producer_epoch=self._producer_epoch,
                generation_id=group.generation,
                member_id=group.member_id,
                group_instance_id=group.instance_id,
                topics=commit.topics(TxnOffsetCommitRequestTopic, TxnOffsetCommitRequestPartition),
            )

        max_version = _LAST_EXPLICIT_OFFSET_COMMIT
        if self.transaction.is_implicit:
            max_version = None if commit.has_ids else _LAST_OFFSET_COMMIT_BY_NAME
        await self._ask(
            request_of,
            TxnOffsetCommitResponse,
            timeout_ms,
            codes_of,
            TXN_OFFSET_COMMIT,
            max_version,
            coordinator=coordinator,
        )
        if commit.replaced:  # Without its offsets, nothing shows that this member may write.
            message = (
                f"topic {commit.replaced[0].topic!r} was deleted and created again after these "
                f"offsets were read: abort the transaction, and continue with the next records"
            )
            raise self._error(ErrorCode.UNKNOWN_TOPIC_ID, message)

    async def _end(self, timeout_ms: int, *, commit: bool) -> None:
        """Let the coordinator end the transaction, and prepare the next one."""
        transaction = self.transaction

        def codes_of(response: EndTxnResponse) -> list[int]:
            # The request that begins the transaction may have failed: then there is none to abort,
            # which is an error only in the first version of the protocol.
            code = error_code_of(response.error_code)
            is_empty = code is ErrorCode.INVALID_TXN_STATE and not commit
            return [] if is_empty and not transaction.is_implicit else [code]

        if transaction.is_known:
            request = EndTxnRequest(
                transactional_id=self._id,
                producer_id=self._producer_id,
                producer_epoch=self._producer_epoch,
                committed=commit,
            )
            response = await self._ask(
                request,
                EndTxnResponse,
                timeout_ms,
                codes_of,
                END_TXN,
                None if transaction.is_implicit else _LAST_END_WITHOUT_EPOCH,
            )
            transaction.is_known = False
            if response.producer_id >= 0:
                self._use_producer(response.producer_id, response.producer_epoch)
        if self._accumulator.is_id_spent:
            await self._increase_epoch(timeout_ms)
        transaction.ended()
        self._outcome = Outcome()
        self._update()

    async def _increase_epoch(self, timeout_ms: int) -> None:
        """Get the producer id and its next epoch, with sequences that start at 0 (KIP-360)."""

        def request_of(version: int) -> InitProducerIdRequest:
            request = InitProducerIdRequest(
                transactional_id=self._id, transaction_timeout_ms=self._timeout_ms
            )
            if version >= _FIRST_INIT_WITH_EPOCH:
                request.producer_id = self._producer_id
                request.producer_epoch = self._producer_epoch
            return request

        response = await self._coordinator.request(
            request_of, InitProducerIdResponse, timeout_ms, _only_code, INIT_PRODUCER_ID
        )
        if response.error_code:
            error = self._error(response.error_code)
            self.transaction.stop(error)
            self._update()
            self.wake()
            raise error
        self._use_producer(response.producer_id, response.producer_epoch)

    def _use_producer(self, producer_id: int, producer_epoch: int) -> None:
        self._producer_id, self._producer_epoch = producer_id, producer_epoch
        self._accumulator.set_producer(producer_id, producer_epoch)

    async def _ask[T](
        self,
        request: object,
        response_class: type[T],
        timeout_ms: int,
        codes_of: Callable[[T], Iterable[int]],
        reactions: Reactions,
        max_version: int | None = None,
        *,
        backoff_ms: int | None = None,
        coordinator: Coordinator | None = None,
        message_of: Callable[[T, int], str | None] | None = None,
    ) -> T:
        """Return a coordinator's response; after an error code, fail the transaction and raise.

        `message_of` returns the message for an error code of the response, or None for the default.
        """
        response = await (coordinator or self._coordinator).request(
            request, response_class, timeout_ms, codes_of, reactions, max_version, backoff_ms
        )
        for code in codes_of(response):
            if code:
                error = self._error(code, message_of and message_of(response, code))
                self._fail_transaction(error, is_fatal=reactions[code] is Reaction.RAISE)
                raise error
        return response

    def _error(self, code: int, message: str | None = None) -> KafkaError:
        """Return the exception for an error code, with the reason and the remedy."""
        remedy = "create a new producer"
        if self.transaction.is_implicit and self.transaction.state is not State.ABORTING:
            remedy = "abort the transaction; if that succeeds, this producer can continue"
        match code:
            case ErrorCode.PRODUCER_FENCED | ErrorCode.INVALID_PRODUCER_EPOCH:
                return ProducerFenced(
                    f"another producer has started with transactional_id={self._id!r}, or a "
                    f"transaction took longer than transaction_timeout_ms={self._timeout_ms}: "
                    f"{remedy}"
                )
            case ErrorCode.INVALID_TXN_STATE:
                message = (
                    f"the cluster has ended the transaction, probably because it took longer than "
                    f"transaction_timeout_ms={self._timeout_ms}: {remedy}"
                )
            case ErrorCode.INVALID_PRODUCER_ID_MAPPING:
                message = (
                    "the cluster has deleted this id, probably because it was not used for "
                    "transactional.id.expiration.ms: create a new producer"
                )
            case ErrorCode.INVALID_TRANSACTION_TIMEOUT:
                message = (
                    f"transaction_timeout_ms={self._timeout_ms} is above the brokers' "
                    f"transaction.max.timeout.ms"
                )
            case _:
                pass
        known = KafkaError.of(code)
        return KafkaError.of(code, f"transactional id {self._id!r}: {message or known}")


def _only_code(response: InitProducerIdResponse | AddOffsetsToTxnResponse) -> list[int]:
    return [response.error_code]


def _message_about_topics(response: AddPartitionsToTxnResponse, code: int) -> str | None:
    """Return a message with the names of the topics, if the error is about topics."""
    if code not in _TOPIC_ERRORS:
        return None
    names = [
        topic.name
        for topic in response.results_by_topic_v3_and_below
        if any(each.partition_error_code == code for each in topic.results_by_partition)
    ]
    return f"{', '.join(names)}: {KafkaError.of(code)}"

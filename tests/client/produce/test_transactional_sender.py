"""The requests of a transactional producer, and its reactions to errors, with a scripted broker."""

import asyncio
from collections import defaultdict
from typing import Any

import pytest

from minikafka import (
    ClientNotRunning,
    KafkaError,
    KafkaTimeout,
    Producer,
    ProducerFenced,
    UnsupportedByCluster,
)
from minikafka.client.group import coordinator
from minikafka.client.group.offsets import GroupMetadata
from minikafka.client.produce.sender import Sender
from minikafka.protocol.api import api_name
from minikafka.protocol.api.add_offsets_to_txn import AddOffsetsToTxnResponse
from minikafka.protocol.api.add_partitions_to_txn import (
    AddPartitionsToTxnPartitionResult,
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnResponse,
    AddPartitionsToTxnTopicResult,
)
from minikafka.protocol.api.api_versions import ApiVersionsResponse, FinalizedFeature
from minikafka.protocol.api.end_txn import EndTxnResponse
from minikafka.protocol.api.init_producer_id import InitProducerIdResponse
from minikafka.protocol.batch import read_header
from minikafka.protocol.errors import (
    ErrorCode,
    InvalidTransactionTimeout,
    InvalidTxnState,
    TransactionAbortable,
)
from minikafka.protocol.topic_partition import TopicPartition

from ...support.waiting import DEADLINE_MS, DEADLINE_S, until
from ...transport.scripted_broker import (
    API_VERSIONS,
    HANG_UP,
    INIT_PRODUCER_ID,
    PRODUCE,
    SILENCE,
    ScriptedBroker,
    response_to,
)
from ..coordination import FIND_COORDINATOR, coordinated_by, serve_up_to

ADD_PARTITIONS, ADD_OFFSETS, END, OFFSET_COMMIT = 24, 25, 26, 28
T0 = TopicPartition("t", 0)
MEMBER = GroupMetadata("g", 7, "m-1")


class ScriptedTransactions:
    """Adds a transaction coordinator to a scripted broker, for one level of transaction.version."""

    def __init__(self, broker: ScriptedBroker, level: int) -> None:
        self.broker = broker
        self.level = level
        self.epoch = 0
        self.answers: dict[int, list[Any]] = defaultdict(list)
        """For each API key the error codes of the next responses, or HANG_UP, or SILENCE."""
        handlers = {
            API_VERSIONS: self.versions,
            FIND_COORDINATOR: coordinated_by(1),
            INIT_PRODUCER_ID: self.init,
            ADD_PARTITIONS: self.add_partitions,
            ADD_OFFSETS: lambda _, code: AddOffsetsToTxnResponse(error_code=code),
            END: self.end,
            OFFSET_COMMIT: lambda request, code: response_to(request, error_code=code),
            PRODUCE: lambda request, code: response_to(request, error_code=code, base_offset=50),
        }
        for key, handler in handlers.items():
            is_scripted = key not in (API_VERSIONS, FIND_COORDINATOR)
            broker.handlers[key] = self.next_answer(key, handler) if is_scripted else handler

    def next_answer(self, key: int, handler: Any) -> Any:
        """Return a handler that takes the next answer of the script, by default success."""

        def handle(request: Any) -> Any:
            answers = self.answers[key]
            answer = answers.pop(0) if answers else ErrorCode.NONE
            return handler(request, int(answer)) if isinstance(answer, ErrorCode) else answer

        return handle

    def versions(self, _: Any) -> ApiVersionsResponse:
        feature = FinalizedFeature(
            name="transaction.version", max_version_level=self.level, min_version_level=self.level
        )
        return ApiVersionsResponse(
            error_code=0,
            api_keys=self.broker.versions,
            finalized_features=[feature],
            finalized_features_epoch=1,
        )

    def init(self, _: Any, code: int) -> InitProducerIdResponse:
        self.epoch += 1
        return InitProducerIdResponse(error_code=code, producer_id=9, producer_epoch=self.epoch)

    def add_partitions(
        self, request: AddPartitionsToTxnRequest, code: int
    ) -> AddPartitionsToTxnResponse:
        results = [
            AddPartitionsToTxnTopicResult(
                name=topic.name,
                results_by_partition=[
                    AddPartitionsToTxnPartitionResult(
                        partition_index=index, partition_error_code=code
                    )
                    for index in topic.partitions
                ],
            )
            for topic in request.v3_and_below_topics
        ]
        return AddPartitionsToTxnResponse(results_by_topic_v3_and_below=results)

    def end(self, _: Any, code: int) -> EndTxnResponse:
        if self.level < 2 or code:
            return EndTxnResponse(error_code=code)
        self.epoch += 1
        return EndTxnResponse(error_code=code, producer_id=9, producer_epoch=self.epoch)

    def script(self) -> list[str]:
        """Return the requests about transactions, and the batches with epoch and sequence."""
        return [
            f"{api_name(key)} v{version}{self.details(request)}"
            for key, version, request in self.broker.requests
            if key in self.answers
        ]

    def details(self, request: Any) -> str:
        if hasattr(request, "committed"):
            return " commit" if request.committed else " abort"
        if hasattr(request, "topic_data"):
            header = read_header(request.topic_data[0].partition_data[0].records)
            assert header.is_transactional
            assert request.transactional_id == "a"
            return f" epoch {header.producer_epoch} sequence {header.base_sequence}"
        if hasattr(request, "transaction_timeout_ms"):
            return f" epoch {request.producer_epoch}"
        return ""


@pytest.fixture(params=[1, 2], ids=["added-partitions", "implicit"])
def transactions(scripted: ScriptedBroker, request: Any) -> ScriptedTransactions:
    return ScriptedTransactions(scripted, request.param)


@pytest.fixture
def older(scripted: ScriptedBroker) -> ScriptedTransactions:
    return ScriptedTransactions(scripted, 1)


@pytest.fixture
def newer(scripted: ScriptedBroker) -> ScriptedTransactions:
    return ScriptedTransactions(scripted, 2)


def producer_of(transactions: ScriptedTransactions, **options: Any) -> Producer:
    defaults = {"linger_ms": 0, "retry_backoff_ms": 1, "max_block_ms": DEADLINE_MS}
    bootstrap = transactions.broker.bootstrap_servers
    return Producer(bootstrap_servers=bootstrap, transactional_id="a", **defaults | options)


async def write(producer: Producer, *values: bytes) -> None:
    """Write these values and an offset in one transaction."""
    async with producer.transaction():
        for value in values:
            await producer.send_and_wait("t", value)
        await producer.send_offsets_to_transaction({T0: 5}, MEMBER)


async def write_and_divide_by_zero(producer: Producer) -> None:
    """Raise an exception in a transaction with one record."""
    async with producer.transaction():
        await producer.send_and_wait("t", b"1")
        raise ZeroDivisionError


async def test_the_older_protocol_adds_partitions_first(older):
    async with producer_of(older) as producer:
        await write(producer, b"1", b"2")
        await write(producer, b"3")
    assert older.script() == [
        "InitProducerId v5 epoch -1",
        "AddPartitionsToTxn v3",
        "Produce v11 epoch 1 sequence 0",
        "Produce v11 epoch 1 sequence 1",
        "AddOffsetsToTxn v4",
        "TxnOffsetCommit v4",
        "EndTxn v4 commit",
        "AddPartitionsToTxn v3",
        "Produce v11 epoch 1 sequence 2",
        "AddOffsetsToTxn v4",
        "TxnOffsetCommit v4",
        "EndTxn v4 commit",
    ]


async def test_each_transaction_of_the_newer_protocol_has_an_epoch(newer):
    async with producer_of(newer) as producer:
        await write(producer, b"1", b"2")
        await write(producer, b"3")
    assert newer.script() == [
        "InitProducerId v5 epoch -1",
        "Produce v13 epoch 1 sequence 0",
        "Produce v13 epoch 1 sequence 1",
        "TxnOffsetCommit v5",
        "EndTxn v5 commit",
        "Produce v13 epoch 2 sequence 0",
        "TxnOffsetCommit v5",
        "EndTxn v5 commit",
    ]


async def test_an_offset_belongs_to_the_members_generation(transactions):
    async with producer_of(transactions) as producer:
        await write(producer)
    (request,) = transactions.broker.requests_of(OFFSET_COMMIT)
    assert (request.group_id, request.generation_id, request.member_id) == ("g", 7, "m-1")


async def test_nothing_is_sent_for_an_empty_transaction(transactions):
    async with producer_of(transactions) as producer:
        async with producer.transaction():
            pass
        async with producer.transaction():
            await producer.abort_transaction()
    assert transactions.script() == ["InitProducerId v5 epoch -1"]


async def test_an_exception_aborts(transactions):
    async with producer_of(transactions) as producer:
        with pytest.raises(ZeroDivisionError):
            await write_and_divide_by_zero(producer)
        assert transactions.script()[-1].endswith("abort")
        await write(producer, b"2")
    assert transactions.script()[-1].endswith("commit")


async def test_an_abort_drops_records_that_were_not_sent(transactions, caplog):
    async with producer_of(transactions, linger_ms=5000, delivery_timeout_ms=60_000) as producer:
        async with producer.transaction():
            delivery = await producer.send("t", b"1")
            forgotten = await producer.send("t", b"2")
            await producer.abort_transaction()
        del forgotten
        with pytest.raises(TransactionAbortable, match="aborted before"):
            await delivery
    assert transactions.broker.requests_of(PRODUCE) == []
    assert caplog.records == []


async def test_a_record_that_fails_aborts_with_its_error(transactions):
    transactions.answers[PRODUCE] = [ErrorCode.INVALID_RECORD]
    async with producer_of(transactions) as producer:
        with pytest.raises(KafkaError, match="aborted: t-0") as caught:
            async with producer.transaction():
                await producer.send("t", b"1")
        assert caught.value.code is ErrorCode.INVALID_RECORD
        assert transactions.script()[-1].split()[-1] in ("abort", "1")
        await write(producer, b"2")
    last = [each for each in transactions.script() if each.startswith("Produce")][-1]
    assert last.endswith("epoch 2 sequence 0")


async def test_after_a_lost_batch_the_older_protocol_increases_the_epoch(older):
    older.answers[PRODUCE] = [ErrorCode.INVALID_RECORD]
    async with producer_of(older) as producer:
        with pytest.raises(KafkaError):
            await write(producer, b"1")
    assert older.script()[-2:] == ["EndTxn v4 abort", "InitProducerId v5 epoch 1"]


RETRIES, ABORTS, ENDS = "retries", "aborts", "ends the producer"


@pytest.mark.parametrize(
    ("key", "name", "reaction"),
    [
        (INIT_PRODUCER_ID, "CONCURRENT_TRANSACTIONS", RETRIES),
        (INIT_PRODUCER_ID, "NOT_COORDINATOR", RETRIES),
        (ADD_PARTITIONS, "CONCURRENT_TRANSACTIONS", RETRIES),
        (ADD_PARTITIONS, "COORDINATOR_LOAD_IN_PROGRESS", RETRIES),
        (ADD_PARTITIONS, "UNKNOWN_TOPIC_OR_PARTITION", RETRIES),
        (ADD_PARTITIONS, "TOPIC_AUTHORIZATION_FAILED", ABORTS),
        (ADD_PARTITIONS, "OPERATION_NOT_ATTEMPTED", ABORTS),
        (ADD_PARTITIONS, "TRANSACTION_ABORTABLE", ABORTS),
        (ADD_PARTITIONS, "PRODUCER_FENCED", ENDS),
        (ADD_PARTITIONS, "INVALID_TXN_STATE", ENDS),
        (ADD_PARTITIONS, "INVALID_PRODUCER_ID_MAPPING", ENDS),
        (PRODUCE, "NOT_LEADER_OR_FOLLOWER", RETRIES),
        (PRODUCE, "CONCURRENT_TRANSACTIONS", RETRIES),
        (PRODUCE, "TRANSACTION_ABORTABLE", ABORTS),
        (PRODUCE, "INVALID_TXN_STATE", ABORTS),
        (PRODUCE, "OUT_OF_ORDER_SEQUENCE_NUMBER", ABORTS),
        (PRODUCE, "UNKNOWN_PRODUCER_ID", ABORTS),
        (PRODUCE, "TOPIC_AUTHORIZATION_FAILED", ABORTS),
        (PRODUCE, "INVALID_PRODUCER_EPOCH", ENDS),
        (PRODUCE, "TRANSACTIONAL_ID_AUTHORIZATION_FAILED", ENDS),
        (ADD_OFFSETS, "NOT_COORDINATOR", RETRIES),
        (ADD_OFFSETS, "GROUP_AUTHORIZATION_FAILED", ABORTS),
        (ADD_OFFSETS, "INVALID_PRODUCER_EPOCH", ENDS),
        (OFFSET_COMMIT, "REQUEST_TIMED_OUT", RETRIES),
        (OFFSET_COMMIT, "ILLEGAL_GENERATION", ABORTS),
        (OFFSET_COMMIT, "UNKNOWN_MEMBER_ID", ABORTS),
        (OFFSET_COMMIT, "FENCED_INSTANCE_ID", ABORTS),
        (OFFSET_COMMIT, "PRODUCER_FENCED", ENDS),
        (OFFSET_COMMIT, "TRANSACTIONAL_ID_AUTHORIZATION_FAILED", ENDS),
        (END, "NOT_COORDINATOR", RETRIES),
        (END, "CONCURRENT_TRANSACTIONS", RETRIES),
        (END, "TRANSACTION_ABORTABLE", ABORTS),
        (END, "INVALID_PRODUCER_EPOCH", ENDS),
        (END, "INVALID_TXN_STATE", ENDS),
        (END, "UNKNOWN_SERVER_ERROR", ENDS),
    ],
    ids=lambda value: api_name(value) if isinstance(value, int) else value,
)
async def test_each_error_has_its_reaction(older, key, name, reaction):
    """As in Kafka's Java client 4.4; after an abort, the same producer writes the next record."""
    code = ErrorCode[name]
    older.answers[key] = [code]
    async with producer_of(older) as producer:
        if reaction is RETRIES:
            await write(producer, b"1")
            return
        with pytest.raises(KafkaError) as caught:
            await write(producer, b"1")
        is_fenced = code is ErrorCode.INVALID_PRODUCER_EPOCH
        assert caught.value.code is (ErrorCode.PRODUCER_FENCED if is_fenced else code)
        if reaction is ABORTS:
            await write(producer, b"2")
            assert older.script()[-1] == "EndTxn v4 commit"
        else:
            with pytest.raises(type(caught.value)):
                await write(producer, b"2")


async def test_an_error_names_the_topic_without_permission(older):
    codes = {"a": ErrorCode.OPERATION_NOT_ATTEMPTED, "b": ErrorCode.TOPIC_AUTHORIZATION_FAILED}
    results = [
        AddPartitionsToTxnTopicResult(
            name=name,
            results_by_partition=[
                AddPartitionsToTxnPartitionResult(partition_index=0, partition_error_code=int(code))
            ],
        )
        for name, code in codes.items()
    ]
    refusal = AddPartitionsToTxnResponse(results_by_topic_v3_and_below=results)
    older.answers[ADD_PARTITIONS] = [refusal]
    async with producer_of(older) as producer:
        with pytest.raises(KafkaError, match="'a': b: no permission") as caught:
            await write(producer, b"1")
        assert caught.value.code is ErrorCode.TOPIC_AUTHORIZATION_FAILED


@pytest.mark.parametrize("key", [ADD_PARTITIONS, OFFSET_COMMIT])
async def test_a_topic_that_stays_unknown_aborts(older, key, monkeypatch):
    monkeypatch.setattr(coordinator, "UNKNOWN_TOPIC_GRACE_MS", 0)
    older.answers[key] = [ErrorCode.UNKNOWN_TOPIC_OR_PARTITION]
    async with producer_of(older) as producer:
        with pytest.raises(KafkaError, match="does not exist"):
            await write(producer, b"1")
        await write(producer, b"2")


@pytest.mark.parametrize("key", [INIT_PRODUCER_ID, END, OFFSET_COMMIT, PRODUCE])
async def test_a_request_is_repeated_after_a_broken_connection(transactions, key):
    transactions.answers[key] = [HANG_UP]
    async with producer_of(transactions) as producer:
        await write(producer, b"1")
    assert len(transactions.broker.requests_of(key)) == 2


async def test_a_commit_without_a_response_can_be_repeated(transactions):
    transactions.answers[END] = [SILENCE]
    async with producer_of(transactions, max_block_ms=300) as producer:
        with pytest.raises(KafkaTimeout, match="transactional id 'a'"):
            await write(producer, b"1")
        with pytest.raises(KafkaError, match="call commit_transaction"):
            await producer.begin_transaction()
        await producer.commit_transaction()
        await write(producer, b"2")
    assert not any("abort" in each for each in transactions.script())


async def test_a_refused_abort_is_not_tried_again(transactions, caplog):
    transactions.answers[END] = [ErrorCode.UNKNOWN_SERVER_ERROR]
    async with producer_of(transactions) as producer:
        with pytest.raises(ZeroDivisionError):
            await write_and_divide_by_zero(producer)
        assert "after a timeout\n" in caplog.text
        with pytest.raises(KafkaError):
            await write(producer, b"2")


async def test_the_next_transaction_completes_an_unfinished_abort(transactions, caplog):
    transactions.answers[END] = [SILENCE]
    async with producer_of(transactions, max_block_ms=300) as producer:
        with pytest.raises(ZeroDivisionError):
            await write_and_divide_by_zero(producer)
        assert "its next transaction" in caplog.text
        await write(producer, b"2")
    assert [each.split()[-1] for each in transactions.script() if "EndTxn" in each] == [
        "abort",
        "abort",
        "commit",
    ]


async def test_a_record_that_times_out_leaves_no_doubt_about_the_commit(transactions):
    """A KafkaTimeout of the commit would ask the program to repeat it."""
    transactions.answers[PRODUCE] = [SILENCE]
    async with producer_of(
        transactions, delivery_timeout_ms=300, request_timeout_ms=300
    ) as producer:
        await producer.begin_transaction()
        await producer.send("t", b"1")
        with pytest.raises(KafkaError, match="aborted: 1 records") as caught:
            await producer.commit_transaction()
        assert not isinstance(caught.value, KafkaTimeout)
        assert caught.value.retriable
        await producer.abort_transaction()


async def test_an_abort_does_not_wait_for_a_silent_leader(transactions):
    transactions.answers[PRODUCE] = [SILENCE]
    async with producer_of(transactions, max_block_ms=300) as producer:
        await producer.begin_transaction()
        await producer.send("t", b"1")
        await until(lambda: transactions.broker.requests_of(PRODUCE))
        with pytest.raises(KafkaTimeout, match="300 ms after"):
            await producer.abort_transaction()
        transactions.broker.hang_up()  # The producer sends the batch again.
        await producer.abort_transaction()
        await write(producer, b"2")


async def test_an_abort_does_not_wait_for_a_silent_coordinator(older):
    older.answers[ADD_PARTITIONS] = [SILENCE]
    async with producer_of(older, max_block_ms=300) as producer:
        await producer.begin_transaction()
        await producer.send("t", b"1")
        await until(lambda: older.broker.requests_of(ADD_PARTITIONS))
        with pytest.raises(KafkaTimeout, match="300 ms after"):
            await producer.abort_transaction()
        older.broker.hang_up()  # The producer sends the request again.
        await producer.abort_transaction()
        await write(producer, b"2")


async def test_an_abort_after_a_commit_without_a_response_is_an_error(newer):
    newer.answers[OFFSET_COMMIT] = [ErrorCode.ILLEGAL_GENERATION]
    newer.answers[END] = [ErrorCode.INVALID_TXN_STATE]
    async with producer_of(newer) as producer:
        await producer.begin_transaction()
        with pytest.raises(KafkaError):
            await producer.send_offsets_to_transaction({T0: 5}, MEMBER)
        with pytest.raises(InvalidTxnState, match="has ended"):
            await producer.abort_transaction()


@pytest.mark.parametrize("code", [ErrorCode.NONE, ErrorCode.INVALID_TXN_STATE])
async def test_an_abort_ends_a_transaction_that_may_have_begun(older, code):
    older.answers[ADD_OFFSETS] = [SILENCE]
    older.answers[END] = [code]
    async with producer_of(older) as producer:
        await producer.begin_transaction()
        sending = asyncio.create_task(producer.send_offsets_to_transaction({T0: 5}, MEMBER))
        await until(lambda: older.broker.requests_of(ADD_OFFSETS))
        sending.cancel()
        await asyncio.wait((sending,))
        older.broker.hang_up()
        await producer.abort_transaction()
        assert older.script()[-1] == "EndTxn v4 abort"
        await write(producer, b"1")


async def test_a_cancelled_block_aborts(transactions):
    transactions.answers[PRODUCE] = [ErrorCode.NOT_ENOUGH_REPLICAS] * 5
    async with producer_of(transactions) as producer:
        task = asyncio.create_task(write(producer, b"1"))
        await until(lambda: transactions.broker.requests_of(PRODUCE))
        task.cancel()
        with pytest.raises(asyncio.CancelledError):
            await task
    assert transactions.script()[-1].endswith("abort")


async def test_a_bug_in_the_sender_fails_all_records(cluster, transactions, monkeypatch):
    def fault(*_: Any) -> None:
        raise ZeroDivisionError

    cluster.leaders = dict.fromkeys(range(3), 1)
    transactions.answers[PRODUCE] = [ErrorCode.NONE, ErrorCode.NONE, SILENCE]
    producer = await producer_of(transactions).start()
    await producer.begin_transaction()
    for index in (0, 1):
        await producer.send_and_wait("t", b"v", partition=index)
    deliveries = [await producer.send("t", b"in flight", partition=2)]
    await until(lambda: len(transactions.broker.requests_of(PRODUCE)) == 3)
    monkeypatch.setattr(Sender, "_send_ready", fault)
    deliveries += [await producer.send("t", b"v", partition=index) for index in (0, 1)]
    async with asyncio.timeout(DEADLINE_S):
        for error in await asyncio.gather(*deliveries, return_exceptions=True):
            assert "ZeroDivisionError" in str(error)
    with pytest.raises(KafkaError, match="has stopped"):
        await producer.send("t", b"v")
    await producer.close()


async def test_closing_aborts_an_open_transaction(transactions):
    producer = await producer_of(transactions).start()
    await producer.begin_transaction()
    await producer.send_and_wait("t", b"1")
    await producer.close()
    assert transactions.script()[-1].endswith("abort")


async def test_records_are_sent_only_in_transactions(transactions):
    async with producer_of(transactions) as producer:
        with pytest.raises(KafkaError, match="no transaction"):
            await producer.send("t", b"1")
        with pytest.raises(KafkaError, match="no transaction"):
            await producer.send_offsets_to_transaction({T0: 5}, "g")
        with pytest.raises(KafkaError, match="no transaction"):
            await producer.commit_transaction()


async def test_a_fenced_producer_says_why(transactions):
    transactions.answers[PRODUCE] = [ErrorCode.INVALID_PRODUCER_EPOCH]
    transactions.answers[END] = [ErrorCode.PRODUCER_FENCED]
    async with producer_of(transactions) as producer:
        with pytest.raises(ProducerFenced, match="another producer") as caught:
            await write(producer, b"1")
        assert not caught.value.retriable
        with pytest.raises(ProducerFenced):
            await producer.begin_transaction()
        with pytest.raises(ProducerFenced):
            await producer.send("t", b"1")


@pytest.mark.parametrize(
    ("key", "code"),
    [
        (PRODUCE, ErrorCode.INVALID_PRODUCER_EPOCH),
        (OFFSET_COMMIT, ErrorCode.INVALID_PRODUCER_EPOCH),
        (END, ErrorCode.INVALID_TXN_STATE),
    ],
)
async def test_a_producer_continues_after_its_transaction_has_timed_out(newer, key, code):
    newer.answers[key] = [code]
    async with producer_of(newer) as producer:
        with pytest.raises(ProducerFenced) as caught:
            await write(producer, b"1")
        assert caught.value.retriable
        await write(producer, b"2")
    assert newer.script()[-4:] == [
        "EndTxn v5 abort",
        "Produce v13 epoch 2 sequence 0",
        "TxnOffsetCommit v5",
        "EndTxn v5 commit",
    ]


@pytest.mark.parametrize("cause", ["fenced", "closed"])
async def test_a_block_raises_if_the_producer_has_stopped_in_the_background(older, cause):
    older.answers[PRODUCE] = [
        ErrorCode.INVALID_PRODUCER_EPOCH if cause == "fenced" else ErrorCode.NONE
    ]

    async def write_and_wait() -> None:
        async with producer.transaction():
            await asyncio.wait([await producer.send("t", b"1")])
            if cause == "closed":
                await producer.close()

    async with producer_of(older) as producer:
        with pytest.raises(ProducerFenced if cause == "fenced" else ClientNotRunning):
            await write_and_wait()


async def test_a_timeout_above_the_limit_is_named(transactions):
    transactions.answers[INIT_PRODUCER_ID] = [ErrorCode.INVALID_TRANSACTION_TIMEOUT]
    with pytest.raises(InvalidTransactionTimeout, match=r"_ms=99000000 .*transaction\.max"):
        await producer_of(transactions, transaction_timeout_ms=99_000_000).start()


async def test_a_cluster_without_transactions_is_named(newer):
    serve_up_to(newer.broker, END, -1)
    with pytest.raises(UnsupportedByCluster, match="transactions"):
        await producer_of(newer).start()


async def test_an_old_cluster_cannot_check_a_membership(older):
    serve_up_to(older.broker, OFFSET_COMMIT, 2)
    async with producer_of(older) as producer:
        with pytest.raises(UnsupportedByCluster, match="group id"):
            await write(producer)


async def test_a_producer_without_a_transactional_id_has_no_transactions(scripted):
    async with Producer(bootstrap_servers=scripted.bootstrap_servers) as producer:
        with pytest.raises(ValueError, match="transactional_id"):
            await producer.begin_transaction()


@pytest.mark.parametrize(
    "options", [{"transactional_id": ""}, {"acks": 1}, {"enable_idempotence": False}]
)
def test_invalid_options_are_refused(options):
    with pytest.raises(ValueError, match="transactional_id"):
        Producer(**{"transactional_id": "a"} | options)

"""Transactional batches: the coordinator confirms each partition before the first one."""

from collections.abc import AsyncIterator, Callable, Collection
from pathlib import Path
from typing import Any

import pytest
import pytest_asyncio

from minikafka.broker.log.topic_partition import TopicPartition
from minikafka.broker.network import server as server_module
from minikafka.broker.transaction.markers import Results, TransactionEnd, append_markers
from minikafka.broker.transaction.participation import Participation
from minikafka.broker.transaction.transaction import ProducerEpoch
from minikafka.protocol.api.api_versions import ApiVersionsRequest
from minikafka.protocol.api.produce import ProduceRequest, ProduceResponsePartition
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.markers import Marker

from ....support.parts import parts_of
from ....support.waiting import until
from ...group.moving import recreate
from ...in_process import RawClient, ServedNode, batch_of, produce_request, serving

VERIFIES, ADDS = 11, 12
"""Versions of Produce."""
PRODUCER_ID = 7


class Coordinator:
    """Replaces the questions to the transaction coordinator."""

    def __init__(self) -> None:
        self.error = ErrorCode.NONE
        self.is_waiting = False
        self.questions: list[tuple[ProducerEpoch, tuple[TopicPartition, ...], bool]] = []
        self._waiting: list[Callable[[], None]] = []

    def ensure(
        self,
        transactional_id: str,
        producer: ProducerEpoch,
        partitions: Collection[TopicPartition],
        is_adding: bool,
        done: Callable[[Results], None],
    ) -> None:
        """Answer at once, or when the test wants it."""
        assert transactional_id == "shop"
        self.questions.append((producer, tuple(partitions), is_adding))
        results: Results = dict.fromkeys(partitions, self.error)
        self._waiting.append(lambda: done(results))
        if not self.is_waiting:
            self.answer()

    def answer(self) -> None:
        """Answer the questions."""
        waiting, self._waiting = self._waiting, []
        for each in waiting:
            each()


@pytest_asyncio.fixture
async def node(tmp_path: Path) -> AsyncIterator[ServedNode]:
    """A node with two partitions of `orders`."""
    async with serving(tmp_path / "node") as node:
        await node.create("orders", partitions=2)
        yield node


@pytest.fixture
def coordinator(monkeypatch: pytest.MonkeyPatch) -> Coordinator:
    """The coordinator that the node asks."""
    coordinator = Coordinator()
    monkeypatch.setattr(Participation, "ensure", coordinator.ensure)
    return coordinator


def request_of(
    sequence: int = 0, *, epoch: int = 0, index: int = 0, value: bytes = b"value"
) -> Any:
    """Return a request with one record of a transaction."""
    batch = batch_of(value, transactional=True, producer=(PRODUCER_ID, epoch, sequence))
    request = produce_request("orders", batch, index=index)
    request.transactional_id = "shop"
    return request


async def result(client: RawClient, version: int = ADDS) -> ProduceResponsePartition:
    """Return the result of the next request with one batch."""
    answer = await client.receive(ProduceRequest, version)
    return answer.responses[0].partition_responses[0]


async def sent(node: ServedNode, *args: int, version: int = ADDS, **options: Any) -> ErrorCode:
    """Send one record of a transaction."""
    answer = await node.call(request_of(*args, **options), version)
    return ErrorCode(answer.responses[0].partition_responses[0].error_code)


async def end(node: ServedNode, epoch: int, version: int = 2) -> None:
    """Commit the transaction."""
    results: list[Results] = []
    marker = TransactionEnd(ProducerEpoch(PRODUCER_ID, epoch), Marker(True, 0), version)
    append_markers(marker, [("orders", 0)], parts_of(node.node).replicas, 0, results.append)
    await until(lambda: results)
    assert results == [{("orders", 0): ErrorCode.NONE}]


@pytest.mark.parametrize("version", [VERIFIES, ADDS])
async def test_only_the_first_batch_needs_a_question(
    node: ServedNode, coordinator: Coordinator, version: int
) -> None:
    for sequence in range(3):
        assert await sent(node, sequence, version=version) is ErrorCode.NONE
    assert await sent(node, 0, index=1, version=version) is ErrorCode.NONE
    producer, is_adding = ProducerEpoch(PRODUCER_ID, 0), version == ADDS
    assert coordinator.questions == [
        (producer, (("orders", 0),), is_adding),
        (producer, (("orders", 1),), is_adding),
    ]
    assert node.partition("orders").last_stable_offset == 0


async def test_each_transaction_needs_a_question(
    node: ServedNode, coordinator: Coordinator
) -> None:
    assert await sent(node, 0) is ErrorCode.NONE
    await end(node, epoch=1)
    assert await sent(node, 1, epoch=1) is ErrorCode.NOT_ENOUGH_REPLICAS
    assert await sent(node, 0, epoch=1) is ErrorCode.NONE
    assert len(coordinator.questions) == 2


async def test_later_batches_of_the_connection_wait_for_the_first(
    node: ServedNode, coordinator: Coordinator
) -> None:
    """Also those that arrive in the same packet; other connections do not wait."""
    coordinator.is_waiting = True
    client, other = await node.connect(), await node.connect()
    requests = [request_of(each) for each in range(4)]
    client.send_bytes(b"".join(client.frame(each, ADDS) for each in requests[:3]))
    await until(lambda: coordinator.questions)
    client.send(requests[3], ADDS)
    assert await client.is_silent(other, ApiVersionsRequest())
    assert (await node.produce("orders", batch_of(b"other"))).base_offset == 0
    coordinator.answer()
    assert [(await result(client)).base_offset for _ in requests] == [1, 2, 3, 4]
    assert len(coordinator.questions) == 1
    assert len(await node.records("orders")) == 5


async def test_a_waiting_batch_uses_memory_only_once(
    node: ServedNode, coordinator: Coordinator, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Otherwise a few producers that begin at the same time would exceed the broker's limit."""
    coordinator.is_waiting = True
    client = await node.connect()
    monkeypatch.setattr(server_module, "MAX_MEMORY_BYTES", 150_000)
    client.send(request_of(value=bytes(100_000)), ADDS)
    await until(lambda: coordinator.questions)
    coordinator.answer()
    assert (await result(client)).error_code == ErrorCode.NONE


@pytest.mark.parametrize(
    ("version", "error", "expected"),
    [
        (ADDS, ErrorCode.PRODUCER_FENCED, ErrorCode.INVALID_PRODUCER_EPOCH),
        (ADDS, ErrorCode.INVALID_PRODUCER_ID_MAPPING, ErrorCode.INVALID_PRODUCER_ID_MAPPING),
        (ADDS, ErrorCode.CONCURRENT_TRANSACTIONS, ErrorCode.CONCURRENT_TRANSACTIONS),
        (VERIFIES, ErrorCode.CONCURRENT_TRANSACTIONS, ErrorCode.NOT_ENOUGH_REPLICAS),
        (VERIFIES, ErrorCode.TRANSACTION_ABORTABLE, ErrorCode.TRANSACTION_ABORTABLE),
        (VERIFIES - 1, ErrorCode.TRANSACTION_ABORTABLE, ErrorCode.INVALID_TXN_STATE),
        (ADDS, ErrorCode.NOT_COORDINATOR, ErrorCode.NOT_ENOUGH_REPLICAS),
    ],
)
async def test_errors_of_the_coordinator_reach_the_producer_as_from_kafka(
    node: ServedNode,
    coordinator: Coordinator,
    version: int,
    error: ErrorCode,
    expected: ErrorCode,
) -> None:
    coordinator.error = error
    assert await sent(node, version=version) is expected
    assert node.partition("orders").log.log_end_offset == 0
    coordinator.error = ErrorCode.NONE
    assert await sent(node, version=version) is ErrorCode.NONE


async def test_no_warning_is_logged_while_the_last_transaction_ends(
    node: ServedNode, coordinator: Coordinator, caplog: pytest.LogCaptureFixture
) -> None:
    coordinator.error = ErrorCode.CONCURRENT_TRANSACTIONS
    assert await sent(node) is ErrorCode.CONCURRENT_TRANSACTIONS
    assert not caplog.records


@pytest.mark.parametrize(
    ("error", "level"),
    [
        (ErrorCode.PRODUCER_FENCED, "INFO"),
        (ErrorCode.INVALID_TXN_STATE, "INFO"),
        (ErrorCode.INVALID_PRODUCER_ID_MAPPING, "INFO"),
        (ErrorCode.NOT_COORDINATOR, "INFO"),
        (ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED, "WARNING"),
    ],
)
async def test_a_change_of_producer_or_coordinator_is_logged_without_a_warning(
    node: ServedNode,
    coordinator: Coordinator,
    caplog: pytest.LogCaptureFixture,
    error: ErrorCode,
    level: str,
) -> None:
    caplog.set_level("INFO", "minikafka.produce")
    coordinator.error = error
    assert await sent(node) is not ErrorCode.NONE
    assert [each.levelname for each in caplog.records] == [level]


async def test_only_the_refused_partitions_of_a_request_fail(
    node: ServedNode, coordinator: Coordinator
) -> None:
    assert await sent(node) is ErrorCode.NONE
    coordinator.error = ErrorCode.NOT_COORDINATOR
    request = request_of(1)
    request.topic_data[0].partition_data += request_of(0, index=1).topic_data[0].partition_data
    (topic,) = (await node.call(request, ADDS)).responses
    assert {each.index: each.error_code for each in topic.partition_responses} == {
        0: ErrorCode.NONE,
        1: ErrorCode.NOT_ENOUGH_REPLICAS,
    }


@pytest.mark.parametrize("version", [VERIFIES, ADDS])
async def test_a_partition_that_gets_its_leader_during_the_question_can_be_tried_again(
    node: ServedNode, coordinator: Coordinator, version: int
) -> None:
    coordinator.is_waiting = True
    node.partition("orders", 1).suspend(True)
    client, request = await node.connect(), request_of()
    request.topic_data[0].partition_data += request_of(index=1).topic_data[0].partition_data
    client.send(request, version)
    await until(lambda: coordinator.questions)
    node.partition("orders", 1).suspend(False)
    coordinator.is_waiting = False
    coordinator.answer()
    (topic,) = (await client.receive(ProduceRequest, version)).responses
    assert sorted((each.index, each.error_code) for each in topic.partition_responses) == [
        (0, ErrorCode.NONE),
        (1, ErrorCode.NOT_LEADER_OR_FOLLOWER),
    ]
    # The next batch may be in flight already, and must not overtake the first.
    assert await sent(node, 1, index=1, version=version) is ErrorCode.NOT_ENOUGH_REPLICAS
    for sequence in range(2):
        assert await sent(node, sequence, index=1, version=version) is ErrorCode.NONE


@pytest.mark.parametrize("version", [VERIFIES, ADDS])
async def test_a_topic_that_is_replaced_during_the_question_can_be_tried_again(
    node: ServedNode, coordinator: Coordinator, version: int
) -> None:
    coordinator.is_waiting = True
    client = await node.connect()
    client.send(request_of(), version)
    await until(lambda: coordinator.questions)
    await recreate(node)
    coordinator.is_waiting = False
    coordinator.answer()
    (topic,) = (await client.receive(ProduceRequest, version)).responses
    assert topic.partition_responses[0].error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER
    assert await sent(node, 0, version=version) is ErrorCode.NONE


async def test_each_partition_that_the_question_did_not_name_waits_for_its_refused_batch(
    node: ServedNode, coordinator: Coordinator
) -> None:
    await node.create("payments")
    for index in range(2):
        # Once records are deleted, an unknown producer may begin with any sequence.
        await node.produce("orders", batch_of(), index=index)
        node.partition("orders", index).log.advance_start(1)
        node.partition("orders", index).suspend(True)
    client, request = await node.connect(), request_of()
    request.topic_data[0].name = "payments"
    request.topic_data += request_of(5).topic_data
    request.topic_data[1].partition_data += request_of(5, index=1).topic_data[0].partition_data
    coordinator.is_waiting = True
    client.send(request, VERIFIES)
    await until(lambda: coordinator.questions)
    for index in range(2):
        node.partition("orders", index).suspend(False)
    coordinator.is_waiting = False
    coordinator.answer()
    topics = (await client.receive(ProduceRequest, VERIFIES)).responses
    assert sorted(
        (topic.name, each.index, each.error_code)
        for topic in topics
        for each in topic.partition_responses
    ) == [
        ("orders", 0, ErrorCode.NOT_LEADER_OR_FOLLOWER),
        ("orders", 1, ErrorCode.NOT_LEADER_OR_FOLLOWER),
        ("payments", 0, ErrorCode.NONE),
    ]
    for index in range(2):
        assert await sent(node, 6, index=index, version=VERIFIES) is ErrorCode.NOT_ENOUGH_REPLICAS
        for sequence in (5, 6):
            assert await sent(node, sequence, index=index, version=VERIFIES) is ErrorCode.NONE


async def test_a_late_answer_does_not_begin_another_transaction(
    node: ServedNode, coordinator: Coordinator
) -> None:
    """With the older protocol, all transactions of a producer may have the same epoch."""
    coordinator.is_waiting = True
    client = await node.connect()
    client.send(request_of(), VERIFIES)
    await until(lambda: coordinator.questions)
    await end(node, epoch=0, version=1)
    coordinator.answer()
    assert (await result(client, VERIFIES)).error_code == ErrorCode.INVALID_TXN_STATE
    assert node.partition("orders").last_stable_offset == 1


async def test_a_transaction_can_begin_before_the_last_one_has_its_marker(
    node: ServedNode, coordinator: Coordinator
) -> None:
    """After a failover, the marker may arrive while the coordinator adds the partition."""
    assert await sent(node) is ErrorCode.NONE
    coordinator.is_waiting = True
    client = await node.connect()
    client.send(request_of(epoch=1), ADDS)
    await until(lambda: len(coordinator.questions) == 2)
    await end(node, epoch=1)
    coordinator.answer()
    assert (await result(client)).error_code == ErrorCode.NONE


async def test_a_batch_of_an_ended_transaction_is_refused(
    node: ServedNode, coordinator: Coordinator
) -> None:
    coordinator.is_waiting = True
    client = await node.connect()
    client.send(request_of(), ADDS)
    await until(lambda: coordinator.questions)
    await end(node, epoch=1)
    coordinator.answer()
    assert (await result(client)).error_code == ErrorCode.INVALID_PRODUCER_EPOCH
    assert node.partition("orders").last_stable_offset == 1


async def test_a_transaction_must_begin_with_its_first_batch(
    node: ServedNode, coordinator: Coordinator
) -> None:
    """Version 2 of the protocol: otherwise a lost first batch would not be noticed."""
    node.partition("orders").producers.has_forgotten = True
    errors = [await sent(node, 1) for _ in range(9)]
    assert errors == [ErrorCode.NOT_ENOUGH_REPLICAS] * 8 + [ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER]
    assert await sent(node, 0) is ErrorCode.NONE


@pytest.mark.parametrize("version", [VERIFIES, ADDS])
async def test_a_batch_is_not_written_before_an_earlier_one_that_has_to_come_again(
    node: ServedNode, coordinator: Coordinator, version: int
) -> None:
    """The coordinator may be ready between two batches that a new producer sends at once."""
    coordinator.error = ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
    assert await sent(node, 0, version=version) is ErrorCode.NOT_ENOUGH_REPLICAS
    assert await sent(node, 1, version=version) is ErrorCode.NOT_ENOUGH_REPLICAS
    coordinator.error = ErrorCode.NONE
    assert await sent(node, 2, version=version) is ErrorCode.NOT_ENOUGH_REPLICAS
    for sequence in range(3):
        assert await sent(node, sequence, version=version) is ErrorCode.NONE


async def test_a_busy_coordinator_does_not_end_the_next_transaction_of_a_known_producer(
    node: ServedNode, coordinator: Coordinator
) -> None:
    """librdkafka aborts after OUT_OF_ORDER_SEQUENCE_NUMBER."""
    assert await sent(node, 0, version=VERIFIES) is ErrorCode.NONE
    await end(node, epoch=0, version=1)
    coordinator.error = ErrorCode.CONCURRENT_TRANSACTIONS
    assert await sent(node, 1, version=VERIFIES) is ErrorCode.NOT_ENOUGH_REPLICAS
    coordinator.error = ErrorCode.NONE
    assert await sent(node, 2, version=VERIFIES) is ErrorCode.NOT_ENOUGH_REPLICAS
    for sequence in (1, 2):
        assert await sent(node, sequence, version=VERIFIES) is ErrorCode.NONE


async def test_a_fenced_producer_is_not_told_to_repeat_a_rejected_batch(
    node: ServedNode, coordinator: Coordinator
) -> None:
    del coordinator
    assert await sent(node, 0) is ErrorCode.NONE
    node.partition("orders").suspend(True)
    assert await sent(node, 1) is ErrorCode.NOT_LEADER_OR_FOLLOWER
    node.partition("orders").suspend(False)
    await end(node, epoch=1)
    assert await sent(node, 2) is ErrorCode.INVALID_PRODUCER_EPOCH


async def test_a_transactional_batch_needs_a_transactional_id(
    node: ServedNode, coordinator: Coordinator
) -> None:
    assert await sent(node) is ErrorCode.NONE
    request = request_of(1)
    request.transactional_id = None
    answer = (await node.call(request, ADDS)).responses[0].partition_responses[0]
    assert answer.error_code == ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED
    assert len(coordinator.questions) == 1


async def test_an_ordinary_batch_is_refused_while_a_transaction_is_open(
    node: ServedNode, coordinator: Coordinator
) -> None:
    assert await sent(node) is ErrorCode.NONE
    ordinary = batch_of(producer=(PRODUCER_ID, 0, 1))
    assert (await node.produce("orders", ordinary)).error_code == ErrorCode.INVALID_TXN_STATE
    await end(node, epoch=0, version=1)
    assert (await node.produce("orders", ordinary)).error_code == ErrorCode.NONE


async def test_a_request_has_only_one_producer(node: ServedNode, coordinator: Coordinator) -> None:
    request = request_of()
    other = request_of(0, epoch=1, index=1)
    request.topic_data[0].partition_data += other.topic_data[0].partition_data
    (topic,) = (await node.call(request, ADDS)).responses
    errors = {each.error_code for each in topic.partition_responses}
    assert errors == {ErrorCode.INVALID_PRODUCER_ID_MAPPING}


async def test_a_batch_behind_a_permanent_rejection_is_out_of_order(
    node: ServedNode, coordinator: Coordinator
) -> None:
    del coordinator
    assert await sent(node, 0, value=bytes(2_000_000)) is ErrorCode.MESSAGE_TOO_LARGE
    assert await sent(node, 1) is ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
    for sequence in range(2):
        assert await sent(node, sequence) is ErrorCode.NONE

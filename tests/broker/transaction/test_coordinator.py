"""The transaction coordinator: requests of producers, loading, timeouts and expiration."""

import asyncio
from pathlib import Path

import pytest

from minikafka.broker.coordinator.shard import Done
from minikafka.broker.peers.leaders import partition_of
from minikafka.broker.transaction.coordinator import TransactionCoordinator
from minikafka.broker.transaction.transaction import ProducerEpoch, State
from minikafka.protocol.api.add_partitions_to_txn import (
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnTopic,
    AddPartitionsToTxnTransaction,
)
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.records import iterate_batches, read_header

from ...support.parts import parts_of
from ...support.waiting import until
from ..handlers.group_member import GROUP, RawMember
from ..in_process import ServedNode, SetClock, SteppedLoop, as_after_kill, run_stepped, serving
from ..replica.unreliable_files import FULL, UnreliableFiles
from .held_markers import HeldMarkers
from .raw_producer import PRODUCER, RawProducer

NONE = ErrorCode.NONE
INVALID_TIMEOUT = ErrorCode.INVALID_TRANSACTION_TIMEOUT
HOUR_MS = 3_600_000
DAY_MS = 24 * HOUR_MS


def coordinator_of(node: ServedNode) -> TransactionCoordinator:
    """Return the transaction coordinator of a node."""
    found = parts_of(node.node).coordinators.transactions.running
    assert found is not None
    return found


def state_of(node: ServedNode) -> State | ErrorCode | None:
    """Return the state of the producer's transactional id."""
    found = coordinator_of(node).find(PRODUCER)
    return found if found is None or isinstance(found, ErrorCode) else found.state


@pytest.mark.usefixtures("slow_disk")
@pytest.mark.parametrize("version", range(6))
async def test_a_producer_commits_and_aborts(node: ServedNode, version: int) -> None:
    await node.create("orders", 2)
    producer = await RawProducer.of(node)
    assert await producer.initialize(version) is NONE
    first = producer.epoch
    for commit in (True, False):
        assert await producer.add("orders", 0, 1, version=min(version, 3)) == [NONE, NONE]
        assert state_of(node) is State.ONGOING
        assert await producer.end(version, commit=commit) is NONE
        assert state_of(node) is (State.COMPLETE_COMMIT if commit else State.COMPLETE_ABORT)
    assert producer.epoch == first + (2 if version == 5 else 0)


@pytest.mark.usefixtures("slow_disk")
async def test_a_producer_with_the_same_transactional_id_fences_the_first(node: ServedNode) -> None:
    await node.create("orders")
    first, second = await RawProducer.of(node), await RawProducer.of(node)
    await first.initialize()
    await first.add("orders", 0)
    assert await second.initialize() is NONE
    assert second.producer_id == first.producer_id
    assert state_of(node) is State.EMPTY
    for version, error in ((1, ErrorCode.INVALID_PRODUCER_EPOCH), (2, ErrorCode.PRODUCER_FENCED)):
        assert await first.add("orders", 0, version=version) == [error]
        assert await first.add_offsets("billing", version) is error
        assert await first.end(version) is error
    assert await first.initialize(3, continues=True) is ErrorCode.INVALID_PRODUCER_EPOCH
    assert await first.initialize(4, continues=True) is ErrorCode.PRODUCER_FENCED
    assert await second.initialize(continues=True) is NONE


@pytest.mark.usefixtures("slow_disk")
async def test_bad_input(node: ServedNode) -> None:
    await node.create("orders")
    producer = await RawProducer.of(node)
    assert await producer.add("orders", 0) == [ErrorCode.INVALID_PRODUCER_ID_MAPPING]
    assert await producer.end() is ErrorCode.INVALID_PRODUCER_ID_MAPPING
    for timeout_ms in (-1, 0, 900_001):
        assert await producer.initialize(timeout_ms=timeout_ms) is INVALID_TIMEOUT
    nameless = RawProducer(producer.client, "")
    assert await nameless.initialize() is ErrorCode.INVALID_REQUEST
    assert await nameless.add("orders", 0) == [ErrorCode.INVALID_REQUEST]
    assert await nameless.end() is ErrorCode.INVALID_REQUEST

    await producer.initialize()
    assert await producer.end(4) is ErrorCode.INVALID_TXN_STATE
    assert await producer.add("orders", 0, 1) == [
        ErrorCode.OPERATION_NOT_ATTEMPTED,
        ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    ]
    assert state_of(node) is State.EMPTY
    await producer.add("orders", 0)
    await producer.end(4)
    assert await producer.end(4) is NONE
    assert await producer.end(4, commit=False) is ErrorCode.INVALID_TXN_STATE


async def test_the_offsets_of_a_group_join_a_transaction(node: ServedNode) -> None:
    await RawMember.of(node)
    producer = await RawProducer.of(node)
    await producer.initialize()
    assert await producer.add_offsets(GROUP) is NONE
    found = coordinator_of(node).find(PRODUCER)
    assert found.partitions == {("__consumer_offsets", partition_of(GROUP, 8))}


@pytest.mark.usefixtures("slow_disk")
async def test_partitions_that_are_added_at_once_take_turns(node: ServedNode) -> None:
    await node.create("orders", 10)
    first = await RawProducer.of(node)
    await first.initialize()
    others = [RawProducer(await node.connect()) for _ in range(10)]
    for each in others:
        each.producer_id, each.epoch = first.producer_id, first.epoch
    added = await asyncio.gather(*(each.add("orders", at) for at, each in enumerate(others)))
    assert added == [[NONE]] * 10
    assert coordinator_of(node).find(PRODUCER).partitions == {("orders", at) for at in range(10)}


async def test_the_next_transaction_waits_for_the_markers(node: ServedNode) -> None:
    await node.create("orders")
    producer = await RawProducer.of(node)
    await producer.initialize()
    await producer.add("orders", 0)
    markers = HeldMarkers(node.node)
    assert await producer.end() is NONE
    assert state_of(node) is State.PREPARE_COMMIT
    assert await producer.add("orders", 0) == [ErrorCode.CONCURRENT_TRANSACTIONS]
    next_one = asyncio.create_task(producer.add("orders", 0))
    await until(lambda: coordinator_of(node)._shard_of(PRODUCER).ids[PRODUCER]._waiting)
    markers.release()
    assert await next_one == [NONE]


def question_of(producer: RawProducer) -> AddPartitionsToTxnRequest:
    """Return the request of a leader that has the first batch of a transaction."""
    transaction = AddPartitionsToTxnTransaction(
        transactional_id=producer.transactional_id,
        producer_id=producer.producer_id,
        producer_epoch=producer.epoch,
        topics=[AddPartitionsToTxnTopic(name="orders", partitions=[0])],
    )
    return AddPartitionsToTxnRequest(transactions=[transaction])


async def test_a_leader_does_not_wait_for_the_markers_of_an_earlier_transaction(
    node: ServedNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Otherwise, its questions about other transactions would wait too."""
    await node.create("orders")
    producer = await RawProducer.of(node)
    await producer.initialize()
    await producer.add("orders", 0)
    HeldMarkers(node.node)
    await producer.end()
    monkeypatch.setattr("minikafka.broker.transaction.shard.MAX_WAIT_MS", HOUR_MS)
    answer = await node.call(question_of(producer))
    (result,) = answer.results_by_transaction[0].topic_results[0].results_by_partition
    assert result.partition_error_code == ErrorCode.CONCURRENT_TRANSACTIONS


async def test_questions_of_a_leader_run_together(
    node: ServedNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    """So they share one flush, and the round trips to the followers."""
    await node.create("orders")
    producers = [await RawProducer.of(node, name) for name in ("a", "b", "c")]
    running: list[Done] = []
    monkeypatch.setattr(
        coordinator_of(node), "add_partitions", lambda *args: running.append(args[-1])
    )
    leader = await node.connect()
    for each in producers:
        leader.send(question_of(each))
    await until(lambda: len(running) == 3)
    for done in running:
        done(NONE)
    for each in producers:
        answer = await leader.receive(AddPartitionsToTxnRequest)
        assert answer.results_by_transaction[0].transactional_id == each.transactional_id


async def test_the_next_coordinator_finishes_the_transaction(tmp_path: Path) -> None:
    async with serving(tmp_path / "node") as node:
        await node.create("orders")
        producer = await RawProducer.of(node)
        await producer.initialize()
        await producer.add("orders", 0)
        HeldMarkers(node.node)
        await producer.end()
        copy = as_after_kill(tmp_path / "node")
    async with serving(copy) as successor:
        await until(lambda: state_of(successor) is State.COMPLETE_COMMIT)
        moved = RawProducer(await successor.connect())
        moved.producer_id, moved.epoch = producer.producer_id, producer.epoch
        assert await moved.add("orders", 0) == [NONE]
        assert await moved.end() is NONE


@pytest.mark.usefixtures("slow_disk")
def test_the_state_after_a_transaction_is_stored_later(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The next transaction replaces it; otherwise it is stored soon, and at a clean shutdown."""
    monkeypatch.setattr("minikafka.broker.transaction.shard.SAVE_DELAY_MS", 20_000)

    async def test(loop: SteppedLoop) -> None:
        async with serving(tmp_path / "node") as node:
            await node.create("orders")
            producer = await RawProducer.of(node)
            await producer.initialize()
            states = node.partition("__transaction_state", partition_of(PRODUCER, 8)).log
            for _ in range(2):
                await producer.add("orders", 0)
                await producer.end()
            assert states.log_end_offset == 5  # Empty, and twice Ongoing and PrepareCommit
            loop.advance(20)
            await until(lambda: states.log_end_offset == 6)
            await producer.add("orders", 0)
            await producer.end()
            marked = node.partition("orders", 0).log.log_end_offset
        async with serving(tmp_path / "node") as successor:
            await until(lambda: state_of(successor) is State.COMPLETE_COMMIT)
            assert successor.partition("orders", 0).log.log_end_offset == marked

    run_stepped(test)


async def test_a_decision_whose_result_is_unknown_is_completed(node: ServedNode) -> None:
    """The broker loses its lease while the decision is written; then the producer dies."""
    await node.create("orders")
    producer = await RawProducer.of(node)
    await producer.initialize()
    await producer.add("orders", 0)
    coordinator, replicas = coordinator_of(node), parts_of(node.node).replicas
    answers: list[ErrorCode] = []
    coordinator.end(
        PRODUCER,
        ProducerEpoch(producer.producer_id, producer.epoch),
        2,
        lambda error, _: answers.append(error),
        is_commit=True,
    )
    replicas.lease.suspend(is_suspended=True)
    replicas.settle()
    replicas.lease.suspend(is_suspended=False)
    assert answers == [ErrorCode.NOT_COORDINATOR]

    def states() -> list[State]:
        found = coordinator.transactions()
        return [] if isinstance(found, ErrorCode) else [each.state for each in found]

    coordinator.abort_timed_out()
    await until(lambda: states() == [State.COMPLETE_COMMIT])


async def test_a_transaction_of_a_dead_producer_is_aborted_at_its_timeout(node: ServedNode) -> None:
    await node.create("orders")
    producer = await RawProducer.of(node)
    await producer.initialize(timeout_ms=1000)
    await producer.add("orders", 0)
    coordinator, clock = coordinator_of(node), parts_of(node.node).clock
    for jump_ms in (HOUR_MS, -2 * HOUR_MS):
        clock.now += jump_ms
        coordinator.abort_timed_out()
        assert state_of(node) is State.ONGOING
    clock.elapsed_s = 1.001
    coordinator.abort_timed_out()
    await until(lambda: state_of(node) is State.COMPLETE_ABORT)
    assert await producer.add("orders", 0) == [ErrorCode.PRODUCER_FENCED]
    assert await producer.end() is ErrorCode.INVALID_TXN_STATE
    assert await producer.end(commit=False) is NONE
    assert await producer.add("orders", 0) == [NONE]


@pytest.mark.parametrize(("open_ms", "rest_s"), [(400_000, 200), (-HOUR_MS, 600)])
async def test_the_next_coordinator_continues_a_timeout(
    tmp_path: Path, open_ms: int, rest_s: int
) -> None:
    """The system clock of the last one may have been ahead."""
    clock = SetClock()
    async with serving(tmp_path / "node", clock=clock) as node:
        await node.create("orders")
        producer = await RawProducer.of(node)
        await producer.initialize(timeout_ms=600_000)
        await producer.add("orders", 0)
    clock.now += open_ms
    async with serving(tmp_path / "node", clock=clock) as node:
        await until(lambda: state_of(node) is State.ONGOING)
        clock.elapsed_s = rest_s - 1
        coordinator_of(node).abort_timed_out()
        assert state_of(node) is State.ONGOING
        clock.elapsed_s = rest_s + 1
        coordinator_of(node).abort_timed_out()
        await until(lambda: state_of(node) is State.COMPLETE_ABORT)


async def test_a_coordinator_that_resigns_while_it_loads_leaves_no_request(
    node: ServedNode,
) -> None:
    producer = await RawProducer.of(node)
    await producer.initialize()
    coordinator, replicas = coordinator_of(node), parts_of(node.node).replicas
    partition = coordinator._shard_of(PRODUCER).partition
    partition.high_watermark = 0
    coordinator._begin(partition)
    await until(lambda: replicas.count_waiting(partition))
    coordinator.resign()
    await until(lambda: not replicas.count_waiting(partition))


@pytest.mark.usefixtures("slow_disk")
async def test_a_complete_state_that_cannot_be_stored_needs_no_warning(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    """The next coordinator would only write the markers again."""
    files = UnreliableFiles()
    async with serving(tmp_path / "node", files=files) as node:
        await node.create("orders")
        producer = await RawProducer.of(node)
        await producer.initialize()
        await producer.add("orders", 0)
        assert await producer.end() is NONE
        shard = coordinator_of(node)._shard_of(PRODUCER)
        files.append_error = FULL
        shard.save_completed()
        parts_of(node.node).replicas.settle()
        files.append_error = None
        assert state_of(node) is State.COMPLETE_COMMIT
    assert "cannot store the state" not in caplog.text


async def test_an_unused_transactional_id_expires(tmp_path: Path) -> None:
    clock = SetClock()
    async with serving(tmp_path / "node", clock=clock) as node:
        await node.create("orders")
        used, unused = await RawProducer.of(node), await RawProducer.of(node, "unused")
        await used.initialize()
        await unused.initialize()
        clock.now += 30 * DAY_MS
        coordinator_of(node).remove_expired()
        clock.elapsed_s = 7 * DAY_MS / 1000
        await used.initialize()
        coordinator_of(node).remove_expired()
        await until(lambda: coordinator_of(node).find("unused") is None)
        assert state_of(node) is State.EMPTY
    async with serving(tmp_path / "node", clock=clock) as node:
        await until(lambda: state_of(node) is State.EMPTY)
        assert coordinator_of(node).find("unused") is None
    clock.now += 7 * DAY_MS
    async with serving(tmp_path / "node", clock=clock) as node:
        await until(lambda: state_of(node) is State.EMPTY)
        coordinator_of(node).remove_expired()
        await until(lambda: coordinator_of(node).find(PRODUCER) is None)


async def test_after_a_jump_of_the_clock_the_next_leader_keeps_the_ids(tmp_path: Path) -> None:
    clock = SetClock()
    async with serving(tmp_path / "node", clock=clock) as node:
        producer = await RawProducer.of(node)
        await producer.initialize()
        clock.now += 30 * DAY_MS
        coordinator = coordinator_of(node)
        coordinator.remove_expired()
        partition = coordinator._shard_of(PRODUCER).partition
        coordinator._begin(partition)
        await until(lambda: state_of(node) is State.EMPTY)
        end_offset = partition.log.log_end_offset
        coordinator.remove_expired()
        assert partition.log.log_end_offset == end_offset


async def test_expired_ids_share_a_batch(tmp_path: Path) -> None:
    clock = SetClock()
    options = {"transaction_state_log_num_partitions": 1}
    async with serving(tmp_path / "node", clock=clock, **options) as node:
        names = [f"worker-{number}" for number in range(50)]
        for name in names:
            await (await RawProducer.of(node, name)).initialize()
        clock.advance(7 * DAY_MS)
        partition = node.partition("__transaction_state")
        end_offset = partition.high_watermark
        coordinator_of(node).remove_expired()
        await until(lambda: all(coordinator_of(node).find(name) is None for name in names))
        part = partition.read(end_offset, 1_000_000, True)
        assert part is not None
        batches = iterate_batches(part.read())
        assert [read_header(each).record_count for each in batches] == [50]


async def test_the_log_shows_each_state_in_order(
    node: ServedNode, caplog: pytest.LogCaptureFixture
) -> None:
    """Also if a transaction without partitions ends, which needs no markers."""
    caplog.set_level("DEBUG", "minikafka.transaction")
    producer = await RawProducer.of(node)
    await producer.initialize()
    assert await producer.end(commit=False) is NONE
    states = [line.split(": ")[1].split(",")[0] for line in caplog.messages]
    assert states == ["Empty", "PrepareAbort", "CompleteAbort"]

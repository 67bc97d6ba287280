"""An open transaction when the leader of its partition changes, crashes or restarts."""

from minikafka.broker.replica import appending
from minikafka.broker.replica.partition import AppendResult
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.markers import Marker

from ..in_process import batch_of
from ..transactions import check_transactions
from .replica_world import WALL_MS, World

PRODUCER = (7, 0)
COMMIT = Marker(is_commit=True, coordinator_epoch=0)


def admit(world: World, leader_id: int) -> None:
    """Confirm the partition's part in the transaction, as its coordinator does."""
    producers = world.partition(leader_id).producers
    producers.admit(PRODUCER, producers.find(PRODUCER[0]))


def send(world: World, leader_id: int, sequence: int) -> AppendResult:
    """Send a record of the transaction."""
    partition = world.partition(leader_id)
    batch = batch_of(transactional=True, producer=(*PRODUCER, sequence))
    result = appending.append(partition, memoryview(batch), WALL_MS)
    partition.write()
    world.brokers[leader_id].flush()
    return result


def commit(world: World, leader_id: int) -> ErrorCode:
    """Write the marker."""
    partition = world.partition(leader_id)
    result = appending.append_marker(partition, (PRODUCER[0], 1), COMMIT, WALL_MS, version=2)
    partition.write()
    world.brokers[leader_id].flush()
    return result.error_code


def stable_offsets(world: World, *broker_ids: int) -> set[int]:
    """Return the last stable offsets of these brokers, and check them."""
    for each in broker_ids:
        check_transactions(world.partition(each))
    return {world.partition(each).last_stable_offset for each in broker_ids}


def test_a_transaction_continues_and_ends_with_the_next_leader() -> None:
    world = World()
    admit(world, 1)
    assert send(world, 1, 0).error_code is ErrorCode.NONE
    world.fetch(2, 3, rounds=2)
    world.elect(2)
    world.settled()
    assert stable_offsets(world, 1, 2, 3) == {0}
    assert send(world, 2, 1).error_code is ErrorCode.INVALID_TXN_STATE
    admit(world, 2)
    assert send(world, 2, 1).error_code is ErrorCode.NONE
    assert commit(world, 2) is ErrorCode.NONE
    world.fetch(1, 3, rounds=3)
    assert stable_offsets(world, 1, 2, 3) == {3}


def test_a_transaction_that_was_not_replicated_ends_with_the_truncation() -> None:
    world = World()
    admit(world, 1)
    assert send(world, 1, 0).error_code is ErrorCode.NONE
    world.elect(2)
    world.settled()
    world.produce(2, b"other")
    world.fetch(1, 3, rounds=3)
    assert stable_offsets(world, 1, 2, 3) == {1}
    assert not world.partition(1).producers.unstable


def test_a_restarted_leader_still_knows_the_open_transaction() -> None:
    world = World()
    admit(world, 1)
    send(world, 1, 0)
    world.fetch(2, 3, rounds=2)
    world.crash(1)
    world.restart(1)
    world.settled()
    assert world.partition(1).producers.unstable == world.partition(2).producers.unstable
    assert len(world.partition(1).producers.unstable) == 1

"""After a crash, a follower compares its last batch with the leader's: its epoch may be wrong."""

from dataclasses import replace

import pytest

from minikafka.broker.log.steps import run_through
from minikafka.broker.replica.fetcher import apply_response
from minikafka.broker.replica.store import PartitionStore
from minikafka.protocol.batch import _HEADER, read_header

from ...damage.ledger import batches_from
from ...damage.steps import flipped
from ...support.invariants import take_violations
from .replica_world import WALL_MS, World


@pytest.fixture
def world(monkeypatch) -> World:
    """All brokers have the record "a" of epoch 0."""

    def open_replicated(store, identity, config):
        return run_through(store.load(identity, config, is_replicated=True))

    monkeypatch.setattr(PartitionStore, "open", open_replicated)
    world = World()
    world.produce(1, b"a")
    world.fetch(2, 3, rounds=2)
    return world


def elect(world: World, leader: int, epoch: int, **changes) -> None:
    """Give all brokers their roles, whatever the controller would decide."""
    world.settled()
    image = replace(world.now, leader=leader, leader_epoch=epoch, **changes)
    for broker in world.brokers.values():
        if broker.id == leader:
            broker.partition.lead(image, broker.image.brokers, world.clock.now_ms)
        else:
            broker.partition.follow(image)


def restart(world: World, broker_id: int, epoch_mask: int = 0) -> None:
    """Crash a broker, flip bits in the epoch of its last batch, and start it."""
    path = world.partition(broker_id).log.segments[-1].path("log")
    world.crash(broker_id)
    disk = world.brokers[broker_id].disk
    *others, last = batches_from(disk.tree()[path])
    disk.overwrite(path, b"".join([*others, flipped(last, 15, epoch_mask)]))
    world.restart(broker_id)


def fetch_compacted(world: World, follower_id: int, **changes) -> None:
    """Fetch once, with these changes to the header of the leader's first batch."""
    question = world.ask(follower_id)
    answer = world.answer(question)
    answer.records = _HEADER.pack(*read_header(answer.records)._replace(**changes))
    world.hear(question, answer)


def test_an_epoch_that_is_lowered_to_the_one_before_hides_no_divergence(world: World) -> None:
    world.produce(1, b"b")
    world.fetch(3)
    elect(world, 2, epoch=1)
    world.produce(2, b"other")
    restart(world, 2, epoch_mask=0x01)
    elect(world, 3, epoch=2)
    world.fetch(2, rounds=3)
    assert world.values(2) == world.values(3) == {0: b"a", 1: b"b"}
    # The controller does not know of `elect`, so the restart takes the other brokers back.
    assert list(take_violations()) == ["leader epochs only rise, and each has one leader"]


def test_a_batch_of_the_leaders_epoch_is_removed_before_the_leader_writes_its_own(
    world: World,
) -> None:
    world.produce(1, b"other")
    restart(world, 1, epoch_mask=0x01)
    elect(world, 2, epoch=1)
    world.fetch(1)
    world.produce(2, b"b")
    world.fetch(1, rounds=3)
    assert world.values(1) == world.values(2) == {0: b"a", 1: b"b"}


@pytest.mark.parametrize(
    "compacted",
    [{"base_offset": 3}, {"record_count": 1}, {"attributes": 0x40}],
    ids=["removed", "thinned out", "with a delete horizon"],
)
@pytest.mark.parametrize("is_eligible", [True, False])
def test_a_last_batch_that_the_leader_has_compacted_stays_only_in_an_eligible_replica(
    world: World, compacted, is_eligible: bool
) -> None:
    world.produce(1, b"b", b"c")
    world.fetch(2, 3, rounds=2)
    restart(world, 2)
    elect(world, 1, epoch=0, elr=(2,) if is_eligible else ())
    world.brokers[2].suspend(is_suspended=False)
    fetch_compacted(world, 2, **compacted)
    assert world.ask(2).partition.fetch_offset == (3 if is_eligible else 0)
    world.fetch(2)
    assert world.values(2) == {0: b"a", 1: b"b", 2: b"c"}


def test_a_follower_without_a_lease_pauses_before_it_asks_for_a_compacted_batch_again(
    world: World,
) -> None:
    """The leader answers such a fetch at once, so both nodes would be busy without the pause."""
    world.produce(1, b"b", b"c")
    world.fetch(2, 3, rounds=2)
    restart(world, 2)
    elect(world, 1, epoch=0)
    follower, files = world.partition(2), world.brokers[2].replicas.files
    question = world.ask(2)
    answer = world.answer(question)
    answer.records = _HEADER.pack(*read_header(answer.records)._replace(record_count=1))
    last = question.asked.to_verify
    assert not apply_response(follower, answer, files, WALL_MS, 2, last, has_lease=False)
    assert world.ask(2) == question


def test_an_eligible_replica_keeps_a_last_batch_that_only_it_has_compacted(world: World) -> None:
    world.produce(1, b"b", b"c")
    world.fetch(2, 3, rounds=2)
    restart(world, 2)
    elect(world, 1, epoch=0, elr=(2,))
    world.brokers[2].suspend(is_suspended=False)
    elections = world.partition(2).elections
    elections.unverified_batch = elections.unverified_batch._replace(record_count=1)
    world.fetch(2)
    assert elections.unverified_batch is None
    assert world.values(2) == {0: b"a", 1: b"b", 2: b"c"}


@pytest.mark.parametrize(
    ("has_led", "high_watermark", "end_offset"), [(False, 0, 0), (False, 1, 1), (True, 1, 3)]
)
def test_a_follower_behind_the_high_watermark_replaces_a_compacted_batch_unless_it_has_led(
    world: World, has_led: bool, high_watermark: int, end_offset: int
) -> None:
    """It replaces the whole epoch if it does not know any record of that to be committed."""
    world.produce(1, b"b", b"c")
    world.fetch(2, 3, rounds=2)
    restart(world, 2)
    elect(world, 1, epoch=0)
    world.produce(1, b"d")
    world.partition(1).high_watermark = 4
    world.partition(2).high_watermark = high_watermark
    fetch_compacted(world, 2, record_count=1)
    if has_led:
        elect(world, 2, epoch=1)
        elect(world, 3, epoch=2)
        world.fetch(2)  # This removes its epoch without records.
    world.fetch(2)
    assert world.partition(2).log.log_end_offset == end_offset
    world.fetch(2)
    assert world.values(2) == world.values(world.partition(2).leader_id)

"""Each check of a replica's role and high watermark reports its violation, and no planned loss."""

from dataclasses import replace

import pytest

from minikafka.broker.replica.fetcher import apply_response
from minikafka.broker.replica.in_sync import InSync

from ...support.invariants import take_violations
from .replica_world import WALL_MS, World


@pytest.fixture
def world() -> World:
    """Broker 1 leads in epoch 0, and all replicas know that its one record is committed."""
    world = World()
    world.produce(1, b"a")
    world.fetch(2, 3, rounds=3)
    return world


@pytest.mark.parametrize(("leader", "epoch"), [(3, 5), (1, 4)], ids=["second leader", "older"])
def test_a_reused_leader_epoch_is_reported(world: World, leader: int, epoch: int) -> None:
    world.partition(2).follow(replace(world.now, leader_epoch=5))
    assert not take_violations()
    world.partition(2).follow(replace(world.now, leader=leader, leader_epoch=epoch))
    assert list(take_violations()) == ["leader epochs only rise, and each has one leader"]


def test_a_leader_that_applies_a_fetch_response_is_reported(world: World) -> None:
    answer = world.answer(world.ask(2))
    apply_response(world.partition(1), answer, world.brokers[1].replicas.files, WALL_MS, 1, None)
    assert take_violations() == {
        "only a follower takes records from another replica": "orders-0 is leading"
    }


def test_a_new_leader_whose_log_ends_below_its_high_watermark_is_reported(world: World) -> None:
    world.partition(2).high_watermark = 2
    world.partition(2).lead(replace(world.now, leader=2, leader_epoch=1), {}, 0)
    assert list(take_violations()) == ["a leader's log reaches its high watermark"]


@pytest.mark.parametrize("offset", [0, 2], ids=["back", "beyond the flush"])
def test_a_wrong_move_of_the_high_watermark_is_reported(world: World, monkeypatch, offset) -> None:
    monkeypatch.setattr(InSync, "next_high_watermark", lambda *_: offset)
    world.partition(1).advance_high_watermark()
    assert list(take_violations()) == ["a leader's high watermark only rises, over flushed records"]


@pytest.mark.parametrize("excuse", [None, "unclean_epoch", "crash_epoch", "restart"])
def test_a_leader_that_lacks_committed_records_is_reported_unless_a_loss_is_expected(
    world: World, excuse: str | None
) -> None:
    world.produce(1, b"b")
    world.fetch(2)
    world.partition(2).high_watermark = 2
    if excuse == "restart":
        world.crash(2)
        world.restart(2)
        world.partition(2).high_watermark = world.partition(2).elections.loaded_high_watermark = 2
    world.settled()
    image = replace(world.now, leader=3, leader_epoch=9, isr=(3,))
    if excuse in ("unclean_epoch", "crash_epoch"):
        image = replace(image, **{excuse: 9})
    world.partition(3).lead(image, world.brokers[3].image.brokers, world.clock.now_ms)
    world.partition(2).follow(image)
    world.partition(2).elections.compared_end = 9, 2  # Only the fetch is to show the divergence.
    world.fetch(2, rounds=3)
    assert world.values(2) == {0: b"a"}
    expected = [] if excuse else ["a cleanly elected leader has all committed records"]
    assert list(take_violations()) == expected

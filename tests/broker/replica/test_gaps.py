"""A follower tells a gap of compaction from a flipped bit in a base offset."""

import pytest

from minikafka.broker.metadata.records import BrokerState
from minikafka.broker.replica.following import UnsoundBatch
from minikafka.protocol.api.fetch import SnapshotId

from ...damage.steps import flipped
from .replica_world import World


def fetch_with_gap(*, is_in_isr: bool, is_current: bool, high_watermark: int) -> dict[int, bytes]:
    """Send broker 3, whose log ends at offset 1, a batch at offset 3; return its values then.

    `is_current` says whether that batch has the current leader epoch.
    """
    world = World()
    world.produce(1, b"a")
    world.fetch(2, 3, rounds=2)
    world.produce(1, b"b")
    world.fetch(2)
    if not is_current:
        world.elect(2)
    if not is_in_isr:
        world.stand(3, BrokerState.FENCED)
    world.settled()
    question = world.ask(3)
    answer = world.answer(question)
    answer.records = flipped(bytes(answer.records), 7, 0x02)
    answer.high_watermark, answer.snapshot_id = high_watermark, SnapshotId(end_offset=0)
    world.hear(question, answer)
    return world.values(3)


@pytest.mark.parametrize(("is_in_isr", "is_current"), [(True, True), (True, False), (False, True)])
def test_a_gap_at_the_high_watermark_is_damage(is_in_isr: bool, is_current: bool) -> None:
    with pytest.raises(UnsoundBatch):
        fetch_with_gap(is_in_isr=is_in_isr, is_current=is_current, high_watermark=1)


def test_a_gap_below_the_high_watermark_is_compaction() -> None:
    assert fetch_with_gap(is_in_isr=False, is_current=True, high_watermark=4) == {0: b"a", 3: b"b"}


def test_a_follower_outside_the_isr_accepts_a_gap_of_an_earlier_epoch() -> None:
    """After a crash, the leader's high watermark may be below records that it has compacted.

    If the ISR is too small, the high watermark stays there until this follower has joined.
    """
    assert fetch_with_gap(is_in_isr=False, is_current=False, high_watermark=0) == {0: b"a", 3: b"b"}

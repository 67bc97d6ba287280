"""A follower keeps records that may have been acknowledged, and continues to replicate."""

import logging
from dataclasses import replace

import pytest

from minikafka.broker.config.topic import TopicConfig
from minikafka.broker.log.files import CorruptLog, DiskFull, StorageError, StorageFailed
from minikafka.broker.replica import deleting, following
from minikafka.protocol.errors import ErrorCode

from ...sim.crash import Way
from ...sim.faults import ANY, EIO, ENOSPC, NO_FAULT, Fault
from ...support.invariants import take_violations
from .replica_world import World

VALUES = [b"a", b"b", b"c", b"d", b"e", b"f"]
TWO_BATCHES_BYTES = 150


def cut(offset: int) -> str:
    return f"{offset:020d}.cut"


def written(shared: int) -> World:
    """Broker 2 has VALUES, two in each segment, and has just lost its high watermark in a crash.

    Broker 3 has the first `shared` of them.
    """
    world = World()
    world.partition(2).configure(TopicConfig(segment_bytes=TWO_BATCHES_BYTES))
    for offset, value in enumerate(VALUES):
        world.produce(1, value)
        world.fetch(*((2, 3) if offset < shared else (2,)))
    world.crash(2)
    world.restart(2)
    assert world.partition(2).high_watermark == 0
    return world


def elect_third(world: World, *, is_marked: bool = True, epoch: int = 1) -> None:
    """Let broker 3 lead and broker 2 follow, whatever the controller would decide."""
    world.settled()
    image = replace(world.now, leader=3, leader_epoch=epoch, isr=(3,), elr=())
    image = replace(image, unclean_epoch=epoch if is_marked else -1)
    world.partition(3).configure(TopicConfig(min_insync_replicas=1))
    world.partition(3).lead(image, world.brokers[3].image.brokers, world.clock.now_ms)
    world.partition(2).follow(image)


@pytest.mark.parametrize(
    ("shared", "kept"),
    [
        (0, {cut(0): [b"a", b"b"], cut(2): [b"c", b"d"], cut(4): [b"e", b"f"]}),
        (2, {cut(2): [b"c", b"d"], cut(4): [b"e", b"f"]}),
        (3, {cut(3): [b"d"], cut(4): [b"e", b"f"]}),
        (5, {cut(5): [b"f"]}),
        (6, {}),
    ],
)
def test_after_an_unclean_election_removed_records_are_kept(
    shared: int, kept: dict[str, list[bytes]], caplog: pytest.LogCaptureFixture
) -> None:
    world = written(shared)
    elect_third(world)
    world.produce(3, b"new")
    world.fetch(2, rounds=3)
    assert world.values(2) == world.values(3)
    warnings = [each.getMessage() for each in caplog.records if each.levelno == logging.WARNING]
    assert len(warnings) == bool(kept)
    assert all(f"/data/orders-0/{name}" in warnings[0] for name in kept)
    world.crash(2)
    world.restart(2)
    assert world.kept_aside(2) == kept


def test_an_ordinary_election_leaves_no_file_and_no_warning(
    caplog: pytest.LogCaptureFixture,
) -> None:
    world = written(3)
    elect_third(world, is_marked=False)
    world.fetch(2, rounds=2)
    assert world.values(2) == world.values(3)
    assert not world.kept_aside(2)
    assert all(each.levelno < logging.WARNING for each in caplog.records)


def test_an_ordinary_election_in_an_emptied_log_leaves_no_file() -> None:
    """The workers of a queue have deleted all but a record that the new leader never got."""
    world = World()
    world.produce(1, b"finished")
    world.fetch(2, 3, rounds=2)
    assert deleting.delete_records(world.partition(1), 1) is ErrorCode.NONE
    world.produce(1, b"unacknowledged")
    world.fetch(2, rounds=2)
    assert world.partition(2).log.log_start_offset == 1
    elect_third(world, is_marked=False)
    world.fetch(2, rounds=2)
    assert world.partition(2).log.log_end_offset == 1
    assert not world.kept_aside(2)


def kept_values(world: World) -> list[bytes]:
    return [value for values in world.kept_aside(2).values() for value in values]


@pytest.mark.parametrize(("shared", "high_watermark"), [(0, 0), (3, 4)])
def test_an_empty_leader_or_the_high_watermark_shows_a_loss_without_the_controller(
    shared: int, high_watermark: int
) -> None:
    world = written(shared)
    world.partition(2).high_watermark = high_watermark
    elect_third(world, is_marked=False)
    world.fetch(2, rounds=2)
    assert world.values(2) == world.values(3)
    assert kept_values(world) == VALUES[shared:]


@pytest.mark.parametrize("start_offset", [3, 6, 8])
def test_records_below_the_log_start_of_another_history_are_kept(start_offset: int) -> None:
    world = written(0)
    elect_third(world)
    for _ in range(9):
        world.produce(3, b"new")
    assert deleting.delete_records(world.partition(3), start_offset) is ErrorCode.NONE
    world.fetch(2, rounds=4)
    assert world.values(2) == world.values(3)
    assert sorted(kept_values(world)) == VALUES


def test_a_log_that_has_matched_the_leaders_is_deleted_with_it() -> None:
    world = written(6)
    elect_third(world)
    world.fetch(2, rounds=2)
    assert deleting.delete_records(world.partition(3), 6) is ErrorCode.NONE
    world.fetch(2)
    assert not world.values(2)
    assert not world.kept_aside(2)


@pytest.mark.parametrize(("epoch", "kept"), [(2, [b"late"]), (0, [*VALUES, b"late"])])
def test_records_of_an_epoch_that_the_cluster_has_forgotten_are_kept(
    epoch: int, kept: list[bytes]
) -> None:
    world = written(6)
    elect_third(world, is_marked=False, epoch=7)
    world.produce(3, b"late")
    world.fetch(2, rounds=2)
    image = replace(world.now, leader=1, leader_epoch=epoch)
    world.partition(1).lead(image, world.brokers[1].image.brokers, world.clock.now_ms)
    world.partition(2).follow(image)
    world.produce(1, b"new", acks=1)
    world.fetch(2, rounds=3)
    assert world.values(2) == world.values(1)
    assert kept_values(world) == kept
    # A real node forgets an epoch only in a restart, which this test leaves out.
    assert list(take_violations()) == ["leader epochs only rise, and each has one leader"]


@pytest.mark.parametrize("start_offset", [1, 100])
def test_an_empty_log_restarts_where_another_history_starts(start_offset: int) -> None:
    world = written(0)
    following.restart_at(world.partition(2), start_offset)
    elect_third(world)
    world.produce(3, b"x")
    world.produce(3, b"y")
    world.fetch(2, rounds=2)
    assert world.values(2) == {0: b"x", 1: b"y"}


def test_a_second_loss_at_the_same_offset_does_not_overwrite_the_first() -> None:
    world = written(5)
    elect_third(world)
    world.produce(3, b"second")
    world.fetch(2, rounds=3)
    following.truncate_to(world.partition(3), 5)
    elect_third(world, epoch=2)
    world.fetch(2)
    assert kept_values(world) == [b"f", b"second"]


@pytest.mark.parametrize("nth", [1, 2, 3])
def test_on_a_full_disk_the_log_waits_unchanged(nth: int) -> None:
    """The first two writes are for the copy, the third is for a checkpoint."""
    world = written(3)
    world.brokers[2].save_checkpoints()
    elect_third(world)
    disk = world.brokers[2].disk
    disk.fault = Fault("write", nth, ENOSPC, stays=True)
    with pytest.raises(DiskFull):
        world.fetch(2)
    assert list(world.values(2).values()) == VALUES
    assert not world.kept_aside(2)
    disk.fault = NO_FAULT
    world.fetch(2)
    assert kept_values(world) == VALUES[3:]


def test_a_copy_that_cannot_fit_is_not_begun(monkeypatch: pytest.MonkeyPatch) -> None:
    world = written(3)
    elect_third(world)
    monkeypatch.setattr(world.brokers[2].replicas.files, "volume_space", lambda _: (1000, 10))
    with pytest.raises(DiskFull):
        world.fetch(2)
    assert list(world.values(2).values()) == VALUES


@pytest.mark.long_except("0-Way.KILLED", "3-Way.NOTHING")
@pytest.mark.parametrize("way", [Way.NOTHING, Way.KILLED])
@pytest.mark.parametrize("shared", [0, 3])
def test_no_crash_destroys_a_record(shared: int, way: Way) -> None:
    for nth in range(1, 1000):
        world = written(shared)
        world.brokers[2].save_checkpoints()
        elect_third(world)
        fault = world.brokers[2].disk.fault = Fault(ANY, nth, EIO, stays=True)
        try:
            world.fetch(2)
        except StorageError, CorruptLog:
            world.crash(2, way)
            world.restart(2)
        if not fault.struck:
            break
        assert {*world.values(2).values(), *kept_values(world)} == set(VALUES), nth
    assert 10 < nth < 999


@pytest.mark.parametrize("start_offset", [0, 100])
def test_no_old_segment_returns_after_a_restart_of_the_log(start_offset: int) -> None:
    world = written(shared=6)
    world.partition(2).log.restart_at(start_offset)
    world.crash(2, Way.EVERYTHING)
    world.restart(2)
    log = world.partition(2).log
    assert [(each.base_offset, each.size_bytes) for each in log.segments] == [(start_offset, 0)]


@pytest.mark.parametrize("kind", ["open", "rename"])
@pytest.mark.parametrize("start_offset", [0, 100])
def test_a_restart_on_a_full_disk_leaves_a_log_with_a_segment(start_offset: int, kind: str) -> None:
    """The checkpointer reads the last segment of every log, whatever has failed."""
    world = written(shared=6)
    log, disk = world.partition(2).log, world.brokers[2].disk
    disk.fault = Fault(kind, 1, ENOSPC, stays=True)
    with pytest.raises(DiskFull if kind == "open" else StorageFailed):
        log.restart_at(start_offset)
    disk.fault = NO_FAULT
    assert log.segments
    if kind == "open":
        assert list(world.values(2).values()) == VALUES
    world.crash(2, Way.EVERYTHING)
    world.restart(2)
    log = world.partition(2).log
    log.restart_at(start_offset)
    assert [each.base_offset for each in log.segments] == [start_offset]

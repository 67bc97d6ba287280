"""A replica that is away during compaction ends with the same keys and transactions as the rest."""

import asyncio
from dataclasses import replace
from unittest.mock import AsyncMock

import pytest

from minikafka.broker.config.topic import TopicConfig
from minikafka.broker.metadata.records import BrokerState
from minikafka.broker.replica import appending
from minikafka.broker.replica.compactor import Compactor
from minikafka.broker.runtime.process import ExpirationClock
from minikafka.protocol.markers import Marker

from ...support.stores import committed
from ..in_process import batch_of
from ..log.compacting import records_in
from .replica_world import MAX_LAG_MS, WALL_MS, World

RETENTION_MS = 1_000
WAIT_MS = 50_000
PRODUCER = (7, 0)
CONFIG = TopicConfig(
    min_insync_replicas=2,
    cleanup_policy=("compact",),
    segment_bytes=100,
    min_cleanable_dirty_ratio=0.0,
    delete_retention_ms=RETENTION_MS,
)


class Compacted(World):
    """Broker 3 has a key and an open transaction, but not the tombstone and the abort marker."""

    def __init__(self) -> None:
        super().__init__()
        self.topic_config = CONFIG
        for broker_id in self.brokers:
            self.partition(broker_id).configure(CONFIG)
        leader = self.partition(1)
        self.write(b"deleted", b"value")
        self.write(b"stays", b"value")
        leader.producers.admit(PRODUCER, None)
        self.write(b"aborted", b"value", producer=(*PRODUCER, 0), transactional=True)
        self.stand(3, BrokerState.FENCED)
        self.clock.now_ms += MAX_LAG_MS + 1
        self.settled()
        appending.append_marker(leader, (7, 1), Marker(False, 0), WALL_MS)
        self.write(b"deleted", None)
        self.write(b"filler", b"value")

    def write(self, key: bytes, value: bytes | None, **options) -> None:
        """Write a record to the in-sync replicas."""
        leader = self.now.leader
        batch = memoryview(batch_of(value, key=key, **options))
        assert not appending.append(self.partition(leader), batch, WALL_MS, 1).error_code
        self.partition(leader).write()
        self.brokers[leader].flush()
        self.fetch(*(each for each in self.now.isr if each != leader), rounds=4)

    def compact(self, *broker_ids: int, after_ms: int = 0) -> None:
        """Let time pass, and compact the logs of these brokers once."""
        self.wall.advance(after_ms)
        self.write(b"filler", b"value")
        for broker_id in broker_ids:
            replicas = self.brokers[broker_id].replicas
            clock, catch_up = ExpirationClock(self.wall), AsyncMock(return_value=True)
            compactor = Compactor(replicas.files, replicas, clock, WAIT_MS, catch_up)
            # Segments must merge, or each keeps its last batch, and the marker stays for that.
            self.partition(broker_id).configure(replace(CONFIG, segment_bytes=10_000))
            asyncio.run(compactor.compact_dirty_logs(1 << 20))
            self.partition(broker_id).configure(CONFIG)

    def purge(self, *broker_ids: int, after_ms: int = RETENTION_MS + WAIT_MS) -> None:
        """Compact until the tombstone and the marker have a delete horizon, and once after that."""
        self.compact(*broker_ids)
        self.compact(*broker_ids)
        self.compact(*broker_ids, after_ms=after_ms)

    def has_removals(self, broker_id: int) -> list[bool]:
        """Return whether a log has the marker, and whether it has the tombstone."""
        offsets = {each.offset for each in records_in(self.partition(broker_id).log)}
        return [3 in offsets, 4 in offsets]

    def catch_up(self) -> None:
        """Let broker 3 fetch everything; it must then serve the right records."""
        for _ in range(30):
            question = self.ask(3)
            assert question is not None
            self.hear(question, self.answer(question))
        follower, leader = self.partition(3), self.partition(self.now.leader)
        assert follower.last_stable_offset == leader.log.log_end_offset
        has_tombstone = self.has_removals(3)[1]
        expected = {b"stays", b"filler"} | ({b"deleted"} if has_tombstone else set())
        assert committed(follower).keys() == expected


@pytest.fixture
def world() -> Compacted:
    return Compacted()


def test_leader_and_followers_keep_only_tombstones_and_markers_for_a_replica(
    world: Compacted,
) -> None:
    world.purge(1, 2, after_ms=RETENTION_MS + WAIT_MS - 1)
    for broker_id in (1, 2):
        assert world.has_removals(broker_id) == [True, True]
        assert records_in(world.partition(broker_id).log)[0].key == b"stays"
    world.catch_up()
    assert not world.kept_aside(3)


def test_with_all_replicas_in_sync_they_go_after_delete_retention_ms(world: Compacted) -> None:
    world.stand(3, BrokerState.UNFENCED)
    world.settled()
    world.catch_up()
    world.change_isr(1)
    world.settled()
    world.purge(1, 2, 3, after_ms=RETENTION_MS)
    assert [world.has_removals(each) for each in (1, 2, 3)] == [[False, False]] * 3


@pytest.mark.parametrize("event", ["none", "election", "restart"])
def test_after_a_longer_absence_the_partition_is_copied_again(world: Compacted, event: str) -> None:
    world.purge(2 if event == "election" else 1)
    if event == "election":
        world.elect(2)
    if event == "restart":
        world.crash(1)
        world.restart(1)
        world.stand(1, BrokerState.UNFENCED)
        world.settled()
        world.fetch(1, rounds=3)
        world.change_isr(2)
        world.elect(1)
    world.settled()
    assert world.has_removals(world.now.leader) == [False, False]
    if event in ("election", "restart"):
        other = 3 - world.now.leader
        world.fetch(other, rounds=3)
    world.catch_up()
    assert list(world.kept_aside(3).values()) == [[b"value"]] * 3


def test_a_leader_that_has_copied_a_compacted_log_knows_what_it_may_lack(world: Compacted) -> None:
    world.purge(1)
    world.crash(2)
    world.restart(2, wiped=True)
    world.stand(2, BrokerState.UNFENCED)
    world.settled()
    world.fetch(2, rounds=20)
    image = replace(world.now, leader=2, leader_epoch=1, isr=(2,))
    world.partition(2).lead(image, world.brokers[2].image.brokers, world.clock.now_ms)
    world.partition(3).follow(image)
    world.image.topics["orders"].partitions[0] = image
    world.catch_up()


def begin_new_copy(world: Compacted) -> None:
    """Let broker 3 copy the first three records, before any compaction, to an empty disk."""
    world.crash(3)
    world.restart(3, wiped=True)
    world.settled()
    world.fetch(3, rounds=3)
    assert list(world.values(3)) == [0, 1, 2]


def test_an_old_disk_that_returns_is_not_taken_for_the_new_copy(world: Compacted) -> None:
    world.purge(1)
    world.crash(3)
    old_disk = world.brokers[3].disk
    world.restart(3, wiped=True)
    world.settled()
    world.fetch(3)
    world.crash(3)
    world.brokers[3].disk = old_disk
    world.restart(3)
    world.settled()
    world.catch_up()


def test_the_leader_waits_for_a_follower_that_makes_progress(world: Compacted) -> None:
    begin_new_copy(world)
    world.purge(1)
    assert world.has_removals(1) == [True, True]
    world.catch_up()
    assert not world.kept_aside(3)


def test_a_copy_that_has_stalled_starts_again(world: Compacted) -> None:
    begin_new_copy(world)
    world.clock.now_ms += MAX_LAG_MS + 1
    world.purge(1)
    assert world.has_removals(1) == [False, False]
    world.catch_up()


def test_a_copy_does_not_continue_from_a_leader_that_has_compacted_further(
    world: Compacted,
) -> None:
    world.purge(2)
    begin_new_copy(world)
    world.elect(2)
    world.settled()
    world.fetch(1, rounds=3)
    world.catch_up()


def test_a_follower_whose_compaction_relied_on_lost_records_copies_again(world: Compacted) -> None:
    world.purge(2, after_ms=0)
    image = replace(world.now, leader=3, leader_epoch=1, isr=(3,), unclean_epoch=1)
    world.partition(3).lead(image, world.brokers[3].image.brokers, world.clock.now_ms)
    world.partition(2).follow(image)
    world.fetch(2, rounds=6)
    assert world.values(2) == world.values(3)

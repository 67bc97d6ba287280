"""Followers fetch over real connections from a real node; the rate limit of a reassignment."""

import asyncio
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from minikafka.broker.config.broker import BrokerConfig
from minikafka.broker.config.topic import TopicConfig
from minikafka.broker.handlers.shared.follower_fetch import FollowerFetch
from minikafka.broker.log.files import Files
from minikafka.broker.log.offset_checkpoints import OffsetCheckpoints
from minikafka.broker.metadata.image import BrokerImage, PartitionImage
from minikafka.broker.replica import appending, aside, fetcher
from minikafka.broker.replica.fetcher import BURST_S, ReplicaFetcher, Throttle
from minikafka.broker.replica.manager import ReplicaManager
from minikafka.broker.replica.partition import Partition
from minikafka.broker.replica.store import PartitionIdentity, PartitionStore
from minikafka.hosting.addresses import format_address
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.records import iterate, iterate_batches

from ...support.parts import parts_of
from ...support.waiting import DEADLINE_S, until
from ..in_process import ServedNode, SetClock, batch_of, serving
from .unreliable_files import FULL

FOLLOWER = 2
WALL_MS = 1_700_000_000_000
EPOCH = 1000
"""The epoch of broker 2's registration."""
FETCH_WAIT_S = 300
"""How long a request of the follower may wait for records: longer than any test."""


class FollowerNode:
    """Broker 2: a store, a manager and a fetcher, without a server."""

    def __init__(self, data_dir: Path, leader: ServedNode) -> None:
        data_dir.mkdir(exist_ok=True)
        files = Files()
        self.leader = leader
        self.throttled_rate = 0
        self.loop = asyncio.get_running_loop()
        self.replicas = ReplicaManager(files, self.loop)
        checkpoints = OffsetCheckpoints(files, str(data_dir))
        self.store = PartitionStore(
            files, str(data_dir), SetClock(), checkpoints, flush="fsync", is_clean=False
        )
        self.fetcher = ReplicaFetcher(
            BrokerConfig(
                FOLLOWER,
                route=f"1={format_address(*leader.node.client_address)}",
                replica_fetch_wait_max_ms=FETCH_WAIT_S * 1000,
                replica_fetch_backoff_ms=5,
            ),
            parts_of(leader.node).controller.image.brokers,
            lambda: EPOCH,
            lambda: self.throttled_rate,
            self.replicas,
            SetClock(),
            self.loop,
        )

    def follow(self, index: int, image: PartitionImage) -> Partition:
        """Open a partition of `orders` as a follower."""
        topic = parts_of(self.leader.node).controller.image.topics["orders"]
        partition = self.replicas.find("orders", index)
        if partition is None:
            identity = PartitionIdentity("orders", topic.topic_id, index)
            partition = self.store.open(identity, TopicConfig())
            self.replicas.add(partition)
        partition.follow(image)
        self.fetcher.assign(partition)
        return partition


def lead_with_follower(node: ServedNode, index: int = 0, leader_epoch: int = 1) -> PartitionImage:
    """Let the node lead a partition that broker 2 follows, out of sync; return its metadata."""
    controller_image = parts_of(node.node).controller.image
    controller_image.brokers[FOLLOWER] = BrokerImage(FOLLOWER, EPOCH)
    image = PartitionImage(index, (1, FOLLOWER), (1,), 1, leader_epoch, leader_epoch)
    partition = node.partition("orders", index)
    partition.lead(image, controller_image.brokers, 0)
    parts_of(node.node).replicas.changed_role(partition)
    return image


@asynccontextmanager
async def following(tmp_path: Path, partitions: int = 1) -> AsyncIterator[FollowerNode]:
    """Start a node that leads `orders`, and a follower without partitions."""
    async with serving(tmp_path / "leader") as node:
        await node.create("orders", partitions=partitions)
        follower = FollowerNode(tmp_path / "follower", node)
        try:
            yield follower
        finally:
            await follower.fetcher.stop()


def values(partition: Partition) -> list[bytes | None]:
    """Return the values in a log."""
    found: list[bytes | None] = []
    while (offset := partition.log.log_start_offset + len(found)) < partition.log.written_offset:
        part = partition.read(offset, 1 << 20, True, partition.log.written_offset)
        assert part is not None
        found += [each.value for batch in iterate_batches(part.read()) for each in iterate(batch)]
    return found


async def test_a_follower_copies_the_log_and_its_fetches_confirm_that(tmp_path: Path) -> None:
    async with following(tmp_path) as follower:
        leader = follower.leader
        await leader.produce("orders", batch_of(b"a", b"b"))
        image = lead_with_follower(leader)
        proposed: list[Partition] = []
        parts_of(leader.node).replicas.on_isr_proposal = proposed.append
        partition = follower.follow(0, image)
        await until(lambda: partition.high_watermark == 2)
        await until(lambda: bool(proposed))
        led = proposed[0]
        assert led.isr_proposal is not None
        assert led.isr_proposal.members == ((1, led.isr_proposal.members[0][1]), (2, EPOCH))
        produced = await leader.produce("orders", batch_of(b"c"))
        assert produced.error_code == ErrorCode.NONE
        await until(lambda: partition.log.flushed_offset == 3)
        assert values(partition) == [b"a", b"b", b"c"]
        assert (led.high_watermark, partition.epochs.entries) == (3, led.epochs.entries)


async def test_a_long_response_is_appended_in_steps(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("minikafka.broker.replica.following.MAX_BATCHES", 2)
    async with following(tmp_path) as follower:
        for _ in range(7):
            await follower.leader.produce("orders", batch_of())
        partition, ends = follower.follow(0, lead_with_follower(follower.leader)), [0]
        async with asyncio.timeout(DEADLINE_S):
            while ends[-1] < 7:
                await asyncio.sleep(0)
                ends.append(partition.log.log_end_offset)
        assert ends[-5:] == [0, 2, 4, 6, 7]


async def test_acks_all_waits_for_the_follower(tmp_path: Path) -> None:
    async with following(tmp_path) as follower:
        leader = follower.leader
        lead_with_follower(leader)
        image = PartitionImage(0, (1, FOLLOWER), (1, FOLLOWER), 1, 1, 2)
        led = leader.partition("orders", 0)
        led.lead(
            image,
            parts_of(leader.node).controller.image.brokers,
            parts_of(leader.node).replicas.now_ms(),
        )
        producing = asyncio.create_task(leader.produce("orders", batch_of(b"a")))
        await until(lambda: led.log.flushed_offset == 1)
        assert led.high_watermark == 0
        partition = follower.follow(0, image)
        assert (await producing).error_code == ErrorCode.NONE
        assert values(partition) == [b"a"]
        before_s = follower.loop.time()
        assert (await leader.produce("orders", batch_of(b"b"))).error_code == ErrorCode.NONE
        assert follower.loop.time() - before_s < FETCH_WAIT_S


def follow_in_sync(follower: FollowerNode, index: int) -> Partition:
    """Let broker 2 follow a partition as a member of its ISR."""
    node = follower.leader.node
    lead_with_follower(follower.leader, index)
    image = PartitionImage(index, (1, FOLLOWER), (1, FOLLOWER), 1, 1, 2)
    led = follower.leader.partition("orders", index)
    led.lead(image, parts_of(node).controller.image.brokers, parts_of(node).replicas.now_ms())
    return follower.follow(index, image)


async def count_calls(leader: ServedNode) -> int:
    """Return how many functions leader and follower call to replicate one record."""
    files: list[str] = []
    sys.setprofile(lambda frame, *_: files.append(frame.f_code.co_filename))
    try:
        assert (await leader.produce("orders", batch_of(b"a"))).error_code == ErrorCode.NONE
    finally:
        sys.setprofile(None)
    return sum("/broker/" in each or "Fetch" in each for each in files)


async def test_idle_partitions_add_no_work_to_a_replicated_write(tmp_path: Path) -> None:
    async with following(tmp_path, partitions=30) as follower:
        follow_in_sync(follower, 0)
        alone = min([await count_calls(follower.leader) for _ in range(4)])
        for index in range(1, 30):
            follow_in_sync(follower, index)
        beside_idle = min([await count_calls(follower.leader) for _ in range(4)])
        assert beside_idle <= alone * 1.02
        await follower.leader.produce("orders", batch_of(b"b"), index=17)
        assert values(follower.replicas.partitions["orders", 17]) == [b"b"]


async def test_a_leader_that_grants_no_session_gets_full_requests(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(FollowerFetch, "may_have_session", lambda _: False)
    async with following(tmp_path, partitions=2) as follower:
        partitions = [follow_in_sync(follower, index) for index in (0, 1)]
        for index in (0, 0, 1):
            await follower.leader.produce("orders", batch_of(b"a"), index=index)
        assert [values(each) for each in partitions] == [[b"a", b"a"], [b"a"]]


async def test_a_partition_that_is_no_longer_followed_leaves_the_session(tmp_path: Path) -> None:
    async with following(tmp_path, partitions=2) as follower:
        _, other = (follow_in_sync(follower, index) for index in (0, 1))
        await follower.leader.produce("orders", batch_of(b"a"))
        follower.fetcher.forget(other)
        await follower.leader.produce("orders", batch_of(b"b"))
        session = parts_of(follower.leader.node).replicas.follower_sessions.by_follower[FOLLOWER]
        assert [index for *_, index in session.partitions] == [0]


async def test_a_new_follower_does_not_wait_for_the_pending_response(tmp_path: Path) -> None:
    async with following(tmp_path, partitions=2) as follower:
        leader = follower.leader
        await leader.produce("orders", batch_of(b"a"), index=1)
        first = follower.follow(0, lead_with_follower(leader, 0))
        in_sync = leader.partition("orders", 0).role.in_sync
        assert in_sync is not None
        await until(lambda: in_sync.followers[FOLLOWER].log_end_offset == 0)
        before_s = follower.loop.time()
        second = follower.follow(1, lead_with_follower(leader, 1))
        await until(lambda: second.log.log_end_offset == 1)
        assert follower.loop.time() - before_s < FETCH_WAIT_S
        assert first.log.log_end_offset == 0


async def test_new_partitions_join_a_session_that_is_too_large_to_repeat(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(fetcher, "PATIENCE_PER_PARTITION_S", FETCH_WAIT_S)
    async with following(tmp_path, partitions=4) as follower:
        leader = follower.leader
        sessions = parts_of(leader.node).replicas.follower_sessions.by_follower
        follow_in_sync(follower, 0)
        await leader.produce("orders", batch_of(b"a"))
        session = sessions[FOLLOWER]
        for index in (1, 2, 3):
            follow_in_sync(follower, index)
            await leader.produce("orders", batch_of(b"a"))
            assert not (await leader.produce("orders", batch_of(b"b"), index=index)).error_code
            assert sessions[FOLLOWER] is session


async def test_a_partition_with_many_records_does_not_delay_others(tmp_path: Path) -> None:
    async with following(tmp_path, partitions=2) as follower:
        leader = follower.leader
        for _ in range(20):
            await leader.produce("orders", batch_of(b"x" * 1000), acks=1)
        await leader.produce("orders", batch_of(b"a"), index=1, acks=1)
        # Each response has room for one batch.
        config = follower.fetcher.config
        follower.fetcher.config = replace(config, replica_fetch_response_max_bytes=1)
        images = [lead_with_follower(leader, index) for index in (0, 1)]
        busy, quiet = (follower.follow(index, image) for index, image in enumerate(images))
        await until(lambda: quiet.log.log_end_offset == 1)
        assert busy.log.log_end_offset < 20


async def test_a_follower_retries_until_the_leader_knows_its_epoch(
    tmp_path: Path,
) -> None:
    async with following(tmp_path) as follower:
        leader = follower.leader
        await leader.produce("orders", batch_of(b"a"))
        image = PartitionImage(0, (1, FOLLOWER), (1,), 1, 7, 7)
        partition = follower.follow(0, image)
        await until(lambda: follower.fetcher._leaders[1].partitions[partition] > 0)
        assert partition.log.log_end_offset == 0
        lead_with_follower(leader, leader_epoch=7)
        await until(lambda: partition.log.log_end_offset == 1)


async def part(follower: FollowerNode) -> Partition:
    """Let both have one record; give the follower another batch of an epoch that it has led."""
    await follower.leader.produce("orders", batch_of(b"a"))
    topic = parts_of(follower.leader.node).controller.image.topics["orders"]
    identity = PartitionIdentity("orders", topic.topic_id, 0)
    partition = follower.store.open(identity, TopicConfig(min_insync_replicas=2))
    follower.replicas.add(partition)
    for epoch, batch in enumerate((batch_of(b"a"), batch_of(b"x", b"y"))):
        partition.lead(PartitionImage(0, (1, FOLLOWER), (FOLLOWER,), FOLLOWER, epoch, epoch), {}, 0)
        assert not appending.append(partition, memoryview(batch), WALL_MS, 1).error_code
        partition.write()
    await follower.replicas.flush(partition)
    return partition


async def test_a_diverging_log_is_truncated_and_catches_up(tmp_path: Path) -> None:
    async with following(tmp_path) as follower:
        partition = await part(follower)
        followed = follower.follow(0, lead_with_follower(follower.leader, leader_epoch=2))
        assert followed is partition
        await until(lambda: values(partition) == [b"a"])
        assert partition.epochs.entries == [(0, 0)]


async def test_a_truncation_that_waits_for_disk_space_does_not_delay_others(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse(partition: Partition, offset: int) -> None:
        raise FULL

    async with following(tmp_path, partitions=2) as follower:
        partition = await part(follower)
        monkeypatch.setattr(follower.store, "before_truncation", refuse)
        follower.follow(0, lead_with_follower(follower.leader, leader_epoch=2))
        other = follower.follow(1, lead_with_follower(follower.leader, 1))
        await follower.leader.produce("orders", batch_of(b"b"), index=1, acks=1)
        await until(lambda: values(other) == [b"b"])
        assert values(partition) == [b"a", b"x", b"y"]
        monkeypatch.undo()
        errors: list[Partition] = []
        monkeypatch.setattr(follower.replicas, "write_failed", errors.append)
        await until(lambda: values(partition) == [b"a"])
        assert not errors


@pytest.mark.parametrize("unclean_epoch", [-1, 2])
async def test_a_stale_copy_is_deleted_in_sync_unless_an_unclean_election_followed(
    tmp_path: Path, unclean_epoch: int
) -> None:
    async with following(tmp_path) as follower:
        leader = follower.leader
        partition = follower.follow(0, lead_with_follower(leader))
        await leader.produce("orders", batch_of(b"a"), acks=1)
        await until(lambda: values(partition) == [b"a"])
        follower.fetcher.forget(partition)
        aside.copy_again(follower.replicas.files, partition)
        (stale,) = Path(partition.log.directory).glob("*.cut")
        image = lead_with_follower(leader, leader_epoch=2)
        follower.follow(0, image)
        await until(lambda: values(partition) == [b"a"])
        assert partition.truncation.may_have_stale_copy
        image = replace(image, isr=(1, FOLLOWER), partition_epoch=3, unclean_epoch=unclean_epoch)
        leader.partition("orders").lead(image, parts_of(leader.node).controller.image.brokers, 0)
        follower.follow(0, image)
        await leader.produce("orders", batch_of(b"b"), acks=1)
        await until(lambda: not partition.truncation.may_have_stale_copy)
        await until(lambda: stale.exists() == (unclean_epoch == 2))


async def test_a_damaged_log_stays_unchanged_and_others_continue(tmp_path: Path) -> None:
    async with following(tmp_path, partitions=2) as follower:
        leader = follower.leader
        partition = await part(follower)
        path = tmp_path / "follower" / "orders-0" / "00000000000000000000.log"
        with path.open("r+b") as file:
            file.write(b"damage" * 10)
        before = path.read_bytes()
        follower.follow(0, lead_with_follower(leader, leader_epoch=2))
        await until(lambda: partition.damage is not None)
        assert path.read_bytes() == before
        other = follower.follow(1, lead_with_follower(leader, 1))
        await leader.produce("orders", batch_of(b"a"), index=1, acks=1)
        await until(lambda: values(other) == [b"a"])


async def test_fetching_resumes_when_the_leader_returns(tmp_path: Path) -> None:
    async with following(tmp_path) as follower:
        leader = follower.leader
        partition = follower.follow(0, lead_with_follower(leader))
        in_sync = leader.partition("orders", 0).role.in_sync
        assert in_sync is not None
        await until(lambda: in_sync.followers[FOLLOWER].log_end_offset == 0)
        connection = follower.fetcher._leaders[1]._connection
        assert connection is not None
        connection.abort("the cable was cut")
        await leader.produce("orders", batch_of(b"a"), acks=1)
        await until(lambda: partition.log.log_end_offset == 1)


async def test_an_unexpected_error_is_logged(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    class BrokenClock(SetClock):
        def now_ms(self) -> int:
            raise RuntimeError("stopped")

    async with following(tmp_path) as follower:
        await follower.leader.produce("orders", batch_of(b"a"))
        follower.fetcher.clock = BrokenClock()
        follower.follow(0, lead_with_follower(follower.leader))
        await until(lambda: "replication from broker 1 has failed" in caplog.text)
        assert "RuntimeError: stopped" in caplog.text


async def test_a_replica_without_a_leader_is_not_fetched(tmp_path: Path) -> None:
    async with following(tmp_path) as follower:
        leader = follower.leader
        partition = follower.follow(0, lead_with_follower(leader))
        follower.fetcher.forget(partition)
        assert follower.fetcher._leaders == {}
        await leader.produce("orders", batch_of(b"a"), acks=1)
        assert partition.log.log_end_offset == 0


ADDED = PartitionImage(0, (1, FOLLOWER), (1,), 1, 1, 1, adding=(FOLLOWER,))


async def test_an_added_replica_is_throttled(
    tmp_path: Path,
) -> None:
    async with following(tmp_path) as follower:
        for _ in range(8):
            await follower.leader.produce("orders", batch_of(b"x" * 1000), acks=1)
        lead_with_follower(follower.leader)
        follower.throttled_rate = 4000
        began_s = follower.loop.time()
        partition = follower.follow(0, ADDED)
        await until(lambda: partition.log.log_end_offset == 8)
        # A burst of one second, a response on credit, and the rest at the rate limit.
        assert follower.loop.time() - began_s > (8000 - 4000 - 2 * 1000) / 4000


async def test_only_added_replicas_out_of_sync_are_throttled(
    tmp_path: Path,
) -> None:
    async with following(tmp_path, partitions=2) as follower:
        follower.throttled_rate = 1
        image = lead_with_follower(follower.leader)
        partition = follower.follow(0, image)
        assert not follower.fetcher.is_throttled(partition)
        partition.follow(ADDED)
        assert follower.fetcher.is_throttled(partition)
        partition.follow(replace(ADDED, isr=(1, FOLLOWER)))
        assert not follower.fetcher.is_throttled(partition)
        partition.follow(ADDED)
        follower.throttled_rate = 0
        assert not follower.fetcher.is_throttled(partition)


async def test_a_throttled_replica_does_not_delay_others(tmp_path: Path) -> None:
    async with following(tmp_path, partitions=2) as follower:
        leader = follower.leader
        await leader.produce("orders", batch_of(b"x" * 1000), acks=1)
        lead_with_follower(leader)
        follower.throttled_rate = 1
        added = follower.follow(0, ADDED)
        await until(lambda: added.log.log_end_offset == 1)
        await leader.produce("orders", batch_of(b"y"), acks=1)
        other = follower.follow(1, lead_with_follower(leader, 1))
        await leader.produce("orders", batch_of(b"a"), index=1, acks=1)
        await until(lambda: other.log.log_end_offset == 1)
        assert added.log.log_end_offset == 1


def test_without_a_rate_the_throttle_is_off():
    assert not Throttle(lambda: 0).is_on
    assert Throttle(lambda: 1).is_on


def test_the_credit_is_limited_to_one_second_and_shared():
    throttle = Throttle(lambda: 1000)
    assert throttle.share_bytes(1, 50.0) == 1000 * BURST_S
    assert throttle.share_bytes(4, 50.0) == 250
    throttle.spend(1000)
    assert throttle.share_bytes(1, 50.0) == 0
    assert throttle.share_bytes(1, 50.5) == 500


def test_a_response_larger_than_the_credit_causes_a_pause():
    throttle = Throttle(lambda: 1000)
    throttle.share_bytes(1, 10.0)
    throttle.spend(3500)
    assert throttle.share_bytes(1, 12.0) == 0
    assert throttle.share_bytes(1, 12.5) == 0
    assert throttle.share_bytes(1, 12.75) == 250


def test_any_credit_allows_one_batch():
    assert Throttle(lambda: 10).share_bytes(1000, 1.0) == 1


def test_a_new_rate_applies_to_the_next_request():
    rates = [1000]
    throttle = Throttle(lambda: rates[0])
    assert throttle.share_bytes(1, 10.0) == 1000
    rates[0] = 10
    assert throttle.share_bytes(1, 11.0) == 10


@given(
    st.integers(1, 10_000),
    st.lists(st.tuples(st.floats(0.001, 5), st.integers(1, 50_000)), max_size=40),
)
def test_the_total_is_limited_by_rate_burst_and_one_response(
    rate: int, steps: list[tuple[float, int]]
):
    throttle, now_s, came_bytes, largest_bytes = Throttle(lambda: rate), 100.0, 0, 0
    throttle.share_bytes(1, now_s)
    for pause_s, answer_bytes in steps:
        now_s += pause_s
        if throttle.share_bytes(1, now_s):
            throttle.spend(answer_bytes)
            came_bytes += answer_bytes
            largest_bytes = max(largest_bytes, answer_bytes)
    assert came_bytes <= rate * (now_s - 100.0 + BURST_S) + largest_bytes + 1

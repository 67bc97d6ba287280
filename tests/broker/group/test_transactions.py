"""Offsets that transactions commit: markers, reloads, expiration and deletion."""

import asyncio
from collections.abc import Sequence
from functools import partial
from itertools import islice
from pathlib import Path

import pytest

from minikafka.broker.group.coordinator import GroupCoordinator
from minikafka.broker.group.kind import Identity
from minikafka.broker.group.offsets import Change, CommittedOffset
from minikafka.broker.log.steps import run_through
from minikafka.broker.peers.leaders import partition_of
from minikafka.broker.replica.partition import Partition
from minikafka.broker.replica.producers import NO_TRANSACTION
from minikafka.broker.transaction.markers import Results, TransactionEnd, append_markers
from minikafka.broker.transaction.transaction import ProducerEpoch
from minikafka.protocol.api.delete_topics import DeleteTopicsRequest
from minikafka.protocol.api.offset_fetch import (
    OffsetFetchRequest,
    OffsetFetchRequestGroup,
    OffsetFetchRequestTopics,
)
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.markers import Marker

from ...support.kafka_offsets import EXPECTED, KAFKAS_OFFSETS
from ...support.parts import parts_of
from ...support.stores import compact_once
from ...support.waiting import DEADLINE_MS, until
from ..handlers.group_member import GROUP, RawMember
from ..in_process import ServedNode, SetClock, serving
from ..log.compacting import records_in
from ..transactions import install
from .moving import PRODUCER, commits_of, recreate

DAY_MS = 24 * 3_600_000
OUTSIDER = Identity("")
ORDERS = ("orders", 0)
PARTITIONS = len(EXPECTED["any"])


class Transactions:
    """Producers that commit offsets of the group; each has one transaction at a time."""

    def __init__(self, node: ServedNode, clock: SetClock, offsets_partitions: int = 8) -> None:
        self.node = node
        self.clock = clock
        self._offsets_partitions = offsets_partitions

    @staticmethod
    async def of(node: ServedNode, clock: SetClock | None = None) -> Transactions:
        """Create the topic `orders`, and start the coordinator."""
        await node.create("orders", partitions=2)
        await RawMember.of(node)
        return Transactions(node, clock or SetClock())

    @property
    def groups(self) -> GroupCoordinator:
        """The coordinator of the node."""
        return parts_of(self.node.node).server.context.groups

    @property
    def log(self) -> Partition:
        """The partition of `__consumer_offsets` that has the group."""
        return self.node.partition(
            "__consumer_offsets", partition_of(GROUP, self._offsets_partitions)
        )

    async def commit(
        self,
        offset: int,
        producer: int | None = None,
        *,
        epoch: int = 0,
        partition: int = 0,
        identity: Identity = OUTSIDER,
    ) -> ErrorCode:
        """Commit an offset of `orders`, in the transaction of `producer` if there is one."""
        topic_id = self.node.partition("orders").topic_id
        committed = CommittedOffset(offset, -1, "", self.clock.now_ms(), topic_id)
        commits = [Change(("orders", partition), committed)]
        done: asyncio.Future[ErrorCode] = asyncio.get_running_loop().create_future()
        if producer is None:
            self.groups.offsets.commit(GROUP, identity, commits, done.set_result)
        else:
            producers = self.log.producers
            producers.admit((producer, epoch), producers.find(producer))
            self.groups.offsets.commit_in_transaction(
                GROUP, identity, (producer, epoch), commits, done.set_result
            )
        return await done

    async def end(self, producer: int, *, is_commit: bool, epoch: int = 0) -> None:
        """Write the marker of a producer's transaction."""
        end = TransactionEnd(ProducerEpoch(producer, epoch), Marker(is_commit, coordinator_epoch=0))
        partition, replicas = self.log.log_name, parts_of(self.node.node).replicas
        done: asyncio.Future[Results] = asyncio.get_running_loop().create_future()
        append_markers(end, [partition], replicas, self.clock.now_ms(), done.set_result)
        assert await done == {partition: ErrorCode.NONE}

    async def reload(self) -> None:
        """Let the coordinator read the partition again, as after a change of the leader."""
        partition = self.log
        self.groups.resign_partition(partition.index)
        self.groups.lead(partition, self._offsets_partitions)
        await self.loaded()

    async def loaded(self) -> None:
        """Wait until the coordinator has loaded the group."""
        await until(lambda: self.groups.find(GROUP) != ErrorCode.COORDINATOR_LOAD_IN_PROGRESS)

    def offset(self, partition: int = 0) -> int | None:
        """Return the committed offset of a partition of `orders`."""
        state = self.groups.find(GROUP)
        if state is None:
            return None
        assert not isinstance(state, ErrorCode)
        committed = state.offsets.find("orders", partition)
        return None if committed is None else committed.offset

    def pending(self) -> Sequence[int]:
        """Return the partitions of `orders` with pending offsets."""
        state = self.groups.find(GROUP)
        assert state is not None
        assert not isinstance(state, ErrorCode)
        return sorted(index for _, index in state.offsets.pending())


async def stored(node: ServedNode, *, require_stable: bool) -> list[list[int]]:
    """Return the committed offset and the error code of each partition, when they are loaded."""
    topics = [OffsetFetchRequestTopics(name="orders", partition_indexes=list(range(PARTITIONS)))]
    groups = [OffsetFetchRequestGroup(group_id=GROUP, topics=topics)]
    request = OffsetFetchRequest(groups=groups, require_stable=require_stable)
    while True:
        (group,) = (await node.call(request, 9)).groups
        if group.error_code != ErrorCode.COORDINATOR_LOAD_IN_PROGRESS:
            return [[each.committed_offset, each.error_code] for each in group.topics[0].partitions]


async def test_the_files_of_apache_kafka_have_the_same_meaning(tmp_path: Path) -> None:
    """See `tests/kafka/transactional_offsets.py`; compaction does not change the offsets."""
    data_dir = tmp_path / "node"
    async with serving(data_dir, offsets_topic_num_partitions=1) as node:
        await node.create("orders", partitions=PARTITIONS)
        await RawMember.of(node)
    install(data_dir, "__consumer_offsets-0", KAFKAS_OFFSETS)
    async with serving(data_dir, offsets_topic_num_partitions=1) as node:
        assert await stored(node, require_stable=False) == EXPECTED["any"]
        assert await stored(node, require_stable=True) == EXPECTED["stable"]
        group = Transactions(node, SetClock(), offsets_partitions=1)
        for producer_id, producer in list(group.log.producers.items()):
            if producer.transaction and producer.transaction.first_offset != NO_TRANSACTION:
                await group.end(producer_id, is_commit=False, epoch=producer.epoch)
        group.log.log.roll()
        records = len(records_in(group.log.log))
        compact_once(group.log, SetClock().now_ms())
        assert len(records_in(group.log.log)) < records
        await group.reload()
        assert await stored(node, require_stable=True) == EXPECTED["any"]


@pytest.mark.parametrize("is_reloaded", [False, True])
@pytest.mark.parametrize(("is_commit", "expected"), [(True, 8), (False, 7)])
async def test_an_offset_counts_when_its_transaction_commits(
    node: ServedNode, is_reloaded: bool, is_commit: bool, expected: int
) -> None:
    group = await Transactions.of(node)
    assert await group.commit(7) == ErrorCode.NONE
    assert await group.commit(8, producer=1) == ErrorCode.NONE
    if is_reloaded:
        await group.reload()
    assert (group.offset(), group.pending()) == (7, [0])
    await group.end(1, is_commit=is_commit)
    assert (group.offset(), group.pending()) == (expected, [])
    await group.reload()
    assert (group.offset(), group.pending()) == (expected, [])


async def test_transactions_of_one_group_do_not_affect_each_other(node: ServedNode) -> None:
    group = await Transactions.of(node)
    await group.commit(8, producer=1, partition=0)
    await group.commit(9, producer=2, partition=1)
    await group.end(1, is_commit=True)
    assert (group.offset(0), group.offset(1), group.pending()) == (8, None, [1])
    await group.end(2, is_commit=False)
    assert (group.offset(0), group.offset(1), group.pending()) == (8, None, [])


async def test_the_newest_record_counts_whatever_transaction_ends_last(node: ServedNode) -> None:
    """Compaction keeps only the newest record."""
    group = await Transactions.of(node)
    await group.commit(8, producer=1)
    await group.commit(9)
    await group.end(1, is_commit=True)
    assert group.offset() == 9
    await group.reload()
    assert group.offset() == 9


async def test_a_transaction_commits_offsets_several_times(node: ServedNode) -> None:
    group = await Transactions.of(node)
    for offset in range(5):  # Kafka's coordinator does not number these batches either.
        assert await group.commit(offset, producer=1) == ErrorCode.NONE
    await group.end(1, is_commit=True)
    assert group.offset() == 4


async def test_a_marker_that_arrives_while_groups_load_counts(node: ServedNode) -> None:
    group = await Transactions.of(node)
    await group.commit(8, producer=1)
    partition = group.log
    group.groups.resign_partition(partition.index)
    group.groups.lead(partition, 8)
    assert group.groups.find(GROUP) is ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
    await group.end(1, is_commit=True)
    await group.loaded()
    assert (group.offset(), group.pending()) == (8, [])


async def test_a_fenced_producer_commits_no_offsets(node: ServedNode) -> None:
    group = await Transactions.of(node)
    assert await group.commit(8, producer=1, epoch=3) == ErrorCode.NONE
    assert await group.commit(9, producer=1, epoch=2) == ErrorCode.INVALID_PRODUCER_EPOCH
    await group.end(1, is_commit=True, epoch=3)
    assert group.offset() == 8


async def test_a_former_member_commits_no_offsets(node: ServedNode) -> None:
    group = await Transactions.of(node)
    member = await RawMember.of(node)
    await member.settle()
    identity = Identity(member.member_id, None, member.generation)
    assert await group.commit(8, producer=1, identity=identity) == ErrorCode.NONE
    old = identity._replace(generation=member.generation - 1)
    assert await group.commit(9, producer=1, identity=old) == ErrorCode.ILLEGAL_GENERATION
    unknown = identity._replace(member_id="unknown")
    assert await group.commit(9, producer=1, identity=unknown) == ErrorCode.UNKNOWN_MEMBER_ID


async def test_a_pending_offset_does_not_expire(tmp_path: Path) -> None:
    clock = SetClock()
    async with serving(tmp_path / "node", clock=clock, offsets_retention_minutes=60) as node:
        group = await Transactions.of(node, clock)
        await group.commit(7)
        await group.commit(8, producer=1)
        clock.advance(8 * DAY_MS)
        group.groups.expire()
        await until(lambda: not group.groups.find(GROUP).writes)
        assert (group.offset(), group.pending()) == (7, [0])
        await group.end(1, is_commit=False)
        group.groups.expire()
        await until(lambda: group.groups.find(GROUP) is None)


async def test_a_group_exists_while_a_transaction_may_commit_its_first_offset(
    node: ServedNode,
) -> None:
    group = await Transactions.of(node)
    await group.commit(8, producer=1)
    group.groups.expire()
    await group.end(1, is_commit=True)
    assert group.offset() == 8


@pytest.mark.parametrize("what", ["group", "offset", "topic"])
async def test_a_deletion_includes_pending_offsets(node: ServedNode, what: str) -> None:
    group = await Transactions.of(node)
    await group.commit(8, producer=1)
    done: asyncio.Future[ErrorCode] = asyncio.get_running_loop().create_future()
    match what:
        case "group":
            group.groups.offsets.delete_group(GROUP, done.set_result)
        case "offset":
            group.groups.offsets.delete(GROUP, [ORDERS], done.set_result)
        case _:
            await node.call(DeleteTopicsRequest(topic_names=["orders"], timeout_ms=DEADLINE_MS), 5)
            done.set_result(ErrorCode.NONE)
    assert await done == ErrorCode.NONE
    await until(lambda: (state := group.groups.find(GROUP)) is None or not state.writes)
    await group.end(1, is_commit=True)
    assert group.offset() is None
    await group.reload()
    assert group.offset() is None


@pytest.mark.parametrize("is_commit", [True, False])
async def test_a_marker_counts_at_any_step_of_a_load(node: ServedNode, is_commit: bool) -> None:
    group = await Transactions.of(node)
    await group.commit(3)
    await group.commit(7, 1)
    await group.commit(8, 1, partition=1)
    new_shard = partial(group.groups._new_shard, group.log)
    shards = [new_shard() for _ in new_shard().load()]
    loads = [shard.load() for shard in shards]
    for steps, load in enumerate(loads, 1):
        assert len([*islice(load, steps)]) == steps
    await group.end(1, is_commit=is_commit)
    for shard, load in zip(shards, loads, strict=True):
        shard.end_transaction(1, is_commit)  # as the partition does for its current shard
        run_through(load)
        offsets = shard.groups[GROUP].offsets
        assert not offsets.pending()
        assert [each.offset for each in offsets.newest().values()] == ([7, 8] if is_commit else [3])


async def test_a_transaction_commits_after_a_new_coordinator_and_a_new_topic(
    node: ServedNode,
) -> None:
    group = await Transactions.of(node)
    await group.commit(8, producer=1)
    group.groups.resign_partition(group.log.index)
    await recreate(node)
    await group.reload()
    await group.end(1, is_commit=True)
    assert group.offset() is None


async def test_a_late_transactional_commit_leaves_the_offset_of_the_new_topic(
    node: ServedNode,
) -> None:
    """The request has arrived before the deletion, and has waited for the producer's admission."""
    group = await Transactions.of(node)
    late = commits_of(node, 8)
    await recreate(node)
    await group.commit(2)
    answers: list[ErrorCode] = []
    group.log.producers.admit(PRODUCER, None)
    group.groups.offsets.commit_in_transaction(GROUP, OUTSIDER, PRODUCER, late, answers.append)
    await until(lambda: answers == [ErrorCode.NONE])
    await group.end(PRODUCER.producer_id, is_commit=True)
    assert group.offset() == 2

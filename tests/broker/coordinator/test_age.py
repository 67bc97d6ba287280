"""No step of the event loop grows with the number of groups, transactional ids or partitions.

The size of a step is its number of function calls, so these tests need no clock.
"""

import asyncio
import gc
import os
import sys
from contextlib import asynccontextmanager, contextmanager
from functools import cache

import pytest

from minikafka.broker.coordinator import shard as shard_module
from minikafka.broker.coordinator.registry import INTERNAL_TOPICS
from minikafka.broker.group import offset_manager
from minikafka.broker.group.shard import GroupShard
from minikafka.broker.handlers import delete_groups
from minikafka.broker.raft.messages import ProposalResult
from minikafka.broker.runtime import steps
from minikafka.protocol.api.delete_groups import DeleteGroupsRequest
from minikafka.protocol.api.delete_topics import DeleteTopicsRequest
from minikafka.protocol.api.describe_groups import DescribeGroupsRequest
from minikafka.protocol.api.describe_log_dirs import DescribeLogDirsRequest
from minikafka.protocol.api.describe_transactions import DescribeTransactionsRequest
from minikafka.protocol.api.find_coordinator import FindCoordinatorRequest
from minikafka.protocol.api.list_groups import ListGroupsRequest
from minikafka.protocol.api.list_transactions import ListTransactionsRequest
from minikafka.protocol.api.metadata import MetadataRequest
from minikafka.protocol.api.offset_fetch import OffsetFetchRequest, OffsetFetchRequestGroup
from minikafka.protocol.api.share_group_describe import ShareGroupDescribeRequest

from ...support.aged import EVENTS, TOPICS, History, age
from ...support.parts import parts_of
from ...support.waiting import until
from ..in_process import SetClock, as_after_kill, batch_of, decode_answer, fetch_request, serving

STEP = 8
FEW, MANY = 20, 200
MONTH_MS = 30 * 86_400_000
OPTIONS = {
    "flush": "os",
    "offsets_topic_num_partitions": 1,
    "transaction_state_log_num_partitions": 1,
    "share_coordinator_state_topic_num_partitions": 1,
}
COUNTED = (
    *(f"/broker/{each}/" for each in ("coordinator", "group", "share", "transaction", "handlers")),
    "Response v",  # the generated encoders
)


@pytest.fixture(autouse=True)
def short_steps(monkeypatch):
    monkeypatch.setattr(steps, "ENTRIES_PER_STEP", STEP)
    monkeypatch.setattr(shard_module, "ENTRIES_PER_STEP", STEP)
    monkeypatch.setattr(delete_groups, "GROUPS_AT_A_TIME", STEP)
    monkeypatch.setattr(offset_manager, "KEPT_GROUPS", 1)


@cache
def is_counted(file_name):
    """The path of this file matches too, but its calls grow with the time that a test waits."""
    return file_name != __file__ and any(each in file_name.replace(os.sep, "/") for each in COUNTED)


@contextmanager
def counting_calls():
    """Count the calls in coordinators and handlers, for each iteration of the event loop."""
    counts, loop = [0], asyncio.get_running_loop()

    def count(frame, event, _):
        if event.endswith("call") and is_counted(frame.f_code.co_filename):
            counts[-1] += 1

    def next_iteration():
        nonlocal handle
        counts.append(0)
        handle = loop.call_soon(next_iteration)

    handle = loop.call_soon(next_iteration)
    sys.setprofile(count)
    try:
        yield counts
    finally:
        sys.setprofile(None)
        handle.cancel()


class Aged:
    """A node with a history, and the operations on it."""

    def __init__(self, node, clock, ids):
        self.node, self.clock, self.ids = node, clock, ids
        self.coordinators = parts_of(node.node).coordinators
        self.groups = self.coordinators.groups.running
        self.transactions = self.coordinators.transactions.running
        self.states = self.coordinators.share_states.running

    async def settle(self):
        shards = [each._shards[0] for each in (self.groups, self.transactions, self.states)]
        await until(lambda: all(each.is_loaded for each in shards))
        await until(lambda: self.coordinators.parts.background.is_idle)

    def names(self, kind):
        return [f"{kind}-{number}" for number in range(self.ids)]

    def count_offsets(self):
        return sum(len(each.offsets.partitions()) for each in self.groups.groups())

    def begin_reload(self):
        for topic in INTERNAL_TOPICS:
            self.coordinators.resign_partition(topic, 0)
            self.coordinators.role_changed(self.node.partition(topic), 1)

    async def reload(self):
        with counting_calls() as counts:
            self.begin_reload()
            await self.settle()
        assert self.count_offsets() == self.ids
        return counts

    async def expire(self):
        self.clock.advance(MONTH_MS)
        with counting_calls() as counts:
            self.groups.expire()
            self.transactions.abort_timed_out()
            self.transactions.remove_expired()
            await self.settle()
        await until(lambda: len(self.groups.groups()) == self.ids + 1)  # Share groups stay too.
        await until(lambda: not [*self.transactions.transactions()])
        return counts

    async def delete_topic(self):
        with counting_calls() as counts:
            await self.node.call(DeleteTopicsRequest(topic_names=[EVENTS], timeout_ms=60_000), 5)
            await self.settle()
        assert self.count_offsets() == 0
        await until(lambda: not [*self.states.loaded_states()])
        return counts

    async def ask(self, request):
        client = await self.node.connect()
        client.send(request)
        with counting_calls() as counts:
            frame = await client.receive_frame()
        return counts, decode_answer(frame, type(request))


@asynccontextmanager
async def aged_node(directory, ids):
    clock = SetClock()
    async with serving(directory / str(ids), clock=clock, **OPTIONS) as node:
        for topic in TOPICS:
            await node.create(topic)
        for each in INTERNAL_TOPICS.values():
            await node.call(FindCoordinatorRequest(coordinator_keys=["a"], key_type=each.key_type))
        killed = as_after_kill(directory / str(ids))
    age(killed, History(ids, 2, 2, 2, ids), clock.now)
    async with serving(killed, clock=clock, **OPTIONS) as node:
        aged = Aged(node, clock, ids)
        await aged.settle()
        yield aged


@pytest.mark.parametrize("operation", [Aged.reload, Aged.expire, Aged.delete_topic])
async def test_work_for_all_ids_has_more_steps_and_no_longer_ones(tmp_path, operation):
    async with aged_node(tmp_path, FEW) as aged:
        few = await operation(aged)
    async with aged_node(tmp_path, MANY) as aged:
        many = await operation(aged)
    assert max(many) < 3 * max(few)
    assert sum(many) < 12 * sum(few)


async def test_long_responses_are_complete_and_have_no_longer_steps(tmp_path):
    longest = {}
    for ids in FEW, MANY:
        async with aged_node(tmp_path, ids) as aged:
            await aged.node.create("wide", ids)
            groups, producers = aged.names("group"), aged.names("producer")
            offsets = [OffsetFetchRequestGroup(group_id=each, topics=None) for each in groups]
            for request, list_in in {
                ListGroupsRequest(types_filter=["share"]): lambda r: r.groups,
                ListTransactionsRequest(): lambda r: r.transaction_states,
                FindCoordinatorRequest(coordinator_keys=groups): lambda r: r.coordinators,
                DescribeGroupsRequest(groups=groups): lambda r: r.groups,
                ShareGroupDescribeRequest(group_ids=aged.names("share")): lambda r: r.groups,
                DescribeTransactionsRequest(producers): lambda r: r.transaction_states,
                OffsetFetchRequest(groups=offsets): lambda r: r.groups,
                MetadataRequest(topics=None): lambda r: r.topics[-1].partitions,
                DescribeLogDirsRequest(topics=None): lambda r: r.results[0].topics[-1].partitions,
                DeleteGroupsRequest(groups_names=groups): lambda r: r.results,
            }.items():
                counts, response = await aged.ask(request)
                assert len(list_in(response)) == ids
                assert max(counts) < 3 * longest.setdefault(type(request), max(counts)), request


async def test_loading_writes_nothing_for_idle_groups(tmp_path):
    async with aged_node(tmp_path, FEW) as aged:
        await until(aged.groups.is_idle)
        ends = [aged.node.partition(each).log.log_end_offset for each in INTERNAL_TOPICS]
        assert ends == [5 * FEW, FEW, FEW]


async def test_a_topic_that_is_replaced_during_a_load_has_no_offsets(tmp_path, monkeypatch):
    async with aged_node(tmp_path, FEW) as aged:
        is_replaced = asyncio.Event()
        monkeypatch.setattr(GroupShard, "wait_for_high_watermark", lambda _: is_replaced.wait())
        aged.begin_reload()
        await aged.node.call(DeleteTopicsRequest(topic_names=[EVENTS], timeout_ms=60_000), 5)
        await aged.node.create(EVENTS)
        is_replaced.set()
        await aged.settle()
        assert aged.count_offsets() == 0


async def test_a_former_coordinator_does_not_finish_an_expiration(tmp_path):
    async with aged_node(tmp_path, FEW) as aged:
        aged.clock.advance(MONTH_MS)
        aged.transactions.remove_expired()
        aged.begin_reload()
        await aged.settle()
        assert len([*aged.transactions.transactions()]) == FEW - STEP // 2


async def test_groups_partitions_and_connections_are_freed_without_the_collector(tmp_path):
    """A node freezes its old objects, and would never free a cycle of them."""
    async with aged_node(tmp_path, FEW) as aged:
        gc.freeze()  # The garbage of other tests does not count.
        gc.set_debug(gc.DEBUG_SAVEALL)
        try:
            for iterations in range(1, 60, 10):
                aged.begin_reload()
                for _ in range(iterations):
                    await asyncio.sleep(0)
            await aged.reload()
            await aged.node.create("passing", 3)
            await aged.node.produce("passing", batch_of())
            client = await aged.node.connect()
            await client.call(fetch_request("passing", 0), 12)
            await client.close()
            await aged.node.call(DeleteTopicsRequest(topic_names=["passing"], timeout_ms=60_000), 5)
            await aged.expire()
            await aged.delete_topic()
            aged.begin_reload()
            await aged.settle()
            gc.collect()
            kinds = set(map(type, gc.garbage))
        finally:
            gc.set_debug(0)
            gc.garbage.clear()
            gc.unfreeze()
    kinds.discard(ProposalResult)  # It lives only for a moment.
    assert [each for each in kinds if each.__module__.startswith("minikafka.broker")] == []

"""Fetches without a session: a connection that has fetched before gets what a new one gets."""

import asyncio
from itertools import count, groupby
from random import Random
from unittest.mock import patch

import pytest

from minikafka import Acl
from minikafka.broker.handlers.fetch import PartitionReader
from minikafka.broker.handlers.shared import implicit_fetch
from minikafka.broker.log.files import StorageError
from minikafka.broker.replica import following, implicit_sessions
from minikafka.broker.requests.exchange import Exchange
from minikafka.protocol.api.delete_topics import DeleteTopicsRequest
from minikafka.protocol.api.fetch import (
    ANY_REPLICA_ID,
    FetchRequest,
    FetchRequestPartition,
    FetchRequestTopic,
)

from ....support import effort
from ....support.parts import parts_of
from ....support.waiting import DEADLINE_MS, until
from ...in_process import (
    LONG_WAIT_MS,
    ServedNode,
    SetClock,
    batch_of,
    produce_request,
    records_of,
    serving,
)
from ...transactions import marker_batch, stage, transactional_batch
from ..other_brokers import OTHER, change
from ..with_acls import NodeWithAcls, with_acls

ALICE = "User:alice"
TOPICS = ("a", "b")
PARTITIONS = 4
KEYS = [(topic, index) for topic in TOPICS for index in range(PARTITIONS)]
ROOM = 1 << 20
STEPS = 250


class History:
    """Random changes of a node, and the requests of a consumer that mostly keeps up with them."""

    def __init__(self, node: NodeWithAcls, random: Random) -> None:
        self.node, self.served, self.random = node, node.served, random
        self.parts = parts_of(node.served.node)
        self.ids: dict[str, bytes] = {}
        self.offsets = dict.fromkeys(KEYS, 0)
        self.epochs = dict.fromkeys(KEYS, -1)
        self.transactions: dict[object, int] = {}
        self.producer_ids = count(1)
        self.version, self.isolation_level = random.choice((11, 16)), random.randint(0, 1)

    async def change(self) -> None:
        changes = {
            self.write: 8,
            self.begin_or_end_transaction: 4,
            self.delete_records: 2,
            self.change_leader: 2,
            self.truncate: 1,
            self.create_again: 0.5,
            self.change_acls: 1,
        }
        (chosen,) = self.random.choices([*changes], [*changes.values()])
        await chosen(self.served.partition(*self.random.choice(KEYS)))

    async def write(self, partition) -> None:
        await self.served.produce(partition.topic, batch_of(), index=partition.index)

    async def begin_or_end_transaction(self, partition) -> None:
        if not partition.is_leader:
            return
        offset, epoch = partition.log.log_end_offset, partition.leader_epoch
        if producer_id := self.transactions.pop(partition, None):
            batch = marker_batch(offset, producer_id, commit=self.chance(0.5), leader_epoch=epoch)
        else:
            producer_id = self.transactions[partition] = next(self.producer_ids)
            batch = transactional_batch(offset, producer_id, leader_epoch=epoch)
        stage(partition, batch)
        self.parts.replicas._write(partition)

    async def delete_records(self, partition) -> None:
        offset = self.random.randint(0, partition.high_watermark)
        await self.parts.server.context.housekeeping.delete_records([(partition, offset)])

    async def change_leader(self, partition) -> None:
        self.elect(partition, OTHER if self.chance(0.2) else 1)

    async def truncate(self, partition) -> None:
        self.elect(partition, OTHER)
        offset = self.random.randint(partition.log.log_start_offset, partition.log.log_end_offset)
        await until(lambda: partition.storage.prepare_truncation(partition, offset))
        following.truncate_to(partition, offset)
        self.elect(partition, 1)

    def elect(self, partition, leader: int) -> None:
        replicas = sorted({1, leader})
        change(self.served, *partition.log_name, leader=leader, replicas=replicas, isr=replicas)

    async def create_again(self, partition) -> None:
        self.ids[partition.topic] = await created_again(self.served, partition.topic)

    async def change_acls(self, _) -> None:
        allowed = [name for name in TOPICS if self.chance(0.9)]
        await self.node.set_acls(*[Acl(ALICE, "read", "topic", name) for name in allowed])

    def chance(self, probability: float) -> bool:
        return self.random.random() < probability

    def request(self) -> FetchRequest:
        random = self.random
        if self.chance(0.04):
            self.version = random.choice((4, 11, 12, 13, 16, 18))
        self.isolation_level ^= self.chance(0.04)
        keys = [key for key in KEYS if self.chance(0.95)] + random.sample(KEYS, self.chance(0.1))
        if self.chance(0.5):
            random.shuffle(keys)
        topics = [
            FetchRequestTopic(topic=name, topic_id=self.ids[name], partitions=[*map(self.ask, run)])
            for name, run in groupby(keys, lambda key: key[0])
        ]
        return FetchRequest(
            max_wait_ms=random.choice((0, LONG_WAIT_MS)),
            min_bytes=random.choice((0, 1, 1, 200)),
            max_bytes=random.choice((1, 200, ROOM)),
            isolation_level=self.isolation_level,
            topics=topics,
        )

    def ask(self, key) -> FetchRequestPartition:
        partition, random = self.served.partition(*key), self.random
        if self.chance(0.4):
            self.offsets[key], self.epochs[key] = partition.high_watermark, -1
        elif self.chance(0.03):
            self.offsets[key] = random.randint(0, partition.high_watermark + 1)
        elif self.chance(0.05):
            self.epochs[key] = random.randint(0, partition.leader_epoch)
        return FetchRequestPartition(
            partition=partition.index,
            fetch_offset=self.offsets[key],
            current_leader_epoch=random.randint(0, 2) if self.chance(0.02) else -1,
            last_fetched_epoch=self.epochs[key] if self.version >= 12 else -1,
            partition_max_bytes=random.choice((1, ROOM)),
        )

    async def responses(self, clients, request: FetchRequest) -> list[tuple[bool, bytes]]:
        """Return whether each client had to wait, during a change, and what it then received."""
        purgatory, sent = self.parts.replicas._purgatory, []

        async def send(client) -> None:
            waiting = len(purgatory)
            client.send(request, self.version)
            frame = asyncio.create_task(client.receive_frame())
            await until(lambda: frame.done() or len(purgatory) > waiting)
            sent.append((not frame.done(), frame))

        await send(clients[0])
        # Half of the new connections do without the code that is tested.
        with patch.object(implicit_fetch, "MIN_PARTITIONS", self.random.choice((1, 100))):
            await send(clients[1])
        await self.change()
        assert len(purgatory) != 1, "the change has woken only one of the fetches"
        purgatory.finish_all()
        return [(has_waited, (await frame)[4:]) for has_waited, frame in sent]


@pytest.mark.parametrize("number", effort.variants(range(20), 0, 1))
async def test_a_used_connection_gets_the_same_responses_as_a_new_one(tmp_path, number):
    seed = effort.seed() + number
    async with with_acls(tmp_path, flush="os", clock=SetClock()) as node:
        history, used = History(node, Random(seed)), await node.connect(ALICE)
        history.ids = {name: await node.served.create(name, PARTITIONS) for name in TOPICS}
        await history.change_acls(None)
        for step in range(STEPS):
            new = await node.connect(ALICE)
            first, second = await history.responses([used, new], history.request())
            assert first == second, f"seed {seed}, step {step}"
            await new.close()


async def created_again(node: ServedNode, topic: str) -> bytes:
    await node.call(DeleteTopicsRequest(topic_names=[topic], timeout_ms=DEADLINE_MS), 5)
    return await node.create(topic, PARTITIONS)


def fetch_all(offset: int = 0, max_wait_ms: int = 0, **fields) -> FetchRequest:
    partitions = [
        FetchRequestPartition(partition=index, fetch_offset=offset, partition_max_bytes=ROOM)
        for index in range(PARTITIONS)
    ]
    topics = [FetchRequestTopic(topic="a", partitions=partitions)]
    return FetchRequest(max_wait_ms=max_wait_ms, min_bytes=1, topics=topics, **fields)


def counts(response) -> list[int]:
    return [len(records_of(each)) for each in response.responses[0].partitions]


async def waiting_client(node: ServedNode, **fields):
    """Create the topic, and return a client whose second fetch waits."""
    await node.create("a", PARTITIONS)
    client = await node.connect()
    await client.call(fetch_all(**fields), 12)
    client.send(fetch_all(max_wait_ms=LONG_WAIT_MS, **fields), 12)
    await until(lambda: len(parts_of(node.node).replicas._purgatory))
    return client


async def test_idle_partitions_are_counted_but_not_read(node):
    client = await waiting_client(node)
    read = PartitionReader.read
    with patch.object(PartitionReader, "read", autospec=True, side_effect=read) as reads:
        await node.produce("a", batch_of(), index=2)
        assert counts(await client.receive(FetchRequest, 12)) == [0, 0, 1, 0]
    assert reads.call_count == 1
    assert {node.partition("a", each).counters.fetches for each in range(PARTITIONS)} == {2}


@pytest.mark.parametrize("flush", ["os", "fsync"])
async def test_a_waiting_fetch_gets_all_records_that_were_written_together(tmp_path, flush):
    async with serving(tmp_path, flush=flush, clock=SetClock()) as node:
        client, request = await waiting_client(node), produce_request("a", batch_of())
        request.topic_data += produce_request("a", batch_of(), index=3).topic_data
        await node.call(request, 9)
        assert counts(await client.receive(FetchRequest, 12)) == [1, 0, 0, 1]


async def test_a_waiting_fetch_gets_an_error_for_each_partition_of_a_deleted_topic(node):
    client = await waiting_client(node)
    await created_again(node, "a")
    response = await client.receive(FetchRequest, 12)
    assert all(each.error_code for each in response.responses[0].partitions)


async def test_pipelined_fetches_each_get_their_own_response(node):
    client = await waiting_client(node)
    for offset in (1, 0):
        client.send(fetch_all(offset), 12)
    await node.produce("a", batch_of())
    assert [counts(await client.receive(FetchRequest, 12))[0] for _ in range(3)] == [1, 0, 1]


async def test_a_log_start_that_could_not_be_saved_is_reported(node):
    await node.create("a", PARTITIONS)
    await node.produce("a", batch_of())
    await node.call(fetch_all(1), 12)
    context = parts_of(node.node).server.context
    failing = patch.object(context.store, "save_log_starts", side_effect=StorageError("full"))
    with failing, pytest.raises(StorageError):
        await context.housekeeping.delete_records([(node.partition("a"), 1)])
    assert (await node.call(fetch_all(1), 12)).responses[0].partitions[0].log_start_offset == 1


async def test_a_client_that_may_read_from_followers_gets_no_session(node):
    await node.create("a", PARTITIONS)
    await node.call(fetch_all(replica_id=ANY_REPLICA_ID), 12)
    assert not node.partition("a").watchers


@pytest.mark.parametrize("is_waiting", [False, True])
async def test_the_session_ends_with_its_connection(node, is_waiting):
    client = await waiting_client(node)
    if not is_waiting:
        await node.produce("a", batch_of(), index=1)
    assert node.partition("a").watchers
    client.abort()
    await until(lambda: not node.partition("a").watchers)


async def test_a_fetch_that_is_handled_after_a_disconnect_gets_no_session(node):
    await node.create("a", PARTITIONS)
    with patch.object(Exchange, "is_lost", True):
        await node.call(fetch_all(), 12)
    assert not node.partition("a").watchers


async def test_a_partition_that_is_no_longer_requested_is_not_watched(node):
    await node.create("a", PARTITIONS)
    client, request = await node.connect(), fetch_all()
    await client.call(request, 12)
    del request.topics[0].partitions[0]
    await client.call(request, 12)
    assert not node.partition("a").watchers


async def test_the_session_of_a_waiting_fetch_is_not_evicted(tmp_path):
    async with serving(tmp_path, max_incremental_fetch_session_cache_slots=1) as node:
        client = await waiting_client(node)
        await node.call(fetch_all(), 12)
        assert len(node.partition("a").watchers) == 2
        await node.produce("a", batch_of())
        assert counts(await client.receive(FetchRequest, 12)) == [1, 0, 0, 0]


async def test_a_session_that_is_too_large_evicts_no_other(node, monkeypatch):
    monkeypatch.setattr(implicit_sessions, "MAX_CACHED_PARTITIONS", PARTITIONS - 1)
    await node.create("a", PARTITIONS)
    client, smaller = await node.connect(), fetch_all()
    smaller.topics[0].partitions.pop()
    await client.call(smaller, 12)
    await node.call(fetch_all(), 12)
    assert [len(node.partition("a", each).watchers) for each in range(PARTITIONS)] == [1, 1, 1, 0]


@pytest.mark.parametrize(("slots", "partitions", "kept"), [(0, 99, 0), (2, 99, 2), (9, 7, 1)])
async def test_sessions_are_limited_and_leave_room_for_requested_ones(
    tmp_path, monkeypatch, slots, partitions, kept
):
    monkeypatch.setattr(implicit_sessions, "MAX_CACHED_PARTITIONS", partitions)
    async with serving(tmp_path, max_incremental_fetch_session_cache_slots=slots) as node:
        await node.create("a", PARTITIONS)
        clients = [await node.connect() for _ in range(3)]
        for records in (1, 2):
            await node.produce("a", batch_of(), index=1)
            for client in clients:
                assert counts(await client.call(fetch_all(), 12)) == [0, records, 0, 0]
            assert len(node.partition("a").watchers) == kept
        assert bool((await node.call(fetch_all(session_epoch=0), 12)).session_id) == bool(slots)

"""A node that has a successor, but still has its lease, misleads no client."""

import asyncio
from dataclasses import replace
from random import Random

import pytest

from minikafka import AdminClient, Consumer, KafkaTimeout, NewTopic, Producer
from minikafka.broker.replica.in_sync import InSync
from minikafka.protocol.api import (
    consumer_group_heartbeat,
    end_txn,
    find_coordinator,
    heartbeat,
    init_producer_id,
    join_group,
    list_offsets,
    offset_commit,
    offset_fetch,
    offset_for_leader_epoch,
    sync_group,
    txn_offset_commit,
)
from minikafka.protocol.api.add_offsets_to_txn import (
    AddOffsetsToTxnRequest,
    AddOffsetsToTxnResponse,
)
from minikafka.protocol.api.add_partitions_to_txn import (
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnResponse,
    AddPartitionsToTxnTopic,
)
from minikafka.protocol.api.fetch import READ_COMMITTED, FetchResponse
from minikafka.protocol.api.produce import ProduceResponse
from minikafka.protocol.errors import ErrorCode
from minikafka.transport.connector import PLAINTEXT

from ..broker.in_process import batch_of, fetch_request, produce_request
from ..support.parts import parts_of
from .cluster import CLIENT_PORT
from .machine import Machine
from .three_nodes import ThreeNodes


class FormerLeader(ThreeNodes):
    """The controller, `old`, leads `orders`. After `replace`, `new` does so too."""

    old: Machine
    new: Machine

    async def create(self) -> None:
        self.old = self.controller
        self.new, third = self.others(self.old)
        ids = [each.config.node_id for each in (self.old, self.new, third)]
        await self.admin.create_topics([NewTopic("orders", replica_assignments={0: ids})])
        await self.until(lambda: self.leads(self.old))

    def leads(self, machine: Machine) -> bool:
        partition = parts_of(machine.node).replicas.find("orders", 0)
        return partition is not None and partition.is_leader

    async def replace(self) -> None:
        for each in self.others(self.old):
            self.loop.network.cut(self.old.host, each.host)
            self.loop.network.cut(each.host, self.old.host)
        await self.until(lambda: self.leads(self.new))

    async def ask(self, request, response_class, version=None):
        """Send a request to the old leader."""
        connection = await PLAINTEXT.connect(self.old.host, CLIENT_PORT)
        response = await connection.request(request, response_class, 60_000, version)
        connection.close()
        return response

    async def key_of_old(self, key_type: int) -> str:
        """Return a group or transactional id that the old leader coordinates."""
        return (await self.keys_of_old(key_type))[0]

    async def keys_of_old(self, key_type: int) -> list[str]:
        """Return several such ids."""
        request = find_coordinator.FindCoordinatorRequest(
            key_type=key_type, coordinator_keys=[*"abcdefghijkl"]
        )
        await self.ask(request, find_coordinator.FindCoordinatorResponse)
        await self.checks()
        found = (await self.ask(request, find_coordinator.FindCoordinatorResponse)).coordinators
        return [each.key for each in found if each.node_id == self.old.config.node_id]

    async def before_and_after(self, ask) -> tuple[ErrorCode, ErrorCode]:
        """Return the old leader's error code while it leads, and when it has a successor."""
        before = await ask()
        await self.replace()
        assert self.leads(self.old)
        return ErrorCode(before), ErrorCode(await ask())

    def new_producer(self, **options) -> Producer:
        return Producer(
            bootstrap_servers=self.bootstrap,
            random=Random(1),
            wall_clock=lambda: self.now_ms / 1000,
            **options,
        )

    def mislead(self, network) -> None:
        """Give a client the former leader's metadata, as a refresh after an outage may."""
        assert self.leads(self.old)
        topics = network.metadata.topics
        known = topics["orders"]
        stale = replace(known.partitions[0], leader=self.old.config.node_id, leader_epoch=0)
        topics["orders"] = replace(known, partitions=(stale,))
        for each in network._connections():
            each.abort("an outage")

    async def stored(self) -> list[bytes]:
        self.loop.network.heal_all()
        await self.until(lambda: self.is_in_sync and not self.leads(self.old))
        values = []
        options = {"bootstrap_servers": self.bootstrap, "auto_offset_reset": "earliest"}
        async with Consumer("orders", **options) as consumer:
            while batches := await consumer.getmany(timeout_ms=3000):
                values += [each.value for records in batches.values() for each in records]
        return values


async def write_in_doubt(nodes: FormerLeader, producer: Producer):
    """Return the delivery of a record that only the successor has, and whose response is lost."""
    await producer.send_and_wait("orders", b"before")
    await nodes.replace()
    network = producer._running.network
    while network.metadata.leader("orders", 0) != nodes.new.config.node_id:
        await network.refresh(5000)
    await producer.send_and_wait("orders", b"acknowledged")
    nodes.loop.network.cut(nodes.new.host, "127.0.2.1")
    delivery = await producer.send("orders", b"in doubt")
    await nodes.until(lambda: nodes.replica(nodes.new.config.node_id).high_watermark == 3)
    for each in nodes.others(nodes.old):
        nodes.loop.network.cut(each.host, "127.0.2.1")
    nodes.mislead(network)
    return delivery


def test_a_batch_keeps_its_number_when_a_former_leader_refuses_it():
    async def test(nodes: FormerLeader) -> None:
        await nodes.create()
        delivery = await write_in_doubt(nodes, nodes.producer)
        await nodes.until(lambda: nodes.replica(nodes.old.config.node_id).counters.refused_batches)
        for each in nodes.others(nodes.old):
            nodes.loop.network.heal(each.host, "127.0.2.1")
        assert (await delivery).offset == 2
        assert await nodes.stored() == [b"before", b"acknowledged", b"in doubt"]

    FormerLeader().run(test)


def test_a_batch_may_have_been_written_if_only_a_former_leader_responds():
    async def test(nodes: FormerLeader) -> None:
        await nodes.create()
        options = {"delivery_timeout_ms": 10_000, "request_timeout_ms": 5000}
        async with nodes.new_producer(**options) as producer:
            delivery = await write_in_doubt(nodes, producer)
            with pytest.raises(KafkaTimeout, match="may have been written"):
                await delivery
        assert nodes.replica(nodes.old.config.node_id).log.log_end_offset == 1

    FormerLeader().run(test)


def test_only_the_leader_says_that_an_offset_is_beyond_the_end():
    async def test(nodes: FormerLeader) -> None:
        async def fetch() -> int:
            response = await nodes.ask(fetch_request("orders", offset=5), FetchResponse, 12)
            return response.responses[0].partitions[0].error_code

        await nodes.create()
        codes = await nodes.before_and_after(fetch)
        assert codes == (ErrorCode.OFFSET_OUT_OF_RANGE, ErrorCode.NOT_LEADER_OR_FOLLOWER)

    FormerLeader().run(test)


def test_a_successor_from_outside_the_isr_is_noticed(monkeypatch):
    async def test(nodes: FormerLeader) -> None:
        async def fetch() -> int:
            response = await nodes.ask(fetch_request("orders", offset=5), FetchResponse, 12)
            return response.responses[0].partitions[0].error_code

        await nodes.create()
        old = nodes.replica(nodes.old.config.node_id)
        monkeypatch.setattr(InSync, "propose_expansion", lambda *_: False)  # All catch up slowly.
        for each in reversed(nodes.others(nodes.old)):
            await nodes.stop(each.config.node_id)
            await nodes.start(each.config.node_id)
        assert (old.isr, old.elections.elr) == ((old.leader_id,), (nodes.new.config.node_id,))
        codes = await nodes.before_and_after(fetch)
        assert codes == (ErrorCode.OFFSET_OUT_OF_RANGE, ErrorCode.NOT_LEADER_OR_FOLLOWER)

    FormerLeader().run(test)


@pytest.mark.parametrize("timestamp", [list_offsets.LATEST_TIMESTAMP, 1000])
def test_only_the_leader_says_where_the_committed_records_end(timestamp):
    async def test(nodes: FormerLeader) -> None:
        api = list_offsets

        async def look_up() -> int:
            wanted = api.ListOffsetsRequestPartition(partition_index=0, timestamp=timestamp)
            topic = api.ListOffsetsRequestTopic(name="orders", partitions=[wanted])
            request = api.ListOffsetsRequest(isolation_level=READ_COMMITTED, topics=[topic])
            response = await nodes.ask(request, api.ListOffsetsResponse)
            return response.topics[0].partitions[0].error_code

        await nodes.create()
        codes = await nodes.before_and_after(look_up)
        assert codes == (ErrorCode.NONE, ErrorCode.NOT_LEADER_OR_FOLLOWER)

    FormerLeader().run(test)


def test_only_the_leader_says_that_an_epoch_is_unknown():
    async def test(nodes: FormerLeader) -> None:
        api = offset_for_leader_epoch

        async def look_up() -> int:
            wanted = api.OffsetForLeaderEpochRequestPartition(partition=0, leader_epoch=1)
            topic = api.OffsetForLeaderEpochRequestTopic(topic="orders", partitions=[wanted])
            request = api.OffsetForLeaderEpochRequest(topics=[topic])
            response = await nodes.ask(request, api.OffsetForLeaderEpochResponse)
            assert response.topics[0].partitions[0].end_offset == -1
            return response.topics[0].partitions[0].error_code

        await nodes.create()
        codes = await nodes.before_and_after(look_up)
        assert codes == (ErrorCode.NONE, ErrorCode.NOT_LEADER_OR_FOLLOWER)

    FormerLeader().run(test)


@pytest.mark.parametrize("group_id", [None, "billing"])
def test_a_consumer_keeps_its_position_when_a_node_reports_a_deleted_topic(group_id):
    async def test(nodes: FormerLeader) -> None:
        await nodes.create()
        await nodes.replace()
        others = nodes.others(nodes.old)
        await nodes.checks(10)
        options = {"bootstrap_servers": f"{nodes.new.host}:{CLIENT_PORT}", "random": Random(1)}
        producer = Producer(**options, wall_clock=lambda: nodes.now_ms / 1000)
        async with AdminClient(**options) as admin, producer:
            await admin.delete_topics(["orders"])
            ids = [each.config.node_id for each in others]
            await admin.create_topics([NewTopic("orders", replica_assignments={0: ids})])
            await producer.send_and_wait("orders", b"first")
            reading = {"group_id": group_id, "auto_offset_reset": "earliest"}
            async with Consumer("orders", **options, **reading) as consumer:
                assert (await consumer.getone()).value == b"first"
                if group_id:
                    await consumer.commit()
                connection = await PLAINTEXT.connect(nodes.old.host, CLIENT_PORT)
                await consumer._running.network._refresh(connection, 1000)
                connection.close()
                assert not await consumer.getmany(timeout_ms=5000)
                await producer.send_and_wait("orders", b"second")
                assert (await consumer.getone()).value == b"second"

    FormerLeader().run(test)


async def fetch_offsets(nodes: FormerLeader, group_id: str, *, require_stable: bool = True) -> int:
    request = offset_fetch.OffsetFetchRequest(
        groups=[offset_fetch.OffsetFetchRequestGroup(group_id=group_id, topics=None)],
        require_stable=require_stable,
    )
    return (await nodes.ask(request, offset_fetch.OffsetFetchResponse)).groups[0].error_code


def test_only_the_coordinator_returns_stable_offsets():
    async def test(nodes: FormerLeader) -> None:
        await nodes.create()
        group_id = await nodes.key_of_old(find_coordinator.GROUP)
        codes = await nodes.before_and_after(lambda: fetch_offsets(nodes, group_id))
        assert codes == (ErrorCode.NONE, ErrorCode.NOT_COORDINATOR)

    FormerLeader().run(test)


@pytest.mark.parametrize("version", [3, 8])
def test_only_the_coordinator_returns_the_offsets_of_named_partitions(version):
    """Some consumers never ask for stable offsets."""

    async def test(nodes: FormerLeader) -> None:
        api, wanted = offset_fetch, {"name": "orders", "partition_indexes": [0]}

        async def fetch() -> int:
            if version < 8:
                topics = [api.OffsetFetchRequestTopic(**wanted)]
                request = api.OffsetFetchRequest(group_id=group_id, topics=topics)
            else:
                topics = [api.OffsetFetchRequestTopics(**wanted)]
                group = api.OffsetFetchRequestGroup(group_id=group_id, topics=topics)
                request = api.OffsetFetchRequest(groups=[group])
            response = await nodes.ask(request, api.OffsetFetchResponse, version)
            return (response.groups or [response])[0].error_code

        await nodes.create()
        group_id = await nodes.key_of_old(find_coordinator.GROUP)
        assert await nodes.before_and_after(fetch) == (ErrorCode.NONE, ErrorCode.NOT_COORDINATOR)

    FormerLeader().run(test)


@pytest.mark.parametrize("end", [Machine.kill, Machine.lose_power])
def test_a_coordinator_that_loses_a_follower_does_not_send_consumers_away(end):
    """After NOT_COORDINATOR, librdkafka never asks for the offsets again, and reads nothing."""

    async def test(nodes: FormerLeader) -> None:
        await nodes.create()
        group_id = await nodes.key_of_old(find_coordinator.GROUP)
        end(nodes.new)
        assert await fetch_offsets(nodes, group_id, require_stable=False) == ErrorCode.NONE
        codes = set()
        async with asyncio.timeout(8):  # Simulated time: a session, and a heartbeat.
            while code := await fetch_offsets(nodes, group_id):
                codes.add(code)
                await asyncio.sleep(0.1)
        assert codes == {ErrorCode.COORDINATOR_LOAD_IN_PROGRESS}

    FormerLeader().run(test)


def test_all_groups_of_a_request_are_confirmed_if_one_names_partitions():
    async def test(nodes: FormerLeader) -> None:
        api = offset_fetch
        await nodes.create()
        first, second, *_ = await nodes.keys_of_old(find_coordinator.GROUP)
        topics = [api.OffsetFetchRequestTopics(name="orders", partition_indexes=[0])]
        groups = [
            api.OffsetFetchRequestGroup(group_id=first, topics=None),
            api.OffsetFetchRequestGroup(group_id=second, topics=topics),
        ]
        nodes.new.kill()
        request = api.OffsetFetchRequest(groups=groups)
        response = await nodes.ask(request, api.OffsetFetchResponse, 8)
        codes = [each.error_code for each in response.groups]
        assert codes == [ErrorCode.COORDINATOR_LOAD_IN_PROGRESS] * 2

    FormerLeader().run(test)


def test_a_silent_follower_delays_end_offsets_only_until_it_leaves_the_isr():
    async def test(nodes: FormerLeader) -> None:
        await nodes.create()
        await nodes.producer.send_and_wait("orders", b"first")
        async with Consumer(bootstrap_servers=nodes.bootstrap, random=Random(1)) as consumer:
            nodes.new.lose_power()
            async with asyncio.timeout(8):  # Simulated time.
                assert await consumer.end_offsets([("orders", 0)]) == {("orders", 0): 1}

    FormerLeader().run(test)


async def begin_transaction(nodes: FormerLeader) -> dict:
    """Let the old leader coordinate a producer; return the fields that name it in requests."""
    await nodes.create()
    key = await nodes.key_of_old(find_coordinator.TRANSACTION)
    request = init_producer_id.InitProducerIdRequest(
        transactional_id=key, transaction_timeout_ms=60_000
    )
    response = await nodes.ask(request, init_producer_id.InitProducerIdResponse)
    return {"transactional_id": key, "producer_id": response.producer_id, "producer_epoch": 0}


@pytest.mark.parametrize(
    ("has_committed", "code"), [(False, ErrorCode.INVALID_TXN_STATE), (True, ErrorCode.NONE)]
)
def test_only_the_coordinator_says_how_a_transaction_has_ended(has_committed, code):
    """A former one would report the previous commit, although the next transaction is open."""

    async def test(nodes: FormerLeader) -> None:
        async def commit() -> int:
            request = end_txn.EndTxnRequest(**producer, committed=True)
            return (await nodes.ask(request, end_txn.EndTxnResponse, 3)).error_code

        producer = await begin_transaction(nodes)
        if has_committed:
            fields = {f"v3_and_below_{name}": value for name, value in producer.items()}
            topics = [AddPartitionsToTxnTopic(name="orders", partitions=[0])]
            request = AddPartitionsToTxnRequest(**fields, v3_and_below_topics=topics)
            await nodes.ask(request, AddPartitionsToTxnResponse, 3)
            assert await commit() == ErrorCode.NONE
        assert await nodes.before_and_after(commit) == (code, ErrorCode.NOT_COORDINATOR)

    FormerLeader().run(test)


def test_only_the_coordinator_says_that_a_transaction_lacks_a_partition():
    async def test(nodes: FormerLeader) -> None:
        async def produce() -> int:
            batch = batch_of(producer=(producer["producer_id"], 0, 0), transactional=True)
            request = produce_request("orders", batch)
            request.transactional_id = producer["transactional_id"]
            response = await nodes.ask(request, ProduceResponse, 9)
            return response.responses[0].partition_responses[0].error_code

        producer = await begin_transaction(nodes)
        codes = await nodes.before_and_after(produce)
        assert codes == (ErrorCode.INVALID_TXN_STATE, ErrorCode.NOT_ENOUGH_REPLICAS)

    FormerLeader().run(test)


@pytest.mark.parametrize(
    "api", ["join", "sync", "heartbeat", "consumer heartbeat", "commit", "transaction"]
)
def test_only_the_coordinator_says_that_a_member_is_unknown(api):
    async def test(nodes: FormerLeader) -> None:
        async def join() -> int:
            protocols = [join_group.JoinGroupRequestProtocol(name="range", metadata=b"")]
            request = join_group.JoinGroupRequest(
                **member, session_timeout_ms=10_000, protocol_type="consumer", protocols=protocols
            )
            return (await nodes.ask(request, join_group.JoinGroupResponse)).error_code

        async def sync() -> int:
            request = sync_group.SyncGroupRequest(**member, generation_id=3, assignments=[])
            return (await nodes.ask(request, sync_group.SyncGroupResponse, 4)).error_code

        async def beat() -> int:
            request = heartbeat.HeartbeatRequest(**member, generation_id=3)
            return (await nodes.ask(request, heartbeat.HeartbeatResponse)).error_code

        async def beat_as_consumer() -> int:
            new = consumer_group_heartbeat
            request = new.ConsumerGroupHeartbeatRequest(**member, member_epoch=3)
            return (await nodes.ask(request, new.ConsumerGroupHeartbeatResponse)).error_code

        async def commit() -> int:
            offset = offset_commit.OffsetCommitRequestPartition(**position)
            topics = [offset_commit.OffsetCommitRequestTopic(name="orders", partitions=[offset])]
            request = offset_commit.OffsetCommitRequest(
                **member, generation_id_or_member_epoch=3, topics=topics
            )
            response = await nodes.ask(request, offset_commit.OffsetCommitResponse, 8)
            return response.topics[0].partitions[0].error_code

        async def commit_in_transaction() -> int:
            txn = txn_offset_commit
            offset = txn.TxnOffsetCommitRequestPartition(**position)
            topics = [txn.TxnOffsetCommitRequestTopic(name="orders", partitions=[offset])]
            request = txn.TxnOffsetCommitRequest(
                **member, **producer, generation_id=3, topics=topics
            )
            response = await nodes.ask(request, txn.TxnOffsetCommitResponse, 3)
            return response.topics[0].partitions[0].error_code

        producer = await begin_transaction(nodes)
        group_id = await nodes.key_of_old(find_coordinator.GROUP)
        await nodes.ask(
            AddOffsetsToTxnRequest(**producer, group_id=group_id), AddOffsetsToTxnResponse
        )
        member = {"group_id": group_id, "member_id": "joined-at-the-successor"}
        position = {"partition_index": 0, "committed_offset": 1}
        ask, code = {
            "join": (join, ErrorCode.UNKNOWN_MEMBER_ID),
            "sync": (sync, ErrorCode.UNKNOWN_MEMBER_ID),
            "heartbeat": (beat, ErrorCode.UNKNOWN_MEMBER_ID),
            "consumer heartbeat": (beat_as_consumer, ErrorCode.GROUP_ID_NOT_FOUND),
            "commit": (commit, ErrorCode.ILLEGAL_GENERATION),
            "transaction": (commit_in_transaction, ErrorCode.ILLEGAL_GENERATION),
        }[api]
        assert await nodes.before_and_after(ask) == (code, ErrorCode.NOT_COORDINATOR)

    FormerLeader().run(test)

"""Each confirmed API waits for a failed follower, and is refused by a former leader."""

import asyncio
from dataclasses import is_dataclass

import pytest

from minikafka import NewTopic
from minikafka.broker.requests.routes import APIS
from minikafka.protocol.api import (
    ApiKey,
    add_offsets_to_txn,
    add_partitions_to_txn,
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
    response_class,
    sync_group,
    txn_offset_commit,
)
from minikafka.protocol.api.fetch import READ_COMMITTED
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.schema import schema_of

from ..broker.in_process import batch_of, fetch_request, produce_request
from ..support.parts import parts_of
from .machine import Machine
from .succession import FormerLeader, begin_transaction

NOT_LEADER, NOT_COORDINATOR = ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.NOT_COORDINATOR


def of_partitions():
    """Yield requests, each with its version, the leader's error and that of a former leader."""
    yield fetch_request("orders", offset=5), 12, ErrorCode.OFFSET_OUT_OF_RANGE, NOT_LEADER
    after_gap = produce_request("orders", batch_of(producer=(7, 0, 5)))
    yield after_gap, 9, ErrorCode.NOT_ENOUGH_REPLICAS, NOT_LEADER
    api = list_offsets
    for timestamp in api.LATEST_TIMESTAMP, 1000:
        wanted = api.ListOffsetsRequestPartition(partition_index=0, timestamp=timestamp)
        topics = [api.ListOffsetsRequestTopic(name="orders", partitions=[wanted])]
        request = api.ListOffsetsRequest(isolation_level=READ_COMMITTED, topics=topics)
        yield request, 7, ErrorCode.NONE, NOT_LEADER
    api = offset_for_leader_epoch
    wanted = api.OffsetForLeaderEpochRequestPartition(partition=0, leader_epoch=1)
    topics = [api.OffsetForLeaderEpochRequestTopic(topic="orders", partitions=[wanted])]
    yield api.OffsetForLeaderEpochRequest(topics=topics), 4, ErrorCode.NONE, NOT_LEADER


def of_offsets(group_id, other_id):
    api, wanted = offset_fetch, {"name": "orders", "partition_indexes": [0]}
    topics = [api.OffsetFetchRequestTopic(**wanted)]
    for version in range(1, 8):
        yield api.OffsetFetchRequest(group_id=group_id, topics=topics), version
    whole = api.OffsetFetchRequestGroup(group_id=other_id, topics=None)
    yield api.OffsetFetchRequest(groups=[whole], require_stable=True), 9
    topics = [api.OffsetFetchRequestTopics(**wanted)]
    named = api.OffsetFetchRequestGroup(group_id=group_id, topics=topics)
    yield api.OffsetFetchRequest(groups=[whole, named]), 8


def of_unknown_member(group_id, producer):
    member = {"group_id": group_id, "member_id": "joined-at-the-successor"}
    unknown, illegal = ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.ILLEGAL_GENERATION
    protocols = [join_group.JoinGroupRequestProtocol(name="range", metadata=b"")]
    joining = {"session_timeout_ms": 10_000, "protocol_type": "consumer", "protocols": protocols}
    yield join_group.JoinGroupRequest(**member, **joining), 9, unknown
    yield sync_group.SyncGroupRequest(**member, generation_id=3, assignments=[]), 4, unknown
    yield heartbeat.HeartbeatRequest(**member, generation_id=3), 4, unknown
    request = consumer_group_heartbeat.ConsumerGroupHeartbeatRequest(**member, member_epoch=3)
    yield request, 1, ErrorCode.GROUP_ID_NOT_FOUND
    api, position = offset_commit, {"partition_index": 0, "committed_offset": 1}
    offsets = [api.OffsetCommitRequestPartition(**position)]
    topics = [api.OffsetCommitRequestTopic(name="orders", partitions=offsets)]
    request = api.OffsetCommitRequest(**member, generation_id_or_member_epoch=3, topics=topics)
    yield request, 8, illegal
    api = txn_offset_commit
    offsets = [api.TxnOffsetCommitRequestPartition(**position)]
    topics = [api.TxnOffsetCommitRequestTopic(name="orders", partitions=offsets)]
    request = api.TxnOffsetCommitRequest(**member, **producer, generation_id=3, topics=topics)
    yield request, 3, illegal


def of_unknown_epoch(group_id, producer):
    producer = producer | {"producer_epoch": 5}
    yield init_producer_id.InitProducerIdRequest(**producer, transaction_timeout_ms=60_000), 4
    yield add_offsets_to_txn.AddOffsetsToTxnRequest(**producer, group_id=group_id), 3
    yield end_txn.EndTxnRequest(**producer, committed=True), 3
    api = add_partitions_to_txn
    fields = {f"v3_and_below_{name}": value for name, value in producer.items()}
    topics = [api.AddPartitionsToTxnTopic(name="orders", partitions=[0])]
    yield api.AddPartitionsToTxnRequest(**fields, v3_and_below_topics=topics), 3


def confirmed_requests(group_id, other_id, producer):
    """Return the requests whose answers come from the state of one node alone."""
    batch = batch_of(producer=(producer["producer_id"], 0, 0), transactional=True)
    unadded = produce_request("orders", batch)
    unadded.transactional_id = producer["transactional_id"]
    fenced = ErrorCode.PRODUCER_FENCED
    return [
        *of_partitions(),
        *((*each, ErrorCode.NONE, NOT_COORDINATOR) for each in of_offsets(group_id, other_id)),
        *((*each, NOT_COORDINATOR) for each in of_unknown_member(group_id, producer)),
        *((*each, fenced, NOT_COORDINATOR) for each in of_unknown_epoch(group_id, producer)),
        (unadded, 9, ErrorCode.INVALID_TXN_STATE, ErrorCode.NOT_ENOUGH_REPLICAS),
    ]


def errors_in(part) -> set[ErrorCode]:
    """Return the error codes at all levels of a response."""
    if isinstance(part, list):
        return set().union(*map(errors_in, part))
    if not is_dataclass(part):
        return set()
    fields = {each.name: getattr(part, each.name) for each in schema_of(type(part)).fields}
    own = {ErrorCode(code) for name, code in fields.items() if name.endswith("error_code") and code}
    return own | errors_in(list(fields.values()))


class Asked(FormerLeader):
    """The old leader also coordinates two groups and a transaction."""

    async def prepare(self) -> None:
        producer = await begin_transaction(self)
        group_id, other_id, *_ = await self.keys_of_old(find_coordinator.GROUP)
        api = add_offsets_to_txn
        request = api.AddOffsetsToTxnRequest(**producer, group_id=group_id)
        await self.ask(request, api.AddOffsetsToTxnResponse)
        self.requests = confirmed_requests(group_id, other_id, producer)

    async def check(self, *, leads: bool) -> None:
        """Send all requests at once, and compare their errors with the expected ones."""

        async def check_one(request, version, of_leader, of_former) -> None:
            key = schema_of(type(request)).key
            response = await self.ask(request, response_class(key), version)
            expected = {of_leader if leads else of_former} - {ErrorCode.NONE}
            assert errors_in(response) == expected, (ApiKey(key).name, version)

        await asyncio.gather(*(check_one(*each) for each in self.requests))


def test_these_tests_have_a_request_for_each_confirmed_api():
    producer = {"transactional_id": "a", "producer_id": 1, "producer_epoch": 0}
    keys = {schema_of(type(each[0])).key for each in confirmed_requests("a", "b", producer)}
    assert keys == {key for key, api in APIS.items() if api.is_confirmed}


def test_a_former_leader_refuses_them():
    async def test(nodes: Asked) -> None:
        await nodes.prepare()
        await nodes.check(leads=True)
        await nodes.replace()
        assert nodes.leads(nodes.old)
        await nodes.check(leads=False)

    Asked().run(test)


def fill_disk(machine: Machine) -> None:
    machine.fill_disk(is_full=True)


@pytest.mark.parametrize(
    "fail",
    [Machine.kill, Machine.lose_power, Machine.pause, Machine.stop, Machine.hang_disk, fill_disk],
)
def test_a_failed_follower_only_delays_them(fail):
    async def test(nodes: Asked) -> None:
        await nodes.prepare()
        fail(nodes.new)
        for index in range(4):
            async with asyncio.timeout(7):  # Simulated time: a session, and a heartbeat.
                await nodes.check(leads=True)
            # A follower notices a faulty disk only when it has something to write.
            assignments = {0: [nodes.old.config.node_id]}
            await nodes.admin.create_topics(
                [NewTopic(f"t{index}", replica_assignments=assignments)]
            )
            await asyncio.sleep(3)

    Asked().run(test)


def test_a_follower_without_room_for_a_batch_leaves_the_isr_once_and_in_the_same_epoch():
    """A new leader epoch would fail the requests in progress."""

    async def test(nodes: Asked) -> None:
        await nodes.prepare()
        leader = nodes.replica(nodes.old.config.node_id)
        nodes.new.fill_disk(is_full=True, min_bytes=5000)
        await nodes.producer.send_and_wait("orders", bytes(6000))
        assert (len(leader.isr), leader.leader_epoch) == (2, 0)
        await nodes.checks(2)  # The follower fetches the batch again.
        async with asyncio.timeout(1):  # Simulated time.
            await nodes.producer.send_and_wait("orders", b"small")
        await nodes.check(leads=True)
        nodes.new.fill_disk(is_full=True, min_bytes=10_000)  # Too little for the trial write.
        await nodes.checks(10)
        assert parts_of(nodes.new.node).replicas.faults.is_full
        assert (len(leader.isr), leader.leader_epoch, leader.partition_epoch) == (3, 0, 2)

    Asked().run(test)

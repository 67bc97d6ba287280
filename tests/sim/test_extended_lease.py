"""Without a controller, a leader serves while its followers fetch, and stops for its successor."""

import asyncio
from dataclasses import replace
from itertools import permutations, product

import pytest

from minikafka import AdminClient, NewTopic, TopicPartition
from minikafka.broker.repair.copies import LEADER, LOADED, from_fetch_response
from minikafka.broker.replica.lease import rules
from minikafka.protocol.api.delete_records import (
    DeleteRecordsRequest,
    DeleteRecordsRequestPartition,
    DeleteRecordsRequestTopic,
    DeleteRecordsResponse,
)
from minikafka.protocol.api.fetch import ANY_REPLICA_ID, FetchResponse, ReplicaState
from minikafka.protocol.api.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from minikafka.protocol.api.produce import ProduceResponse
from minikafka.protocol.errors import ErrorCode
from minikafka.transport.connector import PLAINTEXT

from ..broker.in_process import batch_of, fetch_request, produce_request
from ..support.parts import parts_of
from .cluster import CLIENT_PORT, CONTROL_PORT
from .machine import EPOCH_MS, Machine
from .pipelining import PRODUCE_VERSION
from .scenario import Scenario

SESSION_S = 6.0
REFUSED = ErrorCode.NOT_LEADER_OR_FOLLOWER


def replicas_of(machine: Machine):
    return parts_of(machine.node).replicas


async def create(world: Scenario, *machines: Machine, name="orders", configs=None) -> None:
    """Create a topic with one record, which the first machine leads."""
    ids = [each.config.node_id for each in machines]
    await world.create(NewTopic(name, configs=configs or {}, replica_assignments={0: ids}))
    await world.write(name, 1, b"first")


async def ask(machine: Machine, request, response_class, version=None):
    connection = await PLAINTEXT.connect(machine.host, CLIENT_PORT)
    response = await connection.request(request, response_class, 60_000, version)
    connection.close()
    return response


async def produce(machine: Machine, acks: int) -> ErrorCode:
    request = produce_request("orders", batch_of(b"next", timestamps=(EPOCH_MS,)), acks=acks)
    response = await ask(machine, request, ProduceResponse, PRODUCE_VERSION)
    return ErrorCode(response.responses[0].partition_responses[0].error_code)


async def lose_the_controller(world: Scenario) -> None:
    world.loop.network.close_port(CONTROL_PORT)
    await asyncio.sleep(3 * SESSION_S)
    assert world.controller is None


def cut(world: Scenario, some: list[Machine], others: list[Machine]) -> None:
    for pair in product(some, others):
        for source, target in permutations(pair):
            world.loop.network.cut(source.host, target.host)


def test_an_idle_leader_takes_records_and_each_broker_has_producer_ids():
    async def story(world):
        await create(world, *world.machines)
        await lose_the_controller(world)
        assert await produce(world.machine(1), acks=-1) is ErrorCode.NONE
        request = InitProducerIdRequest(transactional_id=None, transaction_timeout_ms=-1)
        for machine in world.machines:
            assert not (await ask(machine, request, InitProducerIdResponse)).error_code

    Scenario(3).play(story)


def test_records_are_deleted_only_when_the_controller_is_back():
    async def story(world):
        await create(world, *world.machines, configs={"retention.ms": "15000"})
        await lose_the_controller(world)
        leader = world.machine(1)
        first = DeleteRecordsRequestPartition(partition_index=0, offset=1)
        topic = DeleteRecordsRequestTopic(name="orders", partitions=[first])
        request = DeleteRecordsRequest(topics=[topic], timeout_ms=1000)
        response = await ask(leader, request, DeleteRecordsResponse)
        assert response.topics[0].partitions[0].error_code == REFUSED
        partition = replicas_of(leader).find("orders", 0)
        assert (partition.is_leader, partition.log.log_start_offset) == (True, 0)
        world.loop.network.heal_all()
        await world.until(lambda: partition.log.log_start_offset == 1)
        assert not replicas_of(leader).lease.extended.is_set()

    world = Scenario(3)
    for machine in world.machines:
        machine.config = replace(machine.config, log_retention_check_interval_ms=500)
    world.play(story)


def test_a_leader_vouches_for_a_repair_only_with_the_lease_of_the_controller():
    async def standing(leader: Machine):
        topic_id = replicas_of(leader).find("orders", 0).topic_id
        request = fetch_request("orders", 0, topic_id=topic_id, max_wait_ms=0, min_bytes=0)
        request.replica_state = ReplicaState(replica_id=ANY_REPLICA_ID)
        response = await ask(leader, request, FetchResponse)
        return from_fetch_response(response.responses[0].partitions[0]).standing

    async def story(world):
        await create(world, *world.machines)
        assert await standing(world.machine(1)) == LEADER
        await lose_the_controller(world)
        assert await standing(world.machine(1)) == LOADED

    Scenario(3).play(story)


@pytest.mark.parametrize("paused", [1, 3], ids=["leader", "follower"])
def test_a_broker_needs_the_controller_after_a_silent_session(paused):
    async def story(world):
        await create(world, *world.machines)
        await lose_the_controller(world)
        world.machine(paused).pause()
        await asyncio.sleep(SESSION_S + 0.1)
        world.machine(paused).resume()
        await asyncio.sleep(2)
        assert await produce(world.machine(1), acks=1) is REFUSED
        world.loop.network.heal_all()
        await world.write("orders", 1, b"last")

    Scenario(3).play(story)


def test_a_fetch_that_is_read_after_a_pause_extends_nothing():
    async def story(world):
        leader, follower, _ = world.machines
        await create(world, leader, follower)
        await lose_the_controller(world)
        follower.pause()
        await asyncio.sleep(1)  # The leader answers the waiting fetch.
        leader.pause()
        follower.resume()
        await asyncio.sleep(SESSION_S)
        leader.resume()
        assert await produce(leader, acks=1) is REFUSED

    Scenario(3).play(story)


def test_a_follower_that_is_only_proposed_for_the_isr_must_fetch_too():
    """The controller may have accepted the proposal, and could then elect that follower."""

    async def story(world):
        leader, late = world.others(world.controller)
        await create(world, leader, late, world.controller)
        partition = replicas_of(leader).find("orders", 0)
        late.pause()
        await world.until(lambda: len(partition.isr) == 2)
        replicas_of(leader).on_isr_proposal = lambda *_: None
        late.resume()
        await world.until(lambda: len(partition.role.in_sync.maximal_isr) == 3)
        late.pause()
        await lose_the_controller(world)
        assert await produce(leader, acks=1) is REFUSED

    Scenario(3).play(story)


def test_a_minority_takes_no_records_although_it_has_all_replicas():
    async def story(world):
        leader, follower, *others = [*world.others(world.controller), world.controller]
        await create(world, leader, follower)
        cut(world, [leader, follower], others)
        await asyncio.sleep(SESSION_S + 0.1)
        assert await produce(leader, acks=-1) is REFUSED

    Scenario(5).play(story)


def test_a_leader_stops_when_its_followers_know_that_it_is_fenced():
    async def story(world):
        leader, *others = [*world.others(world.controller), world.controller]
        await create(world, leader, *others[:2])
        cut(world, [leader], others[2:])
        await world.until(lambda: replicas_of(others[0]).find("orders", 0).is_leader)
        await asyncio.sleep(0.3)
        assert world.leases.counts["extended"] == 1
        assert await produce(leader, acks=1) is REFUSED

    Scenario(5).play(story)


def test_a_leader_stops_when_its_followers_know_that_a_partition_moved():
    """The followers keep fetching its other partition, and no controller is left to fence it."""

    async def story(world):
        leader, *others = [*world.others(world.controller), world.controller]
        await create(world, leader, *others[:2])
        await create(world, leader, *others[:2], name="bills")
        cut(world, [leader], others[2:])
        async with AdminClient(bootstrap_servers=f"{others[-1].host}:{CLIENT_PORT}") as admin:
            ids = [each.config.node_id for each in others[:2]]
            await admin.alter_partition_reassignments({TopicPartition("orders", 0): ids})
        await world.until(lambda: replicas_of(others[0]).find("orders", 0).is_leader)
        world.loop.network.close_port(CONTROL_PORT)
        await world.until(lambda: not replicas_of(leader).lease.is_valid)
        await asyncio.sleep(0.3)
        assert parts_of(others[0].node).controller.image.is_alive(leader.config.node_id)
        assert replicas_of(leader).lease.is_suspended

    Scenario(5).play(story)


def test_the_simulator_notices_a_leader_that_never_stops(monkeypatch):
    async def story(world):
        leader, *others = [*world.others(world.controller), world.controller]
        await create(world, leader, *others)
        cut(world, [leader], others)
        await world.until(lambda: replicas_of(others[0]).find("orders", 0).is_leader)
        replicas_of(leader).find("orders", 0).role.in_sync.followers.clear()
        assert await produce(leader, acks=-1) is ErrorCode.NONE
        async with AdminClient(bootstrap_servers=f"{others[-1].host}:{CLIENT_PORT}") as admin:
            await admin.delete_topics(["orders"])
        await asyncio.sleep(2 * SESSION_S + 1)

    monkeypatch.setattr(rules, "extended_until_ms", lambda *_: 10**9)
    with pytest.raises(AssertionError, match=r"deleted: .*\s+replaced: "):
        Scenario(3).play(story)

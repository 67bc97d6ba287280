"""The ways in which a time limit once stopped a slow cluster, each with the smallest story."""

import asyncio
import logging

import pytest

from minikafka import AdminClient, Consumer, NewTopic, Producer, TopicPartition
from minikafka.broker.controller.brokers import CLOSED_SESSION_MS
from minikafka.broker.coordinator.registry import OFFSETS_TOPIC, SHARE_STATE_TOPIC
from minikafka.broker.metadata.records import ProducerIdsReserved
from minikafka.broker.peers.brokers import USUAL_TIMEOUT_MS
from minikafka.broker.raft.link import ControllerUnavailable
from minikafka.broker.raft.messages import EpochAndOffset, RaftFetchRequest, VoteRequest
from minikafka.broker.share.persister import Persister
from minikafka.broker.share.state import SharePartitionKey, ShareState
from minikafka.cli.majority import _lost_majority
from minikafka.protocol.control import ReserveProducerIds
from minikafka.protocol.errors import ErrorCode
from minikafka.transport.connector import Connector

from ..broker.node.roles import controller_of
from ..support.parts import parts_of
from .cluster import NetworkWorld, played
from .faults import power_failure
from .operations import Clients

SHORT_SESSION_S = CLOSED_SESSION_MS / 1000


def is_alive(machine, seen_by):
    return controller_of(seen_by).image.is_alive(machine.config.node_id)


async def successor_of(world, first):
    """Wait for another active controller, and return its machine."""
    others = world.others(first)
    await world.until(lambda: any(controller_of(each).is_active for each in others))
    return next(each for each in others if controller_of(each).is_active)


def leader_of(world, topic):
    partitions = controller_of(world.controller).image.topics[topic].partitions
    return {world.machine(each.leader) for each in partitions.values()}


def test_a_new_cluster_forms_on_slow_disks():
    async def story(world):
        assert world.controller

    world = NetworkWorld()
    for machine in world.machines:
        machine.set_flush_s(0.4)
    assert world.play(story) == []


@pytest.mark.parametrize("flushes_s", [(0.3, 1.5), (2, 2)])
def test_one_election_is_enough_however_late_the_vote_is(flushes_s):
    async def story(world):
        first, epoch = world.controller, controller_of(world.controller).epoch
        for machine, flush_s in zip(world.others(first), flushes_s, strict=True):
            machine.set_flush_s(flush_s)
        first.kill()
        assert controller_of(await successor_of(world, first)).epoch == epoch + 1

    assert NetworkWorld().play(story) == []


@pytest.mark.long_except("0")
@pytest.mark.parametrize("seed", [0, 2, 4])
def test_two_fast_voters_do_not_keep_deposing_each_other_with_the_help_of_slow_ones(seed):
    async def story(world):
        first = world.controller
        for machine in world.others(first)[2:]:
            machine.set_flush_s(1.75)
        await asyncio.sleep(world.random.random())
        power_failure(world, first)
        async with asyncio.timeout(30):
            assert controller_of(await successor_of(world, first)).epoch <= 3

    assert NetworkWorld(seed, 5).play(story) == []


@played
async def test_a_slow_disk_does_not_delay_a_pre_vote(world):
    first = world.controller
    voter, asking = world.others(first)
    first.kill()
    asking.kill()
    await asyncio.sleep(3)
    voter.set_flush_s(2)
    quorum, sender = (
        controller_of(voter).quorum,
        controller_of(voter).quorum.me._replace(node_id=asking.config.node_id),
    )
    request = VoteRequest(quorum.epoch, sender, quorum._raft_log.end, is_pre_vote=True)
    async with asyncio.timeout(0.1):
        assert (await voter.process.create_task(quorum.handle_request(request))).is_granted
    assert not [path for path in voter.disk.tree() if path.endswith(".tmp")]


@played
async def test_a_node_follows_although_each_fetch_outlasts_its_time_limit(world):
    distant = world.others(world.controller)[0]
    world.change(world.node_links(distant), delay_s=0.35)
    await asyncio.sleep(2)
    async with AdminClient(bootstrap_servers=f"{world.controller.name}:9092") as admin:
        await admin.create_topics([NewTopic("orders", 1, 1)])
    await asyncio.sleep(3)
    assert "orders" in controller_of(distant).image.topics


@pytest.mark.parametrize("has_restarted", [False, True])
def test_a_fetch_prolongs_the_predecessors_session_unless_its_process_is_new(has_restarted):
    async def no_request(*_):
        raise ControllerUnavailable("this broker is too slow for heartbeats")

    async def story(world):
        first = world.controller
        first.kill() if has_restarted else first.pause()
        second = await successor_of(world, first)
        if has_restarted:
            first.start()
            await world.until(lambda: parts_of(first.node).has_parts)
        controller_of(first).send_request = no_request
        first.resume()
        await asyncio.sleep(3 * SHORT_SESSION_S)
        assert controller_of(second).quorum.has_heard_from(first.config.node_id)
        assert is_alive(first, second) != has_restarted
        await asyncio.sleep(4)
        assert not is_alive(first, second)

    assert NetworkWorld().play(story) == []


@played
async def test_a_silent_predecessor_keeps_its_short_session(world):
    first = world.controller
    first.lose_power()
    second = await successor_of(world, first)
    await asyncio.sleep(1.2 * SHORT_SESSION_S)
    assert not is_alive(first, second)


@pytest.mark.parametrize("fault", ["kill", "cut off"])
def test_only_a_voter_that_refuses_connections_gets_a_short_session_too(fault):
    """A broker that is only cut off may still have a lease."""

    async def story(world):
        first = world.controller
        other = world.others(first)[0]
        first.kill()
        other.kill() if fault == "kill" else world.change(world.node_links(other), is_cut=True)
        running = [each for each in world.machines if each not in (first, other)]
        await world.until(lambda: any(controller_of(each).is_active for each in running))
        await asyncio.sleep(1.2 * SHORT_SESSION_S)
        assert is_alive(other, running[0]) == (fault == "cut off")

    assert NetworkWorld(nodes=5).play(story) == []


@pytest.mark.parametrize("role", ["follower", "controller"])
def test_a_refusal_is_forgotten_before_the_next_election(role):
    async def story(world):
        first = world.controller
        stopped, follower = world.others(first)
        asking = first if role == "controller" else follower
        stopped.kill()
        await asyncio.sleep(0.1)
        quorum = controller_of(asking).quorum
        request = RaftFetchRequest(quorum.epoch, quorum.me, EpochAndOffset(0, 0), 0)
        sending = quorum._send_to_node(stopped.config.node_id, request, lambda: None)
        with pytest.raises(ControllerUnavailable):
            await asking.process.create_task(sending)
        assert controller_of(asking).ended_voters == {stopped.config.node_id}
        await world.heal()
        await asyncio.sleep(1)
        world.change(world.node_links(first), is_cut=True)
        await world.until(lambda: not controller_of(first).is_active)
        assert not controller_of(asking).ended_voters

    assert NetworkWorld().play(story) == []


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_a_group_joins_and_commits_at_the_pace_of_a_slow_follower(protocol):
    """The follower is always flushing records, so each write waits for two of its flushes."""

    async def keep_writing(producer):
        while True:
            await producer.send("orders", b"pears", partition=0)
            await asyncio.sleep(0.5)

    async def story(world):
        options = {"bootstrap_servers": world.bootstrap}
        async with AdminClient(**options) as admin:
            await admin.list_group_offsets("any")
            (coordinator,) = leader_of(world, OFFSETS_TOPIC)
            replicas = [e.config.node_id for e in (coordinator, *world.others(coordinator))]
            await admin.create_topics([NewTopic("orders", replica_assignments={0: replicas})])
        writing = asyncio.create_task(keep_writing(await Producer(**options).start()))
        await asyncio.sleep(2)
        next(e for e in world.others(coordinator) if e is not world.controller).set_flush_s(4.8)
        options |= {"auto_offset_reset": "earliest", "enable_auto_commit": False}
        member = Consumer("orders", group_id="new", group_protocol=protocol, **options)
        async with asyncio.timeout(100):
            await member.start()
            for _ in range(3):
                await member.commit(await member.getone())
        assert world.is_in_sync
        writing.cancel()

    assert NetworkWorld(offsets_topic_num_partitions=1).play(story) == []


def test_a_member_outlasts_a_commit_that_is_longer_than_its_session():
    """The session expires as usual once the member is gone."""

    async def story(world):
        options = {"bootstrap_servers": world.bootstrap}
        admin = await AdminClient(**options).start()
        await admin.create_topics([NewTopic("orders", 1, 3)])
        async with Producer(**options) as producer:
            await producer.send_and_wait("orders", b"pears")
        options |= {"auto_offset_reset": "earliest", "enable_auto_commit": False}
        sessions = {"session_timeout_ms": 6000, "heartbeat_interval_ms": 500}
        member = await Consumer("orders", group_id="slow", **options, **sessions).start()
        record = await member.getone()
        (coordinator,) = leader_of(world, OFFSETS_TOPIC)
        groups = parts_of(coordinator.node).coordinators.groups.start()
        group = groups._shards[0].groups["slow"].group
        coordinator.set_flush_s(9)
        async with asyncio.timeout(20):
            await member.commit(record)
        await asyncio.sleep(3)
        assert (group.generation, len(group.roster.members)) == (1, 1)
        world.change(world.client_links(), is_cut=True)
        await asyncio.sleep(7)
        assert not group.roster.members

    assert NetworkWorld(offsets_topic_num_partitions=1).play(story) == []


def test_a_share_group_gets_records_from_a_slow_coordinator():
    async def story(world):
        clients = Clients(world.bootstrap, asyncio.create_task, seed=0)
        await clients.start()
        await clients.of_old_clients["job"]()
        (coordinator,) = leader_of(world, SHARE_STATE_TOPIC)
        coordinator.set_flush_s(7)
        async with asyncio.timeout(200):
            for _ in range(3):
                await clients.of_old_clients["job"]()

    assert NetworkWorld(share_coordinator_state_topic_num_partitions=1).play(story) == []


@pytest.mark.parametrize("operation", ["read", "write"])
def test_a_change_of_a_share_state_succeeds_although_its_first_attempt_times_out(operation):
    async def story(world):
        async with AdminClient(bootstrap_servers=world.bootstrap) as admin:
            await admin.create_topics([NewTopic("jobs", 1, 3)])
        topic_id = controller_of(world.controller).image.topics["jobs"].topic_id
        key = SharePartitionKey("g", topic_id, 0)
        persisters = {e: Persister(parts_of(e.node).coordinators.parts) for e in world.machines}
        assert await persisters[world.controller].initialize(key, 0, 0) is ErrorCode.NONE
        assert await persisters[world.controller].read(key, 0) == ShareState(0, 0, 0)
        (coordinator,) = leader_of(world, SHARE_STATE_TOPIC)
        coordinator.set_flush_s(USUAL_TIMEOUT_MS / 1000 + 1)
        states = persisters[world.others(coordinator)[0]]
        if operation == "read":
            assert await states.read(key, 1) == ShareState(0, 1, 0)
        else:
            assert await states.write(key, 0, 0, 5, []) is ErrorCode.NONE
        assert leader_of(world, SHARE_STATE_TOPIC) == {coordinator}

    assert NetworkWorld(share_coordinator_state_topic_num_partitions=1).play(story) == []


@pytest.mark.parametrize("paused", ["followers", "all"])
def test_a_paused_node_reads_its_messages_before_it_misses_the_others(paused):
    async def story(world):
        first, epoch = world.controller, controller_of(world.controller).epoch
        followers = world.others(first)
        for _ in range(10):
            for machine in followers:
                machine.pause()
            await asyncio.sleep(0.4)  # The leader has responded to their fetches.
            if paused == "all":
                first.pause()
            await asyncio.sleep(1.2)
            for machine in followers:
                machine.resume()
            await asyncio.sleep(0.6)
            first.resume()
            await asyncio.sleep(1)
        assert (world.controller, controller_of(first).epoch) == (first, epoch)

    assert NetworkWorld().play(story) == []


@pytest.mark.parametrize("pause_s", [2.1, 3.5, 5])
def test_the_fetches_from_before_a_pause_renew_no_lease(pause_s):
    async def story(world):
        first = world.controller
        lease = parts_of(first.node).replicas.lease
        world.change(world.node_links(first), delay_s=0.1)
        await asyncio.sleep(2)
        await world.until(lambda: not controller_of(first).quorum._raft._leader._delayed)
        first.pause()  # The next fetches are on their way.
        end_s = lease.end_s
        await asyncio.sleep(0.5)
        world.change(world.node_links(first), is_cut=True)
        await asyncio.sleep(pause_s - 0.5)
        first.resume()
        await asyncio.sleep(0.1)
        assert controller_of(first).is_active == (pause_s < 4)
        await world.until(lambda: not controller_of(first).is_active)
        assert lease.end_s == end_s

    assert NetworkWorld().play(story) == []


@played
async def test_a_slow_commit_is_requested_once_although_the_controller_is_missed_briefly(world):
    first = world.controller
    asking, reserved = world.others(first)[0], []
    controller_of(first).listeners.append(
        lambda record, _: isinstance(record, ProducerIdsReserved) and reserved.append(record)
    )
    for machine in world.machines:
        machine.set_flush_s(2)
    epoch = controller_of(asking).image.brokers[asking.config.node_id].epoch
    request = controller_of(asking).request_decision(
        ReserveProducerIds(asking.config.node_id, epoch), 1000
    )
    deciding = asking.process.create_task(request)
    await asyncio.sleep(2)
    world.change(world.node_links(asking), is_cut=True)
    await asyncio.sleep(1.5)
    world.network.heal_all()
    await deciding
    assert len(reserved) == 1


@played
async def test_a_broker_that_starts_on_a_slow_cluster_is_not_fenced_again(world):
    first = world.controller
    starting, states = world.others(first)[0], []
    await world.shut_down(starting)
    controller_of(first).listeners.append(
        lambda record, _: states.append(getattr(record, "standing", None))
    )
    first.set_flush_s(2.5)
    starting.start()
    await world.until(lambda: starting.is_ready)
    await asyncio.sleep(20)
    assert [each.value for each in states if each] == ["fenced", "unfenced"]


@pytest.mark.parametrize("fault", ["kill", "pause", "slow disk"])
def test_only_a_node_that_refuses_connections_is_to_be_started(fault, caplog):
    async def story(world):
        logging.disable(logging.NOTSET)
        first = world.controller
        other, watching = world.others(first)
        first.kill()
        other.set_flush_s(9) if fault == "slow disk" else getattr(other, fault)()
        await asyncio.sleep(8)
        lines = [await _lost_majority(f"{watching.name}:9092", Connector())]
        lines += [each for each in caplog.messages if "majority" in each]
        assert len(lines) == (1 if fault == "slow disk" else 2)
        for line in lines:
            to_start = line.partition(": start ")[2].partition(", and check")[0]
            assert (f"node {other.config.node_id}" in to_start) == (fault == "kill")

    assert NetworkWorld().play(story) == []


@played
async def test_a_slow_follower_catches_up_although_its_leader_keeps_deleting(world):
    first = world.controller
    slow, options = world.others(first)[0], {"bootstrap_servers": world.bootstrap}
    replicas = [e.config.node_id for e in (first, *world.others(first))]
    partitions, deleting = [TopicPartition("queue", each) for each in range(3)], []

    async def write_and_delete():
        for each in partitions:
            await producer.send_and_wait("queue", b"job", partition=each.partition)
        await admin.delete_records(dict.fromkeys(partitions, -1))

    async with AdminClient(**options) as admin, Producer(**options) as producer:
        assignments = {0: replicas, 1: replicas[::-1], 2: replicas}
        await admin.create_topics([NewTopic("queue", replica_assignments=assignments)])
        await write_and_delete()
        await world.shut_down(slow)
        await write_and_delete()
        slow.set_flush_s(1.5)
        slow.start()
        async with asyncio.timeout(150):
            while not world.is_in_sync:
                deleting.append(asyncio.create_task(write_and_delete()))
                await asyncio.sleep(8)
            await asyncio.gather(*deleting)


@played
async def test_a_full_follower_leaves_one_isr_after_the_other_without_a_delay(world):
    """It cannot store the metadata in which it has left the first one."""
    follower, leader = world.others(world.controller)
    replicas = [each.config.node_id for each in (leader, follower, world.controller)]
    options = {"bootstrap_servers": world.bootstrap}
    async with AdminClient(**options) as admin, Producer(**options) as producer:
        assignments = dict.fromkeys(range(3), replicas)
        await admin.create_topics([NewTopic("orders", replica_assignments=assignments)])
        for partition in assignments:
            await producer.send_and_wait("orders", b"pears", partition=partition)
        follower.fill_disk(is_full=True)
        for partition in assignments:
            async with asyncio.timeout(1):  # Simulated time.
                await producer.send_and_wait("orders", b"plums", partition=partition)
        follower.fill_disk(is_full=False)

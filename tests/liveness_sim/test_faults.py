"""Each fault of docs/network.md, with the pause that the page states."""

import asyncio

import pytest

from minikafka import AdminClient, Cluster, Consumer, KafkaTimeout, NewTopic, Producer
from minikafka.broker.raft.link import WHO_VOTES, ControllerUnavailable
from minikafka.tasks import Queue
from minikafka.tasks.sending import Sender

from ..sim.names import ONE_DEAD_S
from ..support.parts import parts_of
from . import tolerated
from .cluster import NetworkWorld, played

THIN_BYTES_PER_S = 250_000


@pytest.mark.long_except("*-follower", "move*", "hiccups*")
@pytest.mark.parametrize("role", ["follower", "controller"])
@pytest.mark.parametrize("fault", tolerated.FAULTS)
def test_clients_keep_working(fault, role):
    async def story(world):
        await world.start_traffic()
        controller = world.controller
        await fault(world, controller if role == "controller" else world.others(controller)[0])
        await world.check_records()

    assert NetworkWorld().play(story) == []


def test_a_new_cluster_forms_although_a_name_server_is_dead():
    async def story(world):
        assert world.loop.now_s < 2 * ONE_DEAD_S
        await world.start_traffic()

    world = NetworkWorld()
    world.names.delay_s = ONE_DEAD_S
    assert world.play(story) == []


@played
async def test_a_client_reaches_brokers_that_it_first_needs_without_name_servers(world):
    async with Producer(bootstrap_servers="node-1:9092") as producer:
        await asyncio.sleep(2)
        world.names.are_dead = True
        options = {"bootstrap_servers": "node-1:9092", "connector": producer.connector}
        async with asyncio.timeout(2), AdminClient(**options) as admin:
            await admin.create_topics([NewTopic("orders", 3, 3)])
            for partition in range(3):
                await producer.send_and_wait("orders", b"pears", partition=partition)


@played
async def test_a_remembered_address_of_another_broker_is_left_when_the_answer_comes(world):
    async with Producer(bootstrap_servers=world.bootstrap) as producer:
        await asyncio.sleep(2)
        world.names.delay_s = ONE_DEAD_S
        world.names.addresses["node-1"] = [world.machine(2).host]
        moved, kept = [await producer.connector.connect(e, 9092) for e in ("node-1", "node-3")]
        await asyncio.sleep(ONE_DEAD_S)
        assert (moved.is_closed, kept.is_closed) == (True, False)


@played
async def test_a_dead_bootstrap_host_hardly_delays_a_start(world):
    world.names.addresses["kafka"] = [each.host for each in world.machines]
    world.machine(1).lose_power()
    await asyncio.sleep(10)
    for servers in ["kafka:9092", *[world.bootstrap] * 10]:
        async with asyncio.timeout(1), AdminClient(bootstrap_servers=servers) as admin:
            assert len((await admin.describe_cluster()).brokers) == 2


@pytest.mark.parametrize("fate", ["moves", "reboots", "stays away"])
def test_a_change_of_an_idle_client_succeeds_after_the_controller_lost_its_power(fate):
    async def story(world):
        first = world.controller
        async with AdminClient(bootstrap_servers=world.bootstrap) as admin:
            await admin.create_topics([NewTopic("before", 1, 2)])
            first.lose_power()
            await asyncio.sleep(10)
            if fate == "moves":
                world.move(first)
            if fate != "stays away":
                await world.heal()
            async with asyncio.timeout(3):
                await admin.create_topics([NewTopic("after", 1, 2)])

    assert NetworkWorld().play(story) == []


@played
async def test_an_idle_client_reaches_the_control_port_of_a_node_that_has_moved(world):
    moving = world.others(world.controller)[0]
    async with Cluster(bootstrap_servers=world.bootstrap) as cluster:
        before = await cluster.storage_report(moving.config.node_id)
        moving.lose_power()
        world.move(moving)
        await world.heal()
        async with asyncio.timeout(3):
            assert await cluster.storage_report(moving.config.node_id) == before


@played
async def test_a_request_to_a_silent_controller_ends_with_the_next_election(world):
    first = world.controller
    asking = world.others(first)[0]
    controller = parts_of(asking.node).controller
    await asking.process.create_task(controller.send_request(WHO_VOTES, 30_000))
    first.lose_power()
    with pytest.raises(ControllerUnavailable):
        async with asyncio.timeout(5):
            await asking.process.create_task(controller.send_request(WHO_VOTES, 30_000))


@played
async def test_a_consumer_and_a_follower_read_a_backlog_over_thin_links(world):
    options, behind = {"bootstrap_servers": world.bootstrap}, world.machine(3)
    async with AdminClient(**options) as admin, Producer(**options) as producer:
        replicas = {each: [1, 2, 3] for each in range(10)}
        await admin.create_topics([NewTopic("orders", replica_assignments=replicas)])
        await world.shut_down(behind)
        for partition in replicas:
            await producer.send_and_wait("orders", bytes(900_000), partition=partition)
    world.change(world.client_links() + world.node_links(behind), bytes_per_s=THIN_BYTES_PER_S)
    behind.start()
    consumer = Consumer("orders", **options, auto_offset_reset="earliest")
    async with asyncio.timeout(45), consumer:
        assert {(await consumer.getone()).partition for _ in replicas} == set(replicas)
        await world.heal()


@played
async def test_a_node_copies_a_large_change_of_the_metadata_over_a_thin_link(world):
    distant = world.others(world.controller)[0]
    controller = parts_of(distant.node).controller
    world.change(world.node_links(distant), bytes_per_s=THIN_BYTES_PER_S / 20)
    # One large record, because many small ones would each fit into the timeout of a fetch.
    configs = {"leader.replication.throttled.replicas": ",".join(f"{e}:1" for e in range(4000))}

    def has_copied():
        assert controller.has_leader
        return controller.image.topics

    async with AdminClient(bootstrap_servers=world.bootstrap) as admin:
        creating = admin.create_topics([NewTopic("orders", 1, 1, configs)])
        await asyncio.gather(creating, world.until(has_copied))


@played
async def test_by_default_an_enqueue_outlasts_a_failover(world):
    queue = Queue("mail", bootstrap_servers=world.bootstrap)
    task = queue.task(name="work")(print)
    short, default = (Sender(queue._cluster, queue._topic, each) for each in (5, None))
    for sender in short, default:
        await sender.send([task.job()])
    world.others(world.controller)[0].lose_power()
    jobs = [task.job(), task.job()]
    failed, stored = await asyncio.gather(short.send_each(jobs), default.send_each(jobs))
    assert ([*map(type, failed)], stored) == ([KafkaTimeout] * 2, [None] * 2)


@played
async def test_an_enqueue_gives_up_if_all_nodes_are_down(world):
    queue = Queue("mail", bootstrap_servers=world.bootstrap)
    task, sender = queue.task(name="work")(print), Sender(queue._cluster, queue._topic, None)
    await sender.send([task.job()])
    for machine in world.machines:
        machine.lose_power()
    with pytest.raises(KafkaTimeout):
        async with asyncio.timeout(20):
            await sender.send([task.job()])

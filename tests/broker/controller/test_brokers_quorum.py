"""Brokers of a three-node cluster while controllers fail and return."""

import asyncio
from dataclasses import replace
from pathlib import Path
from random import Random

import pytest

from minikafka.broker.config.broker import BrokerConfig
from minikafka.broker.controller.broker_lifecycle import BrokerLifecycle
from minikafka.broker.controller.topics import NewTopic, create_topic
from minikafka.broker.metadata.image import Image
from minikafka.broker.metadata.live_config import LiveConfig
from minikafka.broker.metadata.records import BrokerState
from minikafka.broker.node.cluster_member import BrokerSession
from minikafka.protocol.control import RegisterBroker

from ...support.waiting import until
from ..replica.unreliable_files import FULL
from .members import VOTERS
from .quorum_cluster import ControllerNode, cluster, on_unreliable_disks, reserving

CONFIG = BrokerConfig(
    voters=VOTERS, broker_heartbeat_interval_ms=50, broker_session_timeout_ms=6000
)


def live(node: ControllerNode, life: int = 1, config: BrokerConfig = CONFIG) -> BrokerSession:
    """What a node does for others and what it says of itself, both at once."""
    controller = node.controller
    BrokerLifecycle(controller, LiveConfig(config, controller.image), node.id)
    name = f"{node.id} for the {life}. time"
    registration = RegisterBroker(node.id, name, "h", node.id, is_lossless=True)
    return BrokerSession(controller, config, registration)


def alive(image: Image) -> list[int]:
    """The brokers that are not fenced."""
    return [each for each in sorted(image.brokers) if image.is_alive(each)]


async def test_the_death_of_the_active_controller_moves_its_partitions(tmp_path: Path) -> None:
    async with cluster(tmp_path) as nodes:
        sessions = {node.id: live(node) for node in nodes.up}
        await asyncio.gather(*(each.register() for each in sessions.values()))
        await until(lambda: all(not each.is_fenced for each in sessions.values()))
        leader = await nodes.leader()
        assert alive(leader.controller.image) == [1, 2, 3]
        for broker_id, broker in leader.controller.image.brokers.items():
            assert broker.epoch == sessions[broker_id].epoch
        replicas = (leader.id, *(each.id for each in nodes.up if each is not leader))
        topic = NewTopic("orders", -1, -1, {0: replicas})
        decision = await leader.controller.submit(
            lambda image: create_topic(image, CONFIG, topic, Random(1))
        )
        assert not decision.error_code

        await sessions[leader.id].stop()
        await leader.kill()
        successor = await nodes.leader()
        image = successor.controller.image
        await until(lambda: image.topics["orders"].partitions[0].leader == replicas[1])
        assert image.topics["orders"].partitions[0].isr == replicas[1:]
        assert image.brokers[leader.id].state is BrokerState.FENCED

        await leader.start()
        again = live(leader, life=2)
        assert await again.register() > sessions[leader.id].epoch
        await until(lambda: alive(image) == [1, 2, 3])
        for session in (again, *(sessions[each] for each in replicas[1:])):
            await session.stop()


@pytest.mark.long
async def test_a_broker_that_cannot_store_metadata_is_fenced_until_it_can(tmp_path: Path) -> None:
    """Otherwise it could become leader of a partition that it does not know."""
    config = replace(CONFIG, broker_session_timeout_ms=1000)
    async with cluster(tmp_path, started=False) as nodes:
        disks, leader = await on_unreliable_disks(nodes)
        image = leader.controller.image
        sessions = [live(node, config=config) for node in nodes.up]
        await asyncio.gather(*(each.register() for each in sessions))
        await until(lambda: alive(image) == [1, 2, 3])
        follower = next(each for each in nodes.up if each is not leader)
        disks[follower.id].append_error = FULL
        await leader.controller.submit(reserving(leader.id))
        await until(lambda: follower.id not in alive(image))
        disks[follower.id].append_error = None
        await until(lambda: alive(image) == [1, 2, 3])
        for session in sessions:
            await session.stop()

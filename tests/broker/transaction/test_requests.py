"""The answers to transactional producers, compared with those of Apache Kafka (see `script.py`)."""

import pytest

from ...support.golden import Scene, scenes
from ..in_process import ServedNode
from .raw_producer import RawProducer
from .script import PARTITIONS, SCRIPTS, TOPIC, Player


@pytest.fixture(autouse=True)
async def topic(node: ServedNode) -> None:
    """Create the topic of the scripts."""
    await node.create(TOPIC, PARTITIONS)


@scenes(SCRIPTS)
async def test_a_producer_gets_the_answers_of_apache_kafka(node: ServedNode, scene: Scene) -> None:
    scene.check(await Player(lambda: RawProducer.of(node)).play(scene.text))

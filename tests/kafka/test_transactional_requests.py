"""The golden scripts of the transaction coordinator, played with Apache Kafka itself.

With MINIKAFKA_REWRITE=1, this test writes its answers to the scripts.
"""

import asyncio
import uuid

import pytest

from minikafka import NewTopic
from minikafka.protocol.api.find_coordinator import TRANSACTION, FindCoordinatorRequest

from ..broker.in_process import RawClient
from ..broker.transaction.raw_producer import RawProducer
from ..broker.transaction.script import PARTITIONS, SCRIPTS, TOPIC, Player
from ..support.agreement import create_topics
from ..support.golden import Scene, scenes
from .apache_kafka import ApacheKafka


@pytest.fixture(scope="module")
def kafka(apache_kafka: ApacheKafka) -> ApacheKafka:
    """A cluster with the topic of the scripts, and both versions of the protocol."""
    apache_kafka.set_feature("transaction.version", 2)
    create_topics(apache_kafka.bootstrap_servers, NewTopic(TOPIC, PARTITIONS, 1))
    return apache_kafka


@scenes(SCRIPTS)
async def test_apache_kafka_gives_the_same_answers(kafka: ApacheKafka, scene: Scene) -> None:
    host, port = kafka.bootstrap_servers.split(":")
    transactional_id = str(uuid.uuid4())

    async def connect() -> RawProducer:
        client = await RawClient.connect((host, int(port)))
        request = FindCoordinatorRequest(coordinator_keys=[transactional_id], key_type=TRANSACTION)
        while (await client.call(request)).coordinators[0].error_code:
            await asyncio.sleep(0.1)
        return RawProducer(client, transactional_id)

    scene.check(await Player(connect).play(scene.text))

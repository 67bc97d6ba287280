"""aiokafka's AIOKafkaAdminClient: each operation on topics, options and the cluster.

It returns the broker's responses as they are, as tuples.
"""

from collections.abc import AsyncIterator
from importlib import import_module
from typing import Any

import pytest

from minikafka.protocol.errors import ErrorCode
from minikafka.testing.broker import Broker

from ..support.adapters.aiokafka_client import aiokafka_admin, errors
from ..support.adapters.asyncio_client import started
from .operations import check_accounted_for

# It has no types.
config_resource: Any = import_module("aiokafka.admin.config_resource")

LEFT_OUT = {
    "start, close": "no requests",
    "delete_records": "in test_housekeeping.py",
    "find_coordinator, list_consumer_groups, describe_consumer_groups": "groups",
    "list_consumer_group_offsets": "groups",
}


@pytest.fixture
async def operator(shared_broker: Broker) -> AsyncIterator[Any]:
    """An admin client."""
    bootstrap = shared_broker.bootstrap_servers
    async with started(aiokafka_admin.AIOKafkaAdminClient(bootstrap_servers=bootstrap)) as client:
        yield client


async def create(client: Any, topic: str, **configs: str) -> int:
    """Create a topic, options by Kafka's names with underscores; return the error code."""
    options = {name.replace("_", "."): value for name, value in configs.items()}
    new = aiokafka_admin.NewTopic(topic, 1, 1, topic_configs=options)
    return (await client.create_topics([new])).topic_errors[0][1]


def test_every_operation_is_tested_or_left_out_for_a_reason():
    check_accounted_for(aiokafka_admin.AIOKafkaAdminClient, LEFT_OUT, globals())


async def test_create_topics_and_list_topics_and_delete_topics(operator, topic):
    assert await create(operator, topic) == 0
    assert await create(operator, topic) == ErrorCode.TOPIC_ALREADY_EXISTS
    assert topic in await operator.list_topics()
    await operator.delete_topics([topic])
    assert topic not in await operator.list_topics()


async def test_create_partitions_and_describe_topics(operator, topic):
    await create(operator, topic)
    await operator.create_partitions({topic: aiokafka_admin.NewPartitions(3)})
    (found,) = await operator.describe_topics([topic])
    assert sorted(each["partition"] for each in found["partitions"]) == [0, 1, 2]
    with pytest.raises(errors.InvalidPartitionsError):
        await operator.create_partitions({topic: aiokafka_admin.NewPartitions(2)})


async def test_alter_configs_and_describe_configs(operator, topic):
    await create(operator, topic, segment_bytes="2000000")
    change = config_resource.ConfigResource("TOPIC", topic, {"retention.ms": "8"})
    await operator.alter_configs([change])
    resource = config_resource.ConfigResource("TOPIC", topic)
    (answer,) = await operator.describe_configs([resource], include_synonyms=True)
    ((error_code, _, _, _, entries),) = answer.resources
    values = {entry[0]: entry[1] for entry in entries}
    assert (error_code, values["retention.ms"], values["segment.bytes"]) == (0, "8", str(1 << 30))


async def test_describe_cluster(operator):
    found = await operator.describe_cluster()
    assert (found["controller_id"], [each["node_id"] for each in found["brokers"]]) == (1, [1])

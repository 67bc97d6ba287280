"""Finds out whether a batch breaks its connection because it is too large for its topic.

A broker does not answer a request above its `socket.request.max.bytes`, but closes the connection.
An outage looks the same, so the producer gives up only if it knows the topic's limit.
"""

from contextlib import suppress
from typing import Final

from ...protocol.api.describe_configs import (
    ConfigResourceType,
    DescribeConfigsRequest,
    DescribeConfigsResource,
    DescribeConfigsResponse,
)
from ...protocol.errors import KafkaError
from ..network.network import Network
from .accumulator import ProducerBatch

LIMIT: Final = "max.message.bytes"
TIMEOUT_MS: Final = 1000


async def check_size(network: Network, leader: int, batch: ProducerBatch) -> None:
    """Ask the leader for the limit of the batch's topic, and set `batch.is_too_large`.

    The limit stays unknown if the leader does not respond, or the producer may not read configs.
    """
    topic = DescribeConfigsResource(
        resource_type=ConfigResourceType.TOPIC,
        resource_name=batch.topic,
        configuration_keys=[LIMIT],
    )
    request = DescribeConfigsRequest(resources=[topic])
    with suppress(KafkaError):
        response = await network.request(request, DescribeConfigsResponse, TIMEOUT_MS, leader)
        values = {each.name: each.value for result in response.results for each in result.configs}
        if limit := values.get(LIMIT):
            batch.is_too_large = len(batch.encoded) > int(limit)

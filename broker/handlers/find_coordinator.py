"""FindCoordinator: the leader of a partition of an internal topic is the coordinator of its keys.

`coordinator/registry.py` has the topic for each type of key.

The first request creates the topic. While this is impossible, or the partition has no leader, the
response is COORDINATOR_NOT_AVAILABLE, and the client retries.
"""

import re
from collections.abc import Coroutine
from typing import Any

from ...protocol.api.find_coordinator import (
    SHARE_GROUP,
    Coordinator,
    FindCoordinatorRequest,
    FindCoordinatorResponse,
)
from ...protocol.errors import ErrorCode
from ..coordinator.registry import find_topic_of
from ..peers.leaders import find_partition_of
from ..raft.messages import NO_NODE
from ..requests.context import Context
from ..requests.exchange import Exchange
from ..requests.topic_creation import create_topic
from ..runtime.step_type import Steps
from ..runtime.steps import collect, finish
from .shared.cut_off import likely_leader
from .shared.topics import alive_endpoint

FIRST_VERSION_WITH_KEYS = 4
SHARE_KEY = r"(?s).+:[\w-]{22}:\d+"
"""See `SharePartitionKey.coordinator_key`."""
NO_SUCH_KIND = "coordinators are supported only for groups, transactions and share partitions"


def handle(
    exchange: Exchange, request: FindCoordinatorRequest, context: Context
) -> Steps[FindCoordinatorResponse] | Coroutine[Any, Any, FindCoordinatorResponse] | None:
    """Return the coordinator of each key.

    The response is immediate, unless the internal topic has to be created first. Returns None and
    closes the connection if the client should ask another broker: this one might name itself for
    ever, and then refuse each request.
    """
    # aiokafka, which sends no name, asks a random broker each time. A closed connection would end
    # its transactional producer, so it gets COORDINATOR_NOT_AVAILABLE in place of this broker.
    if context.replicas.lacks_metadata() and exchange.session.software:
        exchange.close("this broker cannot store new metadata, so its own may be out of date")
        return None
    image, name = context.controller.image, find_topic_of(request.key_type)
    if name is None or name in image.topics:
        return _answer(exchange, request, context)
    return _create_and_answer(name, exchange, request, context)


async def _create_and_answer(
    name: str, exchange: Exchange, request: FindCoordinatorRequest, context: Context
) -> FindCoordinatorResponse:
    await create_topic(name, {}, context)
    return await finish(_answer(exchange, request, context))


def _answer(
    exchange: Exchange, request: FindCoordinatorRequest, context: Context
) -> Steps[FindCoordinatorResponse]:
    if exchange.version >= FIRST_VERSION_WITH_KEYS:
        found = yield from collect(
            _find(key, request.key_type, exchange, context) for key in request.coordinator_keys
        )
        return FindCoordinatorResponse(coordinators=found)
    found = _find(request.key, request.key_type, exchange, context)
    return FindCoordinatorResponse(
        error_code=found.error_code,
        error_message=found.error_message,
        node_id=found.node_id,
        host=found.host,
        port=found.port,
    )


def _find(key: str, key_type: int, exchange: Exchange, context: Context) -> Coordinator:
    name = find_topic_of(key_type)
    if name is None:
        return _invalid(key, NO_SUCH_KIND)
    if key_type == SHARE_GROUP and not re.fullmatch(SHARE_KEY, key):
        return _invalid(key, "the key must be GROUP:TOPIC_ID:PARTITION")
    partition = find_partition_of(context.controller.image, name, key)
    broker_id = NO_NODE if partition is None else likely_leader(partition, exchange, context)
    endpoint = alive_endpoint(broker_id, exchange, context)
    is_unfit = broker_id == context.config.node_id and context.replicas.lacks_metadata()
    if endpoint is None or is_unfit:
        error = ErrorCode.COORDINATOR_NOT_AVAILABLE
        return Coordinator(key=key, error_code=error, error_message=error.message)
    node_id, host, port = endpoint
    return Coordinator(key=key, node_id=node_id, host=host, port=port)


def _invalid(key: str, message: str) -> Coordinator:
    return Coordinator(key=key, error_code=ErrorCode.INVALID_REQUEST, error_message=message)

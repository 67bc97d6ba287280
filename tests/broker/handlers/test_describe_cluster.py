"""DescribeCluster: the brokers and the controller (KIP-700)."""

import pytest

from minikafka.protocol.api.describe_cluster import (
    CONTROLLER_ENDPOINT,
    OPERATIONS_NOT_REQUESTED,
    DescribeClusterRequest,
)
from minikafka.protocol.errors import ErrorCode

from ...support.parts import parts_of
from ..in_process import ServedNode
from .other_brokers import OTHER, OTHER_ADDRESS, register


@pytest.mark.parametrize("version", [0, 1, 2])
async def test_every_version_returns_the_node_with_the_clients_address(
    node: ServedNode, version: int
) -> None:
    answer = await node.call(DescribeClusterRequest(), version)
    host, port = node.address
    assert answer.error_code == ErrorCode.NONE
    assert (answer.cluster_id, answer.controller_id) == (
        parts_of(node.node).controller.image.cluster_id,
        1,
    )
    assert [(each.broker_id, each.host, each.port) for each in answer.brokers] == [(1, host, port)]
    assert answer.cluster_authorized_operations == OPERATIONS_NOT_REQUESTED


async def test_authorized_operations_are_returned_on_request(node: ServedNode) -> None:
    request = DescribeClusterRequest(include_cluster_authorized_operations=True)
    assert (await node.call(request, 2)).cluster_authorized_operations > 0


@pytest.mark.parametrize(
    ("endpoint_type", "error_code"),
    [
        (CONTROLLER_ENDPOINT, ErrorCode.MISMATCHED_ENDPOINT_TYPE),
        (0, ErrorCode.UNSUPPORTED_ENDPOINT_TYPE),
        (9, ErrorCode.UNSUPPORTED_ENDPOINT_TYPE),
    ],
)
async def test_only_brokers_can_be_described(
    node: ServedNode, endpoint_type: int, error_code: ErrorCode
) -> None:
    answer = await node.call(DescribeClusterRequest(endpoint_type=endpoint_type), 1)
    assert (answer.error_code, answer.cluster_id, answer.brokers) == (error_code, "", [])


async def test_fenced_brokers_are_returned_on_request(node: ServedNode) -> None:
    register(node, OTHER, state="fenced")
    usual = await node.call(DescribeClusterRequest(), 2)
    assert [each.broker_id for each in usual.brokers] == [1]
    everybody = await node.call(DescribeClusterRequest(include_fenced_brokers=True), 2)
    assert [
        (each.broker_id, each.host, each.port, each.is_fenced) for each in everybody.brokers
    ] == [
        (1, *node.address, False),
        (OTHER, *OTHER_ADDRESS, True),
    ]

"""DescribeCluster: the brokers and the controller, without any topic (KIP-700, KIP-1073)."""

from ...protocol.api.describe_cluster import (
    BROKER_ENDPOINT,
    CONTROLLER_ENDPOINT,
    DescribeClusterBroker,
    DescribeClusterRequest,
    DescribeClusterResponse,
)
from ...protocol.errors import ErrorCode
from ..metadata.records import BrokerState
from ..raft.messages import NO_NODE
from ..requests.context import Context
from ..requests.exchange import Exchange
from ..requests.forwarding import controller_of
from .shared.topics import endpoint_of


def handle(
    exchange: Exchange, request: DescribeClusterRequest, context: Context
) -> DescribeClusterResponse:
    """Return the brokers and the controller.

    A request for the endpoints of controllers gets an error: they have no Kafka endpoint of their
    own here (KIP-919).
    """
    if request.endpoint_type != BROKER_ENDPOINT:
        return _refuse(request.endpoint_type)
    image = context.controller.image
    answer = DescribeClusterResponse(
        error_code=ErrorCode.NONE,
        cluster_id=image.cluster_id,
        controller_id=controller_of(context),
        brokers=[],
    )
    for _, broker in sorted(image.brokers.items()):
        is_fenced = broker.state is BrokerState.FENCED
        if is_fenced and not request.include_fenced_brokers:
            continue
        node_id, host, port = endpoint_of(broker, exchange, context)
        answer.brokers.append(
            DescribeClusterBroker(broker_id=node_id, host=host, port=port, is_fenced=is_fenced)
        )
    if request.include_cluster_authorized_operations:
        answer.cluster_authorized_operations = exchange.session.access.cluster_operations()
    return answer


def _refuse(endpoint_type: int) -> DescribeClusterResponse:
    error_code, message = (
        ErrorCode.UNSUPPORTED_ENDPOINT_TYPE,
        f"unknown endpoint type {endpoint_type}",
    )
    if endpoint_type == CONTROLLER_ENDPOINT:
        error_code = ErrorCode.MISMATCHED_ENDPOINT_TYPE
        message = "this endpoint describes only brokers, not controllers"
    return DescribeClusterResponse(
        error_code=error_code,
        error_message=message,
        cluster_id="",
        controller_id=NO_NODE,
        brokers=[],
    )

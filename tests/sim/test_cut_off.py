"""A leader that is cut off from the other nodes does not keep its producers waiting."""

from minikafka.protocol.api.find_coordinator import (
    TRANSACTION,
    FindCoordinatorRequest,
    FindCoordinatorResponse,
)
from minikafka.protocol.api.produce import ProduceResponse
from minikafka.protocol.errors import ErrorCode
from minikafka.transport.connector import PLAINTEXT

from ..broker.in_process import batch_of, produce_request
from .cluster import CLIENT_PORT, node_host
from .three_nodes import ThreeNodes


def test_the_wait_for_a_transaction_coordinator_ends_with_the_lease():
    async def test(nodes: ThreeNodes) -> None:
        async def produce() -> int:
            response = await client.request(request, ProduceResponse, 10_000, 11)
            return response.responses[0].partition_responses[0].error_code

        await nodes.fill([1, 2, 3])
        client = await PLAINTEXT.connect(node_host(1), CLIENT_PORT)
        find = FindCoordinatorRequest(key_type=TRANSACTION, coordinator_keys=[*"abc"])
        found = (await client.request(find, FindCoordinatorResponse, 10_000)).coordinators
        await nodes.checks()
        request = produce_request("orders", batch_of(producer=(7, 0, 0), transactional=True))
        request.transactional_id = next(each.key for each in found if each.node_id > 1)
        # This opens the leader's connection to the coordinator.
        assert await produce() == ErrorCode.INVALID_PRODUCER_ID_MAPPING
        for each in (2, 3):
            nodes.loop.network.cut(node_host(1), node_host(each))
        assert await produce() == ErrorCode.NOT_ENOUGH_REPLICAS
        assert await produce() == ErrorCode.NOT_LEADER_OR_FOLLOWER
        client.close()

    ThreeNodes().run(test)

"""A transactional producer that sends raw messages in any version."""

from minikafka.protocol.api.add_offsets_to_txn import AddOffsetsToTxnRequest
from minikafka.protocol.api.add_partitions_to_txn import (
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnTopic,
)
from minikafka.protocol.api.end_txn import EndTxnRequest
from minikafka.protocol.api.find_coordinator import TRANSACTION, FindCoordinatorRequest
from minikafka.protocol.api.init_producer_id import InitProducerIdRequest
from minikafka.protocol.errors import ErrorCode

from ..in_process import RawClient, ServedNode

PRODUCER = "payments"
"""The transactional id."""


class RawProducer:
    """One producer with its own connection; it remembers its id and epoch."""

    def __init__(self, client: RawClient, transactional_id: str = PRODUCER) -> None:
        self.client = client
        self.transactional_id = transactional_id
        self.producer_id, self.epoch = -1, -1

    @staticmethod
    async def of(node: ServedNode, transactional_id: str = PRODUCER) -> RawProducer:
        """Connect a new producer, once there is a coordinator."""
        request = FindCoordinatorRequest(coordinator_keys=[transactional_id], key_type=TRANSACTION)
        (found,) = (await node.call(request)).coordinators
        assert found.error_code == 0, found
        return RawProducer(await node.connect(), transactional_id)

    async def initialize(
        self, version: int = 5, timeout_ms: int = 60_000, *, continues: bool = False
    ) -> ErrorCode:
        """Request an id and epoch; with `continues`, as the producer that has the present one."""
        request = InitProducerIdRequest(
            transactional_id=self.transactional_id,
            transaction_timeout_ms=timeout_ms,
            producer_id=self.producer_id if continues else -1,
            producer_epoch=self.epoch if continues else -1,
        )
        answer = await self.client.call(request, version)
        if not answer.error_code:
            self.producer_id, self.epoch = answer.producer_id, answer.producer_epoch
        return ErrorCode(answer.error_code)

    async def add(self, topic: str, *partitions: int, version: int = 3) -> list[ErrorCode]:
        """Add partitions to the transaction; return the result of each."""
        request = AddPartitionsToTxnRequest(
            v3_and_below_transactional_id=self.transactional_id,
            v3_and_below_producer_id=self.producer_id,
            v3_and_below_producer_epoch=self.epoch,
            v3_and_below_topics=[AddPartitionsToTxnTopic(name=topic, partitions=[*partitions])],
        )
        answer = await self.client.call(request, version)
        (result,) = answer.results_by_topic_v3_and_below
        results = sorted(result.results_by_partition, key=lambda each: each.partition_index)
        return [ErrorCode(each.partition_error_code) for each in results]

    async def add_offsets(self, group_id: str, version: int = 4) -> ErrorCode:
        """Add the offsets of a group to the transaction."""
        request = AddOffsetsToTxnRequest(
            transactional_id=self.transactional_id,
            producer_id=self.producer_id,
            producer_epoch=self.epoch,
            group_id=group_id,
        )
        return ErrorCode((await self.client.call(request, version)).error_code)

    async def end(self, version: int = 5, *, commit: bool = True) -> ErrorCode:
        """Commit or abort; from version 5 on, continue with the next epoch."""
        request = EndTxnRequest(
            transactional_id=self.transactional_id,
            producer_id=self.producer_id,
            producer_epoch=self.epoch,
            committed=commit,
        )
        answer = await self.client.call(request, version)
        if version >= 5 and not answer.error_code:
            self.producer_id, self.epoch = answer.producer_id, answer.producer_epoch
        return ErrorCode(answer.error_code)

"""Asks other brokers about partitions that they lead.

The coordinator of a consumer group does not always have a replica of the partitions that the group
reads, and a replica that is catching up does not know where they end. Their leaders do.
"""

import asyncio
import logging
from collections import defaultdict
from collections.abc import Iterable, Mapping
from functools import cached_property
from typing import Final

from ...hosting.addresses import Address
from ...protocol.api.fetch import (
    FetchRequest,
    FetchRequestPartition,
    FetchRequestTopic,
    FetchResponse,
    FetchResponsePartition,
)
from ...protocol.api.list_offsets import (
    ListOffsetsRequest,
    ListOffsetsRequestPartition,
    ListOffsetsRequestTopic,
    ListOffsetsResponse,
)
from ...protocol.batch import read_header
from ...transport.connector import PLAINTEXT, Connector
from ..log.topic_partition import TopicPartition
from ..metadata.image import Image
from ..peers.addresses import peer_address
from ..peers.brokers import Brokers, Purpose
from ..peers.leaders import leader_of
from ..raft.messages import NO_NODE
from .unread import Batch

LATEST: Final = -1
"""The timestamp that stands for the high watermark in a ListOffsets request."""
READ_UNCOMMITTED: Final = 0
READ_COMMITTED: Final = 1
LAST_FETCH_WITH_NAMES: Final = 12
TIMEOUT_MS: Final = 1000
CLIENT_ID: Final = "minikafka-metrics"

log = logging.getLogger("minikafka.metrics")


class OtherLeaders:
    """Sends requests to the leaders of partitions, over connections that stay open.

    A result is missing if the partition has no leader, or if the leader does not respond in time.
    """

    def __init__(
        self,
        image: Image,
        routes: Mapping[int, Address],
        connector: Connector = PLAINTEXT,
        listener: str = "",
    ) -> None:
        self._connector = connector
        self._image = image
        self._routes, self._listener = routes, listener
        self._silent: set[int] = set()
        """Brokers that have not responded, and get no more requests until `end_offsets` is called.
        Otherwise, each request would wait for the timeout."""

    async def end_offsets(self, partitions: Iterable[TopicPartition]) -> dict[TopicPartition, int]:
        """Return the high watermarks of partitions."""
        self._silent.clear()
        by_leader: defaultdict[int | None, list[TopicPartition]] = defaultdict(list)
        for partition in partitions:
            by_leader[leader_of(self._image, *partition)].append(partition)
        answers = await asyncio.gather(
            *(
                self._send(leader_id, _offsets_request(led), ListOffsetsResponse)
                for leader_id, led in by_leader.items()
            )
        )
        return {
            (topic.name, partition.partition_index): partition.offset
            for answer in answers
            if answer is not None
            for topic in answer.topics
            for partition in topic.partitions
            if not partition.error_code
        }

    async def batch_at(self, partition: TopicPartition, offset: int) -> Batch | None:
        """Return the batch with `offset`, or else the next one; None if it is missing."""
        found = await self._fetch(partition, offset, READ_COMMITTED)
        if found is not None and offset < found.log_start_offset:  # Its record is deleted.
            offset = found.log_start_offset
            found = await self._fetch(partition, offset, READ_COMMITTED)
        if found is not None and not found.records:  # A transaction is open.
            found = await self._fetch(partition, offset, READ_UNCOMMITTED)
        if found is None or not found.records:
            return None
        records, header = found.records, read_header(found.records)
        aborting = {each.producer_id for each in found.aborted_transactions or ()}
        return Batch(header, aborting, lambda: records[: header.size_bytes])

    async def _fetch(
        self, partition: TopicPartition, offset: int, isolation_level: int
    ) -> FetchResponsePartition | None:
        """Return the leader's response to a fetch of one batch; None if there is none in time."""
        topic, index = partition
        asked = FetchRequestPartition(partition=index, fetch_offset=offset, partition_max_bytes=1)
        request = FetchRequest(
            max_wait_ms=0,
            min_bytes=0,
            max_bytes=1,
            isolation_level=isolation_level,
            topics=[FetchRequestTopic(topic=topic, partitions=[asked])],
        )
        leader_id = leader_of(self._image, *partition)
        answer = await self._send(leader_id, request, FetchResponse, LAST_FETCH_WITH_NAMES)
        return None if answer is None or not answer.responses else answer.responses[0].partitions[0]

    async def close(self) -> None:
        """Close all connections."""
        await self._brokers.stop()

    @cached_property
    def _brokers(self) -> Brokers:
        """Not those of the coordinators: a page must not wait behind their requests."""
        purpose = Purpose(CLIENT_ID, TIMEOUT_MS, TIMEOUT_MS, self._failed)
        loop = asyncio.get_running_loop()
        return Brokers(
            NO_NODE, self._address_of, loop, self._connector, purpose, self._image.brokers
        )

    def _address_of(self, broker_id: int) -> Address | None:
        return peer_address(broker_id, self._image.brokers, self._routes, self._listener)

    async def _send[T](
        self,
        broker_id: int | None,
        request: object,
        response_class: type[T],
        version: int | None = None,
    ) -> T | None:
        """Return the response of a broker; None if there is none in time."""
        if broker_id is None or broker_id in self._silent or self._address_of(broker_id) is None:
            return None
        return await self._brokers.ask(broker_id, request, response_class, version=version)

    def _failed(self, broker_id: int, reason: object) -> None:
        message = "broker %d does not report the end offsets of its partitions: %s"
        log.debug(message, broker_id, reason)
        self._silent.add(broker_id)


def _offsets_request(partitions: Iterable[TopicPartition]) -> ListOffsetsRequest:
    topics: defaultdict[str, list[ListOffsetsRequestPartition]] = defaultdict(list)
    for topic, index in partitions:
        asked = ListOffsetsRequestPartition(partition_index=index, timestamp=LATEST)
        topics[topic].append(asked)
    return ListOffsetsRequest(
        topics=[ListOffsetsRequestTopic(name=name, partitions=led) for name, led in topics.items()]
    )

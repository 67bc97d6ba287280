"""Idempotent producers that send their first batches without waiting, and judge like librdkafka.

A broker stores the batches of a producer in order. So if librdkafka gets an acknowledgement, it
reports all earlier batches as written too, even one that was rejected. Our own producer does not,
and could therefore not show that a broker lets the second batch overtake the first (KAFKA-15591).

Each producer sends a few batches to one partition and ends. The first is large, and the others are
small enough for a disk that is nearly full.
"""

import asyncio

from minikafka.protocol.api.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from minikafka.protocol.api.metadata import MetadataRequest, MetadataRequestTopic, MetadataResponse
from minikafka.protocol.api.produce import ProduceResponse
from minikafka.protocol.errors import ErrorCode
from minikafka.transport.connection import Connection
from minikafka.transport.connector import Connector

from ..broker.in_process import batch_of, produce_request
from .clients import REQUEST_TIMEOUT_MS, RETRY_S, TOPIC, Client
from .cluster_history import Send
from .machine import EPOCH_MS

FIRST_VALUE_BYTES = 500
BATCHES = 3
ATTEMPTS = 5
MAX_GAP_S = 0.01
"""Maximum time between two batches; those that arrive together are written together."""
PRODUCE_VERSION = 9
"""A version that names the topic."""


class PipeliningClient(Client):
    """Starts one new producer after the other."""

    kind = "pipeliner"
    _producers = 0

    async def _work(self) -> None:
        await asyncio.sleep(RETRY_S * self.random.random())
        self._producers += 1
        partition = self.random.randrange(self.setup.partitions)
        connection = await self._connect(self.random.choice(self._bootstrap.split(",")))
        try:
            leader = await _find_leader(connection, partition)
            request = InitProducerIdRequest(transactional_id=None, transaction_timeout_ms=-1)
            found = await connection.request(request, InitProducerIdResponse, REQUEST_TIMEOUT_MS)
        finally:
            connection.close()
        if leader is None or found.error_code:
            return
        connection = await self._connect(leader)
        try:
            await self._produce(connection, found.producer_id, partition)
        finally:
            connection.close()

    async def _connect(self, address: str) -> Connection:
        host, _, port = address.partition(":")
        return await Connector().connect(host, int(port), timeout_ms=REQUEST_TIMEOUT_MS)

    async def _produce(self, connection: Connection, producer_id: int, partition: int) -> None:
        """Send all batches; repeat those after the last acknowledged one."""
        name = f"{self.name}.{self._producers}"
        values = [f"{name}:{sequence}:".encode() for sequence in range(BATCHES)]
        values[0] = values[0].ljust(FIRST_VALUE_BYTES, b"v")
        sends = [Send(name, partition, value, True, self.loop.now_s) for value in values]
        self.history.sends += sends
        for _ in range(ATTEMPTS):
            responses: list[asyncio.Future[None]] = []
            for sequence in range(_count_settled(sends), BATCHES):
                attempt = self._send(connection, sends, (producer_id, 0, sequence))
                responses.append(asyncio.create_task(attempt))
                await asyncio.sleep(MAX_GAP_S * self.random.random())
            await asyncio.gather(*responses)
            if _count_settled(sends) == BATCHES:
                return
            await asyncio.sleep(RETRY_S)

    async def _send(
        self, connection: Connection, sends: list[Send], producer: tuple[int, int, int]
    ) -> None:
        """Send the batch with the producer's sequence number."""
        send = sends[producer[2]]
        timestamp = EPOCH_MS + int(send.began_s * 1000)
        batch = batch_of(send.value, timestamps=(timestamp,), producer=producer)
        request = produce_request(TOPIC, batch, index=send.partition)
        response = await connection.request(
            request, ProduceResponse, REQUEST_TIMEOUT_MS, PRODUCE_VERSION
        )
        result = response.responses[0].partition_responses[0]
        if result.error_code == ErrorCode.NONE:
            self.history.implied += sends[_count_settled(sends) : producer[2]]
            send.outcome, send.offset, send.ended_s = "ok", result.base_offset, self.loop.now_s


def _count_settled(sends: list[Send]) -> int:
    """Return the number of batches up to the last acknowledged one."""
    return max((count for count, each in enumerate(sends, 1) if each.outcome == "ok"), default=0)


async def _find_leader(connection: Connection, partition: int) -> str | None:
    """Return the address of the partition's leader, if it has one."""
    request = MetadataRequest(topics=[MetadataRequestTopic(name=TOPIC)])
    found = await connection.request(request, MetadataResponse, REQUEST_TIMEOUT_MS)
    leaders = {each.partition_index: each.leader_id for each in found.topics[0].partitions}
    addresses = {each.node_id: f"{each.host}:{each.port}" for each in found.brokers}
    return addresses.get(leaders.get(partition, -1))

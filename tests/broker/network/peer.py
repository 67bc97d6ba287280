"""A client of the control plane that can also send invalid data."""

import asyncio
from typing import Any

from minikafka.broker.controller.command import CommandResult
from minikafka.broker.metadata.records import ProducerIdsReserved
from minikafka.protocol.control import ANSWERS, NODE_ANSWERS, DescribeSegments, Segments
from minikafka.protocol.control_frame import MAX_ANSWER_BYTES, SIZE, decode, encode, payload_size

from ...support.parts import parts_of
from ...support.waiting import DEADLINE_S
from ..in_process import Connection, ServedNode


class Peer(Connection):
    """One connection to the control port of a node."""

    def __init__(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, cluster_id: str
    ) -> None:
        super().__init__(reader, writer)
        self.cluster_id = cluster_id

    @staticmethod
    async def connect(served: ServedNode) -> Peer:
        """Connect, with the cluster id of the node."""
        streams = await asyncio.open_connection(*served.node.control_address)
        return Peer(*streams, parts_of(served.node).controller.image.cluster_id)

    def send(self, message: Any) -> None:
        """Send a request."""
        self.send_bytes(encode(message, self.cluster_id))

    async def receive(self) -> Any:
        """Return the next response."""
        async with asyncio.timeout(DEADLINE_S):
            head = await self._reader.readexactly(SIZE.size)
            payload = await self._reader.readexactly(payload_size(head, MAX_ANSWER_BYTES))
        _, message = decode(payload, {**ANSWERS, **NODE_ANSWERS})
        return message

    async def ask(self, message: Any) -> Any:
        """Send a request and return its response."""
        self.send(message)
        return await self.receive()

    async def segments(self, *arguments: Any) -> Segments:
        """Return the response to DescribeSegments with these arguments, which must succeed."""
        answer = await self.ask(DescribeSegments(*arguments))
        assert isinstance(answer, Segments), answer
        return answer


async def happen(node: ServedNode, count: int, size_bytes: int = 0) -> None:
    """Write `count` events to the metadata log with one command, each of at least this size."""
    reserved = ProducerIdsReserved(broker_id=1, next_producer_id=5, note="x" * size_bytes)
    await parts_of(node.node).controller.submit(lambda image: CommandResult([reserved] * count))

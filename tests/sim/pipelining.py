"""Idempotent producers that have five batches in flight, and read responses like librdkafka.

    response                        what the producer does
    an acknowledgement              reports all earlier batches as written too (KAFKA-15591)
    another error, or none          waits for the batches in flight, and sends them all again
    OUT_OF_ORDER_SEQUENCE_NUMBER    waits likewise, begins a new epoch, and renumbers the batches of
                                    all partitions, even those that a broker may have stored
    the same for its oldest batch   stops with a fatal error

Our own producer is more careful, and could therefore not show that a broker misleads librdkafka.

Each producer sends a few batches to up to two partitions and ends. The first batch is large, and
the others are small enough for a disk that is nearly full.
"""

import asyncio
from dataclasses import dataclass, field

from minikafka.client.errors import KafkaError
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
IN_FLIGHT = 5
BATCHES = 7
MAX_ROUNDS = 15
MAX_IDLE_S = 1.0
PATIENT_TIMEOUT_MS = 25_000
"""librdkafka waits for a response for longer than a node needs to fail and to lead again."""
PRODUCE_VERSION = 9
"""A version that names the topic."""


@dataclass
class _Queue:
    """The batches of a producer for one partition."""

    partition: int
    unsettled: list[Send]
    """The batches after the last acknowledged one."""
    sequence: int = 0
    """That of the first unsettled batch."""


@dataclass
class _Producer:
    producer_id: int
    timeout_ms: int
    max_pause_s: float
    """Maximum time between two batches; those that arrive together are written together."""
    queues: list[_Queue] = field(default_factory=list)
    epoch: int = 0
    must_renumber: bool = False


class PipeliningClient(Client):
    """Starts one new producer after the other."""

    kind = "pipeliner"
    _producers = 0

    def start(self) -> None:
        self._connections: dict[str, Connection] = {}
        super().start()

    async def _live(self) -> None:
        await super()._live()
        for connection in self._connections.values():
            connection.close()

    async def _work(self) -> None:
        await asyncio.sleep(MAX_IDLE_S * self.random.random())
        producer = await self._new_producer()
        for _ in range(MAX_ROUNDS):
            await asyncio.gather(*(self._send_round(producer, each) for each in producer.queues))
            producer.queues = [each for each in producer.queues if each.unsettled]
            if not producer.queues or self.is_over:
                return
            if producer.must_renumber:
                self.loop.trace.event(self.loop.now_s, self.name, "renumbers its batches")
                producer.epoch, producer.must_renumber = producer.epoch + 1, False
                for queue in producer.queues:
                    queue.sequence = 0
            await asyncio.sleep(RETRY_S * self.random.random())

    async def _new_producer(self) -> _Producer:
        request = InitProducerIdRequest(transactional_id=None, transaction_timeout_ms=-1)
        found = await self._ask_any_node(request, InitProducerIdResponse)
        if found.error_code:
            raise KafkaError.of(found.error_code)
        self._producers += 1
        name, random = f"{self.name}.{self._producers}", self.random
        timeout_ms = random.choice((REQUEST_TIMEOUT_MS, PATIENT_TIMEOUT_MS, PATIENT_TIMEOUT_MS))
        producer = _Producer(found.producer_id, timeout_ms, random.choice((0.01, 0.5)))
        for index in sorted({random.randrange(self.setup.partitions) for _ in range(2)}):
            values = [f"{name}:{index}:{number}:".encode() for number in range(BATCHES)]
            values[0] = values[0].ljust(FIRST_VALUE_BYTES, b"v")
            sends = [Send(name, index, value, True, self.loop.now_s) for value in values]
            self.history.sends += sends
            producer.queues.append(_Queue(index, sends))
        return producer

    async def _send_round(self, producer: _Producer, queue: _Queue) -> None:
        """Send the first unsettled batches to the leader, and wait for their responses."""
        try:
            connection = await self._connect(await self._find_leader(queue.partition))
        except KafkaError:
            return
        attempts: list[asyncio.Task[bool]] = []
        for sequence, send in enumerate(queue.unsettled[:IN_FLIGHT], queue.sequence):
            if producer.must_renumber or any(e.done() and not e.result() for e in attempts):
                break
            attempt = self._send(connection, producer, queue, send, sequence)
            attempts.append(asyncio.create_task(attempt))
            await asyncio.sleep(producer.max_pause_s * self.random.random())
        await asyncio.gather(*attempts)

    async def _send(
        self, connection: Connection, producer: _Producer, queue: _Queue, send: Send, sequence: int
    ) -> bool:
        """Send one batch, and return whether it is acknowledged."""
        timestamp = EPOCH_MS + int(send.began_s * 1000)
        numbers = producer.producer_id, producer.epoch, sequence
        batch = batch_of(send.value, timestamps=(timestamp,), producer=numbers)
        request = produce_request(TOPIC, batch, index=queue.partition)
        try:
            response = await connection.request(
                request, ProduceResponse, producer.timeout_ms, PRODUCE_VERSION
            )
        except KafkaError:
            connection.close()
            return False
        result, earlier = response.responses[0].partition_responses[0], sequence - queue.sequence
        if result.error_code == ErrorCode.NONE:
            self.history.implied += queue.unsettled[:earlier]
            queue.unsettled, queue.sequence = queue.unsettled[earlier + 1 :], sequence + 1
            send.outcome, send.offset, send.ended_s = "ok", result.base_offset, self.loop.now_s
        elif result.error_code == ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER:
            producer.must_renumber = True
            if not earlier:
                self.history.fatal_errors.append(f"{send.client}: {result.error_message}")
        return result.error_code == ErrorCode.NONE

    async def _find_leader(self, partition: int) -> str:
        """Return the address of the partition's leader, as a random node knows it."""
        request = MetadataRequest(topics=[MetadataRequestTopic(name=TOPIC)])
        found = await self._ask_any_node(request, MetadataResponse)
        leaders = {each.partition_index: each.leader_id for each in found.topics[0].partitions}
        for each in found.brokers:
            if each.node_id == leaders.get(partition):
                return f"{each.host}:{each.port}"
        raise KafkaError.of(ErrorCode.LEADER_NOT_AVAILABLE)

    async def _ask_any_node[T](self, request: object, response_class: type[T]) -> T:
        connection = await self._connect(self.random.choice(self._bootstrap.split(",")))
        return await connection.request(request, response_class, REQUEST_TIMEOUT_MS)

    async def _connect(self, address: str) -> Connection:
        """Return the open connection to a node, or else a new one."""
        if address not in self._connections or self._connections[address].is_closed:
            host, _, port = address.partition(":")
            connecting = Connector().connect(host, int(port), timeout_ms=REQUEST_TIMEOUT_MS)
            self._connections[address] = await connecting
        return self._connections[address]

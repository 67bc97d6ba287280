"""Three nodes whose controller can be replaced as a leader while it still has its lease."""

from dataclasses import replace
from random import Random

from minikafka import Consumer, NewTopic, Producer
from minikafka.protocol.api import (
    find_coordinator,
    init_producer_id,
)
from minikafka.protocol.errors import ErrorCode
from minikafka.transport.connector import PLAINTEXT

from ..support.parts import parts_of
from .cluster import CLIENT_PORT
from .machine import Machine
from .three_nodes import ThreeNodes


class FormerLeader(ThreeNodes):
    """The controller, `old`, leads `orders`. After `replace`, `new` does so too."""

    old: Machine
    new: Machine

    async def create(self) -> None:
        self.old = self.controller
        self.new, third = self.others(self.old)
        ids = [each.config.node_id for each in (self.old, self.new, third)]
        await self.admin.create_topics([NewTopic("orders", replica_assignments={0: ids})])
        await self.until(lambda: self.leads(self.old))

    def leads(self, machine: Machine) -> bool:
        partition = parts_of(machine.node).replicas.find("orders", 0)
        return partition is not None and partition.is_leader

    async def replace(self) -> None:
        for each in self.others(self.old):
            self.loop.network.cut(self.old.host, each.host)
            self.loop.network.cut(each.host, self.old.host)
        await self.until(lambda: self.leads(self.new))

    async def ask(self, request, response_class, version=None):
        """Send a request to the old leader."""
        connection = await PLAINTEXT.connect(self.old.host, CLIENT_PORT)
        response = await connection.request(request, response_class, 60_000, version)
        connection.close()
        return response

    async def key_of_old(self, key_type: int) -> str:
        """Return a group or transactional id that the old leader coordinates."""
        return (await self.keys_of_old(key_type))[0]

    async def keys_of_old(self, key_type: int) -> list[str]:
        """Return several such ids."""
        request = find_coordinator.FindCoordinatorRequest(
            key_type=key_type, coordinator_keys=[*"abcdefghijkl"]
        )
        await self.ask(request, find_coordinator.FindCoordinatorResponse)
        await self.checks()
        found = (await self.ask(request, find_coordinator.FindCoordinatorResponse)).coordinators
        return [each.key for each in found if each.node_id == self.old.config.node_id]

    async def before_and_after(self, ask) -> tuple[ErrorCode, ErrorCode]:
        """Return the old leader's error code while it leads, and when it has a successor."""
        before = await ask()
        await self.replace()
        assert self.leads(self.old)
        return ErrorCode(before), ErrorCode(await ask())

    def new_producer(self, **options) -> Producer:
        return Producer(
            bootstrap_servers=self.bootstrap,
            random=Random(1),
            wall_clock=lambda: self.now_ms / 1000,
            **options,
        )

    def mislead(self, network) -> None:
        """Give a client the former leader's metadata, as a refresh after an outage may."""
        assert self.leads(self.old)
        topics = network.metadata.topics
        known = topics["orders"]
        stale = replace(known.partitions[0], leader=self.old.config.node_id, leader_epoch=0)
        topics["orders"] = replace(known, partitions=(stale,))
        for each in network._connections():
            each.abort("an outage")

    async def stored(self) -> list[bytes]:
        self.loop.network.heal_all()
        await self.until(lambda: self.is_in_sync and not self.leads(self.old))
        values = []
        options = {"bootstrap_servers": self.bootstrap, "auto_offset_reset": "earliest"}
        async with Consumer("orders", **options) as consumer:
            while batches := await consumer.getmany(timeout_ms=3000):
                values += [each.value for records in batches.values() for each in records]
        return values


async def begin_transaction(nodes: FormerLeader) -> dict:
    """Let the old leader coordinate a producer; return the fields that name it in requests."""
    await nodes.create()
    key = await nodes.key_of_old(find_coordinator.TRANSACTION)
    request = init_producer_id.InitProducerIdRequest(
        transactional_id=key, transaction_timeout_ms=60_000
    )
    response = await nodes.ask(request, init_producer_id.InitProducerIdResponse)
    return {"transactional_id": key, "producer_id": response.producer_id, "producer_epoch": 0}

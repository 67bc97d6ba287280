"""A controller is cut off from its peers, and leads for some seconds beside its successors.

In these seconds, clients first work with the successors, and then reach only the former leader. It
must mislead none of them: no client gets an error, loses its membership, or is set back.
"""

import asyncio
from collections.abc import Awaitable, Callable
from functools import partial

from minikafka import Consumer, ConsumerRecord, Producer, TopicPartition

from ..sim.cluster import CLIENT_PORT
from ..sim.machine import Machine
from .cluster import CLIENT_HOST, NetworkWorld, log
from .tolerated import cut_off, until_replaced

NAME = "kafka"
"""The bootstrap host of the witnesses, which may lead to any node, like a load balancer."""


async def former_leader(world: NetworkWorld, victim: Machine) -> None:
    """The victim is the controller: any other node has successors only after its lease."""
    witnesses = Witnesses(world, victim)
    async with cut_off(world, victim, "former leader"):
        await until_replaced(world, victim)
        world.names.addresses[NAME] = [each.host for each in world.others(victim)]
        witnesses.start()
        await asyncio.sleep(world.random.uniform(0.3, 1))
        await reach_only(world, victim)
        witnesses.is_over = True


async def reach_only(world: NetworkWorld, victim: Machine) -> None:
    """Let the clients reach only one node for a moment, to which NAME then leads too."""
    log.info("CLIENTS reach only %s", victim.name)
    successors = [each.host for each in world.others(victim)]
    await _break_connections(world, successors)
    world.names.addresses[NAME] = [victim.host]
    world.network.refusing.update(successors)
    await asyncio.sleep(world.random.uniform(0.5, 2))
    world.network.refusing.clear()
    world.names.addresses[NAME] = successors
    world.excused_until_s = world.loop.now_s


async def _break_connections(world: NetworkWorld, hosts: list[str]) -> None:
    """Reset the connections of clients to these hosts, perhaps after the loss of responses."""
    connections = [
        each
        for host in hosts
        for each in world.network.connections_to(host)
        if each.address[0] == CLIENT_HOST
    ]
    for each in connections:
        each.incoming.is_silent = world.random.random() < 0.5
    await asyncio.sleep(0.2)
    for each in connections:
        each.reset()


class Witnesses:
    """Clients that start at the successors, and work until `is_over`."""

    def __init__(self, world: NetworkWorld, former: Machine) -> None:
        self.is_over = False
        self._world, self._traffic = world, world.traffic
        self._partition = TopicPartition("orders", (world.partitions_led_by(former) or [0])[0])
        self._former = f"{former.name}:{CLIENT_PORT}"
        self._options = {"bootstrap_servers": f"{NAME}:{CLIENT_PORT}"}

    def start(self) -> None:
        """Start three groups and three transactional producers: each node coordinates one."""
        for number in range(3):
            key = f"witness-{self._world.loop.now_s:.0f}-{number}"
            self._world.spawn(self._traffic.measure("transaction", self._transact(key)))
            self._world.spawn(self._traffic.measure("commit", self._commit(key)))

    async def _transact(self, key: str) -> None:
        async with Producer(**self._options, transactional_id=key) as producer:
            while not self.is_over:
                await self._traffic.transact(producer, [self._draw_pause_s() for _ in range(2)])

    async def _commit(self, key: str) -> None:
        """Read a record of a successor as a new member, then keep writing and committing."""
        options = {"group_id": key, "group_protocol": "consumer", "enable_auto_commit": False}
        member = Consumer("orders", **self._options, **options, auto_offset_reset="earliest")
        async with member, Producer(**self._options) as producer:
            write = partial(self._traffic.write, producer, self._partition.partition)
            offset = await write()
            record = await member.getone()
            while (record.partition, record.offset) != (self._partition.partition, offset):
                record = await member.getone()
            await member.commit(record)
            for group_id in key, None:
                self._world.spawn(self._traffic.measure("read", self._resume(record, group_id)))
            self._world.spawn(self._traffic.measure("read", self._find_end(record)))
            reading = self._world.spawn(_read_in_order(member, record))
            await asyncio.gather(self._repeat(write), self._repeat(partial(member.commit, record)))
            reading.cancel()

    async def _resume(self, last: ConsumerRecord, group_id: str | None) -> None:
        """Start at the former leader, and continue behind a record: by a commit, or by a seek."""
        options = {"group_id": group_id, "enable_auto_commit": False} if group_id else {}
        options |= {"bootstrap_servers": self._former, "auto_offset_reset": "earliest"}
        async with Consumer(**options) as consumer:
            consumer.assign([self._partition])
            if group_id is None:
                consumer.seek(self._partition, last.offset + 1)
            offset = (await consumer.getone()).offset
        assert offset == last.offset + 1, f"a consumer continues at {offset} after {last.offset}"

    async def _find_end(self, last: ConsumerRecord) -> None:
        """Ask the former leader first where the partition ends."""
        async with Consumer(bootstrap_servers=self._former) as consumer:
            end = (await consumer.end_offsets([self._partition]))[self._partition]
        assert end > last.offset, f"a partition ends at {end}, before the record {last.offset}"

    async def _repeat(self, operation: Callable[[], Awaitable[object]]) -> None:
        while not self.is_over:
            await operation()
            await asyncio.sleep(self._draw_pause_s())

    def _draw_pause_s(self) -> float:
        return self._world.random.uniform(0, 0.3)


async def _read_in_order(consumer: Consumer, last: ConsumerRecord) -> None:
    async for record in consumer:
        if record.partition == last.partition:
            assert record.offset > last.offset, f"a member is set back to {record.offset}"
            last = record

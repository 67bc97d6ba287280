"""A topic is deleted and created again while its leader is cut off from its peers.

Clients that start at that node must find only the new topic, and lose no record to the old one.
Its outdated metadata must not set back a consumer that has read the new topic.
"""

import asyncio

from minikafka import AdminClient, Consumer, NewTopic, Producer

from ..sim.cluster import CLIENT_PORT
from ..sim.machine import Machine
from ..sim.watch import SCRATCH
from .cluster import NetworkWorld
from .former_leader import NAME, reach_only
from .tolerated import cut_off, until_replaced

NAME_WAIT_S = 14
"""Two sessions after the fencing, and the heartbeats that report it."""


async def reused_name(world: NetworkWorld, victim: Machine) -> None:
    others = world.others(victim)
    ids = [each.config.node_id for each in (victim, *others)]
    at_victim = {"bootstrap_servers": f"{victim.name}:{CLIENT_PORT}"}
    at_other = {"bootstrap_servers": f"{world.random.choice(others).name}:{CLIENT_PORT}"}
    async with AdminClient(**at_victim) as admin, Producer(**at_victim) as producer:
        replicas = ids[: world.random.choice((1, 3))]
        await admin.create_topics([NewTopic(SCRATCH, replica_assignments={0: replicas})])
        await producer.send_and_wait(SCRATCH, b"old")
    async with cut_off(world, victim, "reused name"):
        await until_replaced(world, victim)
        async with asyncio.timeout(NAME_WAIT_S), AdminClient(**at_other) as admin:
            await admin.delete_topics([SCRATCH])
            await admin.create_topics([NewTopic(SCRATCH, replica_assignments={0: ids[1:]})])
        await asyncio.gather(
            world.traffic.measure("write", _write(at_victim)),
            world.traffic.measure("read", _read(at_victim)),
        )
        world.names.addresses[NAME] = [each.host for each in others]
        async with Consumer(SCRATCH, bootstrap_servers=f"{NAME}:{CLIENT_PORT}") as consumer:
            await consumer.getone()
            await reach_only(world, victim)
            assert not await consumer.getmany(timeout_ms=3000), "a consumer starts again"


async def _write(options: dict[str, str]) -> None:
    async with Producer(**options) as producer:
        offset = (await producer.send_and_wait(SCRATCH, b"new")).offset
    assert offset == 0, "a record is stored in the deleted topic"


async def _read(options: dict[str, str]) -> None:
    async with Consumer(SCRATCH, auto_offset_reset="earliest", **options) as consumer:
        assert (await consumer.getone()).value == b"new", "a consumer reads the deleted topic"

"""The faults of docs/network.md. Each lasts until the probes that it has hit are complete."""

import asyncio

from ..sim.machine import Machine
from ..sim.names import ONE_DEAD_S
from .cluster import NEAR_S, NetworkWorld

CLAIMS_S = 3
"""After a lost connection or a change of leader, jobs are reserved for their workers so long."""


def limits(pause_s: float) -> dict[str, float]:
    """Return the longest delay for each kind of probe."""
    kinds = ("write", "enqueue", "read", "transaction", "admin call")
    return dict.fromkeys(kinds, pause_s) | {"job": pause_s + CLAIMS_S}


SHORT, CRASH, SILENCE = limits(2), limits(3), limits(10)
DISTANCE = limits(10)
"""Each lost segment waits for its timeout here, whereas TCP often sends it again earlier."""
LAG_S = 8


async def killed_process(world: NetworkWorld, victim: Machine) -> None:
    async with world.within("killed process", CRASH):
        victim.kill()
        await asyncio.sleep(5)
    await _return(world)


async def silent_host(world: NetworkWorld, victim: Machine) -> None:
    async with world.within("silent host", SILENCE):
        victim.lose_power()
        await asyncio.sleep(12)
    if world.random.random() < 0.7:
        world.move(victim)
    await _return(world)


async def move_while_idle(world: NetworkWorld, victim: Machine) -> None:
    """No request shows the clients and the coordinators that their connections are dead."""
    world.traffic.is_idle = True
    await asyncio.sleep(1)
    victim.lose_power()
    await asyncio.sleep(world.random.uniform(0, 8))
    world.move(victim)
    await _return(world)


async def cut_off_node(world: NetworkWorld, victim: Machine) -> None:
    async with world.within("cut-off node", SILENCE):
        world.change(world.node_links(victim), is_cut=True)
        await asyncio.sleep(12)
    world.network.heal_all()
    await _return(world)


async def slow_names(world: NetworkWorld, victim: Machine) -> None:
    before_s, world.names.delay_s = world.names.delay_s, world.random.choice((0.2, 1, ONE_DEAD_S))
    await _reconnect(world, victim, "slow name server")
    world.names.delay_s = before_s
    await _return(world)


async def dead_names(world: NetworkWorld, victim: Machine) -> None:
    world.names.are_dead = True
    await _reconnect(world, victim, "dead name servers")
    world.names.are_dead = False
    await _return(world)
    await asyncio.sleep(20)  # A look-up that is under way would miss a later move.


async def distance(world: NetworkWorld, victim: Machine) -> None:
    async with world.within("distance and loss", DISTANCE):
        world.change(world.node_links(), delay_s=0.025, loss=0.03)
        world.change(world.client_links(), delay_s=0.15, loss=0.03)
        await asyncio.sleep(15)
    async with world.within("distance and loss", DISTANCE):
        world.change(world.node_links() + world.client_links(), delay_s=NEAR_S, loss=0)


async def hiccups(world: NetworkWorld, victim: Machine) -> None:
    """The nodes are 50 ms apart, and one loses all packets for 0.4 s."""
    world.change(world.node_links(), delay_s=0.025)
    controller, epochs = world.controller, world.partition_epochs()
    async with world.within("hiccup", SHORT):
        for _ in range(3):
            world.change(world.node_links(victim), is_cut=True)
            await asyncio.sleep(0.4)
            world.network.heal_all()
            await asyncio.sleep(world.random.uniform(2.5, 4))
    assert world.partition_epochs() == epochs, "a hiccup has changed a leader or an ISR"
    # Both followers may miss the controller for over a second, if their new connection is hit too.
    assert controller in (victim, world.controller), "a follower's hiccup has caused an election"
    world.change(world.node_links(), delay_s=NEAR_S)


async def lagging_name(world: NetworkWorld, victim: Machine) -> None:
    """The name of a node leads to another node for a while, and its connections break."""
    async with world.within("lagging name", limits(LAG_S + 5)):
        world.names.addresses[victim.name] = [world.random.choice(world.others(victim)).host]
        for source, target in world.node_links() + world.client_links():
            if target == victim.host:
                world.network.reset(source, target)
        await asyncio.sleep(LAG_S)
        world.names.addresses[victim.name] = [victim.host]
        await asyncio.sleep(5)
    await _return(world)


FAULTS = (
    killed_process,
    silent_host,
    move_while_idle,
    cut_off_node,
    slow_names,
    dead_names,
    distance,
    hiccups,
    lagging_name,
)


async def random_story(world: NetworkWorld) -> None:
    """Cause three faults, one after the other."""
    await world.start_traffic()
    for fault in world.random.choices(FAULTS, k=3):
        await asyncio.sleep(world.random.random())
        await fault(world, world.random.choice(world.machines))


async def _reconnect(world: NetworkWorld, victim: Machine, fault: str) -> None:
    """Give nodes and clients reasons to look up names."""
    async with world.within(fault, SHORT):
        await world.traffic.create_topic()
        await asyncio.sleep(2)
        for pair in world.client_links():
            world.network.reset(*pair)
        await asyncio.sleep(CLAIMS_S + 1)
        await world.shut_down(victim)
        await asyncio.sleep(3)


async def _return(world: NetworkWorld) -> None:
    """Let all nodes lead their partitions again, as the cluster does every five minutes."""
    async with world.within("return", SHORT):
        await world.heal()
        await world.traffic.elect_preferred_leaders()
        world.traffic.is_idle = False
        await asyncio.sleep(4)

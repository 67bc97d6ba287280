"""The faults of docs/network.md. Each lasts until the probes that it has hit are complete.

Three of them may be followed by a pause or a kill while they last, which can cost the majority. The
delays then count from the end of that second fault.

A change of the metadata ends many a stall. So the clients must work before `_return` makes one.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager

from ..sim.cluster import CONTROL_PORT
from ..sim.machine import Machine
from ..sim.names import ONE_DEAD_S
from ..sim.transport import Transport
from .cluster import CLIENT_HOST, NEAR_S, NetworkWorld, log

type SecondFault = Callable[[NetworkWorld, Machine], Awaitable[None]]

CLAIMS_S = 3
"""After a lost connection or a change of leader, jobs are reserved for their workers so long."""


def limits(pause_s: float) -> dict[str, float]:
    """Return the longest delay for each kind of probe."""
    kinds = ("write", "enqueue", "read", "commit", "transaction", "admin call")
    return dict.fromkeys(kinds, pause_s) | {"job": pause_s + CLAIMS_S}


SHORT, CRASH, SILENCE = limits(2), limits(3), limits(10)
LOST_MAJORITY = limits(12)
"""A second fault beside a cut-off node can cost the controller its majority. It resigns after 2 s,
the election takes up to 2 s more, and only then does the session of 6 s begin."""
DISTANCE = limits(10)
"""Each lost segment waits for its timeout here, whereas TCP often sends it again earlier."""
ROOM = limits(5)
"""After a full disk has room again."""
LAG_S = 8
GONE_S = 8
"""A silent node is fenced within this time. Its fault lasts longer if probes are waiting."""
LONGEST_PAUSE_S = 1.6
REJOIN_S = 15
"""The time in which a node that returns is in sync again, even if a connection is silent."""
IDLE_S = 1


async def killed_process(world: NetworkWorld, victim: Machine) -> None:
    async with world.within("killed process", CRASH):
        victim.kill()
        await asyncio.sleep(5)
    await _return(world)


async def silent_host(world: NetworkWorld, victim: Machine) -> None:
    async with world.within("silent host", SILENCE):
        victim.lose_power()
        await asyncio.sleep(GONE_S)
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


async def cut_off_node(
    world: NetworkWorld, victim: Machine, then: SecondFault | None = None
) -> None:
    limits_s = SILENCE if then is None else LOST_MAJORITY
    async with cut_off(world, victim, _name("cut-off node", then), limits_s):
        if then is not None:
            if world.random.random() < 0.7:
                await until_replaced(world, victim)
                await asyncio.sleep(world.random.uniform(0, 1))
            else:
                await asyncio.sleep(world.random.uniform(0, 8))
            await then(world, world.random.choice([victim, *2 * world.others(victim)]))


@asynccontextmanager
async def cut_off(
    world: NetworkWorld, victim: Machine, name: str, limits_s: dict[str, float] = SILENCE
) -> AsyncIterator[None]:
    """Cut a node off from its peers, but not from its clients, during a block and beyond it."""
    traffic = world.traffic
    async with world.within(name, limits_s), traffic.producer_of(world.partitions_led_by(victim)):
        await asyncio.sleep(0.5)
        world.change(world.node_links(victim), is_cut=True)
        lasting = world.spawn(asyncio.sleep(GONE_S))
        yield
        traffic.is_idle = False
        await asyncio.gather(lasting, asyncio.sleep(2))
    world.network.heal_all()
    await _return(world)


async def until_replaced(world: NetworkWorld, victim: Machine) -> None:
    """Wait until other nodes lead the partitions of a node that is cut off."""
    led, others = set(world.partitions_led_by(victim)), world.others(victim)
    await world.until(lambda: led <= {n for e in others for n in world.partitions_led_by(e)})


async def silent_connection(
    world: NetworkWorld, victim: Machine, then: SecondFault | None = None
) -> None:
    """One connection to the victim loses all packets, while new ones work."""
    opened = await _restart_follower(world, victim) if world.random.random() < 0.7 else []
    if opened and world.random.random() < 0.5:
        connection = world.random.choice(opened)
    else:
        connection = _draw_connection(world, victim)
    ends = connection.address[0], connection.peer[0]
    async with world.within(_name("silent connection", then), SILENCE):
        log.info("SILENT %s to %s:%d", connection.process, *connection.peer)
        connection.fall_silent()
        await asyncio.sleep(world.random.uniform(0, 2))
        if then is not None:  # The end of either process would end the connection.
            await then(
                world, world.random.choice([e for e in world.machines if e.host not in ends])
            )
        world.traffic.is_idle = False
        await asyncio.sleep(3)
        await _rejoin(world)
    connection.reset()  # The keepalive probes of TCP would have failed a minute later.
    await asyncio.sleep(CLAIMS_S)
    await _return(world)


async def full_disk(world: NetworkWorld, victim: Machine, then: SecondFault | None = None) -> None:
    async with world.within(_name("full disk", then), ROOM):
        victim.fill_disk(is_full=True)
        await asyncio.sleep(world.random.uniform(0, 0.5 if then else 2))
        if then is not None:  # Mostly the controller, so that the victim has to store a vote.
            controller = world.controller or victim
            await then(world, world.random.choice([*world.machines, *5 * [controller]]))
        await asyncio.sleep(world.random.uniform(*((0, 1) if then else (1, 3))))
        victim.fill_disk(is_full=False)
        log.info("ROOM on %s", victim.name)
        world.excused_until_s = world.loop.now_s
        world.traffic.is_idle = False
        await asyncio.sleep(3)
    await _return(world)


async def pause(world: NetworkWorld, victim: Machine) -> None:
    log.info("PAUSE of %s", victim.name)
    victim.pause()
    await asyncio.sleep(min(world.random.uniform(0.5, 3), LONGEST_PAUSE_S))
    victim.resume()
    world.excused_until_s = world.loop.now_s


async def kill(world: NetworkWorld, victim: Machine) -> None:
    """A supervisor starts the node again."""
    log.info("KILL of %s", victim.name)
    victim.kill()
    await asyncio.sleep(world.random.uniform(0, 3))
    victim.start()
    world.excused_until_s = world.loop.now_s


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


ALONE = (
    killed_process,
    silent_host,
    move_while_idle,
    slow_names,
    dead_names,
    distance,
    hiccups,
    lagging_name,
)
OVERLAPPED = (cut_off_node, silent_connection, full_disk)
"""A second fault may follow these."""
FAULTS = (*ALONE, *OVERLAPPED)
SECOND_FAULTS = (pause, kill)


def _name(fault: str, then: SecondFault | None) -> str:
    return fault if then is None else f"{fault}, then a {then.__name__}"


async def _restart_follower(world: NetworkWorld, victim: Machine) -> list[Transport]:
    """Return the connections to the victim that other nodes have needed only for a restart."""
    follower, is_idle = world.random.choice(world.others(world.controller)), world.traffic.is_idle
    before = world.network.connections_to(victim.host)
    async with world.within("restart", SHORT):
        await world.shut_down(follower)
    await _return(world, rest_s=IDLE_S)
    world.traffic.is_idle = is_idle
    return [
        each
        for each in world.network.connections_to(victim.host)
        if each not in before and each.address[0] not in (CLIENT_HOST, follower.host)
    ]


def _draw_connection(world: NetworkWorld, victim: Machine) -> Transport:
    """Return the connecting end. Each kind is equally likely, although most are those of clients.

    Nothing notices the death of an idle connection between nodes, so those are a kind of their own.
    """
    kinds: dict[tuple[bool, ...], list[Transport]] = {}
    for each in world.network.connections_to(victim.host):
        is_control = each.peer[1] == CONTROL_PORT
        is_idle = is_control and each.outgoing.sent_s < world.loop.now_s - IDLE_S
        kinds.setdefault((each.address[0] == CLIENT_HOST, is_control, is_idle), []).append(each)
    return world.random.choice(world.random.choice(list(kinds.values())))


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


async def _rejoin(world: NetworkWorld) -> None:
    began_s = world.loop.now_s
    await world.heal()
    assert world.loop.now_s - began_s < REJOIN_S, "a node is in sync only after a long time"


async def _return(world: NetworkWorld, rest_s: float = 4) -> None:
    """Let all nodes lead their partitions again, as the cluster does every five minutes."""
    async with world.within("return", SHORT):
        await world.heal()
        await world.traffic.elect_preferred_leaders()
        world.traffic.is_idle = False
        await asyncio.sleep(rest_s)

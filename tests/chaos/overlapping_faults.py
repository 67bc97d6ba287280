"""Faults that overlap: one lasts for some seconds, and another one begins during it.

A seed determines the faults, their nodes and their times, but not what the processes make of them.
"""

import itertools
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from random import Random

from .cluster_faults import HOLD_S, SLOW_DELAY_S, SLOW_JITTER_S, World

SHORT_PAUSE_S = 1.6
"""Long enough for an election to begin, and too short for a broker to be fenced."""


def _others(world: World, node_id: int) -> list[int]:
    return [each for each in world.cluster.brokers if each != node_id]


@contextmanager
def cut_off(world: World, node_id: int) -> Iterator[None]:
    """The node reaches only its clients."""
    world.network.cut_off(node_id, _others(world, node_id))
    yield
    world.network.heal()


@contextmanager
def silent_connections(world: World, node_id: int) -> Iterator[None]:
    """Its open connections to other nodes lose all packets for ever, while new ones work."""
    for other in _others(world, node_id):
        world.network.silence(node_id, other)
    yield


@contextmanager
def slow_links(world: World, node_id: int) -> Iterator[None]:
    """Its links to other nodes delay all packets."""
    for other in _others(world, node_id):
        for pair in itertools.permutations((node_id, other)):
            world.network.delay(*pair, SLOW_DELAY_S, SLOW_JITTER_S)
    yield
    world.network.heal()


@contextmanager
def full_disk(world: World, node_id: int) -> Iterator[None]:
    """Its process can write no byte to any file."""
    import resource

    node = world.cluster.brokers[node_id]
    pid = node.pid
    _, hard_limit = before = resource.prlimit(pid, resource.RLIMIT_FSIZE)
    resource.prlimit(pid, resource.RLIMIT_FSIZE, (0, hard_limit))
    yield
    if node.pid == pid:
        resource.prlimit(pid, resource.RLIMIT_FSIZE, before)


@contextmanager
def pause(world: World, node_id: int) -> Iterator[None]:
    """Its process is suspended."""
    world.cluster.brokers[node_id].pause()
    try:
        yield
    finally:
        world.cluster.brokers[node_id].resume()


@contextmanager
def kill(world: World, node_id: int) -> Iterator[None]:
    """Its process dies, and is started again, perhaps before a majority can be reached."""
    node = world.cluster.brokers[node_id]
    assert node.is_running, node.log[-2000:]
    node.kill()
    yield
    node.launch()


LASTING = [cut_off, silent_connections, slow_links, *([full_disk] * (sys.platform == "linux"))]
PAIRS = list(itertools.product(LASTING, (pause, kill)))


def overlap(pair: tuple, random: Random, world: World) -> None:
    """Cause both faults of one of the PAIRS, each at the controller or at another node."""
    controller = world.controller()
    nodes = [controller, controller, *_others(world, controller)]
    with ExitStack() as first, ExitStack() as second:
        for stack, fault, times_s in (
            (first, pair[0], (0.5, 3, HOLD_S)),
            (second, pair[1], (SHORT_PAUSE_S, 4)),
        ):
            node_id, time_s = random.choice(nodes), random.choice(times_s)
            print(f"{fault.__name__} at node {node_id} for {time_s} s; controller {controller}")
            stack.enter_context(fault(world, node_id))
            time.sleep(time_s)
        random.choice((first, second)).close()
        time.sleep(random.uniform(0, 3))
    for node in world.cluster.brokers.values():
        node.wait_until_ready()

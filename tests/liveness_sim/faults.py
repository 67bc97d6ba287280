"""The faults of a run. `LivenessWorld.repair` ends each of them."""

from ..sim.machine import Machine
from .cluster import NetworkWorld

# A node fails during the slowness, and stays away until all operations have succeeded without it.


def kill(world: NetworkWorld, victim: Machine) -> None:
    victim.kill()


def power_failure(world: NetworkWorld, victim: Machine) -> None:
    victim.lose_power()


def cut(world: NetworkWorld, victim: Machine) -> None:
    """The clients still reach the node."""
    world.change(world.node_links(victim), is_cut=True)


def shutdown(world: NetworkWorld, victim: Machine) -> None:
    victim.stop()


FAILURES = (kill, kill, power_failure, cut, shutdown)

# These occur only before the slowness, and last some seconds.


def hanging_disk(world: NetworkWorld, victim: Machine) -> None:
    victim.hang_disk()


def full_disk(world: NetworkWorld, victim: Machine) -> None:
    victim.fill_disk(is_full=True)


def new_disk(world: NetworkWorld, victim: Machine) -> None:
    victim.replace_disk()


def freeze(world: NetworkWorld, victim: Machine) -> None:
    for each in world.random.choice(([victim], world.machines)):
        each.pause()


def outage(world: NetworkWorld, victim: Machine) -> None:
    """The clients fail to reach all nodes but one, and must not avoid them for ever."""
    for each in world.others(victim):
        each.kill()


def dead_names(world: NetworkWorld, victim: Machine) -> None:
    world.names.are_dead = True
    for pair in world.client_links() + world.node_links(victim):
        world.network.reset(*pair)


EARLIER = (kill, power_failure, cut, hanging_disk, full_disk, new_disk, freeze, outage, dead_names)

"""Faults that a few random runs rarely contain, such as a power failure during a partition.

Jepsen found lost records in other systems in this way: an isolated replica returns while a replica
that had acknowledged the records has lost its power.
"""

import asyncio
from dataclasses import replace
from random import Random

import pytest

from minikafka.broker.metadata.image import PartitionImage

from ..support.parts import parts_of
from .crash import Way, crash
from .machine import Machine
from .nemesis import Nemesis
from .setup import RARE_FAULTS, Setup, Shares
from .world import World, run_seed

MAX_LAG_MS = 5000
LAG_S = 10.0
"""Time after which an isolated follower has left the ISR."""


class PartitionAndPowerLoss(Nemesis):
    """Isolates a follower, and then cuts the power of the leader, which loses unflushed data."""

    async def run(self, seconds: float) -> None:
        self.first_s = self._loop.now_s
        leader = self._machines[self._partition(self._machines[0]).leader - 1]
        cut_off, other = (each for each in self._machines if each is not leader)
        for host in (leader.host, other.host):
            self._network.cut(cut_off.host, host)
            self._network.cut(host, cut_off.host)
        await asyncio.sleep(LAG_S)
        assert cut_off.config.node_id not in self._partition(leader).isr
        _cut_power(leader)
        for host in (leader.host, other.host):
            self._network.heal(cut_off.host, host)
            self._network.heal(host, cut_off.host)
        await asyncio.sleep(seconds)
        leader.start()
        await asyncio.sleep(seconds)
        if self._setup.flush == "fsync":  # Otherwise, two of three disks would have lost data.
            _cut_power(other)
            await asyncio.sleep(1)
        self.fired["part-kill"] += 1

    def _partition(self, machine: Machine) -> PartitionImage:
        """Return what a machine knows of the partition."""
        return parts_of(machine.node).controller.image.topics["orders"].partitions[0]


def _cut_power(machine: Machine) -> None:
    """Cut the power of a machine; all unflushed data is lost."""
    machine._trace("loses its power")
    machine._loop.network.lose_power(machine.host)
    machine._end(is_power_loss=True)
    machine.disk = crash(machine.disk, Way.NOTHING, Random(1))


@pytest.mark.long_except("fsync")
@pytest.mark.parametrize("flush", ["fsync", "os"])
def test_a_power_cut_and_a_partition_lose_nothing(flush):
    """Without flushes, the replica that lost data leaves the ISR before the next election."""
    setup = Setup(
        1,
        nodes=3,
        partitions=1,
        replication_factor=3,
        min_insync_replicas=2,
        flush=flush,
        safety_s=5.0,
        pace_s=0.4,
    )
    world = World(setup)
    for machine in world.machines:
        machine.config = replace(machine.config, replica_lag_time_max_ms=MAX_LAG_MS)
    world.nemesis = PartitionAndPowerLoss(
        world.loop, setup, world.machines, world.clients, Random(1), world.watch
    )
    result = world.run()
    assert result.violations == []
    assert result.faults["part-kill"] == 1
    assert result.acknowledged > 50


@pytest.mark.parametrize("fault", RARE_FAULTS)
def test_a_rare_fault_loses_nothing(fault):
    setup = Setup(
        2,  # After its blackout, the node with the empty disk is the last one in the ISR.
        nodes=3,
        partitions=3,
        replication_factor=3,
        min_insync_replicas=2,
        flush="os",
        producers=1,
        readers=0,
        members=0,
        faults=(fault,),
        safety_s=8.0,
        pace_s=0.4,
    )
    result = run_seed(setup)
    assert result.violations == []
    assert result.faults[fault]


def test_the_new_groups_keep_their_invariants_while_a_node_loses_its_power():
    shares = Shares(
        members=2, has_dead_letters=True, has_transactions=True, isolation_level="read_committed"
    )
    setup = Setup(
        2,
        partitions=3,
        producers=1,
        readers=0,
        members=0,
        consumers=3,
        shares=shares,
        faults=("power",),
        pace_s=0.4,
    )
    result = run_seed(setup)
    assert not result.violations, result.violations[0]
    for event in ("assignment", "accept", "dead letter"):
        assert result.groups[event], result.groups

"""Short runs in which leaders change while the batches of `pipelining` producers are on their way.

The faults of `nemesis` rarely coincide in this way, so these runs have two of their own. In both,
a leader gets a batch while it lacks an earlier one of the same producer.
"""

import asyncio
from collections.abc import Iterable
from itertools import product
from random import Random

from minikafka import ElectionType
from minikafka.protocol.topic_partition import TopicPartition

from .clients import TOPIC, Client
from .machine import Machine
from .pipelining import PipeliningClient
from .setup import Setup
from .world import World

PRODUCERS = 25


def draw_overtaking_setup(seed: int) -> Setup:
    """Return the setup of an `OvertakingWorld`."""
    return Setup(
        seed,
        nodes=3,
        partitions=Random(f"overtaking {seed}").choice((1, 1, 2)),
        replication_factor=3,
        min_insync_replicas=2,
        producers=0,
        readers=0,
        members=0,
        faults=("late-successor", "returning-leader"),
    )


class OvertakingWorld(World):
    """Three nodes and many producers. The faults occur one after the other."""

    def _client_kinds(self) -> list[type[Client]]:
        return [PipeliningClient] * PRODUCERS

    async def _create_topics(self) -> None:
        """Create the topic twice, so that unknown producers may begin at any sequence."""
        # `Watch` would take the two topics for one.
        check, self.loop.after_turn = self.loop.after_turn, lambda _: None
        await super()._create_topics()
        await self._operate(lambda admin: admin.delete_topics([TOPIC]))
        await self.until(lambda: not self._ends())
        await asyncio.sleep(1)
        self.loop.after_turn = check
        await super()._create_topics()

    async def _inject_faults(self) -> None:
        self.nemesis.first_s, self._random = self.loop.now_s, self._random_for("overtaking")
        faults = {"late-successor": self._delay_successor, "returning-leader": self._hide_leader}
        names = ["returning-leader", *["late-successor"] * 5]
        for name in self._random.sample(names, len(names)):
            await self.until(lambda: self.is_in_sync)
            await asyncio.sleep(self._random.uniform(0.5, 1.5))
            self.loop.trace.event(self.loop.now_s, "nemesis", name)
            self.nemesis.fired[name] += 1
            partition = TopicPartition(TOPIC, self._random.randrange(self.setup.partitions))
            await faults[name](partition, self.watch.leader_of(partition))

    async def _delay_successor(self, partition: TopicPartition, leader: Machine) -> None:
        """Elect a follower that hears late from its peers, and whose responses are late too."""
        random, network = self._random, self.loop.network
        successor = random.choice([e for e in self.others(leader) if e is not self.controller])
        await self._prefer(partition, successor)
        network.cut(successor.host, leader.host)  # Its next fetch gets many batches.
        await asyncio.sleep(random.uniform(0.1, 0.3))
        network.heal(successor.host, leader.host)
        self._cut(_hosts(self.others(successor)), [successor.host])
        await asyncio.sleep(random.uniform(0.3, 0.6))
        await self._elect(partition)
        await asyncio.sleep(random.uniform(0.1, 0.4))
        self._cut([successor.host], _hosts(self.clients))
        for peer in leader, self.controller:
            await asyncio.sleep(random.uniform(0.1, 0.4))
            network.heal(peer.host, successor.host)
        await asyncio.sleep(1)
        network.heal_all()

    async def _hide_leader(self, partition: TopicPartition, leader: Machine) -> None:
        """Cut a leader off from its peers and then from the clients, until it leads again."""
        await self._prefer(partition, leader)
        peers, clients = _hosts(self.others(leader)), _hosts(self.clients)
        self._cut(peers, [leader.host])
        self._cut([leader.host], peers)
        for host in clients:
            after_s = self._random.uniform(0.2, 0.8)
            self._cut([leader.host], [host], after_s)
            self._cut([host], [leader.host], after_s)
        await self.until(lambda: self.watch.leader_of(partition) not in (leader, None))
        await asyncio.sleep(self._random.uniform(1, 3))
        for host in peers:
            self.loop.network.heal(host, leader.host)
            self.loop.network.heal(leader.host, host)
        await self.until(lambda: self.is_in_sync and self.watch.leader_of(partition) is not leader)
        await self._elect(partition)
        await asyncio.sleep(self._random.uniform(0, 1))
        self.loop.network.heal_all()

    async def _prefer(self, partition: TopicPartition, machine: Machine) -> None:
        replicas = [each.config.node_id for each in (machine, *self.others(machine))]
        await self._operate(lambda a: a.alter_partition_reassignments({partition: replicas}))

    async def _elect(self, partition: TopicPartition) -> None:
        await self._operate(lambda a: a.elect_leaders(ElectionType.PREFERRED, [partition]))

    async def _operate(self, step) -> None:
        await self._as_client(self._prepare(step))

    def _cut(self, sources: list[str], targets: list[str], after_s: float = 0) -> None:
        for source, target in product(sources, targets):
            self.loop.call_later(after_s, self.loop.network.cut, source, target)


def _hosts(owners: Iterable[Client | Machine]) -> list[str]:
    return [each.host for each in owners]

"""The disks of a cluster with all content. They are prepared once, and each case copies them.

Node 1 has led all logs in the end, and was the last node to shut down.
"""

import asyncio
from collections import defaultdict
from functools import cache
from random import Random

from ..sim.crash import Way, crash
from ..sim.machine import Machine
from .cluster import Cluster, files_of
from .content import ROUNDS, Content

SETTLE_S = 6.0
"""Time for retention, compaction and a checkpoint."""


class Prepared:
    """A cluster that has stored the content and has shut down."""

    def __init__(self, nodes: int) -> None:
        self.content: Content
        self._cluster = Cluster(nodes)
        self._versions: dict[tuple[str, str], dict[bytes, None]] = defaultdict(dict)
        """The contents that each file of each node has had, in order."""
        self._operations: dict[str, int] = {}
        self._cluster.loop.after_turn = lambda _: self._note_versions()
        self._cluster.run(self._prepare(self._cluster))

    @property
    def files(self) -> dict[str, bytes]:
        """The files of node 1."""
        return files_of(self._cluster.machines[0])

    @property
    def all_files(self) -> list[str]:
        """The files that the nodes have had at any time."""
        return sorted({file for _, file in self._versions})

    def copy(self) -> Cluster:
        """Return a new cluster with copies of the disks; its nodes are off."""
        originals = self._cluster.machines
        cluster = Cluster(len(originals), self._cluster.loop.now_s + 1)
        for machine, original in zip(cluster.machines, originals, strict=True):
            machine.disk = crash(original.disk, Way.KILLED, Random(1))
        return cluster

    def older_version(self, machine: Machine, file: str) -> bytes:
        """Return an earlier content of a file; one that was written only once was empty before."""
        present = files_of(machine)[file]
        older = [each for each in self._versions[machine.name, file] if each not in (present, b"")]
        return older[len(older) // 2] if older else b""

    async def _prepare(self, cluster: Cluster) -> None:
        machines = cluster.machines
        cluster.start()
        await cluster.until_whole()
        await cluster.clients.create_topics()
        for number in ROUNDS:
            await cluster.make_leader(machines[(number - ROUNDS[-1]) % len(machines)])
            await cluster.clients.write_round(number)
            await asyncio.sleep(SETTLE_S)
            if number == 1:  # For older versions of the files that a start or a shutdown writes.
                await self._restart(cluster)
        self.content = await cluster.clients.read()
        for machine in reversed(machines):
            await cluster.shut_down(machine)

    async def _restart(self, cluster: Cluster) -> None:
        for machine in cluster.machines:
            await cluster.shut_down(machine)
            machine.lose_power()
            cluster.start()
            await cluster.until_whole()

    def _note_versions(self) -> None:
        for machine in self._cluster.machines:
            if self._operations.get(machine.name) != machine.disk.operations:
                self._operations[machine.name] = machine.disk.operations
                for file, content in files_of(machine).items():
                    self._versions[machine.name, file][content] = None


@cache
def prepared(nodes: int) -> Prepared:
    """Return the prepared cluster with this number of nodes."""
    return Prepared(nodes)

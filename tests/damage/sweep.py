"""Runs one case of the sweep in the simulator; raises AssertionError if a check fails.

    1. A file of one node is damaged, before the nodes start or while they run.
    2. That node gets the time for one background pass. No command repairs anything.
    3. It becomes the leader of all logs, and the other two nodes get empty disks, one after the
       other. From then on, all copies descend from its own.
    4. Clients must get exactly what was stored.
    5. After damage at run time, the node is killed, because only a start reads some files, and
       clients must get the same.
    6. All logs must take writes.

A single node has no step 3. It may refuse what the damaged file stores, or end, if a message names
the file. It must never return anything wrong.
"""

import asyncio
from posixpath import split

from ..sim.cluster import DATA_DIR
from ..sim.damage import damage_file
from ..sim.machine import Machine
from .cases import METADATA, Case, find_file, unknown_files
from .cluster import FIRST_PASS_S, files_of
from .content import differences, topics_behind
from .prepared import prepared

IDENTITY = "meta.properties"


class Run:
    """One case on a copy of the prepared cluster."""

    def __init__(self, case: Case) -> None:
        self._case = case
        self._prepared = prepared(1 if case.role == "alone" else 3)
        self._cluster = self._prepared.copy()
        self._victim = self._cluster.machines[case.role == "follower"]
        self._file = ""

    def check(self) -> None:
        """Run the case."""
        self._cluster.run(self._alone() if self._case.role == "alone" else self._among_three())

    async def _among_three(self) -> None:
        cluster, victim = self._cluster, self._victim
        await self._damage_and_wait()
        await self._lead()
        for other in cluster.others(victim):
            self._check_intact(other)
            await cluster.replace_disk(other)
        await self._check_content()
        if self._case.moment == "running":
            await self._restart()
            await self._check_content()
        await cluster.clients.write_more()
        await cluster.until_whole()
        for other in cluster.others(victim):
            self._check_intact(other)
        unknown = unknown_files(files_of(victim))
        assert not unknown, f"the sweep does not know {unknown}"

    async def _alone(self) -> None:
        await self._damage_and_wait()
        is_served = await self._check_content_or_error()
        if self._case.moment == "running":
            await self._restart()
            is_served = await self._check_content_or_error()
        if is_served:
            await self._cluster.clients.write_more()

    # Steps

    async def _damage_and_wait(self) -> None:
        cluster = self._cluster
        if self._case.moment == "stopped":
            self._damage()
            await self._start()
        else:
            await self._start()
            await cluster.make_leader(cluster.machines[0])
            self._damage()
            await cluster.wait_for_pass()

    def _damage(self) -> None:
        victim, damage = self._victim, self._case.damage
        files = files_of(victim)
        # The index of a short segment has no entry to damage.
        usable = [each for each in files if files[each] or not each.endswith(".index")]
        self._file = file = find_file(self._case.file, usable)
        before = files[file]
        older = self._prepared.older_version(victim, file)
        damage_file(victim.disk, f"{DATA_DIR}/{file}", damage, older)
        assert damage == "unreadable" or files_of(victim).get(file) != before, "nothing is damaged"

    async def _start(self) -> None:
        cluster, victim = self._cluster, self._victim
        cluster.ended.pop(victim, None)
        cluster.start()
        await cluster.until(lambda: victim.is_ready or not victim.is_on, lambda: "no start")
        await asyncio.sleep(FIRST_PASS_S)

    async def _restart(self) -> None:
        """Kill the node, because a shutdown would write some of the files again."""
        self._victim.kill()
        await self._start()

    async def _lead(self) -> None:
        """Make the damaged node the leader. If it cannot tell who it is, it gets an empty disk."""
        cluster, victim = self._cluster, self._victim
        if self._file == IDENTITY and IDENTITY in cluster.ended.get(victim, ""):
            del cluster.ended[victim]
            await cluster.replace_disk(victim)
        await cluster.make_leader(victim)

    # Checks

    def _check_intact(self, machine: Machine) -> None:
        aside = [each for each in files_of(machine) if "-damaged" in each]
        assert not aside, f"{machine.name} had no damage, but has set {aside[0]} aside"

    async def _check_content(self) -> None:
        await self._lead()
        wrong = differences(self._prepared.content, await self._cluster.clients.read())
        assert not wrong, f"after the damage of {self._file}, clients get {wrong}"

    async def _check_content_or_error(self) -> bool:
        """Check a single node, and return whether it serves everything."""
        folder, name = split(self._file)
        is_of_node = folder in ("", METADATA)
        if self._case.damage == "missing" and name.endswith(".log"):
            name = folder  # No other file has the names of the segments.
        if reason := self._cluster.ended.get(self._victim):
            assert is_of_node, f"the damage of one partition has ended the node: {reason}"
            assert name in reason, f"the node ends without naming {self._file}: {reason}"
            return False
        found = await self._cluster.clients.read()
        wrong = differences(self._prepared.content, found)
        for part, difference in wrong.items():
            may_be_refused = is_of_node or folder.removesuffix("-0") in topics_behind(part)
            is_refused = may_be_refused and isinstance(found[part], Exception)
            assert is_refused, f"after the damage of {self._file}, {part}: {difference}"
        is_named = any(folder in each and name in each for each in self._cluster.messages)
        assert is_named or not wrong, f"no message names {self._file}, but clients get {wrong}"
        return not wrong

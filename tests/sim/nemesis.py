"""Injects faults into a running cluster, one after the other, some of them at the same time.

Most faults end after a random time; a node that is off is started again. Each enabled fault occurs
once before any is repeated. There are no new faults during a quarter of the time.

Only one node at a time has an empty disk, a damaged file or the wrong day. The next such fault
waits until the node is repaired, and so does a fault that loses unflushed data.

In every run, the clients of consumer groups and share groups are killed and paused too.
This *churn* has its own random numbers, so it does not change the faults of a seed.
"""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable
from contextlib import suppress
from math import inf
from posixpath import dirname, relpath
from random import Random
from typing import Any

from ..support.parts import parts_of
from .clients import TOPIC, Client
from .cluster import CONTROL_PORT
from .crash import Way
from .damage import damage_file, draw_damage
from .faults import NO_FAULT
from .loop import SimulatedLoop
from .machine import Machine
from .pipelining import FIRST_VALUE_BYTES
from .setup import Setup
from .starving import SLICES, starve
from .watch import Watch

MAX_CLOCK_JUMP_MS = 3_300_000
DAY_MS = 86_400_000
WRONG_DAYS = (-400, -8, -2, 2, 8, 8, 400)
"""Records and committed offsets are kept for seven days."""
CHECK_EVERY_S = 0.1
MAX_WAIT_FOR_COMMIT_S = 2.0
MAX_CLIENT_PAUSE_S = 12.0
"""Longer than the session of a group member, but not than the timeout of its transaction."""
STOP_TIMEOUT_S = 15.0
"""Time for a clean shutdown, after which the node is killed."""
AWAY_S = (8.0, 16.0)
"""Time for which a node is away: enough to compact tombstones and markers away without it."""
HANG_S = (4.0, 14.0)
"""Time for which a disk hangs: long enough for its node to notice, and often to be fenced."""
BEYOND_LEASE_S = (8.0, 22.0)
"""Duration of the faults that keep nodes from the controller: longer than a lease."""
RECOVERY_S = 3.0
"""Time between two of them, in which the nodes can get new leases."""
MAX_CHURN_PAUSE_S = 8.0
MIN_NEW_DISKS = 3
MAX_OVERTIME_S = 60.0
"""Maximum time by which a run is extended until all its faults have occurred."""


class Nemesis:
    """Injects the faults of a setup."""

    def __init__(
        self,
        loop: SimulatedLoop,
        setup: Setup,
        machines: list[Machine],
        clients: list[Client],
        random: Random,
        watch: Watch,
    ) -> None:
        self.fired: Counter[str] = Counter()
        self.first_s = inf
        """The time of the first fault."""
        self._loop = loop
        self._network = loop.network
        self._setup = setup
        self._machines = machines
        self._clients = [each for each in clients if not each.is_guest]
        self._guests = [each for each in clients if each.is_guest]
        self._random = random
        self._watch = watch
        self._away: Machine | None = None
        self._is_a_disk_hanging = False
        self._recovering = list(machines)
        """The machines that have not been in sync with a vote since they got their disks."""
        self._wrong_day: Machine | None = None
        self._is_lease_at_stake = False
        self._running: dict[asyncio.Task[None], None] = {}

    async def run(self, seconds: float) -> None:
        """Inject faults for this time; faults that are active at the end continue until `heal`."""
        self.first_s = self._loop.now_s
        end_s = self._loop.now_s + seconds
        bag: list[str] = []
        if self._guests:
            self._begin(self._churn())
        while wanted := self._wanted_faults(self._loop.now_s - end_s):
            await asyncio.sleep(self._random.expovariate(1.2))
            if self._random.random() < 0.25:
                await asyncio.sleep(1.5)
                continue
            bag = [each for each in bag if each in wanted] or self._random.sample(
                wanted, len(wanted)
            )
            if self._setup.counters and self._random.random() < 0.5:
                await self._wait_for_commit()
            self._begin(self._faults[bag.pop()]())
        await asyncio.sleep(max(end_s - self._loop.now_s, 0))
        while self._is_lease_at_stake:
            await asyncio.sleep(CHECK_EVERY_S)

    async def _wait_for_commit(self) -> None:
        """Wait until a coordinator writes the outcome or the markers of a transaction."""
        give_up_s = self._loop.now_s + MAX_WAIT_FOR_COMMIT_S
        while self._loop.now_s < give_up_s and not any(map(is_ending_transaction, self._machines)):
            await asyncio.sleep(0.001)

    def _wanted_faults(self, overtime_s: float) -> list[str]:
        """Return all enabled faults; after the planned end, those that have not occurred enough."""
        if overtime_s > MAX_OVERTIME_S:
            return []
        return [
            each
            for each in self._setup.faults
            if each != "restore"  # It comes after all others: see `restoring`.
            if overtime_s < 0 or self.fired[each] < (MIN_NEW_DISKS if each == "new-disk" else 1)
        ]

    def heal(self) -> None:
        """End all faults, and start all nodes and clients that are off."""
        for task in self._running:
            task.cancel()
        self._trace("all faults have ended")
        self._network.heal_all()
        for machine in self._machines:
            self._loop.names.addresses[machine.name] = [machine.host]
            machine.clock.ahead_ms = 0
            machine.set_flush_s(0.001)
            machine.release_disk()
            machine.fill_disk(is_full=False)
            machine.resume()
            self._slow(machine, 0.0)
            if not machine.is_on:
                machine.start()
        for client in (*self._clients, *self._guests):
            client.resume()
            if client.process is None or client.process.is_dead:
                client.start()

    def _begin(self, fault: Any) -> None:
        task = self._loop.create_task(fault)
        self._running[task] = None
        task.add_done_callback(self._ended)

    def _ended(self, task: asyncio.Task[None]) -> None:
        self._running.pop(task)
        if not task.cancelled():
            task.result()

    @property
    def _faults(self) -> dict[str, Callable[[], Awaitable[None]]]:
        return {
            "kill": self._kill,
            "power": self._lose_power,
            "stop": self._stop,
            "pause": self._pause,
            "isolate": self._isolate,
            "one-way": self._cut_one_way,
            "pair": self._cut_pair,
            "reset": self._reset,
            "refuse": self._refuse,
            "slow-link": self._slow_link,
            "slow-disk": self._slow_disk,
            "hung-disk": self._hang_disk,
            "bad-disk": self._fail_disk,
            "full-disk": self._fill_disk,
            "clock": self._jump,
            "client": self._disturb_client,
            "first-batch": self._reject_first_batches,
            "away": self._stay_away,
            "new-disk": self._replace_disks,
            "blackout": self._black_out,
            "damage": self._damage_file,
            "wrong-day": self._jump_by_days,
            "slow-nodes": lambda: self._outlast_lease("slow-nodes", self._starve),
            "no-controller": lambda: self._outlast_lease("no-controller", self._block_raft),
            "minority": lambda: self._outlast_lease("minority", self._cut_off_minority),
            "wrong-name": self._mislead_name,
        }

    # Leases

    async def _outlast_lease(self, name: str, fault: Callable[[float], Awaitable[None]]) -> None:
        """Run one such fault at a time, because each would hide the effects of the others."""
        if not self._is_lease_at_stake:
            self._is_lease_at_stake = True
            self.fired[name] += 1
            await fault(self._random.uniform(*BEYOND_LEASE_S))
            await asyncio.sleep(RECOVERY_S)
            self._is_lease_at_stake = False

    async def _starve(self, seconds: float) -> None:
        """Let all nodes run only in short slices."""
        (slices,) = self._random.choices(SLICES, weights=(6, 1, 1))
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await starve(self._machines, slices, self._random)

    async def _block_raft(self, seconds: float) -> None:
        self._trace("the controllers' port is closed")
        self._network.close_port(CONTROL_PORT)
        await asyncio.sleep(seconds)
        self._trace("the controllers' port is open")
        self._network.closed_ports.clear()

    async def _cut_off_minority(self, seconds: float) -> None:
        """Cut a minority of the nodes off from all others, or only from the controller."""
        few = self._random.sample(self._machines, len(self._machines) // 2)
        others = [each for each in self._machines if each not in few]
        if self._random.random() < 0.5:
            others = [e for e in others if e.is_ready and parts_of(e.node).controller.is_active]
        links = [(one.host, other.host) for one in few for other in others]
        links += [(target, source) for source, target in links]
        names = " and ".join(each.name for each in few)
        await self._cut(links, f"{names} cannot reach {len(others)} nodes", seconds)

    # A node

    async def _kill(self) -> None:
        machine = self._victim("kill")
        if machine.is_on:
            machine.kill()
            await self._start_again(machine)

    async def _lose_power(self) -> None:
        if self._setup.flush == "os" and self._setup.replication_factor > 1:
            await self._lose_unflushed_data()
            return
        is_for_all = self._random.random() < 0.1
        machines = self._machines if is_for_all else [self._victim("power")]
        for machine in machines:
            if machine.is_on:
                machine.lose_power()
        for machine in machines:
            await self._start_again(machine)

    async def _lose_unflushed_data(self) -> None:
        """Cut the power of a node that does not flush, when other nodes have all its records."""
        machine = self._random.choice(self._machines)
        while self._is_a_node_wrong or not (
            machine.is_on and self._watch.can_lose_data_of(machine)
        ):
            await asyncio.sleep(CHECK_EVERY_S)
        self.fired["power"] += 1
        machine.lose_power()
        await self._start_again(machine)

    async def _stop(self) -> None:
        machine = self._victim("stop")
        if machine.is_on:
            machine.stop()
            give_up_s = self._loop.now_s + STOP_TIMEOUT_S
            while machine.is_on and self._loop.now_s < give_up_s:
                await asyncio.sleep(0.2)
            if machine.is_on:
                machine.kill()
            await self._start_again(machine)

    async def _start_again(self, machine: Machine) -> None:
        await self._wait_up_to(4)
        if not machine.is_on and machine is not self._away:
            machine.start()

    async def _pause(self) -> None:
        machine = self._victim("pause")
        machine.pause()
        await self._wait_up_to(15)
        machine.resume()

    async def _slow_disk(self) -> None:
        machine = self._victim("slow-disk")
        machine.set_flush_s(self._random.choice((0.02, 0.2, 1.0)))
        await self._wait_up_to(8)
        machine.set_flush_s(0.001)

    async def _hang_disk(self) -> None:
        """Let a node finish no flush of records, or no flush at all, for some seconds."""
        if not self._is_a_disk_hanging:
            self._is_a_disk_hanging = True
            machine = self._victim("hung-disk")
            machine.hang_disk(only_records=self._random.random() < 0.3)
            await asyncio.sleep(self._random.uniform(*HANG_S))
            machine.release_disk()
            self._is_a_disk_hanging = False

    async def _fail_disk(self) -> None:
        while self._is_a_node_wrong:
            await asyncio.sleep(CHECK_EVERY_S)
        machine = self._victim("bad-disk")
        kind, nth = self._random.choice(("fsync", "fsync", "write")), self._random.randrange(1, 20)
        machine.fail_disk(kind, nth)
        await self._wait_up_to(6)
        machine.fill_disk(is_full=False)
        await self._start_again(machine)

    async def _fill_disk(self) -> None:
        machine = self._victim("full-disk")
        machine.fill_disk(is_full=True)
        await self._wait_up_to(6)
        machine.fill_disk(is_full=False)
        await self._start_again(machine)

    async def _reject_first_batches(self) -> None:
        """Leave a leader room for small batches only; see `pipelining`."""
        leader = self._watch.leader_of((TOPIC, self._random.randrange(self._setup.partitions)))
        if leader is not None and leader.is_ready:
            self.fired["first-batch"] += 1
            leader.fill_disk(is_full=True, min_bytes=FIRST_VALUE_BYTES)
            await asyncio.sleep(self._random.uniform(1, 3))
            leader.fill_disk(is_full=False)
            await self._start_again(leader)

    async def _stay_away(self) -> None:
        """Keep one node off for much longer than `delete.retention.ms`; see `compacted`."""
        if self._away is None:
            machine = self._away = self._victim("away")
            machine.kill()
            await asyncio.sleep(self._random.uniform(*AWAY_S))
            self._away = None
            await self._start_again(machine)

    async def _replace_disks(self) -> None:
        """Replace the disks of random nodes, each as soon as the cluster can afford it."""
        for _ in range(2):
            machine = await self._wait_for_spare_disk()
            self.fired["new-disk"] += 1
            machine.replace_disk()
            await self._start_again(machine)

    async def _black_out(self) -> None:
        """Cut the power of all nodes, which do not flush; one disk is dead afterwards.

        The operating systems had written enough to save all records, but no node can know that.
        """
        dead = await self._wait_for_spare_disk()
        self.fired["blackout"] += 1
        unlucky = self._random.choice(self._machines)
        may_lose = self._watch.has_copies_without(dead, unlucky)
        for machine in self._machines:
            machine.lose_power(None if machine is unlucky and may_lose else Way.EVERYTHING)
        dead.replace_disk()
        for machine in self._random.sample(self._machines, len(self._machines)):
            await self._start_again(machine)

    async def _damage_file(self) -> None:
        """Damage a file of a node while it runs, or after it has ended."""
        earlier = {each: each.disk.tree() for each in self._machines}
        await self._wait_up_to(4)
        machine = await self._wait_for_spare_disk(self._are_all_disks_working)
        self.fired["damage"] += 1
        is_running = self._random.random() < 0.5
        path, damage = draw_damage(machine.disk, self._random, is_running=is_running)
        self._watch.note_damage(machine, dirname(relpath(path, machine.config.data_dir)))
        if not is_running:
            machine.kill()
        self._trace(f"{path} of {machine.name} is damaged: {damage}")
        damage_file(machine.disk, path, damage, earlier[machine].get(path) or b"")
        await self._start_again(machine)

    async def _jump_by_days(self) -> None:
        """Set a node's clock days ahead or behind, while retention runs twice a second."""
        machine = self._wrong_day = await self._wait_for_spare_disk()
        self.fired["wrong-day"] += 1
        days = self._random.choice(WRONG_DAYS)
        self._trace(f"the clock of {machine.name} jumps by {days} days")
        machine.clock.ahead_ms = days * DAY_MS
        await asyncio.sleep(self._random.uniform(1, 8))
        machine.clock.ahead_ms, self._wrong_day = 0, None

    @property
    def _is_a_node_wrong(self) -> bool:
        return self._watch.damage is not None or self._wrong_day is not None

    def _are_all_disks_working(self) -> bool:
        return all(each.is_ready and each.disk.fault is NO_FAULT for each in self._machines)

    async def _wait_for_spare_disk(self, condition: Callable[[], bool] = lambda: True) -> Machine:
        """Return a machine whose disk may be lost now, and note that it has to recover."""
        watch = self._watch
        while True:
            self._recovering = [each for each in self._recovering if not watch.has_recovered(each)]
            machine = self._random.choice(self._machines)
            is_repaired = not self._recovering and not self._is_a_node_wrong
            if is_repaired and watch.has_copies_without(machine) and condition():
                self._recovering = [machine]
                return machine
            await asyncio.sleep(CHECK_EVERY_S)

    async def _jump(self) -> None:
        machine = self._victim("clock")
        jump_ms = self._random.randrange(-MAX_CLOCK_JUMP_MS, MAX_CLOCK_JUMP_MS)
        self._trace(f"the clock of {machine.name} jumps by {jump_ms} ms")
        machine.clock.ahead_ms = jump_ms
        await self._wait_up_to(10)
        machine.clock.ahead_ms = 0

    # The network

    async def _isolate(self) -> None:
        machine = self._victim("isolate")
        others = [each.host for each in self._machines if each is not machine]
        if self._random.random() < 0.5:
            others += [each.host for each in self._clients]
        links = [(machine.host, each) for each in others] + [
            (each, machine.host) for each in others
        ]
        await self._cut(links, f"{machine.name} is isolated from {len(others)} hosts")

    async def _cut_one_way(self) -> None:
        machine = self._victim("one-way")
        hosts = [each.host for each in (*self._machines, *self._clients) if each is not machine]
        if self._random.random() < 0.5:
            hosts = self._random.sample(hosts, 1)
        links = [(machine.host, each) for each in hosts]
        if self._random.random() < 0.5:
            links = [(target, source) for source, target in links]
        await self._cut(
            links, f"{len(links)} links are cut, such as {links[0][0]} to {links[0][1]}"
        )

    async def _cut_pair(self) -> None:
        self.fired["pair"] += 1
        one, other = self._random.sample(self._machines, 2)
        links = [(one.host, other.host), (other.host, one.host)]
        await self._cut(links, f"the links between {one.name} and {other.name} are cut")

    async def _cut(self, links: list[tuple[str, str]], what: str, seconds: float = 0) -> None:
        self._trace(what)
        for source, target in links:
            self._network.cut(source, target)
        await (asyncio.sleep(seconds) if seconds else self._wait_up_to(10))
        self._trace(f"no longer: {what}")
        for source, target in links:
            self._network.heal(source, target)

    async def _reset(self) -> None:
        machine = self._victim("reset")
        share = self._random.choice((0.3, 1.0))
        broken = 0
        for other in (*self._machines, *self._clients):
            broken += self._network.reset(other.host, machine.host, share)
        self._trace(f"{broken} connections to {machine.name} are reset")

    async def _mislead_name(self) -> None:
        """Let a node's name lead to another node, as if their addresses had just changed."""
        self.fired["wrong-name"] += 1
        machine, wrong = self._random.sample(self._machines, 2)
        self._trace(f"the name {machine.name} leads to {wrong.name}")
        self._loop.names.addresses[machine.name] = [wrong.host]
        for other in (*self._machines, *self._clients):
            self._network.reset(other.host, machine.host)
        await self._wait_up_to(10)
        self._loop.names.addresses[machine.name] = [machine.host]

    async def _refuse(self) -> None:
        machine = self._victim("refuse")
        self._trace(f"{machine.name} refuses connections")
        self._network.refusing.add(machine.host)
        await self._wait_up_to(5)
        self._network.refusing.discard(machine.host)

    async def _slow_link(self) -> None:
        machine = self._victim("slow-link")
        self._trace(f"{machine.name} has a slow network")
        self._slow(machine, self._random.choice((0.05, 0.3, 1.0)))
        await self._wait_up_to(8)
        self._slow(machine, 0.0)

    def _slow(self, machine: Machine, more_s: float) -> None:
        for other in (*self._machines, *self._clients):
            if other is not machine:
                for ends in ((machine.host, other.host), (other.host, machine.host)):
                    self._network.link(*ends).jitter_s = self._setup.jitter_s + more_s

    # Clients

    async def _disturb_client(self) -> None:
        self.fired["client"] += 1
        await self._disturb(self._random.choice(self._clients), self._random)

    async def _churn(self) -> None:
        random = Random(f"churn {self._setup.seed}")
        while True:
            await asyncio.sleep(MAX_CHURN_PAUSE_S * random.random())
            self.fired["churn"] += 1
            self._begin(self._disturb(random.choice(self._guests), random))

    async def _disturb(self, client: Client, random: Random) -> None:
        """Kill a client, or pause it for so long that it may lose its place in the group."""
        if random.random() < 0.5:
            client.pause()
            await asyncio.sleep(MAX_CLIENT_PAUSE_S * random.random())
            client.resume()
            return
        client.kill()
        await asyncio.sleep(2 * random.random() ** 2)
        if client.process is None or client.process.is_dead:
            client.start()

    def _victim(self, fault: str) -> Machine:
        self.fired[fault] += 1
        return self._random.choice(self._machines)

    async def _wait_up_to(self, max_s: float) -> None:
        await asyncio.sleep(max_s * self._random.random() ** 2)

    def _trace(self, what: str) -> None:
        self._loop.trace.event(self._loop.now_s, "nemesis", what)


def is_ending_transaction(machine: Machine) -> bool:
    """Whether a transaction coordinator on this machine is writing the end of a transaction."""
    coordinator = (
        parts_of(machine.node).coordinators.transactions.running if machine.is_ready else None
    )
    states = coordinator.transactions() if coordinator else ()
    return not isinstance(states, int) and any(each.is_ending for each in states)

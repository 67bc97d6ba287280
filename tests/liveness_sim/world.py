"""Runs a plan: its tolerated faults, or else the phases of a slow cluster.

In each phase, all operations repeat until each has succeeded within its bound.

    start            the nodes create their cluster, perhaps on slow machines
    earlier faults   up to two, each of which heals
    slow             the slowness begins, and lasts until the end
    failure          a node fails, mostly the controller; the clients are busy or idle then
    return           that node starts again, and its replicas catch up; then the next may fail

During the slowness, or after the tolerated faults, each partition with a backlog must get its turn.

After each iteration of the event loop, `Watch` and `Leases` check the nodes that have run.
"""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from unittest.mock import patch

from minikafka import KafkaError
from minikafka.client.produce import transactional_sender

from ..sim.files import FLUSH_S
from ..sim.leases import Leases
from ..sim.machine import Machine
from ..sim.process import Process
from ..sim.starving import starve, starve_at_random
from ..sim.watch import Watch
from ..support.parts import parts_of
from .backlogs import Backlogs
from .cluster import NEAR_S, NetworkWorld, log
from .operations import Clients, Operation
from .plan import UNITS, Plan

EARLIER_FAULT_S = 15
HEALING_S = 90
"""The bound of each operation around an earlier fault, during which it may have to wait."""
MIN_SLOW_S = 10
TLS_ROUND_TRIPS = 1


class Stopped(Exception):
    """An operation has not succeeded within its bound."""


class LivenessWorld(NetworkWorld):
    """A cluster that is as slow as a plan says."""

    def __init__(self, seed: int, plan: Plan) -> None:
        self._folder = TemporaryDirectory()
        secret = Path(self._folder.name, "secret")
        secret.touch(0o600)
        secret.write_text("the secret of a simulated cluster")
        super().__init__(seed, len(plan.nodes), cluster_secret_file=str(secret) * plan.is_secure)
        self.plan = plan
        if not plan.episodes:
            self.network.handshake_round_trips = TLS_ROUND_TRIPS * plan.is_secure
        self.shares: dict[str, float] = {}
        """The largest share of its bound that each operation has used during the slowness."""
        self.watch, self.leases = Watch(self.machines), Leases(self.machines)
        self.loop.after_turn = self._check_invariants
        self._is_slow = False
        self._starving: list[asyncio.Task[None]] = []
        self._clients: Clients
        self._backlogs: Backlogs

    def run(self) -> list[str]:
        """Run the plan, and return the violations."""
        feature = "unknown" if self.plan.adds_partitions else transactional_sender.FEATURE
        with (
            self._folder,
            self.leases.checking_acknowledgements(),
            patch.object(transactional_sender, "FEATURE", feature),
        ):
            violations = self.play(LivenessWorld._story)
        return [*self.watch.violations, *sorted(self.leases.violations), *violations]

    async def start_nodes(self) -> None:
        """Leave the start to the story, which gives it a bound."""

    async def _story(self) -> None:
        self._backlogs = Backlogs(self.bootstrap, self.spawn)
        try:
            await (self._play_episodes() if self.plan.episodes else self._play_phases())
        except* Stopped as stopped:
            self.violations += _messages(stopped)

    async def _play_episodes(self) -> None:
        await self.heal()
        await self.start_traffic()
        for fault, hits_controller, then, is_idle in self.plan.episodes:
            self.traffic.is_idle = is_idle
            # Idle consumers still commit every 5 s, and a fault must also fall between the commits.
            await asyncio.sleep(self.random.uniform(0, 5 if is_idle else 1))
            controller = self._newest_leader()
            victim = controller if hits_controller else self.random.choice(self.others(controller))
            log.info("VICTIM %s", victim.name)
            await (fault(self, victim) if then is None else fault(self, victim, then))
        await self.check_records()
        await self._backlogs.create()
        await self._check_each_partition()

    async def _play_phases(self) -> None:
        plan = self.plan
        self._clients = Clients(self.bootstrap, self.spawn, self.variant)
        healing_s = dict.fromkeys(UNITS, HEALING_S)
        if plan.starts_slow:
            self._slow_down()
            await self._attempt("start", self._repair, plan.limits_s(is_failover=True))
            self._speed_up()
        await self._attempt("start", self._repair, healing_s)
        await self._clients.start()
        await self._phase(healing_s, is_calm=True)
        for fault in plan.earlier:
            await self._phase(healing_s, partial(self._earlier_fault, fault))
        await self._backlogs.create()
        self._slow_down()
        await self._phase(plan.limits_s(), partial(asyncio.sleep, MIN_SLOW_S), is_calm=True)
        await self._check_each_partition()
        for failure in plan.failures:
            await self._fail_and_return(failure)
        self._speed_up()
        # The flushes of one callback all take the time that applied when it ran.
        await self._poll(lambda: not any(each.process.is_blocked for each in self.machines))
        await self._attempt("start", self._repair, healing_s)
        async with asyncio.timeout(HEALING_S):
            self.violations += await self._clients.lost_or_doubled()

    async def _check_each_partition(self) -> None:
        if "each partition" in (limits_s := self.plan.limits_s()):
            await self._attempt("each partition", self._backlogs.serve_each_partition, limits_s)

    async def _earlier_fault(self, fault: Callable) -> None:
        self._inject(fault, self.random.choice(self.machines))
        await asyncio.sleep(self.random.uniform(0, EARLIER_FAULT_S))
        await self._attempt("start", self._repair, {"start": HEALING_S})

    async def _fail_and_return(self, failure: Callable) -> None:
        limits_s = self.plan.limits_s(is_failover=True)
        is_controller = self.random.random() < 0.75
        victim = self._newest_leader() if is_controller else self.random.choice(self.machines)

        async def fail() -> None:
            self._inject(failure, victim)

        async def elect() -> None:
            controllers = [parts_of(each.node).controller for each in self.others(victim)]
            await self._poll(lambda: any(each.is_active for each in controllers))

        if self.random.random() < 0.3:  # No request shows the clients that the node is gone.
            await asyncio.sleep(2)
            await fail()
            await asyncio.sleep(self.random.uniform(0, 10))
            await self._phase(limits_s, election=elect)
        else:
            await self._phase(limits_s, fail, election=elect)
        await self._phase(limits_s, partial(self._attempt, "start", self._repair, limits_s))

    async def _phase(
        self,
        limits_s: Mapping[str, float],
        event: Callable[[], Awaitable[None]] | None = None,
        election: Operation | None = None,
        *,
        is_calm: bool = False,
    ) -> None:
        """Repeat the operations until each has begun after the event, and has succeeded.

        `is_calm` says that the phase has no fault, so that a quiet plan tries all operations too.
        """
        has_happened, is_over = asyncio.Event(), asyncio.Event()
        rare = self._clients.rare if is_calm or not self.plan.is_quiet else {}
        operations = self._clients.of_old_clients | rare
        missing = operations.keys() & limits_s.keys()

        async def repeat(name: str) -> None:
            while not is_over.is_set():
                counts = has_happened.is_set()
                await self._attempt(name, operations[name], limits_s)
                if counts:
                    missing.discard(name)
                if not missing:
                    is_over.set()
                is_rare = name in self._clients.rare
                rest_s = (2 + self.plan.unit_s * self._is_slow) * (15 if is_rare else 1)
                with suppress(TimeoutError):
                    async with asyncio.timeout(rest_s):
                        await (is_over if has_happened.is_set() else has_happened).wait()

        async with asyncio.TaskGroup() as tasks:
            for name in sorted(missing):
                tasks.create_task(repeat(name))
            if event is not None:
                await asyncio.sleep(self.random.uniform(0, 2))
                await event()
            has_happened.set()
            if election is not None:
                await self._attempt("election", election, limits_s)

    async def _attempt(
        self, name: str, operation: Operation, limits_s: Mapping[str, float]
    ) -> None:
        """Repeat an operation until it succeeds; raises Stopped after its bound."""
        began_s, limit_s, error = self.loop.now_s, limits_s[name], None
        with suppress(TimeoutError):
            async with asyncio.timeout(limit_s):
                while (error := await _error_of(operation)) is not None:
                    log.info("FAILED %s: %r", name, error)
                    await asyncio.sleep(0.1)
        share = (self.loop.now_s - began_s) / limit_s
        if share >= 1:
            raise Stopped(f"{name} at {began_s:.1f} s took over {limit_s:.0f} s; {error!r}")
        if self._is_slow:
            self.shares[name] = max(share, self.shares.get(name, 0))

    def _inject(self, fault: Callable, victim: Machine) -> None:
        log.info("FAULT %s of %s", fault.__name__, victim.name)
        fault(self, victim)

    async def _repair(self) -> None:
        """End all faults, start the nodes that are off, and wait until all replicas are in sync."""
        self.network.heal_all()
        self.names.are_dead = False
        await self._poll(lambda: not any(each.is_stopping for each in self.machines))
        log.info("REPAIR")
        for machine in self.machines:
            machine.release_disk()
            machine.fill_disk(is_full=False)
            machine.resume()
            if not machine.is_on:
                machine.start()
        await self._poll(lambda: self.is_in_sync and all(map(self._is_unfenced, self.machines)))

    def _is_unfenced(self, machine: Machine) -> bool:
        return self.watch.newest_image().is_alive(machine.config.node_id)

    def _slow_down(self) -> None:
        first = self._newest_leader() if self.machines[0].is_on else self.machines[0]
        nodes = dict(zip([first, *self.others(first)], self.plan.nodes, strict=True))
        log.info("SLOW %s", {machine.name: str(each) for machine, each in nodes.items()})
        self._is_slow, self._starving = True, []
        if self.plan.turns:
            self._starving.append(self.spawn(starve(self.machines, self.plan.turns, self.random)))
        for machine, slowness in nodes.items():
            machine.set_flush_s(slowness.flush_s)
            if slowness.pause_s:
                pauses = starve_at_random(machine, slowness.pause_s, slowness.share, self.random)
                self._starving.append(self.spawn(pauses))
            for other in self.others(machine):
                delay_s = max(slowness.round_trip_s, nodes[other].round_trip_s) / 2
                link = [(machine.host, other.host)]
                self.change(link, delay_s=0.9 * delay_s, jitter_s=0.1 * delay_s)

    def _speed_up(self) -> None:
        log.info("FAST")
        self._is_slow = False
        for task in self._starving:
            task.cancel()
        for machine in self.machines:
            machine.set_flush_s(FLUSH_S)
        self.change(self.node_links(), delay_s=NEAR_S, jitter_s=0)

    def _newest_leader(self) -> Machine:
        """Return the controller, or else the node that is most likely to become it."""

        def rank(machine: Machine) -> tuple[int, bool]:
            quorum = parts_of(machine.node).controller.quorum
            return quorum.epoch, quorum.is_leader

        return max(self.machines, key=rank)

    async def _poll(self, condition: Callable[[], bool]) -> None:
        while not condition():
            await asyncio.sleep(self.check_every_s)

    def _check_invariants(self, processes: list[Process]) -> None:
        for machine in self.machines:  # Not by host: a node may have moved.
            if machine.process in processes:
                self.watch.check(machine)
                self.leases.check(machine, self.watch.newest_image())


async def _error_of(operation: Operation) -> KafkaError | None:
    try:
        await operation()
    except KafkaError as error:
        return error
    return None


def _messages(error: BaseException) -> list[str]:
    if isinstance(error, BaseExceptionGroup):
        return [message for each in error.exceptions for message in _messages(each)]
    return [str(error)]

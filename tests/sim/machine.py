"""A machine of a simulated cluster: a host with its disk, its clock and its node.

    start ──> running ──stop──────────> off      SIGTERM: a clean shutdown
                  ├─────kill──────────> off      SIGKILL: the page cache is kept
                  ├─────lose_power────> off      unflushed data may be lost
                  ├─────replace_disk──> off      all data is lost
                  └─────pause, resume            SIGSTOP, SIGCONT

Each start of the node has its own process (see `process`) and its own disk object: a crash returns
a copy of the disk, so the objects of a dead node cannot change it.
"""

from collections.abc import Callable
from random import Random
from typing import Any

from minikafka.broker.config.broker import BrokerConfig
from minikafka.broker.node.node import Node
from minikafka.broker.runtime.process import WallClock

from .crash import Way, crash
from .disk import SimulatedDisk
from .faults import ENOSPC, NO_FAULT, Fault
from .files import SimulatedFiles
from .loop import SimulatedLoop
from .process import Process

EPOCH_MS = 1_700_000_000_000
POWER_LOSSES = (Way.NOTHING, Way.EVERYTHING, Way.PREFIX, Way.SUBSET, Way.SUBSET)


class HostClock(WallClock):
    """The wall clock of a host: the simulated time plus an error."""

    def __init__(self, loop: SimulatedLoop) -> None:
        self.ahead_ms = 0
        self._loop = loop

    def now_ms(self) -> int:
        return EPOCH_MS + int(self._loop.now_s * 1000) + self.ahead_ms

    def steady_s(self) -> float:
        return self._loop.now_s


class Machine:
    """A host with a disk, a clock and a node."""

    def __init__(
        self,
        loop: SimulatedLoop,
        host: str,
        config: BrokerConfig,
        random: Random,
        program: Callable[..., Any] = Node,
    ) -> None:
        """`program` has the same constructor, `start` and `stop` as Node."""
        self.host = host
        self.config = config
        self.name = f"node-{config.node_id}"
        self.disk = SimulatedDisk()
        self.clock = HostClock(loop)
        self.flush_s = 0.001
        """The time to flush one file."""
        self._hanging: set[bool] = set()
        """The values of `has_records` with which a flush does not end."""
        self.lives = 0
        self.node: Any = None
        """The node while it runs."""
        self.process: Process | None = None
        self.is_ready = False
        self.may_have_lost = False
        """Whether a power failure may have lost records that were not flushed."""
        self.on_end: Callable[[Machine, str], None] = lambda machine, reason: None
        """Called with the reason if the node ends by itself."""
        self._files: SimulatedFiles
        self._loop = loop
        self._random = random
        self._program = program
        self._is_stopping = False
        self._is_clean = True
        self._may_end = False
        """Whether the node may end by itself, because its disk fails."""

    @property
    def is_on(self) -> bool:
        """Whether the node is running or starting."""
        return self.process is not None

    @property
    def is_stopping(self) -> bool:
        """Whether the node is shutting down."""
        return self.is_on and self._is_stopping

    def start(self) -> None:
        """Start the node in a new process."""
        self.lives += 1
        self._trace("starts")
        self._loop.network.boot(self.host)
        self.process = self._loop.new_process(self.host, f"{self.name}.{self.lives}")
        self._files = SimulatedFiles(self.disk, Random(self._random.random()), clock=self.clock)
        self._files.flush_s = self.flush_s
        self._files.hangs = lambda has_records: has_records in self._hanging
        self.node = self._program(
            self.config, files=self._files, clock=self.clock, random=Random(self._random.random())
        )
        self._is_stopping = False
        self._is_clean = False
        self._may_end = self.disk.fault is not NO_FAULT
        self.process.create_task(self._live(self.node))

    async def _live(self, node: Any) -> None:
        try:
            await node.start()
            self.is_ready = True
            self._trace("is ready")
            failure = await node.stopping
            if failure is not None:
                raise failure
        except Exception as error:  # noqa: BLE001 - any error ends the node
            self._ended_by_itself(f"{type(error).__name__}: {error}")

    def stop(self) -> None:
        """Shut the node down, like SIGTERM."""
        if self.process is not None and self.node is not None and not self._is_stopping:
            self._is_stopping = True
            self._trace("stops")
            self.process.create_task(self._stop(self.node))

    async def _stop(self, node: Any) -> None:
        try:
            if self.is_ready:
                await node.stop()
                self._is_clean = True
                self._trace("has stopped")
        except Exception as error:  # noqa: BLE001 - any error ends the node
            self._ended_by_itself(f"while it stopped: {type(error).__name__}: {error}")
        self._end(is_power_loss=False)

    def _ended_by_itself(self, reason: str) -> None:
        self._trace(f"ends: {reason}")
        if not self._may_end:
            self.on_end(self, reason)
        self._end(is_power_loss=False)

    def kill(self) -> None:
        """Kill the node, like SIGKILL."""
        self._trace("is killed")
        self._end(is_power_loss=False)

    def lose_power(self, way: Way | None = None) -> None:
        """Simulate a power failure, by default of a random kind."""
        way = way or self._random.choice(POWER_LOSSES)
        self._trace(f"loses its power: {way.value}")
        self.may_have_lost |= self.config.flush == "os" and not self._is_clean
        self._loop.network.lose_power(self.host)
        self._end(is_power_loss=True)
        self.disk = crash(self.disk, way, self._random)

    def replace_disk(self) -> None:
        """Turn the machine off, and give it an empty disk."""
        self.lose_power()
        self._trace("gets an empty disk")
        self.may_have_lost = True
        boot, self.disk = self.disk.boot, type(self.disk)()
        self.disk.boot = boot

    def pause(self) -> None:
        """Pause the node, like SIGSTOP."""
        if self.process is not None and not self.process.is_paused:
            self._trace("is paused")
            self.process.pause()

    def resume(self) -> None:
        """Continue a paused node, like SIGCONT."""
        if self.process is not None and self.process.is_paused:
            self._trace("goes on")
            self.process.resume()

    def fail_disk(self, kind: str, nth: int) -> None:
        """Make one future disk call fail, after which the node must exit."""
        if self.is_on:
            self._trace(f"the {kind} number {nth} from now fails")
            self._may_end = True
            self.disk.fault = Fault(kind, nth)

    def fill_disk(self, *, is_full: bool, min_bytes: int = 0) -> None:
        """Make all writes of at least `min_bytes` fail because the disk is full, or end this."""
        if is_full:
            self._trace("the disk is full")
            self._may_end = True
        full = Fault("write", 1, ENOSPC, stays=True, min_bytes=min_bytes)
        self.disk.fault = full if is_full else NO_FAULT

    def hang_disk(self, *, only_records: bool = False) -> None:
        """Let no flush in a worker thread end. `pause` simulates a flush that blocks the loop."""
        self._trace(f"flushes of {'records' if only_records else 'all files'} hang")
        self._hanging = {True} if only_records else {True, False}

    def release_disk(self) -> None:
        """Let the flushes of a disk that hangs end."""
        self._hanging = set()

    def set_flush_s(self, flush_s: float) -> None:
        """Set the time to flush one file."""
        self.flush_s = flush_s
        if self.is_on:
            self._files.flush_s = flush_s

    def _end(self, *, is_power_loss: bool) -> None:
        process, self.process, self.node = self.process, None, None
        self.is_ready = False
        if process is not None:
            self._loop.kill(process, is_power_loss=is_power_loss)
            self.disk = crash(self.disk, Way.KILLED, self._random)

    def _trace(self, what: str) -> None:
        self._loop.trace.event(self._loop.now_s, self.name, what)

"""One node: starts and stops its parts.

`parts.py` has the steps of a start and of a stop. If the disk or a background task fails, the node
ends at once: without further responses, and without a clean marker. `node_process.py` turns signals
into these calls, and the result into an exit status.

If the metadata log is damaged, the first parts only repair it, and new ones then load it.
"""

import asyncio
import logging
from collections.abc import Coroutine
from random import Random, SystemRandom

from ...hosting.addresses import Address
from ..config.addresses import check_cluster_options, check_listeners
from ..config.broker import BrokerConfig
from ..config.options import warn_of_no_effect
from ..controller.controller import ControllerUnavailable
from ..log import checkpoints
from ..log.files import CorruptLog, Files, StorageError, StorageFailed
from ..raft.messages import UnknownRecord
from ..raft.peers import CannotJoinCluster, ForeignDirectory
from ..raft.raft_log import RaftError
from ..runtime.events import RecentEvents
from ..runtime.process import ExpirationClock, WallClock
from ..runtime.tasks import TaskFailed, supervise
from ..security.cluster_secret import read_secret
from ..security.exposure import check_exposure, check_membership
from .data_dir import CannotLock, data_dir_of
from .hooks import NO_HOOKS, Hooks
from .parts import Lasting, NodeError, Parts
from .ports import NOT_BOUND, CannotListen, Ports

_DAMAGED = (CorruptLog, checkpoints.CorruptCheckpoint, UnknownRecord)
_UNUSABLE = (StorageError, ForeignDirectory, OSError, RaftError, *_DAMAGED)
"""The errors that mean that a file in the data directory cannot be used."""

log = logging.getLogger("minikafka.node")


class Node:
    """A broker with all its parts; a standalone node is also its own controller."""

    def __init__(
        self,
        config: BrokerConfig,
        *,
        files: Files | None = None,
        clock: WallClock | None = None,
        random: Random | None = None,
        hooks: Hooks = NO_HOOKS,
    ) -> None:
        self.config = config
        self.data_dir = data_dir_of(config)
        self.ports = Ports(config)
        self._files = files or Files()
        self._random = random or SystemRandom()
        self._hooks = hooks
        compares = config.is_clustered and hooks.compares_clocks
        self._clock = _expiration_clock(clock or WallClock(), compares=compares)
        self.events = RecentEvents(config.node_id, self._clock.wall.now_ms())
        self.stopping: asyncio.Future[Exception | None]
        """Gets the failure that has ended the node, or None when its process asks it to stop."""
        self.parts: Parts
        """Created by `start`."""

    @property
    def client_address(self) -> Address:
        """The address of the first listener for clients."""
        return next(iter(self.ports.clients.values()), NOT_BOUND)

    @property
    def control_address(self) -> Address:
        """The address of the control port."""
        return self.ports.control

    @property
    def metrics_address(self) -> Address:
        """The address of the port for metrics."""
        return self.ports.metrics

    async def start(self) -> None:
        """Start serving. Raises ConfigError or NodeError if the start is refused."""
        self.stopping = asyncio.get_running_loop().create_future()
        supervise(self._on_task_failed)
        _check_options(self.config)
        path, is_optional = self.config.cluster_secret_file, self.config.cluster_secret_optional
        self._lasting = Lasting(
            config=self.config,
            data_dir=self.data_dir,
            ports=self.ports,
            events=self.events,
            files=self._files,
            expiration_clock=self._clock,
            random=self._random,
            hooks=self._hooks,
            secret=read_secret(path, is_optional=is_optional) if path else None,
            stopping=self.stopping,
            fail=self.fail,
        )
        while not await self._start_parts():
            await self.parts.stop(is_clean=False)

    async def _start_parts(self) -> bool:
        """Start new parts; return False if they have only repaired the metadata log."""
        self.parts = Parts(self._lasting)
        try:
            return await self._run_unless_failed(self.parts.start())
        except BaseException as error:
            if isinstance(error, StorageFailed):
                self.parts.forget_run()
            await self.parts.stop(is_clean=False)
            if isinstance(error, _UNUSABLE):
                raise NodeError(f"data directory {self.data_dir}: {error}") from error
            if isinstance(error, CannotListen | CannotLock | CannotJoinCluster | TaskFailed):
                raise NodeError(str(error)) from error
            raise

    async def stop(self) -> None:
        """Stop cleanly: flush all records, and write the clean marker; raises StorageError."""
        if not self.stopping.done():
            self.stopping.set_result(None)
        await self.parts.hand_over()
        await self.parts.stop(is_clean=True)

    def fail(self, failure: Exception) -> None:
        """Stop at once, without further responses, after a failure that affects all clients."""
        if isinstance(failure, StorageFailed):
            self.parts.forget_run()
        elif self.stopping.done():
            return  # The node is stopping anyway.
        self.parts.close_ports()
        if not self.stopping.done():
            self.stopping.set_result(failure)

    def _on_task_failed(self, failure: TaskFailed) -> None:
        self.fail(failure.error if isinstance(failure.error, StorageFailed) else failure)

    async def _run_unless_failed(self, work: Coroutine[None, None, bool]) -> bool:
        """Run `work`, which may wait for other nodes forever, until the node fails."""
        working = asyncio.create_task(work)
        try:
            await asyncio.wait([working, self.stopping], return_when=asyncio.FIRST_COMPLETED)
        finally:
            working.cancel()
            await asyncio.wait([working])
        is_ended = working.cancelled() or isinstance(
            working.exception(), CorruptLog | ControllerUnavailable
        )
        if is_ended and self.stopping.done():
            failure = self.stopping.result()
            has_message = isinstance(failure, CannotJoinCluster | TaskFailed)
            raise (
                failure if has_message else NodeError(f"data directory {self.data_dir}: {failure}")
            )
        return working.result()


def _check_options(config: BrokerConfig) -> None:
    """Warn of doubtful options; raises ConfigError for addresses that the node must not use."""
    for problem in config.contradictions():
        log.warning("options contradict each other: %s", problem)
    check_listeners(config)
    check_cluster_options(config)
    check_membership(config)
    check_exposure(config)
    # Last, and on one line: Kafka's own server.properties has several, which would hide a refusal.
    if unused := "; ".join(warn_of_no_effect(BrokerConfig, config.texts_set(), config.flush)):
        log.warning("%s", unused)


def _expiration_clock(system: WallClock, *, compares: bool) -> ExpirationClock:
    """Return the node's clock; if it `compares`, it is checked against those of other nodes."""
    if not compares:
        return ExpirationClock(system)
    from .cluster_clock import ClusterClock  # Imported on use: a lone node cannot compare.

    clock = ClusterClock(system)
    expiration_clock = ExpirationClock(clock)
    clock.before_comparing = expiration_clock.watch
    return expiration_clock

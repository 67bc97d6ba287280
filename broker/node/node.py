"""One node: creates all parts of a broker, and starts and stops them in order.

    start   bind all addresses           first, so that a busy port changes nothing on disk
            lock the data directory      so that a second node cannot use it
            load the checkpoints         which records the logs must contain
            load the metadata log        the cluster, its topics, and this node's identity
            delete the clean marker      before any partition is opened
            open the partitions          with log recovery after an unclean shutdown
            register                     and report whether records may have been lost
            serve clients

    stop    hand over leadership         if the cluster has other nodes
            refuse new connections, flush all records, answer waiting requests
            close the logs, write the checkpoints and the clean marker

In a cluster the control port is open from the start, because the voters first have to elect a
leader. Partitions are opened when all committed metadata is applied. So a start waits for a
majority of the voters, and says so. A start is refused before it opens any partition, except if
another process uses the node's id, or if a SASL listener has no user: both show only later.

A start that fails or is cancelled ends through the same steps as a stop, except those that write or
respond. If the disk fails, the node ends at once: without further responses, and without a clean
marker. `node_process.py` turns signals into these calls, and the result into an exit status.

If the metadata log or the vote is damaged, and the cluster can do without them, the start sets them
aside and continues as a new disk. A node that finds such damage later stops all its parts, and
starts again in the same process.
"""

import asyncio
import logging
from collections.abc import Coroutine, Generator, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import cached_property
from random import Random, SystemRandom
from typing import TYPE_CHECKING, cast

from ...installation import how_to_install
from ...protocol.control import Forward, RegisterBroker, SupportedFeature
from ...transport.addresses import Address
from ...transport.connector import Connector
from ..config.addresses import (
    check_cluster_options,
    check_exposure,
    check_listeners,
    control_weaknesses,
    has_security,
    is_authenticating,
)
from ..config.broker import BrokerConfig
from ..config.options import ConfigError, warn_of_no_effect
from ..controller.brokers import register_broker
from ..controller.cluster_log import RULES, ClusterLog
from ..controller.controller import Controller, ControllerUnavailable
from ..controller.features import SUPPORTED_FEATURES
from ..controller.producer_ids import ProducerIds
from ..coordinator.node_parts import NodeParts
from ..log import checkpoints
from ..log.files import CorruptLog, DiskFull, Files, StorageError, StorageFailed
from ..log.log import FlushMode
from ..metadata.live_config import LiveConfig
from ..metadata.records import BrokerConfigsChanged, BrokerState, FormatUpgraded
from ..network.control_port import ControlContext, ControlServer
from ..network.server import Server
from ..raft.cluster_secret import ClusterSecret, read_secret
from ..raft.leader import CHECK_QUORUM_MS
from ..raft.messages import UnknownRecord
from ..raft.metadata_log import METADATA_LOG, REMEDY
from ..raft.peers import CannotJoinCluster, ForeignDirectory, QuorumConfig
from ..raft.raft_log import RaftError
from ..raft.records import MetadataRecord
from ..replica.fetch_sessions import FetchSessions
from ..replica.housekeeping import Housekeeping
from ..replica.manager import ReplicaManager
from ..replica.movements import WatchedPartitions
from ..replica.problems import report_storage
from ..replica.store import PartitionStore
from ..requests.context import Context
from ..requests.coordinators import Coordinators
from ..requests.forwarding import answer_forwarded
from ..runtime.events import DECIDED_BY, RecentEvents
from ..runtime.process import ExpirationClock, WallClock
from ..runtime.refusal_log import RefusalLog
from ..security.problems import SecurityProblems
from .checkpointer import Checkpointer
from .data_dir import CannotLock, DataDir, data_dir_of
from .ports import NOT_BOUND, CannotListen, Ports
from .replica_host import ReplicaHost

if TYPE_CHECKING:
    from ..controller.broker_lifecycle import BrokerLifecycle
    from ..metrics.endpoints import Endpoints
    from ..network.control_security import ControlSecurity
    from .cluster_member import ClusterMember

_DAMAGED = (CorruptLog, checkpoints.CorruptCheckpoint, UnknownRecord)
_UNUSABLE = (StorageError, ForeignDirectory, OSError, RaftError, *_DAMAGED)
"""The errors that mean that a file in the data directory cannot be used."""
MAX_REPAIRS = 10
"""A process that finds damage in its metadata log more often exits: its disk is failing."""

log = logging.getLogger("minikafka.node")
cluster_log = logging.getLogger("minikafka.cluster")


class NodeError(Exception):
    """The node cannot start or continue; the message is one sentence for the user."""


class Node:
    """A broker with all its parts; a standalone node is also its own controller."""

    def __init__(
        self,
        config: BrokerConfig,
        *,
        files: Files | None = None,
        clock: WallClock | None = None,
        random: Random | None = None,
    ) -> None:
        self.config = config
        self.data_dir = data_dir_of(config)
        self.ports = Ports(config)
        self._files = files or Files()
        self._expiration_clock = self._new_expiration_clock(clock or WallClock())
        self._clock = self._expiration_clock.wall
        self._random = random or SystemRandom()
        self.events = RecentEvents(config.node_id, self._clock.now_ms())
        self.stopping: asyncio.Future[Exception | None]
        """Gets the failure that has ended the node, or None when its process asks it to stop."""
        self._secret: ClusterSecret | None = None
        self._damage: CorruptLog | None = None
        """Damage that was found in the open metadata log, until the log is set aside."""
        self._restarting: asyncio.Task[bool] | None = None
        """Stops and starts all parts after such damage; the result says whether they run."""
        self._repairs = 0
        """How often this process has set its metadata aside."""
        self._forget_parts()

    def _forget_parts(self) -> None:
        self._connector = self._control_connector = Connector()
        """They open all connections to other nodes: to their listener, and their control port."""
        self._control_security: ControlSecurity | None = None
        self._dir = DataDir(self._files, self.data_dir)
        self._endpoints: Endpoints | None = None
        """Metrics and health checks; None without `metrics`."""
        self._member: ClusterMember | None = None
        """This node's registration, heartbeats and replication; None for a standalone node."""
        self._broker_lifecycle: BrokerLifecycle | None = None
        self._has_parts = False
        """Whether the start has got as far as `_create_parts`."""
        self._starting: asyncio.Task[None] | None = None
        self.__dict__.pop("_context", None)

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
        self._loop = asyncio.get_running_loop()
        self.stopping = self._loop.create_future()
        _check_options(self.config)
        if path := self.config.cluster_secret_file:
            self._secret = read_secret(path, is_optional=self.config.cluster_secret_optional)
        await self._start_parts()

    async def _start_parts(self) -> None:
        """Start all parts, and again if the metadata log turns out to be damaged meanwhile."""
        self._server = Server(self.config, self._loop, self._secret)
        self._control = ControlServer(self._loop)
        self._problems = SecurityProblems(control_weaknesses(self.config))
        self._secure_connectors()
        if self.config.metrics:
            self._endpoints = _new_endpoints(self._server)
        try:
            await self._run_unless_failed(self._start_up())
        except BaseException as error:
            if isinstance(error, StorageFailed):
                self._dir.forget_run()
            await self._shut_down(is_clean=False)
            if isinstance(error, _UNUSABLE):
                raise NodeError(f"data directory {self.data_dir}: {error}") from error
            if isinstance(error, CannotListen | CannotLock | CannotJoinCluster):
                raise NodeError(str(error)) from error
            raise
        if self._damage is not None:
            await self._start_again(is_clean=False)
        self._starting = None

    async def _start_again(self, *, is_clean: bool) -> None:
        await self._shut_down(is_clean=is_clean)
        self._forget_parts()
        await self._start_parts()

    async def _restart(self) -> bool:
        try:
            await self._start_again(is_clean=True)
        except (NodeError, ConfigError, *_UNUSABLE) as error:
            self.fail(error)
            return False
        self._restarting = None
        log.info("node %d has copied the metadata, and serves clients again", self.config.node_id)
        return True

    async def stop(self) -> None:
        """Stop cleanly: flush all records, and write the clean marker; raises StorageError."""
        if not self.stopping.done():
            self.stopping.set_result(None)
        if self._restarting is not None and not await self._restarting:
            return
        if self._endpoints is not None:
            self._endpoints.stopping()
        if self._member is not None:
            await self._member.leave()
        await self._shut_down(is_clean=True)

    def fail(self, failure: Exception) -> None:
        """Stop at once, without further responses, after a failure that affects all clients."""
        if isinstance(failure, StorageFailed):
            self._dir.forget_run()
        elif self.stopping.done():
            return  # The node is stopping anyway.
        self._server.abort()
        self._control.close()
        if not self.stopping.done():
            self.stopping.set_result(failure)

    def _controller_failed(self, failure: Exception) -> None:
        """Begin to repair a damaged metadata log; any other failure ends the node."""
        if not isinstance(failure, CorruptLog):
            self.fail(failure)
        elif not self._quorum_config().is_replaceable:
            self.fail(NodeError(f"{failure}; {REMEDY}"))
        elif self._repairs >= MAX_REPAIRS and self._damage is None:
            self.fail(NodeError(f"{failure}; after {MAX_REPAIRS} repairs, replace the disk"))
        elif self._damage is None and not self.stopping.done():
            log.error("%s; the node stops serving, and repairs its metadata", failure)
            self._damage = failure
            self._control.close()
            if self._starting is not None:
                self._starting.cancel()
            else:
                self._restarting = self._loop.create_task(self._restart())

    async def _start_up(self) -> None:
        await self.ports.bind(self._server, self._control, self._endpoints)
        self._dir.open(self.config.node_id, self.config.cluster_id)
        self._create_parts()
        context = self._context
        self._add_gate(context)
        self._secure_control_port(context)
        if self.config.is_clustered:
            await self._join_cluster(context)
        await self._open_partitions()
        self._checkpointer.start()
        await self._server.serve(context)
        if self._control_security is not None:
            self._control_security.open()
        if self._member is None:
            await self._control.serve(self._control_context())
        else:
            await self._member.finish_start()
        self._housekeeping.start()
        if self._endpoints is not None:
            self._endpoints.started(self._connector)

    async def _shut_down(self, *, is_clean: bool) -> None:
        """Stop all parts. An incomplete start ends without the steps that write or respond."""
        if self._has_parts:
            await self._checkpointer.stop()
        await self._server.stop_reading()
        if self._member is not None:
            await self._member.stop()
        await self._control.stop()
        if self._has_parts:
            await self._housekeeping.stop()
            await self._coordinators.stop()
            if is_clean:
                await self._replicas.flush_all()
            self._replicas.stop()
        if is_clean:
            self._server.stop()
        else:
            self._server.abort()
        if self._broker_lifecycle is not None:
            self._broker_lifecycle.end()
        if is_clean or self._member is not None:  # Alone, closing would finish its commands.
            await self._controller.close()
        if is_clean:
            await self._checkpointer.close_logs()
            self._dir.write_clean_marker(self._broker_epoch())
        if self._endpoints is not None:
            await self._endpoints.stop()
        self._dir.unlock()

    async def _run_unless_failed(self, work: Coroutine[None, None, None]) -> None:
        """Run `work`, which may wait for other nodes forever, until a failure or new damage."""
        working = self._starting = self._loop.create_task(work)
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
            has_message = isinstance(failure, CannotJoinCluster)
            raise (
                failure if has_message else NodeError(f"data directory {self.data_dir}: {failure}")
            )
        if not (is_ended and self._damage is not None):
            working.result()

    def _open_metadata(self) -> Controller:
        """Open the metadata log; replace a damaged one by an empty one, if the cluster can."""
        damage, self._damage = self._damage, None
        try:
            if damage is not None:
                raise damage
            return self._open_controller()
        except (CorruptLog, checkpoints.CorruptCheckpoint) as error:
            if not self._quorum_config().is_replaceable:
                raise NodeError(f"data directory {self.data_dir}: {error}; {REMEDY}") from error
            log.error(
                "%s; copying the metadata from the other nodes; any old files are in %s",
                error,
                self._dir.set_metadata_aside(self._random),
            )
            self._repairs += 1
        return self._open_controller()

    def _open_controller(self) -> Controller:
        return Controller.open(
            self._files,
            self.data_dir,
            self._clock,
            self._random,
            self._dir.checkpoints.find(METADATA_LOG),
            self._quorum_config(),
            on_failure=self._controller_failed,
            before_request=self._start_broker_lifecycle,
        )

    def _create_parts(self) -> None:
        """Load the metadata log, and create the parts that need the data directory."""
        files, node_id = self._files, self.config.node_id
        self._controller = controller = self._open_metadata()
        if registered := controller.image.brokers.get(node_id):
            self._dir.check_clean_marker(registered.epoch)
        controller.listeners.append(self._reload_options)
        controller.replica_limits.by_broker[node_id] = files.max_open_logs()
        self._producer_ids = ProducerIds(controller, node_id)
        self._replicas = replicas = ReplicaManager(files, self._loop, self.fail)
        replicas.faults.replaced_replicas = self._repairs
        config = replace(self.config, ignores_case=self._dir.ignores_case())
        self._live = live = LiveConfig(config, controller.image)
        self._store = store = PartitionStore(
            files,
            self.data_dir,
            self._clock,
            self._dir.checkpoints,
            flush=cast(FlushMode, config.flush),
            is_clean=self._dir.is_clean,
            is_foreign=self._dir.is_of_other_release(),
            max_lag_ms=config.replica_lag_time_max_ms,
            topic_names=controller.image.topic_names,
        )
        self._housekeeping = Housekeeping(
            lambda: live.config, files, replicas, store, self._expiration_clock
        )
        self._housekeeping.verify_node = self._verify_own_files
        self._coordinators = self._new_coordinators()
        self._replica_host = ReplicaHost(
            node_id, controller.image, live, store, replicas, self._coordinators, self.fail
        )
        self._checkpointer = Checkpointer(
            live,
            self._dir.checkpoints,
            controller,
            replicas,
            store,
            self._replica_host,
            self._expiration_clock,
            self.fail,
        )
        self._has_parts = True

    def _new_expiration_clock(self, system: WallClock) -> ExpirationClock:
        if not self.config.is_clustered:
            return ExpirationClock(system)
        from .cluster_clock import ClusterClock  # Imported on use: a lone node cannot compare.

        clock = ClusterClock(system)
        expiration_clock = ExpirationClock(clock)
        clock.before_comparing = expiration_clock.watch
        return expiration_clock

    def _verify_own_files(self) -> Generator[int]:
        """Check the files of the node as a whole, as steps of the background pass."""
        yield from self._controller.verify()
        for path in (*self._dir.restore_files(), *self._controller.quorum.restore_files()):
            log.warning("wrote %s again, which was damaged, missing or outdated", path)
            self._store.rebuilt_files += 1

    def _new_coordinators(self) -> Coordinators:
        parts = NodeParts(
            connector=self._connector,
            config=self.config,
            image=self._controller.image,
            group_config=self._live.of_group,
            replicas=self._replicas,
            clock=self._clock,
            expiration_clock=self._expiration_clock,
            random=self._random,
            loop=self._loop,
            group_loop=self._group_loop,
            take_producer_id=self._producer_ids.take,
            create_topic=self._create_topic,
            local_coordinator=lambda topic: self._coordinators.by_topic[topic].start(),
        )
        self._controller.listeners.append(lambda _record, _offset: parts.metadata_changed())
        return Coordinators(parts, self._live)

    async def _create_topic(self, name: str, configs: Mapping[str, str]) -> None:
        from ..requests.topic_creation import create_topic  # Imported on use, for a fast start.

        await create_topic(name, configs, self._context)

    def _quorum_config(self) -> QuorumConfig:
        config, identity = self.config, self._dir.identity
        cluster_id = identity.cluster_id or config.cluster_id
        if not config.is_clustered:
            return QuorumConfig(config.node_id, cluster_id=cluster_id, secret=self._secret)
        # A voter is a node together with its disk, so the disk needs an id before the first vote.
        return QuorumConfig(
            config.node_id,
            identity.ensure_directory_id(self._random),
            cluster_id,
            config.voter_addresses,
            tuple(config.join_addresses),
            self._secret,
            is_member=bool(identity.cluster_id),
            connector=self._control_connector,
        )

    def _control_context(self) -> ControlContext:
        watched = WatchedPartitions(self._replicas, self._clock, self._loop)
        return ControlContext(
            self._controller,
            self._replicas,
            self.events,
            watched,
            self._secret,
            self._control_security,
            self._problems,
            self._coordinators.describe_windows,
            lambda: report_storage(self._replicas, self._store),
        )

    def _secure_connectors(self) -> None:
        """Give the connectors the security of their listeners; raises ConfigError."""
        if (admission := self._server.admission) is not None:
            from ..security.node_connector import node_connectors  # Imported on use.

            self._connector, self._control_connector = node_connectors(
                self.config, admission.listeners, admission.node_password, self._problems
            )

    def _secure_control_port(self, context: Context) -> None:
        if has_security(self.config):
            from ..network.control_security import ControlSecurity  # Imported on use.

            self._control_security = ControlSecurity(context, self._server.admission)

    @cached_property
    def _context(self) -> Context:
        return Context(
            self._live,
            self._controller,
            self._producer_ids,
            self._replicas,
            self._store,
            self._housekeeping,
            FetchSessions(self.config.max_incremental_fetch_session_cache_slots, self._random),
            self._coordinators,
            self._clock,
            RefusalLog(self._loop.time),
            self.ports.clients,
            self.ports.advertised,
            self.ports.advertised_control,
        )

    def _add_gate(self, context: Context) -> None:
        """Check the permissions of requests, if the node has ACLs or authenticates clients.

        The checks need all committed ACLs, so no request is served until the metadata is loaded.
        """
        config = self.config
        authenticating = {each for each in self.ports.clients if is_authenticating(config, each)}
        if config.authorizer_class_name or authenticating:
            from ..requests.gate import Gate  # Imported on use: most nodes need none of it.

            dispatcher = self._server.dispatcher
            gate = Gate(dispatcher, context, authenticating, self._loop.time)
            dispatcher.before.insert(0, gate.check)

    async def _join_cluster(self, context: Context) -> None:
        """Join the cluster; return when all committed metadata is applied."""
        from .cluster_member import ClusterMember  # Imported on use: a lone node needs none of it.

        self._start_broker_lifecycle()
        self._member = ClusterMember(
            self._live,
            self._controller,
            self._replicas,
            self._replica_host,
            self._clock,
            self._random,
            self._loop,
            self._connector,
            on_replaced=self.fail,
        )
        self._controller.request_handlers[Forward] = lambda question, _: answer_forwarded(
            question, self._server.dispatcher, context
        )
        await self._control.serve(self._control_context())
        self._member.log_delays()
        if not self._controller.end_offset and set(self._store.names_on_disk()) - {METADATA_LOG}:
            # A replaced controller may not have resigned yet. This node has forgotten the epoch,
            # and by that controller's metadata it would take its newest partitions for strays.
            await asyncio.sleep(CHECK_QUORUM_MS / 1000)
        await self._controller.start()
        # Save the id at once: an empty node that has reached a cluster never creates another one.
        self._dir.identity.join_cluster(await self._controller.wait_for_cluster(), self._random)
        await self._controller.wait_until_caught_up()
        self._dir.identity.join_cluster(self._controller.image.cluster_id, self._random)

    async def _open_partitions(self) -> None:
        """Open this node's partitions, and register with the controller."""
        previous_epoch = self._dir.take_clean_marker()
        for complaint in self._live.invalid_options():
            log.warning(
                "ignoring a dynamic option that this version does not accept: %s", complaint
            )
        if self._member is not None:
            # The metadata loaded from disk may name this node as a leader although others have
            # taken over.
            self._replicas.suspend(is_suspended=True)
        await self._replica_host.remove_deleted(self._controller.find_deleted_topics)
        self._replica_host.open_all()
        self._warn_of_file_limit()
        self._controller.prepare = self._replica_host.prepare
        self._controller.listeners.append(lambda record, _: self._replica_host.apply(record))
        self._controller.listeners.append(self._checkpoint_new_format)
        self._log_cluster_changes()
        # Read this after opening the partitions, since recovery may have set records aside.
        is_lossless = self._dir.is_lossless() and not self._replica_host.has_damaged_replica
        if self._member is None:
            await self._register_alone(is_lossless)
        else:
            await self._member.start(
                self.ports.advertised,
                is_lossless=is_lossless,
                previous_epoch=previous_epoch,
            )
        # A partition that could not be opened still has the derived files of the other release.
        self._store.is_foreign &= bool(self._replicas.unserved)
        self._dir.note_run(self.config.flush, is_of_other_release=self._store.is_foreign)
        with suppress(DiskFull):  # The regular checkpoints try again, and log it.
            await self._checkpointer.save()
        if self.stopping.done():
            raise NodeError(f"data directory {self.data_dir}: {self.stopping.result()}")

    def _warn_of_file_limit(self) -> None:
        count = len(self._replicas.partitions) + len(self._replicas.unserved)
        if count > (limit := self._files.max_open_logs()):
            log.warning(
                "this node has %d replicas, but its limit of open files allows only %d: it gets no "
                "new ones and may reject connections; raise that limit (ulimit -n)",
                count,
                limit,
            )

    def _reload_options(self, record: MetadataRecord, offset: int) -> None:
        """Apply changed dynamic options, also those that changed while this node was away."""
        del offset
        if isinstance(record, BrokerConfigsChanged):
            known = set(self._live.config.contradictions())
            self._live.reload()
            for warning in set(self._live.config.contradictions()) - known:
                log.warning("options contradict each other: %s", warning)

    def _checkpoint_new_format(self, record: MetadataRecord, offset: int) -> None:
        """Save that a new format is committed, so that earlier releases refuse to start."""
        del offset
        if isinstance(record, FormatUpgraded):
            self._checkpointer.checkpoint_soon()

    def _log_cluster_changes(self) -> None:
        """Log the changes of the cluster from now on, except that a lone node elects itself."""
        controller = self._controller
        changes = ClusterLog(controller.image, self.config.node_id)

        def log_change(record: MetadataRecord, offset: int) -> None:
            text = changes.describe(record, is_controller=controller.is_active)
            if text is not None and (self.config.is_clustered or controller.is_active):
                extra = {DECIDED_BY: RULES.get(type(record))}
                cluster_log.log(changes.level_of(record), "%s", text, extra=extra)

        controller.listeners.append(log_change)

    async def _register_alone(self, is_lossless: bool) -> None:
        """Start the controller of a standalone node, and register this broker with it."""
        controller, node_id = self._controller, self.config.node_id
        await controller.start()
        self._dir.identity.join_cluster(await controller.wait_for_cluster(), self._random)
        features = tuple(SupportedFeature(*each) for each in SUPPORTED_FEATURES.items())
        # No other node needs the incarnation and the addresses.
        registration = RegisterBroker(
            node_id, "", "", 0, "", 0, is_lossless=is_lossless, features=features
        )
        decision = await controller.submit(
            lambda image: register_broker(
                image, self._live.config, registration, controller.end_offset, BrokerState.UNFENCED
            )
        )
        if decision.error_code:
            raise StorageError(decision.message)

    def _broker_epoch(self) -> int:
        """Return the epoch of this broker's registration."""
        if self._member is not None:
            return self._member.broker_epoch
        return self._controller.image.brokers[self.config.node_id].epoch

    def _start_broker_lifecycle(self) -> None:
        """Create the part that serves brokers while this node is the active controller.

        A node in a cluster calls this at its start, and a standalone node at the first request that
        needs it.
        """
        if self._broker_lifecycle is None:
            from ..controller.broker_lifecycle import BrokerLifecycle  # Imported on use.

            node_id = self.config.node_id
            self._broker_lifecycle = BrokerLifecycle(self._controller, self._live, node_id)

    @property
    def _group_loop(self) -> asyncio.AbstractEventLoop:
        """The event loop that runs the timers of consumer groups."""
        return self._loop


def _check_options(config: BrokerConfig) -> None:
    """Warn of doubtful options; raises ConfigError for addresses that the node must not use."""
    for warning in warn_of_no_effect(BrokerConfig, config.texts_set()):
        log.warning("%s", warning)
    for problem in config.contradictions():
        log.warning("options contradict each other: %s", problem)
    check_listeners(config)
    check_cluster_options(config)
    check_exposure(config)


def _new_endpoints(server: Server) -> "Endpoints":
    """Create the port for metrics; raises ConfigError if a package for it is missing."""
    try:
        from ..metrics.endpoints import Endpoints  # Imported on use: the package is optional.
    except ModuleNotFoundError as error:
        if error.name != "prometheus_client":
            raise
        raise ConfigError(
            f"--metrics needs the package prometheus-client: {how_to_install('prometheus-client')}"
        ) from error
    return Endpoints(server)

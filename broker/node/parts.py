"""The parts of a node: creates and connects them, and starts and stops them in order.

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
respond. Parts are started once: a node that starts again creates new ones.
"""

import asyncio
import logging
from collections.abc import Callable, Generator, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import cached_property
from random import Random
from typing import TYPE_CHECKING, cast

from ...hosting.installation import how_to_install
from ...hosting.system.files import HAS_DEVICE_NAMES
from ...protocol.control import Forward, LinkReport, RegisterBroker, StorageReport, SupportedFeature
from ...protocol.lazy_dataclass import dataclass
from ...protocol.node_proof import ClusterSecret
from ...transport.connector import Connector
from ..config.broker import BrokerConfig
from ..config.options import ConfigError
from ..controller.brokers import register_broker
from ..controller.catching_up import CatchingUp
from ..controller.cluster_log import RULES, ClusterLog
from ..controller.command import LongCommand
from ..controller.controller import Controller
from ..controller.features import SUPPORTED_FEATURES
from ..controller.producer_ids import ProducerIds
from ..controller.restores import skip_leader_epochs
from ..coordinator.node_parts import NodeParts
from ..log import checkpoints
from ..log.files import CorruptLog, DiskFull, Files, StorageError
from ..log.log import FlushMode
from ..metadata.live_config import LiveConfig
from ..metadata.records import BrokerConfigsChanged, BrokerState, FormatUpgraded
from ..network.control_port import ControlContext, ControlServer
from ..network.server import Server
from ..raft.metadata_log import METADATA_LOG, REMEDY
from ..raft.peers import QuorumConfig
from ..raft.records import MetadataRecord
from ..raft.timeouts import Timeouts
from ..replica.fetch_sessions import FetchSessions
from ..replica.housekeeping import Housekeeping
from ..replica.implicit_sessions import ImplicitSessions
from ..replica.lease.confirmation import Confirmations
from ..replica.manager import ReplicaManager
from ..replica.movements import WatchedPartitions
from ..replica.problems import report_storage
from ..replica.store import PartitionStore
from ..requests.context import Context
from ..requests.coordinators import Coordinators
from ..requests.forwarding import answer_forwarded
from ..runtime.events import DECIDED_BY, RecentEvents
from ..runtime.process import ExpirationClock
from ..runtime.refusal_log import RefusalLog
from ..security.entrances import control_weaknesses, has_security, is_authenticating
from ..security.problems import SecurityProblems
from .checkpointer import Checkpointer
from .data_dir import DataDir
from .hooks import Hooks
from .ports import Ports
from .replica_host import ReplicaHost

if TYPE_CHECKING:
    from ..controller.broker_lifecycle import BrokerLifecycle
    from ..metrics.endpoints import Endpoints
    from ..security.control_security import ControlSecurity
    from .cluster_member import ClusterMember

log = logging.getLogger("minikafka.node")
cluster_log = logging.getLogger("minikafka.cluster")


class NodeError(Exception):
    """The node cannot start or continue; the message is one sentence for the user."""


@dataclass(slots=True, kw_only=True)
class Lasting:
    """What the parts get from their node, and what outlasts them when it starts again."""

    config: BrokerConfig
    data_dir: str
    ports: Ports
    events: RecentEvents
    files: Files
    expiration_clock: ExpirationClock
    random: Random
    hooks: Hooks
    secret: ClusterSecret | None
    stopping: asyncio.Future[Exception | None]
    fail: Callable[[Exception], None]
    """Ends the node at once."""
    repairs: int = 0
    """How often the start has repaired the metadata log."""


class Parts:
    """All parts of a node, from a start to the next stop."""

    def __init__(self, node: Lasting) -> None:
        """Create the parts that need no data directory; raises ConfigError."""
        self._node = node
        self._loop = asyncio.get_running_loop()
        self.config, self.data_dir = node.config, node.data_dir
        self.files, self.clock = node.files, node.expiration_clock.wall
        self._dir = DataDir(self.files, self.data_dir)
        self.server = Server(self.config, self._loop, node.secret)
        self.control = ControlServer(self._loop)
        self.control_security: ControlSecurity | None = None
        self._problems = SecurityProblems(control_weaknesses(self.config))
        self.connector = self.control_connector = Connector()
        """They open all connections to other nodes: to their listener, and their control port."""
        self._secure_connectors()
        self._endpoints = _new_endpoints(self.server) if self.config.metrics else None
        """Metrics and health checks."""
        self.member: ClusterMember | None = None
        """This node's registration, heartbeats and replication; None for a standalone node."""
        self._broker_lifecycle: BrokerLifecycle | None = None
        self.is_complete = False
        """Whether the start has got as far as `_create_parts`."""

    async def start(self) -> bool:
        """Start all parts; this may wait for other nodes forever.

        Returns False if it has only repaired the metadata log, which new parts must then load.
        """
        await self._node.ports.bind(self.server, self.control, self._endpoints)
        self._dir.open(self.config.node_id, self.config.cluster_id)
        self._create_parts()
        context = self._context
        self._add_gate(context)
        self._secure_control_port(context)
        if self.controller.damage:
            await self._repair_metadata()
            return False
        if self.config.is_clustered:
            await self._join_cluster(context)
        await self._open_partitions()
        self._install_hooks()
        self.checkpointer.start()
        await self.server.serve(context)
        if self.control_security is not None:
            self.control_security.open()
        if self.member is None:
            await self.control.serve(self.control_context())
        else:
            await self.member.finish_start()
            await self.replica_host.wait_for_log_starts()
        self.housekeeping.start()
        if self._endpoints is not None:
            self._endpoints.started(self.connector)
        return True

    async def stop(self, *, is_clean: bool) -> None:
        """Stop all parts. An incomplete start ends without the steps that write or respond."""
        if self.is_complete:
            await self.checkpointer.stop()
        await self.server.stop_reading()
        if self.member is not None:
            await self.member.stop()
        await self.control.stop()
        if self.is_complete:
            await self.replica_host.stop()
            await self.housekeeping.stop()
            self.confirmations.stop()
            await self.coordinators.stop()
            if is_clean:
                await self.replicas.flush_all()
            self.replicas.stop()
        if is_clean:
            self.server.stop()
        else:
            self.server.abort()
        if self._broker_lifecycle is not None:
            self._broker_lifecycle.end()
        if is_clean or self.member is not None:  # Alone, closing would finish its commands.
            await self.controller.close()
        if is_clean:
            await self.checkpointer.close_logs()
            self._dir.write_clean_marker(self._broker_epoch())
        if self._endpoints is not None:
            await self._endpoints.stop()
        self._dir.unlock()

    async def hand_over(self) -> None:
        """Before a clean stop, let other nodes take over the leadership, if there are any."""
        if self._endpoints is not None:
            self._endpoints.stopping()
        if self.member is not None:
            await self.member.leave()

    def close_ports(self) -> None:
        """Close all connections at once, without further responses."""
        self.server.abort()
        self.control.close()

    def forget_run(self) -> None:
        """After a failure of the disk, let the next start assume that records may be lost."""
        self._dir.forget_run()

    def _install_hooks(self) -> None:
        hooks = self._node.hooks
        self.controller.prepare = hooks.prepare or self.controller.prepare
        self.controller.amend = hooks.amend
        self.replicas.before_append = hooks.before_append
        self.housekeeping.first_check_ms = hooks.first_retention_check_ms

    def _open_metadata(self) -> Controller:
        """Open the metadata log; a damaged one is opened for its repair."""
        try:
            try:
                return self._open_controller()
            except CorruptLog as damage:
                if self.quorum_config().is_only_voter:
                    raise
                log.error("the metadata log is damaged: %s; the start waits for its repair", damage)
                return self._open_controller(is_damaged=True)
        except (CorruptLog, checkpoints.CorruptCheckpoint) as error:
            self._become_new_disk(error)
        return self._open_controller()

    async def _repair_metadata(self) -> None:
        """Exchange batches of the metadata log with the other nodes, until it is whole."""
        await self.control.serve(self.control_context())
        try:
            await self.controller.repair_before_start(is_end_saved=self._dir.has_all_writes())
        except CorruptLog as error:
            self._become_new_disk(error)
        finally:
            await self.controller.close()
        self._node.repairs += 1

    def _become_new_disk(self, error: Exception) -> None:
        """Give up the metadata log and the vote, if the cluster can elect without them."""
        if not self.quorum_config().is_replaceable:
            raise NodeError(f"data directory {self.data_dir}: {error}; {REMEDY}") from error
        log.error(
            "%s; copying the metadata from the other nodes; any old files are in %s",
            error,
            self._dir.set_metadata_aside(self._node.random),
        )

    def _open_controller(self, *, is_damaged: bool = False) -> Controller:
        return Controller.open(
            self.files,
            self.data_dir,
            self.clock,
            self._node.random,
            self._dir.checkpoints.find(METADATA_LOG),
            self.quorum_config(),
            on_failure=self._node.fail,
            is_damaged=is_damaged,
            before_request=self._start_broker_lifecycle,
        )

    def _create_parts(self) -> None:
        """Load the metadata log, and create the parts that need the data directory."""
        files, node_id = self.files, self.config.node_id
        self.controller = controller = self._open_metadata()
        if registered := controller.image.brokers.get(node_id):
            self._dir.check_clean_marker(registered.epoch)
        controller.listeners.append(self._reload_options)
        controller.replica_limits.by_broker[node_id] = files.max_open_logs()
        self._producer_ids = ProducerIds(controller, node_id)
        self.replicas = replicas = ReplicaManager(files, self._loop, self._node.fail, self.clock)
        replicas.faults.repaired_replicas = self._node.repairs
        controller.on_repaired = replicas.faults.count_repair
        config = replace(
            self.config, ignores_case=self._dir.ignores_case(), has_device_names=HAS_DEVICE_NAMES
        )
        self.live = live = LiveConfig(config, controller.image)
        self.store = store = PartitionStore(
            files,
            self.data_dir,
            self.clock,
            self._dir.checkpoints,
            flush=cast(FlushMode, config.flush),
            is_clean=self._dir.is_clean,
            is_foreign=self._dir.is_of_other_release(),
            max_lag_ms=config.replica_lag_time_max_ms,
            topic_names=controller.image.topic_names,
        )
        self._catch_up = CatchingUp(controller).catch_up
        self.housekeeping = Housekeeping(
            lambda: live.config, files, replicas, store, self._node.expiration_clock, self._catch_up
        )
        self.housekeeping.verify_node = self._verify_own_files
        self.confirmations = self._new_confirmations()
        self.coordinators = self._new_coordinators()
        self.replica_host = ReplicaHost(
            node_id,
            controller.image,
            live,
            store,
            replicas,
            self.coordinators,
            self.connector,
            self._node.fail,
        )
        self.checkpointer = Checkpointer(
            live,
            self._dir,
            controller,
            replicas,
            store,
            self.replica_host,
            self._node.expiration_clock,
            self._node.fail,
        )
        self.is_complete = True

    def _verify_own_files(self) -> Generator[int]:
        """Check the files of the node as a whole, as steps of the background pass."""
        yield from self.controller.verify()
        for path in (*self._dir.restore_files(), *self.controller.quorum.restore_files()):
            log.warning("wrote %s again, which was damaged, missing or outdated", path)
            self.store.rebuilt_files += 1

    def _new_confirmations(self) -> Confirmations:
        node_id, image = self.config.node_id, self.controller.image
        confirmations = Confirmations(
            node_id, image, lambda: self.coordinators.parts.brokers, self._loop
        )
        self.replicas.on_role_change = confirmations.roles_changed
        return confirmations

    def _new_coordinators(self) -> Coordinators:
        parts = NodeParts(
            connector=self.connector,
            config=self.config,
            image=self.controller.image,
            catch_up=self._catch_up,
            group_config=self.live.of_group,
            replicas=self.replicas,
            confirmations=self.confirmations,
            clock=self.clock,
            expiration_clock=self._node.expiration_clock,
            random=self._node.random,
            loop=self._loop,
            group_loop=self._node.hooks.group_loop(),
            take_producer_id=self._producer_ids.take,
            create_topic=self._create_topic,
            local_coordinator=lambda topic: self.coordinators.by_topic[topic].start(),
        )
        self.controller.listeners.append(lambda _record, _offset: parts.metadata_changed())
        self.replicas.on_suspended = parts.leaders_changed
        return Coordinators(parts, self.live)

    async def _create_topic(self, name: str, configs: Mapping[str, str]) -> None:
        from ..requests.topic_creation import create_topic  # Imported on use, for a fast start.

        await create_topic(name, configs, self._context)

    def quorum_config(self) -> QuorumConfig:
        """Return the voters, and the place of this node among them."""
        config, identity = self.config, self._dir.identity
        alone = QuorumConfig(
            config.node_id,
            cluster_id=identity.cluster_id or config.cluster_id,
            secret=self._node.secret,
            segment_bytes=config.metadata_log_segment_bytes,
            snapshot_interval_bytes=config.metadata_log_max_record_bytes_between_snapshots,
        )
        if not config.is_clustered:
            return alone
        # A voter is a node together with its disk, so the disk needs an id before the first vote.
        return replace(
            alone,
            directory_id=identity.ensure_directory_id(self._node.random),
            voters=config.voter_addresses,
            join=tuple(config.join_addresses),
            is_member=bool(identity.cluster_id),
            connector=self.control_connector,
            timeouts=self._raft_timeouts(),
        )

    def _raft_timeouts(self) -> Timeouts:
        return Timeouts(
            self.config.controller_quorum_election_timeout_ms,
            self.config.controller_quorum_fetch_timeout_ms,
            self.config.controller_quorum_request_timeout_ms,
            self.config.controller_quorum_retry_backoff_ms,
        )

    def control_context(self) -> ControlContext:
        """Return the parts that the control port uses."""
        watched = WatchedPartitions(self.replicas, self.clock, self._loop)
        return ControlContext(
            self.controller,
            self.replicas,
            self._node.events,
            watched,
            self._node.secret,
            self.control_security,
            self._problems,
            self.coordinators.describe_windows,
            self._report_storage,
            self._check_links,
        )

    async def _check_links(self) -> LinkReport:
        from ..peers.links import check_links  # Imported on use.

        image = self.controller.image
        return await check_links(self.config, image, self.connector, self.control_connector)

    def _report_storage(self) -> StorageReport:
        if self.checkpointer.is_started:
            self.checkpointer.check_files()
        return report_storage(self.replicas, self.store, self.controller.damage)

    def _secure_connectors(self) -> None:
        """Give the connectors the security of their listeners; raises ConfigError."""
        if (admission := self.server.admission) is not None:
            from ..security.node_connector import node_connectors  # Imported on use.

            self.connector, self.control_connector = node_connectors(
                self.config, admission.listeners, admission.node_password, self._problems
            )

    def _secure_control_port(self, context: Context) -> None:
        if has_security(self.config):
            from ..security.control_security import ControlSecurity  # Imported on use.

            self.control_security = ControlSecurity(context, self.server.admission)

    @cached_property
    def _context(self) -> Context:
        ports, slots = self._node.ports, self.config.max_incremental_fetch_session_cache_slots
        return Context(
            live=self.live,
            controller=self.controller,
            producer_ids=self._producer_ids,
            replicas=self.replicas,
            confirmations=self.confirmations,
            store=self.store,
            housekeeping=self.housekeeping,
            fetch_sessions=FetchSessions(slots, self._node.random),
            implicit_sessions=ImplicitSessions(slots),
            coordinators=self.coordinators,
            clock=self.clock,
            refusals=RefusalLog(self._loop.time),
            listeners=ports.clients,
            advertised=ports.advertised,
            control=ports.advertised_control,
        )

    def _add_gate(self, context: Context) -> None:
        """Check the permissions of requests, if the node has ACLs or authenticates clients.

        The checks need all committed ACLs, so no request is served until the metadata is loaded.
        """
        config = self.config
        authenticating = {
            each for each in self._node.ports.clients if is_authenticating(config, each)
        }
        if config.authorizer_class_name or authenticating:
            from ..requests.gate import Gate  # Imported on use: most nodes need none of it.

            dispatcher = self.server.dispatcher
            gate = Gate(dispatcher, context, authenticating, self._loop.time)
            dispatcher.before.insert(0, gate.check)

    async def _join_cluster(self, context: Context) -> None:
        """Join the cluster; return when all committed metadata is applied."""
        from .cluster_member import ClusterMember  # Imported on use: a lone node needs none of it.

        self._start_broker_lifecycle()
        self.member = ClusterMember(
            self.live,
            self.controller,
            self.replicas,
            self.replica_host,
            self.clock,
            self._node.random,
            self._loop,
            self.connector,
            self._producer_ids,
            on_replaced=self._node.fail,
        )
        self.controller.request_handlers[Forward] = lambda question, _: answer_forwarded(
            question, self.server.dispatcher, context
        )
        await self.control.serve(self.control_context())
        self.member.begin_start(self._node.hooks.on_wait)
        if not self.controller.end_offset and set(self.store.names_on_disk()) - {METADATA_LOG}:
            # A replaced controller may not have resigned yet. This node has forgotten the epoch,
            # and by that controller's metadata it would take its newest partitions for strays.
            await asyncio.sleep(self._raft_timeouts().check_quorum_ms / 1000)
        await self.controller.start()
        # Save the id at once: an empty node that has reached a cluster never creates another one.
        self._dir.identity.join_cluster(await self.controller.wait_for_cluster(), self._node.random)
        await self.controller.wait_until_caught_up()
        self._dir.identity.join_cluster(self.controller.image.cluster_id, self._node.random)

    async def _open_partitions(self) -> None:
        """Open this node's partitions, and register with the controller."""
        previous_epoch = self._dir.take_clean_marker()
        for complaint in self.live.invalid_options():
            log.warning(
                "ignoring a dynamic option that this version does not accept: %s", complaint
            )
        if self.member is not None:
            # The metadata loaded from disk may name this node as a leader although others have
            # taken over.
            self.replicas.lease.suspend(is_suspended=True)
        await self.replica_host.remove_deleted(self.controller.find_deleted_topics)
        await self.replica_host.forget_replaced(self.controller.find_created_topics)
        self.replica_host.open_all()
        self._warn_of_file_limit()
        self.controller.prepare = self.replica_host.prepare
        self.controller.listeners.append(lambda record, _: self.replica_host.apply(record))
        self.controller.listeners.append(self._checkpoint_new_format)
        self._log_cluster_changes()
        # Read this after opening the partitions, since recovery may have set records aside.
        is_lossless = self._dir.is_lossless()
        if self.member is None:
            await self._register_alone(is_lossless)
        else:
            await self.member.start(
                self._node.ports.advertised,
                is_lossless=is_lossless,
                previous_epoch=previous_epoch,
                restored_epoch=self._dir.restored_epoch,
            )
        self._dir.remove_restore_marker()
        # A partition that could not be opened still has the derived files of the other release.
        self.store.is_foreign &= bool(self.replicas.unserved)
        self._dir.note_run(self.config.flush, is_of_other_release=self.store.is_foreign)
        with suppress(DiskFull):  # The regular checkpoints try again, and log it.
            await self.checkpointer.save()
        if self._node.stopping.done():
            raise NodeError(f"data directory {self.data_dir}: {self._node.stopping.result()}")

    def _warn_of_file_limit(self) -> None:
        count = len(self.replicas.partitions) + len(self.replicas.unserved)
        if count > (limit := self.files.max_open_logs()):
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
            known = set(self.live.config.contradictions())
            self.live.reload()
            for warning in set(self.live.config.contradictions()) - known:
                log.warning("options contradict each other: %s", warning)

    def _checkpoint_new_format(self, record: MetadataRecord, offset: int) -> None:
        """Save that a new format is committed, so that a release without it refuses to start."""
        del offset
        if isinstance(record, FormatUpgraded):
            self.checkpointer.checkpoint_soon()

    def _log_cluster_changes(self) -> None:
        """Log the changes of the cluster from now on, except that a lone node elects itself."""
        controller = self.controller
        changes = ClusterLog(controller.image, self.config.node_id)

        def log_change(record: MetadataRecord, offset: int) -> None:
            text = changes.describe(record, is_controller=controller.is_active)
            if text is not None and (self.config.is_clustered or controller.is_active):
                extra = {DECIDED_BY: RULES.get(type(record))}
                cluster_log.log(changes.level_of(record), "%s", text, extra=extra)

        controller.listeners.append(log_change)

    async def _register_alone(self, is_lossless: bool) -> None:
        """Start the controller of a standalone node, and register this broker with it."""
        controller, node_id = self.controller, self.config.node_id
        await controller.start()
        self._dir.identity.join_cluster(await controller.wait_for_cluster(), self._node.random)
        features = tuple(SupportedFeature(*each) for each in SUPPORTED_FEATURES.items())
        # No other node needs the incarnation and the addresses.
        registration = RegisterBroker(
            broker_id=node_id,
            incarnation="",
            host="",
            port=0,
            is_lossless=is_lossless,
            features=features,
        )
        await self._commit(lambda image: skip_leader_epochs(image, self._dir.restored_epoch))
        await self._commit(
            lambda image: register_broker(
                image, self.live.config, registration, controller.end_offset, BrokerState.UNFENCED
            )
        )

    async def _commit(self, command: LongCommand) -> None:
        decision = await self.controller.submit(command)
        if decision.error_code:
            raise StorageError(decision.message)

    def _broker_epoch(self) -> int:
        """Return the epoch of this broker's registration."""
        if self.member is not None:
            return self.member.broker_epoch
        return self.controller.image.brokers[self.config.node_id].epoch

    def _start_broker_lifecycle(self) -> None:
        """Create the part that serves brokers while this node is the active controller.

        A node in a cluster calls this at its start, and a standalone node at the first request that
        needs it.
        """
        if self._broker_lifecycle is None:
            from ..controller.broker_lifecycle import BrokerLifecycle  # Imported on use.

            node_id = self.config.node_id
            self._broker_lifecycle = BrokerLifecycle(self.controller, self.live, node_id)


def _new_endpoints(server: Server) -> Endpoints:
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

"""One node: creates all parts of a broker, and starts and stops them in order.

    start   bind both addresses          first, so that a busy port changes nothing on disk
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
another process uses the node's id: only the registration shows that.

If the disk fails, the node ends at once: without further responses, without a clean marker, and
with exit status 1.
"""

import asyncio
import errno
import logging
import signal
from collections.abc import Awaitable, Callable, Coroutine
from contextlib import suppress
from dataclasses import replace
from functools import partial
from random import Random, SystemRandom
from typing import TYPE_CHECKING, TypeAlias, cast

from ..protocol.control import Forward, RegisterBroker, SupportedFeature
from ..transport.connection import SOFTWARE_VERSION
from ..transport.shared_port import refuse_shared_port
from . import process
from .addresses import (
    advertised_addresses,
    advertised_control_host,
    check_cluster_options,
    check_exposure,
    check_listeners,
    client_listeners,
    control_address,
    peer_address,
)
from .config import Address, BrokerConfig, format_address, parse_address
from .controller.brokers import register_broker
from .controller.cluster_log import RULES, ClusterLog
from .controller.configs import LiveConfig
from .controller.controller import Controller
from .controller.features import SUPPORTED_FEATURES
from .controller.producer_ids import ProducerIds
from .controller.records import BrokerConfigsChanged, BrokerState, FormatUpgraded
from .controller.topics import TRANSACTIONS_TOPIC
from .data_dir import DataDirIdentity
from .events import DECIDED_BY, RecentEvents
from .handlers.context import Context
from .handlers.forwarding import answer_forwarded
from .installation import how_to_install
from .kafka_directory import refuse_kafka_directory
from .log import checkpoints, last_run, unflushed
from .log.files import File, Files, StorageError, StorageFailed
from .log.log import FlushMode
from .log.offset_checkpoints import OffsetCheckpoints
from .log.recovery import Confirmed
from .log.scan import CorruptLog
from .network.control_port import ControlContext, ControlServer
from .network.server import Server
from .options import ConfigError, warn_of_no_effect
from .process import ExpirationClock, WallClock
from .raft.cluster_secret import ClusterSecret, read_secret
from .raft.messages import UnknownRecord
from .raft.metadata_log import METADATA_LOG
from .raft.peers import CannotJoinCluster, ForeignDirectory, QuorumConfig
from .raft.raft_log import RaftError
from .raft.records import MetadataRecord
from .refusal_log import RefusalLog
from .replica.fetch_sessions import FetchSessions
from .replica.housekeeping import Housekeeping
from .replica.manager import ReplicaManager
from .replica.movements import WatchedPartitions
from .replica.store import PartitionStore
from .replica_host import ReplicaHost

if TYPE_CHECKING:
    from .cluster_member import ClusterMember
    from .controller.broker_lifecycle import BrokerLifecycle
    from .group.coordinator import GroupCoordinator
    from .metrics.endpoints import Endpoints
    from .transaction.brokers import Brokers
    from .transaction.coordinator import TransactionCoordinator
    from .transaction.participation import Participation

LOCK_FILE = ".lock"
_DAMAGED = (CorruptLog, checkpoints.CorruptCheckpoint, UnknownRecord)
_UNUSABLE = (StorageError, ForeignDirectory, OSError, RaftError, *_DAMAGED)
"""The errors that mean that a file in the data directory cannot be used."""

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
        self.data_dir = config.data_dir or f"minikafka-data/node-{config.node_id}"
        self.client_addresses: dict[str, Address] = {}
        """The address on which each listener accepts clients, by the listener's name."""
        self.control_address = self.metrics_address = ("", 0)
        self._files = files or Files()
        self._clock = clock or WallClock()
        self._expiration_clock = ExpirationClock(self._clock)
        self._random = random or SystemRandom()
        self._events = RecentEvents(config.node_id, self._clock.now_ms())
        self._loop: asyncio.AbstractEventLoop
        self._stopping: asyncio.Future[Exception | None]
        self._checkpointing: asyncio.Task[None] | None = None
        self._checkpoint_is_due = asyncio.Event()
        self._lock: File | None = None
        self._identity: DataDirIdentity
        self._secret: ClusterSecret | None = None
        self._is_clean = False
        self._server: Server
        self._control: ControlServer
        self._endpoints: Endpoints | None = None
        """Metrics and health checks; None without `metrics`."""
        self._member: ClusterMember | None = None
        """This node's registration, heartbeats and replication; None for a standalone node."""
        self._replicas: ReplicaManager
        self._controller: Controller
        self._duties: BrokerLifecycle | None = None
        self._brokers: Brokers | None = None
        self._producer_ids: ProducerIds
        self._participation: Participation | None = None
        self._live: LiveConfig
        self._store: PartitionStore
        self._replica_host: ReplicaHost
        self._offset_checkpoints: OffsetCheckpoints
        self._housekeeping: Housekeeping

    @property
    def client_address(self) -> Address:
        """The address of the first listener for clients."""
        return next(iter(self.client_addresses.values()), ("", 0))

    async def start(self) -> None:
        """Start serving. Raises ConfigError or NodeError if the start is refused."""
        self._loop = loop = asyncio.get_running_loop()
        self._stopping = loop.create_future()
        for warning in warn_of_no_effect(BrokerConfig, self.config.texts_set()):
            log.warning("%s", warning)
        for problem in self.config.contradictions():
            log.warning("options contradict each other: %s", problem)
        self._server, self._control = Server(self.config, loop), ControlServer(loop)
        check_listeners(self.config)
        check_cluster_options(self.config)
        check_exposure(self.config)
        if self.config.metrics:
            self._endpoints = _new_endpoints(self._server)
        if self.config.cluster_secret_file:
            self._secret = read_secret(self.config.cluster_secret_file)
        try:
            await self._run_unless_failed(self._serve())
        except BaseException as error:
            if isinstance(error, StorageFailed) and self._lock is not None:
                self._forget_last_run()
            await self._abort_start()
            if isinstance(error, _UNUSABLE):
                raise NodeError(f"data directory {self.data_dir}: {error}") from error
            if isinstance(error, CannotJoinCluster):
                raise NodeError(str(error)) from error
            raise

    async def _run_unless_failed(self, work: Coroutine[None, None, None]) -> None:
        """Run `work`, but cancel it if the node fails: it may wait for other nodes forever."""
        working = self._loop.create_task(work)
        try:
            await asyncio.wait([working, self._stopping], return_when=asyncio.FIRST_COMPLETED)
        finally:
            working.cancel()
            await asyncio.wait([working])
        if working.cancelled() and self._stopping.done():
            failure = self._stopping.result()
            has_message = isinstance(failure, CannotJoinCluster)
            raise (
                failure if has_message else NodeError(f"data directory {self.data_dir}: {failure}")
            )
        working.result()

    async def _serve(self) -> None:
        await self._bind()
        await self._open()
        context = self._context()
        if self.config.is_clustered:
            await self._join_cluster(context)
        await self._open_partitions()
        self._checkpointing = self._loop.create_task(self._checkpoint_rounds())
        await self._server.serve(context)
        if self._member is None:
            await self._control.serve(self._control_context())
        else:
            await self._member.finish_start()
        self._housekeeping.start()
        if self._endpoints is not None:
            self._endpoints.started(self._replica_host)

    async def stop(self) -> None:
        """Stop cleanly: flush all records, and write the marker of a clean shutdown."""
        if self._endpoints is not None:
            self._endpoints.stopping()
        if self._member is not None:
            await self._member.leave()
        if self._checkpointing is not None:
            self._checkpointing.cancel()
            await asyncio.wait([self._checkpointing])
        await self._server.stop_reading()
        if self._member is not None:
            await self._member.stop()
        await self._control.stop()
        await self._housekeeping.stop()
        self._replica_host.resign()
        if self._brokers is not None:
            await self._brokers.stop()
        await self._replicas.flush_all()
        self._replicas.stop()
        self._server.stop()
        self._stop_duties()
        await self._controller.close()
        partitions = self._replicas.partitions.values()
        for partition in partitions:
            self._store.seal(partition)
        await self._replicas.flush(*partitions)
        await self._store.save_epochs(partitions)
        for partition in partitions:
            partition.log.release_files()
        self._offset_checkpoints.save_now(self._checkpoint_rows(), self._replicas.unserved)
        marker = checkpoints.encode_clean_shutdown(self._broker_epoch())
        self._files.write_atomically(f"{self.data_dir}/{checkpoints.CLEAN_SHUTDOWN}", marker)
        if self._endpoints is not None:
            await self._endpoints.stop()
        if self._lock is not None:
            self._lock.close()

    async def run(self, on_ready: "OnReady | None" = None) -> int:
        """Run until SIGTERM, SIGINT or a failure, and return the exit status.

        Calls `on_ready` when clients can use the node.
        """
        self._events.install()
        if not await self._start_or_stop():
            return 0
        metrics = f"metrics {format_address(*self.metrics_address)}, " if self._endpoints else ""
        print(
            f"minikafka node {self.config.node_id} ready: "
            f"clients {self._describe_listeners()}, "
            f"controller {format_address(*self.control_address)}, {metrics}data {self.data_dir}",
            flush=True,
        )
        if on_ready is not None:
            on_ready(self)
        failure = await self._stopping
        if failure is not None:
            cause = "the disk failed, " if isinstance(failure, StorageFailed) else ""
            log.critical("%sthe node stops immediately: %s", cause, failure)
            return 1
        try:
            await self.stop()
        except StorageError as error:
            self._fail(error)
            log.error("unclean shutdown: %s; the next start will run log recovery", error)
            return 1
        return 0

    def _describe_listeners(self) -> str:
        addresses = self.client_addresses.items()
        if not self.config.listeners:
            return format_address(*self.client_address)
        return ", ".join(f"{format_address(*address)} ({name})" for name, address in addresses)

    async def _start_or_stop(self) -> bool:
        """Start the node; return False if a signal stops it before the start is complete."""
        loop = asyncio.get_running_loop()
        starting = loop.create_task(self.start())
        for number in (signal.SIGTERM, signal.SIGINT):
            loop.add_signal_handler(number, self._stop_soon, starting)
        try:
            await starting
        except asyncio.CancelledError:
            return False
        return True

    def _stop_soon(self, starting: "asyncio.Task[None]") -> None:
        if not starting.done():
            starting.cancel()
        elif not self._stopping.done():
            self._stopping.set_result(None)

    async def _abort_start(self) -> None:
        """End an incomplete start, without further changes on disk."""
        await self._server.stop_reading()
        if self._checkpointing is not None:  # The node was already serving.
            self._checkpointing.cancel()
            await asyncio.wait([self._checkpointing])
            await self._housekeeping.stop()
            self._replica_host.resign()
            if self._brokers is not None:
                await self._brokers.stop()
            self._replicas.stop()
            self._server.abort()
        if self._member is not None:
            await self._member.stop()
            self._stop_duties()
            await self._controller.close()
        self._control.close()
        if self._endpoints is not None:
            await self._endpoints.stop()
        if self._lock is not None:
            self._lock.close()

    def _fail(self, failure: Exception) -> None:
        """Stop at once, without further responses, after a failure that affects all clients."""
        if isinstance(failure, StorageFailed):
            self._forget_last_run()
        elif self._stopping.done():
            return  # The node is stopping anyway.
        self._server.abort()
        self._control.close()
        if not self._stopping.done():
            self._stopping.set_result(failure)

    def _forget_last_run(self) -> None:
        """Delete the note about the last run: after a disk failure, records may have been lost."""
        with suppress(StorageError):
            last_run.remove(self._files, self.data_dir)

    async def _bind(self) -> None:
        """Listen on the addresses for clients and for the control port; raises NodeError."""
        for name, host, port in client_listeners(self.config):
            bind = partial(self._server.bind, listener=name)
            # Two listeners may share a port, for example one for IPv4 and one for IPv6.
            is_own_port = any(port == own for _, own in self.client_addresses.values())
            self.client_addresses[name] = await _listen(
                bind, (host, port), "clients", "--listen or `listeners`", is_own_port=is_own_port
            )
        self.control_address = await _listen(
            self._control.bind,
            control_address(self.config),
            "the control plane",
            "--controller-listen",
        )
        if self._endpoints is not None:
            address = parse_address(self.config.metrics, "metrics")
            self.metrics_address = await _listen(
                self._endpoints.serve, address, "metrics", "--metrics"
            )

    def _advertised_addresses(self) -> dict[str, Address]:
        bound_ports = {name: port for name, (_, port) in self.client_addresses.items()}
        return advertised_addresses(self.config, bound_ports)

    async def _open(self) -> None:
        """Lock the data directory, load its metadata, and create the parts of the node."""
        files, data_dir = self._files, self.data_dir
        refuse_kafka_directory(data_dir)
        try:
            files.make_directory(data_dir)
            self._lock = files.lock(f"{data_dir}/{LOCK_FILE}")
        except StorageError as error:
            raise NodeError(
                f"{error}; if you cannot change that, choose another directory with --data-dir"
            ) from error
        self._identity = DataDirIdentity(
            files, data_dir, self.config.node_id, self.config.cluster_id
        )
        self._is_clean = checkpoints.is_clean_shutdown(files, data_dir)
        self._offset_checkpoints = OffsetCheckpoints(files, data_dir)
        if not self._is_clean and not last_run.exists(files, data_dir):
            unflushed.rewrite_unflushed(files, data_dir, self._offset_checkpoints)
        self._controller = Controller.open(
            files,
            data_dir,
            self._clock,
            self._random,
            self._offset_checkpoints.find(METADATA_LOG),
            self._membership(),
        )
        self._controller.on_failure = self._fail
        self._producer_ids = ProducerIds(self._controller, self.config.node_id)
        self._replicas = ReplicaManager(files, self._loop)
        self._replicas.on_failure = self._fail
        # If `.LOCK` exists, it is the lock file: most disks of macOS ignore case.
        ignores_case = files.exists(f"{data_dir}/{LOCK_FILE.upper()}")
        config = replace(self.config, ignores_case=ignores_case)
        self._live = LiveConfig(config, self._controller.image)
        self._controller.listeners.append(self._reload_options)
        self._controller.before_request = self._start_duties
        self._store = PartitionStore(
            files,
            data_dir,
            self._clock,
            self._offset_checkpoints,
            flush=cast(FlushMode, self.config.flush),
            is_clean=self._is_clean,
            is_foreign=last_run.load(files, data_dir).release != SOFTWARE_VERSION,
            max_lag_ms=self.config.replica_lag_time_max_ms,
            topic_names=self._controller.image.topic_names,
        )
        self._housekeeping = Housekeeping(
            lambda: self._live.config, files, self._replicas, self._store, self._clock
        )
        self._replica_host = ReplicaHost(
            self.config.node_id,
            self._controller.image,
            self._live,
            self._store,
            self._replicas,
            self._new_groups,
            self._new_transactions,
            self._fail,
        )

    def _membership(self) -> QuorumConfig:
        config, identity = self.config, self._identity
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
        )

    def _control_context(self) -> ControlContext:
        watched = WatchedPartitions(self._replicas, self._clock, self._loop)
        return ControlContext(self._controller, self._replicas, self._events, watched, self._secret)

    def _context(self) -> Context:
        return Context(
            self._live,
            self._controller,
            self._producer_ids,
            self._replicas,
            self._store,
            self._housekeeping,
            FetchSessions(self.config.max_incremental_fetch_session_cache_slots, self._random),
            self._replica_host.start_groups,
            self._replica_host.start_transactions,
            self._start_participation,
            self._clock,
            RefusalLog(self._loop.time),
            self.client_addresses,
            self._advertised_addresses(),
            (advertised_control_host(self.config), self.control_address[1]),
        )

    async def _join_cluster(self, context: Context) -> None:
        """Join the cluster; return when all committed metadata is applied."""
        from .cluster_member import ClusterMember  # Imported on use: a lone node needs none of it.

        self._start_duties()
        self._member = ClusterMember(
            self._live,
            self._controller,
            self._replicas,
            self._replica_host,
            self._clock,
            self._random,
            self._loop,
        )
        self._controller.request_handlers[Forward] = lambda question, _: answer_forwarded(
            question, self._server.dispatcher, context
        )
        await self._control.serve(self._control_context())
        self._member.log_delays()
        await self._controller.start()
        # Save the id at once: an empty node that has reached a cluster never creates another one.
        self._identity.join_cluster(await self._controller.wait_for_cluster(), self._random)
        await self._controller.wait_until_caught_up()
        self._identity.join_cluster(self._controller.image.cluster_id, self._random)

    async def _open_partitions(self) -> None:
        """Open this node's partitions, and register with the controller."""
        files, data_dir = self._files, self.data_dir
        previous_epoch = checkpoints.take_clean_shutdown(files, data_dir)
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
        self._controller.prepare = self._replica_host.prepare
        self._controller.listeners.append(lambda record, _: self._replica_host.apply(record))
        self._controller.listeners.append(self._checkpoint_new_format)
        self._log_cluster_changes()
        boot_id = files.boot_id()
        # Read this after opening the partitions, since recovery may have set records aside.
        is_lossless = self._is_clean or last_run.load(files, data_dir).is_lossless(boot_id)
        is_lossless = is_lossless and not self._replica_host.has_damaged_replica
        await self._register(is_lossless, previous_epoch)
        # A partition that could not be opened still has the derived files of the other release.
        self._store.is_foreign &= bool(self._replicas.unserved)
        release = "" if self._store.is_foreign else SOFTWARE_VERSION
        last_run.save(files, data_dir, last_run.LastRun(self.config.flush, boot_id, release))
        await self._offset_checkpoints.save(self._checkpoint_rows(), self._replicas.unserved)
        if self._stopping.done():
            raise NodeError(f"data directory {data_dir}: {self._stopping.result()}")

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
            self._checkpoint_is_due.set()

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

    async def _register(self, is_lossless: bool, previous_epoch: int | None) -> None:
        """Register this broker with the controller."""
        if self._member is not None:
            await self._member.start(
                self._advertised_addresses(),
                is_lossless=is_lossless,
                previous_epoch=previous_epoch,
                on_replaced=self._fail,
            )
            return
        controller, node_id = self._controller, self.config.node_id
        await controller.start()
        self._identity.join_cluster(await controller.wait_for_cluster(), self._random)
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

    def _start_duties(self) -> None:
        """Create the part that serves brokers while this node is the active controller.

        A node in a cluster calls this at its start, and a standalone node at the first request that
        needs it.
        """
        from .controller.broker_lifecycle import (
            BrokerLifecycle,  # Imported on use, for a fast start.
        )

        if self._duties is None:
            self._duties = BrokerLifecycle(self._controller, self._live, self.config.node_id)

    def _stop_duties(self) -> None:
        if self._duties is not None:
            self._duties.end()

    def _new_transactions(self) -> "TransactionCoordinator":
        from .transaction.coordinator import TransactionCoordinator  # Imported on use.
        from .transaction.markers import MarkerWriter

        return TransactionCoordinator(
            self._replicas,
            self._clock,
            self._expiration_clock,
            self._loop,
            self.config,
            self._producer_ids.take,
            MarkerWriter(
                self.config.node_id,
                self._controller.image,
                self._replicas,
                self._clock,
                self._start_brokers(),
                self._loop,
            ),
        )

    def _start_participation(self) -> "Participation":
        """Return the object that asks transaction coordinators; create it if necessary."""
        if self._participation is None:
            from .transaction.participation import Participation  # Imported on use.

            self._participation = Participation(
                self.config.node_id,
                lambda: self._controller.image.topics.get(TRANSACTIONS_TOPIC),
                self._replica_host.start_transactions,
                self._start_brokers(),
            )
        return self._participation

    def _start_brokers(self) -> "Brokers":
        """Return the connections to other brokers for transactions; create them if necessary."""
        if self._brokers is None:
            from .transaction.brokers import Brokers  # Imported on use.

            brokers, routes = self._controller.image.brokers, self.config.routes
            address_of = partial(peer_address, brokers=brokers, routes=routes)
            created = self._brokers = Brokers(self.config.node_id, address_of, self._loop)
            self._controller.listeners.append(lambda _record, _offset: created.leaders_changed())
        return self._brokers

    def _new_groups(self) -> "GroupCoordinator":
        from .group.coordinator import GroupCoordinator  # Imported on use.

        return GroupCoordinator(
            self._replicas,
            self._clock,
            self._expiration_clock,
            self._random,
            self.config,
            self._controller.image.topics,
            self._group_loop,
        )

    @property
    def _group_loop(self) -> asyncio.AbstractEventLoop:
        """The event loop that runs the timers of consumer groups."""
        return self._loop

    async def _checkpoint_rounds(self) -> None:
        interval_s = self.config.log_flush_offset_checkpoint_interval_ms / 1000
        while True:
            with suppress(TimeoutError):
                async with asyncio.timeout(interval_s):
                    await self._checkpoint_is_due.wait()
            self._checkpoint_is_due.clear()
            await self._checkpoint()

    async def _checkpoint(self) -> None:
        try:
            self._replica_host.retry_unavailable()
            await self._store.save_epochs(self._replicas.partitions.values())
            await self._offset_checkpoints.save(self._checkpoint_rows(), self._replicas.unserved)
        except StorageFailed as error:
            self._fail(error)
        except StorageError as error:
            log.error(
                "cannot write the recovery checkpoints: %s; the next start will read more of the "
                "log",
                error,
            )
        expiration_ms = self._live.config.producer_id_expiration_ms
        before_ms = self._expiration_clock.before_ms(expiration_ms)
        for partition in self._replicas.partitions.values():
            partition.producers.expire(before_ms)

    def _checkpoint_rows(self) -> dict[tuple[str, int], Confirmed]:
        partitions = self._replicas.partitions.items()
        rows = {name: partition.confirmed for name, partition in partitions}
        return {METADATA_LOG: self._controller.confirmed, **rows}


OnReady: TypeAlias = Callable[[Node], None]


def run(
    config: BrokerConfig,
    on_ready: OnReady | None = None,
    create: Callable[[BrokerConfig], Node] = Node,
) -> int:
    """Run a node in this process until a signal stops it, and return the exit status."""
    process.raise_descriptor_limit()
    try:
        import uvloop
    except ImportError:
        return asyncio.run(create(config).run(on_ready))
    return uvloop.run(create(config).run(on_ready))


def _new_endpoints(server: Server) -> "Endpoints":
    """Create the port for metrics; raises ConfigError if a package for it is missing."""
    try:
        from .metrics.endpoints import Endpoints  # Imported on use: the package is optional.
    except ModuleNotFoundError as error:
        if error.name != "prometheus_client":
            raise
        raise ConfigError(
            f"--metrics needs the package prometheus-client: {how_to_install('prometheus-client')}"
        ) from error
    return Endpoints(server)


async def _listen(
    bind: Callable[[str, int], Awaitable[Address]],
    address: Address,
    purpose: str,
    option: str,
    *,
    is_own_port: bool = False,
) -> Address:
    """Listen on an address with `bind`; return it with the actual port.

    Raises NodeError, which names the option that changes the address.
    """
    try:
        if not is_own_port:
            refuse_shared_port(address[1])
        return await bind(*address)
    except OSError as error:
        where, reason = format_address(*address), error.strerror or str(error)
        remedy = f"; choose another address with {option}"
        if error.errno == errno.EADDRINUSE:
            reason = "another program uses this port"
            remedy = f"; stop it, or choose another port with {option}"
        raise NodeError(f"cannot listen on {where} for {purpose}: {reason}{remedy}") from error

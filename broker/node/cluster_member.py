"""The parts of a node that exist only in a cluster: registration, heartbeats, and replication.

    BrokerSession          registers this broker and sends heartbeats, with a pause if the disk is
                           too full for new metadata. Each response gives the node a lease; when it
                           ends, the node stops leading partitions
    LeaseExtension         extends that lease while the followers still fetch
    ReplicaFetcher         fetches the partitions that this node follows
    IsrChanges             asks the controller for the ISRs that the leaders on this node propose
    LeaderlessPartitions   reports the ends of the logs that have no leader
    FaultyReplicas         hands over the partitions whose replicas cannot do their work
    StatusLog              logs which nodes are down or back, and a lost majority
    timers                 remove slow followers from ISRs, and check whether the disk hangs

The start waits until there is a quorum, and logs what it is waiting for.

A node that was started alone does not import this module.
"""

import asyncio
import logging
from collections.abc import Callable, Mapping
from contextlib import suppress
from random import Random

from ...hosting.addresses import Address
from ...protocol.control import (
    AlteredPartitions,
    AlterPartition,
    Heartbeat,
    HeartbeatAnswer,
    ListenerAddress,
    Refused,
    RegisterBroker,
    Registered,
    SupportedFeature,
)
from ...protocol.errors import ErrorCode
from ...transport.connector import Connector
from ..config.addresses import inter_broker_listener, peer_listener
from ..config.broker import BrokerConfig
from ..controller.brokers import leads_partitions
from ..controller.controller import Controller, ControllerUnavailable
from ..controller.features import ANNOUNCED_FEATURES, FORMAT_WITH_VOTER_CHANGES
from ..controller.producer_ids import ProducerIds
from ..metadata.live_config import LiveConfig
from ..metadata.records import BrokerRegistered, BrokerState, TopicDeleted
from ..peers.addresses import peer_address
from ..raft.link import NoAnswerInTime
from ..raft.messages import NO_NODE
from ..raft.peers import CannotJoinCluster
from ..raft.records import MetadataRecord
from ..replica import disk_watch
from ..replica.fetcher import ReplicaFetcher
from ..replica.isr_changes import IsrChanges
from ..replica.lease.extension import LeaseExtension
from ..replica.manager import ReplicaManager
from ..runtime.process import WallClock
from ..runtime.tasks import guarded, start_task
from .cluster_clock import ClusterClock
from .faulty_replicas import FaultyReplicas
from .leaderless import LeaderlessPartitions
from .replica_host import ReplicaHost
from .status_log import StatusLog

INCARNATION_BYTES = 16


RETRY_S = 0.1
LEAVING_HEARTBEAT_INTERVAL_S = 0.05
LEAVE_TIMEOUT_S = 10.0
LEAVE_WITHOUT_CONTROLLER_S = 3.0
"""A leaving broker stops if no controller responds for this time: the others have left already."""
TAKEN_ID_SESSIONS = 2
"""How many session timeouts to wait for the end of another process with the same broker id, which
may have crashed."""
DELAY_LOG_INTERVAL_S = 3.0
"""Minimum time between log lines that say what the start is waiting for."""
DELAY_REPEAT_S = 60.0
"""Time after which such a line is repeated although its reason is not new."""
STATUS_INTERVAL_S = 1.0
DELAY_CHECK_INTERVAL_S = 0.2
log = logging.getLogger("minikafka.node")
cluster_log = logging.getLogger("minikafka.cluster")
session_log = logging.getLogger("minikafka.session")


class BrokerIdTaken(CannotJoinCluster):
    """Another process is registered with this node's broker id. The message is one sentence."""


def _raise(taken: BrokerIdTaken) -> None:
    raise taken


class BrokerSession:
    """This broker's session with the active controller: registration, heartbeats and lease."""

    def __init__(
        self,
        controller: Controller,
        config: BrokerConfig,
        registration: RegisterBroker,
        *,
        on_replaced: Callable[[BrokerIdTaken], None] = _raise,
        on_lease: Callable[[BrokerSession], None] = lambda _: None,
        clock: ClusterClock | None = None,
        max_replicas: int | None = None,
    ) -> None:
        self.epoch = -1
        """The epoch of this broker's registration; -1 before it is registered."""
        self._on_replaced = on_replaced
        """Called when another process has registered with this broker id."""
        self._controller = controller
        self._config = config
        self._registration = registration
        self._max_replicas = max_replicas
        self._clock = clock
        self._is_leaving = False
        self._is_due = asyncio.Event()
        self._is_free_to_stop = False
        self.lease_end_ms = 0
        """Monotonic time until which the controller does not fence this broker for its silence."""
        self.is_paused = False
        """Whether to send no heartbeats, so that the controller fences this broker."""
        self._on_lease = on_lease
        """Called when the controller has renewed this broker's lease."""
        self._is_renewed = False
        """Whether the last heartbeat has renewed the lease."""
        self._last_response_s = 0.0
        self._lacked_offset, self._silent_until_s = 0, 0.0
        """The end of the committed metadata that did not fit, and of the pause that followed."""
        self._heartbeats: asyncio.Task[None] | None = None

    @property
    def is_fenced(self) -> bool:
        """Return whether this broker is fenced as far as it knows, and so cannot lead."""
        broker = self._controller.image.brokers.get(self._registration.broker_id)
        if broker is None or broker.epoch != self.epoch:
            return True
        return broker.state is BrokerState.FENCED

    async def register(self) -> int:
        """Register this broker, start the heartbeats and return its epoch; raises BrokerIdTaken."""
        self.epoch = await self._register()
        self._heartbeats = start_task(self._send_heartbeats(), "sending heartbeats")
        return self.epoch

    def note_record(self, record: MetadataRecord, offset: int) -> None:
        """Report a deletion at once: a new topic with the same name waits for all brokers."""
        del offset
        if isinstance(record, TopicDeleted):
            self._is_due.set()

    async def leave(self) -> bool:
        """Hand over the leadership of all partitions; return whether that succeeded in time."""
        self._is_leaving = True
        self._is_due.set()
        loop = asyncio.get_running_loop()
        end_s = loop.time() + LEAVE_TIMEOUT_S
        self._last_response_s = loop.time()
        while loop.time() < min(end_s, self._last_response_s + LEAVE_WITHOUT_CONTROLLER_S):
            if self._can_stop():
                return True
            await asyncio.sleep(LEAVING_HEARTBEAT_INTERVAL_S)
        return False

    def _can_stop(self) -> bool:
        """Return whether this broker may stop: the controller agrees, or no other can take over."""
        brokers = self._controller.image.brokers.values()
        own_id = self._registration.broker_id
        others = [each.state for each in brokers if each.broker_id != own_id]
        if all(each is BrokerState.FENCED for each in others):
            return True
        return self._is_free_to_stop and not (
            self._controller.is_active and BrokerState.LEAVING in others
        )

    async def stop(self) -> None:
        """Stop sending heartbeats to the controller."""
        if self._heartbeats is not None:
            self._heartbeats.cancel()
            await asyncio.wait([self._heartbeats])

    async def _register(self) -> int:
        loop = asyncio.get_running_loop()
        timeout_ms = self._config.broker_session_timeout_ms
        max_wait_s = TAKEN_ID_SESSIONS * timeout_ms / 1000
        taken_since_s, refusing_epoch = 0.0, None
        while True:
            answer = await self._ask(self._registration)
            match answer:
                case Registered(epoch):
                    return epoch
                case Refused(error, message) if (
                    error == ErrorCode.DUPLICATE_BROKER_REGISTRATION.name
                ):
                    # Each new controller gives the other process a new session.
                    if refusing_epoch != self._controller.epoch:
                        taken_since_s, refusing_epoch = loop.time(), self._controller.epoch
                        session_log.warning("waiting up to %.0f s: %s", max_wait_s, message)
                    if loop.time() - taken_since_s > max_wait_s:
                        raise BrokerIdTaken(
                            f"{message}; start one of the two with another --node-id"
                        )
                case Refused(error, message):
                    session_log.debug(
                        "the controller rejected the registration: %s: %s", error, message
                    )
                case _:
                    pass
            await asyncio.sleep(RETRY_S)

    async def _send_heartbeats(self) -> None:
        try:
            while True:
                self._is_due.clear()
                if self._is_leaving or not (self.is_paused or self._is_silent()):
                    await self._send_heartbeat()
                await self._wait_for_next_heartbeat()
        except BrokerIdTaken as taken:
            self._on_replaced(taken)

    def _is_silent(self) -> bool:
        """Return whether to skip a heartbeat, so that brokers with current metadata take over.

        The pause lasts a little longer than a session. If the controller could not fence this
        broker by then, most disks are full, and the broker goes on serving reads. A fenced broker
        stays fenced, because its heartbeats show that it has not caught up.
        """
        if not self._controller.lacks_space:
            return False
        now_s, config = asyncio.get_running_loop().time(), self._config
        if (offset := self._controller.quorum.leader_high_watermark) > self._lacked_offset:
            pause_ms = config.broker_session_timeout_ms + config.broker_heartbeat_interval_ms
            self._lacked_offset, self._silent_until_s = offset, now_s + pause_ms / 1000
        return now_s < self._silent_until_s

    async def _wait_for_next_heartbeat(self) -> None:
        """Wait until the next heartbeat is due, or until there is news for the controller."""
        if self._is_leaving:
            await asyncio.sleep(LEAVING_HEARTBEAT_INTERVAL_S)
            return
        # A fenced broker reports soon that it has caught up, so that it is unfenced. After a lost
        # connection or an election, the controller may wait only a second for the next heartbeat.
        is_urgent = self.is_fenced or not self._is_renewed
        interval_s = self._config.broker_heartbeat_interval_ms / 1000
        with suppress(TimeoutError):
            async with asyncio.timeout(RETRY_S if is_urgent else interval_s):
                await self._is_due.wait()

    async def _send_heartbeat(self) -> None:
        """Send one heartbeat; renew the lease, or register again if the controller asks for it."""
        sent_s = asyncio.get_running_loop().time()
        applied = self._controller.committed_offset - 1
        broker_id = self._registration.broker_id
        reading = self._clock.read() if self._clock else None
        beat = Heartbeat(
            broker_id,
            self.epoch,
            applied,
            self._is_leaving,
            reading.time_ms if reading else None,
            self._max_replicas,
        )
        self._is_renewed = False
        answer = await self._ask(beat)
        match answer:
            case HeartbeatAnswer(is_fenced, may_leave, cluster_time_ms):
                if self._clock and reading and cluster_time_ms is not None:
                    self._clock.compare(reading, cluster_time_ms)
                if not is_fenced:
                    timeout_ms = self._config.broker_session_timeout_ms
                    self.lease_end_ms = int(sent_s * 1000) + timeout_ms
                    self._is_renewed = True
                    self._on_lease(self)
                if may_leave:
                    self._is_free_to_stop = True
            case Refused(error, _) if error == ErrorCode.BROKER_ID_NOT_REGISTERED.name:
                self.epoch = await self._register()
            case Refused(error, _) if error == ErrorCode.STALE_BROKER_EPOCH.name:
                raise BrokerIdTaken(
                    f"another process has registered as broker {broker_id}; start one of the two "
                    "with another --node-id"
                )
            case _:
                pass

    async def _ask(self, request: RegisterBroker | Heartbeat) -> object:
        """Send a request to the active controller; return the response, None if there is none."""
        timeout_ms = self._config.broker_session_timeout_ms // 4
        # A registration waits for its commit, and a second one would wait behind the first.
        is_slow = isinstance(request, RegisterBroker)
        send = self._controller.request_decision if is_slow else self._controller.send_request
        try:
            answer = await send(request, timeout_ms)
        except ControllerUnavailable:
            return None
        self._last_response_s = asyncio.get_running_loop().time()
        return answer


class ClusterMember:
    """Connects a node to its cluster: registration, heartbeats, replication and ISR changes."""

    def __init__(
        self,
        live: LiveConfig,
        controller: Controller,
        replicas: ReplicaManager,
        replica_host: ReplicaHost,
        clock: WallClock,
        random: Random,
        loop: asyncio.AbstractEventLoop,
        connector: Connector,
        producer_ids: ProducerIds,
        *,
        on_replaced: Callable[[BrokerIdTaken], None],
    ) -> None:
        self._on_replaced = on_replaced
        self._live = live
        self._connector = connector
        self._producer_ids = producer_ids
        self._config = live.config
        self._controller = controller
        self._replicas = replicas
        self._replica_host = replica_host
        self._clock = clock
        self._random = random
        self._loop = loop
        self._session: BrokerSession | None = None
        self._fetcher: ReplicaFetcher | None = None
        self._changes: IsrChanges | None = None
        self._timers: dict[str, asyncio.TimerHandle] = {}
        self._delay_log: asyncio.Task[None] | None = None
        self._status_log: asyncio.Task[None] | None = None
        self._tasks: list[asyncio.Task[None]] = []

    @property
    def broker_epoch(self) -> int:
        """Return the epoch of this broker's registration; -1 before it is registered."""
        return -1 if self._session is None else self._session.epoch

    def begin_start(self, on_wait: Callable[[Mapping[str, Exception]], None]) -> None:
        """Watch the disk, and log regularly what the start is waiting for; see `Hooks.on_wait`."""
        self._watch_disk()  # This node may become the controller before it has registered.
        self._delay_log = start_task(self._log_delays(on_wait), "watching the start")

    async def finish_start(self) -> None:
        """Wait until this broker can lead, and until a voter with a new disk has its vote."""
        while self._replicas.lease.is_suspended or (self._lacks_vote and self._can_get_vote):
            await asyncio.sleep(self._config.broker_heartbeat_interval_ms / 1000 / 10)
        self._delay_log = await _cancelled(self._delay_log)
        cluster_log.info("node %d is the active controller", self._controller.image.controller_id)
        self._status_log = start_task(self._log_status(), "logging the cluster's status")
        if self._lacks_vote:
            log.warning(
                "node %d has no vote in controller elections, because its data directory is new; "
                "it gets the vote when all nodes have started",
                self._config.node_id,
            )

    @property
    def _lacks_vote(self) -> bool:
        """Whether the vote of this node's id is not committed for its disk."""
        node_id, directory_id = self._controller.quorum.me
        is_pinned = self._controller.image.voters.get(node_id) == directory_id
        return len(self._controller.voters) > 1 and not self._config.join and not is_pinned

    @property
    def _can_get_vote(self) -> bool:
        image = self._controller.image
        is_vacant = self._config.node_id not in image.voters
        return is_vacant or image.format >= FORMAT_WITH_VOTER_CHANGES

    async def _log_delays(self, on_wait: Callable[[Mapping[str, Exception]], None]) -> None:
        began_s = logged_s = self._loop.time()
        logged_reasons: set[str] = set()
        while True:
            await asyncio.sleep(DELAY_CHECK_INTERVAL_S)
            self._controller.fail_if_foreign()
            now_s = self._loop.time()
            reason = self._blocked_by()
            pause_s = DELAY_REPEAT_S if reason in logged_reasons else DELAY_LOG_INTERVAL_S
            if now_s >= logged_s + pause_s:
                logged_reasons.add(reason)
                logged_s = now_s
                node_id, waited_s = self._config.node_id, now_s - began_s
                log.warning("node %d is still starting after %.0f s: %s", node_id, waited_s, reason)
                if self._controller.blocked_by:
                    on_wait(self._controller.peer_errors)

    async def _log_status(self) -> None:
        controller = self._controller
        status = StatusLog(controller.image, self._config.node_id)
        while True:
            now_s = self._loop.time()
            errors = () if controller.has_leader else controller.peer_errors.items()
            missing = {name: isinstance(each, NoAnswerInTime) for name, each in errors}
            for level, text in (
                *status.majority(now_s, len(controller.voters), missing),
                *status.other_nodes(now_s),
                *status.own_replicas(),
            ):
                cluster_log.log(level, "%s", text)
            await asyncio.sleep(STATUS_INTERVAL_S)

    def _blocked_by(self) -> str:
        """Return a phrase that says what the start is waiting for."""
        if reason := self._controller.blocked_by:
            return reason
        leader_id = self._controller.leader_id
        if leader_id == NO_NODE:
            return "no controller is elected yet"
        if self._session is None:
            return f"it is still reading the metadata log of the controller, node {leader_id}"
        if not self._replicas.lease.is_suspended:
            return f"the controller, node {leader_id}, has not given the vote to its disk yet"
        is_registered = self._session.epoch >= 0
        step = "unfenced" if is_registered else "registered"
        return f"the controller, node {leader_id}, has not {step} this broker yet"

    async def start(
        self,
        clients: Mapping[str, Address],
        *,
        is_lossless: bool,
        previous_epoch: int | None,
        restored_epoch: int,
    ) -> None:
        """Register this broker, as soon as there is a controller; raises BrokerIdTaken.

        `clients` has the address that the clients of each listener get. `previous_epoch` is that of
        the last process with this data directory, if it stopped cleanly. For `restored_epoch`, see
        `restore_marker`.
        """
        config, replicas = self._config, self._replicas
        incarnation = self._random.randbytes(INCARNATION_BYTES).hex()
        listeners = tuple(ListenerAddress(name, *address) for name, address in clients.items())
        directory_id = self._controller.quorum.me.directory_id
        known = self._controller.image.brokers.get(config.node_id)
        if known is not None and known.has_other_disk(directory_id):
            log.warning(
                "node %d last ran with another data directory, and will copy its partitions from "
                "the other replicas; if --data-dir is wrong, stop the node and correct it",
                config.node_id,
            )
        registration = RegisterBroker(
            config.node_id,
            incarnation,
            *clients[inter_broker_listener(config)],
            is_lossless=is_lossless,
            listeners=listeners if len(listeners) > 1 else (),
            previous_epoch=previous_epoch,
            features=tuple(SupportedFeature(*each) for each in ANNOUNCED_FEATURES.items()),
            directory_id=directory_id,
            has_crashed=known is not None and previous_epoch is None,
            restored_epoch=restored_epoch,
        )
        self._session = session = BrokerSession(
            self._controller,
            config,
            registration,
            on_replaced=self._on_replaced,
            on_lease=self._update_lease,
            clock=self._clock if isinstance(self._clock, ClusterClock) else None,
            max_replicas=replicas.files.max_open_logs(),
        )
        self._changes = IsrChanges(config.node_id, lambda: session.epoch, self._ask, replicas)
        replicas.on_isr_proposal = self._changes.propose
        replicas.lacks_metadata = self._may_lack_metadata
        await session.register()
        self._note_brokers()
        self._controller.listeners += [self._note_registration, session.note_record]
        self._start_fetching(session)
        self._controller.listeners.append(lambda _record, _index: self._update_lease(session))
        self._update_lease(session)
        self._shrink_isrs_regularly()
        leaderless = LeaderlessPartitions(
            config.node_id, lambda: session.epoch, self._controller, replicas
        )
        faulty = FaultyReplicas(
            config.node_id, lambda: session.epoch, self._controller, replicas, self._replica_host
        )
        extension = LeaseExtension(
            config,
            self._controller.image.brokers,
            lambda: self._controller.quorum.voters,
            replicas,
            self._loop,
            self._connector,
        )
        replicas.lease.extension_end_ms = extension.end_ms
        self._tasks = [
            start_task(extension.watch_for_successor(), "watching for a successor"),
            start_task(self._producer_ids.keep_spare(lambda: session.epoch), "reserving ids"),
            start_task(leaderless.run(), "reporting log ends"),
            start_task(faulty.run(), "reporting faulty replicas"),
        ]

    async def leave(self) -> None:
        """Hand over the leadership of this node's partitions to other brokers before a shutdown."""
        self._status_log = await _cancelled(self._status_log)  # The others may be stopping too.
        if self._session is None or await self._session.leave():
            return
        if leads_partitions(self._controller.image, self._config.node_id):
            log.warning(
                "stopping, although this node still leads partitions: they are unavailable until "
                "another broker takes over or this one is back"
            )

    async def stop(self) -> None:
        """Stop the heartbeats, the replication and all timers."""
        self._delay_log = await _cancelled(self._delay_log)
        self._status_log = await _cancelled(self._status_log)
        while self._tasks:
            await _cancelled(self._tasks.pop())
        for timer in self._timers.values():
            timer.cancel()
        for part in (self._fetcher, self._changes, self._session):
            if part is not None:
                await part.stop()
        self._replica_host.fetcher = None

    def _note_registration(self, record: object, _index: int) -> None:
        if isinstance(record, BrokerRegistered):
            self._note_brokers()

    def _note_brokers(self) -> None:
        """Prepare the names of the other brokers for a failure of the name servers."""
        config, brokers = self._config, self._controller.image.brokers
        others = (each for each in brokers if each != config.node_id)
        found = (peer_address(e, brokers, config.routes, peer_listener(config)) for e in others)
        self._connector.resolver.note_brokers(filter(None, found), self._controller.cluster_id)

    def _start_fetching(self, session: BrokerSession) -> None:
        self._fetcher = ReplicaFetcher(
            self._config,
            self._controller.image.brokers,
            lambda: session.epoch,
            lambda: self._live.config.follower_replication_throttled_rate,
            self._replicas,
            self._clock,
            self._loop,
            self._connector,
        )
        self._replica_host.start_fetching(self._fetcher)

    async def _ask(self, request: AlterPartition) -> AlteredPartitions | Refused | None:
        try:
            return await self._controller.request_decision(
                request, self._config.broker_session_timeout_ms
            )
        except ControllerUnavailable:
            return None

    def _update_lease(self, session: BrokerSession) -> None:
        """Let this broker lead until its lease ends; a fenced broker may not lead at all."""
        may_lead = not (session.is_fenced or session.is_paused)
        self._replicas.lease.renew(session.lease_end_ms if may_lead else 0)

    def _may_lack_metadata(self) -> bool:
        """Return whether the disk may keep this node from learning that it has handed over."""
        replicas = self._replicas
        flushes = replicas.files.running_flushes() if replicas.faults.disk.hangs else ()
        return self._controller.may_lack_metadata or any(not each.has_records for each in flushes)

    def _watch_disk(self) -> None:
        """Check regularly whether the disk hangs, and give way to other brokers while it does."""
        faults, limit_s = self._replicas.faults, self._config.replica_lag_time_max_ms / 1000
        disk, did_hang = faults.disk, faults.disk.hangs
        disk.check(self._replicas.files.running_flushes())
        if disk.hangs and not did_hang:
            log.error(
                "the disk hangs: a flush has not finished in %g s; other replicas take over where "
                "they can. Check the disk and the kernel's log",
                limit_s,
            )
            faults.has_news.set()
        elif did_hang and not disk.hangs:
            log.info("the disk finishes its flushes again")
        if disk.blocks_metadata:
            self._controller.quorum.disk_hangs()
        # The only voter cannot miss a change, and no other node could fence it.
        is_out = disk.blocks_metadata and not self._controller.quorum.is_only_voter
        if (session := self._session) is not None and is_out != session.is_paused:
            session.is_paused = faults.has_stale_metadata = is_out
            self._update_lease(session)
        pause_s = limit_s / disk_watch.CHECKS
        self._timers["watch disk"] = self._loop.call_later(
            pause_s, guarded(self._watch_disk, "watching the disk")
        )

    def _shrink_isrs_regularly(self) -> None:
        self._replicas.shrink_isrs()
        pause_s = self._config.replica_lag_time_max_ms / 1000 / 2
        self._timers["shrink ISRs"] = self._loop.call_later(
            pause_s, guarded(self._shrink_isrs_regularly, "shrinking ISRs")
        )


async def _cancelled(task: asyncio.Task[None] | None) -> None:
    """Cancel a task and wait for its end."""
    if task is not None:
        task.cancel()
        await asyncio.wait([task])

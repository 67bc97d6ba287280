"""The controller of a node: executes commands, and applies committed records to the image.

    command ──> result with records ──> Raft ──> committed ──> image ──> listeners ──> `submit`
    (on the active controller)          (on every node)                                returns

Each node has a controller. The *active* one is that of the quorum leader, as soon as it has applied
everything that earlier leaders committed. It executes one command at a time, in the order of their
arrival, each based on the image that its predecessors left. The others apply the committed records,
and send their requests to the active controller.

A node that was started alone is a quorum of one. In a larger quorum, a node applies only records
that are known to be committed: at its start those below the high watermark of its checkpoint, and
the others when a leader has confirmed them.

A start takes the image from the node's snapshot, and replays only the later records. The metadata
log is kept from its first record nevertheless, and a new node copies all of it.
"""

import asyncio
import logging
from collections import deque
from collections.abc import Awaitable, Callable, Generator, Iterator, Mapping, Sequence, Set
from contextlib import suppress
from dataclasses import replace
from random import Random
from typing import TYPE_CHECKING, Any

from ...hosting.addresses import Address
from ...protocol.control import Batches, ReadBatches, Refused, VoterAddress, Voters, WhoVotes
from ...protocol.errors import ErrorCode
from ...protocol.peer_release import refuse_release
from ...protocol.primitives import ProtocolError
from ...protocol.records import Record as LogRecord
from ...transport.connection import SOFTWARE_VERSION
from ...transport.timeouts import wait_in_steps
from ..log import checkpoints
from ..log.damage import describe_holes
from ..log.files import CorruptLog, Files, OutOfDescriptors, StorageError
from ..log.log import Log
from ..log.recovery import Confirmed
from ..metadata.image import MAX_DELETED_TOPICS, Image
from ..metadata.records import TopicCreated, TopicDeleted
from ..metadata.snapshot import Snapshot
from ..metadata.snapshot_file import SnapshotFile
from ..raft.driver import RaftDriver
from ..raft.link import MIN_SILENCE_S, ControllerUnavailable
from ..raft.messages import (
    NO_NODE,
    ProposalOutcome,
    RaftFetchRequest,
    ReplicaKey,
    Request,
    UnknownRecord,
    VoteRequest,
)
from ..raft.metadata_log import MetadataLog, is_too_large
from ..raft.peers import CannotJoinCluster, ForeignDirectory, Peers, QuorumConfig
from ..raft.quorum_state import QuorumState
from ..raft.records import ControllerElected, MetadataRecord, decode_only
from ..raft.voters import NO_DISK, voter_pinned
from ..runtime.process import WallClock
from ..runtime.steps import take_step
from ..runtime.tasks import start_task
from .command import Command, CommandResult, LongCommand, create_cluster
from .deletions import Deletions
from .log_ends import LogEnds
from .replica_limits import ReplicaLimits
from .voters import admit_voter

if TYPE_CHECKING:
    from ..repair.metadata import MetadataRepair

MAX_QUEUED_COMMANDS = 10_000
MAX_CHANGES_PER_BATCH = 2000
"""Maximum number of records in each batch of a divisible command; a batch is applied at once."""
RECORDS_READ_AT_ONCE = 1000
"""Number of records that a search of the metadata log reads before other tasks run."""
PREPARE_BATCH_SIZE = 16
"""Maximum number of records, other than deletions, for one call of `Controller.prepare`."""
REPLAY_RETRY_S = 0.1
MAX_DECISION_MS = 120_000
"""Maximum time to wait for a controller that is slow; longer than clients wait by default."""
DECISION_CHECK_S = 0.1
NAME_WAIT_S = 25.0
"""Maximum time for which a new topic waits for its name; see `deletions.py`. A silent broker has
stopped serving after about 19 s, and most clients wait 30 s for a response."""
MAX_EPOCH = 2**31 - 2
"""The highest epoch accepted from another node. Batches store the epoch in 32 bits, and there must
always be a next one."""
log = logging.getLogger("minikafka.controller")
type Listener = Callable[[MetadataRecord, int], None]
"""Called with a committed record and its offset."""
type RequestHandler = Callable[[Any, Any], Awaitable[Any]]
"""Called with a request of `protocol.control` and its connection, which is None if the request is
from this node. Returns the response."""


class _NameInUse(Exception):
    """A command has to wait, because a broker may still have a topic whose name it reuses."""

    def __init__(self, records: Sequence[MetadataRecord]) -> None:
        self.records = records


async def _no_preparation(records: Sequence[MetadataRecord]) -> None:
    """Do nothing before the listeners are called: the default of `Controller.prepare`."""


def _raise(error: Exception) -> None:
    raise error


class Controller:
    """A node's controller: holds the cluster's metadata, and changes it while it is active."""

    def __init__(
        self,
        config: QuorumConfig,
        quorum: RaftDriver,
        log: MetadataLog,
        snapshots: SnapshotFile,
        random: Random,
        before_request: Callable[[], None],
    ) -> None:
        """Create a controller from its parts. Other code calls `open`, which loads them."""
        self.image = Image()
        """The cluster's metadata as of `committed_offset`; always the same object."""
        self.random = random
        self.log_ends = LogEnds()
        """What the brokers have reported to this node while it was the active controller."""
        self.replica_limits = ReplicaLimits()
        self.prepare: Callable[[Sequence[MetadataRecord]], Awaitable[None]] = _no_preparation
        """Awaited with a few committed records, before the listeners are called for them."""
        self.amend: Callable[[CommandResult], CommandResult] | None = None
        """Changes the result of each command, for the test kit."""
        self.brokers_behind: Callable[[int], list[int]] = lambda _: []
        """Returns the brokers that may serve although they have not applied a metadata offset."""
        self.listeners: list[Listener] = []
        """Called for each committed metadata record, in order, after the image has applied it."""
        self.on_activated: list[Callable[[], None]] = []
        """Called when this node has become the active controller."""
        self.on_resigned: list[Callable[[], None]] = []
        """Called when this node is no longer the active controller."""
        self.on_connection_closed: list[Callable[[Any], None]] = []
        """Called with a closed connection, the same object that the request handlers got."""
        self.on_failure: Callable[[Exception], None] = _raise
        """Called when the disk has failed, or the log contradicts the leader's."""
        self.request_handlers: dict[type, RequestHandler] = {}
        """The handlers of the active controller, by the class of the request."""
        self._before_request = before_request
        """Called before each request, so that the request handlers can be created when needed."""
        self.is_active = False
        """Whether this node is the active controller, which executes commands."""
        self.committed_offset = 0
        """The offset after the last record that is committed and applied to the image."""
        self._config = config
        self.quorum = quorum
        self._log = log
        self._snapshots = snapshots
        self._deletions = Deletions(self.image, 0)
        self._high_watermark = 0
        self._applied_offset = 0
        self._applied_epoch = -1
        self._peers: Peers | None = None
        self._queue: deque[tuple[Command | LongCommand, asyncio.Future[CommandResult]]] = deque()
        self._executing: asyncio.Task[None] | None = None
        self._applying: asyncio.Task[None] | None = None
        self._joining: asyncio.Task[None] | None = None
        self._admitting: dict[int, asyncio.Task[CommandResult]] = {}
        self._waiting: list[asyncio.Future[None]] = []
        self._failure: Exception | None = None
        self._repairing: asyncio.Task[None] | None = None
        self.on_repaired: Callable[[], None] = lambda: None

    @staticmethod
    def open(
        files: Files,
        data_dir: str,
        clock: WallClock,
        random: Random,
        confirmed: Confirmed,
        config: QuorumConfig | None = None,
        *,
        on_failure: Callable[[Exception], None] = _raise,
        before_request: Callable[[], None] = lambda: None,
        is_damaged: bool = False,
    ) -> Controller:
        """Open the metadata log, and apply the records that are known to be committed.

        Raises CorruptLog, CorruptCheckpoint and ForeignDirectory, and changes nothing in these
        cases. After CorruptLog, `is_damaged` opens the log for `repair_before_start` only.
        """
        config = config or QuorumConfig(1)
        me = ReplicaKey(config.node_id, config.directory_id)
        state = QuorumState(files, data_dir, me, is_only_voter=config.is_only_voter)
        acknowledged = state.confirmed(confirmed)
        snapshots = SnapshotFile(files, data_dir, config.snapshot_interval_bytes)
        snapshot = snapshots.load()
        if is_damaged:
            end_offset = acknowledged.end_offset
            log = MetadataLog.open_unloaded(files, data_dir, clock, confirmed, end_offset)
        else:
            prefix = snapshot.prefix if snapshot else None
            log = MetadataLog.open(
                files, data_dir, clock, acknowledged, prefix, config.segment_bytes
            )
        quorum = RaftDriver(me, state, log, random, config.timeouts)
        controller = Controller(config, quorum, log, snapshots, random, before_request)
        if is_damaged:
            state.load_vote(log)
            return controller
        committed_offset = log.end_offset if config.is_only_voter else confirmed.high_watermark
        controller._replay(snapshot if log.has_prefix else None, committed_offset)
        try:
            config.check_voters(quorum.stored_voter_ids, has_followed=state.has_followed)
        except ForeignDirectory:
            log.close()
            raise
        state.check(log)  # Last: the directory of another cluster or release is not damaged.
        controller.on_failure, log.log.on_damage = on_failure, controller._on_damage
        return controller

    @property
    def log(self) -> Log:
        """Return the files of the metadata log."""
        return self._log.log

    @property
    def damage(self) -> str | None:
        """Return what is wrong with the metadata log, until it is repaired."""
        return describe_holes(self._log.log) if self._log.log.damage else None

    async def repair_before_start(self, *, is_end_saved: bool) -> None:
        """Fill the holes of a log that `is_damaged`; see `MetadataRepair.repair_unloaded`."""
        if (unloaded := self._log.unloaded) is not None:
            await self._create_peers().wait_for_voters()
            await self._new_repair().repair_unloaded(unloaded, is_end_saved=is_end_saved)

    def _new_repair(self) -> MetadataRepair:
        from ..repair.metadata import MetadataRepair  # Imported on use, for a fast start.

        return MetadataRepair(self._log, self.quorum.state, self._peers, self._config.node_id)

    async def start(self) -> None:
        """Start to take part in the quorum. There may be no leader yet when this returns."""
        self.quorum.on_commit = self._on_commit
        self.quorum.on_leader_change = self._on_leader_change
        self.quorum.on_failure = self._fail
        is_new = self._log.end_offset == 0 and not self._cluster_exists
        if self._config.join:
            self._joining = start_task(self._join(), "joining the cluster")
        elif is_new and not self._config.is_only_voter:
            self._joining = start_task(self._find_cluster(), "finding the cluster")
        else:
            self._start_quorum()

    @property
    def cluster_id(self) -> str:
        """Return the cluster's id; empty while it is unknown."""
        return self.image.cluster_id or self._config.cluster_id

    @property
    def _cluster_exists(self) -> bool:
        return self._config.is_member or bool(self.image.cluster_id)

    @property
    def leader_id(self) -> int:
        """Return the quorum leader as far as this node knows, or -1."""
        return self.quorum.leader_id

    @property
    def has_leader(self) -> bool:
        """Return whether this node is the quorum leader or has heard from the leader recently."""
        return self.quorum.has_leader

    @property
    def lacks_space(self) -> bool:
        """Return whether the disk is too full for metadata that the other nodes have committed."""
        quorum = self.quorum
        return quorum.write_error is not None and quorum.end_offset < quorum.leader_high_watermark

    @property
    def may_lack_metadata(self) -> bool:
        """Return whether a full disk may keep another controller's records from this node."""
        is_in_charge = self.is_active and not self.quorum.may_be_replaced
        return self.quorum.write_error is not None and not is_in_charge

    @property
    def epoch(self) -> int:
        """Return the epoch of the quorum, which the Raft paper calls term."""
        return self.quorum.epoch

    @property
    def confirmed(self) -> Confirmed:
        """Return the metadata log's offsets for the checkpoints.

        Records after them may still be truncated.
        """
        return Confirmed(self.committed_offset, self.committed_offset)

    @property
    def end_offset(self) -> int:
        """Return the end of the metadata log, which rises with each change of the cluster."""
        return self._log.end_offset

    def committed(self, from_offset: int) -> Iterator[tuple[int, LogRecord]]:
        """Yield (epoch, record) for each committed record from `from_offset` on; see `decode`."""
        for epoch, records in self._log.records(from_offset, self.committed_offset):
            for record in records:
                if record.offset >= from_offset:
                    yield epoch, record

    def verify(self) -> Generator[int]:
        """Check the snapshot and the log, as steps of the background pass; raises CorruptLog."""
        if size_bytes := self._snapshots.verify():
            self._start_applying()
            yield size_bytes
        yield from self._log.verify()

    async def find_deleted_topics(self, topic_ids: Set[bytes]) -> Set[tuple[str, bytes]]:
        """Return the (name, id) of each topic in `topic_ids` that was deleted.

        If the image may have forgotten one of them, this reads the whole metadata log in steps.
        """
        recent = self.image.deleted_topics
        found = {(recent[each], each) for each in topic_ids if each in recent}
        if len(found) == len(topic_ids) or len(recent) < MAX_DELETED_TOPICS:
            return found
        changes = await self._topic_changes(topic_ids, 0)
        names = {each.topic_id: each.name for each in changes if isinstance(each, TopicCreated)}
        deleted = (each.topic_id for each in changes if isinstance(each, TopicDeleted))
        return {(names[each], each) for each in deleted}

    async def find_created_topics(self, topic_ids: Set[bytes], from_offset: int) -> Set[bytes]:
        """Return those of `topic_ids` that the metadata log creates from `from_offset` on."""
        changes = await self._topic_changes(topic_ids, from_offset)
        return {each.topic_id for each in changes if isinstance(each, TopicCreated)}

    async def _topic_changes(
        self, topic_ids: Set[bytes], from_offset: int
    ) -> list[TopicCreated | TopicDeleted]:
        """Read the creations and deletions of these topics from the metadata log, in steps."""
        while True:
            changes: list[TopicCreated | TopicDeleted] = []
            try:
                for number, (_, record) in enumerate(self.committed(from_offset)):
                    if number % RECORDS_READ_AT_ONCE == 0:
                        await asyncio.sleep(0)
                    found = decode_only(record.value, TopicCreated, TopicDeleted)
                    if found is not None and found.topic_id in topic_ids:
                        changes.append(found)
            except CorruptLog as damage:
                await self._wait_for_repair(damage)
            else:
                return changes

    async def submit(
        self, command: Command | LongCommand, name_wait_s: float = NAME_WAIT_S
    ) -> CommandResult:
        """Execute a command and commit its records.

        Returns the result after the listeners have the records. The result has an error and no
        records if the command was not executed: NOT_CONTROLLER and KAFKA_STORAGE_ERROR (the disk is
        full) if nothing has changed, REQUEST_TIMED_OUT if that is unknown. Raises StorageFailed if
        the disk fails.

        A command that reuses the name of a deleted topic may have to wait for other brokers, and is
        then called again. After `name_wait_s`, its result is REQUEST_TIMED_OUT.
        """
        if len(self._queue) >= MAX_QUEUED_COMMANDS:
            raise RuntimeError("too many changes of the cluster are waiting: try again later")
        while True:
            try:
                return await self._enqueue(command)
            except _NameInUse as waiting:  # Not in the queue: a broker may have to be fenced.
                if refused := await self._wait_for_names(waiting.records, name_wait_s):
                    return refused

    async def _wait_for_names(
        self, records: Sequence[MetadataRecord], timeout_s: float
    ) -> CommandResult | None:
        """Wait until these records may be committed; return a refusal after the timeout."""
        with suppress(TimeoutError):
            async with asyncio.timeout(timeout_s):
                await self._wait_for(lambda: not self._unaware_brokers(records))
        if not (brokers := self._unaware_brokers(records)):
            return None
        message = (
            f"broker {', '.join(map(str, brokers))} has not yet applied the deletion of an earlier "
            "topic with this name: try again"
        )
        return CommandResult([], ErrorCode.REQUEST_TIMED_OUT, message)

    def _unaware_brokers(self, records: Sequence[MetadataRecord]) -> list[int]:
        is_deciding = self.is_active and not self._config.is_standalone
        offset = self._deletions.awaited_offset(records) if is_deciding else None
        return [] if offset is None else self.brokers_behind(offset)

    def note_heartbeat(self) -> None:
        """Let the commands that wait for a name check `brokers_behind` again."""
        self._notify_waiters()

    async def submit_own(self, command: Command | LongCommand) -> CommandResult:
        """Like `submit`, for the background tasks of nodes, which clients must not crowd out."""
        try:
            return await self._enqueue(command)
        except StorageError, ControllerUnavailable:  # The node has reported it, or is stopping.
            return self._refuse()

    async def _enqueue(self, command: Command | LongCommand) -> CommandResult:
        result: asyncio.Future[CommandResult] = asyncio.get_running_loop().create_future()
        self._queue.append((command, result))
        if self._executing is None:
            self._executing = start_task(self._execute_queued(), "executing commands")
        return await result

    async def send_request(self, request: Any, timeout_ms: int) -> Any:
        """Return the response of the active controller, here or on another node, to a request.

        A Refused is a response too; raises ControllerUnavailable.
        """
        leader_id = self.leader_id
        if not self.is_active:
            if self._peers is None or leader_id not in self._peers.voters:
                raise ControllerUnavailable("there is no active controller")
            if leader_id == self._config.node_id:
                raise ControllerUnavailable("this node is the new controller and not ready yet")
            if not self.cluster_id:
                raise ControllerUnavailable("this node does not know its cluster id yet")
            return await self._peers.send_request(leader_id, request, timeout_ms)
        try:
            async with asyncio.timeout(timeout_ms / 1000):
                return await self.handle_request(request, None)
        except TimeoutError:
            raise ControllerUnavailable(
                f"the controller did not answer within {timeout_ms} ms"
            ) from None

    async def request_decision(self, request: Any, timeout_ms: int) -> Any:
        """Like `send_request`, but keep waiting after the timeout while the controller is there.

        Its disk may be slow, and a second request would only queue up behind the first one. A slow
        node often misses its leader for a moment, so only a silence of MIN_SILENCE_S ends the wait.
        `Link` notices if only the connection has died.
        """
        epoch = self.epoch

        def steps_s() -> Iterator[float]:
            waited_s = heard_s = 0.0
            while waited_s < timeout_ms / 1000 or waited_s < heard_s + MIN_SILENCE_S:
                yield DECISION_CHECK_S
                waited_s += DECISION_CHECK_S
                if self.has_leader and self.epoch == epoch:
                    heard_s = waited_s

        try:
            return await wait_in_steps(self.send_request(request, MAX_DECISION_MS), steps_s())
        except TimeoutError:
            raise ControllerUnavailable("the controller has not answered, and is gone") from None

    async def handle_request(self, request: Any, connection: Any) -> Any:
        """Return the response to another node's request, which came over `connection`."""
        self._before_request()
        match request:
            case WhoVotes(keep_alive, release):
                if error := refuse_release(release):
                    return Refused("UNSUPPORTED_VERSION", error)
                voters = self._config.voters if self._peers is None else self._peers.voters
                addresses = (VoterAddress(each, *voters[each]) for each in sorted(voters))
                node_id, directory_id = self.quorum.me
                return Voters(
                    node_id,
                    tuple(addresses),
                    self._cluster_exists,
                    directory_id,
                    self.image.created_ms,
                    keep_alive,
                    SOFTWARE_VERSION,
                )
            case _ if self._config.is_standalone and connection is not None:
                message = (
                    f"node {self._config.node_id} runs standalone and does not accept other nodes; "
                    "restart it with --voters"
                )
                return Refused("CLUSTER_AUTHORIZATION_FAILED", message)
            case ReadBatches():
                return self._read_batches(request)
            case VoteRequest(epoch, sender) | RaftFetchRequest(epoch, sender):
                if sender.node_id == self._config.node_id or not 0 <= epoch <= MAX_EPOCH:
                    message = f"invalid node id {sender.node_id} or epoch {epoch} in the request"
                    return Refused("INVALID_REQUEST", message)
                self._admit_voter(sender)
                response = await self.quorum.handle_request(request)
                return response or Refused(
                    "NOT_CONTROLLER",
                    f"node {self._config.node_id} is not ready to take part in the quorum",
                )
            case _ if not self.is_active:
                message = f"node {self._config.node_id} is not the active controller"
                return Refused("NOT_CONTROLLER", message)
            case _ if type(request) in self.request_handlers:
                return await self.request_handlers[type(request)](request, connection)
            case _:
                name = type(request).__name__
                return Refused(
                    "UNSUPPORTED_VERSION", f"this controller does not support {name} requests"
                )

    def _read_batches(self, request: ReadBatches) -> Batches:
        from ..repair import copies  # Imported on use, for a fast start.

        standing, high_watermark = copies.LOADED, self._high_watermark
        if (unloaded := self._log.unloaded) is not None:
            standing, high_watermark = copies.UNLOADED, unloaded.confirmed.high_watermark
        elif self.is_active and self.epoch >= request.epoch:
            standing = copies.LEADER
        wanted = request.offset, request.max_bytes
        return copies.read_batches(self._log.log, *wanted, standing, high_watermark, 0)

    def connection_closed(self, connection: Any) -> None:
        """Tell the listeners that a connection of another node has closed."""
        for listener in self.on_connection_closed:
            listener(connection)

    async def wait_until_applied(self, offset: int) -> None:
        """Wait until all records below `offset` are applied on this node, also by the listeners."""
        await self._wait_for(lambda: self._applied_offset >= offset)

    async def wait_until_caught_up(self) -> None:
        """Wait until this node has applied everything that the current leader has committed.

        A leader that has not committed a record of its own epoch may not know what is committed.
        """
        await self._wait_for(self._has_caught_up)

    def _has_caught_up(self) -> bool:
        if self.is_active:
            return True
        known_offset = self.quorum.leader_high_watermark
        has_own_record = self._applied_epoch == self.quorum.epoch
        return has_own_record and 0 <= known_offset <= self._applied_offset

    @property
    def blocked_by(self) -> str:
        """Return why this node cannot catch up with the quorum leader; "" if it only needs time."""
        peers = self._peers
        if peers is None or self._has_caught_up():
            return ""
        if self._cluster_exists and self.leader_id == NO_NODE and not self._log.end_offset:
            return (
                f"this node is empty, and the other nodes of cluster {self.cluster_id} have no "
                "controller yet. They need a majority of the voters that still have their data; if "
                "half or more have lost it, see `minikafka recover-quorum --help`. For a new "
                "cluster, stop all nodes and empty all directories"
            )
        return peers.blocked_by(self.leader_id)

    @property
    def peer_errors(self) -> Mapping[str, ControllerUnavailable]:
        """The last error of each voter that does not respond."""
        return {} if self._peers is None else self._peers.errors

    @property
    def ended_voters(self) -> Set[int]:
        """The voters whose processes were found dead since there last was a controller."""
        return frozenset() if self._peers is None else self._peers.refused

    def fail_if_foreign(self) -> None:
        """Fail a start if the other nodes belong to another cluster, or run too old a release."""
        peers = self._peers
        foreign = None if peers is None else peers.foreign_cluster or peers.release_error
        if foreign is not None and self._failure is None and not self._has_caught_up():
            self._fail(ForeignDirectory(foreign))

    async def wait_for_cluster(self) -> str:
        """Wait until this node knows that its cluster exists, and return the cluster's id."""
        await self._wait_for(lambda: self._cluster_exists)
        return self.cluster_id

    @property
    def voters(self) -> Mapping[int, Address]:
        """Return the control addresses of the voters; empty if this node is the only one."""
        return {} if self._peers is None else self._peers.voters

    async def close(self) -> None:
        """Finish the current commands if that needs no other node, and close the metadata log."""
        if self._joining is not None:
            self._joining.cancel()
        self._log.log.on_damage = lambda _: None
        if (repairing := self._repairing) is not None:
            repairing.cancel()
            await asyncio.wait([repairing])
        if not self._config.is_only_voter:
            await self.quorum.close()
        if self._executing is not None:
            await self._executing
        await self.quorum.close()
        if self._applying is not None:
            await self._applying
        if self._peers is not None:
            self._peers.close()
        self._failure = ControllerUnavailable("this node is shutting down")
        self._notify_waiters()
        self._log.close()

    async def _join(self) -> None:
        """Ask the configured nodes for the voters, and start to replicate the metadata log."""
        peers = self._create_peers()
        try:
            await peers.wait_for_voters()
        except CannotJoinCluster as error:
            self._fail(error)
        else:
            self._start_quorum()

    async def _find_cluster(self) -> None:
        """Join the cluster of the other voters; help to create one only if they have none."""
        found = await self._create_peers().find_cluster()
        if isinstance(found, str):
            self._config = replace(self._config, cluster_id=found, is_member=True)
            self._notify_waiters()
            self._start_quorum()
        else:
            self._start_quorum([self.quorum.me, *found])

    def _create_peers(self) -> Peers:
        self._peers = Peers(self._config, lambda: self.cluster_id, self.random)
        self._peers.created_ms = lambda: self.image.created_ms
        return self._peers

    def _start_quorum(self, founders: Sequence[ReplicaKey] = ()) -> None:
        """Start Raft; `founders` are the disks that vote if this node creates the cluster."""
        if self._config.is_only_voter:
            voters, ask_node = [self._config.node_id], _no_peers
        else:
            peers = self._peers or self._create_peers()
            voters, ask_node = list(peers.voters), peers.send_raft_request
        cluster_id = self._config.cluster_id or checkpoints.encode_uuid(self.random.randbytes(16))
        created = create_cluster(cluster_id, self._config.node_id, voters)
        try:
            self.quorum.start(
                voters,
                (*created.records, *(voter_pinned(each) for each in founders if each.directory_id)),
                ask_node,
                cluster_exists=self._cluster_exists and not self._config.is_only_voter,
            )
        except (CorruptLog, StorageError) as error:
            self._fail(error)

    async def _execute_queued(self) -> None:
        try:
            while self._queue:
                command, future = self._queue.popleft()
                try:
                    result = await self._execute(command)
                except Exception as error:  # noqa: BLE001 - `submit` raises it
                    _finish(future, error)
                else:
                    _finish(future, result)
        finally:
            self._executing = None

    async def _decide(self, command: Command | LongCommand) -> CommandResult:
        """Run a command. Between its steps, only another controller could change the image."""
        work, epoch = command(self.image), self.epoch
        if isinstance(work, CommandResult):
            return work
        try:
            while self.is_active and self.epoch == epoch:
                take_step(work)
                await asyncio.sleep(0)
        except StopIteration as end:
            return end.value
        return self._refuse()

    async def _execute(self, command: Command | LongCommand) -> CommandResult:
        quorum = self.quorum
        await self._wait_for(lambda: self.is_active or not quorum.is_leader)
        if not self.is_active:
            return self._refuse()
        result = await self._decide(command)
        if self.amend is not None:
            result = self.amend(result)
        result = self.replica_limits.check(self.image, result)
        if not result.records:
            return result
        if self._unaware_brokers(result.records):
            raise _NameInUse(result.records)
        is_long = result.is_divisible and len(result.records) > MAX_CHANGES_PER_BATCH
        if is_long or is_too_large(result.records):
            if not result.is_divisible:
                message = (
                    f"the request makes {len(result.records)} metadata changes, which is too many "
                    "at once; split it"
                )
                return CommandResult([], ErrorCode.POLICY_VIOLATION, message)
            first, *others = result.records
            for start in range(0, len(others), MAX_CHANGES_PER_BATCH):
                part = CommandResult(others[start : start + MAX_CHANGES_PER_BATCH])
                committed = await self._commit(part)
                if committed.error_code:
                    return committed
            result = replace(result, records=[first])
        return await self._commit(result)

    async def _commit(self, result: CommandResult) -> CommandResult:
        """Commit the records of a result; return it when they are applied, or an error."""
        proposed = await self.quorum.propose(result.records)
        match proposed.outcome:
            case ProposalOutcome.COMMITTED:
                await self.wait_until_applied(proposed.next_offset)
                return result
            case ProposalOutcome.NOT_LEADER:
                return self._refuse()
            case ProposalOutcome.NOT_WRITTEN:
                return CommandResult(
                    [], ErrorCode.KAFKA_STORAGE_ERROR, str(self.quorum.write_error)
                )
            case ProposalOutcome.UNKNOWN:
                message = "another controller is taking over; it may or may not apply this change"
                return CommandResult([], ErrorCode.REQUEST_TIMED_OUT, message)

    def _refuse(self) -> CommandResult:
        if self._config.is_only_voter and self.quorum.write_error is not None:
            return CommandResult([], ErrorCode.KAFKA_STORAGE_ERROR, str(self.quorum.write_error))
        message = f"node {self._config.node_id} is not the active controller"
        return CommandResult([], ErrorCode.NOT_CONTROLLER, message)

    def _on_commit(self, high_watermark: int) -> None:
        self._high_watermark = high_watermark
        self._start_applying()

    def _start_applying(self) -> None:
        if self._applying is None:
            self._applying = start_task(self._apply(), "applying metadata")

    async def _apply(self) -> None:
        """Apply all records committed since the last call, and call the listeners.

        Only this task changes the image, so it also writes the snapshots.
        """
        try:
            while self.committed_offset < self._high_watermark or self._needs_snapshot:
                batches = self._log.records(self.committed_offset, self._high_watermark)
                try:
                    for epoch, records in batches:
                        await self._apply_batch(epoch, records)
                except CorruptLog as damage:
                    await self._wait_for_repair(damage)
                except OutOfDescriptors:  # for an older segment
                    await asyncio.sleep(REPLAY_RETRY_S)
                if self._needs_snapshot:
                    await self._snapshots.save(self.image, self._log, self.committed_offset)
        except (CorruptLog, StorageError, ProtocolError, UnknownRecord) as error:
            self._fail(error)
        except Exception:
            # Commands wait for this task, and a node that stops waits for them.
            self._failure = ControllerUnavailable("this node cannot apply the metadata")
            self._notify_waiters()
            raise
        finally:
            self._applying = None

    @property
    def _needs_snapshot(self) -> bool:
        return self._snapshots.is_due and self.committed_offset > 0

    async def _apply_batch(self, epoch: int, records: list[LogRecord]) -> None:
        changes = [(record.offset, self._apply_record(record)) for record in records]
        self.committed_offset = changes[-1][0] + 1
        # Creating a thousand partitions takes a while. Other tasks run in between and see the whole
        # change; requests for partitions that are not open yet get NOT_LEADER_OR_FOLLOWER.
        # Deletions are prepared together, because each preparation of one visits all groups.
        is_deletion = all(isinstance(change, TopicDeleted) for _, change in changes)
        size = len(changes) if is_deletion else PREPARE_BATCH_SIZE
        for first in range(0, len(changes), size):
            prepared = changes[first : first + size]
            await self.prepare([change for _, change in prepared])
            for offset, change in prepared:
                if isinstance(change, TopicDeleted):
                    self._deletions.note_deletion(change.topic_id, offset)
                for listener in self.listeners:
                    listener(change, offset)
                await asyncio.sleep(0)
        self._applied_offset = self.committed_offset
        self._applied_epoch = epoch
        is_elected = isinstance(changes[0][1], ControllerElected)
        if is_elected and self.quorum.is_leader and self.epoch == epoch:
            self._activate()
        self._notify_waiters()

    def _apply_record(self, record: LogRecord) -> MetadataRecord:
        """Apply a metadata record to the image; return it decoded. Raises UnknownRecord."""
        self._snapshots.unsaved_bytes += len(record.value or b"")
        return self.image.replay(record)

    def _replay(self, snapshot: Snapshot | None, committed_offset: int) -> None:
        start_offset = 0
        if snapshot is not None:
            self.image, start_offset = snapshot.image, snapshot.prefix.end_offset
        committed_offset = max(committed_offset, start_offset)  # The checkpoint may be older.
        self.committed_offset = self._applied_offset = self._high_watermark = committed_offset
        self._applied_epoch = self._log.epoch_at(committed_offset - 1)
        try:
            for _, record in self.committed(start_offset):
                self._apply_record(record)
        except ProtocolError as error:
            raise UnknownRecord(f"cannot read the metadata log: {error}") from error
        voters = dict.fromkeys(self.image.voter_ids, NO_DISK) | self.image.voters
        self.quorum.load(committed_offset, voters)

    def _activate(self) -> None:
        self.is_active = True
        self._deletions = Deletions(self.image, self.committed_offset - 1)
        self._admit_voter(self.quorum.me)
        for listener in self.on_activated:
            listener()

    def _on_leader_change(self) -> None:
        """Resign if this node no longer leads, and let the waiting tasks check again."""
        if self.is_active and not self.quorum.is_leader:
            self.is_active = False
            if self._peers is not None:
                self._peers.refused.clear()  # They may have registered again in this epoch.
            for listener in self.on_resigned:
                listener()
        if self._peers is not None and self.leader_id in self._peers.voters:
            self._peers.note_leader(self.epoch, self.leader_id)
        self._notify_waiters()

    def _admit_voter(self, node: ReplicaKey) -> None:
        """Give the vote of an id to the disk that has sent a request, if it should have it."""
        if not self.is_active or self._peers is None or node.node_id in self._admitting:
            return

        def command(image: Image) -> CommandResult:
            may_replace = self.quorum.can_replace_voter(node)
            return admit_voter(image, self.voters, node, may_replace=may_replace)

        if command(self.image).records:
            task = start_task(self.submit_own(command), "admitting a voter")
            self._admitting[node.node_id] = task
            task.add_done_callback(lambda _: self._admitting.pop(node.node_id))

    async def _wait_for(self, condition: Callable[[], bool]) -> None:
        """Wait until `condition` returns true; raises the error if this node has failed."""
        while not condition():
            if self._failure is not None:
                raise self._failure
            write_error = self.quorum.write_error
            is_stuck = self._config.is_only_voter and not self.quorum.is_leader
            if is_stuck and write_error is not None:
                raise write_error
            future: asyncio.Future[None] = asyncio.get_running_loop().create_future()
            self._waiting.append(future)
            await future

    def _notify_waiters(self) -> None:
        waiting, self._waiting = self._waiting, []
        for future in waiting:
            if not future.done():
                future.set_result(None)

    def _on_damage(self, damage: CorruptLog) -> None:
        """Begin a repair. The node keeps its log and its vote, which the cluster may need."""
        if self._repairing is None:
            if self._config.is_only_voter:
                message = "%s; this node may not start again without a backup: copy its topics now"
                log.critical(message, damage)
            else:
                log.error("the metadata log is damaged: %s", damage)
            self._repairing = start_task(self._repair(), "the repair of the metadata log")

    async def _repair(self) -> None:
        try:
            await self._new_repair().repair_loaded()
        except StorageError as error:
            self._fail(error)
        else:
            self._repairing = None
            self.on_repaired()

    async def _wait_for_repair(self, damage: CorruptLog) -> None:
        """Wait a moment, since replay never skips a hole; raise `damage` if no repair runs."""
        if self._repairing is None or self._repairing.done() or self._config.is_only_voter:
            raise damage
        await asyncio.wait([self._repairing], timeout=REPLAY_RETRY_S)

    def _fail(self, error: Exception) -> None:
        is_damage = isinstance(error, CorruptLog)
        self._failure = ControllerUnavailable(str(error)) if is_damage else error
        self._notify_waiters()
        self.on_failure(error)


def _finish(future: asyncio.Future[CommandResult], outcome: CommandResult | Exception) -> None:
    """Set the result or exception of a future, unless its waiting task was cancelled."""
    if future.done():
        return
    if isinstance(outcome, Exception):
        future.set_exception(outcome)
    else:
        future.set_result(outcome)


async def _no_peers(node_id: int, request: Request, on_progress: Callable[[], None]) -> None:
    """Do nothing: replaces the function that sends requests if there is only one voter."""

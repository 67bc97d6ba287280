"""The port for the control plane: other nodes of the cluster, and clients that inspect the node.

    size|request -> right cluster? -> node or client? -> handler -> size|response, then the next one
                                        │
                                        ├ client: one request at a time, over all connections
                                        └ node:   at once; needs the proof that it is one

Each connection has a task of its own, which handles one request at a time (`serve_connection`).

**Fairness.** Requests of clients take turns: one runs in each iteration of the event loop, so they
delay a record on the clients' port by at most one request. Requests of nodes do not wait for a
turn, and may wait for new data.

**Access.** Each connection has a `PeerAccess`, which decides what its peer may send; with TLS, SASL
or ACLs, see `security/control_security.py`. A node begins with WhoVotes, and may send larger
requests after it. Only clients' connections are closed to make room for a new connection, so
clients cannot keep nodes out. While a cluster is being created, some requests have no cluster id
yet.

Invalid data, silence, and slow reading or writing close only the peer's own connection, with one
line in the log.
"""

import asyncio
import logging
from bisect import bisect_left
from collections.abc import Awaitable, Callable, Generator, Sequence
from contextlib import contextmanager, nullcontext
from dataclasses import field
from functools import partial
from typing import TYPE_CHECKING, Any

from ...hosting.descriptors import first_refused_descriptor
from ...protocol.control import (
    MAX_ELEMENTS,
    MAX_EVENT_BYTES,
    NODE_REQUESTS,
    REQUESTS,
    Authenticate,
    CheckLinks,
    CheckSecurity,
    CheckStorage,
    DescribeSegments,
    DescribeWindows,
    Event,
    Events,
    Hello,
    LinkReport,
    Proof,
    ReadEvents,
    ReadNodeEvents,
    Refused,
    Segment,
    Segments,
    StorageReport,
    Voters,
    WatchPartition,
    WhoVotes,
    Windows,
)
from ...protocol.control_frame import (
    KEEP_ALIVE,
    MAX_NODE_REQUEST_BYTES,
    MAX_REQUEST_BYTES,
    SIZE,
    Known,
    UnknownMessage,
    decode,
    encode,
    payload_size,
)
from ...protocol.lazy_dataclass import dataclass
from ...protocol.node_proof import ClusterSecret
from ...protocol.primitives import ProtocolError
from ..controller.controller import MAX_DECISION_MS, Controller
from ..log.files import CorruptLog, StorageError
from ..log.segment import Segment as LogSegment
from ..metadata.records import public_fields
from ..raft.link import KEEP_ALIVE_INTERVAL_S, ControllerUnavailable
from ..raft.messages import RaftFetchRequest, VoteRequest
from ..replica.manager import ReplicaManager
from ..replica.movements import WatchedPartitions
from ..replica.partition import Partition
from ..runtime.events import RecentEvents
from ..security.control_access import PeerAccess
from ..security.problems import SecurityProblems

if TYPE_CHECKING:
    from ..security.control_security import ControlSecurity

MAX_CONNECTIONS = 100
"""Maximum number of connections, of nodes and clients together."""
MAX_CLIENTS_IF_SHORT = 16
"""Maximum number of connections that are not known to come from nodes, while only the descriptors
for nodes and files are left."""
READ_AHEAD_BYTES = 64 << 10
"""While a connection has twice as many unhandled bytes, nothing more is read from it."""
IDLE_TIMEOUT_S = 60.0
"""A connection is closed if the peer sends no request for this time."""
FRAME_TIMEOUT_S = 10.0
"""Maximum time between the size of a request and its last byte."""
ANSWER_TIMEOUT_S = 30.0
"""Maximum time for the peer to receive a response."""
HANDLING_TIMEOUT_S = MAX_DECISION_MS / 1000
"""Maximum time to handle a node's request: as long as that node may wait for a slow controller."""
MAX_SHOWN_ID = 256
KNOWN: Known = {
    **REQUESTS,
    **NODE_REQUESTS,
    "VoteRequest": VoteRequest,
    "FetchRequest": RaftFetchRequest,
}
"""All requests that this port accepts."""
MAKE_CLUSTERS = (Authenticate, Hello, Proof, WhoVotes, VoteRequest, RaftFetchRequest)
"""Requests that may lack a cluster id, because the sender or the receiver has none yet."""
log = logging.getLogger("minikafka.control")


async def _no_links() -> LinkReport:
    return LinkReport(())


@dataclass(frozen=True, slots=True)
class ControlContext:
    """The parts of a node that the control port uses."""

    controller: Controller
    replicas: ReplicaManager
    events: RecentEvents
    watched: WatchedPartitions
    secret: ClusterSecret | None = None
    """The secret by which peers prove that they are nodes."""
    security: ControlSecurity | None = None
    """None if the node has neither TLS nor SASL nor ACLs."""
    problems: SecurityProblems = field(default_factory=SecurityProblems)
    describe_windows: Callable[[str], Windows] = lambda group_id: Windows(())
    report_storage: Callable[[], StorageReport] = lambda: StorageReport(())
    check_links: Callable[[], Awaitable[LinkReport]] = _no_links
    turn: asyncio.Lock = field(default_factory=asyncio.Lock)
    """Held while a client's request is handled, so that there is one at a time."""

    @property
    def cluster_id(self) -> str:
        """The id of this node's cluster, which every request must carry."""
        return self.controller.cluster_id


class ControlServer:
    """The server of the control port: listens on one address and owns its connections."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._context: ControlContext
        self._listener: asyncio.Server | None = None
        self._is_closed = False
        self._connections: dict[asyncio.Task[None], PeerAccess] = {}

    async def bind(self, host: str, port: int) -> tuple[str, int]:
        """Reserve the address and return it; raises OSError if it is not available."""
        self._listener = await asyncio.start_server(
            self._accept, host, port, limit=READ_AHEAD_BYTES, start_serving=False
        )
        return self._listener.sockets[0].getsockname()[:2]

    async def serve(self, context: ControlContext) -> None:
        """Start to accept connections."""
        self._context = context
        if self._listener is not None:
            await self._listener.start_serving()

    def close(self) -> None:
        """Accept no further connections, and close the open ones."""
        self._is_closed = True
        if self._listener is not None:
            self._listener.close()
        for connection in self._connections:
            connection.cancel()

    async def stop(self) -> None:
        """Close all connections, and wait until their tasks have ended."""
        self.close()
        if self._connections:
            await asyncio.wait(self._connections)

    def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        if self._is_closed:  # The event loop has accepted the connection just before.
            writer.transport.abort()
            return
        descriptor = writer.get_extra_info("socket").fileno()
        lacks_descriptor = descriptor >= first_refused_descriptor(for_node=True)
        is_short = descriptor >= first_refused_descriptor()
        if lacks_descriptor or not self._make_room(is_short=is_short):
            reason = (
                "too few file descriptors are left"
                if lacks_descriptor
                else f"too many node connections (limit {MAX_CONNECTIONS})"
            )
            log.warning(
                "rejected the connection from %s to the control plane: %s",
                peer_name(writer),
                reason,
            )
            writer.transport.abort()
            return
        context = self._context
        secret, random_bytes = context.secret, context.controller.random.randbytes
        if context.security is None:
            access = PeerAccess(secret, random_bytes)
        else:
            access = context.security.new_access(secret, random_bytes, peer_host(writer))
        task = self._loop.create_task(serve_connection(reader, writer, context, access))
        self._connections[task] = access
        task.add_done_callback(partial(self._ended, writer))

    def _ended(self, writer: asyncio.StreamWriter, task: asyncio.Task[None]) -> None:
        del self._connections[task]
        writer.transport.abort()  # A task that was cancelled before it ran has not closed it.

    def _make_room(self, *, is_short: bool) -> bool:
        """Close a client's connection, first a stranger's, if there are too many.

        Returns False if all belong to nodes.
        """
        clients = [
            task
            for task, access in self._connections.items()
            if not access.is_node and not task.cancelling()
        ]
        is_crowded = is_short and len(clients) >= MAX_CLIENTS_IF_SHORT
        if len(self._connections) < MAX_CONNECTIONS and not is_crowded:
            return True
        oldest = max(clients, key=lambda task: self._connections[task].is_stranger, default=None)
        if oldest is not None:
            log.warning(
                "limit of %d connections to the control plane reached: closing the oldest one "
                "that does not come from a node",
                MAX_CLIENTS_IF_SHORT if is_crowded else MAX_CONNECTIONS,
            )
            oldest.cancel()
        return oldest is not None


async def serve_connection(
    reader: asyncio.StreamReader,
    writer: asyncio.StreamWriter,
    context: ControlContext,
    access: PeerAccess,
) -> None:
    """Handle requests until the peer disconnects, is too slow, or breaks the protocol."""
    writer.transport.set_write_buffer_limits(high=0)  # drain() waits until the socket has all.
    host, peer = peer_host(writer), peer_name(writer)
    closing = "closing the connection from %s to the control plane: %s"
    try:
        async with asyncio.timeout_at(access.deadline_s):
            reader, writer = await access.greet(reader, writer)
        await _serve_requests(reader, writer, context, access)
    except asyncio.IncompleteReadError, ConnectionError:
        writer.close()  # The peer has disconnected.
    except ProtocolError as error:
        access.warn(closing, peer, error)
    except TimeoutError:
        # This happens all the time: the web UI and nodes connect again with their next request.
        log.debug(closing, peer, "the peer is idle or too slow")
    finally:
        if access.failure:
            access.warn(closing, peer, access.failure)
            context.problems.rejected(host, access.failure)
        if not writer.transport.is_closing():
            writer.transport.abort()
        context.controller.connection_closed(writer)


async def _serve_requests(
    reader: asyncio.StreamReader,
    writer: asyncio.StreamWriter,
    context: ControlContext,
    access: PeerAccess,
) -> None:
    """Handle requests; return when the peer has failed to authenticate."""
    max_bytes, keeps_alive = MAX_REQUEST_BYTES, False
    while True:
        head = await _read(reader, SIZE.size, IDLE_TIMEOUT_S, access.deadline_s)
        size_bytes = payload_size(head, max_bytes)
        with _keeping_alive(writer) if keeps_alive else nullcontext():
            request = await _read(reader, size_bytes, FRAME_TIMEOUT_S, access.deadline_s)
            refused = access.refuse_connection()
            response = refused or await handle_frame(request, context, access, writer)
        if isinstance(response, Voters):
            access.is_node = True
            keeps_alive |= response.keep_alive
            max_bytes = MAX_NODE_REQUEST_BYTES
        if writer.transport.is_closing():
            raise ConnectionResetError
        writer.write(encode(response, "" if refused else context.cluster_id))
        async with asyncio.timeout(ANSWER_TIMEOUT_S):
            await writer.drain()
        if access.failure:
            return


@contextmanager
def _keeping_alive(writer: asyncio.StreamWriter) -> Generator[None]:
    """Send empty frames during the block, so that the peer can tell slow from unreachable."""
    loop = asyncio.get_running_loop()

    def send() -> None:
        nonlocal timer
        if not writer.transport.is_closing():
            writer.write(KEEP_ALIVE)
            timer = loop.call_later(KEEP_ALIVE_INTERVAL_S, send)

    timer = loop.call_later(KEEP_ALIVE_INTERVAL_S, send)
    try:
        yield
    finally:
        timer.cancel()


def peer_host(writer: asyncio.StreamWriter) -> str:
    """Return the peer's IP address."""
    return (writer.get_extra_info("peername") or ("?",))[0]


def peer_name(writer: asyncio.StreamWriter) -> str:
    """Return the peer's address, which names the connection in log lines."""
    peer = writer.get_extra_info("peername") or ("?", 0)
    return f"{peer[0]}:{peer[1]}"


async def _read(
    reader: asyncio.StreamReader, size_bytes: int, timeout_s: float, deadline_s: float | None
) -> bytes:
    if deadline_s is not None and asyncio.get_running_loop().time() > deadline_s:
        raise TimeoutError  # A timeout would miss requests that have arrived already.
    async with asyncio.timeout_at(deadline_s), asyncio.timeout(timeout_s):
        return await reader.readexactly(size_bytes)


async def handle_frame(
    frame: bytes, context: ControlContext, access: PeerAccess, connection: Any = None
) -> Any:
    """Return the response, a message of `protocol/control.py`; raises ProtocolError."""
    try:
        cluster_id, request = decode(frame, KNOWN)
    except UnknownMessage as error:
        await _wait_for_turn(context)
        return Refused("UNSUPPORTED_VERSION", str(error))
    is_from_node = type(request).__name__ not in REQUESTS
    is_new = type(request) in MAKE_CLUSTERS and "" in (cluster_id, context.cluster_id)
    if cluster_id != context.cluster_id and not is_new:
        await _wait_for_turn(context)
        return _refuse_cluster(cluster_id, context, access, connection if is_from_node else None)
    try:
        if is_from_node:
            return await _handle_node_request(request, cluster_id, context, access, connection)
        if isinstance(request, Authenticate):
            await _wait_for_turn(context)  # The check of a password must not keep the turn.
            return await access.authenticate(request)
        if isinstance(request, CheckLinks):
            await _wait_for_turn(context)  # Nor must the wait for a node that does not respond.
            return access.refuse_client(request) or await context.check_links()
        async with context.turn:
            refused = access.refuse_client(request)
            response = refused or await _handle_client_request(request, context)
            await asyncio.sleep(0)
        return response
    except ControllerUnavailable as error:
        return Refused("NOT_CONTROLLER", str(error))
    except StorageError as error:
        return Refused("KAFKA_STORAGE_ERROR", str(error))
    except (CorruptLog, ProtocolError) as error:  # in this node's files
        return Refused("CORRUPT_MESSAGE", str(error))


async def _handle_client_request(request: Any, context: ControlContext) -> Any:
    match request:
        case ReadEvents():
            return read_events(request, context)
        case ReadNodeEvents(from_sequence, is_detailed):
            return context.events.read(from_sequence, is_detailed=is_detailed)
        case DescribeWindows(group_id):
            return context.describe_windows(group_id)
        case CheckSecurity():
            return context.problems.report()
        case CheckStorage():
            return context.report_storage()
        case WatchPartition(topic, index, from_sequence):
            partition = _find_partition(topic, index, context)
            if isinstance(partition, Refused):
                return partition
            return context.watched.read(partition, from_sequence)
        case _:
            return await describe_segments(request, context)


async def _wait_for_turn(context: ControlContext) -> None:
    """Wait for a client's turn before a request is refused.

    A peer that is refused at once would repeat its request at once.
    """
    async with context.turn:
        await asyncio.sleep(0)


def _refuse_cluster(
    cluster_id: str, context: ControlContext, access: PeerAccess, node: asyncio.StreamWriter | None
) -> Refused:
    """Refuse a request for another cluster; log it if a node sent it.

    The user may have created two clusters by mistake.
    """
    if node is not None and context.cluster_id:  # A new node may learn its id after the others.
        own, peer = context.cluster_id, peer_name(node)
        access.warn(
            "rejected node %s: it belongs to cluster %r, but this node to cluster %r",
            peer,
            cluster_id[:MAX_SHOWN_ID],
            own,
        )
    reason = (
        f"this node belongs to cluster {context.cluster_id!r}, but the request is for another one"
    )
    return Refused("INCONSISTENT_CLUSTER_ID", reason)


async def _handle_node_request(
    request: Any, cluster_id: str, context: ControlContext, access: PeerAccess, connection: Any
) -> Any:
    if not access.is_node:
        await _wait_for_turn(context)
    if isinstance(request, Hello):
        return access.challenge(request, cluster_id, context.cluster_id)
    if isinstance(request, Proof):
        return await access.check(request)
    if refused := access.refuse_node():
        if connection is not None:
            context.problems.rejected(peer_host(connection), refused.message)
        return refused
    try:
        async with asyncio.timeout(HANDLING_TIMEOUT_S):
            return await context.controller.handle_request(request, connection)
    except TimeoutError:
        name = type(request).__name__
        return Refused("REQUEST_TIMED_OUT", f"{name} took longer than {HANDLING_TIMEOUT_S:.0f} s")


async def describe_segments(
    request: DescribeSegments, context: ControlContext
) -> Segments | Refused:
    """Return a partition's offsets and its segments with a base offset of `from_offset` or more.

    The event loop runs other tasks between two segments, because reading the index files of a
    segment may take long. The log may be rolled, truncated or compacted in the meantime, so the
    segments of one response may belong to different moments.
    """
    partition = _find_partition(request.topic, request.partition, context)
    if isinstance(partition, Refused):
        return partition
    try:
        return await _describe(partition, request)
    except CorruptLog as damage:
        partition.log.report(damage)
        raise


def _find_partition(topic: str, index: int, context: ControlContext) -> Partition | Refused:
    found = context.replicas.look_up(topic, index)
    if isinstance(found, Partition):
        return found
    reason = found.message or found.error_code.message
    return Refused(found.error_code.name, f"partition '{topic}-{index}': {reason}")


async def _describe(partition: Partition, request: DescribeSegments) -> Segments | Refused:
    log, found, from_offset = partition.log, list[Segment](), request.from_offset
    limit = min(request.max_segments, MAX_ELEMENTS)
    while (segment := _first_from(log.segments, from_offset)) is not None and len(found) < limit:
        found.append(
            Segment(
                base_offset=segment.base_offset,
                next_offset=segment.next_offset,
                size_bytes=segment.size_bytes,
                record_count=segment.next_offset - segment.base_offset,
                max_timestamp_ms=segment.largest.timestamp,
                name=segment.path("log").rpartition("/")[2],
            )
        )
        from_offset = segment.base_offset + 1
        await asyncio.sleep(0)
        if partition.is_removed:  # A new topic may have files with the same names.
            message = f"partition '{partition}' is being deleted"
            return Refused("UNKNOWN_TOPIC_OR_PARTITION", message)
    return Segments(
        log_start_offset=log.log_start_offset,
        high_watermark=partition.high_watermark,
        log_end_offset=log.log_end_offset,
        has_more=segment is not None,
        segments=tuple(found),
    )


def _first_from(segments: Sequence[LogSegment], offset: int) -> LogSegment | None:
    index = bisect_left(segments, offset, key=lambda segment: segment.base_offset)
    return segments[index] if index < len(segments) else None


def read_events(request: ReadEvents, context: ControlContext) -> Events | Refused:
    """Return committed records of the metadata log, as many as fit into one response.

    Records about users and ACLs have only their type, because clients may send this request.
    """
    controller = context.controller
    end_offset = controller.committed_offset
    if not 0 <= request.from_offset <= end_offset:
        reason = f"the metadata log has offsets 0 to {end_offset}"
        return Refused(
            "OFFSET_OUT_OF_RANGE", f"offset {request.from_offset} is out of range: {reason}"
        )
    events: list[Event] = []
    size_bytes = 0
    for epoch, record in controller.committed(request.from_offset):
        size_bytes += len(record.value or b"")
        if events and (size_bytes > MAX_EVENT_BYTES or len(events) == MAX_ELEMENTS):
            break
        events.append(Event(record.offset, record.timestamp, epoch, public_fields(record.value)))
    return Events(end_offset, tuple(events))

"""Fetch: return record batches as they are stored, or wait until there are some.

`handle` finds the fetch session, and reads its partitions (`PartitionReader`). The response is sent
at once if it has `min_bytes`, if a partition has an error or more records in a later segment, or if
the client does not want to wait. Otherwise the request waits until enough data has arrived in its
partitions, or `max_wait_ms` has passed, and then reads them again (`Fetch`).

    session epoch 0, -1   a full request: it names all partitions, and gets a response for each
    other session epoch   an incremental request (KIP-227): reads only partitions that have changed,
                          and the response has only those with news

Both are read in the same way: a request without a session gets one that ends with its response. A
session has one request at a time. If the client sends the next one over another connection, the
waiting request returns what there is; in Kafka it fails with INVALID_FETCH_SESSION_EPOCH.

**Limits.** The first batch is returned whole even if it is larger than the limits, because the
client could never continue otherwise (KIP-74). After the first batch that does not fit, no
partition is read. A partition with more data than its limit counts as the limit: waiting would not
add to the response.

**Permissions** are checked whenever a partition is read, so they also hold for requests that wait
and for partitions that only the session names. A session belongs to the principal that opened it.

**Followers** fetch like consumers, but up to the end of the log. The offset that a follower asks
for means that it has flushed all earlier records. The leader notes this before it reads anything.
If the follower is in another leader epoch, or its log diverges, the response only reports that.
With records it gets `leading.purged_offset_for` in `snapshot_id`, a field that Kafka uses only
for its metadata log: up to there, this log is a snapshot, which cannot continue an older copy.
"""

import logging

from ...protocol.api.fetch import (
    READ_COMMITTED,
    AbortedTransaction,
    CurrentLeader,
    EpochEndOffset,
    FetchRequest,
    FetchResponse,
    FetchResponsePartition,
    FetchResponseTopic,
    NodeEndpoint,
    ReplicaState,
    SnapshotId,
)
from ...protocol.errors import ErrorCode
from ..controller.image import TopicImage
from ..log.files import StorageError
from ..log.log import OffsetOutOfRange
from ..log.scan import CorruptLog
from ..log.segment import FileSlice
from ..replica import leading
from ..replica.fetch_sessions import (
    FINAL_EPOCH,
    INITIAL_EPOCH,
    NO_SESSION,
    FetchSession,
    SessionPartition,
)
from ..replica.manager import ReplicaManager, Unserved
from ..replica.partition import Partition
from .context import Context
from .exchange import Exchange
from .permissions import CLUSTER, CLUSTER_ACTION, FULL_ACCESS, READ, TOPIC, Access
from .shared.topics import LeaderHints, find_replica, find_topic, unreadable

MAX_WAIT_MS = 3_600_000
FIRST_VERSION_WITH_TOPIC_IDS = 13
FIRST_VERSION_WITH_ENDPOINTS = 16
NO_OFFSET = -1
NO_EPOCH = -1
_OTHER_LEADER = frozenset(
    map(int, (ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.FENCED_LEADER_EPOCH))
)
_NO_SUCH_TOPIC = (
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    ErrorCode.UNKNOWN_TOPIC_ID,
    ErrorCode.TOPIC_AUTHORIZATION_FAILED,
)
log = logging.getLogger("minikafka.fetch")


def handle(exchange: Exchange, request: FetchRequest, context: Context) -> FetchResponse | None:
    """Read the wanted partitions; return the response, or None to wait for more records."""
    session = _open_session(exchange, request, context)
    if isinstance(session, ErrorCode):
        return FetchResponse(error_code=session, responses=[])
    fetch = Fetch(exchange, request, context, session)
    if not fetch.must_wait:
        return fetch.respond()
    fetch.park()
    return None


def _open_session(
    exchange: Exchange, request: FetchRequest, context: Context
) -> FetchSession | ErrorCode:
    """Return a new session for a full request, and the existing one for an incremental request."""
    sessions, principal = context.fetch_sessions, exchange.session.principal
    uses_topic_ids = exchange.version >= FIRST_VERSION_WITH_TOPIC_IDS
    if _is_full(request):
        sessions.close_own(request.session_id, principal)
        session = FetchSession(uses_topic_ids, _follower_of(request) is not None, principal)
        session.update(request.topics)
        return session
    found = sessions.find(request.session_id, request.session_epoch, uses_topic_ids, principal)
    if isinstance(found, FetchSession):
        context.replicas.finish(found)
        now_ms = context.replicas.now_ms()
        sessions.update(found, request.topics, request.forgotten_topics_data, now_ms)
    return found


def _is_full(request: FetchRequest) -> bool:
    return request.session_epoch in (INITIAL_EPOCH, FINAL_EPOCH)


def _follower_of(request: FetchRequest) -> ReplicaState | None:
    """Return the id and broker epoch (-1: not sent) of the follower that sent the request.

    Returns None if a consumer sent it.
    """
    if request.replica_state.replica_id >= 0:
        return request.replica_state
    return ReplicaState(replica_id=request.replica_id) if request.replica_id >= 0 else None


class Fetch:
    """A fetch request that is being handled or waits for records."""

    __slots__ = ("_context", "_exchange", "_is_full", "_reader", "_request", "_session")

    def __init__(
        self, exchange: Exchange, request: FetchRequest, context: Context, session: FetchSession
    ) -> None:
        self._exchange = exchange
        self._request = request
        self._context = context
        self._session = session
        self._is_full = _is_full(request)
        self._reader = self._read()

    def _read(self) -> "PartitionReader":
        access = self._exchange.session.access
        reader = PartitionReader(self._request, self._context, access)
        if access is not FULL_ACCESS:
            self._session.note_acls(access.version)
        self._session.take_newly_moved()
        for partition in self._session.moved:
            reader.read(partition)
            if reader.is_full and not self._is_full:
                break  # The next request begins with the remaining partitions.
        return reader

    @property
    def must_wait(self) -> bool:
        """Whether the request must wait: the client allows it, and there is too little data."""
        can_wait = self._request.max_wait_ms > 0 and len(self._session) > 0
        return can_wait and not self._reader.has_enough

    def park(self) -> None:
        """Hold the request until a partition of its session changes or its wait time is over."""
        replicas, session = self._context.replicas, self._session
        session.is_waiting = True
        number = replicas.park(self, [session], min(self._request.max_wait_ms, MAX_WAIT_MS))
        self._exchange.when_lost(lambda: _cancel(replicas, session, number))

    def is_ready(self) -> bool:
        """Whether enough data has arrived; if `min_bytes` is 1, any change is enough.

        Open transactions are an exception: a consumer of committed records waits for their end.
        """
        moved = self._session.take_newly_moved()
        if self._request.min_bytes <= 1 and not self._reader.is_held_back(moved):
            return True
        for partition in moved:
            self._reader.measure(partition)
        return self._reader.has_enough

    def finish(self) -> None:
        """Read the partitions again, and send the response."""
        self._session.is_waiting = False
        self._reader = self._read()
        self._exchange.answer(self.respond())

    def fail(self, error: Exception) -> None:
        """Close the connection because the response could not be created."""
        self._exchange.fail(error)

    def respond(self) -> FetchResponse:
        """Return the response, and note in the session what the client knows from it."""
        session, replicas = self._session, self._context.replicas
        wants_session = self._is_full and self._request.session_epoch == INITIAL_EPOCH
        if wants_session and not session.is_followers:
            self._context.fetch_sessions.keep(session, replicas.now_ms())
        topics: list[FetchResponseTopic] = []
        has_errors = False
        for wanted, response in self._reader.responses:
            if not session.note_response(wanted, response) and not self._is_full:
                continue
            has_errors |= response.error_code != 0
            name, topic_id = wanted.topic, wanted.topic_id
            if not topics or topics[-1].topic != name or topics[-1].topic_id != topic_id:
                topics.append(FetchResponseTopic(topic=name, topic_id=topic_id, partitions=[]))
            topics[-1].partitions.append(response)
        if session.id == NO_SESSION:
            session.close()
        response = FetchResponse(session_id=session.id, responses=topics)
        if has_errors and self._exchange.version >= FIRST_VERSION_WITH_ENDPOINTS:
            self._add_leaders(response)
        return response

    def _add_leaders(self, response: FetchResponse) -> None:
        """Add to the response the leaders of partitions that this node does not lead (KIP-951)."""
        hints = LeaderHints(self._exchange, self._context)
        for topic in response.responses:
            for partition in topic.partitions:
                if partition.error_code in _OTHER_LEADER:
                    index = partition.partition_index
                    leader_id, epoch = hints.leader_of(topic.topic, topic.topic_id, index)
                    partition.current_leader = CurrentLeader(
                        leader_id=leader_id, leader_epoch=epoch
                    )
        response.node_endpoints = [
            NodeEndpoint(node_id=each.node_id, host=each.host, port=each.port)
            for each in hints.endpoints()
        ]


def _cancel(replicas: ReplicaManager, session: FetchSession, number: int) -> None:
    """Cancel the waiting fetch of a client that has disconnected.

    A session that later requests can continue stays open.
    """
    if replicas.cancel(number):
        session.is_waiting = False
        if session.id == NO_SESSION:
            session.close()


class PartitionReader:
    """Reads the partitions of one request, within its limits, and counts the available bytes."""

    __slots__ = (
        "_access",
        "_available",
        "_available_bytes",
        "_context",
        "_follower",
        "_left_bytes",
        "_min_bytes",
        "_must_respond",
        "_read_bytes",
        "_reads_committed",
        "responses",
    )

    def __init__(self, request: FetchRequest, context: Context, access: Access) -> None:
        context.replicas.check_lease()
        max_bytes = min(request.max_bytes, context.config.fetch_max_bytes)
        self.responses: list[tuple[SessionPartition, FetchResponsePartition]] = []
        self._context = context
        self._access = access
        self._follower = _follower_of(request)
        self._reads_committed = request.isolation_level == READ_COMMITTED and self._follower is None
        self._must_respond = False
        self._min_bytes = min(request.min_bytes, max_bytes)
        self._left_bytes = max_bytes
        self._read_bytes = 0
        self._available: dict[SessionPartition, int] = {}
        self._available_bytes = 0

    @property
    def has_enough(self) -> bool:
        """Whether there is enough data, or an error, to send the response without waiting."""
        return self._must_respond or self._available_bytes >= self._min_bytes

    @property
    def is_full(self) -> bool:
        """Whether no further batches fit into the response."""
        return self._left_bytes <= 0 < self._read_bytes

    def is_held_back(self, moved: list[SessionPartition]) -> bool:
        """Return whether open transactions may hide what has changed in these partitions."""
        return self._reads_committed and any(each.has_open_transactions for each in moved)

    def read(self, wanted: SessionPartition) -> None:
        """Read one partition, add the result to the response, and watch for changes."""
        partition = self._find(wanted)
        if isinstance(partition, ErrorCode):
            self._refuse(wanted, partition)
            return
        offset = wanted.asked.fetch_offset
        max_bytes = min(wanted.asked.partition_max_bytes, self._left_bytes)
        try:
            diverging = leading.diverging_end(partition, wanted.asked.last_fetched_epoch, offset)
            if diverging is not None:
                self._report_diverging(wanted, partition, *diverging)
                return
            if self._follower is not None:
                error = self._note_progress(self._follower, partition, offset)
                if error:
                    self._refuse(wanted, error)
                    return
            wanted.watch(partition)
            # Read only once: a flush may raise them, and the response must be consistent.
            high_watermark = partition.high_watermark
            last_stable_offset = partition.last_stable_offset
            records = self._slice(wanted, partition, max_bytes, self._read_bytes == 0)
        except OffsetOutOfRange:
            self._refuse(wanted, ErrorCode.OFFSET_OUT_OF_RANGE, partition.log.log_start_offset)
            return
        except (CorruptLog, StorageError) as error:
            log.error("cannot read %s at offset %d: %s", partition, offset, error)
            partition.counters.failed_fetches += 1
            self._refuse(wanted, unreadable(error))
            return
        if records is not None:
            self._read_bytes += len(records)
            self._left_bytes = max(self._left_bytes - len(records), 0)
        elif self._read_bytes and max_bytes == self._left_bytes and offset < self._end(partition):
            self._left_bytes = 0  # Smaller batches of other partitions must not overtake this one.
        response = FetchResponsePartition(
            partition_index=wanted.asked.partition,
            error_code=ErrorCode.NONE,
            high_watermark=high_watermark,
            last_stable_offset=last_stable_offset,
            log_start_offset=partition.log.log_start_offset,
            aborted_transactions=self._aborted(partition, offset, records),
            records=records if records is not None else b"",  # pyright: ignore[reportArgumentType]
        )
        if self._follower is not None and records is not None:
            is_empty = wanted.asked.last_fetched_epoch == NO_EPOCH
            purged = leading.purged_offset_for(
                partition, self._follower.replica_id, is_empty=is_empty
            )
            response.snapshot_id = SnapshotId(end_offset=purged)
        self.responses.append((wanted, response))

    def _aborted(
        self, partition: Partition, offset: int, records: FileSlice | None
    ) -> list[AbortedTransaction] | None:
        """Return the aborted transactions to which the records may belong; None for all records."""
        if not self._reads_committed:
            return None
        if records is None or not partition.log.aborted:
            return []
        return [
            AbortedTransaction(producer_id=each.producer_id, first_offset=each.first_offset)
            for each in partition.log.aborted.between(offset, records.end_offset)
        ]

    def measure(self, wanted: SessionPartition) -> None:
        """Count the available bytes of a partition again after it has changed."""
        partition = self._find(wanted)
        if isinstance(partition, ErrorCode):
            self._must_respond = True
            return
        wanted.watch(partition)
        try:
            self._slice(wanted, partition, wanted.asked.partition_max_bytes, at_least_one=True)
        except (OffsetOutOfRange, CorruptLog, StorageError):
            self._must_respond = True

    def _find(self, wanted: SessionPartition) -> Partition | ErrorCode:
        """Return the partition to read, or an error if it is denied or not led by this node."""
        topic = find_topic(self._context.controller.image, wanted.topic, wanted.topic_id)
        if self._access is not FULL_ACCESS and self._is_denied(wanted, topic):
            return ErrorCode.TOPIC_AUTHORIZATION_FAILED
        if isinstance(topic, ErrorCode):
            return topic
        partition = find_replica(topic, wanted.asked.partition, self._context.replicas)
        if isinstance(partition, Unserved):
            return partition.error_code
        known_epoch = max(wanted.asked.current_leader_epoch, NO_EPOCH)
        if self._follower is not None and known_epoch == NO_EPOCH:
            return ErrorCode.FENCED_LEADER_EPOCH
        return partition.refuse_as_leader(known_epoch) or partition

    def _is_denied(self, wanted: SessionPartition, topic: TopicImage | ErrorCode) -> bool:
        if self._follower is not None:
            return bool(self._access.refuse(CLUSTER_ACTION, CLUSTER))
        if topic is ErrorCode.UNKNOWN_TOPIC_ID:
            return False
        name = wanted.topic if isinstance(topic, ErrorCode) else topic.name
        return bool(self._access.refuse(READ, TOPIC, name))

    def _note_progress(
        self, follower: ReplicaState, partition: Partition, offset: int
    ) -> ErrorCode:
        """Record that a follower has flushed all records below `offset`.

        Returns an error if the fetch does not count, for example from an older broker epoch.
        """
        log = partition.log
        if not log.log_start_offset <= offset <= log.written_offset:
            raise OffsetOutOfRange(offset, log.log_start_offset, log.written_offset)
        return self._context.replicas.follower_fetched(
            partition, follower.replica_id, follower.replica_epoch, offset
        )

    def _end(self, partition: Partition) -> int:
        """Return the offset at which this reader must stop."""
        if self._follower is not None:
            return partition.log.written_offset
        return partition.last_stable_offset if self._reads_committed else partition.high_watermark

    def _slice(
        self, wanted: SessionPartition, partition: Partition, max_bytes: int, at_least_one: bool
    ) -> FileSlice | None:
        """Return the partition's records to send, and count the bytes that are available."""
        offset, up_to = wanted.asked.fetch_offset, self._end(partition)
        records = partition.read(offset, max_bytes, at_least_one, up_to)
        if records is None:
            size_bytes, end_offset = 0, up_to if at_least_one else offset
        else:
            size_bytes, end_offset = len(records), records.end_offset
            # A read ends with its segment. If there is a later one, waiting is pointless.
            self._must_respond |= offset < partition.log.segments[-1].base_offset
        if end_offset < up_to:
            size_bytes = max(size_bytes, max_bytes)
        self._available_bytes += size_bytes - self._available.get(wanted, 0)
        self._available[wanted] = size_bytes
        return records

    def _report_diverging(
        self, wanted: SessionPartition, partition: Partition, epoch: int, end_offset: int
    ) -> None:
        """Add a response with the offset at which the reader's log diverges from ours (KIP-595)."""
        self._must_respond = True
        response = FetchResponsePartition(
            partition_index=wanted.asked.partition,
            error_code=ErrorCode.NONE,
            high_watermark=partition.high_watermark,
            last_stable_offset=partition.last_stable_offset,
            log_start_offset=partition.log.log_start_offset,
            diverging_epoch=EpochEndOffset(epoch=epoch, end_offset=end_offset),
            records=b"",
        )
        self.responses.append((wanted, response))

    def _refuse(
        self, wanted: SessionPartition, error_code: ErrorCode, log_start_offset: int = NO_OFFSET
    ) -> None:
        self._must_respond = True
        response = FetchResponsePartition(
            partition_index=wanted.asked.partition,
            error_code=error_code,
            high_watermark=NO_OFFSET,
            log_start_offset=log_start_offset,
            aborted_transactions=[] if error_code in _NO_SUCH_TOPIC else None,  # As Kafka does.
            records=b"",
        )
        self.responses.append((wanted, response))

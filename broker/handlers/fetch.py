"""Fetch: return record batches as they are stored, or wait until there are some.

`handle` finds the fetch session, and reads its partitions (`PartitionReader`). The response is sent
at once if it has `min_bytes`, if a partition has an error or more records in a later segment, or if
the client does not want to wait. Otherwise the request waits until enough data has arrived in its
partitions, or `max_wait_ms` has passed, and then reads them again (`Fetch`).

    session epoch 0, -1   a full request: it names all partitions, and gets a response for each
    other session epoch   an incremental request (KIP-227): reads only partitions that have changed,
                          and the response has only those with news

Both are read in the same way. A request without a session uses one that belongs to its connection
(`shared/implicit_fetch.py`), or one that ends with its response if it has very few partitions. A
session has one request at a time. If the client sends the next one over another connection, the
waiting request returns what there is; in Kafka it fails with INVALID_FETCH_SESSION_EPOCH.

**Limits.** The first batch is returned whole even if it is larger than the limits, because the
client could never continue otherwise (KIP-74). After the first batch that does not fit, no
partition is read. A partition with more data than its limit counts as the limit: waiting would not
add to the response.

**Fairness.** Reading means verifying each batch, and perhaps waiting for the disk. If a request has
enough data for its response when its time slice ends, it reads its other partitions in later turns.
So the response does not depend on the time, and the last partitions of a request get their share.

**An offset beyond the log's end** may be in the log of a successor. A consumer would reset its
position, so it gets OFFSET_OUT_OF_RANGE only after the leader has confirmed that it has none.

**Permissions** are checked whenever a partition is read, so they also hold for requests that wait
and for partitions that only the session names. A session belongs to the principal that opened it.

The fetches of followers are handled in `shared/follower_fetch.py`, and those of damaged replicas
in `shared/repair_fetch.py`. Any other client with ANY_REPLICA_ID, such as
`kafka-replica-verification`, is a consumer that may also read from followers.
"""

from collections.abc import Collection

from ...protocol.api.fetch import (
    ANY_REPLICA_ID,
    READ_COMMITTED,
    AbortedTransaction,
    FetchRequest,
    FetchResponse,
    FetchResponsePartition,
    FetchResponseTopic,
)
from ...protocol.errors import ErrorCode
from ...protocol.primitives import NO_EPOCH
from ..log.log import OffsetOutOfRange
from ..log.segment import FileSlice
from ..log.transaction_indexes import check_aborted
from ..metadata.image import TopicImage
from ..replica import leading, purgatory
from ..replica.fetch_sessions import (
    FINAL_EPOCH,
    INITIAL_EPOCH,
    NO_SESSION,
    FetchSession,
    SessionPartition,
)
from ..replica.implicit_sessions import ImplicitSession
from ..replica.manager import ReplicaManager, Unserved
from ..replica.partition import Partition
from ..requests.context import Context
from ..requests.exchange import Exchange
from ..requests.permissions import FULL_ACCESS, READ, TOPIC, Access
from ..requests.slicing import Sliced, run_in_slices
from .shared import follower_fetch, implicit_fetch
from .shared.fetch_responses import (
    MAX_WAIT_MS,
    READ_ERRORS,
    add_leaders,
    diverging,
    failed_read,
    refusal,
)
from .shared.topics import find_replica, find_topic

FIRST_VERSION_WITH_TOPIC_IDS = 13
MAX_CHECKED_BATCHES = 30_000
"""A response ends when about this many batches had to be verified one by one."""
MAX_ABORTED = 4_000
"""A response ends after about this many aborted transactions: other clients wait while they are
listed, which takes a few microseconds each."""


def handle(exchange: Exchange, request: FetchRequest, context: Context) -> FetchResponse | None:
    """Read the wanted partitions, and respond at once or when there are enough records."""
    if request.replica_state.replica_id >= 0 or request.replica_id >= 0:
        return follower_fetch.handle(exchange, request, context)
    if request.replica_state.replica_id == ANY_REPLICA_ID and _is_of_repair(request):
        from .shared import repair_fetch  # Imported on use: most nodes never need it.

        return repair_fetch.handle(exchange, request, context)
    session = _open_session(exchange, request, context)
    if isinstance(session, ErrorCode):
        return FetchResponse(error_code=session, responses=[])
    fetch = Fetch(exchange, request, context, session)
    run_in_slices(fetch.read(), fetch if len(session.moved) > 1 else None, exchange, context.clock)
    return None


class Fetch:
    """A fetch request that is being handled or waits for records; a `slicing.Pausable`."""

    __slots__ = (
        "_confirmed",
        "_context",
        "_exchange",
        "_is_full",
        "_is_reading",
        "_number",
        "_reader",
        "_request",
        "_session",
    )

    def __init__(
        self, exchange: Exchange, request: FetchRequest, context: Context, session: FetchSession
    ) -> None:
        self._exchange = exchange
        self._request = request
        self._context = context
        self._session = session
        self._is_full = _is_full(request)
        self._is_reading = False
        """Whether the request has paused between two partitions, or for a confirmation."""
        self._confirmed: Collection[Partition] = ()
        """The partitions of which this node has confirmed that it leads them."""
        self._number = 0
        """Its number in the purgatory, while it waits."""
        self._reader: PartitionReader
        self._begin_reading()

    def read(self) -> Sliced:
        """Read the partitions; then respond, or wait for records or for a confirmation."""
        yield from self._read_partitions()
        if unconfirmed := self._reader.unconfirmed:
            self.pause()
            self._context.confirmations.confirm(unconfirmed, self._after_confirming)
        elif self.must_wait:
            self.park(min(self._request.max_wait_ms, MAX_WAIT_MS))
        else:
            self._exchange.answer(self.respond())

    def _read_partitions(self) -> Sliced:
        for partition in list(self._session.to_read()):
            yield  # Other clients may run here, and change the session.
            self._reader.read(partition)
            if not self._is_full and self._reader.is_full:
                break  # The next request begins with the remaining partitions.

    def _begin_reading(self) -> None:
        access = self._exchange.session.access
        self._reader = PartitionReader(self._request, self._context, access, self._confirmed)
        if access is not FULL_ACCESS:
            self._session.note_acls(access.version)
        if isinstance(self._session, ImplicitSession):
            self._session.note_deleted(self._context.controller.image.deleted_topics)
        self._session.take_newly_moved()

    def _after_confirming(self, leads: bool) -> None:
        if self._context.replicas.cancel(self._number):
            self._confirmed = self._reader.unconfirmed if leads else ()
            purgatory.finish(self)

    def may_pause(self) -> bool:
        """Whether the request has enough for its response, so that it waits only for its turn."""
        return self._reader.has_records_to_send

    def pause(self) -> None:
        """Wait in the purgatory, where the session's next request or a shutdown can finish it."""
        self._is_reading = True
        self.park(MAX_WAIT_MS)

    def resume(self) -> bool:
        """Leave the purgatory; return False if the request was finished or cancelled there."""
        if not self._context.replicas.cancel(self._number):
            return False
        self._session.is_waiting = False
        self._context.replicas.lease.check()
        return True

    @property
    def must_wait(self) -> bool:
        """Whether the request must wait: the client allows it, and there is too little data."""
        can_wait = self._request.max_wait_ms > 0 and len(self._session) > 0
        return can_wait and not self._reader.has_enough

    def park(self, timeout_ms: int) -> None:
        """Hold the request until a partition of its session changes or its wait time is over."""
        replicas, session = self._context.replicas, self._session
        session.is_waiting = True
        number = self._number = replicas.park(self, [session], timeout_ms)
        self._exchange.when_lost(lambda: _cancel(replicas, session, number))

    def is_ready(self) -> bool:
        """Whether enough data has arrived; if `min_bytes` is 1, any change is enough.

        Open transactions are an exception: a consumer of committed records waits for their end.
        """
        if self._is_reading:
            return False
        moved = self._session.take_newly_moved()
        if self._request.min_bytes <= 1 and not self._reader.is_held_back(moved):
            return True
        for partition in moved:
            self._reader.measure(partition)
        return self._reader.has_enough

    def finish(self) -> None:
        """Read the partitions again, and send the response."""
        self._session.is_waiting = False
        self._begin_reading()
        run_in_slices(self._read_partitions(), None, self._exchange, self._context.clock)
        self._exchange.answer(self.respond())

    def fail(self, error: Exception) -> None:
        """Close the connection because the response could not be created."""
        self._exchange.fail(error)

    def respond(self) -> FetchResponse:
        """Return the response, and note in the session what the client knows from it."""
        session, replicas = self._session, self._context.replicas
        if self._request.session_epoch == INITIAL_EPOCH:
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
        if self._is_reading:
            # These may have changed after they were read, so they are not settled.
            session.moved.update(dict.fromkeys(session.take_newly_moved()))
        response = FetchResponse(session_id=session.id, responses=topics)
        if has_errors:
            add_leaders(response, self._exchange, self._context)
        if isinstance(session, ImplicitSession):
            read, version = self._reader.responses, self._exchange.version
            response.responses = implicit_fetch.with_idle_partitions(session, read, version)
            self._context.implicit_sessions.keep(session)
        elif session.id == NO_SESSION:
            session.close()
        return response


def _is_of_repair(request: FetchRequest) -> bool:
    """Tell a repair from Kafka's tools: it asks for one partition, and for no wait and no bytes."""
    has_one_partition = [len(topic.partitions) for topic in request.topics] == [1]
    return has_one_partition and request.max_wait_ms == request.min_bytes == 0


def _open_session(
    exchange: Exchange, request: FetchRequest, context: Context
) -> FetchSession | ErrorCode:
    """Return a new or implicit session for a full request, and else the one that it continues."""
    sessions, principal = context.fetch_sessions, exchange.session.principal
    uses_topic_ids = exchange.version >= FIRST_VERSION_WITH_TOPIC_IDS
    if _is_full(request):
        sessions.close_own(request.session_id, principal)
        if implicit_fetch.applies(exchange, request):
            return implicit_fetch.open_session(exchange, request, context)
        session = FetchSession(uses_topic_ids, principal)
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
        "_confirmed",
        "_context",
        "_left_aborted",
        "_left_bytes",
        "_left_checks",
        "_min_bytes",
        "_must_respond",
        "_read_bytes",
        "_reads_committed",
        "_reads_followers",
        "responses",
        "unconfirmed",
    )

    def __init__(
        self,
        request: FetchRequest,
        context: Context,
        access: Access,
        confirmed: Collection[Partition],
    ) -> None:
        context.replicas.lease.check()
        max_bytes = min(request.max_bytes, context.config.fetch_max_bytes)
        self.responses: list[tuple[SessionPartition, FetchResponsePartition]] = []
        self.unconfirmed: set[Partition] = set()
        """The partitions that lack the wanted offset, perhaps because they have a new leader."""
        self._confirmed = confirmed
        self._context = context
        self._access = access
        self._reads_committed = request.isolation_level == READ_COMMITTED
        self._reads_followers = ANY_REPLICA_ID in (
            request.replica_id,
            request.replica_state.replica_id,
        )
        self._must_respond = False
        self._min_bytes = min(request.min_bytes, max_bytes)
        self._left_bytes = max_bytes
        self._left_aborted = MAX_ABORTED
        self._left_checks = MAX_CHECKED_BATCHES
        self._read_bytes = 0
        self._available: dict[SessionPartition, int] = {}
        self._available_bytes = 0

    @property
    def has_enough(self) -> bool:
        """Whether there is enough data, or an error, to send the response without waiting."""
        return self._must_respond or self._available_bytes >= self._min_bytes

    @property
    def has_records_to_send(self) -> bool:
        """Whether records have been read, and the response need not wait for more."""
        return self._read_bytes > 0 and self.has_enough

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
        if not isinstance(partition, Partition):
            self._refuse(wanted, refusal(wanted.asked, partition))
            return
        offset = wanted.asked.fetch_offset
        max_bytes = min(wanted.asked.partition_max_bytes, self._left_bytes)
        try:
            if end := leading.diverging_end(partition, wanted.asked.last_fetched_epoch, offset):
                self._refuse(wanted, diverging(partition, *end))
                return
            wanted.watch(partition)
            # Read only once: a flush may raise them, and the response must be consistent.
            high_watermark = partition.high_watermark
            last_stable_offset = partition.last_stable_offset
            records = self._slice(wanted, partition, max_bytes, self._read_bytes == 0)
        except READ_ERRORS as error:
            if isinstance(error, OffsetOutOfRange) and self._must_confirm(partition, offset):
                self.unconfirmed.add(partition)
                self._refuse(wanted, refusal(wanted.asked, ErrorCode.NOT_LEADER_OR_FOLLOWER))
            else:
                self._refuse(wanted, failed_read(wanted.asked, partition, error))
            return
        if records is not None:
            self._read_bytes += records.length
            self._left_bytes = max(self._left_bytes - records.length, 0)
            self._left_checks -= records.checked_batches
            if self._left_checks <= 0:
                self._left_bytes, self._must_respond = 0, True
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
        self.responses.append((wanted, response))

    def _must_confirm(self, partition: Partition, offset: int) -> bool:
        """Return whether a successor could have an offset that is out of range here."""
        may_follow = offset >= partition.log.log_start_offset and partition.may_have_successor
        return may_follow and partition not in self._confirmed

    def _aborted(
        self, partition: Partition, offset: int, records: FileSlice | None
    ) -> list[AbortedTransaction] | None:
        """Return the aborted transactions to which the records may belong; None for all records."""
        if not self._reads_committed:
            return None
        if records is None or not partition.log.aborted:
            return []
        found = partition.log.aborted.between(offset, records.end_offset)
        self._left_aborted -= len(found)
        if self._left_aborted <= 0:
            self._left_bytes, self._must_respond = 0, True
        return [
            AbortedTransaction(producer_id=each.producer_id, first_offset=each.first_offset)
            for each in found
        ]

    def measure(self, wanted: SessionPartition) -> None:
        """Count the available bytes of a partition again after it has changed."""
        partition = self._find(wanted)
        if isinstance(partition, ErrorCode):
            self._must_respond = True
            return
        wanted.watch(partition)
        try:
            self._slice(
                wanted, partition, wanted.asked.partition_max_bytes, at_least_one=True, verify=False
            )
        except READ_ERRORS:
            self._must_respond = True

    def _find(self, wanted: SessionPartition) -> Partition | ErrorCode:
        """Return the partition to read, or an error if it is denied or not led by this node."""
        topic = find_topic(self._context.controller.image, wanted.topic, wanted.topic_id)
        if self._access is not FULL_ACCESS and self._is_denied(wanted, topic):
            return ErrorCode.TOPIC_AUTHORIZATION_FAILED
        if not isinstance(topic, TopicImage):
            return topic
        partition = find_replica(topic, wanted.asked.partition, self._context.replicas)
        if isinstance(partition, Unserved):
            return partition.error_code
        known_epoch = max(wanted.asked.current_leader_epoch, NO_EPOCH)
        error = partition.refuse_as_leader(known_epoch)
        if self._reads_followers and error is ErrorCode.NOT_LEADER_OR_FOLLOWER:
            return partition
        return error or partition

    def _is_denied(self, wanted: SessionPartition, topic: TopicImage | ErrorCode) -> bool:
        if topic is ErrorCode.UNKNOWN_TOPIC_ID:
            return False
        name = wanted.topic if isinstance(topic, ErrorCode) else topic.name
        return bool(self._access.refuse(READ, TOPIC, name))

    def _end(self, partition: Partition) -> int:
        """Return the offset at which this reader must stop."""
        return partition.last_stable_offset if self._reads_committed else partition.high_watermark

    def _slice(
        self,
        wanted: SessionPartition,
        partition: Partition,
        max_bytes: int,
        at_least_one: bool,
        verify: bool = True,
    ) -> FileSlice | None:
        """Return the partition's records to send, and count the bytes that are available."""
        offset, up_to = wanted.asked.fetch_offset, self._end(partition)
        aborted, stop = partition.log.aborted, up_to
        if self._reads_committed:
            check_aborted(partition.log)
        if self._reads_committed and len(aborted) > self._left_aborted > 0:
            stop = min(up_to, aborted.end_after(offset, self._left_aborted) or up_to)
        reads = self._context.replicas.shared_reads
        records = reads.read(partition.log, offset, max_bytes, stop, at_least_one, verify)
        if records is None:
            size_bytes, end_offset = 0, up_to if at_least_one else offset
        else:
            size_bytes, end_offset = records.length, records.end_offset
            # A read ends with its segment. If there is a later one, waiting is pointless.
            self._must_respond |= offset < partition.log.segments[-1].base_offset
        if end_offset < up_to:
            size_bytes = max(size_bytes, max_bytes)
        self._available_bytes += size_bytes - self._available.get(wanted, 0)
        self._available[wanted] = size_bytes
        return records

    def _refuse(self, wanted: SessionPartition, response: FetchResponsePartition) -> None:
        self._must_respond = True
        self.responses.append((wanted, response))

"""Fetch sessions (KIP-227): the state of each client's incremental fetches. PURE.

    session id, epoch
    0, -1    a fetch without a session             id, -1    the same, and session `id` is closed
    0,  0    a fetch that requests a session       id,  0    the same, and session `id` is closed
    id, n    the session's next fetch; n counts from 1, and 2,147,483,647 is followed by 1

In a session, a request names only the partitions that change (new, removed, or at another offset),
and a response only those with news: records, an error, another high watermark or log start.

So that the cost of a fetch depends on the number of changes, not on the number of partitions, a
session reads only partitions that have *moved*:

           the request names the partition, or the partition notifies its watchers
    settled -----------------------------------------------------------------------> moved
           <-----------------------------------------------------------------------
            a response has shown that nothing is left to read: no records, no error

A partition that returned records, or would have done so without the size limits, stays moved until
the client requests a later offset. Partitions that returned records go to the end of the queue, so
that each gets its turn. The session watches its settled partitions.

A session is independent of connections, as in Kafka: a client may continue it after a reconnect.
Not all clients close their sessions, so the cache limits the number of sessions and of their
partitions. If it is full, a new session replaces one that was unused for two minutes, or else a
smaller one that is at least two minutes old. If there is neither, the client has to fetch without a
session.

Followers have sessions of their own, see `follower_sessions.py`. For clients that request no
session, see `implicit_sessions.py`.
"""

from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

from ...protocol.errors import ErrorCode

if TYPE_CHECKING:
    from random import Random

    from ...protocol.api.fetch import (
        FetchRequestPartition,
        FetchRequestTopic,
        FetchResponsePartition,
        ForgottenTopic,
    )
    from .partition import Partition

NO_SESSION = 0
INITIAL_EPOCH = 0
FINAL_EPOCH = -1
MAX_INT32 = 2**31 - 1
MIN_EVICTABLE_MS = 120_000
MAX_CACHED_PARTITIONS = 100_000
"""Maximum number of partitions in all sessions together; each takes about 400 bytes."""
NO_RESPONSE = -1

type Key = tuple[str, bytes, int]
"""Identifies a partition in a session: a topic's name without an id or, in newer versions, its id
without a name; and the partition's index."""


class SessionPartition:
    """A partition of a fetch session: the latest request for it, and the latest response."""

    __slots__ = (
        "_watched",
        "asked",
        "high_watermark",
        "idle_answer",
        "log_start_offset",
        "partition",
        "session",
        "topic",
        "topic_id",
    )

    def __init__(
        self, session: FetchSession, topic: str, topic_id: bytes, asked: FetchRequestPartition
    ) -> None:
        self.session = session
        self.topic = topic
        self.topic_id = topic_id
        self.asked = asked
        self.high_watermark = self.log_start_offset = NO_RESPONSE
        self.idle_answer = b""
        """In an implicit session, the encoded answer with which the partition last settled."""
        self.partition: Partition | None = None
        """The local replica that this entry reads from, as last passed to `watch`; None before
        that."""
        self._watched: Partition | None = None

    @property
    def has_open_transactions(self) -> bool:
        """Whether consumers of committed records may have to wait for the end of a transaction."""
        return self.partition is not None and bool(self.partition.producers.unstable)

    def repeat_answer(self) -> bytes:
        """Return `idle_answer`, and count it in the metrics like any other answer."""
        if self.partition is not None:
            self.partition.counters.fetches += 1
        return self.idle_answer

    def watch(self, partition: Partition) -> None:
        """Ask `partition` to call `moved` at the next change of its readable records."""
        if self._watched is not partition:
            self.unwatch()
            self._watched = self.partition = partition
            partition.watchers[self] = None

    def unwatch(self) -> None:
        """Undo `watch`: the partition no longer calls `moved`."""
        if self._watched is not None:
            self._watched.watchers.pop(self, None)
            self._watched = None

    def moved(self) -> FetchSession:
        """Mark this partition to be read for the session's next response, because it has changed.

        Returns the session, which is the key under which its fetch waits in the purgatory.
        """
        self._watched = None
        self.session.moved[self] = None
        self.session.newly_moved.append(self)
        return self.session


class FetchSession:
    """The partitions that a client fetches; without an id it lasts for one fetch only."""

    __slots__ = (
        "_acls_version",
        "_partitions",
        "created_ms",
        "epoch",
        "id",
        "is_waiting",
        "last_used_ms",
        "moved",
        "newly_moved",
        "principal",
        "uses_topic_ids",
    )

    def __init__(self, uses_topic_ids: bool, principal: str = "") -> None:
        self.principal = principal
        """The user that opened the session. Any other user gets FETCH_SESSION_ID_NOT_FOUND for
        it."""
        self._acls_version = -1
        self.id = NO_SESSION
        self.epoch = INITIAL_EPOCH
        self.uses_topic_ids = uses_topic_ids
        self.created_ms = self.last_used_ms = 0
        self.is_waiting = False
        """Whether a fetch request of this session is waiting for new records."""
        self.moved: dict[SessionPartition, None] = {}
        """The partitions that may have something new for the client, such as records or a higher
        high watermark. The next response reads only these."""
        self.newly_moved: list[SessionPartition] = []
        """The partitions that have changed since the waiting fetch last counted the available
        bytes."""
        self._partitions: dict[Key, SessionPartition] = {}

    def __len__(self) -> int:
        return len(self._partitions)

    def __iter__(self) -> Iterator[SessionPartition]:
        return iter(self._partitions.values())

    def update(
        self, topics: Iterable[FetchRequestTopic], forgotten: Iterable[ForgottenTopic] = ()
    ) -> None:
        """Change the session's partitions as a request says: `topics` to fetch, others `forgotten`.

        The last entry for a partition counts, as in Kafka.
        """
        partitions = self._partitions
        for topic in topics:
            for asked in topic.partitions:
                key = (topic.topic, topic.topic_id, asked.partition)
                partition = partitions.get(key)
                if partition is None:
                    partition = SessionPartition(self, topic.topic, topic.topic_id, asked)
                    partitions[key] = partition
                partition.asked = asked
                self.moved[partition] = None
        for topic in forgotten:
            for index in topic.partitions:
                partition = partitions.pop((topic.topic, topic.topic_id, index), None)
                if partition is not None:
                    self._forget(partition)

    def _forget(self, partition: SessionPartition) -> None:
        partition.unwatch()
        self.moved.pop(partition, None)

    def to_read(self) -> Iterable[SessionPartition]:
        """Return the partitions that a fetch has to read, in order."""
        return self.moved

    def note_acls(self, version: int) -> None:
        """If the version of the ACLs has changed, make the next fetch look at every partition.

        The client may no longer be allowed to read some of them.
        """
        if version != self._acls_version:
            self._acls_version = version
            self.moved.update(dict.fromkeys(self._partitions.values()))

    def note_response(self, partition: SessionPartition, answer: FetchResponsePartition) -> bool:
        """Remember a partition's answer; return whether the incremental response must include it.

        It must if it has records or an error, or if the high watermark or the log start has
        changed. A partition with nothing left to read is skipped from now on, until it changes.
        """
        size_bytes = len(answer.records or b"")
        has_records = size_bytes > 0
        # A client whose log diverges from ours has to react to that, as it does to an error.
        is_refused = answer.error_code != 0 or answer.diverging_epoch.end_offset >= 0
        if partition.partition is not None:
            counters = partition.partition.counters
            counters.fetches += 1
            counters.bytes_out += size_bytes
        is_news = (
            has_records
            or is_refused
            or answer.high_watermark != partition.high_watermark
            or answer.log_start_offset != partition.log_start_offset
        )
        # After an error (high watermark -1) every response is news again.
        partition.high_watermark = answer.high_watermark
        partition.log_start_offset = answer.log_start_offset
        if has_records:
            del self.moved[partition]
            self.moved[partition] = None
        elif not is_refused and partition.asked.fetch_offset >= answer.high_watermark:
            del self.moved[partition]
        return is_news

    def take_newly_moved(self) -> list[SessionPartition]:
        """Return the partitions that may have new records since the last call."""
        newly_moved, self.newly_moved = self.newly_moved, []
        return newly_moved

    def close(self) -> None:
        """Stop watching partitions, and free the memory without waiting for garbage collection."""
        for partition in self._partitions.values():
            partition.unwatch()
        self._partitions.clear()
        self.moved.clear()
        self.newly_moved.clear()


class FetchSessions:
    """The fetch sessions of one node, by id."""

    def __init__(self, slots: int, random: Random) -> None:
        self._slots = slots
        self._random = random
        self._sessions: dict[int, FetchSession] = {}
        """The sessions by id; the least recently used one is first."""
        self._partitions = 0

    def __len__(self) -> int:
        return len(self._sessions)

    def find(
        self, session_id: int, epoch: int, uses_topic_ids: bool, principal: str = ""
    ) -> FetchSession | ErrorCode:
        """Return the session that a request continues, or an error if that is not possible."""
        session = self._sessions.get(session_id)
        if session is None or session.principal != principal:
            return ErrorCode.FETCH_SESSION_ID_NOT_FOUND
        if epoch != session.epoch:
            return ErrorCode.INVALID_FETCH_SESSION_EPOCH
        if uses_topic_ids != session.uses_topic_ids:
            return ErrorCode.FETCH_SESSION_TOPIC_ID_ERROR
        return session

    def update(
        self,
        session: FetchSession,
        topics: Iterable[FetchRequestTopic],
        forgotten: Iterable[ForgottenTopic],
        now_ms: int,
    ) -> None:
        """Change the partitions of a session as its next request says.

        The session is closed if it is empty or the cache has too many partitions.
        """
        del self._sessions[session.id]
        self._sessions[session.id] = session
        self._partitions -= len(session)
        session.update(topics, forgotten)
        self._partitions += len(session)
        session.epoch = session.epoch % MAX_INT32 + 1
        session.last_used_ms = now_ms
        if len(session) == 0 or self._partitions > MAX_CACHED_PARTITIONS:
            self.close(session.id)

    def keep(self, session: FetchSession, now_ms: int) -> None:
        """Add a new session to the cache and give it an id, if there is room for it."""
        if len(session) > MAX_CACHED_PARTITIONS:
            return
        while not self._has_room(len(session)):
            evicted = self._evictable(len(session), now_ms)
            if evicted is None:
                return
            self.close(evicted.id)
        session.id = self._new_id()
        session.epoch = INITIAL_EPOCH + 1
        session.created_ms = session.last_used_ms = now_ms
        self._sessions[session.id] = session
        self._partitions += len(session)

    def close_own(self, session_id: int, principal: str) -> None:
        """Remove a session at a client's request, unless it belongs to another principal."""
        if session_id in self._sessions and self._sessions[session_id].principal == principal:
            self.close(session_id)

    def close(self, session_id: int) -> None:
        """Remove a session from the cache, if it exists.

        If one of its fetches is still waiting, the session keeps its partitions until that ends.
        """
        session = self._sessions.pop(session_id, None)
        if session is not None:
            self._partitions -= len(session)
            session.id = NO_SESSION
            if not session.is_waiting:
                session.close()

    def _has_room(self, size: int) -> bool:
        """Whether the cache has room for a new session of `size` partitions."""
        return (
            len(self._sessions) < self._slots and self._partitions + size <= MAX_CACHED_PARTITIONS
        )

    def _evictable(self, size: int, now_ms: int) -> FetchSession | None:
        """Return an unused or smaller session that a new one of this size may replace, or None."""
        oldest = next(iter(self._sessions.values()), None)
        if oldest is None or now_ms - oldest.last_used_ms > MIN_EVICTABLE_MS:
            return oldest
        created_by_ms = now_ms - MIN_EVICTABLE_MS
        old = (each for each in self._sessions.values() if each.created_ms < created_by_ms)
        smallest = min(old, key=len, default=None)
        return smallest if smallest is not None and len(smallest) < size else None

    def _new_id(self) -> int:
        while (session_id := self._random.randint(1, MAX_INT32)) in self._sessions:
            pass
        return session_id

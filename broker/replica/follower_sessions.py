"""The fetch sessions (KIP-227) that a leader keeps for its followers. PURE.

They work like those of consumers (`fetch_sessions.py`), so an idle partition costs a fetch nothing.
But a follower's fetch also tells the leader how far the follower is. A partition is therefore
*settled*, and left out of all work, only when further fetches could change nothing:

    the follower has all records      and knows that the high watermark has reached them
    it is in the committed ISR        otherwise each fetch is a chance to join

Each request of the session confirms that the follower is still caught up in all settled partitions.
The leader notes this in a partition only when it moves, which is when the follower begins to lag.

Each follower has one session, which consumers cannot displace. It ends with the follower's next
full request, and does not outlast its broker epoch.
"""

from typing import TYPE_CHECKING

from ...protocol.errors import ErrorCode
from .fetch_sessions import (
    FINAL_EPOCH,
    INITIAL_EPOCH,
    MAX_INT32,
    NO_RESPONSE,
    NO_SESSION,
    Key,
)

if TYPE_CHECKING:
    from ...protocol.api.fetch import FetchRequest, FetchRequestPartition, FetchResponsePartition
    from .in_sync import Follower
    from .partition import Partition

MAX_PARTITIONS = 1_000_000
"""A session with more partitions than this cannot be continued."""

type Owner = tuple[int, int, str]
"""Who fetches: the follower's broker id, its broker epoch, and its principal."""


class FollowedPartition:
    """A partition of a follower's session: the latest request for it, and the latest response."""

    __slots__ = ("_session", "_settled", "asked", "key", "known_offsets", "partition")

    def __init__(self, session: FollowerSession, key: Key, asked: FetchRequestPartition) -> None:
        self.key = key
        self.asked = asked
        self.known_offsets: tuple[int, int] = NO_RESPONSE, NO_RESPONSE
        """The high watermark and the log start that the follower knows."""
        self.partition: Partition | None = None
        """The local replica, once it has accepted a fetch from this follower; None before that."""
        self._session = session
        self._settled: Follower | None = None
        """The leader's record of this follower's progress, while fetches skip the partition because
        the follower is fully caught up. None at other times."""

    def settle_if_idle(self) -> None:
        """Skip this partition in the session's further fetches if the follower is fully caught up.

        The follower must be in the ISR, have all records, and know that the high watermark has
        reached the end of the log. `moved` brings the partition back.
        """
        partition, replica_id = self.partition, self._session.owner[0]
        if partition is None or partition.role.in_sync is None or replica_id not in partition.isr:
            return
        if self.asked.fetch_offset == self.known_offsets[0] == partition.log.written_offset:
            self._settled = partition.role.in_sync.followers[replica_id]
            del self._session.moved[self]

    def moved(self) -> FollowerSession:
        """Include this partition in the session's fetches again, because it has changed.

        If it was being skipped, the follower counts as caught up until its latest request. Returns
        the session, which is the key under which its fetch waits in the purgatory.
        """
        session = self._session
        if self._settled is not None:
            self._settled.stayed_at(self.asked.fetch_offset, session.requested_ms)
            self._settled = None
        session.moved[self] = None
        return session

    def leave(self) -> None:
        """Stop watching the partition, which is removed from the session."""
        del self.moved().moved[self]
        if self.partition is not None:
            self.partition.end_watchers.pop(self, None)


class FollowerSession:
    """The partitions that one follower fetches; without an id it lasts for one fetch only."""

    __slots__ = ("epoch", "id", "moved", "owner", "partitions", "requested_ms")

    def __init__(self, owner: Owner) -> None:
        self.owner = owner
        self.id, self.epoch = NO_SESSION, INITIAL_EPOCH
        self.requested_ms = 0
        """When the last request arrived (monotonic)."""
        self.partitions: dict[Key, FollowedPartition] = {}
        self.moved: dict[FollowedPartition, None] = {}
        """The partitions that each fetch has to look at, in the order in which they get records.
        Those in which the follower is fully caught up are left out."""

    def update(self, request: FetchRequest, now_ms: int) -> None:
        """Add, change and remove partitions as the session's next request says.

        Each partition that the request lists will be in the response, even without new records.
        That tells the follower that its log matches the leader's. A partition whose records do not
        fit comes in a later response.
        """
        partitions = self.partitions
        for topic in request.topics:
            for asked in topic.partitions:
                key = topic.topic, topic.topic_id, asked.partition
                followed = partitions.get(key)
                if followed is None:
                    followed = partitions[key] = FollowedPartition(self, key, asked)
                followed.moved()
                followed.asked, followed.known_offsets = asked, (NO_RESPONSE, NO_RESPONSE)
        for topic in request.forgotten_topics_data:
            for index in topic.partitions:
                if followed := partitions.pop((topic.topic, topic.topic_id, index), None):
                    followed.leave()
        self.epoch = self.epoch % MAX_INT32 + 1
        self.requested_ms = now_ms

    def note_answer(self, followed: FollowedPartition, answer: FetchResponsePartition) -> bool:
        """Remember a partition's answer; return whether the incremental response must include it.

        It must if it has records, an error or a diverging epoch, or if the high watermark or the
        log start has changed.
        """
        before = followed.known_offsets
        followed.known_offsets = answer.high_watermark, answer.log_start_offset
        if answer.records:
            self.moved[followed] = self.moved.pop(followed)
            return True
        if answer.error_code or answer.diverging_epoch.epoch >= 0:
            return True
        followed.settle_if_idle()
        return followed.known_offsets != before

    def close(self) -> None:
        """Stop watching partitions, and free the memory without waiting for garbage collection."""
        for followed in self.partitions.values():
            followed.leave()
        self.partitions.clear()


class FollowerSessions:
    """The sessions of the followers that fetch from this node."""

    def __init__(self) -> None:
        self.by_follower: dict[int, FollowerSession] = {}
        self._last_id = NO_SESSION

    def find(self, request: FetchRequest, owner: Owner) -> FollowerSession | ErrorCode:
        """Return the session that a request continues, a new one without an id, or an error."""
        if request.session_epoch in (INITIAL_EPOCH, FINAL_EPOCH):
            return FollowerSession(owner)
        session = self.by_follower.get(owner[0])
        if session is None or session.id != request.session_id or session.owner != owner:
            return ErrorCode.FETCH_SESSION_ID_NOT_FOUND
        if session.epoch != request.session_epoch or len(session.partitions) > MAX_PARTITIONS:
            return ErrorCode.INVALID_FETCH_SESSION_EPOCH
        return session

    def keep(self, session: FollowerSession) -> None:
        """Give a new session an id, and close the previous one of its follower."""
        if previous := self.by_follower.get(session.owner[0]):
            previous.close()
        session.id = self._last_id = self._last_id % MAX_INT32 + 1
        self.by_follower[session.owner[0]] = session

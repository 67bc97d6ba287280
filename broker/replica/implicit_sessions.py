"""Fetch sessions that the broker keeps for clients that do not request one. PURE.

librdkafka and aiokafka name every partition in every fetch, and expect an answer for each. Most of
these partitions are usually idle. So a connection has an *implicit session*, which finds out what
has changed by comparing each request with the previous one. As in any session
(`fetch_sessions.py`), only the partitions that have moved are read. Each settled partition repeats
its previous answer, which the session keeps in encoded form.

The client cannot tell: it gets the same response as on a new connection. So the session is only a
cache, and may be emptied between any two fetches. A connection handles one fetch at a time, even if
the client sends several at once (`network/flow.py`), so they never use the session together.
"""

from collections.abc import Hashable, Iterable, Reversible
from typing import TYPE_CHECKING

from .fetch_sessions import MAX_CACHED_PARTITIONS, FetchSession, Key, SessionPartition

if TYPE_CHECKING:
    from ...protocol.api.fetch import FetchRequestTopic


class ImplicitSession(FetchSession):
    """The partitions of a connection's latest fetch without a session id, in its order."""

    __slots__ = ("_form", "_last_deleted")

    def __init__(self) -> None:
        super().__init__(uses_topic_ids=False)
        self._form: Hashable = None
        self._last_deleted: bytes | None = None

    def replace(self, topics: Iterable[FetchRequestTopic], form: Hashable) -> None:
        """Take the partitions of the next request; those requested as before stay settled.

        `form` holds whatever else an idle partition's answer depends on, such as the version of
        the request. A partition that is named twice has its first place and its last entry.
        """
        if form != self._form:
            self._form = form
            self.close()
        earlier = self._partitions
        current: dict[Key, SessionPartition] = {}
        for topic in topics:
            name, topic_id = topic.topic, topic.topic_id
            for asked in topic.partitions:
                key = name, topic_id, asked.partition
                partition = earlier.pop(key, None) or current.get(key)
                if partition is None:
                    partition = SessionPartition(self, name, topic_id, asked)
                    self.moved[partition] = None
                elif (
                    asked.fetch_offset != partition.asked.fetch_offset
                    or asked.current_leader_epoch != partition.asked.current_leader_epoch
                    or asked.last_fetched_epoch != partition.asked.last_fetched_epoch
                ):
                    self.moved[partition] = None
                partition.asked = asked
                current[key] = partition
        self._partitions = current
        for partition in earlier.values():
            self._forget(partition)

    def note_deleted(self, topic_ids: Reversible[bytes]) -> None:
        """Mark all partitions as moved if the ids of the deleted topics have a new last one.

        A topic is unknown as soon as it leaves the metadata. Its partitions notify the session
        only later, one by one.
        """
        last_deleted = next(reversed(topic_ids), None)
        if last_deleted != self._last_deleted:
            self._last_deleted = last_deleted
            self.moved.update(dict.fromkeys(self))

    def to_read(self) -> Iterable[SessionPartition]:
        """Return the moved partitions in the request's order, which decides what fits."""
        return filter(self.moved.__contains__, self)


class ImplicitSessions:
    """Limits the implicit sessions that a node keeps between fetches.

    They have the same limits as other sessions, but are counted apart, so that they never take the
    place of a session that a client has requested.
    """

    def __init__(self, slots: int) -> None:
        self._slots = slots
        self._sizes: dict[ImplicitSession, int] = {}
        """The number of partitions in each session; the least recently used one is first."""
        self._partitions = 0

    def take(self, session: ImplicitSession) -> None:
        """Remove a session from the cache, so that it is not emptied while a fetch uses it."""
        self._partitions -= self._sizes.pop(session, 0)

    def keep(self, session: ImplicitSession) -> None:
        """Add a session after its fetch, and empty the least recently used ones to make room."""
        if len(session) > MAX_CACHED_PARTITIONS:
            session.close()
            return
        self._sizes[session] = len(session)
        self._partitions += len(session)
        while len(self._sizes) > self._slots or self._partitions > MAX_CACHED_PARTITIONS:
            self.close(next(iter(self._sizes)))

    def close(self, session: ImplicitSession) -> None:
        """Empty a session. If its connection fetches again, all partitions are read."""
        self.take(session)
        session.close()

"""The share partitions and share sessions of a node. The first ShareFetch creates this part."""

import asyncio
from collections.abc import Coroutine, Iterator
from typing import TYPE_CHECKING, Any

from ...protocol.control import MAX_ELEMENTS, Windows
from ...protocol.errors import ErrorCode
from ..coordinator.node_parts import NodeParts
from ..replica.partition import Partition
from .dead_letters import DeadLetters
from .events import ShareEvents
from .partition import Host, SharePartition
from .persister import Persister
from .sessions import ShareSession, ShareSessions
from .state import SharePartitionKey
from .window import ShareCounters

if TYPE_CHECKING:
    from ..metadata.live_config import LiveConfig

MAX_COUNTERS = 10_000
"""With more counters than this, each close drops those that were loaded least recently."""
MAX_DESCRIBED_RUNS = 1000
"""Number of runs in the description of a group, which its windows share evenly."""


class ShareLeader:
    """Keeps a share partition in memory while this node leads it and its group has a session."""

    def __init__(self, parts: NodeParts, live: LiveConfig) -> None:
        self.replicas, self.clock = parts.replicas, parts.clock
        self.sessions = ShareSessions(parts.config.group_share_max_share_sessions)
        self.counters: dict[SharePartitionKey, ShareCounters] = {}
        """The totals since the start of the node, also of share partitions that are closed."""
        self.is_stopped = False
        self._groups: dict[str, dict[SharePartitionKey, SharePartition]] = {}
        self._max_starts: dict[str, dict[SharePartitionKey, int]] = {}
        """The `max_start_offset` of each failed load, for as long as its group has a session."""
        self._tasks: set[asyncio.Task[None]] = set()
        self._last_ticket = 0
        self._host = Host(
            parts,
            Persister(parts),
            DeadLetters(parts, live),
            ShareEvents(parts.group_loop.time, self.sessions),
            {},
            self.take_ticket,
            self._start,
            self._close_if_unused,
            self._remove,
        )

    def __iter__(self) -> Iterator[SharePartition]:
        return iter([share for group in self._groups.values() for share in group.values()])

    @property
    def is_idle(self) -> bool:
        """Whether all changes and dead letters are written."""
        return not self._tasks

    def take_ticket(self) -> int:
        """Return a number that is higher than all earlier ones; see `partition.py`."""
        self._last_ticket += 1
        return self._last_ticket

    def find(self, key: SharePartitionKey) -> SharePartition | None:
        """Return a share partition if it is in memory."""
        share = self._groups.get(key.group_id, {}).get(key)
        if share is not None and not share.is_current:
            share.close(ErrorCode.NOT_LEADER_OR_FOLLOWER)
            return None
        return share

    def open(self, key: SharePartitionKey, partition: Partition) -> SharePartition:
        """Return the share partition of a partition that this node leads; it may have to load."""
        share = self.find(key)
        if share is None:
            counters = self.counters[key] = self.counters.pop(key, ShareCounters())
            max_start = self._max_starts.get(key.group_id, {}).pop(
                key, partition.log.log_end_offset
            )
            share = SharePartition(key, partition, counters, self._host, max_start)
            self._groups.setdefault(key.group_id, {})[key] = share
        return share

    def describe(self, group_id: str) -> Windows:
        """Return the windows of a group that are in memory."""
        shares = list(self._groups.get(group_id, {}).values())[:MAX_ELEMENTS]
        found = (share.describe(MAX_DESCRIBED_RUNS // len(shares)) for share in shares)
        return Windows(tuple(filter(None, found)))

    def close_session(self, session: ShareSession) -> None:
        """End a session, and release the records that its member has on this node."""
        session.end_request()
        shares = list(self._groups.get(session.group_id, {}).values())
        for share in shares:  # While the session is open, the log knows the member's name.
            share.release_all(session.member_id)
        self.sessions.close(session)
        if not self.sessions.has_group(session.group_id):
            self._max_starts.pop(session.group_id, None)
        for share in shares:
            self._close_if_unused(share)

    def _close_if_unused(self, share: SharePartition) -> None:
        """Close a share partition that has nothing to write, if its group has no session."""
        if share.is_idle and not self.sessions.has_group(share.key.group_id):
            share.close(ErrorCode.NOT_LEADER_OR_FOLLOWER)

    def _remove(self, share: SharePartition) -> None:
        group = self._groups[share.key.group_id]
        del group[share.key]
        if not group:
            del self._groups[share.key.group_id]
        if share.window is None and self.sessions.has_group(share.key.group_id):
            self._max_starts.setdefault(share.key.group_id, {})[share.key] = share.max_start_offset
        if share.window is None and share.counters == ShareCounters():  # It may have no state.
            self._forget(share.key)
        elif len(self.counters) > MAX_COUNTERS:
            self._forget(next(iter(self.counters)))

    def _forget(self, key: SharePartitionKey) -> None:
        self.counters.pop(key, None)
        self._host.reservations.pop(key, None)

    def _start(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        """Run the work of a share partition, at most until `clear`."""
        task = self._host.parts.loop.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    async def clear(self) -> None:
        """Drop all sessions, locks, counters and unwritten changes, as a restart does."""
        self.sessions.clear()
        for share in self:
            share.close(ErrorCode.NOT_LEADER_OR_FOLLOWER)
        self.counters.clear()
        self._max_starts.clear()
        self._host.reservations.clear()
        for task in self._tasks:
            task.cancel()
        if self._tasks:
            await asyncio.wait(self._tasks)

    async def stop(self) -> None:
        """Answer the waiting requests, and serve no further ones."""
        self.is_stopped = True
        await self.clear()

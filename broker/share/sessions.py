"""Share sessions: what a broker remembers between the requests of a member (KIP-932). PURE.

    epoch 0      ShareFetch opens the session, and replaces an earlier one of the member
    1, 2, ...    each ShareFetch and ShareAcknowledge has the next epoch
    -1           the last request; the broker then releases the member's records

A session also ends with its connection. No session is evicted to make room for another one.
"""

from collections.abc import Callable
from dataclasses import dataclass, field

from ...protocol.api.share_fetch import CLOSE_EPOCH
from ...protocol.claims import QUEUE_PREFIX
from ...protocol.errors import ErrorCode
from .state import SharePartitionKey

MAX_EPOCH = 2**31 - 1
MAX_UNKNOWN_PARTITIONS = 100
"""Maximum number of partitions in a session that do not exist, or not yet for this broker."""


@dataclass(slots=True, eq=False)
class ShareSession:
    """The session of one member with this broker."""

    group_id: str
    member_id: str
    client_id: str = ""
    next_epoch: int = 1
    partitions: dict[SharePartitionKey, int] = field(default_factory=dict[SharePartitionKey, int])
    """The ticket of the request that added each partition. The next fetch begins with the first."""
    interrupt: Callable[[], None] | None = None
    """Ends the fetch in progress. A session has one fetch at a time."""
    unbind: Callable[[], object] | None = None
    """Lets the session outlive the connection of its last request."""

    @property
    def accepts_while_waiting(self) -> bool:
        """Whether the member may accept records while its fetch waits; see `fetch.py`."""
        return self.group_id.startswith(QUEUE_PREFIX)

    def end_fetch(self) -> None:
        """End the fetch in progress, if there is one."""
        interrupt, self.interrupt = self.interrupt, None
        if interrupt is not None:
            interrupt()

    def end_request(self, *, only_accepts: bool = False) -> None:
        """Detach the session from its last request; `only_accepts` describes the next one."""
        if not (only_accepts and self.accepts_while_waiting):
            self.end_fetch()
        unbind, self.unbind = self.unbind, None
        if unbind is not None:
            unbind()


class ShareSessions:
    """The share sessions of a broker."""

    def __init__(self, max_sessions: int) -> None:
        self._max_sessions = max_sessions
        self._groups: dict[str, dict[str, ShareSession]] = {}
        self._count = 0

    def __len__(self) -> int:
        return self._count

    def has_group(self, group_id: str) -> bool:
        """Return whether a member of the group has a session."""
        return group_id in self._groups

    def member_name(self, group_id: str, member_id: str) -> str:
        """Return the name that the group coordinator's log lines have for a member, if known."""
        session = self._groups.get(group_id, {}).get(member_id)
        return member_id if session is None else f"{session.client_id}-{member_id[:8]}"

    def open(self, group_id: str, member_id: str, client_id: str = "") -> ShareSession | ErrorCode:
        """Return a new session. The member keeps its locks if it had one before."""
        if (earlier := self._groups.get(group_id, {}).get(member_id)) is not None:
            self.close(earlier)
        if self._count >= self._max_sessions:
            return ErrorCode.SHARE_SESSION_LIMIT_REACHED
        session = ShareSession(group_id, member_id, client_id)
        self._groups.setdefault(group_id, {})[member_id] = session
        self._count += 1
        return session

    def resume(
        self, group_id: str, member_id: str, epoch: int, *, only_accepts: bool = False
    ) -> ShareSession | ErrorCode:
        """Return the session for a request with an epoch other than 0, and count the request."""
        session = self._groups.get(group_id, {}).get(member_id)
        if session is None:
            return ErrorCode.SHARE_SESSION_NOT_FOUND
        if epoch not in (session.next_epoch, CLOSE_EPOCH):
            return ErrorCode.INVALID_SHARE_SESSION_EPOCH
        session.next_epoch = session.next_epoch % MAX_EPOCH + 1
        session.end_request(only_accepts=only_accepts and epoch != CLOSE_EPOCH)
        return session

    def close(self, session: ShareSession) -> None:
        """Remove an open session."""
        members = self._groups[session.group_id]
        del members[session.member_id]
        if not members:
            del self._groups[session.group_id]
        self._count -= 1
        session.end_request()

    def clear(self) -> None:
        """Remove all sessions."""
        for session in [each for members in self._groups.values() for each in members.values()]:
            self.close(session)

"""What every kind of group offers to the offsets, the handlers and the metrics. PURE.

Committed offsets do not depend on the protocol by which members get their partitions. The group
only decides who may commit, and which topics are in use.
"""

from collections.abc import Sequence
from typing import NamedTuple, Protocol

from ...protocol.errors import ErrorCode
from .offsets import Change

NO_GENERATION = -1
MAX_REASONS = 3
"""Maximum number of reasons for a rebalance that the log names."""


class Identity(NamedTuple):
    """The member id, instance id and generation (or member epoch) in a member's requests."""

    member_id: str
    instance_id: str | None = None
    generation: int = NO_GENERATION


class MemberDescription(NamedTuple):
    """A member, with its subscription and assignment in the format of the group's protocol."""

    member_id: str
    instance_id: str | None
    client_id: str
    client_host: str
    subscription: bytes
    assignment: bytes


class GroupSummary(NamedTuple):
    """A group without its members; type and state have Kafka's names."""

    group_id: str
    group_type: str
    state: str
    protocol_type: str
    member_count: int


class GroupDescription(NamedTuple):
    """A group at one moment; type and state have Kafka's names, such as "classic" and "Empty"."""

    group_id: str
    group_type: str
    state: str
    is_stable: bool
    """Whether the group has members, and all of them know their partitions."""
    protocol_type: str
    protocol_name: str
    """The assignment strategy; unless the group is stable, a rebalance may choose another one."""
    members: tuple[MemberDescription, ...]


class AnyGroup(Protocol):
    """The state machine of a group of any kind. Times are monotonic."""

    group_id: str

    @property
    def is_empty(self) -> bool:
        """Whether the group has no members."""
        ...

    @property
    def is_vacant(self) -> bool:
        """Whether the group is empty, and no client is about to join it."""
        ...

    def check_commit(self, identity: Identity, commits: Sequence[Change], now_ms: int) -> ErrorCode:
        """Return NONE if the sender may commit these offsets (OffsetCommit)."""
        ...

    def check_transactional_commit(
        self, identity: Identity, commits: Sequence[Change]
    ) -> ErrorCode:
        """Return NONE if a producer may commit these offsets for a member (TxnOffsetCommit)."""
        ...

    def check_fetch(self, identity: Identity) -> ErrorCode:
        """Return NONE if the sender may read the committed offsets (OffsetFetch)."""
        ...

    def subscribed_topics(self) -> set[str] | None:
        """Return the topics that the members subscribe to; None if the protocol hides them."""
        ...

    def summarize(self) -> GroupSummary:
        """Return the type and the state."""
        ...

    def stored_keys(self) -> list[bytes]:
        """Return the keys of the records that store the group, without those of its offsets."""
        ...

    def describe(self) -> GroupDescription:
        """Return the state and the members."""
        ...

    def extend_sessions(self, start_ms: int) -> None:
        """Let no session end sooner than one that starts at this time."""
        ...

    def delete(self) -> ErrorCode:
        """Return NONE if the group may be deleted, and prepare for that."""
        ...


def loggable(name: str) -> str:
    """Return a client's name for the log, quoted if it could imitate further log lines."""
    return name if name.isprintable() else repr(name)

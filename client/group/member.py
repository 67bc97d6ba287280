"""What the members of all kinds of group have in common: their user, and their effects. PURE.

    Member ──┬── ClassicMember      JoinGroup, SyncGroup, Heartbeat; a member assigns partitions
             └── HeartbeatMember    one request; the coordinator assigns them (KIP-848, KIP-932)

Each method of a member takes an event and the time, and returns effects, which `driver` carries
out. The user's partitions change only between `begin_change` and `end_change`. The consumer calls
both while the user waits for records, so no partition is given up while the user processes its
records. Heartbeats continue meanwhile.

A member whose user does not poll within max_poll_interval_ms leaves the group until the next poll.
After an error that is not retriable, a poll raises the error, and the next poll joins again.

A consumer that is about to leave can *retire*: it keeps its busy partitions, and the group gives
the others away. A cooperative classic member can do so for each partition. With KIP-848, partitions
move only together, so it keeps whole topics. An eager member keeps all or nothing, and a static
member keeps all for its successor.
"""

from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, ClassVar, Final

from ...protocol.assignors import NO_GENERATION
from ...protocol.errors import KafkaError
from ...protocol.topic_partition import TopicPartition
from ..network.metadata import TopicInfo
from ..network.reactions import Reactions

type Partitions = tuple[TopicPartition, ...]

BLOCKED_LOOP: Final = (
    "the event loop was blocked for %.0f s, by a blocking call in async code, by code that holds "
    "the GIL, or because this process was paused"
)
"""Part of a warning; it takes the seconds."""


@dataclass(frozen=True, slots=True)
class Change:
    """The partitions that the user loses, gives up and gets, in this order.

    Other members may already own the `lost` partitions. The offsets of the `revoked` ones can still
    be committed.
    """

    lost: Partitions
    revoked: Partitions
    assigned: Partitions
    owned: Partitions
    """All partitions of the user after the change."""
    is_assignment: bool
    """Whether an assignment begins; the rebalance listener is called even if nothing is new."""


@dataclass(frozen=True, slots=True)
class SendRequest:
    """Send this request to the coordinator; pass the response to `responded` with this number."""

    number: int
    request: object


@dataclass(frozen=True, slots=True)
class FindPartitionCounts:
    """Find the partition counts of these topics, and pass them to `counts_found`."""

    topics: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class RefreshMetadata:
    """Refresh the metadata, which lacks an assigned topic."""


@dataclass(frozen=True, slots=True)
class Notify:
    """Make the user poll: there is a change or an error."""


@dataclass(frozen=True, slots=True)
class Warn:
    """Log this message as a warning."""

    message: str


type Effect = SendRequest | FindPartitionCounts | RefreshMetadata | Notify | Warn


@dataclass(frozen=True, slots=True)
class MemberSettings:
    """The consumer's options for group membership; times in ms."""

    group_id: str | None
    """None for a consumer without a group."""
    instance_id: str | None
    """The name of a static member (KIP-345), which keeps its partitions during a short restart."""
    session_timeout_ms: int
    heartbeat_interval_ms: int
    """For a classic member; the coordinator sets interval and session timeout of the others."""
    max_poll_interval_ms: int
    retry_backoff_ms: int
    holds_partitions: bool = False
    """Whether the member keeps withdrawn partitions until the user releases them, unless eager."""
    hold_ms: int = 0
    """How long the user may need for that, beyond max_poll_interval_ms."""

    def __post_init__(self) -> None:
        """Check the options; raises ValueError."""
        if self.group_id == "":
            raise ValueError("group_id is empty: give the group a name, or None for no group")
        if self.group_id is None and self.instance_id is not None:
            raise ValueError("group_instance_id names a member of a group: give group_id too")
        if self.heartbeat_interval_ms >= self.session_timeout_ms:
            raise ValueError(
                f"heartbeat_interval_ms={self.heartbeat_interval_ms} must be less than "
                f"session_timeout_ms={self.session_timeout_ms}: otherwise the session expires"
            )


class Member(ABC):
    """One member of a group."""

    APIS: ClassVar[Mapping[type, tuple[type[Any], Reactions]]]
    """The class of the response to each kind of request, and the reactions to its errors."""

    def __init__(self, settings: MemberSettings) -> None:
        """Start outside the group."""
        self.settings = settings
        self.member_id = ""
        self.generation = NO_GENERATION
        """The generation of a classic group, else the member epoch."""
        self.owned: Partitions = ()
        """The partitions that the user has accepted and not given up."""
        self.error: KafkaError | None = None
        """The error that keeps the member out of the group."""
        self.problem: KafkaError | None = None
        """The last error while joining, if the member retries."""
        self.poll_timeout_count = 0
        """How often the member has left its group after max_poll_interval_ms."""
        self._group_id = settings.group_id or ""
        self._topics: tuple[str, ...] = ()
        self._has_lost = False
        """Whether the user has yet to learn that all partitions are lost."""
        self._last_number = 0
        self._in_flight: int | None = None
        self._retry_at_ms = 0
        self._heartbeat_at_ms = 0
        self._is_polling = False
        self._poll_until_ms = 0
        self._waits_for_poll = False
        """Whether the member stays out of the group until the next poll."""
        self._is_broken = False

    @property
    def is_polling(self) -> bool:
        """Whether the user is waiting for records."""
        return self._is_polling

    @abstractmethod
    def subscribe(self, topics: Sequence[str], now_ms: int) -> list[Effect]:
        """Set the topics of this member."""

    @abstractmethod
    def begin_change(self) -> Change | None:
        """Return the pending change, None without one. Call `end_change` once it is applied."""

    @abstractmethod
    def end_change(self, now_ms: int) -> list[Effect]:
        """Continue after the user has applied the change that `begin_change` returned."""

    @abstractmethod
    def responded(self, number: int, response: Any, now_ms: int) -> list[Effect]:
        """Process the response to a request, or its KafkaError; ignore outdated responses."""

    @abstractmethod
    def metadata_changed(self, topics: Mapping[str, TopicInfo], now_ms: int) -> list[Effect]:
        """Process the topics that the client knows."""

    @abstractmethod
    def deadline_ms(self) -> int | None:
        """Return when to call `tick` next; None if it has nothing to do."""

    @abstractmethod
    def tick(self, now_ms: int) -> list[Effect]:
        """Send what is due, and leave after a poll timeout."""

    @abstractmethod
    def leave(self) -> list[Effect]:
        """Leave the group for good."""

    @abstractmethod
    def fail(self, error: KafkaError, *, for_good: bool = False) -> list[Effect]:
        """Stop with an error, which the next poll raises; if `for_good`, each poll raises it."""

    def poll(self, now_ms: int) -> list[Effect]:
        """Note that the user asks for records, having processed the previous ones."""
        self._is_polling = True
        if not self._waits_for_poll:
            return []
        self._waits_for_poll, self.error = False, None
        self._retry_at_ms = 0  # The timer is off, and only effects set it again.
        return self.tick(now_ms)

    def begin_processing(self, now_ms: int) -> None:
        """Note that the user got records to process."""
        self._is_polling = False
        self._poll_until_ms = now_ms + self.settings.max_poll_interval_ms

    def made_progress(self, now_ms: int) -> None:
        """Note that the user has taken another record of a batch, which counts as a poll."""
        self._poll_until_ms = now_ms + self.settings.max_poll_interval_ms

    def raise_error(self) -> None:
        """Raise `error`, if there is one; the next poll joins the group again."""
        if self.error is not None:
            self._waits_for_poll = not self._is_broken
            raise self.error

    def _set_error(self, error: KafkaError) -> None:
        subject = f"group {self._group_id!r}: "
        self.error = type(error)(subject + str(error).removeprefix(subject))
        self._waits_for_poll = False  # The next poll has to raise the error, not to drop it.

    def _wait_for_poll(self) -> Warn:
        """Stay out of the group after a poll timeout; return the warning about that."""
        self._waits_for_poll = True
        self.poll_timeout_count += 1
        return Warn(
            f"group {self._group_id!r}: no poll for {self.settings.max_poll_interval_ms} ms, so "
            f"this member leaves the group until the next poll; raise max_poll_interval_ms, or "
            f"lower max_poll_records"
        )

    def _next_number(self) -> int:
        self._last_number += 1
        return self._last_number

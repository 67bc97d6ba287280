"""The keys and topics whose events have to wait, because the cluster refuses the first one. PURE.

Leaving out all events of a key never changes its order. So this state needs no storage: another
relay finds the refused events again.
"""

from typing import Final, NamedTuple

KEY_BITS: Final = 32
RETRY_S: Final = 10.0
MAX_KEYS: Final = 1000
"""With more refused keys in one topic, the whole topic waits, which keeps the queries short."""


class Lanes(NamedTuple):
    """A filter for the outbox events of one key or one topic: `lane >> shift == value`.

    An event's lane has a hash of its topic in the upper bits, and one of its key in the lower bits.
    """

    shift: int
    value: int

    @classmethod
    def of_key(cls, lane: int) -> Lanes:
        """Select the events with the same topic and key as the one with the hash `lane`."""
        return cls(0, lane)

    @classmethod
    def of_topic(cls, lane: int) -> Lanes:
        """Select the events with the same topic as the one with the hash `lane`."""
        return cls(KEY_BITS, lane >> KEY_BITS)


class HeldBack:
    """The keys and topics whose events wait after a refusal, and when to try each again."""

    def __init__(self) -> None:
        """Start an empty list of the keys and topics whose refused events wait for a retry."""
        self._retry_at_s: dict[Lanes, float] = {}

    @property
    def all(self) -> list[Lanes]:
        """The keys and topics whose outbox events wait for a retry, as Kafka refused one."""
        return list(self._retry_at_s)

    def add(self, lane: int, is_whole_topic: bool, now_s: float) -> None:
        """Make the events with the key, or the topic, of a refused event wait for RETRY_S.

        `lane` is the hash of that event's topic and key.
        """
        topic = Lanes.of_topic(lane)
        keys = sum(not shift and Lanes.of_topic(value) == topic for shift, value in self.all)
        lanes = topic if is_whole_topic or keys >= MAX_KEYS else Lanes.of_key(lane)
        self._retry_at_s[lanes] = now_s + RETRY_S

    def take_due(self, now_s: float) -> Lanes | None:
        """Remove and return the key or topic whose refused events are next due for a retry.

        Returns None if none is due yet.
        """
        first = next(iter(self._retry_at_s), None)
        if first is None or self._retry_at_s[first] > now_s:
            return None
        del self._retry_at_s[first]
        return first

"""The records whose locks the worker of a queue has lost, and wants back (protocol/claims). PURE.

A claim is repeated until its record arrives, because a new leader may not know its high watermark
yet. It ends when the leader's reservation must be over, or if the leader ignores claims.
"""

from collections.abc import Collection, Iterable
from typing import Final

from ...protocol.claims import RESERVED_MS
from .session import SharePartition

CLAIM_EVERY_MS: Final = 100


class Claims:
    """The claims of one member. Times are loop times in ms."""

    def __init__(self) -> None:
        """Start without any."""
        self.offsets: dict[SharePartition, set[int]] = {}
        self._end_ms: dict[SharePartition, int] = {}
        self._due_ms: dict[SharePartition, int] = {}

    def add(self, name: SharePartition, offset: int) -> None:
        """Claim a record."""
        self.offsets.setdefault(name, set()).add(offset)
        self._end_ms.pop(name, None)

    def due(self, now_ms: int) -> list[SharePartition]:
        """Return the partitions whose claims have to be sent now."""
        return [name for name in self.offsets if self._due_ms.get(name, 0) <= now_ms]

    def answered(self, name: SharePartition, delivered: Collection[int], now_ms: int) -> None:
        """Note what a leader has delivered for the claims of a partition."""
        left = self.offsets.get(name, set())
        is_ignored = not left.issuperset(delivered)
        left.difference_update(delivered)
        self._due_ms[name] = now_ms if delivered else now_ms + CLAIM_EVERY_MS
        if is_ignored or not left or now_ms >= self._end_ms.setdefault(name, now_ms + RESERVED_MS):
            self.drop([name])

    def drop(self, names: Iterable[SharePartition]) -> None:
        """End the claims of these partitions."""
        for name in names:
            for by_name in (self.offsets, self._end_ms, self._due_ms):
                by_name.pop(name, None)

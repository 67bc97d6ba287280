"""Decides when a producer without an explicit `linger_ms` sends a batch early. PURE.

Lingering collects further records. But a program that waits for each record sends no further one
meanwhile, so it only loses time. The batches of such a *lone caller* are sent at once.

Callers that arrive independently, as in a web server, do share batches, and sending at once would
multiply their requests. They are recognised by an *overlap*: one sends or waits while another one
is still waiting. After an overlap, batches linger as usual for OVERLAP_MEMORY_MS.
"""

from typing import Final

from ..options.config import Default
from .accumulator import BatchDelivery

DEFAULT_LINGER_MS: Final[int] = Default(5)
OVERLAP_MEMORY_MS: Final = 1000


class LoneCaller:
    """Tracks whether a single caller waits for the producer; times are those of the loop, in ms."""

    def __init__(self) -> None:
        """Assume a lone caller until callers overlap."""
        self._awaited: BatchDelivery | None = None
        self._buffered_bytes = 0
        """The bytes in the buffer when the last wait began."""
        self._lingers_until_ms = 0

    def note_wait(self, batch: BatchDelivery, buffered_bytes: int, now_ms: int) -> bool:
        """Note that a caller begins to wait for a record; return whether it seems to be alone."""
        if self._awaited is not None and self._awaited.open_count:
            self._lingers_until_ms = now_ms + OVERLAP_MEMORY_MS
        self._awaited, self._buffered_bytes = batch, buffered_bytes
        return self._lingers_until_ms <= now_ms

    def is_waiting(self, buffered_bytes: int, now_ms: int) -> bool:
        """Return whether a lone caller waits now. A buffer that has grown counts as an overlap."""
        if self._awaited is None or not self._awaited.open_count:
            self.forget()
            return False
        if buffered_bytes > self._buffered_bytes:
            self._lingers_until_ms = now_ms + OVERLAP_MEMORY_MS
        return self._lingers_until_ms <= now_ms

    def forget(self) -> None:
        """Drop the awaited batch, because it logs an unseen error only when it is freed."""
        self._awaited = None

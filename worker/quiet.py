"""Tells a loop of a worker when it may wait longer, so that an idle worker costs little. PURE."""

from typing import Final

QUIET_AFTER_S: Final = 3.0
QUIET_TURN_MS: Final = 2000
"""How long an idle loop waits for records. A record ends the wait at once; a stop may not."""


class Quiet:
    """Whether a loop has had nothing to do for QUIET_AFTER_S."""

    def __init__(self) -> None:
        """Start to track whether a loop is idle; the time counts from the first `note`."""
        self.is_quiet = False
        self._since_s: float | None = None

    def note(self, now_s: float, *, is_busy: bool) -> bool:
        """Note whether the loop has work now; return whether it has had none for QUIET_AFTER_S."""
        if is_busy or self._since_s is None:
            self._since_s = now_s
        self.is_quiet = now_s - self._since_s >= QUIET_AFTER_S
        return self.is_quiet

"""When a client connection is stuck or idle. PURE: the times are those of the event loop."""

HELD_TIMEOUT_S = 330.0
"""Maximum time that requests may wait for an earlier one of their connection. A member that joins a
group may wait for the other members: five minutes by default."""


class Timeouts:
    """The times from which the timeouts of one connection count."""

    __slots__ = ("_unsent_bytes", "frame_started_at", "held_since", "last_active_at")

    def __init__(self, now: float) -> None:
        self.last_active_at = now
        self.frame_started_at: float | None = None
        """When the first bytes of an incomplete request arrived."""
        self.held_since: float | None = None
        """When requests began to wait for an earlier one; None if none are waiting."""
        self._unsent_bytes = 0
        """Unsent bytes at the last call of `why_idle`."""

    def why_stuck(self, now: float, frame_timeout_s: float, *, is_read: bool) -> str | None:
        """Return the reason if a request takes too long.

        An incomplete request may take any time while the broker does not read from the socket.
        """
        if self.held_since is not None and now - self.held_since > HELD_TIMEOUT_S:
            return f"a request blocked all later ones for more than {HELD_TIMEOUT_S:.0f} s"
        started = self.frame_started_at
        if is_read and started is not None and now - started > frame_timeout_s:
            return f"a request was still incomplete after {frame_timeout_s:.0f} s"
        return None

    def why_idle(
        self, now: float, max_idle_s: float, unsent_bytes: int, *, is_waiting: bool
    ) -> str | None:
        """Return the reason if the client has neither sent nor read anything for too long.

        `is_waiting`: the client waits for the broker to read or to handle a request.
        """
        if unsent_bytes != self._unsent_bytes:
            self._unsent_bytes = unsent_bytes
            self.last_active_at = now
        if now - self.last_active_at <= max_idle_s:
            return None
        if unsent_bytes:
            return "the client does not read its responses"
        return None if is_waiting else "idle"

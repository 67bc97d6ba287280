"""Whether this broker's lease is valid, extended or suspended."""

import asyncio
import logging
from collections.abc import Callable
from math import inf

from ...runtime.tasks import guarded

log = logging.getLogger("minikafka.replicas")


class Lease:
    """The lease of a broker. It is valid for ever until `renew` or `suspend` is called.

    `on_change` is called with the new value of `is_suspended`. `count_led` returns the number of
    partitions that the broker leads, for the log.
    """

    def __init__(
        self,
        loop: asyncio.AbstractEventLoop,
        on_change: Callable[[bool], None],
        count_led: Callable[[], int],
    ) -> None:
        self.is_suspended = False
        self.extended = asyncio.Event()
        """Set while the broker leads only because its followers extend the lease."""
        self.extension_end_ms: Callable[[], float] = lambda: -inf
        """Returns the monotonic time until which they do."""
        self.end_s = inf
        """The monotonic time at which the lease ends, or its current extension."""
        self._valid_until_s = inf
        self._timer: asyncio.TimerHandle | None = None
        self._loop = loop
        self._on_change = on_change
        self._count_led = count_led

    @property
    def is_valid(self) -> bool:
        """Whether the controller's own lease lasts, so that this broker's metadata is recent."""
        return not self.is_suspended and self._loop.time() < self._valid_until_s

    def renew(self, until_ms: int) -> None:
        """Let the broker lead until this monotonic time, and longer if its followers extend that.

        0 means that the controller has fenced the broker, which stops at once.
        """
        until_s = until_ms / 1000
        if until_s == self._valid_until_s:
            return
        self._valid_until_s = until_s
        if until_ms == 0:
            if not self.is_suspended:
                self.suspend(is_suspended=True)
        elif self._loop.time() >= until_s:
            self._extend_or_end()
        else:
            self.extended.clear()
            self._set_end(until_s)
            if self.is_suspended:
                self.suspend(is_suspended=False)

    def check(self) -> None:
        """Suspend the broker if the lease has ended, and the followers do not extend it.

        The timer is not enough: a process that was paused reads its sockets before its timers run.
        """
        # The first condition saves a node without a cluster the look at the clock.
        if self.end_s != inf and self._loop.time() >= self.end_s:
            self._extend_or_end()

    def end_extension(self) -> None:
        """Suspend the broker, unless the controller has renewed the lease."""
        if self.extended.is_set():
            self._end()

    def suspend(self, is_suspended: bool) -> None:
        """Stop leading partitions, or lead them again if `is_suspended` is false."""
        self.is_suspended = is_suspended
        self.extended.clear()
        self._on_change(is_suspended)

    def stop(self) -> None:
        """Stop the timer."""
        if self._timer is not None:
            self._timer.cancel()

    def _set_end(self, end_s: float) -> None:
        self.stop()
        self.end_s = end_s
        self._timer = self._loop.call_at(end_s, guarded(self._extend_or_end, "ending the lease"))

    def _extend_or_end(self) -> None:
        # Fetches never end a suspension: they may have been sent long ago.
        if self.is_suspended:
            return
        end_s = self.extension_end_ms() / 1000
        if self._loop.time() >= end_s:
            self._end()
            return
        self._set_end(end_s)
        if not self.extended.is_set():
            self.extended.set()
            log.info("no controller answers; this broker keeps leading while its followers fetch")

    def _end(self) -> None:
        log.warning(
            "this broker stops leading %d partitions, because it has exchanged no "
            "heartbeats with the controller for too long; it leads them again after the next "
            "one, unless they have new leaders by then",
            self._count_led(),
        )
        self.suspend(is_suspended=True)

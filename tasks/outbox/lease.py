"""The lease: a row with an expiry time, which elects the one relay that sends events.

Clocks only decide when another relay takes over. If it does so too early, events repeat, but they
keep their order: event_relay explains why.
"""

import math
from typing import Final

from ...hosting.real_time import monotonic_s
from .event_store import EventStore
from .relay import after_us

LEASE_S: Final = 10
FRESH_S: Final = 1
"""A lease that was renewed within this time needs no further write to the database."""


class Lease:
    """Takes and renews the lease, which lets one worker at a time send an outbox's events.

    The methods raise the errors of the database.
    """

    def __init__(self, store: EventStore) -> None:
        """Track the sole right to send an outbox's events; at first, this relay lacks it."""
        self._store = store
        self.name = ""
        """The random name of the outbox."""
        self.held_us = 0
        """The expiry that this relay last wrote, in µs since 1970; 0 without the lease."""
        self._seen_us, self._seen_s = 0, 0.0
        self._moved_s = -math.inf

    @property
    def is_fresh(self) -> bool:
        """Whether this relay has taken or renewed the lease within FRESH_S."""
        return self.held_us != 0 and monotonic_s() < self._moved_s + FRESH_S

    def take(self) -> bool:
        """Take the right to send events if it has expired; return whether this relay has it."""
        self.name, held_us = self._store.lease()
        if held_us != self._seen_us:
            self._seen_us, self._seen_s = held_us, monotonic_s()
        is_abandoned = monotonic_s() - self._seen_s >= LEASE_S  # The holder's clock was ahead.
        return (held_us <= after_us(0) or is_abandoned) and self._move(held_us)

    def renew(self) -> bool:
        """Extend this relay's right to send events; return False if it has lost that right."""
        return self.held_us != 0 and self._move(self.held_us)

    def release(self) -> None:
        """Give up the right to send events, so that another worker can take over at once."""
        held_us, self.held_us = self.held_us, 0
        if held_us:
            self._store.move_lease(held_us, 0)

    def _move(self, held_us: int) -> bool:
        began_s, until_us = monotonic_s(), max(after_us(LEASE_S), held_us + 1)
        self._moved_s = -math.inf  # If the write raises, another relay may have the lease.
        self.held_us = until_us if self._store.move_lease(held_us, until_us) else 0
        self._moved_s = began_s
        return self.held_us != 0

"""How far each schedule of a queue has come, as its workers store it. PURE.

Each record of the queue's schedule topic has the state of all schedules, so a reader needs only the
last one. Its value is JSON: {"schedules": [...]}, with the fields of `ScheduleState` for each.
Readers ignore other members. Nothing is ever sent from this state alone: the schedules themselves
are in the code of the workers.
"""

import json
from collections.abc import Iterable
from typing import Final, NamedTuple, get_type_hints

OVERDUE_MS: Final = 60_000
FORGET_MS: Final = 7 * 24 * 3600 * 1000
"""A schedule whose tick no worker has sent for so long counts as removed."""
SWITCHED_OFF: Final = ", switched off"
"""Ends the timing of a schedule that the workers lack. Workers of 0.5.0 would drop a new field, but
keep this, and take it for a changed timing, which has missed nothing."""


class ScheduleState(NamedTuple):
    """The progress of one schedule; times are in ms since 1970."""

    name: str
    task: str
    timing: str
    """The interval, or the cron expression with its zone."""
    settled_ms: int
    """No tick up to this time remains to be sent."""
    last_tick_ms: int | None
    next_tick_ms: int

    @property
    def is_switched_off(self) -> bool:
        """Whether its tick has passed while only workers without this schedule ran."""
        return self.timing.endswith(SWITCHED_OFF)

    def is_overdue(self, now_ms: int) -> bool:
        """Return whether no worker has sent the next tick, although it is long due."""
        return now_ms > self.next_tick_ms + OVERDUE_MS and not self.is_switched_off

    def is_forgotten(self, now_ms: int) -> bool:
        """Return whether this schedule counts as removed, unless a worker has it."""
        return now_ms > self.next_tick_ms + FORGET_MS


_TYPES: Final = get_type_hints(ScheduleState)


def encode_states(states: Iterable[ScheduleState]) -> bytes:
    """Return the value of a record."""
    return json.dumps({"schedules": [each._asdict() for each in sorted(states)]}).encode()


def parse_states(value: bytes) -> dict[str, ScheduleState] | None:
    """Return the states in the value of a record by name; None if no worker has written it."""
    try:
        rows = [{name: each[name] for name in _TYPES} for each in json.loads(value)["schedules"]]
    except (ValueError, TypeError, KeyError, RecursionError):
        return None
    is_valid = all(isinstance(row[name], kind) for row in rows for name, kind in _TYPES.items())
    return {row["name"]: ScheduleState(**row) for row in rows} if is_valid else None

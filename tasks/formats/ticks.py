"""How far each schedule of a queue has come, as its workers store it. PURE.

A *tick* is a time at which a schedule is due. To send a tick is to enqueue its job.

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
"""A schedule counts as removed once its next job is overdue by this long."""
SWITCHED_OFF: Final = ", switched off"
"""The suffix of the stored `timing` of a schedule that the running workers do not have.

If the schedule returns, its timing differs from the stored one, so it does not catch up on missed
jobs.
"""


class ScheduleState(NamedTuple):
    """The progress of one schedule; times are in ms since 1970."""

    name: str
    task: str
    timing: str
    """The interval, or the cron expression with its zone."""
    settled_ms: int
    """Every job that was due up to this time has been sent or skipped."""
    last_tick_ms: int | None
    next_tick_ms: int

    @property
    def is_switched_off(self) -> bool:
        """Whether the schedule came due while only workers that do not have it were running."""
        return self.timing.endswith(SWITCHED_OFF)

    def is_overdue(self, now_ms: int) -> bool:
        """Return whether the schedule's next job is over a minute late, unless switched off."""
        return now_ms > self.next_tick_ms + OVERDUE_MS and not self.is_switched_off

    def is_forgotten(self, now_ms: int) -> bool:
        """Return whether the schedule counts as removed: its next job is FORGET_MS overdue."""
        return now_ms > self.next_tick_ms + FORGET_MS


_TYPES: Final = get_type_hints(ScheduleState)


def encode_states(states: Iterable[ScheduleState]) -> bytes:
    """Return the states of all schedules as JSON, for the value of one record."""
    return json.dumps({"schedules": [each._asdict() for each in sorted(states)]}).encode()


def parse_states(value: bytes) -> dict[str, ScheduleState] | None:
    """Return the schedules' states in a record's value, by name; None if it is not valid."""
    try:
        rows = [{name: each[name] for name in _TYPES} for each in json.loads(value)["schedules"]]
    except ValueError, TypeError, KeyError, RecursionError:
        return None
    is_valid = all(isinstance(row[name], kind) for row in rows for name, kind in _TYPES.items())
    return {row["name"]: ScheduleState(**row) for row in rows} if is_valid else None

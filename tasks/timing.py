"""When a schedule ticks: at an interval, or by a cron expression. PURE.

Times are in ms since 1970. Local times would not do, because Python compares two times of the same
zone by their digits, which repeat when daylight saving time ends.
"""

import re
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta, tzinfo
from typing import Final
from zoneinfo import ZoneInfo

from cronsim import CronSim, CronSimError

MIN_INTERVAL: Final = timedelta(seconds=1)
MAX_INTERVAL: Final = timedelta(days=366)

_FIELDS: Final = {"minute": 60, "hour": 24, "day-of-month": 31, "month": 12, "day-of-week": 7}
"""The fields of a cron expression, and the largest step (as in */5) that each allows."""
_ALIASES: Final = {
    "@hourly": "0 * * * *",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@weekly": "0 0 * * 0",
    "@monthly": "0 0 1 * *",
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
}
_RANGE_TO_SUNDAY: Final = re.compile(r"(?i)\b([1-6]|mon|tue|wed|thu|fri|sat)-(?:sun|0)\b")
_UNITS_MS: Final = {"d": 86_400_000, "h": 3_600_000, "min": 60_000, "s": 1000, "ms": 1}
_ANY_TIME: Final = datetime(2000, 1, 1, tzinfo=UTC)


@dataclass(frozen=True, slots=True)
class Interval:
    """A schedule that is due at each multiple of `length_ms` since 1970, whatever restarts."""

    length_ms: int

    def __str__(self) -> str:
        unit = next(name for name, ms in _UNITS_MS.items() if self.length_ms % ms == 0)
        return f"every {self.length_ms // _UNITS_MS[unit]} {unit}"

    def after(self, time_ms: int) -> int:
        """Return the first time after `time_ms` at which the schedule is due, in ms since 1970."""
        return (time_ms // self.length_ms + 1) * self.length_ms


@dataclass(frozen=True, slots=True)
class Cron:
    """A schedule that is due when Debian's cron would be, also around daylight saving time."""

    expression: str
    zone: tzinfo

    def __str__(self) -> str:
        return f"{self.expression} ({self.zone})"

    def after(self, time_ms: int) -> int:
        """Return the first time after `time_ms` that the expression matches, in ms since 1970."""
        times = CronSim(self.expression, datetime.fromtimestamp(time_ms // 1000, self.zone))
        ticks = (int(each.timestamp()) * 1000 for each in times)
        # From inside a repeated hour, cronsim begins with times in the first of the two.
        return next(each for each in ticks if each > time_ms)


type Timing = Interval | Cron


def timing_of(cron: object, every: object, timezone: object) -> Timing:
    """Return the timing for these arguments of `schedule`; raises TypeError or ValueError."""
    if (cron is None) == (every is None):
        raise TypeError("a schedule needs either cron or every")
    if cron is not None:
        return Cron(_checked_expression(cron), _zone_of(timezone))
    if timezone is not None:
        raise TypeError("timezone applies only to cron: an interval is the same in every zone")
    if not isinstance(every, timedelta):
        raise TypeError(f"every must be a timedelta, not {every!r}")
    if not MIN_INTERVAL <= every <= MAX_INTERVAL:
        raise ValueError(f"every must be from 1 second to {MAX_INTERVAL.days} days, not {every}")
    return Interval(every // timedelta(milliseconds=1))


def ticks_between(timing: Timing, after_ms: int, until_ms: int) -> list[int]:
    """Return the times at which a schedule is due, after `after_ms` and up to `until_ms`."""
    ticks: list[int] = []
    while (after_ms := timing.after(after_ms)) <= until_ms:
        ticks.append(after_ms)
    return ticks


def latest_tick(timing: Timing, now_ms: int) -> int:
    """Return the last time up to `now_ms` at which a schedule was due.

    It searches forward from ever earlier times, because cronsim misses some when it goes backward.
    """
    span_ms = 1000
    while not (ticks := ticks_between(timing, now_ms - span_ms, now_ms)):
        span_ms *= 2
    return ticks[-1]


def _zone_of(timezone: object) -> tzinfo:
    if timezone in (None, "UTC", UTC):
        return UTC
    if isinstance(timezone, ZoneInfo):
        return timezone
    if not isinstance(timezone, str):
        raise TypeError(f"timezone must be a name or a ZoneInfo, not {timezone!r}")
    try:
        return ZoneInfo(timezone)
    except KeyError, ValueError, OSError:
        raise ValueError(
            f"timezone={timezone!r} is unknown: use a name such as 'Europe/Berlin', and install "
            "the package tzdata if this system has no time zones"
        ) from None


def _checked_expression(cron: object) -> str:
    if not isinstance(cron, str):
        raise TypeError(f"cron must be a string, not {cron!r}")
    parts = _ALIASES.get(cron.strip().lower(), cron).split()
    if len(parts) != len(_FIELDS):  # Libraries disagree on where a sixth field goes.
        raise ValueError(
            f"cron={cron!r} must have the five fields {', '.join(_FIELDS)}; for seconds, use every"
        )
    parts[-1] = _RANGE_TO_SUNDAY.sub(r"\1-7", parts[-1])
    for (field, longest), part in zip(_FIELDS.items(), parts, strict=True):
        if not _fires(" ".join(part if each == field else "*" for each in _FIELDS)):
            raise ValueError(f"cron={cron!r} has an invalid {field}: {part!r}")
        if any(int(step) > longest for step in re.findall(r"/(\d+)", part)):
            raise ValueError(
                f"cron={cron!r} has a step above {longest} in its {field}, {part!r}, which cron "
                "would shorten: use every"
            )
    if not _fires(expression := " ".join(parts)):
        days = " ".join(parts[2:])
        raise ValueError(f"cron={cron!r} never fires: no date has the day and month {days!r}")
    return expression


def _fires(expression: str) -> bool:
    try:
        return next(CronSim(expression, _ANY_TIME), None) is not None
    except CronSimError:
        return False

"""Checks the options and arguments of a `Consumer`, and converts them for its parts."""

import sys
from collections.abc import Callable, Sequence
from datetime import UTC, datetime, timedelta
from typing import Final, Literal, SupportsIndex

from ...protocol.assignors import ASSIGNORS, Assignor
from ...protocol.offset_reset import duration_ms
from ..network.requests import EARLIEST, LATEST
from ..options.config import value_of
from ..produce.expiry import looks_like_seconds
from .positions import READ_COMMITTED, READ_UNCOMMITTED
from .session import GroupProtocol

AssignorName = Literal["range", "roundrobin", "sticky", "cooperative-sticky"]
IsolationLevel = Literal["read_uncommitted", "read_committed"]
OffsetReset = Literal["earliest", "latest", "none"] | timedelta
RemoteAssignorName = Literal["uniform", "range"]

STRATEGIES: Final[tuple[AssignorName, ...]] = ("range", "roundrobin")
"""The default assignors; members with other client libraries support them as well."""
GROUP_PROTOCOLS: Final[dict[str, GroupProtocol]] = {"classic": "classic", "consumer": "consumer"}

_RESET_TIMES: Final = {"earliest": EARLIEST, "latest": LATEST}
ISOLATION: Final = {"read_uncommitted": READ_UNCOMMITTED, "read_committed": READ_COMMITTED}


_PROTOCOL_OPTIONS: Final = {
    "group_remote_assignor": ("consumer", "set partition_assignment_strategy"),
    "partition_assignment_strategy": ("classic", "set group_remote_assignor"),
    "session_timeout_ms": ("classic", "set the group config consumer.session.timeout.ms"),
    "heartbeat_interval_ms": ("classic", "set the group config consumer.heartbeat.interval.ms"),
}
"""The options of only one group protocol: that protocol, and what to do with the other one."""


def check_protocol_options(protocol: GroupProtocol, **is_set: bool) -> None:
    """Raise ValueError, which names all options that are set and belong to the other protocol."""
    problems = [
        f"{name} (remove it, or {remedy} instead)"
        for name, (owner, remedy) in _PROTOCOL_OPTIONS.items()
        if is_set[name] and owner != protocol
    ]
    if problems:
        raise ValueError(f'group_protocol="{protocol}" has no option {", and no ".join(problems)}')


def check_batch_options(size: object, timeout_ms: object) -> None:
    """Raise TypeError or ValueError unless these are valid arguments of `batches`."""
    if not isinstance(size, int) or isinstance(size, bool):
        raise TypeError(f"size must be an int, not {size!r}")
    if not isinstance(timeout_ms, int | float):
        raise TypeError(f"timeout_ms must be a number, not {timeout_ms!r}")
    if size < 1:
        raise ValueError(f"size must be 1 or more, not {size}")
    if not 0 <= timeout_ms < sys.maxsize:
        raise ValueError(f"timeout_ms must be 0 or more, and finite, not {timeout_ms}")


def reset_time(
    option: str | timedelta, wall_clock: Callable[[], float]
) -> Callable[[], int] | None:
    """Return a function that gives the time for `auto_offset_reset`; None for "none".

    The time is as in ListOffsets: ms since 1970, EARLIEST or LATEST. A timedelta of one hour, or
    Java's "by_duration:PT1H", gives the time one hour before the reset (KIP-1106). Raises
    ValueError.
    """
    if option == "none":
        return None
    if isinstance(option, str) and option in _RESET_TIMES:
        return lambda: _RESET_TIMES[option]
    is_timedelta = isinstance(option, timedelta)
    age_ms = option // timedelta(milliseconds=1) if is_timedelta else duration_ms(str(option))
    if age_ms is None or age_ms < 0:
        raise ValueError(
            "auto_offset_reset must be earliest, latest, none, a timedelta of 0 or more, or "
            f"by_duration:DURATION (such as by_duration:PT1H for the last hour), not {option!r}"
        )
    return lambda: max(int(wall_clock() * 1000) - age_ms, 0)


def timestamp_ms(time: object, now_s: float) -> int:
    """Return a time of the program in ms since 1970; raises TypeError or ValueError."""
    time_ms = time
    if isinstance(time, datetime):
        if time.utcoffset() is None:
            raise ValueError(f"{time} has no time zone: add one, as in datetime.now(UTC)")
        time_ms = (time - datetime(1970, 1, 1, tzinfo=UTC)) // timedelta(milliseconds=1)
    if not isinstance(time_ms, SupportsIndex):
        raise TypeError(f"a time must be a datetime, or an int of ms since 1970, not {time!r}")
    if int(time_ms) < 0:
        raise ValueError(f"times are in ms since 1970 and must not be negative, but this is {time}")
    if not isinstance(time, datetime) and looks_like_seconds(int(time_ms), now_s * 1000):
        raise ValueError(
            f"the time {time} looks like seconds. As milliseconds it is in 1970, before all recent "
            "records: multiply it by 1000, or pass a datetime"
        )
    return int(time_ms)


def assignors_of(names: AssignorName | Sequence[AssignorName]) -> tuple[Assignor, ...]:
    """Return the assignors of partition_assignment_strategy, in order; raises ValueError."""
    names = [names] if isinstance(names, str) else names
    if not names:
        raise ValueError("partition_assignment_strategy is empty: name at least one strategy")
    option = "partition_assignment_strategy"
    return tuple(value_of(ASSIGNORS, option, name) for name in dict.fromkeys(names))

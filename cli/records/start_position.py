"""Parses the positions of `consume --from` and `group reset-offsets --to`. PURE.

    beginning     the oldest record
    end           the next record that is written
    N             offset N of each partition
    -N            N offsets before the end of each partition: the last N records, or fewer if
                  some offsets have none, because of compaction or transactions
    @TIMESTAMP    the first record with this timestamp or a later one: ms since 1970, or ISO 8601
                  (UTC unless it has a time zone)
    -1h           the same for a time that long ago, in s, m, h or d

`client/administration/start_position.py` finds their offsets. `stored`, of `consume --group`, is
not a position: it stands for the committed offsets.
"""

import re
from datetime import UTC, datetime
from typing import Final

from ...client.administration.start_position import (
    AtOffset,
    AtTime,
    Beginning,
    End,
    LastOffsets,
    StartPosition,
)

LAST_TIME_MS: Final = 2**63 - 1
SECONDS_OR_DATE: Final = re.compile(r"[1-9]\d{9}|(19|20)\d{6}")
"""Seconds since 2001, as `date +%s` prints, or 20260131: in ms, both would mean early 1970."""
AGO: Final = re.compile(r"-(\d{1,9})([smhd])", re.ASCII)
UNITS_MS: Final = {"s": 1000, "m": 60_000, "h": 3_600_000, "d": 86_400_000}
TIMES: Final = "@TIMESTAMP (ISO 8601, or ms since 1970), or -30s, -15m, -1h, -7d (that long ago)"
GRAMMAR: Final = (
    "beginning, end, N (an offset), -N (N offsets before the end of each partition) or a time: "
    + TIMES
)


def parse_start_position(text: str, now_ms: int) -> StartPosition:
    """Parse a position; raises ValueError with a sentence."""
    match text:
        case "beginning":
            return Beginning()
        case "end":
            return End()
        case _ if text.startswith("@"):
            return AtTime(_parse_time_ms(text[1:]))
        case _ if ago := AGO.fullmatch(text):
            return AtTime(max(now_ms - int(ago[1]) * UNITS_MS[ago[2]], 0))
        case _ if text.isdecimal():
            return AtOffset(int(text))
        case _ if text.startswith("-") and text[1:].isdecimal():
            return LastOffsets(int(text[1:]))
        case _:
            raise ValueError(f"{text!r} is not a position; use {GRAMMAR}")


def _parse_time_ms(text: str) -> int:
    if SECONDS_OR_DATE.fullmatch(text):
        message = (
            f"'@{text}' looks like seconds or a date; use ms since 1970 or ISO 8601 with hyphens"
        )
        raise ValueError(message)
    if text.isdecimal() and int(text) <= LAST_TIME_MS:
        return int(text)
    try:
        time = datetime.fromisoformat(text)
    except ValueError as error:
        message = f"'@{text}' is not a time; use ISO 8601 (@2026-01-31T12:00Z) or ms since 1970"
        raise ValueError(message) from error
    if time.tzinfo is None:
        time = time.replace(tzinfo=UTC)
    if time.timestamp() < 0:
        raise ValueError(f"'@{text}' is before 1970: timestamps of records begin there")
    return int(time.timestamp() * 1000)

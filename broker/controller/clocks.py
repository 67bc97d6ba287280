"""The time on which the clocks of a cluster agree. PURE.

Each heartbeat reports the sender's clock, and the response has the agreed time: the median, if most
clocks are near it. The clock of the active controller counts like any other, and also arrives in a
heartbeat. `now_ms` is monotonic. `broker/node/cluster_clock.py` has the broker's side.
"""

from typing import NamedTuple

MAX_SKEW_MS = 300_000
"""Clocks that differ by more than this do not agree."""
MAX_REPORT_AGE_MS = 60_000
UNKNOWN_TIME = -1


class _Report(NamedTuple):
    received_ms: int
    offset_ms: int | None
    """The broker's clock minus the monotonic one; None for a broker that does not tell its time."""


class Clocks:
    """The latest reports of the brokers about their clocks."""

    def __init__(self) -> None:
        self._reports: dict[int, _Report] = {}

    def note(self, broker_id: int, time_ms: int | None, now_ms: int) -> None:
        """Store the time of a broker's clock; a node with the test kit's clock reports None."""
        offset_ms = None if time_ms is None else time_ms - now_ms
        before_ms = self._reports.get(broker_id, _Report(0, None)).offset_ms
        if offset_ms is not None and before_ms is not None and not is_near(offset_ms, before_ms):
            # The other clocks may have jumped too: all nodes are on a machine that was suspended.
            self._reports.clear()
        self._reports[broker_id] = _Report(now_ms, offset_ms)

    def agreed_time_ms(self, member_count: int, now_ms: int) -> int:
        """Return the time of the cluster in ms since 1970, or UNKNOWN_TIME.

        Most of its members must have reported, and most of the reported clocks must agree.
        """
        self._reports = {
            broker_id: report
            for broker_id, report in self._reports.items()
            if now_ms - report.received_ms <= MAX_REPORT_AGE_MS
        }
        offsets = sorted(each for _, each in self._reports.values() if each is not None)
        if not offsets or 2 * len(self._reports) <= member_count:
            return UNKNOWN_TIME
        median_ms = offsets[(len(offsets) - 1) // 2]
        agreeing = sum(is_near(each, median_ms) for each in offsets)
        return now_ms + median_ms if 2 * agreeing > len(offsets) else UNKNOWN_TIME


def is_near(one_ms: float, other_ms: float) -> bool:
    """Return whether two readings of clocks agree."""
    return abs(one_ms - other_ms) <= MAX_SKEW_MS

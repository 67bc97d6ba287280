"""Judges what the members of a share group have said (see `share_worker`).

    lost                  a record was neither accepted nor delivered up to the limit
    beyond the limit      a delivery count is above the limit
    held twice            two members had a record at a time when both locks were valid
    delivered again       a record was acquired, or accepted, after its confirmed acceptance

All times come from one monotonic clock. A member knows only an interval for each acquisition, so
each rule takes the end of it that cannot blame a correct broker.
"""

import math
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import permutations

from minikafka import ErrorCode

from .ownership import Event
from .share_worker import UNKNOWN

UNSEEN_COUNT = 1
"""So many of a record's last deliveries may not arrive, as when a member closes during a fetch."""


@dataclass(slots=True)
class Delivery:
    """One record in the hands of one member."""

    partition: int
    offset: int
    count: int
    accepts: bool
    since_s: float
    """The broker has locked it between this time and `received_s`."""
    received_s: float
    held_until_s: float = math.inf
    """When the member began to acknowledge it, or was killed."""
    error_code: int | None = None
    """The result of the acknowledgement; None if it was never sent."""
    answered_s: float = math.inf

    @property
    def may_be_accepted(self) -> bool:
        return self.accepts and self.error_code not in (None, ErrorCode.INVALID_RECORD_STATE)


def deliveries_of(events: Iterable[Event]) -> list[Delivery]:
    """Return the deliveries to one member."""
    deliveries: list[Delivery] = []
    held: list[Delivery] = []
    for time_s, what, detail in sorted(events, key=lambda each: each.time_s):
        if what == "acquired":
            held = [Delivery(*row, detail[0], time_s) for row in detail[1]]
            deliveries += held
        for each in held:
            if what in ("acknowledging", "killed"):
                each.held_until_s = min(each.held_until_s, time_s)
            if what == "acknowledging":
                each.error_code = UNKNOWN
            if what == "acknowledged":
                each.error_code, each.answered_s = dict(detail).get(each.partition, 0), time_s
    return deliveries


@dataclass(frozen=True, slots=True)
class Rules:
    """What a group promises."""

    limit: int
    lock_s: float
    do_leaders_change: bool
    """If so, a lock may have ended early unless its acknowledgement was confirmed."""

    def judge(self, deliveries: Iterable[Delivery], end_offsets: Mapping[int, int]) -> list[str]:
        """Return what is wrong, once the group has finished all records before these offsets."""
        by_record: dict[tuple[int, int], list[Delivery]] = {
            (partition, offset): []
            for partition, end in end_offsets.items()
            for offset in range(end)
        }
        for each in deliveries:
            by_record[each.partition, each.offset].append(each)
        return [
            f"{fault}: {record} {its}"
            for record, its in by_record.items()
            for fault in dict.fromkeys(self._faults(its))
        ]

    def _faults(self, deliveries: Sequence[Delivery]) -> Iterator[str]:
        count = max((each.count for each in deliveries), default=0)
        if count > self.limit:
            yield "beyond the limit"
        if count < self.limit - UNSEEN_COUNT and not any(d.may_be_accepted for d in deliveries):
            yield "lost"
        for one, other in permutations(deliveries, 2):
            if one.received_s <= other.received_s < min(self._end_s(one), self._end_s(other)):
                yield "held twice"
            is_later = one.error_code == 0 and other.since_s > one.answered_s
            is_twice = other.accepts and self._has_counted(one) and self._has_counted(other)
            if one.accepts and (is_later or is_twice):
                yield "delivered again"

    def _has_counted(self, delivery: Delivery) -> bool:
        """A broker confirms a late one too if others have finished the record, as in Kafka."""
        return delivery.error_code == 0 and delivery.answered_s < delivery.since_s + self.lock_s

    def _end_s(self, delivery: Delivery) -> float:
        """Return until when its lock was certainly valid."""
        if self.do_leaders_change and not self._has_counted(delivery):
            return delivery.received_s
        return min(delivery.held_until_s, delivery.since_s + self.lock_s)

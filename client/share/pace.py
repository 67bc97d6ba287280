"""Which leader gets the next fetch, for how many records, and how long it may wait. PURE.

Each fetch locks its records and counts as a delivery. So a member fetches only while its program
waits for records, and from one leader at a time: several could each return all that it asked for.

    the member's situation                          the leader may wait for records
    one leader                                      fetch_max_wait_ms
    several leaders, all without records            TURN_MS, then the next one has its turn
    several leaders, one has just had records       not at all
    it holds records of this leader                 HOLDING_MS: acknowledgements wait behind a fetch

The last row does not apply to a queue's worker on a single minikafka broker (see `fetcher`).
"""

from collections.abc import Collection
from typing import Final

HOLDING_MS: Final = 50
TURN_MS: Final = 100
AHEAD_MS: Final = 100
"""A program that takes records one by one gets as many in a fetch as it processes in this time."""


class Pace:
    """The history of one member's fetches. Times are loop times in ms."""

    def __init__(self, max_wait_ms: int) -> None:
        """`max_wait_ms` is the option `fetch_max_wait_ms`."""
        self._max_wait_ms = max_wait_ms
        self._leader = -1
        self._empty_count = 0
        """The fetches in a row without records."""
        self._arrival: tuple[int, int] | None = None
        """The time and the number of the last records, until the program has taken them."""
        self._count = 1

    def next_leader(self, ready: Collection[int]) -> int:
        """Return the one of these node ids whose turn it is."""
        self._leader = min(ready, key=lambda node_id: (node_id <= self._leader, node_id))
        return self._leader

    def wait_ms(self, leader_count: int, *, is_holding: bool) -> int:
        """Return how long the next fetch may wait for records."""
        wait_ms = min(self._max_wait_ms, HOLDING_MS) if is_holding else self._max_wait_ms
        if leader_count == 1:
            return wait_ms
        return min(wait_ms, TURN_MS) if self._empty_count >= leader_count else 0

    def fetched(self, count: int, now_ms: int) -> None:
        """Note a response with this number of records."""
        self._empty_count = 0 if count else self._empty_count + 1
        if count:
            self._arrival = now_ms, count

    def count(self, now_ms: int) -> int:
        """Return how many records to fetch for a program that has just processed the last ones.

        The number begins at 1, and at most doubles with each fetch.
        """
        if self._arrival is not None:
            (arrival_ms, count), self._arrival = self._arrival, None
            self._count = max(min(count * AHEAD_MS // max(now_ms - arrival_ms, 1), 2 * count), 1)
        return self._count

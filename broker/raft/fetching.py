"""The fetches of a node that does not lead: when the next is due, and which responses count. PURE.

A node has one fetch in progress. A follower sends it to its leader; in the other states, it is a
question for the leader. Requests have rising numbers, which their responses repeat.
"""

from .messages import NO_NODE


class Fetching:
    """The timer and the open request of one node's fetches; `Raft` sends the requests."""

    def __init__(self) -> None:
        """Start without a timer and without a request."""
        self.due_ms: int | None = None
        """When the next fetch is sent, even if the last one has no response by then."""
        self.next_target = NO_NODE
        """The voter to fetch from next; NO_NODE for a random one."""
        self.open_number: int | None = None
        """The number of the fetch that has no response yet; None if there is none."""
        self.target = NO_NODE
        """The node to which the last fetch was sent."""
        self._last_number = 0
        self._first_valid_number = 0

    def is_due(self, now_ms: int) -> bool:
        """Return whether it is time for the next fetch."""
        return self.due_ms is not None and self.due_ms <= now_ms

    def sent(self, number: int, target: int, lost_at_ms: int) -> None:
        """Note a fetch, which counts as lost if it has no response by this time."""
        self.open_number = self._last_number = number
        self.target, self.due_ms = target, lost_at_ms

    def again_at(self, due_ms: int) -> None:
        """Wait for the open fetch no longer, and send the next one at this time."""
        self.open_number, self.due_ms = None, due_ms

    def stop(self) -> None:
        """Wait for the open fetch no longer, and plan no other."""
        self.open_number = self.due_ms = None

    def outdate(self) -> None:
        """Ignore the late responses to all fetches so far.

        A response continues or truncates the log with which its request was sent, so it must not
        meet another one. And each response that counts causes the next fetch: if a late one and
        that of its retry both counted, twice as many fetches would be sent from then on.
        """
        self._first_valid_number = self._last_number + 1

    def is_outdated(self, number: int) -> bool:
        """Return whether the fetch with this number was sent before the last `outdate`."""
        return number < self._first_valid_number

"""The fetches of a node that does not lead: when the next is due, and which responses count. PURE.

A node has one fetch in progress. A follower sends it to its leader; in the other states, it is a
question for the leader. Requests have rising numbers, which their responses repeat.
"""

from .messages import NO_NODE


class Fetching:
    """The timer and the open request of one node's fetches; `Raft` sends the requests.

    Only its methods change its fields.
    """

    def __init__(self) -> None:
        """Start without a timer and without a request."""
        self.due_ms: int | None = None
        """When the next fetch is sent, even if the last one has no response by then."""
        self.open_number: int | None = None
        """The number of the fetch that has no response yet; None if there is none."""
        self.target = NO_NODE
        """The node to which the last fetch was sent."""
        self._next_target = NO_NODE
        self._last_number = 0
        self._first_valid_number = 0

    @property
    def next_target(self) -> int:
        """Return the voter to fetch from; NO_NODE for a random one, as after a lost fetch."""
        return self._next_target if self.open_number is None else NO_NODE

    def is_due(self, now_ms: int) -> bool:
        """Return whether it is time for the next fetch."""
        return self.due_ms is not None and self.due_ms <= now_ms

    def redirect(self, target: int) -> None:
        """Send the next fetches to this voter; NO_NODE means random ones."""
        self._next_target = target

    def sent(self, number: int, target: int, lost_at_ms: int) -> None:
        """Note a fetch, which counts as lost if it has no response by this time."""
        self.open_number = self._last_number = number
        self.target, self.due_ms = target, lost_at_ms

    def postpone(self, due_ms: int) -> None:
        """Send the next fetch at this time, and wait for the open one until then."""
        self.due_ms = due_ms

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

    def abandon(self) -> None:
        """Ignore the responses to all fetches so far. The open one does not count as lost."""
        self.open_number = None
        self.outdate()

    def is_outdated(self, number: int) -> bool:
        """Return whether the fetch with this number was sent before the last `outdate`."""
        return number < self._first_valid_number

"""The time limits of Raft, which all follow from four of Kafka's options. PURE.

Safety does not depend on them, with one exception: a node that has lost its disk waits for
`check_quorum_ms`, in which a replaced leader resigns. So all nodes should have the same limits.
"""

from typing import NamedTuple

MAX_FETCH_WAIT_MS = 300


class Timeouts(NamedTuple):
    """The values of the options `controller.quorum.*.ms`."""

    election_ms: int = 1000
    """A voter without a leader waits for one for this time at least, and less than twice this."""
    fetch_ms: int = 1000
    """The same for a follower, from the last response of its leader."""
    request_ms: int = 0
    """A request without a response is lost after this time; 0: it follows from the two above."""
    retry_backoff_ms: int = 50
    """Time between two attempts to find the leader."""

    @property
    def first_election_ms(self) -> int:
        """Maximum time from a voter's start to its pre-vote; voters with a leader refuse it."""
        return self.election_ms // 2

    @property
    def lost_leader_ms(self) -> int:
        """Minimum time from the loss of the connection to the leader to a pre-vote.

        The maximum is five times as long. In most cases the leader's process has died.
        """
        return self.election_ms // 10

    @property
    def vote_request_ms(self) -> int:
        """Time after which a request for a vote is lost."""
        return self.request_ms or self.election_ms

    @property
    def fetch_request_ms(self) -> int:
        """Time after which a fetch is lost, and sent to another voter."""
        return self.request_ms or self.fetch_ms // 2

    @property
    def fetch_wait_ms(self) -> int:
        """Maximum time that a fetch waits at the leader for new records."""
        return min(MAX_FETCH_WAIT_MS, self.fetch_request_ms * 3 // 5, self.fetch_ms // 3)

    @property
    def check_quorum_ms(self) -> int:
        """A leader resigns if no majority has fetched for this time: there may be a new leader."""
        return 2 * self.fetch_ms

    @property
    def handover_ms(self) -> int:
        """Time in which the other voters can elect a leader whose disk is not full.

        It should be clearly shorter than `broker.session.timeout.ms`, because brokers send no
        heartbeats in this time.
        """
        return 3 * self.election_ms


DEFAULT_TIMEOUTS = Timeouts()

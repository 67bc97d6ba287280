"""A voter's own candidacy: when it stands for election, and which voters support it. PURE.

An election has two rounds. In the *pre-vote*, a node asks whether the voters would vote for it,
which changes nothing on any node. Only with a majority does it start an epoch and ask for votes.
"""


class Election:
    """The timer and the responses of one node's elections; `Raft` sends the requests.

    Only its methods change its fields.
    """

    def __init__(self, node_id: int) -> None:
        """Start without a timer and without votes."""
        self.due_ms: int | None = None
        """When this node starts its next pre-vote; None if it leads, or is not a voter."""
        self._node_id = node_id
        self._awaits_winner_until_ms = 0
        self._pre_votes: set[int] = set()
        """The voters that have granted a pre-vote since this node last asked for one."""
        self._votes: dict[int, bool] = {}
        """Whether each voter that has responded votes for this node, which is among them. Empty
        unless this node has stood for election in this epoch, and can still win."""

    @property
    def pre_vote_count(self) -> int:
        """Return how many voters would vote for this node in the next epoch."""
        return len(self._pre_votes)

    @property
    def vote_count(self) -> int:
        """Return how many voters have voted for this node in this epoch."""
        return sum(self._votes.values())

    @property
    def is_scheduled(self) -> bool:
        """Return whether the timer is running."""
        return self.due_ms is not None

    def is_due(self, now_ms: int) -> bool:
        """Return whether this node has waited long enough for a leader."""
        return self.due_ms is not None and self.due_ms <= now_ms

    def schedule(self, due_ms: int) -> None:
        """Start the next pre-vote at this time."""
        self.due_ms = due_ms

    def bring_forward(self, due_ms: int) -> None:
        """Start the next pre-vote at this time, unless it is due earlier."""
        if not self.is_due(due_ms):
            self.schedule(due_ms)

    def cancel(self) -> None:
        """Stop the timer, because this node leads or is not a voter."""
        self.due_ms = None

    def begin_pre_vote(self) -> None:
        """Count the pre-votes from the start. The votes of this epoch stay: late ones can win."""
        self._pre_votes = {self._node_id}

    def begin_vote(self) -> None:
        """Count the votes of a new epoch, in which this node has voted for itself."""
        self._votes = {self._node_id: True}

    def forget_votes(self) -> None:
        """End the candidacy or the wait for a winner, because the epoch is over or has a leader."""
        self._votes = {}
        self._awaits_winner_until_ms = 0

    def await_winner(self, until_ms: int) -> None:
        """Give the candidate for which this node has just voted until this time to win.

        A repeated vote changes nothing: a candidate that hears no responses asks again and again.
        """
        self._awaits_winner_until_ms = self._awaits_winner_until_ms or until_ms

    def awaits_winner(self, now_ms: int) -> bool:
        """Return whether the candidate for which this node has voted may be about to lead."""
        return now_ms < self._awaits_winner_until_ms

    def is_owed_by(self, voter_id: int) -> bool:
        """Return whether this node is still waiting for a voter's vote in this epoch."""
        return bool(self._votes) and voter_id not in self._votes

    def count(self, voter_id: int, *, is_pre_vote: bool, is_granted: bool) -> None:
        """Count a response of this epoch."""
        if is_pre_vote:  # It promises nothing, so it must not count as a vote.
            if is_granted:
                self._pre_votes.add(voter_id)
        elif self._votes:
            self._votes[voter_id] = is_granted

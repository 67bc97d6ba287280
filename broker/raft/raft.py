"""The Raft state machine of one node, which replicates the metadata log. PURE.

    unattached    knows no leader of its epoch, and asks the voters for one
    prospective   asks the voters whether they would vote for it, without a new epoch (pre-vote)
    candidate     has started an epoch, voted for itself, and requests votes
    leader        appends proposals to its log; the other nodes fetch them
    follower      has received a response from the leader of its epoch, and fetches from it

    from                     by                                                to
    unattached, prospective,
      candidate              a response from the leader of its epoch           follower
    unattached, follower,
      candidate              1 to 2 s without a leader (voters only)           prospective
    unattached               up to 0.5 s after the start (voters only)         prospective
    follower                 0.1 to 0.5 s after the leader became unreachable  prospective
    prospective              a majority would vote for it: epoch + 1           candidate
                             1 to 2 s without such a majority                  prospective
                             a vote for a candidate of its epoch               unattached
    candidate, prospective   a majority of votes in its epoch                  leader
    follower                 its leader has resigned or has a full disk        unattached
    leader                   no majority has fetched for 2 s (check-quorum)    unattached
    leader                   its disk hangs                                    unattached
    any                      a higher epoch                                    unattached

These times are the defaults of `timeouts`. The scripts in tests/broker/raft/scripts show the
usual transitions with all their messages.

The leader does not send records by itself. The other nodes fetch them, as in KRaft (KIP-595). A
fetch contains the end of the follower's log, all of which is on its disk. If the leader's log
contains this position, the fetch acknowledges everything before it, and the response has the next
records. If not, the logs differ: the response says where the leader's last epoch that both may have
ends, the follower truncates its log to that offset and fetches again.

A record is committed when a majority has it on disk together with a record of the leader's own
epoch. Each leader therefore begins with a record of its own.

Requests, responses and the time come in, and effects go out (see `messages`, and
docs/architecture.md on state machines). There is one write at a time, and `vote` and `log` change
only when it has ended. A message therefore never depends on data that is not on disk yet. Events
that may need a write of their own wait until then. Their number is bounded by the number of
connections, each of which has one request at a time.

A write can take seconds on a busy disk, and a node that fell silent for so long would count as
dead. So fetches continue while the log is being written. The leader responds with what it had on
disk before. A follower repeats its last fetch as a *keep-alive*, and takes from the response only
that the leader is there. If the disk hangs (`write_hangs`), both stop.

A time limit starts another attempt, but discards no result that is still valid. On slow machines,
each attempt is as slow as the last, so nothing would ever finish otherwise.

- A *late vote* counts for its whole epoch. A candidate that has become prospective again asks the
  silent voters for that vote once more, in place of a pre-vote. They need no write to repeat it.
- A pre-vote waits for no flush. A node refuses pre-votes for 1 s after its vote for another.
- A *late fetch response* counts if the follower's log and epoch are still those of its request.

Late votes are safe, because Raft's proof assumes nothing about the delay of a message:

- A voter gives one vote in an epoch and never takes it back, so the epoch has at most one leader.
- The voter has compared the candidate's log with its own, and takes no more records from an earlier
  leader. The candidate's log is still the one that it compared: only leaders and followers change
  their logs, and a node forgets its votes when it becomes either.
- It also forgets them in a new epoch and in a restart. So it leads at most once in an epoch, and
  never writes two different records with the same epoch and offset.
- A later epoch may have a leader by then. A majority has saved that epoch, so the late winner
  commits nothing. It never becomes the active controller, and a starting node does not take its
  log for current, because both need a committed record of its epoch (`Controller._apply_batch` and
  `Controller._has_caught_up`).

If a write fails because the disk is full, it has not happened (`write_failed`): its proposals fail,
a vote is not granted, and a follower fetches again later. If it fails for another reason, the node
exits.

Invariants, in addition to those that the transitions check with `violated`:

- Records below the high watermark are never truncated (RaftError). The recovery of a quorum breaks
  this on purpose, so a node that has the lost records stops.
- A vote belongs to a node with its disk, which the log names (see `voters`). Only candidates and
  leaders check this, when they count. The node that responds may lack the latest change.

All other nodes are *observers*: they follow, and do not count for a majority.

Not implemented: new ids of voters at run time, a leader that transfers its role before it stops
(the others notice after one or two seconds), and leases, which reads with guaranteed current data
would need.

Other records than those of `voters` are opaque here. The code that reads them verifies their
checksums, and takes the node out of the quorum if a record is damaged: without this record the node
would contradict the others.
"""

from collections import deque
from collections.abc import Callable, Mapping
from enum import Enum
from functools import partial
from typing import TYPE_CHECKING, Any

from ..runtime.invariants import violated
from .election import Election
from .fetching import Fetching
from .leader import FetchProgress, Leader
from .messages import (
    NO_NODE,
    UNKNOWN_OFFSET,
    Append,
    Batch,
    Continuation,
    Effect,
    EpochAndOffset,
    ProposalOutcome,
    ProposalResult,
    RaftFetchRequest,
    RaftFetchResponse,
    ReplicaKey,
    Request,
    Response,
    SaveVote,
    SendRequest,
    SendResponse,
    Truncate,
    Vote,
    VoteRequest,
    VoteResponse,
)
from .raft_log import RaftError, RaftLog
from .timeouts import DEFAULT_TIMEOUTS, Timeouts
from .voters import has_vote, majority_of

if TYPE_CHECKING:
    from random import Random


class State(Enum):
    """The state of a node in the quorum; the module describes them."""

    UNATTACHED = "unattached"
    PROSPECTIVE = "prospective"
    CANDIDATE = "candidate"
    LEADER = "leader"
    FOLLOWER = "follower"


class Raft:
    """The Raft state machine of one node: elections, and replication from the leader.

    `vote` and `log` are those on its disk. `voters` maps the node id of each voter to the id of its
    disk, or to NO_DISK; the records in the log take precedence.
    """

    def __init__(
        self,
        me: ReplicaKey,
        voters: Mapping[int, str],
        vote: Vote,
        log: RaftLog,
        random: Random,
        timeouts: Timeouts = DEFAULT_TIMEOUTS,
    ) -> None:
        """Create the state machine in the state unattached; call `start` next."""
        self.me = me
        self.vote = vote
        self.log = log
        self.state = State.UNATTACHED
        self.leader_id = NO_NODE
        """The id of this epoch's leader, or NO_NODE if it is unknown."""
        self.leader_high_watermark = UNKNOWN_OFFSET
        """The high watermark that the leader sent last; it may be higher than this node's."""
        self._random = random
        self._timeouts = timeouts
        self._initial_voters = dict(voters)
        self._initial_records: tuple[Any, ...] = ()
        self._may_create_cluster = True
        self._leader: Leader | None = None
        self._election = Election(me.node_id)
        self._fetching = Fetching()
        self._is_vote_flushed = False
        """A process that was killed may have left a vote that is readable, but not durable."""
        self._leader_heard_ms = 0
        self._last_request_number = 0
        self._writes = WriteQueue(self._append_queued)

    @property
    def epoch(self) -> int:
        """Return the latest known epoch, which the Raft paper calls term."""
        return self.vote.epoch

    @property
    def voters(self) -> dict[int, str]:
        """Return the directory id of each voter, or NO_DISK, as of the end of the log."""
        return self._initial_voters | self.log.voters

    @property
    def is_voter(self) -> bool:
        """Return whether this node is a voter, with the disk that is recorded for it.

        While its log names only the first of several voters, it must not lead: see `voters`.
        """
        lacks_voters = len(self.log.voters) == 1 < len(self.voters)
        return self.has_vote(self.me) and self._may_lead_with(self.log.end) and not lacks_voters

    @property
    def progress(self) -> dict[ReplicaKey, FetchProgress]:
        """Return the replication progress of the nodes that fetch from this leader."""
        return {} if self._leader is None else self._leader.progress

    @property
    def may_be_replaced(self) -> bool:
        """Return whether this node leads, but has let the others elect another leader."""
        return self._leader is not None and self._leader.may_be_replaced

    def is_confirmed(self, now_ms: int) -> bool:
        """Return whether this node leads, and knows that a majority has followed it recently."""
        return self._leader is not None and self._leader.is_confirmed(now_ms)

    def has_heard_from(self, voter_id: int) -> bool:
        """Return whether this node leads, and a voter has fetched from it in this epoch."""
        return self._leader is not None and voter_id in self._leader.followers

    def has_vote(self, node: ReplicaKey) -> bool:
        """Return whether `node` is a voter, with the disk that is recorded for it."""
        return has_vote(self.voters, node)

    def can_replace_voter(self, node: ReplicaKey, now_ms: int) -> bool:
        """Return whether this node leads, and may give the vote of an id to the disk of `node`."""
        return self._leader is not None and self._leader.can_replace_voter(node, now_ms)

    def start(
        self, now_ms: int, initial_records: tuple[Any, ...] = (), *, cluster_exists: bool = False
    ) -> list[Effect]:
        """Look for a leader; a sole voter becomes leader at once.

        `initial_records` are the first records of the log if this node is the first leader of all.
        No other node can have committed any before: they would be in the log of the elected node.
        That is not true if a majority has lost its disks. With `cluster_exists`, this node
        therefore supports no candidate with an empty log, not even itself.
        """
        self._may_create_cluster = not cluster_exists
        self._initial_records = initial_records
        if self.is_voter and self._majority == 1:
            return self._start_pre_vote(now_ms)
        self._schedule_election(now_ms)
        if self._election.is_scheduled:
            wait_ms = self._random.randrange(self._timeouts.first_election_ms)
            self._election.schedule(now_ms + wait_ms)
        return self._fetch(now_ms)

    def receive_request(self, handle: Any, request: Request, now_ms: int) -> list[Effect]:
        """Handle a request; one SendResponse with this handle follows, now or later."""
        is_fetch = isinstance(request, RaftFetchRequest)
        if is_fetch and self._writes.is_writing_log and request.epoch <= self.epoch:
            return self._handle_fetch_request(handle, request, now_ms)
        return self._writes.run(partial(self._handle_message, handle, request), now_ms)

    def receive_response(self, number: int, response: Response, now_ms: int) -> list[Effect]:
        """Handle the response to the SendRequest with this number."""
        if isinstance(response, RaftFetchResponse) and self._writes.is_writing_log:
            return self._handle_keep_alive_response(number, response, now_ms)
        return self._writes.run(partial(self._handle_response, number, response), now_ms)

    def response_arrives(self, number: int, now_ms: int) -> list[Effect]:
        """Note that a part of the response to the SendRequest with this number has arrived.

        On a slow link, records take longer than the timeout of a fetch, and would do so again.
        """
        if number == self._fetching.open_number:
            self._fetching.postpone(now_ms + self._timeouts.fetch_request_ms)
            if self._fetching.target == self.leader_id:
                self._become_follower(self.leader_id, now_ms)
        return []

    def request_failed(self, number: int, now_ms: int) -> list[Effect]:
        """Handle the failure of the SendRequest with this number: the node is unreachable."""
        if self._writes.is_writing_log:
            return self._handle_failed_request(number, now_ms)
        return self._writes.run(partial(self._handle_failed_request, number), now_ms)

    def write_failed(self, now_ms: int) -> list[Effect]:
        """Continue after the disk was full; called instead of the `then` of the failed write.

        Nothing of the write may be on disk.
        """
        return self._writes.begin_write(self._handle_failed_write)(now_ms)

    def write_hangs(self, now_ms: int) -> list[Effect]:
        """Let the others continue without this node: the current write, if any, may never end."""
        if not self._writes.is_writing or not self._other_voters:
            return []
        if self._leader is not None:
            return self._become_unattached(now_ms)
        # Only the end of a write to the log starts the fetches again. During the write of a vote,
        # none is sent anyway.
        if self._writes.is_writing_log:
            self._fetching.stop()
        return []

    def propose(self, handle: Any, records: tuple[Any, ...]) -> list[Effect]:
        """Append records to the log if this node leads; one ProposalResult with `handle` follows.

        Either all of them are committed or none. Proposals that arrive during a write are written
        together by the next one. The caller limits their number. It proposes a change of the voters
        only when a record of this epoch and all earlier changes are committed.
        """
        if self._leader is None:
            return [ProposalResult(handle, ProposalOutcome.NOT_LEADER)]
        if not records:
            raise ValueError("a proposal must contain records")
        self._leader.propose(handle, records)
        return self._append_queued()

    def has_leader(self, now_ms: int) -> bool:
        """Return whether this node leads or has received a response from the leader recently."""
        is_heard = now_ms < self._leader_heard_ms + self._timeouts.fetch_ms
        return self.state is State.LEADER or (self.state is State.FOLLOWER and is_heard)

    def deadline_ms(self) -> int | None:
        """Return the time at which `tick` must be called next, or None."""
        if self._writes.is_writing_vote:
            return None
        if self._leader is not None:
            return self._leader.deadline_ms()
        if self._writes.is_writing_log:
            return self._fetching.due_ms if self.state is State.FOLLOWER else None
        times = (self._election.due_ms, self._fetching.due_ms)
        return min((each for each in times if each is not None), default=None)

    def tick(self, now_ms: int) -> list[Effect]:
        """Act on all timeouts that have passed: fetches, elections, and the leader's duties."""
        if self._writes.is_writing_vote:
            return []
        if self._leader is not None:
            if self._leader.has_quorum(now_ms):
                return self._leader.tick(now_ms)
            return self._become_unattached(now_ms)
        if self._writes.is_writing_log:
            return self._keep_alive(now_ms)
        effects: list[Effect] = []
        if self._election.is_due(now_ms):
            effects += self._start_pre_vote(now_ms)
        if self._fetching.is_due(now_ms):
            effects += self._fetch(now_ms)
        return effects

    @property
    def _majority(self) -> int:
        return majority_of(len(self.voters))

    @property
    def _other_voters(self) -> list[int]:
        return sorted(set(self.voters) - {self.me.node_id})

    def _may_lead_with(self, end: EpochAndOffset) -> bool:
        return end.offset > 0 or self._may_create_cluster

    def _save_vote(self, vote: Vote, then: Continuation) -> list[Effect]:
        is_free = self.vote.candidate in (None, vote.candidate)
        if vote.epoch < self.epoch or (vote.epoch == self.epoch and not is_free):
            violated("a voter never takes back an epoch or a vote", f"{vote} after {self.vote}")

        # A vote counts only once it is on disk. A node that forgot it in a crash could vote twice
        # in one epoch, and the epoch could have two leaders (Raft, figure 2).
        def saved(now_ms: int) -> list[Effect]:
            self.vote, self._is_vote_flushed = vote, True
            self._fetching.outdate()
            return then(now_ms)

        return [SaveVote(vote, self._writes.begin_write(saved))]

    def _handle_response(self, number: int, response: Response, now_ms: int) -> list[Effect]:
        if isinstance(response, RaftFetchResponse):
            # The hint of another node is old news if it is late: this node has asked again.
            is_from_leader = response.leader_id == response.sender.node_id
            is_valid = is_from_leader and not self._fetching.is_outdated(number)
            if number != self._fetching.open_number and not is_valid:
                return []
            if is_from_leader:
                self._fetching.outdate()
            self._fetching.again_at(now_ms + self._timeouts.retry_backoff_ms)
        return self._handle_message(None, response, now_ms)

    def _handle_failed_request(self, number: int, now_ms: int) -> list[Effect]:
        """Look for a leader elsewhere. If the leader itself is unreachable, try it again once."""
        if number != self._fetching.open_number:
            return []
        self._fetching.again_at(now_ms + self._timeouts.retry_backoff_ms)
        if self._fetching.target != self.leader_id or not self.has_leader(now_ms):
            self._fetching.redirect(NO_NODE)
        else:
            self._leader_heard_ms = now_ms - self._timeouts.fetch_ms
            if self._election.is_scheduled:
                least_ms = self._timeouts.lost_leader_ms
                wait_ms = least_ms + self._random.randrange(4 * least_ms)
                self._election.bring_forward(now_ms + wait_ms)
        return []

    def _handle_message(
        self, handle: Any, message: Request | Response, now_ms: int
    ) -> list[Effect]:
        """Handle a request or response; adopt a higher epoch first, unless an observer sent it."""
        # A higher epoch means that there has been an election since. A leader that went on in its
        # old epoch would contradict the new one (Raft, section 5.1).
        if message.epoch > self.epoch and message.sender.node_id in self.voters:

            def saved(now_ms: int) -> list[Effect]:
                effects = self._become_unattached(now_ms)
                return effects + self._handle_message(handle, message, now_ms)

            # One write stores the epoch and the vote in it, which halves the time of a slow voter.
            is_vote = (
                isinstance(message, VoteRequest)
                and not message.is_pre_vote
                and self._may_support(message)
            )
            return self._save_vote(Vote(message.epoch, message.sender if is_vote else None), saved)
        match message:
            case VoteRequest():
                return self._handle_vote_request(handle, message, now_ms)
            case VoteResponse():
                return self._handle_vote_response(message, now_ms)
            case RaftFetchRequest():
                return self._handle_fetch_request(handle, message, now_ms)
            case RaftFetchResponse():
                return self._handle_fetch_response(message, now_ms)

    def _schedule_election(self, now_ms: int) -> None:
        is_follower = self.state is State.FOLLOWER
        least_ms = self._timeouts.fetch_ms if is_follower else self._timeouts.election_ms
        # With equal timeouts, all voters would become candidates at the same moment, and split the
        # votes again and again (Raft, section 5.2).
        wait_ms = least_ms + self._random.randrange(least_ms)
        if self.is_voter:
            self._election.schedule(now_ms + wait_ms)
        else:
            self._election.cancel()

    def _start_pre_vote(self, now_ms: int) -> list[Effect]:
        """Ask whether a majority would vote for this node.

        A new epoch without this question could interrupt a working leader.
        """
        self.state = State.PROSPECTIVE
        self.leader_id = NO_NODE
        self._election.begin_pre_vote()
        return self._request_votes(now_ms)

    def _start_election(self, now_ms: int) -> list[Effect]:
        """Request votes in the new epoch, in which this node has voted for itself."""
        self.state = State.CANDIDATE
        self._election.begin_vote()
        return self._request_votes(now_ms)

    def _request_votes(self, now_ms: int) -> list[Effect]:
        """Ask each voter for the vote that it still owes in this epoch, or else for a pre-vote."""
        self._schedule_election(now_ms)
        effects = self._count_votes(now_ms)  # A sole voter has won already.
        for voter_id in self._other_voters:
            # A silent voter may be saving its vote. Its pre-vote would start the next epoch, in
            # which it would be late again.
            is_pre_vote = not self._election.is_owed_by(voter_id)
            request = VoteRequest(self.epoch, self.me, self.log.end, is_pre_vote)
            effects.append(self._new_request(voter_id, request))
        return effects

    def _may_support(self, request: VoteRequest) -> bool:
        """Return whether the sender may lead, as far as its log and this node's can tell."""
        # Every committed record is on a majority, and a candidate needs the votes of a majority.
        # So if each voter refuses a log that is behind its own, the winner has every committed
        # record. Logs compare by their last epoch first, because a longer log of an older epoch may
        # end with records that were never committed (Raft, section 5.4.1; chapter 9).
        is_up_to_date = request.end >= self.log.end
        are_voters = {self.me.node_id, request.sender.node_id} <= self.voters.keys()
        return is_up_to_date and are_voters and self._may_lead_with(request.end)

    def _handle_vote_request(self, handle: Any, request: VoteRequest, now_ms: int) -> list[Effect]:
        """Grant or refuse a vote, or say whether it would be granted."""
        is_granted = request.epoch == self.epoch and self._may_support(request)
        if request.is_pre_vote:
            # The leader works, so the sender has only lost its own connection. An election would
            # interrupt the cluster for nothing (KIP-996).
            is_granted = is_granted and not self.has_leader(now_ms)
            # This request may have waited while this node saved the vote that decides the election.
            # It would depose the winner, and the same would happen in the next epoch.
            is_granted = is_granted and not self._election.awaits_winner(now_ms)
        else:
            # Each voter has one vote in an epoch. Two majorities share a voter, so an epoch has at
            # most one leader (Raft, section 5.2; chapter 9).
            is_free = self.leader_id == NO_NODE and self.vote.candidate in (None, request.sender)
            is_granted = is_granted and is_free
        content = VoteResponse(self.epoch, self.me, self.leader_id, request.is_pre_vote, is_granted)
        response = SendResponse(handle, content)
        if not is_granted:
            return [response]
        if request.is_pre_vote:
            # With a full disk, this node could not save its vote. Only a write shows that.
            respond = self._writes.begin_write(lambda _: [response])
            return [SaveVote(self.vote, respond, is_trial=True)]
        vote = Vote(self.epoch, request.sender)
        grant = partial(self._grant_vote, response, request.sender.node_id)
        is_saved = vote == self.vote and self._is_vote_flushed
        return grant(now_ms) if is_saved else self._save_vote(vote, grant)

    def _grant_vote(self, response: SendResponse, candidate: int, now_ms: int) -> list[Effect]:
        """Respond after the vote is on disk, and ask the candidate first whether it leads."""
        self.state = State.UNATTACHED
        self._election.await_winner(now_ms + self._timeouts.election_ms)
        self._fetching.redirect(candidate)
        self._fetching.again_at(now_ms + self._timeouts.retry_backoff_ms)
        self._schedule_election(now_ms)
        return [response]

    def _handle_vote_response(self, response: VoteResponse, now_ms: int) -> list[Effect]:
        # A vote of an earlier epoch belongs to another election. Counting it could make a leader
        # without the votes of a majority.
        if response.epoch != self.epoch or self.state not in (State.PROSPECTIVE, State.CANDIDATE):
            return []
        if response.leader_id not in (NO_NODE, self.me.node_id):
            self._fetching.redirect(response.leader_id)
        # A voter with a new disk has forgotten its votes and its records. If it counted, a
        # candidate that lacks committed records could win (KIP-853).
        is_granted = response.is_granted and self.has_vote(response.sender)
        voter_id = response.sender.node_id
        self._election.count(voter_id, is_pre_vote=response.is_pre_vote, is_granted=is_granted)
        return self._count_votes(now_ms)

    def _count_votes(self, now_ms: int) -> list[Effect]:
        """Become leader with a majority of votes, or candidate with one of pre-votes."""
        if self._election.vote_count >= self._majority:
            return self._become_leader(now_ms)
        if self.state is State.PROSPECTIVE and self._election.pre_vote_count >= self._majority:
            return self._save_vote(Vote(self.epoch + 1, self.me), self._start_election)
        return []

    def _become_leader(self, now_ms: int) -> list[Effect]:
        if self.vote.candidate != self.me or self.log.end.epoch >= self.epoch:
            details = f"{self.vote}, and the log ends at {self.log.end}"
            violated("a controller leads only in a new epoch, with its own vote", details)
        self.state = State.LEADER
        self._election.forget_votes()
        self._fetching.outdate()
        self.leader_id = self.me.node_id
        self._election.cancel()
        self._fetching.stop()
        self._leader = Leader(
            self.me, self.epoch, self.log, self._other_voters, now_ms, self._timeouts
        )
        self._leader.begin(() if self.log.end.offset else self._initial_records)
        return self._append_queued()

    def _become_unattached(self, now_ms: int) -> list[Effect]:
        """Stop leading, following or being a candidate, and look for a leader."""
        leader, self._leader = self._leader, None
        self._election.forget_votes()
        self.leader_high_watermark = UNKNOWN_OFFSET
        self.state = State.UNATTACHED
        self.leader_id = NO_NODE
        self._fetching.redirect(NO_NODE)
        self._fetching.again_at(now_ms + self._timeouts.retry_backoff_ms)
        latest_ms = now_ms + 2 * self._timeouts.election_ms  # A follower may have waited longer.
        if not self._election.is_due(latest_ms) or not self.is_voter:
            self._schedule_election(now_ms)
        return [] if leader is None else leader.resign(self._leader_hint())

    def _handle_failed_write(self, now_ms: int) -> list[Effect]:
        """Continue after the disk was full. A leader that cannot write its first record resigns."""
        if self._leader is not None:
            effects = self._leader.write_failed(now_ms)
            return effects if self._leader.has_begun else effects + self._become_unattached(now_ms)
        if self._other_voters:
            self._fetching.again_at(now_ms + self._timeouts.fetch_request_ms)
        return []

    def _append_queued(self) -> list[Effect]:
        if self._leader is None or self._writes.is_writing:
            return []
        batches = self._leader.take_queued()
        if not batches:
            return []
        then = partial(self._appended_own, batches)
        return [Append(batches, self._writes.begin_write(then, is_log=True))]

    def _appended_own(self, batches: tuple[Batch, ...], now_ms: int) -> list[Effect]:
        if self._leader is not None:
            return self._leader.appended(batches, now_ms)
        # This node has resigned during the write. The next leader keeps or replaces the batches.
        self.log.append(batches)
        self._follow_voter_change(now_ms)
        return self._fetch(now_ms)

    def _handle_fetch_request(
        self, handle: Any, request: RaftFetchRequest, now_ms: int
    ) -> list[Effect]:
        if self._leader is None or request.epoch != self.epoch:
            return [SendResponse(handle, self._leader_hint())]
        return self._leader.handle_fetch(handle, request, self.has_vote(request.sender), now_ms)

    def _leader_hint(self) -> RaftFetchResponse:
        """Return a fetch response without records, which only names the epoch and the leader."""
        return RaftFetchResponse(self.epoch, self.me, self.leader_id)

    def _new_request(self, node_id: int, request: Request) -> SendRequest:
        self._last_request_number += 1
        return SendRequest(self._last_request_number, node_id, request)

    def _fetch(self, now_ms: int) -> list[Effect]:
        """Fetch records from the leader, or ask a voter for the leader.

        If the last fetch was lost, this tries another voter.
        """
        if not self._other_voters:
            self._fetching.stop()
            return []
        to = self._fetching.next_target
        if to == NO_NODE:
            to = self._random.choice(self._other_voters)
        return self._fetch_from(to, now_ms)

    def _fetch_from(self, to: int, now_ms: int) -> list[Effect]:
        # After a lost fetch, this one waits for the late response or for a new connection. That
        # may leave no time to wait for records, so every further fetch would be lost too.
        # The leader responds at once to a node that claims not to know the high watermark.
        is_late = now_ms >= self._leader_heard_ms + self._timeouts.fetch_request_ms
        known = 0 if is_late else self.log.high_watermark
        ask = self._new_request(to, RaftFetchRequest(self.epoch, self.me, self.log.end, known))
        self._fetching.sent(ask.number, to, now_ms + self._timeouts.fetch_request_ms)
        return [ask]

    def _handle_fetch_response(self, response: RaftFetchResponse, now_ms: int) -> list[Effect]:
        # A leader of an earlier epoch has been replaced, and its records must not enter the log.
        if response.epoch != self.epoch:
            self._fetching.redirect(NO_NODE)
            return []
        if response.leader_id != response.sender.node_id:
            return self._handle_leader_hint(response, now_ms)
        self._become_follower(response.leader_id, now_ms)
        self.leader_high_watermark = max(self.leader_high_watermark, response.high_watermark)
        if response.snapshot is not None:
            raise RaftError(
                "the controller told this node to load a metadata snapshot, which this release "
                "does not support"
            )
        if response.diverging is not None:
            # The leader has every committed record. So what it lacks was never committed, and can
            # be removed (Raft, section 5.3).
            offset = self.log.truncation_offset(response.diverging)
            then = partial(self._truncated, offset)
            return [Truncate(offset, self._begin_follower_write(then, now_ms))]
        if not self.log.can_append(response.batches, self.epoch):
            return []
        if response.batches:
            then = partial(self._appended, response)
            return [Append(response.batches, self._begin_follower_write(then, now_ms))]
        return self._appended(response, now_ms)

    def _begin_follower_write(self, then: Continuation, now_ms: int) -> Continuation:
        """Begin a write to the log, and send keep-alives if it takes long."""

        def written(now_ms: int) -> list[Effect]:
            self._fetching.abandon()  # A keep-alive without a response yet is not a lost fetch.
            return then(now_ms)

        self._fetching.postpone(now_ms + self._timeouts.fetch_wait_ms)
        return self._writes.begin_write(written, is_log=True)

    def _keep_alive(self, now_ms: int) -> list[Effect]:
        """Repeat the last fetch if that is due. It acknowledges nothing of the current write."""
        due_ms = self.deadline_ms()
        is_due = due_ms is not None and due_ms <= now_ms
        return self._fetch_from(self.leader_id, now_ms) if is_due else []

    def _handle_keep_alive_response(
        self, number: int, response: RaftFetchResponse, now_ms: int
    ) -> list[Effect]:
        """Note whether the leader is there. The first fetch after the write gets all other news."""
        if self._fetching.open_number is not None and not self._fetching.is_outdated(number):
            self._fetching.again_at(now_ms + self._timeouts.fetch_wait_ms)
            if (response.epoch, response.leader_id) == (self.epoch, self.leader_id):
                self._become_follower(self.leader_id, now_ms)
        return []

    def _truncated(self, offset: int, now_ms: int) -> list[Effect]:
        self.log.truncate(offset)
        self._follow_voter_change(now_ms)
        return self._fetch(now_ms)

    def _appended(self, response: RaftFetchResponse, now_ms: int) -> list[Effect]:
        """Commit what the leader has committed, and fetch more: the fetched records are on disk."""
        self.log.append(response.batches)
        self._follow_voter_change(now_ms)
        return [*self.log.commit(response.high_watermark), *self._fetch(now_ms)]

    def _handle_leader_hint(self, response: RaftFetchResponse, now_ms: int) -> list[Effect]:
        """Handle a fetch response of a node that does not lead, but may know the leader."""
        effects = (
            self._become_unattached(now_ms) if response.sender.node_id == self.leader_id else []
        )
        is_me = response.leader_id == self.me.node_id
        self._fetching.redirect(NO_NODE if is_me else response.leader_id)
        return effects

    def _become_follower(self, leader_id: int, now_ms: int) -> None:
        # The recovery of a quorum is no exception: it begins an epoch that no node has used.
        if self.leader_id not in (NO_NODE, leader_id):
            details = f"nodes {self.leader_id} and {leader_id} lead in epoch {self.epoch}"
            violated("an epoch of the quorum has one leader", details)
        self.state = State.FOLLOWER
        self._election.forget_votes()
        self.leader_id = leader_id
        self._fetching.redirect(leader_id)
        self._leader_heard_ms = now_ms
        self._schedule_election(now_ms)

    def _follow_voter_change(self, now_ms: int) -> None:
        """Start or stop the election timer if the log has given or taken this node's vote."""
        if self.is_voter != self._election.is_scheduled:
            self._schedule_election(now_ms)


type Event = Callable[[int], list[Effect]]
"""Handles an event at the given time (ms), and returns the effects."""


class WriteQueue:
    """Delays events while a write is in progress.

    It calls `on_idle` after the write, when no event waits any more.
    """

    def __init__(self, on_idle: Callable[[], list[Effect]]) -> None:
        self.is_writing_vote = self.is_writing_log = False
        self._on_idle = on_idle
        self._waiting: deque[Event] = deque()

    @property
    def is_writing(self) -> bool:
        """Whether a write is in progress."""
        return self.is_writing_vote or self.is_writing_log

    def run(self, event: Event, now_ms: int) -> list[Effect]:
        """Handle an event now, or after the current write if there is one."""
        if self.is_writing:
            self._waiting.append(event)
            return []
        return event(now_ms)

    def begin_write(self, then: Event, *, is_log: bool = False) -> Event:
        """Begin a write; return the function to call after it, which continues with `then`."""
        self.is_writing_vote, self.is_writing_log = not is_log, is_log

        def done(now_ms: int) -> list[Effect]:
            self.is_writing_vote = self.is_writing_log = False
            effects = then(now_ms)
            while self._waiting and not self.is_writing:
                effects += self._waiting.popleft()(now_ms)
            return effects if self.is_writing else effects + self._on_idle()

        return done

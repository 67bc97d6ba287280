"""The leader's part of the Raft state machine, from its election to its resignation. PURE.

The leader responds to fetches and commits the records that a majority of the voters has on disk. It
never truncates its log.

If its disk is full, another voter should lead. But that voter's disk may be full too, and then no
vote can be saved. So the leader does not resign: for some seconds, it tells the other voters that
it does not lead, and continues if they elect no other leader.

    _match_offsets   voter -> end of the part of its log, on its disk, that equals the leader's
    _last_fetch_ms   voter -> time of its last fetch in this epoch
    _owed_fetches    voter -> number of fetches until it is known to follow; see `is_confirmed`
    _delayed         node -> its fetch, if it waits for new records
    _queued          proposals to be written next
    _pending         proposals in the log that are not committed yet

These tables have only the other voters; the leader counts as one more.
"""

from collections import deque
from collections.abc import Iterable
from math import inf
from typing import Any

from ...protocol.lazy_dataclass import dataclass
from .messages import (
    NO_NODE,
    Batch,
    Effect,
    ProposalOutcome,
    ProposalResult,
    RaftFetchRequest,
    RaftFetchResponse,
    ReplicaKey,
    SendResponse,
)
from .raft_log import RaftLog
from .records import ControllerElected
from .timeouts import DEFAULT_TIMEOUTS, Timeouts

HANDOVER_PERIODS = 10
"""A failed write starts a handover, but in at most one of this many periods of that length."""
PROGRESS_RETENTION_MS = 300_000
"""Nodes that have not fetched for this time are no longer reported, as in Kafka."""
MAX_DELAYED_FETCHES = 1000
"""Maximum number of waiting fetches, one per node; the leader responds to others at once."""


@dataclass(slots=True)
class FetchProgress:
    """Replication progress of one voter or observer.

    `caught_up_ms` is the last time at which it had all records; 0 if that was never the case.
    """

    end_offset: int
    fetched_ms: int
    leader_end_offset: int
    caught_up_ms: int = 0

    def fetch(self, end_offset: int, leader_end_offset: int, now_ms: int) -> None:
        """Update the progress after the node has fetched the records from `end_offset` on.

        A node that now has all records that existed at its previous fetch had caught up at that
        time.
        """
        if end_offset >= leader_end_offset:
            self.caught_up_ms = now_ms
        elif end_offset >= self.leader_end_offset:
            self.caught_up_ms = self.fetched_ms
        self.end_offset, self.leader_end_offset = end_offset, leader_end_offset
        self.fetched_ms = now_ms


@dataclass(frozen=True, slots=True)
class DelayedFetch:
    """The fetch of another node that waits for new records until `until_ms`."""

    handle: Any
    request: RaftFetchRequest
    until_ms: int


class Leader:
    """The state machine of a leader in one epoch, which begins at the current end of its log."""

    def __init__(
        self,
        me: ReplicaKey,
        epoch: int,
        log: RaftLog,
        others: Iterable[int],
        now_ms: int,
        timeouts: Timeouts = DEFAULT_TIMEOUTS,
    ) -> None:
        """Create the leader's state after an election; call `begin` next."""
        self._me = me
        self._epoch = epoch
        self._log = log
        self._timeouts = timeouts
        self._first_offset = log.end.offset
        self._match_offsets = dict.fromkeys(others, 0)
        self._last_fetch_ms = dict.fromkeys(self._match_offsets, now_ms)
        self._owed_fetches = dict.fromkeys(self._match_offsets, 0)
        self.followers: set[int] = set()
        """The voters that have fetched in this epoch."""
        self.progress: dict[ReplicaKey, FetchProgress] = {}
        """Replication progress of all nodes that fetched recently, for reports."""
        self._delayed: dict[ReplicaKey, DelayedFetch] = {}
        self._queued: list[tuple[Any, tuple[Any, ...]]] = []
        self._pending: deque[tuple[Any, int]] = deque()
        self._handover_began_ms: float = -inf
        """When the last handover began, unless a write has succeeded since."""
        self._sent_away: set[int] = set()
        """The voters whose last fetch response named no leader, because of a handover."""

    def begin(self, initial_records: tuple[Any, ...]) -> None:
        """Propose the first batch of this epoch: ControllerElected, then `initial_records`.

        The leader can commit records of earlier epochs only together with one of its own. One batch
        has all these records, so that every log has either all of them or none.
        """
        elected = ControllerElected(controller_id=self._me.node_id)
        self.propose(None, (elected, *initial_records))

    @property
    def has_begun(self) -> bool:
        """Return whether the first record of this epoch is in the leader's log."""
        return self._log.end.offset > self._first_offset

    @property
    def may_be_replaced(self) -> bool:
        """Return whether a handover has left too few followers for a majority."""
        return len(self._match_offsets) - len(self._sent_away) < self._followers_needed

    @property
    def _followers_needed(self) -> int:
        """Return how many other voters form a majority together with the leader."""
        return (len(self._match_offsets) + 1) // 2

    def propose(self, handle: Any, records: tuple[Any, ...]) -> None:
        """Queue records for the next write to the log; `handle` identifies the proposal."""
        self._queued.append((handle, records))

    def take_queued(self) -> tuple[Batch, ...]:
        """Return the queued proposals, one batch for each, and remove them from the queue."""
        batches: list[Batch] = []
        offset = self._log.end.offset
        for handle, records in self._queued:
            batches.append(Batch(self._epoch, offset, offset + len(records), records))
            offset += len(records)
            if handle is not None:
                self._pending.append((handle, offset))
        self._queued.clear()
        return tuple(batches)

    def appended(self, batches: tuple[Batch, ...], now_ms: int) -> list[Effect]:
        """Commit what a majority has, and respond to waiting fetches: `batches` are on disk."""
        self._handover_began_ms = -inf
        before = self._log.voters
        self._log.append(batches)
        for voter_id, directory_id in before.items() - self._log.voters.items():
            self.progress.pop(ReplicaKey(voter_id, directory_id), None)
            if voter_id in self._match_offsets:
                self._match_offsets[voter_id] = 0
        return [*self._advance_high_watermark(), *self.tick(now_ms)]

    def write_failed(self, now_ms: int) -> list[Effect]:
        """Return NOT_WRITTEN for the proposals of the last write, because the disk is full."""
        if now_ms >= self._handover_began_ms + HANDOVER_PERIODS * self._timeouts.handover_ms:
            self._handover_began_ms = now_ms
        effects: list[Effect] = []
        while self._pending and self._pending[-1][1] > self._log.end.offset:
            handle, _ = self._pending.pop()
            effects.append(ProposalResult(handle, ProposalOutcome.NOT_WRITTEN))
        return effects

    def handle_fetch(
        self, handle: Any, request: RaftFetchRequest, is_voter: bool, now_ms: int
    ) -> list[Effect]:
        """Respond to a fetch of this epoch, now or when there are new records."""
        sender, end = request.sender, request.end
        if not is_voter and not self.is_confirmed(now_ms):
            # A node that has lost its metadata cannot tell that a later epoch exists.
            return [SendResponse(handle, RaftFetchResponse(self._epoch, self._me, NO_NODE))]
        if is_voter:
            self._note_fetch(sender.node_id, now_ms)
            if now_ms < self._handover_began_ms + self._timeouts.handover_ms:
                self._sent_away.add(sender.node_id)
                return [SendResponse(handle, RaftFetchResponse(self._epoch, self._me, NO_NODE))]
            self._sent_away.discard(sender.node_id)
        # The offset alone does not show that the sender has our records: it may have others, from
        # an earlier leader. Equal epoch and offset mean equal logs up to there, so only then does
        # the fetch count as a copy (Raft, section 5.3).
        if not self._log.contains(end):
            return [SendResponse(handle, self._response(diverging=self._log.end_of(end.epoch)))]
        self._record_progress(sender, end.offset, now_ms)
        effects: list[Effect] = []
        if is_voter:
            self._match_offsets[sender.node_id] = end.offset
            effects += self._advance_high_watermark()
        delayed = DelayedFetch(handle, request, now_ms + self._timeouts.fetch_wait_ms)
        if sender in self._delayed:
            effects.append(self._answer(self._delayed.pop(sender)))
        if len(self._delayed) < MAX_DELAYED_FETCHES:
            self._delayed[sender] = delayed
        else:
            effects.append(self._answer(delayed))
        return effects + self.tick(now_ms)

    def can_replace_voter(self, node: ReplicaKey, now_ms: int) -> bool:
        """Return whether `node` has caught up, and the disk that votes for its id is silent."""
        progress = self.progress.get(node)
        if progress is None or progress.end_offset < self._log.high_watermark:
            return False
        return now_ms >= self._last_fetch_ms.get(node.node_id, now_ms) + self._timeouts.fetch_ms

    def has_quorum(self, now_ms: int) -> bool:
        """Return whether a majority has fetched recently; if not, the leader must resign."""
        until_ms = self._quorum_until_ms()
        return until_ms is None or now_ms < until_ms

    def is_confirmed(self, now_ms: int) -> bool:
        """Return whether a majority follows, as shown by fetches that are known to be recent.

        A leader that was paused beyond its deadline reads fetches of any age, and may have been
        replaced since. But a voter sends its next fetch only after the response to that one.
        """
        confirming = sum(each == 0 for each in self._owed_fetches.values())
        return self.has_quorum(now_ms) and confirming >= self._followers_needed

    def deadline_ms(self) -> int | None:
        """Return when the leader must act next: `tick` is due, or the quorum is lost."""
        times = [self._quorum_until_ms(), *(each.until_ms for each in self._delayed.values())]
        return min((each for each in times if each is not None), default=None)

    def tick(self, now_ms: int) -> list[Effect]:
        """Respond to the waiting fetches that have new records or have waited long enough."""
        done = [each for each in self._delayed.values() if self._is_due(each, now_ms)]
        for each in done:
            del self._delayed[each.request.sender]
        return [self._answer(each) for each in done]

    def resign(self, response: RaftFetchResponse) -> list[Effect]:
        """Respond to all waiting fetches with `response`, and report all proposals as ended."""
        delayed = [SendResponse(each.handle, response) for each in self._delayed.values()]
        # Records that are in the log may still be committed by the next leader, so their callers
        # must not take them for refused.
        unknown = [ProposalResult(handle, ProposalOutcome.UNKNOWN) for handle, _ in self._pending]
        refused = [ProposalResult(handle, ProposalOutcome.NOT_LEADER) for handle, _ in self._queued]
        return [*delayed, *unknown, *refused]

    def _note_fetch(self, voter_id: int, now_ms: int) -> None:
        if not self.has_quorum(now_ms):
            self._owed_fetches = dict.fromkeys(self._owed_fetches, 2)
        self._owed_fetches[voter_id] = max(self._owed_fetches[voter_id] - 1, 0)
        self._last_fetch_ms[voter_id] = now_ms
        self.followers.add(voter_id)

    def _record_progress(self, node: ReplicaKey, end_offset: int, now_ms: int) -> None:
        leader_end_offset = self._log.end.offset
        if node not in self.progress:
            gone_ms = now_ms - PROGRESS_RETENTION_MS
            self.progress = {k: v for k, v in self.progress.items() if v.fetched_ms > gone_ms}
            if len(self.progress) >= MAX_DELAYED_FETCHES:
                return
            self.progress[node] = FetchProgress(end_offset, now_ms, leader_end_offset)
        self.progress[node].fetch(end_offset, leader_end_offset, now_ms)

    def _quorum_until_ms(self) -> int | None:
        """Return when the leader must resign if no voter fetches; None for a sole voter."""
        if not self._match_offsets:
            return None
        times = sorted(self._last_fetch_ms.values(), reverse=True)
        # A leader that is cut off from the majority cannot commit, and the others may have elected
        # a new one. If it stayed, the brokers that still reach it would wait for ever (KIP-595).
        return times[self._followers_needed - 1] + self._timeouts.check_quorum_ms

    def _advance_high_watermark(self) -> list[Effect]:
        """Commit the records that a majority has on disk, if one of this epoch is among them.

        A record of an earlier epoch may be on a majority of disks and still be replaced by a later
        leader. It is safe only when a later record of this epoch is on a majority too (figure 8 of
        the Raft paper).
        """
        # With three voters, the second longest log ends where a majority has every record. Each
        # later majority includes one of these voters, so no election loses them (chapter 9).
        offsets = sorted([self._log.end.offset, *self._match_offsets.values()], reverse=True)
        offset = offsets[self._followers_needed]
        if offset <= self._first_offset:
            return []
        effects: list[Effect] = [*self._log.commit(offset)]
        while self._pending and self._pending[0][1] <= offset:
            handle, next_offset = self._pending.popleft()
            effects.append(ProposalResult(handle, ProposalOutcome.COMMITTED, next_offset))
        return effects

    def _is_due(self, delayed: DelayedFetch, now_ms: int) -> bool:
        has_records = self._log.end.offset > delayed.request.end.offset
        has_more = self._log.high_watermark > delayed.request.high_watermark
        return has_records or has_more or delayed.until_ms <= now_ms

    def _answer(self, delayed: DelayedFetch) -> SendResponse:
        start, end = delayed.request.end.offset, self._log.end.offset
        response = self._response(high_watermark=self._log.high_watermark)
        return SendResponse(delayed.handle, response, (start, end) if start < end else None)

    def _response(self, **content: Any) -> RaftFetchResponse:
        return RaftFetchResponse(self._epoch, self._me, self._me.node_id, **content)

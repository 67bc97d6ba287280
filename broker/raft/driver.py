"""Runs the Raft state machine of this node: provides it with time, disk and network.

    request of a node    ──>  receive_request   ──┐         ┌──> SaveVote, Append, Truncate: write,
    response of a node   ──>  receive_response  ──┤         │    then call `then`
    timer                ──>  tick              ──┼─> Raft ─┼──> SendRequest, SendResponse
    write finished       ──>  then              ──┤         ├──> Commit: call `on_commit`
    proposal             ──>  propose           ──┘         └──> ProposalResult: end `propose`

After each event, one timer is set to the next deadline of the state machine. A late response may
still count, so a request to a node waits until the last one of its kind has ended. Only the latest
waiting request is sent then.

If the disk is full, the write has not happened, and the state machine continues. The node exits
(`on_failure`) if the disk fails, or if committed records would have to be truncated. A damaged
batch is never sent: the log reports it, and the follower asks again after the repair.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Iterable, Mapping
from dataclasses import replace
from functools import partial
from random import Random
from typing import Any

from ...protocol.batch import read_header
from ...protocol.primitives import ProtocolError
from ...protocol.records import iterate
from ..log.files import CorruptLog, OutOfDescriptors, StorageError, StorageFailed
from ..runtime.tasks import guarded, start_task
from .leader import FetchProgress
from .link import ControllerUnavailable
from .messages import (
    NO_NODE,
    UNKNOWN_OFFSET,
    Append,
    Batch,
    Commit,
    Effect,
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
    UnknownRecord,
)
from .metadata_log import MetadataLog
from .quorum_state import QuorumState
from .raft import Event, Raft, State
from .raft_log import RaftError, RaftLog
from .records import ClusterCreated, MetadataRecord, VoterPinned, VoterRemoved, decode_only
from .timeouts import Timeouts
from .voters import NO_DISK

RESPONSE_TIMEOUT_S = 5.0
"""Minimum time after which a request of another node is dropped. The state machine does not respond
to a request for a vote while its disk is full or busy."""
READ_MS = 5
"""Time in which a process that was paused reads the messages that have arrived meanwhile."""
log = logging.getLogger("minikafka.controller")
type SendToNode = Callable[[int, Request, Callable[[], None]], Awaitable[Response | None]]
"""Sends a request to a node. Returns None if it is lost; raises ControllerUnavailable if the node
is unreachable. It calls the function whenever a part of a long response arrives.
"""


def _ignore(*_: Any) -> None:
    """Do nothing: the default of the driver's callbacks."""


def _raise(error: Exception) -> None:
    raise error


class RaftDriver:
    """Runs the Raft state machine of this node. Set the callbacks before `start`."""

    def __init__(
        self,
        me: ReplicaKey,
        state: QuorumState,
        log: MetadataLog,
        random: Random,
        timeouts: Timeouts,
    ) -> None:
        self.on_commit: Callable[[int], None] = _ignore
        """Called with the new high watermark whenever it has risen."""
        self.on_leader_change: Callable[[], None] = _ignore
        """Called when the leader, the epoch or this node's state changed."""
        self.on_failure: Callable[[Exception], None] = _raise
        self.write_error: StorageError | None = None
        """The error of a write on a full disk, until one succeeds or none is needed any more."""
        self.me = me
        self.state = state
        self._log = log
        self._random = random
        self._timeouts = timeouts
        longest_ms = max(timeouts.vote_request_ms, timeouts.fetch_request_ms)
        self._response_timeout_s = max(RESPONSE_TIMEOUT_S, longest_ms / 1000)
        self._raft_log = RaftLog(_voter_records)
        self._raft: Raft | None = None
        self._send_to_node: SendToNode
        self._loop: asyncio.AbstractEventLoop
        self._timer: asyncio.TimerHandle | None = None
        self._deadline_ms: int | None = None
        self._writing: asyncio.Task[None] | None = None
        self._sent: dict[tuple[int, type], asyncio.Task[None]] = {}
        self._unsent: dict[tuple[int, type], SendRequest] = {}
        self._proposals: dict[asyncio.Future[ProposalResult], None] = {}
        self._is_closed = False

    @property
    def leader_id(self) -> int:
        """Return the id of the quorum leader as far as this node knows, or NO_NODE."""
        return NO_NODE if self._raft is None else self._raft.leader_id

    @property
    def epoch(self) -> int:
        """Return the latest epoch of the quorum that this node knows."""
        return self.state.vote.epoch if self._raft is None else self._raft.epoch

    @property
    def is_leader(self) -> bool:
        """Return whether this node leads the quorum.

        It may not have committed a record of its epoch yet.
        """
        raft = self._raft
        return raft is not None and raft.state is State.LEADER and not self._is_closed

    @property
    def has_leader(self) -> bool:
        """Return whether this node leads or has received a response from the leader recently."""
        return self._raft is not None and self._raft.has_leader(self._now_ms())

    @property
    def is_confirmed(self) -> bool:
        """Return whether this node leads, and knows that a majority has followed it recently."""
        return self._raft is not None and self._raft.is_confirmed(self._now_ms())

    @property
    def may_be_replaced(self) -> bool:
        """Return whether this node leads, but has let the others elect another leader."""
        return self._raft is not None and self._raft.may_be_replaced

    @property
    def leader_high_watermark(self) -> int:
        """Return the high watermark that the leader sent last, or UNKNOWN_OFFSET."""
        return UNKNOWN_OFFSET if self._raft is None else self._raft.leader_high_watermark

    @property
    def is_only_voter(self) -> bool:
        """Return whether this node is the only voter."""
        return self._raft is not None and set(self._raft.voters) == {self.me.node_id}

    @property
    def end_offset(self) -> int:
        """Return the offset after the last record of the metadata log on disk."""
        return self._log.end_offset

    @property
    def high_watermark(self) -> int:
        """Return the offset after the last record that is committed, as far as this node knows."""
        return 0 if self._raft is None else self._raft.log.high_watermark

    @property
    def voters(self) -> dict[int, str]:
        """Return the directory id of each voter, or NO_DISK, in the order of their ids."""
        return {} if self._raft is None else dict(sorted(self._raft.voters.items()))

    @property
    def stored_voter_ids(self) -> set[int]:
        """Return the voters that the log names, committed or not; call `load` first."""
        return set(self._raft_log.voters)

    def is_voter(self, node: ReplicaKey) -> bool:
        """Return whether `node` is a voter, with the disk that is recorded for it."""
        return self._raft is not None and self._raft.has_vote(node)

    def has_heard_from(self, voter_id: int) -> bool:
        """Return whether this node leads, and a voter has fetched from it in this epoch."""
        return self._raft is not None and self._raft.has_heard_from(voter_id)

    def can_replace_voter(self, node: ReplicaKey) -> bool:
        """Return whether this node leads, and may give the vote of an id to the disk of `node`."""
        return self._raft is not None and self._raft.can_replace_voter(node, self._now_ms())

    def progress(self) -> list[tuple[ReplicaKey, FetchProgress]]:
        """Return the replication progress of each node that fetches from this leader."""
        return [] if self._raft is None else list(self._raft.progress.items())

    def elapsed_ms(self, since_ms: int) -> int:
        """Return the time since `since_ms`, a time that the state machine recorded."""
        return self._now_ms() - since_ms

    def load(self, high_watermark: int, voters: Mapping[int, str]) -> None:
        """Read the records that may not be committed; `voters` are those of the others.

        Raises CorruptLog and UnknownRecord.
        """
        log = self._raft_log
        log.skip_committed(high_watermark, self._log.epochs_below(high_watermark), voters)
        while log.end.offset < self._log.end_offset:
            log.append(self._log.read(log.end.offset, self._log.end_offset))

    def start(
        self,
        voter_ids: Iterable[int],
        initial_records: tuple[MetadataRecord, ...],
        send_to_node: SendToNode,
        *,
        cluster_exists: bool,
    ) -> None:
        """Take part in the quorum, after `load`.

        `initial_records` are the first records of a new cluster, unless `cluster_exists`.
        """
        self._loop = asyncio.get_running_loop()
        self._send_to_node = send_to_node
        voters = dict.fromkeys(voter_ids, NO_DISK)
        self.state.restore(self._log)
        raft = self._raft = Raft(
            self.me, voters, self.state.vote, self._raft_log, self._random, self._timeouts
        )
        self._handle(
            lambda now_ms: raft.start(now_ms, initial_records, cluster_exists=cluster_exists)
        )

    async def handle_request(self, request: Request) -> Response | None:
        """Return the response to a request of another node; None if there is none at the moment."""
        if self._raft is None or self._is_closed:
            return None
        response: asyncio.Future[Response] = self._loop.create_future()
        self._handle_message(request, partial(self._raft.receive_request, response, request))
        try:
            async with asyncio.timeout(self._response_timeout_s):
                return await response
        except TimeoutError:
            return None

    async def propose(self, records: list[MetadataRecord]) -> ProposalResult:
        """Append records to the metadata log; return when they are committed or have failed.

        Either all of them are committed or none. Raises StorageFailed if the disk fails.
        """
        if self._raft is None or self._is_closed:
            return ProposalResult(None, ProposalOutcome.NOT_LEADER)
        result: asyncio.Future[ProposalResult] = self._loop.create_future()
        self._proposals[result] = None
        raft = self._raft
        self._handle(lambda now_ms: raft.propose(result, tuple(records)))
        return await result

    async def close(self) -> None:
        """Stop sending messages, and wait for the current write to the disk."""
        self._stop_sending()
        if self._writing is not None:
            await asyncio.wait([self._writing])
        for handle in [*self._proposals]:
            self._finish_proposal(ProposalResult(handle, ProposalOutcome.UNKNOWN))

    def disk_hangs(self) -> None:
        """Stop leading or following until the current write ends, if there is one."""
        if self._raft is not None:
            self._handle(self._raft.write_hangs)

    def restore_files(self) -> list[str]:
        """Write the files with the vote again if they are damaged; return their paths."""
        is_writing = self._writing is not None and not self._writing.done()
        # After a truncation that has failed, the manifest already has the end of the shorter log.
        if is_writing or self.write_error is not None or self._is_closed:
            return []
        return self.state.restore(self._log)

    def _stop_sending(self) -> None:
        self._is_closed = True
        if self._timer is not None:
            self._timer.cancel()
        for task in self._sent.values():
            task.cancel()

    def _now_ms(self) -> int:
        return int(self._loop.time() * 1000)

    def _handle(self, event: Event) -> None:
        """Pass an event to the state machine, perform its effects and set the timer."""
        raft = self._raft
        if raft is None or self._is_closed:
            return
        before = raft.leader_id, raft.epoch, raft.state
        try:
            self._perform(event(self._now_ms()))
        except (RaftError, StorageError, UnknownRecord) as error:
            self._fail(error)
            return
        if (raft.leader_id, raft.epoch, raft.state) != before:
            if before[2] is State.FOLLOWER and raft.state is State.PROSPECTIVE:
                log.info(
                    "node %d asks for an election, because the controller, node %d, is unreachable",
                    self.me.node_id,
                    before[0],
                )
            self.on_leader_change()
        self._set_timer(raft.deadline_ms())

    def _handle_message(self, message: Request | Response, event: Event) -> None:
        is_fetch = isinstance(message, RaftFetchRequest | RaftFetchResponse)
        (self._handle if is_fetch else self._handle_after_fetches)(event)

    def _perform(self, effects: list[Effect]) -> None:
        while effects and not self._is_closed:
            effect, *effects = effects
            match effect:
                case SaveVote() if self.is_only_voter:
                    effects += effect.then(self._now_ms())
                case SaveVote() | Append() | Truncate():
                    self._writing = start_task(self._write(effect), "writing the metadata log")
                case SendRequest():
                    self._send(effect)
                case SendResponse(handle, response, read):
                    self._respond(handle, response, read)
                case Commit(high_watermark):
                    self.on_commit(high_watermark)
                case ProposalResult():
                    self._finish_proposal(effect)

    async def _write(self, effect: SaveVote | Append | Truncate) -> None:
        try:
            match effect:
                case SaveVote(is_trial=True):
                    self.state.try_saving(self._log)
                case SaveVote(vote):
                    await self.state.save_vote(vote, self._log)
                case Append(batches):
                    await self._log.append(batches)
                    await self.state.after_append(self._log)
                case Truncate(offset):
                    await self.state.before_truncation(self._log, offset)
                    await self._log.truncate(offset)
        except (CorruptLog, StorageFailed) as error:
            self._fail(error)
        except StorageError as error:
            if self.write_error is None:
                log.error(
                    "cannot write the metadata log: %s; retrying, and until this succeeds, this "
                    "node cannot confirm changes to the cluster",
                    error,
                )
            self.write_error = error
            self._handle(self._not_written)
        else:
            self.write_error = None
            self._handle(effect.then)

    def _not_written(self, now_ms: int) -> list[Effect]:
        return [] if self._raft is None else self._raft.write_failed(now_ms)

    def _send(self, effect: SendRequest) -> None:
        kind = (effect.to, type(effect.request))
        self._unsent[kind] = effect
        if kind not in self._sent or self._sent[kind].done():
            self._sent[kind] = start_task(self._send_in_turn(kind), "a request of Raft")

    async def _send_in_turn(self, kind: tuple[int, type]) -> None:
        while (effect := self._unsent.pop(kind, None)) is not None:
            if effect.request.epoch == self.epoch:
                await self._await_response(effect)

    async def _await_response(self, effect: SendRequest) -> None:
        raft = self._raft
        if raft is None:
            return
        on_progress = partial(self._handle, partial(raft.response_arrives, effect.number))
        try:
            response = await self._send_to_node(effect.to, effect.request, on_progress)
        except ControllerUnavailable:
            self._handle(partial(raft.request_failed, effect.number))
        else:
            if response is not None:
                if self._has_nothing_to_store(response):
                    self.write_error = None  # A failed vote, for example, is never repeated.
                event = partial(raft.receive_response, effect.number, response)
                self._handle_message(response, event)

    def _has_nothing_to_store(self, response: Response) -> bool:
        """Return whether this is the leader's response that this node has its whole log."""
        return (
            isinstance(response, RaftFetchResponse)
            and (response.epoch, response.leader_id) == (self.epoch, response.sender.node_id)
            and not response.batches
            and response.diverging is None
        )

    def _respond(
        self, handle: asyncio.Future[Response], response: Response, read: tuple[int, int] | None
    ) -> None:
        if handle.done():  # The request was cancelled or timed out.
            return
        if read is not None and isinstance(response, RaftFetchResponse):
            try:
                response = replace(response, batches=self._log.read(*read))
            except CorruptLog, OutOfDescriptors:
                return  # It has been reported, and the request times out.
        handle.set_result(response)

    def _finish_proposal(self, result: ProposalResult) -> None:
        self._proposals.pop(result.handle, None)
        if not result.handle.done():
            result.handle.set_result(result)

    def _set_timer(self, deadline_ms: int | None) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        self._deadline_ms = deadline_ms
        if deadline_ms is not None and self._raft is not None:
            tick = partial(self._handle_after_fetches, self._raft.tick)
            self._timer = self._loop.call_at(deadline_ms / 1000, guarded(tick, "the timer of Raft"))

    def _handle_after_fetches(self, event: Event) -> None:
        """Handle a timeout or a message about votes. After a pause, let the fetches go first.

        A deadline that has passed shows that this process was paused. The other nodes may have
        sent fetches or responses meanwhile, and must not be taken for silent. A leader then stays,
        but is not confirmed until they fetch again. After a long pause, it resigns at once.
        """
        late_ms = 0 if self._deadline_ms is None else self.elapsed_ms(self._deadline_ms)
        if READ_MS < late_ms < self._timeouts.check_quorum_ms:
            handle = partial(self._handle, event)
            self._loop.call_later(READ_MS / 1000, guarded(handle, "an event of Raft"))
        else:
            self._handle(event)

    def _fail(self, error: Exception) -> None:
        """Stop sending messages and report the error, after which the node exits."""
        self._is_closed = True
        if self._timer is not None:
            self._timer.cancel()
        for result in self._proposals:
            if not result.done():
                result.set_exception(error)
        self._proposals.clear()
        self.on_failure(error)


def _voter_records(batch: Batch) -> Iterable[MetadataRecord]:
    """Return the records of a batch, but decode them only if they may change a voter."""
    if not isinstance(batch.data, bytes):
        return batch.data
    if batch.base_offset and b"Voter" not in batch.data:
        return ()
    try:
        records = iterate(batch.data, read_header(batch.data))
        found = (
            decode_only(each.value, ClusterCreated, VoterPinned, VoterRemoved) for each in records
        )
        return [each for each in found if each is not None]
    except (ProtocolError, ValueError) as error:
        message = f"cannot read the metadata batch at offset {batch.base_offset}: {error!r}"
        raise UnknownRecord(message) from error

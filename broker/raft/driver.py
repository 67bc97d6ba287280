"""Runs the Raft state machine of this node: provides it with time, disk and network.

    request of a node    ──>  receive_request   ──┐         ┌──> SaveVote, Append, Truncate: write,
    response of a node   ──>  receive_response  ──┤         │    then call `then`
    timer                ──>  tick              ──┼─> Raft ─┼──> SendRequest, SendResponse
    write finished       ──>  then              ──┤         ├──> Commit: call `on_commit`
    proposal             ──>  propose           ──┘         └──> ProposalResult: end `propose`

After each event, one timer is set to the next deadline of the state machine. A new request to a
node replaces an unanswered one of the same kind, whose response would no longer count.

A sole voter does not save its vote: no other node can ever lead, and the first record of its new
epoch is on disk before any message depends on it.

If the disk is full, the write has not happened, and the state machine continues. The node exits
(`on_failure`) if the disk fails, or if committed records would have to be truncated.
"""

import asyncio
import json
import logging
from collections.abc import Awaitable, Callable, Iterable
from dataclasses import replace
from functools import partial
from random import Random
from typing import Any, cast

from ...protocol.batch import read_header
from ...protocol.primitives import ProtocolError
from ...protocol.records import iterate
from ..log import checkpoints
from ..log.checkpoints import CorruptCheckpoint
from ..log.files import Files, StorageError, StorageFailed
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
    RaftFetchResponse,
    ReplicaKey,
    Request,
    Response,
    SaveVote,
    SendRequest,
    SendResponse,
    Truncate,
    UnknownRecord,
    Vote,
)
from .metadata_log import MetadataLog
from .raft import Raft, State
from .raft_log import RaftError, RaftLog
from .records import MetadataRecord, VoterPinned, VoterRemoved, decode_only
from .voters import NO_DISK

QUORUM_STATE = "quorum-state"
QUORUM_STATE_VERSION = 1

RESPONSE_TIMEOUT_S = 5.0
"""Time after which a request of another node is dropped. The state machine does not respond while
its disk is full."""
log = logging.getLogger("minikafka.controller")
SendToNode = Callable[[int, Request], Awaitable[Response | None]]
"""Sends a request to a node. Returns None if it is lost; raises ControllerUnavailable if the node
is unreachable.
"""


def _ignore(*_: Any) -> None:
    """Do nothing: the default of the driver's callbacks."""


def _raise(error: Exception) -> None:
    raise error


class RaftDriver:
    """Runs the Raft state machine of this node. Set the callbacks before `start`."""

    def __init__(
        self, me: ReplicaKey, files: Files, data_dir: str, log: MetadataLog, random: Random
    ) -> None:
        self.on_commit: Callable[[int], None] = _ignore
        """Called with the new high watermark whenever it has risen."""
        self.on_leader_change: Callable[[], None] = _ignore
        """Called when the leader, the epoch or this node's state changed."""
        self.on_failure: Callable[[Exception], None] = _raise
        self.write_error: StorageError | None = None
        """The error of the last write if the disk was full, else None."""
        self.me = me
        self._files = files
        self._data_dir = data_dir
        self._log = log
        self._random = random
        self._raft: Raft | None = None
        self._send_to_node: SendToNode
        self._loop: asyncio.AbstractEventLoop
        self._timer: asyncio.TimerHandle | None = None
        self._writing: asyncio.Task[None] | None = None
        self._sent: dict[tuple[int, type], asyncio.Task[None]] = {}
        self._proposals: dict[asyncio.Future[ProposalResult], None] = {}
        self._is_closed = False
        self._vote = latest_vote(files, data_dir, log)

    @property
    def leader_id(self) -> int:
        """Return the id of the quorum leader as far as this node knows, or NO_NODE."""
        return NO_NODE if self._raft is None else self._raft.leader_id

    @property
    def epoch(self) -> int:
        """Return the latest epoch of the quorum that this node knows."""
        return self._vote.epoch if self._raft is None else self._raft.epoch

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

    def is_voter(self, node: ReplicaKey) -> bool:
        """Return whether `node` is a voter, with the disk that is recorded for it."""
        return self._raft is not None and self._raft.has_vote(node)

    def can_replace_voter(self, node: ReplicaKey) -> bool:
        """Return whether this node leads, and may give the vote of an id to the disk of `node`."""
        return self._raft is not None and self._raft.can_replace_voter(node, self._now_ms())

    def progress(self) -> list[tuple[ReplicaKey, FetchProgress]]:
        """Return the replication progress of each node that fetches from this leader."""
        return [] if self._raft is None else list(self._raft.progress.items())

    def elapsed_ms(self, since_ms: int) -> int:
        """Return the time since `since_ms`, a time that the state machine recorded."""
        return self._now_ms() - since_ms

    def start(
        self,
        voter_ids: Iterable[int],
        high_watermark: int,
        initial_records: tuple[MetadataRecord, ...],
        send_to_node: SendToNode,
        *,
        cluster_exists: bool,
    ) -> None:
        """Take part in the quorum.

        `high_watermark` is the end of the records that are known to be committed, and
        `initial_records` are the first records of a new cluster, unless `cluster_exists`.
        """
        self._loop = asyncio.get_running_loop()
        self._send_to_node = send_to_node
        log = RaftLog(_voter_records)
        while log.end.offset < self._log.end_offset:
            log.append(self._log.read(log.end.offset, self._log.end_offset))
        log.commit(high_watermark)
        voters = dict.fromkeys(voter_ids, NO_DISK)
        raft = self._raft = Raft(self.me, voters, self._vote, log, self._random)
        self._handle(
            lambda now_ms: raft.start(now_ms, initial_records, cluster_exists=cluster_exists)
        )

    async def handle_request(self, request: Request) -> Response | None:
        """Return the response to a request of another node; None if there is none at the moment."""
        if self._raft is None or self._is_closed:
            return None
        response: asyncio.Future[Response] = self._loop.create_future()
        self._handle(partial(self._raft.receive_request, response, request))
        try:
            async with asyncio.timeout(RESPONSE_TIMEOUT_S):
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
        self._is_closed = True
        if self._timer is not None:
            self._timer.cancel()
        for task in self._sent.values():
            task.cancel()
        if self._writing is not None:
            await asyncio.wait([self._writing])
        for handle in [*self._proposals]:
            self._finish_proposal(ProposalResult(handle, ProposalOutcome.UNKNOWN))

    def _now_ms(self) -> int:
        return int(self._loop.time() * 1000)

    def _handle(self, event: Callable[[int], list[Effect]]) -> None:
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

    def _perform(self, effects: list[Effect]) -> None:
        while effects:
            effect, *effects = effects
            match effect:
                case SaveVote() if self.is_only_voter:
                    effects += effect.then(self._now_ms())
                case SaveVote() | Append() | Truncate():
                    self._writing = self._loop.create_task(self._write(effect))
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
                case SaveVote(vote):
                    await save_vote(self._files, self._data_dir, vote)
                case Append(batches):
                    await self._log.append(batches)
                case Truncate(offset):
                    await self._log.truncate(offset)
        except StorageFailed as error:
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
        if (older := self._sent.get(kind)) is not None:
            older.cancel()
        task = self._loop.create_task(self._await_response(effect))
        self._sent[kind] = task

    async def _await_response(self, effect: SendRequest) -> None:
        raft = self._raft
        if raft is None:
            return
        try:
            response = await self._send_to_node(effect.to, effect.request)
        except ControllerUnavailable:
            self._handle(partial(raft.request_failed, effect.number))
        else:
            if response is not None:
                self._handle(partial(raft.receive_response, effect.number, response))

    def _respond(
        self, handle: "asyncio.Future[Response]", response: Response, read: tuple[int, int] | None
    ) -> None:
        if handle.done():  # The request was cancelled or timed out.
            return
        if read is not None and isinstance(response, RaftFetchResponse):
            response = replace(response, batches=self._log.read(*read))
        handle.set_result(response)

    def _finish_proposal(self, result: ProposalResult) -> None:
        self._proposals.pop(result.handle, None)
        if not result.handle.done():
            result.handle.set_result(result)

    def _set_timer(self, deadline_ms: int | None) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        if deadline_ms is not None and self._raft is not None:
            tick = partial(self._handle, self._raft.tick)
            self._timer = self._loop.call_at(deadline_ms / 1000, tick)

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
    if b"Voter" not in batch.data:
        return ()
    try:
        records = iterate(batch.data, read_header(batch.data))
        found = (decode_only(each.value, VoterPinned, VoterRemoved) for each in records)
        return [each for each in found if each is not None]
    except (ProtocolError, ValueError) as error:
        message = f"cannot read the metadata batch at offset {batch.base_offset}: {error!r}"
        raise UnknownRecord(message) from error


def latest_vote(files: Files, data_dir: str, log: MetadataLog) -> Vote:
    """Return the saved vote, or an empty one in the log's last epoch if that is later.

    A sole voter does not save its vote.
    """
    vote = load_vote(files, data_dir)
    epoch = max((batch.epoch for batch in log.batches()), default=0)
    return vote if vote.epoch >= epoch else Vote(epoch)


def load_vote(files: Files, data_dir: str) -> Vote:
    """Return the vote in the file `quorum-state`; an empty one if the file is missing."""
    return checkpoints.load(files, f"{data_dir}/{QUORUM_STATE}", decode_vote) or Vote()


async def save_vote(files: Files, data_dir: str, vote: Vote) -> None:
    """Write the vote to the file `quorum-state` and flush it, without blocking the event loop."""
    path = f"{data_dir}/{QUORUM_STATE}"
    temporary = files.write_temporary(path, encode_vote(vote))
    await files.flush([temporary])
    files.rename(temporary.path, path)
    await files.flush([data_dir])


def encode_vote(vote: Vote) -> bytes:
    """Return the content of the file `quorum-state` for a vote, in Kafka's JSON format."""
    candidate = vote.candidate or ReplicaKey(NO_NODE, "")
    content = {
        "data_version": QUORUM_STATE_VERSION,
        "leaderEpoch": vote.epoch,
        "votedId": candidate.node_id,
        "votedDirectoryId": candidate.directory_id,
    }
    return json.dumps(content, separators=(",", ":")).encode()


def decode_vote(data: bytes) -> Vote:
    """Return the vote in the content of `quorum-state`; raises CorruptCheckpoint."""
    try:
        content = cast(object, json.loads(data))
    except ValueError:
        raise CorruptCheckpoint("not valid JSON") from None
    values = cast(dict[str, object], content) if isinstance(content, dict) else {}
    if values.get("data_version") != QUORUM_STATE_VERSION:
        version = values.get("data_version")
        raise CorruptCheckpoint(
            f"unsupported version {version!r}, this release reads version {QUORUM_STATE_VERSION}"
        )
    match values:
        case {"leaderEpoch": int(epoch), "votedId": int(node_id), "votedDirectoryId": str(disk)}:
            if epoch >= 0 and not isinstance(epoch, bool):
                return Vote(epoch, ReplicaKey(node_id, disk) if node_id != NO_NODE else None)
        case _:
            pass
    raise CorruptCheckpoint("the epoch or the vote is missing or invalid")

"""Messages that voters and observers exchange, and the effects of the Raft state machine. PURE.

    VoteRequest       ->  VoteResponse         request a vote, or ask whether it would be granted
    RaftFetchRequest  ->  RaftFetchResponse    fetch the records after the end of the sender's log

Each request gets one response. Every message carries the epoch of its sender (the *term* of the
Raft paper).

`driver` performs the effects of the state machine in order:

    SaveVote            write epoch and vote to disk, then call `then`
    Append              write batches at the end of the log, flush, then call `then`
    Truncate            delete all records from an offset on, flush, then call `then`
    SendRequest         send a request to a node; its response returns under the same number
    SendResponse        send a response; `read` selects the part of the log that goes with it
    Commit              apply the records below an offset: they are committed
    ProposalResult      report the result of a proposal

`then` takes the time and returns more effects. There is one write at a time: until its `then` is
called, no message depends on it. If the disk is full, call `Raft.write_failed` instead.
"""

from collections.abc import Callable
from enum import Enum
from typing import Any, ClassVar, NamedTuple

from ...protocol.lazy_dataclass import dataclass

NO_NODE = -1
"""Stands for a missing node id, such as that of an unknown leader."""
UNKNOWN_OFFSET = -1


class UnknownRecord(Exception):
    """The metadata log has a record that this version cannot apply. The node must not skip it."""


@dataclass(frozen=True, slots=True, order=True)
class EpochAndOffset:
    """A position in a log: the epoch of the record before it and the offset of the next record.

    Positions compare like logs in Raft: the log with the greater end is more up to date. Two logs
    that share a position are identical up to it (log matching).
    """

    epoch: int
    offset: int


class LogPrefix(NamedTuple):
    """What a start needs to know of the batches below `end_offset`, in place of reading them."""

    end_offset: int
    last_batch_crc: int
    """With the epoch and the offset of that batch, it shows whether a log has this prefix."""
    epochs: tuple[tuple[int, int], ...]
    """(start offset, epoch) of each epoch, in order."""


class ReplicaKey(NamedTuple):
    """The id of a node together with the id of its disk (KIP-853).

    A node that returns with an empty disk no longer knows its votes, so it counts as another
    replica.
    """

    node_id: int
    directory_id: str


@dataclass(frozen=True, slots=True)
class Vote:
    """The epoch of a node and the candidate that it voted for in this epoch."""

    epoch: int = 0
    candidate: ReplicaKey | None = None


@dataclass(frozen=True, slots=True)
class Batch:
    """The records of one proposal, which are committed together.

    `data` is opaque to the state machine: the encoded and checked batch if it was fetched, the
    records if this node is the leader and created it.
    """

    epoch: int
    base_offset: int
    next_offset: int
    data: Any


@dataclass(frozen=True, slots=True)
class VoteRequest:
    """Ask for a vote in `epoch`, or with `is_pre_vote`, whether the receiver would vote in the next
    one.

    `end` is the end of the candidate's log.
    """

    epoch: int
    sender: ReplicaKey
    end: EpochAndOffset
    is_pre_vote: bool


@dataclass(frozen=True, slots=True)
class VoteResponse:
    """Grant or refuse a vote. `leader_id` is the leader that the sender knows in this epoch."""

    epoch: int
    sender: ReplicaKey
    leader_id: int
    is_pre_vote: bool
    is_granted: bool


@dataclass(frozen=True, slots=True)
class RaftFetchRequest:
    """Fetch the records after `end`, and acknowledge that everything before it is on the sender's
    disk.

    The leader responds at once if its high watermark is above the sender's.
    """

    MESSAGE_TYPE: ClassVar[str] = "FetchRequest"  # its name in frames
    epoch: int
    sender: ReplicaKey
    end: EpochAndOffset
    high_watermark: int


@dataclass(frozen=True, slots=True)
class RaftFetchResponse:
    """The response of the leader, with one of these fields set; other nodes only set `leader_id`.

        diverging   the logs differ: the leader's last epoch that the sender may also have ends here
        snapshot    for later releases: the sender's log ends before the leader's begins
        batches     the next records, possibly none, with the high watermark

    With a high watermark of -1 and none of them, the request had another epoch: fetch again in this
    one.
    """

    MESSAGE_TYPE: ClassVar[str] = "FetchResponse"  # its name in frames
    epoch: int
    sender: ReplicaKey
    leader_id: int
    high_watermark: int = UNKNOWN_OFFSET
    diverging: EpochAndOffset | None = None
    snapshot: EpochAndOffset | None = None
    batches: tuple[Batch, ...] = ()


type Request = VoteRequest | RaftFetchRequest
Response = VoteResponse | RaftFetchResponse
type Continuation = Callable[[int], list[Effect]]


class SaveVote(NamedTuple):
    """Effect: replace the vote on disk, then call `then`.

    With `is_trial`, the vote is unchanged. The write only shows whether the disk has room for one,
    and needs no flush.
    """

    vote: Vote
    then: Continuation
    is_trial: bool = False


class Append(NamedTuple):
    """Effect: write and flush batches, whose offsets continue the log, then call `then`."""

    batches: tuple[Batch, ...]
    then: Continuation


class Truncate(NamedTuple):
    """Effect: delete all records from `offset` on, which is the start of a batch."""

    offset: int
    then: Continuation


class SendRequest(NamedTuple):
    """Effect: send a request to a node. Lost requests and responses need not be reported."""

    number: int
    to: int
    request: Request


class SendResponse(NamedTuple):
    """Effect: send the response to the request that was received with `handle`.

    `read`, if not None, is (start offset, end offset): add as many batches of this range to the
    response as fit into a message, at least one.
    """

    handle: Any
    response: Response
    read: tuple[int, int] | None = None


class Commit(NamedTuple):
    """Effect: apply the records below `high_watermark`, which are committed."""

    high_watermark: int


class ProposalOutcome(Enum):
    """Whether the records of a proposal were committed, and if not, why."""

    COMMITTED = "committed"
    NOT_LEADER = "not leader"
    """Nothing was written. `Raft.leader_id` may name the leader."""
    NOT_WRITTEN = "not written"
    """Nothing was written: the leader's disk is full."""
    UNKNOWN = "unknown"
    """The leader resigned first: the next leader may commit the records or discard them."""


class ProposalResult(NamedTuple):
    """Effect: report the outcome of a proposal; `next_offset` follows its last record."""

    handle: Any
    outcome: ProposalOutcome
    next_offset: int = UNKNOWN_OFFSET


type Effect = SaveVote | Append | Truncate | SendRequest | SendResponse | Commit | ProposalResult

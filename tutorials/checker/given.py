"""What the functions in my_voter.py and my_in_sync.py get as arguments."""

from dataclasses import dataclass, field
from typing import NamedTuple


class Record(NamedTuple):
    """A record, with the epoch of the leader that wrote it. Stories show it as `1a`."""

    epoch: int
    value: str

    def __str__(self) -> str:
        return f"{self.epoch}{self.value}"


@dataclass
class Disk:
    """What a voter still has after a crash."""

    epoch: int = 0
    voted_for: str | None = None
    log: list[Record] = field(default_factory=list[Record])


@dataclass
class Voter:
    """One of `voter_count` voters. A crash resets all that is not on its disk."""

    id: str
    voter_count: int
    disk: Disk
    role: str = "follower"
    votes: set[str] = field(default_factory=set[str])
    ends: dict[str, int] = field(default_factory=dict[str, int])


class Position(NamedTuple):
    """Where a log ends: the epoch of its last record, and the number of its records."""

    last_epoch: int
    end: int


def position(log: list[Record]) -> Position:
    """Return where a log ends; (0, 0) for an empty one."""
    return Position(log[-1].epoch if log else 0, len(log))


class Request(NamedTuple):
    """A request for a vote or for records, with the position of the sender's log."""

    sender: str
    epoch: int
    position: Position


class Vote(NamedTuple):
    """The response to a request for a vote."""

    sender: str
    epoch: int
    is_granted: bool


class Response(NamedTuple):
    """A leader's response to a fetch. `position` is that of the request."""

    sender: str
    epoch: int
    position: Position
    records: list[Record] | None


class Partition(NamedTuple):
    """A partition in the metadata log. Each change raises `partition_epoch`."""

    leader: str | None
    leader_epoch: int
    partition_epoch: int
    in_sync: set[str]


class Replica(NamedTuple):
    """What one replica knows. It is a copy, so changing it has no effect."""

    id: str
    log: list[Record]
    high_watermark: int
    in_sync: set[str]
    proposed: set[str]
    ends: dict[str, int]
    epoch_start: int
    min_in_sync: int

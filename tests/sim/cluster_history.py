"""The operations of the clients of a simulated cluster, and its final state.

The outcome of an operation is *ok* if it was acknowledged, *fail* if it certainly did not take
place, and otherwise *info*. Each value is sent only once, so it identifies its record.
"""

from collections import Counter
from dataclasses import dataclass, field
from math import inf
from typing import Literal, NamedTuple

from .share_history import Place, ShareHistory

type Outcome = Literal["ok", "fail", "info"]


@dataclass(slots=True)
class Send:
    """One sent record; `is_safe` if the producer used acks=all and idempotence."""

    client: str
    partition: int
    value: bytes
    is_safe: bool
    began_s: float
    ended_s: float = inf
    outcome: Outcome = "info"
    offset: int = -1


@dataclass(slots=True)
class Poll:
    """The records that one call returned: (offset, value) by partition."""

    client: str
    is_member: bool
    """Whether it is in the group; other members may read records between its polls."""
    at_s: float
    records: dict[int, list[tuple[int, bytes]]]


@dataclass(slots=True)
class Commit:
    """Offsets that a member of the group committed."""

    client: str
    offsets: dict[int, int]
    began_s: float
    ended_s: float = inf
    outcome: Outcome = "info"


@dataclass(slots=True)
class Owned:
    """The partitions of a classic member in one generation of the group."""

    client: str
    generation: int
    partitions: tuple[int, ...]
    at_s: float = 0.0


class Count(NamedTuple):
    """A record of the topic `counts`: a transaction has counted these input records."""

    transaction: str
    partition: int
    first_offset: int
    last_offset: int

    def encode(self) -> bytes:
        """Return the value of the record."""
        return " ".join(map(str, self)).encode()

    @classmethod
    def decode(cls, value: bytes) -> Count:
        """Return the count in a record."""
        transaction, *numbers = value.decode().split()
        return cls(transaction, *map(int, numbers))


@dataclass(slots=True)
class Counting:
    """A transaction that counts records; see `counting`."""

    name: str
    counts: list[Count] = field(default_factory=list)
    outcome: Outcome = "info"
    """*fail* if it was aborted."""


@dataclass(slots=True)
class Replica:
    """One partition on one node, at the end."""

    node: int
    partition: int
    high_watermark: int
    records: list[tuple[int, bytes]]


@dataclass(slots=True)
class ClusterHistory:
    """All operations, and the final state after all faults have ended."""

    sends: list[Send] = field(default_factory=list)
    implied: list[Send] = field(default_factory=list)
    """Those of `sends` that count as written because a later one of their producer is."""
    polls: list[Poll] = field(default_factory=list)
    commits: list[Commit] = field(default_factory=list)
    final: dict[int, list[tuple[int, bytes]]] = field(default_factory=dict)
    """All records by partition, as read by the last consumer."""
    replicas: list[Replica] = field(default_factory=list)
    committed: dict[int, int] = field(default_factory=dict)
    """The committed offsets of the group."""
    owned: list[Owned] = field(default_factory=list)
    operated: Counter[str] = field(default_factory=Counter[str])
    """The operations of the operator, by kind."""
    replaced: list[tuple[int, bytes | None, bytes | None]] = field(default_factory=list)
    """Wrong records in the operator's topic: offset, acknowledged value, value read."""
    expired: list[str] = field(default_factory=list)
    """New groups whose acknowledged first commit has disappeared."""
    countings: list[Counting] = field(default_factory=list)
    counts_read: list[tuple[str, Place, bytes]] = field(default_factory=list)
    """The counts that clients read with read_committed during the run: client, place, value."""
    counts: dict[int, list[tuple[int, bytes]]] = field(default_factory=dict)
    """The counts that can be read with read_committed at the end, by partition."""
    keys: dict[bytes, set[bool]] = field(default_factory=dict)
    """Whether each key of the compacted topic exists: one answer, or both if it is unknown."""
    replica_keys: dict[int, set[bytes]] = field(default_factory=dict)
    """The keys that each node's replica of the compacted topic has at the end."""
    id_owners: dict[str, tuple[int, int]] = field(default_factory=dict)
    """The producer that may use each transactional id; see `fencing`."""
    fatal_errors: list[str] = field(default_factory=list)
    """The fatal errors that these producers got nevertheless."""
    shares: ShareHistory = field(default_factory=ShareHistory)

    @property
    def operations(self) -> int:
        """The number of operations."""
        return (
            len(self.sends)
            + len(self.polls)
            + len(self.commits)
            + len(self.countings)
            + len(self.shares.acknowledgements)
            + self.operated.total()
        )

"""The messages of the control plane, for tasks that Kafka's protocol does not cover.

    DescribeSegments    ->  Segments             offsets and segments of a partition, on its leader
    ReadEvents          ->  Events               records of the metadata log: the cluster's history
    ReadNodeEvents      ->  NodeEvents           recent log lines of the node
    WatchPartition      ->  Movements            recent changes of a partition's offsets
    DescribeWindows     ->  Windows              the records in flight of a share group
    CheckSecurity       ->  SecurityReport       what is wrong with the security between nodes
    CheckStorage        ->  StorageReport        damage, repairs and a full disk
    CheckLinks          ->  LinkReport           the other nodes that this one cannot reach
    Authenticate        ->  Authenticated        one step of SASL
    any request         ->  Refused              an error: name of a Kafka error code, and a message

Nodes also send these requests; those below the line only to the active controller:

    Hello               ->  Challenge            mutual authentication, if there is a cluster secret
    Proof               ->  Proof                (see protocol/node_proof.py)
    WhoVotes            ->  Voters               the node's id and the list of voters
    ReadBatches         ->  Batches              batches of the metadata log, to repair another one
    ------------------------------------------
    RegisterBroker      ->  Registered           register a broker at its start
    Heartbeat           ->  HeartbeatAnswer      keep its registration alive
    AlterPartition      ->  AlteredPartitions    change the in-sync replicas
    ReportLogEnds       ->  Done                 for partitions without a leader
    ReportFaults        ->  Done                 give up damaged or full replicas
    ReserveProducerIds  ->  ReservedProducerIds
    AutoCreateTopics    ->  Done                 create topics that clients or coordinators need
    Forward             ->  Forwarded            a client's request that changes the cluster

`control_frame` defines their encoding. Clients may send only the first eight, which change nothing.
The voters exchange their Raft messages in the same frames.
"""

from dataclasses import field
from typing import Any, Final, NamedTuple

from .control_frame import MAX_ELEMENTS, Known, later_field
from .lazy_dataclass import dataclass

MAX_EVENT_BYTES: Final = 128 << 10
"""Maximum size of the records in one response, as stored in the log; a larger one is sent alone."""


@dataclass(frozen=True, slots=True)
class DescribeSegments:
    """List the segments of a partition, starting with the one that contains `from_offset`."""

    topic: str
    partition: int
    from_offset: int = 0
    max_segments: int = MAX_ELEMENTS


@dataclass(frozen=True, slots=True)
class Segment:
    """One segment with the offsets from `base_offset` to `next_offset`, which is exclusive.

    `record_count` is the number of these offsets, that is, of records written. After compaction the
    segment has fewer records, which could only be counted by reading it. `max_timestamp_ms` is -1
    if no record has a timestamp. `name` is the name of the file in the partition's directory.
    """

    base_offset: int
    next_offset: int
    size_bytes: int
    record_count: int
    max_timestamp_ms: int
    name: str


@dataclass(frozen=True, slots=True)
class Segments:
    """The offsets of a partition and its segments in order; `has_more`: the list is incomplete."""

    log_start_offset: int
    high_watermark: int
    log_end_offset: int
    has_more: bool
    segments: tuple[Segment, ...]


@dataclass(frozen=True, slots=True)
class ReadEvents:
    """Return the records of the metadata log from this offset on."""

    from_offset: int = 0


@dataclass(frozen=True, slots=True)
class Event:
    """A record of the metadata log, such as {"type": "TopicDeleted", "topic_id": …}.

    `epoch` is the term of the controller that wrote it.
    """

    offset: int
    timestamp_ms: int
    epoch: int
    record: dict[str, Any]


@dataclass(frozen=True, slots=True)
class Events:
    """Committed events in order; `end_offset` is the end of the log."""

    end_offset: int
    events: tuple[Event, ...]


@dataclass(frozen=True, slots=True)
class ReadNodeEvents:
    """Return the node's recent events from this sequence number on; 0 stands for the oldest.

    `is_detailed` also asks for events of level "debug", which the node records only for the next
    few seconds.
    """

    from_sequence: int = 0
    is_detailed: bool = False


@dataclass(frozen=True, slots=True)
class NodeEvent:
    """A log line of a node: one sentence, with the place in the source code that wrote it.

    `level` is "debug", "info", "warning", "error" or "critical", and `area` the part of the node,
    such as "controller". `file` is relative to the package, such as "broker/node/node.py".
    """

    node_id: int
    sequence: int
    timestamp_ms: int
    level: str
    area: str
    text: str
    file: str
    line: int


@dataclass(frozen=True, slots=True)
class NodeEvents:
    """Events in order. There may be more from `next_sequence` on, unless the list is empty.

    Sequence numbers rise, also after a restart of the node, but may have gaps.
    """

    next_sequence: int
    events: tuple[NodeEvent, ...]


@dataclass(frozen=True, slots=True)
class WatchPartition:
    """Return the recent movements of a replica, and keep recording them for a few seconds.

    `from_sequence` is the `next_sequence` of the last response; 0 stands for the oldest movement.
    """

    topic: str
    partition: int
    from_sequence: int = 0


class FollowerOffset(NamedTuple):
    """The end of a follower's log, as its leader knows it; -1 if the follower has not fetched."""

    broker_id: int
    end_offset: int


@dataclass(frozen=True, slots=True)
class Movement:
    """The offsets of a replica after a change.

    `written_offset` and `flushed_offset` are the ends of the records in the page cache and on the
    disk. Only a leader has `followers`. `waiting_requests` is the number of requests, mostly of
    producers, that wait until the followers have their records. With `is_sampled`, changes between
    this movement and the previous one were left out.
    """

    sequence: int
    timestamp_ms: int
    log_end_offset: int
    written_offset: int
    flushed_offset: int
    high_watermark: int
    followers: tuple[FollowerOffset, ...]
    waiting_requests: int
    is_sampled: bool


@dataclass(frozen=True, slots=True)
class Movements:
    """The movements of one replica in order, and the present leader; `leader_id` is -1 for none.

    `epochs` has the newest leader epochs of the replica's log, each with its first offset.
    """

    next_sequence: int
    leader_id: int
    leader_epoch: int
    in_sync_replicas: tuple[int, ...]
    movements: tuple[Movement, ...]
    log_start_offset: int = 0
    epochs: tuple[tuple[int, int], ...] = ()


@dataclass(frozen=True, slots=True)
class DescribeWindows:
    """Return the windows of a share group in the partitions that this node delivers to it."""

    group_id: str


class WindowRun(NamedTuple):
    """Offsets of a window, up to but without `end_offset`, that have the same status.

    `state` is "available", "acquired", "acknowledged", "archiving" or "archived" (KIP-932).
    `member_id` is that of the member with the lock, or "".
    """

    first_offset: int
    end_offset: int
    state: str
    delivery_count: int
    member_id: str


@dataclass(frozen=True, slots=True)
class ShareWindow:
    """The offsets from the oldest unfinished record up to the first one that was never delivered.

    No new records are delivered while these are `max_size` or more. `in_flight` is the number of
    locked records. `runs` begin at the start offset, and may end before the window does.
    """

    topic: str
    partition: int
    start_offset: int
    end_offset: int
    max_size: int
    in_flight: int
    runs: tuple[WindowRun, ...]


@dataclass(frozen=True, slots=True)
class Windows:
    """At most MAX_ELEMENTS windows. A node has none of a group without a share session."""

    windows: tuple[ShareWindow, ...]


@dataclass(frozen=True, slots=True)
class CheckSecurity:
    """Return what is wrong with the security between this node and others."""


@dataclass(frozen=True, slots=True)
class SecurityReport:
    """Sentences about one node. `failures` name the nodes that it cannot authenticate with.

    `warnings` are about options that weaken its control port, and peers that the port has rejected.
    """

    warnings: tuple[str, ...]
    failures: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class CheckStorage:
    """Return what is wrong with the files of this node."""


@dataclass(frozen=True, slots=True)
class StorageReport:
    """Sentences about damaged and unavailable replicas, repairs, and a full disk."""

    warnings: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class CheckLinks:
    """Try to connect to the other nodes that are alive, which may take some seconds."""


@dataclass(frozen=True, slots=True)
class BrokenLink:
    """Another node, and the HOST:PORT at which it could not be reached."""

    node_id: int
    address: str


@dataclass(frozen=True, slots=True)
class LinkReport:
    """The failed connections of one node, by node id. A voter has two ports that can fail."""

    broken: tuple[BrokenLink, ...]


@dataclass(frozen=True, slots=True)
class Authenticate:
    """The client's next message of a SASL mechanism, as in Kafka's SaslAuthenticate."""

    mechanism: str
    message: bytes = field(repr=False)


@dataclass(frozen=True, slots=True)
class Authenticated:
    """The server's next message of the mechanism, which knows whether that is the last one."""

    message: bytes = field(repr=False)


@dataclass(frozen=True, slots=True)
class Hello:
    """Start the mutual authentication with the cluster secret; `nonce` is random."""

    nonce: bytes


@dataclass(frozen=True, slots=True)
class Challenge:
    """The response to Hello, with a nonce of the receiver."""

    nonce: bytes


@dataclass(frozen=True, slots=True)
class Proof:
    """Proves the knowledge of the secret: a code derived from the secret and both nonces."""

    proof: bytes


@dataclass(frozen=True, slots=True)
class WhoVotes:
    """Return the node's id and the list of voters.

    `keep_alive` asks for empty frames on this connection while a response takes time. For the
    sender's `release`, see `peer_release`.
    """

    keep_alive: bool = later_field(False)
    release: str = later_field("")


@dataclass(frozen=True, slots=True)
class VoterAddress:
    """A voter and the address of its control plane."""

    voter_id: int
    host: str
    port: int


@dataclass(frozen=True, slots=True)
class Voters:
    """The id and configured voters of the receiver; the frame has its cluster id, if it has one.

    Without `cluster_exists`, that id is only configured for a cluster that is still to be created.
    `directory_id` is that of the receiver's disk. `created_ms` is the time of its first committed
    metadata record, which tells apart two clusters with the same configured id. `keep_alive`
    confirms that of the request. `release` is that of the receiver.
    """

    node_id: int
    voters: tuple[VoterAddress, ...]
    cluster_exists: bool = True
    directory_id: str = ""
    created_ms: int | None = None
    keep_alive: bool = later_field(False)
    release: str = later_field("")


@dataclass(frozen=True, slots=True)
class ReadBatches:
    """Return verified batches of the metadata log; `epoch` is the latest that the sender knows."""

    epoch: int
    offset: int
    max_bytes: int


@dataclass(frozen=True, slots=True)
class Batches:
    """Verified batches of a replica, and the offsets of its log.

    If the replica has a hole at the requested offset, `data` is empty and `first_offset` is the end
    of the hole. `standing` says whether it is loaded or leads: see `broker/repair/copies.py`.
    """

    data: bytes = field(repr=False)
    first_offset: int
    log_start_offset: int
    compacted_offset: int
    high_watermark: int
    log_end_offset: int
    standing: int


class ListenerAddress(NamedTuple):
    """The address that clients of the listener `name` get."""

    name: str
    host: str
    port: int


class SupportedFeature(NamedTuple):
    """The highest version of a feature that a broker supports (KIP-584)."""

    name: str
    version: int


@dataclass(frozen=True, slots=True)
class RegisterBroker:
    """Register a broker at its start, with a new incarnation id and the `features` it supports.

    `is_lossless`: the broker still has every record that it ever stored. `host` and `port` are for
    other brokers, and for the clients of each listener that is not in `listeners`.
    `previous_epoch`: the epoch of the last process with this data directory, if it stopped cleanly
    (KIP-966). `directory_id` shows whether the disk is that of the last registration.
    """

    broker_id: int
    incarnation: str
    host: str
    port: int
    is_lossless: bool
    listeners: tuple[ListenerAddress, ...] = ()
    previous_epoch: int | None = None
    features: tuple[SupportedFeature, ...] = ()
    directory_id: str = ""
    has_crashed: bool = False
    """Whether its last run has crashed: it would not notice that the end of a log is cut off."""
    restored_epoch: int = 0
    """If its directory is marked as restored, the leader epoch that new partitions need."""


@dataclass(frozen=True, slots=True)
class Registered:
    """The broker is registered with this epoch."""

    epoch: int


@dataclass(frozen=True, slots=True)
class Heartbeat:
    """A broker is alive and has applied the metadata log up to `metadata_offset`.

    `wants_to_leave` requests a controlled shutdown. `time_ms` is the system's clock of the broker,
    and `max_replicas` what its limit of open files allows.
    """

    broker_id: int
    epoch: int
    metadata_offset: int
    wants_to_leave: bool
    time_ms: int | None = None
    max_replicas: int | None = None


@dataclass(frozen=True, slots=True)
class HeartbeatAnswer:
    """The state of the broker; with `may_leave`, the controlled shutdown can proceed.

    `cluster_time_ms` is the time on which most nodes agreed when the heartbeat arrived, or -1. It
    is None if the heartbeat had no time.
    """

    is_fenced: bool
    may_leave: bool
    cluster_time_ms: int | None = None


@dataclass(frozen=True, slots=True)
class IsrMember:
    """An in-sync replica: the id and epoch of its broker."""

    broker_id: int
    broker_epoch: int


@dataclass(frozen=True, slots=True)
class PartitionIsr:
    """The in-sync replicas that a partition's leader proposes."""

    topic_id: bytes
    index: int
    leader_epoch: int
    partition_epoch: int
    isr: tuple[IsrMember, ...]


@dataclass(frozen=True, slots=True)
class AlterPartition:
    """A leader proposes new in-sync replicas for its partitions (KIP-497, KIP-903)."""

    broker_id: int
    broker_epoch: int
    partitions: tuple[PartitionIsr, ...]


@dataclass(frozen=True, slots=True)
class AlteredPartition:
    """The result for one partition; `error` is the name of a Kafka error code, such as "NONE".

    Without an error, the other fields have the new state of the partition.
    """

    topic_id: bytes
    index: int
    error: str
    leader: int
    leader_epoch: int
    isr: tuple[int, ...]
    partition_epoch: int


@dataclass(frozen=True, slots=True)
class AlteredPartitions:
    """One result per partition, in the order of the request."""

    partitions: tuple[AlteredPartition, ...]


class LogEnd(NamedTuple):
    """The end of a replica's log while its partition has no leader, in `leader_epoch`.

    `last_epoch` is the leader epoch of the last record, or -1.
    """

    topic_id: bytes
    partition: int
    leader_epoch: int
    last_epoch: int
    end_offset: int


UNKNOWN_CRC: Final = -1
"""Stands for the CRC of a batch that cannot be read, or that compaction has changed."""


class EpochStart(NamedTuple):
    """The first batch of a leader epoch in a log: its offset, and its CRC or UNKNOWN_CRC.

    With `may_begin_earlier`, the epoch of the offset before it is unknown, as after a deletion.
    """

    epoch: int
    offset: int
    crc: int
    may_begin_earlier: bool


class EpochEnd(NamedTuple):
    """The last batch of a leader epoch in a log: its base offset, and its CRC or UNKNOWN_CRC."""

    epoch: int
    offset: int
    crc: int


class LogDetails(NamedTuple):
    """What shows whether two logs diverge, even if a bit of a leader epoch has flipped."""

    confirmed_epoch: int
    """The last epoch that no single flipped bit can have raised: that of the last batch, or of the
    batch before it."""
    is_empty: bool = False
    """Whether the log has no records. Its last epoch is then that of its next record."""
    epoch_starts: tuple[EpochStart, ...] = ()
    """The epochs that begin at or above the saved high watermark. Logs can diverge only there."""
    epoch_ends: tuple[EpochEnd, ...] = ()
    """The epochs that end above the saved high watermark."""
    may_have_later_epoch: bool = False
    """Whether its last batch has a lower epoch than the one before. One of them is wrong."""


@dataclass(frozen=True, slots=True)
class ReportLogEnds:
    """A broker's replicas of partitions without a leader, to elect the longest log (KIP-966)."""

    broker_id: int
    broker_epoch: int
    log_ends: tuple[LogEnd, ...]
    has_waited: bool = False
    """Whether the other replicas have had time to report since this broker's first report."""
    are_torn: bool = False
    """Whether these logs go on after a tear at their reported ends, which a repair may fill."""
    details: tuple[LogDetails, ...] = ()
    """For each of `log_ends`."""


class FaultyReplica(NamedTuple):
    """A replica that is damaged, or else cannot be written."""

    topic_id: bytes
    partition: int
    is_damaged: bool


@dataclass(frozen=True, slots=True)
class ReportFaults:
    """A broker's faulty replicas, which others should replace, and whether its disk is full."""

    broker_id: int
    broker_epoch: int
    is_full: bool
    replicas: tuple[FaultyReplica, ...]


@dataclass(frozen=True, slots=True)
class ReserveProducerIds:
    """Reserve a range of producer ids for this broker."""

    broker_id: int
    broker_epoch: int


@dataclass(frozen=True, slots=True)
class ReservedProducerIds:
    """`count` producer ids, starting with `first`."""

    first: int
    count: int


@dataclass(frozen=True, slots=True)
class AutoCreateTopics:
    """Create missing topics that clients use; sent only if the broker may create topics.

    Without names, it asks only for the offset up to which the metadata is committed.
    """

    names: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Done:
    """The change is in effect on nodes that have applied the metadata log up to `offset`."""

    offset: int


@dataclass(frozen=True, slots=True)
class Forward:
    """A client's request that only the active controller can handle (KIP-590).

    `request` is its body, encoded in this version.
    """

    api_key: int
    api_version: int
    client_id: str
    client_host: str
    request: bytes = field(repr=False)  # It may contain a salted password.
    listener: str = ""
    principal: str = ""


@dataclass(frozen=True, slots=True)
class Forwarded:
    """The response for the client; its change is in effect on nodes that have applied `offset`."""

    response: bytes
    offset: int


@dataclass(frozen=True, slots=True)
class Refused:
    """An error: the name of a Kafka error code, and a message."""

    error: str
    message: str


REQUESTS: Final[Known] = {
    each.__name__: each
    for each in (
        *(DescribeSegments, ReadEvents, ReadNodeEvents, WatchPartition),
        *(DescribeWindows, CheckSecurity, CheckStorage, CheckLinks, Authenticate),
    )
}
ANSWERS: Final[Known] = {
    each.__name__: each
    for each in (
        *(Segments, Events, NodeEvents, Movements, Windows),
        *(SecurityReport, StorageReport, LinkReport, Authenticated, Refused),
    )
}
NODE_REQUESTS: Final[Known] = {
    each.__name__: each
    for each in (
        *(Hello, Proof, WhoVotes, ReadBatches),
        *(RegisterBroker, Heartbeat, AlterPartition, ReportLogEnds, ReportFaults),
        *(ReserveProducerIds, AutoCreateTopics, Forward),
    )
}
"""Requests between nodes; those that change anything are handled only by the active controller."""
NODE_ANSWERS: Final[Known] = {
    each.__name__: each
    for each in (
        *(Challenge, Proof, Voters, Batches),
        *(Registered, HeartbeatAnswer, AlteredPartitions, ReservedProducerIds),
        *(Done, Forwarded, Refused),
    )
}

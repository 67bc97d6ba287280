"""The records of `__share_group_state` in Kafka's format, and the choice between them. PURE.

    key v0   snapshot: group, topic id, partition    value: the whole state
    key v1   update: group, topic id, partition      value: all changes since the snapshot

In Kafka, an update has the changes of one write, so the topic cannot be compacted and is pruned
instead. Here each update repeats the earlier ones. Only the newest record of each key counts, and
compaction does the pruning. An update before the snapshot is obsolete.

A snapshot is written as soon as the updates since the last one have cost as much. So a small state
has only snapshots, and a write to one with n batches stores about the square root of 2n.
"""

from collections.abc import Callable, Iterable, Sequence
from typing import NamedTuple, Protocol

from ...protocol.codec import array, field, message, struct
from ...protocol.consumer_protocol import decode_versioned, encode_versioned
from ...protocol.primitives import INT8, INT16, INT32, INT64, NO_EPOCH, STRING, UUID
from .state import SharePartitionKey, ShareState, StateBatch

_NO_KEY = -1
SNAPSHOT, UPDATE = 0, 1
"""The types of records; a key starts with its type."""
_NO_CHANGES = ShareState(NO_EPOCH)


@message(key=_NO_KEY, versions="0-1", flexible="none")
class ShareKey:
    """The format of the key of both types of records."""

    group_id: str = field(STRING)
    topic_id: bytes = field(UUID)
    partition: int = field(INT32)


@struct
class StoredBatch:
    """The format of a `StateBatch`."""

    first_offset: int = field(INT64)
    last_offset: int = field(INT64)
    delivery_state: int = field(INT8)
    delivery_count: int = field(INT16)


@message(key=_NO_KEY, versions="0", flexible="0+")
class ShareSnapshotValue:
    """The format of a snapshot; the timestamps are in ms since 1970."""

    snapshot_epoch: int = field(INT32)
    state_epoch: int = field(INT32)
    leader_epoch: int = field(INT32)
    start_offset: int = field(INT64)
    delivery_complete_count: int = field(INT32, default=-1, tag=0)
    create_timestamp: int = field(INT64)
    write_timestamp: int = field(INT64)
    state_batches: list[StoredBatch] = field(array(StoredBatch))


@message(key=_NO_KEY, versions="0", flexible="0+")
class ShareUpdateValue:
    """The format of an update."""

    snapshot_epoch: int = field(INT32)
    leader_epoch: int = field(INT32)
    start_offset: int = field(INT64)
    delivery_complete_count: int = field(INT32, default=-1, tag=0)
    state_batches: list[StoredBatch] = field(array(StoredBatch))


class AnyBatch(Protocol):
    """A batch in a record, a request or a response."""

    first_offset: int
    last_offset: int
    delivery_state: int
    delivery_count: int


def batches_of(batches: Iterable[AnyBatch]) -> tuple[StateBatch, ...]:
    """Convert the batches of a record, a request or a response."""
    return tuple(
        StateBatch(each.first_offset, each.last_offset, each.delivery_state, each.delivery_count)
        for each in batches
    )


def batches_as[BatchT](cls: Callable[..., BatchT], batches: Iterable[StateBatch]) -> list[BatchT]:
    """Convert batches for a record, a request or a response."""
    return [
        cls(first_offset=first, last_offset=last, delivery_state=state, delivery_count=count)
        for first, last, state, count in batches
    ]


class Stored(NamedTuple):
    """A state, and how the log has it: as a snapshot, and maybe an update."""

    state: ShareState
    snapshot_epoch: int = 0
    changes: ShareState = _NO_CHANGES
    """The batches of the update."""
    update_cost: int = 0
    """The number of updates since the snapshot, and of their batches; 0 without an update."""

    def replaced(self, state: ShareState) -> Stored:
        """Return another state, in a new snapshot."""
        return Stored(state, (self.snapshot_epoch + 1) & 0x7FFFFFFF)

    def updated(self, start_offset: int, batches: Sequence[StateBatch]) -> Stored:
        """Return the state after a write, in an update or a new snapshot."""
        state = self.state.updated(start_offset, batches)
        changes = self.changes.updated(state.start_offset, batches)
        cost = self.update_cost + 1 + len(changes.batches)
        if cost >= len(state.batches):
            return self.replaced(state)
        return Stored(state, self.snapshot_epoch, changes, cost)


def encode(key: SharePartitionKey, stored: Stored, now_ms: int) -> tuple[bytes, bytes]:
    """Return the key and the value of the newest record of a state."""
    state = stored.state
    if stored.update_cost:
        update = ShareUpdateValue(
            snapshot_epoch=stored.snapshot_epoch,
            leader_epoch=state.leader_epoch,
            start_offset=state.start_offset,
            state_batches=batches_as(StoredBatch, stored.changes.batches),
        )
        return _encode_key(key, UPDATE), encode_versioned(update, 0)
    snapshot = ShareSnapshotValue(
        snapshot_epoch=stored.snapshot_epoch,
        state_epoch=state.state_epoch,
        leader_epoch=state.leader_epoch,
        start_offset=state.start_offset,
        create_timestamp=now_ms,
        write_timestamp=now_ms,
        state_batches=batches_as(StoredBatch, state.batches),
    )
    return _encode_key(key, SNAPSHOT), encode_versioned(snapshot, 0)


def tombstones(key: SharePartitionKey) -> list[tuple[bytes, None]]:
    """Return the records that delete a state."""
    return [(_encode_key(key, each), None) for each in (UPDATE, SNAPSHOT)]


def restore(states: dict[SharePartitionKey, Stored], key_data: bytes, value: bytes) -> None:
    """Apply the newest record of a key, in the order of the log; raises ProtocolError."""
    record_type = int.from_bytes(key_data[:2])
    if record_type not in (SNAPSHOT, UPDATE):
        return
    found = decode_versioned(ShareKey, key_data)
    key = SharePartitionKey(found.group_id, found.topic_id, found.partition)
    if record_type == SNAPSHOT:
        snapshot = decode_versioned(ShareSnapshotValue, value)
        batches = batches_of(snapshot.state_batches)
        epochs = snapshot.state_epoch, snapshot.leader_epoch
        state = ShareState(*epochs, snapshot.start_offset, batches)
        states[key] = Stored(state, snapshot.snapshot_epoch)
    elif (stored := states.get(key)) is not None:
        update = decode_versioned(ShareUpdateValue, value)
        batches = batches_of(update.state_batches)
        state = stored.state.updated(update.start_offset, batches)
        changes = _NO_CHANGES.updated(update.start_offset, batches)
        states[key] = Stored(state, stored.snapshot_epoch, changes, 1 + len(batches))


def _encode_key(key: SharePartitionKey, record_type: int) -> bytes:
    fields = ShareKey(group_id=key.group_id, topic_id=key.topic_id, partition=key.partition)
    return encode_versioned(fields, record_type)

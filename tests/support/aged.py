"""Gives a new node the history of a year, for tests and benchmarks.

To send so many requests would take too long. So `age` appends their batches to the files of a node
that was killed, and its next start recovers them. The node must have the internal topics, those of
TOPICS with one partition each, and no records.

Apache Kafka reads the same files, except for the metadata log: it gets neither deleted topics nor
leader changes.
"""

from base64 import urlsafe_b64decode
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from struct import pack
from typing import NamedTuple

from minikafka.broker.coordinator.registry import (
    OFFSETS_TOPIC,
    SHARE_STATE_TOPIC,
    TRANSACTIONS_TOPIC,
)
from minikafka.broker.group.classic.records import GroupMetadataValue, encode_group
from minikafka.broker.group.modern.records import TargetAssignmentMetadataValue, encode_value
from minikafka.broker.group.offsets import CommittedOffset
from minikafka.broker.group.records import encode_offset, group_key, modern_key, offset_key
from minikafka.broker.group.share import records as share_groups
from minikafka.broker.metadata import records as metadata
from minikafka.broker.peers.leaders import partition_of
from minikafka.broker.raft.metadata_log import METADATA_DIRECTORY
from minikafka.broker.raft.records import MetadataRecord, encode
from minikafka.broker.share import records as share_states
from minikafka.broker.share.state import SharePartitionKey, ShareState
from minikafka.broker.transaction.records import encode_key, encode_transaction
from minikafka.broker.transaction.transaction import State, TransactionMetadata
from minikafka.protocol.records import BatchBuilder, iterate_batches, read_header

EVENTS = "events"
"""Has a batch of 200 bytes for each record, from all leaders. All groups have read some of it."""
ABORTS = "aborts"
"""Has only aborted transactions."""
TOPICS = EVENTS, ABORTS
FIRST_PRODUCER_ID = 1 << 50
"""Above the ids that the cluster gives to new producers."""
BATCHES_PER_PRODUCER = 1_000
FIRST_SEGMENT = f"{0:020}.log"
ABORT_MARKER = pack(">hh", 0, 0), pack(">hi", 0, 0)
"""The key (version, type) and the value (version, coordinator epoch) of the control record."""

type Entries = Sequence[tuple[bytes | None, bytes]]


class History(NamedTuple):
    """What has happened to a cluster."""

    batches: int = 1_000_000
    aborts: int = 100_000
    leader_changes: int = 1_000
    deleted_topics: int = 100_000
    ids: int = 20_000
    """The number of groups ("group-0"), of share groups ("share-0") and of transactional ids."""

    def scaled(self, factor: float) -> History:
        """Return a shorter history."""
        return History(*(max(1, round(each * factor)) for each in self))


def age(data_dir: Path, history: History, now_ms: int) -> None:
    """Write a history into the directory of a single node with the id 1."""
    topic_id = _topic_id(data_dir / f"{EVENTS}-0")
    _append(data_dir, f"{EVENTS}-0", _events(history, now_ms))
    _append(data_dir, f"{ABORTS}-0", aborted_transactions(history.aborts, 0, now_ms))
    for topic, writes in {
        OFFSETS_TOPIC: [*_groups(history, now_ms), *_share_groups(history, topic_id, now_ms)],
        SHARE_STATE_TOPIC: _share_states(history, topic_id, now_ms),
        TRANSACTIONS_TOPIC: _transactional_ids(history, now_ms),
    }.items():
        shards: list[list[Entries]] = [[] for _ in data_dir.glob(f"{topic}-*")]
        for key, entries in writes:
            shards[partition_of(key, len(shards))].append(entries)
        for index, shard in enumerate(shards):
            _append(data_dir, f"{topic}-{index}", _batches(shard, 0, 0, now_ms))
    if history.deleted_topics or history.leader_changes:
        changes = _metadata_changes(history, topic_id)
        *_, last = iterate_batches((data_dir / METADATA_DIRECTORY / FIRST_SEGMENT).read_bytes())
        end = read_header(last)
        values = ([(None, encode(record)) for record in change] for change in changes)
        batches = _batches(values, end.next_offset, end.partition_leader_epoch, now_ms)
        _append(data_dir, METADATA_DIRECTORY, batches)


def aborted_transactions(count: int, first_offset: int, now_ms: int) -> Iterator[bytearray]:
    """Yield a batch and a marker, 180 bytes together, for each transaction."""
    records = BatchBuilder(transactional=True)
    records.append(now_ms, None, bytes(34))
    marker = BatchBuilder(transactional=True, control=True)
    marker.append(now_ms, *ABORT_MARKER)
    for number in range(count):
        offset = first_offset + 2 * number
        yield records.build(offset, FIRST_PRODUCER_ID, 0, number, leader_epoch=0)
        yield marker.build(offset + 1, FIRST_PRODUCER_ID, 0, leader_epoch=0)


def _topic_id(directory: Path) -> bytes:
    return urlsafe_b64decode((directory / "partition.metadata").read_text().split()[-1] + "==")


def _append(data_dir: Path, log_name: str, batches: Iterable[bytearray]) -> None:
    with (data_dir / log_name / FIRST_SEGMENT).open("ab") as file:
        file.writelines(batches)


def _batches(
    writes: Iterable[Entries], offset: int, epoch: int, now_ms: int
) -> Iterator[bytearray]:
    for entries in writes:
        builder = BatchBuilder()
        for key, value in entries:
            builder.append(now_ms, key, value)
        yield builder.build(offset, leader_epoch=epoch)
        offset += len(entries)


def _events(history: History, now_ms: int) -> Iterator[bytearray]:
    builders = [BatchBuilder() for _ in range(BATCHES_PER_PRODUCER)]
    for number, builder in enumerate(builders):
        builder.append(now_ms, b"%04d" % number, bytes(126))
    for offset in range(history.batches):
        producer, sequence = divmod(offset, BATCHES_PER_PRODUCER)
        epoch = offset * history.leader_changes // history.batches
        producer_id = FIRST_PRODUCER_ID + history.ids + producer
        yield builders[sequence].build(offset, producer_id, 0, sequence, leader_epoch=epoch)


def _groups(history: History, now_ms: int) -> Iterator[tuple[str, Entries]]:
    """The last member of each group has committed an offset, and left."""
    empty = GroupMetadataValue(
        protocol_type="consumer", generation=2, protocol=None, leader=None, members=[]
    )
    value = encode_group(empty, now_ms)
    for number in range(history.ids):
        name, offset = f"group-{number}", number * history.batches // history.ids
        committed = encode_offset(CommittedOffset(offset, -1, "", now_ms))
        yield name, [(offset_key(name, EVENTS, 0), committed)]
        yield name, [(group_key(name), value)]


def _share_groups(history: History, topic_id: bytes, now_ms: int) -> Iterator[tuple[str, Entries]]:
    topic = share_groups.TopicPartitionsInfo(topic_id=topic_id, topic_name=EVENTS, partitions=[0])
    types = share_groups.RECORD_TYPES
    values = {
        types.group: share_groups.ShareGroupMetadataValue(epoch=4, metadata_hash=0),
        types.target_epoch: TargetAssignmentMetadataValue(
            assignment_epoch=4, assignment_timestamp=now_ms
        ),
        share_groups.STATE_TOPICS: share_groups.ShareGroupStatePartitionMetadataValue(
            initializing_topics=[], initialized_topics=[topic], deleting_topics=[]
        ),
    }
    encoded = {record_type: encode_value(value) for record_type, value in values.items()}
    for name in map("share-{}".format, range(history.ids)):
        yield name, [(modern_key(kind, name), value) for kind, value in encoded.items()]


def _share_states(history: History, topic_id: bytes, now_ms: int) -> Iterator[tuple[str, Entries]]:
    for number in range(history.ids):
        key = SharePartitionKey(f"share-{number}", topic_id, 0)
        stored = share_states.Stored(ShareState(0, 0, number * history.batches // history.ids))
        yield key.coordinator_key, [share_states.encode(key, stored, now_ms)]


def _transactional_ids(history: History, now_ms: int) -> Iterator[tuple[str, Entries]]:
    for number in range(history.ids):
        name, producer_id = f"producer-{number}", FIRST_PRODUCER_ID + number
        last = TransactionMetadata(name, producer_id, 0, 60_000, now_ms, State.COMPLETE_ABORT)
        yield name, [(encode_key(name), encode_transaction(last))]


def _metadata_changes(history: History, events_id: bytes) -> Iterator[list[MetadataRecord]]:
    for epoch in range(1, history.leader_changes + 1):
        yield [
            metadata.PartitionChanged(
                topic_id=events_id, index=0, leader_epoch=epoch, partition_epoch=epoch
            )
        ]
    for number in range(history.deleted_topics):
        topic_id = b"deleted-" + number.to_bytes(8)
        yield [
            metadata.TopicCreated(topic_id=topic_id, name=f"deleted-{number}", configs={}),
            metadata.PartitionCreated(
                topic_id=topic_id,
                index=0,
                replicas=(1,),
                isr=(1,),
                leader=1,
                leader_epoch=0,
                partition_epoch=0,
            ),
        ]
        yield [metadata.TopicDeleted(topic_id=topic_id)]

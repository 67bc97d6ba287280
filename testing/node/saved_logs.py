"""The logs in a snapshot: saving them, and placing them where the broker opens its partitions.

    DATA DIR/snapshots/1/snapshot.json      the topics, see `snapshots`
                         orders-0/          00000000000000000000.log, leader-epoch-checkpoint, ...

A snapshot closes the active segments. Closed ones never change, so the broker and its snapshots
share them (hard links), and no records are copied. A log without records is not saved.
"""

import json
import os
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from ...broker.log import checkpoints
from ...broker.log.offset_checkpoints import directory_name
from ...broker.log.recovery import Confirmed
from ...broker.log.segment import INDEX_SUFFIXES
from ...broker.log.topic_partition import TopicPartition
from ...broker.metadata.records import PartitionCreated
from ...broker.raft.records import MetadataRecord
from ...broker.replica.producers import NO_TRANSACTION
from ...broker.replica.snapshots import encode_producers
from ...broker.requests.context import Context
from ...hosting.system.files import extended_path

if TYPE_CHECKING:
    from ...broker.replica.partition import Partition

DIRECTORY: Final = "snapshots"
DESCRIPTION: Final = "snapshot.json"


def save_log(partition: Partition, snapshot: str) -> None:
    """Save a log with its leader epochs, its topic id, and the producers of open transactions."""
    log = partition.log
    if not log.log_end_offset:
        return
    log.roll()
    target = extended_path(f"{snapshot}/{directory_name(partition.log_name)}")
    os.mkdir(target)
    for segment in log.segments[:-1]:
        for suffix in ("log", *INDEX_SUFFIXES):
            if os.path.exists(source := extended_path(segment.path(suffix))):
                os.link(source, Path(target, f"{segment.base_offset:020d}.{suffix}"))
    epochs = checkpoints.encode_leader_epochs(partition.epochs.entries)
    Path(target, checkpoints.LEADER_EPOCHS).write_bytes(epochs)
    topic_id = checkpoints.encode_partition_metadata(partition.topic_id)
    Path(target, checkpoints.PARTITION_METADATA).write_bytes(topic_id)
    producers = [
        (producer_id, producer)
        for producer_id, producer in partition.producers.items()
        if producer.transaction and producer.transaction.first_offset != NO_TRANSACTION
    ]
    # Without this file, the broker would search the restored log for producers.
    Path(target, checkpoints.snapshot_name(log.log_end_offset)).write_bytes(
        encode_producers(producers)
    )


def describe_offsets(partition: Partition) -> tuple[int, int, int, int]:
    """Return the offsets with which the log is opened again."""
    log = partition.log
    return (
        log.log_end_offset,
        partition.high_watermark,
        log.log_start_offset,
        partition.cleaned_offset,
    )


def place_logs(
    records: Sequence[MetadataRecord],
    context: Context,
    data_dir: str,
    save_checkpoints: Callable[[Mapping[TopicPartition, Confirmed]], None],
) -> None:
    """Place the logs of new partitions whose records name a snapshot."""
    restored = [each for each in records if isinstance(each, PartitionCreated) and each.snapshot]
    names = [
        (context.controller.image.topic_names[each.topic_id], each.index)
        for each in restored
        if context.config.node_id in each.replicas
    ]
    if not names:
        return
    root = f"{data_dir}/{DIRECTORY}/{restored[0].snapshot}"
    description: dict[str, Any] = json.loads(Path(root, DESCRIPTION).read_bytes())
    rows = {name: Confirmed(*description["offsets"][directory_name(name)]) for name in names}
    for name, offsets in rows.items():
        if offsets.recovery_point:
            context.store.clear_stray(name)  # Later, that would set the restored log aside.
            source, target = f"{root}/{directory_name(name)}", context.store.directory(name)
            _place_log(extended_path(source), extended_path(target), offsets.recovery_point)
    save_checkpoints(rows)
    context.store.is_clean = True


def _place_log(source: str, target: str, end_offset: int) -> None:
    """Replace the empty log that the broker has created."""
    os.makedirs(target, exist_ok=True)
    for name in os.listdir(target):  # Windows may refuse to remove the directory itself.
        os.unlink(os.path.join(target, name))
    for name in os.listdir(source):
        os.link(os.path.join(source, name), os.path.join(target, name))
    Path(target, f"{end_offset:020d}.log").touch()

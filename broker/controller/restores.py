"""The command that moves all leader epochs forward after a restore. PURE.

`protocol/restored_epochs.py` says how far, and why.
"""

from dataclasses import replace

from ...protocol.errors import ErrorCode
from ...protocol.restored_epochs import FIRST_RESTORED_EPOCH
from ..metadata.image import Image
from ..metadata.records import ProducerIdsReserved
from ..raft.messages import NO_NODE
from ..raft.records import MetadataRecord
from ..runtime.step_type import Steps
from .command import PARTITION_WORK, CommandResult
from .partitions import all_partitions, change_records

MAX_FIRST_EPOCH = 2_100_000_000
"""Leaves room for elections within the 31 bits of an epoch."""


def skip_leader_epochs(image: Image, first_epoch: int) -> Steps[CommandResult]:
    """Raise the image's `first_leader_epoch`, and the epoch of each partition by as much."""
    skipped = first_epoch - image.first_leader_epoch
    if skipped <= 0:
        return CommandResult([])
    if first_epoch > MAX_FIRST_EPOCH:
        return CommandResult([], ErrorCode.INVALID_REQUEST, f"epoch {first_epoch} is too high")
    records: list[MetadataRecord] = [
        ProducerIdsReserved(
            broker_id=NO_NODE,
            next_producer_id=image.next_producer_id,
            first_leader_epoch=first_epoch,
        )
    ]
    for topic, before in all_partitions(image):
        yield PARTITION_WORK
        epoch = moved_epoch(before.leader_epoch, image, first_epoch)
        after = replace(before, leader_epoch=epoch, partition_epoch=before.partition_epoch + 1)
        records += change_records(topic, before, after)
    return CommandResult(records, is_divisible=True)


def moved_epoch(epoch: int, image: Image, first_epoch: int) -> int:
    """Return a partition's leader epoch after `first_leader_epoch` has risen to `first_epoch`.

    An interrupted command with several batches may have moved it already. To repeat a small jump
    does no harm, but a large one could overflow.
    """
    elections = epoch - image.first_leader_epoch
    is_moved = elections >= FIRST_RESTORED_EPOCH
    return max(epoch + 1, first_epoch) if is_moved else first_epoch + max(elections, 0)

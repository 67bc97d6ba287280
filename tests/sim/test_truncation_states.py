"""A follower truncates its log and fetches other records, and the power fails at any moment."""

from random import Random

import pytest

from minikafka.broker.metadata.image import PartitionImage
from minikafka.broker.replica import following
from minikafka.broker.replica.partition import Partition

from ..broker.transactions import TIME_MS, transactional_batch
from .crash import crash
from .disk import SimulatedDisk
from .files import SimulatedFiles
from .log_check import compare_epochs
from .log_run import Features, start
from .log_states import WAYS

OLD = (0, 0, 0, 0, 2, 2, 2, 2, 2, 2)
NEW = (0, 0, 0, 0, 1, 1, 3, 3, 3, 3)
"""The leader epochs of the batches in two logs, which diverge in the middle of a segment."""
COMMON = 4
SEGMENT_BYTES = 250
"""Three batches, which all have the same size: both logs begin segments at the same offsets."""


def fetch(partition: Partition, epochs: tuple[int, ...]) -> None:
    """Append the batches of a leader's log that the follower lacks, one at a time."""
    for offset in range(partition.log.log_end_offset, len(epochs)):
        batch = transactional_batch(offset, 7, offset, leader_epoch=epochs[offset])
        assert following.append_as_follower(partition, memoryview(batch), 0, 0, TIME_MS)


@pytest.mark.parametrize("flush", ["fsync", "os"])
def test_the_log_and_its_epochs_are_the_old_or_the_new_ones(flush):
    features, disk, random = Features(flush, SEGMENT_BYTES), SimulatedDisk(), Random(1)
    files = SimulatedFiles(disk, random, is_instant=True)
    started = start(files, features)
    follower = started.partition
    follower.follow(PartitionImage(0, (1, 2), (1, 2), 2, 3, 3))
    fetch(follower, OLD)
    follower.log.close(sync=True)
    started.checkpoint()

    images: list[SimulatedDisk] = []
    disk.on_operation = lambda: images.extend(crash(disk, way, random) for way in WAYS)
    following.truncate_to(follower, following.diverging_offset(follower, 0, COMMON))
    fetch(follower, NEW)
    started.checkpoint()
    files.flush_now([each.path("log") for each in follower.log.segments[2:]])

    for image in images:
        found = start(SimulatedFiles(image, is_instant=True), features).partition
        epochs = tuple(each.partition_leader_epoch for each in found.log.headers(0))
        assert epochs in (OLD[: len(epochs)], NEW[: len(epochs)])
        assert len(epochs) >= COMMON
        compare_epochs(found)

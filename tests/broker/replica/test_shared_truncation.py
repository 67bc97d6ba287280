"""The power fails at any moment of a truncation that shares its flushes."""

from random import Random

import pytest

from minikafka.broker.metadata.image import PartitionImage
from minikafka.broker.replica import following

from ...sim.crash import crash
from ...sim.disk import SimulatedDisk
from ...sim.files import SimulatedFiles
from ...sim.log_check import compare_epochs
from ...sim.log_run import Features, start
from ...sim.log_states import WAYS
from ...sim.loop import run_simulated
from ..transactions import TIME_MS, transactional_batch

OLD = (0, 0, 0, 0, 2, 2)
NEW = (0, 0, 0, 0, 1, 1, 3, 3)
"""The leader epochs of the batches in two logs."""
COMMON = 4


def fetch(partition, epochs) -> None:
    for offset in range(partition.log.log_end_offset, len(epochs)):
        batch = transactional_batch(offset, 7, offset, leader_epoch=epochs[offset])
        assert following.append_as_follower(partition, memoryview(batch), 0, 0, TIME_MS)


@pytest.mark.parametrize("segment_bytes", [250, 10_000])
@pytest.mark.parametrize("is_flushed_in_time", [True, False])
@pytest.mark.parametrize("flush", ["fsync", "os"])
def test_the_log_and_its_epochs_are_the_old_or_the_new_ones(
    flush, is_flushed_in_time, segment_bytes
):
    features, disk, random = Features(flush, segment_bytes), SimulatedDisk(), Random(1)
    files = SimulatedFiles(disk, random, is_instant=True)
    started = start(files, features)
    follower, log = started.partition, started.partition.log
    follower.follow(PartitionImage(0, (1, 2), (1, 2), 2, 3, 3))
    fetch(follower, OLD)
    log.close(sync=True)
    started.checkpoint()
    assert follower.epochs.saved_epoch == 2

    images: list[SimulatedDisk] = []
    disk.on_operation = lambda: images.extend(crash(disk, way, random) for way in WAYS * 3)
    run_simulated(started.store.before_truncations({follower: COMMON}))
    assert follower.epochs.saved_epoch == 0
    following.truncate_to(follower, COMMON)
    assert log.needs_flush
    if is_flushed_in_time:
        point = log.begin_flush()
        files.flush_now(point.files)
        log.flushed(point)
        assert not log.needs_flush
    fetch(follower, NEW)
    files.flush_now([each.path("log") for each in log.segments[2:]])

    for image in images:
        found = start(SimulatedFiles(image, is_instant=True), features).partition
        epochs = tuple(each.partition_leader_epoch for each in found.log.headers(0))
        assert epochs in (OLD[: len(epochs)], NEW[: len(epochs)])
        assert len(epochs) >= COMMON
        compare_epochs(found)

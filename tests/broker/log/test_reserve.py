"""Which writes get the reserved space of a full volume."""

import pytest

from minikafka.broker.log.files import DiskFull
from minikafka.broker.log.reserve import Reserve

from ...sim.disk import SimulatedDisk
from ...sim.files import SimulatedFiles


@pytest.fixture
def files() -> SimulatedFiles:
    """A volume with nothing but a whole reserve."""
    disk = SimulatedDisk()
    disk.capacity_bytes = SimulatedFiles.reserve_bytes
    files = SimulatedFiles(disk)
    files.make_directory("/data/orders-0")
    files.reserve = Reserve(files, "/data", "/data/metadata-0")
    files.reserve.fill()
    return files


def test_a_file_of_the_node_may_use_all_of_it(files):
    files.write_atomically("/data/last-run", bytes(files.reserve_bytes))
    with pytest.raises(DiskFull):
        files.write_atomically("/data/quorum-state", b"more")


def test_the_files_of_partitions_leave_half_of_it(files):
    files.write_atomically(
        "/data/orders-0/leader-epoch-checkpoint", bytes(files.reserve_bytes // 2)
    )
    with pytest.raises(DiskFull):
        files.write_atomically("/data/orders-0/partition.metadata", b"more")
    files.write_atomically("/data/last-run", b"fits")


def test_records_get_no_space_that_the_reserve_has_released(files):
    segment = files.open(f"/data/orders-0/{0:020}.log", create=True)
    files.write_atomically("/data/last-run", b"fits")
    with pytest.raises(DiskFull, match="no space is left for records"):
        segment.append([b"record"])
    files.disk.capacity_bytes *= 2
    segment.append([b"record"])
    assert files.file_size("/data/reserved-space") >= files.reserve_bytes

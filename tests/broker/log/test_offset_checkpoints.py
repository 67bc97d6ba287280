"""The offset checkpoints of all logs, and changes while they are saved."""

import asyncio
from pathlib import Path
from random import Random

import pytest

from minikafka.broker.log.checkpoints import (
    CLEANER,
    HIGH_WATERMARK,
    LOG_START,
    RECOVERY_POINT,
    decode_offsets,
)
from minikafka.broker.log.files import Files
from minikafka.broker.log.manifest import MANIFEST
from minikafka.broker.log.offset_checkpoints import OffsetCheckpoints
from minikafka.broker.log.recovery import Checksums, Confirmed
from minikafka.broker.log.scan import Gaps

from ...sim.crash import Way, crash
from ...sim.disk import SimulatedDisk
from ...sim.files import SimulatedFiles
from ...sim.windows_disk import WindowsDisk
from ..replica.unreliable_files import FULL, UnreliableFiles

ORDERS, BILLS = ("orders", 0), ("bills", 3)


def saved(data_dir: Path) -> OffsetCheckpoints:
    """Read the checkpoints like the next start."""
    return OffsetCheckpoints(Files(), str(data_dir))


async def test_a_save_keeps_the_offsets_of_unopened_logs(tmp_path):
    offsets = saved(tmp_path)
    assert offsets.find(ORDERS) == Confirmed()
    await offsets.save({ORDERS: Confirmed(7, 5), BILLS: Confirmed(3, 3)}, [])
    assert saved(tmp_path).find(ORDERS) == Confirmed(7, 5)
    await offsets.save({}, [BILLS, ("unknown", 0)])
    assert saved(tmp_path).find(BILLS) == Confirmed(3, 3)
    assert saved(tmp_path).find(ORDERS) == Confirmed()
    assert {path.name for path in tmp_path.iterdir()} == {MANIFEST, RECOVERY_POINT, HIGH_WATERMARK}


async def test_a_log_deleted_during_a_save_does_not_come_back(tmp_path):
    files = UnreliableFiles()
    offsets = OffsetCheckpoints(files, str(tmp_path))
    offsets.save_now({ORDERS: Confirmed(1, 1), BILLS: Confirmed(2, 2)}, [])
    files.hold()
    saving = asyncio.ensure_future(
        offsets.save({ORDERS: Confirmed(8, 8), BILLS: Confirmed(9, 9)}, [])
    )
    await files.held()
    offsets.forget([ORDERS])
    files.release()
    await saving
    for name in (RECOVERY_POINT, HIGH_WATERMARK):
        assert decode_offsets((tmp_path / name).read_bytes()) == {BILLS: 9}


async def test_blocking_writes_leave_the_open_files_of_a_save_alone():
    files = SimulatedFiles(WindowsDisk())
    files.make_directory("/data")
    offsets = OffsetCheckpoints(files, "/data")
    saving = asyncio.ensure_future(offsets.save({ORDERS: Confirmed(8, 8)}, []))
    await asyncio.sleep(0)
    for offset in (5, 3):
        offsets.lower(ORDERS, offset)
    await saving
    assert OffsetCheckpoints(files, "/data").find(ORDERS).recovery_point == 3
    assert set(files.list_directory("/data")) == {MANIFEST, RECOVERY_POINT, HIGH_WATERMARK}


async def test_a_log_missing_from_a_save_can_be_deleted_during_it(tmp_path):
    files = UnreliableFiles()
    offsets = OffsetCheckpoints(files, str(tmp_path))
    offsets.save_now({ORDERS: Confirmed(1, 1), BILLS: Confirmed(2, 2)}, [])
    files.hold()
    saving = asyncio.ensure_future(offsets.save({BILLS: Confirmed(2, 2)}, []))
    await files.held()
    offsets.forget([ORDERS])
    assert saved(tmp_path).find(ORDERS) == Confirmed()
    files.release()
    await saving


async def test_a_save_on_a_full_disk_changes_nothing_and_the_next_succeeds(tmp_path):
    files = UnreliableFiles()
    offsets = OffsetCheckpoints(files, str(tmp_path))
    await offsets.save({ORDERS: Confirmed(1, 1)}, [])
    files.append_error = FULL
    with pytest.raises(type(FULL)):
        await offsets.save({ORDERS: Confirmed(2, 2)}, [])
    assert saved(tmp_path).find(ORDERS) == Confirmed(1, 1)
    files.append_error = None
    await offsets.save({ORDERS: Confirmed(3, 3)}, [])
    assert saved(tmp_path).find(ORDERS) == Confirmed(3, 3)


async def test_new_checkpoints_are_flushed_before_they_replace_the_old_ones(tmp_path):
    files = UnreliableFiles()
    offsets = OffsetCheckpoints(files, str(tmp_path))
    await offsets.save({ORDERS: Confirmed(1, 1)}, [])
    files.hold()
    saving = asyncio.ensure_future(offsets.save({ORDERS: Confirmed(2, 2)}, []))
    await files.held()
    assert saved(tmp_path).find(ORDERS) == Confirmed(1, 1)
    files.release()
    await saving
    assert saved(tmp_path).find(ORDERS) == Confirmed(2, 2)


def test_the_offsets_of_one_log_can_be_lowered(tmp_path):
    offsets = saved(tmp_path)
    offsets.save_now({ORDERS: Confirmed(7, 5), BILLS: Confirmed(3, 3)}, [])
    offsets.lower(ORDERS, 6)
    assert saved(tmp_path).find(ORDERS) == Confirmed(6, 5)
    assert saved(tmp_path).find(BILLS) == Confirmed(3, 3)


ROW = Confirmed(70, 50, 30, 10, Gaps(10, 0), b"id", Checksums(1, 2, 3))
CHECKPOINTS = (RECOVERY_POINT, HIGH_WATERMARK, LOG_START, CLEANER)


@pytest.mark.parametrize("name", [*CHECKPOINTS, MANIFEST])
def test_no_damage_to_one_file_changes_an_offset(tmp_path, name):
    saved(tmp_path).save_now({ORDERS: ROW}, [])
    path = tmp_path / name
    intact = path.read_bytes()
    cuts = [intact[:size] for size in range(len(intact))]
    flips = [intact[:at] + bytes([byte ^ 2]) + intact[at + 1 :] for at, byte in enumerate(intact)]
    for damaged in (*cuts, *flips):
        path.write_bytes(damaged)
        offsets = saved(tmp_path)
        assert offsets.find(ORDERS).offsets == ROW.offsets
        assert offsets.damaged_files == 1
        offsets.save_now({ORDERS: ROW}, [])
        assert path.read_bytes() == intact


def test_the_manifest_does_not_count_after_an_earlier_release_has_run(tmp_path):
    saved(tmp_path).save_now({ORDERS: ROW}, [])
    manifest = (tmp_path / MANIFEST).read_bytes()
    saved(tmp_path).save_now({ORDERS: Confirmed(5, 5)}, [])
    (tmp_path / MANIFEST).write_bytes(manifest)
    offsets = saved(tmp_path)
    assert offsets.find(ORDERS) == Confirmed(5, 5)
    assert offsets.damaged_files == 0


def test_without_a_manifest_a_cut_checkpoint_counts_as_empty(tmp_path):
    saved(tmp_path).save_now({ORDERS: ROW}, [])
    (tmp_path / MANIFEST).unlink()
    (tmp_path / RECOVERY_POINT).write_bytes(b"0\n1\nord")
    assert saved(tmp_path).find(ORDERS) == Confirmed(0, 50, 30, 10)


@pytest.mark.parametrize("name", [*CHECKPOINTS, MANIFEST])
def test_a_file_that_disappears_is_written_again(tmp_path, name):
    offsets = saved(tmp_path)
    offsets.save_now({ORDERS: ROW}, [])
    offsets.verify()
    assert offsets.damaged_files == 0
    intact = (tmp_path / name).read_bytes()
    (tmp_path / name).unlink()
    offsets.verify()
    offsets.save_now({ORDERS: ROW}, [])
    assert (offsets.damaged_files, (tmp_path / name).read_bytes()) == (1, intact)


async def test_saved_offsets_survive_a_power_failure():
    disk = SimulatedDisk()
    files = SimulatedFiles(disk, is_instant=True)
    files.make_directory("/data")
    await OffsetCheckpoints(files, "/data").save({ORDERS: ROW}, [])
    restarted = SimulatedFiles(crash(disk, Way.NOTHING, Random(1)))
    assert OffsetCheckpoints(restarted, "/data").find(ORDERS) == ROW

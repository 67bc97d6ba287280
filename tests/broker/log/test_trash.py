"""Deletions and renames on a disk with Windows' rules for open files."""

import errno
import os
from random import Random

import pytest

from minikafka.broker.log.deletion import delete_logs
from minikafka.broker.log.files import DirectoryInUse, DiskFull, File, Files, StorageFailed
from minikafka.broker.log.trash import TRASH

from ...sim.crash import Way, crash
from ...sim.disk import SimulatedDisk
from ...sim.faults import Fault
from ...sim.files import SimulatedFiles
from ...sim.windows_disk import WindowsDisk, WslDisk

LOG = "/data/orders-0"
NAMES = ("0.index", "0.log", "7.log", "leader-epoch-checkpoint", "partition.metadata")


@pytest.fixture(params=[WindowsDisk, WslDisk])
def disk(request) -> WslDisk:
    return request.param()


def start(disk: SimulatedDisk) -> Files:
    files = SimulatedFiles(disk)
    files.make_directory("/data")
    files.lock("/data/.lock").close()
    return files


def open_log(files: Files) -> list[File]:
    files.make_directory(LOG)
    opened = [files.open(f"{LOG}/{name}", create=True) for name in NAMES]
    for file in opened:
        file.append([file.path.encode()])
    return opened


def kills_of(disk: SimulatedDisk) -> list[SimulatedDisk]:
    """Return a list that gets the disk as a kill would leave it, after each further operation."""
    kills = []
    disk.on_operation = lambda: kills.append(crash(disk, Way.KILLED, Random(1)))
    return kills


def contents(disk: SimulatedDisk) -> dict[str, bytes]:
    return {path: data for path, data in disk.tree().items() if data}


def test_the_disk_enforces_each_rule(disk):
    held = open_log(start(disk))
    disk.unlink(deleted := held[0].path)
    for call, *arguments in (
        (disk.replace, held[1].path, held[2].path),
        (disk.replace, LOG, f"{LOG}-other"),
        (disk.replace, deleted, f"{LOG}/other"),
        (disk.open, deleted, os.O_CREAT),
        (disk.unlink, deleted),
        (disk.rmdir, LOG),
    ):
        with pytest.raises(PermissionError):
            call(*arguments)
    held[0].close()
    assert not disk.lexists(deleted)


def test_a_move_is_atomic_for_a_kill_after_any_step_even_of_the_next_start(disk):
    files = start(disk)
    held = open_log(files)
    before, kills = contents(disk), kills_of(disk)
    files.rename(LOG, f"{LOG}.0-stray")
    after = {path.replace(LOG, f"{LOG}.0-stray"): data for path, data in before.items()}
    assert contents(disk) == after
    assert len(kills) > len(held)
    for killed in kills:
        again = kills_of(killed)
        start(killed)
        for each in (*again, killed):
            start(each)
            assert contents(each) == (before if each.isdir(LOG) else after)
            assert not each.isdir(f"/data/{TRASH}")


def test_a_log_is_created_again_while_its_deleted_files_are_open(disk):
    files, held = start(disk), []
    for _ in range(2):
        held += open_log(files)
        files.unlink(held[-1].path)
        delete_logs(files, [LOG])
    assert files.list_directory("/data") == [".lock", TRASH]
    assert all(each.pread(100, 0) == each.path.encode() for each in held)
    start(killed := crash(disk, Way.KILLED, Random(1)))
    assert killed.listdir("/data") == [".lock"]


@pytest.mark.parametrize("code", [errno.EACCES, errno.ENOTEMPTY, errno.EINVAL])
@pytest.mark.parametrize("is_full", [False, True])
def test_a_directory_that_cannot_be_removed_stays_empty(disk, code, is_full, caplog):
    open_log(files := start(disk))
    disk.blocked = {LOG: code, f"{LOG}.0-delete": code}
    disk.capacity_bytes = disk.used_bytes() if is_full else None
    delete_logs(files, [LOG])
    assert (start(disk).list_directory(LOG), contents(disk), caplog.records) == ([], {}, [])


def test_other_disks_report_a_directory_that_cannot_be_removed():
    open_log(files := start(disk := SimulatedDisk()))
    disk.fault = Fault("rmdir", 0, errno.EIO)
    with pytest.raises(StorageFailed):
        files.remove_directory(LOG)


@pytest.mark.parametrize("name", NAMES)
def test_a_move_is_undone_if_another_program_holds_a_file_even_after_a_kill(disk, name):
    open_log(files := start(disk))
    disk.blocked = {f"{LOG}/{name}": errno.EACCES}
    before, kills = contents(disk), kills_of(disk)
    with pytest.raises(DirectoryInUse):
        files.rename(LOG, f"{LOG}.0-stray")
    assert contents(disk) == before
    for killed in kills:
        killed.blocked = disk.blocked
        start(killed)
        assert contents(killed) == before


def test_a_full_disk_within_a_move_stops_the_node(disk):
    files = start(disk)
    held = open_log(files)
    disk.fault = Fault("rename", 2, errno.ENOSPC)
    with pytest.raises(StorageFailed):
        delete_logs(files, [LOG])
    assert len(start(disk).list_directory(f"{LOG}.0-delete")) == len(held)


def test_a_log_is_deleted_if_the_note_does_not_fit(disk):
    files = start(disk)
    held = open_log(files)
    disk.capacity_bytes = disk.used_bytes()
    delete_logs(files, [LOG])
    assert not files.exists(LOG)
    disk.capacity_bytes = None
    held += open_log(files)
    assert start(disk).list_directory(LOG) == list(NAMES)


def test_a_write_that_did_not_fit_leaves_no_file_open(disk):
    files, disk.capacity_bytes = start(disk), 0
    with pytest.raises(DiskFull) as kept:
        files.write_atomically("/data/vote", b"1")
    disk.capacity_bytes = None
    for vote in (b"2", b"3"):
        files.write_atomically("/data/vote", vote)
    assert files.read_bytes("/data/vote") == b"3", kept


def test_a_failed_rename_is_not_replaced_by_a_move():
    files = start(disk := SimulatedDisk())
    open_log(files)
    disk.fault = Fault("rename", 0, errno.EIO)
    with pytest.raises(StorageFailed):
        files.rename(LOG, f"{LOG}.0-stray")
    assert files.list_directory("/data") == [".lock", "orders-0"]


def test_an_incomplete_note_does_not_move_a_log_with_a_shorter_name(disk):
    files = start(disk)
    open_log(files)
    for name in (TRASH, "orders-0-1.0-delete"):
        files.make_directory(f"/data/{name}")
    files.write_atomically(f"/data/{TRASH}/orders-0-1.0-delete", b"orders-0")
    assert start(disk).list_directory(LOG) == list(NAMES)


def test_other_disks_get_no_trash():
    files = start(SimulatedDisk())
    files.unlink(open_log(files)[0].path)
    delete_logs(files, [LOG])
    assert files.list_directory("/data") == [".lock"]


@pytest.mark.posix
@pytest.mark.parametrize("link", [TRASH, "orders-0"])
def test_emptying_the_trash_follows_no_link(tmp_path, link):
    data, outside = tmp_path / "data", tmp_path / "outside"
    (data / "orders-0.0-delete").mkdir(parents=True)
    outside.mkdir()
    (outside / "file").touch()
    (data / link).symlink_to(outside)
    (data / TRASH).mkdir(exist_ok=True)
    (data / TRASH / "orders-0.0-delete").write_text("orders-0\n")
    Files().lock(f"{data}/.lock").close()
    assert (outside / "file").exists()

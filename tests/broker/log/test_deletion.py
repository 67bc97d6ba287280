"""Deleting logs: all files are removed, and open ones stay readable."""

import os

from minikafka.broker.log.deletion import DELETED_ENDING, MAX_NAME_BYTES, delete_logs
from minikafka.broker.log.files import DiskFull, Files
from minikafka.broker.log.log import Log, LogOptions
from minikafka.broker.log.trash import TRASH

from .appending import PromptFiles, append


def test_a_deleted_log_leaves_no_files(tmp_path):
    directory = str(tmp_path / "orders-0")
    log = Log.open(Files(), directory, LogOptions())
    batch = append(log, 1000)
    found = log.read(0, 1000, 1)
    log.release_files()
    delete_logs(PromptFiles(), [directory])
    assert set(os.listdir(tmp_path)) <= {TRASH}
    assert found is not None
    assert found.read() == batch
    assert Log.open(Files(), directory, LogOptions()).log_end_offset == 0


def test_logs_are_deleted_although_a_full_disk_has_no_space_for_a_rename(tmp_path):
    class Full(PromptFiles):
        def rename(self, source: str, target: str) -> None:
            raise DiskFull(source)

    directories = [str(tmp_path / name) for name in ("orders-0", "orders-1")]
    for directory in directories:
        append(Log.open(Files(), directory, LogOptions()), 1000)
    delete_logs(Full(), directories)
    assert set(os.listdir(tmp_path)) <= {TRASH}


def test_a_name_is_shortened_if_the_ending_makes_it_too_long(tmp_path):
    directory = str(tmp_path / ("t" * (MAX_NAME_BYTES - 2) + "-0"))
    Log.open(Files(), directory, LogOptions())
    delete_logs(PromptFiles(), [directory])
    assert set(os.listdir(tmp_path)) <= {TRASH}
    assert len(DELETED_ENDING) < MAX_NAME_BYTES


def test_the_next_start_removes_a_segment_whose_deletion_was_interrupted(tmp_path, monkeypatch):
    monkeypatch.setattr(Files, "in_background", lambda *_: None)
    log = Log.open(Files(), str(tmp_path), LogOptions())
    append(log, 1000)
    log.segments[0].delete()
    [left] = tmp_path.glob("*.deleted")
    Log.open(PromptFiles(), str(tmp_path), LogOptions())
    assert not left.exists()

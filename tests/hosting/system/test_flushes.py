"""Flushes on macOS, where the drive's cache needs a call of its own."""

import errno
import os
from types import SimpleNamespace

import pytest

from minikafka.broker.log.files import Files, StorageFailed
from minikafka.broker.log.system_calls import SystemCalls

pytestmark = pytest.mark.posix


def sync_calls(system, controls):
    from minikafka.hosting.system.posix import files  # Windows collects this file too.

    return files.sync_calls(system, controls)


class MacFcntl:
    """macOS's fcntl, on a file system where F_FULLFSYNC fails with `error`."""

    F_FULLFSYNC = 51

    def __init__(self, error: OSError | None = None) -> None:
        self.error = error
        self.calls: list[tuple[int, int]] = []

    def fcntl(self, descriptor: int, command: int) -> int:
        self.calls.append((descriptor, command))
        if self.error is not None:
            raise self.error
        return 0


class MacOs:
    """macOS's os: it has no fdatasync."""

    def __init__(self) -> None:
        self.synced: list[int] = []

    def fsync(self, descriptor: int) -> None:
        self.synced.append(descriptor)


def test_on_macos_a_flush_includes_the_drives_cache():
    system, controls = MacOs(), MacFcntl()
    for flush in sync_calls(system, controls)[:2]:
        flush(7)
    assert controls.calls == [(7, MacFcntl.F_FULLFSYNC)] * 2
    assert system.synced == []


def test_on_macos_a_file_system_without_f_fullfsync_gets_an_fsync():
    system = MacOs()
    flush, *_ = sync_calls(system, MacFcntl(OSError(errno.ENOTSUP, "not supported")))
    flush(7)
    assert system.synced == [7]


def test_on_macos_a_failed_f_fullfsync_is_an_error():
    system = MacOs()
    flush, *_ = sync_calls(system, MacFcntl(OSError(errno.EIO, "input/output error")))
    with pytest.raises(OSError, match="input/output"):
        flush(7)
    assert system.synced == []


def test_other_systems_use_fdatasync_and_fsync():
    assert sync_calls(os, object()) == (getattr(os, "fdatasync", os.fsync), os.fsync, None)


class CachingDrives(SystemCalls):
    """The first letter of a file's name is its device. The file vanishes once it is sent there."""

    def __init__(self) -> None:
        self.paths, self.cached, self.durable, self.flushed = {}, set(), set(), []

    def open(self, path, flags, mode=0o600):
        self.paths[descriptor := os.open(path, flags, mode)] = path
        return descriptor

    def fstat(self, descriptor):
        return SimpleNamespace(
            st_size=os.fstat(descriptor).st_size, st_dev=self.paths[descriptor][0]
        )

    def send_to_drive(self, descriptor):
        self.cached.add(self.paths[descriptor])
        os.unlink(self.paths[descriptor])

    def fdatasync(self, descriptor):
        self.flushed.append(device := self.fstat(descriptor).st_dev)
        self.durable |= {name for name in self.cached if name[0] == device}


async def test_one_flush_of_each_drive_covers_a_round_even_if_files_vanish(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    files = Files(drives := CachingDrives())
    names = [f"{device}{number}" for number in range(10) for device in "ab"]
    opened = [files.open(name, create=True) for name in names]
    await files.flush([*opened[:10], *names[10:], "absent"])
    files.close()
    assert (drives.flushed, drives.durable) == (["a", "b"], set(names))


@pytest.mark.parametrize("call", ["send_to_drive", "fdatasync"])
def test_a_failure_in_either_step_of_a_round_is_final(tmp_path, call):
    files = Files(drives := CachingDrives())
    setattr(drives, call, lambda _: os.close(-1))
    for unlucky in ([files.open(f"{tmp_path}/{name}", create=True) for name in "ab"], []):
        with pytest.raises(StorageFailed):
            files.flush_now(unlucky)

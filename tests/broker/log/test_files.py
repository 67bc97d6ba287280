"""File access: appends write everything or nothing, and errors have the right type."""

import asyncio
import errno
import os
import queue
import stat
import subprocess
import sys
import threading
from collections.abc import Iterator, Sequence
from queue import SimpleQueue
from threading import get_ident

import pytest

from minikafka.broker.log.files import (
    MAX_CHUNKS,
    SLOW_DELETION_BYTES,
    DiskFull,
    File,
    Files,
    StorageError,
    StorageFailed,
)
from minikafka.broker.log.system_calls import SystemCalls
from minikafka.broker.log.trash import TRASH

from ...support.waiting import DEADLINE_MS


@pytest.fixture
def files() -> Iterator[Files]:
    files = Files()
    yield files
    files.close()


def test_files_are_appended_at_the_end_and_read_at_any_position(files, tmp_path):
    path = str(tmp_path / "log")
    file = files.open(path, create=True)
    file.append([b"one", bytearray(b"two"), memoryview(b"three")])
    file.append([])
    assert (file.size_bytes, file.pread(5, 3), file.pread(99, 9)) == (11, b"twoth", b"ee")
    buffer = bytearray(20)
    assert (file.pread_into(buffer, 6), bytes(buffer[:5])) == (5, b"three")
    file.truncate(3)
    files.open(path).append([b"!"])
    assert files.read_bytes(path) == b"one!"
    assert files.file_size(path) == 4


def test_an_append_can_have_more_chunks_than_one_system_call(files, tmp_path):
    chunks = [index.to_bytes(2, "big") for index in range(2 * MAX_CHUNKS + 1)]
    file = files.open(str(tmp_path / "log"), create=True)
    file.append(chunks)
    assert file.pread(file.size_bytes, 0) == b"".join(chunks)


@pytest.mark.slow
def test_an_append_to_a_full_disk_leaves_the_file_unchanged(tmp_path):
    """A limit on file sizes simulates a full disk: first a short write, then an error."""
    code = f"""if True:
        import resource
        from minikafka.broker.log.files import DiskFull, Files
        resource.setrlimit(resource.RLIMIT_FSIZE, (1000, 1000))
        file = Files().open({str(tmp_path / "log")!r}, create=True)
        file.append([b"x" * 600])
        for step in range(2):
            try:
                file.append([b"y" * 300, b"z" * 300])
            except DiskFull as error:
                print(file.size_bytes, error)
        file.append([b"y" * 400])
        try:
            file.append([b"z"])
        except DiskFull as error:
            print(file.size_bytes, error)
    """
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True)
    lines = done.stdout.splitlines()
    assert [line.split()[0] for line in lines] == ["600", "600", "1000"]
    assert "only 400 of 600 bytes" in lines[0]
    assert os.strerror(errno.EFBIG) in lines[2]
    assert (tmp_path / "log").read_bytes() == b"x" * 600 + b"y" * 400


@pytest.mark.skipif(not os.path.exists("/dev/full"), reason="only Linux has /dev/full")
@pytest.mark.posix
def test_an_append_that_cannot_be_undone_is_a_disk_failure(files):
    with pytest.raises(StorageFailed):
        files.open("/dev/full").append([b"x"])


def test_after_a_failed_flush_all_others_fail(tmp_path):
    class Failing(SystemCalls):
        def fdatasync(self, descriptor: int) -> None:
            if descriptor == broken.fileno():
                raise OSError(errno.EIO, os.strerror(errno.EIO))

    files = Files(Failing())
    good, broken = (files.open(str(tmp_path / name), create=True) for name in ("good", "broken"))
    files.flush_now([good])
    for unlucky in ([broken], [good], []):
        with pytest.raises(StorageFailed, match="broken"):
            files.flush_now(unlucky)


async def test_flush_runs_in_worker_threads(tmp_path):
    class Watched(Files):
        threads: list[str] = []

        def flush_now(self, files: Sequence[File | str]) -> None:
            self.threads.append(threading.current_thread().name)
            super().flush_now(files)

    files = Watched()
    file = files.open(str(tmp_path / "log"), create=True)
    await files.flush([file, str(tmp_path), str(tmp_path / "gone")])
    await files.flush([])
    assert len(files.threads) >= 2
    assert threading.current_thread().name not in files.threads
    files.close()


class HeldFiles(Files):
    """Each flush notes its thread and its start, waits for `may_end`, and fails for "bad"."""

    def __init__(self) -> None:
        super().__init__()
        self.started = queue.SimpleQueue()
        self.may_end = threading.Event()
        self.flushed = []

    def flush_now(self, files: Sequence[File | str]) -> None:
        self.started.put(threading.current_thread())
        self.may_end.wait()
        if "bad" in files:
            raise StorageFailed("bad")
        self.flushed += files


async def test_a_flush_waits_for_all_its_files_and_raises_the_error_of_any():
    files = HeldFiles()
    files.may_end.set()
    names = [str(number) for number in range(20)]
    await files.flush(names)
    assert sorted(files.flushed) == sorted(names)
    with pytest.raises(StorageFailed):
        await files.flush(["good", "bad", "bad"])
    files.close()


def test_close_waits_for_flushes_that_were_cancelled_and_whose_loop_has_ended():
    files = HeldFiles()

    async def start_two():
        flushes = [asyncio.create_task(files.flush([name])) for name in "ab"]
        await asyncio.sleep(0)
        return flushes, {files.started.get(), files.started.get()}

    flushes, threads = asyncio.run(start_two())
    files.may_end.set()
    files.close()
    assert all(each.cancelled() for each in flushes)
    assert sorted(files.flushed) == ["a", "b"]
    assert [each.is_alive() for each in threads] == [False, False]


async def test_the_threads_end_when_their_files_object_is_dropped():
    files = HeldFiles()
    files.may_end.set()
    await files.flush(["a"])
    thread = files.started.get()
    del files
    thread.join(60)
    assert not thread.is_alive()


def test_a_file_stays_open_while_it_is_referenced(files, tmp_path):
    file = files.open(str(tmp_path / "log"), create=True)
    file.append([b"still here"])
    files.unlink(file.path)
    assert file.pread(10, 0) == b"still here"
    descriptor = file.fileno()
    del file
    with pytest.raises(OSError, check=lambda error: error.errno == errno.EBADF):
        os.fstat(descriptor)


def test_write_atomically_replaces_the_whole_file(files, tmp_path):
    path = str(tmp_path / "checkpoint")
    (tmp_path / "checkpoint.tmp").write_bytes(b"left by a crash, and longer than the next")
    for content in (b"first", b"", b"second"):
        files.write_atomically(path, content)
        assert files.read_bytes(path) == content
    assert files.list_directory(str(tmp_path)) == ["checkpoint"]


@pytest.mark.posix
def test_only_the_owner_has_access(files, tmp_path):
    directory = tmp_path / "data" / "orders-0"
    files.make_directory(str(directory))
    files.make_directory(str(directory))
    files.open(str(directory / "log"), create=True)
    assert stat.S_IMODE(directory.stat().st_mode) == 0o700
    assert stat.S_IMODE((directory / "log").stat().st_mode) == 0o600


@pytest.mark.posix
def test_a_file_may_not_be_a_symbolic_link(files, tmp_path):
    (tmp_path / "secret").write_bytes(b"")
    (tmp_path / "log").symlink_to(tmp_path / "secret")
    with pytest.raises(StorageError):
        files.open(str(tmp_path / "log"))


@pytest.mark.posix
def test_a_directory_may_be_a_symbolic_link(files, tmp_path):
    (tmp_path / "disk").mkdir()
    (tmp_path / "data").symlink_to(tmp_path / "disk")
    files.write_atomically(str(tmp_path / "data" / "checkpoint"), b"0")
    files.make_directory(str(tmp_path / "data" / "orders-0"))
    assert files.list_directory(str(tmp_path / "disk")) == ["checkpoint", "orders-0"]


def test_missing_files_raise_file_not_found_error(files, tmp_path):
    missing = str(tmp_path / "missing")
    for call in (files.open, files.read_bytes, files.file_size, files.list_directory):
        with pytest.raises(FileNotFoundError):
            call(missing)
    assert not files.exists(missing)
    files.unlink(missing)
    files.remove_directory(missing)


@pytest.mark.posix  # Windows reports a path below a file as missing.
def test_other_errors_become_storage_errors(files, tmp_path):
    (tmp_path / "file").write_bytes(b"")
    with pytest.raises(StorageError, match="cannot list"):
        files.list_directory(str(tmp_path / "file"))
    with pytest.raises(StorageError, match="cannot access"):
        files.file_size(str(tmp_path / "file" / "log"))


def test_a_directory_is_removed_with_its_files_and_renamed(files, tmp_path):
    (tmp_path / "one").mkdir()
    (tmp_path / "one" / "log").write_bytes(b"")
    files.rename(str(tmp_path / "one"), str(tmp_path / "two"))
    assert set(files.list_directory(str(tmp_path))) - {TRASH} == {"two"}
    files.remove_directory(str(tmp_path / "two"))
    assert set(files.list_directory(str(tmp_path))) <= {TRASH}


def test_a_locked_file_cannot_be_locked_again(files, tmp_path):
    path = str(tmp_path / ".lock")
    lock = files.lock(path)
    with pytest.raises(StorageError, match="another process"):
        files.lock(path)
    lock.close()
    files.lock(path).close()


def test_disk_full_and_failed_are_storage_errors():
    assert issubclass(DiskFull, StorageError)
    assert issubclass(StorageFailed, StorageError)
    assert not issubclass(StorageFailed, DiskFull)


@pytest.mark.posix  # It needs the link count of a deleted file.
def test_a_large_deleted_file_is_closed_in_another_thread(tmp_path, monkeypatch) -> None:
    files, threads = Files(), SimpleQueue[int]()
    file = files.open(str(tmp_path / "large"), create=True)
    file.truncate(SLOW_DELETION_BYTES)
    files.unlink(file.path)
    descriptor, close = file.fileno(), os.close

    def note_close(closed: int) -> None:
        close(closed)
        if closed == descriptor:
            threads.put(get_ident())

    monkeypatch.setattr(os, "close", note_close)
    del file
    assert threads.get(timeout=DEADLINE_MS / 1000) != get_ident()

"""Files without free descriptors: flushes wait, and changes are refused whole or completed."""

import asyncio
import errno
import os
import threading

import pytest

from minikafka.broker.log.files import (
    QUIET_CHECKPOINTS,
    RETRY_OPEN_S,
    Files,
    OutOfDescriptors,
    StorageFailed,
)
from minikafka.broker.log.spares import SPARE_DESCRIPTORS
from minikafka.broker.log.system_calls import SystemCalls

from ...support.waiting import until


class LimitedCalls(SystemCalls):
    """The real calls, with only `free` descriptors."""

    def __init__(self, code):
        self.code, self.free, self.refusals = code, 100, 0

    def open(self, *arguments):
        if self.free <= 0:
            self.refusals += 1
            raise OSError(self.code, os.strerror(self.code))
        descriptor = SystemCalls.open(*arguments)
        self.free -= 1
        return descriptor

    def close(self, descriptor):
        self.free += 1
        os.close(descriptor)


@pytest.fixture(params=[errno.EMFILE, errno.ENFILE], ids=errno.errorcode.get)
def calls(request):
    return LimitedCalls(request.param)


@pytest.fixture
def files(calls):
    files = Files(calls)
    yield files
    files.close()


async def test_a_flush_waits_for_a_descriptor_and_warns_once(files, calls, tmp_path, caplog):
    calls.free = 0
    flush = asyncio.create_task(files.flush([str(tmp_path)]))
    await until(lambda: calls.refusals > 1)
    assert not flush.done()
    calls.free = 1
    await flush
    (warning,) = caplog.messages
    assert ("ulimit" if calls.code == errno.EMFILE else "file-max") in warning


@pytest.mark.parametrize(
    ("quiet", "warnings"), [(QUIET_CHECKPOINTS - 1, 1), (QUIET_CHECKPOINTS, 2)]
)
def test_a_later_shortage_gets_another_warning(files, calls, tmp_path, caplog, quiet, warnings):
    calls.free = 0
    for _ in range(2):
        with pytest.raises(OutOfDescriptors):
            files.fsync_directory(str(tmp_path))
        for _ in range(quiet):
            files.at_checkpoint()
    assert len(caplog.messages) == warnings


async def test_a_failed_fsync_is_final_although_another_file_could_not_be_opened(
    files, calls, tmp_path
):
    def fail(descriptor):
        raise OSError(errno.EIO, os.strerror(errno.EIO))

    file = files.open(str(tmp_path / "log"), create=True)
    calls.free, calls.fdatasync, calls.send_to_drive = 0, fail, None
    with pytest.raises(StorageFailed):
        await files.flush([str(tmp_path), file])


async def test_a_retry_does_not_overtake_an_fsync_that_is_about_to_fail(files, calls, tmp_path):
    errors, has_returned = [OSError(errno.EIO, os.strerror(errno.EIO))], threading.Event()

    def fail_once(descriptor):
        if errors:  # The system reports a lost write only once.
            error = errors.pop()
            has_returned.wait(3 * RETRY_OPEN_S)
            raise error

    file = files.open(str(tmp_path / "log"), create=True)
    calls.free, calls.fdatasync, calls.send_to_drive = 0, fail_once, None
    flush = asyncio.create_task(files.flush([str(tmp_path), file]))
    flush.add_done_callback(lambda _: has_returned.set())
    await until(lambda: calls.refusals)
    calls.free = 1
    with pytest.raises(StorageFailed):
        await flush


def test_a_change_does_not_begin_without_its_spares(files, calls, tmp_path):
    calls.free = SPARE_DESCRIPTORS - 1
    with pytest.raises(OutOfDescriptors), files.indivisible(str(tmp_path)):
        pytest.fail("the change has begun")
    assert calls.free == SPARE_DESCRIPTORS - 1


def test_a_change_uses_its_spares_and_fails_for_good_without_any(files, calls, tmp_path):
    opened, calls.free = [], SPARE_DESCRIPTORS

    def open_many():
        while True:
            opened.append(files.open(str(tmp_path / "log"), create=True))

    with pytest.raises(StorageFailed), files.indivisible(str(tmp_path)):
        open_many()
    assert len(opened) == SPARE_DESCRIPTORS


async def test_work_waits_for_an_import_but_not_after_other_errors(files, calls):
    errors = [OSError(errno.EIO, ""), OSError(calls.code, "")]

    def work():
        raise errors.pop()

    with pytest.raises(OSError, match=f"{errno.EIO}"):
        await files.when_possible(work)

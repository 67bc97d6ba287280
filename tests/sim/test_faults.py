"""Makes each disk call fail once, and checks that no acknowledged record is lost.

The N-th call of a kind fails, for N = 1, 2, ... until a run ends without the fault (this is
SQLite's method). If the disk is full (ENOSPC), the current batches fail with KAFKA_STORAGE_ERROR,
and the run continues; other errors (EIO) end it. In both cases, the next start must find all safe
records, after a kill and after power failures.
"""

import errno
from collections.abc import Iterator
from random import Random

import pytest

from minikafka.broker.log.files import StorageFailed
from minikafka.protocol.errors import ErrorCode

from ..support import effort
from .crash import Way, crash
from .disk import SimulatedDisk
from .faults import ANY, EIO, ENOSPC, Fault
from .log_check import check
from .log_run import Features, LogRun
from .node_check import check_node
from .node_run import NodeRun

KINDS = ("write", "fsync", "rename", "open", "truncate", "unlink", "mkdir", "list", "read")
SEEDS = {"fsync": 3, "os": 8}
WAYS = (Way.KILLED, Way.NOTHING, Way.SUBSET)
COMPARED = (Way.KILLED, Way.NOTHING, Way.EVERYTHING)
"""Two disks are the same if their current, durable and pending data are."""
MAX_CALLS = 3000
SHORT_STRIDE = 5
STRIDE_OF_ANY = 7
"""If all later calls fail too, testing every seventh call is sufficient."""

CHECKED: set[int] = set()
"""Hashes of the crash states that were checked, see `is_new`."""

AFTER_A_REFUSAL = (ErrorCode.NOT_ENOUGH_REPLICAS, ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER)
"""The errors for batches that were in flight after a rejected one."""

FAULTS = [
    *[(kind, EIO, 0, False) for kind in KINDS],
    *[(kind, ENOSPC, 0, False) for kind in ("write", "fsync", "rename", "open", "truncate")],
    ("open", errno.EMFILE, 0, False),
    ("list", errno.EMFILE, 0, False),
    ("write", ENOSPC, 40, False),
    ("write", EIO, 40, False),
    (ANY, EIO, 0, True),
    (ANY, EIO, 40, True),
]
"""Kind, error, bytes written before the error, and whether all later calls fail too."""


def name_of(fault: tuple[str, int, int, bool]) -> str:
    kind, error, room_bytes, stays = fault
    words = [kind, errno.errorcode[error], f"after {room_bytes} bytes" * bool(room_bytes)]
    return "-".join([word for word in words if word] + ["permanent"] * stays)


def faults(fault: tuple[str, int, int, bool]) -> Iterator[Fault]:
    """Yield the fault for the first call, the second, and so on, until a run has fewer calls."""
    kind, error, room_bytes, stays = fault
    stride = (STRIDE_OF_ANY if kind == ANY else 1) * (1 if effort.is_long() else SHORT_STRIDE)
    for nth in range(1, MAX_CALLS, stride):
        each = Fault(kind, nth, error, stays, room_bytes)
        yield each
        if not each.struck:
            return
    raise AssertionError("a run has too many disk calls")


def is_new(image: SimulatedDisk, *circumstances: object) -> bool:
    """Whether this disk must be checked: other faults often leave the same one.

    `circumstances` are the other arguments of the check.
    """
    contents = [crash(image, way, Random(0)).tree() for way in COMPARED]
    state = hash(repr((image.boot, contents, circumstances)))
    if state in CHECKED:
        return False
    CHECKED.add(state)
    return True


@pytest.mark.long_except(
    "write-EIO-fsync", "fsync-EIO-fsync", "rename-EIO-fsync", "fsync-ENOSPC-os"
)
@pytest.mark.parametrize("flush", ["fsync", "os"])
@pytest.mark.parametrize("fault", FAULTS, ids=name_of)
def test_a_log_survives_the_failure_of_every_call(fault, flush):
    for each in faults(fault):
        run = LogRun(SEEDS[flush], Features(flush))
        run.disk.fault = each
        run.run()
        if run.failure is not None:
            assert each.struck, run.failure
            run.append_once_more()
        assert set(run.refused) <= {ErrorCode.KAFKA_STORAGE_ERROR}
        # A disk that fails for good cannot record that a flush has failed.
        is_last = each.stays and "cannot flush" in str(run.failure)
        for way in WAYS:
            image, random = crash(run.disk, way, Random(each.nth)), Random(each.nth)
            promise = run.history.promise()
            if not is_new(image, promise, way, flush, each.nth):
                continue
            try:
                check(image, promise, way, run.features, random, had_fault=True, is_last=is_last)
            except Exception as error:
                raise AssertionError(f"{each} seed {run.seed} {way}: {error!r}") from error


def test_a_full_disk_fails_batches_but_not_the_run():
    """This shows that the faults have an effect: batches are rejected, but most runs continue."""
    ended, refused = 0, 0
    for nth in range(1, 40):
        run = LogRun(SEEDS["fsync"], Features())
        run.disk.fault = Fault("write", nth, ENOSPC)
        run.run()
        ended += run.failure is None
        refused += len(run.refused)
    assert ended > 20
    assert refused > 0


def test_a_failed_flush_ends_the_run():
    for nth in range(1, 20):
        run = LogRun(SEEDS["fsync"], Features())
        run.disk.fault = Fault("fsync", nth, EIO)
        run.run()
        assert isinstance(run.failure, StorageFailed)


@pytest.mark.long_except(
    "write-ENOSPC", "fsync-EIO", "rename-EIO", "open-EMFILE", "any-EIO-permanent"
)
@pytest.mark.parametrize(
    "fault", [each for each in FAULTS if each[0] not in ("list", "read")], ids=name_of
)
def test_a_node_survives_the_failure_of_every_call(fault):
    expected = {ErrorCode.KAFKA_STORAGE_ERROR, *AFTER_A_REFUSAL}
    if fault[0] == ANY:  # A file that the disk cannot read counts as damaged.
        expected.add(ErrorCode.CORRUPT_MESSAGE)
    for each in faults(fault):
        run = NodeRun(5, steps=7)
        run.disk.fault = each
        run.run()
        if run.failure is not None:
            assert each.struck, run.failure
        assert set(run.errors) <= expected
        for way in (Way.KILLED, Way.NOTHING):
            image = crash(run.disk, way, Random(each.nth))
            if not is_new(image, run.promise, each.stays):
                continue
            try:
                check_node(image, run.promise, "fsync", Random(each.nth), is_last=each.stays)
            except Exception as error:
                raise AssertionError(f"{each} {way}: {error!r}") from error

"""Starts a partition on the disk that remains after a crash, and checks it.

start          succeeds within a limited number of operations
records        all safe records have their original bytes and offsets; none was never sent
reading        a batch is found by any of its offsets and by its timestamp
leader epochs  start with the first batch of each
second start   changes nothing, and a power failure after the first start loses nothing (each is
               tested for some of the states)
transactions   the aborted transactions and the last stable offset are those of the records
producers      a retry of a stored batch is a duplicate; the next sequence number is accepted
new records    are appended, flushed and readable
"""

from collections.abc import Sequence
from random import Random

from minikafka.broker.log.files import File
from minikafka.broker.log.index import TimeIndex
from minikafka.broker.log.log import Log
from minikafka.broker.log.manifest import MANIFEST
from minikafka.broker.replica import appending
from minikafka.broker.replica.partition import Partition
from minikafka.broker.replica.producers import WINDOW, SentBatch
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.records import iterate_batches, read_header

from ..broker.in_process import batch_of
from ..broker.transactions import check_transactions
from .crash import Way, crash
from .disk import SimulatedDisk
from .files import SimulatedFiles
from .history import Batch, Promise
from .log_run import NOW_MS, TRANSACTIONAL_IDS, Features, start

MAX_OPERATIONS_OF_A_START = 500


def check(
    image: SimulatedDisk,
    promise: Promise,
    way: Way,
    features: Features,
    random: Random,
    *,
    had_fault: bool = False,
    is_last: bool = False,
) -> None:
    """Start on this disk and check the partition; raises AssertionError, or the error of the start.

    With `had_fault`, the log may contain batches that were rejected. With `is_last`, no power
    failure follows the start.
    """
    found = _start(image, features)
    content = _read_all(found)
    _compare(found.log, content, promise, way)
    _check_lookup(found.log, content, random)
    compare_epochs(found)
    check_transactions(found)
    chance = random.random()
    if chance < 0.3:
        before = image.tree()
        found = _start(image, features)
        after = image.tree()
        changed = [path for path, content in after.items() if before.get(path) != content]
        changed += set(before) - set(after)
        changed = [path for path in changed if not _has_other_times(path, before, after)]
        _check_lookup(found.log, content, Random(0))
        # These may be incomplete, and a start adds what it has learned.
        changed = [path for path in changed if not path.endswith((".checksums", ".savepoints"))]
        if features.flush == "os":  # After a clean shutdown, the first start flushes nothing.
            checkpoints = "-offset-checkpoint", MANIFEST
            changed = [path for path in changed if not path.endswith(checkpoints)]
        if found.log.log_start_offset:
            # Only snapshots know the deleted records of a transaction, and the first start may have
            # read the log instead. Both indexes must hide exactly the aborted records that exist.
            changed = [path for path in changed if not path.endswith((".txnindex", MANIFEST))]
            check_transactions(found)
        assert not changed, f"a second start changes {changed}"
    elif chance < 0.6 and features.flush == "fsync" and not is_last:
        image = crash(image, Way.NOTHING, random)
        found = _start(image, features)
        again = _read_all(found)
        # A truncated or deleted batch may reappear if the change was not durable.
        is_there = again.startswith(content) if features.truncations else again == content
        if features.retention:
            is_there = content in again
        assert is_there, "records that could be read are missing after a power failure"
    _retry(found, promise.batches, had_fault)
    _check_new_appends(found, SimulatedFiles(image, is_instant=True))


def _has_other_times(path: str, before: dict, after: dict) -> bool:
    """Whether a time index differs only in the inner entries that clean shutdowns add.

    A scan of the log drops them, and a savepoint keeps them.
    """
    if not path.endswith(".timeindex") or not (before.get(path) and after.get(path)):
        return False
    old, new = (list(TimeIndex(0, tree[path])) for tree in (before, after))
    return (set(new) < set(old) or set(old) < set(new)) and new[-1] == old[-1]


def _start(image: SimulatedDisk, features: Features) -> Partition:
    image.max_operations = image.operations + MAX_OPERATIONS_OF_A_START
    return start(SimulatedFiles(image, is_instant=True), features).partition


def _read_all(partition: Partition) -> bytes:
    """Return all batches that a consumer can read."""
    log, pieces = partition.log, []
    offset, end = log.log_start_offset, partition.high_watermark
    assert end == log.log_end_offset == log.written_offset
    while offset < end:
        found = partition.read(offset, 1 << 20, True)
        assert found is not None, f"no record at {offset}, although the log ends at {end}"
        pieces.append(found.read())
        *_, last = iterate_batches(pieces[-1])
        offset = read_header(last).next_offset
    return b"".join(pieces)


def _compare(log: Log, content: bytes, promise: Promise, way: Way) -> None:
    start, end, promised = log.log_start_offset, log.log_end_offset, promise.end_offset(way)
    assert start <= promise.start_offset, f"the log starts at {start}, not {promise.start_offset}"
    assert end >= promised, f"the log ends at {end}, but must reach {promised}"
    numbers = [
        (header.producer_id, header.producer_epoch, header.base_sequence)
        for header in map(read_header, iterate_batches(content))
        if header.producer_id >= 0 and not header.is_control
    ]
    assert len(set(numbers)) == len(numbers), "a retry was appended twice"
    expected = [one.data for one in promise.batches if start <= one.base_offset < end]
    if content == b"".join(expected):
        return
    # It may have truncated or failed batches, and lack some that were deleted.
    there = {
        (read_header(batch).base_offset, bytes(batch)): None for batch in iterate_batches(content)
    }
    for offset, data in there:
        assert (offset, data) in promise.ever, f"the batch at offset {offset} was never sent"
    for one in promise.batches:
        if promise.start_offset <= one.base_offset and one.next_offset <= promised:
            assert (one.base_offset, one.data) in there, (
                f"the batch at offset {one.base_offset} is missing"
            )


def compare_epochs(partition: Partition) -> None:
    """Compare the leader epochs with those of the batches; the last one may have no batch yet."""
    log, expected = partition.log, dict[int, int]()
    for header in log.headers(log.log_start_offset):
        offset = max(header.base_offset, log.log_start_offset)
        expected.setdefault(header.partition_leader_epoch, offset)
    entries = partition.epochs.entries
    assert [each for each in entries if each[1] < log.log_end_offset] == list(expected.items())


def _check_lookup(log: Log, content: bytes, random: Random) -> None:
    """Check that a random batch is found by one of its offsets and by its timestamp."""
    if not content:
        return
    batch = random.choice(list(iterate_batches(content)))
    header = read_header(batch)
    offset = random.randint(header.base_offset, header.last_offset)
    found = log.read(offset, 1, log.log_end_offset)
    assert found is not None
    assert found.read() == batch, f"another batch is read at offset {offset}"
    headers = map(read_header, iterate_batches(content))
    first = next(one for one in headers if one.max_timestamp >= header.max_timestamp)
    by_time = log.offset_for_time(header.max_timestamp, log.log_end_offset)
    assert by_time is not None
    assert first.base_offset <= by_time.offset <= first.last_offset, (
        "the time index returns another batch"
    )


def _retry(partition: Partition, sent: Sequence[Batch], had_fault: bool) -> None:
    """Check that retries of each producer's last five batches are detected as duplicates.

    Its next batch must be accepted. Earlier batches are never sent again. After a fault, the last
    batch in the log may be one whose outcome is unknown; it is one of the five.
    """
    log = partition.log
    in_log: dict[int, list[int]] = {}
    epochs: dict[int, int] = {}  # A write that has failed may have begun a producer epoch.
    for header in log.headers(log.log_start_offset):
        in_log.setdefault(header.producer_id, []).append(header.base_offset)
        epochs[header.producer_id] = header.producer_epoch
    by_producer: dict[int, list[Batch]] = {}
    for one in sent:
        if one.producer_id >= 0 and one.producer_id not in TRANSACTIONAL_IDS:
            by_producer.setdefault(one.producer_id, []).append(one)
    for batches in by_producer.values():
        window = [
            one
            for one in batches[-WINDOW:]
            if one.base_offset in in_log.get(one.producer_id, [])[-WINDOW:]
        ]
        latest = epochs.get(batches[0].producer_id)
        window = [one for one in window if read_header(one.data).producer_epoch == latest]
        for one in window:
            verdict = partition.producers.check(read_header(one.sent))
            assert isinstance(verdict, SentBatch), f"a retry of {one.base_offset} is {verdict!r}"
            assert verdict.base_offset == one.base_offset
        if not window:
            continue
        appended = appending.append(partition, memoryview(bytearray(window[-1].sent)), NOW_MS)
        assert (appended.error_code, appended.base_offset) == (0, window[-1].base_offset)
        header = read_header(window[-1].sent)
        following = (header.producer_id, header.producer_epoch, header.last_sequence + 1)
        if not had_fault:
            assert partition.producers.check(read_header(batch_of(producer=following))) == 0


def _check_new_appends(partition: Partition, files: SimulatedFiles) -> None:
    """Check that the log appends a batch, flushes it, and advances the high watermark."""
    log = partition.log
    batch = batch_of(b"after the crash")
    appended = appending.append(partition, memoryview(batch), NOW_MS)
    partition.write()
    assert appended.error_code is ErrorCode.NONE, appended.error_message
    point = log.begin_flush()
    files.flush_now([each for each in point.files if isinstance(each, str | File)])
    partition.log.flushed(point)
    partition.advance_high_watermark()
    assert partition.high_watermark == appended.next_offset == log.log_end_offset
    found = partition.read(appended.base_offset, 1, True)
    assert found is not None
    assert found.read() == batch

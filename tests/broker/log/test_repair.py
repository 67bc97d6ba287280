"""A repair moves damaged records to other files, and the next start serves the rest."""

from pathlib import Path

import pytest

from minikafka.broker.log import checkpoints, last_run
from minikafka.broker.log.files import CorruptLog, Files
from minikafka.broker.log.log import Log, LogOptions
from minikafka.broker.log.offset_checkpoints import OffsetCheckpoints
from minikafka.broker.log.recovery import Confirmed
from minikafka.broker.log.repair import LogRepair
from minikafka.broker.log.scan import NO_GAPS
from minikafka.broker.log.verification import Verification
from minikafka.protocol.records import read_header

from .appending import two_records

ORDERS = ("orders", 0)
FIRST_LOG = f"{0:020d}.log"
OPTIONS = LogOptions(segment_bytes=300)


@pytest.fixture
def data_dir(tmp_path: Path) -> Path:
    """The files of a cleanly stopped node, with ten batches of two records in several segments."""
    log = Log.open(Files(), str(tmp_path / "orders-0"), OPTIONS)
    for offset in range(0, 20, 2):
        log.stage(memoryview(two_records(offset)), read_header(two_records(offset)))
        log.write()
    log.close(sync=True)
    assert len(log.segments) > 3
    offsets = OffsetCheckpoints(Files(), str(tmp_path))
    offsets.save_now({ORDERS: Confirmed(20, 18), ("other", 1): Confirmed(5, 5)}, [])
    last_run.save(Files(), str(tmp_path), last_run.LastRun("fsync", "boot"))
    (tmp_path / checkpoints.CLEAN_SHUTDOWN).write_bytes(checkpoints.encode_clean_shutdown(1))
    return tmp_path


def content(data_dir: Path) -> dict[str, bytes]:
    """Return the content of all files below the data directory."""
    files = [path for path in data_dir.rglob("*") if path.is_file()]
    return {str(path.relative_to(data_dir)): path.read_bytes() for path in files}


def check(data_dir: Path) -> LogRepair:
    """Check the log for a repair."""
    return LogRepair(Files(), str(data_dir), ORDERS)


def open_log(data_dir: Path) -> Log:
    """Open the log as after an unclean shutdown."""
    confirmed = OffsetCheckpoints(Files(), str(data_dir)).find(ORDERS)
    return Log.open(
        Files(),
        str(data_dir / "orders-0"),
        OPTIONS,
        recovery_point=confirmed.recovery_point,
        high_watermark=confirmed.high_watermark,
    )


def test_a_valid_log_needs_no_repair(data_dir):
    before = content(data_dir)
    found = check(data_dir)
    assert (found.findings(), found.end_offset) == ([], 20)
    assert content(data_dir) == before


@pytest.mark.parametrize("damaged_batch", range(10))
def test_records_before_the_damage_are_served_and_all_others_kept(data_dir, damaged_batch):
    names = sorted((data_dir / "orders-0").glob("*.log"))
    whole = b"".join(path.read_bytes() for path in names)
    target, index = damaged_batch, 0
    while target * len(two_records(0)) >= names[index].stat().st_size:
        target -= names[index].stat().st_size // len(two_records(0))
        index += 1
    data = bytearray(names[index].read_bytes())
    data[target * len(two_records(0)) + 70] ^= 1
    names[index].write_bytes(data)

    before = content(data_dir)
    found = check(data_dir)
    problems = [Path(finding.path) for finding in found.findings()]
    assert problems == [names[index], data_dir / "orders-0"]
    assert content(data_dir) == before
    kept = found.mend()

    log = open_log(data_dir)
    assert log.log_end_offset == damaged_batch * 2
    assert OffsetCheckpoints(Files(), str(data_dir)).find(("other", 1)) == Confirmed(5, 5)
    served = b"".join(Path(one.path("log")).read_bytes() for one in log.segments)
    set_aside = b"".join(Path(path).read_bytes() for path in sorted(kept))
    flipped = bytearray(whole)
    flipped[damaged_batch * len(two_records(0)) + 70] ^= 1
    assert served + set_aside == flipped


def test_the_start_after_a_repair_counts_as_lossy(data_dir):
    (data_dir / "orders-0" / FIRST_LOG).write_bytes(b"")
    check(data_dir).mend()
    assert not (data_dir / checkpoints.CLEAN_SHUTDOWN).exists()
    assert not last_run.load(Files(), str(data_dir)).is_lossless("boot")


def test_a_missing_log_is_created_empty(data_dir):
    for path in (data_dir / "orders-0").iterdir():
        path.unlink()
    [finding] = check(data_dir).findings()
    assert finding.problem.startswith("offsets 0 to 19 are missing")
    assert check(data_dir).mend() == []
    assert open_log(data_dir).log_end_offset == 0


def test_unreadable_small_files_are_kept_under_another_name(data_dir):
    names = (checkpoints.LEADER_EPOCHS, checkpoints.PARTITION_METADATA)
    for name in names:
        (data_dir / "orders-0" / name).write_bytes(b"nonsense")
    assert [finding.path for finding in check(data_dir).findings()] == [
        f"{data_dir}/orders-0/{name}" for name in names
    ]
    check(data_dir).mend()
    for name in names:
        assert not (data_dir / "orders-0" / name).exists()
        assert (data_dir / "orders-0" / f"{name}.cut").read_bytes() == b"nonsense"
    assert check(data_dir).findings() == []


def test_after_an_interrupted_repair_the_log_is_still_refused(data_dir):
    """Otherwise log recovery would take the damage for an incomplete write."""
    path = data_dir / "orders-0" / FIRST_LOG
    path.write_bytes(two_records(0) + two_records(2) + two_records(4)[:-1] + b"?")

    class Interrupted(Files):
        def write_temporary(self, path: str, data: object) -> None:
            raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        LogRepair(Interrupted(), str(data_dir), ORDERS).mend()
    with pytest.raises(CorruptLog, match="below 20"):
        open_log(data_dir)
    check(data_dir).mend()
    assert open_log(data_dir).log_end_offset == 4


def served_offsets(data_dir: Path) -> list[int]:
    """Return the base offsets of the batches with records, as a node verifies and serves them."""
    confirmed = OffsetCheckpoints(Files(), str(data_dir)).find(ORDERS)
    log = Log.open(
        Files(),
        str(data_dir / "orders-0"),
        OPTIONS,
        recovery_point=confirmed.recovery_point,
        log_start_offset=confirmed.log_start_offset,
        gaps=NO_GAPS,
    )
    list(Verification(log).of_log())
    assert log.log_end_offset == 20
    return [each.base_offset for each in log.headers(0) if each.record_count]


def skip_damage(data_dir: Path) -> None:
    OffsetCheckpoints(Files(), str(data_dir)).update({ORDERS: Confirmed(20, 18, gaps=NO_GAPS)})
    repair = LogRepair(Files(), str(data_dir), ORDERS, skips=True)
    assert repair.findings()
    repair.mend()
    assert not check(data_dir).findings()


@pytest.mark.parametrize("position", [6, 10, 16, 18, 70], ids=str)
@pytest.mark.parametrize("offset", [0, 2, 4, 6, 18])
def test_skipping_loses_only_the_damaged_batch(data_dir, offset, position):
    path = data_dir / "orders-0" / f"{offset // 6 * 6:020d}.log"
    damaged = bytearray(path.read_bytes())
    damaged[offset % 6 // 2 * len(two_records(0)) + position] ^= 1
    path.write_bytes(damaged)
    skip_damage(data_dir)
    assert served_offsets(data_dir) == [each for each in range(0, 20, 2) if each != offset]
    assert path.with_suffix(".cut").read_bytes() == damaged


@pytest.mark.parametrize("base_offset", [0, 6, 18])
def test_skipping_loses_only_the_missing_segment(data_dir, base_offset):
    (data_dir / "orders-0" / f"{base_offset:020d}.log").unlink()
    skip_damage(data_dir)
    lost = range(base_offset, base_offset + 6)
    assert served_offsets(data_dir) == [each for each in range(0, 20, 2) if each not in lost]

"""What one attempt writes: partial repairs, compacted logs, transactions, and interruptions."""

from dataclasses import replace
from random import Random
from unittest import mock

import pytest

from minikafka.broker.log.files import CorruptLog, StorageError, StorageFailed
from minikafka.broker.log.log import Log, LogOptions
from minikafka.broker.log.recovery import UNFINISHED_SWAP, Confirmed
from minikafka.broker.log.salvage import filler, padding
from minikafka.broker.log.scan import NO_GAPS, Gaps
from minikafka.broker.log.steps import run_through
from minikafka.broker.log.unloaded import UnloadedLog
from minikafka.broker.repair import mending, rewriting
from minikafka.broker.repair.copies import LEADER, LOADED, MAX_BYTES, read_batches
from minikafka.broker.repair.damaged_log import DamagedLog, Postponed, batches_in
from minikafka.broker.repair.filling import Filling, compacted_part
from minikafka.broker.repair.mending import Patience, mend, offset_to_cut
from minikafka.protocol.batch import read_header
from minikafka.protocol.control import Batches
from minikafka.protocol.markers import Marker, build_marker

from ...sim.crash import Way, crash
from ...sim.disk import SimulatedDisk
from ...sim.files import SimulatedFiles
from .damaged_logs import DIRECTORY, PATH, batch, batches, damaged_log, source

FIVE = batches("11111")


def flipped(intact: bytes) -> bytes:
    return intact[:-1] + b"\1"


def log_of(own: list[bytes], *sources, table="11111", compacted_offset=0, later=()) -> DamagedLog:
    """Return an unloaded log with these bytes; `table` has the epoch of each offset.

    `later` has the batches of a second segment.
    """
    files = SimulatedFiles(SimulatedDisk(), is_instant=True)
    files.make_directory(DIRECTORY)
    files.write_atomically(PATH, b"".join(own))
    if later:
        files.write_atomically(f"{DIRECTORY}/{len(own):020d}.log", b"".join(later))
    confirmed = Confirmed(len(table), gaps=Gaps(compacted_offset, 0))
    unloaded = UnloadedLog(files, DIRECTORY, confirmed, 0)
    unloaded.saved_epoch_at = lambda offset: int(table[offset])
    options = LogOptions(segment_bytes=1)  # A new segment is then no larger than the old one.
    run_through(unloaded.open(options, CorruptLog(PATH, 0, "damaged"), lambda _: None))
    return DamagedLog(
        files=files,
        log=unloaded.log,
        sources=[*sources],
        epoch_at=unloaded.epoch_at,
        unloaded=unloaded,
        compacted_offset=compacted_offset,
    )


def changed(ask, **fields):
    async def answer(offset: int, max_bytes: int) -> Batches:
        return replace(await ask(offset, max_bytes), **fields)

    return answer


def stored(damaged: DamagedLog, ending: str = ".log") -> list[bytes]:
    names = sorted(damaged.files.list_directory(DIRECTORY))
    return [damaged.files.read_bytes(f"{DIRECTORY}/{e}") for e in names if e.endswith(ending)]


def holes(damaged: DamagedLog) -> list[tuple[int, int]]:
    return [each[:2] for each in damaged.log.holes]


@pytest.mark.parametrize(
    ("is_loaded", "is_compacted", "allows_gaps", "is_filled"),
    [
        (True, False, False, True),
        (True, True, False, False),
        (True, False, True, False),
        (False, False, False, False),
    ],
    ids=["loaded", "compacted", "a gap would hide it", "unloaded"],
)
async def test_a_hole_without_a_source_stays_visible_and_keeps_its_bytes(
    monkeypatch, is_loaded, is_compacted, allows_gaps, is_filled
):
    monkeypatch.setattr(mending, "MAX_BYTES", 50)
    own = [FIVE[0], flipped(FIVE[1]), *FIVE[2:4], flipped(FIVE[4])]
    damaged = log_of(own, source(FIVE[:3]))
    damaged.unloaded, damaged.is_compacted = None if is_loaded else damaged.unloaded, is_compacted
    damaged.log.expected.gaps = Gaps(4 + allows_gaps, 0)
    assert await mend(damaged) is not None
    assert holes(damaged) == ([(4, 5)] if is_filled else [(1, 2), (4, 5)])
    assert b"".join(stored(damaged)) == b"".join(FIVE[:4] if is_filled else own)
    assert stored(damaged, ".cut") == own[4:] * is_filled


async def test_a_replica_that_has_only_the_end_of_a_hole_gives_that(caplog):
    other = log_of([FIVE[0], flipped(FIVE[1]), *FIVE[2:]])

    async def ask(offset: int, max_bytes: int) -> Batches:
        return read_batches(other.log, offset, max_bytes, LOADED, 5, 0)

    damaged = log_of([FIVE[0], bytes(2 * len(FIVE[1])), *FIVE[3:]], ask)
    damaged.unloaded = None
    [hole] = damaged.log.holes
    await mend(damaged)
    assert holes(damaged) == [(1, 2)]
    *_, repaired = (each.args[0] for each in caplog.records if each.name == mending.logger.name)
    assert str(hole) in str(repaired)
    assert repaired != hole, "the warning must not say that the whole hole is repaired"


async def test_a_batch_that_begins_before_the_hole_would_repeat_a_record():
    damaged = damaged_log("135", source([batch(0, 3, count=2), batch(2, 5)]), table="135")
    assert await Filling(damaged, damaged.log.segments[0], *damaged.log.holes).next_batches() == []


async def test_a_lost_end_comes_in_large_responses_and_a_silent_replica_is_asked_once():
    silent, other = mock.AsyncMock(return_value=None), mock.AsyncMock(wraps=source(FIVE))
    damaged = log_of(FIVE[:2], silent, other)
    assert await mend(damaged) is None
    other.assert_called_with(2, MAX_BYTES)
    assert silent.call_count == 1
    assert stored(damaged) == [FIVE[0] + FIVE[1], FIVE[2] + FIVE[3], FIVE[4], b""]
    assert stored(damaged, ".txnindex") == stored(damaged, UNFINISHED_SWAP) == []


@pytest.mark.parametrize(("rest", "is_complete"), [(FIVE[4:], True), ([], False)])
async def test_a_compacted_hole_may_end_with_a_gap_but_its_segment_may_not(rest, is_complete):
    damaged = log_of([FIVE[0], flipped(FIVE[2]), *rest], source(FIVE), compacted_offset=5)
    filling = Filling(damaged, damaged.log.segments[0], *damaged.log.holes)
    assert [bytes(each) for each, _ in await filling.next_batches()] == [FIVE[2]]
    assert (await filling.next_batches(), filling.is_complete) == ([], is_complete)


async def test_a_compacted_segment_with_another_fingerprint_is_not_taken_for_whole():
    own = [FIVE[0], flipped(FIVE[2]), FIVE[4]]
    damaged = log_of(own, source(FIVE[:3]), compacted_offset=5)
    damaged.log.segments[0].fingerprint = 1
    assert await mend(damaged) is not None
    assert stored(damaged)[0] == b"".join(own)


async def test_new_segments_without_holes_must_have_no_gap():
    damaged = log_of(FIVE)
    damaged.log.roll()
    async with rewriting.rewrite(damaged, damaged.log.segments[:1], 0) as new:
        for each in FIVE[::2]:
            await new.add((memoryview(each), read_header(each)))
        with pytest.raises(StorageError):
            await new.finish()
    assert (stored(damaged)[0], stored(damaged, ".cleaned")) == (b"".join(FIVE), [])


@pytest.mark.parametrize("is_commit", [True, False])
async def test_an_abort_that_no_index_has_lets_the_next_start_rebuild_it(is_commit):
    marker = bytes(build_marker(Marker(is_commit, 0), 7, 0, 1, base_offset=4, leader_epoch=1))
    damaged = log_of([*FIVE[:4], flipped(marker)], source([*FIVE[:4], marker]))
    assert await mend(damaged) is None
    assert stored(damaged, ".txnindex") == ([] if is_commit else [b""])
    assert (damaged.log.unindexed_offset is None) is is_commit


@pytest.mark.parametrize("fault", ["removed", "truncated", "error", "power"])
async def test_an_attempt_that_ends_at_any_flush_leaves_all_new_segments_or_none(fault):
    async def flush(files, **options) -> None:
        nonlocal left, disk
        await SimulatedFiles.flush(damaged.files, files, **options)
        if left := left - 1:
            return
        if fault == "error":
            raise StorageError("cannot write")
        damaged.is_removed = lambda: fault == "removed"
        damaged.log.truncations += fault == "truncated"
        if fault == "power":
            disk = crash(disk, Way.NOTHING, Random(1))

    ends = set()
    for count in range(1, 100):
        damaged, left = log_of(FIVE[:2], source(FIVE)), count
        damaged.files.flush, disk = flush, damaged.files.disk
        obstacle = await mend(damaged)
        if left > 0:
            break
        assert (obstacle is None) is (fault == "power")
        assert stored(damaged, UNFINISHED_SWAP) == stored(damaged, ".cleaned") == []
        files = SimulatedFiles(disk, is_instant=True)
        ends.add(Log.open(files, DIRECTORY, LogOptions(), gaps=NO_GAPS).log_end_offset)
    assert ends == {2, 5}


async def test_a_damaged_segment_that_expires_before_its_turn_needs_no_repair(monkeypatch):
    async def fill_and_expire(*arguments) -> None:
        await fill(*arguments)
        assert holes(damaged) == [(3, 4)]
        while len(damaged.log.segments) > 1:
            damaged.log.delete_oldest()

    later, fill = [FIVE[2], flipped(FIVE[3]), FIVE[4]], mending._fill
    damaged = log_of([flipped(FIVE[0]), FIVE[1]], source(FIVE), later=later)
    monkeypatch.setattr(mending, "_fill", fill_and_expire)
    assert await mend(damaged) is None
    assert damaged.log.log_start_offset == 5


async def test_a_repair_waits_for_a_compaction_and_for_room_but_not_for_a_failed_disk():
    damaged = log_of(FIVE[:2], source(FIVE))
    with mock.patch.object(damaged.log, "is_being_rewritten", True):
        assert await mend(damaged) is not None
    needed_bytes = 4 * len(FIVE[0])
    damaged.files.volume_space = lambda _: (10**9, needed_bytes - 1)
    assert await mend(damaged) is not None
    damaged.files.volume_space = lambda _: (10**9, needed_bytes)
    failing = mock.patch.object(damaged.files, "flush", side_effect=StorageFailed("EIO"))
    with failing, pytest.raises(StorageFailed):
        await mend(damaged)
    assert await mend(damaged) is None


async def test_a_large_repair_writes_in_pieces_and_ends_when_the_disk_fills(monkeypatch):
    for name in "WRITE_BYTES", "FLUSH_BYTES":
        monkeypatch.setattr(rewriting, name, 2 * len(FIVE[0]))
    damaged, sizes = log_of([flipped(FIVE[0]), *FIVE[1:]], source(FIVE)), []

    def space(_) -> tuple[int, int]:
        sizes.append(len(b"".join(stored(damaged, ".log.cleaned"))) / len(FIVE[0]))
        return 10**9, 10**9 * (len(sizes) < 3)

    damaged.files.volume_space = space
    assert await mend(damaged) is not None
    assert (sizes, holes(damaged)) == ([0, 2, 4], [(0, 1)])


PARTS = {
    "fewer batches": (source(FIVE[::2]), [0, 2]),
    "ends with a gap": (source(FIVE[::3]), [0]),
    "compacted as far": (changed(source(FIVE), compacted_offset=3), [0, 1, 2]),
    "compacted further": (changed(source(FIVE), compacted_offset=4), "waits"),
    "too short": (source(FIVE[:2]), "waits"),
    "silent": (mock.AsyncMock(return_value=None), "waits"),
    "repeats itself": (changed(source(FIVE), data=FIVE[0]), "waits"),
    "skipped there": (source([bytes(filler(0, 1, 1)[0]), *FIVE[1:]]), "waits"),
    "an earlier epoch first": (source(batches("011")), [0, 1, 2]),
    "another history": (source(batches("112"), high_watermark=3), "waits"),
    "the leader's history": (source(batches("112"), LEADER), "diverges"),
}


@pytest.mark.parametrize("case", PARTS)
async def test_which_replica_can_give_the_compacted_part(case):
    other, expected = PARTS[case]
    damaged = log_of(FIVE, other)
    try:
        found = [FIVE.index(bytes(each)) async for each, _ in compacted_part(damaged, other, 3)]
    except Postponed:
        found = {None: "waits", 0: "diverges"}[damaged.diverging_offset]
    assert found == expected


@pytest.mark.parametrize("compacted_offset", [3, 5])
async def test_a_copy_replaces_the_compacted_part_and_ends_with_its_offset(compacted_offset):
    theirs = changed(source([FIVE[2], batch(5, 2)]), compacted_offset=compacted_offset)
    own = [FIVE[0], bytes(len(FIVE[1])), *batches("11112")[2:]]
    damaged = log_of(own, mock.AsyncMock(return_value=None), theirs, table="11112")
    damaged.before_swap, damaged.on_swap = mock.Mock(), mock.Mock()
    assert await mend(damaged) is None
    rest = own[3:] if compacted_offset == 3 else [padding(4, 5, 2)[0]]
    assert stored(damaged)[0] == b"".join([FIVE[2], *rest])
    assert stored(damaged, ".txnindex") == [b""]
    assert damaged.log.segments[0].fingerprint is not None
    damaged.before_swap.assert_called_once_with(compacted_offset)
    damaged.on_swap.assert_called_once_with(compacted_offset)


async def test_a_copy_does_not_count_if_its_source_compacts_meanwhile():
    async def ask(offset: int, max_bytes: int) -> Batches:
        return await source(FIVE[2:] if damaged.writing.locked() else FIVE)(offset, max_bytes)

    damaged = log_of([FIVE[0], bytes(len(FIVE[1])), *FIVE[2:]], ask, compacted_offset=3)
    assert await mend(damaged) is not None
    assert holes(damaged) == [(1, 2)]


def test_a_log_is_cut_at_its_first_divergence_unless_a_hole_comes_before():
    damaged, cuts = damaged_log("135"), []
    for offset in 2, 1, 2:
        damaged.diverges_at(offset)
        cuts.append(offset_to_cut(damaged))
    assert cuts == [None, 1, 1]


@pytest.mark.parametrize(
    "wrong", [FIVE[0], flipped(FIVE[1]), FIVE[1][:16] + b"\1" + FIVE[1][17:]], ids=range(3)
)
def test_a_response_ends_at_its_first_invalid_batch(wrong):
    answer = Batches(FIVE[0] + wrong + FIVE[2], 0, 0, 0, 3, 3, LOADED)
    assert [bytes(each) for each, _ in batches_in(answer)] == FIVE[:1]


def test_attempts_and_warnings_become_rarer():
    patience = Patience(100)
    assert [patience.next_pause_s() for _ in range(8)] == [0.05, 0.1, 0.2, 0.4, 0.8, 1.6, 2, 2]
    assert [*filter(patience.warnings.admit, range(100, 230))] == [103, 163, 223]


async def test_reading_our_own_batches_passes_offsets_that_no_segment_has():
    assert [bytes(each) async for each, _ in log_of(FIVE).own_batches(3, 7)] == FIVE[3:]


async def test_a_replica_that_falls_silent_leaves_the_copy_to_the_next():
    async def ask(offset: int, max_bytes: int) -> Batches | None:
        return await source(FIVE)(offset, max_bytes) if offset else None

    own = [FIVE[0], bytes(len(FIVE[1])), *FIVE[2:]]
    damaged = log_of(own, ask, source(FIVE), compacted_offset=3)
    damaged.unloaded = None
    assert await mend(damaged) is None


async def test_a_fingerprint_does_not_ask_for_lost_batches_that_are_deleted():
    damaged = log_of([FIVE[0], flipped(FIVE[1]), *FIVE[2:]], compacted_offset=5)
    damaged.log.segments[0].fingerprint = 1
    damaged.log.advance_start(2)
    assert await mend(damaged) is None
    assert stored(damaged)[0].endswith(b"".join(FIVE[2:]))


async def test_a_batch_without_a_witness_is_saved_before_its_segment_is_emptied():
    moved = batch(3, 1)
    files = SimulatedFiles(SimulatedDisk(), is_instant=True)
    files.make_directory(DIRECTORY)
    files.write_atomically(PATH, moved)
    unloaded, damage = (
        UnloadedLog(files, DIRECTORY, Confirmed(gaps=NO_GAPS), 0),
        CorruptLog(PATH, 0, ""),
    )
    run_through(unloaded.open(LogOptions(), damage, mock.Mock(side_effect=damage)))
    damaged = DamagedLog(
        files=files, log=unloaded.log, sources=[], epoch_at=unloaded.epoch_at, unloaded=unloaded
    )
    assert await mend(damaged) is None
    damaged.files = SimulatedFiles(crash(files.disk, Way.NOTHING, Random(0)))
    assert (stored(damaged, ".cut"), unloaded.log.size_bytes) == ([moved], 0)


@pytest.mark.parametrize("end_offset", [4, 5], ids=["before a batch", "at the end"])
async def test_a_partial_repair_that_leaves_a_batch_between_two_holes_is_not_repeated(end_offset):
    other = log_of([FIVE[0], flipped(FIVE[1]), FIVE[2], *map(flipped, FIVE[3:])])

    async def ask(offset: int, max_bytes: int) -> Batches:
        return read_batches(other.log, offset, max_bytes, LOADED, 5, 0)

    damaged = log_of([FIVE[0], bytes(len(b"".join(FIVE[1:end_offset]))), *FIVE[end_offset:]], ask)
    damaged.unloaded = None
    await mend(damaged)
    kept = stored(damaged, ".cut")
    await mend(damaged)
    assert stored(damaged, ".cut") == kept

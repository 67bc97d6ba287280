"""How the batches of a partition move the end of a read."""

import pytest

from minikafka.client.consume.partition_end import MAX_PASSES, LogOffsets, PartitionEnd
from minikafka.protocol.batch import CONTROL_BIT, TRANSACTIONAL_BIT, read_header
from minikafka.protocol.records import Record, build_batch

HEADER = read_header(build_batch([Record(0, 0, None, b"", ())]))
LOG = LogOffsets(last_stable=50, high_watermark=60)


def read(end: PartitionEnd, batches: str, log: LogOffsets = LOG, position: int = 0) -> int:
    """Pass on batches as a fetcher does, and return the end.

    `3-5` has these offsets, and `3-5?` has lost a record. `3:7` is of a committed transaction of
    producer 7, `3:7x` of an aborted one, and `3:7!` is a marker.
    """
    for text in batches.split():
        offsets, _, producer = text.rstrip("?x!").partition(":")
        first, last = int(offsets.split("-")[0]), int(offsets.split("-")[-1])
        header = HEADER._replace(
            base_offset=first,
            last_offset_delta=last - first,
            record_count=last - first + 1 - text.endswith("?"),
            attributes=bool(producer) * TRANSACTIONAL_BIT | text.endswith("!") * CONTROL_BIT,
            producer_id=int(producer or -1),
        )
        end.note(position, header, text[-1] in "x!", log)
        if first >= end.offset:
            break
        position = last + 1
    return end.offset


@pytest.mark.parametrize(
    ("batches", "expected"),
    [
        ("0-4 5-9 10-19", 10),
        ("0-4 5-9 15", 10),  # a gap beyond the end
        ("0-4 6-9", 50),
        ("2-9", 50),
        ("0-9?", 50),
        ("0-4 12", 50),
        ("0-3:1x 4:1! 5-8:1 9:1! 10", 10),
        ("0-8 9:1x 10:1x 11:1!", 10),
        ("0-8 9:1", 60),  # until the marker comes
        ("0-8 9:1 10 11:1 12:1! 13", 13),
        ("0-7 8:1 9:2 10:2! 11:1 12:1! 13", 13),
        ("0-8 9:1 10:2 11:1! 12:2 13:2!", 12),
        ("0-7 8:1 9:2 10:1! 11:1 12:2! 13:1!", 13),  # the next transaction of producer 1
        ("0-8 9:1 10:2 12:1! 13-50 51:2! 52", 52),  # The gap has moved the end beyond 10.
        ("0-8 9:1 11-59 60", 60),  # The cleaner has removed the marker.
    ],
)
def test_only_gaps_and_begun_transactions_move_the_end(batches, expected):
    assert read(PartitionEnd(10), batches) == expected
    assert read(PartitionEnd(10, is_fixed=True), batches) == 10


def test_a_read_of_uncommitted_records_waits_for_no_marker():
    assert read(PartitionEnd(10, is_committed=False), "0-8 9:1") == 10


@pytest.mark.parametrize(("stable", "expected"), [(5, 10), (-1, 60)])
def test_an_end_never_moves_back_and_needs_no_stable_offset(stable, expected):
    assert read(PartitionEnd(10), "1-4", LogOffsets(stable, 60)) == expected


def test_a_read_that_the_cleaner_keeps_overtaking_gives_up():
    end = PartitionEnd(100)
    for number in range(MAX_PASSES + 1):
        assert not end.is_outrun
        start = end._pass_end if number else 0
        for step in range(20):  # The gaps of one pass count once.
            first, stable = start + 2 * step, 100 * (number + 2) + step
            read(end, f"{first + 1}", LogOffsets(stable, stable), first)
    assert (end.is_outrun, end.offset) == (True, 100 * (MAX_PASSES + 1) + 19)


@pytest.mark.parametrize(
    ("batches", "deleted", "is_hole"),
    [
        ("", range(5), False),
        ("0-1:1x 2:1!", range(3, 5), False),
        ("0-2", range(3, 5), True),
        ("0-9", range(10, 15), False),
        ("5-7", range(5), False),  # after a seek or a rebalance
        ("5-7", range(6), True),
    ],
)
def test_deleted_offsets_are_a_hole_between_a_record_and_the_end(batches, deleted, is_hole):
    end = PartitionEnd(10)
    read(end, batches, position=int(batches[:1] or 0))
    end.note_deleted(deleted)
    assert end.hole == (deleted if is_hole else None)

"""Exercises of chapter 2: finding a segment, recovery, and retention."""

from collections.abc import Callable, Sequence

from ..checks.missing import expect


def exercise_1(find_segment: Callable[[Sequence[int], int], int]) -> None:
    """Check that `find_segment` returns the segment that contains an offset."""
    firsts = [0, 2400, 4100]
    for offset, expected in ((0, 0), (2399, 0), (2400, 2400), (4099, 2400), (9000, 4100)):
        found = find_segment(firsts, offset)
        expect(
            found == expected,
            f"For the segments {firsts} and offset {offset}, it returns {found}, not {expected}.",
            "Find the last name that is not greater than the offset. bisect_right can help.",
        )


def exercise_2(answers: tuple[int, int]) -> None:
    """Check the next offset, and the number of lost records, after a power failure."""
    next_offset, lost_records = answers
    expect(
        next_offset == 6,
        "The next record gets another offset.",
        "Recovery keeps the complete entries. How many of them are in 100 bytes?",
    )
    expect(
        lost_records == 4,
        "The number of lost records is wrong.",
        "All ten records were acknowledged. Does a part of an entry count?",
    )


def exercise_3(megabytes: int) -> None:
    """Check the size of a partition after retention."""
    expect(
        megabytes != 150,
        "The broker does not delete a part of a segment.",
        "It deletes whole segments, from the oldest one on.",
    )
    expect(
        megabytes == 190,
        "Another number of segments is deleted.",
        "The broker deletes a segment only if at least retention.bytes remain without it.",
    )

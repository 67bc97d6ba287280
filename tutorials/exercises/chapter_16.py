"""Exercises of chapter 16: deleted records, and retention."""

from ..checks.missing import expect


def exercise_1(offset: int) -> None:
    """Check where a group continues whose committed offset was deleted."""
    expect(
        offset == 70,
        f"The group does not continue at offset {offset}.",
        "Is its committed offset still in the log? The remaining records keep their offsets.",
    )


def exercise_2(days: int) -> None:
    """Check how long the first record of a segment stays."""
    expect(
        days == 8,
        f"The longest stay, in days, is not {days}.",
        "A segment is deleted when its newest record is older than retention.ms.",
    )

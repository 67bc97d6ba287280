"""Exercises of chapter 3: offsets of batches, their headers, and damage."""

from collections.abc import Callable
from io import BytesIO
from typing import BinaryIO

from ...protocol.records import Record, build_batch
from ..checks.missing import expect


def exercise_1(answers: tuple[int, int]) -> None:
    """Check the offsets of the last batch and of the next record."""
    last_batch, next_record = answers
    expect(
        last_batch == 14,
        "The last batch gets another offset.",
        "The offset of a batch is that of its first record, and each record needs one.",
    )
    expect(
        next_record == 19,
        "The next record gets another offset.",
        "Add the number of records in the last batch to its offset.",
    )


def exercise_2(count_records: Callable[[BinaryIO], int]) -> None:
    """Check that `count_records` returns the number of records in a log."""
    log, offset = b"", 10  # Retention has deleted the first records.
    for count in (3, 1, 5):
        records = [Record(offset + number, 0, None, b"fig", ()) for number in range(count)]
        log += build_batch(records)
        offset += count
    found = count_records(BytesIO(log))
    expect(
        found == 9,
        f"For a log with three batches and nine records, it returns {found}.",
        "Add the field count of the header of each batch. my_broker.header_of returns it.",
    )


def exercise_3(remaining: int) -> None:
    """Check the records that are left after damage in the middle of a log."""
    expect(
        remaining != 20,
        "The third batch is intact, but the log does not keep it.",
        "Where does read_entries stop, and what does recover do then?",
    )
    expect(
        remaining == 10,
        "Another number of records is left.",
        "The log keeps whole batches: those before the damaged one.",
    )

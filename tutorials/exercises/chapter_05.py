"""Tests of the exercises in chapter 5: sequence numbers and acknowledgements."""

from typing import Any

from ..checks.missing import expect, has_elements


def exercise_1(sequence_number: Any) -> None:
    """Check that `sequence_number` counts records, not batches, and does not count a retry."""
    expect(
        sequence_number != 3,
        "The next number is not 3.",
        "A producer numbers its records, not its batches.",
    )
    expect(
        sequence_number != 11,
        "The next number is not 11.",
        "The second attempt contains the same records, with the same numbers.",
    )
    expect(
        sequence_number == 8,
        f"The next number is not {sequence_number}.",
        "The first record has the number 0. Count the records of all batches.",
    )


def exercise_2(answer: Any) -> None:
    """Check the answer: acknowledged records are stored, and other ones may be."""
    certain, possible = answer
    expect(
        has_elements(certain, set(range(6))),
        f"The records that are certainly in the log are not {certain}.",
        "What does an acknowledgement promise?",
    )
    expect(
        has_elements(possible, set(range(6, 10))),
        f"The other records that may be in the log are not {possible}.",
        "The broker may have stored a record whose response did not arrive.",
    )


def exercise_3(decide: Any) -> None:
    """Check that `decide` appends the next batch, acknowledges old ones and refuses later ones."""
    for expected, sequence_number, right in (
        (0, 0, "append"),
        (6, 6, "append"),
        (6, 3, "acknowledge"),
        (6, 5, "acknowledge"),
        (6, 7, "refuse"),
        (6, 9, "refuse"),
    ):
        found = decide(expected, sequence_number)
        expect(
            found == right,
            f"decide({expected}, {sequence_number}) returns {found!r}, not {right!r}.",
            "A lower number than the expected one has arrived before.",
        )

"""Exercises of chapter 1: positions, crashes, and torn writes."""

import struct
from collections.abc import Callable
from io import BytesIO
from typing import BinaryIO

from ..checks.missing import expect, has_elements


def exercise_1(position: int) -> None:
    """Check the position of the third entry."""
    expect(
        position != len(b"teacoffee"),
        "This counts only the bodies.",
        "The offset and the length of each entry are in the file, too.",
    )
    expect(
        position == 12 + len(b"tea") + 12 + len(b"coffee"),
        "The entry starts at another position.",
        "Add the sizes of the entries before it: 12 bytes and the body.",
    )


def exercise_2(answers: tuple[set[str], set[str]]) -> None:
    """Check which records survive the end of a program, and which survive a power failure."""
    after_kill, after_power_failure = answers
    expect(
        has_elements(after_kill, {"a", "b"}),
        "Other records survive the end of the program.",
        "The page cache belongs to the operating system, and a buffer to the program.",
    )
    expect(
        has_elements(after_power_failure, {"a"}),
        "Other records are certain to survive a power failure.",
        "Only the disk keeps data without power.",
    )


def exercise_3(complete_bytes: Callable[[BinaryIO], int]) -> None:
    """Check that `complete_bytes` returns the size of the complete entries in a file."""
    bodies = (b"fig", b"apples", b"tea")
    whole = b"".join(struct.pack(">qi", at, len(body)) + body for at, body in enumerate(bodies))
    for size, expected in ((48, 48), (47, 33), (34, 33), (14, 0), (0, 0)):
        found = complete_bytes(BytesIO(whole[:size]))
        expect(
            found == expected,
            f"For the first {size} bytes of a log with entries of 15, 18 and 15 bytes, it returns "
            f"{found}, not {expected}.",
            "Which entries does read_entries return, and how many bytes does each one take?",
        )

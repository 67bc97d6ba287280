"""Tests of the exercises in chapter 4: frames, versions and addresses."""

from typing import Any

from ..checks.missing import expect


def exercise_1(split_frames: Any) -> None:
    """Check that `split_frames` finds messages in data that arrives in pieces."""
    data = b"\0\0\0\3abc" + b"\0\0\0\0" + b"\0\0\0\2de"
    for length, messages, left in (
        (len(data), [b"abc", b"", b"de"], b""),
        (len(data) - 1, [b"abc", b""], b"\0\0\0\2d"),
        (11, [b"abc", b""], b""),
        (9, [b"abc"], b"\0\0"),
        (0, [], b""),
    ):
        expected = messages, left
        found = split_frames(data[:length])
        expect(
            found == expected,
            f"split_frames({data[:length]}) returns {found}, not {expected}.",
            "While the data has four bytes and the message after them, cut both off.",
        )


def exercise_2(choose_version: Any) -> None:
    """Check that `choose_version` returns the highest version that both sides know."""
    for client, broker, expected in (
        ((0, 13), (4, 4), 4),
        ((3, 9), (0, 11), 9),
        ((0, 2), (3, 13), None),
        ((5, 8), (0, 4), None),
    ):
        found = choose_version(client, broker)
        expect(
            found == expected,
            f"choose_version({client}, {broker}) returns {found}, not {expected}.",
            "Take the lower one of the two last versions. Do both sides know it?",
        )


def exercise_3(address: Any) -> None:
    """Check the address to which clients connect: that in the Metadata response."""
    expect(
        address in ("127.0.0.1:9092", "localhost:9092", ("127.0.0.1", 9092), ("localhost", 9092)),
        f"The client does not connect to {address}.",
        "The client uses the bootstrap server only to ask for metadata. Which address is in it?",
    )

"""Exercises of chapter 8: the high watermark, acknowledgements, and truncation."""

from collections.abc import Callable

from ..checks.missing import expect


def exercise_1(answers: tuple[int, int, int]) -> None:
    """Check the high watermark while two followers fail."""
    with_all, without_3, without_2_and_3 = answers
    expect(
        with_all == 6,
        "The number with three in-sync replicas is different.",
        "Consumers read the records that all in-sync replicas have.",
    )
    expect(
        without_3 == 10,
        "The number without follower 3 is different.",
        "Only the leader and follower 2 count now.",
    )
    expect(
        without_2_and_3 == 10,
        "The number without both followers is different.",
        "Compare the number of in-sync replicas with min.insync.replicas.",
    )


def exercise_2(answers: tuple[float, float]) -> None:
    """Check the time until a record is acknowledged."""
    acks_1_ms, acks_all_ms = answers
    expect(
        acks_1_ms != 2,
        "With acks=1, the full broker does not wait for its disk.",
        "Look at the cell that slows down the flushes.",
    )
    expect(
        acks_1_ms == 1,
        "With acks=1, the record is acknowledged at another time.",
        "The leader does not wait for the followers.",
    )
    expect(
        acks_all_ms != 3,
        "With acks=all, two copies are not enough here.",
        "min.insync.replicas says when the leader rejects records, not how long it waits.",
    )
    expect(
        acks_all_ms == 10,
        "With acks=all, the record is acknowledged at another time.",
        "The leader waits for all in-sync replicas.",
    )


def exercise_3(first_different: Callable[[list[int], list[int]], int | None]) -> None:
    """Check that `first_different` returns where an old leader starts to delete its records."""
    for old, new, expected in (
        ([0, 0, 0, 0], [0, 0, 0, 1, 1], 3),
        ([0, 0, 1, 1, 1], [0, 0, 2], 2),
        ([0, 1, 1], [0, 0, 0, 2], 1),
        ([0], [1], 0),
        ([], [0], 0),
        ([0, 0], [0, 0, 1], 2),
        ([0, 0, 0], [0, 0], 2),
    ):
        found = first_different(old.copy(), new.copy())
        expect(
            found == expected,
            f"first_different({old}, {new}) returns {found}, not {expected}.",
            "Compare the epochs from offset 0 on, up to the end of the shorter log.",
        )

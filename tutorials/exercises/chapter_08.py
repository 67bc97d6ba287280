"""Exercises of chapter 8: the high watermark, acknowledgements, and min.insync.replicas."""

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


def exercise_3(answers: tuple[int, int]) -> None:
    """Check the failures that five replicas tolerate with min.insync.replicas=2."""
    brokers_down, failed_disks = answers
    expect(
        brokers_down == 3,
        f"The number of brokers is not {brokers_down!r}.",
        "How many replicas must be in sync, so that the leader accepts a record?",
    )
    expect(
        failed_disks == 1,
        f"The number of disks is not {failed_disks!r}.",
        "Followers can fall behind at any time. How many copies does a record have at least?",
    )

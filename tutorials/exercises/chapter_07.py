"""Exercises of chapter 7: assignments, idle members, and late commits."""

from collections.abc import Callable

from ..checks.missing import expect, has_elements


def exercise_1(assign: Callable[[list[str], list[int]], dict[str, list[int]] | None]) -> None:
    """Check that `assign` divides the partitions between the members."""
    for size, partitions in ((1, [0, 1]), (2, [0, 1, 2]), (3, [0, 1]), (3, [0, 1, 2, 3, 4])):
        members = ["ann", "ben", "cat"][:size]
        found = assign(members.copy(), partitions.copy())
        problem = f"assign({members}, {partitions}) returns {found}."
        shares = [(found or {}).get(member, []) for member in members]
        expect(
            sorted(partition for share in shares for partition in share) == partitions,
            problem,
            "Return a dictionary. Each partition must be in the list of exactly one member.",
        )
        sizes = [len(share) for share in shares]
        expect(
            max(sizes) - min(sizes) <= 1,
            problem,
            "Give one partition to each member in turn, until all are assigned.",
        )


def exercise_2(records_per_second: float) -> None:
    """Check how many records per second ten consumers process with six partitions."""
    expect(
        records_per_second != 1000,
        "This would need ten members that all have a partition.",
        "Each partition belongs to one member at a time.",
    )
    expect(
        records_per_second == 600,
        "The group processes another number of records per second.",
        "Count the members that have a partition.",
    )


def exercise_3(answers: tuple[int, set[int]]) -> None:
    """Check the answers about the late commit of a member that was removed."""
    committed_offset, processed_twice = answers
    expect(
        committed_offset != 7,
        "The commit of a removed member does not count.",
        "The coordinator no longer knows ann's member id.",
    )
    expect(
        committed_offset == 9,
        "The group has another committed offset.",
        "Find the last commit that the coordinator accepts.",
    )
    expect(
        has_elements(processed_twice, {5, 6}),
        "Other records were processed twice.",
        "Compare the records that ann processed with those that ben processed.",
    )

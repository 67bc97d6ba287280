"""The exercises that notebooks copied before version 0.7.0 have under the same numbers.

They ask for a function. Today's exercises with these numbers do not, which tells them apart.
"""

from collections.abc import Callable
from itertools import product
from typing import Any, Final

from ..checks.missing import expect


def _first_different(first_different: Callable[[list[int], list[int]], int | None]) -> None:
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


def _may_vote(may_vote: Callable[..., Any]) -> None:
    """Check that `may_vote` compares the logs of a voter and a candidate correctly."""
    logs: tuple[list[int], ...] = ([1], [1, 1], [1, 2, 2], [1, 3], [1, 1, 1, 1], [1, 1, 4], [])
    for own, candidate in product(logs, repeat=2):
        answer = may_vote(list(own), list(candidate))
        newest = [log[-1] if log else 0 for log in (candidate, own)]
        expected = (newest[0], len(candidate)) >= (newest[1], len(own))
        expect(
            answer is not None and bool(answer) == expected,
            f"may_vote({own}, {candidate}) returns {answer!r}.",
            "Compare the epochs of the last records first. A log can be empty.",
        )


def _new_leader(new_leader: Callable[..., Any]) -> None:
    """Check that `new_leader` returns the leader that a controller chooses."""
    for replicas, in_sync, alive, expected in (
        ([1, 2, 3], {1, 2, 3}, {2, 3}, 2),
        ([3, 1, 2], {1, 2, 3}, {1, 2}, 1),
        ([1, 2, 3], {1, 3}, {2, 3}, 3),
        ([1, 3, 2], {1, 2, 3}, {2, 3}, 3),
        ([1, 2, 3], {1}, {2, 3}, None),
    ):
        answer = new_leader(replicas, in_sync, alive)
        expect(
            answer == expected,
            f"new_leader({replicas}, {in_sync}, {alive}) returns {answer!r}, not {expected}.",
            "Of the replicas that may lead, the first one in the list does.",
        )


REPLACED: Final[dict[str, Any]] = {"8.3": _first_different, "9.2": _may_vote, "10.3": _new_leader}

"""The work of a check must be nearly proportional to the length of the history."""

import sys

import pytest

from minikafka.history.check import check
from minikafka.history.event import Event

from .scenes import Row, begins, ends, history

SMALL, LARGE = 128, 1_024
LIMIT = 10
"""Maximum ratio of the work for eight times the operations; 64 would be quadratic."""


def long_history(operations: int, *, is_wrong: bool) -> list[Event]:
    """Return a history of eight senders and readers; wrong readers skip and repeat records."""
    rows: list[list[Row]] = []
    for n in range(operations // 16):
        for process in range(8):
            key = f"x-{process}"
            rows.append(begins(process, "send", [(key, n, None)]))
            rows.append(ends(process, "send", sends=[(key, n, n)]))
            rows.append(begins(8 + process, "poll"))
            got = [] if is_wrong and n % 2 else [(n, n), (n, n)] if is_wrong else [(n, n)]
            rows.append(ends(8 + process, "poll", reads={key: got}))
    return history(*rows)


def lines_run_for(events: list[Event]) -> int:
    """Return how many lines of Python a check runs, which does not vary as its time does."""
    lines = 0

    def count(*_):
        nonlocal lines
        lines += 1
        return count

    before = sys.gettrace()
    sys.settrace(count)
    try:
        check(events)
    finally:
        sys.settrace(before)
    return lines


@pytest.mark.parametrize("is_wrong", [False, True])
def test_the_work_is_nearly_proportional_to_the_operations(is_wrong):
    small, large = (long_history(each, is_wrong=is_wrong) for each in (SMALL, LARGE))
    assert check(large).is_valid is not is_wrong
    assert lines_run_for(large) < LIMIT * lines_run_for(small)

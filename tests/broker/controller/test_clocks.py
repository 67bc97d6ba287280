"""The time on which the clocks of a cluster agree."""

import pytest

from minikafka.broker.controller.clocks import MAX_REPORT_AGE_MS, UNKNOWN_TIME, Clocks

RIGHT = 1_700_000_000_000
WRONG = RIGHT + 86_400_000


def reported(*times_ms: int | None) -> Clocks:
    clocks = Clocks()
    for broker_id, time_ms in enumerate(times_ms, 1):
        clocks.note(broker_id, time_ms, 0)
    return clocks


@pytest.mark.parametrize(
    ("members", "times_ms", "expected"),
    [
        (1, [WRONG], WRONG),
        (2, [WRONG, RIGHT], UNKNOWN_TIME),
        (3, [WRONG], UNKNOWN_TIME),
        (3, [WRONG, RIGHT], UNKNOWN_TIME),
        (3, [RIGHT, RIGHT + 9], RIGHT),
        (3, [WRONG, RIGHT, RIGHT], RIGHT),
        (3, [0, RIGHT, RIGHT], RIGHT),
        (3, [0, RIGHT, WRONG], UNKNOWN_TIME),
        (4, [0, RIGHT, RIGHT, RIGHT], RIGHT),
        (3, [RIGHT, None, None], RIGHT),
        (3, [RIGHT, None], RIGHT),
        (3, [RIGHT, WRONG, None], UNKNOWN_TIME),
        (3, [None, None], UNKNOWN_TIME),
    ],
)
def test_the_time_needs_a_majority(members, times_ms, expected):
    assert reported(*times_ms).agreed_time_ms(members, 0) == expected


def test_reports_advance_with_the_time_until_they_are_too_old():
    clocks = reported(RIGHT, RIGHT, RIGHT)
    assert clocks.agreed_time_ms(3, 500) == RIGHT + 500
    clocks.note(1, RIGHT + MAX_REPORT_AGE_MS + 1, MAX_REPORT_AGE_MS + 1)
    assert clocks.agreed_time_ms(3, MAX_REPORT_AGE_MS + 1) == UNKNOWN_TIME


def test_nodes_on_a_laptop_that_has_slept_do_not_get_the_time_from_before():
    clocks = reported(RIGHT, RIGHT, RIGHT)
    clocks.note(1, WRONG, 0)
    assert clocks.agreed_time_ms(3, 0) == UNKNOWN_TIME
    clocks.note(2, WRONG, 0)
    assert clocks.agreed_time_ms(3, 0) == WRONG

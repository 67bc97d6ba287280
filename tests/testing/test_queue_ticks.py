"""Which ticks the advances of a test's clock give, for each time at which the test may run."""

from datetime import UTC, datetime
from itertools import accumulate, pairwise

import pytest

from minikafka.tasks.timing import Cron, Interval, latest_tick, ticks_between
from minikafka.testing.queue_ticks import ORIGIN_MS, ScheduleTicks

HOUR, DAY = 3_600_000, 86_400_000
MONDAY_NOON = int(datetime(2024, 1, 1, 12, tzinfo=UTC).timestamp() * 1000)
FRIDAY_NOON = MONDAY_NOON + 4 * DAY
WORKDAYS = Cron("0 6 * * 1-5", UTC)


def ticks_of(timing, began_ms, advances_ms, **options) -> dict[int, int]:
    """Return the ticks, by the time at which each is sent."""
    state, start_ms, ticks = ScheduleTicks(), timing.after(ORIGIN_MS - 1), {}
    for before_ms, ahead_ms in pairwise(accumulate(advances_ms, initial=0)):
        state.advance(timing, start_ms + before_ms, start_ms + ahead_ms)
        if tick_ms := state.take(timing, began_ms + ahead_ms, **options):
            ticks[began_ms + ahead_ms] = tick_ms
    return ticks


@pytest.mark.parametrize("days", ["1-5", "1-6", "6,0", "1,3,5"])
@pytest.mark.parametrize("weekday", range(7))
def test_daily_advances_leave_out_no_tick_and_give_none_from_the_future(days, weekday):
    timing = Cron(f"0 6 * * {days}", UTC)
    sent = ticks_of(timing, MONDAY_NOON + weekday * DAY, [DAY] * 21)
    ticks = list(sent.values())
    assert ticks == ticks_between(timing, ticks[0] - 1, ticks[-1])
    assert all(tick_ms <= now_ms for now_ms, tick_ms in sent.items())


def test_a_due_tick_waits_for_the_end_of_a_weekend():
    sent = ticks_of(WORKDAYS, FRIDAY_NOON, [DAY] * 10)
    assert [(each - FRIDAY_NOON) // DAY for each in sent] == [1, 3, 4, 5, 7, 10]


@pytest.mark.parametrize(
    ("timing", "advance_ms"),
    [
        (Interval(DAY), 36 * HOUR),
        (Cron("0 6 * * *", UTC), 31 * HOUR),
        (Cron("0 0 20 * *", UTC), 45 * DAY),
    ],
)
def test_an_even_schedule_always_gives_its_latest_tick(timing, advance_ms):
    sent = ticks_of(timing, MONDAY_NOON, [advance_ms] * 8)
    assert [latest_tick(timing, each) for each in sent] == list(sent.values())
    assert len(sent) == 8


@pytest.mark.parametrize(("last_days", "is_travelling"), [(2, False), (1, True)])
def test_an_outage_or_a_travelling_test_gives_the_latest_tick(last_days, is_travelling):
    advances_ms = [DAY] * 6 + [last_days * DAY]
    sent = ticks_of(WORKDAYS, FRIDAY_NOON, advances_ms, is_travelling=is_travelling)
    assert max(sent.values()) == FRIDAY_NOON + 7 * DAY - 6 * HOUR

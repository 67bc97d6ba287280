"""The clock of a tested broker, and the timers that follow it."""

import asyncio

import pytest

from minikafka.testing.node.clock import AdjustableClock, GroupTimers

from ...support.waiting import DEADLINE_S

HOUR_S = 3600.0


async def nothing():
    """Wait for no writes."""


@pytest.fixture
def clock(tmp_path):
    return AdjustableClock(str(tmp_path))


async def test_each_timer_runs_in_order_and_sees_the_time_at_which_it_is_due(clock):
    timers, seen = GroupTimers(clock), []
    began_s, began_ms = timers.time(), clock.now_ms()

    def note(name):
        minutes = (timers.time() - began_s) / 60, (clock.now_ms() - began_ms) / 60_000
        seen.append((name, *map(round, minutes)))
        if name == "first":
            timers.call_later(HOUR_S / 2, note, "follows from the first")

    timers.call_later(2 * HOUR_S, note, "second")
    timers.call_later(HOUR_S, note, "first")
    timers.call_later(HOUR_S, note, "cancelled").cancel()
    timers.call_later(30 * HOUR_S, note, "not due")
    await timers.advance(25 * HOUR_S, nothing)
    assert seen == [
        ("first", 60, 60),
        ("follows from the first", 90, 90),
        ("second", 120, 120),
    ]
    assert timers.time() - began_s == pytest.approx(25 * HOUR_S, abs=60)


async def test_timers_also_run_in_real_time_before_and_after_an_advance(clock):
    timers = GroupTimers(clock)
    for _ in range(2):
        due = asyncio.Event()
        timers.call_later(0.01, due.set)
        await due.wait()
        await timers.advance(HOUR_S, nothing)


async def test_timers_run_in_time_after_the_clock_was_set(clock):
    timers, due = GroupTimers(clock), asyncio.Event()
    timers.call_later(45, due.set).cancel()
    timers.set_ahead(HOUR_S)
    timers.call_later(0.01, due.set)
    await asyncio.wait_for(due.wait(), DEADLINE_S)


def test_the_clock_keeps_its_time_for_the_next_start(clock, tmp_path):
    clock.set_ahead(HOUR_S)
    ahead_ms = AdjustableClock(str(tmp_path)).now_ms() - clock.real_ms()
    assert ahead_ms == pytest.approx(HOUR_S * 1000, abs=60_000)

"""Quantiles of durations."""

import pytest

from minikafka.monitoring.durations import WINDOW_S, Durations


def test_a_quantile_is_at_most_a_quarter_too_high():
    durations = Durations()
    for milliseconds in range(1, 101):
        durations.add(milliseconds / 1000)
    median_s, p99_s = durations.quantiles_s([0.5, 0.99], now_s=0)
    assert 0.050 <= median_s <= 0.050 * 1.25
    assert 0.099 <= p99_s <= 0.099 * 1.25
    assert (durations.count, durations.total_s) == (100, pytest.approx(5.05))


@pytest.mark.parametrize("duration_s", [0, 1e-9, 1e9])
def test_any_duration_can_be_counted(duration_s):
    durations = Durations()
    durations.add(duration_s)
    assert len(durations.quantiles_s([0.5], now_s=0)) == 1


def test_quantiles_forget_old_durations_and_totals_do_not():
    durations = Durations()
    durations.add(10)
    assert durations.quantiles_s([0.5], now_s=WINDOW_S)[0] >= 10
    durations.add(0.001)
    durations.add(0.001)
    assert durations.quantiles_s([0.99], now_s=1.5 * WINDOW_S)[0] >= 10
    assert durations.quantiles_s([0.99], now_s=2 * WINDOW_S)[0] >= 10
    assert durations.quantiles_s([0.99], now_s=3 * WINDOW_S)[0] < 0.002
    assert durations.quantiles_s([0.99], now_s=4 * WINDOW_S) == []
    assert durations.count == 3

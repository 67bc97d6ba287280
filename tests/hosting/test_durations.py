"""Quantiles of durations."""

from random import Random

import pytest

from minikafka.hosting.durations import BUCKETS, WINDOW_S, Durations


def test_a_quantile_is_at_most_5_percent_too_high():
    durations = Durations()
    for milliseconds in range(1, 101):
        durations.add(milliseconds / 1000)
    median_s, p99_s = durations.quantiles_s([0.5, 0.99], now_s=0)
    assert 0.050 <= median_s <= 0.050 * 1.05
    assert 0.099 <= p99_s <= 0.099 * 1.05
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


@pytest.mark.parametrize("percent", [1, 50, 90, 99, 99.9, 100])
def test_percentiles_are_accurate_within_5_percent(percent):
    random = Random(3)
    values = [random.lognormvariate(-6, 2) for _ in range(10_000)]
    durations = Durations()
    for value in values:
        durations.add(value)
    exact_ms = sorted(values)[round(len(values) * percent / 100) - 1] * 1000
    assert exact_ms <= durations.percentile_ms(percent) * 1.0001 <= exact_ms * 1.06
    assert durations.average_ms == pytest.approx(sum(values) * 1000 / len(values))


def test_extreme_durations_are_counted():
    durations = Durations()
    for value in (0.0, -1e-9, 1e-12, 1e9):
        durations.add(value)
    assert durations.count == 4
    assert durations.percentile_ms(100) == 1e12
    assert durations.percentile_ms(25) < 0.01
    assert len(durations._buckets) == BUCKETS


def test_statistics_without_durations_are_0():
    assert Durations().average_ms == Durations().percentile_ms(99) == 0.0


@pytest.mark.parametrize("percent", [0, -1, 101])
def test_a_percentile_outside_0_to_100_is_refused(percent):
    with pytest.raises(ValueError, match="must be above 0"):
        Durations().percentile_ms(percent)

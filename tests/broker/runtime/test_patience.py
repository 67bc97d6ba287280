"""The time limit of an attempt depends on how long the last one took."""

import pytest

from minikafka.broker.runtime.patience import Patience


@pytest.mark.parametrize(("took_ms", "limit_ms"), [(0, 100), (50, 100), (51, 900), (100, 900)])
def test_an_attempt_gets_more_time_if_the_last_one_used_over_half_of_the_usual(took_ms, limit_ms):
    patience = Patience(100)
    assert patience.limit_ms(900, 0) == 100
    patience.note(0, 500)
    patience.note(500, 500 + took_ms)
    assert patience.limit_ms(900, 10**9) == limit_ms


def test_a_slow_attempt_can_be_forgotten():
    patience = Patience(100, memory_ms=1000)
    patience.note(0, 100)
    assert [patience.limit_ms(900, now_ms) for now_ms in (1099, 1100)] == [900, 100]

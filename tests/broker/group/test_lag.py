"""The lag that the broker reports."""

from minikafka.broker.group.lag import lag_of


def test_finished_records_do_not_count():
    assert lag_of(4, 10, finished_count=0) == 6
    assert lag_of(4, 10, finished_count=2) == 4


def test_the_lag_is_0_if_the_log_ends_before_the_offset():
    assert lag_of(50, 10, finished_count=0) == 0

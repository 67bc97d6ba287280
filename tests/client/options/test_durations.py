"""The durations of a worker and of a delayed record may be timedeltas."""

from datetime import timedelta

import pytest

from minikafka import Consumer, Worker
from minikafka.client.delay.steps import due_time_ms

NAMES = "retry_backoff_ms retry_backoff_max_ms handler_timeout_s stop_timeout_s commit_interval_ms"


def settings_with(**options):
    return Worker(Consumer("orders", group_id="billing"), print, **options)._work_settings


def test_a_worker_converts_each_timedelta_to_the_unit_of_its_option():
    found = settings_with(**dict.fromkeys(NAMES.split(), timedelta(minutes=1)))
    assert (found.handler_timeout_s, found.stop_timeout_s, found.commit_interval_s) == (60,) * 3
    assert (found.backoff.first_s, found.backoff.max_s) == (60, 60)
    with pytest.raises(ValueError, match="commit_interval_ms"):
        settings_with(commit_interval_ms=timedelta(minutes=-1))


def test_a_delay_may_be_a_timedelta():
    assert due_time_ms(timedelta(minutes=1), None, 1.0) == 61_000

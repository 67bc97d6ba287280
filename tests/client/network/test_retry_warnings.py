"""Which retried errors are logged, and when."""

from collections.abc import Callable

import pytest

from minikafka import CannotConnect, ErrorCode, KafkaError, KafkaTimeout
from minikafka.client.network.retry_warnings import (
    FORGET_AFTER_MS,
    GRACE_MS,
    LOG_EVERY_MS,
    MAX_PROBLEMS,
    RetryWarnings,
)

MOVED = KafkaError.of(ErrorCode.NOT_LEADER_OR_FOLLOWER)
BROKEN = KafkaError.of(ErrorCode.UNKNOWN_SERVER_ERROR)
DENIED = KafkaError.of(ErrorCode.TOPIC_AUTHORIZATION_FAILED)
REFUSED = CannotConnect("refused")

type Step = Callable[[RetryWarnings, int], str | None]


def failing(error: KafkaError, where: str = "t-0", client: int = 1) -> Step:
    return lambda warnings, now_ms: warnings.request_failed(now_ms, client, "Fetch", where, error)


def unreachable(address: str) -> Step:
    def step(warnings: RetryWarnings, now_ms: int) -> str | None:
        warnings.connection_failed(now_ms)
        return warnings.broker_unreachable(now_ms, "a:1,b:1", address, REFUSED)

    return step


def responding(warnings: RetryWarnings, now_ms: int) -> str | None:
    return warnings.metadata_arrived(now_ms, "a:1,b:1")


def logged_at(warnings: RetryWarnings, seconds: range, *steps: Step) -> list[int]:
    """Take all steps in each of these seconds; return the time of each line."""
    return [now_s for now_s in seconds for step in steps if step(warnings, now_s * 1000)]


OUTAGE = unreachable("a:1"), unreachable("b:1"), failing(MOVED), failing(KafkaTimeout(), "t-1", 2)


def test_an_outage_has_a_warning_a_reminder_each_minute_and_an_end():
    warnings = RetryWarnings()
    assert logged_at(warnings, range(140), *OUTAGE) == [10, 70, 130]
    assert logged_at(warnings, range(140, 145), responding, *OUTAGE[1:], responding) == [140]
    assert logged_at(warnings, range(160, 175), *OUTAGE) == [170]


def test_the_end_of_an_outage_is_logged_with_its_length():
    warnings = RetryWarnings()
    logged_at(warnings, range(100, 125), *OUTAGE)
    assert "25" in (responding(warnings, 125_000) or "").split()


def test_restarts_that_are_over_in_time_are_not_logged():
    warnings = RetryWarnings()
    for start_s in 0, 20, 40:
        assert logged_at(warnings, range(start_s, start_s + 9), *OUTAGE) == []
        assert logged_at(warnings, range(start_s + 9, start_s + 14), responding, *OUTAGE[2:]) == []


def test_one_unreachable_broker_is_logged_without_its_effects():
    warnings = RetryWarnings()
    assert logged_at(warnings, range(80), *OUTAGE[1:], responding) == [10, 70]
    assert not warnings.is_lost(80_000)
    assert warnings.broker_reached("a:1") is None
    assert "b:1" in (warnings.broker_reached("b:1") or "")
    assert warnings.broker_reached("b:1") is None


def test_each_unreachable_broker_is_logged():
    steps = unreachable("a:1"), unreachable("b:1"), responding
    assert logged_at(RetryWarnings(), range(20), *steps) == [10, 10]


def test_the_cluster_counts_as_lost_until_its_old_requests_have_failed():
    warnings = RetryWarnings()
    assert not warnings.is_lost(0)
    logged_at(warnings, range(5), *OUTAGE)
    assert warnings.is_lost(5000)
    responding(warnings, 5000)
    assert [warnings.is_lost(5000 + GRACE_MS + each) for each in (-1, 0)] == [True, False]


def test_a_caller_can_ignore_a_connection_that_has_only_just_broken():
    warnings = RetryWarnings()
    warnings.connection_failed(0)
    assert warnings.is_lost(0)
    assert not warnings.is_lost(5000, least_ms=3000)
    warnings.connection_failed(3000)
    assert warnings.is_lost(3000, least_ms=3000)


def test_a_failure_that_no_client_has_followed_up_is_forgotten():
    warnings = RetryWarnings()
    warnings.connection_failed(0)
    assert warnings.is_lost(FORGET_AFTER_MS)
    assert not warnings.is_lost(FORGET_AFTER_MS + 1)
    assert logged_at(warnings, range(100, 109), *OUTAGE) == []


def test_leaders_that_stay_unavailable_are_logged_together():
    steps = failing(MOVED), failing(MOVED, "t-1", client=2)
    assert logged_at(RetryWarnings(), range(80), *steps) == [10, 70]


def test_a_request_that_always_breaks_its_connection_is_logged():
    def broken(warnings: RetryWarnings, now_ms: int) -> str | None:
        warnings.connection_failed(now_ms)
        return failing(KafkaError.of(ErrorCode.NETWORK_EXCEPTION))(warnings, now_ms)

    assert logged_at(RetryWarnings(), range(100), broken, responding) == [30, 90]


def test_leaders_that_move_now_and_then_are_not_logged():
    assert logged_at(RetryWarnings(), range(0, 100, 5), failing(MOVED)) == []


def test_requests_that_keep_timing_out_are_logged():
    assert logged_at(RetryWarnings(), range(0, 100, 30), failing(KafkaTimeout())) == [30, 90]


@pytest.mark.parametrize(("error", "first_s"), [(DENIED, 1), (BROKEN, 0)])
def test_an_outage_hides_no_other_error(error, first_s):
    times = logged_at(RetryWarnings(), range(65), *OUTAGE, failing(error))
    assert times == [first_s, 10, first_s + 60]


def test_other_errors_are_logged_once_for_a_client_and_once_for_a_partition():
    warnings, storage = RetryWarnings(), KafkaError.of(ErrorCode.KAFKA_STORAGE_ERROR)
    steps = {
        failing(BROKEN, "a-0", client=1): True,
        failing(BROKEN, "a-1", client=1): False,
        failing(BROKEN, "a-0", client=2): False,
        failing(BROKEN, "b-0", client=2): True,
        failing(storage, "a-0", client=1): True,
    }
    assert [step(warnings, 0) is not None for step in steps] == list(steps.values())


def test_an_error_that_returns_much_later_counts_as_new():
    assert logged_at(RetryWarnings(), range(0, 300, 61), failing(DENIED)) == []


def test_concurrent_transactions_are_normal():
    error = KafkaError.of(ErrorCode.CONCURRENT_TRANSACTIONS)
    assert logged_at(RetryWarnings(), range(20), failing(error)) == []


def test_more_problems_than_the_table_holds_are_still_logged():
    warnings = RetryWarnings()
    steps = [failing(DENIED, f"t-{number}") for number in range(2 * MAX_PROBLEMS)]
    assert logged_at(warnings, range(3), *steps) == [1]
    assert logged_at(warnings, range(100, 103), failing(DENIED, "new-0")) == [101]


def test_past_warnings_do_not_pile_up_in_memory():
    warnings, sizes = RetryWarnings(), set()
    for number in range(3):
        assert failing(BROKEN, f"t-{number}", client=number)(warnings, number * LOG_EVERY_MS)
        sizes.add(len(warnings._quiet_until_ms))
    assert len(sizes) == 1

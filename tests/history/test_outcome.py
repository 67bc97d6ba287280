"""Tests of the outcome that follows from the errors of an operation."""

import pytest

from minikafka.history.outcome import outcome_of


@pytest.mark.parametrize(
    "error",
    [
        "NOT_ENOUGH_REPLICAS",
        "OUT_OF_ORDER_SEQUENCE_NUMBER",
        "INVALID_PRODUCER_EPOCH",
        "MESSAGE_TOO_LARGE",
        "TOPIC_AUTHORIZATION_FAILED",
        "CONNECTION_REFUSED",
    ],
)
def test_errors_before_the_append_mean_fail(error):
    assert outcome_of([error]) == "fail"


@pytest.mark.parametrize(
    "error",
    [
        "REQUEST_TIMED_OUT",
        "NETWORK_EXCEPTION",
        "NOT_ENOUGH_REPLICAS_AFTER_APPEND",
        "KAFKA_STORAGE_ERROR",
        "NOT_LEADER_OR_FOLLOWER",
        "AN_ERROR_OF_THE_FUTURE",
    ],
)
def test_all_other_errors_mean_info(error):
    assert outcome_of([error]) == "info"


def test_an_acknowledged_attempt_means_ok():
    assert outcome_of([None]) == "ok"
    assert outcome_of(["NOT_LEADER_OR_FOLLOWER", None]) == "ok"


def test_one_attempt_with_unknown_outcome_means_info():
    assert outcome_of(["NOT_LEADER_OR_FOLLOWER", "NOT_ENOUGH_REPLICAS"]) == "info"
    assert outcome_of(["NOT_ENOUGH_REPLICAS", "NOT_ENOUGH_REPLICAS"]) == "fail"
    assert outcome_of([]) == "info"

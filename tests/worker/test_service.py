"""The consumer of a worker that runs as a service."""

import logging
from unittest import mock

import pytest

from minikafka import Tasks, TopicPartition
from minikafka.worker import service


@pytest.mark.parametrize(
    ("stop_s", "session_s", "rejoin_s"), [(1, None, 360), (900, 45, 960), (1, 600, 660)]
)
def test_the_group_waits_longer_than_the_worker_does(stop_s, session_s, rejoin_s):
    with mock.patch.object(service, "Consumer") as consumer:
        service.service_consumer(["t"], {}, "classic", stop_s, session_s)
    options = consumer.call_args.kwargs
    assert options["max_poll_interval_ms"] == 1000 * rejoin_s
    assert options.get("session_timeout_ms") == (session_s and 1000 * session_s)
    assert options["partition_assignment_strategy"] == "cooperative-sticky"


def test_many_slots_raise_the_records_in_flight():
    assert [service.default_max_in_flight(Tasks(each)) for each in (10, 500)] == [1000, 1500]


@pytest.mark.parametrize("end", ["on_partitions_revoked", "on_partitions_lost"])
def test_a_worker_says_once_that_it_has_no_partition(caplog, end):
    caplog.set_level(logging.INFO, service.log.name)
    listener, own = service._AssignmentLog(), {TopicPartition("t", 0)}
    for assigned in set(), set(), own, set():
        listener.on_partitions_assigned(assigned)
    getattr(listener, end)(own)
    listener.on_partitions_assigned(set())
    assert [each.args for each in caplog.records] == [(), ("t-0",), ("t-0",), ()]

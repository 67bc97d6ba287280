"""The clients of a process share the warnings about a cluster."""

from collections.abc import Callable, Iterator
from unittest import mock

import pytest

from minikafka import CannotConnect, WrongCredentials
from minikafka.client.network.retry_log import RetryLog, is_cluster_lost


@pytest.fixture
def clock() -> mock.Mock:
    """The time in ms."""
    return mock.Mock(return_value=0)


@pytest.fixture
def client(clock) -> Iterator[Callable[..., RetryLog]]:
    """Opens the log of a client, given the hosts of its bootstrap server and of the brokers."""
    logs: list[RetryLog] = []

    def open_log(server: str, *brokers: str) -> RetryLog:
        logs.append(RetryLog(clock, [(server, 1)]))
        logs[-1].open((each, 1) for each in brokers)
        return logs[-1]

    yield open_log
    for each in logs:
        each.close()


def fail(clock: mock.Mock, *logs: RetryLog) -> None:
    """Let these clients get no metadata for 20 s."""
    for clock.return_value in range(0, 20_000, 1000):
        for each in logs:
            each.note_metadata(CannotConnect("refused"))


def test_each_cluster_is_reported_once_whatever_the_bootstrap_servers(client, clock, caplog):
    first, second = client("proxy", "a", "b"), client("b", "a", "b")
    fail(clock, first, second, client("other", "other"))
    assert [("proxy:1" in e, "other:1" in e) for e in caplog.messages] == [(1, 0), (0, 1)]
    caplog.clear()
    second.note_metadata()
    first.note_metadata()
    assert len(caplog.messages) == 1


def test_only_the_cluster_whose_clients_fail_is_lost(client, clock):
    lost, _ = client("proxy", "a"), client("other")
    fail(clock, lost)
    servers = "proxy:1", "x:1,a:1", "other:1", "unknown:1"
    assert list(map(is_cluster_lost, servers)) == [True, True, False, False]
    lost.close()
    assert not is_cluster_lost("proxy:1")


def test_a_wrong_password_is_no_outage(client, clock, caplog):
    log, error = client("a"), WrongCredentials("wrong password")
    for clock.return_value in 0, 1000:
        log.note_failed_connection(error)
        log.note_unreachable("a:1", error)
    assert not log.is_lost()
    assert ["wrong password" in each for each in caplog.messages] == [True]

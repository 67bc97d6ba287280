"""What follows the failure of a side task."""

import logging

from minikafka import CannotConnect, ErrorCode, KafkaError, KafkaTimeout
from minikafka.client.administration.remedy import Remedy
from minikafka.transport.connector import PLAINTEXT
from minikafka.worker import supervisor as module
from minikafka.worker.supervisor import MAX_BACKOFF_S, OUTAGE_BACKOFF_S, SideTask, Supervisor

TASK = SideTask("write")
REMEDY = Remedy(PLAINTEXT, ["--worker", "--queue", "mail"])


async def attempt(error: Exception | None = None) -> None:
    if error is not None:
        raise error


async def test_each_failure_counts_and_each_kind_is_logged_once(caplog, monkeypatch):
    monkeypatch.setattr(module, "_now_s", lambda: 0.0)
    failures = []
    supervisor = Supervisor(lambda: failures.append(1), lambda: REMEDY)
    denial = KafkaError.of(ErrorCode.TOPIC_AUTHORIZATION_FAILED)
    for error, backoff_s in (denial, MAX_BACKOFF_S), (KafkaTimeout(), OUTAGE_BACKOFF_S):
        assert not any([await supervisor.run(TASK, attempt(error)) for _ in range(10)])
        assert supervisor.backoff_s(TASK) == backoff_s
    assert [each.levelno for each in caplog.records] == [logging.ERROR, logging.WARNING]
    assert [str(REMEDY) in each for each in caplog.messages] == [True, False]
    assert await supervisor.run(TASK, attempt())
    assert (len(failures), supervisor.backoff_s(TASK)) == (20, 0)


def test_the_backoff_doubles_and_starts_again_after_a_quiet_minute(caplog, monkeypatch):
    supervisor, backoffs_s = Supervisor(lambda: None, lambda: REMEDY), []
    for now_s in 0, 1, 61.5, 123:
        monkeypatch.setattr(module, "_now_s", lambda now_s=now_s: now_s)
        supervisor.failed(TASK, KeyError())
        backoffs_s.append(supervisor.backoff_s(TASK))
    assert backoffs_s == [0.25, 0.5, 1, 0.25]
    assert [each.exc_info[0] for each in caplog.records] == [KeyError] * 2


async def test_a_failure_is_logged_only_if_an_outage_does_not_explain_it(caplog, monkeypatch):
    monkeypatch.setattr(module, "GRACE_MS", 0)
    caplog.set_level(logging.INFO, module.log.name)
    is_lost = True
    supervisor = Supervisor(lambda: None, lambda: REMEDY, lambda: is_lost)
    assert not await supervisor.run(TASK, attempt(CannotConnect()))
    assert supervisor.backoff_s(TASK) > 0
    assert await supervisor.run(TASK, attempt())
    supervisor.failed(TASK, CannotConnect())
    assert caplog.records == []
    supervisor.failed(TASK._replace(action="read"), KeyError())
    is_lost = False
    supervisor.failed(TASK, CannotConnect())
    assert [each.levelno for each in caplog.records] == [logging.ERROR, logging.WARNING]


async def test_a_refused_connection_is_logged_only_if_it_outlasts_a_restart(caplog, monkeypatch):
    """A broker that stops keeps its old connections for a while, so no client knows of it yet."""
    supervisor, logged = Supervisor(lambda: None, lambda: REMEDY), []
    for now_s, is_refused in (0, True), (9, True), (10, False), (11, True), (20, True), (21, True):
        monkeypatch.setattr(module, "_now_s", lambda now_s=now_s: now_s)
        await supervisor.run(TASK, attempt(CannotConnect() if is_refused else None))
        logged.append(len(caplog.records))
    assert logged == [0, 0, 0, 0, 0, 1]

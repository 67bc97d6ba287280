"""`Queues` keeps a test away from the real cluster, and no task blocks its run."""

import os
from datetime import timedelta

import pytest

from minikafka.cli import main
from minikafka.client.options.config_file import VARIABLE, read_client_config
from minikafka.tasks import Pause, Queue, current_attempt
from minikafka.testing import Broker, Queues, queue_names
from minikafka.testing.environment import ADDRESS_VARIABLES


def test_the_environment_names_the_broker_of_the_test(kafka_broker, monkeypatch):
    monkeypatch.setenv("MINIKAFKA_BOOTSTRAP", "real.invalid:9092")
    monkeypatch.setenv(VARIABLE, "real.properties")
    before = dict(os.environ)
    with Queues(kafka_broker):
        assert {os.environ[each] for each in ADDRESS_VARIABLES} == {kafka_broker.bootstrap_servers}
        assert read_client_config() == kafka_broker.client_config
    assert dict(os.environ) == before


@pytest.mark.long
def test_the_environment_has_the_credentials_of_a_secure_broker():
    with Broker("--secure") as broker, Queues(broker):
        assert read_client_config() == broker.client_config


@pytest.mark.parametrize("after_s", [None, 600])
def test_a_job_waits_for_the_clock_if_its_outage_lasts(kafka_queues, kafka_broker, after_s):
    queue, failures = Queue("mail"), {"short": 2, "long": 1000}

    @queue.task(max_attempts=1)
    def send(outages: list[str], after_s: float | None) -> None:
        assert current_attempt() == 1
        if failures[outage := outages.pop()]:
            failures[outage] -= 1
            raise Pause(after_s=after_s)

    waiting = send.enqueue(["long"], after_s)
    send.enqueue(["short"], None)
    assert (kafka_queues.run(queue), kafka_queues.enqueued(queue)) == ((1, 0, 0), [waiting])
    failures["long"] = 0
    kafka_broker.clock.advance(seconds=after_s or 1)
    assert kafka_queues.run(queue) == (1, 0, 0)


def test_a_run_includes_the_retries_that_an_operator_has_made_due(kafka_queues):
    queue = Queue("mail", retry_backoff_s=3600)

    @queue.task
    def send() -> None:
        assert current_attempt() == 4

    later = send.using(run_after=timedelta(hours=1)).enqueue()
    send.enqueue()
    for _ in range(3):
        assert kafka_queues.run(queue) == (0, 1, 0)
        assert main.run(["queue", "retry", "mail"]) == 0
    assert (kafka_queues.run(queue), kafka_queues.enqueued(queue)) == ((1, 0, 0), [later])


def test_a_name_stands_for_the_one_queue_that_has_it(kafka_queues, monkeypatch):
    monkeypatch.setattr(queue_names, "FINDERS", set())  # Other tests set up Django.
    Queue("by-name").task(lambda: None, name="old")  # as left by an earlier test
    sender, queue = Queue("by-name"), Queue("by-name", max_attempts=1, partitions=1)
    job = queue.task(lambda: 1 / 0, name="fail").enqueue()
    assert kafka_queues.enqueued("by-name") == [job]
    assert kafka_queues.run("by-name", queue) == (0, 0, 1)
    assert len(kafka_queues.dead_letters("by-name")) == 1
    sender.task(lambda: None, name="other")
    for name in "by-name", "unknown":
        with pytest.raises(ValueError, match=name):
            kafka_queues.run(name)

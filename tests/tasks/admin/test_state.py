"""The rules for the state of a queue."""

import pytest

from minikafka import ConsumerRecord, TopicPartition
from minikafka.client.admin import GroupMember
from minikafka.client.administration.positions import Position
from minikafka.tasks.admin import state as queues
from minikafka.tasks.admin.state import DeadCount, JobSummary, Part, QueueGroup
from minikafka.tasks.formats.names import TASK_PREFIX

HEAD = b'{"version": 1, "id": "a", '
MAIL = TASK_PREFIX + "mail"
JOB = JobSummary("orders", 0, 1000, None, "")
WORKER = GroupMember("id", None, "worker", "host", ("orders",), ())


@pytest.mark.parametrize(
    ("value", "task", "arguments"),
    [
        (
            HEAD + b'"task": "a", "args": [7, "\xc3\xa4"], "kwargs": {"b": null}}',
            "a",
            '7, "ä", b=null',
        ),
        (HEAD + b'"task": "\\ud800"}', "\\ud800", ""),
        (b'{"task": 1}', None, '{"task": 1}'),
        (b"[]", None, "[]"),
        (b"\xff", None, "\\xff"),
        (b"[" * 100_000, None, "[" * 199 + "…"),
        (None, None, ""),
    ],
    ids=range(7),
)
def test_any_record_has_a_summary(value, task, arguments):
    record = ConsumerRecord(MAIL, 0, 0, 5, 0, None, value, (), 0)
    assert queues.summarize(record)[:5] == (MAIL, 0, 5, task, arguments)


@pytest.mark.parametrize(
    ("members", "waiting", "now_ms", "expected"),
    [
        ((), 1, 0, True),
        ((), 0, 999, False),
        ((), 0, 1000, True),
        ((WORKER,), 1, 1000, False),
        (None, 1, 1000, False),
    ],
)
def test_a_queue_needs_a_worker_for_jobs_that_wait_or_are_due(members, waiting, now_ms, expected):
    group, delayed = QueueGroup("g", "share", members), {TopicPartition("d", 3): Part(1, [JOB])}
    state = queues.state_of(group, [], [Part(waiting)], delayed, [], DeadCount(), now_ms)
    assert state.needs_worker is expected


def test_a_partition_without_a_leader_makes_the_sum_unknown_and_parked_jobs_are_apart():
    delayed = {TopicPartition("d", 19): Part(2), TopicPartition("d", 20): Part(1)}
    state = queues.state_of(QueueGroup("g"), [], [Part(3), Part(None)], delayed, [], DeadCount(), 0)
    assert (state.waiting, state.delayed, state.parked, state.needs_worker) == (None, 2, 1, True)


def test_a_topic_that_the_members_no_longer_read_is_not_part_of_the_queue():
    positions = {TopicPartition("old", 0): Position(1)}
    assert QueueGroup("g", "classic", (WORKER,), positions).topics == ["orders"]
    assert QueueGroup("g", "classic", (), positions).topics == ["old"]


def test_dead_letter_topics_are_configured_or_have_a_usual_name():
    group = QueueGroup("g", "share", (WORKER,))
    existing = {"g", "orders", "orders.dead", "dlq.g", "failed", "dlq.failed"}
    assert queues.dead_letter_topics(group, None, existing) == ["dlq.g", "orders.dead"]
    assert queues.dead_letter_topics(group, "dlq.g", existing) == ["dlq.g"]
    assert queues.dead_letter_topics(group, "dlq.failed", existing) == ["dlq.failed", "failed"]


def test_the_brokers_letters_count_for_a_task_queue_with_any_prefix():
    topics = [f"dead.dlq.{MAIL}", f"dlq.{MAIL}"]
    assert queues.dead_letter_topics(QueueGroup(MAIL, "share"), topics[0], topics) == topics

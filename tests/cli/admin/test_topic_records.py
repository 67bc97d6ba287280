"""`minikafka topic delete-records` deletes what was asked for, and nothing after a mistake."""

import json

import pytest

from minikafka.broker.coordinator.registry import INTERNAL_TOPICS
from minikafka.tasks.formats.names import QueueNames, owned_by


@pytest.mark.parametrize(
    ("options", "status", "left"),
    [
        ("--before end", 0, ""),
        ("--before 0", 0, "abcde"),
        ("--before 2", 0, "e"),
        ("--before 1 --partition 0", 0, "bcde"),
        ("--before end --partition 1", 0, "ace"),
        ("--before 3", 1, "abcde"),
        ("--before end --partition 0 --partition 2", 1, "abcde"),
        ("--before -1", 2, "abcde"),
        ("--before 1k", 2, "abcde"),
        ("", 2, "abcde"),
    ],
)
def test_the_records_before_the_offset_are_deleted(on_broker, shared_broker, options, status, left):
    name = "emptied" + options.replace(" ", "")
    shared_broker.create_topic(name, partitions=2)
    for index, value in enumerate("abcde"):
        shared_broker.produce(name, value, partition=index % 2)
    outcome = on_broker("topic", "delete-records", name, *options.split(), "-o", "json")
    assert outcome.status == status
    assert sorted(each.value.decode() for each in shared_broker.records(name)) == list(left)
    starts = [json.loads(line)["start_offset"] for line in outcome.out.splitlines()]
    assert sum(starts) == 5 - len(left)


@pytest.mark.parametrize("name", owned_by(QueueNames("mails").topic))
def test_each_topic_of_a_queue_is_refused(on_broker, name):
    outcome = on_broker("topic", "delete-records", name, "--before", "end")
    reason = "resent" if name.endswith(".resend-log") else "workers"
    assert (outcome.status, reason in outcome.err) == (1, True)


@pytest.mark.parametrize(
    ("topic", "option"), [("jobs", "--waiting"), ("delayed", "--delayed"), ("letters", "--dead")]
)
def test_the_suggested_purge_deletes_the_same_kind_of_jobs(on_broker, topic, option):
    name = getattr(owned_by(QueueNames("mails").topic), topic)
    assert f"{option}`" in on_broker("topic", "delete-records", name, "--before", "end").err


@pytest.mark.parametrize(
    ("name", "is_kept"),
    [
        ("_schemas", True),
        ("dlq.orders.resend-log", True),
        ("orders.dead.resend-log", True),
        ("dlq.orders", False),
        ("orders.dead", False),
    ],
)
def test_dead_letters_can_be_deleted_but_no_state(on_broker, shared_broker, name, is_kept):
    shared_broker.create_topic(name)
    shared_broker.produce(name, "a")
    outcome = on_broker("topic", "delete-records", name, "--before", "end")
    left = len(shared_broker.records(name))
    on_broker("topic", "delete", name)
    assert (outcome.status, left) == ((1, 1) if is_kept else (0, 0))


def test_a_compacted_topic_is_emptied_if_its_policy_also_deletes(on_broker, shared_broker):
    shared_broker.create_topic("both-policies", configs={"cleanup.policy": "compact,delete"})
    shared_broker.produce("both-policies", "a", key="k")
    assert on_broker("topic", "delete-records", "both-policies", "--before", "end").status == 0
    assert shared_broker.records("both-policies") == []


def test_a_resend_log_is_deleted_only_with_its_dead_letters(on_broker, shared_broker):
    names = "kept.dead.resend-log", "kept.dead"
    for name in names:
        shared_broker.create_topic(name)
    refused = on_broker("topic", "delete", names[0])
    assert (refused.status, "resent twice" in refused.err) == (1, True)
    assert on_broker("topic", "delete", *names).status == 0


def test_the_topics_of_a_queue_go_only_with_the_queue(on_broker, shared_broker):
    names = owned_by("minikafka-queue.guarded")
    for name in names:
        shared_broker.create_topic(name)
    shared_broker.create_topic(stranger := f"{names.jobs}.backup")
    for some in (*([name] for name in names), names, [stranger, names.jobs]):
        refused = on_broker("topic", "delete", *some)
        assert (refused.status, "`minikafka queue delete guarded`" in refused.err) == (1, True)
    assert on_broker("topic", "delete", stranger).status == 0
    deleted = json.loads(on_broker("queue", "delete", "guarded", "-y", "-o", "json").out)
    assert deleted["topics"] == sorted(names)


def test_the_topic_of_the_registry_is_not_deleted(on_broker, shared_broker):
    shared_broker.produce("_schemas", "a", key="k")
    refused = on_broker("topic", "delete", "_schemas")
    assert (refused.status, "Schema Registry needs" in refused.err) == (1, True)
    assert shared_broker.records("_schemas")


@pytest.mark.parametrize("name", INTERNAL_TOPICS)
def test_an_internal_topic_is_not_created(on_broker, name):
    outcome = on_broker("topic", "create", name)
    assert (outcome.status, "which the cluster creates" in outcome.err) == (1, True)


def test_an_internal_topic_is_refused(on_broker):
    on_broker("group", "describe", "any")  # The search for its coordinator creates the topic.
    outcome = on_broker("topic", "delete-records", "__consumer_offsets", "--before", "end")
    assert (outcome.status, "internal" in outcome.err) == (1, True)


def test_the_error_for_a_compacted_topic_names_its_option(on_broker):
    on_broker("topic", "create", "only-compacted", "-c", "cleanup.policy=compact")
    outcome = on_broker("topic", "delete-records", "only-compacted", "--before", "end")
    assert (outcome.status, "cleanup.policy" in outcome.err) == (1, True)

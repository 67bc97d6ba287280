"""The commands refuse changes that would lose or repeat the jobs of a queue, or lose schemas."""

import pytest

from minikafka import sync
from minikafka.client.admin import ConfigResource
from minikafka.client.administration.side_topics import KEEP_ALL
from minikafka.client.delay.steps import delay_topic_of
from minikafka.protocol.topic_partition import TopicPartition
from minikafka.tasks.formats.names import QueueNames, owned_by

MAIL = owned_by(QueueNames("mail").topic)
DELAYED = delay_topic_of("orders")
UNLIMITED = MAIL.jobs, MAIL.delayed, MAIL.resend_log, DELAYED, "dlq.orders.resend-log"
COMPACTED = MAIL.schedules, MAIL.hooks, "_schemas"
ENDED = MAIL.letters, MAIL.receipts


@pytest.fixture(scope="module", autouse=True)
def admin(shared_broker):
    for topic in *UNLIMITED, *ENDED:
        shared_broker.create_topic(topic, configs=KEEP_ALL)
    for topic in COMPACTED:
        shared_broker.create_topic(topic, configs={"cleanup.policy": "compact"})
    with sync.AdminClient(bootstrap_servers=shared_broker.bootstrap_servers) as client:
        yield client


@pytest.mark.parametrize(
    ("topics", "change", "needed"),
    [
        (UNLIMITED, "-c retention.ms=5000", "retention.ms=-1"),
        (UNLIMITED, "-c retention.bytes=0", "retention.bytes=-1"),
        (UNLIMITED, "--delete-config retention.ms", "retention.ms=-1"),
        (UNLIMITED + ENDED, "-c cleanup.policy=compact,delete", "cleanup.policy=delete"),
        (COMPACTED, "-c cleanup.policy=compact,delete", "cleanup.policy=compact"),
        (COMPACTED, "--delete-config cleanup.policy", "cleanup.policy=compact"),
    ],
)
def test_a_change_that_can_delete_records_is_refused(on_broker, admin, topics, change, needed):
    resources = [ConfigResource.topic(each) for each in topics]
    before = admin.describe_configs(resources)
    for topic in topics:
        outcome = on_broker("topic", "alter", topic, "-c", "segment.ms=700", *change.split())
        assert (outcome.status, f"needs {needed}" in outcome.err) == (1, True), outcome
    assert admin.describe_configs(resources) == before


@pytest.mark.parametrize(
    ("topics", "change"),
    [
        (UNLIMITED, "-c retention.ms=-1 -c cleanup.policy=delete -c max.message.bytes=5000"),
        (ENDED + COMPACTED, "-c retention.ms=5000"),
    ],
)
def test_other_changes_are_made_without_a_warning(on_broker, topics, change):
    for topic in topics:
        assert on_broker("topic", "alter", topic, *change.split())[::2] == (0, "")


def test_a_limit_that_a_hosted_cluster_demands_can_only_be_raised(on_broker):
    topic = QueueNames("hosted").topic
    created = on_broker("topic", "create", topic, "-c", "retention.ms=5000")
    assert created.err.startswith(f"warning: a retention limit on topic {topic} deletes jobs")
    changes = [f"retention.ms={each}" for each in (4999, 6000, "soon", -1, 7000)]
    assert [on_broker("topic", "alter", topic, "-c", e).status for e in changes] == [1, 0, 1, 0, 1]


@pytest.mark.parametrize("group", MAIL.groups)
def test_the_group_of_a_queue_is_neither_deleted_nor_reset(on_broker, admin, group):
    for name in group, "other":
        admin.alter_group_offsets(name, {TopicPartition(group, 0): 1})
    deleted = on_broker("group", "delete", "other", group)
    assert (deleted.status, "`minikafka queue delete mail`" in deleted.err) == (1, True)
    reset = on_broker("group", "reset-offsets", group, "--all-topics", "--to", "beginning")
    assert (reset.status, "`minikafka queue purge mail`" in reset.err) == (1, True)
    for name in group, "other":
        assert admin.list_group_offsets(name)[TopicPartition(group, 0)].offset == 1


def test_the_group_that_moves_delayed_records_is_not_deleted(on_broker, admin):
    admin.alter_group_offsets(DELAYED, {TopicPartition(DELAYED, 0): 1})
    assert "could be delivered again" in on_broker("group", "delete", DELAYED).err
    assert admin.list_group_offsets(DELAYED)


def test_a_group_is_kept_if_the_user_may_not_see_its_queue(on_broker, admin, shared_broker):
    admin.alter_group_offsets(MAIL.jobs, {TopicPartition(MAIL.jobs, 0): 1})
    with shared_broker.faults.error("Metadata", "TOPIC_AUTHORIZATION_FAILED", topic=MAIL.jobs):
        assert "finished jobs could run again" in on_broker("group", "delete", MAIL.jobs).err
    assert admin.list_group_offsets(MAIL.jobs)


def test_a_group_is_deleted_if_its_queue_is_gone(on_broker, admin):
    group = QueueNames("gone").group
    admin.alter_group_offsets(group, {TopicPartition(DELAYED, 0): 1})
    assert on_broker("group", "delete", group).status == 0

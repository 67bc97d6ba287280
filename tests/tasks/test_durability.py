"""The topics of a queue are as durable as the cluster allows."""

from datetime import timedelta

import pytest

from minikafka import ConfigResource, Consumer, ErrorCode, KafkaError, Worker
from minikafka.client.administration import side_topics
from minikafka.client.administration.side_topics import durable_configs
from minikafka.client.administration.topics import NewTopic, create_topics
from minikafka.sync import AdminClient
from minikafka.tasks import Job, Queue, QueueWorker
from minikafka.testing import Cluster, Queues

from ..support.queues import configs
from ..support.waiting import DEADLINE_S, block_until


@pytest.mark.slow
def test_a_queue_gets_three_replicas_and_needs_two_although_a_node_is_down():
    with Cluster("-c", "min.insync.replicas=1") as cluster, Queues(cluster):
        cluster.brokers[3].stop()
        queue = Queue("mail", enqueue_timeout_s=DEADLINE_S)
        with AdminClient(**cluster.client_options) as admin:
            block_until(lambda: len(admin.describe_cluster().brokers) == 2)
            queue.enqueue_many([Job.create("note", run_after=timedelta(days=1))])
            topics = admin.describe_topics([queue.names.topic, queue.names.delay_topic])
        for topic in topics:
            found = configs(cluster, ConfigResource.topic(topic.name))
            assert len(topic.partitions[0].replicas) == 3
            assert (found["min.insync.replicas"], found["flush.messages"]) == ("2", "1")


def test_no_default_is_lowered_and_two_replicas_survive_the_loss_of_one():
    assert durable_configs(3, {"min.insync.replicas": "3", "flush.messages": "1"}) == {}
    assert durable_configs(2, {"min.insync.replicas": "1", "flush.messages": "1"}) == {}


@pytest.mark.parametrize(("own", "result"), [({}, "1"), ({"flush.messages": "9"}, "9")])
async def test_a_worker_makes_an_older_topic_durable_unless_it_has_a_value(
    queue, shared_broker, own, result
):
    shared_broker.create_topic(queue.names.topic, configs=own)
    async with QueueWorker(queue):
        found = configs(shared_broker, ConfigResource.topic(queue.names.topic))
    assert found["flush.messages"] == result


async def test_a_limit_of_the_retention_is_a_warning_but_compaction_an_error(
    name, queues, shared_broker, caplog
):
    limited, compacted = Queue(name, share=False), Queue(f"{name}2", share=False)
    shared_broker.create_topic(limited.names.topic, configs={"retention.ms": "2592000000"})
    shared_broker.create_topic(compacted.names.topic, configs={"cleanup.policy": "compact"})
    with shared_broker.faults.error("IncrementalAlterConfigs", "POLICY_VIOLATION"):
        async with QueueWorker(limited):
            assert "retention.ms=2592000000" in caplog.text
        with pytest.raises(KafkaError) as raised:
            await QueueWorker(compacted).start()
    assert raised.value.code is ErrorCode.POLICY_VIOLATION


@pytest.mark.parametrize(
    ("api", "error"),
    [
        ("DescribeConfigs", "UNKNOWN_TOPIC_OR_PARTITION"),
        ("IncrementalAlterConfigs", "REQUEST_TIMED_OUT"),
    ],
    ids=["the topic is new", "the controller changes"],
)
async def test_the_first_worker_starts_on_a_busy_cluster(queue, shared_broker, api, error):
    with shared_broker.faults.error(api, error, count=3) as fault:
        async with QueueWorker(queue):
            assert fault.fired == 3


def test_no_delayed_job_enters_a_topic_whose_retention_is_shorter_than_a_step(queue, shared_broker):
    shared_broker.create_topic(queue.names.delay_topic, configs={"retention.ms": "86400000"})
    with (
        shared_broker.faults.error("IncrementalAlterConfigs", "POLICY_VIOLATION"),
        pytest.raises(KafkaError) as raised,
    ):
        queue.enqueue_many([Job.create("note", run_after=timedelta(days=2))])
    assert raised.value.code is ErrorCode.POLICY_VIOLATION


def retention_of(broker, topic):
    return configs(broker, ConfigResource.topic(topic))["retention.ms"]


def test_the_first_job_lifts_an_inherited_limit_also_after_the_topic_is_replaced(
    queue, shared_broker
):
    def is_lifted():
        queue.enqueue_many([Job.create("note")])
        return retention_of(shared_broker, queue.names.topic) == "-1"

    shared_broker.create_topic(queue.names.topic)
    assert is_lifted()
    with AdminClient(**shared_broker.client_options) as admin:
        admin.delete_topics([queue.names.topic])
    shared_broker.create_topic(queue.names.topic, 2)
    block_until(is_lifted)


def test_the_first_job_lifts_the_limit_if_a_reader_has_just_created_the_topic(
    queue, shared_broker, monkeypatch
):
    async def create_too_late(network, topic, timeout_ms):
        await create_topics(network, [NewTopic(topic.name, 1, 1)], timeout_ms, False)
        await create(network, topic, timeout_ms)

    create = side_topics._create
    monkeypatch.setattr(side_topics, "_create", create_too_late)
    queue.enqueue_many([Job.create("note")])
    assert retention_of(shared_broker, queue.names.topic) == "-1"


def test_a_sender_that_may_not_lift_the_limit_says_so_and_sends(queue, shared_broker, caplog):
    shared_broker.create_topic(queue.names.topic)
    with shared_broker.faults.error("IncrementalAlterConfigs", "TOPIC_AUTHORIZATION_FAILED"):
        queue.enqueue_many([Job.create("note")])
    assert len(shared_broker.records(queue.names.topic)) == 1
    assert "retention.ms=-1" in caplog.text


@pytest.mark.parametrize("share", [True, False])
@pytest.mark.parametrize(("own", "result"), [({}, "-1"), ({"retention.ms": "9000"}, "9000")])
async def test_a_worker_lifts_only_an_inherited_limit_of_its_dead_letters(
    name, queues, shared_broker, share, own, result
):
    queue = Queue(name, share=share)
    shared_broker.create_topic(queue.names.dead_letter_topic, configs=own)
    async with QueueWorker(queue):
        assert retention_of(shared_broker, queue.names.dead_letter_topic) == result


@pytest.mark.parametrize("api", ["DescribeConfigs", "IncrementalAlterConfigs"])
async def test_a_worker_that_cannot_lift_the_limit_says_so_at_its_start(
    name, shared_broker, caplog, api
):
    shared_broker.create_topic(letters := f"{name}.dead")
    consumer = Consumer(name, group_id=name, **shared_broker.client_options)
    with shared_broker.faults.error(api, "TOPIC_AUTHORIZATION_FAILED"):
        async with Worker(consumer, print, dead_letter_topic=letters):
            assert [each for each in caplog.messages if letters in each and "retention" in each]

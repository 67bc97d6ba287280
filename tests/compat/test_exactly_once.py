"""Programs that read, process and write: the position of the reader is part of the transaction.

They stop at random moments, and other processes continue: each input leads to one output.
"""

from collections.abc import Callable, Iterator
from contextlib import closing, suppress
from itertools import cycle, islice

import confluent_kafka
import pytest

from minikafka import sync
from minikafka.testing.broker import Broker
from minikafka.testing.kafka import Kafka

from ..kafka.transactional_offsets import play
from ..support.agreement import Cluster
from ..support.kafka_offsets import EXPECTED
from ..support.waiting import DEADLINE_MS, DEADLINE_S

INPUTS = 28
PER_TRANSACTION = 7
MAX_COPIERS = 60
POLL_MS = 1000
END = b"end"


@pytest.fixture(scope="module", params=[1, 3], ids=["one-node", "three-nodes"])
def kafka(request: pytest.FixtureRequest) -> Iterator[Kafka]:
    """A broker, then a cluster."""
    if request.param == 1:
        with Broker() as broker:
            yield broker
    else:
        with Cluster(nodes=3) as cluster:
            yield cluster


@pytest.mark.long_except("one-node")
def test_committed_offsets_are_those_of_apache_kafka(kafka: Kafka) -> None:
    """See `tests/kafka/transactional_offsets.py`."""
    assert play(kafka.bootstrap_servers) == EXPECTED


def copy_with_confluent(bootstrap: str, source: str, target: str, *, is_crashing: bool) -> None:
    """Copy some records in a transaction; a crash leaves it open."""
    settings = {"bootstrap.servers": bootstrap, "transactional.id": source}
    producer = confluent_kafka.Producer(settings)
    producer.init_transactions(DEADLINE_S)
    consumer = confluent_kafka.Consumer(
        {
            "bootstrap.servers": bootstrap,
            "group.id": source,
            "auto.offset.reset": "earliest",
            "enable.auto.commit": False,
            "enable.partition.eof": True,
        }
    )
    with closing(consumer):
        consumer.subscribe([source])
        producer.begin_transaction()
        for _ in range(PER_TRANSACTION):
            message = consumer.poll(DEADLINE_S)
            assert message is not None
            if message.error():
                return  # The end of the partition, or a node that does not know the topic yet.
            producer.produce(target, message.value())
            positions = consumer.position(consumer.assignment())
            group = consumer.consumer_group_metadata()
            producer.send_offsets_to_transaction(positions, group, DEADLINE_S)
        if not is_crashing:
            producer.commit_transaction(DEADLINE_S)


def copy_with_ours(bootstrap: str, source: str, target: str, *, is_crashing: bool) -> None:
    """Copy some records in a transaction; a crash aborts it."""
    with (
        sync.Producer(bootstrap_servers=bootstrap, transactional_id=source) as producer,
        sync.Consumer(
            source,
            bootstrap_servers=bootstrap,
            group_id=source,
            auto_offset_reset="earliest",
            enable_auto_commit=False,
        ) as consumer,
    ):
        batches = consumer.getmany(POLL_MS, PER_TRANSACTION)
        with suppress(ZeroDivisionError), producer.transaction():
            for records in batches.values():
                for record in records:
                    producer.send(target, record.value)
                producer.send_offsets_to_transaction(records[-1], consumer.group_metadata())
            if is_crashing:
                raise ZeroDivisionError


def committed_offset(bootstrap: str, topic: str) -> int:
    """Return the offset up to which a topic was copied."""
    with sync.AdminClient(bootstrap_servers=bootstrap) as admin:
        return sum(each.offset for each in admin.list_group_offsets(topic).values())


@pytest.mark.long_except("one-node-*confluent", "three-nodes-*ours")
@pytest.mark.parametrize("copy", [copy_with_confluent, copy_with_ours])
def test_each_record_is_copied_once(kafka: Kafka, copy: Callable[..., None]) -> None:
    source, target = f"source-{copy.__name__}", f"target-{copy.__name__}"
    kafka.create_topic(source, 1)
    kafka.create_topic(target, 1)
    for number in range(INPUTS):
        kafka.produce(source, b"%d" % number)
    # Ten copiers are enough, unless one gets no record in time.
    for is_crashing in islice(cycle((False, True, True)), MAX_COPIERS):
        if committed_offset(kafka.bootstrap_servers, source) == INPUTS:
            break
        copy(kafka.bootstrap_servers, source, target, is_crashing=is_crashing)
    kafka.produce(target, END)
    with sync.Consumer(
        target,
        bootstrap_servers=kafka.bootstrap_servers,
        auto_offset_reset="earliest",
        isolation_level="read_committed",
    ) as consumer:
        copied = list(iter(lambda: consumer.getone(DEADLINE_MS).value, END))
    assert copied == [b"%d" % number for number in range(INPUTS)]


def test_a_transaction_commits_offsets_although_their_coordinator_fails() -> None:
    with Cluster(nodes=3) as cluster:
        cluster.create_topic("orders", 1)
        bootstrap = cluster.bootstrap_servers
        with sync.Producer(bootstrap_servers=bootstrap, transactional_id="copy") as producer:
            producer.begin_transaction()
            producer.send_offsets_to_transaction({("orders", 0): 7}, "billing")
            with sync.AdminClient(bootstrap_servers=bootstrap) as admin:
                coordinator = admin.describe_groups(["billing"])["billing"].coordinator
            assert coordinator is not None
            cluster.brokers[coordinator.id].kill()
            producer.commit_transaction()
        with sync.AdminClient(bootstrap_servers=bootstrap) as admin:
            orders = ("orders", 0)
            committed = admin.list_group_offsets("billing", [orders], require_stable=True)
            assert committed[orders].offset == 7

"""The fault `redeliver`: which records come again, and what it reports if none do.

tests/compat/test_redeliver.py runs it with each client.
"""

import time
from collections.abc import Callable
from contextlib import closing

import pytest

from minikafka import NewTopic, TopicPartition
from minikafka.sync import AdminClient, Consumer, Producer
from minikafka.testing import Broker, Cluster
from minikafka.testing.faults import Stage

from ..support.waiting import DEADLINE_MS, DEADLINE_S

ORDERS = TopicPartition("orders", 0)


@pytest.fixture
def shop(kafka_broker: Broker) -> Broker:
    kafka_broker.create_topic("orders", 1)
    return kafka_broker


def member(brokers: Broker | Cluster, *topics: str, group: str = "billing", **options) -> Consumer:
    return Consumer(
        *topics,
        bootstrap_servers=brokers.bootstrap_servers,
        group_id=group,
        enable_auto_commit=False,
        heartbeat_interval_ms=50,
        **{"auto_offset_reset": "earliest", **options},
    )


def read(consumers: list[Consumer], until: Callable[[list[bytes]], object]) -> list[bytes]:
    """Read and commit until the condition holds for the values."""
    values: list[bytes] = []
    deadline_s = time.monotonic() + DEADLINE_S
    while not until(values):
        assert time.monotonic() < deadline_s, values
        for consumer in consumers:
            if batches := consumer.getmany(20):
                values += [record.value for batch in batches.values() for record in batch]
                consumer.commit()
    return values


def test_committed_records_do_not_come_again_and_later_ones_come_once(shop: Broker):
    shop.produce("orders", b"before")
    with member(shop, "orders") as consumer:
        assert read([consumer], len) == [b"before"]
        with shop.faults.redeliver() as fault:
            shop.produce("orders", b"during")
            assert read([consumer], lambda _: fault.fired) == [b"during", b"during"]
            fault.wait()
            shop.produce("orders", b"after")
            assert read([consumer], len) == [b"after"]
            assert consumer.committed(ORDERS) == 3
    assert (fault.fired, fault.groups) == (1, {"billing": Stage.REPEATED})


def test_a_commit_without_records_is_stored_and_does_not_use_up_the_fault(shop: Broker):
    shop.produce("orders", b"old")
    fault = shop.faults.redeliver()
    with member(shop, "orders", auto_offset_reset="latest") as consumer:
        read([consumer], lambda _: consumer.assignment() and consumer.highwater(ORDERS))
        consumer.commit({ORDERS: 1})
        assert (consumer.committed(ORDERS), fault.groups) == (1, {"billing": Stage.NO_PROGRESS})
        shop.produce("orders", b"new")
        assert read([consumer], lambda _: fault.fired) == [b"new", b"new"]


@pytest.mark.long_except("classic")
@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_an_earlier_reader_with_the_same_client_id_is_not_the_start(shop: Broker, protocol: str):
    shop.produce("orders", b"old")
    fault = shop.faults.redeliver()
    with Consumer("orders", auto_offset_reset="earliest", **shop.client_options) as reader:
        assert reader.getone(DEADLINE_MS).value == b"old"
    options = {"group_id": "billing", "group_protocol": protocol, **shop.client_options}
    options["enable_auto_commit"] = True
    with Consumer("orders", auto_offset_reset="latest", **options) as consumer:
        read([consumer], lambda _: fault.groups)
        assert fault.groups == {"billing": Stage.NO_PROGRESS}
        shop.produce("orders", b"new")
        assert read([consumer], lambda _: fault.fired) == [b"new", b"new"]


@pytest.mark.long
def test_a_group_that_began_at_the_end_goes_back_to_there_on_all_leaders(kafka_cluster: Cluster):
    with AdminClient(bootstrap_servers=kafka_cluster.bootstrap_servers) as admin:
        admin.create_topics([NewTopic("orders", 3, 1)])
    for partition in range(3):
        kafka_cluster.produce("orders", b"old", partition=partition)
    with (
        kafka_cluster.faults.redeliver() as fault,
        member(kafka_cluster, "orders", auto_offset_reset="latest") as consumer,
    ):
        names = consumer.assignment
        read([consumer], lambda _: names() and all(map(consumer.highwater, names())))
        for partition in range(3):
            kafka_cluster.produce("orders", b"%d" % partition, partition=partition)
        for _ in range(3):
            consumer.getone(timeout_ms=DEADLINE_MS)
        consumer.commit()
        assert sorted(read([consumer], lambda _: fault.fired)) == [b"0", b"1", b"2"]
    assert fault.groups == {"billing": Stage.REPEATED}
    with pytest.raises(ValueError, match="needs all nodes"):
        kafka_cluster.faults.start("redeliver", 2)


@pytest.mark.long_except("cooperative-sticky")
@pytest.mark.parametrize("strategy", ["range", "cooperative-sticky"])
def test_all_members_of_a_group_go_back(kafka_broker: Broker, strategy: str):
    kafka_broker.create_topic("orders", 2)
    fault = kafka_broker.faults.redeliver()
    options = {"partition_assignment_strategy": strategy}
    with (
        member(kafka_broker, "orders", **options) as one,
        member(kafka_broker, "orders", group_instance_id="static", **options) as other,
    ):
        both = [one, other]
        read(both, lambda _: all(len(each.assignment()) == 1 for each in both))
        for partition in range(2):
            kafka_broker.produce("orders", b"%d" % partition, partition=partition)
        for consumer in both:
            consumer.getone(timeout_ms=DEADLINE_MS)
        for consumer in both:
            consumer.commit()
        assert sorted(read(both, lambda _: fault.fired)) == [b"0", b"1"]


def test_the_next_consumer_gets_the_records_of_a_commit_at_close(shop: Broker):
    shop.produce("orders", b"apples")
    fault = shop.faults.redeliver()
    with member(shop, "orders") as consumer:
        read([consumer], len)
    assert (fault.groups, fault.has_duplicates) == ({"billing": Stage.DROPPED}, False)
    with pytest.raises(TimeoutError, match="billing"):
        fault.wait(timeout_s=0)
    with member(shop, "orders") as consumer:
        assert read([consumer], lambda _: fault.fired) == [b"apples"]


def test_only_the_named_group_is_affected_and_again_after_a_reset(kafka_broker: Broker):
    fault = kafka_broker.faults.redeliver("billing")
    for count in (1, 2):
        kafka_broker.produce("orders", b"apples")
        with member(kafka_broker, "orders", group="checking") as consumer:
            read([consumer], len)
            assert consumer.committed(ORDERS) == 1
        with member(kafka_broker, "orders") as consumer:
            assert read([consumer], lambda _, count=count: fault.fired == count) == [b"apples"] * 2
        kafka_broker.reset()
    assert list(fault.groups) == ["billing"]


def test_commits_without_a_subscription_and_in_transactions_are_stored(shop: Broker):
    shop.produce("orders", b"apples")
    fault = shop.faults.redeliver()
    with member(shop, group="alone") as consumer:
        consumer.assign([ORDERS])
        read([consumer], len)
        assert consumer.committed(ORDERS) == 1
    with (
        member(shop, "orders") as consumer,
        Producer(bootstrap_servers=shop.bootstrap_servers, transactional_id="billing") as producer,
    ):
        consumer.getone(timeout_ms=DEADLINE_MS)
        with producer.transaction():
            producer.send_offsets_to_transaction({ORDERS: 1}, consumer.group_metadata())
        read([consumer], lambda _: consumer.committed(ORDERS) == 1)
    assert fault.groups == {"alone": Stage.NO_SUBSCRIPTION, "billing": Stage.IN_TRANSACTIONS}
    assert not fault.has_duplicates


@pytest.mark.long
@pytest.mark.filterwarnings("ignore::DeprecationWarning")  # of kafka-python's imports
def test_the_fault_gives_up_on_a_consumer_that_keeps_its_own_positions(shop: Broker):
    import kafka

    class Seeker(kafka.ConsumerRebalanceListener):
        position = 0

        def on_partitions_revoked(self, revoked):
            pass

        def on_partitions_assigned(self, assigned):
            for name in assigned:
                consumer.seek(name, self.position)

    shop.produce("orders", b"apples")
    fault, seeker = shop.faults.redeliver(), Seeker()
    options = {"group_id": "billing", "enable_auto_commit": False, "heartbeat_interval_ms": 20}
    consumer = kafka.KafkaConsumer(
        bootstrap_servers=shop.bootstrap_servers, fetch_max_wait_ms=20, **options
    )
    with closing(consumer):
        consumer.subscribe(["orders"], listener=seeker)
        assert next(consumer).value == b"apples"
        seeker.position = 1
        consumer.commit()
        deadline_s = time.monotonic() + DEADLINE_S
        while fault.groups != {"billing": Stage.KEPT_POSITION}:
            assert consumer.poll(500) == {}
            assert time.monotonic() < deadline_s, fault.groups
        consumer.commit()
        assert consumer.committed(kafka.TopicPartition(*ORDERS)) == 1
    assert (fault.fired, fault.has_duplicates) == (0, False)


def test_other_faults_of_commits_still_apply(shop: Broker):
    shop.produce("orders", b"apples")
    with (
        shop.faults.redeliver() as fault,
        shop.faults.error("OffsetCommit", "COORDINATOR_LOAD_IN_PROGRESS", count=1) as error,
        member(shop, "orders") as consumer,
    ):
        assert read([consumer], len) == [b"apples"]
        assert error.fired == 1
        assert read([consumer], lambda _: fault.fired) == [b"apples"]


@pytest.mark.parametrize("group", ["", 7, ["billing"]])
def test_a_group_must_be_a_name(shop: Broker, group):
    with pytest.raises(ValueError, match="consumer group"):
        shop.faults.redeliver(group)

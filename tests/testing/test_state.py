"""Reset, snapshots and the clock, as tests use them, with clients that stay connected."""

import time
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import confluent_kafka
import pytest

from minikafka import ConfigResource, KafkaError
from minikafka.sync import AdminClient, Consumer, Producer
from minikafka.testing import Broker, Cluster
from minikafka.testing.external import ExternalKafka

from ..support.waiting import DEADLINE_S, block_until

pytestmark = pytest.mark.slow

TOPIC = "orders"
HOUR_MS = 3_600_000


@pytest.fixture(scope="module")
def shared():
    one_week = "-c", "offsets.retention.minutes=10080"
    with Broker("-c", "group.initial.rebalance.delay.ms=0", *one_week) as broker:
        yield broker


@pytest.fixture
def broker(shared):
    shared.reset()
    return shared


@pytest.fixture(scope="module")
def shared_cluster():
    with Cluster("-c", "group.initial.rebalance.delay.ms=0") as cluster:
        yield cluster


@pytest.fixture
def cluster(shared_cluster):
    shared_cluster.reset()
    return shared_cluster


def values(kafka, topic=TOPIC):
    return [each.value for each in kafka.records(topic)]


def commit(kafka, group="g", offset=1, topic=TOPIC):
    with AdminClient(bootstrap_servers=kafka.bootstrap_servers) as admin:
        admin.alter_group_offsets(group, {(topic, 0): offset})


def committed(kafka, group="g", topic=TOPIC):
    with AdminClient(bootstrap_servers=kafka.bootstrap_servers) as admin:
        found = admin.list_group_offsets(group)
    return {each.partition: offset.offset for each, offset in found.items() if each.topic == topic}


def topics_and_groups(kafka):
    with AdminClient(bootstrap_servers=kafka.bootstrap_servers) as admin:
        return admin.list_topics(include_internal=True), admin.list_groups()


@pytest.mark.parametrize("kind", ["broker", "cluster"])
def test_after_a_reset_there_are_no_topics_groups_or_options(kind, request):
    kafka = request.getfixturevalue(kind)
    kafka.create_topic(TOPIC, partitions=3, configs={"retention.ms": "5000000"})
    kafka.produce(TOPIC, b"old", partition=0)
    commit(kafka)
    kafka.clock.advance(minutes=10)
    kafka.reset()
    assert topics_and_groups(kafka) == ([], [])
    kafka.create_topic(TOPIC)
    assert values(kafka) == []
    assert committed(kafka) == {}
    position = kafka.produce(TOPIC, b"new")
    assert position.offset == 0
    (record,) = kafka.records(TOPIC)
    assert abs(record.timestamp - time.time() * 1000) < HOUR_MS / 10


def test_a_reset_deletes_the_options_of_groups_and_a_restore_brings_them_back(broker):
    group, limit = ConfigResource.group("g"), "share.delivery.count.limit"
    with AdminClient(bootstrap_servers=broker.bootstrap_servers) as admin:
        admin.alter_configs({group: {limit: "3"}})
        saved = broker.snapshot()
        broker.reset()
        assert admin.list_config_resources([group.type]) == []
        admin.alter_configs({ConfigResource.group("later"): {limit: "4"}})
        broker.restore(saved)
        assert admin.list_config_resources([group.type]) == [group]
        assert admin.describe_configs([group])[group][limit].value == "3"
        ExternalKafka(broker.bootstrap_servers).reset()
        assert admin.list_config_resources([group.type]) == []


@pytest.mark.parametrize("kind", ["broker", "cluster"])
def test_a_restore_brings_back_topics_records_and_offsets(kind, request):
    kafka = request.getfixturevalue(kind)
    kafka.create_topic(TOPIC, partitions=3, configs={"retention.ms": "5000000"})
    for number in range(20):
        kafka.produce(TOPIC, b"%d" % number, partition=number % 3)
    commit(kafka, offset=5)
    before = kafka.records(TOPIC)
    saved_topics, _ = topics_and_groups(kafka)  # Earlier tests may have left internal topics.
    saved = kafka.snapshot()
    for _ in range(2):
        kafka.produce(TOPIC, b"later", partition=0)
        kafka.create_topic("another")
        commit(kafka, offset=6)
        commit(kafka, "another group", offset=6)
        kafka.restore(saved)
        topics, groups = topics_and_groups(kafka)
        assert set(topics) == {"__consumer_offsets", TOPIC, *saved_topics}
        assert [each.group_id for each in groups] == ["g"]
        assert committed(kafka) == {0: 5}
        assert kafka.records(TOPIC) == before
    assert kafka.produce(TOPIC, b"next", partition=0).offset == 7


def transactional(kafka):
    options = {"max_block_ms": 20_000, "request_timeout_ms": 10_000, "delivery_timeout_ms": 20_000}
    return Producer(bootstrap_servers=kafka.bootstrap_servers, transactional_id="app", **options)


def committed_records(kafka):
    records = kafka.wait_for_records(TOPIC, isolation_level="read_committed")
    return [(each.offset, each.value) for each in records]


@pytest.mark.long_except("broker")
@pytest.mark.parametrize("kind", ["broker", "cluster"])
def test_a_transactional_producer_continues_after_a_reset_or_restore(kind):
    with Broker() if kind == "broker" else Cluster() as kafka:
        earlier = kafka.snapshot()
        with transactional(kafka) as producer:
            later = kafka.snapshot()
            for saved in (None, earlier, later, None):
                with producer.transaction():
                    producer.send(TOPIC, b"new")
                assert committed_records(kafka) == [(0, b"new")]
                kafka.reset() if saved is None else kafka.restore(saved)


@pytest.mark.long_except("cluster")
@pytest.mark.parametrize("kind", ["broker", "cluster"])
def test_a_reset_aborts_open_transactions(kind):
    with Broker() if kind == "broker" else Cluster() as kafka, transactional(kafka) as producer:
        producer.begin_transaction()
        producer.send_and_wait(TOPIC, b"lost")
        kafka.reset()
        kafka.produce(TOPIC, b"first")
        with pytest.raises(KafkaError):
            producer.commit_transaction()
        transactional(kafka).start().close()  # This would abort it, with a marker at offset 1.
        kafka.produce(TOPIC, b"second")
        assert committed_records(kafka) == [(0, b"first"), (1, b"second")]


def test_a_transactional_producer_of_librdkafka_lives_across_reset_and_restore():
    """It keeps its epoch and its sequence numbers from one transaction to the next."""
    with Broker() as broker:
        options = {"bootstrap.servers": broker.bootstrap_servers, "transactional.id": "app"}
        producer = confluent_kafka.Producer(options)
        broker.create_topic(TOPIC)
        producer.init_transactions(DEADLINE_S)
        producer.list_topics(TOPIC, DEADLINE_S)  # Otherwise, it waits a second for the metadata.
        saved = broker.snapshot()

        def reset():
            broker.reset()
            broker.create_topic(TOPIC)  # In a transaction, librdkafka does not create it again.

        for clear in (lambda: broker.restore(saved), reset, reset):
            producer.begin_transaction()
            producer.produce(TOPIC, b"value")
            producer.commit_transaction(DEADLINE_S)
            assert len(broker.wait_for_records(TOPIC, isolation_level="read_committed")) == 1
            clear()


def test_a_cluster_restores_an_open_transaction():
    with Cluster() as cluster, transactional(cluster) as producer:
        producer.begin_transaction()
        producer.send_and_wait(TOPIC, b"open")
        saved = cluster.snapshot()
        cluster.restore(saved)
        producer.commit_transaction()
        assert committed_records(cluster) == [(0, b"open")]


def test_retention_deletes_old_records_and_keeps_those_written_after_the_advance(broker):
    broker.create_topic(TOPIC)
    broker.produce(TOPIC, b"old")
    broker.clock.advance(hours=100)
    assert values(broker) == [b"old"]
    broker.clock.advance(timedelta(hours=100))
    assert values(broker) == []
    old_ms = int(time.time() * 1000) - HOUR_MS
    broker.produce(TOPIC, b"new")
    broker.produce(TOPIC, b"stamped", timestamp_ms=old_ms)
    new, stamped = broker.records(TOPIC)
    assert new.timestamp == pytest.approx(time.time() * 1000 + 200 * HOUR_MS, abs=HOUR_MS / 10)
    assert stamped.timestamp == old_ms


def test_a_transaction_is_aborted_at_its_timeout(broker):
    broker.create_topic(TOPIC)
    with Producer(
        bootstrap_servers=broker.bootstrap_servers,
        transactional_id="t",
        transaction_timeout_ms=600_000,
    ) as producer:
        producer.begin_transaction()
        producer.send_and_wait(TOPIC, b"1")
        for minutes, state in ((9, "Ongoing"), (2, "CompleteAbort")):
            broker.clock.advance(minutes=minutes)
            with AdminClient(bootstrap_servers=broker.bootstrap_servers) as admin:
                assert admin.describe_transactions(["t"])["t"].state == state


def test_a_restored_transaction_is_open_until_its_timeout(broker):
    broker.create_topic(TOPIC)
    address = {"bootstrap_servers": broker.bootstrap_servers}
    with Producer(**address, transactional_id="t", transaction_timeout_ms=600_000) as producer:
        producer.begin_transaction()
        producer.send_and_wait(TOPIC, b"1")
        saved = broker.snapshot()
        producer.commit_transaction()
    broker.restore(saved)
    with Consumer(
        TOPIC, **address, isolation_level="read_committed", auto_offset_reset="earliest"
    ) as consumer:
        assert consumer.end_offsets([(TOPIC, 0)]) == {(TOPIC, 0): 0}
        broker.clock.advance(minutes=11)
        broker.produce(TOPIC, b"2")
        assert consumer.getone().value == b"2"


def test_a_group_expires_seven_days_after_its_last_member_missed_its_session(broker):
    broker.create_topic(TOPIC)
    broker.produce(TOPIC, b"1")
    with (
        Consumer(
            TOPIC,
            bootstrap_servers=broker.bootstrap_servers,
            group_id="g",
            auto_offset_reset="earliest",
            enable_auto_commit=False,
            session_timeout_ms=450_000,
            heartbeat_interval_ms=150_000,  # Then it would join again.
        ) as consumer,
        AdminClient(bootstrap_servers=broker.bootstrap_servers) as admin,
    ):
        while not consumer.getmany(1000):
            pass
        consumer.commit()
        broker.clock.advance(seconds=200)
        assert admin.describe_groups(["g"])["g"].members
        broker.clock.advance(seconds=500)
        assert not admin.describe_groups(["g"])["g"].members
        broker.clock.advance(days=6.99)
        assert committed(broker) == {0: 1}
        broker.clock.advance(days=0.02)
        assert admin.list_groups() == []
        broker.reset()
        broker.create_topic("another")
        commit(broker, topic="another")
        broker.clock.advance(days=8)
        assert admin.list_groups() == []


def test_a_killed_broker_keeps_its_time_and_its_snapshots():
    with Broker() as broker:
        broker.create_topic(TOPIC)
        broker.produce(TOPIC, b"1")
        saved = broker.snapshot()
        broker.clock.advance(hours=50)
        broker.kill()
        broker.start()
        broker.produce(TOPIC, b"2")
        first, second = broker.records(TOPIC)
        assert second.timestamp - first.timestamp == pytest.approx(50 * HOUR_MS, abs=HOUR_MS / 10)
        saved_later = broker.snapshot()
        broker.restore(saved)
        assert values(broker) == [b"1"]
        broker.kill()
        broker.start()
        broker.restore(saved_later)
        broker.produce(TOPIC, b"3")
        third = broker.records(TOPIC)[-1]
        assert third.timestamp - first.timestamp == pytest.approx(50 * HOUR_MS, abs=HOUR_MS / 10)


def test_brokers_of_a_cluster_advance_together(cluster):
    cluster.create_topic(TOPIC, partitions=3, replicas=3)
    cluster.brokers[3].kill()
    cluster.clock.advance(hours=200)
    cluster.brokers[3].start()
    for partition in range(3):
        cluster.produce(TOPIC, b"%d" % partition, partition=partition)
    stamps = [each.timestamp for each in cluster.records(TOPIC)]
    assert min(stamps) == pytest.approx(time.time() * 1000 + 200 * HOUR_MS, abs=HOUR_MS / 10)
    assert max(stamps) - min(stamps) < HOUR_MS


def test_brokers_keep_their_leases_when_the_clock_advances():
    warning = "stops leading"
    with Cluster("-c", "broker.session.timeout.ms=6000", nodes=2, voters=1) as cluster:
        cluster.create_topic(TOPIC, partitions=2, replicas=1)
        cluster.clock.advance(hours=200)
        for partition in range(2):
            cluster.produce(TOPIC, b"value", partition=partition)
        assert warning not in cluster.log
        cluster.brokers[1].kill()  # This shows that the end of a lease would have been logged.
        block_until(lambda: warning in cluster.log, lambda: cluster.log)


def test_a_broker_that_joins_has_the_time_of_the_others():
    with Cluster(nodes=2) as cluster:
        cluster.clock.advance(hours=200)
        cluster.join()
        cluster.create_topic(TOPIC, partitions=3, replicas=1)
        for partition in range(3):
            cluster.produce(TOPIC, b"%d" % partition, partition=partition)
        stamps = [each.timestamp for each in cluster.records(TOPIC)]
        assert max(stamps) - min(stamps) < HOUR_MS


def test_wrong_uses_are_refused_with_a_sentence(broker, cluster):
    saved = broker.snapshot()
    with pytest.raises(ValueError, match="not -1000"):
        broker.clock.advance(seconds=-1)
    with pytest.raises(ValueError, match="another broker"):
        cluster.restore(saved)
    broker.delete_snapshot(saved)
    with pytest.raises(ValueError, match=f"unknown snapshot '{saved.id}'"):
        broker.restore(saved)
    cluster.brokers[2].kill()
    with pytest.raises(ValueError, match=r"node 2 .*not running"):
        cluster.snapshot()
    cluster.brokers[2].start()


def test_a_cluster_still_works_after_a_reset_that_a_paused_broker_prevents(cluster):
    cluster.create_topic(TOPIC)
    cluster.brokers[3].pause()
    for change in (cluster.reset, cluster.snapshot):
        with pytest.raises(ValueError, match=r"node 3 .*paused"):
            change()
    cluster.brokers[3].resume()
    with ThreadPoolExecutor() as executor:
        executor.submit(cluster.produce, TOPIC, b"1").result(DEADLINE_S)


def test_brokers_are_released_if_one_cannot_hold_its_requests(cluster, monkeypatch):
    cluster.create_topic(TOPIC)
    port = cluster.brokers[3]._test_port

    def refuse():
        raise ValueError("the in-sync replicas do not have all records")

    begin = port.begin

    def begin_and_refuse(method, path, body=None):
        finish = begin(method, path, body)
        return (lambda: finish() or refuse()) if path == "/hold" else finish

    monkeypatch.setattr(port, "begin", begin_and_refuse)
    with pytest.raises(ValueError, match="all records"):
        cluster.snapshot()
    with ThreadPoolExecutor() as executor:
        executor.submit(cluster.produce, TOPIC, b"1").result(DEADLINE_S)


@pytest.mark.parametrize("kind", [Broker, Cluster])
def test_the_state_of_brokers_that_do_not_run_cannot_change(kind):
    stopped = kind()
    for change in (stopped.reset, lambda: stopped.clock.advance(hours=1)):
        with pytest.raises(ValueError, match="no broker"):
            change()


def test_a_snapshot_of_another_version_or_with_other_options_is_refused():
    with Broker("-c", "num.partitions=3") as broker:
        saved = broker.snapshot()
        broker.stop()
        broker.options = ()
        broker.start()
        message = r"taken with num.partitions=3, but this broker has num.partitions=\(default\)"
        with pytest.raises(ValueError, match=message):
            broker.restore(saved)
        (description,) = broker.data_dir.glob("snapshots/*/snapshot.json")
        description.write_text(description.read_text().replace('"version": "', '"version": "9.'))
        with pytest.raises(ValueError, match=r"snapshot 1 .*minikafka 9\."):
            broker.restore(saved)


def test_a_cluster_takes_snapshots_while_records_are_being_replicated(cluster):
    cluster.create_topic(TOPIC, 1)
    with Producer(bootstrap_servers=cluster.bootstrap_servers, linger_ms=0) as producer:
        producer.send_and_wait(TOPIC, b"first")
        for _ in range(10):
            for _ in range(20):
                producer.send(TOPIC, b"x")
            saved = cluster.snapshot()
    cluster.restore(saved)
    assert 1 <= len(values(cluster)) <= 201

"""The methods for topics and records, on a broker and on a cluster."""

import multiprocessing
import signal
from concurrent.futures import ThreadPoolExecutor

import freezegun
import pytest
import time_machine

from minikafka import AdminClient
from minikafka.client.finite_consumer import FiniteConsumer
from minikafka.protocol.errors import ErrorCode, KafkaError, MessageTooLarge
from minikafka.sync import Producer
from minikafka.testing import Broker, Cluster

from ..support.waiting import DEADLINE_S

pytestmark = pytest.mark.slow

UNKNOWN_TOPIC_GRACE_MS = "minikafka.client.network.network.UNKNOWN_TOPIC_GRACE_MS"
"""How long a client waits for a topic that may be new."""


def test_records_that_are_deleted_in_the_middle_of_a_read_give_no_partial_result(
    broker, monkeypatch
):
    async def delete_after_the_first(consumer, *arguments, read=FiniteConsumer.getmany_before):
        batches = await read(consumer, *arguments)
        async with AdminClient(**broker.client_options) as admin:
            await admin.delete_records({(name.topic, 0): 9 for name in batches})
        return batches

    for topic in "once", "polled":
        for _ in range(10):
            broker.produce(topic, bytes(700_000))
    monkeypatch.setattr(FiniteConsumer, "getmany_before", delete_after_the_first)
    assert [each.offset for each in broker.records("once")] == [9]
    assert [each.offset for each in broker.wait_for_records("polled", timeout_s=DEADLINE_S)] == [9]


def test_a_broker_returns_the_records_that_a_test_produced():
    with Broker() as broker:
        broker.create_topic("orders", partitions=3, configs={"retention.ms": "1000000"})
        assert broker.records("orders") == []
        for partition in (2, 0, 2):
            broker.produce("orders", b"to %d" % partition, partition=partition)
        position = broker.produce("orders", b"v", key=b"k", headers=[("h", b"1")], timestamp_ms=7)
        *numbered, last = sorted(broker.records("orders"), key=lambda each: each.key is not None)
        assert [each.value for each in numbered] == [b"to 0", b"to 2", b"to 2"]
        assert (last.partition, last.offset) == (position.partition, position.offset)
        assert (last.key, last.value, last.timestamp) == (b"k", b"v", 7)
        assert [tuple(each) for each in last.headers] == [("h", b"1")]


def test_a_topic_is_created_although_another_controller_takes_over():
    with Broker() as broker, broker.faults.error("CreateTopics", "REQUEST_TIMED_OUT", count=1):
        broker.create_topic("orders")
        assert broker.records("orders") == []


def test_a_topic_needs_a_partition():
    with Broker() as broker, pytest.raises(KafkaError) as caught:
        broker.create_topic("orders", partitions=0)
    assert caught.value.code is ErrorCode.INVALID_PARTITIONS


def test_an_option_that_is_not_a_string_is_named():
    message = "the value of retention.ms must be a str, such as '1000', not 1000"
    with Broker() as broker, pytest.raises(TypeError, match=message):
        broker.create_topic("orders", configs={"retention.ms": 1000})


def test_a_missing_topic_and_an_existing_one_are_errors(monkeypatch):
    with Broker() as broker:
        broker.create_topic("orders")
        monkeypatch.setattr(UNKNOWN_TOPIC_GRACE_MS, 0)
        with pytest.raises(KafkaError) as caught:
            broker.create_topic("orders")
        assert caught.value.code is ErrorCode.TOPIC_ALREADY_EXISTS
        with pytest.raises(KafkaError) as caught:
            broker.records("order")
        assert caught.value.code is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION


def test_a_test_waits_for_the_records_of_a_program(monkeypatch):
    with Broker() as broker, ThreadPoolExecutor() as program:
        waiting = program.submit(broker.wait_for_records, "invoices", 2, timeout_s=60)
        for number in range(3):
            broker.produce("invoices", b"%d" % number)
        assert [each.value for each in waiting.result()][:2] == [b"0", b"1"]
        # The broker may be slow to send the records.
        monkeypatch.setattr("minikafka.testing.kafka.MIN_REQUEST_S", 30)
        monkeypatch.setattr(UNKNOWN_TOPIC_GRACE_MS, 0)
        with pytest.raises(TimeoutError, match="'invoices' has 3 records, not 4"):
            broker.wait_for_records("invoices", 4, timeout_s=0.1)
        with pytest.raises(TimeoutError, match="'orders' has 0 records"):
            broker.wait_for_records("orders", 1, timeout_s=0.1)


def test_a_test_does_not_wait_for_ever_for_records_that_the_broker_refuses_to_send():
    with Broker() as broker:
        broker.produce("invoices", b"1")
        with (
            broker.faults.error("Fetch", "NOT_LEADER_OR_FOLLOWER"),
            pytest.raises(TimeoutError, match=r"invoices-0; .*NOT_LEADER_OR_FOLLOWER"),
        ):
            broker.wait_for_records("invoices", timeout_s=0.1)


def test_records_leaves_out_aborted_transactions_and_names_an_open_one(monkeypatch):
    monkeypatch.setattr("minikafka.client.consume.ends.TRANSACTION_WAIT_MS", 200)
    with (
        Broker() as broker,
        Producer(bootstrap_servers=broker.bootstrap_servers, transactional_id="app") as producer,
    ):
        for value, end in {
            b"committed": producer.commit_transaction,
            b"aborted": producer.abort_transaction,
            b"open": producer.flush,
        }.items():
            producer.begin_transaction()
            producer.send_and_wait("invoices", value)
            end()
        assert [each.value for each in broker.wait_for_records("invoices")] == [b"committed"]
        assert len(broker.records("invoices", isolation_level="read_uncommitted")) == 3
        hidden = (
            "transaction 'app' is still open, and hides the records of invoices-0 from offset 4"
        )
        with pytest.raises(TimeoutError, match=hidden):
            broker.records("invoices")
        with pytest.raises(TimeoutError, match=f"has 1 records, not 2; {hidden}"):
            broker.wait_for_records("invoices", 2, timeout_s=0)
        monkeypatch.undo()
        producer.commit_transaction()
        assert [each.value for each in broker.records("invoices")] == [b"committed", b"open"]
        with pytest.raises(ValueError, match="isolation_level"):
            broker.records("invoices", isolation_level="committed")


@pytest.mark.long_except("freezegun")
@pytest.mark.parametrize(
    "frozen",
    [lambda: freezegun.freeze_time("2020-01-01"), lambda: time_machine.travel(1e9, tick=False)],
    ids=["freezegun", "time-machine"],
)
def test_time_limits_hold_in_a_test_that_freezes_the_time(frozen, monkeypatch):
    with frozen(), Broker() as broker:
        broker.produce("invoices", b"1")
        assert len(broker.records("invoices")) == 1
        with pytest.raises(TimeoutError):
            broker.wait_for_records("invoices", 2, timeout_s=0.05)
        broker.pause()
        monkeypatch.setattr("minikafka.testing.kafka.MIN_REQUEST_S", 0.05)
        with pytest.raises(KafkaError):
            broker.wait_for_records("invoices", timeout_s=0.05)


def test_a_broker_that_does_not_exit_is_killed_although_the_time_is_frozen(monkeypatch):
    with Broker(environment={"TZ": "UTC"}) as broker, freezegun.freeze_time("2020-01-01"):
        monkeypatch.setattr("minikafka.testing.broker.STOP_TIMEOUT_S", 0.05)
        assert broker.wait() == -signal.SIGKILL


async def test_async_tests_use_the_same_methods():
    async with Broker() as broker, Cluster(nodes=2) as cluster:
        for kafka in (broker, cluster):
            kafka.produce("created-by-produce", b"1")
            assert [each.value for each in kafka.records("created-by-produce")] == [b"1"]
    assert not broker.is_running


def test_records_are_written_again_after_a_restart():
    with Broker() as broker:
        broker.produce("orders", b"before")
        broker.stop()
        broker.start()
        broker.produce("orders", b"after")
        assert [each.value for each in broker.records("orders")] == [b"before", b"after"]


def test_a_forked_process_writes_records_too():
    with Broker() as broker:
        broker.produce("orders", b"1")
        child = multiprocessing.get_context("fork").Process(
            target=broker.produce, args=("orders", b"2"), daemon=True
        )
        child.start()
        child.join(DEADLINE_S)
        assert child.exitcode == 0
        broker.produce("orders", b"3")
        assert [each.value for each in broker.records("orders")] == [b"1", b"2", b"3"]


def test_a_refused_record_does_not_fail_those_of_other_threads():
    sizes = [10 if number % 5 else 500 for number in range(50)]
    with Broker("-c", "message.max.bytes=200") as broker, ThreadPoolExecutor(4) as pool:
        calls = [pool.submit(broker.produce, "orders", b"x" * size) for size in sizes]
        errors = [each.exception() and type(each.exception()) for each in calls]
        assert errors == [MessageTooLarge if size > 200 else None for size in sizes]
        assert len(broker.records("orders")) == 40

"""Each fault does what it says, counts how often it fired, and leaves nothing behind."""

import time
import warnings
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from importlib import import_module

import pytest

from minikafka import KafkaError
from minikafka.broker.log.files import SYSTEM_CALLS, SystemCalls
from minikafka.protocol.api import ApiKey
from minikafka.protocol.errors import ErrorCode
from minikafka.sync import Consumer, Producer
from minikafka.testing import Broker, Cluster
from minikafka.testing.node.request_faults import API_KEYS
from minikafka.testing.node.request_topics import TOPIC_FIELDS
from minikafka.testing.node.system_calls import ReplaceableCalls
from minikafka.testing.notices import TestKitWarning

from ..broker.in_process import RawClient, fetch_request
from ..support.waiting import DEADLINE_S

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def broker():
    with Broker() as broker:
        yield broker


@pytest.fixture
def topic(broker, request):
    name = request.node.name.replace("[", "-").replace("]", "")
    broker.create_topic(name)
    return name


def values(broker, topic):
    return [record.value for record in broker.records(topic)]


def test_an_error_that_passes_is_retried_and_the_record_is_stored_once(broker, topic):
    before_ms = time.time_ns() // 1_000_000
    with broker.faults.error("Produce", "NOT_ENOUGH_REPLICAS", count=2) as fault:
        broker.produce(topic, b"v")
    assert fault.fired == 2
    assert before_ms <= fault.fired_at_ms[0] <= fault.fired_at_ms[1] <= time.time_ns() // 1_000_000
    assert values(broker, topic) == [b"v"]


def test_a_final_error_reaches_the_program_and_nothing_is_stored(broker, topic):
    with (
        broker.faults.error("Produce", "MESSAGE_TOO_LARGE") as fault,
        pytest.raises(KafkaError) as caught,
    ):
        broker.produce(topic, b"v")
    assert caught.value.code is ErrorCode.MESSAGE_TOO_LARGE
    assert fault.fired == 1
    broker.produce(topic, b"w")
    assert values(broker, topic) == [b"w"]


def test_repeated_requests_of_a_connection_fail_too(broker, topic):
    for _ in range(3):
        broker.produce(topic, b"v")
    with broker.faults.error("Produce", "NOT_ENOUGH_REPLICAS", count=1) as fault:
        broker.produce(topic, b"v")
        assert fault.fired == 1


def test_a_delay_holds_a_request_until_the_fault_ends(broker, topic):
    began_s = time.monotonic()
    with broker.faults.delay("Produce", 200, count=1) as fault:
        broker.produce(topic, b"v")
        assert fault.fired == 1
    assert time.monotonic() - began_s >= 0.2
    assert values(broker, topic) == [b"v"]


@pytest.mark.parametrize(("when", "copies"), [("before", 1), ("after", 2)])
def test_a_lost_response_makes_a_producer_without_idempotence_write_twice(
    broker, topic, when, copies
):
    with (
        broker.faults.disconnect("Produce", when=when, count=1) as fault,
        Producer(**broker.client_options, enable_idempotence=False) as producer,
    ):
        producer.send(topic, b"v")
    assert fault.fired == 1
    assert values(broker, topic) == [b"v"] * copies


def test_the_fixture_stores_its_record_once_when_the_response_is_lost(broker, topic):
    with broker.faults.disconnect("Produce", when="after", count=1) as fault:
        broker.produce(topic, b"v")
    assert fault.fired == 1
    assert values(broker, topic) == [b"v"]


@pytest.mark.parametrize("error", ["CLUSTER_AUTHORIZATION_FAILED", "INVALID_RECORD"])
def test_the_fixture_writes_again_after_a_final_error(broker, topic, error):
    with broker.faults.error("Produce", error), pytest.raises(KafkaError) as caught:
        broker.produce(topic, b"v")
    assert caught.value.code is ErrorCode[error]
    broker.produce(topic, b"w")
    assert values(broker, topic) == [b"w"]


def test_the_fixture_leaves_a_fault_of_producer_ids_to_the_program(broker, topic):
    broker.disconnect()
    with broker.faults.error("InitProducerId", "COORDINATOR_NOT_AVAILABLE", count=1) as fault:
        broker.produce(topic, b"input")
        assert fault.fired == 0
        with Producer(**broker.client_options) as producer:
            producer.send(topic, b"output")
    assert fault.fired == 1


def test_the_fixture_writes_strings_and_a_dict_of_headers(broker, topic):
    broker.produce(topic, "wört", "kéy", headers={"text": "ä", "bytes": b"\xff", "null": None})
    (record,) = broker.records(topic)
    assert (record.value, record.key) == ("wört".encode(), "kéy".encode())
    assert list(record.headers) == [("text", "ä".encode()), ("bytes", b"\xff"), ("null", None)]


@pytest.mark.parametrize(
    ("name", "arguments"), [("error", ["NOT_ENOUGH_REPLICAS"]), ("delay", [1]), ("disconnect", [])]
)
def test_a_fault_with_a_topic_spares_other_topics(broker, topic, name, arguments):
    with getattr(broker.faults, name)("Produce", *arguments, count=1, topic=topic) as fault:
        broker.produce("another-topic", b"v")
        assert fault.fired == 0
        broker.produce(topic, b"v")
    assert fault.fired == 1


def test_a_fault_with_a_topic_finds_it_in_the_fetches_of_a_consumer(broker, topic):
    broker.produce(topic, b"v")
    options = {"auto_offset_reset": "earliest", "fetch_max_wait_ms": 10}
    with Consumer(topic, **broker.client_options, **options) as consumer:
        consumer.getone()
        with (
            broker.faults.delay("Fetch", 1, topic="another-topic") as other,
            broker.faults.delay("Fetch", 1, topic=topic) as fault,
        ):
            while fault.fired < 3:
                consumer.getmany(timeout_ms=10)
    assert other.fired == 0


async def test_a_fault_with_a_topic_finds_it_in_a_fetch_session(broker, topic):
    """The Java client, unlike ours, does not list a partition again while it is unchanged."""
    first = replace(fetch_request(topic, 0, max_wait_ms=0), session_epoch=0)
    client = await RawClient.connect(("127.0.0.1", broker.port))
    try:
        session_id = (await client.call(first, 12)).session_id
        with (
            broker.faults.delay("Fetch", 1, topic="another-topic") as other,
            broker.faults.delay("Fetch", 1, topic=topic) as fault,
        ):
            await client.call(replace(first, session_id=session_id, session_epoch=1, topics=[]), 12)
    finally:
        await client.close()
    assert (other.fired, fault.fired) == (0, 1)


@pytest.mark.parametrize("api", TOPIC_FIELDS)
def test_each_api_that_can_select_a_topic_has_the_fields_for_that(api):
    list_field, name_field = TOPIC_FIELDS[api]
    module = import_module(f"minikafka.protocol.api.{ApiKey(API_KEYS[api]).name.lower()}")
    assert list_field in getattr(module, f"{api}Request").__annotations__
    assert name_field in getattr(module, f"{api}RequestTopic").__annotations__


@pytest.mark.parametrize(("api", "topic"), [("Heartbeat", "orders"), ("Produce", 5)])
def test_a_topic_that_cannot_be_selected_is_refused(broker, api, topic):
    with pytest.raises(ValueError, match=f"{api}|{topic}"):
        broker.faults.error(api, "REQUEST_TIMED_OUT", topic=topic)


def test_a_fault_that_hits_only_the_fixture_gives_a_warning_that_obeys_the_filters(broker, topic):
    with (
        warnings.catch_warnings(action="error"),
        pytest.raises(TestKitWarning),
        broker.faults.error("Produce", "NOT_ENOUGH_REPLICAS", count=1),
    ):
        broker.produce(topic, b"v")
    with (
        warnings.catch_warnings(record=True, action="always") as shown,
        broker.faults.error("Produce", "NOT_ENOUGH_REPLICAS", count=1),
    ):
        broker.produce(topic, b"v")
    assert [(each.category, each.filename) for each in shown] == [(TestKitWarning, __file__)]


def test_a_fault_that_hits_the_program_too_or_nothing_does_not_warn(broker, topic):
    with warnings.catch_warnings(record=True) as shown:
        warnings.simplefilter("always")
        with broker.faults.delay("Produce", 1), broker.faults.delay("Heartbeat", 1):
            broker.produce(topic, b"input")
            with Producer(**broker.client_options) as producer:
                producer.send(topic, b"output")
    assert shown == []


def test_faults_of_one_api_follow_each_other(broker, topic):
    with (
        broker.faults.error("Produce", "NOT_ENOUGH_REPLICAS", count=1) as first,
        broker.faults.disconnect("Produce", when="after", count=1) as second,
    ):
        broker.produce(topic, b"v")
    assert (first.fired, second.fired) == (1, 1)
    assert values(broker, topic) == [b"v"]


def test_a_full_disk_refuses_records_until_there_is_room(broker, topic):
    fault = broker.faults.disk_full()
    with pytest.raises(ValueError, match="disk_full is already active"):
        broker.faults.disk_full()
    with Broker() as other:  # It has a disk of its own.
        other.produce("orders", b"v")
    with pytest.raises(KafkaError):
        broker.create_topic("another")
    assert fault.fired
    fault.end()
    broker.produce(topic, b"v")
    assert values(broker, topic) == [b"v"]


@pytest.mark.long_except("fsync")
@pytest.mark.parametrize("flush", ["fsync", "os"])
def test_a_slow_disk_delays_acknowledgements(flush):
    with Broker("-c", f"flush={flush}") as broker:
        broker.produce("orders", b"v")
        began_s = time.monotonic()
        with broker.faults.slow_fsync(200) as fault:
            broker.produce("orders", b"v")
            assert fault.fired
        assert time.monotonic() - began_s >= 0.2
        assert values(broker, "orders") == [b"v", b"v"]


def test_an_error_of_metadata_concerns_the_topics_not_the_brokers(broker, topic):
    with broker.faults.error("Metadata", "LEADER_NOT_AVAILABLE", count=1) as fault:
        assert values(broker, topic) == []
    assert fault.fired == 1


def test_an_error_of_fetch_reaches_a_client_with_a_fetch_session(broker, topic):
    broker.produce(topic, b"v")
    with Consumer(
        topic, bootstrap_servers=broker.bootstrap_servers, auto_offset_reset="earliest"
    ) as consumer:
        assert consumer.getone().value == b"v"
        with broker.faults.error("Fetch", "NOT_LEADER_OR_FOLLOWER", count=1) as fault:
            broker.produce(topic, b"w")
            assert consumer.getone().value == b"w"
        assert fault.fired <= 1  # The request that waited for the record may have returned it.


def test_groups_rebalance_and_survive_the_loss_of_their_coordinator(broker, topic):
    with pytest.raises(ValueError, match="'readers'"):
        broker.faults.rebalance("readers")
    broker.produce(topic, b"v")
    with Consumer(
        topic,
        bootstrap_servers=broker.bootstrap_servers,
        group_id="readers",
        enable_auto_commit=True,
        auto_offset_reset="earliest",
        heartbeat_interval_ms=50,
    ) as consumer:
        assert consumer.getone().value == b"v"
        assert broker.faults.rebalance("readers").fired == 1
        broker.produce(topic, b"w")
        assert consumer.getone().value == b"w"
        with broker.faults.lose_coordinator() as fault, ThreadPoolExecutor() as executor:
            commit = executor.submit(consumer.commit)
            with pytest.raises(TimeoutError):
                commit.result(timeout=0.3)
            fault.end()
            commit.result(DEADLINE_S)
        assert fault.fired == 1


def test_a_transaction_has_a_coordinator_while_groups_have_none(broker, topic):
    with (
        broker.faults.lose_coordinator(),
        Producer(
            bootstrap_servers=broker.bootstrap_servers,
            transactional_id="t",
            max_block_ms=30_000,
        ) as producer,
        producer.transaction(),
    ):
        producer.send(topic, b"v")
    assert values(broker, topic) == [b"v"]


def test_wrong_arguments_are_answered_with_the_known_ones(broker):
    for start, message in [
        (
            lambda: broker.faults.start(["disk_full"]),
            r"unknown fault: \['disk_full'\]; known: error",
        ),
        (lambda: broker.faults.start("disk_full", [1]), r"unknown node: \[1\]; known: 1"),
        (lambda: broker.faults.start("disk_ful"), "unknown fault: 'disk_ful'; known: error, delay"),
        (lambda: broker.faults.error("Prod", "NONE"), "unknown API: 'Prod'; known: Produce, Fetch"),
        (lambda: broker.faults.error("Produce", "FULL"), "unknown error: 'FULL'; known: UNKNOWN_"),
        (lambda: broker.faults.error("Produce", "NONE"), "unknown error: 'NONE'; known: UNKNOWN_"),
        (lambda: broker.faults.disconnect("Fetch", when="later"), "'later'; known: before, after"),
        (lambda: broker.faults.delay("Fetch", 0), "delay_ms must be an integer of at least 1"),
        (lambda: broker.faults.error("Fetch", "NONE", node=7), "unknown node: 7; known: 1"),
        (lambda: broker.faults.start("delay", api="Fetch"), "delay needs the option 'delay_ms'"),
        (lambda: broker.faults.start("disk_full", size=1), "unknown option of the fault disk_full"),
        (lambda: broker.faults.partition_network([1]), "runs alone"),
    ]:
        with pytest.raises(ValueError, match=message):
            start()
    assert broker._test_port.request("GET", "/faults") == []


def test_a_paused_broker_says_that_it_must_be_resumed(broker):
    broker.pause()
    with pytest.raises(ValueError, match=r"node 1 .*paused"):
        broker.faults.disk_full()
    broker.resume()
    broker.faults.disk_full().end()


def test_a_cut_network_separates_the_leader_and_heals():
    with Cluster("-c", "broker.session.timeout.ms=2000", nodes=3) as cluster:
        cluster.create_topic("orders")
        cluster.produce("orders", b"v")
        with cluster.partition_network([1], [2, 3]) as fault:
            cluster.produce("orders", b"w")
            assert fault.fired
        with pytest.raises(ValueError, match=r"unknown node: 7; known: 1, 2, 3"):
            cluster.partition_network([7])
        # The old leader answers with its shorter log until its lease ends.
        records = cluster.wait_for_records("orders", 2)
        # Without idempotence, a record may be written twice while the leader changes.
        assert {each.value for each in records} == {b"v", b"w"}


def test_a_fault_that_cannot_start_on_all_nodes_starts_on_none():
    with Cluster(nodes=2) as cluster:
        with (
            cluster.faults.disk_full(node=2),
            pytest.raises(ValueError, match="already active"),
        ):
            cluster.faults.disk_full()
        assert cluster.brokers[1]._test_port.request("GET", "/faults") == []
        cluster.brokers[2].kill()
        with pytest.raises(ValueError, match=r"node 2 .*not running"):
            cluster.faults.disk_full(node=2)
        cluster.faults.disk_full().end()
        cluster.kill()
        with pytest.raises(ValueError, match="no broker"):
            cluster.faults.disk_full()


def test_no_fault_starts_while_a_node_is_starting():
    with Cluster(nodes=2) as cluster:
        cluster.brokers[2].kill()
        cluster.brokers[2].launch()
        with pytest.raises(ValueError, match=r"node 2 .*not ready"):
            cluster.faults.disk_full()
        assert cluster.brokers[1]._test_port.request("GET", "/faults") == []
        cluster.recover()
        cluster.faults.disk_full().end()


@pytest.mark.long
def test_a_fault_of_one_node_ends_with_its_process():
    with Cluster(nodes=3) as cluster:
        with cluster.faults.error("Produce", "NOT_ENOUGH_REPLICAS", node=2) as fault:
            cluster.brokers[2].kill()
            cluster.brokers[2].start()
            assert cluster.brokers[2]._test_port.request("GET", "/faults") == []
        assert fault.fired == 0


def test_a_broker_without_faults_uses_the_system_calls_of_every_broker():
    calls = ReplaceableCalls()
    for name in vars(SystemCalls):
        if not name.startswith("_"):
            assert getattr(calls, name) is getattr(SYSTEM_CALLS, name)

"""A blocking consumer that hands out records without the background loop."""

import contextlib
import itertools
import json
import subprocess
import sys
import threading
import uuid
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from unittest import mock

import pytest

from minikafka import (
    ClientNotRunning,
    DeserializationError,
    KafkaError,
    KafkaTimeout,
    TopicPartition,
)
from minikafka.client.blocking import lending
from minikafka.client.blocking.turn import Turn
from minikafka.client.consume import fetcher
from minikafka.sync import AdminClient, Consumer, Producer
from minikafka.testing import Cluster

from ...support import effort
from ...support.waiting import DEADLINE_S, block_until

pytestmark = pytest.mark.slow

COUNT = 60
TAKEN = 3
SHARED = {"enable_auto_commit": False}


@pytest.fixture(autouse=True)
def _long_loans(monkeypatch):
    """Let no time limit hide a missing check."""
    for name in ("OFFER_S", "TURN_S"):
        monkeypatch.setattr(lending, name, 10**6)


@pytest.fixture(params=[1, 10**5], ids=["small batches", "one batch"])
def name(shared_broker, request) -> TopicPartition:
    """A partition with the numbers below COUNT."""
    return fill(shared_broker, 1, request.param)


def fill(broker, partition_count: int, batch_size_bytes: int) -> TopicPartition:
    """Write the numbers below COUNT to each partition of a new topic; return the first one."""
    topic = uuid.uuid4().hex
    broker.create_topic(topic, partition_count)
    with Producer(**broker.client_options, batch_size_bytes=batch_size_bytes) as producer:
        for partition in range(partition_count):
            producer.send_many(topic, [b"%d" % each for each in range(COUNT)], None, partition)
    return TopicPartition(topic, 0)


def consumer_of(broker, name: TopicPartition, **options: object) -> Consumer:
    return Consumer(
        name.topic,
        auto_offset_reset="earliest",
        auto_commit_interval_ms=10**7,
        fetch_max_wait_ms=10,
        **{"group_id": name.topic, "enable_auto_commit": True} | broker.client_options | options,
    )


@contextlib.contextmanager
def reading(broker, name: TopicPartition, **options: object) -> Iterator[Consumer]:
    """Yield a consumer that has handed out TAKEN records, the last one without the loop."""
    with consumer_of(broker, name, **options) as consumer:
        assert [consumer.getone().offset for _ in range(2)] == [0, 1]
        with mock.patch.object(consumer._asyncio_client, "lend", None):
            assert consumer.getone().offset == 2
        yield consumer


def test_positions_and_commits_cover_only_the_records_that_were_taken(shared_broker, name):
    with reading(shared_broker, name) as consumer:
        consumer.commit()
        assert consumer.position(name) == consumer.committed(name) == TAKEN
        assert consumer.lag(name) == COUNT - TAKEN
        assert [each.offset for each in consumer.getmany(0, 2)[name]] == [3, 4]
        assert consumer.getone().offset == 5
    with pytest.raises(ClientNotRunning):
        consumer.getone()
    with consumer:
        assert consumer.getone().offset == 5


def test_a_consumer_without_a_group_restarts_at_the_first_lent_record(shared_broker, name):
    with reading(shared_broker, name, group_id=None) as consumer:
        pass
    with consumer:
        assert consumer.getone().offset == TAKEN


def test_pause_seek_and_unsubscribe_apply_to_the_next_record(shared_broker, name):
    with reading(shared_broker, name) as consumer:
        consumer.pause(name)
        with pytest.raises(KafkaError):
            consumer.getone(0)
        consumer.resume(name)
        assert consumer.getone().offset == TAKEN
        consumer.seek(name, 30)
        assert consumer.getone().offset == 30
        consumer.unsubscribe()
        with pytest.raises(KafkaError):
            consumer.getone(0)
        assert consumer.committed(name) == 30


def test_an_error_of_a_deserializer_comes_at_its_record(shared_broker, name):
    with reading(
        shared_broker, name, value_deserializer=lambda data: 1 / (int(data) - 4)
    ) as consumer:
        assert consumer.position(name) == consumer.getone().offset == TAKEN
        for _ in range(2):
            with pytest.raises(KafkaError) as caught:
                consumer.getone()
        assert isinstance(caught.value.__cause__, ZeroDivisionError)
        assert consumer.position(name) == 4
        consumer.seek(*caught.value.seek_to)
        assert consumer.getone().offset == 5


def test_an_error_at_the_end_of_a_loan_does_not_wait_for_other_partitions(shared_broker):
    options = {"group_id": None, "value_deserializer": lambda data: 1 / (int(data) - TAKEN)}
    name = fill(shared_broker, 2, 10**5)
    with reading(shared_broker, name, **options) as consumer, pytest.raises(KafkaError):
        consumer.getone()


def test_a_read_after_the_time_of_an_offer_lets_the_loop_run(shared_broker, name, monkeypatch):
    monkeypatch.setattr(lending, "OFFER_S", 0)
    with consumer_of(shared_broker, name, group_id=None) as consumer:
        wrapped = consumer._asyncio_client
        with mock.patch.object(wrapped, "lend", wraps=wrapped.lend) as in_loop:
            assert [consumer.getone().offset for _ in range(TAKEN)] == list(range(TAKEN))
        assert in_loop.call_count == TAKEN


@pytest.mark.parametrize("field", ["key", "value"])
def test_deserializers_run_in_the_caller_when_their_record_is_read(shared_broker, field):
    name, calls = TopicPartition(uuid.uuid4().hex, 0), []
    with Producer(**shared_broker.client_options) as producer:
        producer.send_many(name.topic, [b"value"] * COUNT, b"key")
    options = {f"{field}_deserializer": lambda _: calls.append(threading.current_thread().name)}
    with consumer_of(shared_broker, name, **options) as consumer:
        for record in itertools.islice(consumer, COUNT):
            assert calls == [threading.current_thread().name] * (record.offset + 1)


def offsets_of(consumer: Consumer, read: str) -> list[int]:
    if read == "getone":
        return [consumer.getone().offset]
    return [each.offset for each in itertools.chain(*consumer.getmany(30_000, 3).values())]


@pytest.mark.parametrize("read", ["getone", "getmany"])
@pytest.mark.parametrize("error", [KeyboardInterrupt, ValueError])
@pytest.mark.parametrize("goes_on", [False, True])
def test_a_deserializer_that_raises_skips_and_commits_no_record(
    shared_broker, name, read, error, goes_on
):
    calls, offsets = [], []

    def deserialize(data: bytes) -> int:
        calls.append(int(data))
        if calls.count(4) == 1 and calls[-1] == 4:
            raise error
        return int(data)

    with consumer_of(shared_broker, name, value_deserializer=deserialize) as consumer:
        reads = (offsets_of(consumer, read) for _ in range(COUNT))
        with pytest.raises((KeyboardInterrupt, DeserializationError)) as caught:
            offsets.extend(itertools.chain.from_iterable(reads))
        handed_out = len(offsets)
        assert consumer.position(name) == handed_out
        if error is ValueError:
            assert (handed_out, calls) == (4, [0, 1, 2, 3, 4])
            assert caught.value.record[:3] == (*name, 4)
            assert (caught.value.record.key, caught.value.record.value) == (None, b"4")
        if goes_on:
            if error is ValueError:
                consumer.seek(name, 4)
            while len(offsets) < COUNT:
                offsets += offsets_of(consumer, read)
            assert offsets == list(range(COUNT))
    if not goes_on:
        with consumer:
            assert consumer.committed(name) == handed_out


def test_getmany_stops_each_partition_at_its_own_error(shared_broker):
    first = fill(shared_broker, 2, 10**5)
    names = [first, first._replace(partition=1)]
    options = {"group_id": None, "value_deserializer": lambda data: 1 / (int(data) - TAKEN)}
    with consumer_of(shared_broker, first, **options) as consumer:
        assert list(consumer.getmany(30_000, 1))  # One fetch brings the records of both.
        assert set(consumer.getmany(30_000)) == set(names)
        assert [consumer.position(each) for each in names] == [TAKEN, TAKEN]


def test_a_record_is_deserialized_once_although_its_offer_is_withdrawn(shared_broker, name):
    def deserialize(data: bytes) -> int:
        calls.append(int(data))
        consumer.commit()
        assert consumer.committed(name) == int(data)
        return int(data)

    calls = []
    with consumer_of(shared_broker, name, value_deserializer=deserialize) as consumer:
        assert [consumer.getone().value for _ in range(5)] == calls == [0, 1, 2, 3, 4]


def test_threads_deserialize_each_record_once_and_one_at_a_time(shared_broker, name):
    busy, calls = threading.Lock(), []

    def deserialize(data: bytes) -> int:
        assert busy.acquire(blocking=False)
        threading.Event().wait(0.0005)  # Lets the other threads run.
        calls.append(int(data))
        busy.release()
        return int(data)

    with (
        consumer_of(shared_broker, name, value_deserializer=deserialize, **SHARED) as consumer,
        ThreadPoolExecutor(4) as pool,
    ):
        values = pool.map(lambda _: consumer.getone().value, range(COUNT))
        assert sorted(values) == calls == list(range(COUNT))


def test_the_wait_for_the_deserializer_of_another_thread_has_a_limit(shared_broker, name):
    has_begun, may_end = threading.Event(), threading.Event()

    def deserialize(data: bytes) -> bytes:
        has_begun.set()
        may_end.wait(DEADLINE_S)
        return data

    with (
        consumer_of(shared_broker, name, value_deserializer=deserialize) as consumer,
        ThreadPoolExecutor(1) as pool,
    ):
        consumer._turn = Turn(10)
        first = pool.submit(consumer.getone)
        has_begun.wait(DEADLINE_S)
        for read in ("getone", "getmany"):
            with pytest.raises(KafkaTimeout, match="a deserializer in another thread"):
                offsets_of(consumer, read)
        may_end.set()
        assert (first.result().offset, consumer.getone().offset) == (0, 1)


def test_a_deserializer_cannot_read_from_its_consumer(shared_broker, name):
    consumer = consumer_of(shared_broker, name, value_deserializer=lambda _: consumer.getone())
    with consumer, pytest.raises(DeserializationError, match="must not read records"):
        consumer.getone()


def test_without_the_gil_the_loop_takes_each_record(shared_broker, name, monkeypatch):
    monkeypatch.setattr("minikafka.client.blocking.consumer._HAS_GIL", False)
    with consumer_of(shared_broker, name, value_deserializer=int) as consumer:
        assert [each.value for each in itertools.islice(consumer, COUNT)] == list(range(COUNT))


def test_a_record_after_an_interrupted_read_does_not_count_as_processed(shared_broker, name):
    with contextlib.suppress(ZeroDivisionError), reading(shared_broker, name) as consumer:
        consumer._asyncio_client.put_back(consumer.getmany(0, 0))
        consumer.getone()
        raise ZeroDivisionError
    with consumer:
        assert consumer.getone().offset == TAKEN


@pytest.mark.parametrize("reads_on", [False, True])
def test_ctrl_c_in_a_read_from_a_loan_commits_the_earlier_records(shared_broker, name, reads_on):
    clock = "minikafka.client.blocking.consumer.monotonic_s"
    with contextlib.suppress(KeyboardInterrupt), reading(shared_broker, name) as consumer:
        with mock.patch(clock, side_effect=KeyboardInterrupt), pytest.raises(KeyboardInterrupt):
            consumer.getone()
        if reads_on:  # This record is unfinished, so it is not committed.
            assert consumer.getone().offset == TAKEN
        raise KeyboardInterrupt
    with consumer:
        assert consumer.getone().offset == TAKEN


def test_threads_get_each_record_once(shared_broker, name):
    with reading(shared_broker, name, **SHARED) as consumer, ThreadPoolExecutor(4) as pool:
        offsets = pool.map(lambda _: consumer.getone().offset, range(TAKEN, COUNT))
        assert sorted(offsets) == list(range(TAKEN, COUNT))


def test_a_loan_leaves_out_aborted_records(shared_broker):
    name = TopicPartition(uuid.uuid4().hex, 0)
    with Producer(**shared_broker.client_options, transactional_id=name.topic) as producer:
        for number in range(7):
            producer.begin_transaction()
            producer.send_and_wait(name.topic, b"%d" % number, partition=0)
            (producer.abort_transaction if number % 2 else producer.commit_transaction)()
    with consumer_of(shared_broker, name, isolation_level="read_committed") as consumer:
        for number in range(0, 7, 2):
            record = consumer.getone()
            assert (int(record.value), consumer.position(name)) == (number, record.offset + 1)


def test_partitions_take_turns_although_loans_end_within_batches(shared_broker, monkeypatch):
    monkeypatch.setattr(lending, "monotonic_s", itertools.count().__next__)
    monkeypatch.setattr(lending, "LOAN_RECORDS", 12)
    monkeypatch.setattr(fetcher, "TURN_MS", 0)
    with consumer_of(shared_broker, fill(shared_broker, 2, 130), group_id=None) as consumer:
        turns = itertools.groupby(consumer.getone().partition for _ in range(COUNT))
        assert max(len(list(turn)) for _, turn in turns) < COUNT / 2


def test_a_slow_program_gets_one_batch_of_each_partition_in_turn(shared_broker, monkeypatch):
    monkeypatch.setattr(lending, "monotonic_s", itertools.count().__next__)
    monkeypatch.setattr(lending, "TURN_S", 1)
    monkeypatch.setattr(fetcher, "TURN_MS", 0)
    with consumer_of(shared_broker, fill(shared_broker, 2, 1), group_id=None) as consumer:
        assert [consumer.getone().partition for _ in range(10)] == [0, 1] * 5


@pytest.fixture(scope="module", params=["plain", "tls"])
def two_nodes(request) -> Iterator[Cluster]:
    options = ["--secure"] if request.param == "tls" else []
    for each in ("heartbeat", "min.heartbeat"):
        options += ["-c", f"group.consumer.{each}.interval.ms=10"]
    with Cluster(*options, "-c", "replica.fetch.wait.max.ms=10", nodes=2) as cluster:
        yield cluster


@pytest.mark.long_except("plain")
def test_a_commit_during_a_loan_has_the_leader_epoch_of_the_last_record(two_nodes):
    name = TopicPartition(uuid.uuid4().hex, 0)
    two_nodes.create_topic(name.topic, 1, replicas=1)
    with AdminClient(**two_nodes.client_options) as admin:
        for node_id in (1, 2):
            admin.alter_partition_reassignments({name: [node_id]})
            block_until(lambda: not admin.list_partition_reassignments())
            for _ in range(4):
                two_nodes.produce(name.topic, b"value")
        with reading(two_nodes, name) as consumer:
            epoch = consumer.getone().leader_epoch
            consumer.commit()
            assert admin.list_group_offsets(name.topic)[name].leader_epoch == epoch
            assert consumer.getone().leader_epoch > epoch


@pytest.mark.long_except("plain-threads", "tls-gevent")
@pytest.mark.parametrize("host", [[], ["-m", "gevent.monkey"]], ids=["threads", "gevent"])
def test_random_events_during_loans_skip_and_repeat_no_record(two_nodes, host):
    count = effort.rounds("LOAN_ROUNDS", 20)
    arguments = map(json.dumps, (two_nodes.client_config, effort.seed(), count))
    program = Path(__file__).with_name("random_reads.py")
    subprocess.run(
        [sys.executable, *host, program, *arguments], check=True, timeout=DEADLINE_S + 5 * count
    )

"""A blocking `send` that returns before the background loop has its record."""

import asyncio
import contextlib
import itertools
import os
import random
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from unittest import mock

import pytest

from minikafka import KafkaError
from minikafka.client.blocking import posting
from minikafka.client.blocking.background_loop import background_loop
from minikafka.client.blocking.producer import MIN_TABLE_RECORDS
from minikafka.client.blocking.record_future import RecordFuture
from minikafka.client.errors import ClientNotRunning, KafkaTimeout
from minikafka.client.produce.partitioner import murmur2
from minikafka.protocol.errors import ErrorCode, MessageTooLarge
from minikafka.protocol.records import iterate
from minikafka.serializers import json_serializer
from minikafka.sync import Producer

from ...support.certificates import authority_pem, server_context
from ...support.waiting import DEADLINE_S, block_until
from ...transport.scripted_broker import HANG_UP, PRODUCE, SILENCE, ScriptedBroker
from ..cluster import Cluster, batches_of, produce_with
from .threads import Interrupt, create, finish, start


@contextlib.contextmanager
def serving(partition_count: int = 1) -> Iterator[ScriptedBroker]:
    """Run a scripted broker that leads the partitions of `t`, in the background loop."""
    broker = ScriptedBroker({PRODUCE: produce_with()})
    Cluster(broker).leaders = dict.fromkeys(range(partition_count), 1)
    background_loop().run(broker.__aenter__())
    try:
        yield broker
    finally:
        background_loop().run(broker.stop())


@pytest.fixture
def leader() -> Iterator[ScriptedBroker]:
    """A broker that accepts all records."""
    with serving() as broker:
        yield broker


@contextlib.contextmanager
def producer_of(broker: ScriptedBroker, **options: object) -> Iterator[Producer]:
    """Yield a producer that knows the topic `t`, and sends only full batches until a flush."""
    defaults: dict[str, object] = {"linger_ms": 80_000, "retry_backoff_ms": 1}
    with Producer(bootstrap_servers=broker.bootstrap_servers, **defaults | options) as producer:
        producer.partitions_for("t")
        yield producer


@contextlib.contextmanager
def paused_loop() -> Iterator[None]:
    """Let the background loop run nothing that arrives during the block."""
    may_continue = threading.Event()
    background_loop().loop.call_soon_threadsafe(may_continue.wait)
    try:
        yield
    finally:
        may_continue.set()


def records_of(broker: ScriptedBroker) -> list:
    """Return the records that a broker has received, without those of repeated batches."""
    return [record for batch in dict.fromkeys(batches_of(broker)) for record in iterate(batch)]


def values_of(broker: ScriptedBroker) -> list[bytes]:
    """Return the values of these records."""
    return [record.value for record in records_of(broker)]


def can_post(producer: Producer) -> bool:
    """Return whether a small record could be posted."""
    return post(producer, "t", b"v", RecordFuture(producer._background))


def post(producer: Producer, topic: str, value: bytes, future: RecordFuture) -> bool:
    """Try to post a record for a known topic, whether or not the producer accepts records."""
    client = producer._asyncio_client
    known = client._running.topics[topic]
    return client.mailbox.post(client.check(known, topic, value, None, None, 0, None, future))


def test_send_returns_without_the_loop_and_keeps_the_record_as_it_was(leader):
    now_s, headers = [1.0], {"a": bytearray(b"1"), "b": None}
    with producer_of(leader, wall_clock=lambda: now_s[0]) as producer, paused_loop():
        first = producer.send("t", b"v", b"k", headers)
        second = producer.send("t", None, None, [("c", b"2")], partition=0, timestamp_ms=7)
        headers["a"].clear()
        headers.clear()
        now_s[0] = 2.0
        assert not first.cancel()
    assert (first.result(), second.result()) == (("t", 0, 50, 1000), ("t", 0, 51, 7))
    assert [(each.key, each.value, list(each.headers)) for each in records_of(leader)] == [
        (b"k", b"v", [("a", b"1"), ("b", None)]),
        (None, None, [("c", b"2")]),
    ]


def test_send_with_serializers_needs_no_loop_and_raises_their_errors(leader):
    options, value = {"key_serializer": str.encode, "value_serializer": json_serializer}, [1]
    with producer_of(leader, **options) as producer, paused_loop():
        producer.send("t", value, "k")
        value.clear()
        with pytest.raises(TypeError):
            producer.send("t", object())
        producer.send("t")
    assert [(each.key, each.value) for each in records_of(leader)] == [(b"k", b"[1]"), (None, None)]


def test_each_function_runs_once_for_a_record_and_in_the_callers_thread(shared_broker):
    calls = []

    def noting(result):
        return lambda value, *_: calls.append((threading.current_thread(), value)) or result(value)

    functions = {
        "key_serializer": noting(str.encode),
        "value_serializer": noting(bytes),
        "partitioner": noting(lambda _: 0),
    }
    large = posting.MAX_POSTED_BYTES
    with Producer(bootstrap_servers=shared_broker.bootstrap_servers, **functions) as producer:
        producer.send("functions", 1, "k")
        producer.send("functions", large, "k")
        producer.send_many("functions", [2], "k")
        producer.send_later("functions", 3, "k", delay_s=0)
        assert producer.send_later("functions", 4, "k", delay_s=60).result().topic != "functions"
        assert producer.send_and_wait("functions", 5, "k").offset == 4
    values = [each for size in (1, large, 2, 3, 4, 5) for each in ("k", size, b"k")]
    assert calls == [(threading.current_thread(), each) for each in values]


def test_delayed_records_do_not_wait_for_the_loop(shared_broker):
    with Producer(bootstrap_servers=shared_broker.bootstrap_servers) as producer:
        first = producer.send_later("reminders", b"first", delay_s=600).result()
        with paused_loop():
            futures = [producer.send_later("reminders", b"next", delay_s=600) for _ in range(3)]
        assert [each.result().offset - first.offset for each in futures] == [1, 2, 3]


def test_a_serializer_with_state_runs_alone_and_its_records_keep_their_order(leader):
    def number(_):
        before = state[0]
        time.sleep(0)  # Another thread may run now.
        state[0] = before + 1
        return b"%d" % before

    state = [0]
    with producer_of(leader, value_serializer=number) as producer, ThreadPoolExecutor(4) as pool:
        list(pool.map(partial(producer.send, "t"), range(400)))
    assert list(map(int, values_of(leader))) == list(range(400))


def test_a_serializer_can_send_and_flush(leader):
    def serialize(value):
        if value == b"outer":
            producer.send("t", b"inner")
            producer.flush()
        return value

    with producer_of(leader, value_serializer=serialize) as producer:
        producer.send("t", b"outer")
    assert values_of(leader) == [b"inner", b"outer"]


def test_the_wait_for_the_serializer_of_another_thread_has_a_limit(leader):
    began, may_end = threading.Event(), threading.Event()

    def serialize(value):
        began.set()
        assert may_end.wait(DEADLINE_S)
        return value

    with producer_of(leader, value_serializer=serialize) as producer, ThreadPoolExecutor(1) as pool:
        first = pool.submit(producer.send, "t", b"0")
        assert began.wait(DEADLINE_S)
        producer._asyncio_client._max_block_ms = 1
        with pytest.raises(KafkaTimeout, match="another thread"):
            producer.send("t", b"refused")
        producer.flush()
        may_end.set()
        first.result()
        producer.send("t", b"1")
    assert values_of(leader) == [b"0", b"1"]


def test_a_record_that_is_posted_while_the_loop_takes_others_stays_counted(leader, monkeypatch):
    def post_meanwhile(span):
        monkeypatch.undo()
        assert can_post(producer)
        mailbox._on_span(span)

    with producer_of(leader) as producer:
        mailbox = producer._asyncio_client.mailbox
        monkeypatch.setattr(mailbox, "_on_span", post_meanwhile)
        producer.send("t", b"v")
        block_until(lambda: mailbox._on_span is not post_meanwhile)
        producer.flush()
        assert producer._asyncio_client.mailbox._size_bytes == 0


def test_a_record_that_is_posted_after_the_loop_has_listed_the_others_is_not_dropped(leader):
    class Posted(list):
        def copy(self):
            records = super().copy()
            if records and late:
                assert can_post(producer)
                late.clear()
            return records

    late = [True]
    with producer_of(leader) as producer:
        producer._asyncio_client.mailbox._records = Posted()
        producer.send("t", b"first")
        block_until(lambda: not late)
    assert values_of(leader) == [b"first", b"v"]


def test_an_interrupted_serializer_sends_nothing_and_leaves_the_turn_to_others(leader):
    def serialize(value):
        if value == b"interrupted":
            raise Interrupt
        return value

    with producer_of(leader, value_serializer=serialize) as producer, ThreadPoolExecutor(1) as pool:
        with pytest.raises(Interrupt):
            producer.send_many("t", [b"0", b"interrupted", b"unsent"])
        pool.submit(producer.send, "t", b"1").result(DEADLINE_S)
    assert values_of(leader) == [b"0", b"1"]


def test_many_records_share_one_wake_up(leader):
    with producer_of(leader) as producer:
        mailbox, wake_ups = producer._asyncio_client.mailbox, []
        take = mailbox.take
        mailbox.take = lambda: (wake_ups.append(len(mailbox._records) // posting.WIDTH), take())
        with paused_loop():
            futures = [producer.send("t", b"v") for _ in range(100)]
        background_loop().run(asyncio.sleep(0))
        assert wake_ups == [100]
    assert [each.result().offset for each in futures] == list(range(50, 150))


def test_the_clock_is_read_once_for_each_record(leader):
    with producer_of(leader, wall_clock=itertools.count(1).__next__) as producer:
        for size_bytes in (1, posting.MAX_POSTED_BYTES, 1):
            producer.send("t", bytes(size_bytes))
    assert [each.timestamp for each in records_of(leader)] == [1000, 2000, 3000]


def test_a_posted_record_goes_to_the_partition_of_its_key():
    keys = [b"%d" % number for number in range(20)]
    with serving(4) as broker, producer_of(broker) as producer, paused_loop():
        futures = [producer.send("t", b"v", key) for key in keys]
    assert [each.result().partition for each in futures] == [murmur2(key) % 4 for key in keys]


def test_a_full_batch_of_posted_records_is_sent_at_once_and_the_partition_changes():
    options = {"batch_size_bytes": 100, "random": random.Random(1)}
    with serving(4) as broker, producer_of(broker, **options) as producer:
        positions = [producer.send("t", bytes(100)).result(DEADLINE_S) for _ in range(20)]
    assert len({each.partition for each in positions}) > 1


def test_posted_records_keep_their_place_among_other_calls(leader):
    with producer_of(leader) as producer:
        producer.send("t", b"0")
        producer.send_many("t", [b"1"])
        producer.send("t", b"2")
        producer.send("t", bytearray(b"3"))
        future = producer.send("t", b"4")
        producer.flush()
        assert future.done()
        producer.send("t", b"5")
    assert values_of(leader) == [b"%d" % number for number in range(6)]


def delay_wake_ups(producer: Producer) -> None:
    """Act as another thread that has posted a record, and is just about to wake the loop."""
    producer._asyncio_client.mailbox._is_announced = True


def test_later_calls_come_after_posted_records_whose_wake_up_is_late(leader):
    large, many = bytes(posting.MAX_POSTED_BYTES), [b"v"] * MIN_TABLE_RECORDS
    with producer_of(leader) as producer:
        delay_wake_ups(producer)
        producer.send("t", b"before a list")
        producer.send_many("t", many)
        delay_wake_ups(producer)
        producer.send("t", b"before a large record")
        producer.send("t", large)
        delay_wake_ups(producer)
        future = producer.send("t", b"before flush")
        producer.flush()
        assert future.done()
        delay_wake_ups(producer)
        producer.send("t", b"before close")
    assert values_of(leader) == [
        b"before a list",
        *many,
        b"before a large record",
        large,
        b"before flush",
        b"before close",
    ]


def test_a_posted_record_whose_wake_up_is_late_is_in_its_own_transaction_or_none(shared_broker):
    name = "late-wake-up"
    with Producer(**shared_broker.client_options, transactional_id=name) as producer:
        with producer.transaction():
            producer.partitions_for(name)
            delay_wake_ups(producer)
            producer.send(name, b"inside")
        delay_wake_ups(producer)
        between = RecordFuture(producer._background)
        assert post(producer, name, b"between", between)
        with producer.transaction():
            assert between.refusal is not None
    assert [each.value for each in shared_broker.records(name)] == [b"inside"]


def test_each_thread_keeps_its_order(leader):
    def send(name: bytes) -> None:
        for number in range(2 * posting.MAX_POSTED):
            producer.send("t", b"%d" % number, name)

    with producer_of(leader) as producer, ThreadPoolExecutor(3) as pool:
        list(pool.map(send, [b"a", b"b", b"c"]))
    for name in (b"a", b"b", b"c"):
        numbers = [int(each.value) for each in records_of(leader) if each.key == name]
        assert numbers == list(range(2 * posting.MAX_POSTED))


def test_a_posted_record_does_not_change_with_its_buffers(leader):
    data = bytearray(b"v")
    with producer_of(leader) as producer, paused_loop():
        producer.send("t", data, data, iter([("a", data)]))
        data[0] = 0
    (record,) = records_of(leader)
    assert (record.key, record.value, list(record.headers)) == (b"v", b"v", [("a", b"v")])


@pytest.mark.parametrize(
    ("record", "error"),
    [
        ({"value": "text"}, TypeError),
        ({"key": 1}, TypeError),
        ({"headers": {"a": "text"}}, TypeError),
        ({"headers": {b"a": b"1"}}, TypeError),
        ({"headers": {"\ud800": b"1"}}, TypeError),
        ({"headers": [("a", b"1", b"2")]}, TypeError),
        ({"headers": 1}, TypeError),
        ({"partition": "0"}, TypeError),
        ({"partition": -1}, ValueError),
        ({"timestamp_ms": 1.5}, TypeError),
        ({"timestamp_ms": -2}, ValueError),
        ({"timestamp_ms": 2**63}, ValueError),
        ({"value": bytes(1000)}, MessageTooLarge),
        ({"headers": {"a": bytes(1000)}}, MessageTooLarge),
    ],
)
def test_send_itself_raises_for_an_invalid_record(leader, record, error):
    with producer_of(leader, max_request_bytes=1000) as producer, pytest.raises(error):
        producer.send("t", **record)
    assert values_of(leader) == []


def test_a_record_for_an_unknown_partition_is_not_posted(leader):
    with producer_of(leader) as producer:
        assert producer._asyncio_client.mailbox.running.topic("t", 1) is None


def test_a_full_buffer_stops_send_at_the_same_record_as_without_posting(leader):
    leader.handlers[PRODUCE] = lambda _: SILENCE
    with producer_of(leader, buffer_memory_bytes=100_000) as producer:
        producer._asyncio_client._max_block_ms = 1  # only now, since it also limits the metadata
        for _ in range(9):
            producer.send("t", bytes(10_000))
        with pytest.raises(KafkaTimeout):
            producer.send("t", bytes(10_000))
        with pytest.raises(KafkaTimeout):
            producer.close(timeout=0)


def test_a_small_record_does_not_overtake_one_that_waits_for_memory(leader):
    leader.handlers[PRODUCE] = lambda _: SILENCE
    with ThreadPoolExecutor(1) as pool, producer_of(leader, buffer_memory_bytes=10**5) as producer:
        producer.send("t", bytes(60_000))
        pool.submit(producer.send, "t", bytes(60_000))
        block_until(lambda: producer._asyncio_client._running.waiting)
        is_posted = can_post(producer)
        with pytest.raises(KafkaTimeout):
            producer.close(timeout=0)
    assert not is_posted


def test_only_a_limited_number_of_records_wait_for_the_loop(leader):
    with producer_of(leader) as producer:
        with paused_loop():
            for _ in range(posting.MAX_POSTED):
                producer.send("t", b"v")
            assert not can_post(producer)
        producer.flush()
        assert can_post(producer)


def test_send_waits_for_a_loop_that_runs_only_while_its_callers_wait(leader, monkeypatch):
    with producer_of(leader) as producer:
        monkeypatch.setattr(producer._background, "is_green", True)
        producer._asyncio_client.mailbox._is_announced = True  # Only a wait lets the loop take it.
        future = producer.send("t", b"v")
        assert future.batch is not None
    assert future.result().offset == 50


def test_a_posted_record_is_sent_although_another_thread_has_taken_its_room(leader):
    with producer_of(leader, buffer_memory_bytes=100_000) as producer, paused_loop():
        running = producer._asyncio_client._running
        record = "t", 0, 0, None, bytes(99_900), b"\0", 99_925
        fill = partial(running.accumulator.append, *record, running.now_ms)
        background_loop().loop.call_soon_threadsafe(fill)
        producer.send("t", bytes(1000))
    assert list(map(len, values_of(leader))) == [99_900, 1000]


@pytest.mark.parametrize("is_closed", [False, True])
def test_a_posted_record_fails_like_a_buffered_one_if_the_producer_stops(leader, is_closed):
    fatal = KafkaError.of(ErrorCode.INVALID_PRODUCER_EPOCH)
    with Producer(bootstrap_servers=leader.bootstrap_servers, linger_ms=80_000) as producer:
        buffered = producer.send("t", b"0")
        sender = producer._asyncio_client._running.sender
        with paused_loop():
            stop = sender.close if is_closed else partial(sender._stop_for_good, fatal)
            background_loop().loop.call_soon_threadsafe(stop)
            posted = producer.send("t", b"1")
        error = posted.exception(DEADLINE_S)
        assert isinstance(error, KafkaError)
        assert error is buffered.exception(DEADLINE_S)
        with pytest.raises(type(error)):
            producer.send("t", b"2")
        with contextlib.suppress(KafkaError):
            producer.close()
    with pytest.raises(ClientNotRunning):
        producer.send("t", b"3")


def test_a_record_is_in_the_transaction_or_raises_if_another_thread_commits(shared_broker):
    def send_until_stopped():
        for number in itertools.takewhile(lambda _: not stop.is_set(), itertools.count()):
            try:
                accepted.append((b"%d" % number, producer.send("posted-commit", b"%d" % number)))
            except KafkaError:
                time.sleep(0)

    accepted, stop = [], threading.Event()
    options = {"bootstrap_servers": shared_broker.bootstrap_servers, "transactional_id": "posting"}
    with Producer(**options) as producer, ThreadPoolExecutor(1) as pool:
        with producer.transaction():
            producer.partitions_for("posted-commit")
            with paused_loop():
                accepted.append((b"first", producer.send("posted-commit", b"first")))
        sending = pool.submit(send_until_stopped)
        try:
            for _ in range(10):
                with producer.transaction():
                    block_until(lambda before=len(accepted): len(accepted) > before)  # noqa: B008
        finally:
            stop.set()
        sending.result()
    assert not any(future.exception(0) for _, future in accepted)
    stored = [each.value for each in shared_broker.records("posted-commit")]
    assert stored == [value for value, _ in accepted]


@pytest.mark.parametrize("end", ["commit", "abort"])
def test_send_raises_if_the_end_of_a_transaction_has_just_emptied_the_mailbox(shared_broker, end):
    def send_and_end(timeout_ms):
        """In the loop: let another thread send, until it has returned or waits for the loop."""
        sending.append(pool.submit(producer.send, name, b"late"))
        block_until(lambda: sending[0].done() or client.take_posted.call_count > 1)
        return end_in_sender(timeout_ms)

    name, sending = f"emptied-{end}", []
    with (
        Producer(**shared_broker.client_options, transactional_id=name) as producer,
        ThreadPoolExecutor(1) as pool,
    ):
        producer.begin_transaction()
        producer.send(name, b"early")
        client = producer._asyncio_client
        client.take_posted = mock.Mock(wraps=client.take_posted)
        end_in_sender = getattr(client._running.sender, end)
        with mock.patch.object(client._running.sender, end, mock.Mock(wraps=send_and_end)):
            getattr(producer, f"{end}_transaction")()
        with pytest.raises(KafkaError, match="transaction"):
            sending[0].result()


def test_send_raises_if_the_transaction_ends_while_it_serializes(shared_broker):
    def commit(value):
        producer.commit_transaction()
        return value

    options = {"bootstrap_servers": shared_broker.bootstrap_servers, "transactional_id": "late"}
    with Producer(**options, value_serializer=commit) as producer:
        producer.begin_transaction()
        with pytest.raises(KafkaError, match="transaction"):
            producer.send("posted-late", b"v")
        with producer.transaction():
            producer.send("posted-late", None)
    assert [each.value for each in shared_broker.records("posted-late")] == [None]


@pytest.mark.parametrize("has_tls", [False, True], ids=["plaintext", "tls"])
def test_posted_records_are_sent_again_after_a_lost_response(monkeypatch, has_tls):
    options = {}
    if has_tls:
        start_server = partial(asyncio.start_server, ssl=server_context("127.0.0.1"))
        monkeypatch.setattr(asyncio, "start_server", start_server)
        options = {"security_protocol": "SSL", "ssl_cadata": authority_pem()}
    with serving() as broker, producer_of(broker, linger_ms=0, **options) as producer:
        broker.handlers[PRODUCE] = produce_with(HANG_UP)
        with paused_loop():
            future = producer.send("t", b"v")
        assert future.result(DEADLINE_S).offset == 50
    assert len(batches_of(broker)) >= 2
    assert values_of(broker) == [b"v"]


@contextlib.contextmanager
def interrupted_after(line_count: int) -> Iterator[None]:
    """Raise Interrupt in this thread when it has run so many lines of `send` and `post`."""
    lines = itertools.count()
    steps = Producer.send, Producer._send, posting.Mailbox.post
    codes = [each.__code__ for each in steps]

    def trace(frame, event, _):
        if frame.f_code not in codes:
            return None
        if event == "line" and next(lines) == line_count:
            raise Interrupt
        return trace

    before = sys.gettrace()
    sys.settrace(trace)
    try:
        yield
    finally:
        sys.settrace(before)


def test_ctrl_c_at_any_line_of_send_affects_no_other_record(leader):
    with producer_of(leader) as producer:
        for line_count in itertools.count():
            producer.send("t", b"%d" % line_count)
            with contextlib.suppress(Interrupt), interrupted_after(line_count):
                producer.send("t", b"interrupted")
                break
    numbers = [int(each) for each in values_of(leader) if each != b"interrupted"]
    assert line_count > 10
    assert numbers == list(range(line_count + 1))


@pytest.mark.skipif(not hasattr(os, "fork"), reason="there is no fork here")
def test_a_record_that_is_posted_at_a_fork_is_written_once_at_the_parents_exit(shared_broker):
    program = """
        import os, threading, warnings
        warnings.simplefilter("ignore", DeprecationWarning)
        from minikafka.client.errors import ClientNotRunning
        from minikafka.sync import Producer
        producer = Producer(bootstrap_servers=BOOTSTRAP, linger_ms=80_000).start()
        producer.send("posted-fork", b"v")
        producer.flush()
        may_continue = threading.Event()
        producer._background.loop.call_soon_threadsafe(may_continue.wait)
        future = producer.send("posted-fork", b"v")
        future.add_done_callback(lambda _: print(future.result().offset))
        if not (child := os.fork()):
            for call in (lambda: producer.send("posted-fork", b"v"), future.result):
                try:
                    call()
                except ClientNotRunning:
                    print("refused", flush=True)
            os._exit(0)
        os.waitpid(child, 0)
        may_continue.set()
    """
    create(shared_broker, "posted-fork")
    assert finish(start(program, shared_broker)) == ("refused\nrefused\n1\n", "")

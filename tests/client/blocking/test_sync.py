"""Tests of the blocking clients and their background loop: threads, Ctrl-C, exit and fork."""

import asyncio
import contextlib
import contextvars
import inspect
import itertools
import logging
import os
import signal
import subprocess
import sys
import threading
import traceback
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor, wait
from functools import partial
from random import Random
from typing import Any

import pytest

import minikafka
from minikafka import KafkaError, NewTopic, RebalanceListener, RecordMetadata, TopicPartition, sync
from minikafka.client import cluster
from minikafka.client.blocking import background_loop as loop_module
from minikafka.client.blocking import record_future
from minikafka.client.blocking.background_loop import background_loop
from minikafka.client.errors import CannotConnect, ClientNotRunning, KafkaTimeout
from minikafka.protocol.errors import ErrorCode
from minikafka.sync import AdminClient, Cluster, Consumer, Producer
from minikafka.testing.broker import Broker

from ...support.waiting import DEADLINE_S, block_until
from .threads import Interrupt, create, finish, start

VIEWS = ("Broker", "BrokerTopic", "Partition", "Replica", "Topic")
"""Only a Cluster creates these, so their constructors may differ."""
TWINS = [(getattr(minikafka, n), getattr(sync, n)) for n in sync.__all__ if n not in VIEWS]

FOR_THE_WORKER = {
    "hand_over",
    "group_protocol",
    "take_fetched",
    "deserialized",
    "known_servers",
    "connector",
    "leaving",
    "release",
    "start_of",
    "topic_id",
    "interrupt",
    "limit",
    "positions",
    "group_id",
    "bootstrap_servers",
    "isolation_level",
}
"""Members of the asyncio consumer that only a Worker uses."""


def parameters_of(function: Any) -> list[tuple[str, Any, Any]]:
    """Return name, kind and default of every parameter."""
    parameters = inspect.signature(function).parameters.values()
    return [(each.name, each.kind, each.default) for each in parameters]


@pytest.mark.parametrize(("client", "face"), TWINS, ids=lambda each: each.__name__)
def test_every_method_has_a_blocking_version(client, face):
    assert parameters_of(face) == parameters_of(client)
    for name, method in inspect.getmembers(client):
        if name.startswith("_") or name in FOR_THE_WORKER:
            continue
        assert hasattr(face, name), f"{client.__name__}.{name} has no blocking twin"
        twin = getattr(face, name)
        if callable(method):
            assert parameters_of(twin) == parameters_of(method), name
        assert inspect.getdoc(twin), name
    assert hasattr(face, "__iter__") == hasattr(client, "__aiter__")


def write(broker: Broker, topic: str, count: int) -> None:
    """Write the numbers 0, 1, 2... to a new topic with one partition."""
    with AdminClient(bootstrap_servers=broker.bootstrap_servers) as admin:
        admin.create_topics([NewTopic(topic, 1, 1)])
    with Producer(bootstrap_servers=broker.bootstrap_servers) as producer:
        producer.send_many(topic, [b"%d" % number for number in range(count)])


def consumer_of(broker: Broker, *topics: str) -> Consumer:
    """Return a consumer that starts at the first record."""
    return Consumer(
        *topics, bootstrap_servers=broker.bootstrap_servers, auto_offset_reset="earliest"
    )


def test_records_are_written_and_read(shared_broker):
    write(shared_broker, "sync", 0)
    with Producer(bootstrap_servers=shared_broker.bootstrap_servers) as producer:
        future = producer.send("sync", b"0", key=b"k", headers={"a": b"1"})
        assert isinstance(future, Future)
        assert future.result(timeout=30)[:3] == ("sync", 0, 0)
        assert not future.cancel()
        assert producer.send_and_wait("sync", b"1").offset == 1
        assert len(producer.send_many("sync", [b"2", b"3"])) == 2
        producer.flush()
        assert producer.partitions_for("sync") == [0]
    with consumer_of(shared_broker, "sync") as consumer:
        numbers: list[int] = []
        for record in consumer:
            numbers.append(int(record.value))
            if len(numbers) == 2:
                break
        assert consumer.position(("sync", 0)) == 2
        assert int(consumer.getone(timeout_ms=30_000).value) == 2
        assert [int(each.value) for each in take_batch(consumer)] == [3]
        consumer.seek(("sync", 0), 1)
        assert int(next(iter(consumer)).value) == 1
        with pytest.raises(ValueError, match="not assigned"):
            consumer.seek(("other", 0), 1)


def take_batch(consumer: Consumer) -> list[Any]:
    """Return the next records of the only partition."""
    (records,) = consumer.getmany(timeout_ms=30_000).values()
    return records


def test_errors_are_raised_in_the_calling_thread(shared_broker):
    with Producer(
        bootstrap_servers=shared_broker.bootstrap_servers, max_request_bytes=1000
    ) as producer:
        with pytest.raises(KafkaError) as caught:
            producer.send("sync-errors", b"x" * 1000)
        assert caught.value.code is ErrorCode.MESSAGE_TOO_LARGE
        with pytest.raises(TypeError, match="encode them"):
            producer.send("sync-errors", 5)
    with pytest.raises(ClientNotRunning, match="is closed"):
        producer.send("sync-errors", b"v")
    with pytest.raises(CannotConnect), Producer(bootstrap_servers="127.0.0.1:1"):
        pass
    with consumer_of(shared_broker, "sync-errors") as consumer, pytest.raises(KafkaTimeout):
        consumer.getone(timeout_ms=10)


def test_failed_records_fail_their_futures_with_one_log_line(shared_broker, caplog):
    with Producer(bootstrap_servers=shared_broker.bootstrap_servers, linger_ms=60_000) as producer:
        futures = producer.send_many("sync-late", [b"v"] * 10)
        with pytest.raises(KafkaTimeout):
            producer.close(timeout=0)
        for future in futures:
            assert isinstance(future.exception(timeout=30), KafkaTimeout)
    logged = [each.getMessage() for each in caplog.records if each.name == loop_module.log.name]
    assert logged == [
        "records were not delivered: the producer was closed before this record was delivered"
    ]


def test_threads_share_a_producer_and_a_consumer(shared_broker):
    threads, each = 4, 50
    write(shared_broker, "sync-threads", 0)

    def send(number: int) -> list[Future[RecordMetadata]]:
        return [producer.send("sync-threads", b"%d" % (number * each + i)) for i in range(each)]

    with Producer(bootstrap_servers=shared_broker.bootstrap_servers) as producer:
        with ThreadPoolExecutor(threads) as pool:
            futures = [future for part in pool.map(send, range(threads)) for future in part]
        offsets = sorted(future.result(timeout=30).offset for future in futures)
    assert offsets == list(range(threads * each))

    def read(_: int) -> list[int]:
        return [int(consumer.getone(timeout_ms=30_000).value) for _ in range(each)]

    with consumer_of(shared_broker, "sync-threads") as consumer, ThreadPoolExecutor(4) as pool:
        numbers = [number for part in pool.map(read, range(threads)) for number in part]
    assert sorted(numbers) == list(range(threads * each))


def test_the_admin_client_blocks(shared_broker):
    with AdminClient(bootstrap_servers=shared_broker.bootstrap_servers) as admin:
        admin.create_topics([NewTopic("sync-admin", 2, 1)])
        (topic,) = admin.describe_topics(["sync-admin"])
        assert len(topic.partitions) == 2
        with pytest.raises(KafkaError) as caught:
            admin.create_topics([NewTopic("sync-admin", 2, 1)])
        assert caught.value.code is ErrorCode.TOPIC_ALREADY_EXISTS


def test_a_cluster_view_shows_topics_partitions_and_segments(shared_broker):
    write(shared_broker, "sync-cluster", 5)
    with Cluster(bootstrap_servers=shared_broker.bootstrap_servers) as cluster:
        (broker,) = cluster.brokers
        assert (broker.host, broker.port) == ("127.0.0.1", shared_broker.port)
        topic = cluster.topics["sync-cluster"]
        (partition,) = topic.partitions
        assert (partition.topic, partition.index) == (topic.name, 0)
        assert partition.leader == broker.id
        assert partition.replicas == partition.in_sync_replicas == (broker.id,)
        assert partition.offsets() == (0, 5, 5)
        (segment,) = partition.segments()
        assert (segment.base_offset, segment.record_count) == (0, 5)
        (replica,) = broker.topics["sync-cluster"].partitions
        assert (replica.broker_id, replica.is_leader, replica.is_in_sync) == (broker.id, True, True)
        assert (replica.offsets(), replica.segments()) == ((0, 5, 5), (segment,))
        assert {broker} == set(cluster.brokers)
        cluster.refresh()
        assert len(list(cluster.events())) > 1
        with pytest.raises(KafkaError, match="no topic 'nowhere'"):
            _ = cluster.topics["nowhere"]
    with pytest.raises(ClientNotRunning):
        _ = partition.leader


VIEWS = [
    (getattr(cluster, name), getattr(sync, name))
    for name in ("Topic", "Partition", "BrokerTopic", "Replica")
]


@pytest.mark.parametrize(("view", "face"), VIEWS, ids=lambda each: each.__name__)
def test_every_view_has_a_blocking_version(view, face):
    told = {name for name in dir(view) if not name.startswith("_")} - {"running"}
    assert told - set(dir(face)) == set()


def test_a_blocking_call_from_the_background_loop_is_an_error(shared_broker):
    async def flush() -> None:
        producer.flush()

    producer = Producer(bootstrap_servers=shared_broker.bootstrap_servers)
    with producer, pytest.raises(RuntimeError, match="another thread"):
        background_loop().run(flush())


def test_callbacks_may_need_the_lock_of_a_sender_and_call_the_producer(shared_broker):
    lock, offsets = threading.Lock(), []

    def note(future: Future[RecordMetadata]) -> None:
        with lock:
            offsets.append(future.result().offset)
        producer.flush()
        sys.exit()

    create(shared_broker, "sync-lock")
    with Producer(bootstrap_servers=shared_broker.bootstrap_servers, linger_ms=60_000) as producer:
        with lock:
            for future in producer.send_many("sync-lock", [b"0", b"1"]):
                future.add_done_callback(note)
            producer.send("sync-lock", b"x" * 100_000).result(timeout=30)  # It ends the batch.
            producer.send("sync-lock", b"3")
        producer.flush()
        assert offsets == [0, 1]


def test_records_are_delivered_after_ctrl_c_has_left_a_waiter_locked(shared_broker, monkeypatch):
    monkeypatch.setattr(record_future, "FUTURE_WAIT_S", 0.01)
    create(shared_broker, "sync-waiter")
    with Producer(bootstrap_servers=shared_broker.bootstrap_servers, linger_ms=60_000) as producer:
        first = producer.send("sync-waiter", b"0")

        def interrupted(event: threading.Event, timeout: object) -> None:
            event._cond.acquire()
            raise KeyboardInterrupt

        with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt):  # noqa: PT012
            patch.setattr(threading.Event, "wait", interrupted)
            wait([first])
        producer.flush()
        second = producer.send("sync-waiter", b"1")
        producer.flush()
        assert second.result(DEADLINE_S).offset == 1
        first._waiters.clear()


def test_the_loop_logs_after_ctrl_c_has_left_logging_locked():
    logger = logging.getLogger("minikafka.client.produce.sender")

    async def log() -> None:
        logger.debug("a level that the logger has not seen yet")

    logger.setLevel(logger.level)  # This empties its cache of levels.
    with logging._lock:
        background_loop().run(log())
        assert logger.isEnabledFor(logging.ERROR)


def test_a_callback_sees_the_context_variables_of_its_sender(shared_broker):
    request, seen = contextvars.ContextVar("request", default=None), []
    with Producer(bootstrap_servers=shared_broker.bootstrap_servers, linger_ms=60_000) as producer:
        for name in "ab":
            request.set(name)
            future = producer.send("sync-context", b"v")
            future.add_done_callback(lambda _: seen.append(request.get()))
    assert seen == ["a", "b"]


def test_send_waits_for_callbacks_that_have_fallen_behind(shared_broker, monkeypatch):
    monkeypatch.setattr("minikafka.client.blocking.background_loop.MAX_BACKLOG", 1)
    running, waits = threading.Event(), threading.Event()
    wait = background_loop().wait_for_callbacks
    monkeypatch.setattr(background_loop(), "wait_for_callbacks", lambda: (waits.set(), wait()))
    with Producer(bootstrap_servers=shared_broker.bootstrap_servers, linger_ms=60_000) as producer:
        future = producer.send("sync-backlog", b"v")
        future.add_done_callback(lambda _: (running.set(), waits.wait(30)))
        producer.send("sync-backlog", b"x" * 100_000)
        assert running.wait(30)
        waits.clear()
        producer.send("sync-backlog", b"v")
        assert waits.is_set()


def test_send_many_takes_its_values_in_the_calling_thread(shared_broker):
    write(shared_broker, "sync-source", 3)
    with (
        consumer_of(shared_broker, "sync-source") as consumer,
        Producer(bootstrap_servers=shared_broker.bootstrap_servers) as producer,
    ):
        futures = producer.send_many("sync-copy", (consumer.getone().value for _ in range(3)))
    assert [future.result().offset for future in futures] == [0, 1, 2]


class ToKafka(logging.Handler):
    """Sends each line to a topic, while it holds its lock."""

    def __init__(self, producer: Producer, topic: str) -> None:
        super().__init__()
        self.futures: list[Future[RecordMetadata]] = []
        self._send = partial(producer.send, topic)

    def emit(self, record: logging.LogRecord) -> None:
        self.futures.append(self._send(record.getMessage().encode()))


@pytest.mark.parametrize("topic", ["sync-log", "sync-needs-keys"])
def test_a_logging_handler_can_send_the_warnings_of_its_producer(shared_broker, topic):
    with (
        AdminClient(bootstrap_servers=shared_broker.bootstrap_servers) as admin,
        contextlib.suppress(KafkaError),  # The other case has created it.
    ):
        admin.create_topics([NewTopic("sync-needs-keys", 1, 1, {"cleanup.policy": "compact"})])
    with Producer(bootstrap_servers=shared_broker.bootstrap_servers) as producer:
        handler = ToKafka(producer, topic)
        logging.root.addHandler(handler)
        try:
            with handler.lock:  # as in a thread that logs
                assert producer.send("sync-needs-keys", b"v").exception(timeout=30)
                producer.send_and_wait("sync-log", b"the producer is not blocked")
            block_until(lambda: bool(handler.futures))
            producer.flush()
        finally:
            logging.root.removeHandler(handler)
    (future,) = handler.futures  # If it fails, that is not logged again.
    assert (future.exception() is None) == (topic == "sync-log")


def test_the_failure_of_a_long_list_from_a_logging_handler_is_not_logged(shared_broker, caplog):
    topic, background, sent = "sync-long-log", background_loop(), []
    shared_broker.create_topic(topic, 1, configs={"cleanup.policy": "compact"})
    with Producer(bootstrap_servers=shared_broker.bootstrap_servers) as producer:
        background.loop.call_soon_threadsafe(
            background.logs.add, lambda: sent.append(producer.send_many(topic, [b"v"] * 100))
        )
        block_until(lambda: sent)
        producer.flush()
        assert all(each.exception() for each in sent[0])
    assert "not delivered" not in caplog.text


def test_a_call_raises_while_the_loop_is_blocked(shared_broker, monkeypatch):
    lock = threading.Lock()
    with Producer(bootstrap_servers=shared_broker.bootstrap_servers) as producer:
        with lock, monkeypatch.context() as patch:
            background_loop().loop.call_soon_threadsafe(lock.acquire)
            patch.setattr("minikafka.client.blocking.background_loop.SIGNAL_CHECK_S", 0.01)
            patch.setattr("minikafka.client.blocking.background_loop.STALL_S", 0.1)
            with pytest.raises(KafkaTimeout):
                producer.send("sync-blocked", b"v")
        assert producer.send_and_wait("sync-blocked", b"v").topic == "sync-blocked"


def test_sys_exit_in_a_serializer_reaches_the_caller_only(shared_broker):
    with Producer(
        bootstrap_servers=shared_broker.bootstrap_servers, key_serializer=sys.exit
    ) as producer:
        with pytest.raises(SystemExit) as caught:
            producer.send("sync-sys-exit", b"v", key=7)
        assert caught.value.code == 7
        assert producer.send_and_wait("sync-sys-exit", b"v").offset == 0


@contextlib.contextmanager
def interrupts() -> Iterator[Callable[[], object]]:
    """Yield a function that lets Interrupt be raised soon, anywhere inside a call of the client."""
    random = Random(1)

    def interrupt(_: int, frame: Any) -> None:
        packages = (each.f_globals.get("__package__") for each, _ in traceback.walk_stack(frame))
        if loop_module.__package__ in packages:
            raise Interrupt

    before = signal.signal(signal.SIGALRM, interrupt)
    try:
        yield lambda: signal.setitimer(signal.ITIMER_REAL, random.uniform(1e-6, 3e-4))
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
        signal.signal(signal.SIGALRM, before)


@pytest.mark.filterwarnings("ignore:coroutine .* was never awaited")
@pytest.mark.parametrize("is_many", [False, True], ids=["getone", "getmany"])
def test_ctrl_c_at_any_moment_of_a_read_skips_no_record(shared_broker, is_many):
    topic, count = f"sync-interrupted-{is_many}", 200 if is_many else 3000
    write(shared_broker, topic, count)
    offsets: list[int] = []
    interrupted_count = 0
    with (
        Consumer(
            topic,
            bootstrap_servers=shared_broker.bootstrap_servers,
            auto_offset_reset="earliest",
            fetch_max_wait_ms=1,
        ) as consumer,
        interrupts() as interrupt_soon,
    ):
        for number in itertools.count():
            try:
                if number % 2:
                    interrupt_soon()
                batches = consumer.getmany(30_000, 2) if is_many else {0: [consumer.getone(30_000)]}
            except Interrupt:
                interrupted_count += 1
                continue
            offsets += [record.offset for records in batches.values() for record in records]
            if offsets[-1] == count - 1:
                break
    assert offsets == list(range(count))
    assert interrupted_count


@pytest.mark.filterwarnings("ignore:coroutine .* was never awaited")
def test_ctrl_c_at_any_moment_of_a_transaction_leaves_none_open(shared_broker):
    bootstrap = shared_broker.bootstrap_servers
    with Producer(bootstrap_servers=bootstrap, transactional_id="sync-interrupted") as producer:
        with interrupts() as interrupt_soon:
            for _ in range(200):
                with contextlib.suppress(Interrupt):
                    interrupt_soon()
                    with producer.transaction():
                        pass
        with producer.transaction():
            future = producer.send("sync-interrupted", b"v")
    assert future.result().offset == 0


def test_a_reader_gets_an_error_when_another_thread_closes(shared_broker):
    write(shared_broker, "sync-close", 1)
    got_one = threading.Event()

    def read() -> None:
        for _ in consumer:
            got_one.set()

    consumer = consumer_of(shared_broker, "sync-close").start()
    with ThreadPoolExecutor(1) as pool:
        reading = pool.submit(read)
        assert got_one.wait(30)
        consumer.close()
        assert isinstance(reading.exception(timeout=30), ClientNotRunning)


class RecordingListener(RebalanceListener):
    """Records its calls, and commits before a revocation, as most programs do."""

    def __init__(self) -> None:
        self.consumer: Consumer | None = None
        self.heard: list[tuple[str, set[TopicPartition]]] = []

    def on_partitions_assigned(self, assigned: set[TopicPartition]) -> None:
        """Remember."""
        self.heard.append(("assigned", assigned))

    def on_partitions_revoked(self, revoked: set[TopicPartition]) -> None:
        """Commit and remember."""
        assert self.consumer is not None
        self.consumer.commit()
        self.heard.append(("revoked", revoked))


def test_a_rebalance_listener_can_call_the_consumer(shared_broker):
    write(shared_broker, "sync-group", 3)
    watch = RecordingListener()
    consumer = Consumer(
        bootstrap_servers=shared_broker.bootstrap_servers,
        group_id="sync",
        auto_offset_reset="earliest",
        enable_auto_commit=False,
    )
    watch.consumer = consumer
    partition = TopicPartition("sync-group", 0)
    with consumer:
        consumer.subscribe(["sync-group"], listener=watch)
        assert consumer.subscription() == {"sync-group"}
        assert int(consumer.getone(timeout_ms=30_000).value) == 0
        assert consumer.assignment() == {partition}
        consumer.commit({partition: 1})
        assert consumer.committed(partition) == 1
        assert int(consumer.getone(timeout_ms=30_000).value) == 1
        assert int(consumer.getone(timeout_ms=30_000).value) == 2
        consumer.unsubscribe()
    assert watch.heard == [("assigned", {partition}), ("revoked", {partition})]
    with AdminClient(bootstrap_servers=shared_broker.bootstrap_servers) as admin:
        assert admin.list_group_offsets("sync")[partition].offset == 2


def test_a_rebalance_listener_can_unsubscribe_but_not_read(shared_broker):
    class Leaving(RebalanceListener):
        def on_partitions_assigned(self, assigned: set[TopicPartition]) -> None:
            with pytest.raises(RuntimeError, match="listener"):
                consumer.getone(timeout_ms=30_000)
            consumer.unsubscribe()
            has_left.set()

    write(shared_broker, "sync-leaving", 3)
    has_left = threading.Event()
    with Consumer(
        bootstrap_servers=shared_broker.bootstrap_servers, group_id="sync-leaving"
    ) as consumer:
        consumer.subscribe(["sync-leaving"], listener=Leaving())
        block_until(lambda: consumer.getmany(timeout_ms=20) == {} and has_left.is_set())
        assert consumer.getmany(timeout_ms=20) == {}
        assert consumer.assignment() == set()


def test_a_process_has_one_loop_that_returns_results_and_errors():
    async def twice(number: int) -> int:
        if number < 0:
            raise ValueError("below 0")
        return number * 2

    loop = background_loop()
    assert loop is background_loop()
    assert loop.run(twice(21)) == 42
    with pytest.raises(ValueError, match="below 0"):
        loop.run(twice(-1))


def test_sent_records_are_delivered_at_exit_without_close(shared_broker):
    program = """
        from minikafka.sync import Producer
        producer = Producer(bootstrap_servers=BOOTSTRAP, linger_ms=1000).start()
        for number in range(100):
            producer.send("sync-exit", b"v")
    """
    create(shared_broker, "sync-exit")
    output, errors = finish(start(program, shared_broker))
    assert (output, errors) == ("", "")
    with Consumer(bootstrap_servers=shared_broker.bootstrap_servers) as consumer:
        assert consumer.end_offsets([("sync-exit", 0)]) == {TopicPartition("sync-exit", 0): 100}


def test_an_open_member_leaves_its_group_at_exit(shared_broker):
    program = """
        from minikafka import RebalanceListener
        from minikafka.sync import Consumer, Producer
        with Producer(bootstrap_servers=BOOTSTRAP) as producer:
            producer.send_many("sync-left", [b"v"] * 3)
        consumer = Consumer(
            bootstrap_servers=BOOTSTRAP, group_id="left", auto_offset_reset="earliest"
        ).start()
        consumer.subscribe(["sync-left"], listener=RebalanceListener())
        print(len(batches := consumer.getmany(timeout_ms=30_000, max_records=3)))
        consumer.acknowledge(batches)
    """
    create(shared_broker, "sync-left")
    output, errors = finish(start(program, shared_broker))
    assert (output, errors) == ("1\n", "")
    with AdminClient(bootstrap_servers=shared_broker.bootstrap_servers) as admin:
        assert admin.list_group_offsets("left")[TopicPartition("sync-left", 0)].offset == 3
        assert admin.describe_groups(["left"])["left"].state == "Empty"


@pytest.mark.long_except("next(*")
@pytest.mark.parametrize("wait", ["next(iter(consumer))", "consumer.getone(timeout_ms=60_000)"])
def test_ctrl_c_interrupts_a_blocking_call(shared_broker, wait):
    program = f"""
        from minikafka.sync import Consumer
        options = dict(bootstrap_servers=BOOTSTRAP, allow_auto_create_topics=True)
        with Consumer("sync-empty", **options) as consumer:
            try:
                print("waits", flush=True)
                {wait}
            except KeyboardInterrupt:
                print("interrupted", consumer.position(("sync-empty", 0)))
    """
    process = start(program, shared_broker)
    assert process.stdout is not None
    assert process.stdout.readline() == "waits\n"
    process.send_signal(signal.SIGINT)
    output, errors = finish(process)
    assert (output, errors) == ("interrupted 0\n", "")


@pytest.mark.posix
def test_ctrl_c_interrupts_a_call_although_another_thread_gets_the_signal(monkeypatch):
    """The call is then blocked as if the signal had come just before it."""
    monkeypatch.setattr("minikafka.client.blocking.background_loop.SIGNAL_CHECK_S", 0.01)
    ended = False

    async def interrupt() -> None:
        nonlocal ended
        await asyncio.sleep(0.02)  # until the call blocks
        signal.pthread_kill(threading.get_ident(), signal.SIGINT)
        await asyncio.sleep(1)
        ended = True

    with pytest.raises(KeyboardInterrupt):
        background_loop().run(interrupt())
    assert not ended


@pytest.mark.skipif(not hasattr(os, "fork"), reason="there is no fork here")
def test_a_forked_child_can_create_its_own_clients(shared_broker):
    program = """
        import os, warnings
        warnings.simplefilter("ignore", DeprecationWarning)
        from minikafka.client.errors import ClientNotRunning
        from minikafka.sync import Producer
        with Producer(bootstrap_servers=BOOTSTRAP) as producer:
            print(producer.send_and_wait("sync-fork", b"parent").offset, flush=True)
            child = os.fork()
            if not child:
                try:
                    producer.send("sync-fork", b"lost")
                except ClientNotRunning as error:
                    print(error, flush=True)
                with Producer(bootstrap_servers=BOOTSTRAP) as own:
                    print(own.send_and_wait("sync-fork", b"child").offset, flush=True)
                os._exit(0)
            os.waitpid(child, 0)
            print(producer.send_and_wait("sync-fork", b"parent").offset, flush=True)
    """
    create(shared_broker, "sync-fork")
    output, errors = finish(start(program, shared_broker))
    sentence = "this client was created before the process forked: create a new one in the child"
    assert (output, errors) == (f"0\n{sentence}\n1\n2\n", "")


LOADS_ONE_CLASS = """
import logging, sys
before = vars(logging.getLogger("asyncio")) | {"filters": []}
from minikafka.sync import Producer
assert vars(logging.getLogger("asyncio")) == before
assert not {"minikafka.client.consumer", "minikafka.client.admin"} & sys.modules.keys()
from minikafka.sync import Consumer
assert len(logging.getLogger("minikafka.client.consume.fetcher").filters) == 1
assert len(logging.getLogger("minikafka.client.produce.sender").filters) == 1
"""


@pytest.mark.slow
def test_a_program_loads_only_its_clients_and_keeps_the_logger_of_asyncio():
    ended = subprocess.run([sys.executable, "-c", LOADS_ONE_CLASS], capture_output=True, text=True)
    assert (ended.returncode, ended.stderr) == (0, "")


def test_an_error_in_the_background_loop_is_logged_in_another_thread(caplog):
    background_loop().loop.call_soon_threadsafe(int, "no number")
    block_until(lambda: caplog.records)
    [record] = caplog.records
    assert (record.name, record.exc_info[0]) == ("asyncio", ValueError)
    assert record.threadName == "minikafka logs"

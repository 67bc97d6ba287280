"""`flush` and `close` raise the first error of a record that the program has not seen."""

import asyncio
import concurrent.futures
import contextlib
import gc
import signal
import subprocess
import sys
import threading
import uuid
import weakref

import pytest

import minikafka
from minikafka import KafkaError, NewTopic, sync
from minikafka.client.blocking.producer import MIN_TABLE_RECORDS
from minikafka.client.produce.accumulator import BatchDelivery
from minikafka.client.produce.delivery import Delivery
from minikafka.client.produce.unseen_errors import UnseenErrors
from minikafka.protocol.errors import InvalidRecord, MessageTooLarge

from ...support.waiting import DEADLINE_S
from ..orders import Driven

pytestmark = pytest.mark.broker_process


@pytest.fixture
def options(shared_broker):
    return {"bootstrap_servers": shared_broker.bootstrap_servers}


@pytest.fixture
def topic(options):
    """A topic that refuses records without a key, and large ones."""
    name = f"strict-{uuid.uuid4().hex}"
    configs = {"cleanup.policy": "compact", "max.message.bytes": "500"}
    with sync.AdminClient(**options) as admin:
        admin.create_topics([NewTopic(name, 1, 1, configs)])
    return name


def count_in(error):
    (note,) = error.__notes__
    return int(note.rpartition(" ")[2])


def failed_batch(unseen, name, count=2):
    batch = BatchDelivery(name, 0)
    batch.timestamps.extend(range(count))
    batch.fail(KafkaError(name))
    unseen.add(batch)
    return batch


def test_the_first_error_counts_whenever_its_batch_is_freed():
    unseen = UnseenErrors()
    seen, first = failed_batch(unseen, "seen", 1), failed_batch(unseen, "first")
    references = [weakref.ref(failed_batch(unseen, "later")) for _ in range(100)]
    assert not any(each() for each in references)
    Delivery(seen, 0).exception()
    Delivery(first, 1).exception()
    with pytest.raises(KafkaError, match="first") as raised:
        unseen.raise_first()
    assert count_in(raised.value) == 201


def test_an_error_that_was_seen_in_a_split_batch_hides_no_other():
    unseen, batch = UnseenErrors(), BatchDelivery("t", 0)
    batch.timestamps.extend(range(2))
    parts = batch.split([1, 1])
    for name, part in zip(["first", "second"], parts, strict=True):
        part.fail(KafkaError(name))
        unseen.add(part)
    Delivery(batch, 1).exception()
    with pytest.raises(KafkaError, match="first") as raised:
        unseen.raise_first()
    assert count_in(raised.value) == 1


async def test_the_end_of_async_with_raises_the_first_error(options, topic):
    producer = await minikafka.Producer(**options).start()
    await producer.send_many(topic, [b"1", b"2", b"3"])
    await producer.flush(raise_errors=False)
    await producer.send(topic, bytes(1000), b"key")
    with pytest.raises(InvalidRecord) as raised:
        async with producer:
            pass
    assert count_in(raised.value) == 4
    await producer.close()
    async with producer:
        await producer.send(topic, b"accepted", b"key")


def test_the_end_of_with_raises_the_first_error(options, topic):
    producer = sync.Producer(**options).start()
    producer.send(topic, b"accepted", b"key")
    kept = producer.send(topic, bytes(1000), b"key")  # Their batch is split.
    concurrent.futures.wait([kept])
    producer.send(topic, b"refused")
    producer.flush(raise_errors=False)
    with pytest.raises(MessageTooLarge) as raised, producer:
        pass
    assert count_in(raised.value) == 2
    producer.close()


@pytest.fixture(params=["blocking", "asyncio"])
def producer(request, options):
    with asyncio.Runner() as runner:
        is_blocking = request.param == "blocking"
        created = (sync if is_blocking else minikafka).Producer(**options)
        with created if is_blocking else Driven(runner, created) as started:
            yield started


def test_flush_raises_each_error_once(producer, topic):
    for count in (3, 1):
        producer.send_many(topic, [b"refused"] * count)
        with pytest.raises(InvalidRecord) as raised:
            producer.flush()
        assert count_in(raised.value) == count
        producer.send(topic, b"accepted", b"key")
        producer.flush()


def test_flush_raises_while_the_program_handles_an_exception(producer, topic):
    try:
        raise LookupError
    except LookupError:
        producer.send(topic, b"a dead letter")
        with pytest.raises(InvalidRecord):
            producer.flush()


def test_a_program_can_flush_and_then_check_its_results(producer, topic):
    [result] = producer.send_many(topic, [b"refused"])
    producer.flush(raise_errors=False)
    assert result.done()
    assert isinstance(result.exception(), InvalidRecord)
    producer.flush()


def test_flush_leaves_an_error_to_the_callback_of_its_record(producer, topic):
    errors = []
    [result] = producer.send_many(topic, [b"refused"])
    result.add_done_callback(lambda done: errors.append(done.exception()))
    producer.flush()
    assert [type(each) for each in errors] == [InvalidRecord]


@pytest.mark.parametrize("method", ["send", "send_many"])
async def test_the_flush_of_another_task_hides_no_error_from_the_sender(options, topic, method):
    async def forward():
        await producer.send(topic, b"accepted", b"key")
        await producer.flush()

    async with minikafka.Producer(**options) as producer:
        await forward()
        await getattr(producer, method)(topic, b"refused" if method == "send" else [b"refused"])
        with pytest.raises(InvalidRecord):
            await asyncio.create_task(producer.flush())
        await asyncio.create_task(forward())
        with pytest.raises(InvalidRecord):
            await producer.flush()
        await forward()


async def test_all_flushes_that_wait_for_a_record_raise_its_error(options, topic):
    async with minikafka.Producer(**options, linger_ms=80_000) as producer:
        await asyncio.create_task(producer.send(topic, b"refused"))
        errors = await asyncio.gather(producer.flush(), producer.flush(), return_exceptions=True)
    assert [type(each) for each in errors] == [InvalidRecord] * 2


@pytest.mark.parametrize("count", [1, MIN_TABLE_RECORDS])
def test_the_flush_of_another_thread_hides_no_error_from_the_sender(options, topic, count):
    def forward():
        producer.send(topic, b"accepted", b"key")
        producer.flush()

    with sync.Producer(**options) as producer, concurrent.futures.ThreadPoolExecutor(1) as other:
        forward()
        producer.send_many(topic, [b"refused"] * count)
        with pytest.raises(InvalidRecord):
            other.submit(producer.flush).result()
        other.submit(forward).result()
        with pytest.raises(InvalidRecord):
            producer.flush()
        forward()


@pytest.fixture
def other_topic(options, topic):
    with sync.AdminClient(**options) as admin:
        admin.create_topics([NewTopic(f"{topic}-other", 1, 1)])
    return f"{topic}-other"


async def test_tasks_that_send_and_flush_get_only_their_own_errors(options, topic, other_topic):
    async def forward(name):
        await producer.send(name, b"without a key")
        await producer.flush()

    async with minikafka.Producer(**options) as producer:
        for name in (topic, other_topic):
            await producer.send_and_wait(name, b"accepted", b"key")
        calls = map(forward, [other_topic, topic, other_topic, topic])
        errors = await asyncio.gather(*calls, return_exceptions=True)
        assert [type(each) for each in errors] == [type(None), InvalidRecord] * 2
        await forward(other_topic)


def test_a_thread_gets_no_error_that_its_sender_has_got(options, topic):
    def forward(key):
        producer.send(topic, b"value", key)
        producer.flush()

    with sync.Producer(**options) as producer, concurrent.futures.ThreadPoolExecutor(1) as other:
        producer.send_and_wait(topic, b"accepted", b"key")
        with pytest.raises(InvalidRecord):
            other.submit(forward, None).result()
        forward(b"key")


def test_an_error_outlasts_the_interrupted_flush_of_its_sender():
    unseen, sender = UnseenErrors(), threading.current_thread()
    with unseen.flushing(sender):
        failed_batch(unseen, "refused").note_sender(sender)
        unseen.raise_first()
    with pytest.raises(KafkaError, match="refused") as raised:
        unseen.raise_first()
    assert count_in(raised.value) == 2


def test_in_a_transaction_the_commit_raises_the_error_and_flush_does_not(options, topic):
    with sync.Producer(**options, transactional_id=topic) as producer:
        producer.begin_transaction()
        producer.send(topic, b"refused")
        producer.flush()
        with pytest.raises(InvalidRecord):
            producer.commit_transaction()


@pytest.mark.parametrize("is_late", [False, True])
@pytest.mark.parametrize("way", ["await", "callback", "cancel"])
async def test_an_error_of_a_delivery_that_was_seen_is_not_raised(options, topic, way, is_late):
    async with minikafka.Producer(**options) as producer:
        delivery = await producer.send(topic, b"refused")
        if is_late:
            await producer.flush(raise_errors=False)
        if way == "await":
            with pytest.raises(InvalidRecord):
                await delivery
        elif way == "callback":
            delivery.add_done_callback(lambda done: done.exception())
        else:
            delivery.cancel()


@pytest.mark.parametrize("is_late", [False, True])
@pytest.mark.parametrize("way", ["wait", "callback"])
async def test_an_error_that_nothing_retrieves_is_raised(options, topic, way, is_late):
    producer = await minikafka.Producer(**options).start()
    pending = {await producer.send(topic, b"refused")}
    if is_late:
        await producer.flush(raise_errors=False)
    if way == "wait":
        await asyncio.wait(pending)
    else:
        next(iter(pending)).add_done_callback(pending.discard)
    with pytest.raises(InvalidRecord):
        await producer.close()


@pytest.mark.parametrize("in_finally", [False, True])
@pytest.mark.parametrize("code", [0, None, 3, "message"])
async def test_only_a_successful_exit_is_replaced(options, topic, code, in_finally):
    async def with_asyncio(producer):
        await producer.send(topic, b"refused")
        if not in_finally:
            async with producer:
                sys.exit(code)
        try:
            sys.exit(code)
        finally:
            await producer.close()

    expected = SystemExit if code else InvalidRecord
    with pytest.raises(expected):
        await with_asyncio(await minikafka.Producer(**options).start())
    blocking = sync.Producer(**options).start()
    blocking.send(topic, b"refused")
    with pytest.raises(expected), contextlib.closing(blocking) if in_finally else blocking:
        sys.exit(code)


def depth_of_error(call, *arguments):
    with pytest.raises(KafkaError) as raised:
        call(*arguments)
    return len(raised.traceback)


def test_the_records_of_a_batch_do_not_lengthen_each_others_tracebacks(options, topic):
    with sync.Producer(**options) as producer:
        futures = producer.send_many(topic, [b"refused"] * 20)
        assert len({depth_of_error(each.result) for each in futures}) == 1


def test_a_stopped_producer_does_not_lengthen_its_traceback(options, topic):
    with sync.Producer(**options, transactional_id=topic) as producer:
        assert len({depth_of_error(producer.send, topic, b"outside") for _ in range(20)}) == 1


async def test_a_cancelled_send_does_not_count(options, topic):
    async with minikafka.Producer(**options, batch_size_bytes=1) as producer:
        await producer.partitions_for(topic)
        sending = asyncio.create_task(producer.send_and_wait(topic, b"refused"))
        await asyncio.sleep(0)
        sending.cancel()
        await asyncio.wait([sending])


@pytest.mark.parametrize("is_late", [False, True])
@pytest.mark.parametrize("way", ["result", "exception", "callback"])
def test_an_error_of_a_future_that_was_seen_is_not_raised(options, topic, way, is_late):
    with sync.Producer(**options, linger_ms=80_000) as producer:
        future = producer.send(topic, b"refused")
        if is_late:
            producer.flush(raise_errors=False)
        if way == "callback":
            future.add_done_callback(lambda _: None)
        else:
            with contextlib.suppress(InvalidRecord, TimeoutError):
                getattr(future, way)(0.001)
        del future


@pytest.mark.parametrize("in_finally", [False, True])
async def test_another_exception_is_not_replaced(options, topic, in_finally, caplog):
    async def with_asyncio(producer):
        kept.append(await producer.send(topic, b"refused"))
        async with contextlib.aclosing(Closer(producer)) if in_finally else producer:
            raise LookupError

    def blocking(producer):
        producer.send(topic, b"refused")
        with contextlib.closing(producer) if in_finally else producer:
            raise LookupError

    class Closer:
        def __init__(self, producer):
            self.aclose = producer.close

    kept = []
    gc.collect()
    caplog.clear()
    with pytest.raises(LookupError):
        await with_asyncio(await minikafka.Producer(**options).start())
    with pytest.raises(LookupError):
        blocking(sync.Producer(**options).start())
    assert sum("were not delivered" in each for each in caplog.messages) == 2


def test_an_aborted_transaction_does_not_count(options, topic):
    with sync.Producer(**options, transactional_id=topic) as producer:
        with pytest.raises(InvalidRecord), producer.transaction():
            producer.send(topic, b"refused")
        producer.begin_transaction()
        producer.send(topic, b"dropped", b"key")
        producer.abort_transaction()


BLOCKING = "producer = sync.Producer().start(); producer.send(topic, b'refused')\n"
ASYNCIO = """
async def main():
    global kept
    kept = await (await Producer().start()).send(topic, b'refused')
    {}
asyncio.run(main())
"""
TERMINATE = "signal.raise_signal(signal.SIGTERM)"


@pytest.mark.parametrize(
    ("program", "status"),
    [
        (BLOCKING, 0),
        (BLOCKING + "atexit.register(producer.close)", 0),
        (BLOCKING + TERMINATE, -signal.SIGTERM),
        (ASYNCIO.format("pass"), 0),
        (ASYNCIO.format(f"{TERMINATE}; await asyncio.Event().wait()"), -signal.SIGTERM),
    ],
    ids=["exit", "atexit", "sigterm", "end of the loop", "sigterm in the loop"],
)
def test_the_end_of_the_process_only_logs(options, topic, program, status, monkeypatch):
    monkeypatch.setenv("MINIKAFKA_BOOTSTRAP", options["bootstrap_servers"])
    start = f"import asyncio, atexit, signal; from minikafka import Producer, sync; {topic = }\n"
    command = [sys.executable, "-c", start + program]
    ended = subprocess.run(command, capture_output=True, text=True, timeout=DEADLINE_S, check=False)
    (line,) = ended.stderr.splitlines()
    assert (ended.returncode, "were not delivered" in line) == (status, True)

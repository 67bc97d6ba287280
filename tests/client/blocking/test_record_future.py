"""A future takes no memory once it is dropped, and gets its result if it is still in use."""

import asyncio
import concurrent.futures
import gc
import tracemalloc
import weakref
from sysconfig import get_config_var

import pytest

from minikafka import KafkaTimeout, NewTopic
from minikafka.protocol.errors import MessageTooLarge
from minikafka.sync import AdminClient, Producer

from ...support.waiting import DEADLINE_S, block_until


@pytest.fixture
def producer(shared_broker):
    """A producer that sends nothing before a flush."""
    options = {"linger_ms": 80_000, "batch_size_bytes": 1 << 20}
    with Producer(bootstrap_servers=shared_broker.bootstrap_servers, **options) as producer:
        producer.partitions_for("futures")
        yield producer


def test_waiting_records_take_little_more_memory_than_their_bytes(producer):
    tracemalloc.start()
    try:
        for _ in range(5000):
            producer.send("futures", bytes(100))
        producer.partitions_for("futures")  # The loop has appended all records after this.
        used_bytes, _ = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    factor = 5 if get_config_var("Py_GIL_DISABLED") else 4  # There, objects have larger headers.
    assert used_bytes < factor * 5000 * 100


def test_a_dropped_future_is_kept_until_its_callback_has_run(producer):
    topics = []
    future = producer.send("futures", b"v")
    future.add_done_callback(lambda done: topics.append(done.result().topic))
    future = weakref.ref(future)
    producer.partitions_for("futures")
    gc.collect()
    producer.flush()
    assert topics == ["futures"]
    block_until(lambda: gc.collect() >= 0 and future() is None)


def test_the_error_of_dropped_futures_is_logged_once(producer, caplog):
    gc.collect()
    caplog.clear()
    for _ in range(3):
        producer.send("futures", b"v")
    with pytest.raises(KafkaTimeout):
        producer.close(timeout=0)
    gc.collect()
    assert [each.levelname for each in caplog.records] == ["WARNING"]


def test_futures_follow_their_records_through_repeated_splits(shared_broker, producer):
    with AdminClient(bootstrap_servers=shared_broker.bootstrap_servers) as admin:
        admin.create_topics([NewTopic("futures-split", 1, 1, {"max.message.bytes": "500"})])
    offsets = []
    for _ in range(20):
        producer.send("futures-split", bytes(100))
        future = producer.send("futures-split", bytes(100))
        future.add_done_callback(lambda done: offsets.append(done.result().offset))
    too_large = producer.send("futures-split", bytes(1000))
    producer.flush(raise_errors=False)
    assert offsets == list(range(1, 40, 2))
    assert isinstance(too_large.exception(0), MessageTooLarge)


def test_send_many_completes_the_futures_of_batches_that_finish_before_it_returns(shared_broker):
    options = {"buffer_memory_bytes": 1000, "linger_ms": 80_000}
    with Producer(bootstrap_servers=shared_broker.bootstrap_servers, **options) as producer:
        futures = [producer.send("futures-many", b"v", partition=0)]
        futures += producer.send_many("futures-many", [bytes(100)] * 30, partition=0)
    assert [each.result(0).offset for each in futures] == list(range(31))


def test_a_finalizer_in_a_reference_cycle_can_wait_for_its_future(producer):
    class Owner:
        def __del__(self):
            futures.append(self.future)

    futures, owner = [], Owner()
    owner.itself, owner.future = owner, producer.send("futures", b"v")
    producer.partitions_for("futures")
    del owner
    gc.collect()
    producer.flush()
    assert futures[0].result(DEADLINE_S).topic == "futures"


def wait_with_asyncio(futures):
    async def gather():
        return await asyncio.gather(*map(asyncio.wrap_future, futures), return_exceptions=True)

    asyncio.run(gather())


WAITS = {
    "wait": lambda futures: concurrent.futures.wait(futures, DEADLINE_S),
    "as_completed": lambda futures: list(concurrent.futures.as_completed(futures, DEADLINE_S)),
    "wrap_future": wait_with_asyncio,
}


@pytest.mark.parametrize("is_finished", [False, True])
@pytest.mark.parametrize("name", WAITS)
def test_the_standard_library_can_wait_for_futures(shared_broker, name, is_finished):
    topic = f"futures-{name}-{is_finished}"
    shared_broker.create_topic(topic, 1, configs={"max.message.bytes": "500"})
    with Producer(bootstrap_servers=shared_broker.bootstrap_servers) as producer:
        futures = producer.send_many(topic, [b"0", bytes(1000), b"1"])
        if is_finished:
            producer.flush(raise_errors=False)
        WAITS[name](futures)
        first, large, last = futures
        assert (first.result(0).offset, last.result(0).offset) == (0, 1)
        assert isinstance(large.exception(0), MessageTooLarge)
        assert not any(each.running() or each.cancelled() or each.cancel() for each in futures)


def test_a_future_needs_no_lock_to_be_polled_or_to_give_a_finished_result(producer):
    future = producer.send("futures", b"v")
    assert not future.done()
    producer.flush()
    assert (future.done(), future.exception(), future.result().topic) == (True, None, "futures")
    assert "_condition" not in vars(future)
    assert "finished" in repr(future)
    assert not hasattr(future, "other")

"""An asyncio client and its event loop: the end of the loop, other loops, cancelled tasks."""

import asyncio
import contextlib
import gc
import uuid
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

from minikafka import (
    AdminClient,
    ClientNotRunning,
    Cluster,
    Consumer,
    KafkaError,
    NewTopic,
    Producer,
    RebalanceListener,
    TopicPartition,
    sync,
)
from minikafka.client.lifecycle import lifetime, tasks

from ...support.waiting import until
from ...transport.scripted_broker import PRODUCE, SILENCE
from ..scripted_group import member_at, take

NEVER_MS = 60_000
"""A linger time that only a flush ends."""


@pytest.fixture(params=["classic", "consumer"])
def group_protocol(request: pytest.FixtureRequest) -> str:
    """The tests with a scripted group run with both protocols."""
    return request.param


@pytest.fixture
def address(shared_broker) -> dict[str, Any]:
    return {"bootstrap_servers": shared_broker.bootstrap_servers}


@pytest.fixture
def topic(address) -> str:
    name = f"lifetime-{uuid.uuid4().hex}"
    with sync.AdminClient(**address) as admin:
        admin.create_topics([NewTopic(name, 1, 1)])
    return name


@pytest.fixture
def other_loop() -> Iterator[asyncio.Runner]:
    """An event loop that stays open, but runs only when the test says so."""
    with asyncio.Runner() as runner:
        yield runner


def end_offset(address: dict[str, Any], topic: str) -> int:
    with sync.Consumer(**address) as consumer:
        return consumer.end_offsets([(topic, 0)])[TopicPartition(topic, 0)]


def test_each_loop_delivers_the_records_that_it_leaves(address, topic):
    producer = Producer(**address, linger_ms=NEVER_MS)

    async def view() -> None:
        await producer.start()
        await producer.send(topic, b"v")

    for count in (1, 2):
        asyncio.run(view())
        assert end_offset(address, topic) == count
    with pytest.raises(ClientNotRunning):
        asyncio.run(producer.send(topic, b"v"))


def test_a_producer_may_have_to_connect_while_its_loop_ends(address, topic):
    async def view() -> None:
        producer = await Producer(**address, linger_ms=NEVER_MS).start()
        await producer.send(topic, b"v")
        for connection in producer._running.network._connections():
            connection.abort("the test has cut it")

    asyncio.run(view())
    assert end_offset(address, topic) == 1


@pytest.mark.parametrize(
    ("kind", "call"),
    [
        (Producer, lambda client, topic: client.send(topic, b"v")),
        (Producer, lambda client, topic: client.flush()),
        (Consumer, lambda client, topic: client.getmany()),
        (Consumer, lambda client, topic: client.end_offsets([(topic, 0)])),
        (AdminClient, lambda client, topic: client.list_topics()),
        (Cluster, lambda client, topic: client.refresh()),
    ],
)
def test_another_loop_gets_an_error_and_changes_nothing(address, topic, other_loop, kind, call):
    client = kind(**address)
    other_loop.run(client.start())
    other_loop.run(call(client, topic))
    if kind is Producer:
        other_loop.run(client.flush())
    for coroutine in (call(client, topic), client.start(), client.close()):
        with ThreadPoolExecutor(1) as thread, pytest.raises(ClientNotRunning):
            thread.submit(asyncio.run, coroutine).result()
    other_loop.run(call(client, topic))


def test_another_loop_cannot_wait_for_a_record_in_an_open_batch(address, topic, other_loop):
    producer = other_loop.run(Producer(**address, linger_ms=NEVER_MS).start())
    other_loop.run(producer.send(topic, b"opens the batch"))
    with pytest.raises(RuntimeError, match="different loop"):
        asyncio.run(producer.send_and_wait(topic, b"v"))


@pytest.mark.filterwarnings("ignore::ResourceWarning")
@pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning")
def test_records_of_a_loop_that_was_closed_abruptly_are_logged(address, topic, caplog):
    loop = asyncio.new_event_loop()
    producer = loop.run_until_complete(Producer(**address, linger_ms=NEVER_MS).start())
    loop.run_until_complete(producer.send_many(topic, [b"1", b"2", b"3"]))
    loop.close()
    asyncio.run(AdminClient(**address).start())
    assert [each.args for each in caplog.records if each.name == lifetime.__name__] == [(3,)]
    del producer
    gc.collect()


async def test_closing_for_the_program_has_a_time_limit(scripted, monkeypatch, caplog):
    monkeypatch.setattr(lifetime, "END_S", 0.05)
    scripted.handlers[PRODUCE] = lambda _: SILENCE
    producer = await Producer(bootstrap_servers=scripted.bootstrap_servers).start()
    delivery = await producer.send("t", b"v")
    await lifetime.end_open_clients()
    assert isinstance(delivery.exception(), KafkaError)
    assert [each.levelname for each in caplog.records] == ["ERROR", "WARNING"]
    assert "1 records for t-0 were not delivered" in caplog.messages[0]


@pytest.mark.parametrize(("is_done", "committed"), [(False, {("t", 0): 9}), (True, {("t", 0): 10})])
async def test_a_consumer_left_open_commits_only_finished_records(
    scripted, group, is_done, committed
):
    class Committing(RebalanceListener):
        async def on_partitions_revoked(self, revoked: set[TopicPartition]) -> None:
            await consumer.commit()

    consumer = await member_at(scripted, enable_auto_commit=True).start()
    consumer.subscribe(["t"], listener=Committing())
    await take(consumer, 10)
    if is_done:
        reading = asyncio.create_task(take(consumer, 1))
        await asyncio.sleep(0)
        reading.cancel()
    await lifetime.end_open_clients()
    assert group.committed == committed
    assert not group.is_known


@pytest.mark.parametrize(
    "error", [ZeroDivisionError(), asyncio.CancelledError(), SystemExit(1), SystemExit()]
)
async def test_close_in_finally_leaves_out_the_failed_record(scripted, group, caplog, error):
    consumer = await member_at(scripted, enable_auto_commit=True).start()
    consumer.subscribe(["t"])
    with contextlib.suppress(type(error)):
        try:
            await take(consumer, 10)
            raise error
        finally:
            await consumer.close()
    assert group.committed == {("t", 0): 9}
    assert len(caplog.records) == 1


def test_a_cluster_keeps_its_last_view_after_its_loop(address, topic):
    cluster = Cluster(**address)
    for _ in range(2):
        asyncio.run(cluster.start())
        assert len(cluster.topics[topic].partitions) == len(cluster.brokers) == 1
    for call in (cluster.refresh(), cluster.node_events(cluster.brokers[0].id)):
        with pytest.raises(ClientNotRunning):
            asyncio.run(call)
    asyncio.run(cluster.close())
    with pytest.raises(ClientNotRunning):
        _ = cluster.brokers


def test_a_program_can_cancel_tasks_until_there_are_none(address, topic):
    async def main() -> None:
        await (await Producer(**address, linger_ms=NEVER_MS).start()).send(topic, b"v")
        async with asyncio.timeout(10):
            while others := asyncio.all_tasks() - {asyncio.current_task()}:
                for task in others:
                    task.cancel()
                await asyncio.sleep(4 * tasks.RESTART_S)

    asyncio.run(main())
    assert end_offset(address, topic) == 1


async def test_closing_ends_the_calls_of_other_tasks(scripted, cluster):
    cluster.topic_error = 5  # no leader yet: `send` waits for the topic
    producer = await Producer(bootstrap_servers=scripted.bootstrap_servers).start()
    sending = asyncio.create_task(producer.send("t", b"v"))
    await until(lambda: any(getattr(each, "topics", None) for _, _, each in scripted.requests))
    await producer.close()
    with pytest.raises(ClientNotRunning):
        await sending

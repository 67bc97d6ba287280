"""A copy ends if its topic is deleted, and with --timeout if it makes no progress."""

import asyncio

import pytest

from minikafka import KafkaTimeout, NewTopic
from minikafka.cli.copying import records, transactions
from minikafka.cli.copying.records import RecordCopier
from minikafka.cli.copying.run import CopyFailed
from minikafka.cli.copying.stalls import failing_if_stalled
from minikafka.tasks import Queue

pytestmark = pytest.mark.slow

TIMEOUT_S = 3
"""For copies that must succeed on a busy machine too."""


@pytest.mark.parametrize("new_count", [0, 2])
def test_a_topic_that_is_deleted_during_the_copy_is_an_error(move, monkeypatch, brokers, new_count):
    def delete():
        move.source.delete_topics([move.topic])
        if new_count:
            move.source.create_topics([NewTopic(move.topic, 1)])
        for _ in range(new_count):
            brokers[0].produce(move.topic, b"new")

    async def delete_first(copier, partitions, copy=RecordCopier._copy_topic):
        await asyncio.to_thread(delete)
        await copy(copier, partitions)

    move.send(b"old")
    monkeypatch.setattr(RecordCopier, "_copy_topic", delete_first)
    status, _, err = move.copy()
    assert (status, move.topic in err) == (1, True)


@pytest.mark.long_except("0-Fetch")
@pytest.mark.parametrize(("side", "api"), [(0, "Fetch"), (1, "Fetch"), (1, "Produce")])
def test_a_copy_without_progress_fails_and_can_be_resumed(move, brokers, side, api):
    move.send(b"first")
    assert move.copy().status == 0
    move.send(b"second")
    with brokers[side].faults.error(api, "NOT_LEADER_OR_FOLLOWER"):
        assert move.copy("--timeout", "1").status in (1, 3)
    assert (move.copy().status, move.arrived()) == (0, ["first", "second"])


def test_the_timeout_also_applies_to_a_queue(move, brokers, monkeypatch):
    monkeypatch.setattr("minikafka.cli.copying.queues.DELIVERY_TIMEOUT_MS", 86_400_000)
    queue = Queue(move.topic, partitions=1, bootstrap_servers=move.here)
    queue.task(print).enqueue()
    with brokers[1].faults.error("Produce", "NOT_ENOUGH_REPLICAS", topic=queue.names.topic):
        assert move.copy(queue.names.topic, "--timeout", "1").status in (1, 3)


def test_without_a_timeout_a_copy_waits_for_its_source(move, brokers, monkeypatch):
    async def fail_once(copier, topic):
        monkeypatch.undo()
        await asyncio.to_thread(outage.end)
        raise KafkaTimeout("the source is down")

    move.send(b"record")
    monkeypatch.setattr(records, "POLL_MS", 20)
    monkeypatch.setattr(RecordCopier, "_require_same_topic", fail_once)
    outage = brokers[0].faults.error("Fetch", "NOT_LEADER_OR_FOLLOWER")
    assert (move.copy().status, move.arrived()) == (0, ["record"])


@pytest.mark.long
def test_neither_open_transactions_nor_slow_progress_count(move, monkeypatch):
    async def abort_late(*arguments, held_back=transactions.held_back):
        if found := await held_back(*arguments):
            await asyncio.sleep(TIMEOUT_S + 1)
            await asyncio.to_thread(producer.abort_transaction)
            monkeypatch.setattr(transactions, "held_back", held_back)
        return found

    async def write_slowly(*arguments, write=RecordCopier._write):
        await asyncio.sleep(TIMEOUT_S / 6)
        await write(*arguments)

    producer = move.new_producer(transactional_id=move.topic)
    producer.begin_transaction()
    producer.send_and_wait(move.topic, b"aborted")
    for _ in range(8):
        move.send(b"record")
    monkeypatch.setattr(transactions, "held_back", abort_late)
    monkeypatch.setattr(records, "POLL_RECORDS", 1)
    monkeypatch.setattr(RecordCopier, "_write", write_slowly)
    assert move.copy("--final", "--timeout", str(TIMEOUT_S))[::2] == (0, "")


async def test_the_timeout_begins_with_the_last_progress():
    steps = iter(range(7))
    with pytest.raises(CopyFailed):
        async with failing_if_stalled(1, lambda: next(steps, None)):
            await asyncio.Event().wait()
    assert list(steps) == []


async def test_the_timeout_of_a_request_keeps_its_error():
    with pytest.raises(KafkaTimeout):
        async with failing_if_stalled(60, list):
            raise KafkaTimeout("no answer")


@pytest.mark.parametrize("seconds", ["0", "nan"])
def test_the_timeout_must_be_positive(move, seconds):
    assert move.copy("--timeout", seconds).status == 2

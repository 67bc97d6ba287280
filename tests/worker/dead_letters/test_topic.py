"""Dead letters are listed, and resent once. tests/kafka runs some tests with Apache Kafka."""

import asyncio
import os
import time
from functools import partial, partialmethod
from unittest import mock

import pytest

from minikafka import (
    AdminClient,
    Consumer,
    ConsumerRecord,
    ErrorCode,
    KafkaError,
    KafkaTimeout,
    NewTopic,
    Producer,
    ProducerRecord,
    TopicPartition,
    Worker,
    sync,
)
from minikafka.client.copies import Copier, CopyProducer
from minikafka.worker.dead_letters import resending, resent_letters, session
from minikafka.worker.dead_letters.resend_log import BLOCK_OFFSETS

from ...support.dead_letters import HEADERS, NOW_MS, Shop, dead_letter, listed, new_shop
from ...support.waiting import DEADLINE_S, until


@pytest.fixture
def servers(shared_broker) -> str:
    return shared_broker.bootstrap_servers


@pytest.fixture
def shop(servers) -> Shop:
    return new_shop(servers)


@pytest.mark.long_except("True")
@pytest.mark.parametrize("exactly_once", [False, True])
async def test_a_resent_record_is_the_original_one_and_can_fail_again(shop, exactly_once):
    seen = []

    def handle(record):
        seen.append((record.partition, record.key, record.value, record.headers[: len(HEADERS)]))
        raise ValueError("declined")

    consumer = Consumer(
        bootstrap_servers=shop.servers,
        group_id=shop.topic,
        auto_offset_reset="earliest",
        isolation_level="read_committed",
    )
    consumer.subscribe([shop.topic])
    async with Producer(bootstrap_servers=shop.servers) as producer:
        await producer.send(shop.topic, b"\xff", b"alice", HEADERS, partition=0)
    options = {"dead_letter_topic": shop.dead, "max_attempts": 1, "exactly_once": exactly_once}
    async with asyncio.timeout(DEADLINE_S), Worker(consumer, handle, **options) as worker:
        for count in (1, 2):
            await worker.run(until=lambda statistics, count=count: statistics.failed == count)
            while len(await listed(shop)) < count:  # The commit marker is written later.
                pass
            if count == 1:
                assert await shop.letters.resend() == (1, 0)
    assert seen == [(0, b"alice", b"\xff", HEADERS)] * 2
    first, second = [each async for each in shop.letters.letters()]
    assert (first.is_resent, second.is_resent) == (True, False)
    assert (second.original_topic, second.original_offset) == (shop.topic, 1)
    assert (second.error, second.attempts) == ("ValueError: declined", 1)
    assert await shop.letters.resend() == (1, 1)
    original, once, twice = (each.headers for each in shop.records())
    assert original == once[:-1] == twice[:-1] == HEADERS
    assert (once[-1][0], twice[-1][0]) == ("dead-letter.resent",) * 2
    assert once[-1][1] != twice[-1][1]


async def test_each_selection_resends_only_what_is_left(servers):
    shop = new_shop(servers, dead_partitions=2)
    shop.fail([b"a", b"b", b"c"], at_ms=NOW_MS)
    shop.fail([b"d"], "TimeoutError", at_ms=NOW_MS + 1)
    shop.fail([b"e"], partition=1, at_ms=NOW_MS + 2)
    shop.fail([b"f"], partition=1, at_ms=NOW_MS + 3)
    resend = shop.letters.resend
    assert await resend(dry_run=True) == (6, 0)
    async with shop.admin() as admin:
        assert f"{shop.dead}.resend-log" not in await admin.list_topics()
    assert await resend(error="timeout") == (1, 0)
    assert await resend(partition=0, offset=1) == (1, 0)
    assert await resend(since_ms=NOW_MS + 1, until_ms=NOW_MS + 3) == (1, 1)
    assert await listed(shop, partition=0, offset=range(1, 3)) == [(b"b", True), (b"c", False)]
    assert await resend() == (3, 3)
    assert await resend() == (0, 6)
    assert shop.values() == [b"d", b"b", b"e", b"a", b"c", b"f"]


async def test_runs_at_the_same_time_resend_each_letter_once_and_in_order(shop):
    values = [b"%d" % number for number in range(2 * BLOCK_OFFSETS + 5)]
    shop.fail(values)
    results = await asyncio.gather(*(shop.letters.resend() for _ in range(3)))
    assert sum(each.resent for each in results) == len(values)
    assert shop.values() == values


@pytest.mark.parametrize(
    ("count", "timestamps"), [(0, "CreateTime"), (2, "LogAppendTime"), (3, "CreateTime")]
)
async def test_a_run_after_a_crash_resends_only_the_rest(servers, monkeypatch, count, timestamps):
    shop = new_shop(servers, configs={"message.timestamp.type": timestamps})
    values = [b"same", b"other", b"same"]
    shop.fail(values)
    write = resending._write

    async def crash(producer, letters, destinations, source):
        await write(producer, letters[:count], destinations[:count], source)
        # The same contents from another producer are another job.
        await producer.send_and_wait(shop.topic, b"same", b"key", HEADERS, 1)
        raise ConnectionAbortedError

    with monkeypatch.context() as patch:
        patch.setattr(resending, "_write", crash)
        with pytest.raises(ConnectionAbortedError):
            await shop.letters.resend()
    assert [is_resent for _, is_resent in await listed(shop)] == [n < count for n in range(3)]
    monkeypatch.setattr(resending, "CLAIM_S", 0)
    assert await shop.letters.resend() == (3 - count, count)
    assert shop.values() == [*values[:count], b"same", *values[count:]]


async def test_a_run_after_a_crash_waits_for_records_above_the_high_watermark(
    shared_broker, shop, monkeypatch
):
    shop.fail([b"a"])
    write, faults = resending._write, []

    async def crash(_, *arguments):
        faults.append(shared_broker.faults.slow_fsync(60_000))
        async with Producer(bootstrap_servers=shop.servers, acks=1) as producer:
            await write(producer, *arguments)
        raise ConnectionAbortedError

    with monkeypatch.context() as patch:
        patch.setattr(resending, "_write", crash)
        with pytest.raises(ConnectionAbortedError):
            await shop.letters.resend()
    assert await listed(shop) == [(b"a", False)]  # A list does not wait.
    read = session.Session.read

    def end_fault_at_search(run, consumer, name, offsets):
        if name.topic == shop.topic:
            faults[0].end()
        return read(run, consumer, name, offsets)

    monkeypatch.setattr(resending, "CLAIM_S", 0)
    monkeypatch.setattr(session.Session, "read", end_fault_at_search)
    assert await shop.letters.resend() == (0, 1)
    assert shop.values() == [b"a"]


async def test_a_cancelled_run_finishes_its_batch(shop, monkeypatch):
    shop.fail([b"a"])
    write = resending._write

    async def cancel(*arguments):
        run.cancel()
        await write(*arguments)

    monkeypatch.setattr(resending, "_write", cancel)
    run = asyncio.create_task(shop.letters.resend())
    with pytest.raises(asyncio.CancelledError):
        await run
    assert shop.values() == [b"a"]


async def test_a_refused_letter_holds_up_only_those_with_its_key(servers):
    shop = new_shop(servers, configs={"max.message.bytes": "1000"})
    shop.fail([b"a", os.urandom(5000), b"c"])
    shop._replace(topic="no-such-topic").fail([b"d"])
    shop.fail([b"e", b"f"], key=b"other")
    with pytest.raises(KafkaError):
        await shop.letters.resend()
    assert shop.values() == [b"a", b"e", b"f"]
    with pytest.raises(KafkaError, match="offset 1 of partition 0") as raised:
        await shop.letters.resend(offset=range(3))
    assert raised.value.code is ErrorCode.MESSAGE_TOO_LARGE
    assert await shop.letters.resend(offset=2) == (1, 0)
    assert [n for n, (_, is_resent) in enumerate(await listed(shop)) if not is_resent] == [1, 3]


async def test_a_letter_is_resent_whatever_its_codec_and_the_clock(servers, monkeypatch):
    shop = new_shop(servers, configs={"max.message.bytes": "100000"})
    values = [b"small", os.urandom(40_000) * 8]  # It repeats beyond the window of gzip.
    shop.fail(values)
    tomorrow = partialmethod(CopyProducer.__init__, wall_clock=lambda: time.time() + 24 * 3600)
    monkeypatch.setattr(CopyProducer, "__init__", tomorrow)
    assert await shop.letters.resend() == (2, 0)
    assert shop.values() == values


async def test_a_record_without_room_for_the_mark_is_resent_once(servers, monkeypatch):
    shop = new_shop(servers, configs={"max.message.bytes": "1000"})
    shop.fail([value := os.urandom(860)])
    write = Copier.write

    async def crash(copier, record):
        written = await write(copier, record)
        if record.topic == shop.topic:
            raise ConnectionAbortedError
        return written

    with monkeypatch.context() as patch:
        patch.setattr(Copier, "write", crash)
        with pytest.raises(ConnectionAbortedError):
            await shop.letters.resend()
    monkeypatch.setattr(resending, "CLAIM_S", 0)
    assert await shop.letters.resend() == (0, 1)
    assert [(each.value, each.headers) for each in shop.records()] == [(value, HEADERS)]


@pytest.mark.parametrize("overlap", [False, True])
async def test_a_record_with_letters_in_two_topics_is_resent_once(shop, overlap):
    brokers = shop._replace(dead=f"dlq.{shop.topic}.other")
    job = ConsumerRecord(shop.topic, 1, 0, NOW_MS, 0, None, b"job", (), 0)
    async with Producer(bootstrap_servers=shop.servers) as producer:
        await producer.send(shop.topic, b"job", None, None, 1, NOW_MS)
        await producer.send(brokers.dead, None, None, reasons(shop, 0))
        await producer.send(*dead_letter(shop.dead, job, "ValueError", 1))
    runs = shop.letters.resend(), brokers.letters.resend()
    results = await asyncio.gather(*runs) if overlap else [await each for each in runs]
    assert sorted(results) == [(0, 1), (1, 0)]
    assert await listed(shop) == await listed(brokers) == [(b"job", True)]
    assert shop.values() == [b"job", b"job"]


async def test_topics_that_were_deleted_and_created_again(shop):
    shop.fail([b"old"])
    await shop.letters.resend()
    async with shop.admin() as admin:
        await admin.delete_topics([shop.topic, shop.dead])
        await admin.create_topics([NewTopic(shop.dead, 1, 1)])
        shop.fail([b"new"])
        with pytest.raises(KafkaError) as raised:
            await shop.letters.resend(dry_run=True)
        assert raised.value.code is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
        await admin.create_topics([NewTopic(shop.topic, 1, 1)])
        await admin.list_offsets({TopicPartition(shop.topic, 0): -1})
    assert await shop.letters.resend() == (1, 0)
    assert shop.values() == [b"new"]


async def test_a_resend_log_that_would_expire_is_refused(shop):
    shop.fail([b"a"])
    async with shop.admin() as admin:
        await admin.create_topics([NewTopic(f"{shop.dead}.resend-log", 1, 1)])
    with pytest.raises(ValueError, match=r"retention\.ms"):
        await shop.letters.resend()
    assert shop.values() == []


async def test_other_records_are_left_out_and_alone_are_an_error(shop, caplog):
    assert await listed(shop) == []
    async with Producer(bootstrap_servers=shop.servers) as producer:
        await producer.send(shop.dead, b"stray", headers={"dead-letter.topic": b"orders"})
    with pytest.raises(ValueError, match=shop.dead):
        await shop.letters.resend()
    shop.fail([b"a"])
    assert await listed(shop) == [(b"a", False)]
    assert "not dead letters: 1" in caplog.text


@pytest.mark.parametrize(
    "selection", [{"offset": 0}, {"partition": 2}, {"partition": 0, "offset": -1}, {"error": ""}]
)
async def test_an_unclear_selection_resends_nothing(servers, selection):
    shop = new_shop(servers, dead_partitions=2)
    shop.fail([b"a"])
    with pytest.raises(ValueError, match=[*selection][-1]):
        await shop.letters.resend(**selection)
    assert await listed(shop) == [(b"a", False)]


def test_the_blocking_version(shop):
    shop.fail([b"a", None], key=None)
    letters = sync.DeadLetterTopic(shop.dead, bootstrap_servers=shop.servers)
    assert next(letters.letters()).value == b"a"
    assert letters.resend(offset=1) == (1, 0)
    assert [each.is_resent for each in letters.letters()] == [False, True]
    assert (0, 1) in letters.resent_offsets()
    assert [(each.key, each.value) for each in shop.records()] == [(None, None)]


def reasons(shop: Shop, offset: int) -> list[tuple[str, bytes]]:
    """Return the headers of a broker's letter for a record of partition 1."""
    texts = {"topic": shop.topic, "partition": 1, "offset": offset, "group": "g"}
    texts |= {"delivery.count": 5, "message": "too often"}
    return [(f"__dlq.errors.{name}", str(text).encode()) for name, text in texts.items()]


async def test_a_letter_of_a_broker_gets_its_contents_from_the_original_topic(shop, caplog):
    async with Producer(bootstrap_servers=shop.servers) as producer:
        for number in range(4):
            await producer.send_and_wait(shop.topic, b"%d" % number, b"key", HEADERS, 1, NOW_MS)
        for offset, copy in [(0, None), (1, b"1"), (2, None), (3, b"3"), (2, b"other"), (9, None)]:
            await producer.send_and_wait(shop.dead, copy, copy and b"key", reasons(shop, offset))
    async with shop.admin() as admin:
        await admin.delete_records({TopicPartition(shop.topic, 1): 2})

    letters = [each async for each in shop.letters.letters(error="often")]
    assert {(each.original_topic, each.attempts) for each in letters} == {(shop.topic, 5)}
    assert [(each.value, each.headers, each.original_timestamp) for each in letters] == [
        (None, (), -1),
        (b"1", (), -1),
        (b"2", HEADERS, NOW_MS),
        (b"3", HEADERS, NOW_MS),
        (b"other", (), -1),
        (None, (), -1),
    ]
    resent = []
    assert await shop.letters.resend(on_letter=resent.append) == (4, 0)
    assert [each.value for each in resent] == [b"1", b"2", b"3", b"other"]
    assert len(caplog.records) == 4
    assert await shop.letters.resend() == (0, 4)


async def test_a_record_that_cannot_be_decoded_hides_no_letter(shop, monkeypatch):
    monkeypatch.setattr(session, "Consumer", partial(Consumer, max_decompressed_bytes=1000))
    async with Producer(bootstrap_servers=shop.servers, compression_type="gzip") as producer:
        for offset, value in enumerate([b"small", bytes(5000)]):
            await producer.send_and_wait(shop.topic, value, partition=1)
            await producer.send_and_wait(shop.dead, headers=reasons(shop, offset))
    assert await listed(shop) == [(b"small", False), (None, False)]


@pytest.mark.long_except("True")
@pytest.mark.parametrize("is_deleted", [False, True])
async def test_a_record_with_several_letters_is_listed_and_resent_once(shop, is_deleted):
    job = ConsumerRecord(shop.topic, 1, 0, NOW_MS, 0, None, b"job", (), 0)
    async with Producer(bootstrap_servers=shop.servers) as producer:
        await producer.send(shop.topic, b"job", None, None, 1, NOW_MS)
        await producer.send(shop.dead, b"job" if is_deleted else None, None, reasons(shop, 0))
        for record in (job, job):
            await producer.send(*dead_letter(shop.dead, record, "ValueError", 1))
    if is_deleted:
        async with shop.admin() as admin:
            await admin.delete_records({TopicPartition(shop.topic, 1): 1})
    assert await listed(shop) == [(b"job", False)]
    results = await asyncio.gather(*(shop.letters.resend(offset=each) for each in (1, 2)))
    assert sorted(results) == [(0, 1), (1, 0)]
    assert await listed(shop) == await listed(shop, offset=0) == [(b"job", True)]
    assert await shop.letters.resend() == await shop.letters.resend(dry_run=True) == (0, 1)


async def test_a_record_of_a_topic_that_was_created_again_is_another_one(shop):
    async with Producer(bootstrap_servers=shop.servers) as producer:
        for timestamp in (NOW_MS, NOW_MS + 1):
            record = ConsumerRecord(shop.topic, 1, 0, timestamp, 0, None, b"job", (), 0)
            await producer.send(*dead_letter(shop.dead, record, "ValueError", 1))
    assert await shop.letters.resend() == (2, 0)


def test_the_digest_in_a_stored_claim_stays_the_same():
    record = ProducerRecord("orders", b"value", b"key", [("trace", None)])
    assert resent_letters.contents_digest(record) == "53c2bafa36100a1cfa22a3f789ea8c33"


async def test_a_run_waits_for_a_claim_only_until_it_has_a_result(shop, monkeypatch):
    shop.fail([b"a"])
    write, end_claim, is_waiting, others = resending._write, resending.Resender._end_claim, [], []

    async def write_late(*arguments):
        others.append(asyncio.create_task(shop.letters.resend()))
        await until(lambda: is_waiting)
        return await write(*arguments)

    def wait(run, claim):
        is_waiting.append(True)
        return end_claim(run, claim)

    monkeypatch.setattr(resending.Resender, "_end_claim", wait)
    with mock.patch.multiple(resending, _write=write_late, WRITE_S=DEADLINE_S, CLAIM_S=3600):
        assert (await shop.letters.resend(), await others[0]) == ((1, 0), (0, 1))


@pytest.mark.parametrize(
    "code", [ErrorCode.TOPIC_AUTHORIZATION_FAILED, ErrorCode.REQUEST_TIMED_OUT]
)
async def test_a_forbidden_topic_is_left_out_but_an_outage_ends_the_run(shop, monkeypatch, code):
    async def describe(admin, names):
        if names == ["unusable"]:
            raise KafkaError.of(code)
        return await AdminClient.describe_topics(admin, names)

    shop._replace(topic="unusable").fail([b"a"])
    shop.fail([b"b"])
    monkeypatch.setattr(session.OffsetAdmin, "describe_topics", describe)
    with pytest.raises(KafkaError) as raised:
        await shop.letters.resend()
    assert raised.value.code is code
    assert shop.values() == ([] if code is ErrorCode.REQUEST_TIMED_OUT else [b"b"])


async def test_a_run_asks_for_the_partitions_of_a_topic_once(shop, monkeypatch):
    def describe(admin, names):
        asked.extend(names)
        return AdminClient.describe_topics(admin, names)

    asked = []
    shop.fail([b"a", b"b"])
    monkeypatch.setattr(session.OffsetAdmin, "describe_topics", describe)
    assert await shop.letters.resend(dry_run=True) == (2, 0)
    assert asked.count(shop.topic) == 1


async def test_a_run_that_is_too_late_writes_nothing_and_the_next_says_why_it_waits(
    shop, monkeypatch, caplog
):
    shop.fail([b"a"])
    with mock.patch.object(resending, "WRITE_S", 0), pytest.raises(KafkaTimeout):
        await shop.letters.resend()
    monkeypatch.setattr(resending, "CLAIM_S", 3600)
    run = asyncio.create_task(shop.letters.resend())
    await until(lambda: any(each.args == (3600,) for each in caplog.records))
    monkeypatch.setattr(resending, "CLAIM_S", 0)
    assert (await run, shop.values()) == ((1, 0), [b"a"])

"""Pages of records and new ones, from a real node."""

import asyncio
import re
import time
import tracemalloc
from unittest.mock import patch
from urllib.parse import urlencode

import pytest

from minikafka import AdminClient, NewTopic, Producer, TopicPartition
from minikafka.protocol.api.produce import (
    ProduceRequest,
    ProduceRequestPartition,
    ProduceRequestTopic,
    ProduceResponse,
)
from minikafka.protocol.batch import HEADER_BYTES, read_header, write_header
from minikafka.protocol.records import Record, build_batch
from minikafka.transport.connector import Connector
from minikafka.ui import records
from minikafka.ui.records import parse_query

from ..support.waiting import DEADLINE_S
from .pages import values_of

START_MS = int(time.time() * 1000)
TOPIC = "/api/topics/{}/messages"


async def fill(broker, topic, values, partitions=1, **configs):
    """Create a topic, and write the values to its partitions in turn."""
    async with AdminClient(bootstrap_servers=broker.bootstrap_servers) as admin:
        await admin.create_topics([NewTopic(topic, partitions, 1, configs)])
    async with Producer(bootstrap_servers=broker.bootstrap_servers) as producer:
        for number, value in enumerate(values):
            await producer.send(
                topic, value, partition=number % partitions, timestamp_ms=START_MS + number
            )
            if number % 100 == 99:
                await producer.flush()


async def write_unreadable(broker, topic, count):
    """Write a batch whose first record has a wrong length; brokers check only the checksum."""
    batch = build_batch([Record(0, START_MS, b"key", b"value")] * count)
    batch[HEADER_BYTES] += 2
    write_header(batch, read_header(batch))
    partition = ProduceRequestPartition(index=0, records=batch)
    request = ProduceRequest(
        transactional_id=None,
        acks=-1,
        timeout_ms=5000,
        topic_data=[ProduceRequestTopic(name=topic, partition_data=[partition])],
    )
    host, _, port = broker.bootstrap_servers.partition(":")
    connection = await Connector().connect(host, int(port))
    answer = await connection.request(request, ProduceResponse, 5000, version=9)
    connection.close()
    assert answer.responses[0].partition_responses[0].error_code == 0


def texts(answer):
    return [each["value"]["text"] for each in answer["messages"]]


async def test_pages_lead_to_all_records(page, shared_broker):
    values = [str(number) for number in range(25)]
    await fill(shared_broker, "paged", map(str.encode, values), partitions=2)
    path = TOPIC.format("paged")
    newest = await page.get(f"{path}?limit=10")
    assert (texts(newest), newest["next"]) == (values[15:], None)
    older = await page.get(f"{path}?limit=100&before={newest['previous']['before']}")
    assert (texts(older), older["previous"]) == (values[:15], None)
    again = await page.get(f"{path}?from={older['next']['from']}")
    assert texts(again) == values[15:]


async def test_a_page_begins_at_an_offset_or_a_time(page, shared_broker):
    await fill(shared_broker, "sought", [b"a", b"b", b"c", b"d"], partitions=2)
    path = TOPIC.format("sought")
    assert texts(await page.get(f"{path}?partition=1&offset=1")) == ["d"]
    assert texts(await page.get(f"{path}?timestamp={START_MS + 1}")) == ["b", "c", "d"]
    assert texts(await page.get(f"{path}?timestamp={START_MS + 9999}")) == []
    assert texts(await page.get(f"{path}?partition=0")) == ["a", "c"]
    status, value = await page.request("GET", f"{path}?partition=7")
    assert (status, value["error"]) == (404, "topic 'sought' has no partition 7")


async def test_pages_of_one_partition_lead_to_its_other_pages(page, shared_broker):
    await fill(shared_broker, "alone", [b"a", b"b", b"c", b"d", b"e", b"f"], partitions=2)
    path = TOPIC.format("alone")
    found = await page.get(f"{path}?partition=0&offset=1&limit=1")
    assert texts(found) == ["c"]
    for name, value in (("previous", "a"), ("next", "e")):
        assert texts(await page.get(f"{path}?{urlencode(found[name])}")) == [value]


async def test_the_filter_searches_older_records(page, shared_broker):
    await fill(shared_broker, "searched", [b"Pear %d" % (n % 50) for n in range(300)])
    found = await page.get(f"{TOPIC.format('searched')}?filter=pear%207&limit=3")
    assert texts(found) == ["Pear 7"] * 3
    assert [each["offset"] for each in found["messages"]] == [157, 207, 257]
    rest = await page.get(
        f"{TOPIC.format('searched')}?filter=pear%207&before={found['previous']['before']}"
    )
    assert [each["offset"] for each in rest["messages"]] == [7, 57, 107]


@pytest.mark.parametrize(("start", "name"), [({}, "previous"), ({"timestamp": 0}, "next")])
async def test_the_parts_of_a_search_cover_the_topic(page, shared_broker, monkeypatch, start, name):
    await fill(shared_broker, name, [b"%d" % number for number in range(45)], partitions=2)
    monkeypatch.setattr(records, "SEARCH_S", 0)
    link, shown, progress = start, [], []
    while link is not None:
        found = await page.get(f"{TOPIC.format(name)}?filter=0&{urlencode(link)}")
        shown += texts(found)
        progress.append((found["searched"], found["unread"]))
        link = found[name]
    assert sorted(shown) == ["0", "10", "20", "30", "40"]
    assert progress == [(10, 35), (10, 25), (10, 15), (10, 5), (5, 0)]


async def test_huge_records_are_cut(page, shared_broker):
    size = 900_000
    await fill(shared_broker, "huge", [b"x" * size] * 60)
    found = await page.get(f"{TOPIC.format('huge')}?limit=50")
    assert 10 < len(found["messages"]) < 50
    value = found["messages"][-1]["value"]
    assert (len(value["text"]), value["size_bytes"]) == ((2 << 20) // 50, size)
    (whole,) = (await page.get(f"{TOPIC.format('huge')}?limit=1"))["messages"]
    assert len(whole["value"]["text"]) == size


async def test_records_that_decompress_to_megabytes_are_not_kept(page, shared_broker):
    await fill(shared_broker, "inflated", [])
    size = 4 << 20
    async with Producer(
        bootstrap_servers=shared_broker.bootstrap_servers,
        compression_type="zstd",
        max_request_bytes=2 * size,
    ) as producer:
        for _ in range(30):
            await producer.send_and_wait("inflated", b"x" * size, headers=[("a", b"")] * 101)
    tracemalloc.start()
    try:
        found = await page.get(f"{TOPIC.format('inflated')}?partition=0&offset=0")
        _, peak_bytes = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert peak_bytes < 8 * size
    assert {(each["is_cut"], each["more_headers"]) for each in found["messages"]} == {(True, 1)}
    assert found["next"]["from"] == f"0:{len(found['messages'])}"


async def test_a_batch_that_decompresses_beyond_the_limit_is_left_out(page, shared_broker):
    await fill(shared_broker, "bomb", [])
    size = records.MAX_DECOMPRESSED_BYTES
    async with Producer(
        bootstrap_servers=shared_broker.bootstrap_servers,
        compression_type="zstd",
        max_request_bytes=2 * size,
    ) as producer:
        for value in (b"a", b"x" * size, b"b"):
            await producer.send_and_wait("bomb", value)
    found = await page.get(TOPIC.format("bomb"))
    assert [each["offset"] for each in found["messages"]] == [0, 2]
    assert str(size) in found["problem"]


async def test_a_page_has_the_newest_records_of_all_partitions(page, shared_broker):
    await fill(shared_broker, "uneven", [b"old", b"older"] * 2, partitions=2)
    async with Producer(bootstrap_servers=shared_broker.bootstrap_servers) as producer:
        for number in range(30):
            await producer.send("uneven", b"new %d" % number, partition=1)
    path = TOPIC.format("uneven")
    newest = await page.get(f"{path}?limit=20")
    assert texts(newest) == [f"new {number}" for number in range(10, 30)]
    older = await page.get(f"{path}?limit=20&before={newest['previous']['before']}")
    assert texts(older) == ["old", "older"] * 2 + [f"new {number}" for number in range(10)]
    first = await page.get(f"{path}?limit=5&timestamp={START_MS}")
    assert texts(first) == ["old", "older"] * 2 + ["new 0"]


async def test_a_slow_leader_hides_no_records(page, shared_broker, monkeypatch):
    values = [str(number) for number in range(40)]
    await fill(shared_broker, "slow", map(str.encode, values))
    path = TOPIC.format("slow")
    read, used = records._read, []

    def read_only_one_part(consumer, topic, window):
        if consumer in used:
            raise TimeoutError  # As if MAX_READ_S were over.
        used.append(consumer)
        return read(consumer, topic, window)

    with monkeypatch.context() as patch:
        patch.setattr(records, "_read", read_only_one_part)
        found = await page.get(path)
        shown = texts(found)
        assert 0 < len(shown) < len(values)
        while found["previous"]:
            found = await page.get(f"{path}?before={found['previous']['before']}")
            shown = texts(found) + shown
        assert shown == values
    monkeypatch.setattr(records, "MAX_READ_S", 1.0)
    with shared_broker.faults.delay("Fetch", 1500):
        status, value = await page.request("GET", path)
        assert (status, value["error"]) == (503, "reading topic 'slow' timed out after 1.0 s")


async def test_a_page_of_a_compacted_topic_is_full(open_ui, broker, monkeypatch):
    monkeypatch.setattr(records, "MAX_READ_S", 10.0)
    configs = {"cleanup.policy": "compact", "segment.bytes": "10000"}
    await fill(broker, "compacted", [], **configs)
    async with Producer(bootstrap_servers=broker.bootstrap_servers) as producer:
        for number in range(7000):
            key = b"%d" % number if number % 100 == 0 else b"same"
            await producer.send("compacted", b"x", key)
            if number % 100 == 99:
                await producer.flush()
    broker.clock.advance(hours=1)
    page = await open_ui(broker.bootstrap_servers)
    with broker.faults.delay("Fetch", 100):
        found = await page.get(f"{TOPIC.format('compacted')}?before=0:6000")
    assert [each["offset"] for each in found["messages"]] == [*range(1000, 6000, 100)]


async def test_a_page_does_not_wait_at_the_end_of_the_log(page, shared_broker):
    await fill(shared_broker, "quick", [b"x"] * 30)
    with patch.object(records, "_Consumer", wraps=records._Consumer) as new_consumer:
        assert len((await page.get(TOPIC.format("quick")))["messages"]) == 30
    assert max(call.kwargs["fetch_max_wait_ms"] for call in new_consumer.call_args_list) <= 100


async def test_an_unreadable_batch_does_not_hide_the_other_records(page, shared_broker):
    await fill(shared_broker, "damaged", [b"a", b"b"], partitions=2)
    await write_unreadable(shared_broker, "damaged", 1000)
    async with Producer(bootstrap_servers=shared_broker.bootstrap_servers) as producer:
        await producer.send_and_wait("damaged", b"c", partition=0)
    found = await page.get(TOPIC.format("damaged"))
    assert texts(found) == ["a", "b", "c"]
    assert re.fullmatch(
        r"damaged-0 offset \d+ cannot be decoded: [a-z ]+ \(at byte \d+\)", found["problem"]
    )
    async with (
        asyncio.timeout(DEADLINE_S),
        page.session.get("/api/topics/damaged/tail?from=0:1") as response,
    ):
        shown, problems = [], []
        async for value in values_of(response):
            shown += texts(value)
            problems += filter(None, [value.get("problem")])
            if shown:
                break
    assert (shown, len(problems)) == (["c"], 1)


async def test_a_page_marks_the_records_of_an_open_transaction(page, shared_broker):
    await fill(shared_broker, "pending", [b"old"])
    options = {"bootstrap_servers": shared_broker.bootstrap_servers, "transactional_id": "pending"}
    async with Producer(**options) as producer, producer.transaction():
        await producer.send_and_wait("pending", b"open")
        found = await page.get(TOPIC.format("pending"))
        assert texts(found) == ["old", "open"]
        assert [each.get("transaction") for each in found["messages"]] == [None, "open"]
        assert texts(await page.get(TOPIC.format("pending") + "?filter=ope")) == ["open"]


async def test_a_record_that_is_deleted_during_the_read_is_not_called_aborted(
    page, shared_broker, monkeypatch
):
    async def delete_first(*arguments):
        async with AdminClient(**shared_broker.client_options) as admin:
            await admin.delete_records({TopicPartition("expiring", 0): 1})
        return await mark(*arguments)

    await fill(shared_broker, "expiring", [])
    options = {"bootstrap_servers": shared_broker.bootstrap_servers, "transactional_id": "expiring"}
    async with Producer(**options) as producer, producer.transaction():
        await producer.send_many("expiring", [b"deleted", b"kept"])
    mark = records.RecordReader._mark_uncommitted
    monkeypatch.setattr(records.RecordReader, "_mark_uncommitted", delete_first)
    found = await page.get(TOPIC.format("expiring"))
    assert (texts(found), found["problem"]) == (["deleted", "kept"], None)
    assert "aborted" not in [each.get("transaction") for each in found["messages"]]


async def test_new_records_arrive_as_events(page, shared_broker):
    await fill(shared_broker, "live", [b"old"])
    async with (
        asyncio.timeout(DEADLINE_S),
        page.session.get("/api/topics/live/tail") as response,
        Producer(bootstrap_servers=shared_broker.bootstrap_servers) as producer,
    ):
        values = values_of(response)
        await anext(values)
        await producer.send_and_wait("live", b"new")
        async for value in values:
            if value["messages"]:
                break
    assert texts(value) == ["new"]


async def test_the_newest_records_of_a_burst_are_shown(page, shared_broker):
    await fill(shared_broker, "burst", [], partitions=2)
    async with (
        asyncio.timeout(DEADLINE_S),
        page.session.get("/api/topics/burst/tail") as response,
        Producer(bootstrap_servers=shared_broker.bootstrap_servers) as producer,
    ):
        values = values_of(response)
        await anext(values)
        for number in range(2000):
            await producer.send("burst", b"%d" % number, partition=number % 2)
        await producer.flush()
        shown, skipped = [], 0
        async for value in values:
            shown += texts(value)
            skipped += value["skipped"]
            if len(shown) + skipped == 2000:
                break
    assert {"1998", "1999"} <= set(shown)
    assert skipped > 0


@pytest.mark.parametrize(
    "fields", [{"limit": "many"}, {"offset": "1"}, {"from": "x"}, {"timestamp": "9" * 20}]
)
def test_wrong_parameters_are_refused(fields):
    with pytest.raises(ValueError, match=r"number|partition|PARTITION"):
        parse_query(fields)

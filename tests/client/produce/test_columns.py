"""Each way to send many records gives the batches of kio, and the partitions of kafka-python."""

import asyncio
import io
import itertools
from datetime import UTC, datetime, timedelta
from random import Random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from kafka.partitioner.default import murmur2
from kio.records.schema import NewRecordBatch, Record, RecordHeader
from kio.records.writers import write_new_batch

from minikafka import Producer, sync
from minikafka.client.produce.bulk import Results
from minikafka.client.produce.delivery import Delivery
from minikafka.client.produce.table import Table
from minikafka.client.producer import send_records
from minikafka.protocol.records import read_header

from ...support import effort
from ...transport.scripted_broker import PRODUCE, ScriptedBroker
from ..cluster import Cluster, produce_with

NOW_MS = 1_000_000
SIZES = st.lists(st.sampled_from([None, 0, 1, 3, 4, 36, 63, 64, 200, 9000]), min_size=1, max_size=3)
HEADERS = st.lists(st.tuples(st.text(max_size=3), st.none() | st.binary(max_size=70)), max_size=2)
# Whole seconds, because kio converts timestamps to floats.
TIMES = st.integers(0, 2**32).map(lambda seconds: seconds * 1000)


@st.composite
def records_for(draw, way: str, partition_count: int) -> list[tuple]:
    """Draw the arguments of `send`, with as much variety as this way to send them allows."""
    random, count = Random(draw(st.integers())), draw(st.sampled_from([1, 2, 9, 60, 300]))
    most = 3 if way in ("rows", "blocking send") else 1
    partitions = st.none() | st.integers(0, partition_count - 1)
    choices = [
        draw(SIZES),
        draw(SIZES),
        [[]] if "send_many" in way else draw(st.lists(HEADERS, min_size=1, max_size=most)),
        draw(st.lists(partitions, min_size=1, max_size=most)),
        draw(st.lists(st.none() | TIMES, min_size=1, max_size=3)) if most > 1 else [None],
    ]
    rows = ([*map(random.choice, choices)] for _ in range(count))
    return [("t", *(n if n is None else random.randbytes(n) for n in e[:2]), *e[2:]) for e in rows]


def send_blocking(way: str, records: list[tuple], options: dict) -> list:
    _, values, keys, _, partitions, _ = zip(*records, strict=True)
    with sync.Producer(**options) as producer:
        if way == "blocking send":
            return [producer.send(*each) for each in records]
        return producer.send_many("t", values, None, partitions[0], keys=keys)


async def send(way: str, records: list[tuple], options: dict) -> list:
    if way.startswith("blocking"):
        return await asyncio.to_thread(send_blocking, way, records, options)
    _, values, keys, headers, partitions, _ = zip(*records, strict=True)
    async with Producer(**options) as producer:
        if way == "send_many":
            return await producer.send_many("t", values, None, partitions[0], keys=keys)
        table, spans = Table("t", values, keys, headers[0], partitions[0]), []
        await send_records(producer, table if way == "table" else records, spans.append)
        return Results.of(spans, Delivery)


def written_by_kio(records: list[tuple], like: bytes) -> bytes:
    def convert(offset: int, record: tuple) -> Record:
        _, value, key, headers, _, time_ms = record
        age = timedelta(milliseconds=NOW_MS if time_ms is None else time_ms)
        pairs = tuple(RecordHeader(key=name.encode(), value=data) for name, data in headers)
        time = datetime.fromtimestamp(0, UTC) + age
        return Record(
            attributes=0, timestamp=time, offset=offset, key=key, value=value, headers=pairs
        )

    header, buffer = read_header(like), io.BytesIO()
    batch = NewRecordBatch(
        producer_id=header.producer_id,
        producer_epoch=header.producer_epoch,
        partition_leader_epoch=-1,
        base_sequence=header.base_sequence,
        records=tuple(itertools.starmap(convert, enumerate(records))),
        attributes=0,
    )
    write_new_batch(buffer, batch)
    return buffer.getvalue()


@pytest.mark.slow
@pytest.mark.long_except("send_many", "rows", "blocking send")
@pytest.mark.parametrize(
    "way", ["send_many", "table", "rows", "blocking send", "blocking send_many"]
)
@given(st.data(), st.sampled_from([1, 3, 7]), st.sampled_from([100, 2000, 65536]))
@settings(max_examples=effort.scaled(25))
def test_batches_and_partitions_are_those_of_other_libraries(way, data, count, batch_size_bytes):
    async def exchange() -> tuple[list, list]:
        broker = ScriptedBroker({PRODUCE: produce_with()})
        Cluster(broker).leaders = dict.fromkeys(range(count), 1)
        async with broker:
            options = {"bootstrap_servers": broker.bootstrap_servers}
            options |= {"batch_size_bytes": batch_size_bytes, "wall_clock": lambda: NOW_MS / 1000}
            results = await send(way, records, options)
        requests = broker.requests_of(PRODUCE)
        return results, [each for one in requests for each in one.topic_data[0].partition_data]

    records = data.draw(records_for(way, count))
    results, received = asyncio.run(exchange())
    unsent = {index: [] for index in range(count)}
    for record, result in zip(records, results, strict=True):
        _, _, key, _, partition, time_ms = record
        if partition is None and key is not None:
            partition = (murmur2(key) & 0x7FFFFFFF) % count
        assert partition in (None, result.result().partition)
        assert result.result().timestamp_ms == (NOW_MS if time_ms is None else time_ms)
        unsent[result.result().partition].append(record)
    for each in received:
        batch, rest = bytes(each.records), unsent[each.index]
        record_count = read_header(batch).record_count
        assert batch == written_by_kio(rest[:record_count], batch)
        assert len(batch) <= batch_size_bytes or record_count == 1
        del rest[:record_count]
    assert not any(unsent.values())

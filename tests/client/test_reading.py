"""Ranges, last records and scans, on a real broker."""

import uuid

import pytest

from minikafka import Producer, TopicPartition
from minikafka.client.reading import Reader, Scan, ScanProgress, read_last

from ..waiting import DEADLINE_MS


@pytest.fixture
def topic(shared_broker) -> str:
    shared_broker.create_topic(name := uuid.uuid4().hex, 2)
    return name


async def test_the_last_valid_record_is_found_behind_many_others(shared_broker, topic):
    options, name = shared_broker.client_options, TopicPartition(topic, 0)
    async with Producer(**options) as producer:
        await producer.send_many(topic, [b"x", b"1", b"0", None, *[b"x"] * 100], partition=0)

    def parse(value: bytes) -> int | None:
        return int(value) if value.isdigit() else None

    async with Reader(**options) as reader:
        found = [await read_last(reader, name, parse, DEADLINE_MS, end) for end in (None, 2, 1)]
    assert found == [0, 1, None]


async def test_a_scan_finds_what_arrives_in_a_partition_that_it_has_read(shared_broker, topic):
    options, progress, seen = shared_broker.client_options, ScanProgress(), []
    starts = {TopicPartition(topic, each): 0 for each in range(2)}
    async with Producer(**options) as producer, Reader(**options) as reader:
        await producer.send_and_wait(topic, b"first", partition=1)
        async for records in Scan(reader, starts, DEADLINE_MS, progress=progress).new_records():
            if not seen:
                await producer.send_and_wait(topic, b"moved", partition=0)
            seen += [each.value for each in records]
    assert (seen, progress) == ([b"first", b"moved"], ScanProgress(2, 2))

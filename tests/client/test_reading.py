"""Ranges, last records and scans, on a real broker."""

import uuid

import pytest

from minikafka import AdminClient, Producer, TopicPartition
from minikafka.client.reading import Reader, Scan, ScanProgress, read_last, read_range

from ..support.waiting import DEADLINE_MS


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


async def test_skipped_batches_hide_no_wanted_record_and_show_no_aborted_one(shared_broker, topic):
    options = shared_broker.client_options
    for codec, values in ("none", [b"no", b"yes 1"] * 3), ("gzip", [b"yes 2" * 50]):
        async with Producer(**options, compression_type=codec, linger_ms=0) as producer:
            for value in values:
                await producer.send_and_wait(topic, value, partition=0)
    async with Producer(**options, transactional_id=topic) as producer:
        for value, end in (b"yes 3", "abort"), (b"yes 4", "commit"):
            await producer.begin_transaction()
            await producer.send_and_wait(topic, value, partition=0)
            await getattr(producer, f"{end}_transaction")()
    async with Producer(**options) as producer, Reader(**options) as reader:
        end = (await producer.send_and_wait(topic, b"last", partition=0)).offset + 1
        reader.skip_batches(lambda data: b"yes" in data)
        batches = read_range(reader, TopicPartition(topic, 0), range(end), DEADLINE_MS)
        seen = [each.value[:5] async for records in batches for each in records]
    assert [each for each in seen if each != b"last"] == [*[b"yes 1"] * 3, b"yes 2", b"yes 4"]


@pytest.mark.parametrize(("expects_deletions", "warnings"), [(False, 1), (True, 0)])
async def test_deleted_records_cause_one_warning_unless_they_are_expected(
    shared_broker, topic, caplog, expects_deletions, warnings
):
    options, name = shared_broker.client_options, TopicPartition(topic, 0)
    async with Producer(**options) as producer, AdminClient(**options) as admin:
        await producer.send_many(topic, [b"a", b"b"], partition=0)
        await producer.flush()
        await admin.delete_records({name: 1})
    async with Reader(**options, expects_deletions=expects_deletions) as reader:
        batches = read_range(reader, name, range(2), DEADLINE_MS)
        assert [each.value async for records in batches for each in records] == [b"b"]
    assert len(caplog.records) == warnings

"""Finds keys that were deleted at the source, but whose tombstones no copy has read.

Compaction removes a tombstone after `delete.retention.ms`. If that happens between two copies, the
destination keeps the key's old value. Only a comparison of all keys shows that, and it reads the
partition on both sides. So the keys are compared only if the source has removed records from the
offsets that no earlier copy has checked.
"""

import time
from contextlib import aclosing

from ...client.network.requests import EARLIEST
from ...client.reading import Scan, read_range
from ...protocol.batch import BatchHeader
from ...protocol.topic_partition import TopicPartition
from .options import retention
from .run import POLL_RECORDS, Run, Side


async def has_revived_keys(run: Run, name: TopicPartition, unchecked: range, end: int) -> bool:
    """Return whether the destination has values for keys that the source no longer has.

    `unchecked` are the source offsets at which a tombstone may have been missed, and `end` is the
    partition's end at the destination. Raises KafkaError.
    """
    source = run.source
    start = (await source.offsets_at([name], EARLIEST))[name]
    if start <= unchecked.start and await _is_intact(source, name, unchecked):
        return False
    run.say(f"comparing the keys of {name.topic}-{name.partition} on both clusters")
    keys = await _keys_with_values(run.destination, name, end, start)
    async with source.reader() as reader:
        # A scan also reads new records, for which compaction may have removed older ones meanwhile.
        async for records in Scan(reader, {name: start}, source.timeout_ms).new_records():
            keys.difference_update(hash(each.key) for each in records)
    return bool(keys)


async def _is_intact(source: Side, name: TopicPartition, offsets: range) -> bool:
    """Return whether each offset still has its record, be it an aborted one or a marker."""
    intact_end = offsets.start

    def note(header: BatchHeader) -> None:
        nonlocal intact_end
        if header.base_offset <= intact_end and header.record_count > header.last_offset_delta:
            intact_end = max(intact_end, header.next_offset)

    async with source.reader() as reader:
        reader.watch_batches(note)
        batches = read_range(reader, name, offsets, source.timeout_ms, POLL_RECORDS)
        async with aclosing(batches):
            async for records in batches:
                if records[-1].offset >= intact_end:
                    break
    return intact_end >= offsets.stop


async def _keys_with_values(
    destination: Side, name: TopicPartition, end: int, source_start: int
) -> set[int]:
    """Return the hashes of the keys whose last record has a value that has not expired."""
    [options] = (await destination.options_of([name.topic])).values()
    oldest_ms = time.time() * 1000 - retention(options, "retention.ms")
    keys: set[int] = set()
    async for records in destination.read(name, range(end)):
        for each in records:
            # With "compact,delete", the source may be the first to delete an expired record. That
            # is possible only below its start, because a copy never raises the offset of a record.
            has_expired = each.timestamp < oldest_ms and each.offset < source_start
            if each.key is None or each.value is None or has_expired:
                keys.discard(hash(each.key))
            else:
                keys.add(hash(each.key))
    return keys

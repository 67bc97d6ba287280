"""Batches as a share consumer fetches them."""

from minikafka.protocol.api.share_fetch import (
    ShareFetchResponseAcquiredRecords,
    ShareFetchResponsePartition,
)
from minikafka.protocol.records import Record, build_batch


def batch(first: int, last: int, compression: int = 0) -> bytes:
    """Return a batch whose values are its offsets."""
    records = [Record(0, 0, None, b"%d" % offset) for offset in range(first, last + 1)]
    return bytes(build_batch(records, compression, base_offset=first))


def corrupt(data: bytes) -> bytes:
    return data[:-2] + bytes([data[-2] ^ 1]) + data[-1:]


def fetched(*batches: bytes, acquired=(), **fields) -> ShareFetchResponsePartition:
    """Return a result with these batches, and ranges of first, last and delivery count."""
    ranges = [
        ShareFetchResponseAcquiredRecords(
            first_offset=first, last_offset=last, delivery_count=count
        )
        for first, last, count in acquired
    ]
    fields = {"partition_index": 0, "error_code": 0, "acknowledge_error_code": 0} | fields
    return ShareFetchResponsePartition(records=b"".join(batches), acquired_records=ranges, **fields)

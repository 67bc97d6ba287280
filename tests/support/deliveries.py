"""Records as a share group delivers them."""

from minikafka.client.record import ShareRecord
from minikafka.worker.shares.in_flight import ShareWork


def delivered(offset: int, count: int = 1, topic_id: bytes = b"id") -> ShareWork:
    record = ShareRecord.of(("t", 0, offset, -1, 0, b"key", b"", (), 0), count, topic_id)
    return ShareWork(record, 0.0)

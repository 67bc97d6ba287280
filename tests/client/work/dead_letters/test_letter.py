"""The headers of a dead letter."""

from minikafka import ConsumerRecord
from minikafka.client.work.dead_letters.letter import MAX_ERROR_BYTES, reasons

RECORD = ConsumerRecord("orders", 3, 17, 1234, 0, b"key", b"value", (("trace", b"1"),), 5)


def test_the_headers_name_the_record_and_its_failure():
    assert reasons(RECORD, "ValueError: no such thing", 3) == [
        ("dead-letter.topic", b"orders"),
        ("dead-letter.partition", b"3"),
        ("dead-letter.offset", b"17"),
        ("dead-letter.timestamp", b"1234"),
        ("dead-letter.error", b"ValueError: no such thing"),
        ("dead-letter.attempts", b"3"),
    ]


def test_long_errors_are_truncated_and_invalid_characters_replaced():
    headers = dict(reasons(RECORD, "\udc80" + "x" * 100_000, 1))
    assert headers["dead-letter.error"] == b"?" + b"x" * (MAX_ERROR_BYTES - 1)

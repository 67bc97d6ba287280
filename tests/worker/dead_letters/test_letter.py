"""The headers of a dead letter."""

from minikafka import ConsumerRecord, DeadLetter, ProducerRecord
from minikafka.worker.dead_letters.letter import (
    MAX_ERROR_BYTES,
    Failure,
    copies_of,
    parse_letter,
    pointers_to,
)

RECORD = ConsumerRecord("orders", 3, 17, 1234, 0, b"key", b"value", (("trace", b"1"),), 5)
FAILURE = Failure("ValueError: no such thing", 3, "web1-4711", "Traceback")


def parsed(letter: ProducerRecord) -> DeadLetter:
    stored = ConsumerRecord("dead", 0, 0, 0, 0, letter.key, letter.value, tuple(letter.headers), 0)
    return parse_letter(stored)


def test_the_headers_name_the_record_and_its_failure():
    whole, shorter = copies_of("dead", RECORD, FAILURE)
    assert whole.headers == (
        ("trace", b"1"),
        ("dead-letter.topic", b"orders"),
        ("dead-letter.partition", b"3"),
        ("dead-letter.offset", b"17"),
        ("dead-letter.timestamp", b"1234"),
        ("dead-letter.error", b"ValueError: no such thing"),
        ("dead-letter.attempts", b"3"),
        ("dead-letter.worker", b"web1-4711"),
        ("dead-letter.traceback", b"Traceback"),
    )
    assert shorter == whole._replace(headers=whole.headers[:-1])


def test_a_pointer_has_all_but_the_contents():
    copy, _ = map(parsed, copies_of("dead", RECORD, FAILURE))
    pointer, shorter = map(parsed, pointers_to("dead", RECORD, FAILURE))
    assert (copy.worker, copy.traceback, copy.headers) == (*FAILURE[2:], RECORD.headers)
    assert pointer == copy._replace(key=None, value=None, headers=())
    assert shorter == pointer._replace(traceback="")


def test_the_letter_of_a_letter_has_only_its_own_details():
    first = copies_of("dead", RECORD, FAILURE)[0]
    [again] = copies_of("dead", RECORD._replace(headers=first.headers), Failure("again", 1))
    letter = parsed(again)
    assert (letter.worker, letter.traceback, letter.headers) == ("", "", first.headers)


def test_long_errors_are_truncated_and_invalid_characters_replaced():
    [letter] = copies_of("dead", RECORD, Failure("\udc80" + "x" * 100_000, 1))
    assert parsed(letter).error == "?" + "x" * (MAX_ERROR_BYTES - 1)

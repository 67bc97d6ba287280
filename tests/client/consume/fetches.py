"""Scripted responses to fetches, and a consumer that gets them."""

from collections.abc import Callable
from typing import Any

from minikafka import Consumer
from minikafka.protocol.api.fetch import FetchRequest
from minikafka.protocol.api.list_offsets import ListOffsetsRequest, ListOffsetsResponse
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.records import Record, build_batch

from ...transport.scripted_broker import FETCH, HANG_UP, SILENCE, ScriptedBroker, response_to


def batch_at(offset: int, *values: bytes) -> bytes:
    """Return a batch of these values that starts at this offset."""
    return bytes(build_batch([Record(0, 5, None, value) for value in values], 0, offset, 3))


def fetch_with(*answers: Any) -> Callable[[FetchRequest], Any]:
    """Return a Fetch handler: the n-th request gets the n-th answer, later ones get none."""
    left = list(answers)

    def handle(request: FetchRequest) -> Any:
        answer = left.pop(0) if left else SILENCE
        if answer is SILENCE or answer is HANG_UP:
            return answer
        code, records = (int(answer), b"") if isinstance(answer, ErrorCode) else (0, answer)
        return response_to(request, error_code=code, high_watermark=99, records=records)

    return handle


def offsets_from(request: ListOffsetsRequest) -> ListOffsetsResponse:
    """Return 7 as the first offset of every partition."""
    return response_to(request, offset=7)


def consumer_of(broker: ScriptedBroker, **options: Any) -> Consumer:
    """Return a consumer that reads t from the beginning."""
    defaults: dict[str, Any] = {"auto_offset_reset": "earliest", "retry_backoff_ms": 1}
    return Consumer("t", bootstrap_servers=broker.bootstrap_servers, **defaults | options)


async def values(consumer: Consumer, count: int) -> list[bytes]:
    """Return the next values."""
    return [(await consumer.getone(timeout_ms=10_000)).value for _ in range(count)]


def asked_offsets(broker: ScriptedBroker) -> list[int]:
    """Return the offsets that the consumer has requested."""
    return [each.topics[0].partitions[0].fetch_offset for each in broker.requests_of(FETCH)]

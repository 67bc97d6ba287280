"""A record that a handler returns is written, or the call fails."""

import pytest

from minikafka import Consumer, Processes, Tasks, Threads, Worker
from minikafka.tests.worker.worker_handlers import return_by_value


async def return_later(record):
    return return_by_value(record)


@pytest.mark.parametrize(
    ("handler", "concurrency"),
    [(return_later, Tasks(1)), (return_by_value, Threads(1)), (return_by_value, Processes(1))],
)
async def test_without_exactly_once_a_returned_record_fails_the_call(broker, handler, concurrency):
    for value in "one", "list", "other":
        broker.produce("orders", value)
    consumer = Consumer(
        "orders", group_id="billing", auto_offset_reset="earliest", **broker.client_options
    )
    async with Worker(
        consumer, handler, concurrency=concurrency, max_attempts=1, dead_letter_topic="dead"
    ) as worker:
        await worker.run(until=lambda counts: counts.done + counts.failed == 3)
    letters = broker.records("dead")
    assert sorted(each.value for each in letters) == [b"list", b"one"]
    assert "exactly_once" in str(letters[0].headers)

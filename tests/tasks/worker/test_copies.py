"""What the copy of a job says about its deliveries, and where it goes."""

from unittest import mock

import pytest

from minikafka import TopicPartition
from minikafka.tasks.formats.attempts import attempt_of, earlier_deliveries_of
from minikafka.tasks.progress import Progress
from minikafka.tasks.worker import retry_routing
from minikafka.tasks.worker.delayed_retries import SUSPECT_DELAY_S, WAIT_S, DelayedRetries

from ...support.deliveries import delivered


@pytest.fixture
def retries():
    settings = mock.Mock(clock=mock.Mock(ahead_s=0))
    settings.supervisor.run = lambda _, attempt: attempt
    made = DelayedRetries(mock.Mock(), mock.Mock(), settings, None)
    made._write = mock.AsyncMock()
    return made


@pytest.mark.parametrize(
    ("is_suspect", "pauses", "used"), [(False, 0, 2), (True, 0, 2), (False, 1, 0)]
)
async def test_a_job_that_is_given_back_uses_neither_delivery_nor_attempt(
    retries, is_suspect, pauses, used
):
    work = delivered(0, count=3)
    work.pauses = pauses
    await retries.give_back(work, is_suspect=is_suspect)
    record, delay_s, headers = retries._write.call_args.args
    copy = record._replace(headers=tuple(headers.items()))
    assert (attempt_of(copy), earlier_deliveries_of(copy)) == (1, used)
    assert delay_s == SUSPECT_DELAY_S * is_suspect


@pytest.mark.parametrize(
    ("delay_s", "free", "expected"), [(0, 3, (3, 0)), (0, None, (0, WAIT_S)), (9, 3, (0, 9))]
)
async def test_a_copy_that_is_due_needs_a_partition_with_room(retries, delay_s, free, expected):
    retries._router = mock.Mock(partition_for=mock.AsyncMock(return_value=free))
    await retries.postpone(delivered(0), delay_s)
    record, delay_s, _ = retries._write.call_args.args
    assert (record.partition, delay_s) == expected


async def test_a_copy_avoids_a_crowded_partition_as_far_as_the_progress_is_known(monkeypatch):
    def progress(*rows: tuple[int, int, int]) -> dict:
        return {TopicPartition("t", n): Progress(0, *row) for n, row in enumerate(rows)}

    looks = [
        (progress((0, 60, 50), (0, 60, 49)), 1),
        (progress((1, 60, 50), (0, 60, 49)), 0),  # Its oldest job has ended.
        (progress((1, 100, 50), (0, 99, 50)), None),
        (progress((1, 100, 50), (0, 100, 50)), 1),  # There it lines up behind the window.
        (TimeoutError(), 0),
    ]
    known = retry_routing.RetryRouter(mock.AsyncMock(side_effect=[found for found, _ in looks]))
    known.window = 100
    for now_s, (_, partition) in enumerate(looks):
        monkeypatch.setattr(retry_routing, "monotonic_s", lambda now_s=now_s: now_s)
        assert [await known.partition_for(0) for _ in range(2)] == [partition] * 2

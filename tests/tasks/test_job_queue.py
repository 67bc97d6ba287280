"""How many jobs the worker of a queue takes ahead, and which it gives back."""

import pytest

from minikafka.client.record import ShareRecord
from minikafka.client.work.shares.queue import ShareWork
from minikafka.tasks.worker.job_queue import HOLD_S, MAX_AHEAD, MAX_REPEATED, JobQueue

NOW_S = 100.0


def job(offset: int, deliveries: int = 1, value: bytes = b"") -> ShareWork:
    record = ShareRecord.of(("t", 0, offset, -1, 0, None, value, (), 0), 1, b"id")
    return ShareWork(record, NOW_S, deliveries - 1)


@pytest.fixture
def queue() -> JobQueue:
    queue = JobQueue(2, 1000, lambda work: None)
    queue.last_delivery = 10
    return queue


def finish(queue: JobQueue, count: int, **options) -> None:
    queue.admit(job(offset, **options) for offset in range(count))
    while work := queue.take():
        work.began_s = NOW_S
        queue.done(work)


@pytest.mark.parametrize(
    ("count", "options", "ahead"),
    [
        (30, {}, 30),
        (250, {}, MAX_AHEAD),
        (30, {"value": bytes(1 << 20)}, 4),
        (30, {"deliveries": 2}, 0),
    ],
)
def test_it_takes_ahead_what_it_has_just_finished(queue, count, options, ahead):
    finish(queue, count, **options)
    assert queue.wanted_with_ahead(NOW_S) == 2 + ahead
    assert queue.wanted_with_ahead(NOW_S + 1) == 2


def test_a_crash_repeats_a_limited_number_of_jobs(queue):
    finished = 0
    while count := queue.wanted_with_ahead(NOW_S):
        finish(queue, count)
        finished += count
    assert finished == 2 + MAX_REPEATED


def test_only_a_first_delivery_is_released(queue):
    queue.admit(jobs := [job(0), job(1), job(2), job(3, deliveries=2)])
    assert [queue.take(), queue.take()] == jobs[:2]
    assert queue.take_surplus(NOW_S, is_active=True) == []
    assert queue.take_surplus(NOW_S + HOLD_S, is_active=True) == jobs[2:]
    assert list(map(queue.try_to_release, jobs[2:])) == [True, False]


def test_a_suspect_starts_when_the_worker_holds_no_other_job(queue):
    queue.admit(jobs := [job(0, deliveries=7), job(1, deliveries=7), job(2, deliveries=2)])
    assert queue.take_surplus(NOW_S, is_active=True) == jobs[1:]
    for copied in jobs[1:]:
        queue.done(copied)
        assert queue.take() is None
        queue.confirmed()
    assert (queue.take(), queue.wanted_with_ahead(NOW_S)) == (jobs[0], 0)


@pytest.mark.parametrize(("deliveries", "is_kept"), [(1, True), (2, False)])
def test_a_suspect_does_not_wait_beside_a_job_that_may_be_the_killer(queue, deliveries, is_kept):
    queue.admit([job(0, deliveries)])
    queue.take()
    queue.admit([suspect := job(1, deliveries=9)])
    assert queue.take_surplus(NOW_S, is_active=True) == ([] if is_kept else [suspect])


def test_a_job_whose_copy_has_failed_stays_and_runs(queue):
    queue.admit([suspect := job(0, deliveries=9)])
    assert queue.take_surplus(NOW_S, is_active=False) == [suspect]
    queue.keep(suspect)
    queue.survived(suspect)
    assert queue.take_surplus(NOW_S + 1, is_active=False) == []
    assert (queue.take(), queue.has_suspects) == (suspect, True)


def test_a_suspect_does_not_keep_slots_idle_beside_a_long_job(queue):
    queue.admit([job(0)])
    queue.take().began_s = NOW_S
    queue.admit([suspect := job(1, deliveries=9)])
    assert queue.take_surplus(NOW_S + 1, is_active=True) == []
    assert queue.take_surplus(NOW_S + 60, is_active=True) == [suspect]

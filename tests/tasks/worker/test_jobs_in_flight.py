"""How many jobs the worker of a queue takes ahead, and which it gives back."""

import pytest

from minikafka.client.record import ShareRecord
from minikafka.tasks.worker.jobs_in_flight import (
    DRAIN_S,
    HOLD_S,
    MAX_AHEAD,
    MAX_REPEATED,
    PATIENCE_S,
    JobsInFlight,
)
from minikafka.worker.shares.in_flight import ShareWork

NOW_S = 100.0


def job(offset: int, deliveries: int = 1, value: bytes = b"") -> ShareWork:
    record = ShareRecord.of(("t", 0, offset, -1, 0, None, value, (), 0), 1, b"id")
    return ShareWork(record, NOW_S, deliveries - 1)


@pytest.fixture
def queue() -> JobsInFlight:
    queue = JobsInFlight(2, 1000, lambda work: None)
    queue.last_delivery = 10
    return queue


def finish(queue: JobsInFlight, count: int, **options) -> None:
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
    assert queue.take_surplus(NOW_S) == []
    assert queue.take_surplus(NOW_S + HOLD_S) == jobs[2:]
    assert list(map(queue.try_to_release, jobs[2:])) == [True, False]


def test_a_suspect_starts_when_the_worker_holds_no_other_job(queue):
    queue.admit(jobs := [job(0, deliveries=7), job(1, deliveries=7), job(2, deliveries=2)])
    assert queue.take_waiting(but=queue.next_suspect()) == jobs[1:]
    for copied in jobs[1:]:
        queue.done(copied)
        assert queue.take() is None
        queue.confirmed()
    assert (queue.take(), queue.wanted_with_ahead(NOW_S)) == (jobs[0], 0)


@pytest.mark.parametrize(
    ("deliveries", "suspected_s", "of_running", "running_s", "is_kept"),
    [
        (6, 0, 1, 1, True),
        (6, 0, 2, 1, False),
        (6, 0, 1, 60, False),
        (8, PATIENCE_S, 2, 60, True),
        (9, PATIENCE_S, 1, 60, True),
        (9, PATIENCE_S, 2, 1, False),
    ],
)
def test_a_suspect_avoids_long_jobs_and_possible_killers_for_a_while(
    queue, deliveries, suspected_s, of_running, running_s, is_kept
):
    running = job(0, of_running)
    running.began_s = NOW_S - running_s
    assert queue.may_wait(job(1, deliveries), suspected_s, [running], NOW_S) is is_kept


def test_a_job_whose_copy_has_failed_stays_and_runs(queue):
    queue.admit([suspect := job(0, deliveries=9)])
    assert queue.take_surplus(NOW_S) == [suspect]
    queue.keep(suspect)
    queue.survived(suspect)
    assert queue.take_surplus(NOW_S + 1) == []
    assert (queue.take(), queue.has_suspects) == (suspect, True)


def test_no_suspect_holds_up_its_worker_for_as_long_as_another_job_runs(queue):
    assert not queue.has_waited_enough(job(0, deliveries=8), NOW_S + DRAIN_S - 1)
    assert queue.has_waited_enough(job(0, deliveries=8), NOW_S + DRAIN_S)
    assert queue.has_waited_enough(job(0, deliveries=9), NOW_S + DRAIN_S)


def take_all(queue: JobsInFlight) -> list[int]:
    return [work.record.offset for work in iter(queue.take, None)]


def test_a_limited_number_of_jobs_wait_in_the_pool(queue):
    queue.ahead = 3
    queue.admit(map(job, range(9)))
    assert take_all(queue) == [0, 1, 2, 3, 4]
    assert queue.wanted_with_ahead(NOW_S) == 0


@pytest.mark.parametrize("kind", ["redelivered", "retry"])
def test_only_new_jobs_wait_in_the_pool(queue, kind):
    queue.ahead, last = 3, job(3, deliveries=2 if kind == "redelivered" else 1)
    if kind == "retry":
        last.began_s = NOW_S
    queue.admit([job(0), job(1), job(2), last])
    assert take_all(queue) == [0, 1, 2]


def test_the_pool_has_a_surplus_once_a_job_has_waited_there_too_long(queue):
    queue.ahead, jobs = 3, [job(0), job(1), job(2)]
    queue.admit(jobs[:2])
    take_all(queue)
    assert not queue.has_surplus_in_pool(NOW_S + HOLD_S)  # Each has a thread.
    queue.admit(jobs[2:])
    take_all(queue)
    assert not queue.has_surplus_in_pool(NOW_S + HOLD_S / 2)
    assert queue.has_surplus_in_pool(NOW_S + HOLD_S)

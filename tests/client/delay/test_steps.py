"""The rules of delayed jobs."""

import math
from datetime import UTC, datetime, timedelta
from itertools import islice
from random import Random

import pytest

from minikafka import ConsumerRecord, ProducerRecord
from minikafka.client.delay import steps as delay_steps
from minikafka.client.delay.steps import (
    HEADER,
    MAX_SKEW_MS,
    SHORTEST_STEP_MS,
    STEP_COUNT,
    DelayedRecord,
    delay_topic_of,
    delayed_record_of,
    due_time_ms,
    longest_next_step,
    next_record,
    wait_ms,
)

NOW_MS = 1_800_000_000_000
NOW = datetime.fromtimestamp(NOW_MS / 1000, UTC)
DAY_S = 24 * 3600
HEADERS = (("trace", b"1"), (HEADER, b"the user's own"), ("empty", None))


def job_in(delay_ms: int) -> DelayedRecord:
    return DelayedRecord("t", 3, b"key", b"value", HEADERS, NOW_MS + delay_ms)


def stored(record: ProducerRecord) -> ConsumerRecord:
    topic, value, key, headers, partition, _ = record
    return ConsumerRecord(topic, partition, 0, -1, 0, key, value, tuple(headers), 0)


@pytest.mark.parametrize("late_ms", [0, 200])
def test_a_job_arrives_unchanged_and_never_early_and_lateness_does_not_add_up(late_ms):
    random = Random(late_ms)
    for _ in range(300):
        job = job_in(int(2 ** random.uniform(0, 31)))
        now_ms, moves = NOW_MS, 0
        while (moved := next_record(job, now_ms)).topic != "t":
            record = stored(moved)
            assert 0 <= record.partition < STEP_COUNT
            assert delayed_record_of(record, "t") == job
            now_ms += wait_ms(record, now_ms) + late_ms
            assert wait_ms(record, now_ms) == 0
            moves += 1
        assert moved == ProducerRecord("t", b"value", b"key", HEADERS, 3)
        assert 0 <= now_ms - job.due_ms <= late_ms
        assert moves <= 2 * STEP_COUNT


def test_all_jobs_wait_equally_long_in_a_step_except_the_shortest():
    for delay_ms in (int(1.1**power) for power in range(250)):
        record = stored(next_record(job_in(delay_ms), NOW_MS))
        assert wait_ms(record, NOW_MS) == min(SHORTEST_STEP_MS << record.partition, delay_ms)


def test_a_ticket_from_a_clock_that_is_ahead_holds_up_no_step_and_is_not_early():
    job = job_in(60_000)
    record = stored(next_record(job, NOW_MS))
    assert wait_ms(record, NOW_MS - MAX_SKEW_MS) > 0
    behind_ms = NOW_MS - MAX_SKEW_MS - 1
    assert wait_ms(record, behind_ms) == 0
    assert next_record(job, behind_ms).topic == delay_topic_of("t")


def moves_of(job: DelayedRecord, skew_ms):
    """Yield the real time and the step of each move; `skew_ms` is the error of a step's clock."""
    real_ms, moved = NOW_MS, next_record(job, NOW_MS)
    while moved.topic != "t":
        record = stored(moved)
        yield real_ms, record.partition
        while left_ms := wait_ms(record, now_ms := real_ms + skew_ms(record.partition, real_ms)):
            real_ms += left_ms
        moved = next_record(job, now_ms, longest_next_step(record, now_ms))


def test_workers_whose_clocks_differ_do_not_pass_a_job_back_and_forth():
    random = Random(1)
    for _ in range(500):
        clocks = [int(random.choice((-1, 1)) * 2 ** random.uniform(0, 25)) for _ in range(3)]
        owners = [random.choice(clocks) for _ in range(STEP_COUNT)]
        job = job_in(int(2 ** random.uniform(0, 27)))
        moves = moves_of(job, lambda step, _, owners=owners: owners[step])
        assert len(list(islice(moves, 500))) < 10 * STEP_COUNT


def test_a_clock_that_is_behind_for_a_while_puts_a_job_into_no_longer_step_than_that():
    for real_ms, step in moves_of(job_in(1000), lambda *_: -DAY_S * 1000):
        assert SHORTEST_STEP_MS << step <= 2 * (real_ms - NOW_MS) + 1000


@pytest.mark.parametrize(
    "headers",
    [
        (),
        ((HEADER, None),),
        ((HEADER, b"due=1 leave=1 partition=-1"),),
        ((HEADER, b"due=%s leave=1 partition=0" % (b"9" * 5000)),),
        (("other", b"due=1 leave=1 partition=0"),),
    ],
)
def test_a_record_without_a_valid_ticket_is_no_job_and_does_not_wait(headers):
    record = stored(ProducerRecord("d", b"v", None, headers, 19))
    assert (delayed_record_of(record, "t"), wait_ms(record, NOW_MS)) == (None, 0)
    assert delay_steps.parked(record) == ProducerRecord("d", b"v", None, headers, STEP_COUNT)


def test_long_topic_names_get_valid_and_different_delay_topics():
    topics = ["a" * length + end for length in range(225, 249) for end in "bc"]
    names = {delay_topic_of(topic) for topic in topics}
    assert len(names) == len(topics)
    assert max(map(len, names)) == 249
    assert delay_topic_of("orders") == "minikafka-delay.orders"


@pytest.mark.parametrize(
    ("delay_s", "at", "delay_ms"),
    [
        (1.5, None, 1500),
        (0.0001, None, 1),
        (366 * DAY_S, None, 366 * DAY_S * 1000),
        (-math.inf, None, 0),
        (None, NOW + timedelta(weeks=2), 14 * DAY_S * 1000),
        (None, datetime.min.replace(tzinfo=UTC), 0),
    ],
)
def test_the_due_time_is_rounded_up_and_never_in_the_past(delay_s, at, delay_ms):
    assert due_time_ms(delay_s, at, NOW_MS / 1000) == NOW_MS + delay_ms


@pytest.mark.parametrize(
    ("delay_s", "at", "error"),
    [
        (None, None, TypeError),
        (1, NOW, TypeError),
        ("1", None, TypeError),
        (None, NOW_MS, TypeError),
        (None, NOW.replace(tzinfo=None), ValueError),
        (None, NOW + timedelta(days=367), ValueError),
        (366 * DAY_S + 1, None, ValueError),
        (math.nan, None, ValueError),
    ],
)
def test_a_bad_due_time_is_refused(delay_s, at, error):
    with pytest.raises(error):
        due_time_ms(delay_s, at, NOW_MS / 1000)

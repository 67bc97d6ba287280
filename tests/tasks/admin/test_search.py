"""The conditions of a search, and its result."""

import json
from datetime import timedelta
from uuid import UUID

import pytest
from hypothesis import given
from hypothesis import strategies as st

from minikafka import ConsumerRecord
from minikafka.client.delay.steps import delay_topic_of
from minikafka.protocol.envelope import call_in
from minikafka.tasks import Job, Queue
from minikafka.tasks.admin.job_states import JobStates
from minikafka.tasks.admin.search import JobQuery, Search
from minikafka.tasks.formats import attempts
from minikafka.tasks.formats.receipts import receipt_line
from minikafka.tasks.job import repeated
from minikafka.worker.dead_letters.letter import Failure, copies_of

MAIL = "minikafka-queue.mail"
DELAY = delay_topic_of(MAIL)
JOB = Job.create("confirm", [17, "Grüße"], {"to": "김철수"})
FAILED = attempts.retry_headers(2, "OSError: server down", "line 99")


def record(value=JOB.envelope, topic=MAIL, partition=0, offset=0, headers=()) -> ConsumerRecord:
    return ConsumerRecord(topic, partition, offset, 5, 0, None, value, (*dict(headers).items(),), 0)


def find(*records: ConsumerRecord, **conditions) -> list:
    search = Search(JobQuery(**conditions), 10)
    search.add_jobs(records)
    return search.result()[0]


@pytest.mark.parametrize(
    "value", [JOB.envelope, json.dumps(json.loads(JOB.envelope)).encode()], ids=["own", "escaped"]
)
def test_a_text_is_looked_for_in_what_the_user_sees(value):
    retry = record(value, DELAY, headers=FAILED)
    for text in "17", '17, "GRÜßE', 'to="김철', "firm", "Server Down", JOB.id:
        assert find(retry, text=text, task="confirm", job_id=JOB.id), text
    for text in "7", "1", "version", "99", ".*", "\udcff", JOB.id[1:20]:
        assert not find(retry, text=text), text
    assert not find(retry, task="firm") + find(retry, job_id="z") + find(retry, states=["delayed"])


@pytest.mark.parametrize("text", ['say "no"', "C:\\new\\17", "two\nlines", '"'])
def test_a_text_is_found_although_json_escapes_it(text):
    assert find(record(Job.create("a", [f"<{text}>"]).envelope), text=text)


def test_the_start_of_an_id_finds_its_job_unless_it_is_likely_to_mean_something_else():
    ids = "12345678".ljust(32, "9"), "abcdef".ljust(32, "0"), "7", "70"
    jobs = [record(repeated(JOB, each, JOB.enqueued_at).envelope) for each in ids]

    def found(**conditions) -> list[int]:
        return [ids.index(each.job_id) for each in find(*jobs, **conditions)]

    assert [found(text=e) for e in ("12345678", "ABCDEF", "123456", "abc")] == [[0], [1], [0], []]
    assert found(text=f" {UUID(ids[1])}\n") == found(job_id=f" {ids[1]} ") == [1]
    assert [found(job_id=each) for each in ("12", "7", "b", "")] == [[0], [2], [], []]


@pytest.mark.parametrize("start", ["3f2a1709", "12345678"])
def test_a_uuid_in_the_arguments_is_found_by_its_start_but_no_number_is(start):
    order = f"{start}-5b1c-4d6e-8f70-9a0b1c2d3e4f"
    job = record(Job.create("a", [order]).envelope)
    for text in f"{order} ", order[:6], order[:7], order[:11].upper(), UUID(order).hex:
        assert find(job, text=text), text
    assert not find(record(Job.create("a", [12345678]).envelope), text="123456")


@given(st.lists(st.text('aBnß17Ж김 "\\\n\x01') | st.integers(), min_size=1), st.data())
def test_the_quick_check_rules_out_no_match(args, data):
    job = record(Job.create("a", args).envelope)
    shown = call_in(MAIL, job.value).arguments
    query = JobQuery(text=shown[data.draw(st.slices(len(shown)))])
    assert query.may_match(job) or not query.matches(find(job)[0])


@pytest.mark.parametrize(
    ("partition", "headers", "expected"),
    [
        (3, {}, ("delayed", 1)),
        (3, FAILED, ("retrying", 2)),
        (3, {attempts.ATTEMPT_HEADER: b"4"}, ("retrying", 4)),
        (3, FAILED | attempts.postponed_headers(2), ("delayed", 2)),
        (3, attempts.postponed_headers(1) | {attempts.ATTEMPT_HEADER: b"2"}, ("retrying", 2)),
        (20, FAILED, ("parked", 2)),
    ],
)
def test_a_job_is_listed_once_where_it_has_come_furthest(partition, headers, expected):
    [job] = find(record(), record(topic=DELAY, partition=partition, headers=headers))
    assert (job.state, job.attempt) == expected


@pytest.mark.parametrize(("resent", "count"), [((), 1), ([(0, 1)], 0)])
def test_a_job_is_dead_until_any_of_its_letters_is_resent(resent, count):
    [letter] = copies_of("dlq", record(), Failure("OSError", 3))
    search = Search(JobQuery(text="oserror"), 10)
    letters = [record(topic="dlq", offset=n, headers=letter.headers) for n in range(2)]
    search.states = JobStates(resent={"dlq": resent})
    search.add_letters([*letters, record(b"OSError", "dlq")], [MAIL])
    assert [(job.state, job.attempt) for job in search.result()[0]] == [("dead", 3)] * count


def test_a_dead_job_has_the_place_of_its_letter_and_no_duration():
    [letter] = copies_of("dlq", record(), Failure("OSError", 3))
    search = Search(JobQuery(), 10)
    search.states = JobStates(resent={"dlq": ()})
    search.add_letters([record(JOB.envelope, "dlq", 2, 7, letter.headers)], [MAIL])
    [job], _ = search.result()
    assert job == job._replace(topic="dlq", partition=2, offset=7, duration_ms=None)


@pytest.mark.parametrize("count", [2, 3])
def test_the_result_says_whether_the_limit_has_cut_it(count):
    search = Search(JobQuery(), 2)
    search.add_jobs(record(b"\xff", offset=each) for each in range(count))
    jobs, has_more = search.result()
    assert ([job.arguments for job in jobs], has_more) == (["\\xff"] * 2, count > 2)


def test_the_digits_of_id_and_time_cost_no_parsing_but_those_of_arguments_count():
    task = Queue("mail").task(print).using(run_after=timedelta(1), metadata={"trace": 17})
    year = str(task.job().enqueued_at.year)
    assert not any(JobQuery(text=each).may_be_in(task.job().envelope) for each in (year, "17", "1"))
    assert JobQuery(text="17").may_be_in(task.job({"a": 0, "enqueued_at": "17"}).envelope)


def receipts(*lines: bytes) -> list[ConsumerRecord]:
    return [record(b"".join(lines), f"{MAIL}.done")]


@pytest.mark.parametrize("outcomes", [["done"], ["cancelled"], ["done", "cancelled"]])
def test_a_receipt_counts_more_than_any_record_of_its_job(outcomes):
    search = Search(JobQuery(text="17"), 10)
    search.add_jobs([record(), record(topic=DELAY, headers=FAILED)])
    lines = (receipt_line(each, 1, time, 2.5, JOB.envelope) for time, each in enumerate(outcomes))
    other = receipt_line("done", 17, 17, 17, Job.create("other").envelope)
    search.add_receipts(receipts(b"no receipt {17}\n", other, *lines))
    assert [(job.state, job.duration_ms) for job in search.result()[0]] == [(outcomes[0], 2.5)]


def test_the_limit_keeps_the_jobs_that_have_finished_last():
    search = Search(JobQuery(), 2)
    for time in 20, *range(19):
        search.add_receipts(receipts(receipt_line("done", 1, time, 0, Job.create("a").envelope)))
    jobs, has_more = search.result()
    assert ([job.time_ms for job in jobs], has_more, search.wants_receipts) == (
        [20, 18],
        True,
        False,
    )

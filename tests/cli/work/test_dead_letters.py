"""`minikafka dead-letters` with a real broker."""

import json
import uuid

import pytest

from minikafka.cli.work import dead_letters
from minikafka.sync import Producer
from minikafka.tasks import Job, Queue
from minikafka.testing import Queues
from minikafka.worker.dead_letters.resend_log import BLOCK_OFFSETS

from ...support.dead_letters import NOW_MS, Shop, new_shop

ERROR = "ValueError: \x1b[2J\x9b\nsecond line"


@pytest.fixture
def shop(shared_broker) -> Shop:
    shop = new_shop(shared_broker.bootstrap_servers)
    shop.fail([b"\xff\x1b"], ERROR, key=b"\xfe", at_ms=NOW_MS)
    shop.fail([b"b", b"c"], "TimeoutError", at_ms=NOW_MS + 1)
    return shop


def objects(outcome) -> list[dict]:
    assert outcome.status == 0, outcome.err
    return [json.loads(line) for line in outcome.out.splitlines()]


def test_resend_prints_its_letters_and_list_marks_them(on_broker, shop):
    def offsets(*arguments):
        outcome = on_broker("dead-letters", *arguments, shop.dead, "-o", "json")
        return [(each["offset"], each["is_resent"]) for each in objects(outcome)]

    assert offsets("resend", "--error", "timeout", "--dry-run") == [(1, False), (2, False)]
    assert offsets("resend", "--offset", "0-1", "--since", str(NOW_MS + 1)) == [(1, True)]
    assert offsets("list") == [(0, False), (1, True), (2, False)]
    assert offsets("list", "--pending", "--until", "2999-01-01") == [(0, False), (2, False)]
    assert offsets("resend") == [(0, True), (2, True)]
    assert offsets("resend") == []
    assert shop.values() == [b"b", b"\xff\x1b", b"c"]


@pytest.mark.parametrize("name", ["list", "show", "resend"])
def test_control_characters_and_binary_data_are_escaped(on_broker, shop, name):
    status, out, _ = on_broker("dead-letters", name, shop.dead)
    assert status == 0
    assert out.replace("\n", "").isprintable()
    assert r"ValueError: \x1b[2J\x9b" in out
    assert r"\xfe" in out


def test_json_has_the_exact_contents(on_broker, shop):
    (letter,) = objects(on_broker("dead-letters", "show", shop.dead, "--offset", "0", "-o", "json"))
    assert (letter["error"], letter["value"]) == (ERROR, {"base64": "/xs="})
    assert (letter["worker"], letter["traceback"]) == ("web1-4711", f"Traceback\n{ERROR}\n")
    assert letter["headers"][:2] == [["trace", "\x00"], ["trace", None]]


def test_show_has_the_worker_and_the_traceback(on_broker, shop):
    lines = on_broker("dead-letters", "show", shop.dead, "--offset", "1").out.splitlines()
    assert ["worker", "web1-4711"] in map(str.split, lines)
    assert [line.split() for line in lines[-2:]] == [["traceback", "Traceback"], ["TimeoutError"]]


def test_a_long_list_is_printed_in_parts(on_broker, shop, monkeypatch):
    monkeypatch.setattr(dead_letters, "TABLE_ROWS", 2)
    lines = on_broker("dead-letters", "list", shop.dead).out.splitlines()
    assert [line.split()[1] for line in lines] == ["OFFSET", "0", "1", "OFFSET", "2"]


def test_resend_continues_if_its_output_is_closed(on_broker, shop, monkeypatch):
    def closed(*arguments):
        raise BrokenPipeError

    shop.fail([b"in the next batch"] * BLOCK_OFFSETS)
    monkeypatch.setattr(dead_letters.Rows, "add", closed)
    assert on_broker("dead-letters", "resend", shop.dead).status == 0
    assert len(shop.values()) == 3 + BLOCK_OFFSETS


def test_bad_input_gets_one_line_and_resends_nothing(on_broker, shop):
    with Producer(bootstrap_servers=shop.servers) as producer:
        producer.send(shop.topic, b"no letter")
    for status, *arguments in (
        (1, "resend", shop.topic),
        (1, "list", "no-such-topic"),
        (1, "show", shop.dead, "--offset", "3"),
        (1, "resend", shop.dead, "--error", ""),
        (2, "resend", shop.dead, "--offset", "2-1"),
        (2, "resend", shop.dead, "--since", "yesterday"),
    ):
        outcome = on_broker("dead-letters", *arguments)
        assert (outcome.status, outcome.out, outcome.err.count("\n")) == (status, "", 1), arguments
    assert shop.values() == [b"no letter"]


def test_the_letters_of_a_queue_show_their_tasks(on_broker, shared_broker):
    queue = Queue(uuid.uuid4().hex, max_attempts=1, partitions=1)
    _, second = (queue.task(lambda text: 1 / 0, name=name) for name in ("first", "\x1b[2J"))
    with Queues(shared_broker) as queues:
        job = Job.parse(b'{"version":1,"id":"1","task":"first","args":["a"],"kwargs":null}')
        queue.enqueue_many([job, second.job(text="\x9b")])
        queues.run(queue)
        out = on_broker("dead-letters", "list", queue.name).out
        assert out.replace("\n", "").isprintable()
        assert all(each in out for each in ("TASK", "first", '"a"', r'text="\x9b"'))
        arguments = "dead-letters", "resend", queue.name, "--task", "first", "-o", "json"
        [letter] = objects(on_broker(*arguments))
        assert (letter["task"], letter["arguments"], letter["job_id"]) == ("first", '"a"', job.id)
        assert queues.enqueued(queue) == [job]


def test_all_commands_agree_that_a_dead_job_was_cancelled(on_broker, shared_broker):
    queue = Queue(uuid.uuid4().hex, max_attempts=1, partitions=1)
    task = queue.task(lambda text: 1 / 0, name="send")
    with Queues(shared_broker) as queues:
        cancelled, other = task.enqueue("a"), task.enqueue("b")
        queues.run(queue)

        def run(*arguments: str) -> list[dict]:
            return objects(on_broker(*arguments[:2], queue.name, *arguments[2:], "-o", "json"))

        assert run("queue", "cancel", cancelled.id)[0]["was"] == "dead"
        assert run("queue", "jobs", "--id", cancelled.id)[0]["state"] == "cancelled"
        for command in "list", "show":
            marks = {each["job_id"]: each["is_cancelled"] for each in run("dead-letters", command)}
            assert marks == {cancelled.id: True, other.id: False}
        assert [each["job_id"] for each in run("dead-letters", "list", "--pending")] == [other.id]
        assert "1 cancelled" in on_broker("dead-letters", "resend", queue.name).err
        assert queues.enqueued(queue) == [other]

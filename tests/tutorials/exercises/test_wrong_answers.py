"""Each exercise refuses the usual wrong answers, and accepts the right one after them."""

import re
from bisect import bisect_left, bisect_right
from itertools import pairwise
from math import ceil
from typing import Any

import pytest

from minikafka.tutorials.support import workshop
from minikafka.tutorials.support.workshop import check

from .. import notebooks


def flipped(*right: bool) -> list[dict[int, bool]]:
    """Return the answers to a list of questions in which one is wrong."""
    return [dict(enumerate(right)) | {at: not each} for at, each in enumerate(right)]


def entries(file: Any) -> list[tuple[int, bytes]]:
    """Return offsets and bodies, including a torn one."""
    starts = iter(lambda: file.read(12), b"")
    return [(int.from_bytes(each[:8]), file.read(int.from_bytes(each[8:]))) for each in starts]


def frames(data: bytes, least: int = 4, skip: int = 4, slack: int = 0) -> Any:
    found = []
    while len(data) >= least and len(data) + slack >= (end := 4 + int.from_bytes(data[:4])):
        found, data = [*found, data[skip:end]], data[end:]
    return found, data


def fetching(is_enough: Any, result: Any) -> Any:
    def fetch_many(log: list[str], changed: Any, offset: int, count: int, max_wait_s: float) -> Any:
        with changed:
            changed.wait_for(lambda: is_enough(len(log) - offset, count), max_wait_s)
            return result(log[offset:], count)

    return fetch_many


def rest_to_the_last(members: list[str], partitions: list[int]) -> Any:
    size = max(1, len(partitions) // len(members))
    shares = {each: partitions[size * at :] for at, each in enumerate(members)}
    return {each: share if each == members[-1] else share[:size] for each, share in shares.items()}


WRONG: dict[str, list[Any]] = {
    "0.1": ["payment_id", "currency", None],
    "0.2": [(0, 2), (2, 1), (2, 7), (3, 2)],
    "0.3": [True, None, "False"],
    "1.1": [2, 9, 25, 49],
    "1.2": [("abc", "a"), ("a", "a"), ("ab", "ab")],
    "1.3": [
        lambda file: len(file.read()),
        lambda file: len(file.read()) // 15 * 15,
        lambda file: sum(len(body) for _, body in entries(file)),
        lambda file: sum(12 + len(body) for _, body in entries(file)),
    ],
    "2.1": [
        lambda firsts, offset: firsts[bisect_left(firsts, offset) - 1],
        lambda firsts, offset: bisect_right(firsts, offset) - 1,
        lambda firsts, offset: min(firsts, key=lambda each: abs(each - offset)),
        lambda firsts, offset: offset // firsts[1] * firsts[1],
    ],
    "2.2": [(7, 3), (10, 4), (6, 0), (6, 3)],
    "2.3": [130, 150, 180, 250],
    "3.1": [(12, 13), (18, 19), (14, 15), (14, 18)],
    "3.2": [
        lambda file: len(entries(file)),
        lambda file: entries(file)[-1][0] + 1,
        lambda file: [at + int.from_bytes(body[45:49]) for at, body in entries(file)][-1],
    ],
    "3.3": [0, 15, 20, 29],
    "4.1": [
        lambda data: frames(data, least=5),
        lambda data: frames(data, skip=0),
        lambda data: frames(data, slack=4),
        lambda data: (frames(data)[0], b""),
    ],
    "4.2": [
        lambda a, b: min(a[1], b[1]),
        lambda a, b: max(a[0], b[0]),
        lambda a, b: top if (top := min(a[1], b[1])) >= a[0] else None,
        lambda a, b: max({*range(*a)} & {*range(*b)}, default=None),
    ],
    "4.3": ["10.0.0.5:9092", "0.0.0.0:9092", "127.0.0.1"],
    "5.1": [3, 7, 9, 11],
    "5.2": [(range(10), ()), (range(6), ()), (range(6), {6}), (range(5), range(5, 10))],
    "5.3": [
        lambda expected, got: "append" if got >= expected else "acknowledge",
        lambda expected, got: "append" if got == expected else "refuse",
        lambda want, got: "acknowledge" if got < want else ("append", "refuse")[got > want + 1],
    ],
    "6.1": [0, 1, 1800, 3600],
    "6.2": [(), {27}, range(21, 28), range(20, 30)],
    "6.3": [
        fetching(lambda have, count: True, lambda found, count: found[:0]),
        fetching(int.__ge__, lambda found, count: found[:count]),
        fetching(int.__ge__, lambda found, count: found if len(found) >= count else []),
    ],
    "7.1": [
        lambda members, partitions: dict.fromkeys(members, partitions),
        lambda members, partitions: {members[0]: partitions},
        lambda members, partitions: {m: [p] for m, p in zip(members, partitions, strict=False)},
        rest_to_the_last,
    ],
    "7.2": [100, 400, 1000],
    "7.3": [(7, {5, 6}), (8, {5, 6}), (9, ()), (9, {5, 6, 7})],
    "8.1": [(10, 10, 10), (12, 12, 12), (6, 6, 6), (6, 10, 12), (6, 10, 0)],
    "8.2": [(2, 10), (1, 3), (1, 15)],
    "8.3": [(2, 2), (3, 3), (3, 4), (4, 1)],
    "9.1": [lambda n: n // 2, lambda n: n - 1, lambda n: (n - 1) / 2, lambda n: n // 2 - 1],
    "9.2": [("B", "B"), ("BC", "BCE"), ("ABC", "BC"), ("ABC", "ABCE")],
    "9.3": [1, 2, 3],
    "10.1": [
        lambda moments: moments[-1] - moments[0],
        lambda moments: max(a - b for a, b in pairwise(moments)),
        lambda moments: moments[-1] - moments[-2],
    ],
    "10.2": [*flipped(False, False, False), {}],
    "10.3": [
        ({"apples"}, {"apples", "plums"}),
        ({"apples", "figs"}, {"apples"}),
        ({"apples", "figs"}, {"apples", "figs", "plums"}),
    ],
    "11.1": [
        lambda rate, seconds, capacity: rate * seconds / capacity,
        lambda rate, seconds, capacity: (rate - capacity) * seconds / capacity,
        lambda rate, seconds, capacity: max(0, rate - capacity) * seconds // capacity,
    ],
    "11.2": [
        lambda rate, wait_s: round(rate * wait_s),
        lambda rate, wait_s: int(rate * wait_s) + 1,
        lambda rate, wait_s: ceil(rate / wait_s),
    ],
    "11.3": [0, 2, 5],
    "12.1": [
        len,
        lambda log: max((at + 1 for at, each in enumerate(log) if each[1] != "record"), default=0),
        lambda log: next((n for n, it in enumerate(log) if (it[0], "commit") not in log), len(log)),
    ],
    "12.2": flipped(True, False, True, False),
    "13.1": [
        lambda done, locked, size: {*range(size)} - done - locked,
        lambda done, locked, size: sorted({*range(99)} - done - locked)[:size],
        lambda done, locked, size: {*range(len(done), len(done) + size)} - done - locked,
    ],
    "13.2": [0, 4, 7],
    "13.3": flipped(True, True, False, True),
    "16.1": [0, 40, 100],
    "16.2": [1, 2, 7],
}

COUPON = "send({{**PEARS, 'coupon': {}}}, schema_with(ITEM, CENTS, dict(name='coupon', {})))".format
LEVEL = "schemas.set_compatibility('orders-value', '{}')\n".format
REASSIGN = "run_command(cluster, 'topic reassign {}')".format
ATTEMPTS = {
    "14.1": [
        REASSIGN("clicks --brokers 1"),
        REASSIGN("clicks --min-replicas 2"),
        "move({TopicPartition('clicks', 0): [1, 2, 4]})",
    ],
    "14.2": [
        REASSIGN("clicks --brokers 1,2,3"),
        REASSIGN("orders --brokers 1,2,3"),
        "move({TopicPartition(t.name, p.index): [n for n in p.replicas if n != 4]"
        " for t in admin.describe_topics(admin.list_topics(include_internal=True))"
        " for p in t.partitions})",
    ],
    "15.1": [
        COUPON(1, "type=['null', 'int'], default=None"),
        LEVEL("NONE") + COUPON(None, "type=['null', 'string']"),
        COUPON("'A'", "type='string', default=''"),
    ],
    "15.2": [LEVEL(each) for each in ("BACKWARD_TRANSITIVE", "FORWARD_TRANSITIVE", "NONE")],
}
"""Wrong code for the exercises that change a cluster or a registry."""
FOR_ATTEMPTS = """
PEARS = {"item": "pears", "cents": 200}
def move(replicas):
    admin.alter_partition_reassignments(replicas)
    wait_until(lambda: not admin.list_partition_reassignments())
"""


def test_each_exercise_has_several_wrong_answers():
    text = "".join(each.read_text() for each in notebooks.sources())
    several = {name for name, answers in (WRONG | ATTEMPTS).items() if len(answers) >= 3}
    assert several == {*re.findall(r'check\("([\d.]+)"', text)}


@pytest.mark.parametrize("exercise", WRONG)
def test_wrong_answers_are_refused_with_a_hint(exercise: str, capsys: pytest.CaptureFixture[str]):
    for number, answer in enumerate(WRONG[exercise]):
        check(exercise, answer)
        assert re.fullmatch("Not yet: .*\nHint: .*\n", capsys.readouterr().out), number


@pytest.mark.long
@pytest.mark.parametrize("chapter", [14, 15])
def test_the_solution_and_all_cells_work_after_wrong_attempts(chapter: int):
    """`run` fails if it accepts an attempt, or rejects a solution."""
    pytest.importorskip("ipykernel", reason="needs the extra `notebooks`")
    notebook = notebooks.read(notebooks.sources()[chapter])
    for cell in notebook.cells:
        if cell.cell_type == "code" and (name := re.search(r'check\("(.+?)"', cell.source)):
            attempts = (cell.source.replace("...", each) for each in ATTEMPTS[name[1]])
            cell.source = "\n".join([FOR_ATTEMPTS, *attempts])
    notebooks.run(notebook, again=chapter == 15)


@pytest.mark.parametrize(
    "answer",
    [lambda *_: 1 / 0, lambda *_: "two", lambda: 2, lambda *_: any(n for n in iter(int, 1))],
)
def test_unusable_code_gets_its_line(
    answer: Any, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
):
    monkeypatch.setattr(workshop, "EXERCISE_LIMIT_S", 0.5)
    check("11.1", answer)
    (sentence,) = capsys.readouterr().out.splitlines()
    assert f"line {answer.__code__.co_firstlineno} " in sentence.lower()

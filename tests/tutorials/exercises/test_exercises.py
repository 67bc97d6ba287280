"""Exercises accept a right answer in each form that a reader may choose.

`make notebooks` tests the solutions of the chapters.
"""

from typing import Any

import pytest

from minikafka.tutorials.support.workshop import check


@pytest.mark.parametrize(
    ("exercise", "answer"),
    [
        ("1.2", (["a", "b"], ["a"])),
        ("4.3", ("127.0.0.1", 9092)),
        ("4.3", "localhost:9092"),
        ("5.2", (range(6), range(6, 10))),
        ("6.2", range(20, 28)),
        ("6.2", [*range(20, 28)]),
        ("7.3", (9, (5, 6))),
        ("13.2", 3.0),
    ],
)
def test_the_form_of_a_right_answer_is_free(
    exercise: str, answer: Any, capsys: pytest.CaptureFixture[str]
):
    check(exercise, answer)
    assert capsys.readouterr().out == "Right.\n"


@pytest.mark.parametrize("answer", [..., (1, ...), {"create a topic": True, "write": ...}])
def test_an_untouched_exercise_asks_for_an_answer(answer: Any, capsys: pytest.CaptureFixture[str]):
    check("10.2", answer)
    assert capsys.readouterr().out == "Not yet: replace the dots with your answer.\n"


def test_a_transaction_begins_with_its_first_record(capsys: pytest.CaptureFixture[str]):
    def from_the_last_record(log: list[tuple[str, str]]) -> int:
        last = {name: (offset, kind) for offset, (name, kind) in enumerate(log)}
        return min((at for at, kind in last.values() if kind == "record"), default=len(log))

    check("12.1", from_the_last_record)
    assert capsys.readouterr().out.startswith("Not yet: ")


@pytest.mark.parametrize("answer", [20, range(20, 27)])
def test_a_wrong_answer_gets_a_hint(answer: Any, capsys: pytest.CaptureFixture[str]):
    check("6.2", answer)
    assert capsys.readouterr().out == (
        f"Not yet: The records that are processed twice are not {answer}.\n"
        "Hint: Which offset did the consumer save last? It continues there.\n"
    )

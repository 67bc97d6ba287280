"""Chapters 9 and 10 as a notebook uses them: the reader's file, checked in a child process."""

import builtins
from pathlib import Path

import pytest

from minikafka.tutorials.checker import process
from minikafka.tutorials.checker.files import FILES, NAIVE, naive, solved
from minikafka.tutorials.checks.missing import Missing
from minikafka.tutorials.support.stages import TASKS, stage
from minikafka.tutorials.support.workshop import (
    MY_BROKER,
    begin_chapter,
    check_chapter,
    use_solution,
)


@pytest.fixture(autouse=True)
def directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize("chapter", FILES)
def test_a_chapter_keeps_the_readers_broker_and_answers(chapter: int):
    MY_BROKER.write_text(stage(8))
    begin_chapter(chapter)
    assert FILES[chapter].read_text() == naive(chapter)
    use_solution(*NAIVE[chapter])
    begin_chapter(chapter)
    assert FILES[chapter].read_text() == solved(chapter)
    assert MY_BROKER.read_text() == stage(8)


def test_the_name_of_a_task_tells_its_file():
    names = [name for each in (*TASKS.values(), *NAIVE.values()) for name in each]
    assert len(names) == len({*names})


@pytest.mark.slow
def test_a_notebook_draws_the_story(monkeypatch: pytest.MonkeyPatch):
    shown = {}
    monkeypatch.setattr(builtins, "display", lambda data, raw: shown.update(data), raising=False)
    begin_chapter(10)
    check_chapter(10)
    assert shown["text/html"].index("FAILED") < shown["text/html"].index("<table ")
    assert Path(".my_in_sync.last-failure").exists()


@pytest.mark.long
@pytest.mark.parametrize("call", ["time.sleep(1000)", "sum(itertools.count())"])
def test_a_call_that_blocks_is_ended(call: str, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(process, "PATIENCE_S", 2.0)
    FILES[9].write_text(f"import itertools, time\ndef on_timeout(me):\n    {call}\n")
    with pytest.raises(Missing, match=r"\b3\b"):
        list(process.check_rules(9, FILES[9]))


@pytest.mark.slow
@pytest.mark.parametrize("source", [None, "import os; os.write(1, b'null\\n'); os._exit(0)"])
def test_a_missing_file_or_one_that_ends_python_does_not_pass(source: str | None):
    if source:
        FILES[9].write_text(source)
    with pytest.raises(Missing):
        list(process.check_rules(9, FILES[9]))

"""`minikafka tutorial`: writes and checks the broker that readers build."""

from pathlib import Path

import pytest

from minikafka.tutorials.checks import programs
from minikafka.tutorials.stages import stage, unsolved

from ..waiting import DEADLINE_S
from .conftest import Command


@pytest.fixture(autouse=True)
def directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.chdir(tmp_path)
    return tmp_path


def test_start_writes_a_stage_and_does_not_overwrite_it(minikafka: Command):
    file = Path("my_broker.py")
    assert minikafka("tutorial", "start", "2").status == 0
    assert file.read_text() == stage(2)
    refused = minikafka("tutorial", "start", "3")
    assert refused.status == 1
    assert "my_broker.py exists" in refused.err
    assert file.read_text() == stage(2)
    assert minikafka("tutorial", "start", "3", "--force").status == 0
    assert file.read_text() == stage(3)


def test_check_prints_what_works_and_the_first_problem(
    minikafka: Command, monkeypatch: pytest.MonkeyPatch
):
    for name in ("START_DEADLINE_S", "DEADLINE_S"):
        monkeypatch.setattr(programs, name, DEADLINE_S)
    minikafka("tutorial", "start", "4", "--output", "mine.py")
    passed = minikafka("tutorial", "check", "4", "mine.py")
    assert passed.status == 0
    assert passed.out.endswith("Chapter 4 is complete.\n")
    failed = minikafka("tutorial", "check", "5", "mine.py")
    assert failed.status == 1
    assert failed.out.count("ok  ") == 4
    assert "Produce (API 0, version 3)" in failed.err


def test_check_tells_the_story_of_a_lost_record(minikafka: Command):
    Path("mine.py").write_text(stage(1).replace("os.fsync(self.file.fileno())", "pass"))
    failed = minikafka("tutorial", "check", "1", "mine.py")
    assert failed.status == 1
    assert "  2. The power fails" in failed.out
    assert "'apples'" in failed.err


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
def test_an_exercise_keeps_what_the_reader_has_written(minikafka: Command, encoding: str):
    file = Path("my_broker.py")
    assert minikafka("tutorial", "start", "1", "--exercise").status == 0
    assert file.read_text() == unsolved(1)
    own = stage(1).replace("file.seek(0)", "file.seek(0)  # 처음부터")
    file.write_text(own, encoding, newline="\r\n")
    for _ in range(2):
        assert minikafka("tutorial", "start", "2", "--exercise").status == 0
        assert file.read_text() == unsolved(2).replace("file.seek(0)", "file.seek(0)  # 처음부터")
    assert Path("my_broker.before.py").read_text(encoding) == own


@pytest.mark.parametrize(("chapter", "encoding"), [(2, "utf-8"), (4, "utf-16")])
def test_an_exercise_that_does_not_fit_changes_nothing(
    minikafka: Command, chapter: int, encoding: str
):
    file = Path("my_broker.py")
    file.write_text(stage(chapter), encoding)
    assert minikafka("tutorial", "start", "5", "--exercise").status == 1
    assert file.read_text(encoding) == stage(chapter)
    assert minikafka("tutorial", "start", "5", "--exercise", "--force").status == 0
    assert file.read_text() == unsolved(5)


def test_there_are_eight_chapters(minikafka: Command):
    assert minikafka("tutorial", "start", "9").status == 2
    assert not Path("my_broker.py").exists()

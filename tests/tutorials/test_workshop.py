"""What `check_chapter` and `check` tell a reader whose answer is wrong."""

from pathlib import Path

import click
import pytest

from minikafka.tutorials.support.stages import stage, unsolved
from minikafka.tutorials.support.workshop import MY_BROKER, Unsolved, check, check_chapter

pytestmark = pytest.mark.slow

WITHOUT_FSYNC = stage(1).replace("os.fsync(self.file.fileno())", "pass")
IGNORES_A_SHORT_HEADER = stage(1).replace(")) == ENTRY_START.size:", ")):")


@pytest.fixture(autouse=True)
def in_an_empty_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.chdir(tmp_path)


def test_a_failure_comes_before_its_story(capsys: pytest.CaptureFixture[str]):
    MY_BROKER.write_text(WITHOUT_FSYNC)
    check_chapter(1)
    starts = [line.split()[0] for line in capsys.readouterr().out.splitlines()]
    assert starts == ["ok", "ok", "FAILED", "Hint:", "1.", "2.", "3."]


def test_a_chapter_stops_only_if_the_next_cells_need_the_failed_check():
    MY_BROKER.write_text(WITHOUT_FSYNC)
    check_chapter(1, must_pass=2)
    with pytest.raises(Unsolved, match=r"exercise above in my_broker\.py"):
        check_chapter(1, must_pass=3)


@pytest.mark.parametrize(
    ("text", "is_torn"),
    [(IGNORES_A_SHORT_HEADER, True), (stage(1).replace("unpack(start)", "unpack(b'')"), False)],
    ids=["short header", "another mistake"],
)
def test_a_short_header_gets_the_hint_about_the_torn_file(
    text: str, is_torn: bool, capsys: pytest.CaptureFixture[str]
):
    MY_BROKER.write_text(text)
    check_chapter(1)
    failure, hint = capsys.readouterr().out.splitlines()
    assert failure.startswith("FAILED  The file raises error: ")
    assert ("torn file" in hint) is is_torn
    assert "See line " in hint


def test_the_checks_of_earlier_chapters_do_not_count_as_progress():
    MY_BROKER.write_text(unsolved(5))
    with pytest.raises(Unsolved, match=r"exercise above in my_broker\.py"):
        check_chapter(5, must_pass=3)  # The four checks of chapter 4 pass.


@pytest.mark.parametrize("answer", [..., 40])
def test_a_wrong_answer_is_red_in_a_notebook(
    answer: object, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
):
    monkeypatch.setattr("builtins.get_ipython", object, raising=False)
    check("16.1", answer)
    verdict = capsys.readouterr().out.splitlines()[0]
    assert verdict == click.style(click.unstyle(verdict), fg="red", bold=True)

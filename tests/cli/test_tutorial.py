"""`minikafka tutorial`: writes and checks the broker that readers build."""

import tomllib
from pathlib import Path

import nbformat
import pytest

from minikafka.tutorials.checks import programs
from minikafka.tutorials.support import course_copy
from minikafka.tutorials.support.stages import stage, unsolved

from ..support.commands import Command
from ..support.documents import LINK
from ..support.waiting import DEADLINE_S
from ..tutorials import notebooks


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


@pytest.mark.slow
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


@pytest.mark.slow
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


def test_there_are_ten_chapters_with_code(minikafka: Command):
    assert minikafka("tutorial", "start", "11").status == 2
    assert not Path("my_broker.py").exists()


@pytest.mark.parametrize(("language", "title"), [("en", "Use it"), ("ko", "먼저 써 보기")])
def test_copy_writes_notebooks_without_output(minikafka: Command, language: str, title: str):
    folder = Path("my work/course")
    assert minikafka("tutorial", "copy", str(folder), "--language", language).status == 0
    copies = sorted(folder.glob("*.ipynb"))
    assert [path.stem for path in copies] == [path.stem for path in notebooks.sources()]
    assert title in copies[0].read_text()
    texts = [page.read_text() for page in folder.glob("*.md")]
    for path in copies:
        cells = nbformat.read(path, 4).cells
        code = [(cell.source, cell.outputs) for cell in cells if cell.cell_type == "code"]
        originals = nbformat.read(course_copy.LANGUAGES[language] / path.name, 4).cells
        assert code == [(cell.source, []) for cell in originals if cell.cell_type == "code"]
        texts += [cell.source for cell in cells if cell.cell_type == "markdown"]
    assert not any("```py\n" in text for text in texts)  # JupyterLab would not highlight it.


def test_copy_brings_the_demos_which_are_part_of_the_package(minikafka: Command):
    minikafka("tutorial", "copy", ".")
    copies = {path for path in Path("demos").rglob("*") if path.is_file()}
    assert Path("demos/invoices/billing/tasks.py") in copies
    assert "python demos/producer.py" in Path("demos/producer.py").read_text()
    targets = LINK.findall(Path("demos/README.md").read_text())
    assert "producer.py" in targets
    project = tomllib.loads((notebooks.TUTORIALS.parent / "pyproject.toml").read_text())
    patterns = project["tool"]["setuptools"]["package-data"]["minikafka.tutorials"]
    assert copies <= {path for pattern in patterns for path in Path().glob(pattern)}


def test_copy_keeps_the_readers_work_and_restores_a_deleted_chapter(minikafka: Command):
    mine, deleted = Path("00_use_it.ipynb"), Path("01_a_log_is_a_file.ipynb")
    minikafka("tutorial", "copy", ".")
    mine.write_text("my answers")
    deleted.unlink()
    assert minikafka("tutorial", "copy", ".").status == 0
    assert mine.read_text() == "my answers"
    assert deleted.exists()


def test_copy_reports_a_folder_that_cannot_be_created(minikafka: Command):
    Path("file").touch()
    refused = minikafka("tutorial", "copy", "file/course")
    assert refused.status == 1
    assert str(Path("file/course")) in refused.err


def test_copy_names_a_missing_package(minikafka: Command, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(course_copy, "PACKAGES", {"json": "present", "no_such_module": "absent"})
    out = minikafka("tutorial", "copy", ".").out
    assert "absent" in out
    assert "present" not in out


@pytest.mark.slow
def test_the_voter_has_a_file_of_its_own(minikafka: Command):
    assert minikafka("tutorial", "check", "9").status == 2
    minikafka("tutorial", "start", "8")
    assert minikafka("tutorial", "start", "9", "--exercise", "--output", "my_broker.py").status == 1
    assert minikafka("tutorial", "start", "9", "--exercise").status == 0
    failed = minikafka("tutorial", "check", "9")
    assert failed.status == 1
    assert "  4. " in failed.out
    assert Path("my_broker.py").read_text() == stage(8)

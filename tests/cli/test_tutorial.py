"""`minikafka tutorial`: writes and checks the broker that readers build."""

from pathlib import Path

import pytest

from minikafka.tutorials.checks import programs
from minikafka.tutorials.stages import stage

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
    assert failed.out.count("ok  ") == 3
    assert failed.err == (
        "minikafka: ApiVersions does not list Produce (API 0, version 3). "
        "Hint: Write a function for this request, and add it to APIS.\n"
    )


def test_there_are_eight_chapters(minikafka: Command):
    assert minikafka("tutorial", "start", "9").status == 2
    assert not Path("my_broker.py").exists()

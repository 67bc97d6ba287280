"""Temporary directories disappear with the process that created them, or soon after."""

import subprocess
import sys
from pathlib import Path
from unittest.mock import DEFAULT, Mock

import pytest

from minikafka.testing import directories

pytestmark = pytest.mark.slow

NEW_DIRECTORY = (
    "import sys; from minikafka.testing.directories import new_directory;"
    "print(new_directory(), flush=True); sys.stdin.read()"
)


def start_process(temporary: Path) -> tuple[subprocess.Popen[str], Path]:
    """Start a process that creates a temporary directory and waits; return both."""
    process = subprocess.Popen(
        [sys.executable, "-c", NEW_DIRECTORY],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
        env={"TMPDIR": str(temporary)},
    )
    assert process.stdout is not None
    return process, Path(process.stdout.readline().strip())


def test_the_next_process_removes_what_a_killed_one_left(tmp_path: Path):
    killed, abandoned = start_process(tmp_path)
    with killed:
        killed.kill()
    assert abandoned.exists()
    living, directory = start_process(tmp_path)
    with living:
        assert not abandoned.parent.exists()
        other, _ = start_process(tmp_path)
        other.communicate()
        assert directory.exists()  # because its process is still running
    assert list(tmp_path.iterdir()) == []


def test_data_is_in_memory_unless_that_is_small_or_the_user_chose_a_place(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
):
    monkeypatch.delenv("TMPDIR", raising=False)
    monkeypatch.setattr(directories, "MEMORY", tmp_path)
    monkeypatch.setattr(directories, "MIN_FREE_BYTES", 1)
    assert directories.location() == tmp_path
    monkeypatch.setattr(directories, "MIN_FREE_BYTES", 1 << 60)
    assert directories.location() != tmp_path
    monkeypatch.setattr(directories, "MIN_FREE_BYTES", 1)
    monkeypatch.setenv("TMPDIR", "/elsewhere")
    assert directories.location() != tmp_path


def test_a_removed_directory_is_replaced(tmp_path: Path):
    program = (
        "from shutil import rmtree; from minikafka.testing.directories import new_directory;"
        "rmtree(new_directory().parent); assert new_directory().exists()"
    )
    subprocess.run([sys.executable, "-c", program], env={"TMPDIR": str(tmp_path)}, check=True)
    assert list(tmp_path.iterdir()) == []


def test_a_new_directory_that_another_process_has_claimed_first_is_replaced(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
):
    claim = Mock(wraps=directories.claim_directory, side_effect=[BlockingIOError, DEFAULT])
    monkeypatch.setattr(directories, "claim_directory", claim)
    directory = directories.locked_directory(tmp_path, "test-")
    assert [each.args == (directory,) for each in claim.call_args_list] == [False, True]

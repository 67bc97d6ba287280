"""The course's temporary directories last as long as their process."""

import os
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from minikafka.tutorials.support import directories

pytestmark = pytest.mark.slow

PROGRAM = """
import sys
from minikafka.tutorials.support.directories import disk_directory
print(disk_directory(), flush=True)
sys.stdin.read()
"""


def test_a_start_removes_the_directories_of_dead_kernels_only(tmp_path: Path):
    def start() -> subprocess.Popen[str]:
        return subprocess.Popen(
            [sys.executable, "-P", "-c", PROGRAM],
            env=os.environ | {"TMPDIR": str(tmp_path)},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )

    with start() as alive, start() as dead:
        kept, left = (Path(each.stdout.readline().strip()) for each in (alive, dead))
        dead.kill()
        dead.wait()
        assert left.exists()
        start().communicate()
        assert kept.exists()
        assert not left.exists()
    assert list(tmp_path.iterdir()) == []


def test_a_path_that_is_not_absolute_is_not_chosen(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    """On Windows, /var/tmp is such a path, and it may exist."""
    (tmp_path / "var/tmp").mkdir(parents=True)
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("TMPDIR", raising=False)
    monkeypatch.setattr(directories, "DISK", "var/tmp")
    assert directories.course_directory().parent == Path(tempfile.gettempdir())

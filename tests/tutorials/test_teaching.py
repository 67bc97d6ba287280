"""The commands in the note for teachers tell right submissions from wrong ones."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from minikafka.tutorials.support.stages import stage, unsolved

from .notebooks import TUTORIALS

LOOP = re.compile(r"^for file in submissions.*?^done$", re.DOTALL | re.MULTILINE)


@pytest.mark.long
def test_a_folder_of_submissions_is_checked(tmp_path: Path):
    (loop,) = {
        LOOP.search((TUTORIALS / each).read_text())[0] for each in ("README.md", "ko/README.md")
    }
    for student, source in (("first student", unsolved(4)), ("second", stage(6))):
        (folder := tmp_path / "submissions" / student).mkdir(parents=True)
        (folder / "my_broker.py").write_text(source)
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    printed = subprocess.check_output(
        loop, shell=True, cwd=tmp_path, env=os.environ | {"PATH": path}, text=True
    )
    assert printed.splitlines() == [
        "FAILED submissions/first student/my_broker.py",
        "passed submissions/second/my_broker.py",
    ]
    assert "read_frame" in (tmp_path / "submissions/first student/my_broker.py.txt").read_text()

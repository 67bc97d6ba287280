"""The variants and examples that a run tries."""

import re
import subprocess
import sys

import pytest

from .waiting import DEADLINE_S

CONFTEST = "from minikafka.tests.conftest import *"
TESTS = """
import pytest

@pytest.mark.long_except({pattern!r})
@pytest.mark.parametrize("name", ["a1", "b1", "a2", "a3", "a4"])
def test_names(name): pass
"""


def collect(directory, pattern: str, *options: str) -> subprocess.CompletedProcess[str]:
    (directory / "conftest.py").write_text(CONFTEST)
    (directory / "test_some.py").write_text(TESTS.format(pattern=pattern))
    command = [sys.executable, "-m", "pytest", "--co", "-q", "--disable-plugin-autoload", *options]
    return subprocess.run(
        command, cwd=directory, capture_output=True, text=True, timeout=DEADLINE_S
    )


@pytest.mark.parametrize(
    ("options", "names"),
    [((), "a1 a2 a3 a4"), (("--quick",), "a1 a4"), (("--full",), "a1 b1 a2 a3 a4")],
)
def test_a_run_has_its_share_of_the_variants(tmp_path, options, names):
    assert re.findall(r"\[(\w+)\]", collect(tmp_path, "a*", *options).stdout) == names.split()


def test_a_pattern_without_a_variant_is_an_error(tmp_path):
    done = collect(tmp_path, "c*")
    assert done.returncode == pytest.ExitCode.INTERRUPTED
    assert "'c*'" in done.stdout

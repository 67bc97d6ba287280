"""The tests and examples of each tier."""

import re
import subprocess
import sys

import pytest

from .checkout import ROOT
from .waiting import DEADLINE_S

pytestmark = pytest.mark.slow

TESTS = """
import pytest
from minikafka.tests.support import effort

@pytest.mark.long_except({pattern!r})
@pytest.mark.parametrize("name", ["a", "b"])
def test_variant(name): pass

@pytest.mark.parametrize("count", [effort.scaled(50)])
def test_examples(count): pass

def test_node(shared_broker): pass

@pytest.mark.heavy
def test_load(): pass
"""
HEAVY = "import pytest\n@pytest.mark.heavy\ndef test_load(): pass"


def run(directory, *options: str, pattern: str = "a*") -> subprocess.CompletedProcess[str]:
    (directory / "conftest.py").write_text("from minikafka.tests.conftest import *")
    (directory / "test_some.py").write_text(TESTS.format(pattern=pattern))
    settings = ["-c", ROOT / "pyproject.toml", "--rootdir=.", "--confcutdir=."]
    command = [sys.executable, "-m", "pytest", *settings, *options, "."]
    return subprocess.run(
        command, cwd=directory, capture_output=True, text=True, timeout=DEADLINE_S
    )


@pytest.mark.parametrize(
    ("options", "names"),
    [
        (("-m", "not slow"), "variant[a] examples[10]"),
        ((), "load variant[a] examples[10] node"),
        (("--long",), "load variant[a] variant[b] examples[50] node"),
    ],
)
def test_a_run_has_its_share_of_the_variants(tmp_path, options, names):
    assert re.findall(r"::test_(\S+)", run(tmp_path, "--co", *options).stdout) == names.split()


def test_a_pattern_without_a_variant_is_an_error(tmp_path):
    done = run(tmp_path, "--co", pattern="c*")
    assert done.returncode == pytest.ExitCode.INTERRUPTED
    assert "'c*'" in done.stdout


def test_one_process_runs_the_heavy_tests_of_all_files(tmp_path):
    for name in "ab":
        (tmp_path / f"test_{name}.py").write_text(HEAVY)
    done = run(tmp_path, "-vv", "-n2", "--dist=loadgroup", "-k", "test_load")
    processes = re.findall(r"\[(gw\d)\].* PASSED", done.stdout)
    assert (len(processes), len(set(processes))) == (3, 1)

"""A quick run leaves out each test that starts a process, in whatever way."""

import subprocess
import sys
from pathlib import Path

from .waiting import DEADLINE_S

ROOT = Path(__file__).parents[2]
CONFTEST = """
from minikafka.tests.support.quick import QuickRun

def pytest_configure(config):
    config.addinivalue_line("markers", "starts_process")
    config.pluginmanager.register(QuickRun())
"""
TESTS = """
import asyncio, contextlib, multiprocessing, os, subprocess
import pytest

@pytest.fixture(scope="module")
def shared(): subprocess.run(["touch", "started"])

def test_first_user_of_a_fixture(shared): pass
def test_second_user_of_a_fixture(shared): pass
def test_shell(): os.system("touch started")
def test_spawn(): multiprocessing.get_context("spawn").Process(target=print).start()
def test_task(): asyncio.run(asyncio.create_subprocess_exec("touch", "started"))

@pytest.mark.starts_process
def test_marked(): assert False

def test_without_a_process(): pass

def test_that_goes_on():
    with contextlib.suppress(BaseException):
        subprocess.run(["touch", "started"])
"""


def test_after_a_quick_run_with_all_examples_only_the_other_tests_run(tmp_path):
    def run(*options: str) -> str:
        tests = "tests/support/test_parallel.py", "tests/support/test_quick.py"
        command = [
            sys.executable,
            "-m",
            "pytest",
            "-v",
            "-k",
            "not all_examples",
            "-o",
            f"cache_dir={tmp_path}",
            *options,
        ]
        return subprocess.check_output([*command, *tests], cwd=ROOT, text=True, timeout=DEADLINE_S)

    assert "1 passed, 1 deselected, 1 left out" in run("--quick", "--all-examples")
    assert "1/3 tests collected" in run("--after-quick", "--collect-only")


def test_a_process_ends_its_test_and_a_test_that_goes_on_fails(tmp_path):
    (tmp_path / "conftest.py").write_text(CONFTEST)
    (tmp_path / "test_some.py").write_text(TESTS)
    command = [sys.executable, "-m", "pytest", "-q", "--disable-plugin-autoload"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=DEADLINE_S)
    assert "1 failed, 1 passed, 6 left out" in done.stdout
    assert "test_some.py::test_that_goes_on" in done.stdout
    assert "@pytest.mark.starts_process" in done.stdout
    assert not (tmp_path / "started").exists()

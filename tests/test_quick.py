"""A quick run leaves out each test that starts a process, in whatever way."""

import subprocess
import sys

from .waiting import DEADLINE_S

CONFTEST = """
from minikafka.tests.quick import QuickRun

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


def test_a_process_ends_its_test_and_a_test_that_goes_on_fails(tmp_path):
    (tmp_path / "conftest.py").write_text(CONFTEST)
    (tmp_path / "test_some.py").write_text(TESTS)
    command = [sys.executable, "-m", "pytest", "-q", "--disable-plugin-autoload"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=DEADLINE_S)
    assert "1 failed, 1 passed, 6 left out" in done.stdout
    assert "test_some.py::test_that_goes_on" in done.stdout
    assert "@pytest.mark.starts_process" in done.stdout
    assert not (tmp_path / "started").exists()

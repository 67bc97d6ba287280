"""Child processes behave alike on all systems."""

import os
import signal
import sys
from subprocess import PIPE, TimeoutExpired

import pytest

from minikafka.hosting.system.files import claim_directory
from minikafka.hosting.system.processes import OUT_OF_TIME, ChildProcess
from minikafka.hosting.system.signals import SIGCONT, SIGKILL, SIGSTOP

from ...support.console import Console
from ...support.waiting import DEADLINE_S

pytestmark = pytest.mark.slow

PARENT = """
import time
from subprocess import PIPE
from minikafka.hosting.system.processes import ChildProcess
child = ChildProcess(["-uc", "print('ready'); print(input())"], stdin=PIPE, stdout=PIPE)
try:
    print(child.stdout.readline(), flush=True)
    while True:
        time.sleep(0.01)
except KeyboardInterrupt:
    print(child.communicate(b"still running"))
"""
WORK_AFTER_LIMIT = """
import time
from minikafka.hosting.system.processes import cpu_time_limit
with cpu_time_limit(0.2):
    end_s = time.process_time() + 0.4
while time.process_time() < end_s:
    sum(range(100_000))
"""
ENDLESS_MATCH = """
import re
from minikafka.hosting.system.processes import cpu_time_limit
with cpu_time_limit(0.1):
    re.match("(a+)+$", "a" * 100 + "b")
"""


def started(program: str) -> ChildProcess:
    child = ChildProcess(["-uSc", program], stdin=PIPE, stdout=PIPE)
    assert child.stdout is not None
    assert child.stdout.readline()
    return child


def test_ctrl_c_reaches_only_the_parent():
    with Console([sys.executable, "-Pc", PARENT]) as parent:
        parent.read_until("ready")
        parent.press_ctrl_c()
        assert parent.finish() == 0, parent.output
        assert "still running" in parent.output


def test_a_child_that_was_paused_twice_is_resumed_once():
    with started("import sys; print(); sys.stdin.read()") as child:
        child.send_signal(SIGSTOP)
        child.send_signal(SIGSTOP)
        with pytest.raises(TimeoutExpired):
            child.communicate(timeout=0.3)
        child.send_signal(SIGCONT)
        assert child.wait(DEADLINE_S) == 0


@pytest.mark.parametrize("number", [SIGKILL, signal.SIGTERM])
def test_the_status_names_the_signal_that_ended_a_child(number):
    with started("import signal, sys; print(); sys.stdin.read(); signal.raise_signal(15)") as child:
        child.send_signal(number)
        assert child.wait(DEADLINE_S) == child.poll() == -number


def test_killing_a_group_ends_the_grandchildren():
    command = [sys.executable, "-uSc", "import time; print(); time.sleep(1000)"]
    with started(f"import subprocess; subprocess.run({command}, stdout=1)") as child:
        child.kill_group()
        child.communicate(timeout=DEADLINE_S)  # The grandchild has the same stdout.


def test_the_time_limit_ends_code_that_holds_the_global_lock():
    with ChildProcess(["-Pc", ENDLESS_MATCH], stdin=PIPE) as child:
        try:
            assert child.wait(DEADLINE_S) == OUT_OF_TIME
        finally:
            child.kill()


def test_a_directory_has_one_user_at_a_time(tmp_path):
    first = claim_directory(tmp_path)
    with pytest.raises(BlockingIOError):
        claim_directory(tmp_path)
    os.close(first)
    os.close(claim_directory(tmp_path))


def test_the_time_limit_ends_with_its_block():
    assert ChildProcess(["-Pc", WORK_AFTER_LIMIT]).wait() == 0

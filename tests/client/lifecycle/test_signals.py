"""Signal handlers that a forked child does not inherit."""

import subprocess
import sys

import pytest

from ...support.waiting import DEADLINE_S

pytestmark = pytest.mark.slow

PROGRAM = """
import os, signal, threading, time
from minikafka.client.lifecycle.signals import handling_stop_signals

def end_child(number):
    if (child := os.fork()) == 0:
        time.sleep(20)
        os._exit(0)
    os.kill(child, number)
    print(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))

with handling_stop_signals(print):
    thread = threading.Thread(target=end_child, args=[signal.SIGTERM])
    thread.start()
    thread.join()
    if os.fork() == 0:
        os._exit(signal.getsignal(signal.SIGINT) is signal.default_int_handler)
    print(os.waitstatus_to_exitcode(os.wait()[1]))
    signal.raise_signal(signal.SIGTERM)
print(signal.getsignal(signal.SIGTERM) is signal.SIG_DFL)
"""


def test_a_forked_child_has_the_default_actions_from_its_first_moment():
    output = subprocess.check_output([sys.executable, "-c", PROGRAM], text=True, timeout=DEADLINE_S)
    assert output.split() == ["-15", "1", "15", "True"]

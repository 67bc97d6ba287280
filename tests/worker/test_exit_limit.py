"""The exit of a program whose threads or child processes hang."""

import subprocess
import sys

import pytest

from ..support.waiting import DEADLINE_S

pytestmark = pytest.mark.slow

PROGRAM = """
import asyncio, atexit, concurrent.futures as futures, sys, threading, time
from minikafka.worker import exit_limit

async def main():
    loop = asyncio.get_running_loop()
    {}
    exit_limit.limit_exit({})

exit_limit.MIN_WAIT_S = 0
atexit.register(print, "atexit")
asyncio.run(main())
time.sleep(0.05)  # The limit does not apply yet.
print("continues")
sys.exit(7)
"""


def run(statement: str, limit_s: float) -> tuple[int, list[str]]:
    command = [sys.executable, "-c", PROGRAM.format(statement, limit_s)]
    ended = subprocess.run(command, capture_output=True, text=True, timeout=DEADLINE_S, check=False)
    return ended.returncode, ended.stdout.split()


def test_the_exit_keeps_its_status_and_its_clean_up():
    hang = (
        "futures.ProcessPoolExecutor(1).submit(time.sleep, 60); "
        "loop.run_in_executor(None, time.sleep, 60); "
        "futures.ThreadPoolExecutor().submit(time.sleep, 60); "
        "threading.Thread(target=time.sleep, args=[60]).start()"
    )
    assert run(hang, 0.01) == (7, ["continues", "atexit"])


def test_work_that_ends_in_time_is_awaited():
    late = "loop.run_in_executor(None, lambda: (time.sleep(0.3), print('late')))"
    status, lines = run(late, 3600)
    assert (status, set(lines)) == (7, {"continues", "late", "atexit"})

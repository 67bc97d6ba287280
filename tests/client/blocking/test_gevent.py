"""Each form of gevent's monkey patch works with the blocking clients, or is refused at once."""

import subprocess
import sys

import pytest

from ...support.waiting import DEADLINE_S

pytestmark = [pytest.mark.slow, pytest.mark.posix]

CALLBACKS = """
import threading
from minikafka.sync import Producer

with Producer(bootstrap_servers=sys.argv[1]) as producer:
    for value in (b"first", b"second"):
        called = threading.Event()
        producer.send("pages", value).add_done_callback(lambda _: called.set())
        called.wait()
"""
CALL_IN_COROUTINE = """
import asyncio
from minikafka.sync import Producer

async def view():
    before = asyncio.current_task()
    with Producer(bootstrap_servers=sys.argv[1]) as producer:
        producer.send_and_wait("pages", b"home")
    assert asyncio.current_task() is before
    await asyncio.sleep(0)

asyncio.run(view())  # This call starts the loop of the blocking clients, and the next one finds it.
asyncio.run(view())
"""
ENQUEUE_IN_UVLOOP = """
import uvloop
from minikafka.tasks import Queue

@Queue("mail", partitions=1, bootstrap_servers=sys.argv[1]).task(name="greet")
def greet(): ...

async def main():
    await greet.aenqueue()

uvloop.run(main())
"""


def run(servers: str, options: str, program: str) -> subprocess.CompletedProcess:
    patch = f"import sys; from gevent import monkey; monkey.patch_all({options})"
    command = [sys.executable, "-c", patch + program, servers]
    return subprocess.run(command, capture_output=True, text=True, timeout=DEADLINE_S, check=False)


@pytest.mark.parametrize("options", ["", "thread=False", "thread=False, select=False"])
def test_callbacks_run(shared_broker, options):
    ended = run(shared_broker.bootstrap_servers, options, CALLBACKS)
    assert (ended.returncode, ended.stderr) == (0, "")


def test_a_blocking_call_works_inside_a_coroutine(shared_broker):
    ended = run(shared_broker.bootstrap_servers, "", CALL_IN_COROUTINE)
    assert (ended.returncode, ended.stderr) == (0, "")


@pytest.mark.parametrize(
    ("options", "program", "reason"),
    [
        ("queue=False", CALLBACKS, "it leaves out `queue`"),
        ("select=False", CALLBACKS, "it leaves out `select`"),
        ("", ENQUEUE_IN_UVLOOP, "uvloop lets no greenlet run"),
    ],
    ids=["queue", "select", "uvloop"],
)
def test_a_patch_that_would_stop_the_threads_is_refused(shared_broker, options, program, reason):
    ended = run(shared_broker.bootstrap_servers, options, program)
    assert ended.returncode == 1
    assert reason in ended.stderr.splitlines()[-1]

"""The application of test_modes.py, for a `Queue` or for Django; it is copied to `app.py`.

Its jobs name an action below. They report in lines of the log, and wait for files.
"""

import asyncio
import contextlib
import faulthandler
import inspect
import logging
import os
import re
import signal
import threading
from contextvars import ContextVar
from pathlib import Path

from prometheus_client import Counter, Gauge

from minikafka import Producer
from minikafka.tasks import Queue, current_attempt, current_job
from minikafka.tasks import lifespan as lifespans
from minikafka.tasks.service import metrics

MODE = os.environ["MODE"]
CALLS = Counter("app_calls", "Calls of the action `count`.")
POOLS = Gauge("app_pools", "Open lifespans.", multiprocess_mode="livesum")
USER = ContextVar("user")
USER.set("import")
metrics.MAX_FAILING_S = 0.2
lifespans.STABLE_S = 0  # Each test starts with the shortest backoff.
log = logging.getLogger("app")
if hasattr(signal, "SIGUSR2"):
    faulthandler.register(
        signal.SIGUSR2, os.open("stacks.txt", os.O_CREAT | os.O_WRONLY | os.O_APPEND)
    )


def note(*words):
    log.info("%s says %s", current_job().id, " ".join(map(str, words)))


async def until(condition):
    while not condition():
        await asyncio.sleep(0.02)


async def refresh_token():
    await until(Path("outage").exists)
    raise ConnectionError("the token has expired")


@contextlib.asynccontextmanager
async def lifespan():
    global loop, group, producer, closed
    if Path("outage").exists():
        raise ConnectionError("the login is down")
    USER.set("lifespan")
    loop, closed = asyncio.get_running_loop(), threading.Event()
    producer = Producer(bootstrap_servers=os.environ["MINIKAFKA_BOOTSTRAP"], linger_ms=50)
    try:
        with POOLS.track_inprogress():
            async with producer, asyncio.TaskGroup() as group:
                refreshing = group.create_task(refresh_token())
                yield
                refreshing.cancel()
        log.info("the lifespan was left")
    finally:
        closed.set()


def look():
    note("closed" if closed.is_set() else "open", current_attempt())


async def compare_loops():
    note(loop is asyncio.get_running_loop())


def leave_work(topic):
    async def send_later():
        await until(Path(topic).exists)
        await producer.send(topic, b"sent")

    loop.call_soon_threadsafe(group.create_task, send_later())
    note("left")


def is_loop_running():
    note(loop.is_running())


async def outlive_lifespan():
    if Path("recovered").exists():
        return note("again", current_attempt())
    note("running")
    await until(closed.is_set)
    return await producer.send("closed", b"")


async def end_lifespan():
    async def write():
        raise ValueError("this message crashes the writer")

    note("called in attempt", current_attempt())
    await group.create_task(write())


def dump_stacks():
    signal.raise_signal(signal.SIGUSR2)
    note("continues")


def block(secret):
    if secret == "regex":
        re.match("(a+)+$", "a" * 60 + "b")
    while not Path("unblock").exists():
        threading.Event().wait(0.02)
    note("finished")


async def hang(secret):
    try:
        await asyncio.Event().wait()
    finally:
        note("cleaned up")


async def wait_for_file(name):
    note("running")
    await until(Path(name).exists)
    note("finished")


def change_user():
    note(USER.get())
    USER.set("job")


def fail():
    raise ValueError("no such user")


def count():
    CALLS.inc()
    note("counted")


def report(job, error):
    log.info("%s is dead, closed=%s: %s", job.id, closed.is_set(), error)


if MODE.startswith("django"):
    from minikafka.django_backend.framework import base, signals
    from minikafka.django_backend.hooks import on_dead

    task = base.task
    on_dead(queue_name=MODE)(report)
    signals.task_finished.connect(
        lambda task_result, **_: log.info("%s is %s", task_result.id, task_result.status),
        weak=False,
    )
else:
    queue = Queue(MODE, partitions=1, max_attempts=1, lifespan=lifespan)
    queue.on_dead(report)

    def task(**options):
        return lambda function: queue.task(function, name=f"app.{function.__name__}", **options)


@task()
async def run_async(action, *args):
    if inspect.isawaitable(result := globals()[action](*args)):
        await result


@task(timeout_s=0.5)
async def limited_async(secret):
    await hang(secret)


if MODE != "tasks":

    @task()
    def run_sync(action, *args):
        globals()[action](*args)

    @task(timeout_s=0.5)
    def limited_sync(secret):
        block(secret)

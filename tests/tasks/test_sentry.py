"""The recipe for Sentry in docs/tasks.md, with real workers and a server in place of Sentry's."""

import gzip
import json
import threading
from contextlib import ExitStack
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from minikafka.tasks import Job, Queue

from ..support.effort import variants
from ..support.programs import Programs
from ..support.tasks_guide import PROGRAMS

[RECIPE] = [each for each in PROGRAMS if "sentry" in each]
TASKS = """
import asyncio, sys, time

def describe(order):
    sentry_sdk.set_user({"id": order})
    sentry_sdk.set_tag(f"order-{order}", "yes")
    sentry_sdk.add_breadcrumb(message=f"order-{order}")

def end(order):
    if order == 0:
        raise Postpone(after_s=3600)
    if order % 2:
        raise ValueError(order)

@orders.task(max_attempts=1)
async def awaiting(order):
    describe(order)
    await asyncio.sleep(0.05)
    end(order)

@orders.task(max_attempts=1, timeout_s=0.01)
async def hanging():
    await asyncio.Event().wait()

if "--tasks" not in sys.argv:
    @orders.task(max_attempts=1)
    def blocking(order):
        describe(order)
        time.sleep(0.05)
        end(order)
"""


@pytest.fixture
def sentry():
    """Yield a DSN, and the list of the events that have arrived there."""
    events = []

    class Ingest(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            lines = gzip.decompress(self.rfile.read(int(self.headers["Content-Length"])))
            _, header, item, *_ = lines.splitlines()
            if json.loads(header)["type"] == "event":
                events.append(json.loads(item))
            self.send_response(200), self.end_headers()

    with ThreadingHTTPServer(("127.0.0.1", 0), Ingest) as server:
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        yield f"http://key@127.0.0.1:{server.server_port}/1", events
        server.shutdown()


@pytest.mark.parametrize("option", variants(["--threads", "--tasks", "--processes"], "--threads"))
def test_each_failed_job_is_reported_with_its_own_context(option, sentry, name, queues, tmp_path):
    (dsn, events), log = sentry, tmp_path / "log"
    (tmp_path / "app.py").write_text(RECIPE.replace('"orders"', repr(name)) + TASKS)
    tasks = ["awaiting"] * 4 + ["awaiting" if option == "--tasks" else "blocking"] * 4
    jobs, hanging = [Job.create(task, [n]) for n, task in enumerate(tasks)], Job.create("hanging")
    Queue(name, partitions=1).enqueue_many([*jobs, hanging, Job.create("unknown")])
    with ExitStack() as stack:
        worker = Programs(stack, tmp_path, log, SENTRY_DSN=dsn, no_proxy="127.0.0.1")
        worker.start(f"minikafka worker app:orders {option} 2")
        worker.until(lambda: len(events) >= 4 + 5)
    failures = {each["contexts"]["job"]["id"]: each for each in events if "exception" in each}
    letters = {each["contexts"]["job"]["id"]: each for each in events if "message" in each}
    assert failures.keys() == letters.keys() - {hanging.id} == {job.id for job in jobs[1::2]}
    for job in jobs[1::2]:
        [order], event = job.args, failures[job.id]
        assert event["exception"]["values"][-1]["value"] == str(order)
        assert event["tags"] == {"task": job.task, f"order-{order}": "yes"}
        assert event["user"] == {"id": order}
        assert [each["message"] for each in event["breadcrumbs"]["values"]] == [f"order-{order}"]
    assert not any("user" in each or len(each["tags"]) > 1 for each in letters.values())

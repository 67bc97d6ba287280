"""A worker that can never run a job exits and names the cause; one that can run jobs continues."""

import shutil
import subprocess
import uuid
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from minikafka.tasks import Job, Queue
from minikafka.tasks.sending import close_senders

from ..support.programs import Programs
from ..support.waiting import DEADLINE_S

pytestmark = [pytest.mark.slow, pytest.mark.posix]

APP = """
import asyncio, contextlib, os, sys
from pathlib import Path

from minikafka import Processes, Threads
from minikafka.tasks import Queue, QueueWorker, current_attempt

@contextlib.asynccontextmanager
async def lifespan():
    yield

if "DJANGO_SETTINGS_MODULE" in os.environ:
    from minikafka.django_backend.framework import base
    task = base.task
else:
    queue = Queue(os.environ["QUEUE"], partitions=1, lifespan=lifespan)
    task = queue.task(name="app.work")

@task
async def work(name):
    print(name, "begins attempt", current_attempt(), flush=True)
    if name == "crash" and current_attempt() == 1:
        os._exit(1)
    if name == "enqueue":
        await asyncio.to_thread(lambda: print("in a thread", flush=True))
        await work.aenqueue("second")
    while name == "long" and not Path(os.environ["SIGNAL"]).exists():
        await asyncio.sleep(0.02)
    print(name, "ends", flush=True)

if __name__ == "__main__":
    QueueWorker(queue, concurrency=globals()[sys.argv[1]](1)).run_forever()
"""
SETTINGS = """
import os
INSTALLED_APPS = ["minikafka.django_backend"]
DATABASES = dict(default=dict(ENGINE="django.db.backends.sqlite3", NAME=os.environ["DATABASE"]))
OPTIONS = dict(imports=["app"], lifespan="app.lifespan", partitions=1)
BACKEND = "minikafka.django_backend.backend.KafkaBackend"
TASKS = dict(default=dict(BACKEND=BACKEND, QUEUES=[], OPTIONS=OPTIONS))
"""
MANAGE = """
from django.core.management import execute_from_command_line
if __name__ == "__main__":
    execute_from_command_line()
"""
PATCH = "from gevent import monkey; monkey.patch_all()"


def long(*values):
    return pytest.param(*values, marks=pytest.mark.long)


class Deployment:
    """An application in a folder of its own, which a release replaces."""

    def __init__(self, stack: ExitStack, folder: Path, servers: str) -> None:
        self.queue = Queue(
            uuid.uuid4().hex, partitions=1, bootstrap_servers=servers, enqueue_timeout_s=DEADLINE_S
        )
        stack.callback(close_senders, self.queue._cluster)
        self._stack, self._folder, self.signal = stack, folder, folder / "signal"
        self._variables = {
            "MINIKAFKA_BOOTSTRAP": servers,
            "QUEUE": self.queue.name,
            "SIGNAL": str(self.signal),
            "DATABASE": str(folder / "database"),
        }

    @property
    def log(self) -> str:
        return (self._folder / "log").read_text()

    def release(self, first_line: str = "") -> None:
        shutil.rmtree(current := self._folder / "current", ignore_errors=True)
        current.mkdir()
        (current / "app.py").write_text(first_line + APP)
        (current / "manage.py").write_text(first_line + MANAGE)
        (current / "settings.py").write_text(SETTINGS)

    def start(self, program: str, options: str) -> subprocess.Popen:
        settings = {"DJANGO_SETTINGS_MODULE": "settings"} if program == "django" else {}
        self._programs = Programs(
            self._stack,
            self._folder / "current",
            self._folder / "log",
            **self._variables,
            **settings,
        )
        if program == "django":
            assert self._programs.start("python manage.py migrate").wait(DEADLINE_S) == 0
        command = {
            "command": "minikafka worker app:queue",
            "django": f"python manage.py minikafka_worker --queue {self.queue.name}",
            "script": "python app.py",
        }[program]
        return self._programs.start(f"{command} {options}")

    def run(self, name: str, until: str) -> None:
        self.queue.enqueue_many([Job.create("app.work", [name])])
        self.wait_for(until)

    def wait_for(self, text: str) -> None:
        self._programs.until(lambda: text in self.log)


@pytest.fixture
def deployment(shared_broker, tmp_path) -> Iterator[Deployment]:
    with ExitStack() as stack:
        yield Deployment(stack, tmp_path, shared_broker.bootstrap_servers)


class TestReplacedDirectory:
    @pytest.mark.parametrize(
        ("program", "job"),
        [("command", "short"), long("command", "crash"), long("django", "short")],
    )
    def test_a_worker_that_needs_a_child_exits_after_its_jobs(self, deployment, program, job):
        deployment.release()
        options = "--processes 2 --stop-timeout 0.01"
        options += " --max-jobs-per-process 1" * (job == "short")
        worker = deployment.start(program, options)
        deployment.run("long", until="long begins")
        deployment.release()
        deployment.run(job, until=f"{job} begins")
        deployment.run("next", until="working directory")
        with pytest.raises(subprocess.TimeoutExpired):
            worker.wait(1)
        deployment.signal.touch()
        assert worker.wait(DEADLINE_S) == 1
        assert "working directory" in deployment.log.splitlines()[-1]
        assert "long ends" in deployment.log
        assert "failed for good" not in deployment.log
        deployment.start(program, options)
        deployment.wait_for("next ends")
        assert "next begins attempt 1" in deployment.log
        assert deployment.log.count("long begins") == 1

    @pytest.mark.long
    @pytest.mark.parametrize("mode", ["tasks", "threads", "processes"])
    def test_a_worker_that_needs_no_child_continues(self, deployment, mode):
        deployment.release()
        worker = deployment.start("command", f"--{mode} 1")
        deployment.run("first", until="first ends")
        deployment.release()
        deployment.run("second", until="second ends")
        worker.terminate()
        assert worker.wait(DEADLINE_S) == 0


@pytest.mark.parametrize(
    ("program", "options", "patch"),
    [
        ("command", "--tasks 1", PATCH.replace("()", "(select=False)")),
        ("command", "--threads 1", PATCH.replace("()", "(queue=False)")),
        ("django", "--threads 1", PATCH),
        long("django", "--processes 1", PATCH),
        long("script", "Threads", PATCH.replace("()", "(select=False)")),
    ],
    ids=lambda value: value.rpartition(".")[2],
)
def test_a_worker_refuses_threads_that_gevent_would_never_run(deployment, program, options, patch):
    deployment.release(patch)
    assert deployment.start(program, options).wait(DEADLINE_S) == 1
    assert "gevent's monkey patch" in deployment.log.splitlines()[-1]
    assert program == "script" or "Traceback" not in deployment.log


@pytest.mark.parametrize(
    ("program", "options", "patch"),
    [
        ("command", "--tasks 1", PATCH),
        ("command", "--threads 1", PATCH),
        ("script", "Processes", PATCH),
        long("command", "--processes 1", PATCH),
        long("script", "Threads", PATCH.replace("()", "(thread=False)")),
        long("script", "Threads", PATCH),
        long("command", "--threads 1", PATCH.replace("()", "(thread=False)")),
        long("command", "--processes 1", PATCH.replace("()", "(thread=False)")),
        long("command", "--threads 1", "import gevent.monkey"),
    ],
    ids=lambda value: value.rpartition(".")[2],
)
def test_other_workers_run_their_jobs_with_gevent(deployment, program, options, patch):
    deployment.release(patch)
    worker = deployment.start(program, options)
    deployment.run("first", until="first ends")
    deployment.run("enqueue", until="second ends")
    worker.terminate()
    assert worker.wait(DEADLINE_S) == 0
    assert "HandlerDied" not in deployment.log

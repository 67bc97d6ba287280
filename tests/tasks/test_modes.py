"""The table "What a task can rely on" of the reference: each row in each mode, also with Django.

The tests of a mode share one worker, which runs one job of modes_app.py at a time.
"""

import re
import shutil
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import httpx
import pytest

from minikafka.sync import Consumer
from minikafka.tasks import Job, Queue
from minikafka.tasks.sending import close_senders

from ..support.commands import minikafka as minikafka
from ..support.programs import Programs
from ..support.waiting import DEADLINE_MS, DEADLINE_S

pytestmark = pytest.mark.slow

MODES = "tasks", "threads", "processes", "django-threads", "django-processes"
SETTINGS = """
INSTALLED_APPS = ["minikafka.django_backend"]
DATABASES = dict(default=dict(ENGINE="django.db.backends.sqlite3", NAME="db"))
OPTIONS = dict(imports=["app"], lifespan="app.lifespan", partitions=1, max_attempts=1)
BACKEND = "minikafka.django_backend.backend.KafkaBackend"
TASKS = dict(default=dict(BACKEND=BACKEND, QUEUES=[], OPTIONS=OPTIONS))
"""


class Running:
    """A worker command in one of the MODES."""

    def __init__(self, stack: ExitStack, mode: str, folder: Path, servers: str) -> None:
        self.mode, self.folder, self.has_child = mode, folder, mode.endswith("processes")
        self.kinds = ["async"] if mode == "tasks" else ["async", "sync"]
        self.queue = Queue(
            mode, partitions=1, bootstrap_servers=servers, enqueue_timeout_s=DEADLINE_S
        )
        stack.callback(close_senders, self.queue._cluster)
        shutil.copy(Path(__file__).with_name("modes_app.py"), folder / "app.py")
        variables = {"MODE": mode, "MINIKAFKA_BOOTSTRAP": servers}
        if self.has_child:
            variables["PROMETHEUS_MULTIPROC_DIR"] = str(folder)
        self._programs = Programs(stack, folder, folder / "log.txt", **variables)
        self.until = self._programs.until
        command = "minikafka worker app:queue"
        if mode.startswith("django"):
            (folder / "settings.py").write_text(SETTINGS)
            migration = self._programs.start("python -m django migrate --settings settings")
            assert migration.wait(DEADLINE_S) == 0
            command = f"python -m django minikafka_worker --settings settings --queue {mode}"
        option = mode.removeprefix("django-")
        self.process = self._programs.start(f"{command} --{option} 1 --metrics 127.0.0.1:0")
        self._url = self.wait_for(r"metrics: (\S+)/metrics")[1]
        self.wait_for("started: queue")

    @property
    def log(self) -> str:
        return self._programs.log.read_text()

    def wait_for(self, pattern: str, start: int = 0) -> re.Match[str]:
        self.until(lambda: re.search(pattern, self.log[start:]))
        return re.search(pattern, self.log[start:])

    def enqueue(self, task: str, *args: str) -> str:
        self.queue.enqueue_many([job := Job.create(f"app.{task}", args)])
        return job.id

    def run(self, kind: str, *args: str) -> str:
        """Run an action in a task of this kind, and return its first note."""
        return self.wait_for(rf"{self.enqueue(f'run_{kind}', *args)} says (.*)\n")[1]

    def get(self, path: str) -> httpx.Response:
        return self._programs.client.get(self._url + path)

    def metric(self, name: str) -> float:
        (value,) = re.findall(rf"(?m)^{name}(?:{{.*}})? (.*)", self.get("/metrics").text)
        return float(value)


@pytest.fixture(scope="module", params=MODES)
def worker(request, shared_broker, tmp_path_factory) -> Iterator[Running]:
    with ExitStack() as stack:
        folder = tmp_path_factory.mktemp(request.param)
        yield (running := Running(stack, request.param, folder, shared_broker.bootstrap_servers))
        assert running.run("async", "look") == "open 1"
        running.process.terminate()
        assert running.process.wait(DEADLINE_S) == 0
        assert running.log.count("the lifespan was left") == 1


def test_jobs_run_in_the_lifespan_and_its_loop(worker):
    for kind in worker.kinds:
        assert worker.run(kind, "look") == "open 1"
    assert worker.run("async", "compare_loops") == "True"


def test_background_work_continues_after_a_job(worker, shared_broker):
    for kind in worker.kinds:
        shared_broker.create_topic(topic := f"{worker.mode}-{kind}")
        worker.run(kind, "leave_work", topic)
        (worker.folder / topic).touch()
        with Consumer(
            topic, auto_offset_reset="earliest", **shared_broker.client_options
        ) as reader:
            assert reader.getmany(DEADLINE_MS)


def test_only_a_sync_task_in_a_child_holds_up_the_loop(worker):
    for kind in worker.kinds:
        is_held_up = (worker.mode, kind) == ("processes", "sync")
        assert worker.run(kind, "is_loop_running") == str(not is_held_up)


def test_jobs_wait_for_a_failed_lifespan_and_use_no_attempt(worker):
    running, start = worker.enqueue("run_async", "outlive_lifespan"), len(worker.log)
    worker.wait_for(f"{running} says running")
    (worker.folder / "outage").touch()
    worker.wait_for(r"ERROR.*entering it again in 0\.5 s.*the token has expired", start)
    waiting = [worker.enqueue(f"run_{kind}", "look") for kind in worker.kinds]
    worker.wait_for(r"entering it again in 1\.0 s.*the login is down", start)
    worker.until(lambda: "the login is down" in worker.get("/health/live").text)
    assert worker.get("/health/live").status_code == 503
    worker.until(lambda: 'cause="lifespan"' in worker.get("/metrics").text)
    worker.wait_for(f"{running}.*has used no attempt.*ClientNotRunning")
    (worker.folder / "outage").rename(worker.folder / "recovered")
    worker.wait_for(f"{running} says again 1")
    for each in waiting:
        assert worker.wait_for(rf"{each} says (.*)\n")[1] == "open 1"
    assert worker.get("/health/live").status_code == 200
    assert f"{running} is FAILED" not in worker.log  # Django would mail that to the ADMINS.


def test_a_job_that_always_ends_the_lifespan_is_reported_dead_once(worker):
    job = worker.enqueue("run_async", "end_lifespan")
    worker.wait_for(f"{job} is dead, closed=False: .*crashes the writer")
    assert worker.run("async", "look") == "open 1"
    assert re.findall(f"{job} says (.*)", worker.log) == ["called in attempt 1"] * 2
    signals = ["READY", "FAILED"] if worker.mode.startswith("django") else []
    assert re.findall(rf"{job} is (\w+)", worker.log) == [*signals, "dead"]


@pytest.mark.posix
def test_sigusr2_belongs_to_the_application(worker):
    stacks = worker.folder / "stacks.txt"
    assert worker.run("async", "dump_stacks") == "continues"
    assert "in dump_stacks" in (dumped := stacks.read_text())
    if worker.has_child:  # Without a child, nothing can end a call that holds the GIL.
        worker.wait_for(f"{worker.enqueue('limited_sync', 'regex')} is dead.*timed out")
        assert stacks.read_text() == dumped


def test_a_time_limit_shows_where_the_job_hangs(worker):
    for kind in worker.kinds:
        job = worker.enqueue(f"limited_{kind}", "a password")
        place = "hang" if kind == "async" else "block"
        worker.wait_for(rf'(?s){job}.*app\.py", line \d+, in {place}\n')
        if kind == "sync" and not worker.has_child:  # Nothing can end a thread.
            (worker.folder / "unblock").touch()
            worker.wait_for(f"{job} says finished")
        else:
            worker.wait_for(f"{job} is dead.*timed out")
            assert (f"{job} says cleaned up" in worker.log) == (not worker.has_child)
    assert "a password" not in worker.log
    assert worker.metric("app_pools") == 1  # The gauges of killed children are gone.


def test_a_cancellation_drops_a_waiting_job_but_not_a_running_one(worker, minikafka):
    running = worker.enqueue("run_async", "wait_for_file", "go")
    worker.wait_for(f"{running} says running")
    waiting = worker.enqueue("run_async", "look")
    worker.queue.cancel(running)
    worker.queue.cancel(waiting)
    # Instructions are read in order, so a worker that obeys these knows the cancellations.
    for command, line in ("pause", "is paused by an operator"), ("resume", "' continues"):
        minikafka("queue", command, worker.mode, "-b", worker.queue.bootstrap_servers)
        worker.wait_for(line)
    (worker.folder / "go").touch()
    worker.wait_for(f"{running} says finished")
    worker.wait_for(f"{waiting}.*dropped, because it was cancelled")
    assert f"{waiting} says" not in worker.log


def test_each_job_starts_with_the_context_variables_of_the_import(worker):
    for kind in worker.kinds * 2:
        assert worker.run(kind, "change_user") == "import"


def test_a_task_logs_once_in_the_format_of_the_worker(worker):
    for kind in worker.kinds:
        job = worker.enqueue(f"run_{kind}", "look")
        worker.wait_for(f"INFO +app:? +{job} says")
        assert worker.log.count(f"{job} says") == 1


def test_a_failure_is_logged_and_its_hook_runs_in_the_lifespan(worker):
    for kind in worker.kinds:
        job = worker.enqueue(f"run_{kind}", "fail")
        worker.wait_for(rf"{job}.*failed for good(?s:.*)in fail\n")
        worker.wait_for(f"{job} is dead, closed=False: .*no such user")


def test_the_metrics_have_those_of_the_application(worker):
    for kind in worker.kinds:
        worker.run(kind, "count")
    assert worker.metric("app_calls_total") == len(worker.kinds)
    assert worker.metric("python_info") == 1

"""The commands of a project, as processes."""

from contextlib import ExitStack
from pathlib import Path

import pytest

from minikafka.testing import Broker

from ..support.programs import Programs
from ..support.waiting import DEADLINE_S
from .settings import BACKEND

pytestmark = pytest.mark.long

SETTINGS = f"""
INSTALLED_APPS = ["minikafka.django_backend"]
DATABASES = dict(default=dict(ENGINE="django.db.backends.sqlite3", NAME="db"))
OPTIONS = dict(imports=["jobs"], lifespan="jobs.lifespan")
TASKS = dict(default=dict(BACKEND="{BACKEND}", OPTIONS=OPTIONS))
"""
JOBS = """
import asyncio, contextlib
from django.test import TransactionTestCase
from minikafka.django_backend.framework import base
from minikafka.django_backend.models import OutboxJob

@contextlib.asynccontextmanager
async def lifespan():
    global loop
    loop = asyncio.get_running_loop()
    await greet.aenqueue()
    yield
    print("closed")

@base.task
async def greet():
    print("hello", loop is asyncio.get_running_loop())

class Sending(TransactionTestCase):
    def test(self):
        greet.enqueue()
        assert not OutboxJob.objects.exists()
"""


@pytest.fixture
def project(tmp_path: Path, broker: Broker):
    (tmp_path / "settings.py").write_text(SETTINGS)
    (tmp_path / "jobs.py").write_text(JOBS)
    own = {"DJANGO_SETTINGS_MODULE": "settings", "MINIKAFKA_BOOTSTRAP": broker.bootstrap_servers}
    with ExitStack() as stack:
        yield Programs(stack, tmp_path, tmp_path / "log.txt", **own)


@pytest.mark.parametrize("option", ["--threads", "--processes"])
def test_a_worker_reloads_with_its_lifespan(project: Programs, tmp_path: Path, option: str):
    assert project.start("python -m django migrate").wait(DEADLINE_S) == 0
    worker = project.start(f"python -m django minikafka_worker --reload {option} 1")
    project.until(lambda: "hello True" in project.log.read_text())
    (tmp_path / "jobs.py").write_text("def")
    project.until(lambda: "SyntaxError" in project.log.read_text())
    (tmp_path / "jobs.py").write_text(JOBS.replace("hello", "changed"))
    project.until(lambda: "changed True" in project.log.read_text())
    worker.terminate()
    assert worker.wait(DEADLINE_S) == 0
    assert project.log.read_text().splitlines().count("closed") == 2


def test_a_worker_replaces_its_children(project: Programs):
    assert project.start("python -m django migrate").wait(DEADLINE_S) == 0
    project.start("python -m django minikafka_worker --processes 1 --max-jobs-per-process 1")
    project.until(lambda: project.log.read_text().count("hello True") >= 2)  # one for each child


def test_the_broker_of_minikafka_run_gets_the_jobs_of_tests(project: Programs):
    status = project.start("minikafka run -- python -m django test jobs").wait(DEADLINE_S)
    assert (status, "Ran 1 test" in project.log.read_text()) == (0, True)


def test_a_worker_without_a_broker_exits_with_3(project: Programs, broker: Broker):
    broker.kill()
    assert project.start("python -m django minikafka_worker").wait(DEADLINE_S) == 3

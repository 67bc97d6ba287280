"""Whole programs with an outbox: the command, and the guides on each database."""

import os
import re
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from urllib.request import urlopen

import pytest
import sqlalchemy as sa
from sqlalchemy.orm import Session

from ...support.applications import INVOICES, write_the_guide
from ...support.effort import variants
from ...support.programs import Programs
from ...support.tasks_guide import PROGRAMS
from ...support.waiting import DEADLINE_S
from .applications import django_settings, with_cases
from .set_ups import ASYNCMY, ASYNCPG, MARIADB, MYSQL, PSYCOPG

OUTBOX = """
import sqlalchemy as sa
from minikafka.tasks.sqlalchemy import Outbox

engine = sa.create_engine("{url}")
outbox = Outbox(engine, sa.MetaData())
"""
QUEUE = """
import multiprocessing, os
from minikafka.tasks import Queue

mail = Queue("{name}", partitions=1, outbox=outbox)

def in_child(number):
    engine.dispose(close=False)
    with engine.begin() as connection:
        note.using(session=connection).enqueue(number)

@mail.task
def note(number):
    if number < 0:
        child = multiprocessing.get_context("fork").Process(target=in_child, args=[-number])
        child.start(), child.join()
    else:
        os.write(1, b"ran %d\\n" % number)
"""


@pytest.fixture
def programs(app, tmp_path):
    (tmp_path / "alone.py").write_text(source := OUTBOX.format(url=app.url))
    (tmp_path / "app.py").write_text(source + QUEUE.format(name=app.queue.name))
    with ExitStack() as stack:
        yield lambda **variables: Programs(stack, tmp_path, tmp_path / "log", **variables)


def ran(programs: Programs) -> set[int]:
    return {*map(int, re.findall(r"ran (\d+)", programs.log.read_text()))}


@with_cases("session-sqlite")
def test_a_worker_without_queues_sends_events_and_exports_the_backlog(app, programs, shared_broker):
    app.commit_events(1, 2), app.leave(1, 2, 3)
    service = programs()
    worker = service.start("minikafka worker alone:outbox --metrics 127.0.0.1:0")
    service.until(lambda: len(app.rows()) == 3)

    def samples():
        with urlopen(re.search(r"http://\S+", service.log.read_text())[0]) as page:
            pattern = (
                rf'_outbox_(\w+){{outbox="db.minikafka_outbox",queue="{app.queue.name}"}} (.+)'
            )
            return {name: float(value) for name, value in re.findall(pattern, page.read().decode())}

    service.until(samples)
    assert (samples()["rows"], samples()["oldest_age_seconds"] > 0) == (3, True)
    assert [each.value for each in shared_broker.records(app.topic)] == [b"1", b"2"]
    worker.terminate()
    assert worker.wait(DEADLINE_S) == 0
    assert app.sql("SELECT held_until_us FROM minikafka_outbox WHERE id = -1") == [0]


@pytest.mark.long
@with_cases(*(f"session-{each}" for each in ("sqlite", PSYCOPG, MARIADB, MYSQL)))
def test_the_forked_child_of_a_task_enqueues_beside_the_relay(app, programs):
    service = programs()
    service.start("minikafka worker app:mail app:outbox --threads 1")
    for number in range(1, 4):
        app.leave(-number), app.commit_events(number)
        service.until(lambda number=number: number in ran(service) and not app.rows())
    assert "cannot" not in service.log.read_text()


def passes(directory, *arguments: str, **variables: str) -> bool:
    command, variables = [sys.executable, "-m", *arguments], os.environ | variables
    return subprocess.run(command, cwd=directory, env=variables, timeout=DEADLINE_S).returncode == 0


@pytest.mark.long
@pytest.mark.parametrize("driver", [ASYNCPG, PSYCOPG, ASYNCMY, "mysql+asyncmy"])
def test_the_guide_to_fastapi_works_on_each_database(servers, driver, tmp_path):
    write_the_guide(tmp_path)
    (tmp_path / "conftest.py").unlink()  # It chooses SQLite.
    assert passes(tmp_path, "pytest", "-q", DATABASE_URL=str(servers.find(driver, tmp_path)[1]))


@pytest.mark.long
@pytest.mark.parametrize("driver", [PSYCOPG, MARIADB, MYSQL])
def test_the_service_of_the_guide_to_django_works_on_each_database(servers, driver, tmp_path):
    database = django_settings(servers.find(driver, tmp_path)[0].admin_url)
    (tmp_path / "other.py").write_text(
        "import pymysql\nfrom settings import *\npymysql.install_as_MySQLdb()\n"
        f"DATABASES = {{'default': {database}}}"
    )
    command = "django", "test", "billing.tests", "--settings=other"
    assert passes(tmp_path, *command, PYTHONPATH=str(INVOICES))


@with_cases(*variants([f"session-{e}" for e in ("sqlite", PSYCOPG, MARIADB)], "session-sqlite"))
def test_the_recipe_enqueues_once_among_concurrent_and_failed_requests(app, sent, request):
    recipe = {}
    exec(next(each for each in PROGRAMS if "enqueue_once" in each), recipe)  # noqa: S102
    with app.engine.begin() as connection:
        connection.execute(recipe["JOB_NAMES"])
    request.addfinalizer(lambda: app.sql("DROP TABLE job_names"))

    def handle(number: int, commits: bool = True) -> None:
        with Session(app.engine) as session:
            recipe["enqueue_once"](session, f"note-{number}", app.queue.tasks["note"], number)
            session.execute(sa.text(f"INSERT INTO orders VALUES ({number})"))
            session.commit() if commits else session.rollback()

    with app.dying_after_commit(), ThreadPoolExecutor(3) as threads:
        handle(1, commits=False), handle(3, commits=False)
        list(threads.map(handle, [1, 1, 1, 2, 2]))
    app.drain()
    assert (sent(), sorted(app.sql("SELECT number FROM orders"))) == ([1, 2], [1, 1, 1, 2, 2])

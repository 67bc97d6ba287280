"""Requests enqueue through the outbox, under the servers that the manual lists."""

import sys
from contextlib import ExitStack
from pathlib import Path

import pytest

from ...support.programs import Programs
from .applications import django_settings, with_cases

WITH_SQLALCHEMY = """
import sqlalchemy as sa
from minikafka.tasks import Queue
from minikafka.tasks.sqlalchemy import Outbox

engine = sa.create_engine("{url}?timeout=60", poolclass=sa.NullPool)
task = Queue("{name}", partitions=1, outbox=Outbox(engine, sa.MetaData())).task(print)

def enqueue(number):
    with engine.begin() as connection:
        task.using(session=connection).enqueue(number)

if "uwsgi" in sys.modules:  # Its master has to start no thread.
    enqueue(-1)
"""
WITH_DJANGO = """
import django, django.conf

backend = "minikafka.django_backend.backend.KafkaBackend"
django.conf.settings.configure(
    DATABASES={{"default": {database}}},
    INSTALLED_APPS=["minikafka.django_backend"],
    TASKS={{"default": {{"BACKEND": backend, "QUEUES": []}}}},
)
django.setup()
from minikafka.django_backend.framework import base

@base.task(queue_name="{name}")
def note(number): ...

enqueue = note.enqueue
"""
WEB = """
import sys, threading
{source}
def application(environ, start_response):
    enqueue(int(environ["QUERY_STRING"]))
    start_response("200 OK", [])
    return [" ".join(each.name for each in threading.enumerate()).encode()]
"""
UWSGI = "uwsgi --master --processes 2 --module web --http-socket fd://{socket}"
GUNICORN = "gunicorn web --workers 2 --bind fd://{socket} --no-control-socket"
COMMANDS = {
    "uwsgi": UWSGI,
    "gunicorn": f"{GUNICORN} --preload",
    "gunicorn-gthread": f"{GUNICORN} --preload --threads 2",
    "gunicorn-gevent": f"{GUNICORN} --worker-class gevent",
}


@with_cases("session-sqlite", "django-sqlite")
@pytest.mark.parametrize("server", COMMANDS)
@pytest.mark.long_except("gunicorn-session*")
def test_each_request_succeeds_and_its_job_is_sent_once(app, sent, server, tmp_path):
    is_django, command = app.queue.outbox is None, COMMANDS[server]
    if server == "uwsgi" and not Path(sys.executable).with_name("uwsgi").exists():
        pytest.skip("uWSGI is not installed; `make test-long` compiles it")
    source = (WITH_DJANGO if is_django else WITH_SQLALCHEMY).format(
        url=app.url, database=django_settings(app.url), name=app.queue.name
    )
    web = WEB.format(source=source)
    (tmp_path / "web.py").write_text(web)
    with ExitStack() as stack:
        programs = Programs(stack, tmp_path, tmp_path / "log")
        programs.start(command.format(socket=programs.socket))
        responses = [programs.client.get(f"/?{number}").raise_for_status() for number in range(10)]
        if not is_django:
            assert all("courier" in each.text for each in responses)
        programs.until(lambda: set(sent()) >= set(range(10)) and len(app.rows()) <= 1)
    assert [each for each in sent() if each >= 0] == [*range(10)]

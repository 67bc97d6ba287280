"""The queues, the Django outbox and the schemas that 0.4.0 has stored go on in this version.

The archives have the queues "shared" and "plain" (share=False). Each has five jobs of the task
`work(queue, state)`: finished, dead, retried (after one attempt), waiting and delayed. The outbox
has the job `shop.tasks.note("outbox")`.
"""

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from urllib.request import urlopen

import pytest

from minikafka.tasks import Job, Queue, current_attempt
from minikafka.testing import Queues, Registry

from ..support import effort
from ..support.agreement import Cluster
from ..support.waiting import DEADLINE_S, block_until
from .archives import NODES, cluster_of

SETTINGS = """
INSTALLED_APPS = ["minikafka.django_backend", "shop"]
DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "database/db.sqlite3"}}
TASKS = {"default": {"BACKEND": "minikafka.django_backend.backend.KafkaBackend"}}
"""
TASKS = """
from pathlib import Path
from minikafka.django_backend.framework import base

@base.task
def note(text):
    Path(text).touch()
"""


@pytest.fixture(scope="module", params=effort.variants(NODES, "tasks-lone"))
def stored(request, tmp_path_factory) -> Iterator[tuple[Cluster, Path]]:
    """The running nodes of an archive, and its directory."""
    directory = tmp_path_factory.mktemp("stored")
    with cluster_of("0.4.0", request.param, directory) as cluster:
        yield cluster, directory


@pytest.mark.parametrize("name", ["shared", "plain"])
def test_each_unfinished_job_runs_and_the_dead_letter_is_there(stored, name):
    queue, calls = Queue(name, share=name == "shared"), []

    @queue.task
    def work(queue: str, state: str) -> None:
        calls.append((state, current_attempt()))

    with Queues(stored[0]) as queues:
        queues.run(queue)
        assert sorted(calls) == [("delayed", 1), ("retried", 2), ("waiting", 1)]
        letters = queues.dead_letters(queue)
        assert [Job.parse(each.value).args for each in letters] == [[name, "dead"]]


def test_the_job_in_the_outbox_runs_after_the_migrations(stored):
    cluster, directory = stored
    (directory / "settings.py").write_text(SETTINGS)
    (directory / "shop").mkdir()
    (directory / "shop/__init__.py").touch()
    (directory / "shop/tasks.py").write_text(TASKS)
    own = {"DJANGO_SETTINGS_MODULE": "settings", "MINIKAFKA_BOOTSTRAP": cluster.bootstrap_servers}
    manage, place = [sys.executable, "-m", "django"], {"cwd": directory, "env": os.environ | own}
    subprocess.run([*manage, "migrate"], check=True, **place)
    with subprocess.Popen([*manage, "minikafka_worker"], **place) as worker:
        try:
            block_until((directory / "outbox").exists)
        finally:
            worker.kill()


def test_the_schemas_keep_their_ids_and_their_compatibility_level(stored):
    with Registry(stored[0]) as registry:

        def get(path: str):
            with urlopen(f"{registry.url}/{path}", timeout=DEADLINE_S) as response:
                return json.load(response)

        ids = {each: get(f"subjects/{each}/versions/latest")["id"] for each in get("subjects")}
        assert ids == {"sales-value": 1, "users-value": 2, "pings-value": 3}
        assert get("config/sales-value")["compatibilityLevel"] == "FULL"

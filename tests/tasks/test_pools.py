"""The processes of an application's pool enqueue in the same cluster as their parent."""

import shlex
import subprocess
import sys
from contextlib import ExitStack

import pytest

from ..support.programs import Programs
from ..support.user_tests import run_pytest
from ..support.waiting import DEADLINE_S

pytestmark = [pytest.mark.slow, pytest.mark.posix]

POOL = """
import multiprocessing, os
from concurrent.futures import ProcessPoolExecutor

def in_pool(function, *arguments, method="forkserver", **options):
    with ProcessPoolExecutor(1, multiprocessing.get_context(method), **options) as pool:
        return pool.submit(function, *arguments).result()
"""
TESTS = """
import time
from minikafka.tasks import Queue
from minikafka.tasks.kit_brokers import are_kit_brokers

mail = Queue("mail", partitions=1, bootstrap_servers=os.environ["REAL"], enqueue_timeout_s=60)

@mail.task
def greet(): ...

def enqueue(): greet.enqueue()

def test_before():
    assert in_pool(os.getenv, "MINIKAFKA_BOOTSTRAP") == os.environ["REAL"]

def test_with_the_kit(kafka_queues, kafka_broker):
    assert in_pool(os.getenv, "MINIKAFKA_BOOTSTRAP") == kafka_broker.bootstrap_servers
    assert in_pool(are_kit_brokers, [("127.0.0.1", kafka_broker.port)])
    kafka_broker.clock.advance(hours=2)
    in_pool(enqueue, method="spawn")
    in_pool(in_pool, enqueue)
    jobs = kafka_queues.enqueued(mail)
    assert [job.enqueued_at.timestamp() > time.time() + 3600 for job in jobs] == [True, True]

def servers(): return mail._cluster.servers

def test_after():
    assert in_pool(os.getenv, "MINIKAFKA_BOOTSTRAP") == in_pool(servers) == os.environ["REAL"]
"""
WORKER = """
from minikafka.tasks import Queue

queue = Queue(os.environ["QUEUE"], partitions=1)

@queue.task
def first(): in_pool(enqueue)

def enqueue(): second.enqueue()

@queue.task
def second(): print("the second job runs")
"""
SCRIPT = """
from minikafka.client.options.address import ClusterOptions
from minikafka.tasks import Queue
from minikafka.tasks.cluster import Overrides, pass_on_overrides
from minikafka.testing.environment import set_variables

queue = Queue("mail")

def servers(): return queue._cluster.servers

servers()  # A child does this too, before it gets its parent's settings.

if __name__ == "__main__":
    with set_variables({"OF_ONE_TEST": "yes"}):
        print(in_pool(os.getenv, "OF_ONE_TEST"))
    print(in_pool(os.getenv, "OF_ONE_TEST"))
    pass_on_overrides()
    Overrides.of_command = ClusterOptions("127.0.0.1:7")
    print(in_pool(servers))
"""
DJANGO_SETTINGS = """
INSTALLED_APPS = ["minikafka.django_backend"]
DATABASES = dict(default=dict(ENGINE="django.db.backends.sqlite3", NAME="db"))
TASKS = dict(default=dict(BACKEND="minikafka.django_backend.backend.KafkaBackend"))
"""
DJANGO_TESTS = """
import django
from django.test.utils import setup_test_environment

def may_send():
    from minikafka.django_backend.framework import task_backends
    return task_backends["default"].queue("default").may_send()

def test():
    django.setup()
    assert may_send() and in_pool(may_send, initializer=django.setup)
    setup_test_environment()
    assert not may_send() and not in_pool(may_send, initializer=django.setup)
"""


def test_a_pool_follows_the_broker_of_each_test(tmp_path, closed_address):
    real = {"REAL": closed_address, "MINIKAFKA_BOOTSTRAP": closed_address}
    output = run_pytest(tmp_path, POOL + TESTS, **real)
    assert "3 passed" in output, output


def test_a_child_forgets_what_the_fork_server_and_its_main_module_have_found(tmp_path):
    (script := tmp_path / "script.py").write_text(POOL + SCRIPT)
    output = subprocess.check_output([sys.executable, script], text=True, timeout=DEADLINE_S)
    assert output.split() == ["yes", "None", "127.0.0.1:7"]


def test_the_pool_of_a_django_test_sends_nothing_to_a_real_cluster(tmp_path, closed_address):
    (tmp_path / "settings.py").write_text(DJANGO_SETTINGS)
    variables = {"DJANGO_SETTINGS_MODULE": "settings", "MINIKAFKA_BOOTSTRAP": closed_address}
    output = run_pytest(tmp_path, POOL + DJANGO_TESTS, **variables)
    assert "1 passed" in output, output


@pytest.mark.parametrize(
    "options", ["-b {servers}", "--client-config client.properties --processes 1"]
)
def test_the_pool_of_a_task_follows_the_options_of_its_worker(
    tmp_path, shared_broker, closed_address, name, options
):
    servers = shared_broker.bootstrap_servers
    (tmp_path / "app.py").write_text(POOL + WORKER)
    (tmp_path / "client.properties").write_text(f"bootstrap.servers={servers}")
    enqueue = f"os.environ['MINIKAFKA_BOOTSTRAP'] = {servers!r}; app.first.enqueue()"
    with ExitStack() as stack:
        log = tmp_path / "log.txt"
        programs = Programs(stack, tmp_path, log, QUEUE=name, MINIKAFKA_BOOTSTRAP=closed_address)
        sender = programs.start(shlex.join([sys.executable, "-c", f"import app, os; {enqueue}"]))
        assert sender.wait(DEADLINE_S) == 0
        programs.start(f"minikafka worker app:queue {options.format(servers=servers)}")
        programs.until(lambda: "the second job runs" in log.read_text())

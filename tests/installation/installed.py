"""Install packages of minikafka as users do, and try each outside the checkout (`make dist`).

    python3 -P tests/installation/installed.py dist/* git+file://localhost/path/of/a/clone

The other tests import the checkout, so they cannot notice a file that a package lacks.
"""

import json
import subprocess
import sys
import tempfile
import threading
from collections.abc import Iterator
from contextlib import chdir, contextmanager
from pathlib import Path
from urllib.request import ProxyHandler, Request, build_opener

MINIKAFKA, PYTHON = "venv/bin/minikafka", "venv/bin/python"
DEADLINE_S = 600
JOBS = """
from minikafka.tasks import Queue

packing = Queue("packing", bootstrap_servers="{servers}")

@packing.task
def pack(fruit):
    print("packed", fruit, flush=True)
"""
SHOP = """
from sqlalchemy import MetaData, create_engine
from sqlalchemy.orm import Session

from minikafka.tasks import Queue
from minikafka.tasks.sqlalchemy import Outbox

engine, tables = create_engine("sqlite:///shop.db"), MetaData()
shipping = Queue("shipping", bootstrap_servers="{servers}", outbox=Outbox(engine, tables))

@shipping.task
def ship(fruit):
    print("shipped", fruit, flush=True)

def order(fruit):
    tables.create_all(engine)
    with Session(engine) as session, session.begin():
        ship.using(session=session).enqueue(fruit)
"""
DJANGO_SETTINGS = """
INSTALLED_APPS = ["django_tasks", "minikafka.django_backend"]
DATABASES = dict(default=dict(ENGINE="django.db.backends.sqlite3", NAME="django.db"))
OPTIONS = dict(bootstrap_servers="{servers}", imports=["billing"])
TASKS = dict(default=dict(BACKEND="minikafka.django_backend.backend.KafkaBackend", OPTIONS=OPTIONS))
"""
BILLING = """
from django.db import transaction
from django_tasks import task

@task
def bill(fruit):
    print("billed", fruit, flush=True)

@transaction.atomic
def order(fruit):
    bill.enqueue(fruit)
"""


def run(*command: str, stdin: str = "") -> str:
    """Return the output of a command, which must succeed."""
    return subprocess.run(
        command, input=stdin, stdout=subprocess.PIPE, text=True, check=True, timeout=DEADLINE_S
    ).stdout


@contextmanager
def running(*command: str) -> Iterator[Iterator[str]]:
    """Yield the output lines of a command that runs until SIGTERM, and must then end cleanly."""
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        give_up = threading.Timer(DEADLINE_S, process.kill)
        give_up.start()
        try:
            yield process.stdout
        finally:
            process.terminate()
            process.communicate()
            give_up.cancel()
    assert process.returncode == 0, command


def fetch(url: str, body: object = None) -> bytes:
    """Return the body of a successful response to a GET, or to a POST of JSON."""
    data = None if body is None else json.dumps(body).encode()
    request = Request(url, data, {"Content-Type": "application/json"})
    with build_opener(ProxyHandler({})).open(request, timeout=DEADLINE_S) as response:
        return response.read()


def check_records(servers: str) -> None:
    """The broker returns a record."""
    run(MINIKAFKA, "produce", "orders", "-b", servers, stdin="apples\n")
    assert run(MINIKAFKA, "consume", "orders", "--exit-at-end", "-b", servers) == "apples\n"


def check_worker(servers: str) -> None:
    """A worker runs a job."""
    Path("jobs.py").write_text(JOBS.format(servers=servers))
    run(PYTHON, "-c", "import jobs; jobs.pack.enqueue('plums')")
    with running(MINIKAFKA, "worker", "jobs:packing") as lines:
        assert "packed plums\n" in lines


def check_sqlalchemy(servers: str) -> None:
    """A job goes through the outbox for SQLAlchemy."""
    Path("shop.py").write_text(SHOP.format(servers=servers))
    run(PYTHON, "-c", "import shop; shop.order('pears')")
    with running(MINIKAFKA, "worker", "shop:shipping") as lines:
        assert "shipped pears\n" in lines


def check_django(servers: str) -> None:
    """A job goes through Django's outbox, which needs the migrations of the package."""
    Path("settings.py").write_text(DJANGO_SETTINGS.format(servers=servers))
    Path("billing.py").write_text(BILLING)
    manage, settings = (PYTHON, "-m", "django"), "--settings=settings"
    run(*manage, "migrate", settings)
    run(*manage, "shell", settings, "-c", "import billing; billing.order('figs')")
    with running(*manage, "minikafka_worker", settings) as lines:
        assert "billed figs\n" in lines


def check_registry(url: str) -> None:
    """The Schema Registry stores a schema."""
    created = json.loads(fetch(f"{url}/subjects/orders-value/versions", {"schema": '"string"'}))
    assert json.loads(fetch(f"{url}/schemas/ids/{created['id']}"))["schema"] == '"string"'


def check_tutorials() -> None:
    """The notebooks are there, in both languages, and the check of a chapter accepts its broker."""
    for language in ("en", "ko"):
        run(MINIKAFKA, "tutorial", "copy", language, "--language", language)
        assert Path(language, "00_use_it.ipynb").is_file()
        assert Path(language, "figures/00.svg").is_file()
        assert Path(language, "manual/glossary.ko.md").is_file()
        assert any(Path(language, "demos").glob("*.py"))
    run(MINIKAFKA, "tutorial", "start", "4")
    run(MINIKAFKA, "tutorial", "check", "4", "my_broker.py")


def check(url: str) -> None:
    """Install a package in the current directory, and use it."""
    run(sys.executable, "-m", "venv", "venv")
    run(
        PYTHON,
        "-m",
        "pip",
        "install",
        "--quiet",
        f"minikafka[django,registry,sqlalchemy,ui] @ {url}",
    )
    addresses = [f"--{name}=127.0.0.1:0" for name in ("listen", "ui", "registry")]
    with running(MINIKAFKA, "serve", *addresses) as lines:
        servers = next(lines).partition("clients ")[2].partition(",")[0]
        ui, registry = (next(lines).split()[-1] for _ in range(2))
        check_records(servers)
        check_worker(servers)
        check_sqlalchemy(servers)
        check_django(servers)
        check_registry(registry)
        assert fetch(ui.partition("#")[0] + "static/main.js")
    check_tutorials()


if __name__ == "__main__":
    for package in sys.argv[1:] or sys.exit(__doc__):
        url = package if "://" in package else Path(package).resolve().as_uri()
        with tempfile.TemporaryDirectory() as directory, chdir(directory):
            check(url)
        print(f"{package} works", flush=True)

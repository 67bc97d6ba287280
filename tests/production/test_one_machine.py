"""Follows docs/production.md on one machine, while a program sends and processes jobs."""

import re
import subprocess
from collections.abc import Iterator

import httpx
import pytest

from minikafka.broker.metrics.families import CERTIFICATE_EXPIRY

from ..support.waiting import DEADLINE_S, block_until
from .machines import (
    BLOCK,
    OPERATIONS,
    PAGE,
    ROOT,
    UPGRADING,
    Machines,
    need,
    new_machines,
    section,
)

DJANGO = (ROOT / "docs/django.md").read_text()
DJANGO_PROJECT = {
    "manage.py": """
import os
from django.core.management import execute_from_command_line
os.environ["DJANGO_SETTINGS_MODULE"] = "settings"
execute_from_command_line()
""",
    "settings.py": """
INSTALLED_APPS = ["django_tasks", "minikafka.django_backend", "billing"]
DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "db"}}
DATABASES["default"]["OPTIONS"] = {"transaction_mode": "IMMEDIATE"}
TASKS = {"default": {"BACKEND": "minikafka.django_backend.backend.KafkaBackend"}}
"""
    + BLOCK.search(section("Settings", DJANGO))[3],
    "billing/tasks.py": """
from django_tasks import task
@task
def mail(queue):
    open(f"ran in {queue}", "w").close()
""",
    "use.py": """
from django.conf import settings
from billing.tasks import mail
from minikafka.django_backend.outbox import publish
for queue in settings.TASKS["default"]["QUEUES"]:
    mail.using(queue_name=queue).enqueue(queue)
"""
    + re.search(r"publish\(.*", section("Events", DJANGO))[0],
}


@pytest.fixture(scope="module")
def machines(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Machines]:
    with new_machines(tmp_path_factory.mktemp("production")) as machines:
        machines.follow("Set up")
        yield machines


def test_the_set_up_takes_at_most_15_commands():
    blocks = BLOCK.findall(section("Set up"))
    assert sum(len(text.splitlines()) for _, file, text in blocks if not file) <= 15


def test_a_request_becomes_a_job(machines: Machines):
    machines.order("apples")
    machines.wait_for("apples")


def check_units(machines: Machines, *names: str) -> None:
    units = [machines.first / f"etc/systemd/system/{name}.service" for name in names]
    done = subprocess.run([need("systemd-analyze"), "verify", *units], capture_output=True)
    complaints = [each for each in units if each.name.encode() in done.stderr]
    assert (done.returncode, complaints) == (0, []), done.stderr


def test_systemd_accepts_the_units(machines: Machines):
    check_units(machines, "minikafka", "shop-worker", "shop-web")


def test_systemd_sends_no_sigterm_to_the_programs_of_jobs():
    units = [text for _, file, text in BLOCK.findall(PAGE) if file.endswith("worker.service")]
    assert ["\nKillMode=mixed\n" in each for each in units] == [True, True]


def test_systemd_reports_a_missing_program_and_repeats_no_wrong_usage():
    units = [text for _, file, text in BLOCK.findall(PAGE) if file.endswith(".service")]
    wanted = {"Type=exec", "RestartPreventExitStatus=2"}
    assert [wanted <= {*each.splitlines()} for each in units] == [True] * 4


@pytest.mark.long
def test_the_project_of_the_django_guide_runs_its_queues_and_sends_its_events(machines: Machines):
    machines.install("invoices", DJANGO_PROJECT)
    machines.follow("A Django worker")
    machines.run(
        "cd /opt/invoices; MINIKAFKA_CLIENT_CONFIG=/etc/invoices/client.properties "
        ".venv/bin/python manage.py shell -c 'import use'"
    )
    for queue in ("default", "reports"):
        block_until((machines.first / f"opt/invoices/ran in {queue}").exists, machines.logs)
    block_until(lambda: "paid" in machines.run("minikafka consume invoices --exit-at-end"))
    machines.follow("Deploy", DJANGO)
    assert "billing.tasks.mail" in machines.run(BLOCK.search(section("Find a job", DJANGO))[3])
    machines.run("systemctl stop invoices-worker")
    check_units(machines, "invoices-worker")


def test_prometheus_accepts_the_alerts_and_finds_node_and_worker(machines: Machines):
    machines.wait_for()
    file = machines.first / "etc/prometheus/prometheus.yml"
    _, *targets = re.findall(r'targets: \["(.*)"', file.read_text())
    for target, metric in zip(
        targets, (CERTIFICATE_EXPIRY.name, "minikafka_worker_done_total"), strict=True
    ):
        page = httpx.get(f"http://{target}/metrics", timeout=DEADLINE_S, trust_env=False)
        assert f"\n{metric}{{" in page.text
    subprocess.run([need("promtool"), "check", "config", file], check=True)


@pytest.mark.long
@pytest.mark.parametrize(
    ("part", "left_out", "runs"),
    [
        ("both", "nothing", {"waiting", "outbox"}),
        ("node", "runuser", {"waiting"}),
        ("database", "/var/lib", {"outbox", "later"}),
    ],
)
def test_a_restore_repeats_and_loses_what_the_page_says(machines: Machines, part, left_out, runs):
    def of_this_test(names: list[str]) -> set[str]:
        return {each.partition("-")[2] for each in names if each.startswith(f"{part}-")}

    def wait_for_outbox() -> None:
        block_until(lambda: not machines.column("SELECT id FROM minikafka_outbox WHERE id > 0"))

    def leave_in_queue(name: str) -> None:
        wait_for_outbox()
        machines.run("systemctl stop shop-worker")
        machines.run("systemctl restart shop-web")  # After an outage, it leaves rows to workers.
        machines.order(f"{part}-{name}")
        wait_for_outbox()

    machines.order(f"{part}-finished")
    machines.wait_for(f"{part}-finished")
    leave_in_queue("waiting")
    stop, copy = re.split("(?=runuser)", BLOCK.search(section("Back up"))[3])
    machines.run(stop)
    machines.order(f"{part}-outbox")
    machines.run(copy)
    machines.wait_for(f"{part}-waiting", f"{part}-outbox")
    leave_in_queue("later")

    for file in ("done", "acknowledged"):
        (machines.shop / file).unlink()
    machines.follow_text(re.sub(f".*{left_out}.*\n", "", section("Restore")))
    wait_for_outbox()
    machines.wait_for(*(f"{part}-{name}" for name in runs))
    assert of_this_test(machines.jobs("done")) == runs
    orders = of_this_test(machines.column("SELECT name FROM orders"))
    assert orders - {"later"} == {"finished", "waiting", "outbox"}
    assert ("later" in orders) == (part == "node")


@pytest.mark.long
def test_an_upgrade_and_rotations_lose_no_job(machines: Machines):
    machines.follow("Steps", UPGRADING)
    machines.wait_for()
    rotations = section("Rotate secrets", OPERATIONS)
    for steps in re.sub("(for n in .*\n)+", "systemctl restart minikafka\n", rotations).split(
        "```\n"
    ):
        machines.follow_text(f"{steps}```")
        machines.wait_for()

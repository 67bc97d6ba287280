"""Runs docs/production.md block by block, while a program sends and processes jobs.

Each machine is a directory and a loopback address. The test changes only the roots of paths, the
addresses, the ports and the owner of files; `programs.py` stands in for ssh, systemd and pip.
"""

import json
import os
import re
import shutil
import signal
import socket
import ssl
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from random import SystemRandom

import httpx
import pytest

from minikafka import UnknownAuthority, WrongCredentials, read_client_config
from minikafka.broker.metrics.families import CERTIFICATE_EXPIRY
from minikafka.sync import AdminClient
from minikafka.testing.ports import ReservedPorts

from ..waiting import DEADLINE_S, block_until
from . import programs

ROOT = Path(__file__).parents[2]
PAGE = (ROOT / "docs/production.md").read_text()
BLOCK = re.compile(r"```\w+\n# (?:(/\S+), )?on (each machine|10\.0\.0\.1)\n(.*?)```", re.DOTALL)
"""Groups: the file, or nothing for commands; where; the text."""
_, SENDER = re.findall(r"```py\n(.*?)```", PAGE, re.DOTALL)
ADMIN = "var/lib/minikafka/security/client.properties"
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
TASKS = {"default": {"BACKEND": "minikafka.django_backend.backend.KafkaBackend"}}
""",
    "billing/tasks.py": """
from django_tasks import task
@task
def mail():
    open("mailed", "w").close()
""",
}

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="the page is about Linux")


def section(title: str, page: str = PAGE) -> str:
    """Return the text up to the next heading of the same or a higher level."""
    heading = re.search(rf"^(##+) {title}\n", page, re.MULTILINE)
    return re.split(rf"(?m)^#{{2,{len(heading[1])}}} ", page[heading.end() :])[0]


def need(program: str) -> str:
    return shutil.which(program) or pytest.skip(f"{program} is not installed")


class Machines:
    """The three machines of the page; `first` is the root directory of 10.0.0.1."""

    def __init__(self, directory: Path) -> None:
        random = SystemRandom()
        self.network = f"127.{random.randrange(1, 255)}.{random.randrange(255)}."
        self._reserved = ReservedPorts(20)
        self.port, self.metrics_port, *_ = sorted(self._reserved.numbers)  # Room for + 10000.
        self.roots = [directory / f"{self.network}{number}" for number in (1, 2, 3)]
        self.first, self._programs = self.roots[0], directory / "bin"
        self._exports = dict.fromkeys(self.roots, "")
        self.shop = self.first / "opt/shop"
        for root in self.roots:
            for folder in ("root", "usr/local/bin", "var/lib"):
                (root / folder).mkdir(parents=True)
        for name in programs.NAMES:
            command = f"{sys.executable} -S {programs.__file__} {name}"
            programs.write_program(self._programs / name, command)
        programs.install_minikafka(self.shop / ".venv")
        shutil.copy(Path(__file__).with_name("shop.py"), self.shop)

    def follow(self, title: str) -> None:
        """Create the files and run the commands of a section."""
        self.follow_text(section(title))

    def follow_text(self, page: str) -> None:
        for file, where, text in BLOCK.findall(page):
            for root in self.roots if where == "each machine" else [self.first]:
                if file:
                    self.write(root, file, text)
                else:
                    self.run(text, root)

    def run(self, commands: str, root: Path | None = None) -> str:
        """Type commands of the page on a machine, and return their output."""
        root = root or self.first
        if "export" in commands and ADMIN in commands:
            block_until((root / ADMIN).exists, self.logs)  # The reader waits for `ready`.
        script = self._local(commands, root)
        path = f"{self._programs}:{root}/usr/local/bin:{os.environ['PATH']}"
        done = subprocess.run(
            ["sh", "-ec", self._exports[root] + script],
            cwd=ROOT,
            env=os.environ | {"PATH": path, "MACHINE": str(root)},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=DEADLINE_S,
        )
        assert done.returncode == 0, f"{commands}{done.stdout}{done.stderr}{self.logs()}"
        self._exports[root] += "".join(re.findall(r"(?m)^export .*\n", script))
        return done.stdout

    def run_in_shop(self, program: str) -> None:
        """Run Python code with the shop's module and credentials."""
        (self.shop / "program.py").write_text(program)
        credentials = "MINIKAFKA_CLIENT_CONFIG=/etc/shop/client.properties"
        self.run(f"{credentials} /opt/shop/.venv/bin/python /opt/shop/program.py")

    def write(self, root: Path, file: str, text: str) -> None:
        if file.endswith(".toml"):
            own, common = text.split("\n\n", 1)
            text = re.sub(r"1(?=:|$)", root.name[-1], own, flags=re.MULTILINE) + "\n" + common
        (path := root / file[1:]).parent.mkdir(parents=True, exist_ok=True)
        path.write_text(self._local(text, root))

    def _local(self, text: str, root: Path) -> str:
        ports = {"9092": self.port, "19092": self.port + 10_000, "9404": self.metrics_port}
        text = re.sub(r"(?<=:)\d{4,5}\b", lambda port: str(ports[port[0]]), text)
        text = text.replace("10.0.0.", self.network)
        text = text.replace("--chown=minikafka:", f"--chown={os.getuid()}:{os.getgid()}")
        return re.sub(r"(?<![\w/$])/(?=[a-z])", f"{root}/", text)

    def jobs(self, file: str) -> list[str]:
        """Return the jobs that the shop has noted as "done" or "acknowledged"."""
        return (self.shop / file).read_text().split() if (self.shop / file).exists() else []

    def wait_for(self, *jobs: str) -> None:
        """Wait until these jobs are done, and all acknowledged ones, including a new one."""
        count = len(self.jobs("acknowledged"))
        block_until(lambda: len(self.jobs("acknowledged")) > count, self.logs)
        wanted = {*jobs, *self.jobs("acknowledged")}
        block_until(lambda: wanted <= {*self.jobs("done")}, self.logs)
        assert all(map(programs.is_running, self._pid_files())), self.logs()

    def settings(self, file: str = "etc/shop/client.properties") -> dict[str, str]:
        return read_client_config(self.first / file)

    def certificates(self) -> list[bytes]:
        """Return the certificates that the nodes present, which the shop must trust."""
        context = ssl.create_default_context(cafile=self.first / "etc/shop/ca.pem")
        found = []
        for host in (root.name for root in self.roots):
            connection = socket.create_connection((host, self.port), DEADLINE_S)
            with context.wrap_socket(connection, server_hostname=host) as tls:
                found.append(tls.getpeercert(binary_form=True))
        return found

    def logs(self) -> str:
        files = (file for root in self.roots for file in root.glob("*.log"))
        return "".join(f"\n--- {file}\n{file.read_text()[-3000:]}" for file in files)

    def close(self) -> None:
        for file in filter(programs.is_running, self._pid_files()):
            os.kill(int(file.read_text()), signal.SIGKILL)
        block_until(lambda: not any(map(programs.is_running, self._pid_files())))

    def _pid_files(self) -> list[Path]:
        return [file for root in self.roots for file in root.glob("*.pid")]


@pytest.fixture(scope="module")
def machines(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Machines]:
    need("rsync")
    machines = Machines(tmp_path_factory.mktemp("production"))
    try:
        machines.follow("Set up")
        yield machines
    finally:
        machines.close()


def test_the_set_up_takes_at_most_15_commands():
    blocks = BLOCK.findall(section("Set up"))
    assert len(BLOCK.findall(PAGE)) == len(re.findall("```(?!py)\\w", PAGE))
    assert sum(len(text.splitlines()) for file, _, text in blocks if not file) <= 15


def test_the_queue_runs_jobs_on_three_replicas(machines: Machines):
    machines.run_in_shop(SENDER)
    machines.wait_for("apples", "reminder")
    assert len(machines.settings()["bootstrap.servers"].split(",")) == 3
    with AdminClient.from_config(machines.settings(ADMIN)) as admin:
        assert {len(p.replicas) for t in admin.describe_topics() for p in t.partitions} == {3}


def check_units(machines: Machines, *names: str) -> None:
    units = [machines.first / f"etc/systemd/system/{name}.service" for name in names]
    done = subprocess.run([need("systemd-analyze"), "verify", *units], capture_output=True)
    complaints = [each for each in units if each.name.encode() in done.stderr]
    assert (done.returncode, complaints) == (0, []), done.stderr


def test_systemd_accepts_the_units(machines: Machines):
    check_units(machines, "minikafka", "shop-worker")


def test_systemd_sends_no_sigterm_to_the_programs_of_jobs():
    units = [text for file, _, text in BLOCK.findall(PAGE) if file.endswith("worker.service")]
    assert ["\nKillMode=mixed\n" in each for each in units] == [True, True]


@pytest.mark.long
def test_the_django_worker_runs_a_job(machines: Machines):
    project = machines.first / "opt/invoices"
    programs.install_minikafka(project / ".venv")
    (project / "billing").mkdir()
    for name, text in DJANGO_PROJECT.items():
        (project / name).write_text(text)
    machines.follow("A Django worker")
    machines.run(
        "cd /opt/invoices; MINIKAFKA_CLIENT_CONFIG=/etc/invoices/client.properties "
        ".venv/bin/python manage.py shell -c 'from billing.tasks import mail; mail.enqueue()'"
    )
    block_until((project / "mailed").exists, machines.logs)
    machines.run("systemctl stop invoices-worker")
    check_units(machines, "invoices-worker")


def test_prometheus_accepts_the_alerts_and_finds_the_nodes(machines: Machines):
    file = machines.first / "etc/prometheus/prometheus.yml"
    for target in json.loads(re.search(r"targets: (.*)", file.read_text())[1]):
        page = httpx.get(f"http://{target}/metrics", timeout=DEADLINE_S, trust_env=False)
        assert f"\n{CERTIFICATE_EXPIRY.name}{{" in page.text
    assert CERTIFICATE_EXPIRY.name in file.with_name("minikafka-alerts.yml").read_text()
    subprocess.run([need("promtool"), "check", "config", file], check=True)


@pytest.mark.long
def test_a_restore_has_the_unfinished_jobs_and_repeats_no_other(machines: Machines):
    def dead_letters() -> list[str]:
        return machines.run("minikafka dead-letters list orders -o json").splitlines()

    machines.wait_for()  # The worker creates the topic of the dead letters.
    machines.run_in_shop("import shop; shop.charge.enqueue('bad')")
    block_until(dead_letters)
    machines.wait_for()
    machines.run("systemctl stop shop-worker")
    machines.run_in_shop(SENDER.replace("apples", "waiting").replace("reminder", "delayed"))
    finished, letters = {*machines.jobs("done")}, dead_letters()
    machines.follow("Back up")
    machines.wait_for("waiting", "delayed")

    machines.run("systemctl stop shop-worker")
    machines.run("minikafka topic delete minikafka-queue.orders dlq.minikafka-queue.orders")
    for file in ("done", "acknowledged"):
        (machines.shop / file).unlink()
    machines.follow("Restore")
    machines.wait_for("waiting", "delayed")
    assert finished.isdisjoint(machines.jobs("done"))
    assert dead_letters() == letters


@pytest.mark.long
def test_an_upgrade_loses_no_job(machines: Machines):
    machines.follow("Upgrade")
    machines.wait_for()


def error_with(settings: dict[str, str]) -> type[Exception] | None:
    try:
        with AdminClient.from_config(settings):
            return None
    except (UnknownAuthority, WrongCredentials) as error:
        return type(error)


@pytest.mark.long
def test_rotations_lose_no_job_and_end_the_old_secrets(machines: Machines, tmp_path: Path):
    shop, admin = machines.settings(), machines.settings(ADMIN)
    old_authority = {"ssl.ca.location": shutil.copy(shop["ssl.ca.location"], tmp_path)}
    machines.follow("The password of a program")
    machines.follow("The password of admin")
    for root in machines.roots:
        block_until(lambda root=root: admin["sasl.password"] not in (root / ADMIN).read_text())
    block_until(lambda: error_with(shop) is error_with(admin) is WrongCredentials)
    machines.wait_for()

    before = set(machines.certificates())
    machines.follow("Certificates")
    block_until(lambda: before.isdisjoint(machines.certificates()))
    machines.follow("The authority")
    block_until(lambda: error_with(machines.settings() | old_authority) is UnknownAuthority)
    machines.wait_for()

    machines.follow("The cluster secret")  # All connections are new afterwards.
    machines.wait_for()


@pytest.mark.long
def test_the_secret_of_any_node_gives_admin_a_new_password(machines: Machines):
    files = "/var/lib/minikafka/security"
    for root in machines.roots:  # Two of them forward the request to the controller.
        options = f"--to {files} --cluster-secret-file {files}/cluster.secret"
        machines.run(f"minikafka user add admin {options}", root)
        block_until(lambda root=root: error_with(read_client_config(root / ADMIN)) is None)

"""Simulated machines that follow the manual block by block.

Each machine is a directory and a loopback address. Only the roots of paths, the addresses, the
ports and the owner of files differ from the page; `programs.py` stands in for ssh, systemd and pip.
"""

import os
import re
import shutil
import signal
import socket
import ssl
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from random import SystemRandom

import httpx
import pytest

from minikafka import read_client_config
from minikafka.testing.ports import ReservedPorts

from ..support import postgres
from ..support.checkout import ROOT
from ..support.postgres import Postgres
from ..support.waiting import DEADLINE_S, block_until
from . import programs

PAGE, OPERATIONS, UPGRADING, TROUBLESHOOTING = (
    (ROOT / f"docs/{name}.md").read_text()
    for name in ("production", "operations", "upgrading", "troubleshooting")
)
BLOCK = re.compile(r"(<!-- on each machine -->\n)?```\w+\n(?:# (/\S+)\n)?(.*?)```", re.DOTALL)
"""Groups: whether it is for each machine; the file, or nothing for commands; the text."""
PORTS = (9092, 9090, 9093, 9404, 9405, 9406, 8000)
PORT = re.compile(r"((?<=:)|(?<=--port ))\d{4,5}\b")
ADMIN = "var/lib/minikafka/security/client.properties"


def section(title: str, page: str = PAGE) -> str:
    """Return the text up to the next heading of the same or a higher level."""
    heading = re.search(rf"^(##+) {title}\n", page, re.MULTILINE)
    return re.split(rf"(?m)^#{{2,{len(heading[1])}}} ", page[heading.end() :])[0]


def need(program: str) -> str:
    return shutil.which(program) or pytest.skip(f"{program} is not installed")


class Machines:
    """The machines of the page; `first` is the root directory of 10.0.0.1."""

    def __init__(self, directory: Path, count: int, database: Postgres, umask: int) -> None:
        self.database, self._umask = database, umask
        self._reserved = ReservedPorts(20)
        # The lowest one comes first, because the control port is 10,000 higher.
        self.ports = dict(zip(PORTS, sorted(self._reserved.numbers), strict=False))
        self.ports[19092] = self.ports[9092] + 10_000
        random = SystemRandom()  # In a network of their own, the control ports are free.
        self.network = f"127.{random.randrange(1, 255)}.{random.randrange(255)}."
        self.roots = [directory / f"{self.network}{number + 1}" for number in range(count)]
        self.first, self._programs = self.roots[0], directory / "bin"
        self._exports = ""
        self.shop = self.first / "opt/shop"
        for root in self.roots:
            for folder in ("root", "usr/local/bin", "var/lib", "etc/prometheus", "opt"):
                (root / folder).mkdir(parents=True)
        for name in programs.NAMES:
            command = f"{sys.executable} -S {programs.__file__} {name}"
            programs.write_program(self._programs / name, command)
        self.install("shop", {"shop.py": Path(__file__).with_name("shop.py").read_text()})
        self.run("createdb shop")
        self.run_in_shop("import shop; shop.tables.create_all(shop.engine)")

    def install(self, project: str, files: dict[str, str]) -> None:
        """Put an application into /opt of the first machine."""
        programs.install_minikafka(self.first / "opt" / project / ".venv")
        for name, text in files.items():
            (path := self.first / "opt" / project / name).parent.mkdir(exist_ok=True)
            path.write_text(text)

    def follow(self, title: str, page: str = PAGE) -> None:
        """Create the files and run the commands of a section."""
        self.follow_text(section(title, page))

    def follow_text(self, page: str, roots: Sequence[Path] = ()) -> None:
        for is_for_each, file, text in BLOCK.findall(page):
            for root in self.roots if is_for_each else roots or [self.first]:
                if file:
                    self.write(root, file, text)
                else:
                    self.run(text, root)

    def run(self, commands: str, root: Path | None = None) -> str:
        """Type commands of the page on a machine, and return their output."""
        root = root or self.first
        if "export" in commands and ADMIN in commands:
            block_until((root / ADMIN).exists, self.logs)  # The reader waits for `ready`.
        script = self._local(self._exports + commands, root)
        path = f"{self._programs}:{root}/usr/local/bin:{postgres.programs()}:{os.environ['PATH']}"
        done = subprocess.run(
            ["sh", "-ec", script],
            cwd=ROOT,
            env=os.environ | self.database.environment | {"PATH": path, "MACHINE": str(root)},
            umask=self._umask,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=DEADLINE_S,
        )
        assert done.returncode == 0, f"{commands}{done.stdout}{done.stderr}{self.logs()}"
        self._exports += "".join(re.findall(r"(?m)^export .*\n", commands))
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
        path.chmod(0o666 & ~self._umask)

    def _local(self, text: str, root: Path) -> str:
        text = PORT.sub(lambda port: str(self.ports[int(port[0])]), text)
        text = text.replace("10.0.0.", self.network)
        text = text.replace("--chown=minikafka:", f"--chown={os.getuid()}:{os.getgid()}")
        return re.sub(r"(?<![\w/$])/(?=[a-z])", f"{root}/", text)

    def order(self, name: str) -> None:
        """Let the web application commit an order and its job."""

        def is_accepted() -> bool:
            url = f"http://127.0.0.1:{self.ports[8000]}/{name}"
            with suppress(httpx.ConnectError):
                return (
                    httpx.post(url, timeout=DEADLINE_S, trust_env=False)
                    .raise_for_status()
                    .is_success
                )
            return False

        block_until(is_accepted, self.logs)

    def column(self, query: str) -> list[str]:
        return self.run(f"psql shop -Atc '{query}'").split()

    def kill(self, unit: str, root: Path | None = None) -> None:
        pid_file = (root or self.first) / f"{unit}.pid"
        os.kill(int(pid_file.read_text()), signal.SIGKILL)
        block_until(lambda: not programs.is_running(pid_file))
        pid_file.unlink()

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
            connection = socket.create_connection((host, self.ports[9092]), DEADLINE_S)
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


@contextmanager
def new_machines(directory: Path, count: int = 1, umask: int = 0o027) -> Iterator[Machines]:
    """Yield machines that have only the application and its database; `umask` is root's."""
    if sys.platform != "linux":
        pytest.skip("the page is about Linux")
    need("rsync")
    own_umask = os.umask(0o022)  # For the directories that a real machine has already.
    try:
        with (
            postgres.running_postgres() as database,
            closing(Machines(directory, count, database, umask)) as machines,
        ):
            yield machines
    finally:
        os.umask(own_umask)

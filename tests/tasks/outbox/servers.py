"""The database servers of the tests, on 127.0.0.1. Each has a user `shop`."""

import getpass
import os
import re
import shutil
import subprocess
import tempfile
from contextlib import ExitStack
from pathlib import Path

import pytest
import sqlalchemy as sa

from minikafka.hosting.layout import HOST
from minikafka.testing.ports import ReservedPorts

from ...support.postgres import USER, running_postgres
from ...support.waiting import DEADLINE_S, block_until

BOUNCER = """
[databases]
postgres = host=127.0.0.1 port={server}
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = {port}
unix_socket_dir =
auth_type = trust
auth_file = users
pool_mode = transaction
min_pool_size = 3
server_round_robin = 1
server_login_retry = 0.1
"""


def run(url: sa.URL, *statements: str) -> None:
    with sa.create_engine(url, poolclass=sa.NullPool).begin() as connection:
        for each in statements:
            connection.exec_driver_sql(each)


def program(name: str, package: str) -> str:
    found = shutil.which(name) or shutil.which(name, path="/usr/sbin")
    return found or pytest.skip(f"{name} is not installed ({package})")


class Server:
    """A process with a directory and a port. `url` is for the application."""

    url: sa.URL
    admin_url: sa.URL
    _command: list[str]
    _user = None

    def __init__(self, stack: ExitStack) -> None:
        self._stack, self._ports = stack, ReservedPorts(1)
        self._directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        [self._port] = self._ports.numbers

    def start(self) -> None:
        def answers() -> bool:
            assert self._process.poll() is None, log.read_text()
            return bool(re.search("ready for connections|process up", log.read_text()))

        with (log := self._directory / "log").open("w") as output:
            self._process = subprocess.Popen(
                self._command, cwd=self._directory, user=self._user, stdout=output, stderr=output
            )
        self._stack.callback(self.kill)
        block_until(answers, log.read_text)

    def kill(self) -> None:
        self._process.kill()
        self._process.wait(DEADLINE_S)

    def restart(self) -> None:
        self.kill()
        self.start()


class PostgreSQL:
    def __init__(self, stack: ExitStack) -> None:
        self._server = server = stack.enter_context(running_postgres())
        self.admin_url = sa.make_url(f"postgresql+psycopg://postgres@{HOST}:{server.port}/postgres")
        self.url = self.admin_url.set(username="shop")
        users = "CREATE USER shop", "CREATE USER guest NOINHERIT IN ROLE shop"
        run(self.admin_url, *users, "GRANT ALL ON SCHEMA public TO shop")
        run(self.admin_url, "CREATE SCHEMA acme AUTHORIZATION shop")

    def restart(self) -> None:
        self._server.crash()
        self._server.start()


class PgBouncer(Server):
    """It gives each transaction another connection, as on a busy server."""

    _user = USER

    def __init__(self, stack: ExitStack, behind: PostgreSQL) -> None:
        self._command = [program("pgbouncer", "Debian: pgbouncer"), "ini"]
        super().__init__(stack)
        self.url, self.admin_url = behind.url.set(port=self._port), behind.admin_url
        (self._directory / "users").write_text('"shop" ""\n')
        (self._directory / "ini").write_text(
            BOUNCER.format(server=behind.url.port, port=self._port)
        )
        for path in (self._directory, *self._directory.iterdir()):
            path.chmod(0o755)
        self.start()


class MySQL(Server):
    """MariaDB, or the server that the variable MYSQLD names."""

    def __init__(self, stack: ExitStack, is_mariadb: bool) -> None:
        super().__init__(stack)
        common = ["--no-defaults", f"--datadir={self._directory}/data"]
        common += [f"--user={getpass.getuser()}", "--skip-name-resolve"]
        if is_mariadb:
            server = program("mariadbd", "Debian: mariadb-server-core")
            common += ["--innodb-log-file-size=8M"]
            install = ["mariadb-install-db", *common, "--auth-root-authentication-method=normal"]
        else:
            server = os.environ.get("MYSQLD") or pytest.skip("MYSQLD does not name MySQL's server")
            common += ["--innodb-redo-log-capacity=8M", "--loose-mysqlx=OFF", "--skip-log-bin"]
            install = [server, *common, "--initialize-insecure"]
        subprocess.run(install, check=True, capture_output=True)
        path = f"{self._directory}/socket"
        self._command = [server, *common, f"--bind-address={HOST}", f"--port={self._port}"]
        self._command += [f"--socket={path}", "--innodb-flush-log-at-trx-commit=2"]
        root = sa.make_url(f"mysql+pymysql://root@/?unix_socket={path}")
        self.start()
        run(root, f"CREATE USER shop@'{HOST}'")
        for name in "shop", "acme":
            run(root, f"CREATE DATABASE {name}", f"GRANT ALL ON {name}.* TO shop@'{HOST}'")
        self.admin_url = root.set(database="shop")
        self.url = sa.make_url(f"mysql+pymysql://shop@{HOST}:{self._port}/shop")


class SQLite:
    def __init__(self, directory: Path) -> None:
        self.url = self.admin_url = sa.make_url(f"sqlite:///{directory}/db")


class Servers(dict):
    """Starts each server at its first use."""

    def __init__(self, stack: ExitStack) -> None:
        self._stack = stack

    def __missing__(self, name: str):
        if name == "postgresql":
            self[name] = PostgreSQL(self._stack)
        elif name == "pgbouncer":
            self[name] = PgBouncer(self._stack, self["postgresql"])
        else:
            self[name] = MySQL(self._stack, name == "mariadb")
        return self[name]

    def find(self, name: str, directory: Path):
        """Return the server and the URL for SERVER+DRIVER."""
        kind, plus, driver = name.partition("+")
        server = SQLite(directory) if kind == "sqlite" else self[kind]
        return server, server.url.set(drivername=server.url.get_backend_name() + plus + driver)

"""Stands in for the programs that would change this machine: `programs.py NAME ARGUMENT...`.

A machine is a directory, named after its address; the variable MACHINE has the current one.
"""

import os
import re
import shlex
import signal
import subprocess
import sys
import time
from pathlib import Path

NAMES = ("ssh", "systemctl", "useradd", "python3", "runuser")


def write_program(path: Path, command: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f'#!/bin/sh\nexec {command} "$@"\n')
    path.chmod(0o755)


def install_minikafka(environment: Path) -> None:
    write_program(environment / "bin/minikafka", f"{sys.executable} -m minikafka.cli.main")
    write_program(environment / "bin/pip", "true")
    write_program(environment / "bin/python", sys.executable)


def is_running(pid_file: Path) -> bool:
    """A process that nobody has waited for counts as ended."""
    try:
        return Path(f"/proc/{pid_file.read_text()}/stat").read_text().rpartition(") ")[2][0] != "Z"
    except FileNotFoundError, ProcessLookupError:
        return False


def check_readable(machine: Path, text: str) -> None:
    """A service has its own account, so it needs the permissions of "others" for these paths."""
    for name in re.findall(rf"{re.escape(str(machine))}\S+", text):
        path = Path(name).resolve()
        for each in (path, *path.parents):
            needed = 0o001 if each.is_dir() else 0o004
            assert machine not in each.parents or each.stat().st_mode & needed, f"{each} is private"


def start(machine: Path, unit: str) -> None:
    """Run a unit without `Restart`, so that the test notices a process that exits."""
    lines = (machine / f"etc/systemd/system/{unit}.service").read_text().splitlines()
    keys = dict(line.split("=", 1) for line in lines if "=" in line)
    variables = {name: text for name, text in os.environ.items() if "CLIENT_CONFIG" not in name}
    check_readable(machine, keys["ExecStart"])
    if "LoadCredential" in keys:
        name, source = keys["LoadCredential"].split(":")
        check_readable(machine, Path(source).read_text())
        (credentials := machine / unit).mkdir(exist_ok=True)
        (credentials / name).write_bytes(Path(source).read_bytes())
        variables.update([keys["Environment"].replace("%d", str(credentials)).split("=")])
    with (machine / f"{unit}.log").open("a") as log:
        process = subprocess.Popen(
            shlex.split(keys["ExecStart"]),
            cwd=keys.get("WorkingDirectory", machine),
            env=variables,
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
        )
    (machine / f"{unit}.pid").write_text(str(process.pid))


def stop(machine: Path, unit: str) -> None:
    pid_file = machine / f"{unit}.pid"
    if not pid_file.exists():
        return
    assert is_running(pid_file), f"{unit} has exited by itself"
    os.kill(int(pid_file.read_text()), signal.SIGTERM)
    while is_running(pid_file):
        time.sleep(0.02)
    pid_file.unlink()


def main(machine: Path, arguments: list[str]) -> None:
    match arguments:
        case ["ssh", host, *command]:
            other = machine.with_name(host)
            assert other.is_dir(), host
            os.environ["MACHINE"] = str(other)
            os.execvp("sh", ["sh", "-c", " ".join(command).replace(str(machine), str(other))])
        case ["systemctl", "enable", "--now", unit]:
            start(machine, unit)
        case ["systemctl", "disable", "--now", unit]:
            stop(machine, unit)
        case ["systemctl", "start" | "stop" | "restart" as verb, *units]:
            for unit in units:
                if verb != "start":
                    stop(machine, unit)
                if verb != "stop":
                    start(machine, unit)
        case ["systemctl", "reload", "prometheus"]:
            check_readable(machine, " ".join(map(str, machine.glob("etc/prometheus/*"))))
        case ["runuser", "-u", "postgres", "--", *command]:
            os.execvp(command[0], command)
        case ["python3", "-m", "venv", path]:
            install_minikafka(Path(path))
        case ["python3", "-c", program]:
            os.execv(sys.executable, [sys.executable, "-c", program])
        case ["useradd", "--system", _]:
            pass
        case _:
            sys.exit(f"not simulated: {arguments}")


if __name__ == "__main__":
    main(Path(os.environ["MACHINE"]), sys.argv[1:])

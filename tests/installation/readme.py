"""Follow the README as a newcomer does: every command in order, in a fresh clone (`make readme`).

    ```sh        a server is left running in the first terminal, until the next one starts; other
                 commands are typed into the second terminal. Each node of a cluster gets its own
                 terminal. Node 1 is stopped before the records are read, and then started again
    ```bash      left out: these commands run the tests
    ```console   typed into the second terminal: each `$ ` line, and the output that it must have
    ```python    a program, run in the second terminal; if its first line is `# NAME.py`, it is
                 saved under this name, for a worker that runs until it has handled a record
    ```text      directly below a program, the output that it must have

The first block is pasted as a whole, and must end with the output below it.
The brokers use their default ports: 9092 to 9094 and 19092 to 19094 must be free.

At the end, a short `make burst` installs the clone for its developers. Another project installs it
with pip, and runs the example for pytest in docs/testing-with-minikafka.md.
"""

import os
import re
import signal
import subprocess
import sys
import tempfile
import threading
from pathlib import Path

ROOT = Path(__file__).parents[2]
BLOCK = re.compile(r"```(sh|console|python)\n(.*?)```", re.DOTALL)
COMMAND = re.compile(r"^\$ (.+)\n((?:(?!\$ ).*\n)*)", re.MULTILINE)
SERVERS = ("make run", "minikafka serve", "minikafka cluster")
NODE = re.compile(r"minikafka serve .*--nodes")
WORKER, HANDLED = "minikafka worker", "packed"
FILE_NAME = re.compile(r"# (\w+\.py)\n")
FIRST_SCREEN = re.compile(r"```sh\n([^`]*)```\n\n```text\n([^`]*)```")
DEADLINE_S = 300.0
END = "end of command"


class Terminal:
    """A shell that keeps its directory and environment from command to command."""

    def __init__(self, directory: Path) -> None:
        self._shell = subprocess.Popen(
            ["bash"],
            cwd=directory,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            process_group=0,
        )
        self._server = ""

    def run(self, command: str) -> str:
        """What the command prints; it must succeed."""
        self._type(f"{command}\necho {END} $?")
        lines = self._read(END)
        assert lines.pop() == f"{END} 0\n", f"{command} failed:\n{''.join(lines)}"
        return "".join(lines)

    def start(self, server: str, ready: str = "ready") -> None:
        """Return when the server says that it is ready."""
        self.launch(server)
        self.wait_until(ready)

    def launch(self, server: str) -> None:
        """Start a server, which may wait for others."""
        self._server = server
        self._type(f"{server} &")

    def wait_until(self, ready: str) -> None:
        """Return when the server prints this text."""
        self._read(ready)

    def stop(self) -> None:
        """End the server cleanly, as Ctrl-C does; make waits for it, and ends with the signal."""
        status = 128 + signal.SIGTERM if self._server.startswith("make") else 0
        self.run(f"kill $!; wait $!; [ $? = {status} ]")

    def close(self) -> None:
        """End the shell."""
        self._shell.communicate()

    def _type(self, text: str) -> None:
        assert self._shell.stdin is not None
        self._shell.stdin.write(f"{text}\n")
        self._shell.stdin.flush()

    def _read(self, last: str) -> list[str]:
        """The lines up to the one with this text."""
        give_up = threading.Timer(DEADLINE_S, self._shell.kill)
        give_up.start()
        lines: list[str] = []
        assert self._shell.stdout is not None
        for line in self._shell.stdout:
            lines.append(line)
            if last in line:
                give_up.cancel()
                return lines
        raise AssertionError(f"the shell ended: {''.join(lines)}")


def start_nodes(commands: list[str], clone: Path) -> list[Terminal]:
    """Start each node in a new terminal, and return when all are ready."""
    terminals = [Terminal(clone) for _ in commands]
    for terminal, command in zip(terminals, commands, strict=True):
        print(f"$ {command}", flush=True)
        terminal.run(". .venv/bin/activate")
        terminal.launch(command)
    for terminal in terminals:
        terminal.wait_until(" ready: ")
    return terminals


def check_plain_install(clone: Path) -> None:
    """Editors and type checkers search only Python's path, and run no import hook."""
    python = [clone / ".venv/bin/python", "-P"]
    search = "import importlib.machinery as m; print(m.PathFinder.find_spec('minikafka').origin)"
    found = subprocess.check_output([*python, "-c", search], text=True)
    assert Path(found.strip()).with_name("py.typed").is_file(), found
    assert b"minikafka" in subprocess.check_output([*python, "-m", "minikafka", "--version"])


def check_install_by_make(clone: Path) -> None:
    """Programs and type checkers read the clone itself, and no symbolic link forms a loop."""
    program = "import minikafka; print(minikafka.__file__)"
    found = subprocess.check_output([clone / ".venv/bin/python", "-P", "-c", program], text=True)
    assert Path(found.strip()).samefile(clone / "__init__.py"), found
    (stubs,) = clone.glob(".venv/lib/python*/site-packages/minikafka-stubs")
    assert (stubs / "client/producer.py").samefile(clone / "client/producer.py")
    assert (stubs / "sync.py").samefile(clone / "sync.py")
    for link in filter(Path.is_symlink, clone.rglob("*")):
        assert link.resolve() not in link.parents, link


def check_make_after_pip(clone: Path) -> None:
    """`make` notices that pip has replaced its editable install by a copy, which pytest has run."""
    pip = [clone / ".venv/bin/pip", "install", "--quiet", "--disable-pip-version-check"]
    subprocess.run([*pip, clone, "pytest"], check=True, timeout=DEADLINE_S)
    pytest = [clone / ".venv/bin/pytest", "--version", "--version"]
    writing = os.environ | {"PYTHONDONTWRITEBYTECODE": ""}
    subprocess.run(pytest, cwd=clone.parent, env=writing, check=True, timeout=DEADLINE_S)
    assert any(clone.glob(".venv/lib/python*/site-packages/minikafka/__pycache__/*-pytest-*"))
    subprocess.run(["make", "install"], cwd=clone, check=True, timeout=DEADLINE_S)
    check_install_by_make(clone)


def follow(text: str, directory: Path) -> None:
    """Run every block of the README."""
    subprocess.run(["git", "clone", "--quiet", ROOT, directory / "minikafka"], check=True)
    first = Terminal(directory / "minikafka")
    second = Terminal(directory / "minikafka")
    is_serving = False
    nodes: list[Terminal] = []
    screen = FIRST_SCREEN.match(text, text.index("```"))
    assert screen, "the first block has no output"
    output = first.run(f"{{ {screen[1]}}} < /dev/null")
    assert output.endswith(screen[2]), output
    check_plain_install(directory / "minikafka")
    for kind, block in BLOCK.findall(text, screen.end()):
        if nodes and NODE.match(block):
            nodes[0].start(block.strip(), " ready: ")
            continue
        if NODE.match(block):
            first.stop()
            is_serving = False
            nodes = start_nodes(block.splitlines(), directory / "minikafka")
            continue
        if kind == "sh":
            for command in block.splitlines():
                print(f"$ {command}", flush=True)
                if command.startswith(SERVERS):
                    if is_serving:
                        first.stop()
                    first.start(command)
                    is_serving = True
                elif command.startswith(WORKER):
                    second.start(command, HANDLED)
                    second.stop()
                elif nodes and command.startswith("minikafka consume"):
                    nodes[0].stop()
                    assert second.run(command) == "apples\n"
                else:
                    second.run(command)
            continue
        if kind == "python" and (name := FILE_NAME.match(block)):
            folder = Path(second.run("pwd").strip())
            assert not (folder / ".git").exists(), "the reader is still in the clone"
            (folder / name[1]).write_text(block)
            continue
        if kind == "python":
            output = second.run(f"python - <<'END OF PROGRAM'\n{block}\nEND OF PROGRAM")
            assert output, f"prints nothing:\n{block}"
            if f"{block}```\n\n```text" in text:
                assert f"```text\n{output}```" in text, output
            print(output, end="", flush=True)
            continue
        for command, expected in COMMAND.findall(block):
            print(f"$ {command}", flush=True)
            output = second.run(command)
            assert sorted(output.splitlines()) == sorted(expected.splitlines()), output
    if is_serving:
        first.stop()
    for terminal in nodes:
        terminal.stop()
    first.run('make burst ARGS="--rate 500 --seconds 1"')
    check_install_by_make(directory / "minikafka")
    check_make_after_pip(directory / "minikafka")
    for terminal in (first, second, *nodes):
        terminal.close()


def test_another_project(directory: Path) -> None:
    """Run the first test of the page about tests, in a project that installs the clone."""
    page = (ROOT / "docs/testing-with-minikafka.md").read_text()
    kind, program = BLOCK.search(page, page.index("\n## pytest\n")).groups()
    assert kind == "python"
    project = directory / "project"
    project.mkdir()
    (project / "test_orders.py").write_text(program)
    # What an earlier build has left in the clone must not be installed.
    (directory / "minikafka/build/lib/minikafka/removed.py").touch()
    python = project / ".venv/bin/python"
    install = [python, "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "pytest"]
    for command in (
        [sys.executable, "-m", "venv", ".venv"],
        [*install, directory / "minikafka"],
        [python, "-m", "pytest"],
    ):
        subprocess.run(command, cwd=project, check=True, timeout=DEADLINE_S)
    (installed,) = project.glob(".venv/lib/python*/site-packages/minikafka")
    assert not (installed / "removed.py").exists()


def main() -> None:
    """Follow the README in a temporary folder."""
    with tempfile.TemporaryDirectory() as directory:
        follow((ROOT / "README.md").read_text(), Path(directory))
        test_another_project(Path(directory))
    print("every command of the README works")


if __name__ == "__main__":
    sys.exit(main())

"""Shell completion of commands, options, and the names of topics and groups."""

import os
import select
import shutil
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from minikafka.cli import main
from minikafka.cli.terminal import completion
from minikafka.testing.broker import Broker

from ...support.commands import Command, read_output
from ...support.waiting import block_until

type Completed = Callable[[str, str], list[str]]


@pytest.fixture
def completed(monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]) -> Completed:
    """Return a function that returns bash's suggestions for the last word of a line."""
    monkeypatch.setattr(completion, "TIMEOUT_MS", 30_000)

    def complete(line: str, bootstrap: str) -> list[str]:
        read_output(capfd)
        with monkeypatch.context() as patch:
            patch.setenv("_MINIKAFKA_COMPLETE", "bash_complete")
            patch.setenv("COMP_LINE", line)
            patch.setenv("COMP_END", line.rpartition(" ")[2])
            patch.setenv("MINIKAFKA_BOOTSTRAP", bootstrap)
            assert main.run([]) == 0
        return [each.partition(",")[2] for each in read_output(capfd)[0].splitlines() if each]

    return complete


def test_the_cluster_provides_the_names(
    on_broker: Command, shared_broker: Broker, completed: Completed
):
    on_broker("topic", "create", "completed-topic")
    on_broker("consume", "completed-topic", "--group", "completed-group", "--exit-at-end")
    bootstrap = shared_broker.bootstrap_servers
    assert completed("minikafka topic describe completed-", bootstrap) == ["completed-topic"]
    assert completed("minikafka produce completed-", bootstrap) == ["completed-topic"]
    assert completed("minikafka group describe completed-", bootstrap) == ["completed-group"]
    assert completed("minikafka consume x --group completed-", bootstrap) == ["completed-group"]


@pytest.mark.parametrize(
    ("line", "offers"),
    [("minikafka clus", ["cluster", "cluster-info"]), ("minikafka topic describe x", [])],
)
def test_only_commands_are_completed_without_a_cluster(
    completed: Completed, line: str, offers: list[str]
):
    assert completed(line, "127.0.0.1:1") == offers


NAMES = {
    "a": "a;touch marker",
    "b": "b$(touch marker)`touch marker`",
    "c": "c'\" \\' ;touch marker;!!'",
    "d": "d,e:f=g *",
}
SHELLS = {
    "bash": ("--norc -i", 'eval "$(_MINIKAFKA_COMPLETE=bash_source minikafka)"'),
    "zsh": (
        "-f -i",
        'autoload compinit; compinit -uD; eval "$(_MINIKAFKA_COMPLETE=zsh_source minikafka)"',
    ),
    "fish": ("--no-config -i", "_MINIKAFKA_COMPLETE=fish_source minikafka | source"),
}
PROGRAM = f"""#!{sys.executable}
import os, sys
if "_MINIKAFKA_COMPLETE" in os.environ:
    from minikafka.cli import main
    from minikafka.cli.terminal import completion
    completion.TIMEOUT_MS = 30_000
    main.main()
with open("calls", "a") as calls:
    print(sys.argv[1:], file=calls)
"""


@pytest.mark.posix
@pytest.mark.long_except("bash")
@pytest.mark.parametrize("shell", SHELLS)
def test_a_completed_name_is_one_argument(on_broker: Command, tmp_path: Path, shell: str):
    if shutil.which(shell) is None:
        pytest.skip(f"{shell} is not installed")
    on_broker("topic", "create", "tab")
    for name in NAMES.values():
        on_broker("group", "reset-offsets", f"tab-{name}", "--topic", "tab", "--to", "end")
    (tmp_path / "minikafka").write_text(PROGRAM)
    (tmp_path / "minikafka").chmod(0o755)
    (calls := tmp_path / "calls").touch()
    flags, set_up = SHELLS[shell]
    path = f"{tmp_path}{os.pathsep}{os.environ['PATH']}"
    environment = os.environ | {"PATH": path, "HOME": str(tmp_path), "TERM": "xterm"}
    keyboard, terminal = os.openpty()

    def call_for(keys: str) -> str:
        def has_run() -> str:
            while select.select([keyboard], [], [], 0)[0]:
                os.read(keyboard, 65536)
            return calls.read_text()

        calls.write_text("")
        os.write(keyboard, f"{keys}\n".encode())
        block_until(has_run)
        return calls.read_text().strip()

    login = f"import os, sys; os.login_tty({terminal}); os.execvp(sys.argv[1], sys.argv[1:])"
    arguments = [sys.executable, "-c", login, shell, *flags.split()]
    with subprocess.Popen(arguments, cwd=tmp_path, env=environment, pass_fds=[terminal]) as process:
        try:
            call_for(f"{set_up}; minikafka")
            for typed in ("tab-a", "tab-b", "tab-c", "tab-d,e:", "'tab-c", '"tab-b', '"tab-c'):
                expected = ["group", "describe", "tab-" + NAMES[typed.partition("-")[2][0]]]
                assert call_for(f"minikafka group describe {typed}\t") == str(expected)
        finally:
            process.kill()
            os.close(keyboard)
            os.close(terminal)
    assert not (tmp_path / "marker").exists()


def test_a_shell_without_safe_completion_is_refused(minikafka: Command, monkeypatch):
    monkeypatch.setenv("_MINIKAFKA_COMPLETE", "powershell_source")
    assert minikafka()[:2] == (2, "")

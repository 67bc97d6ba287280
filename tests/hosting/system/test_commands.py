"""Commands and workers behave alike on all systems: text, pipes, wildcards and Ctrl-C."""

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import click
import pytest

from minikafka.cli.main import COMMANDS, cli, run
from minikafka.hosting.system.processes import running_command
from minikafka.hosting.system.terminal import shell_export, shell_join
from minikafka.testing import Broker

from ...support.console import Console
from ...support.waiting import DEADLINE_S

pytestmark = pytest.mark.slow
on_windows = pytest.mark.skipif(sys.platform != "win32", reason="needs Windows")

MINIKAFKA = [sys.executable, "-Pm", "minikafka.cli.main"]
APP = """
import os, time
from minikafka.tasks import Queue

mail = Queue(os.path.basename(os.getcwd()))

@mail.task
def greet(name):
    print("hello", name)
    while not os.path.exists("go"):
        time.sleep(0.01)
    print("bye", name)

greet.schedule(cron="0 6 29 2 *", timezone="Asia/Seoul", args=["nobody"])
"""


@pytest.fixture(autouse=True)
def place(shared_broker: Broker, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("MINIKAFKA_BOOTSTRAP", shared_broker.bootstrap_servers)
    monkeypatch.chdir(tmp_path)


def minikafka(*arguments: str, stdin: bytes = b"") -> subprocess.CompletedProcess[bytes]:
    return subprocess.run([*MINIKAFKA, *arguments], input=stdin, capture_output=True)


def all_commands() -> Iterator[list[str]]:
    for name in COMMANDS:
        yield [name]
        group = cli.get_command(context := click.Context(cli), name)
        if isinstance(group, click.Group):
            yield from ([name, each] for each in group.list_commands(context))


def test_every_command_has_help():
    assert [each for each in [[], *all_commands()] if run([*each, "--help"])] == []


def test_pipes_keep_all_bytes_and_only_file_names_have_wildcards(shared_broker):
    Path("a file").touch()
    lines = "사과*a\x1ab\n".encode() * 1000
    assert minikafka("produce", "fruit", "--key-delimiter", "*", stdin=lines).returncode == 0
    assert minikafka("consume", "fruit", "--exit-at-end", "--format", r"%k*%v\n").stdout == lines
    dump = minikafka("log", "dump", "--records", f"{shared_broker.data_dir}/fruit-0/*.log")
    assert ("사과".encode() in dump.stdout) == (os.name == "nt")  # Elsewhere, the shell expands it.


def test_json_in_a_pipe_survives_the_code_page_of_powershell(shared_broker):
    shared_broker.produce("saved", value := "café 사과 🍎")
    saved = minikafka("consume", "saved", "-o", "json", "--exit-at-end").stdout
    assert json.loads(saved)["value"] == value
    assert saved.isascii() == (os.name == "nt")


def test_produce_ends_at_ctrl_c_and_consume_with_its_reader():
    assert run(["topic", "create", "typed"]) == 0
    with (
        Console([*MINIKAFKA, "produce", "typed"]) as producer,
        Console([*MINIKAFKA, "consume", "typed"]) as consumer,
    ):
        print("배", file=producer.stdin, flush=True)
        consumer.read_until("배")
        assert consumer.stdout is not None
        consumer.stdout.close()
        assert consumer.wait(DEADLINE_S) == 0
        producer.press_ctrl_c()
        assert producer.finish() == 130, producer.output


@pytest.mark.posix
@pytest.mark.parametrize("closing", ["<&-", ">&-", "2>&-", "<&- >&- 2>&-"])
def test_a_closed_stream_is_like_the_null_device(closing, tmp_path):
    def without_streams(*arguments):
        command = ["sh", "-c", f'exec "$@" {closing}', "sh", *MINIKAFKA, *arguments]
        return subprocess.run(command, input=b"a\n", capture_output=True, timeout=DEADLINE_S)

    topic = tmp_path.name
    assert without_streams("topic", "create", topic).returncode == 0
    assert without_streams("produce", topic).returncode == 0
    read = without_streams("consume", topic, "--exit-at-end")
    assert (read.returncode, read.stdout) == (0, b"a\n" if closing == "2>&-" else b"")
    stored = minikafka("consume", topic, "--exit-at-end").stdout
    assert stored == (b"" if "<" in closing else b"a\n")
    assert without_streams("run", "--", "sh", "-c", "true <&0 && echo && echo >&2").returncode == 0


def test_a_write_to_a_closed_pipe_is_no_error():
    with Console([*MINIKAFKA, "api"]) as command:
        assert command.stdout is not None
        command.stdout.close()
        assert command.wait(DEADLINE_S) == 0


@pytest.mark.parametrize("option", ["--threads", "--processes"])
def test_a_worker_finishes_its_job_after_ctrl_c(option):
    Path("app.py").write_text(APP)
    subprocess.run([sys.executable, "-c", "import app; app.greet.enqueue('민수')"], check=True)
    with Console([*MINIKAFKA, "worker", "app:mail", option, "1"]) as worker:
        worker.read_until("hello 민수")
        worker.press_ctrl_c()
        worker.read_until("stopping")
        Path("go").touch()
        assert worker.finish() == 0, worker.output
    assert "bye 민수" in worker.output
    assert "Traceback" not in worker.output


@on_windows
@pytest.mark.parametrize(("name", "file"), [("./gradlew", "gradlew.bat"), ("npm", "bin/npm.cmd")])
def test_a_batch_file_wins_over_the_shell_script_beside_it(name, file, monkeypatch):
    os.mkdir("bin")
    monkeypatch.setenv("PATH", os.path.abspath("bin"), prepend=os.pathsep)
    Path(file).write_text("@exit 7")
    Path(file).with_suffix("").write_text("#!/bin/sh")
    with running_command([name], os.environ) as process:
        assert process.wait(DEADLINE_S) == 7


@on_windows
def test_reload_is_refused_in_one_line(capsys):
    assert run(["worker", "app:mail", "--reload"]) == 1
    assert len(capsys.readouterr().err.splitlines()) == 1


@on_windows
def test_doctor_reports_a_missing_drive():
    drive = next(f"{each}:/" for each in "QRSTUV" if not os.path.exists(f"{each}:/"))
    assert run(["doctor", "--data-dir", f"{drive}data"]) == 1


@on_windows
def test_printed_commands_suit_powershell():
    command = [r"C:\it's mine\python.exe", "-m", r"C:\a", "a,b", "@1", "$x", "-Da.b"]
    assert shell_join(command) == r"& 'C:\it''s mine\python.exe' -m C:\a 'a,b' '@1' '$x' '-Da.b'"
    assert shell_export("A", "b") == "$env:A = 'b'"

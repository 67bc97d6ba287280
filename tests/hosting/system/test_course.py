"""The course's checks, exercises and labs work alike on all systems."""

import contextlib
import socket
import subprocess
import sys
import threading
from pathlib import Path

import pytest

from minikafka.tutorials import small_broker
from minikafka.tutorials.checks import functions, loops, programs
from minikafka.tutorials.checks.check import check
from minikafka.tutorials.checks.missing import Missing
from minikafka.tutorials.labs.load_levelling import Plan, Run
from minikafka.tutorials.support import workshop
from minikafka.tutorials.support.stages import stage

from ...support.console import Console
from ...support.waiting import DEADLINE_S

GREEDY_ANSWER = """\
import time
from minikafka.tutorials.support.workshop import check
def split_frames(data):
    messages = [b"x" * 1_000_000 for _ in range(150)]; time.sleep(60)
check("4.1", split_frames)
"""
SILENT_BROKER = """\
import socket, sys, threading
def metadata(): report = socket.create_connection({address}); threading.Event().wait()
server = socket.create_server(("127.0.0.1", int(sys.argv[1])))
metadata()
"""


@pytest.fixture
def file(tmp_path: Path) -> Path:
    (tmp_path / "내 강의").mkdir()
    return tmp_path / "내 강의" / "my_broker.py"


@pytest.fixture
def reports(file: Path):
    """Write a broker that connects to the returned socket, and then hangs in line 2."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(DEADLINE_S)
        file.write_text(SILENT_BROKER.format(address=server.getsockname()), encoding="utf-8")
        yield server


@pytest.mark.slow
@pytest.mark.parametrize("chapter", [3, 5])
def test_a_finished_broker_passes(chapter: int, file: Path):
    file.write_text(stage(chapter), encoding="utf-8")
    assert list(check(chapter, file))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("chapter", "line"), [(1, "while True: pass"), (1, "sum(iter(int, 1))"), (4, "사과")]
)
def test_a_hang_or_an_error_gets_its_line(chapter: int, line: str, file: Path, monkeypatch):
    monkeypatch.setattr(functions, "TIMEOUT_S", 2.0)
    file.write_text(f"\n{line}\n", encoding="utf-8")
    with pytest.raises(Missing) as raised:
        list(check(chapter, file))
    assert "line 2" in raised.value.hint


@pytest.mark.slow
def test_a_broker_that_hangs_gets_its_line(file: Path, reports: socket.socket):
    with programs.ReaderBroker(file, file.parent) as broker, reports.accept()[0]:
        assert "line 2" in broker.stop_and_explain("")


@pytest.mark.slow
def test_ctrl_c_ends_a_check_and_its_broker(file: Path, reports: socket.socket):
    command = [sys.executable, "-Pm", "minikafka.cli.main", "tutorial", "check", "4", file]
    with Console(command) as program, reports.accept()[0] as broker:
        program.press_ctrl_c()
        assert program.finish() == 130, program.output
        broker.settimeout(DEADLINE_S)
        with contextlib.suppress(ConnectionResetError):
            assert broker.recv(1) == b""


def test_an_exercise_that_waits_gets_its_line_and_does_not_continue(capsys, monkeypatch):
    monkeypatch.setattr(workshop, "EXERCISE_LIMIT_S", 0.5)
    released, threads = threading.Event(), []

    def answer(*_):
        threads.append(threading.current_thread())
        released.wait()
        threads.clear()

    workshop.check("11.1", answer)
    assert str(answer.__code__.co_firstlineno + 2) in capsys.readouterr().out
    released.set()
    threads[0].join(DEADLINE_S)
    assert [each.is_alive() for each in threads] == [False]


@pytest.mark.slow
def test_an_exercise_that_fills_the_memory_is_stopped():
    """It needs a new process, because macOS reports the most memory that a process has used."""
    done = subprocess.run(
        [sys.executable, "-Pc", GREEDY_ANSWER], capture_output=True, text=True, timeout=DEADLINE_S
    )
    assert loops.fills_memory(4).summary() in done.stdout


def test_a_file_with_the_line_ends_of_windows_needs_no_copy(file: Path, monkeypatch):
    monkeypatch.chdir(file.parent)
    file.write_text(stage(1), encoding="utf-8", newline="\r\n")
    workshop.finish_chapter(1)
    assert [*file.parent.iterdir()] == [file]


def test_producers_get_different_ids_within_one_step_of_the_clock(monkeypatch):
    monkeypatch.setattr("time.time_ns", lambda: 1)
    first, second = (small_broker.init_producer_id(small_broker.Fields()) for _ in range(2))
    assert first.id != second.id


@pytest.mark.slow
async def test_the_experiment_of_chapter_11_runs(file: Path):
    plan = Plan(rate=50, seconds=0.2, timeout_s=DEADLINE_S)
    report = await Run(plan, "direct", "", file.parent, lambda *_: None).measure()
    assert report.account.answered == plan.count

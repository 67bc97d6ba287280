"""Handlers: plain or async, and in their own process with exceptions, timeouts and exits."""

import asyncio
import contextlib
import functools
import multiprocessing
import os
import pickle
import re
import select
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from unittest import mock

import pytest

from minikafka import ConsumerRecord, Processes
from minikafka.client.network.retry_log import RetryLog
from minikafka.hosting.callables import is_async
from minikafka.hosting.failure_report import report_of
from minikafka.tests.worker.worker_handlers import (
    NeverArrives,
    block_the_loop,
    delegate,
    hold_the_gil,
    interrupt_program,
    leave_a_child,
    lose_lifespan,
    misbehave,
    note_later,
    raise_known_brokers,
)
from minikafka.worker.calls import HandlerCall
from minikafka.worker.child_monitor import NO_STACK
from minikafka.worker.handler import (
    CannotStartHandler,
    HandlerDied,
    HandlerFailed,
    HandlerTimeout,
    NotStarted,
)
from minikafka.worker.handler_process import HandlerProcess, require_picklable
from minikafka.worker.in_flight import Work
from minikafka.worker.lifespan_state import LifespanState
from minikafka.worker.runners import make_runner

from ..support.waiting import block_until

pytestmark = pytest.mark.slow


def record(value: bytes, key: Any = None) -> ConsumerRecord:
    return ConsumerRecord("t", 0, 1, -1, 0, key, value, (), 0)


@pytest.fixture
def process() -> Iterator[HandlerProcess]:
    process = HandlerProcess(misbehave, None)
    yield process
    process.close()


def lines(path: Path) -> list[list[str]]:
    return [line.split() for line in path.read_text().splitlines()]


def test_the_handler_runs_in_one_other_process(process, tmp_path):
    for value in (b"1", b"2"):
        process(record(value, os.fspath(tmp_path / "notes")))
    (first, pid), (second, same_pid) = lines(tmp_path / "notes")
    assert (first, second) == ("1", "2")
    assert pid == same_pid != str(os.getpid())


def test_a_child_learns_the_brokers_that_its_worker_knows():
    client = RetryLog(lambda: 0, [("bootstrap", 9092)])
    with contextlib.closing(HandlerProcess(raise_known_brokers, None)) as process:
        for host in ("first", "moved"):
            client.note_brokers({2: (host, 9092)})
            with pytest.raises(Exception, match=f"'{host}', 9092"):
                process(record(b""))
    client.close()


def test_an_exception_is_raised_with_its_traceback(process):
    with pytest.raises(HandlerFailed, match="ValueError: as it was told") as failure:
        process(record(b"raise"))
    assert "in misbehave" in failure.value.__notes__[0]
    assert report_of(failure.value) == ("ValueError: as it was told", failure.value.__notes__[0])
    with pytest.raises(HandlerFailed, match="Mute"):
        process(record(b"halt"))


@pytest.mark.long_except("kill")
@pytest.mark.parametrize(
    ("value", "how"), [(b"kill", "signal 9"), (b"exit", "exit status 3")], ids=["kill", "exit"]
)
def test_a_process_that_exits_is_replaced(process, tmp_path, value, how):
    with pytest.raises(HandlerDied, match=how):
        process(record(value))
    process(record(b"1", os.fspath(tmp_path / "notes")))
    assert lines(tmp_path / "notes")


def test_a_process_that_exits_while_idle_is_replaced(process, tmp_path):
    for value in (b"1", b"2", b"3"):
        process(record(value, os.fspath(tmp_path / "notes")))
        os.kill(int(lines(tmp_path / "notes")[-1][1]), signal.SIGKILL)
        assert process._child is not None
        process._child[0].join(20)
    assert [value for value, _ in lines(tmp_path / "notes")] == ["1", "2", "3"]


def test_a_handler_finishes_its_record_after_sigterm(process, tmp_path):
    """As when systemd stops a service: it sends the signal to the parent and to its children."""
    process(record(b"terminate", os.fspath(tmp_path / "notes")))
    assert lines(tmp_path / "notes")


def test_a_program_ends_although_a_handler_hangs():
    code = """if __name__ == "__main__":
        import threading
        from minikafka import ConsumerRecord
        from minikafka.worker.handler_process import HandlerProcess
        from minikafka.tests.worker.worker_handlers import misbehave
        process = HandlerProcess(misbehave, None)
        record = ConsumerRecord("t", 0, 1, -1, 0, None, b"hang", (), 0)
        threading.Thread(target=process, args=[record], daemon=True).start()
    """
    subprocess.run([sys.executable, "-c", code], check=True, timeout=60)


def test_a_handler_that_hangs_is_killed(tmp_path):
    process = HandlerProcess(misbehave, 0.5)
    try:
        with pytest.raises(HandlerTimeout, match=r"after 0\.5 s"):
            process(record(b"hang"))
        process(record(b"1", os.fspath(tmp_path / "notes")))
    finally:
        process.close()
    assert lines(tmp_path / "notes")


def test_a_handler_can_have_children(tmp_path):
    process = HandlerProcess(delegate, 60)
    for method in (b"fork", b"spawn"):
        process(record(method, os.fspath(tmp_path / "notes")))
    process.close()
    assert [method for method, _ in lines(tmp_path / "notes")] == ["fork", "spawn"]


def test_a_program_of_a_handler_can_be_interrupted():
    with contextlib.closing(HandlerProcess(interrupt_program, 60, needs_results=True)) as process:
        assert process(record(b"")) == -signal.SIGINT


def test_a_program_of_a_handler_can_use_the_terminal():
    code = """if __name__ == "__main__":
        import fcntl, termios
        from minikafka.worker.handler_process import HandlerProcess
        from minikafka.tests.worker.worker_handlers import use_terminal
        fcntl.ioctl(0, termios.TIOCSCTTY, 0)
        HandlerProcess(use_terminal, 30)(None)
    """
    outside, terminal = os.openpty()
    with open(outside, "rb"), open(terminal, "rb"):
        command = [sys.executable, "-c", code]
        subprocess.run(command, stdin=terminal, start_new_session=True, check=True, timeout=60)


class Fifo:
    """Tells when the child of the handler `leave_a_child` has started, and when it has ended."""

    def __init__(self, path: Path) -> None:
        os.mkfifo(path)
        self.path = os.fspath(path)
        self.descriptor = os.open(path, os.O_RDONLY | os.O_NONBLOCK)

    def read(self) -> bytes:
        assert select.select([self.descriptor], [], [], 60)[0]
        return os.read(self.descriptor, 100)


@pytest.fixture
def fifo(tmp_path) -> Iterator[Fifo]:
    fifo = Fifo(tmp_path / "fifo")
    yield fifo
    os.close(fifo.descriptor)


def test_a_timeout_ends_the_children_of_a_handler(fifo):
    process = HandlerProcess(leave_a_child, 0.2)
    while not select.select([fifo.descriptor], [], [], 0)[0]:  # The timeout may come too early.
        with pytest.raises(HandlerTimeout):
            process(record(b"hang", fifo.path))
    assert b"" in (fifo.read(), fifo.read())


def test_a_handler_gets_no_further_time_after_its_timeout(fifo):
    waiting = mock.patch("minikafka.worker.handler_process.wait", return_value=[])
    with waiting as wait, pytest.raises(HandlerTimeout):
        HandlerProcess(leave_a_child, 0.01)(record(b"hang", fifo.path))
    wait.assert_called_once_with(mock.ANY, 0)


def test_a_crash_ends_the_children_of_a_handler(fifo, monkeypatch):
    monkeypatch.setattr("minikafka.worker.handler_process.CRASH_TIMEOUT_S", 0.1)
    with pytest.raises(HandlerDied, match="signal 9"):
        HandlerProcess(leave_a_child, None)(record(b"kill", fifo.path))
    assert (fifo.read(), fifo.read()) == (b"started", b"")


@pytest.mark.slow
async def test_close_ends_a_running_handler_and_its_children(fifo):
    runner = make_runner(Processes(1), leave_a_child, None, pytest.fail)
    runner.run(Work(record(b"hang", fifo.path), 0))
    assert fifo.read() == b"started"
    await runner.close()
    assert fifo.read() == b""


def test_a_handler_and_its_children_end_when_the_worker_is_killed(fifo):
    code = f"""if __name__ == "__main__":
        from minikafka import ConsumerRecord
        from minikafka.worker.handler_process import HandlerProcess
        from minikafka.tests.worker.worker_handlers import leave_a_child
        record = ConsumerRecord("t", 0, 1, -1, 0, {fifo.path!r}, b"hang", (), 0)
        HandlerProcess(leave_a_child, None)(record)
    """
    with subprocess.Popen([sys.executable, "-c", code]) as worker:
        try:
            assert fifo.read() == b"started"
        finally:
            worker.kill()
    assert fifo.read() == b""


def test_a_handler_that_can_no_longer_be_pickled_is_not_the_records_fault():
    with pytest.raises(CannotStartHandler):
        HandlerProcess(lambda record: None, None)(record(b"1"))


def test_a_record_that_cannot_be_pickled_raises(process):
    with pytest.raises(pickle.PicklingError):
        process(record(b"1", lambda: None))


def test_an_async_handler_runs_in_a_process(tmp_path):
    process = HandlerProcess(note_later, None)
    process(record(b"1", os.fspath(tmp_path / "notes")))
    process.close()
    assert lines(tmp_path / "notes")


def test_a_process_that_cannot_start_is_not_the_records_fault():
    process = HandlerProcess(NeverArrives(), None)
    with pytest.raises(CannotStartHandler, match="3 times"):
        process(record(b"1"))
    process.close()


def test_a_daemon_process_cannot_start_a_handler_process(monkeypatch):
    monkeypatch.setattr(multiprocessing.current_process(), "_config", {"daemon": True})
    process = HandlerProcess(misbehave, None)
    with pytest.raises(CannotStartHandler, match="daemonic"):
        process(record(b"1"))


def test_a_handler_that_cannot_be_imported_is_refused():
    with pytest.raises(TypeError, match="lambda"):
        require_picklable(lambda record: None)
    require_picklable(misbehave)


RECORD = ConsumerRecord("t", 0, 1, -1, 0, None, b"v", (), 0)
LOOPS: list[asyncio.AbstractEventLoop] = []


def plain(record: ConsumerRecord) -> None:
    assert record is RECORD


async def waits(record: ConsumerRecord) -> None:
    assert record is RECORD
    await asyncio.sleep(0)
    LOOPS.append(asyncio.get_running_loop())


async def with_more(_: str, record: ConsumerRecord) -> None:
    await waits(record)


class Plain:
    def __call__(self, record: ConsumerRecord) -> None:
        plain(record)


class Waits:
    async def __call__(self, record: ConsumerRecord) -> None:
        await waits(record)


@pytest.mark.parametrize(
    ("handler", "expected"),
    [
        (plain, False),
        (waits, True),
        (functools.partial(with_more, "more"), True),
        (Plain(), False),
        (Waits(), True),
    ],
)
def test_async_handlers_are_recognised_and_run_in_one_loop(handler, expected):
    assert is_async(handler) == expected
    call = HandlerCall(handler)
    LOOPS.clear()
    call(RECORD)
    call(RECORD)
    call.close()
    assert len(LOOPS) == 2 * expected
    assert len(set(LOOPS)) == expected
    assert all(loop.is_closed() for loop in LOOPS)


def test_importing_the_worker_does_not_import_multiprocessing():
    code = "import sys; from minikafka import Worker; sys.exit('multiprocessing' in sys.modules)"
    subprocess.run([sys.executable, "-c", code], check=True, timeout=60)


def test_an_abandoned_child_that_has_made_its_last_call_gets_no_successor(tmp_path):
    with contextlib.closing(HandlerProcess(misbehave, None, max_calls=1)) as process:
        process(record(b"1", os.fspath(tmp_path / "notes")))
        process.abandon()
        process.prepare_next()
        assert process._child is None


def test_a_timeout_has_the_stack_of_an_async_handler_that_blocks():
    with pytest.raises(HandlerTimeout) as failure:
        HandlerProcess(block_the_loop, 0.5)(record(b"hang"))
    functions = re.findall(r", in (\w+)", failure.value.__notes__[0])
    assert functions[:2] == ["block_the_loop", "misbehave"]


def test_a_handler_that_holds_the_gil_times_out_without_a_stack():
    with pytest.raises(HandlerTimeout) as failure:
        HandlerProcess(hold_the_gil, 0.5)(RECORD)
    assert failure.value.__notes__ == [NO_STACK]


def test_a_child_that_has_exited_is_not_suspected_of_holding_the_gil(process):
    process._child[0].kill()
    block_until(lambda: not process._monitor._reader.is_alive())
    assert process._monitor.last_stack() == ""


@pytest.mark.posix
def test_the_first_child_cannot_start_in_a_deleted_directory(tmp_path):
    (folder := tmp_path / "release").mkdir()
    with contextlib.chdir(folder):
        folder.rmdir()
        with contextlib.closing(HandlerProcess(misbehave, None)) as process:
            assert isinstance(process.start_error, CannotStartHandler)
            with pytest.raises(CannotStartHandler):
                process(RECORD)


def test_a_child_refuses_records_while_its_lifespan_is_closed():
    with contextlib.closing(HandlerProcess(lose_lifespan, None)) as process:
        process(RECORD)
        block_until(lambda: process.lifespan.problem)
        late_report = mock.patch.object(process._monitor, "lifespan", LifespanState())
        with late_report, pytest.raises(NotStarted):
            process(RECORD)
        os.kill(process._child[0].pid, signal.SIGSTOP)  # as if the lifespan made a blocking call
        with pytest.raises(NotStarted):
            process(RECORD, timeout_s=0.1)
        process._child[0].kill()
        process.prepare_next()  # It does not wait for the lifespan of a dead child.
        process._child[0].join()
        process(RECORD)

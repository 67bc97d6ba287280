"""Handlers for worker processes, which import them from this module."""

import asyncio
import contextvars
import multiprocessing
import os
import re
import signal
import subprocess
import time

from minikafka import ConsumerRecord, Pause, ProducerRecord, Reject, Retry, current_attempt
from minikafka.client.network.retry_log import known_brokers
from minikafka.worker.lifespan_state import WATCH, LifespanState


class Mute(BaseException):
    """An exception that `except Exception` misses, and that has no message."""

    def __str__(self) -> str:
        raise RuntimeError("no message")


def note(record: ConsumerRecord) -> None:
    """Append the value and the process id to the file that the key names."""
    with open(record.key, "ab", buffering=0) as file:
        file.write(b"%s %d\n" % (record.value, os.getpid()))


async def note_later(record: ConsumerRecord) -> None:
    """Do the same in a coroutine."""
    note(record)


def misbehave(record: ConsumerRecord) -> None:
    """Do as the value says, or note it if it is not a command."""
    match record.value:
        case b"raise":
            raise ValueError("as it was told")
        case b"halt":
            raise Mute
        case b"exit":
            raise SystemExit(3)
        case b"kill":
            os.kill(os.getpid(), signal.SIGKILL)
        case b"terminate":
            os.kill(os.getpid(), signal.SIGTERM)
            note(record)
        case b"hang":
            time.sleep(3600)
        case _:
            note(record)


class Declined(Reject):
    """A decision of the program's own, which cannot be unpickled."""

    def __init__(self, *, card: int) -> None:
        super().__init__(f"card {card}")


def decide(record: ConsumerRecord) -> None:
    """Note value and attempt in the file that the key names, and do as the value says."""
    with open(record.key, "a+b", buffering=0) as file:
        file.write(b"%s %d\n" % (record.value, current_attempt()))
        file.seek(0)
        calls = file.read().count(record.value)
    match record.value:
        case b"reject":
            raise Declined(card=7)
        case b"retry":
            raise Retry("busy", after_s=0)
        case b"pause" if calls < 4:
            raise Pause
        case _:
            pass


async def decide_later(record: ConsumerRecord) -> None:
    """Do the same in a task of a task group."""

    async def call() -> None:
        decide(record)

    async with asyncio.TaskGroup() as group:
        group.create_task(call())


TENANT = contextvars.ContextVar("tenant", default=b"none")


def swap_tenant(record: ConsumerRecord) -> tuple[bytes, bytes, int]:
    """Set a context variable; return its values before and after that, and the attempt."""
    before = TENANT.get()
    TENANT.set(record.value)
    return before, TENANT.get(), current_attempt()


async def swap_tenant_later(record: ConsumerRecord) -> tuple[bytes, bytes, int]:
    """Do the same in two steps of a coroutine."""
    before, *_ = swap_tenant(record)
    await asyncio.sleep(0)
    return before, TENANT.get(), current_attempt()


def return_generator(record: ConsumerRecord) -> object:
    """Return work that has not begun."""
    return (note(each) for each in [record])


def interrupt_program(record: ConsumerRecord) -> int:
    """Return the exit status of a program that gets SIGINT."""
    with subprocess.Popen(["sleep", "100"]) as program:
        program.send_signal(signal.SIGINT)
    return program.returncode


def use_terminal(record: ConsumerRecord) -> None:
    """Change the mode of the terminal, as ffmpeg does."""
    subprocess.run(["stty", "-echo"], check=True)


def delegate(record: ConsumerRecord) -> None:
    """Let a child process note the record; the value is the start method of multiprocessing."""
    with multiprocessing.get_context(record.value.decode()).Pool(1) as pool:
        pool.apply(note, [record])


def leave_a_child(record: ConsumerRecord) -> None:
    """Start a program that keeps the FIFO in the key open, then misbehave."""
    with open(record.key, "wb") as fifo:
        child = subprocess.Popen(["sleep", "100"], stdout=fifo, close_fds=False)
        fifo.write(b"started")
    misbehave(record)
    child.wait()


def double(record: ConsumerRecord) -> ProducerRecord:
    """Return the doubled number for another topic."""
    return ProducerRecord(f"{record.topic}-doubled", b"%d" % (2 * int(record.value)), partition=0)


class NeverArrives:
    """An object that can be pickled but not unpickled."""

    def __reduce__(self):
        return exec, ("raise SystemExit('not here')",)

    def __call__(self, record: ConsumerRecord) -> None:
        """Not reached."""


class NeedsDatabase:
    """A handler that no child can load while the file `outage` exists."""

    def __init__(self, outage: os.PathLike[str]) -> None:
        self.outage = outage

    def __setstate__(self, state) -> None:
        if os.path.exists(state["outage"]):
            raise ConnectionError("the database is restarting")

    def __call__(self, record: ConsumerRecord) -> None:
        """Note the record."""
        note(record)


async def block_the_loop(record: ConsumerRecord) -> None:
    misbehave(record)


def hold_the_gil(_: ConsumerRecord) -> None:
    re.match("(a+)+b", "a" * 100)


def lose_lifespan(_: ConsumerRecord) -> None:
    WATCH.get().update(LifespanState("closed"))


def return_by_value(record: ConsumerRecord) -> object:
    result = ProducerRecord("invoices", record.value)
    return {b"one": result, b"list": [result], b"other": [record.value]}[record.value]


def raise_known_brokers(record: ConsumerRecord) -> None:
    """Report the brokers at which a client of this process could start."""
    raise ValueError(sorted(each for known in known_brokers().values() for each in known.values()))

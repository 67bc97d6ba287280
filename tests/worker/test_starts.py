"""Each runner asks the rule immediately before a call, and waits or gives up as it says."""

import asyncio
import os
from pathlib import Path
from unittest import mock

import pytest

from minikafka import ConsumerRecord, Processes, Tasks, Threads
from minikafka.tests.worker.worker_handlers import misbehave, note_later
from minikafka.worker import starts
from minikafka.worker.handler import HandlerDied, NotStarted
from minikafka.worker.handler_process import HandlerProcess
from minikafka.worker.in_flight import Work
from minikafka.worker.runners import make_runner
from minikafka.worker.starts import Starts

from ..support.waiting import until

ANSWER_LASTS_S = 1.5


def record(notes: Path, value: bytes = b"called") -> ConsumerRecord:
    return ConsumerRecord("t", 0, 1, -1, 0, os.fspath(notes), value, (), 0)


@pytest.mark.slow
@pytest.mark.parametrize("is_allowed", [True, False], ids=["allowed", "refused"])
@pytest.mark.parametrize("concurrency", [Tasks(1), Threads(1), Processes(1)], ids=str)
async def test_a_record_waits_for_the_answer_about_the_moment_it_was_ready(
    concurrency, is_allowed, tmp_path
):
    work, asked_s, errors = Work(record(notes := tmp_path / "notes"), 0), [], []
    has_answer = False

    def may_call(_: Work, ready_s: float) -> bool:
        is_answered = has_answer
        asked_s.append(ready_s)
        if is_answered and not is_allowed:
            raise NotStarted
        return is_answered

    waits = Starts(may_call, 3600)
    runner = make_runner(concurrency, note_later, None, lambda *end: errors.append(end[2]), waits)
    try:
        runner.run(work)
        await until(lambda: asked_s and not work.was_called)
        assert not notes.exists()
        ready_s, has_answer = asked_s[-1], True
        waits.wake()
        await until(lambda: errors)
    finally:
        await runner.close()
    assert asked_s[-1] == ready_s
    assert notes.exists() is is_allowed
    assert errors[0] is None if is_allowed else isinstance(errors[0], NotStarted)


@pytest.mark.slow
def test_a_child_that_is_replaced_is_ready_before_the_question(tmp_path):
    process = HandlerProcess(misbehave, None)

    def ask() -> None:
        assert process._child is not None
        assert process._is_ready
        raise NotStarted

    try:
        with pytest.raises(HandlerDied):
            process(record(tmp_path / "notes", b"kill"))
        with pytest.raises(NotStarted):
            process(record(tmp_path / "notes"), ask=ask)
    finally:
        process.close()
    assert not (tmp_path / "notes").exists()


async def test_a_task_asks_again_if_those_woken_with_it_have_blocked_the_loop(monkeypatch):
    clock = mock.Mock(return_value=10.0)
    monkeypatch.setattr(starts, "monotonic_s", clock)
    known_s, started = 0.0, []
    waits = Starts(lambda _, ready_s: ready_s <= known_s, ANSWER_LASTS_S)

    async def block(number: int) -> None:
        await waits.wait_in_task(mock.Mock())
        started.append(number)
        clock.return_value += 1

    tasks = [asyncio.create_task(block(number)) for number in range(4)]
    await asyncio.sleep(0)
    for expected in [0, 1], [0, 1, 2, 3]:
        known_s = clock.return_value
        waits.wake()
        await asyncio.sleep(0)
        assert started == expected
    await asyncio.gather(*tasks)

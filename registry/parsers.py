"""Parses and compares schemas in child processes, so that the server goes on answering look-ups.

A thread would not do: a regular expression of a JSON Schema can hold Python's global lock for
years. A child starts when a question finds no idle one, and gets one question at a time, so
requests take turns. It ends when its stdin is closed, or when a question exceeds MAX_CPU_S.
"""

import asyncio
import os
import pickle
import sys
from asyncio import StreamReader, StreamWriter
from asyncio.subprocess import PIPE, Process
from collections.abc import Awaitable, Callable
from contextlib import nullcontext, suppress
from typing import Any, Final, cast

from ..hosting.system.processes import OUT_OF_TIME, OWN_SESSION, cpu_time_limit
from .answers import Answers, Question, Unanswered, answer
from .errors import Code, RegistryError
from .formats import questions
from .formats.parsing import MAX_CPU_S, RECURSION_LIMIT

MAX_PROCESSES: Final = 3
MAX_COMPARISONS: Final = MAX_PROCESSES - 1
"""One process is always left for look-ups."""
MAX_SHARED_ANSWERS: Final = 100_000
SIZE_BYTES: Final = 4


class Parsers:
    """Runs rules, and answers their questions."""

    def __init__(self, *, in_process: bool = False) -> None:
        """`in_process` starts no children, for a caller that has nothing else to do meanwhile."""
        self._in_process = in_process
        self._shared: dict[Question, Any] = {}
        self._idle: list[Process] = []
        self._processes = asyncio.Semaphore(MAX_PROCESSES)
        self._comparisons = asyncio.Semaphore(MAX_COMPARISONS)

    async def run[T](self, rule: Callable[[Answers], Awaitable[T]]) -> T:
        """Call a rule until it has all its answers, and return its result."""
        if len(self._shared) > MAX_SHARED_ANSWERS:
            self._shared = {}
        answers = Answers(self._shared)
        while True:
            try:
                return await rule(answers)
            except Unanswered as missing:
                for each in missing.questions:
                    missing.answers[each] = await self._answer(each)

    async def close(self) -> None:
        """End the idle children. A busy one ends when its request is cancelled."""
        while self._idle:
            await _end(self._idle.pop())

    async def _answer(self, question: Question) -> Any:
        if self._in_process:
            return answer(question)
        is_comparison = question[0] is questions.problems
        async with self._comparisons if is_comparison else nullcontext(), self._processes:
            while self._idle:
                with suppress(RegistryError):  # The child may have been killed while it was idle.
                    return await self._ask(self._idle.pop(), question)
            command = sys.executable, "-P", "-m", __name__, str(MAX_CPU_S)
            child = await asyncio.create_subprocess_exec(
                *command, stdin=PIPE, stdout=PIPE, **OWN_SESSION
            )
            return await self._ask(child, question)

    async def _ask(self, child: Process, question: Question) -> Any:
        writer, reader = cast(StreamWriter, child.stdin), cast(StreamReader, child.stdout)
        try:
            if not writer.is_closing():
                writer.write(pickle.dumps(question))
            size = int.from_bytes(await reader.readexactly(SIZE_BYTES))
            result = pickle.loads(await reader.readexactly(size))  # noqa: S301 - from our child
        except EOFError, ConnectionError:
            if await child.wait() == OUT_OF_TIME:
                return ValueError(f"it cannot be judged within {MAX_CPU_S:g} s of CPU time")
            message = f"The parser has ended with status {child.returncode}; see the log"
            raise RegistryError(Code.INTERNAL_ERROR, message) from None
        except asyncio.CancelledError:
            await _end(child)
            raise
        self._idle.append(child)
        return result


async def _end(child: Process) -> None:
    with suppress(ProcessLookupError):
        child.kill()
    await child.wait()


def _serve_parent(max_cpu_s: float) -> None:
    sys.setrecursionlimit(RECURSION_LIMIT)
    with suppress(EOFError, pickle.UnpicklingError):
        while True:
            question = pickle.load(sys.stdin.buffer)  # noqa: S301 - from our parent
            with cpu_time_limit(max_cpu_s):
                data = pickle.dumps(answer(question))
            try:
                sys.stdout.buffer.write(len(data).to_bytes(SIZE_BYTES) + data)
                sys.stdout.buffer.flush()
            except OSError:  # The parent has gone. A normal exit would flush again, and complain.
                os._exit(1)


if __name__ == "__main__":
    _serve_parent(float(sys.argv[1]))

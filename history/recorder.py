"""Writes a history while clients run. PURE: the caller provides the clock and the output.

    with each operation:   pending = recorder.invoke("send", [["send", "orders-0", "a"]])
                           pending.ok([["send", "orders-0", [17, "a"]]])

A Recorder represents one process of the history, which performs one operation at a time. After an
`info`, it continues with a new process number, because the operation may still take effect.
"""

from collections.abc import Callable, Iterable
from typing import Any

from .event import FAIL, INFO, INVOKE, OK, Event, Process
from .outcome import OperationOutcome


class HistoryLog:
    """Writes the events of all processes in order; not thread-safe."""

    def __init__(self, clock: Callable[[], float], write: Callable[[Event], None]) -> None:
        """`clock` returns monotonic seconds; `write` is called with each event."""
        self._clock = clock
        self._write = write
        self._next_index = 0
        self._next_process = 0

    def recorder(self) -> Recorder:
        """Return a recorder for a new process."""
        return Recorder(self)

    def new_process(self) -> int:
        """Return an unused process number."""
        self._next_process += 1
        return self._next_process - 1

    def add(
        self,
        process: Process,
        kind: str,
        f: str,
        value: Any,
        rebalanced_keys: Iterable[str] = (),
        error: str | None = None,
    ) -> None:
        """Write an event with the current time."""
        index, self._next_index = self._next_index, self._next_index + 1
        time_s = self._clock()
        self._write(Event(index, process, kind, f, time_s, value, tuple(rebalanced_keys), error))


class Recorder:
    """Records the operations of one process."""

    def __init__(self, log: HistoryLog) -> None:
        """Use HistoryLog.recorder instead."""
        self._log = log
        self.process = log.new_process()

    def invoke(self, f: str, value: Any = None) -> PendingOperation:
        """Record the start of an operation; call a method of the returned object when it ends."""
        self._log.add(self.process, INVOKE, f, value)
        return PendingOperation(self, f)

    def end(
        self,
        outcome: OperationOutcome,
        f: str,
        value: Any,
        rebalanced_keys: Iterable[str],
        error: str | None,
    ) -> None:
        """Record the end of an operation."""
        self._log.add(self.process, outcome, f, value, rebalanced_keys, error)
        if outcome == INFO:
            self.process = self._log.new_process()


class PendingOperation:
    """An operation that has begun and not ended."""

    def __init__(self, recorder: Recorder, f: str) -> None:
        """Use Recorder.invoke instead."""
        self._recorder = recorder
        self._f = f

    def ok(self, value: Any = None, rebalanced_keys: Iterable[str] = ()) -> None:
        """Record that the operation took place."""
        self._recorder.end(OK, self._f, value, rebalanced_keys, None)

    def fail(self, error: str, value: Any = None, rebalanced_keys: Iterable[str] = ()) -> None:
        """Record that the operation certainly did not take place."""
        self._recorder.end(FAIL, self._f, value, rebalanced_keys, error)

    def info(self, error: str, value: Any = None, rebalanced_keys: Iterable[str] = ()) -> None:
        """Record that the outcome is unknown."""
        self._recorder.end(INFO, self._f, value, rebalanced_keys, error)

"""Combines the events of a history into operations. PURE.

A history must satisfy these rules:

- The indexes increase, and the times do not decrease.
- A process performs one operation at a time, and none after an `info`: the operation may still take
  effect, so the client continues as another process.
- The two events of an operation have the same kind and send the same records.
- A value is sent only once to a partition, so that it identifies the record.

An operation without a second event is `info`.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final, NamedTuple, cast

from .event import (
    ASSIGN,
    CRASH,
    FAIL,
    FUNCTIONS,
    INFO,
    INVOKE,
    OK,
    POLL,
    SEND,
    SUBSCRIBE,
    TXN,
    TYPES,
    Event,
    MalformedHistory,
    Process,
)
from .group_value import assigned_keys, check_value

NEVER: Final = 1 << 62
"""The end line of an operation that does not end."""

type Key = str
"""A partition, written as TOPIC-PARTITION; other names are accepted too."""
type Value = int | str
type Read = tuple[int | None, Value]
"""Offset and value; the offset is None if the client does not know it."""
_RECORDS: Final = frozenset({SEND, POLL, TXN})
_MICRO: Final = {SEND: frozenset({SEND}), POLL: frozenset({POLL}), TXN: frozenset({SEND, POLL})}


class Send(NamedTuple):
    """A record that an operation sends; `offset` is None if unknown."""

    key: Key
    value: Value
    offset: int | None


@dataclass(slots=True, eq=False)
class Operation:
    """One operation of a process; `began` and `ended` are line numbers of the history."""

    process: Process
    f: str
    outcome: str
    began: int
    ended: int
    began_s: float
    ended_s: float | None
    sends: tuple[Send, ...] = ()
    reads: Mapping[Key, Sequence[Read]] | None = None
    """The records that its polls returned, by partition and in order."""
    value: Any = None
    """The value of operations other than send, poll and txn."""
    rebalanced_keys: tuple[Key, ...] = ()
    error: str | None = None

    @property
    def is_ok(self) -> bool:
        """Whether the operation took place."""
        return self.outcome == OK

    @property
    def changes_assignment(self) -> bool:
        """Whether this is an assign or subscribe, and has not certainly failed."""
        return self.f in (ASSIGN, SUBSCRIBE) and self.outcome != FAIL

    def still_reads(self, key: Key) -> bool:
        """Whether this assign or subscribe includes the partition, or its topic."""
        names = assigned_keys(self.value)
        return key in names or key.rpartition("-")[0] in names


def operations_of(events: Iterable[Event]) -> list[Operation]:
    """Return the operations in the order in which they began; raises MalformedHistory."""
    operations: list[Operation] = []
    builder = _OperationBuilder(operations)
    for number, event in enumerate(events, 1):
        builder.take(event.line or number, event)
    return operations


class _OperationBuilder:
    """Builds operations from events; keeps track of open operations and ended processes."""

    def __init__(self, operations: list[Operation]) -> None:
        self._operations = operations
        self._open: dict[Process, Operation] = {}
        self._gone: set[Process] = set()
        self._last_index = -1
        self._last_time_s = float("-inf")

    def take(self, line: int, event: Event) -> None:
        """Add the next event."""
        try:
            if event.i <= self._last_index:
                raise MalformedHistory(
                    line, f"the field 'i' must increase, but {event.i} follows {self._last_index}"
                )
            if event.time_s < self._last_time_s:
                raise MalformedHistory(
                    line, "the field 'ts_mono' is lower than on the previous line"
                )
            self._last_index, self._last_time_s = event.i, event.time_s
            if event.type == INVOKE:
                self._begin(line, event)
            else:
                self._end(line, event)
        except (TypeError, ValueError, LookupError, AttributeError) as error:
            if isinstance(error, MalformedHistory):
                raise
            raise MalformedHistory(line, f"invalid value: {error}") from None

    def _begin(self, line: int, event: Event) -> None:
        if event.f not in FUNCTIONS:
            raise MalformedHistory(line, f"the field 'f' has the unknown value {event.f!r}")
        if event.process in self._gone:
            message = f"process {event.process} continues after an 'info': use a new process"
            raise MalformedHistory(line, message)
        if event.process in self._open:
            raise MalformedHistory(
                line, f"process {event.process} begins an operation before the last one has ended"
            )
        operation = Operation(
            event.process, event.f, INFO, line, NEVER, event.time_s, None, value=event.value
        )
        if event.f in _RECORDS:
            operation.sends, _ = _records(event.f, event.value)
            operation.value = None
        elif event.value is not None:
            check_value(event.f, event.value)
        self._open[event.process] = operation
        self._operations.append(operation)

    def _end(self, line: int, event: Event) -> None:
        if event.type not in TYPES:
            message = f"the field 'type' has the unknown value {event.type!r}"
            raise MalformedHistory(line, f"{message}: use invoke, ok, fail or info")
        operation = self._open.pop(event.process, None)
        if operation is None:
            raise MalformedHistory(
                line, f"process {event.process} ends an operation that it has not begun"
            )
        if operation.f != event.f:
            message = f"process {event.process} began {operation.f!r}, but ends {event.f!r}"
            raise MalformedHistory(line, message)
        operation.outcome = event.type
        operation.ended, operation.ended_s = line, event.time_s
        operation.rebalanced_keys, operation.error = event.rebalanced_keys, event.error
        if event.type == INFO or event.f == CRASH:
            self._gone.add(event.process)
        if event.value is None:
            return
        if event.f not in _RECORDS:
            operation.value = event.value
            check_value(event.f, event.value)
            return
        sends, operation.reads = _records(event.f, event.value)
        if [each[:2] for each in sends] != [each[:2] for each in operation.sends]:
            message = f"the records sent differ from those on line {operation.began}"
            raise MalformedHistory(line, message)
        operation.sends = sends


def _records(f: str, value: Any) -> tuple[tuple[Send, ...], dict[Key, list[Read]] | None]:
    """Return the sends and the records read in the value of a send, poll or txn."""
    sends: list[Send] = []
    reads: dict[Key, list[Read]] = {}
    for micro in cast(list[list[Any]], value or ()):
        if micro[0] not in _MICRO[f]:
            raise ValueError(f"the value of {f!r} cannot contain {micro[0]!r}")
        if micro[0] == SEND:
            _, key, sent = micro
            offset, sent = cast(Read, sent if isinstance(sent, list | tuple) else (None, sent))
            sends.append(Send(str(key), _value(sent), _offset(offset)))
        elif len(micro) > 1:
            for key, records in micro[1].items():
                reads.setdefault(str(key), []).extend(
                    [(_offset(offset), _value(read)) for offset, read in records]
                )
    return tuple(sends), reads or None


def _offset(offset: Any) -> int | None:
    if offset is not None and not isinstance(offset, int):
        raise TypeError(f"offset {offset!r} is not an integer")
    return offset


def _value(value: Any) -> Value:
    if not isinstance(value, int | str):
        raise TypeError(f"{value!r} is neither an integer nor a string")
    return value

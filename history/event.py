"""One line of a history: an operation begins or ends. PURE.

    {"i": 0, "proc": 1, "type": "invoke", "f": "send", "ts_mono": 0.1,
        "value": [["send", "orders-0", "1-7"]]}
    {"i": 1, "proc": 1, "type": "ok", "f": "send", "ts_mono": 0.2,
        "value": [["send", "orders-0", [0, "1-7"]]]}                     each on one line

This module validates single lines; operation.py validates their sequence.
"""

import json
from collections.abc import Iterable, Iterator
from typing import Any, Final, NamedTuple, cast

INVOKE: Final = "invoke"
OK: Final = "ok"
FAIL: Final = "fail"
INFO: Final = "info"
TYPES: Final = frozenset({INVOKE, OK, FAIL, INFO})

SEND: Final = "send"
POLL: Final = "poll"
TXN: Final = "txn"
ASSIGN: Final = "assign"
SUBSCRIBE: Final = "subscribe"
COMMIT: Final = "commit"
COMMITTED: Final = "committed"
REPLICA: Final = "replica"
CRASH: Final = "crash"
FUNCTIONS: Final = frozenset(
    {SEND, POLL, TXN, ASSIGN, SUBSCRIBE, COMMIT, COMMITTED, REPLICA, CRASH}
)

_REQUIRED: Final = ("i", "proc", "type", "f", "ts_mono")
_KNOWN: Final = frozenset({*_REQUIRED, "value", "rebalanced_keys", "error"})

type Process = int | str


class MalformedHistory(ValueError):
    """The history is invalid; `line` counts from 1."""

    def __init__(self, line: int, why: str) -> None:
        """`why` becomes part of the message."""
        super().__init__(f"line {line}: {why}")
        self.line = line


class Event(NamedTuple):
    """One line of a history; docs/history.md describes the fields."""

    i: int
    process: Process
    type: str
    f: str
    time_s: float
    """Seconds of a monotonic clock that all processes share."""
    value: Any = None
    rebalanced_keys: tuple[str, ...] = ()
    """Partitions that were assigned or revoked during the operation."""
    error: str | None = None
    """The reason for `fail` or `info`, as text."""
    line: int = 0
    """The line in the file, from 1; 0 if the event was not read from a file."""


def format_event(event: Event) -> str:
    """Return the event as a line of JSON, without a line break."""
    fields: dict[str, Any] = {
        "i": event.i,
        "proc": event.process,
        "type": event.type,
        "f": event.f,
        "ts_mono": event.time_s,
    }
    if event.value is not None:
        fields["value"] = event.value
    if event.rebalanced_keys:
        fields["rebalanced_keys"] = event.rebalanced_keys
    if event.error is not None:
        fields["error"] = event.error
    return json.dumps(fields)


def parse_events(lines: Iterable[str | bytes]) -> Iterator[Event]:
    """Yield the events of these lines; raises MalformedHistory. Blank lines are skipped."""
    for number, line in enumerate(lines, 1):
        if not line.strip():
            continue
        try:
            fields = json.loads(line)
        except ValueError as error:
            raise MalformedHistory(number, f"not JSON: {error}") from None
        yield _event(number, fields)


def _event(number: int, fields: Any) -> Event:
    if not isinstance(fields, dict):
        raise MalformedHistory(number, "not a JSON object")
    known = cast(dict[str, Any], fields)
    missing = [name for name in _REQUIRED if name not in known]
    if missing:
        raise MalformedHistory(number, f"the field {missing[0]!r} is missing")
    if not _KNOWN.issuperset(known):
        raise MalformedHistory(number, f"unknown field {min(known.keys() - _KNOWN)!r}")
    for name in ("i", "ts_mono"):
        if not isinstance(known[name], int | float):
            raise MalformedHistory(number, f"the field {name!r} must be a number, without quotes")
    rebalanced_keys: Any = known.get("rebalanced_keys") or []
    if not isinstance(rebalanced_keys, list):
        raise MalformedHistory(number, "the field 'rebalanced_keys' must be a list")
    return Event(
        known["i"],
        known["proc"],
        known["type"],
        known["f"],
        known["ts_mono"],
        known.get("value"),
        tuple(map(str, cast(list[Any], rebalanced_keys))),
        known.get("error"),
        number,
    )

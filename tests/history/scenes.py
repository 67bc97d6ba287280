"""Builds short histories: one line of a test for each operation.

    judge(
        did(0, "send", sends=[("x", "a", 0)]),
        did(1, "poll", reads={"x": [(0, "a")]}),
    )

Overlapping operations are written as begins(...) and ends(...). The time of an event is its index.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from minikafka.history.check import Report, check
from minikafka.history.event import Event
from minikafka.history.evidence import Promises

type Row = tuple[int, str, str, Any, tuple[str, ...]]
type Sends = Sequence[tuple[str, Any, int | None]]
type Reads = Mapping[str, Sequence[tuple[int | None, Any]]]


def begins(process: int, f: str, sends: Sends = (), value: Any = None) -> list[Row]:
    """Return the start of an operation."""
    micro = [["send", key, sent] for key, sent, _ in sends]
    if f in ("poll", "txn"):
        micro.append(["poll"])
    return [(process, "invoke", f, value if value is not None else micro, ())]


def ends(
    process: int,
    f: str,
    outcome: str = "ok",
    sends: Sends = (),
    reads: Reads | Sequence[Reads] = (),
    value: Any = None,
    rebalanced: tuple[str, ...] = (),
) -> list[Row]:
    """Return the end of an operation; a sequence of `reads` has one element per poll."""
    micro: list[Any] = [
        ["send", key, sent if offset is None else [offset, sent]] for key, sent, offset in sends
    ]
    polls = [reads] if isinstance(reads, Mapping) else reads
    micro += [["poll", {key: [*map(list, got)] for key, got in each.items()}] for each in polls]
    return [(process, outcome, f, value if value is not None else micro, rebalanced)]


def did(process: int, f: str, outcome: str = "ok", **what: Any) -> list[Row]:
    """Return the start and the end of an operation."""
    first = {name: each for name, each in what.items() if name in ("sends", "value")}
    return begins(process, f, **first) + ends(process, f, outcome, **what)


def assign(process: int, *keys: str, f: str = "assign", outcome: str = "ok") -> list[Row]:
    """Return an operation that assigns these partitions to a process."""
    return did(process, f, outcome, value=[*keys])


def history(*scenes: list[Row]) -> list[Event]:
    """Return all rows as events; the number of a row is also its time."""
    rows = [row for scene in scenes for row in scene]
    return [
        Event(n, process, kind, f, float(n), value, rebalanced)
        for n, (process, kind, f, value, rebalanced) in enumerate(rows)
    ]


def judge(*scenes: list[Row], **promises: Any) -> Report:
    """Return the checker's report."""
    return check(history(*scenes), Promises(**promises))


def found(report: Report, name: str) -> list[tuple[str, tuple[int, ...]]]:
    """Return partition and offsets of each finding of one check."""
    return [(each.key, tuple(each.offsets)) for each in report.verdicts[name].findings]

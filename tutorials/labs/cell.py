"""One cell in the table of lab 2: the latencies of one kind of worker, work and load. PURE.

    due ─── waits in the queue and in the worker ───> began ─── work ───> ended
     └────────────────────────── latency ─────────────────────────────────┘

The latency of a record starts at the time when it was due to be sent. So it includes the delay if
the sender is late, for example on a busy machine.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from statistics import median
from typing import Final, NamedTuple

from .accounts import percentile
from .journal import Entry

LATE_S: Final = 0.05


@dataclass(frozen=True, slots=True)
class Load:
    """The records to send: `rate` per second, for this number of seconds."""

    name: str
    rate: float
    seconds: float

    @property
    def count(self) -> int:
        """The total number of records."""
        return max(1, round(self.rate * self.seconds))


@dataclass(frozen=True, slots=True)
class Cell:
    """The results for one kind of worker, work and load; `latency_ms` and so on are means."""

    way: str
    kind: str
    load: str
    size: int
    sent: int
    finished: int
    handled_again: int
    latency_ms: float
    latency_p50_ms: float
    latency_p99_ms: float
    wait_ms: float
    work_ms: float
    finished_per_s: float
    feeder_late_percent: float


class Spread(NamedTuple):
    """One value in several runs."""

    median: float
    least: float
    most: float

    def __str__(self) -> str:
        """Return whole numbers, such as "763 (575-1,027)"; without a range if they are equal."""
        middle, least, most = (f"{each:,.0f}" for each in self)
        return middle if least == most else f"{middle} ({least}-{most})"


@dataclass(frozen=True, slots=True)
class Series:
    """The repetitions of one measurement."""

    way: str
    kind: str
    load: str
    size: int
    runs: Sequence[Cell]

    def spread(self, value_of: Callable[[Cell], float]) -> Spread:
        """Return the median and the range of one value of the runs."""
        values = [value_of(run) for run in self.runs]
        return Spread(median(values), min(values), max(values))

    @property
    def latency_ms(self) -> Spread:
        """The mean latency of a run."""
        return self.spread(lambda run: run.latency_ms)

    @property
    def finished_per_s(self) -> Spread:
        """The throughput of a run."""
        return self.spread(lambda run: run.finished_per_s)


def series_of(cells: Sequence[Cell]) -> list[Series]:
    """Group the repetitions of each measurement, in the order of their first runs."""
    runs: dict[tuple[str, str, str, int], list[Cell]] = {}
    for cell in cells:
        runs.setdefault((cell.way, cell.kind, cell.load, cell.size), []).append(cell)
    return [Series(*names, each) for names, each in runs.items()]


def measure(
    names: tuple[str, str, Load, int],
    began: float,
    sent_late_s: Sequence[float],
    journal: Sequence[Entry],
) -> Cell:
    """Calculate a cell from the journal of a run; `names` are way, kind, load and pool size."""
    way, kind, load, size = names
    first: dict[int, Entry] = {}
    for entry in journal:
        first.setdefault(entry.id, entry)
    done = [entry for id, entry in first.items() if 0 <= id < load.count]
    due = [began + entry.id / load.rate for entry in done]
    latencies = sorted(entry.ended - at for entry, at in zip(done, due, strict=True)) or [0.0]
    waits = [entry.began - at for entry, at in zip(done, due, strict=True)]
    works = [entry.ended - entry.began for entry in done]
    took_s = max((entry.ended for entry in done), default=began) - began
    return Cell(
        way=way,
        kind=kind,
        load=load.name,
        size=size,
        sent=len(sent_late_s),
        finished=len(done),
        handled_again=len(journal) - len(first),
        latency_ms=mean_ms(latencies),
        latency_p50_ms=percentile(latencies, 50) * 1000,
        latency_p99_ms=percentile(latencies, 99) * 1000,
        wait_ms=mean_ms(waits),
        work_ms=mean_ms(works),
        finished_per_s=len(done) / took_s if took_s > 0 else 0.0,
        feeder_late_percent=100 * sum(late > LATE_S for late in sent_late_s) / len(sent_late_s),
    )


def mean_ms(durations_s: Sequence[float]) -> float:
    """Return the mean in ms, or 0 if there are no durations."""
    return sum(durations_s) * 1000 / len(durations_s) if durations_s else 0.0

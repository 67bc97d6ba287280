"""Compares the response to each request with the sink, which lists the processed requests. PURE.

                     processed                      not processed
    answered         correct                        broken promise: never with a queue
    not answered     the sender does not know it    lost; the sender may know it

The curves over time come from the same data. Every request counts, without sampling. `depth` is the
number of unfinished requests at the end of an interval: without a queue, those sent and not ended;
with a queue, those answered and not processed.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import accumulate
from typing import Final, Literal

from .outcomes import ANSWERED, FAILED, REFUSED, TIMED_OUT, UNSENT, Outcomes

type Mode = Literal["direct", "queued"]
type Finished = Mapping[str, tuple[float, int]]
"""The result of Sink.finished: by id, the monotonic time in seconds, and the deliveries."""

LATE_S: Final = 0.05
LATE_SHARE: Final = 0.01
RATE_SHARE: Final = 0.99
"""The generator kept its rate if it reached 99 %, with at most 1 % of requests over 50 ms late."""

LONG_RUN_S: Final = 20.0
SHORT_INTERVAL_S: Final = 0.2


@dataclass(frozen=True, slots=True)
class Account:
    """The number of requests with each outcome.

    `lost` and `broken_promises` are None for an interrupted run, because its unfinished requests
    might still have been processed.
    """

    sent: int
    answered: int
    refused: int
    timed_out: int
    failed: int
    finished: int
    finished_unanswered: int
    lost: int | None
    broken_promises: int | None
    delivered_again: int


@dataclass(frozen=True, slots=True)
class Pace:
    """The rate and the delays of the generator, and whether it kept the requested rate."""

    asked_rate: float
    reached_rate: float
    late_p99_ms: float
    late_max_ms: float
    late_percent: float
    is_kept: bool

    def __str__(self) -> str:
        """Return a sentence that says whether the generator kept its rate."""
        reached = f"{self.reached_rate:,.0f} of {self.asked_rate:,.0f} requests a second"
        if self.is_kept:
            return f"The generator kept its rate: {reached}."
        return (
            f"The generator fell behind: it started {reached}, {self.late_percent:.0f} % of them "
            f"more than {LATE_S * 1000:.0f} ms late, the worst by {self.late_max_ms:,.0f} ms."
        )


@dataclass(frozen=True, slots=True)
class Curves:
    """The run over time; entry n of each list is for the interval that starts at n * interval_s."""

    interval_s: float
    offered_per_s: list[float]
    answered_per_s: list[float]
    finished_per_s: list[float]
    depth: list[int]
    latency_p50_ms: list[float | None]
    latency_p99_ms: list[float | None]


@dataclass(frozen=True, slots=True)
class Report:
    """The results of one run, without a queue ("direct") or with one ("queued")."""

    mode: Mode
    account: Account
    pace: Pace
    curves: Curves
    latency_p50_ms: float | None
    latency_p99_ms: float | None
    load_s: float
    drain_s: float
    is_interrupted: bool


def report_of(mode: Mode, outcomes: Outcomes, finished: Finished, is_interrupted: bool) -> Report:
    """Calculate the results from the outcomes of the requests and from the sink."""
    answered = sorted(outcomes.answered_latencies_s())
    load_s = max(outcomes.started_s, default=0.0)
    last_s = max((at for at, _ in finished.values()), default=outcomes.began) - outcomes.began
    account = account_of(outcomes, finished)
    return Report(
        mode=mode,
        account=replace(account, lost=None, broken_promises=None) if is_interrupted else account,
        pace=pace_of(outcomes),
        curves=curves_of(outcomes, finished, mode == "queued"),
        latency_p50_ms=percentile(answered, 50) * 1000 if answered else None,
        latency_p99_ms=percentile(answered, 99) * 1000 if answered else None,
        load_s=load_s,
        drain_s=max(0.0, last_s - load_s),
        is_interrupted=is_interrupted,
    )


def account_of(outcomes: Outcomes, finished: Finished) -> Account:
    """Count the requests by their response and by whether they were processed."""
    names = id_names(outcomes.count)
    pairs = [
        (status, name in finished) for status, name in zip(outcomes.status, names, strict=True)
    ]
    sent = outcomes.count - outcomes.number_of(UNSENT)
    answered_finished = pairs.count((ANSWERED, True))
    all_finished = sum(1 for _, is_finished in pairs if is_finished)
    return Account(
        sent=sent,
        answered=outcomes.number_of(ANSWERED),
        refused=outcomes.number_of(REFUSED),
        timed_out=outcomes.number_of(TIMED_OUT),
        failed=outcomes.number_of(FAILED),
        finished=all_finished,
        finished_unanswered=all_finished - answered_finished,
        lost=sent - all_finished,
        broken_promises=pairs.count((ANSWERED, False)),
        delivered_again=sum(1 for _, deliveries in finished.values() if deliveries > 1),
    )


def pace_of(outcomes: Outcomes) -> Pace:
    """Compare the times at which requests were sent with the times at which they were due."""
    sent = [id for id, status in enumerate(outcomes.status) if status != UNSENT]
    late_s = sorted(outcomes.started_s[id] - outcomes.due_s(id) for id in sent) or [0.0]
    took_s = outcomes.started_s[sent[-1]] if sent else 0.0
    reached = min(outcomes.rate, (len(sent) - 1) / took_s) if took_s > 0 else outcomes.rate
    late_share = sum(1 for each in late_s if each > LATE_S) / len(late_s)
    return Pace(
        asked_rate=outcomes.rate,
        reached_rate=reached,
        late_p99_ms=percentile(late_s, 99) * 1000,
        late_max_ms=late_s[-1] * 1000,
        late_percent=late_share * 100,
        is_kept=reached >= RATE_SHARE * outcomes.rate and late_share <= LATE_SHARE,
    )


def curves_of(outcomes: Outcomes, finished: Finished, is_queued: bool) -> Curves:
    """Return rates, depth and latencies for each interval of the run."""
    sent = [id for id, status in enumerate(outcomes.status) if status != UNSENT]
    started = [outcomes.started_s[id] for id in sent]
    ended = [outcomes.ended_s[id] for id in sent]
    answered = [outcomes.ended_s[id] for id in sent if outcomes.status[id] == ANSWERED]
    done = [at - outcomes.began for at, _ in finished.values()]
    end_s = max((max(times, default=0.0) for times in (started, ended, done)), default=0.0)
    interval_s = 1.0 if end_s > LONG_RUN_S else SHORT_INTERVAL_S
    size = int(end_s / interval_s) + 1
    enters, leaves = (answered, _dequeued(outcomes, finished)) if is_queued else (started, ended)
    change = zip(_counts(enters, interval_s, size), _counts(leaves, interval_s, size), strict=True)
    latencies = _latencies(outcomes, sent, interval_s, size)
    return Curves(
        interval_s=interval_s,
        offered_per_s=[n / interval_s for n in _counts(started, interval_s, size)],
        answered_per_s=[n / interval_s for n in _counts(answered, interval_s, size)],
        finished_per_s=[n / interval_s for n in _counts(done, interval_s, size)],
        depth=list(accumulate(came - left for came, left in change)),
        latency_p50_ms=[percentile(each, 50) * 1000 if each else None for each in latencies],
        latency_p99_ms=[percentile(each, 99) * 1000 if each else None for each in latencies],
    )


def percentile(ordered: Sequence[float], percent: float) -> float:
    """Return the value that `percent` of the values do not exceed.

    The values must be sorted, and there must be at least one.
    """
    return ordered[min(len(ordered) - 1, int(len(ordered) * percent / 100))]


def id_names(count: int) -> list[str]:
    """Return the ids of the first `count` requests as text, as in requests and in the sink."""
    return [f"{id:010d}" for id in range(count)]


def _dequeued(outcomes: Outcomes, finished: Finished) -> list[float]:
    """Return the times from which answered requests are also processed."""
    return [
        max(outcomes.ended_s[id], finished[name][0] - outcomes.began)
        for id, name in enumerate(id_names(outcomes.count))
        if outcomes.status[id] == ANSWERED and name in finished
    ]


def _counts(times: Iterable[float], interval_s: float, size: int) -> list[int]:
    counts = [0] * size
    for time in times:
        counts[max(0, int(time / interval_s))] += 1
    return counts


def _latencies(
    outcomes: Outcomes, sent: Iterable[int], interval_s: float, size: int
) -> list[list[float]]:
    """Return the sorted latencies for each interval, by the time at which requests were due.

    For a request without a response, this is the time until it was given up.
    """
    latencies: list[list[float]] = [[] for _ in range(size)]
    for id in sent:
        index = min(size - 1, int(outcomes.due_s(id) / interval_s))
        latencies[index].append(outcomes.latency_s(id))
    for each in latencies:
        each.sort()
    return latencies

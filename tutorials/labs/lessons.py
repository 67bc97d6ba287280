"""The results of each lab in one or two sentences, with the measured values. PURE."""

from collections.abc import Sequence
from typing import Final

from .accounts import Report
from .cell import Series

ENOUGH: Final = 0.9
"""A pool is large enough if it reaches this share of the best pool's throughput."""
INTERRUPTED: Final = "The lab was interrupted. Its figures are incomplete, and allow no conclusion."
"""Replaces the lesson of a lab that did not run to its end."""


def load_levelling(reports: Sequence[Report]) -> str:
    """Return the numbers of answered and lost requests in each run, as text."""
    return " ".join(_direct(each) if each.mode == "direct" else _queued(each) for each in reports)


def _direct(report: Report) -> str:
    account = report.account
    return (
        f"Without a queue, {account.answered:,} of {account.sent:,} requests were answered in "
        f"time, and {account.lost:,} were lost."
    )


def _queued(report: Report) -> str:
    account = report.account
    if account.broken_promises:
        return f"With a queue, {account.broken_promises:,} accepted requests were lost."
    return (
        f"With a queue, {account.answered:,} of {account.sent:,} were accepted in time, "
        f"{account.finished:,} were finished and {account.lost:,} were lost; the work went on for "
        f"{report.drain_s:.0f} s after the burst. "
        f"A queue makes nothing faster: it makes the waiting safe."
    )


def workers(results: Sequence[Series]) -> str:
    """Return the latency of each kind of worker, the fastest first, for each kind of work."""
    heavy = [each for each in results if each.load == "heavy"]
    sentences = [
        f"{kind.capitalize()}: {_quickest([each for each in heavy if each.kind == kind])}."
        for kind in dict.fromkeys(each.kind for each in heavy)
    ]
    light = [each.latency_ms.median for each in results if each.load == "light"]
    if light:
        sentences.append(f"Under the light load: {min(light):,.0f} to {max(light):,.0f} ms.")
    return " ".join(["Mean latency under the heavy load.", *sentences, *_repetitions(results)])


def _quickest(results: Sequence[Series]) -> str:
    ordered = sorted(results, key=lambda each: each.latency_ms.median)
    return ", ".join(f"{each.way} {each.latency_ms} ms" for each in ordered)


def sweep(results: Sequence[Series]) -> str:
    """Return the smallest sufficient pool size and the result of the largest, for each work."""
    sentences: list[str] = []
    for kind in dict.fromkeys(each.kind for each in results):
        rates = {each.size: each.finished_per_s.median for each in results if each.kind == kind}
        best = max(rates.values())
        enough = min(size for size, rate in rates.items() if rate >= ENOUGH * best)
        sentences.append(
            f"{kind.capitalize()}: a pool of {enough} reaches nine tenths of the highest "
            f"throughput ({best:,.0f} per second); a pool of {max(rates)} finishes "
            f"{rates[max(rates)]:,.0f}."
        )
    return " ".join([*sentences, *_repetitions(results)])


def _repetitions(results: Sequence[Series]) -> list[str]:
    """Return a sentence about the number of runs, if there were several."""
    runs = max(len(each.runs) for each in results)
    return [f"Medians of {runs} runs, with their ranges."] if runs > 1 else []

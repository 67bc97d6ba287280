"""Draws the results of a lab as PNG and SVG, with the lesson in a sentence below.

Pictures require matplotlib (`pip install matplotlib`). It is imported only when a picture is drawn,
so the labs run without it.
"""

import importlib.util
from collections.abc import Sequence
from pathlib import Path
from typing import Any, Final

from .accounts import Report
from .cell import LATE_S, Series, Spread
from .load_levelling import Plan

type Axes = Any
Figure = Any
"""Stands for matplotlib's type, which type checkers know only in part."""

OFFERED: Final = "#8a8a8a"
ANSWERED: Final = "#1f77b4"
FINISHED: Final = "#2ca02c"
WARNING: Final = "#c0392b"
DPI: Final = 130
LATE_PERCENT: Final = 1.0
WAY_COLORS: Final = {
    "single thread": "#8a8a8a",
    "five threads a record": "#e08e45",
    "pool": "#1f77b4",
    "processes": "#2ca02c",
}
ENDINGS: Final = ("png", "svg")


def can_draw() -> bool:
    """Whether matplotlib is installed."""
    return importlib.util.find_spec("matplotlib") is not None


def draw_load_levelling(
    plan: Plan, reports: Sequence[Report], lesson: str, stem: Path
) -> list[Path]:
    """Draw rates, unfinished requests and latencies of the runs side by side; return the files."""
    figure = new_figure(width=6.5 * len(reports), height=9.0)
    axes = figure.subplots(3, len(reports), sharex=True, squeeze=False)
    for column, report in enumerate(reports):
        rates, depth, latency = (axes[row][column] for row in range(3))
        title = (
            "Direct: work, then answer" if report.mode == "direct" else "Queued: answer, then work"
        )
        rates.set_title(title + (" (interrupted)" if report.is_interrupted else ""))
        _draw_rates(rates, report, plan)
        _draw_depth(depth, report)
        _draw_latency(latency, report, plan)
        latency.set_xlabel("seconds since the first request")
    warnings = [f"{each.mode}: {each.pace}" for each in reports if not each.pace.is_kept]
    return save(figure, lesson, warnings, stem)


def _draw_rates(axes: Axes, report: Report, plan: Plan) -> None:
    curves = report.curves
    times = [n * curves.interval_s for n in range(len(curves.depth))]
    axes.step(times, curves.offered_per_s, color=OFFERED, where="post", label="offered")
    axes.step(times, curves.answered_per_s, color=ANSWERED, where="post", label="answered in time")
    axes.step(times, curves.finished_per_s, color=FINISHED, where="post", label="finished")
    axes.axhline(plan.capacity, color=FINISHED, linestyle=":", linewidth=1, label="capacity")
    axes.set_ylabel("requests a second")
    axes.set_ylim(bottom=0)
    axes.legend(loc="upper right", fontsize="small")


def _draw_depth(axes: Axes, report: Report) -> None:
    curves = report.curves
    times = [n * curves.interval_s for n in range(len(curves.depth))]
    axes.fill_between(times, curves.depth, color=ANSWERED, alpha=0.3, linewidth=0)
    axes.plot(times, curves.depth, color=ANSWERED)
    inside = "in the service" if report.mode == "direct" else "in the queue"
    axes.set_ylabel(f"requests {inside}")
    axes.set_ylim(bottom=0)


def _draw_latency(axes: Axes, report: Report, plan: Plan) -> None:
    curves = report.curves
    pairs = zip(curves.latency_p50_ms, curves.latency_p99_ms, strict=True)
    points = [
        (n * curves.interval_s, half, most)
        for n, (half, most) in enumerate(pairs)
        if half is not None and most is not None
    ]
    times = [time for time, _, _ in points]
    axes.plot(times, [half for _, half, _ in points], color=ANSWERED, label="half of them")
    axes.plot(times, [most for _, _, most in points], color=OFFERED, label="99 of 100")
    axes.axhline(plan.timeout_s * 1000, color=WARNING, linestyle=":", label="clients give up")
    axes.set_yscale("log")
    axes.set_ylim(1, plan.timeout_s * 2000)
    axes.yaxis.set_major_formatter("{x:,.0f}")
    axes.set_ylabel("ms until answered or given up")
    axes.legend(loc="lower right", fontsize="small")


def draw_workers(results: Sequence[Series], lesson: str, stem: Path) -> list[Path]:
    """Draw a panel for each load and kind of work, with a bar for each kind of worker.

    Returns the files.
    """
    loads = list(dict.fromkeys(each.load for each in results))
    kinds = list(dict.fromkeys(each.kind for each in results))
    figure = new_figure(width=4.6 * len(kinds), height=3.4 * len(loads))
    axes = figure.subplots(len(loads), len(kinds), squeeze=False)
    for row, load in enumerate(loads):
        for column, kind in enumerate(kinds):
            panel = axes[row][column]
            _draw_bars(panel, [each for each in results if (each.load, each.kind) == (load, kind)])
            panel.set_title(f"{kind}, {load} load")
    return save(figure, lesson, _late(results), stem)


def _draw_bars(axes: Axes, results: Sequence[Series]) -> None:
    ways = [each.way.replace(" ", "\n", 1) for each in results]
    colors = [WAY_COLORS.get(each.way, OFFERED) for each in results]
    medians, ranges = _with_ranges([each.latency_ms for each in results])
    bars = axes.bar(ways, medians, yerr=ranges, capsize=4, color=colors)
    axes.bar_label(bars, [f"{each:,.0f}" for each in medians], fontsize="small", padding=2)
    axes.margins(y=0.12)
    axes.set_ylabel("mean latency (ms)", fontsize="small")
    axes.tick_params(axis="x", labelsize="small")


def draw_sweep(results: Sequence[Series], lesson: str, stem: Path) -> list[Path]:
    """Draw throughput and latency by pool size, with a line for each kind of work.

    Returns the files.
    """
    figure = new_figure(width=11.0, height=4.2)
    rates, latencies = figure.subplots(1, 2)
    for kind in dict.fromkeys(each.kind for each in results):
        pools = [each for each in results if each.kind == kind]
        sizes = [each.size for each in pools]
        style = {"fmt": "o-", "markersize": 4, "capsize": 3, "label": kind}
        rates.errorbar(sizes, *_with_ranges([each.finished_per_s for each in pools]), **style)
        latencies.errorbar(sizes, *_with_ranges([each.latency_ms for each in pools]), **style)
    rates.set_ylabel("records finished per second")
    latencies.set_ylabel("mean latency (ms)")
    for axes in (rates, latencies):
        axes.set_yscale("log")
        axes.yaxis.set_major_formatter("{x:,.0f}")
        axes.set_xscale("log", base=2)
        axes.xaxis.set_major_formatter("{x:g}")
        axes.set_xlabel("threads in the pool")
        axes.legend()
    return save(figure, lesson, _late(results), stem)


def _with_ranges(spreads: Sequence[Spread]) -> tuple[list[float], list[list[float]]]:
    """Return the medians, and the lengths of their error bars downwards and upwards."""
    below = [each.median - each.least for each in spreads]
    above = [each.most - each.median for each in spreads]
    return [each.median for each in spreads], [below, above]


def _late(results: Sequence[Series]) -> list[str]:
    """Return a warning if some records were sent late because the machine was busy, else none."""
    cells = [run for each in results for run in each.runs]
    late = [cell for cell in cells if cell.feeder_late_percent > LATE_PERCENT]
    if not late:
        return []
    worst = max(cell.feeder_late_percent for cell in late)
    return [
        f"The feeder did not keep its rate in {len(late)} of {len(cells)} cells: up to "
        f"{worst:.0f} % of a cell's records left more than {LATE_S * 1000:.0f} ms late."
    ]


def new_figure(width: float, height: float) -> Figure:
    """Return an empty figure; width and height are in inches."""
    from matplotlib.figure import Figure

    return Figure(figsize=(width, height), layout="constrained")


def save(figure: Figure, lesson: str, warnings: Sequence[str], stem: Path) -> list[Path]:
    """Write the figure as PNG and SVG, with the lesson below and the warnings above, in red.

    Returns the files.
    """
    if warnings:
        figure.suptitle("\n".join(warnings), color=WARNING, fontsize="small", wrap=True)
    figure.supxlabel(lesson, fontsize="medium", wrap=True)
    stem.parent.mkdir(parents=True, exist_ok=True)
    files = [stem.with_suffix(f".{ending}") for ending in ENDINGS]
    for file in files:
        figure.savefig(file, dpi=DPI)
    return files

"""Pictures that return in several chapters.

show_overview()                   producers, a broker with a topic, and consumers
show_system("log")                the parts of a cluster, with one of them highlighted
show_hierarchy()                  cluster, brokers, topics, partitions and segments
show_problems()                   where the problems of chapter 16 appear
show_keys([("alice", "paid", 1)], partitions=2)
show_members({"ben joins": {"ann": [0, 1], "ben": [2]}})
show_backlogs({"ann": (45, 30), "ben": (10, 0)})
show_sequence(["client", "broker"], [(0, 1, "Fetch"), (1, 0, "records")])
show_offsets([("apples", BLUE), ("figs", GREY)], {"high watermark": 1})
show_epochs({"one failure": ([0, 0], [0, 1])})
show_lag([5, 30, 5], [0, 20, 15], capacity=10)
show_timelines({"first run": [Bar(0, 0.0, 1.5, BLUE)]}, "worker", rows=1)
show_window([Bar(0, 0.0, 1.5, RED), Bar(1, 0.0, 0.1, BLUE)], 100)
"""

import re
from collections.abc import Mapping, Sequence
from importlib import import_module
from io import StringIO
from itertools import accumulate, cycle
from typing import Any, Final, NamedTuple

from .classroom import BLUE, GREEN, GREY, ORANGE, RED

type Axes = Any
type Figure = Any
"""matplotlib's own types are unknown to a type checker."""

PALE: Final = "#e8e8e8"
PARTS: Final = {
    "log": "chapter 1",
    "segments": "chapter 2",
    "batch": "chapter 3",
    "protocol": "chapter 4",
    "producers": "chapter 5",
    "consumers": "chapter 6",
    "group": "chapter 7",
    "followers": "chapter 8",
    "controller": "chapter 9",
    "failover": "chapter 10",
    "workers": "chapter 11",
    "transactions": "chapter 12",
    "sharing": "chapter 13",
    "operations": "chapter 14",
}
"""The parts that can be highlighted."""
PAGE_WIDTH_PT: Final = 520
MARGIN_S: Final = 0.3
"""The time that a timeline shows before its first change and after its last."""


class Bar(NamedTuple):
    """A span of time in one row of a picture; without an end, it reaches the right edge."""

    row: int
    start_s: float
    end_s: float | None
    color: str


def show_overview() -> Figure:
    """Return a picture of producers, a broker with one topic, and consumers."""
    axes = _new_axes(7, 2, (0, 70), (0, 20))
    _draw_box(axes, (20, 1, 30, 18), "", is_on=False)
    axes.text(21, 16.5, "broker", fontsize=9, weight="bold")
    _draw_box(axes, (22, 4, 26, 10.5), "", is_on=False, fill=PALE)
    axes.text(23, 12, "topic orders", fontsize=9, weight="bold")
    for number in range(4):
        _draw_box(axes, (23 + 6.1 * number, 5.5, 5.6, 4.5), "record", is_on=False)
    for height in (5, 14):
        _draw_box(axes, (1, height - 2, 11, 4), "producer", is_on=False)
        _draw_arrow(axes, (12, height), (22, 9.5), BLUE)
        _draw_arrow(axes, (48, 9.5), (58, height), BLUE)
        _draw_box(axes, (58, height - 2, 11, 4), "consumer", is_on=False)
    return _finished(axes)


def show_system(part: str = "") -> Figure:
    """Return a picture of programs and brokers, with one of PARTS highlighted."""
    if part and part not in PARTS:
        raise ValueError(f"unknown part {part!r}; the parts are {', '.join(PARTS)}")
    axes = _new_axes(10, 4.1, (0, 103), (0, 41))
    _draw_producers(axes, part)
    _draw_group(axes, part)
    _draw_leader(axes, part)
    _draw_others(axes, part)
    if part:
        axes.set_title(
            f"You are here: {PARTS[part]} explains the orange part", fontsize=10, color=ORANGE
        )
    return _finished(axes)


def show_hierarchy() -> Figure:
    """Return a picture of a cluster as nested boxes, down to the segments of its partitions."""
    axes = _new_axes(10, 4.2, (0, 100), (0, 42))

    def frame(title: str, place: tuple[float, float, float, float], fill: str = "") -> None:
        _draw_box(axes, place, "", is_on=False, fill=fill)
        axes.text(place[0] + 1, place[1] + place[3] - 2.2, title, fontsize=9, weight="bold")

    frame("cluster", (0.5, 0.5, 99, 41), PALE)
    for index in range(3):
        left = 2 + 32.5 * index
        frame(f"broker {index + 1}", (left, 2, 31, 36))
        for topic, bottom, fill in (("orders", 19.5, "#cfe3f3"), ("payments", 3.3, "#d5ecd0")):
            frame(f"topic {topic}", (left + 1, bottom, 29, 15), fill)
            frame(f"partition {topic}-{index}", (left + 2, bottom + 1, 27, 10.5))
            for number in range((3, 2, 3)[index] if topic == "orders" else (1, 2, 1)[index]):
                place = left + 3 + 8.5 * number, bottom + 2, 8, 6
                text = f"segment\n{100 * number}-{100 * number + 99}"
                _draw_box(axes, place, text, is_on=False, fill=fill)
    return _finished(axes)


def show_problems() -> Figure:
    """Return a picture of a record's path, with the problems of chapter 16 below each part."""
    problems = {
        "producer": ("4. record too large", "6. connects, but cannot write"),
        "brokers": (
            "2. old records stay",
            "3. emptying a topic",
            "7. two of three are down",
            "8. why so fast?",
        ),
        "consumer group": ("1. reads nothing", "5. one has all the lag"),
    }
    axes = _new_axes(8, 1.8, (0, 80), (0, 18))
    for column, (part, lines) in enumerate(problems.items()):
        left = 1 + 28 * column
        _draw_box(axes, (left, 12.5, 22, 5), part, is_on=False, fill=PALE)
        if column:
            _draw_arrow(axes, (left - 6, 15), (left, 15), BLUE)
        for row, line in enumerate(lines):
            axes.text(left + 1, 9.5 - 2.8 * row, line, fontsize=9, color=RED)
    return _finished(axes)


def show_keys(records: Sequence[tuple[str, str, int]], partitions: int) -> Figure:
    """Return a picture of a topic, from the key, value and partition of each record in order."""
    keys = dict.fromkeys(key for key, _, _ in records)
    colors = dict(zip(keys, cycle((BLUE, GREEN, ORANGE, RED))))
    logs = [[each for each in records if each[2] == number] for number in range(partitions)]
    width = max(map(len, logs))
    axes = _new_axes(
        1.2 * (width + 1), 0.6 * partitions + 0.3, (-1, width + 0.1), (partitions - 0.4, -0.9)
    )
    for offset in range(width):
        axes.text(offset + 0.5, -0.6, f"offset {offset}", ha="center", color=GREY, fontsize=8)
    for row, log in enumerate(logs):
        axes.text(-0.1, row, f"partition {row}", ha="right", va="center", fontsize=9)
        axes.barh(row, width, height=0.9, color=PALE)
        for offset, (key, value, _) in enumerate(log):
            axes.barh(row, 0.92, height=0.76, left=offset + 0.04, color=colors[key])
            style = {"ha": "center", "va": "center", "color": "white", "fontsize": 9}
            axes.text(offset + 0.5, row - 0.15, key, weight="bold", **style)
            axes.text(offset + 0.5, row + 0.17, value, **style)
    return _finished(axes)


def show_members(steps: Mapping[str, Mapping[str, Sequence[int]]]) -> Figure:
    """Return a picture of a group after each step, from the partitions of each member."""
    rows = max(max(len(each), sum(map(len, each.values()))) for each in steps.values())
    axes = _new_axes(2.1 * len(steps), 0.45 * rows + 0.4, (-0.5, 21 * len(steps)), (4 * rows, -4))
    for column, (title, members) in enumerate(steps.items()):
        left = 21 * column
        axes.text(left + 9, -1.5, title, ha="center", fontsize=9, weight="bold")
        for row, (name, partitions) in enumerate(members.items()):
            text = name if partitions else f"{name}: idle"
            _draw_box(axes, (left + 11.5, 4 * row, 7, 3), text, is_on=not partitions)
            for each in partitions:
                _draw_box(
                    axes, (left, 4 * each, 7.5, 3), f"partition {each}", is_on=False, fill=PALE
                )
                _draw_arrow(axes, (left + 7.5, 4 * each + 1.5), (left + 11.5, 4 * row + 1.5), BLUE)
    return _finished(axes)


def show_backlogs(consumers: Mapping[str, tuple[int, int]]) -> Figure:
    """Return a picture of the number of records that each consumer has processed, and its lag."""
    processed, lags = zip(*consumers.values(), strict=True)
    axes = _new_axes(7, 1.8, (0, 1.2 * sum(processed + lags)), (len(consumers) - 0.4, -0.6))
    axes.set_axis_on()
    axes.barh(list(consumers), processed, color=BLUE, label="processed")
    axes.barh(list(consumers), lags, left=processed, color=RED, label="lag")
    axes.set(xlabel="records")
    axes.spines[["right", "top"]].set_visible(False)
    axes.legend(frameon=False)
    return _finished(axes)


def as_svg(figure: Figure) -> str:
    """Return a figure as SVG whose labels are text, which a browser draws with its own fonts."""
    matplotlib: Any = import_module("matplotlib")
    file = StringIO()
    with matplotlib.rc_context({"svg.fonttype": "none", "svg.hashsalt": "the same in each run"}):
        no_metadata = dict.fromkeys(("Creator", "Date", "Format", "Type"))
        figure.savefig(file, format="svg", bbox_inches="tight", metadata=no_metadata)
    svg = re.sub(r"font-family: [^;\"]+", "font-family: 'DejaVu Sans', sans-serif", file.getvalue())
    return re.sub(r"\s*\n\s*", " ", svg[svg.index("<svg") :]).strip() + "\n"


def fitting_the_page(svg: str) -> str:
    """Remove the size of a wide figure: JupyterLab shrinks a PNG to fit, but cuts off an SVG."""
    size = re.search(r' width="([\d.]+)pt" height="[\d.]+pt"', svg)
    return svg.replace(size[0], "", 1) if size and float(size[1]) > PAGE_WIDTH_PT else svg


def show_sequence(participants: Sequence[str], messages: Sequence[tuple[int, int, str]]) -> Figure:
    """Return a sequence diagram; time runs down.

    Each message has the positions of its sender and its receiver in `participants`, and a text. If
    both are the same, the text is something that this participant does.
    """
    rows, columns = len(messages), len(participants)
    size = 2.9 * columns, 0.36 * rows + 0.7
    axes = _new_axes(*size, (-0.5, columns - 0.5), (-rows - 0.3, 0.9))
    for column, name in enumerate(participants):
        axes.plot([column, column], [0, -rows], color=PALE, linewidth=2, zorder=0)
        axes.text(column, 0.4, name, ha="center", va="center", weight="bold", fontsize=10)
    for row, (source, target, text) in enumerate(messages):
        height = -row - 0.6
        if source == target:
            style = {"boxstyle": "round", "facecolor": PALE, "edgecolor": PALE}
            axes.text(source, height, text, ha="center", va="center", fontsize=8, bbox=style)
            continue
        _draw_arrow(axes, (source, height), (target, height), BLUE)
        where = (
            (source + target) / 2 if abs(source - target) == 1 else source + (target > source) - 0.5
        )
        axes.text(where, height + 0.08, text, ha="center", va="bottom", fontsize=8)
    return _finished(axes)


def show_offsets(entries: Sequence[tuple[str, str]], marks: Mapping[str, int]) -> Figure:
    """Return a picture of a log: a text and a colour for each offset, from 0 on.

    Each mark is a named line before an offset.
    """
    width = len(entries) + 1.6
    axes = _new_axes(
        1.3 * width, 1.3 + 0.25 * len(marks), (-0.1, width), (-0.4, len(marks) / 3 + 1)
    )
    for offset, (text, color) in enumerate(entries):
        axes.bar(offset + 0.5, 0.9, width=0.92, color=color)
        axes.text(offset + 0.5, 0.45, text, ha="center", va="center", color="white", fontsize=9)
        axes.text(offset + 0.5, -0.25, f"offset {offset}", ha="center", color=GREY, fontsize=8)
    for row, (name, offset) in enumerate(marks.items(), 1):
        top = row / 3 + 0.9
        axes.plot([offset, offset], [0, top], color="black", linewidth=1.2)
        axes.text(offset + 0.05, top, name, va="top", fontsize=9)
    return _finished(axes)


def show_epochs(cases: Mapping[str, tuple[Sequence[int], Sequence[int]]]) -> Figure:
    """Return a picture of where two logs diverge, for each title in `cases`.

    A case has the leader epoch (0 to 3) of each record of a follower, and those of its leader.
    """
    width = 2 + max(len(log) for logs in cases.values() for log in logs)
    axes = _new_axes(0.9 * width * len(cases), 1.9, (-1.2, width * len(cases) - 1.2), (-0.6, 2.6))
    for number, (title, (follower, leader)) in enumerate(cases.items()):
        left = number * width
        axes.text(left, 2.25, title, weight="bold", fontsize=10)
        for row, (name, log) in enumerate((("follower", follower), ("leader", leader))):
            axes.text(left - 0.15, row + 0.4, name, ha="right", va="center", fontsize=9)
            colors = [(GREY, BLUE, GREEN, ORANGE)[epoch] for epoch in log]
            middles = [left + offset + 0.5 for offset in range(len(log))]
            bars = axes.bar(middles, 0.8, width=0.9, bottom=row, color=colors)
            labels = [f"epoch {epoch}" for epoch in log]
            axes.bar_label(bars, labels, label_type="center", color="white", fontsize=9)
        common = sum(ours == theirs for ours, theirs in zip(follower, leader, strict=False))
        axes.plot([left + common] * 2, [-0.5, 2], color=RED)
        axes.text(left + common + 0.1, -0.45, f"diverge at offset {common}", color=RED, fontsize=9)
    return _finished(axes)


def show_lag(arrivals: Sequence[int], lags: Sequence[int], capacity: int) -> Figure:
    """Return a picture of the records that arrive in each round, and of the lag after it."""
    rounds = range(1, len(lags) + 1)
    axes = _new_axes(8, 3, (0.3, len(lags) + 0.7), (0, 1.1 * max(*arrivals, *lags)))
    axes.set_axis_on()
    axes.bar(rounds, arrivals, color=BLUE, label="new records")
    axes.axhline(capacity, color=GREY, linestyle=":", label="what the consumer can process")
    axes.plot(rounds, lags, "o-", color=RED, label="lag")
    axes.set(xlabel="round", ylabel="records", xticks=rounds)
    axes.spines[["right", "top"]].set_visible(False)
    axes.legend(frameon=False)
    return _finished(axes)


def show_timelines(runs: Mapping[str, Sequence[Bar]], row_name: str, rows: int) -> Figure:
    """Return a timeline for each title in `runs`, one below the other and with the same scale."""
    import matplotlib.pyplot as plt

    bars = [bar for run in runs.values() for bar in run]
    left_s = min(0.0, *(bar.start_s for bar in bars))
    right_s = max(bar.end_s or bar.start_s for bar in bars) + MARGIN_S
    size = 9, 0.4 + len(runs) * (0.9 + 0.07 * rows)
    _, panels = plt.subplots(len(runs), figsize=size, sharex=True, squeeze=False)
    for (axes,), (title, run) in zip(panels, runs.items(), strict=True):
        _draw_bars(axes, run, right_s, height=0.85, edgecolor="white", linewidth=0.5)
        axes.set(xlim=(left_s, right_s), ylim=(-0.6, rows - 0.4), ylabel=row_name)
        axes.set_yticks(range(0, rows, 1 if rows < 10 else 5))
        axes.set_title(title, loc="left", fontsize=10)
    panels[-1][0].set_xlabel("seconds")
    return _finished(panels[-1][0])


def show_window(jobs: Sequence[Bar], size: int) -> Figure:
    """Return a picture of a share group's window, from a finished job for each offset from 0 on."""
    # The start offset passes a record when this one and all before it are finished.
    times = [0.0, *accumulate((job.end_s or 0.0 for job in sorted(jobs)), max)]
    starts = range(len(times))
    axes = _new_axes(9, 3.8, (0, times[-1]), (0, len(jobs) + 10))
    axes.set_axis_on()
    ends = [start + size for start in starts]
    axes.fill_between(times, starts, ends, step="post", color=PALE, label="window")
    axes.step(times, starts, where="post", color="black", linewidth=0.8, label="start offset")
    _draw_bars(axes, [job for job in jobs if job.color != RED], times[-1], height=1, align="edge")
    _draw_bars(axes, [job for job in jobs if job.color == RED], times[-1], height=3, align="edge")
    axes.set(xlabel="seconds", ylabel="offset")
    axes.legend(loc="upper left", frameon=False)
    return _finished(axes)


def _draw_bars(axes: Axes, bars: Sequence[Bar], right_s: float, **style: Any) -> None:
    axes.barh(
        [bar.row for bar in bars],
        [(bar.end_s or right_s) - bar.start_s for bar in bars],
        left=[bar.start_s for bar in bars],
        color=[bar.color for bar in bars],
        **style,
    )
    axes.spines[["right", "top"]].set_visible(False)


def _draw_producers(axes: Axes, part: str) -> None:
    for number in range(3):
        is_on = part == "producers" or (part, number) == ("transactions", 0)
        _draw_box(axes, (2, 31 - 6 * number, 11, 4), "producer", is_on=is_on)
        _draw_arrow(axes, (13.5, 33 - 6 * number), (21.5, 27), _color(is_on))


def _draw_group(axes: Axes, part: str) -> None:
    """Draw members with a partition each; only those of a share group read the same one."""
    _draw_box(axes, (86, 14.5, 15.5, 25), "", is_on=part == "group")
    kind = "share group" if part == "sharing" else "consumer group"
    axes.text(93.7, 37, kind, ha="center", fontsize=8, color=_ink(part == "group"))
    for number in range(3):
        height, start = 33 - 6.5 * number, (70.0, 33.0)
        if number and part != "sharing":
            _draw_box(axes, (72, height - 1.7, 9, 3.4), f"orders-{number}", is_on=False, fill=PALE)
            start = 81, height
        elif not number:
            axes.text(76.5, 34, "orders-0", ha="center", fontsize=8)
        color = "black" if part == "group" else _color(part in {"consumers", "sharing"})
        _draw_arrow(axes, start, (88, height), color)
        name = "consumer" if number < 2 else "workers"
        is_on = part in {"sharing", "consumers" if number < 2 else "workers"}
        _draw_box(axes, (88.2, height - 2, 11, 4), name, is_on=is_on)


def _draw_leader(axes: Axes, part: str) -> None:
    _draw_box(axes, (22, 17, 47.5, 22.5), "", is_on=part in {"failover", "operations"})
    axes.text(24, 36.6, "broker 1: leader of the partition orders-0", fontsize=8)
    _draw_box(axes, (24, 31, 43.5, 4), "requests and responses", is_on=part == "protocol")
    is_on = part == "log"
    _draw_box(axes, (24, 18.5, 43.5, 11), "", is_on=is_on)
    axes.text(25, 27, "log of orders-0: segments and batches", fontsize=8, color=_ink(is_on))
    for segment in range(3):
        left = 25 + 14 * segment
        _draw_box(axes, (left, 20, 13, 5.5), "", is_on=part == "segments")
        for batch in range(3 if segment < 2 else 2):
            is_on = segment == 2 and (part == "transactions" or (part, batch) == ("batch", 1))
            _draw_box(axes, (left + 1 + 3.9 * batch, 21, 3.3, 3.5), "", is_on=is_on, fill=PALE)


def _draw_others(axes: Axes, part: str) -> None:
    for number in (2, 3):
        left = 22 + 24.5 * (number - 2)
        is_on = part in {"followers", "failover", "operations"}
        _draw_box(axes, (left, 7, 23, 6), f"broker {number}: a copy of the log", is_on=is_on)
        _draw_arrow(axes, (left + 11.5, 17), (left + 11.5, 13.2), _color(part == "followers"))
    is_on = part in {"controller", "failover"}
    text = "controller: one of the brokers, which chooses the leaders"
    _draw_box(axes, (22, 0.8, 47.5, 4), text, is_on=is_on)


def _new_axes(width: float, height: float, xlim: Any, ylim: Any) -> Axes:
    import matplotlib.pyplot as plt

    _, axes = plt.subplots(figsize=(width, height))
    axes.set(xlim=xlim, ylim=ylim)
    axes.set_axis_off()
    return axes


def _finished(axes: Axes) -> Figure:
    """Return the figure, and close it, so that a notebook shows it once."""
    import matplotlib.pyplot as plt

    axes.figure.tight_layout(pad=0.3)
    plt.close(axes.figure)
    return axes.figure


def _draw_box(
    axes: Axes, place: tuple[float, float, float, float], text: str, *, is_on: bool, fill: str = ""
) -> None:
    """Draw a box at (left, bottom, width, height)."""
    from matplotlib.patches import Rectangle

    left, bottom, width, height = place
    face = ORANGE if is_on else fill or "white"
    box = Rectangle((left, bottom), width, height, facecolor=face, edgecolor=_color(is_on))
    axes.add_patch(box)
    axes.text(
        left + width / 2,
        bottom + height / 2,
        text,
        ha="center",
        va="center",
        fontsize=8,
        color=_ink(is_on),
    )


def _draw_arrow(
    axes: Axes, start: tuple[float, float], end: tuple[float, float], color: str
) -> None:
    axes.annotate("", end, start, arrowprops={"arrowstyle": "-|>", "color": color})


def _color(is_on: bool) -> str:
    return ORANGE if is_on else GREY


def _ink(is_on: bool) -> str:
    return "white" if is_on else "black"

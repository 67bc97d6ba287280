"""Pictures that return in several chapters.

show_system("log")                the parts of a cluster, with one of them highlighted
show_sequence(["client", "broker"], [(0, 1, "Fetch"), (1, 0, "records")])
show_offsets([("apples", BLUE), ("figs", GREY)], {"high watermark": 1})
"""

from collections.abc import Mapping, Sequence
from typing import Any, Final

from .classroom import BLUE, GREY, ORANGE

Axes = Any
Figure = Any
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
}
"""The parts that can be highlighted."""


def show_system(part: str = "") -> Figure:
    """Return a picture of programs and brokers, with one of PARTS highlighted."""
    if part and part not in PARTS:
        raise ValueError(f"unknown part {part!r}; the parts are {', '.join(PARTS)}")
    axes = _new_axes(9.5, 4.1, (0, 95), (0, 41))
    _draw_programs(axes, part)
    _draw_leader(axes, part)
    _draw_others(axes, part)
    if part:
        axes.set_title(
            f"You are here: {PARTS[part]} explains the orange part", fontsize=10, color=ORANGE
        )
    return _finished(axes)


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


def _draw_programs(axes: Axes, part: str) -> None:
    for number in range(3):
        is_on = part == "producers" or (part, number) == ("transactions", 0)
        _draw_box(axes, (2, 31 - 6 * number, 11, 4), "producer", is_on=is_on)
        _draw_arrow(axes, (13.5, 33 - 6 * number), (21.5, 27), _color(is_on))
    _draw_box(axes, (78, 14.5, 15.5, 25), "", is_on=part == "group")
    axes.text(85.7, 37, "consumer group", ha="center", fontsize=8, color=_ink(part == "group"))
    for number in range(3):
        is_on = part in {"consumers", "group"}
        _draw_arrow(axes, (70, 27), (79.5, 33 - 6.5 * number), _color(is_on))
        name = "consumer" if number < 2 else "workers"
        is_on = part == "consumers" if number < 2 else part == "workers"
        _draw_box(axes, (80.2, 31 - 6.5 * number, 11, 4), name, is_on=is_on)


def _draw_leader(axes: Axes, part: str) -> None:
    _draw_box(axes, (22, 17, 47.5, 22.5), "", is_on=part == "failover")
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
        is_on = part in {"followers", "failover"}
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

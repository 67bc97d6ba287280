"""`minikafka check`: checks a history of clients for lost, duplicated and reordered records.

The package history/ has the rules, which hold for every Kafka cluster. This file reads the history
and prints the violations, as a table or as a picture:

    process 3                ├── read orders-0 0 'a', 2 'c' ──┤
    process 0    ├── sent orders-0 'b' at 1 ──┤
                 ────────────────────────────────────────────── seconds

Green operations succeeded, red ones failed, and the result of amber ones is unknown.
"""

import gc
import textwrap
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

import click

from ...history.check import CHECKS, Report
from ...history.check import check as judge
from ...history.event import MalformedHistory, parse_events
from ...history.evidence import Promises
from ...history.finding import Finding
from ...history.timeline import describe
from ...hosting.installation import how_to_install
from ...hosting.text_files.text_encoding import decode_chunks
from ...tutorials.labs import pictures
from ..command import output_option
from ..failure import WRONG_USAGE, Failure
from ..terminal.table import show

COLUMNS: Final = ("check", "violations", "allowed", "verdict", "what_it_finds")
COLORS: Final = {"ok": "#2ca02c", "fail": "#c0392b", "info": "#e0a03c"}
READ_BYTES: Final = 64 << 10
WIDTH_INCHES: Final = 12.0
LANE_INCHES: Final = 0.7
TITLE_INCHES: Final = 1.3
TEXT_COLUMNS: Final = 90
MIN_SHARE: Final = 0.01
"""Minimum length of an operation, as a share of the width, so that it is visible."""
type Axes = Any


class BadHistory(Failure):
    """The error for a file that is not a valid history."""

    exit_code = WRONG_USAGE


@click.command("check")
@click.argument("history", type=click.Path(exists=True, dir_okay=False, path_type=Path))
@click.option(
    "--drained",
    is_flag=True,
    help="Report unread records as lost. Use it only if the consumers have read to the end.",
)
@click.option(
    "--not-idempotent", is_flag=True, help="Allow duplicates and reordering caused by retries."
)
@click.option(
    "--copies-to",
    metavar="TOPIC",
    help="Check that a program has copied each record to TOPIC exactly once, up to the last one "
    "that it copied.",
)
@click.option(
    "--picture",
    type=click.Path(dir_okay=False, path_type=Path),
    metavar="FILE",
    help="Draw the violations as .png or .svg (needs matplotlib).",
)
@output_option
def check(
    history: Path,
    drained: bool,
    not_idempotent: bool,
    copies_to: str | None,
    picture: Path | None,
    output: str,
) -> None:
    """Find lost, duplicated or reordered records.

    HISTORY is a file in which your test program has noted the records that it sent to a Kafka
    cluster and read from it, one JSON object per line; docs/history.md describes the format. The
    exit status is 1 if a guarantee of Kafka is violated or if no record was read, and 2 if the file
    is not a history.

    \b
    Examples:
      minikafka check history.jsonl
      minikafka check history.jsonl --drained --picture found.png
    """
    if picture is not None and not pictures.can_draw():
        raise Failure(f"pictures need matplotlib: {how_to_install('matplotlib')}")
    report = _judge(history, Promises(not not_idempotent, drained, copies_to))
    if output == "table":
        click.echo(_headline(report))
    show(
        output,
        COLUMNS,
        [
            (name, each.violations, each.allowed, "bad" if each.violations else "ok", CHECKS[name])
            for name, each in report.verdicts.items()
        ],
    )
    if report.is_valid:
        if not report.proves_something:
            raise Failure(
                f"{history} has no polls that returned records, so lost records cannot be "
                "detected: log the polls of the consumers as well"
            )
        return
    if output == "table":
        click.echo(f"\n{report.text()}", nl=False)
    if picture is not None:
        draw_findings(report, picture)
    raise Failure(f"violations found: {', '.join(report.violated)}")


def _judge(history: Path, promises: Promises) -> Report:
    # A million operations are about ten million objects without reference cycles. Searching them
    # for cycles takes as long as the checks.
    gc.disable()
    try:
        return judge(parse_events(_lines(history)), promises)
    except MalformedHistory as error:
        raise BadHistory(f"{history}, {error}") from error
    finally:
        gc.enable()


def _lines(history: Path) -> Iterator[str]:
    rest = ""
    with history.open("rb") as file:
        try:
            for text in decode_chunks(iter(lambda: file.read(READ_BYTES), b""), history):
                rest += text
                if "\n" in text:
                    *lines, rest = rest.split("\n")
                    yield from lines
        except ValueError as error:
            raise BadHistory(str(error)) from None
    yield rest


def _headline(report: Report) -> str:
    """Return the number of operations and records, and the longest lag of a process."""
    counts = ", ".join(f"{count:,} {outcome}" for outcome, count in report.counts.items())
    lag = report.worst_lag
    behind = (
        ""
        if lag is None or not lag.lag_s
        else f"; longest lag {lag.lag_s:.3f} s (process {lag.process} in {lag.key})"
    )
    return (
        f"operations: {counts}; records: {report.records_sent:,} sent, "
        f"{report.records_read:,} read{behind}\n"
    )


def draw_findings(report: Report, file: Path) -> None:
    """Draw the simplest violation of each failed check, and write the picture to a file."""
    findings = [report.verdicts[name].findings[0] for name in report.violated]
    heights = [TITLE_INCHES + LANE_INCHES * len(each.operations) for each in findings]
    figure = pictures.new_figure(WIDTH_INCHES, sum(heights))
    axes = figure.subplots(len(findings), 1, squeeze=False, height_ratios=heights)
    for row, finding in zip(axes, findings, strict=True):
        _draw(row[0], finding)
    try:
        figure.savefig(file, dpi=pictures.DPI)
    except (OSError, ValueError) as error:
        raise Failure(f"cannot write the picture {file}: {error}") from error


def _draw(axes: Axes, finding: Finding) -> None:
    operations = sorted(finding.operations, key=lambda each: each.began)
    start_s = min((each.began_s for each in operations), default=0.0)
    ends_s = [each.began_s if each.ended_s is None else each.ended_s for each in operations]
    span_s = max(ends_s, default=0.0) - start_s or 1.0
    for lane, (operation, end_s) in enumerate(zip(operations, ends_s, strict=True)):
        left = operation.began_s - start_s
        # An operation that never ended extends to the edge.
        length = span_s - left if operation.ended_s is None else end_s - operation.began_s
        length = max(length, MIN_SHARE * span_s)
        axes.barh(lane, length, left=left, height=0.35, color=COLORS[operation.outcome])
        description = textwrap.shorten(
            describe(operation, finding), TEXT_COLUMNS, placeholder=" ..."
        )
        is_late = left > span_s / 2
        axes.annotate(
            f"{operation.f} {operation.outcome}: {description}",
            (left + length if is_late else left, lane + 0.25),
            ha="right" if is_late else "left",
            va="bottom",
            fontsize="small",
            parse_math=False,
        )
    axes.set_yticks(range(len(operations)), [f"process {each.process}" for each in operations])
    axes.set_ylim(-0.5, len(operations) - 0.2)
    axes.set_xlabel("seconds")
    title = f"{finding.check} {finding.key}: {finding.sentence}"
    axes.set_title(
        "\n".join(textwrap.wrap(title, TEXT_COLUMNS)),
        loc="left",
        fontsize="medium",
        parse_math=False,
    )
    for side in ("top", "right"):
        axes.spines[side].set_visible(False)

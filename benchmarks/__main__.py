"""`python -m benchmarks`: the options, and where the results go."""

import argparse
import json
import signal
import sys
import tempfile
import time
from collections.abc import Iterable, Sequence
from contextlib import closing
from dataclasses import asdict, replace
from pathlib import Path
from typing import Final

from . import machine, runner
from .process import ROOT, Python
from .report import Table, marker
from .suite import Effort, Suite
from .suites import SUITES

PAGE: Final = ROOT / "docs/performance.md"
QUICK: Final = Effort(rounds=1, scale=0.02, warms_up=False)
IDLE_CHECK_S: Final = 3.0
BASELINE: Final = "baseline"


def main() -> int:
    """Measure, and return the exit status: 1 if a case failed or a table was not written."""
    parser = _parser()
    options = parser.parse_args()
    suites = _chosen(parser, options)
    if options.list:
        for suite in suites:
            print(f"{suite.name} ({', '.join(target.name for target in suite.targets)})")
            print(*(f"    {c.name}{' (goal)' * c.is_goal}" for c in suite.cases), sep="\n")
        return 0
    effort = QUICK if options.quick else Effort()
    effort = replace(effort, rounds=options.rounds or effort.rounds)
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # So that the brokers are stopped.
    machine.prepare()
    if options.write:
        load = machine.ForeignLoad()
        time.sleep(IDLE_CHECK_S)
        if (cores := load.cores()) > machine.BUSY_CORES:
            sys.exit(f"Other programs use {cores:.0%} of a core: --write needs an idle machine.")
    with tempfile.TemporaryDirectory(prefix="benchmarks-") as directory:
        if options.baseline:
            suites = _with_baseline(suites, _python_of(options.baseline, Path(directory)))
        return _measure(suites, effort, options.json, options.write)


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="python -m benchmarks", description="Measure minikafka beside other programs."
    )
    add = parser.add_argument
    add("suites", nargs="*", metavar="SUITE", help=f"{', '.join(_names())}; default: all")
    add("--list", action="store_true", help="list the suites, their targets and rows")
    add("--only", action="append", default=[], metavar="TEXT", help="only rows that contain TEXT")
    add("--without", action="append", default=[], metavar="TARGET", help="leave out a column")
    add("--baseline", type=Path, metavar="PATH", help="add a checkout or venv of minikafka")
    add("--rounds", type=int, choices=range(1, 100), metavar="N", help="default: 3")
    add("--quick", action="store_true", help="test the benchmarks, with tiny sizes")
    add("--json", type=Path, metavar="FILE", help="save the values of all rounds")
    add(
        "--write",
        action="store_true",
        help="replace the tables in docs/performance.md; without SUITE, run all that have one",
    )
    return parser


def _names() -> list[str]:
    return [*(suite.name for suite in SUITES), runner.GOALS]


def _chosen(parser: argparse.ArgumentParser, options: argparse.Namespace) -> list[Suite]:
    targets = {target.name.lower() for suite in SUITES for target in suite.targets}
    unknown = {*options.suites} - {*_names()} | {*map(str.lower, options.without)} - targets
    if unknown:
        parser.error(f"no suite or target is named {', '.join(sorted(unknown))}; see --list")
    is_partial = options.only or options.without or runner.GOALS in options.suites
    if options.write and (is_partial or options.quick):
        parser.error("--write needs whole suites: no goals, --only, --without, --quick")
    if options.json and not options.json.parent.is_dir():
        parser.error(f"--json: there is no directory {options.json.parent}")
    available = _with_table() if options.write else SUITES
    if options.write and (others := {*options.suites} - {suite.name for suite in available}):
        parser.error(f"--write: docs/performance.md has no table for {', '.join(sorted(others))}")
    suites = runner.select(available, options.suites, options.only, options.without)
    if not suites:
        parser.error("no row is selected; see --list")
    return suites


def _with_table() -> list[Suite]:
    page = PAGE.read_text("utf-8")
    return [suite for suite in SUITES if marker(suite.name) in page]


def _python_of(path: Path, scratch: Path) -> Python:
    """Return the interpreter of a virtual environment, or ours with the sources of a checkout."""
    if (path / "bin/minikafka").exists():
        return Python(str(path.resolve() / "bin/python"))
    if not (path / "cli/main.py").exists():
        sys.exit(f"--baseline: {path} is neither a checkout of minikafka nor a venv that has it")
    (scratch / "minikafka").symlink_to(path.resolve())
    return Python(path=str(scratch))


def _with_baseline(suites: Sequence[Suite], python: Python) -> list[Suite]:
    """Repeat the first column, and that of the blocking client, with another minikafka."""

    def extended(suite: Suite) -> Suite:
        first, *others = suite.targets
        if not first.has_versions or first.library not in ("minikafka", "minikafka.sync"):
            return suite
        targets = [first, replace(first, name=BASELINE, python=python)]
        for target in others:
            targets.append(target)
            if target.library == "minikafka.sync":
                targets.append(replace(target, name=f"{BASELINE}.sync", python=python))
        return replace(suite, targets=targets)

    return [extended(suite) for suite in suites]


def _measure(suites: Sequence[Suite], effort: Effort, json_file: Path | None, writes: bool) -> int:
    tables: list[Table] = []
    invalid: list[str] = []
    with closing(runner.run(suites, effort)) as results:
        for table in results:
            tables.append(table)
            if table.cases:
                print(f"## {table.suite}\n\n{table.markdown()}\n", flush=True)
            if json_file:
                json_file.write_text(json.dumps([*map(asdict, tables)], indent=1) + "\n")
            if is_busy := table.foreign_cores > machine.BUSY_CORES:
                runner.say(f"{table.suite}: others used {table.foreign_cores:.0%} of a core")
            # A baseline may be older than a row's feature, and the page does not show it.
            failed = _without_baseline(table.failures) if writes else table.failures
            if failed or (writes and is_busy):
                invalid.append(table.suite)
            elif writes:
                _write(table)
    if invalid:
        runner.say(f"{'Not written' if writes else 'Incomplete'}: {' '.join(invalid)}")
    return 1 if invalid else 0


def _write(table: Table) -> None:
    """Replace a table of the page, which shows no baseline."""
    shown = replace(table, targets=_without_baseline(table.targets))
    PAGE.write_text(shown.written_into(PAGE.read_text("utf-8")), "utf-8")


def _without_baseline(targets: Iterable[str]) -> list[str]:
    return [target for target in targets if not target.startswith(BASELINE)]


if __name__ == "__main__":
    sys.exit(main())

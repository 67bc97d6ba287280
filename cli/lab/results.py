"""Options, a temporary directory and result files, for all commands of `minikafka lab`."""

import json
import os
import platform
import sysconfig
import tempfile
from collections.abc import Coroutine, Generator, Sequence
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Final

import click

from ...hosting.installation import how_to_install
from ...hosting.system.measurements import CAN_MEASURE_LATENCY, load_average
from ...tutorials.labs import pictures
from ...tutorials.labs.child import ChildFailed
from .. import command
from ..failure import Failure

BUSY_SHARE: Final = 0.5
"""Load average per processor above which other programs distort the figures."""

results_option: Final = click.option(
    "--results",
    metavar="DIR",
    type=click.Path(file_okay=False, path_type=Path),
    default=Path("lab-results"),
    show_default=True,
    help="Directory for the JSON file and the pictures.",
)
pictures_option: Final = click.option(
    "--pictures/--no-pictures",
    "draws",
    default=True,
    help="Draw pictures of the results (needs matplotlib).",
)
scale_option: Final = click.option(
    "--scale",
    metavar="FACTOR",
    type=click.FloatRange(min=0, min_open=True),
    default=1.0,
    show_default=True,
    help="Multiply the duration of the load by this factor.",
)


def require_precise_timers() -> None:
    """Raise Failure on a system that would distort a comparison of latencies."""
    if not CAN_MEASURE_LATENCY:
        raise Failure("this lab needs more precise timers than Windows has; run it in WSL")


def require_matplotlib(draws: bool) -> None:
    """Raise Failure before the run, not after it, if pictures cannot be drawn."""
    if draws and not pictures.can_draw():
        remedy = how_to_install("matplotlib")
        raise Failure(f"pictures need matplotlib: {remedy}, or use --no-pictures")


def run_lab[T](work: Coroutine[Any, Any, T]) -> T:
    """Run a lab's coroutine; raises Failure if one of its processes fails."""
    try:
        return command.run_until_terminated(work, ends_by_signal=False)
    except ChildFailed as error:
        raise Failure(str(error)) from error


@contextmanager
def scratch_directory() -> Generator[Path]:
    """Return a temporary directory for the data and logs of a run."""
    with tempfile.TemporaryDirectory(prefix="minikafka-lab-", ignore_cleanup_errors=True) as name:
        yield Path(name)


def describe_machine() -> dict[str, Any]:
    """Describe this machine for the results, and warn if other programs use it."""
    load, processors = load_average(), os.cpu_count() or 1
    is_free_threaded = bool(sysconfig.get_config_var("Py_GIL_DISABLED"))
    if load is not None and load > BUSY_SHARE * processors:
        click.echo(
            f"This machine is busy (load average {load:.1f} on {processors} processors): other "
            "programs will influence the results.",
            err=True,
        )
    return {
        "system": platform.platform(),
        "python": platform.python_version() + "t" * is_free_threaded,
        "processors": processors,
        "load_average_before": load,
        "at": datetime.now(UTC).isoformat(timespec="seconds"),
    }


def write_json(stem: Path, content: dict[str, Any]) -> None:
    """Write the results to a JSON file, and print its name."""
    file = stem.with_suffix(".json")
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(json.dumps(content, indent=1) + "\n", encoding="utf-8")
    print_written([file])


def print_written(files: Sequence[Path]) -> None:
    """Print the names of written files."""
    for file in files:
        click.echo(f"Wrote {file}")

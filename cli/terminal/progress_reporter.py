"""Progress of long commands: a bar on a terminal, lines of text elsewhere.

    with progress_reporter() as reporter:
        reporter.say("writing")                                prints a line
        reporter.progress("records written", 500, 1000)        moves the bar, or prints a line

Both go to stdout, because progress is the main output of these commands. The bar comes from rich,
which is imported only for a terminal.
"""

import sys
from collections.abc import Generator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Final, Protocol

if TYPE_CHECKING:
    from rich.progress import Progress, TaskID

TENTHS: Final = 10


class ProgressReporter(Protocol):
    """Prints lines and shows progress."""

    def say(self, text: str) -> None:
        """Print a line."""
        ...

    def progress(self, label: str, done: int, total: int) -> None:
        """Show progress, such as 500 of 1,000 "records written". It may be called often."""
        ...


@contextmanager
def progress_reporter() -> Generator[ProgressReporter]:
    """Return the reporter for stdout: BarReporter on a terminal, otherwise LineReporter."""
    if not sys.stdout.isatty():
        yield LineReporter()
        return
    from rich.progress import BarColumn, MofNCompleteColumn, Progress, TextColumn

    columns = (TextColumn("  {task.description:>16}"), BarColumn(), MofNCompleteColumn())
    with Progress(*columns, transient=True) as bars:
        yield BarReporter(bars)


class LineReporter:
    """Prints a line for each tenth of the total."""

    def __init__(self) -> None:
        self._tenths: dict[str, int] = {}

    def say(self, text: str) -> None:
        """Print a line."""
        print(text, flush=True)

    def progress(self, label: str, done: int, total: int) -> None:
        """Print a line if another tenth is done."""
        tenth = done * TENTHS // total
        if tenth > self._tenths.get(label, 0):
            self._tenths[label] = tenth
            self.say(f"  {tenth * 100 // TENTHS:3d} %  {done:,} {label}")


class BarReporter:
    """Shows a bar for each kind of progress, below the lines."""

    def __init__(self, bars: Progress) -> None:
        self._bars = bars
        self._tasks: dict[str, TaskID] = {}

    def say(self, text: str) -> None:
        """Print a line above the bars."""
        self._bars.console.print(text, highlight=False, markup=False, soft_wrap=True)

    def progress(self, label: str, done: int, total: int) -> None:
        """Move the bar of `label`."""
        if label not in self._tasks:
            self._tasks[label] = self._bars.add_task(label, total=total)
        self._bars.update(self._tasks[label], completed=done)

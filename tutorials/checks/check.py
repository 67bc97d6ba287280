"""Checks a reader's file against a chapter of the tutorials.

for claim in check(5, Path("my_broker.py")):
    print(claim)    what works; the first thing that does not work raises Missing
"""

from collections.abc import Iterator
from pathlib import Path
from typing import Final

from ..checker.files import FILES
from ..checker.process import check_rules
from ..support.directories import temporary_directory
from ..support.stages import RUNS_FROM
from . import functions, groups, one_broker, replication
from .missing import claim
from .programs import ReaderBroker

PROGRAM_CHECKS: Final = {**one_broker.CHECKS, 7: groups.CHECKS, 8: replication.CHECKS}
"""The checks that each chapter adds, in the order in which readers write the code."""


def check(chapter: int, file: Path) -> Iterator[str]:
    """Yield what works, one sentence for each check; raises Missing.

    The file runs in child processes, which are killed at the end. A broker runs in a temporary
    directory.
    """
    if chapter in FILES:
        yield from check_rules(chapter, file.resolve())
        return
    if chapter < RUNS_FROM:
        yield from functions.check_functions(chapter, file.resolve())
        return
    with (
        temporary_directory() as directory,
        ReaderBroker(file.resolve(), Path(directory)) as broker,
    ):
        for number in range(RUNS_FROM, chapter + 1):
            for each in PROGRAM_CHECKS[number]:
                each(broker)
                yield claim(each)


def claims_before(chapter: int) -> set[str]:
    """Return the sentences that `check` yields for the earlier chapters."""
    checks = {**functions.CHECKS, **PROGRAM_CHECKS}
    return {claim(each) for number in range(1, chapter) for each in checks.get(number, ())}

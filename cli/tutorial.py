"""`minikafka tutorial`: write your own broker, chapter by chapter.

copy    copies the notebooks into the reader's folder          tutorials/course_copy.py
start   writes the broker of a chapter, finished or unsolved   tutorials/stages.py
check   tests a reader's broker against a chapter              tutorials/checks
"""

import os
import shlex
import signal
import sysconfig
from pathlib import Path
from typing import Final

import click

from ..hosting.installation import how_to_install
from ..tutorials.checks.check import check as run_checks
from ..tutorials.checks.missing import Missing
from ..tutorials.course_copy import LANGUAGES, copy_course, missing_packages
from ..tutorials.stages import CHAPTERS, RUNS_FROM, CannotEdit, stage
from ..tutorials.workshop import prepare
from .failure import Failure

CHAPTER: Final = click.IntRange(CHAPTERS[0], CHAPTERS[-1])


@click.group()
def tutorial() -> None:
    """Write your own broker, chapter by chapter.

    \b
    Examples:
      minikafka tutorial copy kafka-course
      minikafka tutorial start 5 --exercise
      minikafka tutorial check 5 my_broker.py
    """


@tutorial.command()
@click.argument("directory", type=click.Path(file_okay=False, path_type=Path))
@click.option(
    "--language",
    type=click.Choice(list(LANGUAGES)),
    default="en",
    show_default=True,
    help="Language of the text: English or Korean.",
)
def copy(directory: Path, language: str) -> None:
    """Copy the tutorial's notebooks into DIRECTORY, to work in them.

    The directory is created if necessary. Files that exist stay as they are.

    \b
    Examples:
      minikafka tutorial copy kafka-course
      minikafka tutorial copy kafka-course --language ko
    """
    try:
        written, kept = copy_course(directory, language)
    except OSError as error:
        raise Failure(f"cannot write to {directory}: {error.strerror}") from error
    click.echo(f"Files copied to {directory}: {len(written)}.")
    if kept:
        click.echo(f"Files that exist and stay as they are: {len(kept)}.")
    if missing := missing_packages():
        click.echo(f"Software for the notebooks is missing: {how_to_install(*missing)}.")
    click.echo(f"Start with 00_use_it.ipynb: {shlex.join([_jupyter(), 'lab', str(directory)])}")


def _jupyter() -> str:
    """Return the command of the Jupyter in this environment; another one lacks minikafka."""
    scripts = Path(sysconfig.get_path("scripts"))
    return "jupyter" if scripts == Path(os.get_exec_path()[0]) else str(scripts / "jupyter")


@tutorial.command()
@click.argument("chapter", type=CHAPTER)
@click.option(
    "--output",
    type=click.Path(dir_okay=False, path_type=Path),
    metavar="FILE",
    default="my_broker.py",
    show_default=True,
    help="File to write.",
)
@click.option("--force", is_flag=True, help="Overwrite the file if it exists.")
@click.option("--exercise", is_flag=True, help="Leave the chapter's ideas for you to write.")
def start(chapter: int, output: Path, force: bool, exercise: bool) -> None:
    """Write the tutorial's broker, as it is after CHAPTER, to a file.

    CHAPTER is a number from 1 to 8. With --exercise, a file that has the chapter before gets the
    given code of this one, and keeps what you have written.

    \b
    Examples:
      minikafka tutorial start 1 --exercise
      minikafka tutorial start 8 --output finished.py
    """
    try:
        if exercise:
            if force:
                output.unlink(missing_ok=True)
            click.echo(prepare(output, chapter))
            click.echo(f"Test it: minikafka tutorial check {chapter} {output}")
            return
        with output.open("w" if force else "x", encoding="utf-8") as file:
            file.write(stage(chapter))
    except FileExistsError as error:
        raise Failure(
            f"{output} exists; choose another --output, or add --force to overwrite it"
        ) from error
    except CannotEdit as error:
        raise Failure(
            f"chapter {chapter} does not fit into {output}: {error}; choose another --output, or "
            "add --force to overwrite it"
        ) from error
    except OSError as error:
        raise Failure(f"cannot write {output}: {error.strerror}") from error
    click.echo(f"{output} is the broker at the end of chapter {chapter}.")
    if chapter >= RUNS_FROM:
        click.echo(f"Start it: python {output} 9092")


@tutorial.command()
@click.argument("chapter", type=CHAPTER)
@click.argument("file", type=click.Path(exists=True, dir_okay=False, path_type=Path))
def check(chapter: int, file: Path) -> None:
    """Test your broker FILE against CHAPTER.

    The names and formats must be those of the file that `minikafka tutorial start` writes.

    The command kills your brokers under load, drops responses, replaces leaders and imitates power
    failures. It prints what works. At the first thing that is missing or wrong, such as a lost
    record, it tells what happened and ends with exit status 1.

    The broker runs in a temporary directory, on a free port, and is killed at the end.

    \b
    Examples:
      minikafka tutorial check 5 my_broker.py
    """
    # SIGTERM has to raise an exception, so that the checks kill the broker.
    before = signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        for claim in run_checks(chapter, file):
            click.echo(f"ok  {claim}")
    except Missing as missing:
        click.echo(missing.told(), nl=False)
        raise Failure(f"{missing.problem} Hint: {missing.hint}") from missing
    finally:
        signal.signal(signal.SIGTERM, before)
    click.echo(f"Chapter {chapter} is complete.")

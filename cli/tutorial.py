"""`minikafka tutorial`: write your own broker, chapter by chapter.

copy    copies notebooks and demos into the reader's folder    tutorials/support/course_copy.py
start   writes the broker of a chapter, finished or unsolved   tutorials/support/stages.py
check   tests a reader's broker against a chapter              tutorials/checks, tutorials/checker
"""

import os
import signal
import sysconfig
from pathlib import Path
from typing import Final

import click
from click.core import ParameterSource

from ..hosting.installation import how_to_install
from ..hosting.shell_command import shell_command
from ..hosting.system.terminal import shell_join
from ..tutorials.checker.files import FILES
from ..tutorials.checks.check import check as run_checks
from ..tutorials.checks.missing import Missing
from ..tutorials.support.course_copy import LANGUAGES, copy_course, missing_packages
from ..tutorials.support.language import translated
from ..tutorials.support.stages import CHAPTERS, RUNS_FROM, CannotEdit
from ..tutorials.support.workshop import file_of, finished, prepare
from .failure import Failure

CHAPTER: Final = click.IntRange(CHAPTERS[0], max(FILES))
language_option: Final = click.option(
    "--language",
    type=click.Choice(list(LANGUAGES)),
    default="en",
    show_default=True,
    help="Language of the text: English or Korean.",
)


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
@language_option
def copy(directory: Path, language: str) -> None:
    """Copy the tutorial's notebooks and demos into DIRECTORY.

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
    click.echo(f"Start with 00_use_it.ipynb: {shell_join([_jupyter(), 'lab', str(directory)])}")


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
    help="File to write; my_voter.py in chapter 9, and my_in_sync.py in chapter 10.",
)
@click.option("--force", is_flag=True, help="Overwrite the file if it exists.")
@click.option("--exercise", is_flag=True, help="Leave the chapter's ideas for you to write.")
def start(chapter: int, output: Path, force: bool, exercise: bool) -> None:
    """Write the tutorial's broker, as it is after CHAPTER, to a file.

    CHAPTER is a number from 1 to 10. With --exercise, a file that has the chapter before gets the
    given code of this one, and keeps what you have written. Chapters 9 and 10 have files of their
    own: a Raft voter, and the rules for in-sync replicas.

    \b
    Examples:
      minikafka tutorial start 1 --exercise
      minikafka tutorial start 8 --output finished.py
      minikafka tutorial start 9 --exercise
    """
    if click.get_current_context().get_parameter_source("output") is ParameterSource.DEFAULT:
        output = file_of(chapter)
    text, sentence = finished(output, chapter)
    try:
        if exercise:
            if force:
                output.unlink(missing_ok=True)
            click.echo(prepare(output, chapter))
            click.echo(f"Test it: {shell_command('minikafka tutorial check', chapter, output)}")
            return
        with output.open("w" if force else "x", encoding="utf-8") as file:
            file.write(text)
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
    click.echo(sentence)
    if RUNS_FROM <= chapter <= CHAPTERS[-1]:
        click.echo(f"Start it: {shell_command('python', output, 9092)}")


@tutorial.command()
@click.argument("chapter", type=CHAPTER)
@click.argument(
    "file", type=click.Path(exists=True, dir_okay=False, path_type=Path), required=False
)
@language_option
def check(chapter: int, file: Path | None, language: str) -> None:
    """Test your broker FILE against CHAPTER.

    The names and formats must be those of the file that `minikafka tutorial start` writes. That
    file is also the default.

    The command kills your brokers under load, drops responses, replaces leaders and imitates power
    failures. It prints what works. At the first thing that is missing or wrong, such as a lost
    record, it tells what happened and ends with exit status 1.

    The broker runs in a temporary directory, on a free port, and is killed at the end.

    In chapters 9 and 10, it plays thousands of schedules of delays, lost messages and crashes
    against your functions, and tells the shortest failure that it finds.

    \b
    Examples:
      minikafka tutorial check 5 my_broker.py
      minikafka tutorial check 9 --language ko
    """
    if not (file := file or file_of(chapter)).exists():
        raise click.UsageError(
            f"{file} does not exist; create it with `minikafka tutorial start {chapter} --exercise`"
        )
    # SIGTERM has to raise an exception, so that the checks kill the broker.
    before = signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        for claim in run_checks(chapter, file):
            click.echo(translated(f"ok  {claim}", language))
    except Missing as missing:
        click.echo(translated(missing.told(), language), nl=False)
        raise Failure(translated(missing.summary(), language)) from missing
    finally:
        signal.signal(signal.SIGTERM, before)
    click.echo(translated(f"Chapter {chapter} is complete.", language))

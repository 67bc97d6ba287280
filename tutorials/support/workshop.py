"""What readers do in a chapter: continue their own broker, and solve exercises.

    begin_chapter(5)       add the given code of chapter 5 to my_broker.py, or create this file
    check_chapter(5)       test my_broker.py, as `minikafka tutorial check 5 my_broker.py` does
    use_solution("fetch")  replace one function of my_broker.py by ours, and keep a copy
    finish_chapter(5)      replace my_broker.py by the finished one of chapter 5, and keep a copy
    load_my_broker()       import my_broker.py in its current state, and return the module
    broker = MyBroker()    run my_broker.py on a free port
    start_small_broker()   run the finished broker of chapter 8 in the same way
    disk_directory()       create a directory that is removed when the kernel exits

    check("5.1", answer)   test the solution of an exercise
    use_language("ko")     show results, stories, hints and figures in Korean

The file is in the working directory, which is that of the notebook. Chapters 9 and 10 have files of
their own, my_voter.py and my_in_sync.py.
"""

import atexit
import builtins
import importlib
import shutil
import tokenize
import traceback
from functools import partial, reduce
from itertools import chain, count
from pathlib import Path
from typing import Any, Final, Literal, cast

from ..checker.files import FILES, NAIVE, naive, solved
from ..checker.process import BrokenRule
from ..checker.story import as_html
from ..checks.check import check as run_checks
from ..checks.check import claims_before
from ..checks.functions import import_file
from ..checks.loops import fills_memory
from ..checks.missing import Missing
from ..checks.programs import ReaderBroker
from .course_copy import LANGUAGES
from .directories import disk_directory
from .language import translated, translated_html
from .stages import (
    CHAPTERS,
    FINISHED,
    TASKS,
    CannotEdit,
    add_chapter,
    has_chapter,
    stage,
    unsolved,
    with_function_of,
    with_solution,
)
from .time_limit import MemoryIsFull, TimeIsUp, call_within

MY_BROKER: Final = Path("my_broker.py")
EXERCISE_LIMIT_S: Final = 10.0
ANSI: Final = {"red": "\x1b[31m", "green": "\x1b[32m", "bold": "\x1b[1m", "reset": "\x1b[0m"}

_language = "en"
_chapter = CHAPTERS[-1]
"""The chapter of this notebook. The reader's file may have later ones."""


class Unsolved(Exception):
    """Ends "Run All" before the cells that need the reader's code."""


def begin_chapter(chapter: int) -> None:
    """Give the reader's file the code of a chapter, except for the functions that are tasks."""
    global _chapter
    _chapter = chapter
    try:
        say(prepare(file_of(chapter), chapter))
    except CannotEdit as error:
        say(
            f"Chapter {chapter} does not fit into {file_of(chapter)}: {error}.\n"
            "Rename the file, and run this cell again: you get one with the earlier chapters."
        )


def prepare(file: Path, chapter: int) -> str:
    """Add a chapter to a file unless it has it, or create the file; return what to tell the reader.

    Raises CannotEdit and OSError.
    """
    text, copy = _read(file), ""
    names = NAIVE.get(chapter) or TASKS[chapter]
    tasks = f"Yours to write: {', '.join(names)}."
    if text is None:
        file.write_text(naive(chapter) if chapter in FILES else unsolved(chapter), encoding="utf-8")
    elif chapter in FILES and not any(f"def {each}(" in text for each in names):
        raise CannotEdit("this chapter has a file of its own")
    elif chapter in FILES or has_chapter(text, chapter):
        return f"{file} has chapter {chapter} already. Continue with it.\n{tasks}"
    else:
        copy = _replace(file, add_chapter(text, chapter))
    return f"{file} has the given code of chapter {chapter}.{copy}\n{tasks}"


def check_chapter(chapter: int, *, must_pass: int | Literal["all"] = 0) -> None:
    """Print what works of a chapter, up to the first thing in the file that is missing or wrong.

    `must_pass` is the number of checks on which the next cells rely. Raises Unsolved if fewer pass.
    """
    earlier, file, passed = claims_before(chapter), file_of(chapter), 0
    try:
        for claim in run_checks(chapter, file):
            if claim not in earlier:
                say(_colored(f"ok  {claim}", "green"))
                passed += 1
    except Missing as missing:
        _show_failure(missing)
        if must_pass == "all" or passed < must_pass:
            message = f"To go on, solve the exercise above in {file}, and run this cell again."
            raise Unsolved(message) from None
    else:
        say(_colored(f"Chapter {chapter} is complete.", "green"))


def _show_failure(missing: Missing) -> None:
    """Show the failure, and then its story, which would otherwise seem to belong to an "ok"."""
    text = f"FAILED  {missing.summary()}\n{missing.told()}".rstrip()
    display = getattr(builtins, "display", None)  # A notebook's kernel defines it.
    if display and isinstance(missing, BrokenRule) and missing.story:
        html = translated_html(as_html(missing.found), _language)
        display({"text/html": html, "text/plain": translated(text, _language)}, raw=True)
    else:
        say(_colored(text, "red"))


def _colored(text: str, color: str) -> str:
    """Colour the first line in a notebook. The output of a script stays plain."""
    if not hasattr(builtins, "get_ipython"):
        return text
    first, newline, rest = text.partition("\n")
    return f"{ANSI[color]}{ANSI['bold']}{first}{ANSI['reset']}{newline}{rest}"


def use_solution(*tasks: str) -> None:
    """Replace functions of the reader's file, such as "Log.append", and keep a copy of it."""
    file, solve = MY_BROKER, with_solution
    for chapter, functions in NAIVE.items():
        if functions.keys() & {*tasks}:
            file, solve = FILES[chapter], partial(with_function_of, solved(chapter))
    try:
        copy = _replace(file, reduce(solve, tasks, _read(file) or ""))
    except CannotEdit as error:
        say(f"{file} stays as it is, because {error}.")
    else:
        say(f"{file} has the solution of {', '.join(tasks)}.{copy}")


def finish_chapter(chapter: int) -> None:
    """Replace the reader's file by the finished one, and keep a copy of it."""
    text, sentence = finished(file := file_of(chapter), chapter)
    say(sentence + _replace(file, text))


def finished(file: Path, chapter: int) -> tuple[str, str]:
    """Return the text of a chapter's finished file, and what to tell the reader who gets it."""
    if chapter in FILES:
        return solved(chapter), f"{file} has the solutions of chapter {chapter}."
    return stage(chapter), f"{file} is the broker at the end of chapter {chapter}."


def file_of(chapter: int) -> Path:
    """Return the file in which the reader writes a chapter's code."""
    return FILES.get(chapter, MY_BROKER)


def use_language(language: str) -> None:
    """Show results, stories, hints and figures in "en" or "ko" from now on."""
    global _language
    if language not in LANGUAGES:
        raise ValueError(f"unknown language {language!r}; choose one of {', '.join(LANGUAGES)}")
    _language = language


def current_language() -> str:
    """Return the reader's language, "en" or "ko"."""
    return _language


def say(text: str) -> None:
    """Print English text in the reader's language."""
    print(translated(text, _language))


def _read(file: Path = MY_BROKER) -> str | None:
    """Return the text of a reader's file, decoded as Python does it; raises CannotEdit."""
    try:
        with tokenize.open(file) as text:
            return text.read()
    except FileNotFoundError:
        return None
    except (SyntaxError, UnicodeDecodeError) as error:
        raise CannotEdit("it is not saved as UTF-8") from error


def _replace(file: Path, text: str) -> str:
    """Write a file. If this changes it, keep a copy, and return a sentence that names the copy."""
    note = ""
    if file.exists() and file.read_bytes().replace(b"\r\n", b"\n") != text.encode():
        ends = chain([""], (f"-{number}" for number in count(2)))
        names = (file.with_stem(f"{file.stem}.before{end}") for end in ends)
        copy = next(name for name in names if not name.exists())
        shutil.copy(file, copy)
        note = f" Your earlier file is {copy}."
    file.write_text(text, encoding="utf-8")
    return note


def load_my_broker() -> Any:
    """Import the reader's file again: an import statement would return its earlier state."""
    return import_file(MY_BROKER.resolve(), _chapter)


class MyBroker(ReaderBroker):
    """The reader's broker as a process, with its data in a temporary directory."""

    def __init__(self, *options: object) -> None:
        """Start it; `options` follow the port on its command line. Raises Missing."""
        super().__init__(MY_BROKER.resolve(), disk_directory(), *map(str, options))
        atexit.register(self.kill)
        self.start()


def start_small_broker() -> ReaderBroker:
    """Start small_broker.py, with its data in a temporary directory; it ends with the kernel."""
    broker = ReaderBroker(FINISHED, disk_directory())
    atexit.register(broker.kill)
    broker.start()
    return broker


def check(exercise: str, answer: Any) -> None:
    """Print whether the solution of an exercise is right, such as "5.1"; if not, what is wrong."""
    parts = cast(dict[str, Any], answer).values() if isinstance(answer, dict) else answer
    if answer is ... or (isinstance(answer, tuple | dict) and ... in parts):
        say(_colored("Not yet: replace the dots with your answer.", "red"))
        return
    chapter, _, number = exercise.partition(".")
    tests = importlib.import_module(f"..exercises.chapter_{chapter.zfill(2)}", __package__)
    is_function = callable(cast(object, answer))
    try:
        test: Any = getattr(tests, f"exercise_{number}")
        if is_function:
            call_within(EXERCISE_LIMIT_S, partial(test, answer))
        else:
            test(answer)
    except Missing as missing:
        say(_colored(f"Not yet: {missing.summary()}", "red"))
    except Exception as error:  # noqa: BLE001 (raised by the reader's code)
        say(_colored(f"Not yet: {_explained(error, answer)}", "red"))
    else:
        say(_colored("Right.", "green"))


def _explained(error: Exception, answer: Any) -> str:
    """Return a sentence about an exception, with the line of the reader's cell."""
    reason = f"{type(error).__name__}: {error}".rstrip(".")
    if (code := getattr(answer, "__code__", None)) is None:
        return f"Your answer cannot be checked: {reason}."
    is_late = isinstance(error, TimeIsUp)
    frames = error.frames if is_late else traceback.extract_tb(error.__traceback__)
    lines = [each.lineno for each in frames if each.filename == code.co_filename]
    if not lines:
        line = code.co_firstlineno
        return f"The function in line {line} takes or returns the wrong kind of value: {reason}."
    if isinstance(error, MemoryIsFull):
        return fills_memory(lines[-1]).summary()
    if is_late:
        return f"Line {lines[-1]} does not finish."
    return f"Line {lines[-1]} raises {reason}."

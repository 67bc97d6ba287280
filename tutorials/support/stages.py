"""The broker of the tutorials chapter by chapter, cut out of small_broker.py.

    stage(5)                      the finished broker at the end of chapter 5
    unsolved(5)                   the same, but the functions in TASKS[5] are still to be written
    add_chapter(text, 5)          a reader's file of chapter 4, with what unsolved(5) adds
    with_solution(text, "fetch")  a reader's file, with one function of the finished broker

A section starts with a line such as `# --- chapter 5: Produce ---`. Lines in earlier sections that
end in `# chapter 5` belong to chapter 5 as well, and so do the bodies of its tasks.
"""

import ast
import re
from difflib import SequenceMatcher
from functools import cache
from pathlib import Path
from typing import Final, NamedTuple

FINISHED: Final = Path(__file__).parent.with_name("small_broker.py")
CHAPTERS: Final = range(1, 9)
RUNS_FROM: Final = 4
"""The first chapter whose file is a program; before it, the file is imported."""
TASKS: Final = {
    1: ("read_entries", "Log.append"),
    2: ("Log.recover", "Log.read"),
    3: ("encode_record", "encode_batch", "is_intact"),
    4: ("read_frame", "api_versions", "metadata"),
    5: ("producer_of", "append_once"),
    6: ("fetch", "find_offset"),
    7: ("committed_offset", "Group.join", "Group.check", "heartbeat"),
    8: (
        "copy_batches",
        "high_watermark",
        "wait_for_replicas",
        "end_of_epoch",
        "truncate_to_leader",
    ),
}
"""The functions that the reader writes in each chapter."""
NAIVE: Final = {
    "high_watermark": "return log.next_offset",
    "wait_for_replicas": "return True",
    "truncate_to_leader": "return",
}
"""Tasks that start with a body that runs, so that the reader can watch it lose records."""

SECTION: Final = re.compile(r" *# --- chapter (\d+): (.+) ---")
ADDED_LINE: Final = re.compile(r"  # chapter (\d+)$")
IMPORT: Final = re.compile(r"(from \S+ )?import (.+)")
DEFINITION: Final = re.compile(r"^(?:def |class )?(\w+)(?: =|[(:])", re.MULTILINE)
LINE: Final = re.compile(r"\s*\S.*\n?")
"""A line with the blank lines before it."""


class CannotEdit(Exception):
    """A reader's file lacks something that an edit needs; the message says what."""


class Line(NamedTuple):
    """A line of the finished broker, with the blank lines before it."""

    text: str
    chapter: int
    task: str
    """The task whose body has this line; empty for a line that is given."""


def stage(chapter: int) -> str:
    """Return the broker at the end of a chapter, from 1 to 8."""
    return "".join([*_head(chapter), *(line.text for line in _up_to(chapter))])


def unsolved(chapter: int) -> str:
    """Return the broker of a chapter without the code that the reader writes in it."""
    return "".join([*_head(chapter), *(line.text for line in _without_tasks(chapter))])


def has_chapter(text: str, chapter: int) -> bool:
    """Return whether a reader's file has the functions of a chapter, written or not."""
    return f"def {TASKS[chapter][-1].rpartition('.')[2]}(" in text


def add_chapter(text: str, chapter: int) -> str:
    """Return a reader's file with the given code of the next chapter; raises CannotEdit.

    All that the reader has written stays. New lines go next to the given lines that they follow or
    precede in the finished broker.
    """
    if chapter == CHAPTERS[0] or not has_chapter(text, chapter - 1):
        raise CannotEdit(f"it lacks the functions of chapter {max(chapter - 1, CHAPTERS[0])}")
    for name in DEFINITION.findall(stage(chapter - 1)):
        if not re.search(rf"\b{name}\b", text):
            raise CannotEdit(f"it does not define {name}, which the given code needs")
    own: list[str] = LINE.findall(text.rstrip() + "\n")
    known = _up_to(chapter - 1)
    places = _places([line.text for line in known], own)
    added: list[str] = [""] * (len(own) + 1)
    count = 0
    for line in _without_tasks(chapter):
        if line.chapter < chapter:
            count += 1
        else:
            added[_place_after(count, known, places, len(own))] += line.text

    old_head = {line.strip() for line in _head(chapter - 1)}
    added[next((at for at, line in enumerate(own) if line.strip() in old_head), 0)] += "".join(
        _head(chapter)
    )
    kept = ["" if line.strip("\n") in old_head else line for line in own]
    return "".join(new + line for new, line in zip(added, [*kept, ""], strict=True))


def with_solution(text: str, task: str) -> str:
    """Return a reader's file with our version of one of the TASKS; raises CannotEdit."""
    if not any(task in tasks for tasks in TASKS.values()):
        raise CannotEdit(f"it has no function {task} that is yours to write")
    finished = stage(max(each for each in CHAPTERS if each == 1 or has_chapter(text, each)))
    return with_function_of(finished, text, task)


def with_function_of(finished: str, text: str, task: str) -> str:
    """Return a reader's file with one function of a finished file; raises CannotEdit."""
    try:
        theirs = functions_in(text).get(task)
    except SyntaxError as error:
        raise CannotEdit(f"it has a syntax error in line {error.lineno}") from error
    if theirs is None:
        raise CannotEdit(f"it has no function {task} that is yours to write")
    ours = functions_in(finished).get(task)
    if ours is None:
        raise CannotEdit(f"it lacks the chapter of {task}")
    lines = text.splitlines(keepends=True)
    solution = finished.splitlines(keepends=True)[ours.lineno - 1 : ours.end_lineno]
    lines[theirs.lineno - 1 : theirs.end_lineno] = solution
    return "".join(lines)


def _places(known: list[str], own: list[str]) -> dict[int, int]:
    """Return the number that each known line has among the reader's lines, if it is there."""
    matcher = SequenceMatcher(
        None, [line.strip() for line in known], [line.strip() for line in own], autojunk=False
    )
    blocks = matcher.get_matching_blocks()
    return {each.a + n: each.b + n for each in blocks for n in range(each.size)}


def _place_after(count: int, known: list[Line], places: dict[int, int], end: int) -> int:
    """Return the place in the reader's lines that corresponds to the end of `count` known lines."""
    if not known[count - 1].task and count - 1 in places:
        return places[count - 1] + 1
    if count == len(known):
        return end
    if count in places:
        return places[count]
    given = known[count] if known[count - 1].task else known[count - 1]
    raise CannotEdit(f"it lacks the line `{given.text.strip()}`")


def _up_to(chapter: int) -> list[Line]:
    return [line for line in _lines() if line.chapter <= chapter]


def _without_tasks(chapter: int) -> list[Line]:
    """Return the lines up to a chapter, with one line in place of the body of each of its tasks."""
    lines: list[Line] = []
    for line in _up_to(chapter):
        if line.chapter < chapter or not line.task:
            lines.append(line)
        elif line.task in TASKS[chapter] and lines[-1].task != line.task:
            indent = "    " * (1 + line.task.count("."))
            body = f'raise RuntimeError("{line.task} is yours to write")'
            if line.task in NAIVE:
                body = f"{NAIVE[line.task]}  # This loses records. It is yours to correct."
            lines.append(line._replace(text=f"{indent}{body}\n"))
    return lines


@cache
def _lines() -> list[Line]:
    """Return the lines of the finished broker from its first section on."""
    source = FINISHED.read_text(encoding="utf-8")
    functions = functions_in(source)
    bodies = {
        number: (chapter, task)
        for chapter, tasks in TASKS.items()
        for task in tasks
        for number in range(
            (functions[task].body[0].end_lineno or 0) + 1, (functions[task].end_lineno or 0) + 1
        )
    }
    lines: list[Line] = []
    section = number = 0
    for text in LINE.findall(source):
        number += text.count("\n")
        if title := SECTION.match(text.strip("\n")):
            section = int(title[1])
        chapter, task = bodies.get(number, (section, ""))
        if section:
            added = ADDED_LINE.search(text)
            lines.append(Line(ADDED_LINE.sub("", text), int(added[1]) if added else chapter, task))
    return lines


def functions_in(source: str) -> dict[str, ast.FunctionDef]:
    """Return the functions and methods of a file, by names such as "Log.append"."""
    module = ast.parse(source)
    classes = [(f"{each.name}.", each) for each in module.body if isinstance(each, ast.ClassDef)]
    return {
        prefix + each.name: each
        for prefix, owner in [("", module), *classes]
        for each in owner.body
        if isinstance(each, ast.FunctionDef)
    }


@cache
def _head(chapter: int) -> list[str]:
    """Return the docstring and the imports of a stage."""
    body = ast.parse("".join(line.text for line in _up_to(chapter)))
    names = {node.id for node in ast.walk(body) if isinstance(node, ast.Name)}
    lines = FINISHED.read_text(encoding="utf-8").splitlines()
    imports = [f"{used}\n" for line in lines if (used := _used_part(line, names))]
    usage = " `python my_broker.py 9092` starts it." if chapter >= RUNS_FROM else ""
    return [f'"""My broker at the end of chapter {chapter}.{usage}"""\n\n', *imports]


def _used_part(line: str, used: set[str]) -> str:
    """Return an import with only the used names; empty if none is left, or for another line."""
    found = IMPORT.fullmatch(line)
    names = [name for name in found[2].split(", ") if name in used] if found else []
    return f"{found[1] or ''}import {', '.join(names)}" if found and names else ""

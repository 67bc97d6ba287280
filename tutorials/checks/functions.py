"""Chapters 1 to 3: the reader's file defines a log and the format of its records.

A child process, `python -m minikafka.tutorials.checks.functions CHAPTER FILE TIMEOUT_S`, imports
the file and calls its functions. If they hang, faulthandler names the line and ends the child.
"""

import faulthandler
import importlib.util
import json
import os
import re
import struct
import subprocess
import sys
import threading
import time
import traceback
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from types import SimpleNamespace
from typing import Any, BinaryIO, Final, TextIO

from ...hosting.system.processes import ChildProcess
from ...protocol.batch import read_header, validate_batch
from ...protocol.primitives import ProtocolError
from ...protocol.records import Record, build_batch, iterate
from ..support.directories import temporary_directory
from .child import print_stacks_and_exit
from .disk import FLUSH_HINT, cut_power, note_flushes
from .loops import run_with_limits
from .missing import Missing, claim, expect

TIMEOUT_S: Final = 20.0
POLL_S: Final = 0.02
"""Waits are short, because Ctrl-C does not end the wait for a process or a socket on Windows."""
CLOCK_TOLERANCE_S: Final = 120
RESULTS: Final = "results"
STACKS: Final = "stacks"
LATER_FUNCTIONS: Final[dict[str, tuple[int, Callable[[bytes], object]]]] = {
    "is_intact": (3, lambda _: True),
    "header_of": (3, lambda _: SimpleNamespace(last_offset_delta=0, leader_epoch=0)),
    "producer_of": (5, lambda _: None),
}
"""The functions that a log calls from some chapter on, and what replaces them in earlier ones.

A reader can return to a finished chapter. Its entries may not be batches, and the reader may not
have written the later function yet.
"""


def check_functions(chapter: int, file: Path) -> Iterator[str]:
    """Yield what works in a file of chapters 1 to 3; raises Missing."""
    for result in _results(chapter, file):
        match result:
            case [proved]:
                yield proved
            case [problem, hint, *story]:
                raise Missing(problem, hint, story)
            case _:
                return
    hint = "Only define functions and classes, and do not call exit()."
    raise Missing("The file ends Python when it is imported.", hint)


def _results(chapter: int, file: Path) -> Iterator[list[str]]:
    """Yield what the child process reports."""
    arguments = ["-P", "-m", __name__, str(chapter), str(file), str(TIMEOUT_S)]
    with temporary_directory() as directory:
        reports = Path(directory, RESULTS), Path(directory, STACKS)
        for each in reports:
            each.touch()
        process = start_child(arguments, cwd=directory, stdout=subprocess.DEVNULL)
        try:
            while process.poll() is None:
                time.sleep(POLL_S)
        finally:
            kill(process)
        output, stacks = (each.read_text(encoding="utf-8") for each in reports)
    if stacks:
        problem = f"The file does not finish within {TIMEOUT_S:g} seconds."
        hint = "Look for an endless loop, or for a server that an import starts."
        raise Missing(problem, with_line(hint, lines_in_stack(stacks, file)))
    yield from map(json.loads, output.splitlines())


def lines_in_stack(stack: str, file: Path, functions: str = ".*") -> list[int]:
    """Return the file's lines in faulthandler's output, the innermost first."""
    name = re.escape(file.name.encode("ascii", "backslashreplace").decode())
    found = re.finditer(rf'{name}", line (\d+) in ({functions})$', stack, re.MULTILINE)
    return [int(each[1]) for each in found]


def with_line(hint: str, lines: Sequence[int]) -> str:
    """Return a hint that names the first of these lines, if there is one."""
    return hint + (f" See line {lines[0]}." if lines else "")


def start_child(arguments: Sequence[str], **options: Any) -> ChildProcess:
    """Start a Python for a reader's code. It prints UTF-8, and its stdin is a silent pipe."""
    variables = os.environ | {"PYTHONIOENCODING": "utf-8"}
    return ChildProcess(
        arguments, env=variables, stdin=subprocess.PIPE, stderr=subprocess.STDOUT, **options
    )


def kill(process: ChildProcess) -> None:
    """Kill a process and its children."""
    process.kill_group()
    process.wait()
    if process.stdin is not None:
        process.stdin.close()


def _run_checks(chapter: int, file: Path, results: TextIO) -> None:
    """Check the file in this process, and write a line of JSON for each result.

    A list with one text is a success, a longer one is a problem with its hint and story, and an
    empty list is the end.
    """
    note_flushes(JOURNAL)
    try:
        LOG.parent.mkdir()
        module = import_file(file, chapter)
        # The chapter's own checks come first: a mistake in it can break what worked before.
        for number in (chapter, *range(1, chapter)):
            for each in CHECKS[number]:
                each(module)
                print(json.dumps([claim(each)]), file=results)
        print("[]", file=results)
    except Missing as missing:
        print(json.dumps([missing.problem, missing.hint, *missing.story]), file=results)
    except Exception as error:  # noqa: BLE001 - a reader's code can raise anything
        problem = f"The file raises {type(error).__name__}: {error}."
        print(json.dumps([problem, _place(error, file)]), file=results)


def _place(error: Exception, file: Path) -> str:
    """Return a hint that names the line of an error."""
    if isinstance(error, SyntaxError):
        return f"See line {error.lineno}."
    frames = traceback.extract_tb(error.__traceback__)
    lines = [frame.lineno for frame in frames if frame.filename == str(file)]
    if lines:
        return f"See line {lines[-1]}."
    # The error is in a check, for example because a function returns None.
    calls = [frame.line for frame in frames if frame.filename == __file__]
    return f"It happens in `{calls[-1]}`, with your file as `module`."


def import_file(file: Path, chapter: int) -> Any:
    """Import a reader's file in its current state, as the module my_broker, for one chapter."""
    specification = importlib.util.spec_from_file_location("my_broker", file)
    if specification is None or specification.loader is None:
        raise Missing(f"{file.name} is not a Python file.", "Its name must end in .py.")
    module = importlib.util.module_from_spec(specification)
    sys.modules["my_broker"] = module  # Dataclasses look their module up there.
    run_with_limits(file, module)
    for name, (added_in, stand_in) in LATER_FUNCTIONS.items():
        if chapter < added_in and hasattr(module, "encode_batch"):  # The file has reached them.
            setattr(module, name, stand_in)
    return module


FRUIT: Final = (b"apples", b"figs", b"pears")
BODIES: Final = [bytes(build_batch([Record(0, 0, None, value, ())])[12:]) for value in FRUIT]
"""Entries that a log accepts in every chapter: chapter 3 repeats the earlier checks."""
ENTRIES: Final = [
    struct.pack(">qi", offset, len(body)) + body for offset, body in enumerate(BODIES)
]
LOG: Final = Path("fruit/log")
"""The checks overwrite it. Windows could not delete it while an earlier log has it open."""
JOURNAL: Final = "flushes"


def _require(owner: Any, name: str, hint: str) -> None:
    """Raise Missing unless the module or class defines the name."""
    prefix = f"{owner.__name__}." if isinstance(owner, type) else ""
    expect(hasattr(owner, name), f"The file does not define {prefix}{name}.", hint)


def log_appends(module: Any) -> None:
    """A log appends entries and numbers them from 0."""
    _require(module, "Log", "Write a class with __init__(path) and append(body).")
    LOG.write_bytes(b"")
    log = module.Log(LOG)
    offsets = [log.append(body) for body in BODIES]
    expect(
        offsets == [0, 1, 2],
        f"Log.append returns {offsets} for the first three entries, not [0, 1, 2].",
        "Return the offset of the entry, and count it.",
    )
    expect(
        LOG.read_bytes() == b"".join(ENTRIES),
        "The file does not contain the three entries one after the other.",
        "Write the offset (8 bytes), the length (4 bytes) and the body. Until you flush the file, "
        "they stay in the program's buffer.",
    )
    log.file.seek(0)
    log.append(BODIES[0])
    expect(
        LOG.read_bytes().startswith(b"".join(ENTRIES)),
        "After the file was read, Log.append overwrites an entry.",
        "Reading moves the position of the file. A new entry belongs at self.size.",
    )


def log_survives_a_power_failure(module: Any) -> None:
    """An appended entry survives a power failure."""
    log = module.Log(path := Path("plums/log"))
    offset = log.append(BODIES[0])
    cut_power(path.parent, JOURNAL)
    if path.read_bytes() != ENTRIES[0]:
        story = (
            f"Log.append returns offset {offset} for 'apples'.",
            "The power fails. What was only in the page cache is gone.",
            "The entry is not in the file.",
        )
        raise Missing("'apples' is lost.", FLUSH_HINT, story)


def log_is_read(module: Any) -> None:
    """read_entries returns the complete entries of a file."""
    _require(module, "read_entries", "It takes an open file and returns (offset, body) pairs.")
    for torn in (ENTRIES[2][:5], ENTRIES[2][:-1]):
        LOG.write_bytes(ENTRIES[0] + ENTRIES[1] + torn)
        with LOG.open("rb") as file:
            found = _entries_of_torn_file(module, file)
            found_again = list(module.read_entries(file))
        expect(
            found == list(enumerate(BODIES[:2])),
            f"read_entries finds {len(found)} entries in a file with two entries and a torn one.",
            "Return (offset, body) for each entry. Stop when `read` returns too few bytes.",
        )
        expect(
            found_again == found,
            "read_entries does not find the entries when it reads the same file again.",
            "Begin with file.seek(0).",
        )


def _entries_of_torn_file(module: Any, file: BinaryIO) -> list[object]:
    try:
        return list(module.read_entries(file))
    except struct.error as error:
        if not file.closed and file.read(1):  # It has not reached the torn entry.
            raise
        raise Missing(
            f"The file raises {type(error).__name__}: {error}.",
            "A torn file can end inside the 12 bytes before a body. Stop when `read` returns too "
            f"few bytes. {_place(error, Path(module.__file__))}",
        ) from error


def log_recovers(module: Any) -> None:
    """A log continues after a restart, and cuts off a torn entry."""
    torn = struct.pack(">qi", 2, 1000) + bytes(900)
    LOG.write_bytes(ENTRIES[0] + ENTRIES[1] + torn)
    offset = module.Log(LOG).append(BODIES[2])
    expect(
        offset == 2,
        f"A log that is opened again gives its third entry offset {offset}, not 2.",
        "When a Log opens a file, it has to read the entries that are there.",
    )
    expect(
        LOG.read_bytes() == b"".join(ENTRIES),
        "After a torn entry, a new entry does not follow the last complete one.",
        "Truncate the file after the last complete entry, and let append write at self.size.",
    )


def log_finds_offsets(module: Any) -> None:
    """An index leads from an offset to the place in the file."""
    _require(module.Log, "read", "It takes an offset and max_bytes, and returns bytes of the file.")
    LOG.write_bytes(b"".join(ENTRIES))
    log = module.Log(LOG)
    for offset in range(3):
        found = bytes(log.read(offset, 1_000_000))
        expect(
            found == b"".join(ENTRIES[offset:]),
            f"Log.read({offset}, 1_000_000) does not return the entries from offset {offset} on.",
            "Look in the index for the last entry that starts at or before the offset.",
        )
    for offset in (3, 4, -1):
        expect(
            not log.read(offset, 1_000_000),
            f"Log.read({offset}, 1_000_000) returns bytes, but the log has no offset {offset}.",
            "A log has the offsets from 0 to next_offset - 1. Return no bytes for others.",
        )
    expect(
        bytes(log.read(1, 1)).startswith(ENTRIES[1]),
        "Log.read(1, 1) does not return the whole entry 1.",
        "Return at least one entry, even if it is larger than max_bytes.",
    )
    expect(
        bytes(log.read(0, 1)) == ENTRIES[0],
        "Log.read(0, 1) returns more than entry 0.",
        "Only the first entry may exceed max_bytes.",
    )


def batches_are_kafkas(module: Any) -> None:
    """Batches have Kafka's format."""
    _require(
        module, "encode_batch", "It takes (key, value) pairs and returns the body of an entry."
    )
    _require(module, "decode_batch", "It takes what encode_batch returns, and returns the pairs.")
    records = [(b"alice", b"apples" * 20), (b"bob", b"pears")]
    body = bytes(module.encode_batch(records))
    batch = struct.pack(">qi", 0, len(body)) + body
    try:
        validate_batch(memoryview(batch))
        decoded = list(iterate(memoryview(batch)))
    except ProtocolError as error:
        hint = (
            "Compare it with the tables in chapter 3. The checksum covers all that follows it, and "
            "count and last_offset_delta have to match the records."
        )
        problem = f"encode_batch does not return a batch in Kafka's format: {error}."
        raise Missing(problem, hint) from error
    found = [(each.key, each.value) for each in decoded]
    expect(
        found == records,
        f"The batch contains the records {found}, not {records}.",
        "Each record has a key and a value, each after its length.",
    )
    offsets = [each.offset for each in decoded]
    expect(
        offsets == [0, 1],
        f"The two records of a batch have the offsets {offsets}, not [0, 1].",
        "Each record has its offset minus that of the first record.",
    )
    header = read_header(memoryview(batch))
    times_ms = [header.base_timestamp, header.max_timestamp]
    expect(
        all(abs(each / 1000 - time.time()) < CLOCK_TOLERANCE_S for each in times_ms),
        f"The fields first_time_ms and last_time_ms of a new batch are {times_ms}.",
        "Both are the current time, in milliseconds since 1970. time.time() returns seconds.",
    )
    found = [(bytes(key), bytes(value)) for key, value in module.decode_batch(body)]
    expect(
        found == records,
        "decode_batch does not return the records that encode_batch was given.",
        "Read the fields in the order in which encode_batch writes them.",
    )


def batches_are_counted(module: Any) -> None:
    """A log counts the records in a batch, and cuts off a damaged batch."""
    LOG.write_bytes(b"")
    log = module.Log(LOG)
    body = module.encode_batch([(b"", b"apples"), (b"", b"pears")])
    offsets = [log.append(body), log.append(body)]
    expect(
        offsets == [0, 2],
        f"Two batches with two records each get the offsets {offsets}, not [0, 2].",
        "The next offset is that of the last record in the batch, plus 1.",
    )
    expect(
        bytes(log.read(1, 1_000_000)) == LOG.read_bytes(),
        "Log.read(1, 1_000_000) does not start with the batch that has the offsets 0 and 1.",
        "Look in the index for the last entry that starts at or before the offset.",
    )
    LOG.write_bytes(LOG.read_bytes().replace(b"pears", b"bears"))
    offset = module.Log(LOG).append(body)
    expect(
        offset == 0,
        "A log keeps batches with a changed byte.",
        "is_intact has to compare the checksum, and read_entries has to stop if it says no.",
    )
    with LOG.open("ab") as file:
        file.write(bytes(100))  # A power failure can leave zeros.
    offset = module.Log(LOG).append(body)
    expect(
        offset == 2,
        f"A log with two records gives the next one offset {offset} after a restart, not 2.",
        "is_intact has to be true for batches from encode_batch, and false for zeros.",
    )


def damaged_headers_are_noticed(module: Any) -> None:
    """is_intact notices a changed magic or checksum."""
    for field, position in (("magic", 4), ("checksum", 8)):
        for change in (-1, 1):
            batch = bytearray(BODIES[0])
            batch[position] += change
            expect(
                not module.is_intact(bytes(batch)),
                f"is_intact accepts a batch whose field {field} has changed.",
                "The checksum has to be equal. It does not cover magic, which has to be 2.",
            )


def log_ends_at_damage(module: Any) -> None:
    """A log ends at a damaged batch, even if intact ones follow."""
    LOG.write_bytes(b"".join(ENTRIES).replace(b"figs", b"fogs"))
    with LOG.open("rb") as file:
        offsets = [offset for offset, _ in module.read_entries(file)]
    expect(
        offsets == [0],
        f"The second of three batches is damaged, and read_entries returns the offsets {offsets}.",
        "Stop at a damaged batch, and do not skip it. recover adds up the sizes of the entries, so "
        "it would cut the file at a wrong position.",
    )


CHECKS: Final[dict[int, Sequence[Callable[[Any], None]]]] = {
    1: (log_is_read, log_appends, log_survives_a_power_failure),
    2: (log_recovers, log_finds_offsets),
    3: (batches_are_kafkas, batches_are_counted, damaged_headers_are_noticed, log_ends_at_damage),
}


def _main(chapter: str, file: str, timeout_s: str) -> None:
    # The limit also covers the exit, at which Python waits for the file's threads.
    stacks = open(STACKS, "wb")  # noqa: SIM115
    timer = threading.Timer(float(timeout_s), print_stacks_and_exit, [stacks.fileno()])
    timer.daemon = True
    timer.start()
    # Faulthandler's own timer reads the stack without the GIL, and can lose it in a running loop.
    # So it is only for a call that never releases the GIL.
    faulthandler.dump_traceback_later(float(timeout_s) + 2, exit=True, file=stacks)
    with open(RESULTS, "w", buffering=1, encoding="utf-8") as results:
        _run_checks(int(chapter), Path(file), results)


if __name__ == "__main__":
    _main(*sys.argv[1:])

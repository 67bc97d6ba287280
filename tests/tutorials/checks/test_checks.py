"""The checks of readers' brokers: each stage passes its own chapter and fails the next one."""

import contextlib
import os
import re
import signal
import socket
import subprocess
import sys
import time
from collections import Counter
from pathlib import Path
from types import ModuleType
from typing import NamedTuple

import pytest

from minikafka.tutorials.checks import functions, programs
from minikafka.tutorials.checks.check import PROGRAM_CHECKS, check
from minikafka.tutorials.checks.missing import Missing
from minikafka.tutorials.support.stages import (
    CHAPTERS,
    RUNS_FROM,
    TASKS,
    stage,
    unsolved,
    with_solution,
)
from minikafka.tutorials.support.workshop import (
    begin_chapter,
    disk_directory,
    finish_chapter,
    load_my_broker,
)

from ...support.waiting import DEADLINE_S


class AtTheEnd(NamedTuple):
    """A problem that a check finds only at the end of a time limit, and this limit."""

    problem: str
    module: ModuleType = programs
    name: str = "DEADLINE_S"
    limit_s: float = 5.0


FSYNC = "        self.file.flush()\n        os.fsync(self.file.fileno())\n"
NO_FSYNC = "        self.file.flush()\n"
APPEND_WITHOUT_FSYNC = "fsync, os.fsync = os.fsync, id; log.append(batch); os.fsync = fsync"
START = "import os, socket, sys; open({pid!r}, 'w').write(str(os.getpid()))\n"
SERVER = "server = socket.create_server(('127.0.0.1', int(sys.argv[1])))\n"


@pytest.fixture
def file(tmp_path: Path) -> Path:
    return tmp_path / "my_broker.py"


@pytest.fixture(autouse=True)
def patience(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let the checks wait longer than on a reader's machine, which does less at the same time."""
    monkeypatch.setattr(functions, "TIMEOUT_S", DEADLINE_S)
    for name in ("START_DEADLINE_S", "DEADLINE_S"):
        monkeypatch.setattr(programs, name, DEADLINE_S)


def check_finds(expected: str | AtTheEnd, chapter: int, file: Path) -> Missing:
    """Assert that the problem found by a check, or its hint, contains the expected text."""
    with pytest.MonkeyPatch.context() as patch:
        if isinstance(expected, AtTheEnd):
            patch.setattr(expected.module, expected.name, expected.limit_s)
            expected = expected.problem
        with pytest.raises(Missing) as raised:
            list(check(chapter, file))
    assert expected in f"{raised.value.problem} {raised.value.hint}"
    return raised.value


def changed(source: str, *changes: tuple[str, str]) -> str:
    """Return a broker in which each text is replaced once."""
    for old, new in changes:
        assert source.count(old) == 1, old
        source = source.replace(old, new)
    return source


@pytest.fixture
def only_this_chapter(chapter: int, monkeypatch: pytest.MonkeyPatch) -> None:
    """Run only the first check of each earlier chapter: chapter 6 reads what that of 5 writes."""
    for number in range(RUNS_FROM, chapter):
        monkeypatch.setitem(PROGRAM_CHECKS, number, PROGRAM_CHECKS[number][: number < 6])


@pytest.mark.slow
@pytest.mark.usefixtures("only_this_chapter")
@pytest.mark.parametrize("chapter", CHAPTERS)
def test_a_chapter_passes_only_when_its_tasks_are_solved(chapter: int, file: Path):
    file.write_text(unsolved(chapter))
    check_finds("is yours to write", chapter, file)
    file.write_text(stage(chapter))
    assert all(check(chapter, file))


OTHER_SOLUTIONS = (
    (FSYNC, f"{NO_FSYNC}        getattr(os, 'fdatasync', os.fsync)(self.file)\n"),
    (
        "    changed.wait_for(has_news, request.max_wait_ms / 1000)\n",
        "    if not has_news():\n        changed.wait(request.max_wait_ms / 1000)\n",
    ),
    (
        "        end = min(theirs.end, end_of_epoch(log, theirs.epoch).end)\n",
        "        is_same = theirs.epoch == max(log.epochs) and theirs.end >= log.next_offset\n"
        "        end = log.next_offset if is_same else log.index[-1][0]\n",
    ),
    # JoinGroup and Heartbeat take longer than the shortest session, as on an overloaded machine.
    ("api = header", "time.sleep(0.25 * (header.key in (11, 12))); api = header"),
)


@pytest.mark.long
def test_another_correct_broker_passes(file: Path):
    file.write_text(changed(stage(8), *OTHER_SOLUTIONS).replace("append_once", "deduplicate"))
    assert all(check(8, file))


@pytest.mark.slow
def test_a_file_that_is_opened_for_synchronous_writes_needs_no_fsync(file: Path):
    synchronous = 'open(os.open(path, os.O_RDWR | os.O_SYNC), "r+b")'
    file.write_text(changed(stage(1), ('path.open("r+b")', synchronous), (FSYNC, NO_FSYNC)))
    assert all(check(1, file))


IS_SAFE = "high_watermark(log) > offset"
COPIES = "[log.follower_ends.get(each, 0) > offset for each in in_sync]"
ALL_COPIES = "[end > offset for end in log.follower_ends.values()]"
ALL_JOINED = "self.members.keys() <= self.next_members.keys()"
ONE_JOINED = "not self.members or self.members.keys() & self.next_members.keys()"
COPY = "read_entries(BytesIO(entries)):\n        log.append(batch)"
MUTANTS: list[tuple[int, str, str, str, str | AtTheEnd]] = [
    (1, "read_entries", "    file.seek(0)\n", "", "the same file again"),
    (1, "read_entries", "len(body) != length", "False", "finds 3 entries"),
    (1, "read_entries", "        yield offset, body\n", "", "list(module.read_entries(file))"),
    (1, "Log.append", FSYNC, NO_FSYNC, "'apples' is lost."),
    (1, "Log.append", FSYNC, "", "stay in the program's buffer"),
    (1, "Log.append", "        self.file.seek(self.size)\n", "", "overwrites an entry"),
    (2, "Log.recover", "in read_entries(self.file):", "in []:", "offset 0, not 2"),
    (2, "Log.recover", "truncate(self.size)", "truncate()", "does not follow the last"),
    (2, "Log.recover", "self.file.truncate(self.size)", "pass", "does not follow the last"),
    (2, "Log.read", "max(max_bytes, end - start)", "max_bytes", "the whole entry 1"),
    (2, "Log.read", "not 0 <= offset < self.next_offset", "offset < 0", "has no offset 3"),
    (2, "Log.read", "not 0 <= offset < self", "offset >= self", "has no offset -1"),
    (2, "Log.read", "offset < self.next_offset", "offset != self.next_offset", "has no offset 4"),
    (3, "encode_record", "varint(len(value))", "bytes([len(value)])", "format"),
    (3, "encode_record", "return varint(len(record)) + record", "return record", "format"),
    (3, "encode_record", "varint(offset_delta)", "varint(0)", "have the offsets [0, 0]"),
    (3, "encode_batch", "delta=len(records) - 1", "delta=len(records)", "format"),
    (3, "encode_batch", "count=len(records), ", "", "cannot write the field count"),
    (
        3,
        "encode_batch",
        "time.time_ns() // 1_000_000",
        "int(time.time())",
        "milliseconds since 1970",
    ),
    (3, "is_intact", "checksum(file.read())", "checksum(batch)", "is_intact"),
    (3, "is_intact", "start.magic == 2 and ", "", "field magic"),
    (3, "is_intact", "start.magic == 2", "start.magic >= 2", "field magic"),
    (3, "is_intact", "start.checksum == ", "start.checksum <= ", "checksum"),
    (3, "is_intact", "len(batch) < HEADER_BYTES", "False", "See line"),
    (3, "is_intact", " and start.checksum == checksum(file.read())", "", "a changed byte"),
    (3, "read_entries", "if not is_intact(body):", "if False:", "a changed byte"),
    (3, "read_entries", "return\n        yield", "continue\n        yield", "the offsets [0, 2]"),
    (
        4,
        "read_frame",
        "    start = stream",
        "    while 1: 0\n    start = stream",
        AtTheEnd("See line"),
    ),
    (4, "read_frame", "stream.read(length :=", "stream.read1(length :=", "ApiVersions"),
    (4, "read_frame", "return message if", "return start + message if", "APIS does not have"),
    (4, "read_frame", " and len(message) == length", "", "only a part has arrived"),
    (4, "api_versions", "apis=apis)", "apis=apis * is_known)", "with the list"),
    (4, "api_versions", "(request.key, request.version) in APIS", "request.key == 18", "not 35"),
    (4, "api_versions", "NO_ERROR if is_known else UNSUPPORTED_VERSION", "0", "not 35"),
    (4, "metadata", " or {topic for topic, _ in logs}", "", "for all topics"),
    (4, "metadata", "{topic for topic, _ in logs}", "[t for t, _ in logs]", "'fruit', 'fruit'"),
    (4, "metadata", 'cluster="my-cluster", ', "", "'cluster' (see line "),
    (4, "", "error:int16=0 topic:string", "error:int8=0 topic:string", "field topics[0].name"),
    (4, "", "(RESPONSE_HEADER, header)", "(RESPONSE_HEADER, Fields(correlation_id=0))", "the id"),
    (5, "Log.append", FSYNC, NO_FSYNC, "'apples' is lost."),
    (5, "producer_of", "None if header.producer_id == NO_PRODUCER else key", "key", "not a retry"),
    (5, "producer_of", "header.producer_epoch, ", "", "'dates' is lost."),
    (5, "producer_of", "key = header.producer_id, ", "key = ", "'pears' is lost."),
    (5, "append_once", "producer in log.producers", "log.producers.get(producer)", "twice"),
    (5, "append_once", "producer in log.producers", "False", "'apples' is stored twice."),
    (
        5,
        "append_once",
        "in log.producers:",
        "in [*log.producers][-1:]:",
        "'plums' is stored twice.",
    ),
    (5, "append_once", "producer is not None and ", "", "is not a retry"),
    (6, "fetch", "any(each.entries", "all(each.entries", AtTheEnd("in one partition")),
    (6, "fetch", "each in found)", "each in found[:1])", AtTheEnd("Look at all")),
    (
        6,
        "fetch",
        "changed.wait_for(has_news, ",
        "has_news() or time.sleep(",
        AtTheEnd("keeps the lock"),
    ),
    (6, "fetch", "request.max_wait_ms / 1000", "0", "responds before max_wait_ms"),
    (6, "find_offset", "EARLIEST else log.next_offset", "EARLIEST else len(log.index)", "LATEST"),
    (6, "find_offset", "last_time_ms >=", "last_time_ms >", "returns offset 2, not 0"),
    (6, "find_offset", "last_time_ms >=", "first_time_ms >=", "returns offset 2, not 0"),
    (
        7,
        "committed_offset",
        "committed = dict(",
        "committed = (lambda it: dict(sorted(it)))(",
        "[3]",
    ),
    (7, "committed_offset", ".encode(), -1))", ".encode(), 0))", "not [-1]"),
    (7, "committed_offset", "in batches for", "in [*batches][::-1] for", "[1] in the field offset"),
    (7, "Group.join", "(is_complete, member.timeout_s)", "(is_complete)", AtTheEnd("JoinGroup")),
    (7, "Group.join", "changed.wait_for(is_complete, member.timeout_s)", "pass", "does not wait"),
    (7, "Group.join", ALL_JOINED, ONE_JOINED, "only one of two members"),
    (7, "Group.join", "if self.generation == generation:", "if True:", "It starts once"),
    (7, "Group.check", "self.remove(each)", "pass", AtTheEnd("session timeout")),
    (7, "Group.check", "return UNKNOWN_MEMBER\n", "return NO_ERROR\n", "error 25"),
    (7, "Group.check", "NO_ERROR if generation == self.generation else", "0 and", "error 22"),
    (7, "heartbeat", "(NO_ERROR if group.is_stable else REBALANCING)", "0", AtTheEnd("error 27")),
    (7, "heartbeat", "error or (NO_ERROR if", "(error if", "error 25"),
    (7, "heartbeat", "error=error or (", "error=(", "error 22"),
    (8, "copy_batches", COPY, "[(0, 0)] * bool(entries): log.append(entries[12:])", "lost."),
    (8, "copy_batches", "  log.append(batch)", "  log.append(batch), log.append(batch)", "lost."),
    (8, "copy_batches", "  log.append(batch)", f"  {APPEND_WITHOUT_FSYNC}", "before it fetches"),
    (
        8,
        "high_watermark",
        "for each in in_sync)",
        "for each in [*in_sync, *log.follower_ends])",
        "not 2",
    ),
    (8, "high_watermark", "ends.get(each, 0) for", "ends.get(each, 99) for", "'plums' is lost."),
    (8, "high_watermark", "min([log.next_offset", "max([log.next_offset", "'plums' is lost."),
    (8, "wait_for_replicas", IS_SAFE, f"all({COPIES}[-1:])", "'figs' is lost."),
    (8, "wait_for_replicas", IS_SAFE, f"2 * sum({COPIES}) >= len(in_sync)", "'plums' is lost."),
    (8, "wait_for_replicas", IS_SAFE, f"sum({ALL_COPIES}) >= len(in_sync)", "'plums' is lost."),
    (8, "wait_for_replicas", IS_SAFE, f"{IS_SAFE} and all({ALL_COPIES})", "not acknowledged"),
    (8, "wait_for_replicas", "(log) > offset", "(log) >= offset", "'plums' is lost."),
    (8, "wait_for_replicas", "(log) > offset", "(log) != offset", "'figs' is lost."),
    (8, "wait_for_replicas", "return changed.wait_for", "return 1 or min", "'plums' is lost."),
    (8, "end_of_epoch", "Fields(epoch=found,", "Fields(epoch=asked,", "for epoch 0"),
    (8, "end_of_epoch", "if each <= asked", "if each < asked", "for epoch 1"),
    (8, "end_of_epoch", "if each > asked]", "if each == asked + 1]", "for epoch 1 are [(1, 4)]"),
    (8, "truncate_to_leader", "max(log.epochs)", "min(log.epochs)", "'figs' is lost."),
    (8, "truncate_to_leader", "while log.epochs:", "while False:", "'melons' is lost."),
    (8, "truncate_to_leader", "end_of_epoch(log, theirs.epoch).end", "log.next_offset", "lost."),
    (8, "truncate_to_leader", "log.truncate(end)", "return log.truncate(end)", "ask again"),
    (8, "truncate_to_leader", "log.truncate(end)", "log.truncate(0)", "'apples' is lost."),
]
"""Chapter, task, a text in it, its replacement, and a part of the problem or the hint."""


def test_each_task_has_several_mutants():
    counts = Counter(task for _, task, *_ in MUTANTS)
    assert [task for tasks in TASKS.values() for task in tasks if counts[task] < 3] == []


ONE_FOR_EACH_CHAPTER = {each[0]: each for each in MUTANTS}.values()
BOUNDARY_MUTANTS = [each for each in MUTANTS if each[3] in ("start.magic >= 2", "(log) != offset")]


@pytest.mark.long
@pytest.mark.slow
@pytest.mark.usefixtures("only_this_chapter")
@pytest.mark.parametrize(
    ("chapter", "task", "old", "new", "expected"),
    [
        pytest.param(
            *each,
            id=f"{each[0]}-{each[1] or 'given'}",
            marks=() if each in (*ONE_FOR_EACH_CHAPTER, *BOUNDARY_MUTANTS) else pytest.mark.long,
        )
        for each in MUTANTS
    ],
)
def test_a_mutant_is_caught(
    chapter: int, task: str, old: str, new: str, expected: str | AtTheEnd, file: Path
):
    mutant = changed(stage(chapter), (old, new))
    assert not task or with_solution(mutant, task) == stage(chapter)
    file.write_text(mutant)
    missing = check_finds(expected, chapter, file)
    if missing.problem.endswith(("is lost.", "is stored twice.")):
        assert 3 <= len(missing.story) <= 12


@pytest.mark.slow
@pytest.mark.parametrize(
    ("chapter", "program", "expected"),
    [
        (1, "while True: pass", AtTheEnd("does not finish", functions, "TIMEOUT_S", 1.0)),
        (1, "exit()", "ends Python when it is imported"),
        (1, "print('[]')\n1 / 0", "ZeroDivisionError: division by zero. See line 3."),
        (1, "def", "See line 2."),
        (4, "1 / 0", "ZeroDivisionError"),
        (
            *(4, "while True: print('rubbish' * 1000)"),
            AtTheEnd("does not listen", programs, "START_DEADLINE_S", 1.0),
        ),
        (
            *(4, f"{SERVER}while True: input"),
            AtTheEnd(
                "does not answer ApiVersions (API 18, version 0)", programs, "DEADLINE_S", 1.0
            ),
        ),
        (4, f"{SERVER}while True: server.accept()[0].close()", "closes the connection"),
        (4, f"{SERVER}while True: server.accept()[0].send(b'HTTP/1.1')", "starts with the length"),
    ],
)
def test_a_broken_file_is_named_and_leaves_no_process(
    chapter: int, program: str, expected: str | AtTheEnd, file: Path
):
    pid = file.with_name("pid")
    file.write_text(START.format(pid=str(pid)) + program)
    check_finds(expected, chapter, file)
    if pid.exists():
        with pytest.raises(ProcessLookupError):
            os.kill(int(pid.read_text()), 0)


@pytest.mark.parametrize(
    ("chapter", "written", "expected"),
    [
        (1, None, "Yours to write: read_entries"),
        (2, 3, "Continue with it"),
        (6, 2, "lacks the functions of chapter 5"),
        (6, 5, "has the given code of chapter 6"),
        (6, 6, "Continue with it"),
    ],
)
def test_a_chapter_begins_with_the_file_that_is_there(
    chapter: int,
    written: int | None,
    expected: str,
    file: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
):
    if written is not None:
        file.write_text(stage(written))
    monkeypatch.chdir(file.parent)
    begin_chapter(chapter)
    assert expected in capsys.readouterr().out


@pytest.mark.slow
@pytest.mark.parametrize("later", [stage(3), unsolved(5), stage(8)], ids=["3", "5-begun", "8"])
def test_a_reader_can_return_to_a_finished_chapter(
    later: str, file: Path, monkeypatch: pytest.MonkeyPatch
):
    file.write_text(later)
    monkeypatch.chdir(file.parent)
    begin_chapter(2)
    assert all(check(2, file))
    for offset, body in enumerate((b"apples", b"figs")):
        log = load_my_broker().Log(file.with_name("fruit.log"))
        with log.file:
            assert log.append(body) == offset
    begin_chapter(3)
    assert not load_my_broker().is_intact(b"apples")
    log = load_my_broker().Log(file.with_name("batches.log"))
    with log.file:
        assert log.append(functions.BODIES[0]) == 0
    assert file.read_text() == later


@pytest.mark.posix
def test_readers_measure_fsync_on_a_disk(monkeypatch: pytest.MonkeyPatch):
    """Many systems keep /tmp in memory."""
    monkeypatch.delenv("TMPDIR", raising=False)
    assert disk_directory().is_relative_to("/var/tmp")


def test_each_finished_chapter_keeps_a_copy(
    file: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
):
    monkeypatch.chdir(file.parent)
    for chapter, line in ((5, "# my own broker\n"), (6, "# a try\n"), (7, "# another try\n")):
        text = (file.read_text() if file.exists() else "") + line
        file.write_text(text)
        finish_chapter(chapter)
        copy = file.with_name(re.findall(r"my_broker\.before\S*\.py", capsys.readouterr().out)[0])
        assert copy.read_text() == text
    assert len([*file.parent.glob("my_broker.before*.py")]) == 3


PARENT = """
import sys, time
from pathlib import Path
from minikafka.tutorials.checks.programs import ReaderBroker

file = Path(sys.argv[1])
broker = ReaderBroker(file, file.parent)
broker.start()
print(broker.port, flush=True)
time.sleep(60)
"""


@pytest.mark.slow
def test_a_broker_ends_with_the_process_that_started_it(file: Path):
    """A notebook's kernel can be killed before it has stopped its brokers."""
    pid = file.with_name("pid")
    file.write_text(START.format(pid=str(pid)) + stage(4))
    with subprocess.Popen([sys.executable, "-c", PARENT, file], stdout=subprocess.PIPE) as parent:
        address = ("127.0.0.1", int(parent.stdout.readline()))
        parent.kill()
    deadline = time.monotonic() + DEADLINE_S
    with contextlib.suppress(ConnectionError):
        while time.monotonic() < deadline:
            socket.create_connection(address).close()
            time.sleep(0.02)
        os.kill(int(pid.read_text()), signal.SIGKILL)
        pytest.fail("the broker is still running")

"""The checks of readers' brokers: each stage passes its own chapter and fails the next one."""

import contextlib
import os
import re
import signal
import socket
import subprocess
import sys
import time
from pathlib import Path
from types import ModuleType
from typing import NamedTuple

import pytest

from minikafka.tutorials.checks import functions, programs
from minikafka.tutorials.checks.check import check
from minikafka.tutorials.checks.missing import Missing
from minikafka.tutorials.stages import CHAPTERS, stage
from minikafka.tutorials.workshop import begin_chapter, disk_directory, finish_chapter

from ..waiting import DEADLINE_S


class AtTheEnd(NamedTuple):
    """A problem that a check finds only at the end of a time limit, and this limit."""

    problem: str
    module: ModuleType
    name: str
    limit_s: float


FIRST_PROBLEM = {
    2: "A log that is opened again gives its third entry offset 0, not 2.",
    3: "The file does not define encode_batch.",
    4: "ends at once.",
    5: "ApiVersions does not list Produce (API 0, version 3).",
    6: AtTheEnd(
        "The broker does not answer Fetch (API 1, version 4) within 5 seconds.",
        *(programs, "DEADLINE_S", 5.0),
    ),
    7: "ApiVersions does not list FindCoordinator (API 10, version 0).",
    8: "unrecognized arguments: --follow",
}
START = "import os, socket, sys; open({pid!r}, 'w').write(str(os.getpid()))\n"
SERVER = "server = socket.create_server(('127.0.0.1', int(sys.argv[1])))\n"


@pytest.fixture
def file(tmp_path: Path) -> Path:
    return tmp_path / "my_broker.py"


@pytest.fixture(autouse=True)
def patience(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let the checks wait longer than on a reader's machine, which does less at the same time."""
    monkeypatch.setattr(functions, "TIMEOUT_S", DEADLINE_S)
    for name in ("START_DEADLINE_S", "DEADLINE_S", "COPY_DEADLINE_S"):
        monkeypatch.setattr(programs, name, DEADLINE_S)


def check_finds(expected: str | AtTheEnd, chapter: int, file: Path) -> None:
    """Assert that the problem found by a check, or its hint, contains the expected text."""
    with pytest.MonkeyPatch.context() as patch:
        if isinstance(expected, AtTheEnd):
            patch.setattr(expected.module, expected.name, expected.limit_s)
            expected = expected.problem
        with pytest.raises(Missing) as raised:
            list(check(chapter, file))
    assert expected in f"{raised.value.problem} {raised.value.hint}"


@pytest.mark.parametrize("chapter", CHAPTERS)
def test_a_stage_passes_its_chapter_and_not_the_next_one(chapter: int, file: Path):
    file.write_text(stage(chapter))
    assert all(check(chapter, file))
    if chapter + 1 in FIRST_PROBLEM:
        check_finds(FIRST_PROBLEM[chapter + 1], chapter + 1, file)


def test_a_slow_broker_passes(file: Path):
    line = "                if (key, version) in APIS:\n"
    slow = f"                time.sleep(0.3 * (key == 11))  # JoinGroup\n{line}"
    file.write_text(f"import time\n{stage(7).replace(line, slow)}")
    assert all(check(7, file))


@pytest.mark.parametrize(
    ("chapter", "line", "changed", "expected"),
    [
        (1, '(">qi", offset, len(body))', '(">iq", offset, len(body))', "does not contain the thr"),
        (1, "    file.seek(0)\n", "", "when it reads the same file again"),
        (1, "        yield offset, body\n", "", "in `found = list(module.read_entries(file))`"),
        (
            *(1, "while len(start := file.read(12)) == 12:", "while start := file.read(12):"),
            "unpack requires a buffer of 12 bytes. See line",
        ),
        (2, "self.file.truncate(self.size)", "pass", "does not follow the last complete one"),
        (2, "max(max_bytes, end - start)", "max_bytes", "the whole entry 1"),
        (3, "return crc ^ 0xFFFFFFFF", "return crc", "the record batch's CRC does not match"),
        (3, "if not is_intact(body):", "if False:", "a changed byte"),
        (3, "return len(batch) >= 49 and", "return", "IndexError"),
        (3, "return len(batch) >= 49 and", "return False and", "is_intact has to be true"),
        (3, "varint(0) + varint(number)", "varint(0) + varint(0)", "have the offsets [0, 0]"),
        (4, "{topic for topic, _ in logs}", "set()", "Metadata for all topics does not list"),
        (4, 'pack("i", request_id)', 'pack("i", 0)', "does not repeat the id"),
        (4, "pack_array(topics)", "pack_array(topic)", "'topic' is not defined (see line "),
        (4, 'pack("hsb", NO_ERROR', "pack('isb', NO_ERROR", "`minikafka api Metadata`"),
        (5, "    (1, 4): fetch,\n", "", "does not list Fetch"),
        (5, "is_retry = ", "is_retry = False and ", "A batch that is sent twice"),
        (5, " and producer[0] != -1", "", "is not a retry"),
        (5, "if len(batches) != 1:", "if False:", "closes the connection after Produce"),
        (6, "changed.wait(max_wait_ms / 1000)", "pass", "does not get a new record at once"),
        (
            *(6, "max_wait_ms / 1000", "max_wait_ms"),
            AtTheEnd("max_wait_ms is in milliseconds", programs, "DEADLINE_S", 5.0),
        ),
        (7, "self.members.pop(member_id, None)", "return", "that another one has left"),
        (8, "if is_follower:", "if False:", "The follower accepts a record"),
        (
            *(8, "batches = response.unpack", "batches = 1 / 0, response.unpack"),
            AtTheEnd("ZeroDivisionError", programs, "COPY_DEADLINE_S", 3.0),
        ),
    ],
)
def test_a_mistake_is_named(
    chapter: int, line: str, changed: str, expected: str | AtTheEnd, file: Path
):
    source = stage(chapter)
    assert source.count(line) == 1
    file.write_text(source.replace(line, changed))
    check_finds(expected, chapter, file)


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
        (1, None, "is an empty module"),
        (2, 3, "rename the file"),
        (6, 2, "lacks chapter 5"),
        *((chapter, chapter - 1, "Continue with it") for chapter in CHAPTERS[1:]),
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


def test_readers_measure_fsync_on_a_disk(monkeypatch: pytest.MonkeyPatch):
    """Many systems keep /tmp in memory."""
    monkeypatch.delenv("TMPDIR", raising=False)
    assert disk_directory().parent == Path("/var/tmp")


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

"""What readers do in a chapter: continue their own broker, and solve exercises.

    begin_chapter(5)       write my_broker.py as it is at the end of chapter 4, unless it exists
    check_chapter(5)       test my_broker.py, as `minikafka tutorial check 5 my_broker.py` does
    finish_chapter(5)      replace my_broker.py by the finished one of chapter 5, and keep a copy
    load_my_broker()       import my_broker.py in its current state, and return the module
    broker = MyBroker()    run my_broker.py on a free port
    disk_directory()       create a directory that is removed when the kernel exits

    check("5.1", answer)   test the solution of an exercise

The file is in the working directory, which is that of the notebook.
"""

import atexit
import importlib
import os
import shutil
import tempfile
from pathlib import Path
from typing import Any, Final

from .checks.check import check as run_checks
from .checks.functions import import_file
from .checks.missing import Missing
from .checks.programs import HOST, ReaderBroker
from .stages import CHAPTERS, stage

MY_BROKER: Final = Path("my_broker.py")
COPY: Final = Path("my_broker.before.py")
DISK: Final = "/var/tmp"
BATCHES_FROM: Final = 3
"""The first chapter in which a log accepts only batches."""
NEEDED: Final = {
    2: "read_entries",
    3: "recover",
    4: "is_intact",
    5: "api_versions",
    6: "init_producer_id",
    7: "list_offsets",
    8: "join_group",
}
"""Chapter -> a function of the chapter before."""


def begin_chapter(chapter: int) -> None:
    """Write the broker as it is at the end of the chapter before, unless the reader has one."""
    if MY_BROKER.exists():
        text = MY_BROKER.read_text(encoding="utf-8")
        if chapter < BATCHES_FROM and "def is_intact" in text:
            print(
                f"{MY_BROKER} contains later chapters, and rejects the entries of this one.\n"
                "To repeat this chapter, rename the file, and run this cell again."
            )
        elif chapter in NEEDED and f"def {NEEDED[chapter]}(" not in text:
            print(
                f"{MY_BROKER} lacks chapter {chapter - 1}: it does not define {NEEDED[chapter]}.\n"
                f"finish_chapter({chapter - 1}) writes it, and keeps a copy of your file."
            )
        else:
            print(f"{MY_BROKER} exists. Continue with it.")
    elif chapter == CHAPTERS[0]:
        MY_BROKER.write_text('"""My broker."""\n', encoding="utf-8")
        print(f"{MY_BROKER} is an empty module.")
    else:
        MY_BROKER.write_text(stage(chapter - 1), encoding="utf-8")
        print(f"{MY_BROKER} is the broker at the end of chapter {chapter - 1}.")


def check_chapter(chapter: int) -> None:
    """Print what works in the reader's file, up to the first thing that is missing or wrong."""
    try:
        for claim in run_checks(chapter, MY_BROKER):
            print(f"ok  {claim}")
    except Missing as missing:
        print(f"Not yet: {missing.problem}\nHint: {missing.hint}")
    else:
        print(f"Chapter {chapter} is complete.")


def finish_chapter(chapter: int) -> None:
    """Replace the reader's file by the finished one, and keep a copy of it."""
    finished = stage(chapter)
    if MY_BROKER.exists() and MY_BROKER.read_text(encoding="utf-8") != finished:
        copy = _free_name()
        MY_BROKER.replace(copy)
        print(f"Your file is now {copy}.")
    MY_BROKER.write_text(finished, encoding="utf-8")
    print(f"{MY_BROKER} is the broker at the end of chapter {chapter}.")


def _free_name() -> Path:
    """Return my_broker.before.py, or if it exists my_broker.before-2.py, and so on."""
    name, number = COPY, 1
    while name.exists():
        number += 1
        name = COPY.with_stem(f"{COPY.stem}-{number}")
    return name


def load_my_broker() -> Any:
    """Import the reader's file again: an import statement would return its earlier state."""
    return import_file(MY_BROKER.resolve())


def disk_directory() -> Path:
    """Return a new directory on disk, which is removed when the kernel exits.

    Readers should see what `fsync` costs, but many systems keep /tmp in memory.
    """
    use_default = "TMPDIR" in os.environ or not os.access(DISK, os.W_OK)
    directory = tempfile.mkdtemp(prefix="minikafka-", dir=None if use_default else DISK)
    atexit.register(shutil.rmtree, directory, ignore_errors=True)
    return Path(directory)


class MyBroker(ReaderBroker):
    """The reader's broker as a process, with its data in a temporary directory."""

    def __init__(self, *options: str) -> None:
        """Start it; `options` follow the port on its command line. Raises Missing."""
        super().__init__(MY_BROKER.resolve(), disk_directory(), *options)
        atexit.register(self.kill)
        self.start()

    @property
    def bootstrap_servers(self) -> str:
        """The address for clients, as HOST:PORT."""
        return f"{HOST}:{self.port}"

    @property
    def data_dir(self) -> Path:
        """The directory with the files of the broker."""
        return self.directory / f"data-{self.port}"


def check(exercise: str, answer: Any) -> None:
    """Print whether the solution of an exercise is right, such as "5.1"; if not, what is wrong."""
    parts: Any = answer.values() if isinstance(answer, dict) else answer
    if answer is ... or (isinstance(answer, tuple | dict) and ... in parts):
        print("Not yet: replace the dots with your answer.")
        return
    chapter, _, number = exercise.partition(".")
    tests = importlib.import_module(f"{__package__}.exercises.chapter_{chapter.zfill(2)}")
    try:
        getattr(tests, f"exercise_{number}")(answer)
    except Missing as missing:
        print(f"Not yet: {missing.problem}\nHint: {missing.hint}")
    except Exception as error:  # noqa: BLE001 (raised by the reader's code)
        print(f"Not yet: your code raises {type(error).__name__}: {error}")
    else:
        print("Right.")

"""The directory and the node that most tests of the broker use."""

import shutil
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import pytest
import pytest_asyncio

from minikafka.broker.log.files import Files
from minikafka.broker.log.system_calls import SYSTEM_CALLS, SystemCalls
from minikafka.broker.log.trash import Trash
from minikafka.broker.requests import topic_creation
from minikafka.testing.directories import new_directory, process_directory

from ..support.waiting import DEADLINE_S
from .in_process import ServedNode, SetClock, serving


@pytest.fixture
def tmp_path() -> Iterator[Path]:
    """A directory in memory if possible, since a flush may take a second on a busy disk."""
    directory = new_directory().resolve()  # as pytest does; on macOS the path has a symbolic link
    yield directory
    shutil.rmtree(directory, ignore_errors=True)


@pytest.fixture(autouse=SYSTEM_CALLS.keeps_deleted_names)
def trash(monkeypatch: pytest.MonkeyPatch) -> None:
    """Give each `Files` the trash that a node's gets on Windows when it locks its directory."""
    create, shared = Files.__init__, Trash(SYSTEM_CALLS, str(process_directory()))

    def create_with_trash(files: Files, calls: SystemCalls = SYSTEM_CALLS) -> None:
        create(files, calls)
        if calls is SYSTEM_CALLS:
            files._trash = shared

    monkeypatch.setattr(Files, "__init__", create_with_trash)


@pytest_asyncio.fixture
async def node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[ServedNode]:
    """A node with default options, whose wall clock does not move.

    The first request for a topic creates it, also if the machine stands still for some seconds.
    """
    monkeypatch.setattr(topic_creation, "CREATION_TIMEOUT_MS", 60_000)
    async with serving(tmp_path / "node", clock=SetClock()) as served:
        yield served


@pytest.fixture
def slow_disk(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let the response to EndTxn wait for the markers, however slow the disk is."""
    monkeypatch.setattr("minikafka.broker.transaction.shard.MAX_WAIT_MS", 60_000)


@pytest.fixture
def patient_heartbeats(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let the response to a heartbeat wait for its changes, however slow their commit is."""
    monkeypatch.setattr("minikafka.broker.controller.broker_lifecycle.HEARTBEAT_WAIT_S", DEADLINE_S)

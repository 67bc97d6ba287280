"""Traces one record through a real broker, for the page on the architecture.

    ProduceRequest -> node in this process -> FetchRequest
                      sys.setprofile notes each call of a function in PRODUCE_STEPS or FETCH_STEPS

The lists choose how much detail a reader gets. Their order, the files and the descriptions come
from the broker, and a function that no request calls is an error, so the tables cannot become
wrong.
"""

import asyncio
import inspect
import sys
import tempfile
from collections.abc import Callable, Collection
from functools import cache
from pathlib import Path
from types import CodeType, FrameType
from typing import Any

from minikafka.broker.handlers import fetch, produce
from minikafka.broker.log.files import File, Files
from minikafka.broker.log.log import Log
from minikafka.broker.log.segment import Segment
from minikafka.broker.network.connection import Connection
from minikafka.broker.network.scheduler import Scheduler
from minikafka.broker.replica import appending
from minikafka.broker.replica.manager import ReplicaManager
from minikafka.broker.replica.purgatory import Purgatory
from minikafka.broker.requests.dispatcher import Dispatcher
from minikafka.transport.framing import FrameReceiver
from minikafka.transport.outbox import SocketOutbox

from .broker.in_process import RawClient, batch_of, fetch_request, produce_request, serving

ROOT = Path(__file__).parent.parent
Function = Callable[..., Any]

PRODUCE_STEPS: tuple[Function, ...] = (
    Connection.buffer_updated,
    FrameReceiver.received,
    Connection._handle_request,
    Dispatcher.dispatch,
    produce.handle,
    appending.append,
    Log.stage,
    Scheduler.end_event,
    ReplicaManager.settle,
    Log.write,
    Segment.append,
    File.append,
    Purgatory.park,
    Files.flush,
    Log.flushed,
    produce.ProduceWait.finish,
    Connection.send_responses,
    SocketOutbox.send,
)
FETCH_STEPS: tuple[Function, ...] = (
    Connection._handle_request,
    Dispatcher.dispatch,
    fetch.handle,
    fetch.PartitionReader.read,
    Log.read,
    Segment.read,
    Connection.send_responses,
    SocketOutbox.send,
)


def produce_path() -> str:
    """Return the table of the calls for a produce request with acks=all."""
    return _table(_paths()[0])


def fetch_path() -> str:
    """Return the table of the calls for a fetch request."""
    return _table(_paths()[1])


@cache
def _paths() -> tuple[list[Function], list[Function]]:
    return asyncio.run(_trace_requests())


async def _trace_requests() -> tuple[list[Function], list[Function]]:
    with tempfile.TemporaryDirectory() as directory:
        async with serving(Path(directory)) as node:
            await node.create("orders")
            client = await node.connect()
            produced = await _trace(client, produce_request("orders", batch_of(b"apples")), 9)
            fetched = await _trace(client, fetch_request("orders", 0), 12)
    return _in_order(PRODUCE_STEPS, produced), _in_order(FETCH_STEPS, fetched)


async def _trace(client: RawClient, request: Any, version: int) -> list[CodeType]:
    """Return what this process calls until the response has arrived."""
    called: dict[CodeType, None] = {}

    def note(frame: FrameType, event: str, _: Any) -> None:
        if event == "call":
            called.setdefault(frame.f_code)

    sys.setprofile(note)
    try:
        await client.call(request, version)
    finally:
        sys.setprofile(None)
    return list(called)


def _in_order(steps: Collection[Function], called: list[CodeType]) -> list[Function]:
    """Return the steps in the order of their first calls."""
    missing = [step.__qualname__ for step in steps if step.__code__ not in called]
    assert not missing, f"no longer called, update tests/record_path.py: {', '.join(missing)}"
    return sorted(steps, key=lambda step: called.index(step.__code__))


def _table(steps: list[Function]) -> str:
    rows = ["| step | function | |", "|---|---|---|"]
    for number, step in enumerate(steps, 1):
        path = Path(step.__code__.co_filename).relative_to(ROOT).as_posix()
        summary = (inspect.getdoc(step) or "").partition("\n")[0]
        rows.append(f"| {number} | `{path}::{step.__qualname__}` | {summary} |")
    return "\n".join(rows)

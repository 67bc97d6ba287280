"""Takes the requests of the page Flow. One run exists at a time, and all pages show it.

    GET  /api/flow          the limits, and the state of the `run`, which is null before the start
    POST /api/flow/start    create a topic, and start a producer and one member
    POST /api/flow/end      stop them, and delete the topic and its groups when the cluster can
    POST /api/flow/burst    send many records at once
    POST /api/flow/rate     {"rate": 30}: records per second
    POST /api/flow/work     {"work_ms": 20}: the time of a member for each record
    POST /api/flow/add      add a member
    POST /api/flow/stop     {"member": 2}: it commits, and leaves the group
    POST /api/flow/crash    {"member": 2}: it does neither
    POST /api/flow/second   let a second group read the topic

Instead of a value, `rate` and `work` take {"step": 1} or -1, for the next choice in the limits.

The producer pauses when no page has asked for the state for a minute.
"""

import asyncio
import contextlib
from typing import Final

from ...client.errors import KafkaError
from ..changing import ClusterChanger
from ..nodes import FOREIGN
from ..reading import ClusterReader, Fields
from ..sandbox import Sandbox, close_in_time
from .run import ENDED, LIMITS, Run

TOPIC_CONFIGS: Final = {"segment.bytes": "250000", "retention.bytes": "1000000"}
"""A partition keeps at least 9,000 records, even if each has a batch of its own."""
END_WAIT_S: Final = 3.0
"""How long the response to `end` waits for the clean-up."""
CLEAN_UP_S: Final = 900.0
"""How long the clean-up waits for stopped nodes. Afterwards, `end` can be repeated."""
CLEAN_UP_PAUSE_S: Final = 1.0


class FlowControl:
    """Starts, changes and ends the run."""

    def __init__(self, reader: ClusterReader, changer: ClusterChanger, *, is_allowed: bool) -> None:
        self._reader = reader
        self._changer = changer
        self._is_allowed = is_allowed
        self._run: Run | None = None
        self._clean_up: asyncio.Task[None] | None = None
        self._lock = asyncio.Lock()

    def describe(self) -> Fields:
        """Return the answer to GET /api/flow."""
        run = self._run and self._run.describe() | {"is_ending": self._is_ending}
        return {"is_allowed": self._is_allowed, "limits": LIMITS, "run": run}

    async def change(self, action: str, body: Fields) -> Fields:
        """Carry out an action, and return `describe()`; raises ValueError or KafkaError."""
        if not self._is_allowed:
            raise ValueError(FOREIGN)
        # A reload of the page cancels its request, which must not leave a topic without an owner.
        if action == "start":
            if self._is_ending:
                raise ValueError(ENDED)
            await asyncio.shield(self._start())
        elif action == "end":
            if self._clean_up is None or self._clean_up.done():
                self._clean_up = asyncio.create_task(self._end_when_possible())
            await asyncio.wait([self._clean_up], timeout=END_WAIT_S)
        elif self._run is None:
            raise ValueError("the flow is not running: start it first")
        else:
            self._run.change(action, body)
        return self.describe()

    async def close(self) -> None:
        """End the run, or say what remains of it if the cluster does not respond."""
        if self._clean_up is not None:
            self._clean_up.cancel()
        await close_in_time(self._end(), lambda: self._run and self._run.sandbox)

    @property
    def _is_ending(self) -> bool:
        return self._clean_up is not None and not self._clean_up.done()

    async def _start(self) -> None:
        """Replace a run that has stopped. A double click, or a second page, starts no other."""
        async with self._lock:
            if self._run is not None and self._run.error is None:
                return
            await self._delete()
            async with await self._changer.new_admin() as admin:
                sandbox = await Sandbox.create(admin, "flow", ("workers", "audit"), TOPIC_CONFIGS)
                self._run = Run(self._reader, sandbox)

    async def _end_when_possible(self) -> None:
        with contextlib.suppress(TimeoutError):
            async with self._lock, asyncio.timeout(CLEAN_UP_S):
                while self._run is not None:
                    try:
                        await self._delete()
                    except KafkaError:
                        await asyncio.sleep(CLEAN_UP_PAUSE_S)

    async def _end(self) -> None:
        async with self._lock:
            await self._delete()

    async def _delete(self) -> None:
        if self._run is not None:
            await self._run.close()
            async with await self._changer.new_admin() as admin:
                await self._run.sandbox.delete(admin)
            self._run = None

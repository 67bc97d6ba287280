"""Queues and their jobs as values for JSON, and changes to them; see `client/queue_admin/`."""

import asyncio
import time
from collections.abc import AsyncGenerator, Mapping
from typing import Any, Final, cast, get_args

from ..client.errors import KafkaError
from ..client.queue_admin.admin import Kind, QueueAdmin
from ..client.queue_admin.search import JobQuery, Search
from ..client.queue_admin.state import QueueState
from ..client.reading import ScanProgress
from .changing import REQUEST_TIMEOUT_MS
from .reading import CLIENT_ID, ClusterReader, Fields

MAX_JOBS: Final = 100
"""The most jobs in each list of a queue."""
PROGRESS_EVERY_S: Final = 0.25


class QueueReader:
    """Reads and changes the queues of one cluster."""

    def __init__(self, cluster: ClusterReader) -> None:
        self._cluster = cluster
        self._admin = QueueAdmin(
            bootstrap_servers=cluster.bootstrap_servers,
            connector=cluster.connector,
            client_id=CLIENT_ID,
            request_timeout_ms=REQUEST_TIMEOUT_MS,
        )

    async def close(self) -> None:
        """Close the connections to the cluster."""
        await self._admin.close()

    async def list_queues(self) -> list[Fields]:
        """Return all queues, without their workers and jobs."""
        return await self._cluster.shared("queues", self._read_all)

    async def describe_queue(self, group_id: str) -> Fields:
        """Return a queue with its workers and its first jobs; raises GROUP_ID_NOT_FOUND."""
        state = await self._read_one(group_id)
        return state.figures() | state.lists(MAX_JOBS, _now_ms())

    async def search(self, group_id: str, query: Mapping[str, str]) -> AsyncGenerator[Fields]:
        """Yield the progress of a search, and at last its `jobs` or an `error`.

        The conditions are `state`, `task`, `id` and `search`. Raises ValueError for a wrong state.
        """
        state, *others = (query.get(each) or None for each in ("state", "task", "id", "search"))
        search = Search(JobQuery([state] if state else (), *others), MAX_JOBS)
        progress = ScanProgress()

        async def run() -> Fields:
            try:
                await self._admin.search(await self._read_one(group_id), search, progress)
            except (KafkaError, ValueError) as error:  # A page would repeat a stream that fails.
                return {"error": str(error)}
            jobs, has_more = search.result()
            return {"jobs": [each._asdict() for each in jobs], "has_more": has_more}

        running = asyncio.create_task(run())
        try:
            while not running.done():
                yield {"done": progress.done, "total": progress.total}
                await asyncio.wait([running], timeout=PROGRESS_EVERY_S)
            yield running.result()
        finally:
            running.cancel()
            await asyncio.wait([running])

    async def retry_now(self, group_id: str) -> Fields:
        """Make the retries of a task queue due now."""
        return {"retries": await self._admin.retry_now(await self._read_one(group_id))}

    async def purge(self, group_id: str, body: Fields) -> Fields:
        """Delete the jobs of a `kind`: waiting, delayed or dead. `dry_run` only counts them."""
        kind: Any = body.get("kind")
        if kind not in get_args(Kind):
            raise ValueError(f"kind must be waiting, delayed or dead, not {kind!r}")
        is_dry_run = body.get("dry_run", False)
        if not isinstance(is_dry_run, bool):
            raise ValueError(f"dry_run must be true or false, not {is_dry_run!r}")
        plan = await self._admin.plan_purge(await self._read_one(group_id), [cast(Kind, kind)])
        if not is_dry_run:
            await self._admin.purge(plan)
        return plan._asdict()

    async def _read_all(self) -> list[Fields]:
        await self._admin.start()
        return [each.figures() for each in await self._admin.list_queues(_now_ms())]

    async def _read_one(self, group_id: str) -> QueueState:
        await self._admin.start()
        return await self._admin.describe_queue(group_id, _now_ms())


def _now_ms() -> int:
    return int(time.time() * 1000)

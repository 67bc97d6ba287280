"""The parts of an outbox that its queues share: sending events, and counting waiting rows."""

import asyncio
import contextlib
from collections import Counter
from collections.abc import AsyncGenerator, Callable
from functools import partial
from typing import Any, Final
from weakref import WeakKeyDictionary

from ...client.producer import Headers
from ..cluster import Overrides, QueueCluster
from .backlog import Backlog, Waiting
from .database import TESTED, Database
from .event import Event
from .event_relay import EventRelay
from .sweeper import in_threads, keep_sweeping

PUBLISHERS: Final = WeakKeyDictionary[QueueCluster, set["OutboxService[Any]"]]()
"""For each cluster of the test kit, the outboxes in which its test has published."""


class OutboxService[D: Database]:
    """Sends the events of one outbox and counts its waiting rows, once for all its queues."""

    def __init__(
        self,
        database: D,
        cluster: Callable[[], QueueCluster],
        may_send: Callable[[], bool] = lambda: True,
    ) -> None:
        """Prepare to send the events of an outbox, and to count its unsent rows.

        `cluster` finds the cluster of the events. They wait while `may_send` returns False.
        """
        self.database = database
        self.backlog = Backlog(database, self.cluster)
        self._cluster = cluster
        self._may_send = may_send
        self._users = Counter[asyncio.AbstractEventLoop]()
        self._threads: dict[asyncio.AbstractEventLoop, contextlib.AsyncExitStack] = {}

    def cluster(self) -> QueueCluster:
        """Return the cluster of the events; raises ValueError."""
        return Overrides.for_all or self._cluster()

    def new_event(
        self, topic: str, value: bytes | None, key: bytes | None, headers: Headers | None
    ) -> Event:
        """Return an event for the caller to insert; raises TypeError and ValueError."""
        if (vendor := self.database.vendor) not in TESTED:
            raise ValueError(f"events need PostgreSQL, MariaDB, MySQL or SQLite, not {vendor}")
        if Overrides.for_all is not None:
            PUBLISHERS.setdefault(Overrides.for_all, set()).add(self)
        return Event.create(topic, value, key, headers)

    def new_relay(self) -> EventRelay:
        """Return a new object that sends the outbox's events; the thread using it must close it."""
        return EventRelay(self.database, self.cluster, self._may_send)

    @contextlib.asynccontextmanager
    async def running(self, *queues: str) -> AsyncGenerator[None]:
        """Send events and count waiting rows in background threads, during an `async with` block.

        The workers of one event loop share the threads, which end with the last block.

        The metrics list these queues also while they have no rows.
        """
        self.backlog.waiting = dict.fromkeys(queues, Waiting()) | self.backlog.waiting
        loop = asyncio.get_running_loop()
        self._users[loop] += 1
        try:
            if loop not in self._threads:
                stack = self._threads[loop] = contextlib.AsyncExitStack()
                sweep = partial(keep_sweeping, self.new_relay())
                await stack.enter_async_context(in_threads(sweep, self.backlog.keep_counting))
            yield
        finally:
            self._users[loop] -= 1
            if not self._users[loop]:
                del self._users[loop]
                await self._threads.pop(loop).aclose()

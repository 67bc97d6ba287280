"""A member of a run's group: a real consumer, whose work on a record is a sleep.

It commits after the work, every few seconds and before it gives up partitions. So an orderly change
of the group repeats nothing, and a crash repeats what was done since the last commit.
"""

import asyncio
import contextlib
from collections import deque
from collections.abc import Callable
from dataclasses import field
from typing import Any, Final, Literal

from ...client.consume.session import RebalanceListener
from ...client.consumer import Consumer
from ...client.errors import CannotConnect, KafkaError
from ...client.record import ConsumerRecord
from ...protocol.lazy_dataclass import dataclass
from ...protocol.topic_partition import TopicPartition
from ...transport.connection import Connection
from ...transport.connector import Connector
from ..reading import ClusterReader
from .sender import MAX_BACKLOG, REQUEST_TIMEOUT_MS

SESSION_TIMEOUT_MS: Final = 6000
"""The shortest that a broker allows by default."""
HEARTBEAT_INTERVAL_MS: Final = 400
"""A member learns of a rebalance from its heartbeat."""
COMMIT_INTERVAL_S: Final = 3.0
POLL_MS: Final = 250
CLOSE_TIMEOUT_S: Final = 0.1
PACE_WINDOW_S: Final = 2.0
MAX_CATCH_UP_S: Final = 0.05
"""Sleeps end late. The next ones are shortened by up to this time, so that the pace is exact."""


@dataclass(frozen=True, slots=True, repr=False)
class Plug(Connector):
    """A connector whose connections can be ended at once, as if its process had been killed."""

    connections: list[Connection] = field(default_factory=list[Connection], compare=False)
    pulled: asyncio.Event = field(default_factory=asyncio.Event, compare=False)

    async def connect(self, host: str, port: int, **options: Any) -> Connection:
        """Connect to a broker; raises CannotConnect after `pull`."""
        if not self.pulled.is_set():
            connection = await Connector.connect(self, host, port, **options)
            self.connections[:] = [e for e in (*self.connections, connection) if not e.is_closed]
            if not self.pulled.is_set():
                return connection
            self.pull()
        raise CannotConnect("the member has crashed")

    def pull(self) -> None:
        """Abort all connections, and refuse new ones."""
        self.pulled.set()
        for each in self.connections:
            each.abort("the member has crashed")


class Member(RebalanceListener):
    """A consumer that takes `work_ms` for each record, and then calls `on_done` with it."""

    def __init__(
        self,
        reader: ClusterReader,
        topic: str,
        group_id: str,
        client_id: str,
        work_ms: int,
        on_done: Callable[[ConsumerRecord], None],
    ) -> None:
        self.client_id = client_id
        self.work_ms = work_ms
        self.state: Literal["running", "stopping", "crashed"] = "running"
        self.crashed_s = 0.0
        """The loop's time at the crash."""
        self._on_done = on_done
        self._loop = asyncio.get_running_loop()
        self._plug = Plug(reader.connector.tls, reader.connector.login)
        self._consumer = Consumer(
            bootstrap_servers=reader.bootstrap_servers,
            connector=self._plug,
            client_id=client_id,
            group_id=group_id,
            enable_auto_commit=False,
            auto_offset_reset="earliest",
            isolation_level="read_uncommitted",  # The page counts the lag from the high watermark.
            session_timeout_ms=SESSION_TIMEOUT_MS,
            heartbeat_interval_ms=HEARTBEAT_INTERVAL_MS,
            request_timeout_ms=REQUEST_TIMEOUT_MS,
        )
        self._consumer.subscribe([topic], listener=self)
        self._fetched: dict[TopicPartition, deque[ConsumerRecord]] = {}
        """The records to do; the first partition has the next turn."""
        self._uncommitted: dict[TopicPartition, int] = {}
        self._working = asyncio.Lock()
        self._has_joined = False
        self._done_s: deque[float] = deque()
        """The times at which the recent records were done."""
        self._busy_until_s = self._committed_s = self._loop.time()

    @property
    def pace(self) -> int:
        """The records that it has done per second, recently."""
        self._forget_old_times()
        return round(len(self._done_s) / PACE_WINDOW_S)

    async def run(self) -> None:
        """Work until `stop`; raises KafkaError. To crash, call `crash` and cancel this task."""
        try:
            await self._start()
            # A consumer that does not know its member id yet cannot leave its group.
            while self.state == "running" or not self._has_joined:
                await self._fetch()
                async with self._working:
                    await self._work()
                    if self._loop.time() >= self._committed_s + COMMIT_INTERVAL_S:
                        await self._commit()
            await self._consumer.close()
        finally:
            self._plug.pull()
            with contextlib.suppress(KafkaError, TimeoutError):
                await asyncio.wait_for(self._consumer.close(), CLOSE_TIMEOUT_S)

    def stop(self) -> None:
        """Finish the current record, commit, and leave the group."""
        self.state = "stopping"

    def crash(self) -> None:
        """Disconnect, without a commit and without leaving the group."""
        self.state, self.crashed_s = "crashed", self._loop.time()
        self._plug.pull()

    def on_partitions_assigned(self, assigned: set[TopicPartition]) -> None:
        """Note that the group knows this member."""
        self._has_joined = True

    async def on_partitions_revoked(self, revoked: set[TopicPartition]) -> None:
        """Commit, so that the next member continues after the last record that was done."""
        async with self._working:
            self._fetched.clear()
            await self._commit()
            self._uncommitted.clear()  # A later commit could overwrite that of the next member.

    async def on_partitions_lost(self, lost: set[TopicPartition]) -> None:
        """Forget the partitions, which another member may have by now."""
        async with self._working:
            self._fetched.clear()
            self._uncommitted.clear()

    async def _start(self) -> None:
        """Wait for the cluster, whose nodes the learner may have stopped."""
        while self.state == "running":
            with contextlib.suppress(CannotConnect, TimeoutError):
                await self._consumer.start()
                return
            await asyncio.sleep(POLL_MS / 1000)
        self._has_joined = True  # There is no group to leave.

    async def _fetch(self) -> None:
        """Poll before each record, because only then does a consumer take part in a rebalance."""
        room = MAX_BACKLOG - sum(map(len, self._fetched.values()))
        is_idle = not self._fetched
        batches = await self._consumer.getmany(POLL_MS if is_idle else 0, max(room, 1))
        for name, records in batches.items():
            self._fetched.setdefault(name, deque()).extend(records)
        if is_idle:
            self._busy_until_s = self._loop.time()

    async def _work(self) -> None:
        """Do one record. The partitions take turns, so that their backlogs fall together."""
        if (name := next(iter(self._fetched), None)) is None:
            return
        records = self._fetched.pop(name)
        record = records.popleft()
        if records:
            self._fetched[name] = records
        now_s = self._loop.time()
        self._busy_until_s = max(self._busy_until_s, now_s - MAX_CATCH_UP_S) + self.work_ms / 1000
        await asyncio.sleep(self._busy_until_s - now_s)
        self._uncommitted[name] = record.offset + 1
        self._done_s.append(self._loop.time())
        self._forget_old_times()
        self._on_done(record)

    async def _commit(self) -> None:
        if self._uncommitted and self.state != "crashed":
            with contextlib.suppress(KafkaError):  # The next commit tries these offsets again.
                await self._consumer.commit(dict(self._uncommitted))
                self._uncommitted.clear()
        self._committed_s = self._loop.time()

    def _forget_old_times(self) -> None:
        while self._done_s and self._done_s[0] <= self._loop.time() - PACE_WINDOW_S:
            self._done_s.popleft()

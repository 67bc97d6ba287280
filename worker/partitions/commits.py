"""The commits of a worker in a consumer group: only offsets below which all records are done.

    begin     regular commits, in the background. A rebalancing group refuses commits until its
              members poll, so the worker must not wait for one.
    finish    the last commit for partitions that are given up. It ends the one in the background
              first.

The metadata of each offset lists the records beyond it that are done (see finished). If it is too
large, the commit goes without it.

Commits run one after the other, so that an older one never overwrites a newer one. Each has a task
of its own: a caller that stops waiting leaves no commit half-way. Only `close` ends them all.

A consumer that uses assign() is not a member of its group, and the coordinator deletes old offsets
of a group without members. So every COMMIT_ALL_MS, the offsets of partitions without new records
are committed again. This is a commit of its own: if it fails, because a topic was deleted for
example, the others still succeed.
"""

import asyncio
import logging
from collections.abc import Callable, Collection, Coroutine
from typing import Final

from ...client.consume.commits import COMMIT_ALL_MS
from ...client.consumer import Consumer
from ...client.network.retry_log import is_cluster_lost
from ...client.network.retry_warnings import is_unavailability
from ...protocol.errors import ErrorCode, KafkaError
from ...protocol.topic_partition import TopicPartition
from .finished import encode_finished
from .ledger import Commits, WorkLedger

log = logging.getLogger("minikafka.client.work.partitions.commits")

_NOT_A_MEMBER: Final = frozenset(
    {
        ErrorCode.ILLEGAL_GENERATION,
        ErrorCode.UNKNOWN_MEMBER_ID,
        ErrorCode.REBALANCE_IN_PROGRESS,
    }
)
"""Errors of a member that has lost its partitions; their next owner commits for them."""

MAX_METADATA_BYTES: Final = 4096
"""The default of offset.metadata.max.bytes."""
ABORT_S: Final = 0.5
"""The time in which a worker that closes tries to abort its transaction."""


class WorkCommits:
    """Commits the offsets of one worker; does nothing if its consumer has no group."""

    def __init__(
        self, consumer: Consumer, ledger: WorkLedger, on_refused: Callable[[BaseException], None]
    ) -> None:
        """Prepare to commit the offsets of the records that a worker has processed.

        `on_refused` is called with an error that is neither retriable nor due to a rebalance.
        """
        self._consumer = consumer
        self._ledger = ledger
        self._on_refused = on_refused
        self._background: asyncio.Task[None] | None = None
        self._tasks: set[asyncio.Task[None]] = set()
        self._lock = asyncio.Lock()
        self._is_closed = False
        self._repeat_at_ms = 0.0
        self._max_metadata_bytes = MAX_METADATA_BYTES

    async def start(self) -> None:
        """Allow commits, also after `close` and in another event loop."""
        self._lock = asyncio.Lock()
        self._is_closed = False

    async def close(self) -> None:
        """Cancel all commits, and begin no others."""
        self._is_closed = True
        while self._tasks:  # The first cancellation makes a transaction abort, which may take long.
            self.cancel()
            await asyncio.wait(self._tasks, timeout=ABORT_S)

    @property
    def is_idle(self) -> bool:
        """Whether no commit is running."""
        return not self._tasks

    def forget(self, names: Collection[TopicPartition]) -> None:
        """Forget pending commit state for partitions that the worker has given up; here, none."""

    def cancel(self) -> None:
        """End the running commits, which would otherwise be sent again."""
        for task in self._tasks:
            task.cancel()

    def begin(self) -> None:
        """Commit in the background, unless a commit is running."""
        if self.is_idle:
            self._background = self._start_task(self._commit_in_background())

    async def finish(self, names: Collection[TopicPartition]) -> None:
        """Wait for earlier commits to end, then commit the offsets of these partitions."""
        if not self._is_closed:
            self._start_task(self._commit_all(names))
        await self.wait()

    async def wait(self) -> None:
        """Wait until no commit is running."""
        while self._tasks:
            self._end_background()
            await asyncio.wait(self._tasks)

    def _end_background(self) -> None:
        if self._background is not None:
            self._background.cancel()

    def _start_task(self, commit: Coroutine[None, None, None]) -> asyncio.Task[None]:
        task = asyncio.create_task(commit)
        self._tasks.add(task)
        task.add_done_callback(self._task_ended)
        return task

    def _task_ended(self, task: asyncio.Task[None]) -> None:
        self._tasks.discard(task)
        if not task.cancelled() and (error := task.exception()) is not None:
            self._on_refused(error)

    async def _commit_in_background(self) -> None:
        await self._commit_all(self._ledger.partitions.keys())
        now_ms = asyncio.get_running_loop().time() * 1000
        if now_ms < self._repeat_at_ms:
            return
        self._repeat_at_ms = now_ms + COMMIT_ALL_MS
        if not self._consumer.subscription():
            async with self._lock:
                await self._commit(self._ledger.committed_positions(self._consumer.positions()))

    async def _commit_all(self, names: Collection[TopicPartition]) -> None:
        async with self._lock:
            await self._commit_changed(names)

    async def _commit_changed(self, names: Collection[TopicPartition]) -> None:
        offsets = self._changed()
        await self._commit({name: offsets[name] for name in names if name in offsets})

    def _changed(self) -> Commits:
        return self._ledger.changed()

    async def _commit(self, offsets: Commits) -> None:
        group_id = self._consumer.group_id
        if group_id is None or not offsets:
            return
        finished = {name: self._ledger.partitions[name].finished for name in offsets}
        texts = {
            name: text
            for name, commit in offsets.items()
            if (text := encode_finished(finished[name], commit.offset, group_id, name.partition))
            and len(text) <= self._max_metadata_bytes
        }
        listed = {name: offsets[name]._replace(metadata=text) for name, text in texts.items()}
        try:
            await self._consumer.commit(offsets | listed)
        except KafkaError as error:
            if error.code is ErrorCode.OFFSET_METADATA_TOO_LARGE and texts:
                self._max_metadata_bytes = max(map(len, texts.values())) * 3 // 4
                await self._commit_changed(offsets.keys())
            else:
                self._failed(error)
        else:
            self._ledger.committed(offsets, {name: finished[name] for name in texts})

    def _failed(self, error: KafkaError) -> None:
        """Log an error after which the next commit may succeed; stop the worker after others."""
        if is_unavailability(error) and is_cluster_lost(self._consumer.bootstrap_servers):
            return  # The clients report the outage.
        if error.retriable or error.code in _NOT_A_MEMBER:
            log.warning("commit failed: %s", error)
        else:
            self._on_refused(error)

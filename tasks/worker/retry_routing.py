"""Keeps retried and postponed jobs from filling the window behind a long job.

A partition delivers only a window of offsets from its oldest unfinished job on, and each copy of a
job takes a new offset. So a few jobs that come again and again could stop a partition for as long
as its oldest job runs. The second half of a window is therefore left to new jobs:

    a partition is crowded    if its oldest job stays, and half a window behind it is finished
    a copy that is due        goes to a partition that is not crowded, if possible to its own
    if all are crowded        it waits in the delay topic, for WAIT_S at a time

A copy may also line up behind a window that is full already, where it takes no other job's place.
A worker asks for the group's progress only when it has such a copy.
"""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from typing import Final

from ...client.delay.steps import DelayedRecord
from ...client.record import ConsumerRecord
from ...client.share.group_setup import DEFAULT_WINDOW
from ...hosting.real_time import monotonic_s
from ...protocol.errors import KafkaError
from ...protocol.topic_partition import TopicPartition
from ..formats.attempts import is_repeat
from ..progress import Progress

FRESH_S: Final = 0.25
TIMEOUT_S: Final = 1.0
"""The time limit for fetching the group's progress.

It is short, so that a leader that is down does not hold up the retries of other partitions.
"""
WAIT_S: Final = 4

type ByPartition = Mapping[TopicPartition, Progress]


def partitions_with_room(before: ByPartition, now: ByPartition, window: int) -> list[int]:
    """Return the partitions in which a retry would not take the place of a new job.

    A partition delivers only `window` offsets from its oldest unfinished job on. It has room if
    less than half of those are finished, or if that job has changed between `before` and `now`. If
    none has room, those whose window is already full are returned.
    """
    free = [
        name.partition
        for name, each in now.items()
        if each.finished_count < window // 2 or before.get(name, each).start != each.start
    ]
    return free or [name.partition for name, each in now.items() if each.end - each.start >= window]


class RetryRouter:
    """Chooses partitions for retries, so that they do not stall one behind a long job.

    A share group delivers only a window of offsets from the oldest unfinished job on, and each
    retry uses one of them.
    """

    def __init__(self, fetch_progress: Callable[[], Awaitable[ByPartition]]) -> None:
        """Prepare to choose partitions for retries, so that none stalls behind a long job.

        `fetch_progress` returns the group's progress; it is called only when a retry is due.
        """
        self.window = DEFAULT_WINDOW
        self._fetch_progress = fetch_progress
        self._progress: ByPartition = {}
        self._with_room: list[int] | None = None
        """The partitions that can take retries; None if the group's progress is unknown."""
        self._fresh_until_s = 0.0
        self._looking: asyncio.Event | None = None

    async def partition_for(self, own: int) -> int | None:
        """Return the partition for a retry that is due, `own` if possible; None if it must wait."""
        if self._looking is not None:
            await self._looking.wait()
        elif monotonic_s() >= self._fresh_until_s:
            await self._look()
        if self._with_room is None or own in self._with_room:
            return own
        return self._with_room[own % len(self._with_room)] if self._with_room else None

    async def route(self, record: ConsumerRecord, due: DelayedRecord, now_ms: int) -> DelayedRecord:
        """Return a due job, redirected if it is a retry and its partition has no room for it.

        If no partition has room, its due time is put off by WAIT_S.
        """
        partition = await self.partition_for(due.partition) if is_repeat(record) else due.partition
        if partition is None:
            return due._replace(due_ms=now_ms + WAIT_S * 1000)
        return due._replace(partition=partition)

    async def _look(self) -> None:
        looking = self._looking = asyncio.Event()
        try:
            async with asyncio.timeout(TIMEOUT_S):
                before, self._progress = self._progress, await self._fetch_progress()
            self._with_room = partitions_with_room(before, self._progress, self.window)
            self._fresh_until_s = monotonic_s() + FRESH_S
        except KafkaError, TimeoutError:  # The consumer reports outages.
            self._with_room, self._fresh_until_s = None, monotonic_s() + WAIT_S
        finally:
            self._looking = None
            looking.set()

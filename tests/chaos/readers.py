"""Groups that keep what they read, so that a test can compare it with what was written.

A group may read a record again after a rebalance, but it must skip none. To check the committed
offsets too, each call of `catch_up` starts a new member.
"""

import asyncio
import threading
import time
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial

from ..support.adapters import library
from ..support.adapters.client import Row, next_offsets
from ..support.waiting import DEADLINE_S
from .committers import POLL_MS, POLL_RECORDS
from .producers import PARTITIONS
from .progress import Progress
from .transactions import SESSION_TIMEOUT_MS, Contents

READERS = ("confluent", "aiokafka", "Java")
PAUSE_S = 0.5
"""Between two polls, each of which is followed by a commit."""


class Reader(Progress):
    """A group with one member at a time, which reads the committed records of a topic."""

    def __init__(self, client: str, topic: str, group: str, auto_offset_reset: str) -> None:
        super().__init__(group)
        self.topic = topic
        self.contents: list[list[bytes]] = [[] for _ in range(PARTITIONS)]
        """The values of each partition; an offset that was read again counts once."""
        self._client = client
        self._auto_offset_reset = auto_offset_reset
        self._offsets: set[tuple[int, int]] = set()

    def note(self, rows: Iterable[Row]) -> None:
        """Keep the records that are new to the group."""
        for partition, offset, value in rows:
            if (partition, offset) not in self._offsets:
                self._offsets.add((partition, offset))
                self.contents[partition].append(value)

    def forget(self) -> None:
        """Drop all records, because the topic is a new one."""
        self.contents = [[] for _ in range(PARTITIONS)]
        self._offsets.clear()

    def has_reached_end(self, written: Contents) -> bool:
        """Return whether the group has read the last record of each partition."""
        both = zip(self.contents, written, strict=True)
        return all(values[-1:] == list(all_values[-1:]) for values, all_values in both)

    async def read_until(self, bootstrap: str, is_done: Callable[[], bool]) -> None:
        """Join the group, read and commit, and leave."""
        client = library(self._client, bootstrap)
        async with client.new_consumer(
            self.topic,
            group_id=self.name,
            auto_offset_reset=self._auto_offset_reset,
            enable_auto_commit=False,
            isolation_level="read_committed",
            session_timeout_ms=SESSION_TIMEOUT_MS,
        ) as consumer:
            while not is_done():
                if rows := await consumer.poll(POLL_MS, POLL_RECORDS):
                    self.note(rows)
                    with suppress(client.error):  # The group may then read them again.
                        await consumer.commit(next_offsets(rows))
                        self.acknowledged_count += 1
                    await asyncio.sleep(PAUSE_S)


def follow(bootstrap: str, reader: Reader, stop: threading.Event) -> None:
    """Read until `stop`."""
    asyncio.run(reader.read_until(bootstrap, stop.is_set))


def catch_up(bootstrap: str, readers: Sequence[Reader], written: Contents) -> None:
    """Let all groups read to the end, or until the deadline if they skip the last records."""
    end_s = time.monotonic() + DEADLINE_S

    def is_done(reader: Reader) -> bool:
        return reader.has_reached_end(written) or time.monotonic() > end_s

    members = [each.read_until(bootstrap, partial(is_done, each)) for each in readers]
    with ThreadPoolExecutor(len(members)) as threads:  # Some libraries block their event loop.
        list(threads.map(asyncio.run, members))

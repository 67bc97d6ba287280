"""Consumers in groups that commit as they read, whatever happens to the nodes.

Each is a function that runs in a thread of its own: it reads a topic, commits what it has read, and
notes each commit that was acknowledged. What it noted must be committed in the end.
"""

import asyncio
import threading
from collections.abc import Callable, Mapping
from functools import partial

from minikafka import TopicPartition

from ..support.adapters import library
from ..support.adapters.client import next_offsets
from ..support.waiting import DEADLINE_S
from .progress import Progress

POLL_MS = 200
POLL_RECORDS = 500


class Commits(Progress):
    """The offsets of one group that were acknowledged; written in one thread."""

    def __init__(self, group: str) -> None:
        super().__init__(group)
        self.group = group
        self.acknowledged: dict[TopicPartition, int] = {}

    def lost(self, committed: Mapping[TopicPartition, int]) -> dict[TopicPartition, int]:
        """What was acknowledged and is not committed, nor anything behind it."""
        return {
            each: offset
            for each, offset in self.acknowledged.items()
            if committed.get(each, -1) < offset
        }

    def note(self, offsets: Mapping[TopicPartition, int]) -> None:
        """These were acknowledged."""
        self.acknowledged_count += 1
        self.acknowledged.update(offsets)


type Commit = Callable[[str, str, Commits, float, threading.Event], None]
"""(bootstrap, topic, commits, pause_s, stop)"""


def commit(
    name: str, bootstrap: str, topic: str, commits: Commits, pause_s: float, stop: threading.Event
) -> None:
    """Read and commit with one of the client libraries, in an event loop of its own."""

    async def run() -> None:
        client = library(name, bootstrap)
        async with client.new_consumer(
            topic, group_id=commits.group, auto_offset_reset="earliest", enable_auto_commit=False
        ) as consumer:
            while not stop.is_set():
                if offsets := next_offsets(await consumer.poll(POLL_MS, POLL_RECORDS)):
                    try:
                        await asyncio.wait_for(consumer.commit(offsets), DEADLINE_S)
                    except client.error, TimeoutError:
                        continue  # What it read is read again, or the next commit is behind it.
                    commits.note({TopicPartition(topic, each): offsets[each] for each in offsets})
                    await asyncio.sleep(pause_s)

    asyncio.run(run())


COMMITTERS: Mapping[str, Commit] = {
    name: partial(commit, name) for name in ("minikafka", "confluent")
}

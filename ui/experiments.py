"""The experiment of the cluster's picture: a topic with small segments, and a group that reads it.

One experiment runs at a time. Its member is a real consumer in the process of the UI.
"""

import asyncio
import logging
from dataclasses import dataclass
from typing import Final

from ..client.consumer import Consumer
from ..client.errors import KafkaError
from .changing import ClusterChanger
from .nodes import FOREIGN
from .reading import ClusterReader, Fields
from .sandbox import Sandbox, close_in_time, once_known

TOPIC_CONFIGS: Final = {"segment.bytes": "350", "retention.bytes": "600"}
"""A segment holds four short records, and retention keeps about two full segments."""

log = logging.getLogger("minikafka.ui")


@dataclass
class Experiment:
    """What an experiment has created, and the task of its consumer."""

    sandbox: Sandbox
    member: asyncio.Task[None] | None = None


class Experiments:
    """Runs the experiments. A change returns `describe()`, or raises ValueError or KafkaError."""

    def __init__(self, reader: ClusterReader, changer: ClusterChanger, *, is_allowed: bool) -> None:
        self._reader = reader
        self._changer = changer
        self._is_allowed = is_allowed
        self._current: Experiment | None = None
        self._lock = asyncio.Lock()

    def describe(self) -> Fields:
        """Return the `topic` of the running experiment, which is None without one."""
        return {"topic": self._current and self._current.sandbox.topic}

    async def start(self) -> Fields:
        """Start the experiment, unless it runs already."""
        if not self._is_allowed:
            raise ValueError(FOREIGN)
        # A reload of the page cancels its request, which must not leave a topic without an owner.
        await asyncio.shield(self._start())
        return self.describe()

    async def end(self) -> Fields:
        """Stop the member, and delete the group and the topic. After an error, call it again."""
        async with self._lock:
            await self._end()
        return self.describe()

    async def close(self) -> None:
        """End the experiment, or say what remains of it if the cluster does not respond."""
        await close_in_time(self.end(), lambda: self._current and self._current.sandbox)

    async def _start(self) -> None:
        async with self._lock, await self._changer.new_admin() as admin:
            if self._current is not None:
                return
            sandbox = await Sandbox.create(admin, "orders", ("billing",), TOPIC_CONFIGS)
            self._current = Experiment(sandbox)
            # A group has a lag only where it has committed an offset.
            starts = dict.fromkeys(sandbox.partitions, 0)
            await once_known(lambda: admin.alter_group_offsets(sandbox.group_ids[0], starts))
            self._current.member = asyncio.create_task(self._consume(sandbox))

    async def _end(self) -> None:
        if (current := self._current) is not None:
            if current.member is not None:
                current.member.cancel()
                await asyncio.wait([current.member])
            async with await self._changer.new_admin() as admin:
                await current.sandbox.delete(admin)
            self._current = None

    async def _consume(self, sandbox: Sandbox) -> None:
        try:
            async with Consumer(
                sandbox.topic,
                bootstrap_servers=self._reader.bootstrap_servers,
                connector=self._reader.connector,
                client_id="member-1",
                group_id=sandbox.group_ids[0],
                auto_offset_reset="earliest",
                isolation_level="read_uncommitted",
                heartbeat_interval_ms=500,  # A member learns of a rebalance from its heartbeat.
                auto_commit_interval_ms=2000,
            ) as consumer:
                async for record in consumer:
                    consumer.acknowledge(record)
        except KafkaError as error:
            log.warning("the member of the experiment has stopped: %s", error)

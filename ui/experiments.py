"""The experiments of the cluster's picture: a topic with small segments, and a group that reads it.

One experiment runs at a time. Its members are real consumers in the process of the UI.
"""

import asyncio
import logging
from dataclasses import dataclass, field
from typing import Final

from ..client.consumer import Consumer
from ..client.errors import KafkaError
from .changing import ClusterChanger
from .nodes import FOREIGN
from .reading import ClusterReader, Fields, or_nothing
from .sandbox import RETRY_S, Sandbox, close_in_time, once_known

FIRST_MEMBERS: Final = {"keys": 1, "members": 2}
"""The kinds of experiment, and their first members. The page itself offers only `keys`."""
MAX_MEMBERS: Final = 6
TOPIC_CONFIGS: Final = {"segment.bytes": "350", "retention.bytes": "600"}
"""A segment holds four short records, and retention keeps about two full segments."""
JOIN_TIMEOUT_S: Final = 10.0

log = logging.getLogger("minikafka.ui")


@dataclass
class Experiment:
    """What an experiment has created; `members` has the task of each consumer by client id."""

    kind: str
    sandbox: Sandbox
    members: dict[str, asyncio.Task[None]] = field(default_factory=dict[str, asyncio.Task[None]])


class Experiments:
    """Runs the experiments. A change returns `describe()`, or raises ValueError or KafkaError."""

    def __init__(self, reader: ClusterReader, changer: ClusterChanger, *, is_allowed: bool) -> None:
        self._reader = reader
        self._changer = changer
        self._is_allowed = is_allowed
        self._current: Experiment | None = None
        self._lock = asyncio.Lock()

    def describe(self) -> Fields:
        """Return the running experiment; without one, only `kind`, which is None."""
        if (current := self._current) is None:
            return {"kind": None}
        return {
            "kind": current.kind,
            "topic": current.sandbox.topic,
            "group_id": current.sandbox.group_ids[0],
            "members": list(current.members),
            "max_members": MAX_MEMBERS,
        }

    async def start(self, kind: str) -> Fields:
        """Start an experiment of a kind in FIRST_MEMBERS, in place of the running one."""
        if not self._is_allowed:
            raise ValueError(FOREIGN)
        # A reload of the page cancels its request, which must not leave a topic without an owner.
        await asyncio.shield(self._start(kind))
        return self.describe()

    async def add_member(self) -> Fields:
        """Start one more consumer, up to MAX_MEMBERS."""
        async with self._lock:
            await self._add_member(self._require_current())
        return self.describe()

    async def stop_member(self) -> Fields:
        """Stop the oldest consumer. The newest may be idle, so that no partition would move."""
        async with self._lock:
            members = list(self._require_current().members.values())
            if not members:
                raise ValueError("the experiment has no member to stop")
            await _stop(members[:1])
        return self.describe()

    async def end(self) -> Fields:
        """Stop the members, and delete the group and the topic. After an error, call it again."""
        async with self._lock:
            await self._end()
        return self.describe()

    async def close(self) -> None:
        """End the experiment, or say what remains of it if the cluster does not respond."""
        await close_in_time(self.end(), lambda: self._current and self._current.sandbox)

    async def _start(self, kind: str) -> None:
        async with self._lock, await self._changer.new_admin() as admin:
            await self._end()
            sandbox = await Sandbox.create(admin, "orders", ("billing",), TOPIC_CONFIGS)
            self._current = Experiment(kind, sandbox)
            # A group has a lag only where it has committed an offset.
            starts = dict.fromkeys(sandbox.partitions, 0)
            await once_known(lambda: admin.alter_group_offsets(sandbox.group_ids[0], starts))
            for _ in range(FIRST_MEMBERS[kind]):
                await self._add_member(self._current)

    async def _end(self) -> None:
        if (current := self._current) is not None:
            await _stop(list(current.members.values()))
            async with await self._changer.new_admin() as admin:
                await current.sandbox.delete(admin)
            self._current = None

    def _require_current(self) -> Experiment:
        if self._current is None:
            raise ValueError("no experiment is running: start one first")
        return self._current

    async def _add_member(self, experiment: Experiment) -> None:
        names = (f"member-{number + 1}" for number in range(MAX_MEMBERS))
        name = next((each for each in names if each not in experiment.members), None)
        if name is None:
            raise ValueError(f"an experiment has at most {MAX_MEMBERS} members")
        task = experiment.members[name] = asyncio.create_task(self._consume(experiment, name))
        task.add_done_callback(lambda _: experiment.members.pop(name))
        # A consumer that is stopped before it knows its member id cannot leave, and the group would
        # wait for it until its session ends.
        await or_nothing(self._until_joined(experiment.sandbox.group_ids[0], name), JOIN_TIMEOUT_S)

    async def _until_joined(self, group_id: str, client_id: str) -> None:
        _, admin = await self._reader.connect()
        while True:
            group = (await admin.describe_groups([group_id]))[group_id]
            if any(each.client_id == client_id for each in group.members):
                return
            await asyncio.sleep(RETRY_S)

    async def _consume(self, experiment: Experiment, name: str) -> None:
        try:
            async with Consumer(
                experiment.sandbox.topic,
                bootstrap_servers=self._reader.bootstrap_servers,
                connector=self._reader.connector,
                client_id=name,
                group_id=experiment.sandbox.group_ids[0],
                auto_offset_reset="earliest",
                isolation_level="read_uncommitted",
                allow_auto_create_topics=False,
                heartbeat_interval_ms=500,  # A member learns of a rebalance from its heartbeat.
                auto_commit_interval_ms=2000,
            ) as consumer:
                async for _ in consumer:
                    pass
        except KafkaError as error:
            log.warning("%s of the experiment has stopped: %s", name, error)


async def _stop(members: list[asyncio.Task[None]]) -> None:
    """Return when these consumers have left their group."""
    for each in members:
        each.cancel()
    await asyncio.gather(*members, return_exceptions=True)

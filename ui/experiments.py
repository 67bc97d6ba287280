"""The experiments of the cluster's picture: a topic with small segments, and a group that reads it.

One experiment runs at a time. Its members are real consumers in the process of the UI. This module
chooses all names, so no request can make it read or delete another topic or group.
"""

import asyncio
import contextlib
import logging
import secrets
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from typing import Final, TypeVar

from ..client.admin import AdminClient, NewTopic
from ..client.consumer import Consumer
from ..client.errors import KafkaError
from ..protocol.errors import GroupIdNotFound, UnknownTopicOrPartition
from ..protocol.topic_partition import TopicPartition
from .changing import ClusterChanger
from .nodes import FOREIGN
from .reading import ClusterReader, Fields, or_nothing

T = TypeVar("T")

FIRST_MEMBERS: Final = {"keys": 1, "members": 2}
"""The kinds of experiment, and the number of members with which each starts."""
MAX_MEMBERS: Final = 6
PARTITIONS: Final = 3
MAX_REPLICAS: Final = 3
TOPIC_CONFIGS: Final = {"segment.bytes": "350", "retention.bytes": "600"}
"""A segment holds four short records, and retention keeps about two full segments."""
RETRY_S: Final = 0.1
NEW_TOPIC_RETRIES: Final = 100
JOIN_TIMEOUT_S: Final = 10.0
CLOSE_TIMEOUT_S: Final = 3.0
"""Time limit for the clean-up when the UI ends; its parent process kills it after 5 s."""

log = logging.getLogger("minikafka.ui")


@dataclass
class Experiment:
    """What an experiment has created; `members` has the task of each consumer by client id."""

    kind: str
    topic: str
    topic_id: bytes
    group_id: str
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
            "topic": current.topic,
            "group_id": current.group_id,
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
        with contextlib.suppress(KafkaError, TimeoutError):
            await asyncio.wait_for(self.end(), CLOSE_TIMEOUT_S)
        if (left := self._current) is not None:
            message = "cannot clean up after the experiment: delete topic %s and group %s yourself"
            log.warning(message, left.topic, left.group_id)

    async def _start(self, kind: str) -> None:
        async with self._lock, await self._changer.new_admin() as admin:
            await self._end()
            suffix = secrets.token_hex(3)
            topic, group_id = f"orders-{suffix}", f"billing-{suffix}"
            replicas = min(len((await admin.describe_cluster()).brokers), MAX_REPLICAS)
            # This fails if the topic exists, so an experiment never takes over another's topic.
            await admin.create_topics([NewTopic(topic, PARTITIONS, replicas, TOPIC_CONFIGS)])
            (created,) = await _once_known(lambda: admin.describe_topics([topic]))
            self._current = Experiment(kind, topic, created.id, group_id)
            # A group has a lag only where it has committed an offset.
            starts = {TopicPartition(topic, index): 0 for index in range(PARTITIONS)}
            await _once_known(lambda: admin.alter_group_offsets(group_id, starts))
            for _ in range(FIRST_MEMBERS[kind]):
                await self._add_member(self._current)

    async def _end(self) -> None:
        if (current := self._current) is not None:
            await _stop(list(current.members.values()))
            async with await self._changer.new_admin() as admin:
                await _delete(admin, current)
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
        await or_nothing(self._until_joined(experiment.group_id, name), JOIN_TIMEOUT_S)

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
                experiment.topic,
                bootstrap_servers=self._reader.bootstrap_servers,
                connector=self._reader.connector,
                client_id=name,
                group_id=experiment.group_id,
                auto_offset_reset="earliest",
                allow_auto_create_topics=False,
                heartbeat_interval_ms=500,  # A member learns of a rebalance from its heartbeat.
                auto_commit_interval_ms=2000,
            ) as consumer:
                async for _ in consumer:
                    pass
        except KafkaError as error:
            log.warning("%s of the experiment has stopped: %s", name, error)


async def _once_known(request: Callable[[], Awaitable[T]]) -> T:
    """Repeat a request about a new topic, because brokers learn of it one after the other."""
    for _ in range(NEW_TOPIC_RETRIES):
        with contextlib.suppress(UnknownTopicOrPartition):
            return await request()
        await asyncio.sleep(RETRY_S)
    return await request()


async def _stop(members: list[asyncio.Task[None]]) -> None:
    """Return when these consumers have left their group."""
    for each in members:
        each.cancel()
    await asyncio.gather(*members, return_exceptions=True)


async def _delete(admin: AdminClient, experiment: Experiment) -> None:
    with contextlib.suppress(GroupIdNotFound):
        await admin.delete_groups([experiment.group_id])
    with contextlib.suppress(UnknownTopicOrPartition):
        (topic,) = await admin.describe_topics([experiment.topic])
        if topic.id == experiment.topic_id:  # Otherwise, a user has created it again.
            await admin.delete_topics([experiment.topic])

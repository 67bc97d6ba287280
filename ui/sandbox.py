"""A topic that the UI creates for a demonstration, and deletes afterwards with its groups.

This module chooses all names, so no request can make it delete another topic or group.
"""

import asyncio
import contextlib
import logging
import secrets
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass
from typing import Final, Self

from ..client.admin import AdminClient, NewTopic
from ..client.administration.positions import find_group
from ..client.errors import CannotConnect, KafkaError, KafkaTimeout
from ..protocol.errors import (
    GroupIdNotFound,
    NonEmptyGroup,
    RequestTimedOut,
    UnknownMemberId,
    UnknownTopicOrPartition,
)
from ..protocol.topic_partition import TopicPartition

PARTITIONS: Final = 3
MAX_REPLICAS: Final = 3
RETRY_S: Final = 0.1
MAX_RETRIES: Final = 100
CLOSE_TIMEOUT_S: Final = 3.0
"""Time limit for the clean-up when the UI ends; its parent process kills it after 5 s."""

log = logging.getLogger("minikafka.ui")


@dataclass(frozen=True)
class Sandbox:
    """A new topic, and the ids of the groups that may read it."""

    topic: str
    topic_id: bytes
    group_ids: tuple[str, ...]

    @classmethod
    async def create(
        cls, admin: AdminClient, topic: str, groups: tuple[str, ...], configs: Mapping[str, str]
    ) -> Self:
        """Create the topic. Its name and those of the groups get a random suffix."""
        suffix = secrets.token_hex(3)
        name = f"{topic}-{suffix}"
        replicas = min(len((await admin.describe_cluster()).brokers), MAX_REPLICAS)
        try:
            # This fails if the topic exists, so a sandbox never takes over a user's topic.
            await admin.create_topics([NewTopic(name, PARTITIONS, replicas, dict(configs))])
            (created,) = await once_known(lambda: admin.describe_topics([name]))
        except CannotConnect, KafkaTimeout, RequestTimedOut:
            log.warning("the cluster has not confirmed topic %s; if it appears, delete it", name)
            raise
        return cls(name, created.id, tuple(f"{each}-{suffix}" for each in groups))

    @property
    def partitions(self) -> list[TopicPartition]:
        """The partitions of the topic, in order."""
        return [TopicPartition(self.topic, index) for index in range(PARTITIONS)]

    async def delete(self, admin: AdminClient) -> None:
        """Delete the groups and the topic; stop their clients first. After an error, call again."""
        for each in self.group_ids:
            await _delete_group(admin, each)
        with contextlib.suppress(UnknownTopicOrPartition):
            (topic,) = await admin.describe_topics([self.topic])
            if topic.id == self.topic_id:  # Otherwise, a user has created it again.
                await admin.delete_topics([self.topic])


async def close_in_time(end: Awaitable[object], find_left: Callable[[], Sandbox | None]) -> None:
    """Wait for the clean-up at the end of the UI, and log what is left if it fails."""
    with contextlib.suppress(KafkaError, TimeoutError):
        await asyncio.wait_for(end, CLOSE_TIMEOUT_S)
    if (left := find_left()) is not None:
        message = "cannot clean up after the experiment: delete topic %s and group %s yourself"
        log.warning(message, left.topic, " and ".join(left.group_ids))


async def once_known[T](request: Callable[[], Awaitable[T]]) -> T:
    """Repeat a request about a new topic, because brokers learn of it one after the other."""
    return await _repeat(request, UnknownTopicOrPartition)


async def _delete_group(admin: AdminClient, group_id: str) -> None:
    async def attempt() -> None:
        # A member that has crashed would stay in the group until its session ends.
        group = await find_group(admin, group_id)
        for member in group.members if group else ():
            with contextlib.suppress(UnknownMemberId):
                await admin.remove_group_members(group_id, member_ids=[member.member_id])
        await admin.delete_groups([group_id])

    with contextlib.suppress(GroupIdNotFound):
        await _repeat(attempt, NonEmptyGroup)


async def _repeat[T](request: Callable[[], Awaitable[T]], passing: type[KafkaError]) -> T:
    for _ in range(MAX_RETRIES):
        with contextlib.suppress(passing):
            return await request()
        await asyncio.sleep(RETRY_S)
    return await request()

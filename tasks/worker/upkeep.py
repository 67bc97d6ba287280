"""Looks after the topic and the group of a queue, for a worker.

A queue's topic has no retention. Instead, its workers delete the records below the start of their
group, which are all finished. So the topic itself knows which jobs are left: a group that is new,
or whose offsets have expired, starts at the first of them. A change of the kind of group uses this:

    delete the finished records ──> delete the old group ──> join a new one with the same name

A dead letter has a copy of its job, also one that a broker writes, so it needs no deleted record.
"""

# pyright: reportPrivateUsage=false

import itertools
import logging
from asyncio.tasks import sleep
from collections.abc import Coroutine, Sequence
from typing import Final

from ...client.admin import AdminClient
from ...client.administration import share_offsets
from ...client.administration.configs import ConfigResource, ConfigSource
from ...client.administration.durability import keep_all, make_durable
from ...client.administration.share_offsets import ShareOffset
from ...client.administration.side_topics import SideTopic, configs_of, ensure_topic, set_config
from ...client.group.coordinator import Coordinator
from ...client.network.network import ANY_NODE
from ...client.share.group_setup import (
    COPY,
    DEAD_LETTER_VERSION,
    LIMIT,
    WINDOW,
    writes_dead_letters,
)
from ...protocol.errors import ErrorCode, KafkaError
from ...protocol.topic_partition import TopicPartition
from ...transport.errors import UnsupportedByCluster
from ...worker import SideTask, Supervisor, WorkStatistics, see_topic
from ..progress import Progress, group_kind, progress_in, progress_of
from ..queue import Queue
from .receipt_writer import receipt_topic

log = logging.getLogger("minikafka.client.worker")

RAISED: Final = {WINDOW: "4000", LIMIT: "10"}
"""The share group's configs that a worker raises, to the most that brokers allow by default."""
DELETE_EVERY_S: Final = 10.0
IDLE_ROUNDS: Final = 6
"""While the topic stays empty, only one in this many rounds looks for jobs to delete."""


class Upkeep(AdminClient):
    """An admin client that sets up a queue's topics and group, and deletes its finished jobs."""

    def __init__(self, queue: Queue, supervisor: Supervisor) -> None:
        """Create the admin client that sets up a queue and deletes its completed jobs.

        `supervisor` reports the failures of `delete_finished`.
        """
        super().__init__(**queue._cluster.options)
        self._queue = queue
        self._supervisor = supervisor
        self._topic, self._group = queue.names.topic, queue.names.group
        self._was_empty = False
        self._coordinator: Coordinator | None = None

    async def close(self) -> None:
        """Close the connections."""
        self._coordinator = None
        await super().close()

    async def list_share_group_offsets(
        self, name: str, partitions: Sequence[TopicPartition] | None = None
    ) -> dict[TopicPartition, ShareOffset]:
        """Return the offsets of a share group, without looking up its coordinator each time."""
        coordinator = self._coordinator_of(name)
        return await share_offsets.list_offsets(coordinator, partitions, self._timeout_ms)

    def _coordinator_of(self, group: str) -> Coordinator:
        network = self._require_running()
        if self._coordinator is None or self._coordinator.key != group:
            self._coordinator = Coordinator(network, group)
        return self._coordinator

    async def prepare(self) -> None:
        """Make topic and group ready for a worker; raises KafkaError."""
        network, names = self._require_running(), self._queue.names
        await network.connection(ANY_NODE, self._timeout_ms)  # A connection knows the features.
        if self._queue.share:
            self._require_share_groups()
        await self._ensure_topic()
        if not await keep_all(network, self._topic, self._timeout_ms):
            text = f"no permission to check the retention of topic {self._topic!r}"
            raise KafkaError.of(ErrorCode.TOPIC_AUTHORIZATION_FAILED, text)
        topics = self._topic, names.delay_topic, names.dead_letter_topic
        await make_durable(network, topics, self._timeout_ms)
        if self._queue.keep_done is not None:
            await self._prepare_receipts(receipt_topic(names, self._queue.keep_done))
        await self._replace_other_kind()
        if self._queue.share:
            await self._configure_share_group()

    async def keep_deleting(self, statistics: WorkStatistics) -> None:
        """Delete the queue's completed jobs every DELETE_EVERY_S; `statistics` are the worker's."""
        activity = None
        for number in itertools.count(1):
            await sleep(DELETE_EVERY_S)
            before, activity = activity, _activity(statistics)
            if self._was_empty and number % IDLE_ROUNDS and activity == before:
                await self._report(self._ensure_topic())
            else:
                await self.delete_finished()

    async def delete_finished(self) -> None:
        """Delete the records of jobs that the group is done with; a failure is only reported."""
        self._was_empty = False
        await self._report(self._delete_finished())

    async def _report(self, work: Coroutine[None, None, None]) -> None:
        name = self._queue.name
        task = SideTask(f"delete the finished jobs of queue {name!r}")
        await self._supervisor.run(task, work)

    async def progress(self, is_share: bool) -> dict[TopicPartition, Progress]:
        """Return how far the group has come in each partition."""
        return await progress_of(self, self._group, self._topic, is_share)

    async def _ensure_topic(self) -> None:
        await ensure_topic(self._require_running(), self._queue._topic, self._timeout_ms)

    async def _delete_finished(self) -> None:
        network, is_share = self._require_running(), self._queue.share
        try:
            seen = await see_topic(network, self._topic)
        except KafkaError:  # The topic may have been deleted.
            await self._ensure_topic()
            seen = await see_topic(network, self._topic)
        epochs = await self._state_epochs() if is_share else {}
        progress = await progress_in(self, self._group, sorted(seen.epochs), is_share)
        starts = _starts_in(progress)
        for name, _ in epochs.items() - seen.epochs.items():
            starts.pop(name, None)
        deleted = await seen.delete_below(starts)
        self._was_empty = all(deleted.get(n, e.first) == e.end for n, e in progress.items())

    async def _state_epochs(self) -> dict[TopicPartition, int]:
        """Return the epoch of the last leader that has read the share group's state.

        A later one may have lost records, in an unclean election, and have others at their offsets.
        It corrects the state at its first fetch.
        """
        coordinator = self._coordinator_of(self._group)
        found = await share_offsets.describe(coordinator, None, self._timeout_ms)
        return {name: each.leader_epoch for name, each in found.items()}

    async def _prepare_receipts(self, topic: SideTopic) -> None:
        """Create the topic for finished jobs, or update its retention; an error is only logged."""
        network, resource = self._require_running(), ConfigResource.topic(topic.name)
        try:
            await ensure_topic(network, topic, self._timeout_ms)
            [present] = await configs_of(network, [topic.name], self._timeout_ms)
            for name, value in topic.configs.items():
                if name not in present or present[name].value != value:
                    await set_config(network, resource, name, value, self._timeout_ms)
        except KafkaError as error:
            log.warning("cannot apply keep_done to topic %r: %s", topic.name, error)

    def _require_share_groups(self) -> None:
        if not writes_dead_letters(self._require_running()):
            raise UnsupportedByCluster(
                "a queue needs share groups with dead letters (Apache Kafka 4.4, share.version="
                f"{DEAD_LETTER_VERSION}): on this cluster, use Queue({self._queue.name!r}, "
                "share=False), whose workers form a consumer group"
            )

    async def _replace_other_kind(self) -> None:
        """If the queue's `share` option has changed, delete the old group of the other type.

        Raises KafkaError if that group has members, or if finished jobs would run again.
        """
        kind = await group_kind(self, self._group)
        if kind is None or kind.is_share == self._queue.share:
            return
        old = f"queue {self._queue.name!r} has a {kind}, from share={kind.is_share}"
        if kind.member_count:
            text = f"{old}: stop its {kind.member_count} workers first"
            raise KafkaError.of(ErrorCode.NON_EMPTY_GROUP, text)
        seen = await see_topic(self._require_running(), self._topic)
        progress = await self.progress(kind.is_share)
        if await seen.delete_below(starts := _starts_in(progress)) != starts:
            text = f"{old}, and a partition is changing its leader: start this worker again"
            raise KafkaError.of(ErrorCode.LEADER_NOT_AVAILABLE, text)
        if count := sum(each.finished_count for each in progress.values()):
            raise KafkaError.of(
                ErrorCode.NON_EMPTY_GROUP,
                f"{old}, and {count} jobs that it has finished behind unfinished ones would run "
                "again: run such a worker once more, until it has finished the older jobs too",
            )
        try:
            await self.delete_groups([self._group])
        except KafkaError as error:  # Another worker may have replaced it just now.
            now = await group_kind(self, self._group)
            if now is not None and now.is_share != self._queue.share:
                raise error
        log.info("%s; the new group continues where that one has stopped", old)

    async def _configure_share_group(self) -> None:
        network, group = self._require_running(), ConfigResource.group(self._group)
        found = (await self.describe_configs([group]))[group]
        for name, value in RAISED.items():
            entry = found.get(name)
            if entry is None or entry.source == ConfigSource.DYNAMIC_GROUP_CONFIG:
                continue
            try:
                if int(entry.value or 0) < int(value):
                    await set_config(network, group, name, value, self._timeout_ms)
            except KafkaError as error:
                log.warning("%s keeps %s=%s: %s", group, name, entry.value, error)
        if COPY in found and found[COPY].value != "true":
            await set_config(network, group, COPY, "true", self._timeout_ms)


def _activity(statistics: WorkStatistics) -> int:
    return statistics.done + statistics.failed + statistics.retried + statistics.postponed


def _starts_in(progress: dict[TopicPartition, Progress]) -> dict[TopicPartition, int]:
    """Return the offsets below which all jobs are finished, where there are any to delete."""
    return {name: each.start for name, each in progress.items() if each.start > each.first}

"""Decides how to copy each name: the topic of a task queue stands for all that the queue owns."""

from collections.abc import Sequence
from typing import NamedTuple

from ...client.administration.permissions import if_allowed
from ...client.delay.steps import delay_topic_of
from ...hosting.shell_command import shell_command
from ...protocol.claims import is_task_name
from ...protocol.topic_partition import TopicPartition
from ...tasks.formats.names import owned_by, queue_name
from .progress import COPY_GROUP
from .run import CopyFailed, Run


class Plan(NamedTuple):
    """The job topics of the queues to copy, and the ordinary topics."""

    queues: list[str]
    topics: list[str]


async def make_plan(run: Run, names: Sequence[str]) -> Plan:
    """Return what to copy for these topics; raises CopyFailed if both sides are one cluster."""
    if await run.source.cluster_id() == await run.destination.cluster_id():
        raise CopyFailed(f"{run.destination.servers} and {run.source.servers} are the same cluster")
    queues = [name for name in names if is_task_name(name) and not await _is_plain_copy(run, name)]
    owned = {name for each in queues for name in owned_by(each)}
    topics = {name for name in names if name not in owned}
    if run.is_final:  # Before that, workers of both clusters could deliver a delayed record.
        delayed = {delay_topic_of(name) for name in topics if not is_task_name(name)}
        topics |= delayed.intersection(await run.source.list_topics())
    return Plan(queues, sorted(topics))


async def _is_plain_copy(run: Run, topic: str) -> bool:
    """Return whether 0.6.0 or older has begun to copy a queue's topic, and note that.

    A script that keeps such a copy up to date has to go on working.
    """
    first = TopicPartition(topic, 0)
    saved = await if_allowed(run.destination.list_group_offsets(COPY_GROUP, [first]))
    if saved:
        run.lacks(
            f"continued an earlier version's copy of {topic}, which lacks the queue's "
            "delayed jobs and state: to copy the whole queue, first run "
            f"`{shell_command('minikafka queue delete', queue_name(topic))}` at the destination"
        )
    return bool(saved)

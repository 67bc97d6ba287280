"""Decides how to copy each name: the topic of a task queue stands for all that the queue owns."""

from collections.abc import Sequence
from typing import NamedTuple

from ...client.delay.steps import delay_topic_of
from ...protocol.claims import is_task_name
from ...tasks.formats.names import owned_by
from .run import CopyFailed, Run


class Plan(NamedTuple):
    """The job topics of the queues to copy, and the ordinary topics."""

    queues: list[str]
    topics: list[str]


async def make_plan(run: Run, names: Sequence[str]) -> Plan:
    """Return what to copy for these topics; raises CopyFailed if both sides are one cluster."""
    if await run.source.cluster_id() == await run.destination.cluster_id():
        raise CopyFailed(f"{run.destination.servers} and {run.source.servers} are the same cluster")
    queues = [name for name in names if is_task_name(name)]
    owned = {name for each in queues for name in owned_by(each)}
    topics = {name for name in names if name not in owned}
    if run.is_final:  # Before that, workers of both clusters could deliver a delayed record.
        delayed = {delay_topic_of(name) for name in topics if not is_task_name(name)}
        topics |= delayed.intersection(await run.source.list_topics())
    return Plan(queues, sorted(topics))

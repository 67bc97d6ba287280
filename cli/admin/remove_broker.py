"""`minikafka remove-broker`: unregisters a broker, if the earlier steps of its removal are done.

A cluster unregisters any broker on request, even one with the only copy of a partition. So this
command checks first.
"""

from collections.abc import Collection, Mapping, Sequence
from functools import partial
from typing import Final

import click

from ...client.admin import AdminClient, PartitionReassignment, TopicInfo
from ...client.network.metadata import NO_LEADER
from ...hosting.system.terminal import shell_join
from ...protocol.errors import TopicAuthorizationFailed, UnknownTopicOrPartition
from ...protocol.topic_partition import TopicPartition
from .. import command
from ..command import Bootstrap
from ..failure import Failure
from .topic_reassign import Assignment, current_assignment

ANY_TOPIC: Final = "-any-topic"
"""An unlikely name, also for a prefix, so that only an ACL for all topics allows it."""


@click.command("remove-broker")
@click.argument("broker_id", metavar="ID", type=click.IntRange(0, 2**31 - 1))
@command.cluster_options
def remove_broker(broker_id: int, bootstrap: Bootstrap) -> None:
    """Make a cluster forget a broker that will not return.

    First move its partitions away with `minikafka topic reassign`, and stop it. The command refuses
    a broker that still has replicas or runs, and a voter. It deletes no files, and the broker joins
    the cluster again if you start it.

    With ACLs, you need the permission to describe all topics. The command cannot see the replicas
    of a topic that an ACL denies to you.

    \b
    Examples:
      minikafka remove-broker 4
    """
    command.ask(bootstrap, partial(_remove, broker_id, bootstrap))
    click.echo(f"removed broker {broker_id}")


async def _remove(broker_id: int, bootstrap: Bootstrap, admin: AdminClient) -> None:
    voters = [each.id for each in (await admin.describe_quorum()).voters]
    running = [each.id for each in (await admin.describe_cluster()).brokers]
    moving = await admin.list_partition_reassignments()
    topics = await _all_topics(admin)
    if reason := refusal(broker_id, voters, running, topics, moving, bootstrap):
        raise Failure(reason)
    await admin.unregister_broker(broker_id)


async def _all_topics(admin: AdminClient) -> list[TopicInfo]:
    """Raise Failure unless the user may describe all topics, as a cluster omits the others."""
    try:
        await admin.describe_topics([ANY_TOPIC])
    except UnknownTopicOrPartition:
        pass
    except TopicAuthorizationFailed:
        raise Failure(
            "to find the broker's replicas, you need the permission to describe all topics"
        ) from None
    return await admin.describe_topics()


def refusal(
    broker_id: int,
    voters: Collection[int],
    running: Sequence[int],
    topics: Sequence[TopicInfo],
    moving: Mapping[TopicPartition, PartitionReassignment],
    bootstrap: Bootstrap,
) -> str | None:
    """Return why a broker cannot be removed, with the first step that is missing; or None."""
    if broker_id in voters:
        return f"broker {broker_id} is a voter of the metadata quorum, which cannot be removed"
    if stranded := [
        TopicPartition(topic.name, each.index)
        for topic in topics
        for each in topic.partitions
        if broker_id in each.replicas and each.leader == NO_LEADER
    ]:
        return (
            f"broker {broker_id} still has {_replicas(stranded)}, which cannot move without a "
            "leader; first start the brokers that have these replicas, or delete their topics"
        )
    assignment = current_assignment(topics, moving)
    if kept := [each for each, replicas in assignment.items() if broker_id in replicas]:
        step = _how_to_move(broker_id, running, assignment, bootstrap)
        return f"broker {broker_id} still has {_replicas(kept)}; {step}"
    if leaving := [each for each, move in moving.items() if broker_id in move.removing_replicas]:
        return f"broker {broker_id} still has {_replicas(leaving)}; wait until the move has ended"
    if broker_id in running:
        return (
            f"broker {broker_id} is running; first stop it, or wait a few seconds if you have just "
            "done so"
        )
    return None


def _how_to_move(
    broker_id: int, running: Sequence[int], assignment: Assignment, bootstrap: Bootstrap
) -> str:
    others = [each for each in running if each != broker_id]
    if (needed := max(map(len, assignment.values()))) > len(others):
        return f"first add or start brokers, because the move needs {needed} besides this one"
    reassign = ["minikafka", "topic", "reassign", "--all", "--brokers", ",".join(map(str, others))]
    step = f"first run `{shell_join([*reassign, *bootstrap.arguments])}`"
    if down := set[int]().union(*assignment.values()) - {broker_id, *running}:
        ids = ", ".join(map(str, sorted(down)))
        step += f", which also moves the replicas of the brokers that are down: {ids}"
    return step


def _replicas(partitions: Sequence[TopicPartition]) -> str:
    topic, index = partitions[0]
    if len(partitions) == 1:
        return f"a replica of {topic}-{index}"
    return f"replicas of {len(partitions)} partitions, such as {topic}-{index}"

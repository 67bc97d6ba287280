"""`minikafka topic delete-records`: deletes the oldest records of a topic, or all (KIP-107)."""

import re

import click

from ...client.admin import AdminClient
from ...client.network.requests import LATEST
from ...client.work.dead_letters.resend_log import LOG_SUFFIX
from ...protocol.dead_letters import TOPIC_PREFIX
from ...protocol.errors import PolicyViolation
from ...protocol.topic_partition import TopicPartition
from ...tasks.formats.names import belongs_to_queue, is_delay_name
from .. import command
from ..command import Bootstrap
from ..failure import Failure
from ..permissions import SCHEMAS_TOPIC
from ..terminal import completion
from ..terminal.table import show
from .chosen_partitions import ChosenTopic, choose_partitions


@click.command("delete-records")
@click.argument("name", shell_complete=completion.topics)
@click.option(
    "--before",
    required=True,
    metavar="OFFSET|end",
    help="First offset to keep in each partition; end deletes all records.",
)
@click.option(
    "--partition",
    "indexes",
    metavar="N",
    type=click.IntRange(min=0),
    multiple=True,
    help="Delete only in partition N; repeatable.",
)
@command.output_option
@command.cluster_options
def delete_records(
    name: str, before: str, indexes: tuple[int, ...], output: str, bootstrap: Bootstrap
) -> None:
    """Delete the oldest records of a topic, or all.

    The topic keeps its options, and its offsets continue. If the offset is beyond the end of a
    partition, nothing is deleted. Internal topics, _schemas, resend logs, and the topics of queues
    and delays are refused.

    \b
    Examples:
      minikafka topic delete-records orders --before end
      minikafka topic delete-records orders --partition 0 --before 1500
    """
    if not re.fullmatch(r"end|[0-9]{1,19}", before):
        raise click.BadParameter(f"--before takes an offset or end, not {before!r}")
    _refuse_managed(name)
    chosen, offset = ChosenTopic(name, indexes or None), None if before == "end" else int(before)
    starts = command.ask(bootstrap, lambda admin: _delete(admin, chosen, offset))
    show(
        output,
        ("topic", "partition", "start_offset"),
        [(*each, starts[each]) for each in sorted(starts)],
    )


def _refuse_managed(name: str) -> None:
    """Raise Failure for a topic whose records the schema registry or workers rely on."""
    if name == SCHEMAS_TOPIC:
        raise Failure(f"the Schema Registry needs {name!r}; delete schemas through its REST API")
    if name.endswith(LOG_SUFFIX):
        raise Failure(f"without the records of {name!r}, dead letters could be resent twice")
    if belongs_to_queue(name) or is_delay_name(name):
        is_dead = name.startswith(TOPIC_PREFIX)
        kind = "delayed" if is_delay_name(name) else "dead" if is_dead else "waiting"
        raise Failure(
            f"workers keep their jobs or their state in {name!r}; to delete a queue's {kind} "
            f"jobs, use `minikafka queue purge QUEUE --{kind}`"
        )


async def _delete(
    admin: AdminClient, chosen: ChosenTopic, offset: int | None
) -> dict[TopicPartition, int]:
    """Delete the records before an offset, or all for None; return the new start offsets."""
    [topic] = await admin.describe_topics([chosen.name])
    if topic.is_internal:
        raise Failure(f"{topic.name!r} is an internal topic: the cluster needs its records")
    partitions = await choose_partitions(admin, [chosen])
    ends = await admin.list_offsets(dict.fromkeys(partitions, LATEST))
    # The broker would refuse only the partition that is too short, and delete in the others.
    for each, end in ends.items():
        if offset is not None and offset > end.offset:
            raise Failure(
                f"{each.topic}-{each.partition} ends at offset {end.offset}, so nothing was "
                "deleted: use a lower offset or end, or choose partitions with --partition"
            )
    offsets = {each: end.offset if offset is None else offset for each, end in ends.items()}
    try:
        return await admin.delete_records(offsets)
    except PolicyViolation as error:
        raise Failure(f"{error}: the topic's cleanup.policy must include delete") from error

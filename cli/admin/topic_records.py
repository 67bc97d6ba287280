"""`minikafka topic delete-records`: deletes the oldest records of a topic, or all (KIP-107)."""

import re

import click

from ...client.admin import AdminClient
from ...client.network.requests import LATEST
from ...protocol.errors import PolicyViolation
from ...protocol.topic_partition import TopicPartition
from ...tasks.admin.deleting import topic_to_empty
from .. import command
from ..command import Bootstrap
from ..failure import Failure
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
    chosen, offset = ChosenTopic(name, indexes or None), None if before == "end" else int(before)
    starts = command.ask(bootstrap, lambda admin: _delete(admin, chosen, offset))
    show(
        output,
        ("topic", "partition", "start_offset"),
        [(*each, starts[each]) for each in sorted(starts)],
    )


async def _delete(
    admin: AdminClient, chosen: ChosenTopic, offset: int | None
) -> dict[TopicPartition, int]:
    """Delete the records before an offset, or all for None; return the new start offsets."""
    try:
        await topic_to_empty(admin, chosen.name)
    except ValueError as error:
        raise Failure(str(error)) from error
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

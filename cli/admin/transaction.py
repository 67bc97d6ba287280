"""`minikafka transaction`: list and describe transactions, find those that hang, and abort them.

A transaction hangs if it is open in a partition, but its coordinator does not know that:

    DescribeProducers      producers with an open transaction in each partition
    ListTransactions       their transactional ids
    DescribeTransactions   the partitions in which the coordinator will end each transaction

The partitions that only the first request returns have hanging transactions (KIP-664).
"""

import time
from collections.abc import Sequence
from typing import Final, NamedTuple

import click

from ...client.admin import AdminClient, TransactionDescription
from ...client.administration.remedy import Remedy, naming
from ...protocol.topic_partition import TopicPartition
from .. import command
from ..command import Bootstrap
from ..failure import Failure
from ..permissions import allow
from ..terminal import completion
from ..terminal.table import counted, show
from .chosen_partitions import ChosenTopic, choose_partitions

OPEN_STATES: Final = ("Ongoing", "PrepareCommit", "PrepareAbort")
STATES: Final = ("Empty", *OPEN_STATES, "CompleteCommit", "CompleteAbort")
MAX_TIMEOUT_S: Final = 900
"""The default of Kafka's transaction.max.timeout.ms: older transactions have ended or hang."""


class TransactionRow(NamedTuple):
    """A transactional id and its open transaction; `partitions` has names such as orders-0."""

    transactional_id: str
    state: str
    duration_ms: int | None
    timeout_ms: int
    producer_id: int
    producer_epoch: int
    coordinator: int | None
    partitions: tuple[str, ...]


class OpenTransaction(NamedTuple):
    """A transaction that is open in one partition; `idle_ms` is the age of its last record."""

    topic: str
    partition: int
    start_offset: int
    transactional_id: str | None
    producer_id: int
    producer_epoch: int
    idle_ms: int


@click.group()
def transaction() -> None:
    """List and describe transactions, and abort those that hang.

    \b
    Example:
      minikafka transaction find-hanging
    """


@transaction.command("list")
@click.option(
    "--state",
    "states",
    type=click.Choice(STATES, case_sensitive=False),
    multiple=True,
    help="List only transactional ids in this state; repeatable.",
)
@click.option(
    "--older-than",
    "older_than_s",
    metavar="SECONDS",
    type=click.IntRange(min=0),
    help="List only transactions that have been open for more than SECONDS.",
)
@click.option(
    "--pattern",
    metavar="REGEX",
    help="List only transactional ids that match this regular expression.",
)
@command.output_option
@command.cluster_options
def list_(
    states: tuple[str, ...],
    older_than_s: int | None,
    pattern: str | None,
    output: str,
    bootstrap: Bootstrap,
) -> None:
    """List the transactional ids of all brokers.

    \b
    Examples:
      minikafka transaction list
      minikafka transaction list --state Ongoing --older-than 60
      minikafka transaction list --pattern 'billing-.*' -o json
    """
    listed = command.ask(
        bootstrap,
        lambda admin: admin.list_transactions(
            states=states,
            min_duration_ms=None if older_than_s is None else older_than_s * 1000,
            transactional_id_pattern=pattern,
        ),
    )
    rows = [
        (each.transactional_id, each.state, each.producer_id, each.coordinator_id)
        for each in listed
    ]
    show(output, ("transactional_id", "state", "producer_id", "coordinator"), rows)


@transaction.command()
@click.argument(
    "transactional_ids", nargs=-1, required=True, shell_complete=completion.transactional_ids
)
@command.output_option
@command.cluster_options
def describe(transactional_ids: tuple[str, ...], output: str, bootstrap: Bootstrap) -> None:
    """Show transactions with their partitions.

    \b
    Example:
      minikafka transaction describe billing-1
    """
    described = command.ask(bootstrap, lambda admin: admin.describe_transactions(transactional_ids))
    show(output, TransactionRow._fields, map(_row, described.values()))


@transaction.command("find-hanging")
@click.argument("topics", nargs=-1, shell_complete=completion.topics)
@click.option(
    "--older-than",
    "older_than_s",
    metavar="SECONDS",
    type=click.IntRange(min=0),
    default=MAX_TIMEOUT_S,
    show_default=True,
    help="Ignore transactions that have written a record in the last SECONDS.",
)
@command.output_option
@command.cluster_options
def find_hanging(
    topics: tuple[str, ...], older_than_s: int, output: str, bootstrap: Bootstrap
) -> None:
    """Find transactions that will never end.

    A transaction hangs if it is open in a partition, but its coordinator does not know that.
    Consumers with read_committed wait for its end. `minikafka transaction abort` ends it.

    Without TOPICS, all topics are searched.

    \b
    Examples:
      minikafka transaction find-hanging
      minikafka transaction find-hanging orders --older-than 60
    """
    rows = command.run(_find_hanging(bootstrap, topics, older_than_s))
    show(output, OpenTransaction._fields, rows)


@transaction.command()
@click.argument("topic", shell_complete=completion.topics)
@click.option(
    "--partition",
    required=True,
    type=click.IntRange(min=0),
    metavar="N",
    help="Partition in which to abort the transaction.",
)
@click.option(
    "--start-offset",
    required=True,
    type=click.IntRange(min=0),
    metavar="OFFSET",
    help="First offset of the transaction, as `transaction find-hanging` shows it.",
)
@click.option("--force", is_flag=True, help="Abort the transaction even if it is not hanging.")
@command.output_option
@command.cluster_options
def abort(
    topic: str, partition: int, start_offset: int, force: bool, output: str, bootstrap: Bootstrap
) -> None:
    """Abort a hanging transaction in one partition of TOPIC.

    \b
    Example:
      minikafka transaction abort orders --partition 0 --start-offset 1500
    """
    command.run(_abort(bootstrap, TopicPartition(topic, partition), start_offset, force))
    if output == "json":
        columns = ("topic", "partition", "start_offset", "aborted")
        show(output, columns, [(topic, partition, start_offset, True)])
    else:
        click.echo(f"aborted the transaction at offset {start_offset} of {topic}-{partition}")


def _row(each: TransactionDescription) -> TransactionRow:
    start_ms = each.start_ms if each.state in OPEN_STATES else None
    return TransactionRow(
        transactional_id=each.transactional_id,
        state=each.state,
        duration_ms=None if start_ms is None else max(_now_ms() - start_ms, 0),
        timeout_ms=each.timeout_ms,
        producer_id=each.producer_id,
        producer_epoch=each.producer_epoch,
        coordinator=each.coordinator_id,
        partitions=tuple(f"{topic}-{index}" for topic, index in each.partitions),
    )


async def _find_hanging(
    bootstrap: Bootstrap, names: tuple[str, ...], older_than_s: int
) -> list[OpenTransaction]:
    """Search these topics, or all; partitions without a leader are skipped, with a message."""
    async with await command.connect_admin(bootstrap) as admin:
        topics = await admin.describe_topics(names or None)
        led = [TopicPartition(each.name, index) for each in topics for index in each.available]
        skipped = sum(len(each.partitions) for each in topics) - len(led)
        if skipped:
            click.echo(f"skipped {counted(skipped, 'partition')} without a leader", err=True)
        found = await _open_transactions(admin, led)
        old = [each for each in found if each.idle_ms >= older_than_s * 1000]
        return await _hanging(admin, old)


async def _open_transactions(
    admin: AdminClient, partitions: Sequence[TopicPartition]
) -> list[OpenTransaction]:
    """Return the open transactions of these partitions, in order, without transactional ids."""
    topics = sorted({each.topic for each in partitions})
    with naming(Remedy(admin.connector, allow("read", topic=topics))):
        described = await admin.describe_producers(partitions)
    now_ms = _now_ms()
    return [
        OpenTransaction(
            *partition,
            start_offset=producer.transaction_start_offset,
            transactional_id=None,
            producer_id=producer.producer_id,
            producer_epoch=producer.producer_epoch,
            idle_ms=max(now_ms - producer.last_timestamp_ms, 0),
        )
        for partition, producers in sorted(described.items())
        for producer in producers
        if producer.transaction_start_offset is not None
    ]


async def _hanging(admin: AdminClient, found: Sequence[OpenTransaction]) -> list[OpenTransaction]:
    """Return the transactions that no coordinator will end, with their transactional ids."""
    if not found:
        return []
    producer_ids = sorted({each.producer_id for each in found})
    listed = await admin.list_transactions(producer_ids=producer_ids)
    names = {each.producer_id: each.transactional_id for each in listed}
    known = await admin.describe_transactions(sorted(names.values()))
    named = [each._replace(transactional_id=names.get(each.producer_id)) for each in found]
    return [
        each
        for each in named
        if each.transactional_id is None
        or (each.topic, each.partition) not in known[each.transactional_id].partitions
    ]


async def _abort(
    bootstrap: Bootstrap, partition: TopicPartition, start_offset: int, is_forced: bool
) -> None:
    """Abort the transaction; raises Failure if its coordinator will end it, unless forced."""
    async with await command.connect_admin(bootstrap) as admin:
        await choose_partitions(admin, [ChosenTopic(partition.topic, (partition.partition,))])
        if not is_forced:
            found = await _open_transactions(admin, [partition])
            chosen = [each for each in found if each.start_offset == start_offset]
            if chosen and not await _hanging(admin, chosen):
                raise Failure(
                    f"the transaction of producer {chosen[0].producer_id} is not hanging: its "
                    "coordinator will end it; --force aborts it in this partition only"
                )
        await admin.abort_transaction(partition, start_offset)


def _now_ms() -> int:
    return time.time_ns() // 1_000_000

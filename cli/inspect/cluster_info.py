"""`minikafka cluster-info`: brokers, controller, quorum and under-replicated partitions."""

import json
from collections.abc import Mapping
from contextlib import suppress
from typing import Any, Final

import click

from ...client.admin import ClusterDescription, PartitionReassignment, QuorumInfo, TopicInfo
from ...client.errors import KafkaTimeout, UnsupportedByCluster
from ...protocol.errors import ErrorCode, KafkaError
from ...protocol.topic_partition import TopicPartition
from .. import command
from ..command import Bootstrap
from ..failure import Failure
from ..terminal.table import show
from .cluster_warnings import NO_CONTROLLER, cluster_warnings, quorum_if_known, storage_warnings

BROKER_COLUMNS: Final = ("broker", "host", "port", "rack", "is_controller")
QUORUM_COLUMNS: Final = ("node", "role", "log_end_offset", "lag")
Reassignments = Mapping[TopicPartition, PartitionReassignment]


@click.command("cluster-info")
@click.option("--quorum", "with_quorum", is_flag=True, help="Also show the metadata quorum.")
@command.output_option
@command.cluster_options
def cluster_info(with_quorum: bool, output: str, bootstrap: Bootstrap) -> None:
    """Show brokers, controller and under-replicated partitions.

    It warns of damaged files, partitions without a leader, and voters that have lost their vote.
    --quorum adds the leader of the metadata quorum and the lag of each voter and observer.

    \b
    Examples:
      minikafka cluster-info -b 127.0.0.1:9092 -o json
      minikafka cluster-info --quorum
    """
    cluster, topics, moving, quorum = command.run(_describe(bootstrap, with_quorum))
    internal = [each for each in topics if each.is_internal]
    under_replicated = _under_replicated(topics, moving)
    warnings = command.run(storage_warnings(bootstrap))
    warnings += cluster_warnings(cluster, topics, quorum)
    rows = [
        (each.id, each.host, each.port, each.rack, each.id == cluster.controller_id)
        for each in cluster.brokers
    ]
    if output == "json":
        fields: dict[str, Any] = {
            "cluster_id": cluster.cluster_id,
            "controller_id": cluster.controller_id,
            "brokers": [dict(zip(BROKER_COLUMNS, row, strict=True)) for row in rows],
            "topics": len(topics),
            "partitions": _partition_count(topics),
            "internal_topics": len(internal),
            "internal_partitions": _partition_count(internal),
            "under_replicated": under_replicated,
            "warnings": warnings,
        }
        if with_quorum and quorum is not None:
            fields["quorum"] = _quorum_fields(quorum)
        click.echo(json.dumps(fields))
        return
    click.echo(f"cluster {cluster.cluster_id or '(no id)'}")
    listed = [each for each in topics if not each.is_internal]
    click.echo(f"topics: {len(listed)}, partitions: {_partition_count(listed)}")
    if internal:
        click.echo(f"internal topics: {len(internal)}, partitions: {_partition_count(internal)}")
    click.echo(f"under-replicated partitions: {', '.join(under_replicated) or 'none'}")
    for warning in warnings:
        click.echo(f"warning: {warning}")
    click.echo()
    show(output, BROKER_COLUMNS, rows)
    if with_quorum and quorum is not None:
        leader = "no node" if quorum.leader_id is None else f"node {quorum.leader_id}"
        click.echo(
            f"\nquorum: {leader} leads in epoch {quorum.leader_epoch}, "
            f"high watermark {quorum.high_watermark}"
        )
        show(output, QUORUM_COLUMNS, _quorum_rows(quorum))


async def _describe(
    bootstrap: Bootstrap, with_quorum: bool
) -> tuple[ClusterDescription, list[TopicInfo], Reassignments, QuorumInfo | None]:
    """Return the cluster, its topics, running reassignments, and the quorum if it is known."""
    async with await command.connect_admin(bootstrap) as admin:
        try:
            moving = await admin.list_partition_reassignments()
        except UnsupportedByCluster:
            moving = {}
        except KafkaTimeout as error:
            raise Failure(f"{NO_CONTROLLER} ({error})") from error
        except KafkaError as error:
            if error.code is not ErrorCode.CLUSTER_AUTHORIZATION_FAILED:
                raise
            moving = {}  # The rest needs no permission for the cluster.
        quorum = None
        if with_quorum:
            quorum = await admin.describe_quorum()
        else:
            with suppress(TimeoutError):
                quorum = await quorum_if_known(admin)
        return await admin.describe_cluster(), await admin.describe_topics(), moving, quorum


def _partition_count(topics: list[TopicInfo]) -> int:
    return sum(len(each.partitions) for each in topics)


def _under_replicated(topics: list[TopicInfo], moving: Reassignments) -> list[str]:
    """Return the partitions with a replica that is not in sync, as TOPIC-PARTITION.

    New replicas of a running reassignment do not count.
    """
    names: list[str] = []
    for topic in topics:
        for each in topic.partitions:
            reassignment = moving.get(TopicPartition(topic.name, each.index))
            adding = () if reassignment is None else reassignment.adding_replicas
            if not set(each.replicas) - set(adding) <= set(each.in_sync_replicas):
                names.append(f"{topic.name}-{each.index}")
    return names


def _quorum_rows(quorum: QuorumInfo) -> list[tuple[Any, ...]]:
    """Return a row for each voter and observer."""
    members = [(each, "voter") for each in quorum.voters]
    members += [(each, "observer") for each in quorum.observers]
    return [
        (
            each.id,
            "leader" if each.id == quorum.leader_id else role,
            each.log_end_offset,
            each.lag,
        )
        for each, role in members
    ]


def _quorum_fields(quorum: QuorumInfo) -> dict[str, Any]:
    return {
        "leader": quorum.leader_id,
        "leader_epoch": quorum.leader_epoch,
        "high_watermark": quorum.high_watermark,
        "nodes": [dict(zip(QUORUM_COLUMNS, row, strict=True)) for row in _quorum_rows(quorum)],
    }

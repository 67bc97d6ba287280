"""`minikafka cluster-info`: brokers, controller, quorum and under-replicated partitions."""

import asyncio
import json
from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Final, NamedTuple

import click

from ...client.admin import ClusterDescription, PartitionReassignment, QuorumInfo, TopicInfo
from ...client.errors import (
    CannotConnect,
    KafkaTimeout,
    UnsupportedByCluster,
    WrongSecurityProtocol,
)
from ...protocol.errors import ErrorCode, KafkaError
from ...protocol.topic_partition import TopicPartition
from .. import command
from ..command import Bootstrap
from ..failure import Failure
from ..terminal.table import show
from .cluster_warnings import (
    QUORUM_TIMEOUT_S,
    cluster_warnings,
    no_controller,
    nodes_down,
    redundancy_warnings,
    storage_warnings,
)

BROKER_COLUMNS: Final = ("broker", "host", "port", "rack", "is_controller")
QUORUM_COLUMNS: Final = ("node", "role", "log_end_offset", "lag")
POLL_INTERVAL_S: Final = 0.25
type Reassignments = Mapping[TopicPartition, PartitionReassignment]


class _State(NamedTuple):
    """A cluster and its problems, except those of files; `quorum` is None if it is unknown."""

    cluster: ClusterDescription
    topics: list[TopicInfo]
    quorum: QuorumInfo | None
    down: dict[int, str]
    under_replicated: list[str]
    warnings: list[str]

    @property
    def is_whole(self) -> bool:
        return not (self.down or self.under_replicated or self.warnings)


@click.command("cluster-info")
@click.option("--quorum", "with_quorum", is_flag=True, help="Also show the metadata quorum.")
@click.option(
    "--wait",
    "wait_s",
    type=click.FloatRange(min=0),
    metavar="SECONDS",
    help="Wait until all nodes are up, in sync and have their votes; exit with 1 after SECONDS.",
)
@command.output_option
@command.cluster_options
def cluster_info(
    with_quorum: bool, wait_s: float | None, output: str, bootstrap: Bootstrap
) -> None:
    """Show brokers, controller and under-replicated partitions.

    It names the nodes that are down, and warns of damaged files, partitions without a leader,
    topics with only one replica, and voters that have lost their vote.
    --quorum adds the leader of the metadata quorum and the lag of each voter and observer.

    \b
    Examples:
      minikafka cluster-info -b 127.0.0.1:9092 -o json
      minikafka cluster-info --quorum
      minikafka cluster-info --wait 120
    """
    state = command.run(_wait_until_whole(bootstrap, with_quorum, wait_s or 0))
    _show(state, command.run(storage_warnings(bootstrap)), with_quorum, output)
    if wait_s is not None and not state.is_whole:
        raise Failure(f"the cluster has not recovered within {wait_s:g} s")


def _show(state: _State, of_storage: list[str], with_quorum: bool, output: str) -> None:
    cluster, topics, quorum, down, under_replicated, of_cluster = state
    internal = [each for each in topics if each.is_internal]
    warnings = of_storage + of_cluster + redundancy_warnings(cluster, topics, quorum)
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
            "down": [*down],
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
    if down:
        click.echo(f"nodes that are down: {', '.join(down.values())}")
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


async def _wait_until_whole(bootstrap: Bootstrap, with_quorum: bool, wait_s: float) -> _State:
    """Describe the cluster until it is whole or the time is over, and return the last state."""
    loop = asyncio.get_running_loop()
    end_s = loop.time() + wait_s
    while loop.time() < end_s:
        try:
            if (state := await _describe(bootstrap, with_quorum)).is_whole:
                return state
        except WrongSecurityProtocol:
            raise
        except CannotConnect, KafkaTimeout, Failure:
            if loop.time() >= end_s:
                raise
        await asyncio.sleep(POLL_INTERVAL_S)
    return await _describe(bootstrap, with_quorum)


async def _describe(bootstrap: Bootstrap, with_quorum: bool) -> _State:
    """Return the state of the cluster; raises Failure if it has no controller."""
    async with await command.connect_admin(bootstrap) as admin:
        try:
            moving = await admin.list_partition_reassignments()
        except UnsupportedByCluster:
            moving = {}
        except KafkaTimeout as error:
            raise Failure(f"{await no_controller(admin)} ({error})") from error
        except KafkaError as error:
            if error.code is not ErrorCode.CLUSTER_AUTHORIZATION_FAILED:
                raise
            moving = {}  # The rest needs no permission for the cluster.
        quorum, shows_quorum = None, True
        try:
            async with asyncio.timeout(None if with_quorum else QUORUM_TIMEOUT_S):
                quorum = await admin.describe_quorum()
        except (KafkaError, TimeoutError) as error:
            if with_quorum:
                raise
            is_denied = getattr(error, "code", None) is ErrorCode.CLUSTER_AUTHORIZATION_FAILED
            shows_quorum = not (is_denied or isinstance(error, UnsupportedByCluster))
        cluster, topics = await admin.describe_cluster(), await admin.describe_topics()
        down = await nodes_down(admin, cluster, topics, quorum)
    if shows_quorum:
        # Except with ZooKeeper, a cluster's description may name any broker that forwards requests.
        leader_id = None if quorum is None else quorum.leader_id
        cluster = replace(cluster, controller_id=-1 if leader_id is None else leader_id)
    warnings = [*cluster_warnings(cluster, topics, quorum)]
    return _State(cluster, topics, quorum, down, _under_replicated(topics, moving), warnings)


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

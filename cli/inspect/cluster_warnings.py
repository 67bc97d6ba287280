"""The warnings of `cluster-info` and `doctor`: nodes, links, leaders, replicas, votes, damage."""

import asyncio
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import suppress
from itertools import groupby

from ...client.admin import (
    AdminClient,
    BrokerAddress,
    ClusterDescription,
    ConfigResource,
    QuorumInfo,
    TopicInfo,
)
from ...client.administration.single_copies import single_copy_warnings
from ...client.cluster import Cluster
from ...client.errors import KafkaError
from ...hosting.addresses import format_address
from ...transport.connector import Connector
from ..command import Bootstrap

QUORUM_TIMEOUT_S = 4.0
STORAGE_TIMEOUT_S = 2.0
"""This machine need not reach the control ports, so they get little time."""
LINKS_TIMEOUT_S = 10.0
"""Longer than a node tries to reach the others (`broker/peers/links.py`)."""
CONNECT_TIMEOUT_MS = 2000
MAX_NAMES = 5
NO_CONTROLLER = (
    "no controller responds: start the voters that are down. A node with a new data directory "
    "cannot replace them; if half or more have lost their data, see `minikafka recover-quorum "
    "--help`. If all of them run, they may be short of CPU time"
)


async def quorum_if_known(admin: AdminClient) -> QuorumInfo | None:
    """Return the quorum; None if the cluster does not describe it. Raises TimeoutError."""
    try:
        async with asyncio.timeout(QUORUM_TIMEOUT_S):
            return await admin.describe_quorum()
    except KafkaError:
        return None


async def nodes_down(
    admin: AdminClient,
    cluster: ClusterDescription,
    topics: Sequence[TopicInfo],
    quorum: QuorumInfo | None,
) -> dict[int, str]:
    """Return the nodes that are not in service, by id, as "2 (HOST:PORT)" or only "2"."""
    known = {each for topic in topics for part in topic.partitions for each in part.replicas}
    # Kafka's controllers need not be brokers, so a voter counts only if it has never fetched.
    voters = quorum.voters if quorum else ()
    known |= {each.id for each in voters if each.log_end_offset is None}
    names = {each: str(each) for each in known}
    names |= {each.id: _name(each) for each in await _registered(admin)}
    return {
        each: names[each] for each in sorted(names.keys() - {each.id for each in cluster.brokers})
    }


async def no_controller(admin: AdminClient) -> str:
    """Return NO_CONTROLLER with the nodes that are unreachable: no controller has fenced them."""
    # This opens only a TCP connection. With the client's resolver, a dead name server does not make
    # the nodes seem unreachable.
    plain = Connector(resolver=admin.connector.resolver)

    async def unreachable(broker: BrokerAddress) -> str:
        try:
            (await plain.connect_control(broker.host, broker.port, CONNECT_TIMEOUT_MS)).close()
        except OSError:
            return _name(broker)
        return ""

    names = ", ".join(
        filter(None, await asyncio.gather(*map(unreachable, await _registered(admin))))
    )
    return f"nodes that are unreachable: {names}; {NO_CONTROLLER}" if names else NO_CONTROLLER


async def _registered(admin: AdminClient) -> Sequence[BrokerAddress]:
    """Return the brokers, also the fenced ones; none if the cluster does not tell."""
    with suppress(KafkaError, TimeoutError):
        async with asyncio.timeout(QUORUM_TIMEOUT_S):
            return (await admin.describe_cluster(include_fenced_brokers=True)).brokers
    return ()


def _name(broker: BrokerAddress) -> str:
    return f"{broker.id} ({format_address(broker.host, broker.port)})"


async def storage_warnings(bootstrap: Bootstrap) -> list[str]:
    """Return what the nodes report about their files, without those that do not answer."""
    reports = await _ask_nodes(bootstrap, Cluster.storage_report, STORAGE_TIMEOUT_S)
    return [f"node {node_id}: {each}" for node_id, report in reports for each in report.warnings]


async def link_warnings(bootstrap: Bootstrap) -> list[str]:
    """Return a warning for each node that another one cannot reach."""
    return [
        f"node {node_id} cannot reach node {other_id} at "
        f"{' and '.join(each.address for each in links)}: check the network between them"
        for node_id, report in await _ask_nodes(bootstrap, Cluster.link_report, LINKS_TIMEOUT_S)
        for other_id, links in groupby(report.broken, lambda link: link.node_id)
    ]


async def _ask_nodes[T](
    bootstrap: Bootstrap, get_report: Callable[[Cluster, int], Awaitable[T]], timeout_s: float
) -> list[tuple[int, T]]:
    """Return the id and the report of each node that supports the request and answers in time."""
    found: dict[int, T] = {}

    async def ask(cluster: Cluster, node_id: int) -> None:
        with suppress(KafkaError):
            found[node_id] = await get_report(cluster, node_id)

    with suppress(KafkaError, TimeoutError):
        async with asyncio.timeout(timeout_s), Cluster(**bootstrap.options) as cluster:
            await asyncio.gather(*(ask(cluster, each.id) for each in cluster.brokers))
    return sorted(found.items())


async def min_isr_warnings(admin: AdminClient, topics: Sequence[TopicInfo]) -> list[str]:
    """Warn of partitions that have a leader, but too few in-sync replicas for acks=all."""
    # A partition with all its replicas in sync takes writes, whatever min.insync.replicas is.
    incomplete = [
        (ConfigResource.topic(topic.name), each)
        for topic in topics
        for each in topic.partitions
        if each.index in topic.available and len(each.in_sync_replicas) < len(each.replicas)
    ]
    try:
        configs = await admin.describe_configs(sorted({topic for topic, _ in incomplete}))
    except KafkaError:
        return []  # This user may not read the configs, or a topic has just been deleted.
    names, missing = list[str](), set[int]()
    for topic, each in incomplete:
        minimum = configs[topic].get("min.insync.replicas")
        if minimum is not None and len(each.in_sync_replicas) < int(minimum.value or 1):
            names.append(f"{topic.name}-{each.index}")
            missing |= set(each.replicas) - set(each.in_sync_replicas)
    warning = (
        f"partitions below min.insync.replicas: {_count_and_names(names)}; they refuse writes with "
        f"acks=all. Check that broker {', '.join(map(str, sorted(missing)))} runs, and read its log"
    )
    return [warning] if names else []


def _count_and_names(names: Sequence[str]) -> str:
    return f"{len(names)} ({', '.join(names[:MAX_NAMES])}{', ...' if names[MAX_NAMES:] else ''})"


def redundancy_warnings(
    cluster: ClusterDescription, topics: Sequence[TopicInfo], quorum: QuorumInfo | None
) -> list[str]:
    """Warn if several brokers have single replicas or a single voter. Waiting does not end that."""
    partitions = ((topic.name, each.replicas) for topic in topics for each in topic.partitions)
    warnings = single_copy_warnings(partitions, len(cluster.brokers))
    if quorum is not None and len(quorum.voters) == 1 < len(cluster.brokers):
        warnings.append(
            f"node {quorum.voters[0].id} is the only voter, so all {len(cluster.brokers)} brokers "
            "stop working when it fails; for three voters, see `minikafka add-voters --help`"
        )
    return warnings


def cluster_warnings(
    cluster: ClusterDescription, topics: Sequence[TopicInfo], quorum: QuorumInfo | None
) -> Iterator[str]:
    """Yield each problem that may need the operator, with its remedy."""
    waiting = {
        f"{topic.name}-{each.index}": each.replicas
        for topic in topics
        for each in topic.partitions
        if each.index not in topic.available
    }
    if waiting:
        replicas = {each for replicas in waiting.values() for each in replicas}
        away = ", ".join(map(str, sorted(replicas - {each.id for each in cluster.brokers})))
        remedy = f"start broker {away}; if that is not possible" if away else "if this lasts"
        yield (
            f"partitions without a leader: {_count_and_names([*waiting])}; {remedy}, run "
            "`minikafka topic elect --all --unclean`, which may lose acknowledged records"
        )
    for node_id in quorum.missing_votes if quorum is not None else ():
        yield (
            f"node {node_id} has no vote, because its data directory is new; it gets the vote when "
            "it has caught up"
        )

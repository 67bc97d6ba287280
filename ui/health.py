"""The nodes of a cluster, its controller and its problems, as values for JSON."""

import asyncio
import contextlib
from collections.abc import Iterable
from functools import partial
from typing import Final

from ..client.administration.single_copies import single_copy_warnings
from ..client.cluster import Cluster, Partition
from ..client.errors import AuthenticationFailed, CannotConnect, KafkaError, KafkaTimeout
from ..protocol.topic_partition import TopicPartition
from .probes import Probes
from .reading import (
    CLIENT_ID,
    PART_TIMEOUT_S,
    REQUEST_TIMEOUT_MS,
    SHORT_TIMEOUT_S,
    ClusterReader,
    Fields,
    is_hidden,
    or_nothing,
    partitions_in,
)

RUNNING: Final = "running"
UNAVAILABLE: Final = "unavailable"


class HealthReader:
    """Finds out which nodes run, and what needs attention."""

    def __init__(self, reader: ClusterReader) -> None:
        self._reader = reader
        self._probes = Probes(reader.connector, CLIENT_ID, REQUEST_TIMEOUT_MS)
        self._controller_id: int | None = None
        self._voters: list[int] = []
        """The last known nodes that elect the controller."""
        self._missing_votes: tuple[int, ...] = ()

    def close(self) -> None:
        """Close the connections to the brokers."""
        self._probes.close()

    async def describe_cluster(self) -> Fields:
        """Return the nodes and problems; while no broker answers, the nodes known so far.

        `problems` is about all topics. The page shows those of internal topics separately.
        """
        try:
            cluster = await self._reader.fresh()
            partitions = partitions_in(cluster.topics.values())
            internal = partitions_in(filter(is_hidden, cluster.topics.values()))
            controller_id, is_minikafka, under_replicated, responding, _ = await asyncio.gather(
                self._current_controller(),
                self._reader.detect_minikafka(),
                find_under_replicated(self._reader, partitions),
                self._reader.shared(
                    "responding", partial(self._find_responding, cluster), lambda _: 0
                ),
                self._forget_removed_nodes(),
            )
        except (AuthenticationFailed, CannotConnect, KafkaTimeout) as error:
            problems = [f"no broker answers: {error}"]
            return {
                "cluster_id": None,
                "name": self._reader.bootstrap_servers,
                "controller_id": None,
                "voters": self._voters,
                "missing_votes": self._missing_votes,
                "is_minikafka": self._reader.is_minikafka,
                "is_reachable": False,
                "nodes": [
                    self._node(each, (), (), False) for each in sorted(self._reader.known_nodes)
                ],
                "problems": problems,
                "ordinary_problems": problems,
                "internal_problems": [],
            }
        live = {each.id for each in cluster.brokers}
        ids = sorted(
            {*self._reader.known_nodes, *live, *(i for each in partitions for i in each.replicas)}
        )
        hidden = {each.topic for each in internal}
        ordinary_problems, internal_problems = (
            _problems(
                [each for each in partitions if (each.topic in hidden) is is_internal],
                [each for each in under_replicated if (each.topic in hidden) is is_internal],
                len(live),
            )
            for is_internal in (False, True)
        )
        return {
            "cluster_id": cluster.id,
            "name": self._reader.bootstrap_servers,
            "controller_id": controller_id,
            "voters": self._voters,
            "missing_votes": self._missing_votes,
            "is_minikafka": is_minikafka,
            "is_reachable": True,
            "nodes": [self._node(each, partitions, internal, each in responding) for each in ids],
            "problems": _problems(partitions, under_replicated, len(live)),
            "ordinary_problems": ordinary_problems,
            "internal_problems": internal_problems,
        }

    async def _find_responding(self, cluster: Cluster) -> set[int]:
        """Return the ids of the brokers that are in the metadata, and respond."""
        pings = {
            e.id: self._reader.ask(e.id, self._probes.ping(e.host, e.port)) for e in cluster.brokers
        }
        answers = await asyncio.gather(*pings.values())
        return {node_id for node_id, answer in zip(pings, answers, strict=True) if answer}

    async def _current_controller(self) -> int | None:
        """Return the active controller, or the last known one if the answer takes long."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(SHORT_TIMEOUT_S):
                # The answer is slow during an election, which must not make it last longer.
                asking = self._reader.shared("controller", self._find_controller, lambda _: 0)
                self._controller_id = await asking
        return self._controller_id

    async def _find_controller(self) -> int | None:
        """Return the active controller, or None if there is none at present; note the voters."""
        cluster, admin = await self._reader.connect()
        try:
            async with asyncio.timeout(PART_TIMEOUT_S):
                quorum = await admin.describe_quorum(self._reader.responsive_node)
                self._voters = [each.id for each in quorum.voters]
                self._missing_votes = quorum.missing_votes
                return quorum.leader_id
        except TimeoutError:  # Also KafkaTimeout, which is a KafkaError.
            return self._controller_id
        except KafkaError:  # Without KRaft, the metadata name the controller.
            return next((each.id for each in cluster.brokers if each.is_controller), None)

    async def _forget_removed_nodes(self) -> None:
        """Forget the nodes that were removed from the cluster; old clusters do not report them."""
        _, admin = await self._reader.connect()
        request = admin.describe_cluster(include_fenced_brokers=True)
        if (found := await or_nothing(request, SHORT_TIMEOUT_S)) is not None:
            self._reader.known_nodes = {each.id: (each.host, each.port) for each in found.brokers}

    def _node(
        self,
        node_id: int,
        partitions: Iterable[Partition],
        internal: Iterable[Partition],
        is_running: bool,
    ) -> Fields:
        host, port = self._reader.known_nodes.get(node_id, (None, None))
        return {
            "id": node_id,
            "host": host,
            "port": port,
            "state": RUNNING if is_running else UNAVAILABLE,
            "leads": sum(each.leader == node_id for each in partitions),
            "replicas": sum(node_id in each.replicas for each in partitions),
            "internal_leads": sum(each.leader == node_id for each in internal),
            "internal_replicas": sum(node_id in each.replicas for each in internal),
            "is_ours": False,
        }


async def find_under_replicated(
    reader: ClusterReader, partitions: Iterable[Partition]
) -> list[Partition]:
    """Return the partitions with a replica that is not in sync.

    New replicas of a running reassignment do not count, if the controller answers in time.
    """
    lagging = [each for each in partitions if _replicas_not_in_sync(each)]
    if not lagging:
        return []
    new = await reader.shared("new replicas", partial(_find_new_replicas, reader))
    return [
        each
        for each in lagging
        if _replicas_not_in_sync(each) - new.get(TopicPartition(each.topic, each.index), set())
    ]


async def _find_new_replicas(reader: ClusterReader) -> dict[TopicPartition, set[int]]:
    """Return the replicas that reassignments are adding; none without a timely answer."""
    _, admin = await reader.connect()
    found = await or_nothing(admin.list_partition_reassignments(), SHORT_TIMEOUT_S)
    return {name: set(each.adding_replicas) for name, each in (found or {}).items()}


def _problems(
    partitions: list[Partition], under_replicated: list[Partition], broker_count: int
) -> list[str]:
    """Return a sentence for each kind of problem; the state of each node is separate."""
    problems: list[str] = []
    without_leader = [each for each in partitions if each.leader is None]
    if without_leader:
        problems.append(f"partitions without a leader: {_names(without_leader)}")
    if under_replicated:
        problems.append(
            f"partitions with replicas that are not in sync: {_names(under_replicated)}"
        )
    replicas = ((each.topic, each.replicas) for each in partitions)
    return problems + single_copy_warnings(replicas, broker_count)


def _names(partitions: list[Partition]) -> str:
    """Return the number of partitions and the names of the first ones."""
    shown = [f"{each.topic}-{each.index}" for each in partitions[:3]]
    more = "" if len(partitions) <= len(shown) else ", …"
    return f"{len(partitions)} ({', '.join(shown)}{more})"


def _replicas_not_in_sync(partition: Partition) -> set[int]:
    return set(partition.replicas) - set(partition.in_sync_replicas)

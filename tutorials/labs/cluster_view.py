"""The state of a running cluster in lab 3: brokers, replicas and segments.

    step                 the action before this state, such as a kill
    broker               whether it is running, and whether it is the controller
    replica              its role on this broker: leader, in sync, not in sync, or being added
    end, segments        the end offset of the replica's log, and its number of segments

Brokers and leaders come from Kafka's protocol, and the logs from the control plane of each broker.
Brokers that are not running report no logs.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Literal

from ...client.cluster import Cluster, Partition
from ...client.errors import KafkaError

type Role = Literal["leader", "in sync", "behind"]


@dataclass(frozen=True, slots=True)
class ReplicaView:
    """One replica of a partition; `end` is None if its broker does not report it."""

    partition: str
    broker_id: int
    role: Role
    end: int | None
    segment_count: int


@dataclass(frozen=True, slots=True)
class BrokerView:
    """One broker, which may have exited since its start."""

    id: int
    is_alive: bool
    is_controller: bool


@dataclass(frozen=True, slots=True)
class ClusterView:
    """The cluster after one step."""

    step: str
    brokers: tuple[BrokerView, ...]
    replicas: tuple[ReplicaView, ...]

    @property
    def partitions(self) -> list[str]:
        """The names of all partitions, in order."""
        return sorted({each.partition for each in self.replicas})

    def replica(self, partition: str, broker_id: int) -> ReplicaView | None:
        """Return the replica of this partition on this broker, or None if there is none."""
        pair = (partition, broker_id)
        return next((r for r in self.replicas if (r.partition, r.broker_id) == pair), None)


async def look(cluster: Cluster, step: str, broker_ids: Iterable[int]) -> ClusterView:
    """Return the current state of the cluster; `broker_ids` includes brokers that have exited."""
    await cluster.refresh()
    alive = {broker.id: broker.is_controller for broker in cluster.brokers}
    brokers = [BrokerView(each, each in alive, alive.get(each, False)) for each in broker_ids]
    replicas: list[ReplicaView] = []
    for topic in cluster.topics.values():
        for partition in topic.partitions:
            replicas += [await _replica(partition, each, alive) for each in partition.replicas]
    return ClusterView(step, tuple(brokers), tuple(replicas))


async def _replica(partition: Partition, broker_id: int, alive: Iterable[int]) -> ReplicaView:
    role: Role = "leader" if partition.leader == broker_id else "behind"
    if role == "behind" and broker_id in partition.in_sync_replicas:
        role = "in sync"
    end, count = None, 0
    if broker_id in alive:
        try:
            end = (await partition.offsets(broker_id)).end
            count = len(await partition.segments(broker_id))
        except KafkaError:  # it has just died, or has only just heard of the partition
            pass
    return ReplicaView(f"{partition.topic}-{partition.index}", broker_id, role, end, count)


def lines_of(view: ClusterView) -> list[str]:
    """Return a text line for each partition; * is the leader, o in sync, . not in sync."""
    marks = {"leader": "*", "in sync": "o", "behind": "."}
    heads = [
        f"{each.id}{' controller' if each.is_controller else '' if each.is_alive else ' dead'}"
        for each in view.brokers
    ]
    lines = [" " * 12 + "".join(f"{head:>15}" for head in heads)]
    for name in view.partitions:
        cells: list[str] = []
        for broker in view.brokers:
            replica = view.replica(name, broker.id)
            end = "" if replica is None or replica.end is None else f" {replica.end:,}"
            cells.append("" if replica is None else f"{marks[replica.role]}{end}")
        lines.append(f"  {name:10}" + "".join(f"{cell:>15}" for cell in cells))
    return lines

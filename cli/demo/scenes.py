"""The events of `minikafka demo`, for a single node and for a cluster.

    single node   killed after 40 % of the records, and restarted on the same data
    cluster       a leader is killed after 25 %; another replica leads; the node is restarted and in
                  sync again; the same with the controller after 60 %

The writer continues during a kill, so that records are in flight. It waits only if the cluster has
not recovered from one kill before the next: two of three nodes are a majority, one is not.

After each event of a cluster, `picture` shows the leaders, the in-sync replicas and the end offset
of each replica:

             leader  in sync      node 1      node 2      node 3   node 1 is the controller
    demo-0        1  1,2,3       104,233     104,200     104,233
    demo-1        3  1,3          98,002           -      98,002
"""

import asyncio
from collections.abc import Iterable
from typing import Final

from ...client.admin import AdminClient, NewTopic
from ...client.cluster import Cluster, Partition
from ...client.errors import KafkaError
from ...testing.broker import Broker
from ...testing.cluster import Cluster as BrokerCluster
from ..node.cluster_watch import ClusterWatch
from ..terminal.progress_reporter import ProgressReporter
from .writer import TOPIC, Writer

PARTITIONS: Final = 3
REPLICAS: Final = 3
KILL_AT_PERCENT: Final = 40
KILL_LEADER_AT_PERCENT: Final = 25
PAUSE_AT_PERCENT: Final = 50
"""The writer waits here for the end of the first scene, so that it still writes in the second."""
KILL_CONTROLLER_AT_PERCENT: Final = 60
REQUEST_TIMEOUT_MS: Final = 2000
CREATION_TIMEOUT_MS: Final = 60_000
"""Several nodes have to write the new topic to their disks."""
LEFT_MARGIN: Final = "         "


class SingleNode:
    """Kills and restarts the only node of a demo with --nodes 1."""

    def __init__(self, nodes: BrokerCluster, writer: Writer, reporter: ProgressReporter) -> None:
        (self._node,) = nodes.brokers.values()
        self._writer = writer
        self._reporter = reporter

    async def prepare(self) -> None:
        """Create the topic."""
        await asyncio.to_thread(self._node.create_topic, TOPIC, PARTITIONS)

    async def play(self) -> None:
        """Kill the node while records are in flight, and restart it."""
        await self._writer.wait_for(KILL_AT_PERCENT)
        await kill(self._node, "the node", self._writer, self._reporter)
        await asyncio.to_thread(self._node.start)
        self._reporter.say(
            f"The node is ready again after {self._node.ready_after_s * 1000:.0f} ms, "
            "on the same data; the producer continues by itself."
        )

    async def finish(self) -> None:
        """Do nothing: there are no other replicas."""

    async def close(self) -> None:
        """Do nothing: there are no clients."""


class ThreeNodes:
    """Kills and restarts a leader and the controller of a cluster of three nodes."""

    def __init__(self, nodes: BrokerCluster, writer: Writer, reporter: ProgressReporter) -> None:
        self._nodes = nodes.brokers
        self._writer = writer
        self._reporter = reporter
        self._cluster = Cluster(**nodes.client_options, request_timeout_ms=REQUEST_TIMEOUT_MS)
        self._admin = AdminClient(**nodes.client_options, request_timeout_ms=REQUEST_TIMEOUT_MS)
        self._watch = ClusterWatch(self._cluster, self._admin, [TOPIC])

    async def prepare(self) -> None:
        """Create the topic, and wait for its replicas."""
        await self._admin.start()
        await self._admin.create_topics(
            [NewTopic(TOPIC, PARTITIONS, REPLICAS)], timeout_ms=CREATION_TIMEOUT_MS
        )
        await self._cluster.start()
        await self._watch.until("the topic", lambda: TOPIC in self._cluster.topics)
        await self._watch.until_in_sync()
        await self._show()

    async def play(self) -> None:
        """Kill a leader and, after the cluster has recovered, the controller."""
        self._writer.pause_at(PAUSE_AT_PERCENT)
        await self._writer.wait_for(KILL_LEADER_AT_PERCENT)
        await self._kill_leader()
        self._writer.pause_at(100)
        await self._writer.wait_for(KILL_CONTROLLER_AT_PERCENT)
        await self._kill_controller()

    async def finish(self) -> None:
        """Wait until every replica has all records."""
        await self._watch.until_in_sync()
        await self._show()

    async def close(self) -> None:
        """Close the clients."""
        await self._cluster.close()
        await self._admin.close()

    async def _kill_leader(self) -> None:
        """Kill the first leader that is not the controller, which has its own scene."""
        watch = self._watch
        await watch.until("the controller", lambda: watch.controller is not None)
        led = [(each, each.leader) for each in watch.partitions if each.leader is not None]
        partition, leader = next((each for each in led if each[1] != watch.controller), led[0])
        name = f"{TOPIC}-{partition.index}"
        node = self._nodes[leader]
        await kill(node, f"node {leader}, the leader of {name},", self._writer, self._reporter)
        took_s = await watch.until_led_without(leader)
        self._reporter.say(f"Node {partition.leader} leads {name}, {took_s:.1f} s later.")
        await self._recover(node)

    async def _kill_controller(self) -> None:
        watch = self._watch
        await watch.until("the controller", lambda: watch.controller is not None)
        node = self._nodes[watch.controller or 1]
        await kill(node, f"node {node.node_id}, the controller,", self._writer, self._reporter)
        took_s = await watch.until(
            "another controller", lambda: watch.controller not in (None, node.node_id)
        )
        self._reporter.say(f"Node {watch.controller} is the controller, {took_s:.1f} s later.")
        led_s = await watch.until_led_without(node.node_id)
        self._reporter.say(f"Every partition has a leader, {took_s + led_s:.1f} s after the kill.")
        await self._recover(node)

    async def _recover(self, node: Broker) -> None:
        """Restart the node, and wait until its replicas are in sync."""
        await self._show()
        loop = asyncio.get_running_loop()
        start_s, count_before = loop.time(), self._writer.acknowledged_count
        await asyncio.to_thread(node.start)
        self._reporter.say(
            f"Node {node.node_id} is ready again after {node.ready_after_s * 1000:,.0f} ms, "
            "and fetches the records that it missed."
        )
        await self._watch.until_in_sync()
        count = self._writer.acknowledged_count - count_before
        self._reporter.say(
            f"It is in sync again after {loop.time() - start_s:.1f} s, in which {count:,} records "
            "were acknowledged."
        )
        await self._show()

    async def _show(self) -> None:
        for line in await picture(self._cluster, self._watch, self._nodes):
            self._reporter.say(line)


async def kill(node: Broker, name: str, writer: Writer, reporter: ProgressReporter) -> None:
    """Kill a node, and report how many records are acknowledged and in flight."""
    await asyncio.to_thread(node.kill)
    writer.update_ledger()
    reporter.say(
        f"Killed {name} with kill -9. {writer.acknowledged_count:,} records are acknowledged, "
        f"{writer.in_flight_count:,} are in flight."
    )


async def picture(cluster: Cluster, watch: ClusterWatch, node_ids: Iterable[int]) -> list[str]:
    """Return a table with the leader, in-sync replicas and end offsets of each partition."""
    node_ids = list(node_ids)
    columns = "".join(f"{f'node {each}':>12}" for each in node_ids)
    controller = "no node" if watch.controller is None else f"node {watch.controller}"
    lines = [f"{LEFT_MARGIN}leader  in sync {columns}   {controller} is the controller"]
    for each in watch.partitions:
        ends = await _end_offsets(cluster, each)
        cells = (f"{ends[node_id]:,}" if node_id in ends else "-" for node_id in node_ids)
        leader = "-" if each.leader is None else each.leader
        in_sync = ",".join(map(str, sorted(each.in_sync_replicas)))
        name = f"{each.topic}-{each.index}"
        row = "".join(f"{cell:>12}" for cell in cells)
        lines.append(f"  {name:<{len(LEFT_MARGIN) - 2}}{leader:>6}  {in_sync:<8}{row}")
    return lines


async def _end_offsets(cluster: Cluster, partition: Partition) -> dict[int, int]:
    """Return the end offset of each replica whose node is available."""
    alive = {broker.id for broker in cluster.brokers}
    ends: dict[int, int] = {}
    for node_id in alive.intersection(partition.replicas):
        try:
            end = (await partition.offsets(node_id)).end
        except KafkaError:
            continue
        if end is not None:
            ends[node_id] = end
    return ends

"""Show the cluster as a tree: brokers, topics, partitions, segments. Ctrl-C ends it.

Usage:

    minikafka serve  # in one terminal
    python tutorials/demos/cluster_tree.py  # in another one
    python tutorials/demos/cluster_tree.py --once  # prints the tree once
"""

import asyncio

from rich.console import Console
from rich.live import Live
from rich.tree import Tree

from minikafka import Cluster, KafkaError, UnsupportedByCluster
from minikafka.client.cluster import Broker, Replica
from minikafka.tutorials.support.demo_command import BOOTSTRAP, run

REFRESH_S = 1.0
TIMEOUT_MS = 5000


async def draw(cluster: Cluster, internal: bool) -> Tree:
    """Return the current state of the cluster."""
    await cluster.refresh()
    tree = Tree(f"cluster {cluster.id}")
    for broker in cluster.brokers:
        try:
            tree.children.append(await draw_broker(broker, internal))
        except KafkaError as error:  # For example, it was killed a moment ago.
            tree.add(f"broker {broker.id}: {error}")
    return tree


async def draw_broker(broker: Broker, internal: bool) -> Tree:
    """Return a broker with its topics, and the partitions that it stores."""
    role = ", the controller" if broker.is_controller else ""
    tree = Tree(f"broker {broker.id} at {broker.host}:{broker.port}{role}")
    for topic in broker.topics.values():
        if internal or not topic.is_internal:
            branch = tree.add(f"topic {topic.name}")
            for replica in topic.partitions:
                branch.children.append(await draw_replica(replica))
    if not tree.children:
        tree.add("no topics yet; producer.py creates one")
    return tree


async def draw_replica(replica: Replica) -> Tree:
    """Return one broker's copy of a partition: its role, its first and next offset, its files."""
    state = "in sync" if replica.is_in_sync else "not in sync"
    role = "leader" if replica.is_leader else f"follower, {state}"
    label = f"partition {replica.index}: {role}"
    try:
        segments = await replica.segments()
    except UnsupportedByCluster:  # Apache Kafka does not describe its segments.
        return Tree(label)
    offsets = await replica.offsets()
    tree = Tree(f"{label}, start offset {offsets.start}, next offset {offsets.end}")
    for segment in segments:
        tree.add(
            f"segment {segment.base_offset}: {segment.record_count:,} records, "
            f"{segment.size_bytes:,} bytes"
        )
    return tree


async def main(once: bool, internal: bool) -> None:
    """Show the tree, and update it every second."""
    console = Console(markup=False)
    async with Cluster(bootstrap_servers=BOOTSTRAP, request_timeout_ms=TIMEOUT_MS) as cluster:
        tree = await draw(cluster, internal)
        if once:
            console.print(tree)
            return
        print("Waiting for changes until you press Ctrl-C. If the tree is cut off, use --once.")
        with Live(tree, console=console, auto_refresh=False) as live:
            while True:
                await asyncio.sleep(REFRESH_S)
                try:
                    live.update(await draw(cluster, internal), refresh=True)
                except KafkaError as error:
                    live.update(f"Waiting for the cluster to answer: {error}", refresh=True)


run(
    main,
    __doc__,
    once="print the tree once, and exit",
    internal="also show internal topics, such as __consumer_offsets",
)

"""Moves the leadership of a real cluster's partitions."""

from contextlib import suppress

from minikafka import ElectionType, KafkaError, TopicPartition, sync
from minikafka.testing.broker import Broker

from .agreement import Cluster
from .waiting import block_until


def partitions_of(node: Broker) -> dict[TopicPartition, object]:
    with sync.AdminClient(bootstrap_servers=node.bootstrap_servers) as admin:
        topics = admin.describe_topics()
    return {TopicPartition(t.name, each.index): each for t in topics for each in t.partitions}


def is_whole(node: Broker) -> bool:
    """Whether all nodes vote and all replicas are in sync."""
    with suppress(KafkaError), sync.AdminClient(bootstrap_servers=node.bootstrap_servers) as admin:
        in_sync = (len(each.in_sync_replicas) == 3 for each in partitions_of(node).values())
        return all(in_sync) and not admin.describe_quorum().missing_votes
    return False


def make_leader(cluster: Cluster, node: Broker) -> None:
    """Let a node lead all partitions."""
    replicas = sorted(cluster.brokers, key=lambda each: each != node.node_id)

    def elect() -> bool:
        with (
            suppress(KafkaError),
            sync.AdminClient(bootstrap_servers=node.bootstrap_servers) as admin,
        ):
            admin.alter_partition_reassignments(dict.fromkeys(partitions_of(node), replicas))
            admin.elect_leaders(ElectionType.PREFERRED)
        leads = all(each.leader == node.node_id for each in partitions_of(node).values())
        return leads and is_whole(node)

    block_until(elect, lambda: cluster.log)

"""Tells the leader of a partition from a former one, whose refusal of a batch proves nothing.

**A batch never gets a new sequence number on the word of a former leader.** A leader that is cut
off from its peers serves clients for some seconds, and in Apache Kafka for ever. It lacks the
batches that its successor has acknowledged, so it refuses the next one as out of order. But an
earlier attempt, whose response was lost, may have brought that batch to the successor, which would
store it again under a new number.

The client's own leader epochs do not settle this. After it has lost all connections, it accepts
older epochs, because the cluster may be a restored backup. And a response to Produce has no epoch,
so a broker may have acknowledged batches in a later epoch than the client knows. So after the
refusal, the client requests the metadata of each replica:

1. The broker that has refused must still name itself as the leader, in no later epoch than the one
   for which the batch was sent. So it has not followed another leader since the refusal.
2. Every other replica that it lists as running must say the same. The first successor would be one
   of them, because it is elected from the in-sync replicas. A successor knows of its election
   before it takes a batch, and only a restore makes it forget.

If all agree, no later leader had taken a batch at the time of the refusal, which therefore holds.
That is the case after a restore or an unclean election, so the producer then continues at once. If
a replica disagrees or is silent, the batch is sent again with the same number, which is always
safe. If nobody decides within its delivery timeout, it fails, and may have been written.

An eligible leader replica (KIP-966) is no exception. It exists only while the ISR is too small, and
the broker then refuses with NOT_ENOUGH_REPLICAS before it looks at the number. So a successor goes
unnoticed only after an unclean election, which may lose or repeat records anyway.
"""

from ...protocol.api.metadata import MetadataRequest, MetadataRequestTopic, MetadataResponse
from ...protocol.errors import KafkaError
from ...protocol.primitives import NO_EPOCH
from ...protocol.topic_partition import TopicPartition
from .network import CONNECT_MS, Network


async def still_leads(network: Network, partition: TopicPartition, leader: int, epoch: int) -> bool:
    """Return whether all running replicas confirm that no leader has followed this one."""
    request = MetadataRequest(
        topics=[MetadataRequestTopic(name=partition.topic)], allow_auto_topic_creation=False
    )

    async def replicas_known_to(node_id: int) -> set[int]:
        """Return the running replicas that a broker lists; none unless it confirms the leader."""
        await network.connection(node_id, CONNECT_MS)
        timeout_ms = network.settings.request_timeout_ms
        response = await network.request(request, MetadataResponse, timeout_ms, node_id)
        for each in (each for topic in response.topics for each in topic.partitions):
            is_later = each.leader_epoch > epoch != NO_EPOCH
            if (each.partition_index, each.leader_id) == (partition.partition, leader):
                running = {broker.node_id for broker in response.brokers}
                return set() if is_later else {leader, *running.intersection(each.replica_nodes)}
        return set()

    try:
        replicas = await replicas_known_to(leader)
        for follower in sorted(replicas - {leader}):
            if not await replicas_known_to(follower):
                return False
    except KafkaError:
        return False
    return bool(replicas)

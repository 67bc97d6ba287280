"""A producer goes on after a gap in its sequence numbers that it cannot close."""

from minikafka import ElectionType, NewTopic, TopicPartition

from .three_nodes import ThreeNodes

RECOVERY_S = 10


def test_a_producer_recovers_after_an_unclean_election_has_lost_its_last_batch():
    async def test(nodes: ThreeNodes) -> None:
        leader, follower = (each.config.node_id for each in nodes.others(nodes.controller))
        replicas, configs = {0: [leader, follower]}, {"min.insync.replicas": "1"}
        await nodes.admin.create_topics(
            [NewTopic("orders", configs=configs, replica_assignments=replicas)]
        )
        await nodes.producer.send_and_wait("orders", b"kept")
        await nodes.stop(follower)
        await nodes.producer.send_and_wait("orders", b"lost")
        await nodes.stop(leader)
        await nodes.start(follower)
        await nodes.admin.elect_leaders(ElectionType.UNCLEAN, [TopicPartition("orders", 0)])
        await nodes.until(lambda: nodes.replica(follower).is_leader)
        began_s = nodes.loop.now_s
        assert (await nodes.producer.send_and_wait("orders", b"next")).offset == 1
        assert nodes.loop.now_s - began_s < RECOVERY_S
        assert nodes.replica(follower).counters.refused_batches == 9

    ThreeNodes().run(test)

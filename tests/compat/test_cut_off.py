"""librdkafka finds the new leader when the old one is cut off from the other nodes only."""

from confluent_kafka import Producer

from minikafka import NewTopic
from minikafka.testing.cluster import Cluster

from ..support.agreement import create_topics
from ..support.waiting import DEADLINE_S


def test_a_producer_that_has_only_talked_to_the_old_leader_finds_the_new_one():
    def write() -> None:
        producer.produce("orders", b"pears", on_delivery=lambda error, _: errors.append(error))
        producer.flush(DEADLINE_S)

    with Cluster(has_test_port=True) as cluster:
        topic = NewTopic("orders", replica_assignments={0: (1, 2, 3)})
        create_topics(cluster.bootstrap_servers, topic)
        producer, errors = Producer({"bootstrap.servers": cluster.brokers[1].bootstrap_servers}), []
        write()
        with cluster.partition_network([1], [2, 3]):
            write()
        assert errors == [None, None]

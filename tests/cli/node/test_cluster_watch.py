"""The state of a cluster, as the demo waits for it and shows it."""

import pytest

from minikafka import AdminClient, Cluster, NewTopic, Producer
from minikafka.cli.demo.scenes import picture
from minikafka.cli.failure import Failure
from minikafka.cli.node import cluster_watch
from minikafka.cli.node.cluster_watch import ClusterWatch
from minikafka.testing.broker import Broker


async def test_the_picture_has_the_end_offset_of_each_replica(shared_broker: Broker) -> None:
    bootstrap = shared_broker.bootstrap_servers
    async with AdminClient(bootstrap_servers=bootstrap) as admin:
        await admin.create_topics([NewTopic("seen", 2, 1)])
    async with Producer(bootstrap_servers=bootstrap) as producer:
        await producer.send_many("seen", [b"x"] * 1234, partition=1)
    async with (
        Cluster(bootstrap_servers=bootstrap) as cluster,
        AdminClient(bootstrap_servers=bootstrap) as admin,
    ):
        watch = ClusterWatch(cluster, admin, ["seen"])
        await watch.until("the topic", lambda: "seen" in cluster.topics)
        await watch.until_in_sync()
        header, *rows = await picture(cluster, watch, [1, 2])
    assert header.split() == [
        "leader",
        "in",
        "sync",
        "node",
        "1",
        "node",
        "2",
        "node",
        "1",
        "is",
        "the",
        "controller",
    ]
    assert [row.split() for row in rows] == [
        ["seen-0", "1", "1", "0", "-"],
        ["seen-1", "1", "1", "1,234", "-"],
    ]


async def test_a_condition_that_stays_false_is_a_timeout(
    shared_broker: Broker, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(cluster_watch, "DEADLINE_S", 0.1)
    bootstrap = shared_broker.bootstrap_servers
    async with (
        Cluster(bootstrap_servers=bootstrap) as cluster,
        AdminClient(bootstrap_servers=bootstrap) as admin,
    ):
        watch = ClusterWatch(cluster, admin, ["seen"])
        with pytest.raises(Failure, match="better times"):
            await watch.until("better times", lambda: False)

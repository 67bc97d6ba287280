"""Kafka's admin clients see three nodes as they are, while one after the other dies and comes back.

started               three brokers, one of them the controller; every replica in sync
a follower is killed  two brokers; it is in no ISR
it comes back         as at the start
the controller dies   another controller, in a later epoch of the quorum

On a busy machine, another node may become the controller at any time, always in a later epoch.
"""

from collections.abc import Iterator
from functools import partial
from typing import Any, NamedTuple

import pytest

from minikafka import KafkaError, NewTopic
from minikafka.sync import AdminClient as OurAdminClient

from ..support.adapters.client import Client
from ..support.adapters.confluent_client import ConfluentClient, confluent
from ..support.adapters.kafka_python_client import KafkaPythonClient, kafka
from ..support.adapters.minikafka_client import MinikafkaClient
from ..support.agreement import Cluster
from ..support.waiting import DEADLINE_S, block_until, carry_out

type Onlooker = partial[Client]
TOPIC = "seen"
NODES = {1, 2, 3}


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    """Three nodes with a topic on all of them; each test leaves them running."""
    with Cluster() as cluster:
        replicas = {
            index: (1 + index, 1 + (index + 1) % 3, 1 + (index + 2) % 3) for index in range(3)
        }
        create(cluster, TOPIC, replicas)
        yield cluster


@pytest.fixture(params=[ConfluentClient, KafkaPythonClient], ids=lambda each: each.name)
def onlooker(request: pytest.FixtureRequest, cluster: Cluster) -> Onlooker:
    """Each of the two that know enough of a cluster, new for each look."""
    return partial(request.param, cluster.bootstrap_servers)


class View(NamedTuple):
    """What a client sees."""

    brokers: set[int]
    controller: int
    leaders: set[int]
    in_sync: list[set[int]]
    """Of each partition."""


def view(new_client: Onlooker) -> View:
    """What a client sees now that has not seen anything before."""
    client = new_client()
    seen, partitions = client.cluster(), client.partitions(TOPIC).values()
    return View(
        set(seen.addresses),
        seen.controller_id,
        {each.leader for each in partitions},
        [set(each.in_sync_replicas) for each in partitions],
    )


def wait_for(onlooker: Onlooker, brokers: set[int]) -> View:
    """Until these are there, lead, and are in sync; what is seen then.

    Ours looks first: librdkafka waits for the controller that it was told of until that is there,
    which one that has just died may never be.
    """

    seen: View | None = None

    def is_seen(new_client: Onlooker) -> bool:
        nonlocal seen
        try:
            seen, controller = view(new_client), controller_of(onlooker.args[0])
        except kafka.errors.KafkaError, confluent.KafkaException, KafkaError, TimeoutError:
            return False  # Whom it asked may just have been killed.
        return (
            seen.brokers == brokers
            and seen.controller == controller
            and seen.leaders <= brokers
            and seen.in_sync == [brokers] * len(NODES)
        )

    block_until(lambda: is_seen(partial(MinikafkaClient, *onlooker.args)))
    block_until(lambda: is_seen(onlooker))
    assert seen is not None
    return seen  # Another node may not know all of it yet.


def create(cluster: Cluster, topic: str, replicas: dict[int, tuple[int, ...]]) -> None:
    """A topic whose replicas are where they are wanted."""
    with OurAdminClient(bootstrap_servers=cluster.bootstrap_servers) as admin:
        carry_out(partial(admin.create_topics, [NewTopic(topic, replica_assignments=replicas)]))


def controller_of(bootstrap: str) -> int | None:
    """The active controller, as it says itself."""
    with OurAdminClient(bootstrap_servers=bootstrap) as admin:
        return admin.describe_quorum().leader_id


def quorum(cluster: Cluster) -> dict[str, Any]:
    """By DescribeQuorum, which only kafka-python knows of the three."""
    with KafkaPythonClient(cluster.bootstrap_servers).admin() as admin:
        (topic,) = admin.describe_metadata_quorum()["topics"]
    (partition,) = topic["partitions"]
    return partition


@pytest.mark.long
def test_who_is_there_and_who_leads_is_seen_at_each_step(cluster, onlooker):
    controller = wait_for(onlooker, NODES).controller
    addresses = {id: node.bootstrap_servers for id, node in cluster.brokers.items()}
    assert onlooker().cluster().addresses == addresses

    follower = min(NODES - {controller})
    cluster.brokers[follower].kill()
    assert wait_for(onlooker, NODES - {follower}).controller != follower
    cluster.brokers[follower].start()

    controller = wait_for(onlooker, NODES).controller
    cluster.brokers[controller].kill()
    assert wait_for(onlooker, NODES - {controller}).controller != controller
    cluster.brokers[controller].start()
    wait_for(onlooker, NODES)


@pytest.mark.long
def test_the_quorum_is_seen_at_each_step(cluster):
    onlooker = partial(KafkaPythonClient, cluster.bootstrap_servers)
    wait_for(onlooker, NODES)
    before = quorum(cluster)
    controller = before["leader_id"]
    assert {each["replica_id"] for each in before["current_voters"]} == NODES
    assert before["observers"] == []
    ends = {each["replica_id"]: each["log_end_offset"] for each in before["current_voters"]}
    assert ends[controller] >= before["high_watermark"] > 0

    follower = min(NODES - {controller})
    cluster.brokers[follower].kill()
    wait_for(onlooker, NODES - {follower})
    during = quorum(cluster)
    is_same = during["leader_id"] == controller
    assert is_same or during["leader_epoch"] > before["leader_epoch"]
    ends = {each["replica_id"]: each["log_end_offset"] for each in during["current_voters"]}
    assert ends[follower] < ends[during["leader_id"]]
    cluster.brokers[follower].start()
    wait_for(onlooker, NODES)

    def has_caught_up() -> bool:
        voters = quorum(cluster)["current_voters"]
        return len({each["log_end_offset"] for each in voters}) == 1

    block_until(has_caught_up)
    controller = quorum(cluster)["leader_id"]
    cluster.brokers[controller].kill()
    wait_for(onlooker, NODES - {controller})
    after = quorum(cluster)
    assert after["leader_id"] in NODES - {controller}
    assert after["leader_epoch"] > before["leader_epoch"]
    assert {each["replica_id"] for each in after["current_voters"]} == NODES
    cluster.brokers[controller].start()
    wait_for(onlooker, NODES)


def moved_away(cluster: Cluster, onlooker: Onlooker) -> int:
    """A partition whose preferred leader does not lead it, as its node was away."""
    wait_for(onlooker, NODES)
    cluster.brokers[1].kill()
    wait_for(onlooker, NODES - {1})
    cluster.brokers[1].start()
    wait_for(onlooker, NODES)
    return next(
        index
        for index, each in onlooker().partitions(TOPIC).items()
        if each.leader != each.replicas[0] == 1
    )


@pytest.mark.long_except("confluent")
def test_both_elect_the_preferred_leader(cluster, onlooker):
    index = moved_away(cluster, onlooker)
    client = onlooker()
    if isinstance(client, ConfluentClient):
        wanted = [confluent.TopicPartition(TOPIC, index)]
        answers = client.admin.elect_leaders(confluent.ElectionType.PREFERRED, wanted)
        assert list(answers.result(DEADLINE_S).values()) == [None]
    else:
        with client.admin() as admin:
            admin.elect_leaders(0, {TOPIC: [index]})
    block_until(lambda: onlooker().partitions(TOPIC)[index].leader == 1)


def test_kafka_python_moves_a_partition(cluster):
    onlooker = partial(KafkaPythonClient, cluster.bootstrap_servers)
    wait_for(onlooker, NODES)
    create(cluster, "moved", {0: (1, 2)})
    name = kafka.TopicPartition("moved", 0)
    with onlooker().admin() as admin:
        assert admin.alter_partition_reassignments({name: [3, 2]}) == {name: None}
        block_until(lambda: not admin.list_partition_reassignments())

    def is_moved() -> bool:  # Another node may know it a little later.
        moved = onlooker().partitions("moved")[0]
        is_complete = moved.replicas == [3, 2] and set(moved.in_sync_replicas) == {2, 3}
        return is_complete and moved.leader in (2, 3)

    block_until(is_moved)

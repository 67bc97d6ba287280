"""Log lines about changes of the cluster, with their reasons."""

from functools import partial

import pytest

from minikafka.broker.controller.cluster_log import ClusterLog
from minikafka.broker.metadata.records import (
    BrokerChanged,
    BrokerRegistered,
    BrokerState,
    BrokerUnregistered,
    FormatUpgraded,
    PartitionChanged,
    PartitionCreated,
    TopicConfigsChanged,
    TopicCreated,
    TopicDeleted,
)
from minikafka.broker.raft.messages import NO_NODE
from minikafka.broker.raft.records import ControllerElected, MetadataRecord

from ...support.images import CREATED, ORDERS, image_of

changed = partial(PartitionChanged, topic_id=ORDERS, index=0)


def registered(broker_id: int) -> MetadataRecord:
    """Return the registration of a broker."""
    host = {"host": "b", "port": 9092}
    return BrokerRegistered(broker_id=broker_id, epoch=broker_id, **host)


def in_state(broker_id: int, state: str, reason: str = "") -> MetadataRecord:
    """Return the record that fences or unfences a broker."""
    return BrokerChanged(
        broker_id=broker_id, epoch=broker_id, standing=BrokerState(state), reason=reason or None
    )


BROKERS = (registered(1), registered(2), registered(3))


def logged(*records: MetadataRecord, node_id: int = 9, is_controller: bool = False) -> str | None:
    """Return the line that a node logs for the last of these records."""
    image = image_of(*CREATED, *BROKERS)
    log, line = ClusterLog(image, node_id), None
    for record in records:
        image.apply(record)
        line = log.describe(record, is_controller=is_controller)
    return line


def test_every_node_logs_the_election_of_a_controller() -> None:
    first, second = (ControllerElected(controller_id=each) for each in (2, 3))
    assert logged(first) == "node 2 is the active controller"
    assert logged(first, second) == "node 3 is the active controller; before, it was node 2"


@pytest.mark.parametrize(
    ("record", "line"),
    [
        (registered(2), "broker 2 registered at b:9092"),
        (in_state(2, "unfenced"), "broker 2 is unfenced: it can lead partitions"),
        (
            in_state(2, "fenced", "has not sent a heartbeat for 9.0 s"),
            "broker 2 is fenced, because it has not sent a heartbeat for 9.0 s: it leads no "
            "partitions and leaves the in-sync replicas",
        ),
        (
            in_state(2, "leaving"),
            "broker 2 is shutting down: other brokers take over its partitions",
        ),
        (BrokerUnregistered(broker_id=2), "broker 2 was unregistered"),
        (TopicDeleted(topic_id=ORDERS), "topic orders was deleted"),
        (
            TopicConfigsChanged(topic_id=ORDERS, changes={"retention.ms": "5", "segment.ms": None}),
            "topic orders has new options: retention.ms=5, segment.ms is reset",
        ),
    ],
)
def test_the_controller_logs_changes_of_brokers_and_topics(
    record: MetadataRecord, line: str
) -> None:
    assert logged(record, is_controller=True) == line
    assert logged(record) is None


def test_a_new_leader_is_logged_with_the_reason() -> None:
    moved = changed(replicas=(1, 2), isr=(2,), leader=2, leader_epoch=5)
    in_sync = changed(replicas=(1, 2), isr=(1, 2))
    lost = in_state(1, "fenced", "has not sent a heartbeat for 9.0 s")
    assert logged(in_sync, lost, moved, node_id=2) == (
        "orders-0: broker 2 is the new leader in epoch 5, because broker 1 has not sent a "
        "heartbeat for 9.0 s; in-sync replicas: 2"
    )
    assert logged(in_sync, lost, moved, node_id=1, is_controller=True) is None
    preferred = changed(leader=1, leader_epoch=6, isr=(1, 2))
    back = (in_state(1, "unfenced"), changed(isr=(1, 2)), preferred)
    assert logged(in_sync, lost, moved, *back, node_id=1) == (
        "orders-0: broker 1 is the new leader in epoch 6, because it is the preferred leader; "
        "in-sync replicas: 1, 2"
    )


def test_an_unclean_election_is_logged_as_such() -> None:
    moved = changed(replicas=(1, 2), isr=(2,), leader=2, leader_epoch=5)
    line = logged(changed(replicas=(1, 2), isr=(1,)), moved, node_id=2)
    assert line is not None
    assert "may be lost" in line


def test_a_leader_logs_changes_of_the_isr() -> None:
    joined, left = changed(isr=(1, 2)), changed(isr=(1,))
    why = "because broker 2 has"
    assert logged(joined, node_id=1) == f"orders-0: in-sync replicas: 1, 2, {why} caught up"
    assert logged(joined, left, node_id=1) == f"orders-0: in-sync replicas: 1, {why} fallen behind"
    assert logged(joined, in_state(2, "leaving"), left, node_id=1) == (
        "orders-0: in-sync replicas: 1, because broker 2 is shutting down"
    )
    unregistered = BrokerUnregistered(broker_id=2)
    assert logged(joined, unregistered, left, node_id=1) == (
        "orders-0: in-sync replicas: 1, because broker 2 was unregistered"
    )
    assert logged(joined, node_id=2, is_controller=True) is None
    assert logged(changed(elr=(2,)), node_id=1) is None


def test_the_controller_logs_partitions_without_a_leader() -> None:
    lost = (in_state(1, "leaving"), changed(leader=NO_NODE, isr=(), elr=(1, 2)))
    line = (
        "orders-0: there is no leader, because broker 1 is shutting down; it needs broker 1 or 2 "
        "with its data"
    )
    assert logged(*lost, is_controller=True) == line
    assert logged(*lost, node_id=1) is None
    incomplete = changed(replicas=(1, 2, 3))
    assert logged(incomplete, *lost, is_controller=True) == (
        f"{line}, or an unclean election, which may lose records"
    )


def test_a_reassignment_is_logged() -> None:
    begun = changed(replicas=(1, 2), adding=(2,), removing=(1,))
    assert logged(begun, node_id=1) == "orders-0: the reassignment to replicas 2 has begun"
    done = changed(adding=(), removing=(), isr=(1, 2))
    assert logged(begun, done, node_id=1) == (
        "orders-0: the reassignment to replicas 1, 2 is complete; in-sync replicas: 1, 2"
    )


def test_a_new_topic_is_one_line() -> None:
    topic = TopicCreated(topic_id=b"n" * 16, name="new", configs={})
    partition = vars(CREATED[-1]) | {"topic_id": b"n" * 16}
    image = image_of(*CREATED, *BROKERS)
    log = ClusterLog(image, 1)
    records = [topic, *(PartitionCreated(**partition | {"index": each}) for each in (0, 1))]
    for record in records:  # All records of a command are applied first.
        image.apply(record)
    lines = [log.describe(record, is_controller=True) for record in records]
    assert lines == ["topic new was created with 2 partitions and replication factor 1", None, None]


def test_only_a_cluster_with_earlier_topics_mentions_a_new_storage_format() -> None:
    record = FormatUpgraded(format=2)
    assert "storage format 2" in logged(record, is_controller=True)
    assert ClusterLog(image_of(*BROKERS), 1).describe(record, is_controller=True) is None

"""Tests that each violated invariant is reported, and that valid states are not."""

from types import SimpleNamespace
from typing import Any

import pytest

from minikafka.protocol.batch import assign_offset
from minikafka.protocol.records import BatchBuilder

from ..support.parts import parts_of
from .watch import Watch

NAME = ("orders", 0)
A, B, C = b"a", b"b", b"c"


class Log:
    """A substitute for a log, with one record per batch."""

    log_start_offset = 0

    def __init__(self, *records: tuple[bytes, int]) -> None:
        self.batches = list[bytearray]()
        for value, epoch in records:
            self.append(value, epoch)

    def append(self, value: bytes, epoch: int) -> None:
        builder = BatchBuilder()
        builder.append(0, None, value)
        batch = builder.build(0, -1, -1, -1)
        assign_offset(memoryview(batch), len(self.batches), epoch)
        self.batches.append(batch)

    @property
    def log_end_offset(self) -> int:
        return len(self.batches)

    def read(self, offset: int, max_bytes: int, end_offset: int, verify: bool) -> Any:
        data = b"".join(self.batches[offset:end_offset])
        return SimpleNamespace(read=lambda: data)


class Node:
    """A substitute for a machine and its node, with one partition."""

    def __init__(self, node_id: int, log: Log, isr: tuple[int, ...] = (1, 2, 3)) -> None:
        self.log = log
        self.partition = SimpleNamespace(
            log=log,
            high_watermark=0,
            is_leader=node_id == 1,
            leader_epoch=0,
            compacted_offset=0,
            role=SimpleNamespace(in_sync=None),
            config=SimpleNamespace(min_insync_replicas=2),
        )
        self.image = SimpleNamespace(isr=isr, elr=(), leader=1, leader_epoch=0)
        topic = SimpleNamespace(name="orders", partitions={0: self.image})
        brokers = {each: SimpleNamespace(incarnation=f"life-{each}") for each in (1, 2, 3)}
        registration = SimpleNamespace(incarnation=f"life-{node_id}")
        session = SimpleNamespace(_registration=registration)
        controller = SimpleNamespace(
            committed_offset=0,
            image=SimpleNamespace(topics={"orders": topic}, brokers=brokers),
            is_active=node_id == 1,
            epoch=1,
            _log=Log(),
        )
        self.controller = controller
        parts = SimpleNamespace(
            controller=controller,
            replicas=SimpleNamespace(partitions={NAME: self.partition}),
            member=SimpleNamespace(_session=session),
        )
        self.machine: Any = SimpleNamespace(
            name=f"node-{node_id}",
            config=SimpleNamespace(node_id=node_id),
            is_ready=True,
            may_have_lost=False,
            process=SimpleNamespace(name=f"node-{node_id}.1"),
            node=SimpleNamespace(parts=parts),
        )


class Cluster:
    """A leader and two followers with the same three records."""

    def __init__(self) -> None:
        self.nodes = [Node(node_id, Log((A, 0), (B, 0), (C, 0))) for node_id in (1, 2, 3)]
        self.watch = Watch([each.machine for each in self.nodes])

    def check(self) -> list[str]:
        for node in self.nodes:
            self.watch.check(node.machine)
        return [sentence.partition(":")[0] for sentence in self.watch.violations]


@pytest.fixture
def cluster() -> Cluster:
    return Cluster()


def test_a_healthy_cluster_has_no_violations(cluster):
    leader, follower, _ = cluster.nodes
    assert cluster.check() == []
    leader.partition.high_watermark = 3
    assert cluster.check() == []
    follower.partition.high_watermark = 2
    leader.log.append(b"d", 0)
    assert cluster.check() == []
    assert cluster.watch.committed_offset(NAME) == 3


def test_two_nodes_with_different_bytes_below_their_high_watermarks(cluster):
    cluster.nodes[0].partition.high_watermark = 3
    cluster.nodes[1].log.batches = Log((A, 0), (B, 0), (C, 1)).batches
    cluster.nodes[1].partition.high_watermark = 3
    assert cluster.check() == ["same"]


def test_nodes_may_differ_above_their_high_watermarks(cluster):
    cluster.nodes[0].partition.high_watermark = 3
    cluster.nodes[1].log.batches = Log((A, 0), (B, 0), (C, 1)).batches
    cluster.nodes[1].partition.high_watermark = 2
    assert cluster.check() == []


def test_a_high_watermark_that_decreases(cluster):
    cluster.nodes[1].partition.high_watermark = 2
    cluster.check()
    cluster.nodes[1].partition.high_watermark = 1
    assert cluster.check() == ["kept"]


def test_a_partition_that_was_removed_may_start_again(cluster):
    cluster.nodes[1].partition.high_watermark = 2
    cluster.check()
    cluster.nodes[1].partition.log = Log((A, 0))
    cluster.nodes[1].partition.high_watermark = 0
    assert cluster.check() == []


def test_a_log_truncated_below_its_high_watermark(cluster):
    cluster.nodes[0].partition.high_watermark = 1
    cluster.nodes[2].partition.high_watermark = 3
    cluster.check()
    del cluster.nodes[2].log.batches[2:]
    assert set(cluster.check()) == {"kept"}


def test_a_leader_without_a_committed_record(cluster):
    cluster.nodes[0].partition.high_watermark = 3
    cluster.check()
    new = cluster.nodes[1]
    del new.log.batches[2:]
    new.partition.is_leader, new.partition.leader_epoch = True, 1
    assert cluster.check() == ["whole"]


def test_an_old_leader_may_lack_committed_records(cluster):
    new, old = cluster.nodes[0], cluster.nodes[1]
    new.partition.leader_epoch = 5
    new.partition.high_watermark = 3
    cluster.check()
    del old.log.batches[2:]
    old.partition.is_leader, old.partition.leader_epoch = True, 4
    assert cluster.check() == []


def test_two_leaders_of_one_epoch(cluster):
    cluster.nodes[1].partition.is_leader = True
    assert cluster.check() == ["one leader"]


def test_two_controllers_of_one_epoch(cluster):
    cluster.nodes[1].controller.is_active = True
    assert cluster.check() == ["one leader"]


def test_a_member_of_the_isr_without_a_committed_record(cluster):
    del cluster.nodes[2].log.batches[2:]
    cluster.nodes[0].partition.high_watermark = 3
    assert cluster.check() == ["in sync"]


def test_a_broker_that_may_have_lost_records_in_the_isr(cluster):
    cluster.nodes[2].machine.may_have_lost = True
    assert cluster.check() == ["chosen"]


def test_a_broker_that_may_have_lost_records_outside_the_isr_or_alone_in_it(cluster):
    leader, _, newcomer = cluster.nodes
    leader.image.isr = (1, 2)
    newcomer.machine.may_have_lost = True
    assert cluster.check() == []
    leader.image.isr = (1,)
    leader.machine.may_have_lost = True
    assert cluster.check() == []
    assert not leader.machine.may_have_lost


def test_a_broker_is_not_checked_before_it_has_registered(cluster):
    cluster.nodes[2].machine.may_have_lost = True
    parts_of(cluster.nodes[2].machine.node).member._session._registration.incarnation = "life-4"
    assert cluster.check() == []
    assert cluster.nodes[2].machine.may_have_lost


def test_a_replica_outside_the_isr_and_the_elr_may_lack_records():
    cluster = Cluster()
    for node in cluster.nodes:
        topic = node.controller.image.topics["orders"]
        topic.partitions[0] = SimpleNamespace(isr=(1,), elr=(2,))
    del cluster.nodes[2].log.batches[2:]
    cluster.nodes[0].partition.high_watermark = 3
    assert cluster.check() == []
    del cluster.nodes[1].log.batches[2:]
    cluster.nodes[0].log.append(b"d", 0)
    cluster.nodes[0].partition.high_watermark = 4
    assert cluster.check() == ["in sync"]


def test_two_different_committed_metadata_records(cluster):
    first, second, _ = cluster.nodes
    first.controller._log = Log((A, 1))
    second.controller._log = Log((B, 1))
    first.controller.committed_offset = second.controller.committed_offset = 1
    assert cluster.check() == ["same"]


@pytest.mark.parametrize(("min_isr", "expected"), [(2, ["superset"]), (3, [])])
def test_a_high_watermark_without_all_replicas_that_may_be_elected(cluster, min_isr, expected):
    leader = cluster.nodes[0].partition
    leader.role.in_sync = SimpleNamespace(
        isr=(1, 2), maximal_isr=(1, 2), effective_min_isr=lambda configured: min_isr
    )
    leader.high_watermark = 3
    assert cluster.check() == expected


def test_a_client_reads_an_uncommitted_record(cluster):
    cluster.nodes[0].partition.high_watermark = 2
    cluster.check()
    cluster.watch.check_visible("reader", NAME, 1)
    assert cluster.check() == []
    cluster.watch.check_visible("reader", NAME, 2)
    assert cluster.check() == ["early"]

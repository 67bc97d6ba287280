"""A short form of the sweep on real processes and files, and a leader whose disk is full."""

import asyncio
import shutil
import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from minikafka import NewTopic, TopicPartition, sync
from minikafka.testing.broker import Broker
from minikafka.testing.replica_files import differing_partitions

from ..sim.damage import damaged
from ..support import effort
from ..support.agreement import Cluster, create_topics
from ..support.leaders import is_whole, make_leader, partitions_of
from ..support.volumes import small_volume
from ..support.waiting import DEADLINE_MS, block_until
from .cases import Case, find_file, unknown_files
from .content import OPTIONS, ROUNDS, Clients, Content, differences

CASES = (
    Case("orders-0/middle.log", "bit-value", "leader", "running"),
    Case("payments-0/middle.txnindex", "cut-between", "leader", "stopped"),
    Case("__consumer_offsets-0/active.log", "bit-offset", "follower", "stopped"),
)


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    """Three nodes; each case leaves them repaired."""
    options = OPTIONS | {"log_verify_interval_ms": 1000}
    settings = (f"-c{name.replace('_', '.')}={value}".lower() for name, value in options.items())
    with Cluster(*settings) as started:
        yield started


@pytest.fixture(scope="module")
def stored(cluster) -> Content:
    """The content of the cluster."""
    clients = clients_of(cluster)
    asyncio.run(clients.create_topics())
    for number in ROUNDS:
        make_leader(cluster, cluster.brokers[number % 3 + 1])
        asyncio.run(clients.write_round(number))
    return asyncio.run(clients.read())


def clients_of(cluster: Cluster) -> Clients:
    return Clients({"bootstrap_servers": cluster.bootstrap_servers}, DEADLINE_MS, time.time)


def files_of(node: Broker) -> list[str]:
    return [
        str(each.relative_to(node.data_dir)) for each in node.data_dir.rglob("*") if each.is_file()
    ]


def has_content(path: Path, content: bytes) -> bool:
    with suppress(FileNotFoundError):
        return path.read_bytes() == content
    return False


@pytest.mark.long
@pytest.mark.parametrize("case", effort.variants(CASES, CASES[0]), ids=str)
def test_three_nodes_repair(cluster, stored, case):
    victim, *others = cluster.brokers.values()
    make_leader(cluster, victim if case.role == "leader" else others[0])
    if case.moment == "stopped":
        victim.stop()
    path = victim.data_dir / find_file(case.file, files_of(victim))
    wrong = damaged(path.name, path.read_bytes(), case.damage)
    with path.open("r+b") as file:
        file.write(wrong)
        file.truncate()
    cluster.start()
    block_until(lambda: not has_content(path, wrong), lambda: victim.log)
    make_leader(cluster, victim)
    for other in others:
        other.stop()
        shutil.rmtree(other.data_dir)
        other.start()
        block_until(lambda node=other: is_whole(node), lambda: cluster.log)
    make_leader(cluster, victim)
    assert differences(stored, asyncio.run(clients_of(cluster).read())) == {}
    assert unknown_files(files_of(victim)) == []


def test_a_leader_with_a_full_disk_resigns_and_returns_when_there_is_room(tmp_path):
    values = [bytes([number]) * 20_000 for number in range(10)]
    with small_volume(tmp_path / "node-1", "6m") as volume, Cluster(data_dir=tmp_path) as cluster:
        full, other, _ = cluster.brokers.values()
        servers, orders = cluster.bootstrap_servers, TopicPartition("orders", 0)
        create_topics(servers, NewTopic("orders", replica_assignments={0: [1, 2, 3]}))
        with sync.Producer(bootstrap_servers=servers) as producer:
            producer.send_and_wait("orders", values[0])
            with (volume / "ballast").open("wb", buffering=0) as ballast, suppress(OSError):
                while ballast.write(bytes(4096)):
                    pass
            offsets = [producer.send_and_wait("orders", each).offset for each in values[1:]]
        assert offsets == list(range(1, len(values)))
        block_until(lambda: partitions_of(other)[orders].leader != full.node_id)
        (volume / "ballast").unlink()
        make_leader(cluster, full)
        with sync.Consumer(bootstrap_servers=servers, auto_offset_reset="earliest") as consumer:
            consumer.assign([orders])
            assert [consumer.getone(DEADLINE_MS).value for _ in values] == values
        assert differing_partitions([volume, other.data_dir], "orders") == []

"""Which nodes of a cluster vote, how they find each other, and how they start and stop together."""

import errno
import socket
import sys
from collections.abc import Sequence
from contextlib import closing

import pytest

from minikafka.client.admin import PartitionInfo
from minikafka.hosting.layout import HOST
from minikafka.sync import AdminClient
from minikafka.testing.broker import Broker, BrokerFailed
from minikafka.testing.cluster import Cluster
from minikafka.testing.ports import ReservedPorts

from ..support.waiting import block_until


def test_reserved_ports_are_all_different():
    assert len(set(ReservedPorts(40).numbers)) == 40


@pytest.mark.parametrize(("count", "voters"), [(2, 2), (3, 3), (4, 3), (5, 5), (7, 5)])
def test_three_vote_or_five_and_the_others_join(tmp_path, count, voters):
    ports = [(100 + each, 200 + each) for each in range(count)]
    brokers = Cluster(nodes=count, data_dir=tmp_path, ports=ports).brokers.values()
    memberships = [broker.options for broker in brokers]
    controllers = [f"127.0.0.1:{200 + each}" for each in range(voters)]
    everyone = ",".join(f"{node_id}@{each}" for node_id, each in enumerate(controllers, 1))
    assert memberships[:voters] == [("--voters", everyone)] * voters
    assert memberships[voters:] == [("--join", ",".join(controllers))] * (count - voters)


def test_the_ports_determine_the_number_of_nodes():
    brokers = Cluster(ports=[(100 + each, 200 + each) for each in range(5)]).brokers.values()
    assert [broker.options[0] for broker in brokers] == ["--voters"] * 5


def test_ports_and_ids_count_upwards():
    with closing(Cluster(port=100, node_id=0)) as cluster:
        ports = {node_id: broker.port for node_id, broker in cluster.brokers.items()}
    assert ports == {0: 100, 1: 101, 2: 102}


@pytest.mark.slow
def test_a_cluster_that_begins_with_node_0_can_grow_and_be_reset():
    with Cluster(nodes=2, node_id=0) as cluster:
        assert cluster.join().node_id == 2
        cluster.produce("orders", b"apples")
        cluster.reset()
        assert cluster.produce("orders", b"pears").offset == 0


@pytest.mark.slow
def test_a_second_start_accepts_the_fixed_port_of_a_running_node():
    reserved = ReservedPorts(1)
    with Cluster(nodes=1, port=reserved.numbers[0]) as cluster:
        cluster.start()
        assert cluster.brokers[1].is_running


@pytest.mark.slow
def test_no_node_starts_if_a_fixed_port_is_in_use():
    with (
        socket.create_server((HOST, 0)) as other,
        closing(Cluster(nodes=2, port=other.getsockname()[1] - 1)) as cluster,
    ):
        with pytest.raises(BrokerFailed):
            cluster.start()
        assert not any(each.is_running for each in cluster.brokers.values())


def test_a_single_node_has_no_voters(tmp_path):
    assert Cluster(nodes=1, data_dir=tmp_path).brokers[1].options == ()


def test_the_data_directory_may_be_a_string(tmp_path):
    with closing(Cluster(nodes=1, data_dir=str(tmp_path))) as cluster:
        assert cluster.brokers[1].data_dir == tmp_path / "node-1"


@pytest.mark.parametrize("count", [0, -1])
def test_a_cluster_has_at_least_one_node(count):
    with pytest.raises(ValueError, match=f"^nodes .* {count}$"):
        Cluster(nodes=count)


def test_nodes_reach_each_other_through_routes(tmp_path):
    ports = [(100, 200), (101, 201)]

    def route(source: int, destination: int, address: tuple[str, int]) -> tuple[str, int]:
        return "proxy", 1000 * source + address[1]

    brokers = Cluster(nodes=2, data_dir=tmp_path, ports=ports, route=route).brokers
    assert brokers[1].options == (
        "--route",
        "2=proxy:1101",
        "--voters",
        "1@127.0.0.1:200,2@proxy:1201",
    )


@pytest.mark.slow
def test_brokers_start_join_and_stop():
    with Cluster(nodes=2) as cluster:
        joined = cluster.join()
        with AdminClient(bootstrap_servers=cluster.bootstrap_servers) as admin:
            block_until(lambda: {each.id for each in admin.describe_cluster().brokers} == {1, 2, 3})
        assert joined.node_id == 3
        assert cluster.stop() == [0, 0, 0]
        assert "--- node 3\n" in cluster.log
    assert not joined.data_dir.exists()


@pytest.mark.slow
def test_a_cluster_with_a_paused_broker_can_be_stopped():
    with Cluster(nodes=2) as cluster:
        cluster.brokers[2].pause()
        assert cluster.stop() == [0, 0]


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="only Linux can reserve the port")
def test_no_other_program_gets_the_port_of_a_broker_that_is_down():
    with Broker() as broker, socket.socket() as other:
        broker.kill()
        with pytest.raises(OSError, check=lambda error: error.errno == errno.EADDRINUSE):
            other.bind((HOST, broker.port))
        assert broker.start().bootstrap_servers == f"{HOST}:{broker.port}"


@pytest.mark.long
def test_a_cut_link_separates_two_nodes_until_it_is_healed():
    with Cluster("-c", "replica.lag.time.max.ms=1000", nodes=3) as cluster:
        cluster.create_topic("orders", 3, replicas=3)
        with AdminClient(bootstrap_servers=cluster.bootstrap_servers) as admin:

            def partitions() -> Sequence[PartitionInfo]:
                return admin.describe_topics(["orders"])[0].partitions

            controller = admin.describe_quorum().leader_id  # It would fence a node that is cut off.
            index, leader = next(
                (each.index, each.leader) for each in partitions() if each.leader != controller
            )
            (follower,) = {1, 2, 3} - {leader, controller}
            cluster.cut_link(leader, follower)
            assert cluster.cut_links == [(min(leader, follower), max(leader, follower))]
            cluster.produce("orders", b"v", partition=index)
            # Any of the nodes may answer, and learns of the change a little later.
            block_until(lambda: {*partitions()[index].in_sync_replicas} == {leader, controller})
            cluster.brokers[follower].kill()
            cluster.brokers[follower].start()  # It is disconnected again when it is ready.
            cluster.produce("orders", b"w", partition=index)
            block_until(lambda: {*partitions()[index].in_sync_replicas} == {leader, controller})
            cluster.heal_link(follower, leader)
            assert cluster.cut_links == []
            block_until(lambda: {*partitions()[index].in_sync_replicas} == {1, 2, 3})


@pytest.mark.slow
def test_a_link_needs_two_nodes_that_respond():
    with Cluster(nodes=2) as cluster:
        for one, other in ((1, 1), (1, 3)):
            with pytest.raises(ValueError, match=f"nodes {one} and {other}.* 1, 2"):
                cluster.cut_link(one, other)
        cluster.brokers[2].pause()
        with pytest.raises(ValueError, match=r"node 2 .*paused"):
            cluster.cut_link(1, 2)
        assert cluster.cut_links == []


def test_a_cluster_of_one_node_cannot_grow(tmp_path):
    with pytest.raises(ValueError, match="cannot grow"):
        Cluster(nodes=1, data_dir=tmp_path).join()

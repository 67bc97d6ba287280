"""Options of -c that the kit sets itself take effect, or give a warning. No broker is started."""

from contextlib import closing

import pytest

from minikafka.testing import Broker, Cluster, TestKitWarning

OPTIONS = ("-c", "listen=localhost:100", "-cnode.id=0", "-c", "controller.listen = 127.0.0.1:200")


def test_a_single_node_takes_its_id_and_ports():
    options = *OPTIONS, "-c", "num.partitions=2"
    with closing(Broker(*options)) as broker, closing(Cluster(*options, nodes=1)) as cluster:
        for each in broker, cluster.brokers[0]:
            assert (each.node_id, each.port, each.controller_port) == (0, 100, 200)
            assert each.options == ("-c", "num.partitions=2")


def test_several_nodes_ignore_each_option_with_one_warning():
    with pytest.warns(TestKitWarning) as warnings:
        cluster = Cluster(*OPTIONS, "-c", "voters=1@127.0.0.1:200", "-c", "data.dir=data")
    with closing(cluster):
        assert (len(warnings), list(cluster.brokers)) == (5, [1, 2, 3])


def test_arguments_and_a_data_directory_take_precedence(tmp_path):
    with pytest.warns(TestKitWarning) as warnings:
        broker = Broker(*OPTIONS, port=101, controller_port=201, data_dir=tmp_path)
    assert (len(warnings), broker.node_id, broker.port, broker.controller_port) == (3, 1, 101, 201)


@pytest.mark.parametrize("pair", ["listen=0.0.0.0:100", "listen=100", "node.id=one"])
def test_another_host_or_an_invalid_value_gives_a_warning(pair):
    with pytest.warns(TestKitWarning), closing(Broker("-c", pair)) as broker:
        assert (broker.node_id, broker.bootstrap_servers) == (1, f"127.0.0.1:{broker.port}")

"""Options of -c that the kit sets itself take effect, or are refused. No broker is started."""

from contextlib import closing

import pytest

from minikafka.testing import Broker, Cluster

OPTIONS = ("-c", "listen=localhost:100", "-cnode.id=0", "-c", "controller.listen = 127.0.0.1:200")


def test_a_single_node_takes_its_id_and_ports():
    options = *OPTIONS, "-c", "num.partitions=2"
    with closing(Broker(*options)) as broker, closing(Cluster(*options, nodes=1)) as cluster:
        for each in broker, cluster.brokers[0]:
            assert (each.node_id, each.port, each.controller_port) == (0, 100, 200)
            assert each.options == ("-c", "num.partitions=2")


@pytest.mark.parametrize(
    "pair", ["listen=localhost:100", "node.id=0", "voters=1@127.0.0.1:200", "data.dir=data"]
)
def test_several_nodes_refuse_each_option(pair):
    with pytest.raises(ValueError, match=pair):
        Cluster("-c", pair)


@pytest.mark.parametrize("argument", ["port", "controller_port", "node_id"])
def test_an_option_that_an_argument_would_override_is_refused(argument):
    with pytest.raises(ValueError, match="leave out"):
        Broker(*OPTIONS, **{argument: 101})


@pytest.mark.parametrize("pair", ["listen=0.0.0.0:100", "listen=100", "node.id=one"])
def test_another_host_or_an_invalid_value_is_refused(pair):
    with pytest.raises(ValueError, match=pair.partition("=")[0]):
        Broker("-c", pair)

"""A running cluster is upgraded node by node from the previous release, and from no older one."""

from functools import partial

import pytest

from minikafka import ConfigResource
from minikafka.protocol.peer_release import PREVIOUS_RELEASE
from minikafka.sync import AdminClient, Consumer, Producer
from minikafka.testing.broker import Broker, BrokerFailed

from ..chaos.cluster_trial import ClusterTrial, is_in_sync
from ..chaos.transaction_trial import TransactionTrial
from ..support.agreement import Cluster
from ..support.releases import RELEASES, environment_of
from ..support.waiting import block_until, carry_out

TOO_OLD = RELEASES[RELEASES.index(PREVIOUS_RELEASE) - 1]

# Clients leave the sockets of failed connections to the garbage collector.
pytestmark = [pytest.mark.heavy, pytest.mark.filterwarnings("ignore::ResourceWarning")]


@pytest.fixture(scope="module")
def previous(tmp_path_factory) -> dict[str, str]:
    return environment_of(PREVIOUS_RELEASE, tmp_path_factory.mktemp("release"))


def test_the_previous_release_is_raised_with_each_version():
    assert PREVIOUS_RELEASE in RELEASES[-2:]


def test_a_cluster_is_upgraded_node_by_node_under_transactions(previous, tmp_path):
    with TransactionTrial(tmp_path, environment=previous) as trial:
        for node_id in trial.cluster.brokers:
            trial.suffer(partial(upgrade, node_id))
        assert not trial.finish()
        assert not [*tmp_path.rglob("*-damaged")]


def test_a_node_can_return_to_the_previous_release_with_its_directory(previous, tmp_path):
    with (
        Broker(data_dir=tmp_path / "data") as new,
        Producer(bootstrap_servers=new.bootstrap_servers) as producer,
    ):
        producer.send("orders", b"value")
    with Broker(data_dir=tmp_path / "data", environment=previous) as old:
        options = {"bootstrap_servers": old.bootstrap_servers, "auto_offset_reset": "earliest"}
        with Consumer("orders", **options) as consumer:
            assert consumer.getone().value == b"value"


def test_a_cluster_can_skip_a_release_only_if_all_its_nodes_stop(tmp_path):
    too_old = environment_of(TOO_OLD, tmp_path)
    advice = f"upgrade from {TOO_OLD} .* through {PREVIOUS_RELEASE}, or stop all nodes"
    with Cluster(environment=too_old) as cluster:
        first, second, last = cluster.brokers.values()
        cluster.create_topic("orders", 1, replicas=3)
        with Producer(bootstrap_servers=cluster.bootstrap_servers) as producer:
            producer.send("orders", b"value")
        assert first.stop() == 0
        first.environment = {}
        for _ in range(2):  # A supervisor would try again.
            with pytest.raises(BrokerFailed, match=advice):
                first.start()

        second.kill()
        last.kill()
        second.environment = {}
        first.launch()
        second.start()
        first.wait_until_ready()
        last.launch()  # It was left out by mistake.
        block_until(lambda: "or stop all nodes" in last.log, lambda: last.log)
        last.kill()
        last.environment = {}
        last.start()
        block_until(partial(is_in_sync, cluster.bootstrap_servers), lambda: cluster.log)
        assert [each.value for each in cluster.records("orders")] == [b"value"]


def upgrade(node_id: int, trial: ClusterTrial) -> None:
    """Restart a node with this version, and change the metadata of a mixed cluster."""
    node = trial.cluster.brokers[node_id]
    assert node.stop() == 0
    node.environment = {}
    node.start()
    trial.wait_until_in_sync()
    topic = f"created-{node_id}"
    trial.cluster.create_topic(topic, 2, replicas=3, configs={"retention.ms": "86400000"})
    with AdminClient(bootstrap_servers=trial.cluster.bootstrap_servers) as admin:
        changes = {ConfigResource.topic(topic): {"cleanup.policy": "compact"}}
        carry_out(partial(admin.alter_configs, changes))
        carry_out(partial(admin.create_partitions, {topic: 4}))

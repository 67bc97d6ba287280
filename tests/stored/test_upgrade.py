"""A running cluster moves node by node from and to the previous release, and no older one."""

from collections.abc import Mapping
from contextlib import suppress
from functools import partial

import pytest

from minikafka import ConfigResource, OffsetAndMetadata, TopicPartition
from minikafka.errors import UnknownTopicOrPartition
from minikafka.protocol.peer_release import PREVIOUS_RELEASE
from minikafka.sync import AdminClient, Consumer, Producer
from minikafka.testing.broker import Broker, BrokerFailed

from ..chaos.cluster_trial import ClusterTrial, is_in_sync
from ..chaos.transaction_trial import TransactionTrial
from ..support.agreement import Cluster
from ..support.releases import RELEASES, environment_of
from ..support.waiting import block_until, carry_out

TOO_OLD = RELEASES[RELEASES.index(PREVIOUS_RELEASE) - 1]
GROUPS_PER_STEP = 8
"""Names that differ in the last digit reach all partitions of `__consumer_offsets`."""

# Clients leave the sockets of failed connections to the garbage collector.
pytestmark = [pytest.mark.heavy, pytest.mark.filterwarnings("ignore::ResourceWarning")]


@pytest.fixture(scope="module")
def previous(tmp_path_factory) -> dict[str, str]:
    return environment_of(PREVIOUS_RELEASE, tmp_path_factory.mktemp("release"))


def test_the_previous_release_is_raised_with_each_version():
    assert PREVIOUS_RELEASE in RELEASES[-2:]


@pytest.mark.parametrize(
    "load", [TransactionTrial, pytest.param(ClusterTrial, marks=pytest.mark.long)]
)
def test_a_cluster_is_upgraded_and_returned_under_load_and_keeps_its_offsets(
    load, previous, tmp_path
):
    with load(tmp_path, environment=previous) as trial:
        groups = IdleGroups(trial)
        for step, environment in ("upgraded", {}), ("returned", previous):
            for node_id in trial.cluster.brokers:
                groups.commit(f"{step}-{node_id}")
                trial.suffer(partial(restart, node_id, environment))
                change_metadata(trial, f"{step}-{node_id}")
                groups.check()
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


class IdleGroups:
    """Groups that commit only once, so that no later commit can hide a lost offset."""

    def __init__(self, trial: ClusterTrial) -> None:
        self._trial = trial
        self._expected: dict[str, dict[TopicPartition, OffsetAndMetadata]] = {}
        trial.cluster.create_topic("replaced", 1, replicas=3)

    def commit(self, prefix: str) -> None:
        """Let new groups commit for a topic that stays, and for one that is then replaced."""
        kept, replaced = TopicPartition(self._trial.topic, 0), TopicPartition("replaced", 0)
        with AdminClient(bootstrap_servers=self._trial.cluster.bootstrap_servers) as admin:
            for group in (f"{prefix}-{number}" for number in range(GROUPS_PER_STEP)):
                offset = OffsetAndMetadata(len(self._expected), group)
                admin.alter_group_offsets(group, {kept: offset, replaced: offset})
                self._expected[group] = {kept: offset}
            with suppress(UnknownTopicOrPartition):  # A retry finds that it is deleted.
                carry_out(partial(admin.delete_topics, ["replaced"]))
            block_until(lambda: self._found(admin) == self._expected)
        self._trial.cluster.create_topic("replaced", 1, replicas=3)

    def check(self) -> None:
        """Compare the offsets of all groups, whichever release has stored them."""
        with AdminClient(bootstrap_servers=self._trial.cluster.bootstrap_servers) as admin:
            assert self._found(admin) == self._expected

    def _found(self, admin: AdminClient) -> dict[str, object]:
        return {group: admin.list_group_offsets(group) for group in self._expected}


def restart(node_id: int, environment: Mapping[str, str], trial: ClusterTrial) -> None:
    """Restart a node with the version of this environment."""
    node = trial.cluster.brokers[node_id]
    assert node.stop() == 0
    node.environment = environment
    node.start()
    trial.wait_until_in_sync()


def change_metadata(trial: ClusterTrial, topic: str) -> None:
    """Create and alter a topic, while the nodes may have different versions."""
    trial.cluster.create_topic(topic, 2, replicas=3, configs={"retention.ms": "86400000"})
    with AdminClient(bootstrap_servers=trial.cluster.bootstrap_servers) as admin:
        changes = {ConfigResource.topic(topic): {"cleanup.policy": "compact"}}
        carry_out(partial(admin.alter_configs, changes))
        carry_out(partial(admin.create_partitions, {topic: 4}))

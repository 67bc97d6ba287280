"""A running cluster of a released version is upgraded node by node, and nothing is lost."""

import asyncio
from collections.abc import Mapping
from functools import partial
from pathlib import Path

import pytest

from minikafka import ConfigResource, ErrorCode, TopicPartition
from minikafka.protocol.api.describe_configs import ConfigResourceType
from minikafka.protocol.api.incremental_alter_configs import IncrementalAlterConfigsRequest
from minikafka.protocol.errors import TransactionalIdAuthorizationFailed
from minikafka.sync import AdminClient, Consumer, Producer, ShareConsumer
from minikafka.testing.broker import Broker, BrokerFailed
from minikafka.transport.connection import UnsupportedByCluster

from ..broker.clusters import Cluster
from ..broker.in_process import SetClock, batch_of, listing, serving
from ..chaos.cluster_trial import ClusterTrial
from ..chaos.transaction_trial import TransactionTrial
from ..support import effort
from ..support.acl_requests import READ, WITH_ACLS, altering, creating, upsertion
from ..support.config_requests import resource_of
from ..support.listeners import NO_LISTEN, advertised
from ..support.releases import LATEST, RELEASES, releases_since, unpack
from ..support.waiting import DEADLINE_S, block_until, carry_out
from .new_groups import DEADLINE_MS, Migration

WITHOUT_TRANSACTIONS = "0.1.0"
WITHOUT_NEW_GROUPS = "0.2.0"
BEFORE_FORMAT_2 = [WITHOUT_TRANSACTIONS, WITHOUT_NEW_GROUPS]
FENCING_AFTER_LATE_MARKERS = ["0.6.0", "0.7.0", "0.8.0", "0.9.0"]

# Clients leave the sockets of failed connections to the garbage collector.
pytestmark = [pytest.mark.heavy, pytest.mark.filterwarnings("ignore::ResourceWarning")]


@pytest.fixture(scope="module", params=RELEASES)
def release(request, tmp_path_factory) -> Mapping[str, str]:
    """The environment in which a broker has the version of a release."""
    return {"PYTHONPATH": str(unpack(request.param, tmp_path_factory.mktemp("release")))}


@pytest.mark.long
@pytest.mark.parametrize("release", [WITHOUT_TRANSACTIONS], indirect=True)
def test_a_cluster_is_upgraded_node_by_node_under_load_and_gains_transactions(release, tmp_path):
    with ClusterTrial(tmp_path, environment=release) as trial:
        for node_id in trial.cluster.brokers:
            assert not has_transactions(trial)
            trial.suffer(partial(upgrade, node_id))
        trial.load.wait(lambda: has_transactions(trial), DEADLINE_S)
        assert not trial.finish()


@pytest.mark.long
@pytest.mark.parametrize("release", [WITHOUT_NEW_GROUPS], indirect=True)
def test_a_cluster_is_upgraded_node_by_node_under_load_and_gains_new_groups(release, tmp_path):
    with ClusterTrial(tmp_path, environment=release) as trial:
        group = Migration(trial)
        for node_id in trial.cluster.brokers:
            group.check_refusals()
            trial.suffer(partial(upgrade, node_id))
        group.migrate()
        assert not trial.finish()


class TrialWithFencing(TransactionTrial):
    """A new coordinator of some releases refuses a producer's next id while a marker is late.

    Only producers with version 2 of the protocol (KIP-890) get such an id. A new producer then
    continues, and each transaction must still be committed or aborted as a whole.
    """

    def _may_fence(self, client: str) -> bool:
        has_old_node = any(node.environment for node in self.cluster.brokers.values())
        return client == "minikafka" and has_old_node


@pytest.mark.parametrize(
    "version", effort.variants(releases_since("0.2.0"), "0.5.0", "0.6.0", LATEST)
)
def test_a_cluster_is_upgraded_node_by_node_under_transactions(version, tmp_path, tmp_path_factory):
    release = {"PYTHONPATH": str(unpack(version, tmp_path_factory.mktemp("release")))}
    new_trial = TrialWithFencing if version in FENCING_AFTER_LATE_MARKERS else TransactionTrial
    with new_trial(tmp_path, environment=release) as trial:
        for node_id in trial.cluster.brokers:
            trial.suffer(partial(upgrade, node_id))
        assert not trial.finish()
        assert not [*tmp_path.rglob("*-damaged")]


@pytest.mark.long_except("0.2.0")
@pytest.mark.parametrize("release", BEFORE_FORMAT_2, indirect=True)
async def test_a_broker_with_listeners_works_with_nodes_of_a_release(release, tmp_path):
    new = Cluster(tmp_path)
    options = NO_LISTEN | {
        "listeners": f"A://127.0.0.1:0,B://127.0.0.1:0,C://{new.control(1)}",
        "advertised_listeners": "B://b:9092",
        "controller_listener_names": "C",
    }
    await new.start(1, voters=new.voters(1), **options)
    listeners = new.nodes[1].ports.clients
    old = Broker("--join", new.control(1), node_id=2, environment=release)
    try:
        await asyncio.to_thread(old.start)
        old_address = ("127.0.0.1", old.port)
        assert await advertised(old_address) == {1: listeners["A"], 2: old_address}
        assert await advertised(listeners["B"]) == {1: ("b", 9092), 2: old_address}
    finally:
        await asyncio.to_thread(old.close)
        await new.stop()


@pytest.mark.long_except("0.1.0-A")
@pytest.mark.parametrize(
    ("release", "known"), [("0.1.0", "A"), ("0.2.0", "B")], indirect=["release"]
)
async def test_a_controller_of_a_release_registers_a_broker_with_listeners(
    release, known, tmp_path
):
    """A controller of 0.1.0 stores only the first listener."""
    new = Cluster(tmp_path)
    control_port = int(new.control(1).rpartition(":")[2])
    voters = new.voters(1)
    options = NO_LISTEN | {"listeners": "A://127.0.0.1:0,B://127.0.0.1:0"}
    with Broker("--voters", voters, controller_port=control_port, environment=release) as old:
        await new.start(2, join=new.control(1), **options)
        listeners = new.nodes[2].ports.clients
        expected = {1: ("127.0.0.1", old.port), 2: listeners[known]}
        assert await advertised(listeners["B"]) == expected
        await new.stop()


@pytest.mark.long_except(WITHOUT_TRANSACTIONS, "0.6.0", LATEST)
def test_a_node_can_return_to_a_release_with_its_directory(release, tmp_path):
    with (
        Broker(data_dir=tmp_path / "data") as new,
        Producer(bootstrap_servers=new.bootstrap_servers) as producer,
    ):
        producer.send("orders", b"value")
    with Broker(data_dir=tmp_path / "data", environment=release) as old:
        options = {"bootstrap_servers": old.bootstrap_servers, "auto_offset_reset": "earliest"}
        with Consumer("orders", **options) as consumer:
            assert consumer.getone().value == b"value"


@pytest.mark.long_except("0.2.0")
@pytest.mark.parametrize("release", BEFORE_FORMAT_2, indirect=True)
async def test_the_offsets_of_new_groups_survive_a_return_to_a_release(release, tmp_path):
    """The offsets are years old, as those of a quiet partition can be."""
    orders = TopicPartition("orders", 0)

    def read_and_commit(bootstrap: str, protocol: str) -> int:
        options = {"bootstrap_servers": bootstrap, "group_protocol": protocol}
        with Consumer("orders", group_id="g", auto_offset_reset="earliest", **options) as consumer:
            record = consumer.getone()
            consumer.commit()
        return record.offset

    def accept(bootstrap: str) -> int:
        with ShareConsumer("orders", group_id="s", bootstrap_servers=bootstrap) as consumer:
            record = consumer.getone(DEADLINE_MS)
            consumer.commit()
        return record.offset

    def before(bootstrap: str) -> None:
        with AdminClient(bootstrap_servers=bootstrap) as admin:
            admin.alter_group_offsets("without members", {orders: 1})
            admin.alter_share_group_offsets("s", {orders: 0})
        assert (read_and_commit(bootstrap, "consumer"), accept(bootstrap)) == (0, 0)

    def in_the_release() -> None:
        options = ("-c", "offsets.retention.check.interval.ms=20")
        with (
            Broker(*options, data_dir=tmp_path / "node", environment=release) as old,
            AdminClient(bootstrap_servers=old.bootstrap_servers) as admin,
        ):
            block_until(lambda: not admin.list_group_offsets("without members"))
            assert read_and_commit(old.bootstrap_servers, "classic") == 1

    def after(bootstrap: str) -> None:
        assert (read_and_commit(bootstrap, "consumer"), accept(bootstrap)) == (2, 1)

    async with serving(tmp_path / "node", clock=SetClock(), offsets_topic_num_partitions=1) as new:
        await new.create("orders", **{"retention.ms": "-1"})
        await new.produce("orders", batch_of(b"a", b"b", b"c"))
        await asyncio.to_thread(before, "{}:{}".format(*new.address))
    await asyncio.to_thread(in_the_release)
    async with serving(tmp_path / "node") as new:
        await asyncio.to_thread(after, "{}:{}".format(*new.address))


def add_user(admin):
    admin.set_user("alice", "secret")


def configure_group(admin):
    admin.alter_configs({ConfigResource.group("g"): {"share.auto.offset.reset": "earliest"}})


@pytest.mark.long_except("add_user-0.1.0", "configure_group-0.2.0")
@pytest.mark.parametrize("release", BEFORE_FORMAT_2, indirect=True)
@pytest.mark.parametrize("change", [add_user, configure_group])
def test_a_release_refuses_a_node_in_a_later_format_and_changes_nothing(release, change, tmp_path):
    with Broker(data_dir=tmp_path / "node") as node:
        with AdminClient(bootstrap_servers=node.bootstrap_servers) as admin:
            change(admin)
        node.kill()
        before = listing(Path(node.data_dir))
        node.environment = release
        with pytest.raises(BrokerFailed, match="FormatUpgraded"):
            node.start()
        assert listing(Path(node.data_dir)) == before


@pytest.mark.long_except("0.2.0")
@pytest.mark.parametrize("release", BEFORE_FORMAT_2, indirect=True)
async def test_later_formats_are_refused_while_the_controller_runs_a_release(release, tmp_path):
    secret = tmp_path / "secret"
    secret.write_text("the secret of this cluster")
    new = Cluster(tmp_path, **WITH_ACLS, cluster_secret_file=str(secret))
    port = int(new.control(1).rpartition(":")[2])
    options = ("--voters", new.voters(1), "--cluster-secret-file", str(secret))
    old = Broker(*options, controller_port=port, environment=release)
    try:
        await asyncio.to_thread(old.start)
        await new.start(2, join=new.control(1))
        for request in (altering(upsertion("alice")), creating(READ)):
            (result,) = (await new.call(2, request)).results
            assert result.error_code == ErrorCode.UNSUPPORTED_VERSION
            assert "node 1" in result.error_message
        change = resource_of(ConfigResourceType.GROUP, "g", "share.auto.offset.reset", "earliest")
        (result,) = (
            await new.call(2, IncrementalAlterConfigsRequest(resources=[change]))
        ).responses
        assert result.error_code == ErrorCode.INVALID_REQUEST  # The release itself refuses it.
    finally:
        await new.stop()
        await asyncio.to_thread(old.close)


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


def has_transactions(trial: ClusterTrial) -> bool:
    """Commit a transaction, unless the cluster has none because of a node of a release."""
    bootstrap = trial.cluster.bootstrap_servers
    try:
        with Producer(bootstrap_servers=bootstrap, transactional_id="upgraded") as producer:
            producer.begin_transaction()
            producer.send("created-1", b"value", key=b"key")
            producer.commit_transaction()
    except (UnsupportedByCluster, TransactionalIdAuthorizationFailed):
        return False
    return True

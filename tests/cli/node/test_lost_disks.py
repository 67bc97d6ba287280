"""Real nodes lose their disks; the cluster heals, or the commands say how to go on."""

import json
import re
import shutil
from pathlib import Path

import pytest

from minikafka import NewTopic, TopicPartition
from minikafka.broker.log.last_run import LAST_RUN
from minikafka.sync import AdminClient, Consumer, Producer
from minikafka.testing import Broker
from minikafka.testing.broker import BrokerFailed

from ...support.agreement import Cluster, create_topics
from ...support.waiting import block_until

pytestmark = pytest.mark.slow

VALUES = [b"%d" % each for each in range(50)]
END_THE_WAIT = "minikafka topic elect --all --unclean"


@pytest.fixture
def cluster(tmp_path):
    """Three nodes with VALUES in each of three partitions."""
    with Cluster("--flush", "os", data_dir=tmp_path) as nodes:
        nodes.create_topic("orders", 3, replicas=3)
        write(nodes, VALUES)
        yield nodes


def write(cluster, values):
    with Producer(bootstrap_servers=cluster.bootstrap_servers) as producer:
        sent = [producer.send("orders", each, partition=i) for i in range(3) for each in values]
        for each in sent:
            each.result()


def assert_has(cluster, values):
    options = {"bootstrap_servers": cluster.bootstrap_servers, "auto_offset_reset": "earliest"}
    with Consumer("orders", **options) as consumer:
        records = [consumer.getone(timeout_ms=30_000) for _ in range(3 * len(values))]
    for index in range(3):
        assert [each.value for each in records if each.partition == index] == values


def wait_until_in_sync(cluster):
    with AdminClient(bootstrap_servers=cluster.bootstrap_servers) as admin:

        def is_in_sync():
            partitions = admin.describe_topics(["orders"])[0].partitions
            return all(len(each.in_sync_replicas) == 3 for each in partitions)

        block_until(is_in_sync)


def start(*nodes: Broker):
    for node in nodes:
        node.launch()
    for node in nodes:
        node.wait_until_ready()


def cut_the_power(cluster):
    cluster.kill()
    for node in cluster.brokers.values():
        Path(node.data_dir, LAST_RUN).unlink()


@pytest.mark.long
def test_a_running_node_repairs_its_metadata_log(tmp_path):
    with Cluster("-c", "log.verify.interval.ms=1000", data_dir=tmp_path) as cluster:
        cluster.create_topic("orders", 3, replicas=3)
        write(cluster, VALUES)
        one = cluster.brokers[1]
        with Path(one.data_dir, "__cluster_metadata-0", f"{0:020}.log").open("r+b") as file:
            file.seek(70)
            file.write(b"damage")
        block_until(lambda: "repaired offsets" in one.log)
        wait_until_in_sync(cluster)
        cluster.brokers[2].kill()
        write(cluster, [b"later"])
        assert_has(cluster, [*VALUES, b"later"])
        assert one.stop() == 0
        assert "Traceback" not in one.log


@pytest.mark.long
def test_after_a_power_failure_an_empty_node_does_not_lead(cluster):
    one, two, three = cluster.brokers.values()
    cut_the_power(cluster)
    shutil.rmtree(three.data_dir)
    start(one, two, three)
    assert_has(cluster, VALUES)
    wait_until_in_sync(cluster)
    lines = [line for line in cluster.log.splitlines() if "with the longest log" in line]
    assert lines
    assert all("WARN" in line and "broker 3 is" not in line for line in lines)
    one.kill()
    write(cluster, [b"with the vote of node 3"])


@pytest.mark.long
def test_one_command_ends_the_wait_for_a_node_that_stays_away(cluster, minikafka):
    one, two, three = cluster.brokers.values()
    three.stop()
    block_until(lambda: "orders-0" in minikafka("cluster-info", "-b", one.bootstrap_servers).out)
    write(cluster, [b"without node 3"])
    cut_the_power(cluster)
    start(one, two)
    block_until(lambda: END_THE_WAIT in one.log and "broker 3 to start" in one.log)
    for command in ("cluster-info", "doctor"):
        assert END_THE_WAIT in minikafka(command, "-b", one.bootstrap_servers).out
    assert minikafka(*END_THE_WAIT.split()[1:], "-b", one.bootstrap_servers).status == 0
    assert_has(cluster, [*VALUES, b"without node 3"])

    def warnings():
        outcome = minikafka("cluster-info", "-o", "json", "-b", one.bootstrap_servers)
        return json.loads(outcome.out)["warnings"]

    block_until(lambda: warnings() == [])


@pytest.mark.long
def test_an_old_disk_that_returns_catches_up_before_it_leads(cluster, tmp_path):
    one, two, three = cluster.brokers.values()
    three.stop()
    shutil.move(three.data_dir, tmp_path / "old")
    three.start()
    wait_until_in_sync(cluster)
    two.stop()
    write(cluster, [b"only on node 1 and the new disk"])
    three.kill()
    shutil.rmtree(three.data_dir)
    shutil.move(tmp_path / "old", three.data_dir)
    one.kill()
    start(one, two, three)
    assert_has(cluster, [*VALUES, b"only on node 1 and the new disk"])
    wait_until_in_sync(cluster)
    one.kill()
    write(cluster, [b"with the vote of the old disk"])


def test_two_empty_nodes_wait_until_the_quorum_is_recovered(cluster, minikafka):
    one, two, three = cluster.brokers.values()
    with AdminClient(bootstrap_servers=one.bootstrap_servers) as admin:
        cluster_id = admin.describe_cluster().cluster_id
    create_topics(cluster.bootstrap_servers, NewTopic("single", replica_assignments={0: [2]}))
    cluster.kill()
    for node in (two, three):
        shutil.rmtree(node.data_dir)
    cluster.launch()
    block_until(lambda: all("recover-quorum" in node.log for node in (two, three)))
    assert minikafka("recover-quorum", str(one.data_dir)).status == 1, "the node is running"
    cluster.kill()
    assert minikafka("recover-quorum", str(two.data_dir)).status == 1, "the directory is empty"
    before = {each: each.read_bytes() for each in Path(one.data_dir).rglob("*.log")}
    dry_run = minikafka("recover-quorum", "--dry-run", str(one.data_dir))
    assert (dry_run.status, "all records of: single-0" in dry_run.out) == (0, True)
    assert before == {each: each.read_bytes() for each in before}
    assert minikafka("recover-quorum", str(one.data_dir)).status == 0
    start(one, two, three)
    wait_until_in_sync(cluster)
    one.kill()
    write(cluster, [b"recovered"])
    assert_has(cluster, [*VALUES, b"recovered"])
    with AdminClient(bootstrap_servers=two.bootstrap_servers) as admin:
        assert admin.describe_cluster().cluster_id == cluster_id


@pytest.mark.long
def test_a_node_with_newer_metadata_rejoins_with_its_records(cluster, minikafka):
    one, two, three = cluster.brokers.values()
    four = cluster.join()
    with AdminClient(bootstrap_servers=cluster.bootstrap_servers) as admin:
        moves = {TopicPartition("orders", index): [1, 2, 4] for index in range(3)}
        admin.alter_partition_reassignments(moves)
        block_until(lambda: not admin.list_partition_reassignments())
    cluster.create_topic("after-the-move")
    block_until(
        lambda: "after-the-move" in minikafka("topic", "list", "-b", one.bootstrap_servers).out
    )
    one.kill()
    write(cluster, [b"without node 1"])
    assert four.stop() == 0
    cluster.kill()
    for node in (two, three):
        shutil.rmtree(node.data_dir)
    assert minikafka("recover-quorum", str(one.data_dir)).status == 0
    start(one, two, three)
    with pytest.raises(BrokerFailed, match="recover-quorum --rejoin"):
        four.start()
    assert "Traceback" not in four.log
    assert minikafka("recover-quorum", "--rejoin", str(four.data_dir)).status == 0
    four.start()
    assert_has(cluster, [*VALUES, b"without node 1"])


def test_two_recovered_directories_get_different_epochs(cluster, minikafka):
    cluster.kill()
    epochs = []
    for node in cluster.brokers.values():
        minikafka("recover-quorum", str(node.data_dir))
        report = minikafka("recover-quorum", "--dry-run", str(node.data_dir)).out
        epochs.append(int(re.search(r"epoch (\d+)", report)[1]))
    assert len(set(epochs)) == 3


@pytest.mark.long
def test_an_intact_node_refuses_a_new_cluster_with_the_same_id(tmp_path, minikafka):
    with Cluster("-c", "cluster.id=MkU3OEVBNTcwNTJENDM2Qk", data_dir=tmp_path) as cluster:
        one, two, three = cluster.brokers.values()
        cluster.kill()
        for node in (two, three):
            shutil.rmtree(node.data_dir)
        start(two, three)
        before = {each: each.read_bytes() for each in Path(one.data_dir).rglob("*.log")}
        one.launch()
        block_until(lambda: "another cluster with the same cluster.id" in one.log)
        assert before == {each: each.read_bytes() for each in before}
        three.kill()
        block_until(lambda: "no controller" in minikafka("doctor", "-b", two.bootstrap_servers).out)


def test_recover_quorum_refuses_other_directories(minikafka, tmp_path):
    assert minikafka("recover-quorum", str(tmp_path)).status == 2
    with Broker(data_dir=tmp_path / "alone"):
        pass
    assert minikafka("recover-quorum", str(tmp_path / "alone")).status == 1

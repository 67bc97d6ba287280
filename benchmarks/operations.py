"""What an operator does, as docs/operations.md and docs/production.md describe it.

The clusters have the topics and groups of `tests/support/aged.py`. Each operation returns when
it is complete, and raises BrokerError or TimeoutError if it fails.
"""

import shlex
import shutil
import signal
import subprocess
import time
from collections.abc import Callable
from contextlib import closing, suppress
from pathlib import Path
from typing import Final

from minikafka import ErrorCode, TopicPartition
from minikafka.protocol.api.delete_groups import DeleteGroupsRequest
from minikafka.protocol.api.describe_groups import DescribeGroupsRequest, DescribeGroupsResponse
from minikafka.protocol.api.describe_transactions import (
    DescribeTransactionsRequest,
    DescribeTransactionsResponse,
)
from minikafka.protocol.api.find_coordinator import FindCoordinatorRequest
from minikafka.protocol.api.list_groups import ListGroupsRequest
from minikafka.protocol.api.list_transactions import (
    ListTransactionsRequest,
)
from minikafka.protocol.api.offset_fetch import OffsetFetchRequest, OffsetFetchRequestGroup
from minikafka.sync import AdminClient
from minikafka.tests.support.aged import ABORTS, EVENTS, TOPICS

from . import wire
from .cluster import START_S, Cluster
from .watcher import read_page

PREFERRED: Final = 0
SHARDS: Final = 8
"""The partitions of each internal topic; the ids "0" to "7" belong to different ones."""
UNKNOWN_IDS: Final = ErrorCode.GROUP_ID_NOT_FOUND, ErrorCode.TRANSACTIONAL_ID_NOT_FOUND


def run(cluster: Cluster, *commands: str) -> None:
    """Run commands of minikafka in the directory of node 1; as `admin` if that is secured."""
    first, python = cluster.nodes[1], cluster.target.python
    environment = python.environment | {"MINIKAFKA_BOOTSTRAP": cluster.bootstrap}
    if (login := first.data_dir / "security/client.properties").exists():
        environment["MINIKAFKA_CLIENT_CONFIG"] = str(login)
    for each in commands:
        command, _, file = each.partition(" > ")
        with (first.directory / (file or "command.txt")).open("w+") as output:
            done = subprocess.run(
                [Path(python.executable).with_name("minikafka"), *shlex.split(command)],
                cwd=first.directory,
                env=environment,
                stdout=output,
                stderr=subprocess.PIPE,
                text=True,
                timeout=START_S,
            )
            if done.returncode:
                output.seek(0)
                raise wire.BrokerError(f"{command}: {(output.read() + done.stderr)[-500:]}")


def wait_for(condition: Callable[[Cluster], object], cluster: Cluster) -> None:
    """Wait for a condition, which may fail while nodes start."""

    def holds() -> object:
        cluster.check_running(float("inf"))
        with suppress(OSError, wire.BrokerError):
            return condition(cluster)

    wire.wait_until(holds, condition.__name__)


def takes_records(cluster: Cluster) -> bool:
    """Write a record to each old partition, with acks=all."""
    with cluster.connect() as connection:
        if not all(map(connection.leaders, TOPICS)):
            return False
    for topic in TOPICS:
        cluster.fill(topic, wire.make_batch(100, key=b"key"))
    return True


def is_in_sync(cluster: Cluster) -> bool:
    """Whether each node reports all replicas as in sync, and the old partitions take records."""
    for node in cluster.nodes.values():
        with closing(wire.Connection(node.address)) as connection:
            partitions = [p for topic in connection.metadata(None).topics for p in topic.partitions]
        if any(p.leader_id < 0 or len(p.isr_nodes) < len(p.replica_nodes) for p in partitions):
            return False
    return takes_records(cluster)


def has_loaded(cluster: Cluster) -> bool:
    """Whether the coordinators of groups and transactions serve an id of each shard."""
    names, served = [*map(str, range(SHARDS))], 0
    for node in cluster.nodes.values():
        with closing(wire.Connection(node.address)) as connection:
            groups = connection.ask(DescribeGroupsRequest(groups=names), DescribeGroupsResponse)
            request = DescribeTransactionsRequest(transactional_ids=names)
            ids = connection.ask(request, DescribeTransactionsResponse).transaction_states
        served += sum(each.error_code in UNKNOWN_IDS for each in [*groups.groups, *ids])
    return served >= 2 * SHARDS


def stop_all(cluster: Cluster, signal_number: int = signal.SIGTERM) -> None:
    """Stop the running nodes, one after the other."""
    for node_id in filter(cluster.pid_of, reversed(cluster.nodes)):
        cluster.stop(node_id, signal_number)


def start_all(cluster: Cluster) -> None:
    """Start the nodes that do not run, and wait until they are in sync."""
    cluster.launch()
    wait_for(is_in_sync, cluster)


def _ask_undecoded(cluster: Cluster, *requests: object) -> int:
    """Return the size of the responses; to decode them would delay the watcher's thread."""
    size_bytes = 0
    with cluster.connect() as connection:
        for frame in [*map(connection.frame, requests)]:
            connection.socket.sendall(frame)
            size_bytes += len(wire.receive_frame(connection.socket))
    return size_bytes


def describe_groups(cluster: Cluster, count: int) -> None:
    """Send the requests of a lag exporter, each for all groups."""
    names = [f"group-{number}" for number in range(count)]
    offsets = [OffsetFetchRequestGroup(group_id=each, topics=None) for each in names]
    _ask_undecoded(
        cluster,
        ListGroupsRequest(),
        ListTransactionsRequest(),
        FindCoordinatorRequest(coordinator_keys=names),
        DescribeGroupsRequest(groups=names),
        OffsetFetchRequest(groups=offsets),
    )


def delete_share_groups(cluster: Cluster, count: int) -> None:
    """Delete groups with one request."""
    names = [f"share-{number}" for number in range(count)]
    _ask_undecoded(cluster, DeleteGroupsRequest(groups_names=names))


def monitor(cluster: Cluster) -> None:
    """Run the checks of the manual."""
    run(cluster, "cluster-info", "doctor", "events", "bench latency --records 100")
    run(cluster, "group describe group-0", "group describe share-0")
    run(cluster, f"topic describe {EVENTS} --segments", "transaction find-hanging")


def scrape(cluster: Cluster) -> None:
    """Read the metrics of each node."""
    for node in cluster.nodes.values():
        read_page(node, "metrics")


def copy_records(cluster: Cluster) -> None:
    """Save committed records to a file and restore them, and reset a group to a time."""
    recently_ms = int((time.time() - 600) * 1000)
    run(
        cluster,
        f"consume {ABORTS} -o json --isolation-level read_committed --exit-at-end > backup.jsonl",
        "produce --input-format json --file backup.jsonl",
        f"group reset-offsets group-0 --topic {EVENTS} --to @{recently_ms}",
    )


def copy_topic(cluster: Cluster) -> None:
    """Copy a topic back from a second cluster."""
    with closing(Cluster(cluster.target, cluster.setup)) as second:
        second.start()
        second.fill(topic := second.create_topic(), wire.make_batch(100), 100)
        run(second, f"topic copy {topic} --to {cluster.bootstrap}")


def expire(cluster: Cluster) -> None:
    """Start the node, and wait until all classic groups and transactional ids have expired."""

    def has_no_ids(cluster: Cluster) -> bool:
        requests = ListGroupsRequest(types_filter=["classic"]), ListTransactionsRequest()
        return has_loaded(cluster) and _ask_undecoded(cluster, *requests) < 100

    start_all(cluster)
    wait_for(has_no_ids, cluster)


def free(cluster: Cluster) -> None:
    """Start the node, and apply the remedies for a full disk."""
    start_all(cluster)
    wait_for(has_loaded, cluster)
    run(cluster, f"topic alter {EVENTS} -c retention.bytes=1000000")
    with AdminClient(bootstrap_servers=cluster.bootstrap) as admin:
        admin.delete_records({TopicPartition(ABORTS, 0): -1})
    run(cluster, f"topic delete {EVENTS}")


def change_leader(cluster: Cluster) -> None:
    """Let the next replica lead the longest partition, and write to it."""
    with cluster.connect() as connection:
        leader = connection.metadata([EVENTS]).topics[0].partitions[0].leader_id
    ids, partition = [*cluster.nodes], TopicPartition(EVENTS, 0)
    replicas = ids[leader:] + ids[:leader]

    def has_new_leader(cluster: Cluster) -> object:
        with closing(wire.Connection(cluster.nodes[replicas[0]].address)) as connection:
            batch = wire.make_batch(100, key=b"key")
            return connection.produce(wire.produce_request(EVENTS, batch, acks=-1))

    with AdminClient(bootstrap_servers=cluster.bootstrap) as admin:
        admin.alter_partition_reassignments({partition: replicas})
        admin.elect_leaders(PREFERRED, [partition])
    wait_for(has_new_leader, cluster)


def restart_in_turn(cluster: Cluster) -> None:
    """Restart one node after the other, as for an upgrade or for each step of securing them."""
    for node_id in cluster.nodes:
        cluster.stop(node_id, signal.SIGTERM)
        start_all(cluster)


def _join(cluster: Cluster) -> None:
    cluster.options[cluster.add_node()] |= {"voters": "", "join": str(cluster.nodes[1].controller)}


def add_and_remove_broker(cluster: Cluster) -> None:
    """Move a partition from node 3 to a fourth broker, and back."""
    _join(cluster)
    try:
        cluster.start()
        run(
            cluster,
            f"topic reassign {ABORTS} --brokers 1,2,4",
            "topic reassign --all --brokers 1,2,3",
        )
    finally:
        cluster.stop(4, signal.SIGTERM)
        del cluster.nodes[4]
    with AdminClient(bootstrap_servers=cluster.bootstrap) as admin:
        admin.unregister_broker(4)


def grow(cluster: Cluster) -> None:
    """Turn a single node into three voters."""
    stop_all(cluster)
    cluster.options[1]["voters"] = f"1@{cluster.nodes[1].controller}"
    _join(cluster)
    _join(cluster)
    cluster.start()
    run(cluster, "topic reassign --all --min-replicas 3")
    stop_all(cluster)
    run(cluster, "add-voters data 2 3")
    cluster.options.clear()
    start_all(cluster)


def replace_disk(cluster: Cluster) -> None:
    """Start node 3 with an empty directory."""
    cluster.stop(3, signal.SIGTERM)
    shutil.rmtree(cluster.nodes[3].data_dir)
    start_all(cluster)
    run(cluster, "cluster-info --wait 120")


def back_up_and_restore(cluster: Cluster) -> None:
    """Replace the directories of all nodes by copies."""
    stop_all(cluster)
    for node in cluster.nodes.values():
        backup = shutil.copytree(node.data_dir, node.directory / "backup")
        shutil.rmtree(node.data_dir)
        backup.rename(node.data_dir)
        run(cluster, f"mark-restored ../node-{node.id}/data")
    start_all(cluster)


def recover_quorum(cluster: Cluster) -> None:
    """Go on with the disk of node 1 alone."""
    stop_all(cluster)
    for node_id in 2, 3:
        shutil.rmtree(cluster.nodes[node_id].data_dir)
    run(cluster, "recover-quorum data")
    start_all(cluster)
    run(cluster, "topic elect --all --unclean")


def rotate_secrets(cluster: Cluster) -> None:
    """Start the stopped nodes with secrets, as after a new cluster secret; replace the others."""

    def distribute(options: str = "") -> None:
        for node in cluster.nodes.values():
            place = f"--authority authority --to ../node-{node.id}/data/security"
            run(cluster, f"certificate {node.address.host} {place} {options}")

    def is_ready(cluster: Cluster) -> bool:
        has_login = (cluster.nodes[1].data_dir / "security/client.properties").exists()
        return has_login and all(read_page(each, "health/ready") for each in cluster.nodes.values())

    distribute()
    for node_id in cluster.nodes:
        cluster.options[node_id] |= {"secure": "true", "insecure.metrics": "true"}
    cluster.launch()
    wait_for(is_ready, cluster)
    run(
        cluster,
        "cluster-info --wait 120",
        "user add shop --to shop",
        "acl add --user shop --producer --worker --queue orders",
        "user add shop-2 --acls-of shop --to shop",
        "user delete shop",
        "acl delete --user shop --all",
        "group list --client-config shop/client.properties",
        "authority add --authority authority",
    )
    distribute()
    distribute("--renew")
    run(cluster, "authority prune --authority authority", "user add admin --to authority")
    distribute()

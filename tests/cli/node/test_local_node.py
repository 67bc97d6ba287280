"""`minikafka serve --nodes`: a cluster with one terminal for each node."""

from pathlib import Path

import pytest

from minikafka.broker.config.broker import BrokerConfig
from minikafka.cli.node.local_node import prepare_node
from minikafka.sync import AdminClient, Producer

from ...support.waiting import block_until
from .terminals import port as port
from .terminals import suggested
from .terminals import terminal as terminal

pytestmark = pytest.mark.usefixtures("terminal")


@pytest.mark.slow
@pytest.mark.posix
def test_three_terminals_survive_restarts_and_share_their_data_with_cluster(
    terminal, port, minikafka
):
    commands = {2: f"serve --node-id 2 --nodes 3 --port {port}"}
    nodes = {2: terminal(commands[2])}
    for each in (3, 1):
        [commands[each]] = suggested(nodes[2].wait_for(f"waiting for node {each}"))
        nodes[each] = terminal(commands[each])
    for each, node in nodes.items():
        assert f"clients 127.0.0.1:{port + each - 1}," in node.wait_for()
        assert "alone" not in node.output
    assert "waiting for node 2" not in nodes[2].output
    servers = ",".join(f"127.0.0.1:{port + each}" for each in range(3))
    assert minikafka("topic", "create", "orders", "-b", servers).status == 0

    def is_in_sync() -> bool:
        with AdminClient(bootstrap_servers=servers) as admin:
            return len(admin.describe_topics(["orders"])[0].partitions[0].in_sync_replicas) == 3

    for each in (1, 2, 3):
        nodes[each].press_ctrl_c()
        with Producer(bootstrap_servers=servers) as producer:
            producer.send("orders", b"without %d" % each).result()
        nodes[each] = terminal(commands[each])
        nodes[each].wait_for()
        block_until(is_in_sync)
    for node in nodes.values():
        node.process.terminate()
    assert [node.process.wait() for node in nodes.values()] == [0, 0, 0]

    assert minikafka("serve", "--nodes", "5", "--port", str(port)).status == 2
    alone = f"serve --node-id 2 --listen 127.0.0.1:{port} --data-dir minikafka-data/cluster/node-2"
    assert suggested(minikafka(*alone.split()).err) == [
        "serve --node-id 2 --nodes 3 --data-dir minikafka-data/cluster"
    ]

    cluster = terminal(f"cluster --port {port}")
    assert cluster.wait_for("nodes ready").endswith(servers)
    read = minikafka("consume", "orders", "--max", "3", "-b", servers)
    assert read.out.splitlines() == ["without 1", "without 2", "without 3"]
    cluster.press_ctrl_c()


@pytest.mark.long
@pytest.mark.slow
@pytest.mark.posix
def test_the_terminals_explain_a_forgotten_option_and_a_lost_majority(terminal, port, minikafka):
    commands = [f"serve --node-id {each} --nodes 3 --port {port}" for each in (1, 2, 3)]
    one, two, three = nodes = [*map(terminal, commands)]
    for node in nodes:
        node.wait_for()
        assert "is the active controller" in node.output
    one.press_ctrl_c()
    refused = minikafka("serve", "--listen", f"127.0.0.1:{port}")
    in_cluster, separate = suggested(refused.err)
    assert (refused.status, in_cluster) == (2, commands[0])
    assert not Path("minikafka-data/node-1").exists()
    alone = terminal(separate)
    alone.wait_for()
    alone.press_ctrl_c()

    two.process.kill()
    three.wait_for("1 of 3 voters is reachable, and a majority needs 2")
    outcome = minikafka("topic", "create", "orders", "-b", f"127.0.0.1:{port + 2}")
    assert outcome.status == 1
    assert outcome.err.endswith("Only 1 of 3 nodes can be reached: start node 1, node 2\n")

    three.process.kill()
    three.process.wait()
    for options in (["--node-id", "1"], ["--data-dir", "minikafka-data/cluster"]):
        refused = minikafka("serve", "--listen", f"127.0.0.1:{port}", *options)
        assert (refused.status, "--nodes 3" in suggested(refused.err)[0]) == (2, True)
    beside_stopped_cluster = terminal(f"serve --listen 127.0.0.1:{port}")
    beside_stopped_cluster.wait_for()
    assert "runs alone" not in beside_stopped_cluster.output


@pytest.mark.slow
def test_secured_nodes_that_start_together_trust_each_other(terminal, port, minikafka):
    for node in [
        terminal(f"serve --node-id {each} --nodes 2 --port {port} --secure") for each in (1, 2)
    ]:
        node.wait_for()
        assert "survives no failure" in node.output
    assert minikafka("serve", "--nodes", "2", "--port", str(port + 2)).status == 2


@pytest.mark.parametrize("count", [3, 4])
def test_the_fourth_node_joins_the_first_three(port, count):
    if count == 3:
        Path("data/node-4").mkdir(parents=True)  # as the web UI does
    assert prepare_node(BrokerConfig(node_id=4), count, port, "data") == {
        "listen": f"127.0.0.1:{port + 3}",
        "controller.listen": f"127.0.0.1:{port + 10_003}",
        "data.dir": str(Path("data/node-4")),
        "join": ",".join(f"127.0.0.1:{port + 10_000 + each}" for each in range(3)),
    }


def test_a_cluster_of_one_is_the_standalone_node(port):
    config = BrokerConfig.parse(prepare_node(BrokerConfig(), 1, port, None))
    assert (config.is_clustered, Path(config.data_dir)) == (False, Path("minikafka-data/node-1"))


@pytest.mark.parametrize(
    ("options", "named"),
    [
        ("--listen 127.0.0.1:0", "'listen'"),
        ("--controller-listen 127.0.0.1:0", "'controller.listen'"),
        ("--advertise 127.0.0.1:1", "'advertise'"),
        ("--voters 1@127.0.0.1:1", "'voters'"),
        ("--join 127.0.0.1:1", "'join'"),
        ("-c listeners=A://127.0.0.1:0", "'listeners'"),
        ("-c data.dir=data", "'data.dir'"),
        ("--node-id 0", "--node-id"),
        ("--node-id 4", "--node-id"),
        ("--nodes 0", "100"),
        ("--nodes 101", "100"),
        ("--data-dir .", "--data-dir"),
    ],
)
def test_contradicting_options_are_refused(minikafka, port, options, named):
    Path("meta.properties").touch()
    outcome = minikafka("serve", "--nodes", "3", "--port", str(port), *options.split())
    assert (outcome.status, named in outcome.err) == (2, True)
    assert list(Path().iterdir()) == [Path("meta.properties")]


def test_a_taken_port_is_changed_for_the_whole_cluster(minikafka, shared_broker):
    outcome = minikafka("serve", "--nodes", "3", "--port", str(shared_broker.port))
    assert (outcome.status, "--port" in outcome.err, "--listen" in outcome.err) == (1, True, False)

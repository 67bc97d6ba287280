"""The demos, on a real broker."""

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from minikafka import NewTopic
from minikafka.sync import AdminClient
from minikafka.testing.broker import Broker

from ...support.waiting import DEADLINE_S

pytestmark = pytest.mark.slow

DEMOS = Path(__file__).parents[3] / "tutorials/demos"
RESULTS = {
    "producer.py": (", offset ", 12),
    "consumer_group.py": (" reads order ", 12),
    "worker_pool.py": (" is done by thread ", 12),
    "cluster_tree.py": ("broker 1 at ", 1),
}
"""For each demo, a part of its output, and how often a complete run prints it."""
NAMES = sorted(path.name for path in DEMOS.glob("*.py"))


def start(servers: str, name: str, *arguments: str) -> subprocess.CompletedProcess[str]:
    """Run a demo until it exits."""
    return subprocess.run(
        [sys.executable, DEMOS / name, *arguments],
        env=os.environ | {"MINIKAFKA_BOOTSTRAP": servers},
        capture_output=True,
        timeout=DEADLINE_S,
        check=False,
        text=True,
    )


def run(broker: Broker, name: str, *arguments: str) -> str:
    """Run a demo, and return its output."""
    process = start(broker.bootstrap_servers, name, *arguments)
    assert (process.returncode, process.stderr) == (0, "")
    return process.stdout


@pytest.mark.long_except("producer.py")
@pytest.mark.parametrize("name", NAMES)
def test_without_a_broker_a_demo_has_help_and_one_line_of_error(name: str, closed_address: str):
    helped, failed = start(closed_address, name, "--help"), start(closed_address, name)
    assert (helped.returncode, helped.stderr) == (0, "")
    assert f"tutorials/demos/{name}" in helped.stdout
    assert (failed.returncode, failed.stdout, failed.stderr.count("\n")) == (3, "", 1)
    assert closed_address in failed.stderr


def test_the_demos_write_share_and_process_orders_and_show_the_cluster(broker: Broker):
    written = run(broker, "producer.py").splitlines()
    assert len(written) == 12
    shared = run(broker, "consumer_group.py")
    # Member 3 has committed its records before it leaves, so the others do not read them again.
    assert [shared.count(f"reads order {number} from") for number in range(12)] == [1] * 12
    _, after = shared.split("member 3 leaves.\n")
    shares = [line for line in after.splitlines() if "has the partitions" in line]
    assert [line.count(",") for line in shares] in ([1, 0], [0, 1])
    worked = run(broker, "worker_pool.py")
    assert worked.count("is done by thread") == 12
    for customer in range(3):
        orders = [line for line in worked.splitlines() if line.startswith(f"customer-{customer}:")]
        assert orders == sorted(orders, key=lambda line: int(line.split()[2]))
    tree = run(broker, "cluster_tree.py", "--once")
    assert tree.count("segment 0: 4 records") == 3
    assert "__consumer_offsets" not in tree
    assert "__consumer_offsets" in run(broker, "cluster_tree.py", "--once", "--internal")
    levels = ("cluster", "broker 1", "topic demo-orders", "partition 0", "segment 0")
    columns = [line.index(level) for line, level in zip(tree.splitlines(), levels, strict=False)]
    assert columns == [0, 4, 8, 12, 16]


def check_complete_run(broker: Broker, name: str) -> None:
    """The demo ends by itself, and prints all its results."""
    text, count = RESULTS[name]
    arguments = ["--once"] if name == "cluster_tree.py" else []
    assert run(broker, name, *arguments).count(text) == count


@pytest.mark.long
@pytest.mark.parametrize("name", NAMES)
def test_a_demo_runs_first_and_twice_and_can_be_interrupted(broker: Broker, name: str):
    check_complete_run(broker, name)
    check_complete_run(broker, name)
    with (
        # These delays keep the demo from finishing before the signal arrives.
        broker.faults.delay("Produce", 1000),
        broker.faults.delay("Fetch", 3000),
        subprocess.Popen(
            [sys.executable, "-u", DEMOS / name],
            env=os.environ | {"MINIKAFKA_BOOTSTRAP": broker.bootstrap_servers},
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        ) as process,
    ):
        try:
            assert process.stdout.readline()
            process.send_signal(signal.SIGINT)
            output, errors = process.communicate(timeout=DEADLINE_S)
        finally:
            process.kill()
    assert (process.returncode, errors.split()) == (0, [f"{name}:", "interrupted"])
    assert "records processed" not in output


@pytest.mark.long
@pytest.mark.parametrize("partitions", [1, 5])
def test_the_group_shares_a_topic_of_another_size(broker: Broker, partitions: int):
    with AdminClient(bootstrap_servers=broker.bootstrap_servers) as admin:
        admin.create_topics([NewTopic("demo-orders", partitions)])
    check_complete_run(broker, "consumer_group.py")

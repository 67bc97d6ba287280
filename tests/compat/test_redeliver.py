"""The fault `redeliver` gives every client duplicates, and no error."""

import subprocess
import sys
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from itertools import product
from pathlib import Path
from typing import NamedTuple

import pytest

from minikafka.sync import AdminClient
from minikafka.testing import Broker
from minikafka.testing.faults import Redelivery, Stage

from ..kafka import apache_kafka
from ..support.adapters.installed import NODE_MODULES, node_command
from ..support.adapters.kcat_client import PROGRAM as KCAT
from ..support.waiting import DEADLINE_S

pytestmark = pytest.mark.heavy

HERE = Path(__file__).parent
VALUES = [f"order-{number}" for number in range(6)]
EAGER = ["eager"]
BOTH = ["eager", "cooperative"]


def groups_of(client: str, strategies: Sequence[str], commits=("auto", "manual")) -> list[str]:
    return [".".join(parts) for parts in product([client], strategies, commits)]


GROUPS = {
    "confluent": groups_of("confluent", BOTH),
    "kafka-python": groups_of("kafka_python", BOTH),
    "aiokafka": groups_of("aiokafka", EAGER),
    "minikafka": groups_of("minikafka", BOTH) + groups_of("worker", BOTH, ["auto"]),
    "java": groups_of("java", BOTH),
    "kafkajs": groups_of("kafkajs", EAGER),
    "kcat": ["kcat"],
}


def commands(bootstrap: str) -> dict[str, Sequence[str]]:
    """Return the command of each client that is installed."""
    python = [sys.executable, "-P", str(HERE / "redelivered_client.py")]
    programs: dict[str, Sequence[str]] = dict.fromkeys(
        ["confluent", "kafka-python", "aiokafka", "minikafka"], python
    )
    if apache_kafka.missing() is None:
        programs["java"] = [*apache_kafka.JAVA, str(HERE / "RedeliveredClient.java")]
    if (NODE_MODULES / "kafkajs").exists():
        programs["kafkajs"] = node_command(HERE / "redelivered_client.js")
    found = {name: [*each, bootstrap, "orders", *GROUPS[name]] for name, each in programs.items()}
    if KCAT is not None:
        options = ["-Xauto.offset.reset=earliest", "-Xheartbeat.interval.ms=300", "-fkcat %s\n"]
        found["kcat"] = [KCAT, "-q", "-b", bootstrap, *options, "-G", "kcat", "orders"]
    return found


class Run(NamedTuple):
    """The programs of all clients. They run at the same time, because they mostly wait."""

    fault: Redelivery
    admin: AdminClient
    programs: dict[str, subprocess.Popen[bytes]]

    def has_committed_all(self, group: str) -> bool:
        offsets = self.admin.list_group_offsets(group)
        return sum(each.offset for each in offsets.values()) == len(VALUES)


@pytest.fixture(scope="module")
def run() -> Iterator[Run]:
    with Broker() as broker, ExitStack() as stack:
        broker.create_topic("orders", 2)
        for number, value in enumerate(VALUES):
            broker.produce("orders", value.encode(), partition=number % 2)
        fault = broker.faults.redeliver()
        programs = {}
        for name, command in commands(broker.bootstrap_servers).items():
            program = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
            programs[name] = stack.enter_context(program)
            stack.callback(program.kill)
        with AdminClient(bootstrap_servers=broker.bootstrap_servers) as admin:
            yield Run(fault, admin, programs)


@pytest.mark.long_except("confluent", "aiokafka", "minikafka", "kafkajs")
@pytest.mark.parametrize("name", GROUPS)
def test_a_client_receives_duplicates_and_finishes(run: Run, name: str):
    if name not in run.programs:
        pytest.skip(f"{name} is not installed: `make test` installs it")
    program, groups = run.programs[name], GROUPS[name]
    deadline_s = time.monotonic() + DEADLINE_S
    while not all(map(run.has_committed_all, groups)):
        assert program.poll() is None
        assert time.monotonic() < deadline_s, run.fault.explain()
        time.sleep(0.05)
    if name == "kcat":
        program.terminate()
    output, _ = program.communicate(timeout=DEADLINE_S)
    assert program.returncode == 0
    counts = Counter(output.decode().splitlines())
    for group in groups:
        deliveries = [counts[f"{group} {value}"] for value in VALUES]
        assert min(deliveries) >= 1, group
        assert max(deliveries) >= 2, group
        assert run.fault.groups[group] is Stage.REPEATED

"""`minikafka config broker` shows and changes the options of one broker, or of all."""

import json

import pytest

from minikafka.testing import Cluster

from ...support.waiting import block_until

OPTION = "log.retention.ms"


@pytest.mark.slow
def test_a_brokers_own_value_takes_precedence_over_the_clusters(minikafka):
    def run(*arguments: str) -> str:
        outcome = minikafka("config", "broker", *arguments, "-b", cluster.bootstrap_servers)
        assert outcome.status == 0, outcome.err
        return outcome.out

    def values(*node_id: str) -> dict[int, tuple[str, str]]:
        rows = map(json.loads, run(*node_id, "-o", "json").splitlines())
        return {e["broker"]: (e["value"], e["set_by"]) for e in rows if e["option"] == OPTION}

    with Cluster("-c", f"{OPTION}=1000", nodes=2) as cluster:
        assert values("2") == {2: ("1000", "start")}
        run("--delete-config", OPTION)
        run("2", "-c", f"{OPTION}=3000")
        run("-c", f"{OPTION}=2000")
        block_until(lambda: values() == {1: ("2000", "cluster"), 2: ("3000", "broker")}, values)
        run("--delete-config", OPTION)
        block_until(lambda: values() == {1: ("1000", "start"), 2: ("3000", "broker")}, values)


@pytest.mark.parametrize(
    "arguments",
    ["0", f"7 -c {OPTION}=1", "-c node.id=2", f"-c {OPTION}=long", "--delete-config log.ms"],
)
def test_a_mistake_gets_one_error(on_broker, arguments):
    outcome = on_broker("config", "broker", *arguments.split())
    assert (outcome.status, outcome.out, outcome.err.count("\n")) == (1, "", 1)

"""`minikafka cluster-info` while nodes are down, and the controller that it names."""

import json
from dataclasses import replace

import pytest

from minikafka.cli import command
from minikafka.client.admin import AdminClient
from minikafka.client.errors import UnsupportedByCluster
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.testing.cluster import Cluster

from ...support.commands import Command
from ...support.waiting import DEADLINE_S, block_until

pytestmark = pytest.mark.slow


def test_it_names_the_nodes_that_are_down_and_waits_for_them(minikafka: Command, monkeypatch):
    with Cluster("--flush", "os") as cluster:
        one, two, three = cluster.brokers.values()

        def info(*options: str):
            return minikafka("cluster-info", "-b", one.bootstrap_servers, *options)

        three.stop()
        block_until(lambda: json.loads(info("-o", "json").out or "{}").get("down") == [3])
        assert info().status == 0
        late = info("--wait", "0")
        assert late.status == 1
        assert f"3 ({three.bootstrap_servers})" in late.out
        assert (
            f"3 ({three.bootstrap_servers})" in minikafka("doctor", "-b", one.bootstrap_servers).out
        )

        two.kill()
        with monkeypatch.context() as impatient:
            impatient.setattr(command, "REQUEST_TIMEOUT_MS", 1000)
            block_until(lambda: info().status == 1)
            assert f"2 ({two.bootstrap_servers}), 3 ({three.bootstrap_servers})" in info().err

        two.launch()
        three.launch()
        whole = info("--wait", str(DEADLINE_S), "-o", "json")
        assert whole.status == 0
        assert json.loads(whole.out)["down"] == []


@pytest.mark.parametrize(
    ("answer", "controller_id"),
    [
        (2, 2),
        (KafkaError.of(ErrorCode.CLUSTER_AUTHORIZATION_FAILED, "denied"), 1),
        (TimeoutError(), -1),
        (UnsupportedByCluster("Kafka with ZooKeeper has no quorum"), 1),
    ],
    ids=["another leader", "no permission", "no answer", "ZooKeeper"],
)
def test_it_names_only_the_leader_of_the_quorum_as_controller(
    on_broker: Command, monkeypatch, answer, controller_id
):
    """A broker names itself in its metadata while the controller is not in service yet."""
    describe = AdminClient.describe_quorum

    async def describe_quorum(admin):
        if isinstance(answer, Exception):
            raise answer
        return replace(await describe(admin), leader_id=answer)

    monkeypatch.setattr(AdminClient, "describe_quorum", describe_quorum)
    info = json.loads(on_broker("cluster-info", "-o", "json").out)
    assert info["controller_id"] == controller_id
    assert [each["is_controller"] for each in info["brokers"]] == [controller_id == 1]

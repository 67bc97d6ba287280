"""Follows docs/operations.md from one node with data to three voters, and kills the first node."""

import json
import os
import re
import signal
import sys
from contextlib import closing

import pytest

from minikafka import TopicPartition
from minikafka.sync import AdminClient, Consumer, Producer

from ..waiting import DEADLINE_MS, block_until
from .test_production import ADMIN, BLOCK, ROOT, Machines, need, section

STEPS = section("Grow from one node to three", (ROOT / "docs/operations.md").read_text())
PAYMENTS = TopicPartition("payments", 0)

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="the page is about Linux")


def set_up_one_node(machines: Machines, *, is_secure: bool) -> dict[str, str]:
    """Follow production.md without `voters`, start only node 1, and return a client's config."""
    text = re.sub(r"voters = .*\n", "", section("Nodes") + section("The queue"))
    text = re.sub(r"each machine(?=\n(systemctl|export))", "10.0.0.1", text)
    file = ADMIN if is_secure else "etc/shop/client.properties"
    if not is_secure:
        text = re.sub(r"(?m)^(secure =|sh /root|minikafka (user|acl) add).*\n", "", text)
        machines.write(machines.first, f"/{file}", "bootstrap.servers=10.0.0.1:9092\n")
    machines.follow_text(text.replace(ADMIN, file))
    return machines.settings(file)


def use(config: dict[str, str], value: bytes) -> None:
    """Write with and without a transaction; a group must read just that, and commits it."""
    with Producer.from_config(config) as producer:
        producer.send_and_wait(PAYMENTS.topic, value)
    with Producer.from_config(config | {"transactional.id": "t"}) as payer, payer.transaction():
        payer.send_and_wait(PAYMENTS.topic, value.upper())
    options = {"auto.offset.reset": "earliest", "isolation.level": "read_committed"}
    with Consumer.from_config(config | options | {"group.id": "billing"}) as consumer:
        consumer.subscribe([PAYMENTS.topic])
        assert [consumer.getone(DEADLINE_MS).value for _ in range(2)] == [value, value.upper()]
        consumer.commit()


@pytest.mark.long
@pytest.mark.parametrize("is_secure", [False, True], ids=["plaintext", "secured"])
def test_a_grown_cluster_works_without_its_first_node(tmp_path, is_secure):
    def info() -> dict:
        return json.loads(machines.run("minikafka cluster-info --wait 60 -o json"))

    need("rsync")
    join, replicate, add_voters = (text for _, _, text in BLOCK.findall(STEPS))
    with closing(Machines(tmp_path)) as machines:
        config = set_up_one_node(machines, is_secure=is_secure)
        machines.run(f"minikafka topic create {PAYMENTS.topic}")
        use(config, b"one node")
        machines.wait_for()

        machines.run(join)
        block_until(lambda: len(info()["brokers"]) == 3, machines.logs)
        machines.run(replicate)
        assert ["add-voters" in each for each in info()["warnings"]] == [True]
        machines.run(add_voters)
        assert info()["warnings"] == []
        machines.wait_for()

        pid_file = machines.first / "minikafka.pid"
        os.kill(int(pid_file.read_text()), signal.SIGKILL)
        pid_file.unlink()
        config["bootstrap.servers"] = f"{machines.network}2:{machines.port}"
        use(config, b"two nodes")
        machines.wait_for()
        with AdminClient.from_config(config) as admin:
            assert admin.describe_quorum().leader_id in (2, 3)

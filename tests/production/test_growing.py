"""Follows docs/production.md from one node with data to three voters, and kills the first node."""

import json
import re

import pytest

from minikafka import TopicPartition
from minikafka.sync import AdminClient, Consumer, Producer

from ..support.waiting import DEADLINE_MS, block_until
from .machines import ADMIN, BLOCK, Machines, new_machines, section

STEPS = section("Grow from one node to three")
PAYMENTS = TopicPartition("payments", 0)


def set_up_one_node(machines: Machines, *, is_secure: bool) -> dict[str, str]:
    """Start only node 1, prepare the other machines, and return a client's config."""

    def steps(title: str) -> str:
        text = section(title).replace(ADMIN, file)
        return (
            text
            if is_secure
            else re.sub(r"(?m)^(secure =|sh /root|minikafka (user|acl) add).*\n", "", text)
        )

    file = ADMIN if is_secure else "etc/shop/client.properties"
    if not is_secure:
        machines.write(machines.first, f"/{file}", "bootstrap.servers=10.0.0.1:9092\n")
    machines.follow_text(steps("The node"), machines.roots)
    for title in ("The first start", "The queue", "The web application", "Prepare the machines"):
        machines.follow_text(steps(title))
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
        records = next(consumer.batches(2, DEADLINE_MS))
        assert [each.value for each in records] == [value, value.upper()]
        consumer.commit(records)


@pytest.mark.long
@pytest.mark.parametrize("is_secure", [False, True], ids=["plaintext", "secured"])
def test_a_grown_cluster_works_without_its_first_node(tmp_path, is_secure):
    def info() -> dict:
        return json.loads(machines.run("minikafka cluster-info --wait 60 -o json"))

    join, replicate, add_voters, tell_clients = (text for _, _, text in BLOCK.findall(STEPS))
    with new_machines(tmp_path, 3) as machines:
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
        machines.run(tell_clients)
        machines.wait_for()

        machines.kill("minikafka")
        config["bootstrap.servers"] = f"{machines.network}2:{machines.ports[9092]}"
        use(config, b"two nodes")
        machines.wait_for()
        with AdminClient.from_config(config) as admin:
            assert admin.describe_quorum().leader_id in (2, 3)

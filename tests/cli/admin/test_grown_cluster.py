"""In a cluster that has grown, all tools name the single copies, and one command mends them."""

import asyncio
import json
import re

import pytest

from minikafka import ConfigResource, TopicPartition
from minikafka.sync import AdminClient, Consumer
from minikafka.testing.broker import Broker
from minikafka.testing.ports import ReservedPorts

from ...support.waiting import DEADLINE_MS, block_until
from ...ui.pages import open_page

pytestmark = pytest.mark.slow

ORDERS = TopicPartition("orders", 0)


async def problems_in_the_ui(servers: str) -> list[str]:
    async with open_page(servers) as page:
        return (await page.get("/api/cluster"))["problems"]


def test_the_command_in_the_warning_gives_all_topics_three_replicas(minikafka):
    ports = ReservedPorts(1)
    control = f"127.0.0.1:{ports.numbers[0]}"
    options = ("--voters", f"1@{control}", "-c", "offsets.topic.num.partitions=3")
    with (
        Broker(*options, controller_port=ports.numbers[0]) as first,
        AdminClient(bootstrap_servers=first.bootstrap_servers) as admin,
    ):
        servers = first.bootstrap_servers

        def warnings() -> list[str]:
            outcome = minikafka("cluster-info", "--wait", "30", "-o", "json", "-b", servers)
            assert outcome.status == 0
            return json.loads(outcome.out)["warnings"]

        first.create_topic("clicks", 1, configs={"min.insync.replicas": "1"})
        for value in (b"done", b"waiting"):
            first.produce("orders", value)
        admin.alter_group_offsets("billing", {ORDERS: 1})
        assert warnings() == []

        with Broker("--join", control, node_id=2) as second, Broker("--join", control, node_id=3):
            warning, one_voter = warnings()
            assert "add-voters" in one_voter
            assert "__consumer_offsets, clicks, orders" in warning
            findings = minikafka("doctor", "-o", "json", "-b", servers).out
            assert warning in findings
            assert one_voter in findings
            assert asyncio.run(problems_in_the_ui(servers)) == [warning]

            remedy = [*re.findall("`minikafka (.+)`", warning)[0].split(), "-b", servers]
            assert minikafka(*remedy, "--no-wait").status == 0  # As if it were interrupted.
            assert minikafka(*remedy).status == 0
            assert warnings() == [one_voter]
            topics = admin.describe_topics()
            assert {len(each.in_sync_replicas) for t in topics for each in t.partitions} == {3}
            configs = admin.describe_configs([ConfigResource.topic(each.name) for each in topics])
            minimum = {each.name: configs[each]["min.insync.replicas"].value for each in configs}
            assert minimum == {"__consumer_offsets": "2", "clicks": "1", "orders": "2"}

            second.stop()
            block_until(lambda: len(admin.describe_cluster().brokers) == 2)
            with Consumer(bootstrap_servers=servers, group_id="billing") as consumer:
                consumer.assign([ORDERS])
                assert consumer.getone(DEADLINE_MS).value == b"waiting"

"""The web UI with Apache Kafka."""

import asyncio
import time
from functools import partial

import pytest
from confluent_kafka import Consumer as ConfluentConsumer

from minikafka import Consumer, NewTopic, sync

from ..support.agreement import create_topics
from ..support.dead_letters import new_shop
from ..support.waiting import DEADLINE_S
from ..ui.pages import open_page
from .apache_kafka import ApacheKafka

TOPIC = "ui-orders"


@pytest.fixture(scope="module", autouse=True)
def orders(apache_kafka: ApacheKafka) -> None:
    """Ten records in each of three partitions."""
    create_topics(apache_kafka.bootstrap_servers, NewTopic(TOPIC, 3, 1))
    now_ms = int(time.time() * 1000)
    with sync.Producer(bootstrap_servers=apache_kafka.bootstrap_servers) as producer:
        for number in range(30):
            producer.send(
                TOPIC, b"order %d" % number, partition=number % 3, timestamp_ms=now_ms + number
            )


@pytest.mark.long
async def test_the_page_shows_a_cluster_of_apache_kafka(apache_kafka):
    bootstrap = apache_kafka.bootstrap_servers
    async with Consumer(
        TOPIC, group_id="ui", bootstrap_servers=bootstrap, auto_offset_reset="earliest"
    ) as consumer:
        await consumer.commit(await consumer.getone())
    async with open_page(bootstrap) as page:
        cluster = await page.get("/api/cluster")
        assert (cluster["is_minikafka"], cluster["controller_id"]) == (False, 1)
        async with asyncio.timeout(DEADLINE_S):
            while True:  # A slow broker has not reported the size of its logs yet.
                (row,) = [each for each in await page.get("/api/topics") if each["name"] == TOPIC]
                if row["size_bytes"] is not None:
                    break
                await asyncio.sleep(0.1)
        assert (row["partitions"], row["records"]) == (3, 30)
        assert row["size_bytes"] > 0
        topic = await page.get("/api/topics/ui-orders")
        assert [each["end_offset"] for each in topic["partitions"]] == [10, 10, 10]
        assert "segments" not in topic["partitions"][0]
        assert any(each["documentation"] for each in topic["configs"])
        found = await page.get("/api/topics/ui-orders/messages?limit=3")
        assert [each["value"]["text"] for each in found["messages"]] == [
            "order 27",
            "order 28",
            "order 29",
        ]
        group = await page.get("/api/groups/ui")
        assert (group["state"], sum(each["lag"] or 0 for each in group["partitions"])) == (
            "Empty",
            29,
        )
        assert {each["group_id"]: each["lag"] for each in await page.get("/api/groups")}["ui"] == 29
        groups = await page.get("/api/topics/ui-orders/groups")
        assert [(each["group_id"], each["lag"]) for each in groups] == [("ui", 29)]
        found = await page.get("/api/topics/ui-orders/messages?filter=order%2017")
        assert found["searched"] + found["unread"] == 30
        picture = await page.wait_for(
            "/api/picture?topic=ui-orders",
            lambda found: [each["end"] for each in found["partitions"]] == [10, 10, 10],
        )
        assert picture["partitions"][0]["replicas"] == [
            {"node": 1, "is_in_sync": True, "log": None}
        ]
        await page.wait_for(
            "/api/picture/groups?topic=ui-orders",
            lambda found: "ui" in [each["group_id"] for each in found["groups"]],
        )
        body = {"name": "from-ui", "partitions": 1}
        assert (await page.request("POST", "/api/topics", body)).status == 200
        record = {"value": {"text": "hello"}}
        written = await page.request("POST", "/api/topics/from-ui/messages", record)
        assert written == (200, {"partition": 0, "offset": 0, "leader_epoch": 0})
        assert (await page.request("DELETE", "/api/topics/from-ui")).status == 200


async def test_the_page_resends_dead_letters(apache_kafka):
    shop = new_shop(apache_kafka.bootstrap_servers)
    shop.fail([b"a", b"b"])
    async with open_page(shop.servers) as page:
        answer = await page.request("POST", f"/api/topics/{shop.dead}/resend", {"offset": 1})
        assert (answer[0], answer[1]["resent"], answer[1]["already_resent"]) == (200, 1, 0)
        found = await page.get(f"/api/topics/{shop.dead}/messages")
    assert [each["dead_letter"]["is_resent"] for each in found["messages"]] == [False, True]


async def test_a_group_with_the_newer_protocol_is_shown_with_its_members(apache_kafka):
    options = {
        "bootstrap.servers": apache_kafka.bootstrap_servers,
        "group.id": "newer",
        "group.protocol": "consumer",
        "auto.offset.reset": "earliest",
    }
    apache_kafka.set_feature("group.version", 1)
    consumer = ConfluentConsumer(options)
    consumer.subscribe([TOPIC])
    try:
        record = await asyncio.to_thread(consumer.poll, DEADLINE_S)
        assert record is not None
        assert record.error() is None
        await asyncio.to_thread(partial(consumer.commit, record, asynchronous=False))
        async with open_page(apache_kafka.bootstrap_servers) as page:
            group = await page.get("/api/groups/newer")
            assert (group["type"], len(group["members"])) == ("consumer", 1)
            assert 9 in [each["lag"] for each in group["partitions"]]
    finally:
        await asyncio.to_thread(consumer.close)
        apache_kafka.set_feature("group.version", 0)

"""Events and movements of a real node, as the page receives them."""

import asyncio
from contextlib import aclosing
from types import SimpleNamespace
from typing import Any
from unittest.mock import AsyncMock

import pytest

from minikafka import AdminClient, NewTopic, Producer, TopicPartition
from minikafka.protocol.control import Movement, Movements, NodeEvent
from minikafka.ui import answers, live, reading
from minikafka.ui.health import HealthReader
from minikafka.ui.live import LiveReader
from minikafka.ui.reading import ClusterReader
from minikafka.ui.source import find_source, url_of

from ..support.agreement import Cluster
from ..support.waiting import DEADLINE_MS, DEADLINE_S
from .pages import values_of


async def test_a_decision_is_an_event_with_its_source(page, shared_broker):
    async with AdminClient(bootstrap_servers=shared_broker.bootstrap_servers) as admin:
        await admin.create_topics([NewTopic("decided", 1, 1)])
    async with asyncio.timeout(DEADLINE_S), page.session.get("/api/events") as response:
        async for found in values_of(response):  # The first ones may lack those of a slow node.
            if events := [each for each in found["events"] if "decided" in each["text"]]:
                break
    (event,) = events
    assert event["text"] == "topic decided was created with 1 partition and replication factor 1"
    assert (event["node"], event["level"], event["chapter"]) == (1, "info", 10)
    async with page.session.get(event["source"]["url"]) as response:
        text = await response.text()
    assert f'id="L{event["source"]["line"]}"><code>def create_topic(' in text


async def test_an_event_that_arrives_late_is_not_lost(monkeypatch):
    answers = [
        [NodeEvent(node, 1, time_ms, "info", "controller", "elected", "broker/node/node.py", 1)]
        for node, time_ms in ((1, 2000), (2, 1000))
    ]
    reader = SimpleNamespace(read=AsyncMock(side_effect=answers), close=AsyncMock())
    monkeypatch.setattr(live, "NodeEventReader", lambda cluster, on_problem: reader)
    cluster = SimpleNamespace(connect=AsyncMock(return_value=(None, None)))
    async with aclosing(LiveReader(cluster, None).events()) as events:
        assert [(await anext(events))["events"][0]["node"] for _ in answers] == [1, 2]


async def test_a_record_moves_through_the_partition(page, shared_broker):
    async with AdminClient(bootstrap_servers=shared_broker.bootstrap_servers) as admin:
        await admin.create_topics([NewTopic("moving", 1, 1)])
    async with (
        asyncio.timeout(DEADLINE_S),
        page.session.get("/api/topics/moving/partitions/0/live") as response,
        Producer(bootstrap_servers=shared_broker.bootstrap_servers) as producer,
    ):
        states = values_of(response)
        first = await anext(states)
        assert (first["leader"], first["isr"], first["ends"]) == (1, [1], {"1": 0})
        await producer.send_and_wait("moving", b"x")
        async for state in states:
            if state["watermark"] == 1:
                break
    assert (state["ends"], state["flushed"]) == ({"1": 1}, 1)
    async with page.session.get("/api/topics/moving/partitions/0/live") as response:
        first = await anext(values_of(response))
    assert first["ends"] == {"1": 1}, "a new page begins with the present, not with the past"


async def test_deleted_records_are_a_state_although_no_end_moves(page, shared_broker):
    path = "/api/topics/shortened"
    assert (await page.request("POST", "/api/topics", {"name": "shortened"})).status == 200
    for _ in range(2):
        await page.request("POST", f"{path}/messages", {"partition": 0})
    async with (
        asyncio.timeout(DEADLINE_S),
        page.session.get(f"{path}/partitions/0/live") as response,
        AdminClient(bootstrap_servers=shared_broker.bootstrap_servers) as admin,
    ):
        states = values_of(response)
        first = await anext(states)
        assert (first["start"], first["epochs"]) == (0, [[0, 0]])
        await admin.delete_records({TopicPartition("shortened", 0): 1})
        async for state in states:
            if state["start"]:
                break
    assert (state["start"], state["ends"]) == (1, {"1": 2})


async def test_a_state_has_the_acks_of_the_writes_to_its_partition_and_topic(page):
    async def writes(index: int) -> list[dict[str, Any]]:
        async with page.session.get(f"{path}/partitions/{index}/live") as response:
            return (await anext(values_of(response)))["writes"]

    path, topic = "/api/topics/written", {"name": "written", "partitions": 2}
    assert (await page.request("POST", "/api/topics", topic)).status == 200
    for acks in ({"acks": 1}, {"acks": "all"}, {}):
        await page.request("POST", f"{path}/messages", {"partition": 1, **acks})
    assert await writes(0) == []
    assert await writes(1) == [
        {"offset": 0, "epoch": 0, "is_early": True},
        {"offset": 1, "epoch": 0, "is_early": False},
        {"offset": 2, "epoch": 0, "is_early": False},
    ]
    assert (await page.request("DELETE", path)).status == 200
    assert (await page.request("POST", "/api/topics", topic)).status == 200
    assert await writes(1) == []


async def test_the_stream_of_a_deleted_topic_ends(page):
    path = "/api/topics/ended"
    assert (await page.request("POST", "/api/topics", {"name": "ended"})).status == 200
    async with (
        asyncio.timeout(DEADLINE_S),
        page.session.get(f"{path}/partitions/0/live") as response,
    ):
        states = values_of(response)
        await anext(states)
        assert (await page.request("DELETE", path)).status == 200
        assert {state["leader"] async for state in states} <= {1}
    status, value = await page.request("GET", f"{path}/partitions/0/live")
    assert (status, value["error"]) == (404, "the cluster has no topic 'ended'")


async def test_a_topic_that_is_created_again_has_another_id(page):
    async def first_state() -> dict[str, Any]:
        async with page.session.get(f"{path}/partitions/0/live") as response:
            return await anext(values_of(response))

    path = "/api/topics/returned"
    assert (await page.request("POST", "/api/topics", {"name": "returned"})).status == 200
    before = await first_state()
    assert before["topic_id"] == (await page.get(path))["topic_id"]
    assert (await page.request("DELETE", path)).status == 200
    assert (await page.request("POST", "/api/topics", {"name": "returned"})).status == 200
    assert (await first_state())["topic_id"] != before["topic_id"]


async def test_a_topic_that_is_created_again_does_not_lose_records(monkeypatch):
    monkeypatch.setattr(live, "MOVEMENTS_POLL_S", 0)
    topic = SimpleNamespace(id=b"1" * 16)
    answers = [
        Movements(number, 1, 0, (1,), (Movement(number, 0, *[end] * 4, (), 0, False),))
        for number, end in enumerate([2, 0, 0])
    ]
    partition = SimpleNamespace(
        leader=1,
        leader_epoch=0,
        replicas=(1,),
        in_sync_replicas=(1,),
        movements=AsyncMock(side_effect=answers),
    )
    cluster = SimpleNamespace(
        connect=AsyncMock(return_value=(SimpleNamespace(topics={"orders": topic}), None)),
        find_partition=AsyncMock(return_value=partition),
        forget_leaders=lambda: setattr(topic, "id", b"2" * 16),  # New metadata have the new id.
    )
    async with aclosing(LiveReader(cluster, None).movements("orders", 0)) as states:
        found = [await anext(states) for _ in range(2)]
    assert [state["topic_id"][:2] for state in found] == ["31", "32"]
    assert [state["watermark"] for state in found] == [2, 0]


@pytest.mark.slow
async def test_one_node_is_enough_for_the_page(monkeypatch):
    monkeypatch.setattr(answers, "MAX_AGE_S", 0)
    monkeypatch.setattr(reading, "REQUEST_TIMEOUT_MS", DEADLINE_MS)
    async with Cluster(nodes=3) as cluster:
        cluster.create_topic("orders", 1, replicas=3)
        reader = ClusterReader(cluster.bootstrap_servers)
        health = HealthReader(reader)
        try:
            await health.describe_cluster()
            partition = await reader.find_partition("orders", 0)
            for node_id in {1, 2, 3} - {partition.leader}:
                cluster.brokers[node_id].pause()
            for _ in range(5):
                async with asyncio.timeout(DEADLINE_S / 2):
                    assert (await health.describe_cluster())["is_reachable"]
        finally:
            health.close()
            await reader.close()


async def test_a_missing_partition_is_an_error(page):
    status, value = await page.request("GET", "/api/topics/nowhere/partitions/0/live")
    assert (status, value["error"]) == (404, "the cluster has no topic 'nowhere'")


def test_only_source_files_are_shown():
    assert find_source("broker/node/node.py") is not None
    assert url_of("broker/node/node.py", 7) == "/source/broker/node/node.py#L7"
    for file in (
        "cli/main.py",
        "../etc/passwd",
        "/etc/passwd",
        "broker/../pyproject.toml",
        "broker",
        "broker/\0.py",
        f"broker/{'x' * 300}.py",
    ):
        assert find_source(file) is None

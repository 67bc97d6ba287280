"""The answers of the web UI about a real node, and to requests that it refuses."""

import asyncio
import gc
import socket
from contextlib import suppress
from unittest.mock import AsyncMock, Mock

import pytest

from minikafka import AdminClient, NewTopic, Producer, TopicPartition
from minikafka.client.errors import KafkaError, KafkaTimeout
from minikafka.testing.ports import ReservedPorts
from minikafka.ui import answers, reading, server

from ..transport.scripted_broker import API_VERSIONS, SILENCE, ScriptedBroker
from .pages import open_page


async def test_the_page_may_only_run_its_own_scripts(page):
    async with page.session.get("/") as response:
        policy = response.headers["Content-Security-Policy"]
        assert response.headers["X-Content-Type-Options"] == "nosniff"
        assert response.content_type == "text/html"
        assert "default-src 'none'; script-src 'self';" in policy
        assert "unsafe" not in policy


async def test_the_cluster_and_its_topics_are_described(page, shared_broker):
    bootstrap = shared_broker.bootstrap_servers
    async with AdminClient(bootstrap_servers=bootstrap) as admin:
        await admin.create_topics([NewTopic("shown", 2, 1, {"retention.ms": "1000"})])
    async with Producer(bootstrap_servers=bootstrap) as producer:
        for number in range(3):
            await producer.send_and_wait("shown", b"%d" % number, partition=number % 2)

    cluster = await page.get("/api/cluster")
    (node,) = cluster["nodes"]
    assert (node["id"], node["port"], node["state"]) == (1, shared_broker.port, "running")
    assert (cluster["controller_id"], cluster["is_minikafka"], cluster["problems"]) == (1, True, [])

    (row,) = [each for each in await page.get("/api/topics") if each["name"] == "shown"]
    assert (row["partitions"], row["records"], row["under_replicated"]) == (2, 3, 0)
    assert row["size_bytes"] > 0

    topic = await page.get("/api/topics/shown")
    assert [each["end_offset"] for each in topic["partitions"]] == [2, 1]
    assert topic["partitions"][0]["segments"][0]["next_offset"] == 2
    (retention,) = [each for each in topic["configs"] if each["name"] == "retention.ms"]
    assert (retention["value"], retention["source"]) == ("1000", "dynamic topic config")
    assert retention["documentation"]


async def test_each_group_has_its_lag(page, shared_broker):
    bootstrap = shared_broker.bootstrap_servers
    async with AdminClient(bootstrap_servers=bootstrap) as admin:
        await admin.create_topics([NewTopic("behind", 2, 1), NewTopic("gone", 1, 1)])
        async with Producer(bootstrap_servers=bootstrap) as producer:
            for number in range(5):
                await producer.send_and_wait("behind", b"x", partition=number % 2)
        offsets = {TopicPartition("behind", 0): 1, TopicPartition("behind", 1): 2}
        await admin.alter_group_offsets("slow", offsets)
        await admin.alter_group_offsets("stranded", {TopicPartition("gone", 0): 0})
        await admin.delete_topics(["gone"])
    lags = {each["group_id"]: each["lag"] for each in await page.get("/api/groups")}
    assert lags["slow"] == 2
    assert lags.get("stranded") is None


async def test_a_topic_has_its_groups_with_their_lag_in_it(page, shared_broker):
    bootstrap = shared_broker.bootstrap_servers
    first, second = TopicPartition("lag-1", 0), TopicPartition("lag-2", 0)
    async with AdminClient(bootstrap_servers=bootstrap) as admin:
        await admin.create_topics([NewTopic(first.topic, 1, 1), NewTopic(second.topic, 1, 1)])
        async with Producer(bootstrap_servers=bootstrap) as producer:
            for name in (first, second):
                await producer.send_many(name.topic, [b"x"] * 3)
        await admin.alter_group_offsets("both", {first: 1, second: 0})
        await admin.alter_group_offsets("other", {second: 0})
    groups = await page.get("/api/topics/lag-1/groups")
    assert [(each["group_id"], each["lag"]) for each in groups] == [("both", 2)]


async def test_errors_are_sentences(page):
    assert await page.request("GET", "/api/topics/missing") == (
        404,
        {"error": "the cluster has no topic 'missing'", "code": "UNKNOWN_TOPIC_OR_PARTITION"},
    )
    status, value = await page.request("GET", "/api/configs/broker/one")
    assert (status, value) == (400, {"error": "the id of a broker is a number, not 'one'"})


async def test_a_stopped_node_is_known_by_its_replicas(monkeypatch):
    topics = {"orders": Mock(partitions=[Mock(replicas=(1, 2))])}
    reader = reading.ClusterReader("127.0.0.1:1")
    monkeypatch.setattr(reader, "fresh", AsyncMock(return_value=Mock(topics=topics)))
    await reader.require_node(2)
    with pytest.raises(KafkaError, match="has no node 3"):
        await reader.require_node(3)


async def test_other_websites_get_nothing(page):
    for headers in ({"Host": "shop.example"}, {"Origin": "http://shop.example"}):
        status, value = await page.request("GET", "/api/cluster", **headers)
        assert status == 403
        assert "shop.example" in value["error"]


async def test_an_error_names_the_node_that_sends_no_metrics(monkeypatch):
    monkeypatch.setattr(server, "METRICS_TIMEOUT_S", 0.1)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        address = f"127.0.0.1:{silent.getsockname()[1]}"
        async with open_page(address, metrics_address=address) as page:
            status, value = await page.request("GET", "/metrics")
    assert (status, value) == (503, {"error": f"the node at {address} sends no metrics"})


async def test_the_page_waits_for_a_cluster(open_ui):
    closed = ReservedPorts(1)
    page = await open_ui(f"127.0.0.1:{closed.numbers[0]}")
    cluster = await page.get("/api/cluster")
    assert (cluster["is_reachable"], cluster["nodes"]) == (False, [])
    assert "no broker answers" in cluster["problems"][0]
    status, _ = await page.request("GET", "/api/topics")
    assert status == 503


async def test_pages_share_the_attempt_to_connect(open_ui, monkeypatch):
    monkeypatch.setattr(reading, "REQUEST_TIMEOUT_MS", 500)
    async with ScriptedBroker({API_VERSIONS: lambda _: SILENCE}) as broker:
        page = await open_ui(f"127.0.0.1:{broker.port}")
        found = await asyncio.gather(*(page.request("GET", "/api/topics") for _ in range(5)))
        assert [each.status for each in found] == [503] * 5
        assert len(broker.requests) == 1


async def test_a_node_that_was_slow_once_gets_the_full_time_again(page, monkeypatch):
    monkeypatch.setattr(reading, "PART_TIMEOUT_S", 1.5)
    monkeypatch.setattr(reading, "SHORT_TIMEOUT_S", 0.4)
    monkeypatch.setattr(reading, "SILENT_S", 0.5, raising=False)
    monkeypatch.setattr(answers, "MAX_AGE_S", 0.1)
    monkeypatch.setattr(answers, "MIN_AGE_S", 0.1)
    describe, delays_s = AdminClient.describe_log_dirs, [3.0]

    async def describe_slowly(*arguments):
        await asyncio.sleep(delays_s.pop() if delays_s else reading.SHORT_TIMEOUT_S + 0.1)
        return await describe(*arguments)

    monkeypatch.setattr(AdminClient, "describe_log_dirs", describe_slowly)
    async with AdminClient(bootstrap_servers=(await page.get("/api/cluster"))["name"]) as admin:
        await admin.create_topics([NewTopic("sized", 1, 1)])
    await page.wait_for(
        "/api/topics/sized", lambda found: found["partitions"][0]["size_bytes"] is not None
    )


async def test_a_page_that_closes_before_the_cluster_answers_causes_no_error(monkeypatch, caplog):
    monkeypatch.setattr(reading, "REQUEST_TIMEOUT_MS", 500)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        reader = reading.ClusterReader(f"127.0.0.1:{silent.getsockname()[1]}")
        with suppress(TimeoutError):
            async with asyncio.timeout(0.1):
                await reader.connect()
        with suppress(KafkaTimeout):
            await reader.connect()  # The first attempt has ended with its page.
        gc.collect()
        await reader.close()
    assert "never retrieved" not in caplog.text

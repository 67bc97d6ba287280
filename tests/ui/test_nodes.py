"""The buttons that kill, pause and start nodes."""

import asyncio
from collections.abc import Callable
from typing import Any

import pytest

from minikafka import AdminClient, NewTopic, TopicPartition
from minikafka.testing import cluster_server
from minikafka.ui import answers

from ..support.agreement import Cluster, create_topics
from .pages import open_page

pytestmark = pytest.mark.slow


def has_second_node(state: str) -> Callable[[Any], bool]:
    """Return the condition that the page shows node 2 in this state."""
    return lambda found: found["nodes"][1]["state"] == state


async def test_nodes_of_a_local_cluster_can_fail_and_return():
    async with Cluster(nodes=2) as cluster:
        with cluster_server.serve(cluster) as url:
            async with open_page(cluster.bootstrap_servers, url) as page:
                node = (await page.get("/api/cluster"))["nodes"][1]
                assert (node["is_ours"], node["pid"]) == (True, cluster.brokers[2].pid)
                for action, state in (
                    ("pause", "paused"),
                    ("resume", "running"),
                    ("kill", "unavailable"),
                    ("start", "running"),
                ):
                    assert await page.request("POST", f"/api/nodes/2/{action}") == (200, {"id": 2})
                    await page.wait_for("/api/cluster", has_second_node(state))


async def test_a_node_is_added_and_a_link_is_cut():
    async with Cluster(nodes=2) as cluster:
        with cluster_server.serve(cluster) as url:
            async with open_page(cluster.bootstrap_servers, url) as page:
                assert await page.request("POST", "/api/nodes", {}) == (200, {"id": 3})
                found = await page.wait_for("/api/cluster", lambda found: len(found["nodes"]) == 3)
                assert [(each["id"], each["is_ours"]) for each in found["nodes"]] == [
                    (1, True),
                    (2, True),
                    (3, True),
                ]
                for is_cut, links in ((True, [[1, 3]]), (False, [])):
                    link = {"from": 3, "to": 1, "is_cut": is_cut}
                    assert await page.request("POST", "/api/links", link) == (200, link)
                    assert (await page.get("/api/cluster"))["links"] == links
                for link, reason in (
                    ({"from": 1, "to": 4, "is_cut": True}, "nodes of the cluster: 1, 2, 3"),
                    ({"from": 1, "to": 2}, "the body must be like"),
                ):
                    status, value = await page.request("POST", "/api/links", link)
                    assert (status, reason in value["error"]) == (400, True)


async def test_a_node_that_others_do_not_reach_loses_its_partitions():
    async with Cluster("-c", "broker.session.timeout.ms=2000") as cluster:
        with cluster_server.serve(cluster) as url:
            async with open_page(cluster.bootstrap_servers, url) as page:
                body = {"name": "spread", "partitions": 3, "replication_factor": 3}
                assert (await page.request("POST", "/api/topics", body)).status == 200
                for other in (2, 3):
                    link = {"from": 1, "to": other, "is_cut": True}
                    assert (await page.request("POST", "/api/links", link)).status == 200
                await page.wait_for(
                    "/api/topics/spread",
                    lambda found: {each["leader"] for each in found["partitions"]} <= {2, 3},
                )
                await page.wait_for("/api/cluster", lambda found: not found["nodes"][0]["leads"])


async def test_frozen_nodes_do_not_delay_a_record():
    async with Cluster(nodes=3) as cluster:
        with cluster_server.serve(cluster) as url:
            async with open_page(cluster.bootstrap_servers, url) as page:
                body = {"name": "steady", "partitions": 1, "replication_factor": 3}
                assert (await page.request("POST", "/api/topics", body)).status == 200
                partitions = (await page.get("/api/topics/steady"))["partitions"]
                for node_id in {1, 2, 3} - {partitions[0]["leader"]}:
                    cluster.brokers[node_id].pause()
                answer = await page.request("POST", "/api/topics/steady/messages", {"acks": 1})
                assert answer == (200, {"partition": 0, "offset": 0, "leader_epoch": 0})


async def test_records_are_shown_without_the_bootstrap_server():
    async with (
        Cluster(nodes=3) as cluster,
        open_page(cluster.brokers[1].bootstrap_servers) as page,
    ):
        body = {"name": "safe", "partitions": 1, "replication_factor": 3}
        assert (await page.request("POST", "/api/topics", body)).status == 200
        assert (await page.request("POST", "/api/topics/safe/messages", {})).status == 200
        cluster.brokers[1].kill()
        await page.wait_for(
            "/api/topics/safe", lambda found: found["partitions"][0]["leader"] not in (None, 1)
        )
        # The new leader learns the high watermark from the other follower.
        await page.wait_for("/api/topics/safe/messages", lambda found: len(found["messages"]) == 1)


async def test_a_topic_has_the_last_known_offsets_of_a_frozen_leader():
    async with (
        Cluster(nodes=3) as cluster,
        open_page(cluster.brokers[1].bootstrap_servers) as page,
    ):
        body, kept = {"name": "kept", "partitions": 3, "replication_factor": 1}, [("kept", 0)]
        assert (await page.request("POST", "/api/topics", body)).status == 200
        await page.wait_for(
            "/api/topics", lambda found: [(each["name"], each["records"]) for each in found] == kept
        )
        cluster.brokers[2].pause()
        partitions = (await page.get("/api/topics/kept"))["partitions"]
        assert [each["end_offset"] for each in partitions] == [0, 0, 0]


async def test_groups_stay_in_the_list_while_their_coordinator_is_frozen(monkeypatch):
    monkeypatch.setattr(answers, "MIN_AGE_S", 0)
    monkeypatch.setattr(answers, "MAX_AGE_S", 0)
    async with (
        Cluster(nodes=3) as cluster,
        open_page(cluster.bootstrap_servers) as page,
        AdminClient(bootstrap_servers=cluster.bootstrap_servers) as admin,
    ):
        await asyncio.to_thread(cluster.create_topic, "read", 1, replicas=3)
        await admin.alter_group_offsets("readers", {TopicPartition("read", 0): 0})
        await page.wait_for(
            "/api/groups", lambda found: [each["group_id"] for each in found] == ["readers"]
        )
        coordinator = (await page.get("/api/groups/readers"))["coordinator_id"]
        cluster.brokers[coordinator].pause()
        assert [each["group_id"] for each in await page.get("/api/groups")] == ["readers"]


async def test_a_removed_node_is_forgotten():
    async with (
        Cluster(nodes=4) as cluster,
        open_page(cluster.brokers[1].bootstrap_servers) as page,
        AdminClient(bootstrap_servers=cluster.bootstrap_servers) as admin,
    ):
        await page.wait_for("/api/cluster", lambda found: len(found["nodes"]) == 4)
        cluster.brokers[4].stop()
        found = await admin.describe_cluster(include_fenced_brokers=True)
        assert [each.id for each in found.brokers] == [1, 2, 3, 4]
        await admin.unregister_broker(4)
        found = await page.wait_for("/api/cluster", lambda found: len(found["nodes"]) == 3)
        assert found["problems"] == []


async def test_other_nodes_cannot_be_controlled(page):
    assert not (await page.get("/api/cluster"))["nodes"][0]["is_ours"]
    link = {"from": 1, "to": 2, "is_cut": True}
    for path, body in (("/api/nodes", {}), ("/api/nodes/1/kill", {}), ("/api/links", link)):
        status, value = await page.request("POST", path, body)
        assert (status, "`minikafka cluster --ui`" in value["error"]) == (400, True)
    assert (await page.get("/api/cluster"))["links"] == []


async def test_new_replicas_of_a_reassignment_are_not_under_replicated():
    async with (
        Cluster(nodes=3) as cluster,
        open_page(cluster.bootstrap_servers) as page,
        AdminClient(bootstrap_servers=cluster.bootstrap_servers) as admin,
    ):
        controller = (await admin.describe_quorum()).leader_id
        failed = controller % 3 + 1
        assignments = {"behind": [controller, failed], "moving": [controller]}
        topics = [NewTopic(name, replica_assignments={0: ids}) for name, ids in assignments.items()]
        await asyncio.to_thread(create_topics, cluster.bootstrap_servers, *topics)
        cluster.brokers[failed].kill()
        await admin.alter_partition_reassignments(
            {TopicPartition("moving", 0): [controller, failed]}
        )
        problem = "partitions with replicas that are not in sync: 1 (behind-0)"
        await page.wait_for("/api/cluster", lambda found: found["problems"] == [problem])
        counts = {"behind": 1, "moving": 0}
        await page.wait_for(
            "/api/topics",
            lambda found: {each["name"]: each["under_replicated"] for each in found} == counts,
        )

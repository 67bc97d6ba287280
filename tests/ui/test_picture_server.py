"""What the server reports for the picture of the cluster, and the limits of its experiments."""

from collections.abc import AsyncIterator, Iterator

import pytest

from minikafka import AdminClient, Consumer, NewTopic, Producer, TopicPartition
from minikafka.client.cluster import Partition
from minikafka.testing import cluster_server
from minikafka.ui import reading
from minikafka.ui.experiments import MAX_MEMBERS
from minikafka.ui.guard import TOKEN_HEADER
from minikafka.ui.nodes import FOREIGN

from ..support.agreement import Cluster
from .pages import Page, open_page

pytestmark = pytest.mark.slow

EXPERIMENT = "/api/experiment"
START, MEMBERS = f"{EXPERIMENT}/start/keys", f"{EXPERIMENT}/members"


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster(nodes=1) as cluster:
        yield cluster


@pytest.fixture
async def admin(cluster: Cluster) -> AsyncIterator[AdminClient]:
    """A client of a cluster whose only topic is `orders`, with a segment for each record."""
    async with AdminClient(bootstrap_servers=cluster.bootstrap_servers) as admin:
        await admin.create_topics([NewTopic("orders", 14, 1, {"segment.bytes": "100"})])
        yield admin
        await admin.delete_topics(await admin.list_topics())


@pytest.fixture
async def page(cluster: Cluster, admin: AdminClient, patience: None) -> AsyncIterator[Page]:
    with cluster_server.serve(cluster) as url:
        async with open_page(cluster.bootstrap_servers, url) as page:
            yield page


async def test_a_long_log_has_its_oldest_and_its_newest_segments(page, cluster):
    async with Producer(bootstrap_servers=cluster.bootstrap_servers) as producer:
        for _ in range(5):
            await producer.send_and_wait("orders", b"apples", partition=0)
    log = (await page.get("/api/picture"))["partitions"][0]["replicas"][0]["log"]
    assert ([each["from"] for each in log["segments"]], log["left_out"]) == ([0, 3, 4], 2)


async def test_segments_are_read_from_the_node_of_the_replica(page, monkeypatch):
    """By default they come from the leader, which would hide that a follower is behind."""
    asked, segments = set(), Partition.segments

    async def record(partition, replica=None):
        asked.add(replica)
        return await segments(partition, replica)

    monkeypatch.setattr(Partition, "segments", record)
    await page.get("/api/picture")
    assert asked == {1}


async def test_the_selection_of_partitions(page, admin):
    await admin.alter_group_offsets("audit", {TopicPartition("orders", 0): 0})
    last = await page.get("/api/picture?page=9&topic=deleted")
    assert [each["index"] for each in last["partitions"]] == [12, 13]
    assert (last["page"], last["total"], last["topics"]) == (1, 14, ["orders"])
    found = await page.get("/api/picture?internal=true")
    assert found["topics"] == ["orders", "__consumer_offsets"]
    assert (await page.get("/api/picture?node=7"))["partitions"] == []
    error = {"error": "page must be a number from 0, not '-1'"}
    assert await page.request("GET", "/api/picture?page=-1") == (400, error)


async def test_a_group_with_members_comes_first_even_without_commits(
    page, admin, cluster, monkeypatch
):
    monkeypatch.setattr(reading, "GROUPS_PER_REQUEST", 2)
    for name, index in zip("abcdef", (13, 0, 0, 0, 0, 0), strict=True):
        await admin.alter_group_offsets(name, {TopicPartition("orders", index): 0})
    options = {"bootstrap_servers": cluster.bootstrap_servers, "enable_auto_commit": False}
    async with Consumer("orders", group_id="new", **options) as member:
        while not member.assignment():
            await member.getmany(timeout_ms=50)
        found = await page.get("/api/picture/groups")
    assert [each["group_id"] for each in found["groups"]] == ["new", "b", "c", "d"]
    assert found["left_out"] == 2


async def test_an_experiment_needs_the_token_and_nodes_of_its_own(page, cluster, open_ui):
    for method, path in (("POST", START), ("POST", MEMBERS), ("DELETE", EXPERIMENT)):
        assert (await page.request(method, path, **{TOKEN_HEADER: ""})).status == 403
    other = await open_ui(cluster.bootstrap_servers)
    assert await other.request("POST", START) == (400, {"error": FOREIGN})


async def test_the_members_are_limited(page):
    async def refusal(method: str) -> str:
        return (await page.request(method, MEMBERS)).value.get("error", "")

    assert await refusal("POST") == "no experiment is running: start one first"
    await page.request("POST", START)
    assert await refusal("DELETE") == ""
    assert await refusal("DELETE") == "the experiment has no member to stop"
    assert [await refusal("POST") for _ in range(MAX_MEMBERS)] == [""] * MAX_MEMBERS
    assert await refusal("POST") == "an experiment has at most 6 members"
    assert await page.request("DELETE", EXPERIMENT) == (200, {"kind": None})


async def test_an_experiment_deletes_only_what_it_has_created(page, admin):
    topic = (await page.request("POST", START, {"topic": "orders"})).value["topic"]
    await admin.delete_topics([topic])
    await admin.create_topics([NewTopic(topic, 1, 1)])
    assert await page.request("DELETE", EXPERIMENT, {"topic": "orders"}) == (200, {"kind": None})
    assert await admin.list_topics() == ["orders", topic]

"""What the server reports for the picture of the cluster, and its experiment and Flow."""

from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from unittest.mock import AsyncMock

import pytest

from minikafka import AdminClient, Consumer, NewTopic, Producer, TopicPartition
from minikafka.client.cluster import Partition
from minikafka.client.errors import KafkaTimeout
from minikafka.testing import cluster_server
from minikafka.ui import groups, picture
from minikafka.ui.guard import TOKEN_HEADER
from minikafka.ui.nodes import FOREIGN

from ..support.agreement import Cluster
from .pages import Page, open_page

pytestmark = pytest.mark.slow

EXPERIMENT = "/api/experiment"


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
    monkeypatch.setattr(groups, "GROUPS_PER_REQUEST", 2)
    for name, index in zip("abcdef", (13, 0, 0, 0, 0, 0), strict=True):
        await admin.alter_group_offsets(name, {TopicPartition("orders", index): 0})
    options = {"bootstrap_servers": cluster.bootstrap_servers, "enable_auto_commit": False}
    async with Consumer("orders", group_id="new", **options) as member:
        while not member.assignment():
            await member.getmany(timeout_ms=50)
        found = await page.get("/api/picture/groups")
    assert [each["group_id"] for each in found["groups"]] == ["new", "b", "c", "d"]
    assert found["left_out"] == 2


async def test_a_group_stays_while_its_coordinator_does_not_answer(page, admin, monkeypatch):
    async def drawn() -> list[tuple[str, bool]]:
        await page.request("DELETE", EXPERIMENT)  # After a change, the server asks again.
        groups = (await page.get("/api/picture/groups"))["groups"]
        return [(each["group_id"], "is_old" in each) for each in groups]

    await admin.alter_group_offsets("steady", {TopicPartition("orders", 0): 0})
    assert await drawn() == [("steady", False)]
    with monkeypatch.context() as patch:
        patch.setattr(AdminClient, "list_groups", AsyncMock(return_value=[]))
        patch.setattr(picture, "find_group", AsyncMock(side_effect=KafkaTimeout("no answer")))
        assert await drawn() == [("steady", True)]
    await admin.delete_groups(["steady"])
    assert await drawn() == []


async def test_an_experiment_needs_the_token_and_nodes_of_its_own(page, cluster, open_ui):
    for method in ("POST", "DELETE"):
        assert (await page.request(method, EXPERIMENT, **{TOKEN_HEADER: ""})).status == 403
    other = await open_ui(cluster.bootstrap_servers)
    assert await other.request("POST", EXPERIMENT) == (400, {"error": FOREIGN})


async def test_a_second_start_keeps_the_experiment_and_its_end_leaves_nothing(page, admin):
    first = await page.request("POST", EXPERIMENT)
    assert await page.request("POST", EXPERIMENT) == first
    assert await page.request("DELETE", EXPERIMENT) == (200, {"topic": None})
    assert await admin.list_topics() == ["orders"]
    assert not [each for each in await admin.list_groups() if each.group_id.startswith("billing")]


@asynccontextmanager
async def open_transaction(cluster: Cluster, topic: str) -> AsyncIterator[None]:
    """Keep a transaction open, with a record in partition 0 of the topic."""
    servers = cluster.bootstrap_servers
    async with Producer(bootstrap_servers=servers, transactional_id=topic) as producer:
        await producer.begin_transaction()
        await producer.send_and_wait(topic, b"undecided", partition=0)
        yield
        await producer.abort_transaction()


async def test_the_member_of_the_experiment_reads_past_an_open_transaction(page, cluster):
    def progress(found) -> list[tuple[int, int]]:
        rows = (group["partitions"][0] for group in found["groups"])
        return [(each["offset"], each["lag"]) for each in rows]

    topic = (await page.request("POST", EXPERIMENT)).value["topic"]
    async with open_transaction(cluster, topic):
        await page.request("POST", f"/api/topics/{topic}/messages", {"partition": 0})
        await page.wait_for(f"/api/picture/groups?topic={topic}", lambda e: progress(e) == [(2, 0)])
    assert (await page.request("DELETE", EXPERIMENT)).status == 200


async def test_flow_does_its_records_behind_an_open_transaction(page, cluster):
    async def wait_for(condition) -> dict:
        return (await page.wait_for("/api/flow", lambda found: condition(found["run"])))["run"]

    def is_finished(run) -> bool:
        ends = all(each["committed"] == each["end"] for each in run["partitions"])
        return ends and not run["unacknowledged"]

    topic = (await page.request("POST", "/api/flow/start")).value["run"]["topic"]
    async with open_transaction(cluster, topic):
        before = await wait_for(bool)
        await wait_for(lambda run: run["sent"] > before["sent"] + before["unacknowledged"] + 3)
        await page.request("POST", "/api/flow/rate", {"rate": 0})
        run = await wait_for(is_finished)
    assert (run["done"], run["twice"], run["lost"]) == (run["sent"], 0, 0)
    assert sum(each["committed"] for each in run["partitions"]) == run["sent"] + 1
    assert (await page.request("POST", "/api/flow/end")).status == 200


async def test_an_experiment_deletes_only_what_it_has_created(page, admin):
    topic = (await page.request("POST", EXPERIMENT, {"topic": "orders"})).value["topic"]
    await admin.delete_topics([topic])
    await admin.create_topics([NewTopic(topic, 1, 1)])
    assert await page.request("DELETE", EXPERIMENT, {"topic": "orders"}) == (200, {"topic": None})
    assert await admin.list_topics() == ["orders", topic]

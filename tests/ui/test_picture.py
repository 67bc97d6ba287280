"""The picture of the cluster in a real browser, compared with what the cluster reports."""

import re
from collections.abc import Iterator

import pytest
from playwright.sync_api import Page, expect

from minikafka import KafkaError, NewTopic, TopicPartition, sync
from minikafka.client.admin import ConfigChange, ConfigResource
from minikafka.sync import AdminClient, Consumer, Producer

from ..support.agreement import Cluster, create_topics
from ..support.waiting import DEADLINE_MS, block_until
from .browser import PROGRAM, Ui, start_ui

pytestmark = [
    pytest.mark.heavy,
    pytest.mark.skipif(PROGRAM is None, reason="Chromium is not installed"),
]

HTML = "<img src=x onerror=document.title='hacked'>"
ODD_NAMES = (".", "..", "", "$", "a/b?c#d %2F", "긴" * 5000)
REPLICAS = """(all) => all.map((each) => [
    Number(each.closest(".node").dataset.node),
    each.dataset.partition,
    each.querySelector(".duty").lastChild.data,
    [...each.querySelectorAll(".range")].map((range) => range.textContent.replace("\u2013", "-")),
])"""
ARROWS = """(lines) => lines.map((line) => [0, line.getTotalLength()].map((length) => {
    const { x, y } = line.getPointAtLength(length).matrixTransform(line.getScreenCTM());
    const box = document.elementFromPoint(x + (length ? 10 : -3), y)?.closest(".client, .leader");
    return box?.dataset.partition ?? box?.querySelector("b").textContent ?? "";
}))"""
"""The names of the boxes that each arrow touches on the screen."""


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster("-c", "log.retention.check.interval.ms=500", nodes=3) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def ui(cluster: Cluster) -> Iterator[Ui]:
    expect.set_options(timeout=DEADLINE_MS)
    with start_ui(cluster) as ui:
        yield ui


@pytest.fixture
def admin(cluster: Cluster) -> Iterator[AdminClient]:
    with AdminClient(bootstrap_servers=cluster.bootstrap_servers) as admin:
        yield admin


@pytest.fixture
def page(ui: Ui, cluster: Cluster, admin: AdminClient) -> Iterator[Page]:
    """The first page of a cluster whose only topic is `orders`, with small segments."""
    topic = NewTopic("orders", 3, 3, {"segment.bytes": "200"})
    create_topics(cluster.bootstrap_servers, topic)
    page = ui.open(viewport={"width": 1366, "height": 1400})
    page.set_default_timeout(DEADLINE_MS)
    errors = []
    page.on("pageerror", lambda error: errors.append(str(error)))
    # For a moment, the server may still report the topic of the previous test.
    ids = [admin.describe_topics(["orders"])[0].id.hex()] * 3
    url = f"{ui.url.partition('#')[0]}api/picture"
    block_until(lambda: [e["topic_id"] for e in page.request.get(url).json()["partitions"]] == ids)
    page.reload()
    yield page
    page.unroute_all(behavior="ignoreErrors")
    page.context.close()
    cluster.recover()
    admin.delete_topics(admin.list_topics())
    assert errors == []


def click(page: Page, name: str) -> None:
    page.get_by_role("button", name=name, exact=True).click()


def write(page: Page, key: str) -> None:
    page.get_by_label("Key").fill(key)
    with page.expect_response("**/messages"):
        page.keyboard.press("Enter")


def check_replicas(page: Page, cluster: Cluster, topic: str = "orders") -> None:
    """Wait until the running nodes are drawn with the roles and the segments that they report."""

    def label(first: int, end: int) -> str:
        if first == end:
            return f"next: {end}" if end else "empty"
        return str(first) if first == end - 1 else f"{first}-{end - 1}"

    def reported() -> list | None:
        try:
            view.refresh()
            return [
                [
                    broker.id,
                    f"{topic}-{each.index}",
                    "leader"
                    if each.is_leader
                    else "follower"
                    if each.is_in_sync
                    else "out of sync",
                    [label(one.base_offset, one.next_offset) for one in each.segments()],
                ]
                for broker in view.brokers
                for each in broker.topics[topic].partitions
            ]
        except KafkaError:  # The metadata still name a killed node.
            return None

    def drawn() -> list:
        return page.locator(".running .replica").evaluate_all(REPLICAS)

    with sync.Cluster(bootstrap_servers=cluster.bootstrap_servers) as view:
        block_until(lambda: drawn() == reported(), lambda: (drawn(), reported()))


def arrows(page: Page, kind: str) -> list[list[str]]:
    return sorted(page.locator(f".wire-{kind} .line").evaluate_all(ARROWS))


def shows_group(page: Page, admin: AdminClient, name: str, size: int) -> bool:
    """Return whether a group is stable with this size, and is drawn with its assignment."""
    group = admin.describe_groups([name])[name]
    pairs = [[f"{t}-{i}", each.client_id] for each in group.members for t, i in each.assignment]
    idle = [each.client_id for each in group.members if not each.assignment]
    return (
        (group.state, len(group.members)) == ("Stable", size)
        and arrows(page, "reads") == sorted(pairs)
        and page.locator(".idle b").all_text_contents() == idle
    )


def test_a_write_a_rolled_segment_and_retention(page, cluster, admin):
    write(page, "carol")
    check_replicas(page, cluster)
    assert arrows(page, "writes") == [["carol", "orders-2"]]
    expect(page.locator("[data-partition=orders-2] .active .mark")).to_have_text(["c"] * 3)
    write(page, "carol")
    write(page, "carol")
    expect(page.get_by_role("log")).to_contain_text("a new segment begins at offset 2")
    check_replicas(page, cluster)
    expect(page.locator(".others")).to_have_count(0)

    with Producer(bootstrap_servers=cluster.bootstrap_servers) as producer:
        producer.send_and_wait("orders", b"plums", partition=1)
    changes = [ConfigChange("retention.bytes", "1")]
    admin.incremental_alter_configs({ConfigResource.topic("orders"): changes})
    expect(page.get_by_role("log")).to_contain_text("deleted its segments before offset 2")
    expect(page.locator("[data-partition=orders-2] .range")).to_have_text(["2"] * 3)
    check_replicas(page, cluster)
    expect(page.locator(".others")).to_have_attribute("data-writes", "orders-1")


def test_a_record_that_is_stored_although_its_write_has_failed_is_ours(page):
    def lose_response(route):
        route.fetch()
        route.fulfill(status=503, json={"error": "no response"})

    expect(page.locator(".replica.leader")).to_have_count(3)
    page.route("**/messages", lose_response)
    write(page, "carol")
    expect(page.locator("[data-partition=orders-2] .mark")).to_have_text(["c"] * 3)
    expect(page.locator(".others")).to_have_count(0)


def test_a_rebalance_with_a_member_whose_client_id_is_html(page, cluster, admin):
    write(page, HTML)
    admin.alter_group_offsets(HTML, {TopicPartition("orders", index): 0 for index in range(3)})
    options = {"bootstrap_servers": cluster.bootstrap_servers, "group_id": HTML}
    options |= {"enable_auto_commit": False, "heartbeat_interval_ms": 200}

    def is_drawn(*members: Consumer) -> bool:
        for each in members:
            each.getmany(timeout_ms=50)
        return shows_group(page, admin, HTML, len(members))

    with Consumer("orders", client_id=HTML, **options) as first:
        block_until(lambda: is_drawn(first))
        with Consumer("orders", client_id="second", **options) as second:
            block_until(lambda: is_drawn(first, second))
            expect(page.get_by_role("log")).to_contain_text("has rebalanced, and has 2 members")
            expect(page.locator(".member .late")).to_have_text("lag 1")
            assert page.locator("img").count() == 0
            for width in (390, 1000):
                page.set_viewport_size({"width": width, "height": 800})
                assert page.evaluate("document.documentElement.scrollWidth") == width
    page.locator(".consumer-group a").click()
    expect(page.get_by_role("heading", level=1)).to_have_text(HTML)


def test_the_experiment_with_keys(page, cluster, admin):
    click(page, "Keys choose partitions")
    click(page, "Write alice, dave, carol")
    expect(page.locator(".replica .mark")).to_have_text(["a", "d", "c"] * 3)
    first = page.locator(".topic h4 a").first.inner_text()
    assert re.fullmatch("orders-[0-9a-f]{6}", first)
    check_replicas(page, cluster, first)

    group = page.locator(".consumer-group a").inner_text()
    block_until(lambda: shows_group(page, admin, group, 1))
    page.reload()
    click(page, "End, and delete its topic")
    expect(page.locator(".topic h4 a")).to_have_text(["orders"] * 3)
    block_until(lambda: admin.list_topics() == ["orders"])
    assert not [each for each in admin.list_groups() if each.group_id.startswith("billing")]


@pytest.mark.long
def test_the_keyboard_leads_to_a_topic_a_partition_and_a_node(page):
    for link, address in ((".topic h4 a", "topics/orders"), (".replica", "live/orders/0")):
        page.locator(link).first.press("Enter")
        expect(page).to_have_url(re.compile(f"#/{address}$"))
        page.go_back()
    page.get_by_role("link", name="Node 2").press("Enter")
    expect(page.get_by_role("heading", level=2)).to_have_text(["Replicas", "Configs"])
    expect(page.locator(".replica .range")).to_have_text(["empty"] * 3)


@pytest.mark.long
def test_many_partitions_are_shown_by_page_or_by_topic(page, cluster):
    cluster.create_topic("wide", 11, replicas=1)
    expect(page.locator(".notes")).to_contain_text("12 of 14 partitions, and leaves out 2")
    click(page, "Next")
    expect(page.locator(".replica")).to_have_count(2)
    page.get_by_label("Topics in the picture").select_option("orders")
    check_replicas(page, cluster)
    expect(page.locator(".notes")).to_be_empty()


def test_replicas_that_are_out_of_sync_and_report_no_segments(page):
    def answer(route):
        """Describe the partitions like Apache Kafka with slow followers."""
        found = route.fetch().json()
        for each in found["partitions"]:
            each |= {"start": 7, "end": 8}
            for replica in each["replicas"]:
                replica |= {"log": None, "is_in_sync": replica["node"] == each["leader"]}
        route.fulfill(json=found)

    page.route(re.compile(r"/api/picture\?"), answer)
    expect(page.locator(".replica.behind .duty")).to_have_text(["▲ out of sync"] * 6)
    expect(page.locator(".replica small", has_text="Offsets")).to_have_text(["Offsets: 7"] * 3)
    expect(page.locator(".replica.behind small")).to_have_text(["segments unknown"] * 6)


def test_a_leader_needs_the_minimum_in_sync_but_no_more_than_all_its_replicas(page):
    def answer(route):
        """Give each partition a minimum, and a number of replicas in sync."""
        found = route.fetch().json()
        cases = ((2, 2), (2, 1), (4, 3))
        for each, (minimum, in_sync) in zip(found["partitions"], cases, strict=True):
            each |= {"start": 0, "end": 0, "min_in_sync": minimum}
            replicas = sorted(each["replicas"], key=lambda one: one["node"] != each["leader"])
            for place, replica in enumerate(replicas):
                replica["is_in_sync"] = place < in_sync
        route.fulfill(json=found)

    page.route(re.compile(r"/api/picture\?"), answer)
    expect(page.locator(".replica.readonly[data-partition=orders-1]")).to_have_count(1)
    for index in (0, 2):
        expect(page.locator(f".replica.leader[data-partition=orders-{index}]")).to_have_count(1)


@pytest.mark.long
def test_a_compacted_topic_has_cells_only_in_its_active_segment(page, admin):
    for _ in range(3):
        write(page, "carol")
    leader = page.locator(".leader[data-partition=orders-2]")
    expect(leader.locator(".cells > *")).to_have_count(3)
    changes = [ConfigChange("cleanup.policy", "compact")]
    admin.incremental_alter_configs({ConfigResource.topic("orders"): changes})
    expect(leader.locator(".cells > *")).to_have_count(1)
    expect(leader.locator(".solid")).to_have_count(1)


@pytest.mark.long
def test_the_form_starts_with_an_ordinary_topic(page, cluster):
    for name in ("dlq.orders", "billing.dead"):
        cluster.create_topic(name, 1)
    expect(page.locator("form option")).to_have_count(3)
    page.reload()
    expect(page.locator("form select")).to_have_value("orders")


@pytest.mark.parametrize(
    "name",
    ["app-{env}", *(pytest.param(each, marks=pytest.mark.long) for each in ODD_NAMES)],
    ids=lambda name: repr(name[:12]),
)
def test_a_group_of_any_name_has_a_page_with_working_buttons(page, ui, admin, name):
    admin.alter_group_offsets(name, {TopicPartition("orders", 0): 0})
    ui.go(page, "groups")
    links = page.locator("td a")
    block_until(lambda: (name or '""') in links.all_text_contents())
    links.nth(links.all_text_contents().index(name or '""')).click()
    expect(page.locator("td a", has_text="orders-0")).to_be_visible()
    if name:  # Brokers keep no configs for the empty name.
        page.get_by_role("link", name="Configs").click()
        expect(page.locator(".configs tbody tr").first).to_be_visible()
        page.go_back()
    page.get_by_role("button", name="Delete").click()
    page.get_by_role("dialog").get_by_role("button", name="Delete").click()
    block_until(lambda: name not in [each.group_id for each in admin.list_groups()])


def test_a_killed_leader(page, cluster, admin):
    controller = admin.describe_quorum().leader_id
    partitions = admin.describe_topics(["orders"])[0].partitions
    index, leader = next((e.index, e.leader) for e in partitions if e.leader != controller)
    key = ("alice", "dave", "carol")[index]
    write(page, key)
    click(page, f"Kill: Node {leader}")
    expect(page.get_by_role("log")).to_contain_text(f"new leader of partition orders-{index}")
    check_replicas(page, cluster)
    expect(page.locator(f"[data-node='{leader}'] .duty")).to_have_text(["✕ offline"] * 3)
    assert arrows(page, "writes") == [[key, f"orders-{index}"]]

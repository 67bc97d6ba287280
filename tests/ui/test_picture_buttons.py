"""The buttons of Overview, Replication and Flow: a double click, no token, and no running node."""

import re
from collections.abc import Iterator

import pytest
from playwright.sync_api import Locator, Page, expect

from minikafka import NewTopic

from ..support.agreement import Cluster, create_topics
from ..support.waiting import DEADLINE_MS
from .browser import PROGRAM, Ui, double_click, start_ui

pytestmark = [
    pytest.mark.heavy,
    pytest.mark.skipif(PROGRAM is None, reason="Chromium is not installed"),
]

SMALL_PROJECTOR = {"width": 1280, "height": 600}
CUT, RESTORE = "Cut 1 \u2013 2", "Restore 1 \u2013 2"
WRITE_KEYS, END_KEYS = "Write alice, dave, carol", "End, and delete its topic"
EARLY = "Freeze, and write with acks=1"
MESSAGES = "topics/orders/messages"


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster(nodes=3) as cluster:
        cluster.create_topic("orders", 1, replicas=3)
        yield cluster


@pytest.fixture(scope="module")
def ui(cluster: Cluster) -> Iterator[Ui]:
    expect.set_options(timeout=DEADLINE_MS)
    with start_ui(cluster) as ui:
        yield ui


@pytest.fixture
def page(ui: Ui, cluster: Cluster) -> Iterator[Page]:
    page = ui.open(viewport=SMALL_PROJECTOR)
    page.set_default_timeout(DEADLINE_MS)
    errors = []
    page.on("pageerror", lambda error: errors.append(str(error)))
    yield page
    page.unroute_all(behavior="ignoreErrors")
    page.context.close()
    cluster.recover()
    assert errors == []


def button(page: Page, name: str) -> Locator:
    return page.get_by_role("button", name=name, exact=True)


def changes_of_a_double_click(page: Page, name: str, result: Locator) -> list[str]:
    """Click again when the first click has its result, and return the paths of all changes."""

    def note(request) -> None:
        if request.method != "GET":
            paths.append(request.url.partition("/api/")[2])

    def until_done() -> None:
        expect(result).to_be_visible()
        expect(page.locator("[aria-busy=true]")).to_have_count(0)

    paths: list[str] = []
    expect(button(page, name)).to_be_enabled()
    page.on("request", note)
    double_click(page, button(page, name), until_done)
    page.evaluate("fetch('./static/icon.svg').then(() => {})")  # Earlier requests are noted by now.
    page.remove_listener("request", note)
    expect(page.get_by_role("alert")).to_have_count(0)
    return paths


@pytest.mark.long
def test_a_double_click_on_the_overview_is_one_change(page):
    page.route("**/api/nodes", lambda route: route.fulfill(json={"id": 4}))
    for name, result, paths in (
        ("Write", page.locator(".producers .mark"), [MESSAGES]),
        ("Keys choose partitions", button(page, END_KEYS), ["experiment"]),
        (WRITE_KEYS, page.locator(".producers").get_by_text("carol"), 3),
        (END_KEYS, button(page, "Keys choose partitions"), ["experiment"]),
        (CUT, button(page, RESTORE), ["links"]),
        (RESTORE, button(page, CUT), ["links"]),
        ("Freeze: Node 3", button(page, "Continue: Node 3"), ["nodes/3/pause"]),
        ("Continue: Node 3", button(page, "Freeze: Node 3"), ["nodes/3/resume"]),
        ("Kill: Node 3", button(page, "Start: Node 3"), ["nodes/3/kill"]),
        ("Start: Node 3", button(page, "Kill: Node 3"), ["nodes/3/start"]),
        ("Add a node", page.get_by_text("Node 4 has joined"), ["nodes"]),
    ):
        found = changes_of_a_double_click(page, name, result)
        assert paths in (found, len(found)), name


def test_a_double_click_in_flow_is_one_change(page, ui):
    ui.go(page, "flow")
    for name, result, path in (
        ("Start", button(page, "Crash: Member 1"), "flow/start"),
        ("Add a member", button(page, "Stop: Member 2"), "flow/add"),
        ("Stop: Member 2", page.locator(".worker:only-of-type"), "flow/stop"),
        ("Second group", button(page, "Group 2 reads"), "flow/second"),
        ("Burst of 3,000", page.locator(".step.burst"), "flow/burst"),
        ("Crash: Member 1", page.locator(".worker.crashed"), "flow/crash"),
        ("End", page.locator("[data-say=intro]"), "flow/end"),
        ("Kill: Node 3", button(page, "Start: Node 3"), "nodes/3/kill"),
    ):
        assert changes_of_a_double_click(page, name, result) == [path], name


def test_a_double_click_in_replication_is_one_change(page, ui):
    page.route("**/api/topics", lambda route: route.fulfill(json=[]))
    ui.go(page, "live")
    created = page.get_by_role("option", name="live-example").locator("..")
    assert changes_of_a_double_click(page, "Create an example", created) == ["topics"]
    ui.go(page, "live/orders/0")
    assert changes_of_a_double_click(page, "Write a record", page.locator(".ledger")) == [MESSAGES]
    changes_of_a_double_click(page, "Keep writing", button(page, "Stop writing"))
    button(page, "Stop writing").click()
    page.get_by_text("A response comes too early").click()
    found = changes_of_a_double_click(page, EARLY, page.get_by_text("Continue").first)
    assert [each.rpartition("/")[2] for each in found] == ["pause", "pause", "messages"]


def test_the_main_buttons_and_the_text_of_an_experiment_fit_a_small_projector(page, ui, cluster):
    def with_one_controller(route) -> None:
        """Hide the elections, which a busy machine may cause at any time."""
        route.fulfill(json=route.fetch().json() | {"controller_id": 3})

    def check(*selectors: str) -> None:
        for _ in ("en", "ko"):
            for selector in selectors:
                expect(page.locator(selector).last).to_be_in_viewport(ratio=1)
            page.locator(".switches button").first.click()

    button(page, "Keys choose partitions").click()
    check(".instructions", ".write button", ".node button", ".links button")
    button(page, END_KEYS).click()
    expect(button(page, "Keys choose partitions")).to_be_visible()
    ui.go(page, "live/orders/0")
    button(page, "Write a record").click()
    check(".controls .main", ".row button", ".experiments dd", ".ledger p")
    # The experiment has a button only if the leader is not the controller.
    create_topics(
        cluster.bootstrap_servers, NewTopic("projector", replica_assignments={0: [1, 2, 3]})
    )
    page.route("**/api/cluster", with_one_controller)
    ui.go(page, "live/projector/0")
    page.get_by_text("A follower falls behind").click()
    check(".experiments dd button", ".experiments dd")


def test_without_the_token_no_button_changes_anything(ui):
    page = ui.browser.new_page()
    for view, drawn, allowed in (
        ("overview", ".replica", []),
        ("nodes/1", ".configs", []),
        ("live/orders/0", ".picture", ["Pause", "Step forward"]),
        ("flow", ".machine", []),
    ):
        ui.go(page, view)
        expect(page.locator(drawn).first).to_be_visible()
        buttons = page.locator("main button:not([aria-disabled], th *, .pager *)")
        assert buttons.all_text_contents() == allowed, view
    page.close()


@pytest.mark.long
def test_without_a_running_node_each_button_works_or_says_why_not(page, ui, cluster):
    def is_refused(name: str) -> None:
        button(page, name).click()
        expect(page.get_by_role("alert")).to_contain_text(re.compile("cluster|broker|node", re.I))
        page.get_by_role("alert").get_by_role("button", name="Close").click()

    button(page, "Keys choose partitions").click()
    expect(button(page, WRITE_KEYS)).to_be_enabled()
    flow = ui.open("flow")
    button(flow, "Start").click()
    expect(button(flow, "Crash: Member 1")).to_be_visible()
    live = ui.open("live/orders/0")
    live.get_by_label("Speed").select_option("Fast")
    for node in (1, 2, 3):
        button(page, f"Kill: Node {node}").click()
        expect(button(page, f"Start: Node {node}")).to_be_visible()

    for name in ("Write", WRITE_KEYS, END_KEYS):
        is_refused(name)
    for name in (CUT, RESTORE):
        button(page, name).click()
    live.get_by_text("A response comes too early").click()
    for count, name in enumerate(("Write a record", EARLY), 1):
        button(live, name).click()
        expect(live.locator(".ledger")).to_contain_text(f"Without an acknowledgement: {count}")
    button(live, "Keep writing").click()
    expect(live.locator(".ledger")).to_contain_text("Without an acknowledgement: 3")
    live.context.close()
    for name in ("Send fewer records", "Less time for each record", "Burst of 3,000"):
        button(flow, name).click()
    for name in ("Add a member", "Second group", "Crash: Member 1", "End"):
        button(flow, name).click()
    expect(flow.locator("[data-say=ending]")).to_be_visible()
    expect(flow.get_by_role("alert")).to_have_count(0)

    for node in (1, 2, 3):
        button(page, f"Start: Node {node}").click()
    expect(flow.locator("[data-say=intro]")).to_be_visible()
    flow.context.close()
    button(page, END_KEYS).click()
    expect(button(page, "Keys choose partitions")).to_be_visible()

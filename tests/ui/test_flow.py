"""The page Flow in a real browser, on a real cluster."""

from collections.abc import Iterator

import pytest
from playwright.sync_api import Page, expect

from minikafka import TopicPartition
from minikafka.sync import AdminClient

from ..support.agreement import Cluster
from ..support.waiting import DEADLINE_MS, block_until
from .browser import PROGRAM, PROJECTOR, SMALLEST_TEXT, Ui, start_ui
from .flow_story import GET, figures, follow_story, press_next, says

pytestmark = [
    pytest.mark.heavy,
    pytest.mark.skipif(PROGRAM is None, reason="Chromium is not installed"),
]

API = "./static/api.js"
SCREENS = ({"width": 1024, "height": 768}, {"width": 1280, "height": 600})
PHONE = {"width": 390, "height": 844}
PAGE_SIZE = "[document.documentElement.scrollWidth, document.documentElement.scrollHeight]"
OVERFLOWING = """() => [...document.querySelectorAll(".worker, .strip, .figures, .keys, button")]
    .filter((each) => each.scrollWidth > each.clientWidth || each.scrollHeight > each.clientHeight)
    .map((each) => each.className)"""
LABELS_OUTSIDE = """async () => {
    const { chart } = await import("./static/flow/chart.js");
    const { create } = await import("./static/dom.js");
    const [shown, outside] = [document.querySelector(".chart"), []];
    for (const kind of ["burst", "add", "stop", "crash"]) {
        for (let time_s = 0; time_s <= 60; time_s += 0.5) {
            const run = { history: [[time_s, 500]], events: [{ kind, member: 14, time_s }] };
            const drawn = create(chart({ ...run, time_s: 60 }, 1000));
            shown.replaceWith(drawn);
            const plot = drawn.getBoundingClientRect();
            const { left, right } = drawn.querySelector(".step b").getBoundingClientRect();
            if (left < plot.left || right > plot.right + 5) outside.push([kind, time_s]);
            drawn.replaceWith(shown);
        }
    }
    return outside;
}"""
"""The marks whose label leaves the chart by more than 5 px on the right, or at all on the left."""
DESCRIBE = """async (change) => {
    const { describe } = await import("./static/flow/story.js");
    const { t } = await import("./static/language.js");
    const { owners = [1, 1, 1], waiting = 500, ...rest } = change;
    const run = {
        rate: 30, work_ms: 20, room: 5000, waited_s: 0, group_state: "Stable",
        events: [], tried: [],
        partitions: owners.map((member) => ({ end: waiting, position: 0, committed: 0, member })),
        members: [...new Set(owners)]
            .map((number) => ({ number, state: "running", has_joined: true })),
        ...rest,
    };
    const [name, values] = describe(run, { backlog: 9000 }, "");
    const text = t(`flow.say.${name}`, values);
    return [name, values?.seconds ?? null, /undefined|NaN|Infinity/.test(text)];
}"""
AFTER_CRASH = """async ([before, uncommitted, now]) => {
    const { describe } = await import("./static/flow/story.js");
    const [name, values] = describe({
        twice: now, group_state: "Stable",
        events: [{ kind: "crash", member: 1, twice: before, uncommitted }],
        partitions: [{ member: 2 }], members: [{ number: 2, state: "running", has_joined: true }],
    });
    return [name, values.twice, values.hasOthers];
}"""


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster(nodes=3) as cluster:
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
def page(ui: Ui, admin: AdminClient) -> Iterator[Page]:
    """A started flow. Its end must leave nothing in the cluster."""
    page = ui.open("flow", viewport=PROJECTOR)
    page.set_default_timeout(DEADLINE_MS)
    errors = []
    page.on("pageerror", lambda error: errors.append(str(error)))
    press_next(page, "start")
    says(page, "keepsUp")
    yield page
    page.locator("button.end").click()
    says(page, "intro")
    page.context.close()
    block_until(lambda: not admin.list_topics() and not admin.list_groups())
    assert errors == []


@pytest.mark.long
def test_the_story_fits_a_projector_and_agrees_with_the_cluster(page):
    def check_layout() -> None:
        for _ in ("en", "ko"):
            for screen in SCREENS:
                page.set_viewport_size(screen)
                assert page.evaluate(PAGE_SIZE) == list(screen.values())
                assert page.evaluate(OVERFLOWING) == []
            assert page.locator("body").evaluate(SMALLEST_TEXT) >= 16
            page.locator(".switches button").first.dispatch_event("click")

    follow_story(page, API, check_layout)
    page.set_viewport_size(PHONE)
    assert (page.evaluate(PAGE_SIZE)[0], page.evaluate(OVERFLOWING)) == (390, [])
    page.emulate_media(reduced_motion="reduce")
    assert page.evaluate("document.getAnimations().length") == 0


@pytest.mark.long
def test_a_label_stays_in_the_chart_wherever_its_mark_is(page):
    for _ in ("en", "ko"):
        for screen in (*SCREENS, PHONE):
            page.set_viewport_size(screen)
            assert page.evaluate(LABELS_OUTSIDE) == []
        page.locator(".switches button").first.dispatch_event("click")


@pytest.mark.long
def test_records_that_a_reset_of_the_offsets_skips_are_lost(page, admin):
    run = page.evaluate(GET, [API, "/api/flow"])["run"]
    page.get_by_label("Stop: Member 1").press("Enter")
    says(page, "alone")
    expect(page.locator(".flow button:focus")).to_have_count(1)
    block_until(lambda: figures(page)["waiting"][0] >= 5)
    skipped = {TopicPartition(run["topic"], 0): figures(page)["committed"][0] + 5}
    admin.alter_group_offsets(run["group_id"], skipped)
    says(page, "lost")
    assert figures(page)["lost"] == 5


@pytest.mark.long
def test_the_sentence_says_what_the_producer_waits_for(page):
    for node in (1, 2):
        page.get_by_label(f"Kill: Node {node}").click()
    expect(page.locator(".say")).to_contain_text("No majority")
    for node in (1, 2):
        page.get_by_label(f"Start: Node {node}").click()
    says(page, "keepsUp")
    assert figures(page)["lost"] == 0


@pytest.mark.long
def test_a_flow_whose_topic_is_deleted_stops_and_can_start_again(page, admin):
    admin.delete_topics(admin.list_topics())
    says(page, "stopped")
    press_next(page, "start")
    says(page, "keepsUp")


def test_the_sentence_follows_from_the_state(ui):
    page = ui.open("flow")
    for change, name, seconds in (
        ({}, "draining", 75),
        ({"owners": [1, 1, 2]}, "shared", 34),
        ({"owners": [1, 2, 3]}, "shared", 13),
        ({"waiting": 2}, "keepsUp", None),
        ({"waiting": 0, "rate": 0}, "quiet", None),
        ({"rate": 60, "waiting": 2}, "overloaded", None),
        ({"rate": 100, "owners": [1, 1, 2]}, "uneven", None),
        ({"rate": 100, "work_ms": 10}, "level", None),
        ({"room": 0}, "full", None),
        ({"room": 0, "events": [{"kind": "second"}]}, "full", None),
        ({"group_state": "PreparingRebalance", "tried": ["add"]}, "rebalancing", None),
        ({"group_state": None}, "noCoordinator", None),
        ({"waited_s": 3, "unacknowledged": 90}, "blocked", None),
    ):
        assert page.evaluate(DESCRIBE, change) == [name, seconds, False], change
    page.context.close()


def test_the_sentence_after_a_crash_has_the_count_and_blames_the_crash_only_for_its_own(ui):
    page = ui.open("flow")
    for before, uncommitted, now, expected in (
        (40, 25, 40, ["recovered", 40, True]),
        (0, 25, 10, ["repeated", 10, False]),
        (0, 25, 50, ["repeated", 50, True]),
    ):
        assert page.evaluate(AFTER_CRASH, [before, uncommitted, now]) == expected
    page.context.close()


def assert_fits_a_small_projector(page: Page) -> None:
    page.set_viewport_size(SCREENS[-1])
    for _ in ("en", "ko"):
        assert page.evaluate(PAGE_SIZE) == list(SCREENS[-1].values())
        assert page.evaluate(OVERFLOWING) == []
        expect(page.locator(".nodes button")).to_have_count(3)
        expect(page.locator(".strip").last).to_be_in_viewport(ratio=1)
        page.locator(".switches button").first.dispatch_event("click")


def test_without_the_server_the_picture_is_marked_as_old_and_still_fits(page):
    page.route("**/api/**", lambda route: route.abort())
    says(page, "outdated")
    expect(page.locator(".notice")).not_to_be_empty()
    assert_fits_a_small_projector(page)
    page.unroute("**/api/**")
    says(page, "keepsUp")


def test_without_the_token_nothing_can_be_started(ui):
    page = ui.browser.new_page()
    ui.go(page, "flow")
    says(page, "intro")
    expect(page.locator(".say")).not_to_contain_text("button")
    assert_fits_a_small_projector(page)
    expect(page.locator(".flow button:not([aria-disabled])")).to_have_count(0)
    assert page.request.post(f"{ui.url.partition('#')[0]}api/flow/start").status == 403
    page.close()

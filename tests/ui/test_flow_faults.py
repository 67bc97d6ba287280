"""What the page Flow says when nodes fail, or its producer cannot send at its rate."""

from collections.abc import Iterator

import pytest
from playwright.sync_api import Browser, expect

from minikafka.ui.flow import run, sender

from .browser import PROGRAM
from .simulated import SimulatedPage, launch, simulate

pytestmark = [
    pytest.mark.heavy,
    pytest.mark.skipif(PROGRAM is None, reason="Chromium is not installed"),
]

UNKNOWN_LAG = "lag \u2013"
BANDS = """async () => {
    const { stillFlow } = await import("./static/views/flow.js");
    const { create } = await import("./static/dom.js");
    const partitions = [[15, 20], [64, 450], [0, 1100]].map(([position, waiting]) => (
        { end: position + waiting, position, committed: 0, member: null }
    ));
    const limits = { rates: [], work_times_ms: [], burst: 3000, members: 4 };
    document.querySelector("main").replaceChildren(create(stillFlow({ partitions }, limits)));
    const styles = (name) => [...document.querySelectorAll(name)].map((e) => getComputedStyle(e));
    return [
        styles(".log .open").map((each) => Math.round(parseFloat(each.backgroundSize))),
        styles(".log .waiting b").map((each) => [each.color, each.backgroundColor]),
    ];
}"""


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    with launch() as browser:
        yield browser


@pytest.fixture
def flow(browser: Browser) -> Iterator[SimulatedPage]:
    with simulate(browser, "flow") as flow:
        flow.open("flow")
        says(flow, "keepsUp")
        yield flow


def says(flow: SimulatedPage, name: str) -> None:
    flow.until(flow.page.locator(f"[data-say={name}]").count, f"the sentence {name!r}")


def test_each_partition_names_its_leader_but_never_a_dead_one(flow):
    def leaders() -> list[str]:
        return flow.page.locator(".leads b").all_text_contents()

    flow.until(lambda: sorted(leaders()) == ["Node 1", "Node 2", "Node 3"])
    victim = leaders()[0]
    flow.click(f"Kill: {victim}")
    flow.until(flow.page.get_by_label(f"Start: {victim}").count)
    assert victim not in leaders()
    flow.until(lambda: leaders()[0].startswith("Node"))


def test_a_lost_majority_is_named_and_the_clean_up_waits_for_it(flow):
    flow.request("POST", "/api/flow/rate", {"rate": 0})
    says(flow, "quiet")
    assert len(flow.request("GET", "/api/groups")) == 1
    for node in (1, 2):
        flow.click(f"Kill: Node {node}")
    says(flow, "noMajority")
    flow.wait(10)
    assert flow.page.locator(".say").get_attribute("data-say") == "noMajority"
    assert {*flow.page.locator(".leads b").all_text_contents()} == {"no leader", "not serving"}
    assert flow.page.inner_text(".keys .committed") == "last known commit"
    assert flow.page.locator(".log.old").count() == 3

    flow.click("End")
    says(flow, "ending")
    flow.wait(30)
    for node in (1, 2):
        flow.click(f"Start: Node {node}")
    says(flow, "intro")
    flow.until(lambda: all(each["is_internal"] for each in flow.request("GET", "/api/topics")))
    flow.until(lambda: flow.request("GET", "/api/groups") == [])
    assert flow.page.get_by_role("alert").count() == 0


def test_without_a_majority_no_page_shows_an_old_lag_or_leader(flow):
    def lags() -> list[str]:
        return flow.page.locator(".consumer-group .lag").all_text_contents()

    flow.open("overview")
    flow.until(lambda: len(lags()) == 3 and UNKNOWN_LAG not in lags())
    for node in (1, 2):
        flow.click(f"Kill: Node {node}")
    flow.until_text(".consumer-group", "last known")
    assert lags() == [UNKNOWN_LAG] * 3
    flow.open(f"topics/{flow.request('GET', '/api/flow')['run']['topic']}/partitions")
    flow.until_text("tbody tr:has-text('Node 3')", "not serving")


def test_the_list_marks_a_group_whose_coordinator_does_not_answer(flow):
    group_id = flow.request("GET", "/api/flow")["run"]["group_id"]
    coordinator = flow.request("GET", f"/api/groups/{group_id}")["coordinator_id"]
    flow.open("groups")
    lag = flow.page.locator("tbody td").last
    flow.until(lambda: lag.count() and lag.inner_text().isdigit())
    assert "last known" not in flow.page.inner_text("tbody")
    flow.request("POST", f"/api/nodes/{coordinator}/pause")
    flow.until_text("tbody", "last known")
    assert lag.inner_text() == "\u2013"


def test_the_overview_does_not_draw_a_node_that_is_cut_off_as_empty(flow):
    flow.open("overview")
    flow.until(lambda: flow.page.locator(".replica:has(.segments)").count() == 9)
    controller = flow.request("GET", "/api/cluster")["controller_id"]
    node = controller % 3 + 1
    flow.request("POST", "/api/links", {"from": controller, "to": node, "is_cut": True})
    unknown = flow.page.locator(f"[data-node='{node}'] .replica", has_text="segments unknown")
    flow.until(lambda: unknown.count() == 3)


def test_the_sentence_for_screen_readers_follows_the_language(flow):
    flow.click("한국어")
    assert "충분합니다" in flow.page.locator(".flow [role=status]").text_content()


def test_each_quick_click_on_a_setting_is_a_step(flow):
    flow.page.get_by_label("Send more records").click(click_count=3)
    flow.until_text(".producer", "200 records a second")
    flow.request("POST", "/api/flow/rate", {"rate": 0})
    flow.request("POST", "/api/flow/rate", {"step": -1})  # one click too many
    assert flow.request("GET", "/api/flow")["run"]["rate"] == 0


def test_a_producer_that_is_held_back_says_so(flow, monkeypatch):
    monkeypatch.setattr(sender, "MAX_BACKLOG", 300)
    flow.request("POST", "/api/flow/rate", {"rate": 200})
    flow.click("Second group")
    says(flow, "full")
    assert "held back from 200 a second" in flow.page.inner_text(".producer")


def test_a_pause_without_a_page_is_explained_afterwards(flow, monkeypatch):
    monkeypatch.setattr(run, "PAUSE_AFTER_S", 2)
    flow.open("live")
    flow.wait(3)
    flow.open("flow")
    says(flow, "resumed")
    says(flow, "keepsUp")


def test_figures_have_a_ground_of_their_own_and_bands_are_to_scale(flow):
    widths, colours = flow.page.evaluate(BANDS)
    assert widths == [10, 43, 0]
    assert colours == [["rgb(42, 95, 208)", "rgb(255, 255, 255)"]] * 3


@pytest.mark.long
def test_after_two_crashes_the_sentence_and_the_counts_have_one_figure(flow):
    for action in ("add", "add", "burst"):
        flow.request("POST", f"/api/flow/{action}")
    flow.until(lambda: flow.page.locator(".worker.working").count() == 3)
    for member in (1, 2):
        flow.wait(3)
        flow.click(f"Crash: Member {member}")
    says(flow, "repeated")
    flow.wait(4)
    twice = flow.page.inner_text(".figures .twice dd")
    assert f"but {twice} records were done twice" in flow.page.inner_text(".say")
    assert "includes other failures" in flow.page.inner_text(".say")


def test_the_focus_stays_on_the_button_that_adds_members_and_returns_there_after_a_crash(flow):
    add = flow.page.get_by_role("button", name="Add a member")
    add.focus()
    for _ in range(4):  # The last one is too many.
        flow.page.keyboard.press("Enter")
        flow.wait(1)
        expect(add).to_be_focused()
    says(flow, "idle")
    expect(add).to_be_disabled()
    expect(flow.page.get_by_label("Crash: Member 4")).to_be_visible()
    flow.page.get_by_label("Crash: Member 3").press("Enter")
    says(flow, "crashed")
    expect(add).to_be_focused()

"""Each step of the page Replication is a fact about its own moment."""

import re
from collections.abc import Iterator
from random import Random

import pytest
from playwright.sync_api import Browser

from .browser import PROGRAM
from .simulated import SimulatedPage, launch, simulate

pytestmark = [
    pytest.mark.heavy,
    pytest.mark.skipif(PROGRAM is None, reason="Chromium is not installed"),
]

NODES = (1, 2, 3)
RECORDER = """
    window.showings = new Map();
    window.changed = [];
    new MutationObserver(() => {
        const step = document.querySelector("[data-step]")?.dataset.step;
        if (!document.querySelector(".picture")) return;
        const all = (selector, read = (each) => each.textContent) => (
            [...document.querySelectorAll(selector)].map(read)
        );
        const box = (each) => [
            each.closest("[data-row]").dataset.row, each.textContent, ...each.classList,
            each.querySelector(".own") ? "own" : "",
        ].join(" ").trim();
        const shown = {
            sentence: all(".sentence > :not(small)").join(""),
            ledger: all(".ledger p").join(" "),
            labels: all(".row .label, .remark, .watermark"),
            bands: all(".band", (each) => each.classList.value),
            boxes: all(".box", box),
        };
        if (!showings.has(step)) showings.set(step, shown);
        const first = showings.get(step);
        if (JSON.stringify(first) !== JSON.stringify(shown)) changed.push([first, shown]);
    }).observe(document, { subtree: true, childList: true, characterData: true, attributes: true });
"""
"""Notes the first showing of each step, and each later one that differs."""


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    with launch() as browser:
        yield browser


@pytest.fixture
def live(browser: Browser) -> Iterator[SimulatedPage]:
    """The picture of an empty partition that node 1 leads. No step may ever change."""
    with simulate(browser, "partition") as live:
        live.page.add_init_script(RECORDER)
        live.open("live/orders/0")
        live.until_text(".sentence", "This is the partition now")
        live.page.get_by_label("Speed").select_option("Fast")
        yield live
        assert live.page.evaluate("changed")[:1] == []


def showings(live: SimulatedPage) -> list[dict]:
    return live.page.evaluate("[...showings.values()]")


def until_step(live: SimulatedPage, text: str) -> dict:
    """Return the first showing of the step whose sentence has this text."""
    find = "(text) => [...showings.values()].find((each) => each.sentence.includes(text))"
    live.until(lambda: live.page.evaluate(find, text), f"a step with {text!r}")
    return live.page.evaluate(find, text)


def leader_of(live: SimulatedPage) -> int:
    """Wait until the picture shows a leader that runs."""
    row = live.page.locator(".row", has_text="leader").locator("strong")
    live.until(row.count, "a leader")
    return int(row.inner_text()[-1])


def write(live: SimulatedPage, records: int = 1) -> None:
    for _ in range(records):
        before = len(live.acknowledged)
        live.click("Write a record")
        live.until(lambda: len(live.acknowledged) > before, "a response")  # noqa: B023


def lose_a_record(live: SimulatedPage) -> int:
    """Follow the experiment with acks=1, and return the node that it has killed."""
    leader, before = leader_of(live), len(live.acknowledged)
    if not live.page.get_by_text("Freeze, and write with acks=1").count():
        live.click("A response comes too early +")
    live.click("Freeze, and write with acks=1")
    live.until(lambda: len(live.acknowledged) > before, "an early response")
    live.wait(1)
    live.click(f"Kill: Node {leader}")
    for node in set(NODES) - {leader}:
        live.click(f"Continue: Node {node}")
    return leader


def replay(live: SimulatedPage) -> None:
    """Go back to the first step, and forward again; the recorder compares each step."""
    live.page.evaluate(
        """async () => {
            const step = () => document.querySelector("[data-step]").dataset.step;
            for (const key of ["ArrowLeft", "ArrowRight"]) for (let before; before !== step();) {
                before = step();
                document.body.dispatchEvent(new KeyboardEvent("keydown", { key, bubbles: true }));
                await null;
            }
        }"""
    )
    live.click("Play")


def test_records_that_retention_has_deleted_are_not_lost(live):
    write(live, 16)
    start = int(re.findall(r"\d+", until_step(live, "The oldest records")["sentence"])[-1])
    live.click("Kill: Node 1")
    checked = until_step(live, "None is lost")
    deleted = int(re.findall(r"oldest (\d+)", checked["ledger"])[0])
    assert 0 < start <= deleted < 16
    assert "16 records checked, none lost" in checked["ledger"]
    assert min(int(each.split()[1]) for each in checked["boxes"]) == deleted
    assert not [each for each in showings(live) if "✕" in each["ledger"]]


def test_a_lost_record_and_the_next_one_at_its_offset_are_two_records(live):
    write(live)
    lose_a_record(live)
    assert until_step(live, "this copy is enough")["ledger"].endswith(" 2 acknowledged.")
    until_step(live, "this is how a record is lost")
    assert "1 of 2 acknowledged records is lost" in until_step(live, "1 record is lost")["ledger"]
    write(live)
    boxes = until_step(live, "record 1 is acknowledged")["boxes"]
    assert {"node-1 1 ✕ box done abandoned own", "node-2 1 box done committed own"} <= {*boxes}

    live.click("Start: Node 1")
    removed = until_step(live, "Node 1 has removed record 1")
    assert "With acks=1" in removed["sentence"]
    assert not [each for each in removed["boxes"] if each.startswith("node-1 1")]
    boxes = until_step(live, "Node 1 has fetched record 1")["boxes"]
    assert "node-1 1 box done committed own" in boxes
    replay(live)
    assert showings(live)[0]["ledger"] == ""


def test_a_record_above_the_high_watermark_is_not_lost(live):
    live.click("A response comes too early +")
    live.click("Freeze, and write with acks=1")
    until_step(live, "this copy is enough")
    live.click("Check again")
    assert "lost" not in until_step(live, "looked for your records")["ledger"]


def test_the_counts_of_a_step_are_of_one_moment(live):
    live.page.get_by_label("Speed").select_option("Slow motion")
    write(live, 2)
    live.wait(10)
    write(live, 2)
    live.request("POST", "/api/nodes/1/kill")
    assert "All 4 are still there" in until_step(live, "None is lost")["ledger"]
    for each in showings(live):
        if "still there" in each["ledger"]:
            assert len(set(re.findall(r"\d+", each["ledger"]))) == 1, each


def test_without_a_leader_the_records_are_unknown_and_no_node_leads(browser):
    with simulate(browser, "partition") as live:
        live.request("POST", "/api/topics/orders/messages", {"value": {"text": "apples"}})
        for node in (2, 1):
            live.request("POST", f"/api/nodes/{node}/kill")
        live.open("live/orders/0")
        live.until_text(".sentence", "cannot tell which records the replicas have")
        live.until_text(".sentence", "No majority")
        assert live.page.locator(".remark").all_text_contents() == ["its records are unknown"] * 3
        assert live.page.locator(".band.leads, .watermark").count() == 0
        live.click("Start: Node 2")
        live.until_text("[data-row=node-3]", "0")
        assert live.page.locator(".remark").all_text_contents() == ["its records are unknown"]


def test_the_arrow_keys_step_wherever_the_focus_is(live):
    write(live)
    until_step(live, "record 0 is acknowledged")
    page, sentence = live.page, live.page.locator(".sentence > p")
    sentence.click()
    page.keyboard.press("ArrowLeft")
    assert "The high watermark rises" in sentence.inner_text()
    while "This is the partition" not in sentence.inner_text():
        page.get_by_role("button", name="Step back").click()
    page.keyboard.press("ArrowRight")
    assert "sends a record" in sentence.inner_text()


def test_an_unknown_partition_has_one_message(live):
    live.open("live/orders/7")
    live.until_text("main", "has no partition 7")
    assert live.page.locator("main .state").count() == 1


def kill_during_writes(live: SimulatedPage, random: Random) -> None:
    victim = random.choice([leader_of(live), *NODES])
    live.click("Write a record")
    live.wait(random.choice([0, 0.25, 0.5]))
    live.click(f"Kill: Node {victim}")
    write(live, random.randrange(3))
    live.click(f"Start: Node {victim}")


def lose_and_overwrite(live: SimulatedPage, random: Random) -> None:
    victim = lose_a_record(live)
    write(live, random.randrange(3))
    live.wait(random.choice([0, 12]))
    live.click(f"Start: Node {victim}")


def freeze_during_a_write(live: SimulatedPage, random: Random) -> None:
    victim = random.choice(NODES)
    live.click(f"Freeze: Node {victim}")
    live.click("Write a record")
    live.wait(random.choice([1, 12]))
    live.click(f"Continue: Node {victim}")


def isolate_the_leader(live: SimulatedPage, random: Random) -> None:
    leader = leader_of(live)
    for is_cut in (True, False):
        for other in set(NODES) - {leader}:
            live.request("POST", "/api/links", {"from": leader, "to": other, "is_cut": is_cut})
        live.click("Write a record")
        live.wait(random.choice([1, 12]) if is_cut else 0)


def fill_segments(live: SimulatedPage, random: Random) -> None:
    write(live, random.randrange(8, 14))
    live.wait(random.choice([0, 10]))


EPISODES = (
    kill_during_writes,
    lose_and_overwrite,
    freeze_during_a_write,
    isolate_the_leader,
    fill_segments,
)


def settle(live: SimulatedPage) -> None:
    """Wait until all replicas are in sync, and the picture has caught up with the cluster."""

    def is_whole() -> bool:
        (row,) = live.request("GET", "/api/topics/orders").get("partitions", [{"isr": ()}])
        return len(row["isr"]) == len(NODES) and row["end_offset"] is not None

    def is_still() -> bool:
        before = live.page.evaluate("showings.size")
        live.wait(2.5)
        waits = "response yet" in live.page.inner_text(".stage")
        return live.page.evaluate("showings.size") == before and not waits and is_whole()

    live.until(is_still, "a healthy partition")


@pytest.mark.parametrize(
    "seed", [0, *(pytest.param(each, marks=pytest.mark.long) for each in range(1, 16))]
)
def test_steps_never_change_and_the_verdict_is_that_of_a_real_read(live, seed):
    random = Random(seed)
    lost: set[str] = set()
    write(live)
    for episode in random.sample(EPISODES * (1 + bool(seed)), len(EPISODES)):
        episode(live, random)
        settle(live)
        messages = live.request("GET", "/api/topics/orders/messages?partition=0&offset=0&limit=500")
        stored = {each["offset"]: each["value"]["text"] for each in messages["messages"]}
        missing = {text for text, at in live.acknowledged.items() if stored.get(at) != text}
        lost |= {text for text in missing if live.acknowledged[text] >= min(stored)}

        live.click("Check again")
        settle(live)
        total, ledger = len(live.acknowledged), live.page.inner_text(".ledger")
        assert f": {total} acknowledged" in ledger
        if lost:
            assert f"{len(lost)} of {total} acknowledged" in ledger, episode.__name__
        else:
            assert re.search(
                f"All {total} are still|is still there|{total} records checked", ledger
            )
        assert ("deleted" in ledger) >= bool(missing - lost)
        if random.random() < 0.5:
            replay(live)
    replay(live)

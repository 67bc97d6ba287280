"""Each step of the page Replication is a fact about its own moment."""

import asyncio
import re
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import permutations
from random import Random

import pytest
from playwright.sync_api import Browser, Error, Page

from minikafka import Producer
from minikafka.docs.website.scenes.simulation import DELAY_S

from .browser import PROGRAM
from .real_logs import RealLogs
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
CROSSED = """() => {
    const line = document.querySelector(".watermark line");
    const { x, top, bottom } = line.getBoundingClientRect();
    const dashes = line.getAttribute("stroke-dasharray") ?? `${bottom - top} 0`;
    const [dash, gap] = dashes.split(" ").map(Number);
    if (x < document.querySelector(".picture").getBoundingClientRect().left) return ["outside"];
    return [...document.querySelectorAll(".row .label, .row button")].filter((each) => {
        const box = each.getBoundingClientRect();
        const y = (box.top + box.bottom) / 2 - top;
        const isBeside = x > box.right || (gap && x < box.left);
        return !isBeside && y > 0 && y % (dash + gap) < dash;
    }).map((each) => each.textContent);
}"""
"""The names and buttons that the line crosses, or that are right of a solid line."""
READERS = """async () => {
    const { server } = await import("./static/api.js");
    const { create } = await import("./static/dom.js");
    const { Readers } = await import("./static/live/readers.js");
    const [readers, marked] = [new Readers("orders", 0, () => {}), []];
    const row = { offset: 0, end: 0, lag: 0, member_ids: [] };
    const group = { group_id: "billing", members: [], partitions: [row] };
    for (const [ok, value] of [[true, [group]], [false, { error: "no answer" }]]) {
        server.fetch = async () => ({ ok, text: async () => JSON.stringify(value) });
        await readers.update();
        marked.push(create(readers.render()).textContent.includes("last known"));
    }
    return marked;
}"""
STEPS = """async ([before, ...others]) => {
    const { Player } = await import("./static/live/player.js");
    const { Layout, picture } = await import("./static/live/picture.js");
    const { create } = await import("./static/dom.js");
    const { t } = await import("./static/language.js");
    const [player, sentences] = [new Player(), []];
    for (const each of [before, ...others]) player.add({ ...before, ...each });
    while (player.forward()) {
        sentences.push(t(`step.${player.current.kind}`, player.current.values));
    }
    const drawn = create(picture(player.current.state, new Layout(1000, 16, false), () => null));
    const dashed = [...drawn.querySelectorAll("[data-row=node-2] .pending")];
    return { sentences, dashed: dashed.map((each) => each.textContent) };
}"""
"""Plays reports, each as the changes to the first one."""
PATIENT = """async ([before, after]) => {
    const { Player } = await import("./static/live/player.js");
    const [player, { now }] = [new Player(), Date];
    Date.now = () => 0;
    for (const each of [before, after]) player.add(each);
    const shown = [999, 1000].map((ms) => {
        Date.now = () => ms;
        return player.forward(true);
    });
    Date.now = now;
    return shown;
}"""
"""Whether a step is shown just under a second after its report, and after a whole second."""
TOLD = """async () => {
    const { Guide } = await import("./static/live/guide.js");
    const { tally } = await import("./static/live/records.js");
    const { notice } = Guide.prototype;
    window.told = new Map();
    Guide.prototype.notice = function (step) {
        const { leader, down, lacksMajority } = step.state;
        const { waiting } = tally(step.state);
        const { number, kind, values } = step;
        told.set(number, { ...values, kind, leader, down, lacksMajority, waiting });
        notice.call(this, step);
    };
}"""
"""Notes the kind and the nodes of each step that the page shows."""
HIDE = """(value) => {
    Object.defineProperty(document, "hidden", { value, configurable: true });
    document.dispatchEvent(new Event("visibilitychange"));
}"""
REPORT = {
    **{"leader": 1, "epoch": 0, "epochs": [[0, 0]], "replicas": [1, 2], "isr": [1]},
    **{"down": [], "links": [], "ends": {"1": 9, "2": 4}, "flushed": 9, "watermark": 9},
}
FAIL_ONCE = """async () => {
    const { Guide } = await import("./static/live/guide.js");
    const { notice } = Guide.prototype;
    Guide.prototype.notice = () => {
        Guide.prototype.notice = notice;
        throw new Error("a faulty step");
    };
}"""


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    with launch() as browser:
        yield browser


@pytest.fixture
def live(browser: Browser) -> Iterator[SimulatedPage]:
    """The picture of an empty partition that node 1 leads. No step may ever change."""
    with simulate(browser, "partition") as live:
        watch(live, live.page)
        yield live
        for page in live.pages:
            assert page.evaluate("changed")[:1] == []


def watch(live: SimulatedPage, page: Page) -> Page:
    page.add_init_script(RECORDER)
    live.open("live/orders/0", page)
    live.until(page.get_by_text("This is the partition now").count, "the first step")
    page.get_by_label("Speed").select_option("Fast")
    page.evaluate(TOLD)
    return page


def showings(live: SimulatedPage) -> list[dict]:
    return live.page.evaluate("[...showings.values()]")


def sentences(page: Page) -> list[str]:
    return page.evaluate("[...showings.values()].map((each) => each.sentence)")


def until_step(live: SimulatedPage, text: str, page: Page | None = None) -> dict:
    """Return the first showing of the step whose sentence has this text."""
    find = "(text) => [...showings.values()].find((each) => each.sentence.includes(text))"
    page = page or live.page
    live.until(lambda: page.evaluate(find, text), f"a step with {text!r}")
    return page.evaluate(find, text)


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


def produce(live: SimulatedPage, records: int, acks: int | str, pause_s: float = 0) -> asyncio.Task:
    """Start a producer of which the web UI knows nothing."""

    async def run() -> None:
        async with Producer(bootstrap_servers=live.simulation.bootstrap, acks=acks) as producer:
            for _ in range(records):
                await producer.send("orders", b"apples")
                await asyncio.sleep(pause_s)

    return live.simulation.loop.new_process("127.0.2.2", "producer").create_task(run())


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


@pytest.mark.long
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


@pytest.mark.long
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


@pytest.mark.long
def test_a_page_that_only_watches_knows_that_a_lost_record_was_acknowledged(live):
    watcher = watch(live, live.add_page())
    write(live)
    lose_a_record(live)
    until_step(live, "With acks=1, the producer had a response nevertheless", watcher)
    live.click("Start: Node 1")
    assert "With acks=1" in until_step(live, "Node 1 has removed record 1", watcher)["sentence"]


def test_a_record_of_another_producer_is_not_called_acknowledged(live):
    produce(live, 1, acks=0)
    shown = until_step(live, "consumers can read")
    assert shown["sentence"] == "Now consumers can read record 0."
    assert "producers 0 box done committed" in shown["boxes"]
    assert not [each for each in sentences(live.page) if "response" in each]


def test_records_are_called_acknowledged_only_if_the_acks_of_each_are_known(live):
    writes = [{"offset": offset, "epoch": 0, "is_early": False} for offset in (9, 10)]
    later = {"ends": {"1": 11, "2": 4}, "flushed": 11, "watermark": 11}
    for known in writes[:1], writes:
        *_, last = live.page.evaluate(STEPS, [REPORT, later | {"writes": known}])["sentences"]
        assert "consumers can read" in last
        assert ("acknowledged" in last) == (known == writes)


def test_a_follower_that_compares_its_last_batch_has_removed_nothing(live):
    restart_followers_during_writes(live, Random(0))
    settle(live)
    assert not [each for each in sentences(live.page) if "removed" in each]


def test_records_that_a_follower_asks_for_again_are_drawn_as_unconfirmed(live):
    again = {"isr": [1], "ends": {"1": 9, "2": 6}}
    whole = REPORT | {"isr": [1, 2], "ends": {"1": 9, "2": 9}}
    found = live.page.evaluate(STEPS, [whole, again])
    assert found["sentences"] == [
        "Node 2 is no longer in sync, so the leader does not wait for it."
    ]
    assert found["dashed"] == ["6", "7", "8"]


@pytest.mark.long
def test_a_follower_fetches_no_records_that_the_leader_has_deleted(live):
    delete_what_a_follower_has_missed(live, Random(0))
    settle(live)
    (row,) = live.request("GET", "/api/topics/orders")["partitions"]
    assert row["start_offset"] > 0
    last = [each for each in sentences(live.page) if "has fetched" in each and " to " in each]
    assert [each for each in last if f"fetched records {row['start_offset']} to " in each]


def test_a_former_leader_has_not_fetched_its_own_records(live):
    whole = REPORT | {"isr": [1, 2], "ends": {"1": 9, "2": 9}}
    elected = {"leader": 2, "epoch": 1, "epochs": [[0, 0], [1, 10]], "ends": {"1": 10, "2": 10}}
    found = live.page.evaluate(STEPS, [whole, elected])
    assert found["sentences"][1:] == ["Node 1 confirms that it has record 9 on its disk."]


@pytest.mark.parametrize("last_known_isr", [[1], [1, 2]])
def test_an_unclean_election_promises_nothing(live, last_known_isr):
    before = REPORT | {"isr": last_known_isr}
    elected = {"leader": 2, "epoch": 1, "epochs": [[0, 0], [1, 4]], "isr": [2], "ends": {"2": 4}}
    found = live.page.evaluate(STEPS, [before, elected | {"flushed": 4, "watermark": 4}])
    assert found["sentences"] == [
        "Node 2 is the new leader.",
        "Node 1 had records 4 to 8, but the new leader does not.",
        "Node 1 is no longer in sync, so the leader does not wait for it.",
    ]


def test_a_stopped_leader_removes_its_unacknowledged_records_only_after_its_start(live):
    before = REPORT | {"isr": [1, 2], "down": [1], "watermark": 4}
    elected = {"leader": 2, "epoch": 1, "epochs": [[0, 0], [1, 4]], "isr": [2]}
    elected |= {"ends": {"1": 4, "2": 4}, "flushed": 4}
    stopped = " ".join(live.page.evaluate(STEPS, [before, elected])["sentences"])
    assert "A producer with acks=all has no response for them" in stopped
    assert "removed" not in stopped
    *_, last = live.page.evaluate(STEPS, [before, elected, elected | {"down": []}])["sentences"]
    assert last.startswith("Node 1 has removed records 4 to 8")


def test_without_reported_epochs_no_record_is_called_lost(live):
    """Apache Kafka reports none, and the page also does without them while its stream is broken."""
    whole = REPORT | {"isr": [1, 2], "ends": {"1": 9, "2": 7}, "watermark": 7}
    elected = {"leader": 2, "epoch": 1, "epochs": [], "ends": {"1": 7, "2": 7}, "flushed": 7}
    reported = elected | {"epochs": [[0, 0], [1, 9]], "ends": {"1": 9, "2": 9}, "flushed": 9}
    found = live.page.evaluate(STEPS, [whole, elected, reported])["sentences"]
    assert "Node 2 is the new leader" in found[0]
    assert not [each for each in found if "removed" in each or " had " in each]


def test_an_error_in_one_step_does_not_end_the_picture(live):
    live.page.evaluate(FAIL_ONCE)
    produce(live, 1, acks="all")
    with pytest.raises(Error, match="a faulty step"):
        live.wait(5)
    until_step(live, "consumers can read")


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


@pytest.mark.parametrize("width", [390, 1280])
def test_the_line_of_a_high_watermark_that_is_far_behind_crosses_no_name(browser, width):
    size = {"width": width, "height": 900}
    with simulate(browser, "partition", viewport=size, reduced_motion="reduce") as live:
        watch(live, live.page)
        write(live)
        for node in (2, 3):
            live.request("POST", f"/api/nodes/{node}/kill")
        produce(live, 30, acks=1)
        live.until_text("[data-row=node-1]", "30")
        assert "high watermark 1" in live.page.locator(".watermark").text_content()
        assert live.page.evaluate(CROSSED) == []


def test_the_groups_are_marked_as_old_if_they_cannot_be_read(live):
    assert live.page.evaluate(READERS) == [False, True]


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


def told(page: Page) -> list[dict]:
    return page.evaluate("[...told.values()]")


def impossible(steps: list[dict]) -> list[dict]:
    """Return the steps that need a leader, or a majority, which the picture does not have."""
    of_a_leader = ("elect", "append", "flush", "replicate", "commit", "deliver", "leave", "join")
    return [
        each
        for each in steps
        if (each["kind"] in of_a_leader and each["leader"] in each["down"])
        or (each["kind"] in ("elect", "leave", "join") and each["lacksMajority"])
    ]


def kill_two_under_load(live: SimulatedPage, random: Random, victims: list[int]) -> None:
    """The first page plays in slow motion; the others are hidden during the kills."""
    page, *hidden = live.pages
    before = [len(told(each)) for each in live.pages]
    page.get_by_label("Speed").select_option("Slow motion")
    load = produce(live, 10_000, acks="all", pause_s=0.1)
    live.wait(4)
    write(live)
    live.wait(random.choice([0, 3]))
    for each in hidden:
        each.evaluate(HIDE, True)
    for node in victims:
        live.request("POST", f"/api/nodes/{node}/kill")
        live.wait(2)
    load.cancel()
    for each in hidden:
        each.evaluate(HIDE, False)
    live.wait(6)
    assert re.search(r"\d+ s behind the cluster", page.inner_text(".sentence"))
    page.get_by_label("Speed").select_option("Fast")
    for each, count in zip(live.pages, before, strict=True):
        live.until(each.locator(".sentence", has_text="No majority").count, "both kills")
        steps = told(each)[count:]
        stops = [step for step in steps if step["kind"] == "stop"]
        assert impossible(steps) == []
        assert [step["lacksMajority"] for step in stops] == [False, True]
        assert [step["waiting"] for step in stops] == [0, 0]
        if each is page:  # A hidden page cannot always know the order of the kills.
            assert [step["node"] for step in stops] == victims
            assert "append" in [step["kind"] for step in steps[: steps.index(stops[0])]]
    for node in victims:
        live.request("POST", f"/api/nodes/{node}/start")


def kill_any_two_under_load(live: SimulatedPage, random: Random) -> None:
    kill_two_under_load(live, random, random.sample(NODES, 2))


@pytest.mark.parametrize("victims", [[1, 2], pytest.param([3, 1], marks=pytest.mark.long)], ids=str)
def test_two_kills_under_load_are_told_in_their_order(live, victims):
    watch(live, live.add_page())
    kill_two_under_load(live, Random(0), victims)


def test_a_report_that_a_kill_has_overtaken_is_told_before_it(live):
    whole = REPORT | {"isr": [1, 2], "ends": {"1": 9, "2": 9}}
    later = {"down": [1], "ends": {"1": 10, "2": 9}}
    first, second = live.page.evaluate(STEPS, [whole, {"down": [1]}, later])["sentences"]
    assert first == "Record 9 arrives at node 1, the leader."
    assert second.startswith("Node 1, the leader, does not respond any more.")
    late = live.page.evaluate(STEPS, [whole | {"down": [1]}, later])["sentences"]
    assert late == ["The picture now shows a report of node 1 from before the last failure."]


def test_a_stop_waits_a_second_for_the_last_report_of_its_node(live):
    assert live.page.evaluate(PATIENT, [REPORT, REPORT | {"down": [1]}]) == [False, True]


def test_a_page_that_is_behind_combines_no_states_across_a_short_stop(live):
    states = [{"ends": {"1": end, "2": 4}, "down": [2] * (end == 20)} for end in range(10, 40)]
    sentences = live.page.evaluate(STEPS, [REPORT, *states])["sentences"]
    [stop] = [index for index, each in enumerate(sentences) if "does not respond" in each]
    assert "19 arrive" in sentences[stop - 2] + sentences[stop - 1]
    assert len(sentences) < 15


def test_a_response_counts_although_its_leader_has_not_reported_the_record(live):
    whole = REPORT | {"isr": [1, 2], "ends": {"1": 9, "2": 9}}
    sent = {"records": [{"offset": 9, "epoch": 0}]}
    found = live.page.evaluate(STEPS, [whole, sent, sent | {"down": [1]}])["sentences"]
    assert "record 9 is acknowledged" in found[-2]
    assert "does not respond" in found[-1]


def test_no_link_to_the_controller_is_offered_for_a_follower_that_falls_behind(live):
    controller = live.request("GET", "/api/cluster")["controller_id"]
    for leader in NODES:
        topic = f"led-by-{leader}"
        live.create_topic(topic, [leader, *sorted(set(NODES) - {leader})])
        live.page.goto("about:blank")
        live.open(f"live/{topic}/0")
        live.click("A follower falls behind +")
        live.until_text(".experiments", "Freeze a follower")
        text = live.page.inner_text(".experiments")
        links = [{*map(int, pair)} for pair in re.findall(r"Cut (\d) . (\d)", text)]
        assert links == ([] if leader == controller else [set(NODES) - {controller}])
        assert ("cut its link" in text) == bool(links)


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


def restart_followers_during_writes(live: SimulatedPage, random: Random) -> None:
    """After its start, a follower asks for its last batch again, to compare it."""
    followers = sorted(set(NODES) - {leader_of(live)})
    write(live, 2)
    for node in followers:
        live.click(f"Kill: Node {node}")
    live.click("Write a record")
    live.wait(random.choice([0.5, 1]))
    with slow_links(live):
        for node in followers:
            live.click(f"Start: Node {node}")
        write(live, 2)


@contextmanager
def slow_links(live: SimulatedPage) -> Iterator[None]:
    """Make a round trip between nodes so long that the leader reports each fetch."""
    pairs = permutations(live.simulation.machines, 2)
    links = [live.simulation.loop.network.link(one.host, other.host) for one, other in pairs]
    for each in links:
        each.delay_s = 0.06
    yield
    for each in links:
        each.delay_s = DELAY_S


def delete_what_a_follower_has_missed(live: SimulatedPage, random: Random) -> None:
    victim = random.choice(sorted(set(NODES) - {leader_of(live)}))
    live.click(f"Kill: Node {victim}")
    for _ in range(18):
        live.request("POST", "/api/topics/orders/messages", {"value": {"text": "another record"}})
    live.wait(10)
    live.click(f"Start: Node {victim}")


EPISODES = (
    restart_followers_during_writes,
    delete_what_a_follower_has_missed,
    kill_during_writes,
    lose_and_overwrite,
    freeze_during_a_write,
    isolate_the_leader,
    fill_segments,
    kill_any_two_under_load,
)


def settle(live: SimulatedPage) -> None:
    """Wait until all replicas are in sync, and the picture has caught up with the cluster."""

    def is_whole() -> bool:
        (row,) = live.request("GET", "/api/topics/orders").get("partitions", [{"isr": ()}])
        return len(row["isr"]) == len(NODES) and row["end_offset"] is not None

    def count_steps() -> list[int]:
        return [each.evaluate("showings.size") for each in live.pages]

    def is_still() -> bool:
        before = count_steps()
        live.wait(2.5)
        waits = "response yet" in live.page.inner_text(".stage")
        return count_steps() == before and not waits and is_whole()

    live.until(is_still, "a healthy partition")


@pytest.mark.long
@pytest.mark.parametrize(
    "seed", [0, *(pytest.param(each, marks=pytest.mark.long) for each in range(1, 16))]
)
def test_steps_never_change_and_agree_with_the_logs_and_a_real_read(live, seed):
    random, logs = Random(seed), RealLogs(live.simulation)
    live.after_slice = logs.read
    watch(live, live.add_page())
    lost: set[str] = set()
    write(live)
    for episode in random.sample(EPISODES * (1 + bool(seed)), len(EPISODES)):
        episode(live, random)
        settle(live)
        false = [[*logs.false_sentences(sentences(each), live.responses)] for each in live.pages]
        assert false == [[], []], episode.__name__
        assert [impossible(told(each)) for each in live.pages] == [[], []], episode.__name__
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
            records = "1 record" if total == 1 else f"{total} records"
            assert re.search(f"All {total} are still|is still there|{records} checked", ledger)
        assert ("deleted" in ledger) >= bool(missing - lost)
        if random.random() < 0.5:
            replay(live)
    replay(live)

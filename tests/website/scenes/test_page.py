"""The built site in a real browser: its scenes run, with the files of a plain file server.

Building the site takes longer than any test. So CI builds it only once, with `make test-site`.
"""

import re
from collections.abc import Iterator
from itertools import pairwise

import pytest
from playwright.sync_api import expect

from minikafka.docs.website.languages import counterparts, language_of
from minikafka.tutorials.checker.files import naive, solved

from ...support.checkout import ROOT
from ...support.waiting import DEADLINE_MS
from ...tutorials.checker.answers import mistaken
from ...ui.browser import BLOCK_STORAGE, PROGRAM
from ...ui.flow_story import follow_story
from .visit import PHONE, Site, button, visit

pytestmark = [
    pytest.mark.heavy,
    pytest.mark.long,
    pytest.mark.skipif(PROGRAM is None, reason="Chromium is not installed"),
]

MAX_BYTES = 10_000_000
MAX_BYTES_BEFORE_THE_CLICK = 1_000_000
WAIT_FOR_EVENT = """async (words) => {
    const { listen } = await import("./ui/api.js");
    await new Promise((resolve) => listen(() => "/api/events", {
        events: ({ events }) => events.some((each) => each.text.includes(words)) && resolve(),
    }));
}"""
NEWEST_EVENT_WITH_A_SUCCESSOR = """(former) => (
    document.querySelector("h3:has(.role)")?.textContent.includes(former) === false
    && document.querySelector(".events li").textContent
)"""
SLEEPS = "import js, time\njs.console.log('asleep')\ntime.sleep(100)"
WATCH_THE_LEDGER = """() => {
    window.shown = new Set();
    new MutationObserver(() => shown.add(document.querySelector(".ledger")?.textContent ?? ""))
        .observe(document.body, { subtree: true, childList: true, characterData: true });
}"""
HOLD_THE_NODES = """const { postMessage } = Worker.prototype;
const { setTimeout } = window;
let held = [];
Worker.prototype.postMessage = function (message) {
    if (held && message.request?.[2] === "/api/cluster") held.push([this, message]);
    else postMessage.call(this, message);
};
let ticks = 0;
window.setTimeout = (callback, ms) => setTimeout(() => {
    if (held?.length && ++ticks === 3) {
        for (const [worker, message] of held) postMessage.call(worker, message);
        held = null;
    }
    callback();
}, ms);"""
"""Holds the first request for /api/cluster back until the picture's timer has run three times."""
FAIL_AFTER_THE_END = """const { terminate } = Worker.prototype;
Worker.prototype.terminate = function () {
    terminate.call(this);
    queueMicrotask(() => this.dispatchEvent(new ErrorEvent("error", { message: "NoGilError" })));
};"""
"""Python that is ended in its sleep does this only sometimes."""
OPEN_SHADOWS = """const { attachShadow } = Element.prototype;
Element.prototype.attachShadow = function () {
    return attachShadow.call(this, { mode: "open" });
};"""
"""The theme draws a diagram where a test cannot see it."""

expect.set_options(timeout=DEADLINE_MS)


@pytest.fixture(scope="module")
def site(built_site) -> Iterator[Site]:
    with visit(built_site) as site:
        yield site


def downloaded_bytes(site: Site) -> int:
    """Leave out the index of the site's search, which every page loads."""
    return site.served_bytes - sum(p.stat().st_size for p in site.served if p.name == "search.json")


def test_no_acknowledged_record_is_lost_with_the_leader(site):
    scene = site.open("index.html").frame_locator("iframe")
    expect(scene.locator(".picture")).to_be_visible()
    assert downloaded_bytes(site) < MAX_BYTES_BEFORE_THE_CLICK
    button(scene, "Start the cluster").click()
    scene.get_by_label("Speed").select_option("Fast")
    ledger = scene.locator(".ledger")
    for _ in range(3):
        button(scene, "Write a record").click()
    expect(ledger).to_contain_text("3 acknowledged")
    expect(scene.locator(".box .own")).to_have_count(3 * scene.locator(".row").count())

    leader_y = scene.locator(".band.leads").get_attribute("y")
    button(scene.locator(".row").filter(has_text="leader"), "Kill").click()
    expect(scene.get_by_text("Why no record is lost when the leader fails")).to_be_visible()
    expect(ledger).to_contain_text("All 3 are still there")
    while not scene.locator(f'.band.leads[y="{leader_y}"]').count():
        button(scene, "Step back").click()
    expect(ledger).not_to_contain_text("still there")
    chapter = scene.locator(".guide a").evaluate("(link) => link.href")
    assert (ROOT / "build/site" / chapter.removeprefix(site.url)).is_file()

    assert any(url.endswith("pyodide.asm.wasm.gzip") for url in site.requested)
    own = (site.url, f"blob:{site.url}", "data:")
    assert [url for url in site.requested if not url.startswith(own)] == []
    assert downloaded_bytes(site) <= MAX_BYTES


def test_the_counts_of_a_failover_are_of_one_moment(site):
    page = site.open("scenes/index.html?scene=failover&language=en")
    button(page, "Start the cluster").click()
    page.evaluate(WATCH_THE_LEDGER)
    button(page, "Keep writing").click()
    ledger = page.locator(".ledger")
    expect(ledger).to_contain_text(re.compile(r"[1-9] acknowledged"))
    for _ in range(2):  # These are acknowledged long before the picture shows them.
        button(page, "Write a record").click()
    button(page.locator(".row").filter(has_text="leader"), "Kill").click()
    expect(ledger).to_contain_text(re.compile("still there|none lost"))
    counts = re.findall(r"(\d+) acknowledged.*All (\d+)", page.evaluate("[...shown].join('\\n')"))
    assert [each for each in counts if each[0] != each[1]] == []


def test_the_story_of_the_flow(site):
    page = site.open("scenes/index.html?scene=workers&language=en")
    button(page, "Start the cluster").click()
    follow_story(page, "./ui/api.js")


def test_the_flow_and_an_election_on_a_korean_phone(site):
    page = site.open("browser.ko.html", viewport=PHONE)
    scene = page.frame_locator("iframe[src*=workers]")
    for name in ("클러스터 시작", "3,000개 한꺼번에", "멤버 추가"):
        scene.locator("button:not([inert] *)", has_text=name).click()
    expect(scene.locator(".say")).to_contain_text("멤버 둘이 파티션을 나눠 맡아서")
    assert scene.locator("html").evaluate("(page) => page.scrollWidth <= page.clientWidth")

    scene = page.frame_locator("iframe[src*=controller]")
    button(scene, "클러스터 시작").click()
    button(scene.locator(".card:has(.role)"), "강제 종료").click()
    expect(scene.locator(".sentence")).to_contain_text("3개 중 2개가 실행 중이므로 과반수입니다")


def test_a_browser_that_cannot_run_a_scene_shows_a_message_and_the_picture(site):
    page = site.open("browser.ko.html", "delete window.WebAssembly", viewport=PHONE)
    expect(page.locator("iframe")).to_have_count(5)
    for index in range(5):
        scene = page.frame_locator("iframe").nth(index)
        expect(scene.get_by_role("status")).to_contain_text("실행할 수 없습니다")
        expect(scene.locator(".picture, .voters, .flow")).to_be_visible()
        assert scene.locator("html").evaluate("(page) => page.scrollWidth <= page.clientWidth")

    scene = site.open("index.html", java_script_enabled=False).frame_locator("iframe")
    expect(scene.get_by_text("needs a current browser")).to_be_visible()
    expect(scene.get_by_role("img")).to_be_visible()


def test_a_failed_download_is_reported(site):
    page = site.open("index.html")
    page.context.route("**/runtime/*", lambda route: route.fulfill(status=404))
    scene = page.frame_locator("iframe")
    button(scene, "Start the cluster").click()
    expect(scene.get_by_role("status")).to_contain_text("404")
    expect(scene.locator(".picture")).to_be_visible()


def test_a_download_that_hangs_can_be_tried_again(site):
    page = site.open("scenes/index.html?scene=failover&language=en")
    page.clock.install()
    page.context.route("**/runtime/*", lambda route: None)
    button(page, "Start the cluster").click()
    expect(page.get_by_role("status")).to_contain_text("Starting Python")
    page.clock.fast_forward("01:00")
    page.context.unroute_all(behavior="ignoreErrors")
    button(page, "Reload").click()
    button(page, "Start the cluster").click()
    expect(button(page, "Write a record")).to_be_visible()


def test_records_move_although_the_first_answer_about_the_nodes_is_late(site):
    page = site.open("scenes/index.html?scene=failover&language=en", HOLD_THE_NODES)
    errors = []
    page.on("pageerror", lambda error: errors.append(str(error)))
    button(page, "Start the cluster").click()
    button(page, "Keep writing").click()
    expect(page.locator(".ledger")).to_contain_text(re.compile(r"[1-9] acknowledged"))
    assert errors == []


@pytest.mark.parametrize("folder", ["scenes", "scenes/exercise"])
def test_both_languages_have_the_same_texts(site, folder):
    names = site.open(f"{folder}/index.html").evaluate(
        "async () => Object.values((await import('./texts.js')).default).map(Object.keys)"
    )
    assert names[0] == names[1]


def test_a_wrong_voter_gets_its_story_and_passes_when_it_is_corrected(site):
    page = site.open("tutorials/09_controller.html")
    first, second = (page.frame_locator("iframe").nth(index) for index in range(2))
    editor = first.get_by_role("textbox")
    expect(editor).to_have_value(naive(9))
    editor.fill(solved(9))
    editor.press_sequentially("def on_vote_request(me, request):\nprint('<img>')\nreturn True")
    wrong = editor.input_value()
    expect(second.get_by_role("textbox")).to_have_value(wrong)
    page.reload()
    expect(editor).to_have_value(wrong)

    button(first, "Check").click()
    expect(first.locator(".moves li")).to_have_count(4)
    expect(first.locator(".moves")).to_contain_text("<img>")
    expect(first.locator(".in-charge")).to_have_count(0)
    for _ in range(3):
        button(first, "Step forward").click()
    expect(first.locator(".in-charge")).to_have_count(2)

    editor.fill(solved(9))
    editor.press("Control+Enter")
    expect(first.locator(".complete")).to_be_visible()
    expect(first.get_by_role("alert")).to_have_count(0)


def test_code_that_never_ends_does_not_hang_the_page(site):
    page = site.open("scenes/exercise/index.html")
    page.clock.install()
    page.get_by_role("textbox").fill("sum(iter(int, 1))")
    button(page, "Check").click()
    expect(page.get_by_text("Searching")).to_be_visible()
    page.clock.fast_forward("01:00")
    expect(page.locator(".broken")).to_be_visible()
    for body in ("while True: pass", "on_timeout(me)", "if"):
        page.get_by_role("textbox").fill(f"\n\ndef on_timeout(me):\n    {body}")
        button(page, "Check").click()
        expect(page.get_by_role("alert")).to_contain_text(" 4 ")


def test_a_korean_phone_gets_whole_hints_in_korean(site):
    page = site.open("tutorials/10_failover.html", viewport=PHONE)
    page.locator("header").get_by_role("link", name="한국어").click()
    expect(page.locator("html")).to_have_attribute("lang", "ko")
    exercise = page.frame_locator("iframe").first
    expect(exercise.get_by_role("textbox")).to_have_value(naive(10))
    exercise.get_by_role("textbox").fill(mistaken("unclean-election"))
    button(exercise, "코드 검사").click()
    expect(exercise.get_by_role("alert")).to_be_visible()
    assert not re.search("[a-z]{3}", exercise.locator(".moves").inner_text())
    fits = "(all) => all.length && all.every((each) => each.scrollWidth <= each.clientWidth)"
    assert exercise.locator("html, .broken").evaluate_all(fits)
    page = site.open("tutorials/ko/08_replication.html", viewport=PHONE)
    assert page.locator("code", has_text="힌트:").evaluate_all(fits)


@pytest.mark.parametrize("chapter", ["09_controller", "ko/10_failover"])
def test_a_story_shows_all_its_nodes_on_a_phone(site, chapter):
    page = site.open(f"tutorials/{chapter}.html", viewport=PHONE)
    edges = page.locator(".story :is(th, td, span)").evaluate_all(
        "(all) => all.map((each) => each.getBoundingClientRect().right)"
    )
    assert 0 < max(edges) <= PHONE["width"]


def test_only_the_checked_code_has_a_verdict(site):
    page = site.open("scenes/exercise/index.html")
    page.on("dialog", lambda dialog: dialog.accept())
    editor, verdict = page.get_by_role("textbox"), page.locator(".holds, .broken")
    editor.fill(solved(9))
    button(page, "Check").click()
    expect(page.locator(".complete")).to_be_visible()
    editor.press("x")
    expect(verdict).to_have_count(0)
    editor.press("Backspace")
    expect(page.locator(".complete")).to_be_visible()
    button(page, "Start over").click()
    expect(editor).to_have_value(naive(9))
    expect(verdict).to_have_count(0)

    button(page, "Check").click()
    expect(page.get_by_role("alert")).to_be_visible()
    editor.press("x")
    expect(verdict).to_have_count(0)
    expect(page.locator(".moves")).to_be_visible()  # The reader corrects the code with them.
    button(page, "Start over").click()
    expect(page.locator(".earlier, .changed, .moves")).to_have_count(0)


def test_a_failure_in_another_editor_is_marked_after_an_edit_and_gone_after_a_check(site):
    page = site.open("tutorials/09_controller.html")
    frames = [page.frame_locator("iframe").nth(index) for index in range(3)]
    for (frame, following), source in zip(pairwise(frames), ("if", naive(9)), strict=True):
        frame.get_by_role("textbox").fill(source)
        button(frame, "Check").click()
        expect(frame.locator(".broken")).to_be_visible()
        following.get_by_role("textbox").fill(solved(9))
        expect(frame.locator(".earlier")).to_contain_text("An earlier version of your code")
        expect(frame.locator(".broken")).to_have_count(0)
        expect(frame.locator("#result")).not_to_contain_text("fails.")
    expect(frames[1].locator(".moves")).to_be_visible()
    button(frames[2], "Check").click()
    expect(frames[2].locator(".complete")).to_be_visible()
    for frame in frames:
        expect(frame.locator(".earlier, .changed, .moves, .broken")).to_have_count(0)


def test_after_a_new_start_the_first_part_fails(site):
    page = site.open("scenes/exercise/index.html")
    page.on("dialog", lambda dialog: dialog.accept())
    page.get_by_role("textbox").fill(mistaken("commits-old-epoch"))
    for part in (3, 1):
        button(page, "Check").click()
        expect(page.get_by_text(f"Part {part} fails.")).to_be_visible()
        button(page, "Start over").click()


def test_a_check_that_is_interrupted_says_so(site):
    page = site.open("scenes/exercise/index.html")
    editor = page.get_by_role("textbox")
    button(page, "Check").dblclick()
    expect(page.get_by_role("status")).to_contain_text("Stopped")
    button(page, "Check").click()
    editor.press("Space")
    expect(button(page, "Check")).to_be_visible()
    expect(page.get_by_role("status")).to_contain_text("Check it again")


def test_code_that_sleeps_is_reported_as_stopped(site):
    page = site.open("scenes/exercise/index.html", FAIL_AFTER_THE_END)
    page.clock.install()
    with page.expect_worker() as worker:
        page.get_by_role("textbox").fill(SLEEPS)
    with page.expect_console_message(lambda line: line.text == "asleep"):
        button(page, "Check").click()
    expect(page.get_by_text("Searching")).to_be_visible()
    with worker.value.expect_event("close"):
        page.clock.fast_forward("01:00")
    expect(page.locator(".broken")).to_contain_text("Your code was stopped")


def test_a_page_without_a_translation_says_so(site):
    page = site.open("tasks.html", viewport=PHONE)
    notice = page.get_by_text("한국어 번역이 없습니다")
    expect(notice).to_be_hidden()
    page.locator("header").get_by_role("button", name="한국어").click()
    expect(notice).to_be_in_viewport(ratio=1)
    notice.get_by_role("link").click()
    expect(page).to_have_url(f"{site.url}index.ko.html")


def test_the_language_switch_keeps_the_section(site):
    page = site.open("systems.html#editable-installs")
    page.locator(".language-switch").click()
    expect(page.locator(":target")).to_contain_text("편집 가능한 설치")
    page.evaluate("location.hash = ''; scrollTo(0, 0)")
    page.locator(".language-switch").click()
    expect(page).to_have_url(f"{site.url}systems.html")

    page = site.open("tutorials/ko/08_replication.html")
    page.locator("article h2").nth(3).evaluate("(heading) => heading.scrollIntoView()")
    page.locator(".language-switch").click()
    expect(page.locator("html")).to_have_attribute("lang", "en")
    expect(page.locator("article h2").nth(3).and_(page.locator(":target"))).to_be_in_viewport()


def test_each_korean_section_has_an_english_one_of_the_same_level(built_site):
    pages = [each.relative_to(built_site).as_posix() for each in built_site.rglob("*.html")]
    for page, other in counterparts([e for e in pages if not e.startswith("source/")]).items():
        if language_of(page) == "ko":
            korean, english = (
                re.findall(r"<(h[2-6]) id", (built_site / each).read_text())
                for each in (page, other)
            )
            assert korean == english[: len(korean)], page


def search(site: Site, path: str, words: str) -> list[str]:
    """Return the places of the first results."""
    page = site.open(path)
    page.locator(".md-search__button").click()
    page.get_by_role("combobox").fill(words)
    links = page.locator("ol a:has(h2)")
    expect(links.first).to_be_visible()
    urls = links.evaluate_all("(all) => all.map((each) => each.href)")
    return [re.sub(r"\?[^#]*", "", each.removeprefix(site.url)) for each in urls]


@pytest.mark.parametrize("words", ["consumer gets no messages", "not receiving messages"])
def test_a_search_for_a_symptom_finds_its_remedy(site, words):
    assert search(site, "index.html", words)[0].startswith("troubleshooting.html#a-consumer")


@pytest.mark.parametrize(
    ("question", "words"),
    [
        ("why does my consumer read nothing?", "consumer read nothing"),
        ("How do I replace a disk?", "replace disk"),
    ],
)
def test_a_question_finds_what_its_words_find(site, question, words):
    assert search(site, "index.html", question) == search(site, "index.html", words)


def test_a_search_finds_pages_in_the_language_of_the_reader(site):
    assert {language_of(each) for each in search(site, "index.html", "acks=1")} == {"en"}
    [first, *_] = search(site, "tutorials/ko/index.html", "편집 가능한 설치")
    assert first.startswith("systems.ko.html#")


@pytest.mark.parametrize(
    ("page", "words"),
    [
        ("index.html", "how to read a topic to its end"),
        ("index.html", "read all messages"),
        ("index.ko.html", "토픽 끝까지 읽기"),
    ],
)
def test_a_search_finds_how_to_read_a_whole_topic(site, page, words):
    assert "client.html#read-a-topic-to-its-end" in search(site, page, words)[:3]


@pytest.mark.parametrize(
    ("path", "link"),
    [
        ("controller.html", "short scripts"),
        ("tutorials/09_controller.html", "fifteen scripts"),
        ("tutorials/ko/09_controller.html", "스크립트 열다섯 개"),
    ],
)
def test_all_scripts_of_raft_open_from_their_table(site, path, link):
    page = site.open(path)
    page.get_by_role("link", name=link).click()
    expect(page.get_by_role("cell", name="begin@2")).to_be_visible()
    links = page.locator("article td a")
    expect(links).to_have_count(15)  # The browser may not have parsed the whole table yet.
    urls = links.evaluate_all("(all) => all.map((each) => each.href)")
    assert [page.request.get(url).status for url in urls] == [200] * 15


def test_a_phone_shows_each_call_beside_its_meaning(site):
    page = site.open("tasks.html", viewport=PHONE)
    for cell in page.locator("article table").first.locator("td").all():
        box = cell.bounding_box()
        assert box["width"] > PHONE["width"] / 3
        assert box["x"] + box["width"] <= PHONE["width"]


@pytest.mark.parametrize("width", [390, 1280])
def test_the_labels_of_the_election_are_readable(site, width):
    page = site.open("controller.html", OPEN_SHADOWS, viewport={"width": width, "height": 900})
    diagram = page.locator(".diagram svg")
    expect(diagram).to_contain_text("majority")
    assert diagram.evaluate("(svg) => svg.getScreenCTM().a") > 0.75
    assert page.evaluate("document.documentElement.scrollWidth") <= width


def test_the_colours_follow_the_system_until_the_reader_chooses(site):
    page = site.open("tasks.html", color_scheme="dark")
    body = page.locator("body")
    expect(body).to_have_attribute("data-md-color-scheme", "slate")
    page.emulate_media(color_scheme="light")
    expect(body).to_have_attribute("data-md-color-scheme", "default")
    page.reload()
    expect(body).to_have_attribute("data-md-color-scheme", "default")
    for name in ("Switch to light mode", "Switch to dark mode"):
        page.get_by_title(name).click()
    page.reload()
    expect(body).to_have_attribute("data-md-color-scheme", "slate")


def test_scenes_and_editors_run_without_storage(site):
    page = site.open("browser.html", BLOCK_STORAGE)
    scene = page.frame_locator("iframe[src*=failover]")
    button(scene, "Start the cluster").click()
    expect(button(scene, "Write a record")).to_be_visible()
    page = site.open("scenes/exercise/index.html", BLOCK_STORAGE)
    expect(page.get_by_text("does not save your code")).to_be_visible()


def test_the_election_stays_on_screen_beside_three_cards(site):
    page = site.open("scenes/index.html?scene=controller&language=en")
    button(page, "Start the cluster").click()
    controller = page.locator(".card:has(.role):not([inert] *)")
    former = controller.locator("h3").inner_text()[len("Node ")]
    cards = [each.bounding_box() for each in page.locator(".card").all()]
    assert [each["y"] for each in cards] == [cards[0]["y"]] * 3
    button(controller, "Kill").click()
    expect(page.locator(".events")).to_contain_text(f"before, it was node {former}")
    button(page.locator(".card", has_text=f"Node {former}"), "Start").click()
    page.evaluate(WAIT_FOR_EVENT, "in-sync replicas: 1, 2, 3")  # The last of many events.
    expect(page.locator(".events")).to_contain_text("asks for an election")


def test_the_successor_of_a_controller_that_is_cut_off_is_shown(site):
    page = site.open("scenes/index.html?scene=controller&language=en")
    button(page, "Start the cluster").click()
    controller = page.locator(".card:has(.role):not([inert] *) h3")
    for _ in range(3):  # Each time, the page may be connected to the node that is cut off.
        former = controller.inner_text()[len("Node ")]
        links = page.locator(".links button", has_text=former).all()
        for link in links:
            link.click()
        # The former controller takes many seconds to notice that it is alone.
        newest = page.wait_for_function(NEWEST_EVENT_WITH_A_SUCCESSOR, arg=former).json_value()
        assert "there is no controller" not in newest
        for link in links:
            link.click()
        expect(page.locator(".links [aria-pressed]")).to_have_count(0)

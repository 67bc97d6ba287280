"""The built site in a real browser: its scenes run, with the files of a plain file server.

Building the site takes longer than any test. So CI builds it only once, with `make test-site`.
"""

import re
import subprocess
import sys
from collections.abc import Iterator

import pytest
from playwright.sync_api import FrameLocator, Locator, expect

from minikafka.docs.website.scenes.build import PYODIDE
from minikafka.tutorials.checker.files import naive, solved

from ...support.checkout import ROOT
from ...support.waiting import DEADLINE_MS
from ...tutorials.checker.answers import mistaken
from ...ui.browser import PROGRAM
from ...ui.flow_story import follow_story
from .visit import PHONE, Site, visit

pytestmark = [
    pytest.mark.heavy,
    pytest.mark.long,
    pytest.mark.skipif(
        PROGRAM is None or not PYODIDE.is_dir(), reason="needs Chromium, and `make pyodide`"
    ),
]

MAX_BYTES = 10_000_000
MAX_BYTES_BEFORE_THE_CLICK = 1_000_000

expect.set_options(timeout=DEADLINE_MS)


@pytest.fixture(scope="module")
def site() -> Iterator[Site]:
    subprocess.run([sys.executable, "-m", "minikafka.docs.website.build"], cwd=ROOT, check=True)
    with visit(ROOT / "build/site") as site:
        yield site


def button(parent: FrameLocator | Locator, name: str) -> Locator:
    """Match the start of the name: the steps of the picture are buttons too, with long names."""
    return parent.get_by_role("button", name=re.compile(f"^{name}"))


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

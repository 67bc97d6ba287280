"""How the pages of a queue lay out long names and errors, and what they say on a single node."""

from collections.abc import Iterator
from datetime import timedelta

import pytest
from playwright.sync_api import Page, expect

from minikafka.tasks import Queue, Reject
from minikafka.testing import Broker, Queues

from ..support.waiting import DEADLINE_MS
from .browser import PROGRAM, Ui, browse

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(PROGRAM is None, reason="Chromium is not installed"),
]

QUEUE = "customer_notifications_high_priority_europe"
TASK = "photosite.gallery.tasks.make_thumbnails_for_uploaded_photo"
ERROR = f"the image server has refused the connection for the object {'4a7441bcbc' * 6}"
DESKTOP, PHONE = 1280, 390
BROKEN_WORDS = """(words) => {
    const [broken, range] = [[], document.createRange()];
    const texts = document.createTreeWalker(document.querySelector("main"), NodeFilter.SHOW_TEXT);
    while (texts.nextNode()) {
        for (const found of texts.currentNode.data.matchAll(new RegExp(words, "g"))) {
            range.setStart(texts.currentNode, found.index);
            range.setEnd(texts.currentNode, found.index + found[0].length);
            if (range.getClientRects().length > 1) broken.push(found[0]);
        }
    }
    return broken;
}"""
TOO_WIDE = """() => [document.documentElement, ...document.querySelectorAll(".scroll, nav")]
    .filter((each) => each.scrollWidth > each.clientWidth).map((each) => each.tagName)"""


@pytest.fixture(scope="module")
def ui() -> Iterator[Ui]:
    """A single node. Its queue has a dead, a retrying, a finished, a delayed and a waiting job."""
    queue = Queue(QUEUE, retry_backoff_s=3600, keep_done=timedelta(days=1))

    @queue.task(name=TASK)
    def task(outcome: str) -> None:
        if outcome != "succeed":
            raise Reject(ERROR) if outcome == "reject" else ConnectionError(ERROR)

    expect.set_options(timeout=DEADLINE_MS)
    with Broker() as broker, Queues(broker) as queues:
        queue.enqueue_many(map(task.job, ("reject", "fail", "succeed")))
        queues.run(queue)
        task.using(run_after=timedelta(days=3)).enqueue("later")
        task.enqueue("wait")
        with browse(broker.bootstrap_servers) as ui:
            yield ui


@pytest.fixture(scope="module")
def queue_page(ui: Ui) -> Page:
    """The page of the queue, after a search for all its jobs."""
    page = ui.open(f"queues/{QUEUE}")
    page.get_by_role("search").get_by_role("button").click()
    expect(page.locator(".jobs.search tbody tr")).to_have_count(5)
    expect(page.locator(".jobs.dead tbody tr")).to_have_count(1)
    return page


def resize(page: Page, width: int) -> None:
    page.set_viewport_size({"width": width, "height": 800})


def check_names(page: Page) -> None:
    words = f"{QUEUE}.{TASK}".replace("_", "|").replace(".", "|")
    for width in (DESKTOP, 800, PHONE):
        resize(page, width)
        assert (page.evaluate(BROKEN_WORDS, words), page.evaluate(TOO_WIDE)) == ([], []), width


@pytest.mark.long
def test_the_page_of_a_queue_wraps_names_between_their_words(queue_page):
    check_names(queue_page)


def test_korean_pages_wrap_long_errors_too(ui):
    page = ui.open(f"queues/{QUEUE}", locale="ko")
    expect(page.locator(".jobs.dead")).to_contain_text("작업 재시도")
    check_names(page)
    page.close()


def test_the_other_pages_wrap_names_between_their_words(ui):
    page = ui.open()
    expect(page.locator(".health")).to_contain_text(TASK)
    check_names(page)
    for view in ("queues", "topics", "groups"):
        ui.go(page, view)
        expect(page.locator(f"td a[href^='#/{view}']").first).to_contain_text(QUEUE)
        check_names(page)
    page.close()


def test_a_long_error_has_the_widest_column(queue_page):
    resize(queue_page, DESKTOP)
    for table in queue_page.locator(".jobs table").filter(has_text=ERROR).all():
        widths = {
            each.inner_text(): each.bounding_box()["width"] for each in table.locator("th").all()
        }
        assert max(widths, key=widths.get) == "Last error", widths


def test_a_phone_shows_the_error_beside_the_button_that_retries_it(queue_page):
    resize(queue_page, PHONE)
    row = queue_page.locator(".jobs.dead tbody tr")
    expect(row.get_by_text(ERROR)).to_be_visible()
    error = row.get_by_text(ERROR).bounding_box()
    button = row.get_by_role("button", name="Retry job").bounding_box()
    assert error["x"] + error["width"] <= button["x"]
    assert error["y"] <= button["y"] + button["height"] / 2 <= error["y"] + error["height"]


def test_a_search_says_what_the_time_of_each_job_means(queue_page):
    meanings = {"Retrying": "due", "Delayed": "due", "Waiting": "since"}
    for state, meaning in (meanings | {"Dead": "ended", "Done": "ended"}).items():
        row = queue_page.locator(".jobs.search tbody tr").filter(has_text=state)
        expect(row).to_contain_text(f"{meaning} ")


def test_a_single_node_promises_no_failover(ui):
    page = ui.open()
    expect(page.locator(".invitation")).to_contain_text("Follow a record")
    expect(page.locator(".invitation")).not_to_contain_text("take over")
    page.locator(".invitation a").click()
    expect(page.locator(".guide")).to_contain_text("one copy")
    expect(page.locator(".guide")).not_to_contain_text("leader")
    resize(page, PHONE)
    page.wait_for_function(f"() => ({TOO_WIDE})().length === 0", timeout=DEADLINE_MS)
    page.close()

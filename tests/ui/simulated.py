"""The real page in Chromium, on the simulated cluster of the site's scenes.

The page and the nodes share a simulated clock, so an election or a minute of retention costs only
the time to compute it. Requests and replies are exchanged between the slices of that time.
"""

import json
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from itertools import count
from typing import Any

from playwright.sync_api import Browser, Page, sync_playwright

from minikafka import AdminClient, NewTopic
from minikafka.docs.website.scenes.server import TOPIC, Server
from minikafka.ui.experiments import TOPIC_CONFIGS
from minikafka.ui.picture import PictureReader, Selection
from minikafka.ui.server import STATIC

from ..support.waiting import DEADLINE_S
from .browser import ARGUMENTS, PROGRAM
from .real_logs import Record

URL = "http://127.0.0.1/"
"""The test answers all requests for it, so the browser opens no connection."""
SLICE_S = 0.25
MAX_WAIT_S = 120
IDS_PER_PAGE = 1_000_000
BRIDGE = """
    const [outbox, receivers] = [[], new Map()];
    let count = %d;
    const request = (method, url, body, receive) => {
        receivers.set(++count, receive);
        outbox.push([count, method, url.slice(1), body ?? "{}"]);
        return count;
    };
    window.fetch = (url, { method, body }) => new Promise((resolve) => {
        request(method, url, body, ({ status, text }) => (
            resolve({ ok: status === 200, status, text: async () => text })
        ));
    });
    window.EventSource = class extends EventTarget {
        constructor(url) {
            super();
            this.id = request("GET", url, null, ({ event, text }) => {
                if (!event) return this.onerror();
                if (!this.isOpen) this.onopen();
                this.isOpen = true;
                this.dispatchEvent(new MessageEvent(event, { data: text }));
            });
        }
        close() { receivers.delete(this.id); }
    };
    window.exchange = (replies) => {
        for (const each of replies) receivers.get(each.id)?.(each);
        return outbox.splice(0);
    };
"""


class SmallTopicServer(Server):
    """Its partition is empty at first, and retention keeps about ten records."""

    def __init__(self) -> None:
        super().__init__()
        self._picture = PictureReader(self._reader, self._group_reader)

    async def _prepare_partition(self) -> None:
        async with AdminClient(bootstrap_servers=self.simulation.bootstrap) as admin:
            topic = NewTopic(TOPIC, replica_assignments={0: [1, 2, 3]}, configs=TOPIC_CONFIGS)
            await admin.create_topics([topic])

    async def _read(self, path: list[str], query: dict[str, str]) -> Any:
        if path == ["topics"]:
            return await self._topic_reader.list_topics()
        if path == ["groups"]:
            return await self._group_reader.list_groups()
        if path[0] == "picture":
            picture, selection = self._picture, Selection.parse(query)
            describe = picture.describe_groups if path[1:] else picture.describe_partitions
            return await describe(selection)
        return await super()._read(path, query)


class SimulatedPage:
    """A page, and its cluster. Nothing happens in either unless the test lets time pass."""

    def __init__(self, browser: Browser, pool: ThreadPoolExecutor, **options: Any) -> None:
        self.acknowledged: dict[str, int] = {}
        """The offset of each record that the page has written, by its text."""
        self.responses: set[Record] = set()
        """The same records, as the logs identify them."""
        self.after_slice: Callable[[], None] = lambda: None
        self.errors: list[str] = []
        """The errors that scripts have not caught."""
        self._pool = pool  # Playwright has the event loop of the test's thread.
        self._server = pool.submit(SmallTopicServer).result()
        self.simulation = self._server.simulation
        self._ids = count(-1, -1)
        self._texts: dict[int, str] = {}
        self._replies: dict[int, Any] = {}
        self._context = lambda: browser.new_context(**options)
        self.pages: list[Page] = []
        self.page = self.add_page()

    def add_page(self) -> Page:
        """Return a page in another browser context, which shows the same cluster."""
        page = self._context().new_page()
        page.on("pageerror", lambda error: self.errors.append(error.stack))
        page.clock.install(time=0)
        page.clock.pause_at(DEADLINE_S)  # The clock runs until this call, and cannot go back.
        page.add_init_script(BRIDGE % (len(self.pages) * IDS_PER_PAGE))
        page.route(URL, lambda route: route.fulfill(path=STATIC / "index.html"))
        page.route(
            f"{URL}static/**",
            lambda route: route.fulfill(path=STATIC.parent / route.request.url.removeprefix(URL)),
        )
        self.pages.append(page)
        return page

    def open(self, view: str, page: Page | None = None) -> None:
        """Show a view, such as "live/orders/0"; by default, on the first page."""
        (page or self.page).goto(f"{URL}#/{view}")

    def request(self, method: str, path: str, body: Any = None) -> Any:
        """Send a request past the page, and return the value of its reply."""
        number = next(self._ids)
        self._pool.submit(self._server.request, number, method, path, json.dumps(body or {}))
        self.until(lambda: number in self._replies)
        return self._replies.pop(number)

    def create_topic(self, name: str, replicas: list[int]) -> None:
        """Create a topic with one partition, which the first of the replicas leads."""

        async def create() -> None:
            async with AdminClient(bootstrap_servers=self.simulation.bootstrap) as admin:
                await admin.create_topics([NewTopic(name, replica_assignments={0: replicas})])

        self.until(self.simulation.loop.new_process("127.0.2.3", name).create_task(create()).done)

    def click(self, name: str) -> None:
        """Click a button as soon as it is there."""
        button = self.page.get_by_role("button", name=name, exact=True).first
        self.until(button.count, f"a button {name!r}")
        button.dispatch_event("click")

    def until_text(self, selector: str, text: str) -> None:
        """Let time pass until an element contains a text."""
        self.until(self.page.locator(selector, has_text=text).count, f"{text!r} in {selector}")

    def until(self, condition: Callable[[], object], what: str = "the condition") -> None:
        """Let time pass until a condition holds."""
        for _ in range(int(MAX_WAIT_S / SLICE_S)):
            if condition():
                return
            self.wait(SLICE_S)
        raise AssertionError(f"waited in vain for {what}:\n{self.page.inner_text('body')}")

    def wait(self, seconds: float) -> None:
        """Let this much time pass."""
        for _ in range(round(seconds / SLICE_S)):
            replies = json.loads(self._pool.submit(self._server.advance, SLICE_S).result())
            for each in replies:
                if each["id"] < 0:
                    self._replies[each["id"]] = json.loads(each["text"])
                elif (text := self._texts.pop(each["id"], None)) and each["status"] == 200:
                    response = json.loads(each["text"])
                    self.acknowledged[text] = response["offset"]
                    self.responses.add(Record(response["offset"], response["leader_epoch"]))
            self.after_slice()
            for page in (each for each in self.pages if each.url.startswith(URL)):
                page.clock.run_for(int(SLICE_S * 1000))
                for request in page.evaluate("exchange", replies):
                    self._forward(*request)

    def _forward(self, number: int, method: str, url: str, body: str) -> None:
        if method == "POST" and url.endswith("/messages"):
            self._texts[number] = json.loads(body)["value"]["text"]
        self._pool.submit(self._server.request, number, method, url, body)


@contextmanager
def launch() -> Iterator[Browser]:
    """Start a browser without a window."""
    with sync_playwright() as playwright:
        yield playwright.chromium.launch(executable_path=PROGRAM, args=ARGUMENTS)


@contextmanager
def simulate(browser: Browser, scene: str, **options: Any) -> Iterator[SimulatedPage]:
    """Prepare a `partition` or the `flow`; `options` are those of a browser context."""
    with ThreadPoolExecutor(1) as pool:
        simulated = SimulatedPage(browser, pool, **options)
        try:
            simulated.request("POST", f"/api/scene/{scene}")
            yield simulated
        finally:
            for page in simulated.pages:
                page.context.close()
            pool.submit(simulated.simulation.loop.end).result()
            assert simulated.errors == []

"""Opens the web UI of a cluster in Chromium."""

import shutil
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, NamedTuple

from playwright.sync_api import Browser, Locator, Page, sync_playwright

from minikafka.testing import cluster_server
from minikafka.testing.cluster import Cluster
from minikafka.ui.listener import Listener
from minikafka.ui.process import UiProcess

PROGRAM = shutil.which("chromium-headless-shell") or shutil.which("chromium")
"""The first one needs half the CPU time, because it draws no window around the page."""
ARGUMENTS = (
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
)
PROJECTOR = {"width": 1280, "height": 720}
BLOCK_STORAGE = """for (const name of ["localStorage", "sessionStorage"]) {
    Object.defineProperty(window, name, { get() { throw new DOMException("", "SecurityError"); } });
}"""
SMALLEST_TEXT = """(root) => Math.min(...[...root.querySelectorAll("*")]
    .filter((each) => each.checkVisibility() && [...each.childNodes].some((e) => e.data?.trim()))
    .map((each) => parseFloat(getComputedStyle(each).fontSize)))"""
"""The size of the smallest text in an element, in pixels."""


class Ui(NamedTuple):
    """The URL of a running web UI, and a browser."""

    url: str
    browser: Browser

    def open(self, view: str = "overview", **options: Any) -> Page:
        """Return a new page that shows a view; `options` are those of a browser context."""
        page = self.browser.new_context(**options).new_page()
        page.goto(self.url)
        self.go(page, view)
        return page

    def go(self, page: Page, view: str) -> None:
        """Show another view, such as "topics/orders"."""
        page.goto(f"{self.url.partition('#')[0]}#/{view}")


def double_click(page: Page, button: Locator, between: Callable[[], object] = lambda: None) -> None:
    """Click twice at one place; `between` waits for what the first click brings there."""
    button.click()  # Unlike a click of the mouse, this follows a button that a new warning moves.
    between()
    page.mouse.down(click_count=2)
    page.mouse.up(click_count=2)


@contextmanager
def start_ui(cluster: Cluster) -> Iterator[Ui]:
    """Serve the web UI, which may control the nodes, and start a browser without a window."""
    with (
        cluster_server.serve(cluster) as nodes_url,
        browse(cluster.bootstrap_servers, nodes_url=nodes_url) as ui,
    ):
        yield ui


@contextmanager
def browse(bootstrap_servers: str, **settings: Any) -> Iterator[Ui]:
    """Serve the web UI with the settings of `UiProcess.start`, and start a browser."""
    with UiProcess(Listener("127.0.0.1:0", "--ui")) as process, sync_playwright() as playwright:
        url = process.start(bootstrap_servers, **settings)
        browser = playwright.chromium.launch(executable_path=PROGRAM, args=ARGUMENTS)
        yield Ui(url, browser)
        browser.close()

"""Opens the built site in Chromium, from a plain file server."""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread
from typing import Any, NamedTuple

from playwright.sync_api import Browser, FrameLocator, Locator, Page, sync_playwright

from ...support.waiting import DEADLINE_MS
from ...ui.browser import ARGUMENTS, PROGRAM

DESKTOP = {"width": 1366, "height": 900}
PHONE = {"width": 390, "height": 844}


class Site(NamedTuple):
    """The address of the site, a browser, and what the last page has loaded."""

    url: str
    browser: Browser
    served: list[Path]
    """The files that the server has sent."""
    requested: list[str]
    """The URLs that the page, its frames and its web workers have requested."""

    def open(self, path: str, script: str = "", **options: Any) -> Page:
        """Close the last page, and open one; `script` runs first in each of its frames."""
        for context in self.browser.contexts:
            context.close()
        self.served.clear()
        self.requested.clear()
        context = self.browser.new_context(**{"viewport": DESKTOP, **options})
        context.on("request", lambda request: self.requested.append(request.url))
        if script:
            context.add_init_script(script)
        page = context.new_page()
        page.set_default_timeout(DEADLINE_MS)
        page.goto(self.url + path)
        return page

    @property
    def served_bytes(self) -> int:
        return sum(path.stat().st_size for path in self.served if path.is_file())


def button(parent: FrameLocator | Locator | Page, name: str) -> Locator:
    """Match the start of the name: the steps of the picture are buttons too, with long names."""
    return parent.get_by_role("button", name=re.compile(f"^{name}"))


@contextmanager
def serve(folder: Path, served: list[Path]) -> Iterator[str]:
    """Serve a folder without compression, and yield its URL; `served` gets the sent files."""

    class Handler(SimpleHTTPRequestHandler):
        def __init__(self, *arguments: Any) -> None:
            super().__init__(*arguments, directory=folder)

        def log_message(self, *_: Any) -> None:
            served.append(Path(self.translate_path(self.path)))

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}/"
        finally:
            server.shutdown()


@contextmanager
def visit(folder: Path) -> Iterator[Site]:
    """Serve a folder, and start a browser without a window."""
    served: list[Path] = []
    with (
        serve(folder, served) as url,
        sync_playwright() as playwright,
        playwright.chromium.launch(executable_path=PROGRAM, args=ARGUMENTS) as browser,
    ):
        yield Site(url, browser, served, [])

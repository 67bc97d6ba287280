"""Controls the Firefox that the system has, through WebDriver BiDi.

Playwright needs its own build of Firefox, or commands that the extended support release lacks.
"""

import asyncio
import json
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from itertools import count
from pathlib import Path
from typing import Any, NamedTuple

import pytest
from aiohttp import ClientSession

from ..support.waiting import DEADLINE_S, block_until

PROGRAM = shutil.which("firefox-esr") or shutil.which("firefox")
needs_firefox = pytest.mark.skipif(
    PROGRAM is None, reason="Firefox is not installed (Debian: apt-get install firefox-esr)"
)
# Without names and proxies, the browser's own services reach no host. Our pages are on 127.0.0.1.
PREFERENCES = """
user_pref("network.dns.disabled", true);
user_pref("network.trr.mode", 5);
user_pref("network.proxy.type", 0);
user_pref("network.captive-portal-service.enabled", false);
user_pref("network.connectivity-service.enabled", false);
"""
FIND = """[...document.querySelectorAll({})].find((each) => (
    each.textContent.includes({}) && each.checkVisibility() && !each.closest("[inert], :disabled")
))"""
ENTER = "\ue007"


class Firefox:
    """A session with the browser."""

    def __init__(self, runner: asyncio.Runner, socket: Any) -> None:
        self.errors: list[str] = []
        """The errors in the consoles of all pages and frames."""
        self._runner, self._socket, self._ids = runner, socket, count()
        self.send("session.new", capabilities={})
        self.send("session.subscribe", events=["log.entryAdded"])

    def send(self, method: str, **parameters: Any) -> Any:
        """Send a command, and return its result."""
        command = {"id": next(self._ids), "method": method, "params": parameters}
        self._runner.run(self._socket.send_json(command))
        while True:
            message = self._runner.run(self._socket.receive_json(timeout=DEADLINE_S))
            if message.get("id") == command["id"]:
                assert message["type"] == "success", message
                return message["result"]
            if message["params"]["level"] == "error":
                self.errors.append(message["params"]["text"])

    @contextmanager
    def open(self, url: str, width: int = 1366) -> Iterator[Frame]:
        """Show a page in a new tab; fail at the end if the console has an error."""
        self.errors.clear()
        tab = self.send("browsingContext.create", type="tab")["context"]
        try:
            viewport = {"width": width, "height": 900}
            self.send("browsingContext.setViewport", context=tab, viewport=viewport)
            self.send("browsingContext.navigate", context=tab, url=url, wait="complete")
            yield Frame(self, tab)
        finally:
            errors = self.errors.copy()  # Closing the tab aborts its requests.
            self.send("browsingContext.close", context=tab)
            assert not errors, errors


class Frame(NamedTuple):
    """A page, or a frame in one. Its methods wait for the elements that they need."""

    browser: Firefox
    context: str

    def evaluate(self, script: str) -> dict[str, Any]:
        """Return the protocol's description of the result; simple ones have a "value"."""
        target = {"context": self.context}
        found = self.browser.send(
            "script.evaluate", expression=script, target=target, awaitPromise=True
        )
        assert found["type"] == "success", found["exceptionDetails"]["text"]
        return found["result"]

    def until(self, condition: str) -> None:
        """Wait until an expression of JavaScript is true."""
        block_until(
            lambda: self.evaluate(f"Boolean({condition})")["value"],
            lambda: (condition, self.evaluate("document.body.innerText")["value"]),
        )

    def find(self, selector: str, text: str = "") -> str:
        """Wait for a visible element with this text, and return an expression for it."""
        element = FIND.format(json.dumps(selector), json.dumps(text))
        self.until(element)
        return element

    def frame(self, selector: str) -> Frame:
        """Scroll to a frame, and return it."""
        element = self.find(selector)
        self.evaluate(f"{element}.scrollIntoView({{ block: 'center' }})")
        window = self.evaluate(f"{element}.contentWindow")
        return Frame(self.browser, window["value"]["context"])

    def press(self, selector: str, text: str = "", keys: str = ENTER) -> None:
        """Focus an element, and press keys."""
        self.evaluate(f"{self.find(selector, text)}.focus()")
        strokes = [{"type": kind, "value": key} for key in keys for kind in ("keyDown", "keyUp")]
        keyboard = {"type": "key", "id": "keyboard", "actions": strokes}
        self.browser.send("input.performActions", context=self.context, actions=[keyboard])

    @contextmanager
    def hidden(self) -> Iterator[None]:
        """Put another tab in front of this page."""
        cover = self.browser.send("browsingContext.create", type="tab")["context"]
        self.until("document.hidden")
        yield
        self.browser.send("browsingContext.close", context=cover)
        self.browser.send("browsingContext.activate", context=self.context)
        self.until("!document.hidden")


@contextmanager
def start_firefox(profile: Path) -> Iterator[Firefox]:
    """Start Firefox without a window; `profile` is an empty directory."""
    (profile / "user.js").write_text(PREFERENCES)
    command = [PROGRAM, "--headless", "--remote-debugging-port=0", "--profile", profile]
    address = profile / "WebDriverBiDiServer.json"

    async def connect(stack: ExitStack) -> Any:
        session = ClientSession()
        stack.callback(lambda: runner.run(session.close()))
        port = json.loads(address.read_text())["ws_port"]
        socket = await session.ws_connect(f"ws://127.0.0.1:{port}/session")
        stack.callback(lambda: runner.run(socket.close()))
        return socket

    with subprocess.Popen(command) as process, asyncio.Runner() as runner, ExitStack() as stack:
        stack.callback(process.terminate)
        block_until(lambda: address.exists() and address.read_text().endswith("}"))
        yield Firefox(runner, runner.run(connect(stack)))

"""The web UI and the notebooks' live picture below the path of a reverse proxy, in a browser."""

import contextlib
import threading
from collections.abc import Iterator
from http.client import HTTPConnection, HTTPException
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from types import SimpleNamespace

import pytest
from playwright.sync_api import expect

from minikafka.tutorials.support import classroom

from ..support.waiting import DEADLINE_MS
from .browser import PROGRAM, browse

pytestmark = [
    pytest.mark.heavy,
    pytest.mark.skipif(
        PROGRAM is None,
        reason="Chromium is not installed (Debian: apt-get install chromium-headless-shell)",
    ),
]

PREFIX = "/user/kim/proxy/"

expect.set_options(timeout=DEADLINE_MS)


class Proxy(BaseHTTPRequestHandler):
    """Passes PREFIX + PORT/PATH on to a local port, as jupyter-server-proxy does."""

    def do_GET(self) -> None:
        if not self.path.startswith(PREFIX):
            self.server.stray_paths.add(self.path)
            self.send_error(404)
            return
        port, _, path = self.path.removeprefix(PREFIX).partition("/")
        ui = HTTPConnection("127.0.0.1", int(port))
        with contextlib.closing(ui), contextlib.suppress(OSError, HTTPException):
            ui.request("GET", f"/{path}", headers=dict(self.headers))
            response = ui.getresponse()
            self.send_response_only(response.status)
            self.send_header("Content-Type", response.getheader("Content-Type"))
            self.end_headers()
            while chunk := response.read1():
                self.wfile.write(chunk)


@pytest.fixture
def proxy(monkeypatch: pytest.MonkeyPatch) -> Iterator[ThreadingHTTPServer]:
    """A proxy with a name that is foreign to the UI, and that Chromium resolves by itself."""
    with ThreadingHTTPServer(("127.0.0.1", 0), Proxy) as server:
        server.stray_paths = set()
        threading.Thread(target=server.serve_forever).start()
        url = f"http://hub.localhost:{server.server_port}{PREFIX}{{port}}/"
        monkeypatch.setenv("MINIKAFKA_UI_URL", url)
        yield server
        server.shutdown()


@pytest.fixture
def kernel(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Stop the UIs of live pictures after the test, as a notebook's kernel does when it exits."""
    with contextlib.ExitStack() as stack:
        monkeypatch.setattr(classroom, "atexit", SimpleNamespace(register=stack.callback))
        yield


@pytest.mark.long
def test_pages_streams_and_links_stay_below_the_path(broker, proxy):
    with browse(broker.bootstrap_servers) as ui:
        page, root = ui.open("events"), ui.url.partition("#")[0]
        broker.create_topic("orders")
        for folder in ("source/", "tutorials/"):
            ui.go(page, "events")
            page.locator(f".events a[href*='{folder}']:visible").first.click()
            page.wait_for_url(f"{root}{folder}**")
            links = page.eval_on_selector_all(
                "[href], [src]", "(all) => all.map((each) => each.href ?? each.src)"
            )
            assert links[0].startswith(f"{root}static/")
            assert [each for each in links if not each.startswith((root, "https:"))] == []
    assert proxy.stray_paths <= {"/favicon.ico"}


def test_a_live_picture_needs_its_token_and_stays_read_only(
    broker, proxy, kernel, capsys, monkeypatch
):
    broker.create_topic("orders", partitions=2)
    monkeypatch.setenv("JUPYTERHUB_SERVICE_PREFIX", "/user/kim/")
    with monkeypatch.context() as first_try:
        first_try.delenv("MINIKAFKA_UI_URL")
        classroom.live_picture(broker, "orders", 1)
        assert PREFIX + "{port}/" in capsys.readouterr().out
    classroom.live_picture(broker, "orders", 1)
    _, url = capsys.readouterr().out.split()
    root = url.partition("#")[0]
    with browse(broker.bootstrap_servers) as ui:
        page = ui.browser.new_page()
        assert page.goto(f"{root}api/cluster").status == 403
        with (
            page.expect_response(f"{root}api/cluster") as cluster,
            page.expect_response(f"{root}api/topics/orders/partitions/1/live?*") as stream,
        ):
            page.goto(url)
        assert stream.value.ok
        assert cluster.value.json()["can_write"] is False
        assert page.url == f"{root}#/live/orders/1"

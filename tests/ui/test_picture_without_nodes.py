"""The buttons that create something, after all nodes have died. Each test has its own browser."""

import pytest
from playwright.sync_api import expect

from ..support.agreement import Cluster
from ..support.waiting import DEADLINE_MS
from .browser import PROGRAM, start_ui

pytestmark = [
    pytest.mark.heavy,
    pytest.mark.long,
    pytest.mark.skipif(PROGRAM is None, reason="Chromium is not installed"),
]


@pytest.mark.parametrize(
    ("view", "name"), [("flow", "Start"), ("live", "Create an example"), ("overview", "Add a node")]
)
def test_without_a_running_node_nothing_can_be_created(view, name):
    def no_topics(route) -> None:
        route.fulfill(json=[]) if route.request.method == "GET" else route.continue_()

    expect.set_options(timeout=DEADLINE_MS)
    with Cluster(nodes=2) as cluster, start_ui(cluster) as ui:
        page = ui.open("groups")
        page.route("**/api/topics", no_topics)
        ui.go(page, view)
        button = page.get_by_role("button", name=name, exact=True)
        expect(button).to_be_enabled()
        for each in cluster.brokers.values():
            each.kill()
        button.click()
        expect(page.get_by_role("alert")).to_be_visible()
        expect(button).not_to_have_attribute("aria-busy", "true")

"""The web UI of three nodes with 1,000 topics, while 100 records are written every 10 ms.

The time of a frame is the CPU time of the page's main thread for scripts, layout and paint. A topic
is created every second, because some views otherwise have nothing new to draw.
"""

import json
import subprocess
import time
from collections.abc import Generator, Iterable
from contextlib import closing
from operator import itemgetter
from typing import Any, Final

from minikafka import NewTopic, testing
from minikafka.sync import AdminClient
from minikafka.tests.ui.browser import PROGRAM, Ui, start_ui

from .. import wire
from ..cluster import Cluster
from ..suite import Case, Effort, Rounds, Suite
from ..targets import Target, installed

TOPIC: Final = "orders"
LIVE: Final = f"live/{TOPIC}/0"
SETTLE_S: Final = 1.0
"""The time between opening a page and its measurement."""
TRACE_S: Final = 10
"""A list gets new data only every few seconds."""
FRAME_WORK_US: Final = 100_000
TRACE_CATEGORY: Final = "disabled-by-default-devtools.timeline"
AFTER_NEXT_FRAME: Final = """() => new Promise((done) => {
  requestAnimationFrame(() => setTimeout(() => done(performance.now())));
})"""
"""Returns the time in ms from opening the page until the next frame is drawn."""


def _pages(unused: Cluster, effort: Effort) -> Rounds:
    """The UI controls its nodes, so they are a cluster of the test kit."""
    with (
        testing.Cluster(nodes=3) as cluster,
        AdminClient(bootstrap_servers=cluster.bootstrap_servers) as admin,
    ):
        admin.create_topics([NewTopic(TOPIC, 1, 3)])
        admin.create_topics([NewTopic(f"topic-{n}", 1, 1) for n in range(1, effort.count(1_000))])
        leader = cluster.brokers[admin.describe_topics([TOPIC])[0].partitions[0].leader]
        request = wire.produce_request(TOPIC, wire.make_batch(100, 100), acks=-1)
        with (
            closing(wire.Connection(wire.Address("127.0.0.1", leader.port))) as connection,
            connection.repeating(request, 0.01),
            start_ui(cluster) as ui,
        ):
            while True:
                yield {
                    "first view, ms": _first_view_ms(ui),
                    "slowest frame of the live picture, ms": _frame_ms(ui, admin, LIVE),
                    "slowest frame of the topics, ms": _frame_ms(ui, admin, "topics"),
                }


def _first_view_ms(ui: Ui) -> float:
    page = ui.browser.new_context().new_page()
    time.sleep(SETTLE_S)
    page.goto(ui.url)
    page.wait_for_selector(".running .replica")
    time_ms = page.evaluate(AFTER_NEXT_FRAME)
    page.context.close()
    return time_ms


def _frame_ms(ui: Ui, admin: AdminClient, view: str) -> float:
    page = ui.open(view)
    time.sleep(SETTLE_S)
    ui.browser.start_tracing(page=page, categories=[TRACE_CATEGORY])
    for _ in range(TRACE_S):
        admin.create_topics([NewTopic(f"new-{time.monotonic_ns()}", 1, 1)])
        time.sleep(1)
    trace = json.loads(ui.browser.stop_tracing())
    page.context.close()
    return max(_read_frames_ms(trace["traceEvents"]))


def _read_frames_ms(events: Iterable[dict[str, Any]]) -> Generator[float]:
    """Yield the CPU time of the tasks of the page's main thread that belong to each frame.

    These are the tasks since the previous frame, but at most FRAME_WORK_US before the new one:
    earlier ones do not delay it. The last task contains the frame's "Commit".
    """
    main_threads = {e["tid"] for e in events if e["args"].get("name") == "CrRendererMain"}
    tasks: list[tuple[int, int]] = []
    for event in sorted(events, key=itemgetter("ts")):
        if event["tid"] in main_threads and event["name"] == "RunTask":
            tasks.append((event["ts"], event.get("tdur", 0)))  # Missing if the trace ends first.
        elif event["tid"] in main_threads and event["name"] == "Commit":
            begin_us = event["ts"] - FRAME_WORK_US
            yield sum(used_us for at_us, used_us in tasks if at_us >= begin_us) / 1000
            tasks.clear()


def _version() -> str | None:
    if PROGRAM is None:
        return None
    browser = subprocess.check_output([PROGRAM, "--version"], text=True, stderr=subprocess.DEVNULL)
    return f"{installed('minikafka')}, {' '.join(browser.split()[:2])}"


SUITE: Final = Suite(
    "ui", [Target("minikafka", None, _version)], [Case("1,000 topics", _pages, warm_up_s=None)]
)

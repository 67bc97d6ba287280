"""`python -m benchmarks.ui`: the speed of the web UI, and its cost for the brokers.

    first view   from opening the page until it shows the nodes, each time in a new browser context
    frames       CPU time of the page's main thread for each frame: scripts, layout and paint in
                 the 100 ms before it. A topic is created every second, because some views otherwise
                 have nothing new to draw
    brokers      CPU time of the brokers per produce request while two pages are open, relative to
                 none; measured in turn, so that a slow minute of the machine affects both

The cluster has three nodes and 1,000 topics. A producer writes 10,000 records of 100 bytes per
second, in 100 requests. All processes share one machine.

The browser is Chromium. The p99 of fewer than 100 values is the largest one.
"""

import argparse
import json
import math
import statistics
import sys
import threading
import time
from collections.abc import Callable, Generator, Iterable, Sequence
from contextlib import contextmanager
from operator import itemgetter
from typing import Any, Final, NamedTuple

from minikafka import NewTopic
from minikafka.broker.replica.movements import WATCH_S
from minikafka.sync import AdminClient
from minikafka.testing.cluster import Cluster
from minikafka.tests.ui.browser import PROGRAM, Ui, start_ui

from . import process
from .report import format_number
from .wire import Address, Connection, make_batch, produce_request

NODES: Final = 3
TOPICS: Final = 1_000
TOPIC: Final = "orders"
RECORD_BYTES: Final = 100
RECORDS_PER_REQUEST: Final = 100
REQUESTS_PER_SECOND: Final = 100

LIVE: Final = f"live/{TOPIC}/0"
SETTLE_S: Final = 2.0
"""The time between a change of the open pages and the next measurement."""
ROUND_S: Final = 2.5
"""The duration of a measurement of the brokers."""
FRAME_WORK_US: Final = 100_000
TRACE_CATEGORY: Final = "disabled-by-default-devtools.timeline"
AFTER_NEXT_FRAME: Final = """() => new Promise((done) => {
  requestAnimationFrame(() => setTimeout(() => done(performance.now())));
})"""
"""Returns the time in ms from opening the page until the next frame is drawn."""


class Effort(NamedTuple):
    """The number and duration of the measurements."""

    first_views: int = 10
    trace_s: int = 20
    pairs: int = 24


QUICK: Final = Effort(first_views=2, trace_s=10, pairs=2)


def main() -> int:
    """Measure, print the table, and return the exit status."""
    parser = argparse.ArgumentParser(prog="python -m benchmarks.ui")
    parser.add_argument("--quick", action="store_true", help="take fewer measurements")
    effort = QUICK if parser.parse_args().quick else Effort()
    if PROGRAM is None:
        parser.error("Chromium is not installed (Debian: apt-get install chromium-headless-shell)")
    process.exit_on_sigterm()
    with (
        Cluster(nodes=NODES) as cluster,
        AdminClient(bootstrap_servers=cluster.bootstrap_servers) as admin,
        _producing(_create_topics(cluster, admin)) as count_requests,
        start_ui(cluster) as ui,
    ):
        print("| | values | median | p99 | goal |\n|---|---:|---:|---:|---:|")
        _print_row("first view, ms", _first_views_ms(ui, effort.first_views), 1_000)
        for view in ("overview", "topics", "events"):
            frames_ms = _frames_ms(ui, admin, effort.trace_s, view)
            _print_row(f"{view}: ms per frame", frames_ms, 20)
        for speed in ("slow", "fast"):
            frames_ms = _frames_ms(ui, admin, effort.trace_s, LIVE, speed)
            _print_row(f"live picture, {speed}: ms per frame", frames_ms, 20)
        pids = [broker.pid for broker in cluster.brokers.values()]
        ratios = _cpu_ratios(ui, pids, count_requests, effort.pairs)
        _print_row("broker CPU time per request, two pages / none", list(ratios), 1.05)
    return 0


def _create_topics(cluster: Cluster, admin: AdminClient) -> Address:
    """Create the topics, and return the address of the leader of the one that gets records."""
    admin.create_topics([NewTopic(TOPIC, 1, NODES)])
    admin.create_topics([NewTopic(f"topic-{each:03}", 1, 1) for each in range(1, TOPICS)])
    (described,) = admin.describe_topics([TOPIC])
    return Address("127.0.0.1", cluster.brokers[described.partitions[0].leader].port)


@contextmanager
def _producing(leader: Address) -> Generator[Callable[[], int]]:
    """Write records in a thread; yields a function that counts the acknowledged requests."""
    is_over = threading.Event()
    acknowledged = 0

    def produce() -> None:
        nonlocal acknowledged
        connection = Connection(leader)
        batch = make_batch(RECORD_BYTES, RECORDS_PER_REQUEST)
        request = produce_request(TOPIC, batch, acks=-1)
        due_s = time.monotonic()
        while not is_over.wait(due_s - time.monotonic()):
            connection.produce(request)
            acknowledged += 1
            due_s += 1 / REQUESTS_PER_SECOND
        connection.close()

    thread = threading.Thread(target=produce)
    thread.start()
    try:
        yield lambda: acknowledged
    finally:
        is_over.set()
        thread.join()


def _first_views_ms(ui: Ui, count: int) -> list[float]:
    times_ms: list[float] = []
    for _ in range(count):
        page = ui.browser.new_context().new_page()
        time.sleep(SETTLE_S)
        page.goto(ui.url)
        page.wait_for_selector(".cards article")
        times_ms.append(page.evaluate(AFTER_NEXT_FRAME))
        page.context.close()
    return times_ms


def _frames_ms(
    ui: Ui, admin: AdminClient, duration_s: int, view: str, speed: str | None = None
) -> list[float]:
    """Trace a view while topics are created, and return the CPU time of each frame."""
    page = ui.open(view)
    if speed is not None:
        page.get_by_label("Speed").select_option(speed)
    time.sleep(SETTLE_S)
    ui.browser.start_tracing(page=page, categories=[TRACE_CATEGORY])
    for _ in range(duration_s):
        admin.create_topics([NewTopic(f"new-{time.monotonic_ns()}", 1, 1)])
        time.sleep(1)
    trace = json.loads(ui.browser.stop_tracing())
    page.context.close()
    return list(_read_frames_ms(trace["traceEvents"]))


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


def _cpu_ratios(
    ui: Ui, pids: Sequence[int], count_requests: Callable[[], int], pairs: int
) -> Generator[float]:
    """Yield the CPU time of the brokers per request with open pages, relative to none."""

    def measure_s(*views: str) -> float:
        pages = [ui.open(view) for view in views]
        time.sleep(SETTLE_S)
        used_s, requests = sum(map(process.cpu_seconds, pids)), count_requests()
        time.sleep(ROUND_S)
        used_s = sum(map(process.cpu_seconds, pids)) - used_s
        requests = count_requests() - requests
        for page in pages:
            page.context.close()
        if pages:
            time.sleep(WATCH_S)  # The leader still watches the partition.
        return used_s / requests

    for number in range(pairs):
        if number % 2:
            without_s, with_s = measure_s(), measure_s(LIVE, "events")
        else:
            with_s, without_s = measure_s(LIVE, "events"), measure_s()
        yield with_s / without_s


def _print_row(name: str, values: Sequence[float], goal: float) -> None:
    p99 = sorted(values)[math.ceil(len(values) * 0.99) - 1]
    cells = map(format_number, (len(values), statistics.median(values), p99, goal))
    print(f"| {name} |", " | ".join(cells), "|", flush=True)


if __name__ == "__main__":
    sys.exit(main())

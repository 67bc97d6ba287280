"""Another client of each node, which notes how long it has to wait.

It reads the node's CPU time before and after each request. A wait that is much longer than that
was caused by the disk, or by other processes. A node that does not serve yet causes no wait.
"""

import threading
import time
from collections.abc import Callable, Generator, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from http.client import HTTPException
from typing import Final
from urllib.request import ProxyHandler, build_opener

from . import process, wire
from .cluster import Cluster
from .suite import Figures
from .targets import Node

EVERY_S: Final = 0.01
MAX_NODES: Final = 4
BY_CPU: Final = "longest wait, ms of CPU"
BY_CLOCK: Final = "longest wait, ms"


def metadata_requests(node: Node) -> Iterator[object]:
    """Send a Metadata request for each `next`."""
    with closing(wire.Connection(node.address)) as connection:
        while True:
            yield connection.metadata([])


def health_checks(node: Node) -> Iterator[object]:
    """Ask for each `next` whether the node is ready, which needs no password."""
    while True:
        yield read_page(node, "health/ready")


def read_page(node: Node, path: str) -> bytes:
    """Return a page of the node's metrics port."""
    url = f"http://{node.metrics}/{path}"
    with build_opener(ProxyHandler({})).open(url, timeout=wire.TIMEOUT_S) as response:
        return response.read()


@contextmanager
def watching(
    cluster: Cluster, requests_to: Callable[[Node], Iterator[object]] = metadata_requests
) -> Generator[Figures]:
    """Watch all nodes, also those that start in the block; the figures are there after it."""
    figures: Figures = {}
    cpu_s, clock_s, is_over = [0.0], [0.0], threading.Event()

    def watch_process(node: Node, pid: int) -> None:
        requests = requests_to(node)
        next(requests)
        while not is_over.is_set():
            used_s, began_s = process.cpu_seconds(pid), time.perf_counter()
            next(requests)
            clock_s.append(time.perf_counter() - began_s)
            cpu_s.append(process.cpu_seconds(pid) - used_s)
            is_over.wait(EVERY_S)

    def watch(node_id: int) -> None:
        while not is_over.is_set():
            if (pid := cluster.pid_of(node_id)) is not None:
                with suppress(OSError, HTTPException):  # The node starts or stops.
                    watch_process(cluster.nodes[node_id], pid)
            is_over.wait(EVERY_S)

    with ThreadPoolExecutor(MAX_NODES) as threads:
        watchers = threads.map(watch, range(1, MAX_NODES + 1))
        try:
            if cluster.pids:
                wire.wait_until(lambda: len(cpu_s) > len(cluster.pids), "the other client")
            yield figures
        finally:
            is_over.set()
        list(watchers)
    figures |= {BY_CPU: max(cpu_s) * 1000, BY_CLOCK: max(clock_s) * 1000}

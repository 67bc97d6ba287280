"""Brokers, workers and colours for the notebooks.

    broker = Broker()         a broker process on a free port, with a temporary data directory
    broker.bootstrap_servers  HOST:PORT for clients
    broker.data_dir           the directory of its files
    broker.kill()             SIGKILL, like a crash of the process
    broker.start()            start it again, with the same port and files

    cluster = BrokerCluster()       three brokers: cluster.brokers[1].kill()
    live_picture(cluster, "orders") print the address of the web UI's picture of a partition

    wait_for_assignment({"ann": consumer}, partitions=3)   wait for the end of a rebalance
    run_worker(queue, jobs=3)                              run the jobs of a queue

The brokers and the web UI stop, and the directories are removed, when the notebook's kernel exits.
"""

import asyncio
import atexit
import logging
import os
from collections.abc import Mapping
from concurrent.futures import Future, ThreadPoolExecutor
from functools import cache
from pathlib import Path
from typing import Final

from ...hosting.layout import HOST
from ...hosting.side_server import CannotServe
from ...sync import Consumer
from ...tasks import Queue, QueueWorker
from ...testing.broker import Broker as BrokerProcess
from ...testing.cluster import Cluster
from ...ui.guard import URL_VARIABLE
from ...ui.listener import Listener
from ...ui.process import UiProcess
from ...worker.runners import Threads
from .directories import disk_directory

BLUE: Final = "#1f77b4"
GREEN: Final = "#2ca02c"
ORANGE: Final = "#e08e45"
RED: Final = "#c0392b"
GREY: Final = "#8a8a8a"

# The chapters stop brokers on purpose, and these libraries log each lost connection.
for _library in ("aiokafka", "kafka", "minikafka"):
    logging.getLogger(_library).setLevel(logging.CRITICAL)


class Broker(BrokerProcess):
    """A running broker with a temporary data directory."""

    def __init__(self, *options: str) -> None:
        """Start the broker; `options` are those of `minikafka serve`."""
        super().__init__(*options, data_dir=disk_directory() / "data")
        atexit.register(self.close)
        self.__enter__()  # Unlike `start`, this leaves no process after an interrupt.

    @property
    def address(self) -> tuple[str, int]:
        """Return host and port."""
        return HOST, self.port

    def files(self, partition: str) -> list[Path]:
        """Return the files of a partition, such as "orders-0", in order."""
        return sorted((self.data_dir / partition).iterdir())


class BrokerCluster(Cluster):
    """A running cluster of three brokers."""

    def __init__(self, *options: str, has_metrics: bool = False) -> None:
        """Start the brokers; `options` are those of `minikafka serve`."""
        super().__init__(*options, data_dir=disk_directory(), has_metrics=has_metrics)
        atexit.register(self.close)
        self.__enter__()  # Unlike `start`, this leaves no process after an interrupt.


def wait_for_assignment(members: Mapping[str, Consumer], partitions: int) -> dict[str, list[int]]:
    """Poll the members of a group until they share the partitions of an empty topic evenly.

    Returns the partitions of each member, by its name.
    """
    while True:
        for member in members.values():
            member.getmany(timeout_ms=20)
        shares = {
            name: sorted(each.partition for each in member.assignment())
            for name, member in members.items()
        }
        sizes = [len(share) for share in shares.values()]
        assigned = sorted(each for share in shares.values() for each in share)
        if assigned == list(range(partitions)) and max(sizes) - min(sizes) <= 1:
            return shares


def run_worker(queue: Queue, jobs: int) -> None:
    """Run the jobs of a queue one at a time, until this many have succeeded or failed for good."""
    interrupted = Future[None]()

    async def work() -> None:
        async with QueueWorker(queue, concurrency=Threads(1)) as worker:
            asyncio.wrap_future(interrupted).add_done_callback(lambda _: worker.stop())
            await worker.run(until=lambda counts: counts.done + counts.failed >= jobs)

    # A notebook's own thread already runs an event loop.
    with ThreadPoolExecutor(1) as pool:
        try:
            pool.submit(asyncio.run, work()).result()
        except KeyboardInterrupt:
            interrupted.set_result(None)
            raise


def live_picture(brokers: Broker | BrokerCluster, topic: str, partition: int = 0) -> None:
    """Start the web UI for these brokers, and print the address of a partition's live picture.

    The page is read-only, so that only the cells change the cluster. On a hosted server, the
    environment variable MINIKAFKA_UI_URL gives the address at which browsers reach it.
    """
    proxy_url, view = os.environ.get(URL_VARIABLE), f"live/{topic}/{partition}"
    try:
        url = _web_ui(brokers.bootstrap_servers, proxy_url)
    except CannotServe as error:
        print(f"No live picture: {error}")
        return
    if proxy_url:
        print(f"Open {url}&view={view}")
        return
    print(f"Open {url.partition('#')[0]}#/{view}")
    if prefix := os.environ.get("JUPYTERHUB_SERVICE_PREFIX"):
        print(
            "On JupyterHub, your browser needs the address of jupyter-server-proxy instead. Run "
            "this line with your hub's host name for HOST, and then this cell again:\n"
            f'import os; os.environ["{URL_VARIABLE}"] = "https://HOST{prefix}proxy/{{port}}/"'
        )


@cache
def _web_ui(bootstrap_servers: str, _proxy_url: str | None) -> str:
    """Start a read-only web UI, once for each cluster and proxy; return its URL with the token."""
    process = UiProcess(Listener(f"{HOST}:0", "--listen"))
    atexit.register(process.__exit__)
    return process.start(bootstrap_servers, is_read_only=True)

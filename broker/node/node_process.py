"""Runs a node as a process: signals, the `ready` line and the exit status.

SIGTERM or SIGINT during the start   the start is cancelled                           status 0
SIGTERM or SIGINT                    a clean shutdown                                 status 0
the disk fails during the shutdown   no clean marker: the next start runs recovery    status 1
the node fails                       the process ends without further responses       status 1
"""

import asyncio
import logging
from collections.abc import Callable, Iterable

from ...hosting.system.signals import STOP_SIGNALS, on_signal
from ...hosting.system.sockets import new_node_loop, raise_descriptor_limit
from ..config.broker import BrokerConfig
from ..log.files import StorageError, StorageFailed
from ..runtime.process import shorten_collections
from ..runtime.tasks import log_exception
from .late_imports import LateImports
from .node import Node

type OnReady = Callable[[Node], Iterable[str]]
"""Runs before the `ready` line, for which scripts wait; returns the lines to print after it."""

log = logging.getLogger("minikafka.node")


def run(
    config: BrokerConfig,
    on_ready: OnReady | None = None,
    create: Callable[[BrokerConfig], Node] = Node,
) -> int:
    """Run a node in this process until it stops, and return the exit status.

    Raises ConfigError or NodeError if the start is refused.
    """
    raise_descriptor_limit()
    shorten_collections()
    node = create(config)
    with asyncio.Runner(loop_factory=new_node_loop) as runner:
        LateImports(runner.get_loop()).install()
        return runner.run(run_until_stopped(node, on_ready))


async def run_until_stopped(node: Node, on_ready: OnReady | None = None) -> int:
    """Run a node until SIGTERM, SIGINT or a failure, and return the exit status.

    Calls `on_ready` when clients can use the node.
    """
    node.events.install()
    asyncio.get_running_loop().set_exception_handler(log_exception)
    if not await _start_unless_signalled(node):
        return 0
    where = f"{node.ports.describe()}, data {node.data_dir}"
    lines = () if on_ready is None else on_ready(node)
    print(f"minikafka node {node.config.node_id} ready: {where}", *lines, sep="\n", flush=True)
    failure = await node.stopping
    if failure is not None:
        cause = "the disk failed, " if isinstance(failure, StorageFailed) else ""
        log.critical("%sthe node stops immediately: %s", cause, failure)
        return 1
    try:
        await node.stop()
    except (StorageError, FileNotFoundError) as error:  # The directory may have been deleted.
        node.fail(error)
        log.error("unclean shutdown: %s; the next start will run log recovery", error)
        return 1
    return 0


async def _start_unless_signalled(node: Node) -> bool:
    """Start the node; return False if a signal stops it before the start is complete."""
    loop = asyncio.get_running_loop()
    starting = loop.create_task(node.start())

    def stop_soon() -> None:
        if not starting.done():
            starting.cancel()
        elif not node.stopping.done():
            node.stopping.set_result(None)

    for number in STOP_SIGNALS:
        on_signal(number, stop_soon)
    try:
        await starting
    except asyncio.CancelledError:
        return False
    return True

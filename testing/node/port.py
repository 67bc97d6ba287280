"""The test port of a node: the requests by which tests control the inside of a broker.

`fork_server.py` and `__main__.py` run a `NodeWithPort` in place of the node of `minikafka serve`.
Before it prints that it is ready, it prints the URL of its test port, which `Broker` reads.

`ROUTES` names the function for each request, as MODULE.FUNCTION in this folder. The function gets
the node, the JSON object of the request, and the ID if the path has one. It returns the JSON value
of the response, or a coroutine that does. Its module is imported at the first request, so that
nodes start quickly. It raises `BadInput` or `NotFound` with a message for the user.
"""

from functools import partial
from importlib import import_module
from inspect import isawaitable
from itertools import count
from typing import Any, Final

from ...broker.config.broker import BrokerConfig
from ...broker.node import node_process
from ..json_server import JsonServer, find_route
from .fault import Fault
from .node import TestedNode

ROUTES: Final = {
    "GET /routes": "port.list_routes",
    "GET /faults": "faults.list_all",
    "POST /faults": "faults.start",
    "DELETE /faults": "faults.end_all",
    "GET /faults/ID": "faults.show",
    "DELETE /faults/ID": "faults.end",
    "GET /fetched": "redelivery.list_fetched",
    "POST /unreachable": "network_faults.disconnect",
    "POST /clock": "advance.advance",
    "POST /reset": "snapshots.reset",
    "POST /snapshots": "snapshots.save",
    "DELETE /snapshots/ID": "snapshots.delete",
    "POST /snapshots/ID/restore": "snapshots.restore",
    "GET /transactions": "transactions.list_open",
    "DELETE /transactions": "transactions.abort_open",
    "POST /hold": "snapshots.hold",
    "POST /release": "snapshots.release",
}
"""The method and the path; ID stands for any text without a slash."""


class NodeWithPort(TestedNode):
    """A node with its test port, and the faults that tests have started there."""

    def __init__(self, config: BrokerConfig) -> None:
        super().__init__(config)
        self._port = JsonServer(partial(answer, self))
        self.faults: dict[int, Fault] = {}
        self.fault_ids = count(1)

    async def start(self) -> None:
        """Start the broker, then open the test port."""
        await super().start()
        print(f"minikafka test port: {await self._port.start()}", flush=True)

    async def stop(self) -> None:
        """End all faults, close the test port, and stop the broker."""
        self._port.close()
        for fault in self.faults.values():
            fault.end(self)
        await super().stop()


def run(config: BrokerConfig, on_ready: node_process.OnReady | None = None) -> int:
    """Run a broker with a test port until a signal stops it, and return the exit status."""
    return node_process.run(config, on_ready, NodeWithPort)


def list_routes(node: NodeWithPort, body: dict[str, Any]) -> list[str]:
    """Return the requests that this port supports."""
    return list(ROUTES)


async def answer(node: NodeWithPort, method: str, path: str, body: dict[str, Any]) -> Any:
    """Call the function for a request, and return its result."""
    name, identifiers = find_route(ROUTES, method, path)
    module, _, function = name.partition(".")
    handle = getattr(import_module(f".{module}", __package__), function)
    result: Any = handle(node, body, *identifiers)
    return await result if isawaitable(result) else result

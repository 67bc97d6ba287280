"""HTTP with JSON for a whole cluster, so that tests in any language can make its brokers fail.

    with serve(cluster) as url:
        subprocess.run(command, env={"MINIKAFKA_FAULTS": url})

`minikafka run` does this. The requests are those of `testing/node/faults.py`, for all nodes or for
the one that the option `node` names, and in addition:

    GET    /nodes                    the nodes, their addresses, and whether they run
    POST   /nodes                    start one more node, and return its id
    POST   /nodes/ID/kill            also start, pause and resume
    GET    /links                    the pairs of nodes that cannot reach each other
    POST   /links                    cut or restore one: {"from": 1, "to": 2, "is_cut": true}
    POST   /reset                    delete all topics, records, offsets and groups
    POST   /clock                    advance the time: {"advance_ms": 90000000}
    POST   /snapshots                take a snapshot, and return its id
    POST   /snapshots/ID/restore     bring back the state of a snapshot
    DELETE /snapshots/ID             delete a snapshot

The server runs in a thread. A request blocks another thread while it waits for the brokers.
"""

import asyncio
import threading
from collections.abc import Callable, Generator, Mapping
from contextlib import contextmanager, nullcontext
from functools import partial
from itertools import count
from typing import Any, Final

from .broker import Broker, BrokerFailed
from .cluster import Cluster, Link
from .faults import Fault
from .json_server import BadInput, JsonServer, NotFound, find_route
from .state import Snapshot

type Body = dict[str, Any]


class ClusterControl:
    """Carries out the requests for one cluster."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._faults: dict[int, Fault] = {}
        self._snapshots: dict[str, Snapshot] = {}
        self._ids = count(1)
        self._lock = threading.Lock()

    def answer(self, method: str, path: str, body: Body) -> Any:
        """Carry out a request, and return the JSON value of the response."""
        handle, identifiers = find_route(ROUTES, method, path)
        with nullcontext() if handle in UNLOCKED else self._lock:
            try:
                return handle(self, body, *identifiers)
            except (ValueError, TypeError, BrokerFailed) as error:
                raise BadInput(str(error)) from error

    def list_faults(self, body: Body) -> list[Body]:
        """Return all faults that have not been ended."""
        return [self._describe(number) for number in self._faults]

    def start_fault(self, body: Body) -> Body:
        """Start a fault, and return it with its id."""
        name = body.pop("fault", None)
        number = next(self._ids)
        self._faults[number] = self._cluster.faults.start(name, body.pop("node", None), **body)
        return self._describe(number)

    def show_fault(self, body: Body, identifier: str) -> Body:
        """Return one fault."""
        return self._describe(self._find(identifier))

    def end_fault(self, body: Body, identifier: str) -> Body:
        """End a fault, and return it for the last time."""
        number = self._find(identifier)
        self._faults[number].end()
        ended = self._describe(number)
        del self._faults[number]
        return ended

    def end_faults(self, body: Body) -> list[Body]:
        """End all faults, and return them for the last time."""
        return [self.end_fault(body, str(number)) for number in list(self._faults)]

    def list_nodes(self, body: Body) -> list[Body]:
        """Return the nodes with their addresses and process ids, and whether they run."""
        return [
            {
                "node": node_id,
                "bootstrap_servers": broker.bootstrap_servers,
                "metrics_address": broker.metrics_address,
                "pid": broker.pid,
                "is_running": broker.is_running,
                "is_paused": broker.is_paused,
            }
            for node_id, broker in self._cluster.brokers.items()
        ]

    def add_node(self, body: Body) -> Body:
        """Start one more node, and return its id."""
        with self._lock:
            broker = self._cluster.launch_another()
        return {"node": broker.wait_until_ready().node_id}

    def list_links(self, body: Body) -> list[Link]:
        """Return the pairs of nodes that cannot reach each other."""
        return self._cluster.cut_links

    def change_link(self, body: Body) -> list[Link]:
        """Cut or restore the link between two nodes, and return all that are cut."""
        match body:
            case {"from": int() as one, "to": int() as other, "is_cut": bool() as is_cut}:
                change = self._cluster.cut_link if is_cut else self._cluster.heal_link
                change(one, other)
                return self._cluster.cut_links
            case _:
                raise BadInput(
                    'the body must be like {"from": 1, "to": 2, "is_cut": true}, with two node ids'
                )

    def change_node(
        self, body: Body, identifier: str, *, change: Callable[[Broker], object]
    ) -> list[Body]:
        """Kill, pause or resume a node, and return all nodes."""
        change(self._find_node(identifier))
        return self.list_nodes(body)

    def start_node(self, body: Body, identifier: str) -> list[Body]:
        """Start a node unless it runs, and return all nodes."""
        broker = self._find_node(identifier)
        with self._lock:
            broker.launch()
        broker.wait_until_ready()
        return self.list_nodes(body)

    def reset(self, body: Body) -> None:
        """Delete all topics, records, offsets and groups."""
        self._cluster.reset()

    def advance_clock(self, body: Body) -> None:
        """Advance the time of all nodes by `advance_ms`."""
        advance_ms = body.get("advance_ms")
        if not isinstance(advance_ms, int):
            raise BadInput(f"advance_ms must be a whole number of milliseconds, not {advance_ms!r}")
        self._cluster.clock.advance(milliseconds=advance_ms)

    def take_snapshot(self, body: Body) -> dict[str, str]:
        """Take a snapshot, and return its id."""
        saved = self._cluster.snapshot()
        self._snapshots[saved.id] = saved
        return {"id": saved.id}

    def restore(self, body: Body, identifier: str) -> None:
        """Bring back the state of a snapshot."""
        self._cluster.restore(self._find_snapshot(identifier))

    def delete_snapshot(self, body: Body, identifier: str) -> None:
        """Delete a snapshot."""
        self._cluster.delete_snapshot(self._find_snapshot(identifier))
        del self._snapshots[identifier]

    def _find_node(self, identifier: str) -> Broker:
        brokers = {str(node_id): broker for node_id, broker in self._cluster.brokers.items()}
        if identifier not in brokers:
            raise NotFound(f"unknown node: {identifier}; known: {', '.join(brokers)}")
        return brokers[identifier]

    def _find_snapshot(self, identifier: str) -> Snapshot:
        if identifier not in self._snapshots:
            known = ", ".join(self._snapshots) or "none"
            raise NotFound(f"there is no snapshot {identifier}; ids of the snapshots: {known}")
        return self._snapshots[identifier]

    def _describe(self, number: int) -> Body:
        """Return a fault with its id, which differs from those of the brokers."""
        return {**self._faults[number].describe(), "id": number}

    def _find(self, identifier: str) -> int:
        if not identifier.isdecimal() or int(identifier) not in self._faults:
            known = ", ".join(map(str, self._faults)) or "none"
            raise NotFound(f"there is no fault {identifier}; ids of the current faults: {known}")
        return int(identifier)


ROUTES: Final[Mapping[str, Callable[..., Any]]] = {
    "GET /faults": ClusterControl.list_faults,
    "POST /faults": ClusterControl.start_fault,
    "DELETE /faults": ClusterControl.end_faults,
    "GET /faults/ID": ClusterControl.show_fault,
    "DELETE /faults/ID": ClusterControl.end_fault,
    "GET /nodes": ClusterControl.list_nodes,
    "POST /nodes": ClusterControl.add_node,
    "GET /links": ClusterControl.list_links,
    "POST /links": ClusterControl.change_link,
    "POST /nodes/ID/kill": partial(ClusterControl.change_node, change=Broker.kill),
    "POST /nodes/ID/start": ClusterControl.start_node,
    "POST /nodes/ID/pause": partial(ClusterControl.change_node, change=Broker.pause),
    "POST /nodes/ID/resume": partial(ClusterControl.change_node, change=Broker.resume),
    "POST /reset": ClusterControl.reset,
    "POST /clock": ClusterControl.advance_clock,
    "POST /snapshots": ClusterControl.take_snapshot,
    "POST /snapshots/ID/restore": ClusterControl.restore,
    "DELETE /snapshots/ID": ClusterControl.delete_snapshot,
}
UNLOCKED: Final = (
    ClusterControl.list_nodes,
    ClusterControl.list_links,
    ClusterControl.add_node,
    ClusterControl.start_node,
)
"""Requests that run beside others. A node may become ready only after another one has started."""


@contextmanager
def serve(cluster: Cluster) -> Generator[str]:
    """Serve requests for the cluster, and return the URL with its token."""
    control = ClusterControl(cluster)
    loop = asyncio.new_event_loop()

    async def answer(method: str, path: str, body: Body) -> Any:
        return await asyncio.to_thread(control.answer, method, path, body)

    server = JsonServer(answer)
    thread = threading.Thread(target=loop.run_forever, name="cluster server", daemon=True)
    thread.start()
    try:
        yield asyncio.run_coroutine_threadsafe(server.start(), loop).result()
    finally:
        asyncio.run_coroutine_threadsafe(server.stop(), loop).result()
        loop.call_soon_threadsafe(loop.stop)
        thread.join()
        loop.close()

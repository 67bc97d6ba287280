"""Kills, pauses, starts and adds nodes of a cluster on this machine, and cuts links between them.

    page ──> this module ──> testing/cluster_server in the process that has started the nodes

`minikafka cluster --ui` provides that server. Other clusters cannot be controlled.
"""

import asyncio
from functools import partial
from typing import Any, Final

from ..testing.json_client import JsonClient
from .health import RUNNING, UNAVAILABLE
from .reading import Fields

ACTIONS: Final = ("kill", "pause", "resume", "start")
FOREIGN: Final = "the nodes of this cluster were not started by `minikafka cluster --ui`"
PAUSED: Final = "paused"


class NodeController:
    """Controls the nodes of the cluster server at `url`; without a URL, there are none."""

    def __init__(self, url: str) -> None:
        self._client = JsonClient(url) if url else None

    async def add_states(self, cluster: Fields) -> None:
        """Add the cut links to /api/cluster, and to each node its process id and its state."""
        nodes, cluster["links"] = await asyncio.gather(
            self._request("GET", "/nodes"), self._request("GET", "/links")
        )
        own = {each["node"]: each for each in nodes}
        for node in cluster["nodes"]:
            if (found := own.get(node["id"])) is not None:
                node |= {"is_ours": True, "pid": found["pid"], "state": _state(found)}

    async def add_node(self) -> Fields:
        """Start one more node, and return its id; raises ValueError if that is impossible."""
        self._check_control()
        return {"id": (await self._request("POST", "/nodes"))["node"]}

    async def change_link(self, body: Fields) -> Fields:
        """Cut or restore the link between the nodes `from` and `to`; raises ValueError."""
        self._check_control()
        await self._request("POST", "/links", body)
        return {name: body[name] for name in ("from", "to", "is_cut")}

    async def metrics_addresses(self) -> dict[int, str]:
        """Return HOST:PORT of the metrics of each node that has some; "" if it does not respond."""
        return {
            each["node"]: each["metrics_address"] if _state(each) == RUNNING else ""
            for each in await self._request("GET", "/nodes")
            if each["metrics_address"]
        }

    async def change(self, node_id: int, action: str) -> Fields:
        """Carry out one of ACTIONS; raises ValueError for a node that it does not control."""
        self._check_control()
        await self._request("POST", f"/nodes/{node_id}/{action}")
        return {"id": node_id}

    def close(self) -> None:
        """Close the connections to the cluster server."""
        if self._client is not None:
            self._client.close()

    def _check_control(self) -> None:
        if self._client is None:
            raise ValueError(FOREIGN)

    async def _request(self, method: str, path: str, body: Any = None) -> Any:
        if self._client is None:
            return []
        return await asyncio.to_thread(partial(self._client.request, method, path, body))


def _state(node: Fields) -> str:
    if not node["is_running"]:
        return UNAVAILABLE
    return PAUSED if node["is_paused"] else RUNNING

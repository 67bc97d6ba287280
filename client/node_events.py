"""Reads the recent events of all nodes of a cluster, and merges them by time.

    reader = NodeEventReader(cluster)
    while True:
        for event in await reader.read(): print(event.node_id, event.text)

Each node is asked by a task of its own, so that a node that has failed does not delay the events of
the others.
"""

import asyncio
from collections.abc import Callable, Mapping
from typing import Final

from ..protocol.control import NodeEvent, NodeEvents
from ..protocol.errors import ErrorCode
from .cluster import Cluster
from .errors import AuthenticationFailed, KafkaError, UnsupportedByCluster

ANSWER_TIMEOUT_MS: Final = 2000
CHAPTERS: Final[Mapping[str, int]] = {
    "broker/log/": 2,
    "broker/replica/housekeeping": 2,
    "broker/replica/compactor": 2,
    "broker/network/": 4,
    "broker/handlers/produce": 5,
    "broker/handlers/share_": 13,
    "broker/handlers/": 6,
    "broker/share/": 13,
    "broker/group/share/": 13,
    "broker/group/": 7,
    "broker/coordinator/": 7,
    "broker/replica/": 8,
    "broker/raft/": 9,
    "broker/controller/": 10,
    "broker/node/cluster_member": 10,
    "broker/transaction/": 12,
}
"""The chapter of the tutorials about the subject of a source file, by the start of its path."""


def chapter_of(event: NodeEvent) -> int | None:
    """Return the chapter of the tutorials about the subject of an event, None if there is none."""
    return next((CHAPTERS[start] for start in CHAPTERS if event.file.startswith(start)), None)


def _is_final(error: KafkaError) -> bool:
    is_denied = error.code is ErrorCode.CLUSTER_AUTHORIZATION_FAILED
    return is_denied or isinstance(error, UnsupportedByCluster | AuthenticationFailed)


class NodeEventReader:
    """Reads the new events of all nodes with each call of `read`."""

    def __init__(
        self,
        cluster: Cluster,
        *,
        is_detailed: bool = False,
        on_problem: Callable[[int, str], None] = lambda node_id, message: None,
    ) -> None:
        """`cluster` must stay open. `is_detailed` adds events of level "debug".

        `on_problem` is called with the node id and an error message when a node stops answering.
        """
        self._cluster = cluster
        self._is_detailed = is_detailed
        self._on_problem = on_problem
        self._next: dict[int, int] = {}
        """The next sequence number of each node that has answered."""
        self._requests: dict[int, asyncio.Task[list[NodeEvent]]] = {}
        self._failing: set[int] = set()

    async def read(self) -> list[NodeEvent]:
        """Return the events since the last call, in order of time.

        It takes at most ANSWER_TIMEOUT_MS; events of a slower node are in a later result. Raises
        UnsupportedByCluster if no node has a control plane, as in a cluster of Apache Kafka, and
        the error of a missing permission or of the authentication if no node has answered.
        """
        # A node that is cut off from the others is missing in the metadata, but may still answer.
        for node_id in {each.id for each in self._cluster.brokers} | set(self._next):
            if node_id not in self._requests:
                self._requests[node_id] = asyncio.create_task(self._read_node(node_id))
        requests = self._requests
        await asyncio.wait(requests.values(), timeout=ANSWER_TIMEOUT_MS / 1000)
        events: list[NodeEvent] = []
        refusals: list[KafkaError] = []
        for node_id, request in list(requests.items()):
            if not request.done():
                self._report(node_id, f"no answer for {ANSWER_TIMEOUT_MS / 1000:.0f} s")
                continue
            del requests[node_id]
            error = request.exception()
            if error is None:
                events += request.result()
                self._failing.discard(node_id)
            elif isinstance(error, KafkaError):
                refusals += [error] if _is_final(error) else []
                self._report(node_id, str(error))
            else:
                raise error
        if refusals and not self._next:
            raise refusals[0]
        return sorted(events, key=lambda each: (each.timestamp_ms, each.node_id, each.sequence))

    async def close(self) -> None:
        """Cancel the requests that nodes have not answered yet."""
        requests, self._requests = self._requests, {}
        for request in requests.values():
            request.cancel()
        await asyncio.gather(*requests.values(), return_exceptions=True)

    def _report(self, node_id: int, message: str) -> None:
        if node_id not in self._failing:
            self._failing.add(node_id)
            self._on_problem(node_id, message)

    async def _read_node(self, node_id: int) -> list[NodeEvent]:
        events: list[NodeEvent] = []
        while True:
            answer: NodeEvents = await self._cluster.node_events(
                node_id,
                self._next.get(node_id, 0),
                is_detailed=self._is_detailed,
                timeout_ms=ANSWER_TIMEOUT_MS,
            )
            self._next[node_id] = answer.next_sequence
            events += answer.events
            if not answer.events:
                return events

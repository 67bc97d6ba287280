"""Log lines that show the state of the cluster in the terminal of every node. PURE.

    node 1 is down or cut off
    node 1 is back after 9 s
    node 1 has caught up: all its replicas are in sync
    there is no controller: 1 of 3 voters is reachable, and a majority needs 2 ...

`controller/cluster_log.py` has the details, each in the log of only one node. Here, an outage gets
one line at its start and one at its end, and a warning every REMIND_S while it lasts.
"""

from collections.abc import Iterator, Mapping
from logging import INFO, WARNING
from typing import Final

from ...protocol.lazy_dataclass import dataclass
from ...transport.errors import remedy_for
from ..metadata.image import Image
from ..raft.voters import majority_of

NO_MAJORITY_S: Final = 3.0
"""A majority that is missing for less time is not reported: the voters may only be slow."""
REMIND_S: Final = 300.0

type Line = tuple[int, str]
"""A level of `logging`, and the text."""


@dataclass(slots=True)
class _Outage:
    began_s: float
    warn_at_s: float
    has_warned: bool = False

    def take_warning(self, now_s: float) -> bool:
        """Return whether a warning is due; if so, the next one has to wait."""
        if now_s < self.warn_at_s:
            return False
        self.warn_at_s, self.has_warned = now_s + REMIND_S, True
        return True


class StatusLog:
    """What one node has reported so far. Call its methods regularly, once the node has started."""

    def __init__(self, image: Image, node_id: int) -> None:
        self._image = image
        self._node_id = node_id
        self._others: dict[int, _Outage | None] = {}
        """The other nodes that have been alive. A new one is fenced at first, but is not down."""
        self._is_catching_up = True
        self._no_majority: _Outage | None = None

    def other_nodes(self, now_s: float) -> Iterator[Line]:
        """Report the nodes that the controller has fenced, and their return."""
        before, self._others = self._others, {}
        for node_id in sorted(self._image.brokers.keys() - {self._node_id}):
            outage = before.get(node_id)
            if self._image.is_alive(node_id):
                self._others[node_id] = None
                if outage is not None:
                    yield INFO, f"node {node_id} is back after {now_s - outage.began_s:.0f} s"
            elif outage is not None:
                self._others[node_id] = outage
                if outage.take_warning(now_s):
                    minutes = (now_s - outage.began_s) / 60
                    yield WARNING, f"node {node_id} has been down or cut off for {minutes:.0f} min"
            elif node_id in before:
                self._others[node_id] = _Outage(now_s, now_s + REMIND_S)
                yield INFO, f"node {node_id} is down or cut off"

    def own_replicas(self) -> Iterator[Line]:
        """Report when this node is in sync again, after its start or after it was fenced."""
        node_id = self._node_id
        if not self._image.is_alive(node_id):
            self._is_catching_up = True
        elif self._is_catching_up:
            in_sync = [
                node_id in partition.isr
                for topic in self._image.topics.values()
                for partition in topic.partitions.values()
                if node_id in partition.replicas
            ]
            self._is_catching_up = not all(in_sync)
            if in_sync and all(in_sync):
                yield INFO, f"node {node_id} has caught up: all its replicas are in sync"

    def majority(self, now_s: float, voters: int, missing: Mapping[str, bool]) -> Iterator[Line]:
        """Report a lost majority.

        While there is no leader, `missing` has the voters that do not respond, as for `remedy_for`.
        """
        reachable, needed = voters - len(missing), majority_of(voters)
        if not missing or reachable >= needed:
            if self._no_majority is not None and self._no_majority.has_warned:
                yield INFO, "a majority of the voters is reachable again"
            self._no_majority = None
            return
        self._no_majority = self._no_majority or _Outage(now_s, now_s + NO_MAJORITY_S)
        if self._no_majority.take_warning(now_s):
            text = (
                f"there is no controller: {reachable} of {voters} voters "
                f"{'is' if reachable == 1 else 'are'} reachable, and a majority needs {needed}: "
                + remedy_for(dict(sorted(missing.items())))
            )
            yield WARNING, text

"""What the logs of simulated nodes have held, to check the sentences of the page Replication."""

import re
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator
from typing import NamedTuple

from minikafka.docs.website.scenes.server import TOPIC
from minikafka.docs.website.scenes.simulation import Simulation

from ..support.parts import parts_of

ABOUT_LOGS = re.compile(r"has fetched|confirms|has removed|[Nn]odes? [\d, and]+ had|only on")
RANGE = re.compile(r"[Rr]ecords? (\d+)(?: to (\d+))?")
NODES = re.compile(r"[Nn]odes? (\d(?:(?:, | and )\d)*)")


class Record(NamedTuple):
    """One leader writes all records of an epoch, so these two numbers identify a record."""

    offset: int
    epoch: int


class RealLogs:
    """Reads the nodes' logs directly, without the reports on which the page relies."""

    def __init__(self, simulation: Simulation) -> None:
        self._simulation = simulation
        self._present: dict[int, set[Record]] = defaultdict(set)
        self._past: dict[int, set[Record]] = defaultdict(set)
        """All records that a node has ever had."""
        self._fetched: dict[int, set[Record]] = defaultdict(set)
        """Those of them that another node has written."""
        self._authors: dict[int, int] = {}
        """The leader of each epoch."""

    def read(self) -> None:
        """Note the records of the nodes that run."""
        for machine in self._simulation.machines:
            node = machine.config.node_id
            if machine.is_ready and (partition := parts_of(machine.node).replicas.find(TOPIC, 0)):
                log = partition.log
                self._present[node] = {
                    Record(each.base_offset + index, each.partition_leader_epoch)
                    for each in log.headers(log.log_start_offset)
                    for index in range(each.record_count)
                }
                self._past[node] |= self._present[node]
                if partition.is_leader:
                    self._authors[partition.leader_epoch] = node
        for node, records in self._past.items():
            self._fetched[node] = {e for e in records if self._authors.get(e.epoch) != node}

    def false_sentences(
        self, sentences: Iterable[str], acknowledged: Collection[Record]
    ) -> Iterator[str]:
        """Yield those of a page's sentences that the logs contradict; all nodes must be in sync."""
        unclaimed = Counter((node, e.offset) for node, own in self._fetched.items() for e in own)
        for sentence in filter(ABOUT_LOGS.search, sentences):
            if not (found := RANGE.search(sentence)):
                yield f"no offsets: {sentence}"
                continue
            offsets = range(int(found[1]), int(found[2] or found[1]) + 1)
            nodes = [int(each) for each in re.findall(r"\d", NODES.search(sentence)[1])]
            if "has fetched" in sentence:
                unclaimed.subtract((nodes[0], each) for each in offsets)
                is_true = all(unclaimed[nodes[0], each] >= 0 for each in offsets)
            elif "confirms" in sentence:
                is_true = {*offsets} <= {each.offset for each in self._past[nodes[0]]}
            else:
                lost = [self._lost(node, each) for node in nodes for each in offsets]
                was_acknowledged = any(e in acknowledged for each in lost for e in each)
                is_true = all(lost) and was_acknowledged == ("With acks=1" in sentence)
            if not is_true:
                yield sentence

    def _lost(self, node: int, offset: int) -> set[Record]:
        """Return the node's former records at an offset that a later leader has never had."""
        return {
            each
            for each in self._past[node] - self._present[node]
            if each.offset == offset
            and any(e > each.epoch and each not in self._past[n] for e, n in self._authors.items())
        }

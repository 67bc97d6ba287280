"""What happens in the cluster at present, for Server-Sent Events.

    events       decisions of all nodes                     {"events": [...]}
    movements    the offsets of a partition's replicas      one state after each change

Both last until the browser closes the page. If the leader of the partition fails, `movements`
continues with the next one. Apache Kafka does not report these steps: UnsupportedByCluster.

A log does not store the `acks` of its records. So each state also has the `writes` that this server
has made, and a page calls no other record acknowledged.
"""

import asyncio
import time
from collections import deque
from collections.abc import AsyncGenerator, Iterator
from dataclasses import asdict, dataclass, field, replace
from typing import Final

from ..client.cluster import Partition
from ..client.errors import CannotConnect, KafkaError, KafkaTimeout, UnsupportedByCluster
from ..client.node_events import NodeEventReader, chapter_of
from ..protocol.control import Movement, Movements, NodeEvent
from ..protocol.primitives import NO_EPOCH
from .changing import ClusterChanger
from .reading import PART_TIMEOUT_S, ClusterReader, Fields, id_of
from .source import url_of

EVENTS_POLL_S: Final = 1.0
MOVEMENTS_POLL_S: Final = 0.4
MAX_WRITES: Final = 100


class LiveReader:
    """Follows the events and the movements of a cluster."""

    def __init__(self, reader: ClusterReader, changer: ClusterChanger) -> None:
        self._reader = reader
        self._changer = changer
        self._writes: deque[tuple[tuple[str | None, int], Fields]] = deque(maxlen=MAX_WRITES)
        """The latest acknowledged records, each after its topic's id and its partition."""

    async def produce(self, topic: str, body: Fields) -> Fields:
        """Write a record with `ClusterChanger.produce`, and note its `acks` for all pages."""
        written = await self._changer.produce(topic, body)
        cluster, _ = await self._reader.connect()
        if found := cluster.topics.get(topic):
            write = {"offset": written["offset"], "epoch": written["leader_epoch"]}
            write["is_early"] = body.get("acks") == 1
            self._writes.append(((id_of(found), written["partition"]), write))
        return written

    async def events(self) -> AsyncGenerator[Fields]:
        """Yield the recent events of all nodes, and then the new ones.

        Events of a slow node may be older than those that were yielded before.
        """
        cluster, _ = await self._reader.connect()
        problems: list[Fields] = []

        def report(node_id: int, message: str) -> None:
            problems.append(_problem_row(node_id, message))

        reader = NodeEventReader(cluster, on_problem=report)
        try:
            while True:
                rows = [_event_row(each) for each in await reader.read()]
                yield {"events": rows + problems}
                problems.clear()
                await asyncio.sleep(EVENTS_POLL_S)
        finally:
            await reader.close()

    async def movements(self, topic: str, index: int) -> AsyncGenerator[Fields]:
        """Yield the state of a partition now, and after each change.

        Raises UNKNOWN_TOPIC_OR_PARTITION when the topic is deleted. If it was created again
        meanwhile, the next states have another `topic_id`.
        """
        cluster, _ = await self._reader.connect()
        partition = await self._reader.find_partition(topic, index)
        tracker = _PartitionTracker(partition, id_of(cluster.topics[topic]))
        while True:
            found = await _movements_of(partition, tracker.leader, tracker.next_sequence)
            if found is not None and tracker.is_of_new_topic(found):
                found = None  # It has to wait for new metadata, which have the topic's id.
            for state in tracker.advance(found):
                key = state["topic_id"], index
                yield state | {"writes": [each for place, each in self._writes if place == key]}
            await asyncio.sleep(MOVEMENTS_POLL_S)
            if found is None and tracker.leader is not None:
                self._reader.forget_leaders()
            try:
                await self._reader.find_partition(topic, index)  # This updates `partition` too.
            except CannotConnect, KafkaTimeout:
                continue  # The last state stays.
            tracker.follow_metadata(id_of(cluster.topics[topic]))


@dataclass(frozen=True, slots=True)
class _Roles:
    """The leader and the replicas of a partition. The names are keys of the page's JSON."""

    leader: int | None
    epoch: int
    replicas: tuple[int, ...]
    isr: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class _Offsets:
    """A `Movement` under the keys of the page's JSON; the defaults apply until the first one."""

    ends: dict[int, int] = field(default_factory=dict[int, int])
    """The end of each replica's log, by node id."""
    flushed: int = 0
    watermark: int = 0
    waiting: int = 0
    is_sampled: bool = False
    start: int = 0
    """The log start offset."""
    epochs: tuple[tuple[int, int], ...] = ()
    """The leader epochs of the leader's log, each with its first offset."""


class _PartitionTracker:
    """Turns the reports of a partition's leaders, and its metadata, into states for the page."""

    def __init__(self, partition: Partition, topic_id: str | None) -> None:
        self.leader = partition.leader
        """The node to ask for movements."""
        self.next_sequence = 0
        """The first movement to ask for; 0 until this leader has reported one."""
        self._partition = partition
        self._topic_id: str | None = topic_id
        self._movement_epoch = NO_EPOCH
        self._roles: _Roles | None = None
        self._offsets = _Offsets()

    def is_of_new_topic(self, found: Movements) -> bool:
        """Return whether the topic was created again: records are gone without an election."""
        if not found.movements or found.leader_epoch > self._movement_epoch:
            return False
        return found.movements[-1].written_offset < self._offsets.watermark

    def advance(self, found: Movements | None) -> Iterator[Fields]:
        """Yield a state for each change; `found` is None if the leader has not answered."""
        roles = _roles(self._partition, found)
        if found is not None:
            # The first answer may contain old movements, because of another page.
            movements = found.movements if self.next_sequence else found.movements[-1:]
            self.next_sequence = found.next_sequence
            for each in movements:
                self._movement_epoch = found.leader_epoch
                self._roles, self._offsets = roles, _offsets(found, each)
                yield self._state(roles, each.timestamp_ms)
            offsets = replace(self._offsets, start=found.log_start_offset, epochs=found.epochs)
        elif self._roles is not None and roles.epoch == self._roles.epoch:
            return  # Within an epoch, the last report of the leader is newer than the metadata.
        else:
            offsets = replace(self._offsets, ends={})  # Only the new leader knows them.
            self.next_sequence = 0
        if (roles, offsets) != (self._roles, self._offsets):
            self._roles, self._offsets = roles, offsets
            yield self._state(roles, _now_ms())

    def follow_metadata(self, topic_id: str | None) -> None:
        """Start again if the refreshed metadata show another topic id or another leader."""
        is_new_topic = topic_id != self._topic_id
        if is_new_topic:
            self._topic_id, self._roles, self._offsets = topic_id, None, _Offsets()
        if is_new_topic or self._partition.leader != self.leader:
            self.leader, self.next_sequence = self._partition.leader, 0

    def _state(self, roles: _Roles, time_ms: int) -> Fields:
        return {"topic_id": self._topic_id, "time": time_ms} | asdict(roles) | asdict(self._offsets)


async def _movements_of(
    partition: Partition, leader: int | None, next_sequence: int
) -> Movements | None:
    """Return new movements; None if `leader` does not answer in time, or no longer leads."""
    if leader is None:
        return None
    try:
        async with asyncio.timeout(PART_TIMEOUT_S):
            found = await partition.movements(next_sequence)
    except UnsupportedByCluster:
        raise
    except KafkaError, TimeoutError:
        return None
    return found if found.leader_id == leader else None


def _offsets(found: Movements, movement: Movement) -> _Offsets:
    followers = {node: end for node, end in movement.followers if end >= 0}
    return _Offsets(
        ends={found.leader_id: movement.written_offset, **followers},
        flushed=movement.flushed_offset,
        watermark=movement.high_watermark,
        waiting=movement.waiting_requests,
        is_sampled=movement.is_sampled,
        start=min(found.log_start_offset, movement.high_watermark),
        epochs=found.epochs,
    )


def _roles(partition: Partition, found: Movements | None) -> _Roles:
    """Return the leader and the replicas, as the leader reports them or else the metadata."""
    if found is None:
        leader, epoch, isr = partition.leader, partition.leader_epoch, partition.in_sync_replicas
    else:
        leader, epoch, isr = found.leader_id, found.leader_epoch, found.in_sync_replicas
    return _Roles(leader, epoch, partition.replicas, isr)


def _event_row(event: NodeEvent) -> Fields:
    return {
        "sequence": event.sequence,
        "time": event.timestamp_ms,
        "node": event.node_id,
        "level": event.level,
        "area": event.area,
        "text": event.text,
        "source": {
            "file": event.file,
            "line": event.line,
            "url": url_of(event.file, event.line),
        },
        "chapter": chapter_of(event),
    }


def _problem_row(node_id: int, message: str) -> Fields:
    """Return an event about a node that does not report its own."""
    now_ms = _now_ms()
    text = f"node {node_id} does not report its events: {message}"
    event = NodeEvent(node_id, now_ms, now_ms, "warning", "ui", text, "ui/live.py", 1)
    return _event_row(event)


def _now_ms() -> int:
    return time.time_ns() // 1_000_000

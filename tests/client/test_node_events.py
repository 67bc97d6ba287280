"""The events of all nodes, merged by time; nodes that do not answer."""

import asyncio
from types import SimpleNamespace
from typing import Any, cast

import pytest

from minikafka.client import node_events
from minikafka.client.errors import CannotConnect, UnsupportedByCluster
from minikafka.client.node_events import NodeEventReader, chapter_of
from minikafka.protocol.control import NodeEvent, NodeEvents


def event(node_id: int, sequence: int, timestamp_ms: int, file: str = "") -> NodeEvent:
    """Return an event whose text is its time."""
    text = str(timestamp_ms)
    return NodeEvent(node_id, sequence, timestamp_ms, "info", "controller", text, file, 1)


class Nodes:
    """A cluster view with prepared events, or an error, for each node."""

    def __init__(self, found: dict[int, Any]) -> None:
        self.found = found

    @property
    def brokers(self) -> list[SimpleNamespace]:
        return [SimpleNamespace(id=each) for each in self.found]

    async def node_events(self, node_id: int, from_sequence: int, **_: Any) -> NodeEvents:
        found = self.found[node_id]
        if found is None:
            await asyncio.Event().wait()
        if isinstance(found, Exception):
            raise found
        new = [each for each in found if each.sequence >= from_sequence]
        return NodeEvents(max((each.sequence for each in found), default=0) + 1, tuple(new))


def reader_of(found: dict[int, Any], problems: list[tuple[int, str]]) -> NodeEventReader:
    """Return a reader for these nodes, which collects the problems."""
    nodes = cast(Any, Nodes(found))
    return NodeEventReader(nodes, on_problem=lambda *each: problems.append(each))


async def test_events_are_merged_by_time_and_read_once() -> None:
    nodes = {1: [event(1, 5, 10), event(1, 6, 30)], 2: [event(2, 1, 20)]}
    reader = reader_of(nodes, [])
    assert [each.text for each in await reader.read()] == ["10", "20", "30"]
    nodes[2].append(event(2, 2, 40))
    assert [each.text for each in await reader.read()] == ["40"]


async def test_a_failed_node_is_reported_once_and_does_not_stop_the_others(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(node_events, "ANSWER_TIMEOUT_MS", 10)
    problems: list[tuple[int, str]] = []
    reader = reader_of({1: [event(1, 1, 10)], 2: CannotConnect("refused"), 3: None}, problems)
    assert [each.text for each in await reader.read()] == ["10"]
    assert await reader.read() == []
    await reader.close()
    assert problems == [(2, "refused"), (3, "no answer for 0 s")]


async def test_a_cluster_without_control_planes_is_an_error() -> None:
    reader = reader_of({1: UnsupportedByCluster("broker 1 has no control plane")}, [])
    with pytest.raises(UnsupportedByCluster, match="no control plane"):
        await reader.read()


def test_an_event_belongs_to_a_chapter_of_the_tutorials() -> None:
    assert chapter_of(event(1, 1, 1, "broker/group/coordinator.py")) == 7
    assert chapter_of(event(1, 1, 1, "broker/group/share/group.py")) == 13
    assert chapter_of(event(1, 1, 1, "broker/node/node.py")) is None

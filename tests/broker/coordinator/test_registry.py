"""A further coordinator needs only its own code, a row, and an entry in `Coordinators`."""

import asyncio
from pathlib import Path

import pytest

from minikafka.broker.coordinator.coordinator import Coordinator
from minikafka.broker.coordinator.registry import (
    INTERNAL_TOPICS,
    InternalTopic,
    TopicOptions,
)
from minikafka.broker.coordinator.shard import Shard
from minikafka.broker.replica.partition import Partition
from minikafka.broker.requests.coordinators import Coordinators, OnUse
from minikafka.broker.runtime.step_type import Steps
from minikafka.protocol.api.find_coordinator import FindCoordinatorRequest
from minikafka.protocol.api.metadata import MetadataRequest
from minikafka.protocol.errors import ErrorCode

from ...support.parts import parts_of
from ...support.waiting import until
from ..in_process import ServedNode, batch_of, serving
from ..replica.unreliable_files import lack_descriptors_once

TOPIC = "__counters"
KEY_TYPE = 100


class CounterShard(Shard):
    """Counters, stored as a snapshot ("=5") and the updates after it ("+2")."""

    counters: dict[bytes, int]

    def replay(self, key: bytes, value: bytes | None, producer_id: int) -> None:
        if value is None:
            del self.counters[key]
        else:
            self.counters[key] = int(value[1:]) + (self.counters[key] if b"+" in value else 0)


class CounterCoordinator(Coordinator[CounterShard]):
    """Coordinates named counters."""

    async def change(self, name: str, value: bytes | None) -> None:
        """Store a snapshot, an update or a deletion."""
        shard, done = self._shard_of(name), asyncio.Future[ErrorCode]()
        assert isinstance(shard, CounterShard)
        shard.append([(name.encode(), value)], done.set_result)
        assert await done is ErrorCode.NONE
        shard.replay(name.encode(), value, -1)

    def read(self, name: str) -> int | ErrorCode | None:
        """Return a counter."""
        shard = self._shard_of(name)
        return shard if isinstance(shard, ErrorCode) else shard.counters.get(name.encode())

    def _new_shard(self, partition: Partition) -> CounterShard:
        shard = CounterShard(partition, self._replicas, self._clock, self._loop)
        shard.counters = {}
        return shard

    def _loaded(self, shard: CounterShard) -> Steps[None]:
        yield from ()

    def _resigned(self, shard: CounterShard) -> None:
        pass


class WithCounters(Coordinators):
    """The coordinators of a node, with the lines that a new one adds."""

    def __init__(self, parts, live) -> None:
        super().__init__(parts, live)
        self.counters = self.by_topic[TOPIC] = OnUse(lambda: CounterCoordinator(parts))


def register(monkeypatch: pytest.MonkeyPatch) -> None:
    options = TopicOptions(3, -1, {"cleanup.policy": "delete", "retention.ms": "-1"})
    row = InternalTopic(KEY_TYPE, lambda _: options)
    monkeypatch.setitem(INTERNAL_TOPICS, TOPIC, row)
    monkeypatch.setattr("minikafka.broker.node.parts.Coordinators", WithCounters)


async def find_coordinator(node: ServedNode) -> tuple[int, int]:
    response = await node.call(FindCoordinatorRequest(key="apples", key_type=KEY_TYPE), 3)
    return response.error_code, response.node_id


async def test_the_first_request_creates_an_internal_topic(tmp_path: Path, monkeypatch) -> None:
    register(monkeypatch)
    async with serving(tmp_path) as node:
        assert parts_of(node.node).coordinators.counters.running is None
        assert await find_coordinator(node) == (ErrorCode.NONE, 1)
        [topic] = (await node.call(MetadataRequest(topics=None), 9)).topics
        assert (topic.name, topic.is_internal, len(topic.partitions)) == (TOPIC, True, 3)
        assert (
            parts_of(node.node).controller.image.topics[TOPIC].configs["cleanup.policy"] == "delete"
        )
        refused = await node.produce(TOPIC, batch_of())
        assert refused.error_code == ErrorCode.INVALID_TOPIC_EXCEPTION


async def test_snapshots_and_updates_are_replayed_in_order(tmp_path: Path, monkeypatch) -> None:
    register(monkeypatch)
    async with serving(tmp_path) as node:
        await find_coordinator(node)
        counters: CounterCoordinator = parts_of(node.node).coordinators.counters.running
        for value in (b"=1", b"+1", b"=5", b"+2", b"+3"):
            await counters.change("apples", value)
        for value in (b"=4", None):
            await counters.change("pears", value)
    assert counters.read("apples") is ErrorCode.NOT_COORDINATOR
    async with serving(tmp_path) as node:
        counters = parts_of(node.node).coordinators.counters.running
        loading = ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
        await until(lambda: all(counters.read(each) is not loading for each in ("apples", "pears")))
        assert (counters.read("apples"), counters.read("pears")) == (10, None)


async def test_a_shard_is_loaded_once_a_descriptor_is_free(tmp_path: Path, monkeypatch) -> None:
    register(monkeypatch)
    async with serving(tmp_path) as node:
        await find_coordinator(node)
        await parts_of(node.node).coordinators.counters.running.change("apples", b"=5")
    errors = lack_descriptors_once(monkeypatch, CounterShard, "replay")
    async with serving(tmp_path) as node:
        counters = parts_of(node.node).coordinators.counters.running
        await until(lambda: isinstance(counters._listed_shards(), list))  # Nothing is loading.
        assert (errors, counters.read("apples")) == ([], 5)

"""Tests of ListOffsets, which is sent until each leader has responded."""

import asyncio
import contextlib
from typing import Any
from unittest.mock import Mock

import pytest

from minikafka.client.administration.brokers import describe_cluster
from minikafka.client.errors import KafkaTimeout
from minikafka.client.group.offsets import fetch_committed_of_groups
from minikafka.client.network.requests import EARLIEST, LATEST, _query_once, change, list_offsets
from minikafka.protocol.api.list_offsets import ListOffsetsRequest, ListOffsetsResponse
from minikafka.protocol.api.metadata import MetadataRequest, MetadataResponse
from minikafka.protocol.errors import ErrorCode, KafkaError, UnknownTopicOrPartition
from minikafka.protocol.topic_partition import TopicPartition

from ...support.waiting import until
from ...transport.scripted_broker import LIST_OFFSETS, METADATA, ScriptedBroker, response_to
from ..cluster import Cluster, admin_at
from ..coordination import network_at

T0, T1 = TopicPartition("t", 0), TopicPartition("t", 1)


def answer_with(offset: int, *codes: ErrorCode) -> Any:
    """Return a ListOffsets handler: the n-th response has the n-th error, later ones the offset."""
    left = list(codes)

    def handle(request: ListOffsetsRequest) -> ListOffsetsResponse:
        code = left.pop(0) if left else ErrorCode.NONE
        return response_to(
            request, error_code=int(code), offset=lambda each: offset - each.timestamp
        )

    return handle


async def test_each_leader_gets_a_request_for_its_partitions():
    async with (
        ScriptedBroker({LIST_OFFSETS: answer_with(100)}) as first,
        ScriptedBroker({LIST_OFFSETS: answer_with(200)}) as second,
    ):
        Cluster(first, second).leaders = {0: 1, 1: 2}
        async with network_at(first.port) as network:
            found = await list_offsets(network, {T0: EARLIEST, T1: LATEST}, 5000)
    assert {name: each.offset for name, each in found.items()} == {T0: 102, T1: 201}


async def test_the_topics_of_a_query_are_looked_up_together(scripted):
    scripted.handlers[LIST_OFFSETS] = answer_with(100)
    async with network_at(scripted.port) as network:
        asked = len(scripted.requests_of(METADATA))
        names = [TopicPartition(f"t{number}", 0) for number in range(50)]
        assert len(await list_offsets(network, dict.fromkeys(names, LATEST), 5000)) == 50
        assert len(scripted.requests_of(METADATA)) == asked + 1


async def test_an_admin_client_accepts_partitions_as_tuples(scripted):
    scripted.handlers[LIST_OFFSETS] = answer_with(100)
    async with admin_at(scripted) as admin:
        assert (await admin.list_offsets({("t", 0): LATEST}))[T0].offset == 101


async def test_a_dead_leader_delays_no_request_after_it_is_replaced(monkeypatch):
    monkeypatch.setattr("minikafka.client.network.requests.CONNECT_MS", 100)
    async with (
        ScriptedBroker({LIST_OFFSETS: answer_with(100)}) as first,
        ScriptedBroker() as second,
    ):
        cluster = Cluster(first, second)
        cluster.leaders = {0: 2}
        async with network_at(first.port) as network:
            await network.topic("t", 5000)
            await second.stop()
            query = asyncio.create_task(list_offsets(network, {T0: EARLIEST}, 60_000))
            await until(lambda: network.connection_error(2) is not None)
            cluster.leaders, cluster.epoch = {0: 1}, 1
            async with asyncio.timeout(10):
                assert (await query)[T0].offset == 102


class SlowNetwork:
    """Takes 100 ms for a connection and for each request, and notes the time limits of requests."""

    def __init__(self, version: int) -> None:
        self.version, self.time_ms = version, 0
        self.limits_ms: list[int] = []
        self.loop, self.retry_log = asyncio.get_running_loop(), Mock()

    def watch(self, *_):
        return contextlib.nullcontext()

    def now_ms(self) -> int:
        return self.time_ms

    async def connection(self, node_id: int, timeout_ms: int) -> SlowNetwork:
        self.time_ms += 100
        return self

    live_connection = connection

    def version_of(self, request: object, last: int | None = None) -> int:
        return self.version

    async def request(
        self, request: object, response_class: Any, timeout_ms: int, version: int | None = None
    ) -> Any:
        self.limits_ms.append(timeout_ms)
        self.time_ms += 100
        return response_class()

    async def change(self, timeout_ms: int) -> Any:
        return await self.request(None, list, timeout_ms)

    async def query_leader(self, leader: int, numbers: object, timeout_ms: int) -> Any:
        return await self.request(None, dict, timeout_ms)


@pytest.mark.parametrize(
    ("version", "limits_ms", "call"),
    [
        (1, [900], lambda network: _query_once(network, network.query_leader, 1, {}, 1000)),
        (2, [900], lambda network: describe_cluster(network, 1000)),
        (2, [900], lambda network: change(network, SlowNetwork.change, 1000)),
        (9, [900], lambda network: fetch_committed_of_groups(network, 1, ["a", "b"], 1000)),
        (7, [900, 800], lambda network: fetch_committed_of_groups(network, 1, ["a", "b"], 1000)),
    ],
)
async def test_the_time_limit_includes_the_connection(version, limits_ms, call):
    network = SlowNetwork(version)
    await call(network)
    assert network.limits_ms == limits_ms


async def test_a_retriable_error_is_retried(scripted):
    moved = (ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.OFFSET_NOT_AVAILABLE)
    scripted.handlers[LIST_OFFSETS] = answer_with(5, *moved)
    async with network_at(scripted.port) as network:
        assert (await list_offsets(network, {T0: 0}, 5000))[T0].offset == 5


async def test_another_error_is_raised(scripted):
    scripted.handlers[LIST_OFFSETS] = answer_with(5, ErrorCode.TOPIC_AUTHORIZATION_FAILED)
    async with network_at(scripted.port) as network:
        with pytest.raises(KafkaError, match="t-0: no permission"):
            await list_offsets(network, {T0: 0}, 5000)


async def test_a_timeout_names_the_last_error(scripted):
    scripted.handlers[LIST_OFFSETS] = answer_with(5, *[ErrorCode.UNKNOWN_SERVER_ERROR] * 1_000)
    async with network_at(scripted.port) as network:
        with pytest.raises(KafkaTimeout, match=r"t-0 .*50 ms.* UNKNOWN_SERVER"):
            await list_offsets(network, {T0: 0}, 50)


async def test_a_timeout_names_a_partition_without_a_leader(scripted, cluster, monkeypatch):
    monkeypatch.setattr("minikafka.client.network.network.UNKNOWN_TOPIC_GRACE_MS", 0)
    cluster.leaders = {0: -1}
    async with network_at(scripted.port) as network:
        with pytest.raises(KafkaTimeout, match=r"t-0 .*50 ms"):
            await list_offsets(network, {T0: 0}, 50)
        with pytest.raises(ValueError, match=r"topic t .*partition 1"):
            await list_offsets(network, {T1: 0}, 5000)


async def test_a_wrong_partition_is_named_even_with_a_short_timeout(scripted):
    async with network_at(scripted.port) as network:
        with pytest.raises(ValueError, match=r"topic t .*partition 1"):
            await list_offsets(network, {T1: 0}, 500)


async def test_a_partition_that_was_added_after_the_last_refresh_is_found(cluster, scripted):
    scripted.handlers[LIST_OFFSETS] = answer_with(100)
    async with network_at(scripted.port) as network:
        await list_offsets(network, {T0: LATEST}, 5000)

        def metadata(request: MetadataRequest) -> MetadataResponse:
            if len(scripted.requests_of(METADATA)) == asked + 3:
                cluster.leaders = {0: 1, 1: 1}
            return cluster.metadata(request)

        asked = len(scripted.requests_of(METADATA))
        scripted.handlers[METADATA] = metadata
        assert (await list_offsets(network, {T1: LATEST}, 5000))[T1].offset == 101


async def test_a_topic_that_is_deleted_during_a_query_is_an_error(cluster, scripted, monkeypatch):
    monkeypatch.setattr("minikafka.client.network.network.UNKNOWN_TOPIC_GRACE_MS", 0)

    def handle(request: ListOffsetsRequest) -> ListOffsetsResponse:
        cluster.topic_error = int(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
        return response_to(request, error_code=cluster.topic_error)

    scripted.handlers[LIST_OFFSETS] = handle
    async with network_at(scripted.port) as network:
        with pytest.raises(UnknownTopicOrPartition, match="topic 't'"):
            await list_offsets(network, {T0: LATEST}, 5000)

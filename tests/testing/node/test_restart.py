"""A node that repairs its metadata gets new parts, and keeps the faults and the clock of a test."""

import time
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from minikafka.broker.raft.metadata_log import METADATA_LOG
from minikafka.protocol.api.create_topics import CreateTopicsRequest, CreateTopicsRequestTopic
from minikafka.protocol.api.find_coordinator import FindCoordinatorRequest
from minikafka.protocol.api.list_groups import ListGroupsRequest
from minikafka.protocol.errors import ErrorCode
from minikafka.testing.node import faults
from minikafka.testing.node.advance import advance
from minikafka.testing.node.port import NodeWithPort

from ...broker.clusters import Cluster
from ...broker.in_process import RawClient, batch_of, fetch_request, produce_request, records_of
from ...parts import parts_of
from ...waiting import until

DAY_MS = 86_400_000


@pytest.fixture
async def node(tmp_path: Path) -> AsyncIterator[NodeWithPort]:
    """A broker without a vote, which leads one partition of `orders`."""
    cluster = Cluster(tmp_path)
    await cluster.start(1, voters=cluster.voters(1))
    try:
        node = NodeWithPort(cluster.config(4, join=cluster.control(1), flush="os"))
        await node.start()
        cluster.nodes[4] = node
        topic = CreateTopicsRequestTopic(name="orders", num_partitions=2, replication_factor=1)
        await cluster.call(4, CreateTopicsRequest(topics=[topic], timeout_ms=10_000))
        await until(lambda: led_index(node) is not None)
        yield node
        await cluster.stop(4)
    finally:
        await cluster.stop()


async def call(node: NodeWithPort, request: Any, version: int | None = None) -> Any:
    """Send a request over a new connection, because a restart closes the old ones."""
    client = await RawClient.connect(node.client_address)
    try:
        return await client.call(request, version)
    finally:
        await client.close()


def led_index(node: NodeWithPort) -> int | None:
    partitions = parts_of(node).replicas.partitions.items()
    return next((i for (name, i), each in partitions if name == "orders" and each.is_leader), None)


async def repair(node: NodeWithPort) -> None:
    """Damage the metadata log, and wait until the node has repaired it."""
    segment = Path(node.data_dir) / "-".join(map(str, METADATA_LOG)) / f"{0:020}.log"
    with segment.open("r+b") as file:
        file.seek(70)
        file.write(b"damage")
    await parts_of(node).housekeeping.verifier.verify_all()
    await until(lambda: parts_of(node).replicas.faults.repaired_replicas)


async def test_faults_of_requests_continue_with_their_count(node):
    error = {"fault": "error", "api": "ListGroups", "error": "COORDINATOR_LOAD_IN_PROGRESS"}
    faults.start(node, error | {"count": 1})
    faults.start(node, error | {"count": 2})
    faults.start(node, {"fault": "lose_coordinator"})

    before = [(await call(node, ListGroupsRequest())).error_code for _ in range(2)]
    await repair(node)
    after = [(await call(node, ListGroupsRequest())).error_code for _ in range(2)]
    assert before + after == [*[ErrorCode.COORDINATOR_LOAD_IN_PROGRESS] * 3, ErrorCode.NONE]

    response = await call(node, FindCoordinatorRequest(key="group"), 3)
    assert response.error_code == ErrorCode.COORDINATOR_NOT_AVAILABLE


@pytest.mark.long
async def test_a_slow_flush_still_delays_acknowledgements(node):
    fault = faults.start(node, {"fault": "slow_fsync", "delay_ms": 1})
    await repair(node)
    log = parts_of(node).replicas.partitions["orders", led_index(node)].log
    assert log.options.flush_mode == "fsync"
    faults.end(node, {}, str(fault["id"]))
    assert log.options.flush_mode == "os"


@pytest.mark.long
async def test_a_slow_flush_that_starts_during_a_restart_restores_the_flush_mode(node):
    described = faults.start(node, {"fault": "slow_fsync", "delay_ms": 1})
    (fault,) = node.faults.values()
    fault.resume(node)
    faults.end(node, {}, str(described["id"]))
    log = parts_of(node).replicas.partitions["orders", led_index(node)].log
    assert log.options.flush_mode == "os"


@pytest.mark.long
async def test_the_clock_stays_ahead_for_records_and_groups(node):
    await advance(node, {"advance_ms": DAY_MS})
    await repair(node)
    index, now_ms = led_index(node), time.time_ns() // 1_000_000
    await call(node, produce_request("orders", batch_of(timestamps=(now_ms,)), index=index), 9)
    response = await call(node, fetch_request("orders", 0, index=index), 12)
    (record,) = records_of(response.responses[0].partitions[0])
    assert record.timestamp == now_ms + DAY_MS
    assert parts_of(node).coordinators.parts.group_loop is node.timers

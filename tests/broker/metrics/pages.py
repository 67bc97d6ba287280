"""Requests to the metrics port, and what Prometheus' own parser finds in the response."""

import asyncio
from collections.abc import Iterator

from prometheus_client.parser import text_string_to_metric_families

from minikafka.broker.node.node import Node
from minikafka.protocol.api.find_coordinator import FindCoordinatorRequest
from minikafka.protocol.api.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
)

from ...support.waiting import DEADLINE_S
from ..in_process import ServedNode
from ..share.member import Queue


class Samples:
    """The samples of a page."""

    def __init__(self, text: str) -> None:
        self.families = {each.name: each for each in text_string_to_metric_families(text)}
        self._samples = [each for family in self.families.values() for each in family.samples]

    def __iter__(self) -> Iterator[str]:
        return (each.name for each in self._samples)

    def labels_of(self, name: str) -> list[dict[str, str]]:
        """Return the labels of all samples with this name."""
        return [each.labels for each in self._samples if each.name == name]

    def value(self, name: str, **labels: str) -> float:
        """Return the value of the one sample with this name and exactly these labels."""
        (found,) = (each for each in self._samples if each.name == name and each.labels == labels)
        return found.value


async def exchange(address: tuple[str, int], request: bytes) -> tuple[int, str, str]:
    """Send bytes; return the status, the header and the body of the response."""
    async with asyncio.timeout(DEADLINE_S):
        reader, writer = await asyncio.open_connection(*address)
        try:
            writer.write(request)
            answer = (await reader.read()).decode()
        finally:
            writer.close()
    head, _, body = answer.partition("\r\n\r\n")
    return int(head.split(" ")[1]), head, body


async def get(address: tuple[str, int], path: str) -> tuple[int, str]:
    """Return the status and the body of a page."""
    request = f"GET {path} HTTP/1.1\r\nHost: 127.0.0.1:{address[1]}\r\n\r\n"
    status, _, body = await exchange(address, request.encode())
    return status, body


async def samples_of(node: Node) -> Samples:
    """Return the metrics of a running node."""
    status, text = await get(node.metrics_address, "/metrics")
    assert status == 200, text
    return Samples(text)


async def use_share_group(node: ServedNode) -> None:
    """Let the share group "workers" acquire the two records of the topic "jobs"."""
    queue = await Queue.create(node)
    await queue.produce(2)
    assert await (await queue.member("worker")).take() == [(0, 1, 1)]


async def commit(node: ServedNode, group_id: str, topic: str, offset: int) -> None:
    """Commit an offset for a group without members."""
    await node.call(FindCoordinatorRequest(key=group_id), 3)
    partition = OffsetCommitRequestPartition(partition_index=0, committed_offset=offset)
    wanted = OffsetCommitRequestTopic(name=topic, partitions=[partition])
    request = OffsetCommitRequest(group_id=group_id, topics=[wanted])
    answer = await node.call(request, 9)
    assert answer.topics[0].partitions[0].error_code == 0, answer

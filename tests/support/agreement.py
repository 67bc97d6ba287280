"""Clusters and topics that are handed to a test only when all nodes know them.

The controller answers a request before the other nodes have replayed the change. A test that then
asks one of them would fail now and then.
"""

import socket
from collections.abc import Iterable
from functools import partial
from typing import Any, Self

from minikafka import NewTopic, testing
from minikafka.protocol.api.metadata import MetadataRequest, MetadataResponse
from minikafka.sync import AdminClient

from ..broker.in_process import decode_answer, frame_of
from .waiting import DEADLINE_S, block_until, carry_out

VERSION = 9
"""A version of Metadata that Apache Kafka and each release of minikafka serve."""


class Cluster(testing.Cluster):
    """The cluster of the test kit; `with` and `create_topic` wait until its nodes agree."""

    def __enter__(self) -> Self:
        super().__enter__()
        try:
            for each in self._reachable():
                block_until(partial(_knows_brokers, each, len(self.brokers)))
        except BaseException:
            self.close()
            raise
        return self

    def create_topic(self, name: str, *arguments: Any, **options: Any) -> None:
        super().create_topic(name, *arguments, **options)
        _block_until_known(self._reachable(), {name})

    def _reachable(self) -> list[str]:
        cut_off = {node_id for link in self.cut_links for node_id in link}
        nodes = (each for each in self.brokers.values() if each.node_id not in cut_off)
        return [each.bootstrap_servers for each in nodes if each.is_ready and not each.is_paused]


def create_topics(bootstrap_servers: str, *topics: NewTopic) -> None:
    """Create topics, and return when each of these servers knows their leaders."""
    with AdminClient(bootstrap_servers=bootstrap_servers) as admin:
        carry_out(partial(admin.create_topics, topics))
    _block_until_known(bootstrap_servers.split(","), {each.name for each in topics})


def _block_until_known(addresses: Iterable[str], names: set[str]) -> None:
    for address in addresses:
        block_until(partial(_knows_leaders, address, names), partial(_metadata, address))


def _knows_brokers(address: str, count: int) -> bool:
    return len(_metadata(address).brokers) >= count


def _knows_leaders(address: str, names: set[str]) -> bool:
    return names <= {
        topic.name
        for topic in _metadata(address).topics
        if topic.partitions and all(each.leader_id >= 0 for each in topic.partitions)
    }


def _metadata(address: str) -> MetadataResponse:
    return ask_node(address, MetadataRequest(topics=None), VERSION)


def ask_node(address: str, request: Any, version: int) -> Any:
    """Return the response of exactly this node; a client would choose one."""
    host, _, port = address.rpartition(":")
    with socket.create_connection((host, int(port)), DEADLINE_S) as connection:
        connection.sendall(frame_of(request, version, 1))
        with connection.makefile("rb") as stream:
            frame = stream.read(int.from_bytes(stream.read(4)))
    return decode_answer(frame, type(request), version)

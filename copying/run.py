"""What all steps of a copy share: the two clusters, and how to report to the user."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any

from ..client.admin import AdminClient, ConfigResource
from ..client.administration.side_topics import Configs
from ..client.reading import Reader
from ..protocol.topic_partition import TopicPartition
from ..transport.connector import Connector


class CopyFailed(Exception):
    """The copy cannot go on. The message says why, and what to do."""


class Side(AdminClient):
    """An admin client for the source or the destination of a copy."""

    def __init__(self, servers: str, connector: Connector, timeout_ms: int) -> None:
        """`servers` are the bootstrap servers, and `timeout_ms` limits each request."""
        self.servers, self.timeout_ms = servers, timeout_ms
        self.options: dict[str, Any] = {"bootstrap_servers": servers, "connector": connector}
        """The options with which another client connects to this cluster."""
        super().__init__(**self.options, request_timeout_ms=timeout_ms)

    def reader(self) -> Reader:
        """Return a new consumer of this cluster's committed records."""
        return Reader(**self.options, request_timeout_ms=self.timeout_ms)

    async def cluster_id(self) -> str:
        """Return the id of this cluster, or "" if it has none."""
        return (await self.describe_cluster()).cluster_id or ""

    async def partitions_of(self, topics: Iterable[str]) -> list[TopicPartition]:
        """Return all partitions of these topics."""
        found = await self.describe_topics(names) if (names := list(topics)) else []
        return [TopicPartition(topic.name, e.index) for topic in found for e in topic.partitions]

    async def configs_of(self, topics: Iterable[str]) -> dict[str, Configs]:
        """Return the options of these topics, including those that they inherit from brokers."""
        found = await self.describe_configs([*map(ConfigResource.topic, topics)])
        return {resource.name: configs for resource, configs in found.items()}


@dataclass(frozen=True, slots=True)
class Run:
    """One run of a copy, with started clients for both clusters."""

    source: Side
    destination: Side
    say: Callable[[str], None]
    warn: Callable[[str], None]
    progress: Callable[[str, int, int], None]
    """Gets a label, the amount of work that is done, and the total."""

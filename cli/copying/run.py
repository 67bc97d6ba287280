"""What all steps of a copy share: the two clusters, and how to report to the user."""

from collections.abc import AsyncGenerator, Callable, Iterable, Mapping
from dataclasses import dataclass, field
from functools import partial
from typing import Any, Final, NamedTuple

from ...client.admin import AdminClient, ConfigResource
from ...client.administration.configs import own_values
from ...client.administration.permissions import DENIED
from ...client.administration.side_topics import default_configs, look_up
from ...client.consume.open_transactions import held_back
from ...client.network.requests import EARLIEST, list_offsets, retry
from ...client.reading import Reader, read_range
from ...client.record import ConsumerRecord
from ...protocol.api.create_topics import BROKER_DEFAULT
from ...protocol.topic_partition import TopicPartition
from ...transport.connector import Connector
from .options import Options

POLL_RECORDS: Final = 5000


def content(record: ConsumerRecord) -> tuple[object, ...]:
    """Return the fields that a record and its copy have in common."""
    return record.key, record.value, record.headers, record.timestamp


def capped_ms(usual_ms: int, timeout_s: int | None) -> int:
    """Return a time limit in ms: the usual one, or the copy's timeout if that is shorter."""
    return usual_ms if timeout_s is None else min(usual_ms, timeout_s * 1000)


class CopyFailed(Exception):
    """The copy cannot go on. The message says why, and what to do."""


class Missing(NamedTuple):
    """Something that is not at the destination; `text` names it and the remedy."""

    text: str
    is_usual: bool
    """Whether it needs no attention before the final run, like records that keep arriving."""


class Side(AdminClient):
    """An admin client for the source or the destination of a copy."""

    def __init__(self, servers: str, connector: Connector, timeout_ms: int) -> None:
        """`servers` are the bootstrap servers, and `timeout_ms` limits each request."""
        self.servers, self.timeout_ms = servers, timeout_ms
        self.client_options: dict[str, Any] = {"bootstrap_servers": servers, "connector": connector}
        """The options with which another client connects to this cluster."""
        super().__init__(**self.client_options, request_timeout_ms=timeout_ms)

    def reader(self) -> Reader:
        """Return a new consumer of this cluster's committed records."""
        return Reader(**self.client_options, request_timeout_ms=self.timeout_ms)

    async def read(
        self, name: TopicPartition, offsets: range
    ) -> AsyncGenerator[list[ConsumerRecord]]:
        """Yield the committed records that remain at these offsets; raises KafkaError."""
        start = (await self.offsets_at([name], EARLIEST))[name]
        kept = range(max(start, offsets.start), offsets.stop)
        async with self.reader() as reader:
            async for records in read_range(reader, name, kept, self.timeout_ms, POLL_RECORDS):
                yield records

    async def cluster_id(self) -> str:
        """Return the id of this cluster, or "" if it has none."""
        return (await self.describe_cluster()).cluster_id or ""

    async def partitions_of(self, topics: Iterable[str]) -> list[TopicPartition]:
        """Return all partitions of these topics."""
        found = await self.describe_topics(names) if (names := list(topics)) else []
        return [TopicPartition(topic.name, e.index) for topic in found for e in topic.partitions]

    async def offsets_at(
        self, names: Iterable[TopicPartition], time: int, *, is_stable: bool = False
    ) -> dict[TopicPartition, int]:
        """Return the first offsets at `time`: ms since 1970, EARLIEST or LATEST; -1 for none.

        With `is_stable`, a partition ends where its first open transaction begins.
        """
        times, network = dict.fromkeys(names, time), self._require_running()
        found = await list_offsets(network, times, self.timeout_ms, int(is_stable))
        return {name: each.offset for name, each in found.items()}

    async def held_back(
        self, ends: Mapping[TopicPartition, int], wait_ms: int
    ) -> list[TopicPartition]:
        """Return the partitions in which a transaction before these ends stays open so long."""
        return list(await held_back(self._require_running(), ends, self.timeout_ms, wait_ms))

    async def options_of(self, topics: Iterable[str]) -> dict[str, Options]:
        """Return the options of these topics, including those that they inherit from brokers."""
        found = await self.describe_configs([*map(ConfigResource.topic, topics)])
        return {topic.name: {k: e.value for k, e in found[topic].items()} for topic in found}

    async def own_options(self, resource: ConfigResource) -> dict[str, str]:
        """Return the options that a topic or a group sets itself."""
        return own_values((await self.describe_configs([resource]))[resource])

    async def default_options(self, topic: str) -> Options:
        """Return the options that a new topic would inherit; none if the cluster does not tell."""
        network = self._require_running()
        dry_run = partial(default_configs, network, topic, BROKER_DEFAULT)
        return await retry(network, dry_run, self.timeout_ms) or {}

    async def is_hidden(self, topic: str) -> bool:
        """Return whether this user may not describe a topic, which may or may not exist."""
        found = await look_up(self._require_running(), [topic], self.timeout_ms)
        return found[topic].error_code in DENIED


@dataclass(frozen=True, slots=True)
class Run:
    """One run of a copy, with started clients for both clusters."""

    source: Side
    destination: Side
    say: Callable[[str], None]
    warn: Callable[[str], None]
    progress: Callable[[str, int, int], None]
    """Gets a label, the amount of work that is done, and the total."""
    is_final: bool = False
    """Whether this is the last run of a move, after which nothing may be missing."""
    timeout_s: int | None = None
    """The time without progress after which the run fails; None to wait for the source."""
    allows_skipped: bool = False
    """Whether a final run succeeds although a group would miss records."""
    skipping_groups: set[str] = field(default_factory=set[str])
    missing: list[Missing] = field(default_factory=list[Missing])
    letter_topics: set[str] = field(default_factory=set[str])
    """The topics at the source with dead letters of what was copied, for the last step to check."""

    def lacks(self, text: str, *, is_usual: bool = False) -> None:
        """Note something that is not at the destination, for the report at the end."""
        self.missing.append(Missing(text, is_usual))

    def skips(self, group: str, text: str) -> None:
        """Warn that a group would miss records at the destination, which fails a final run."""
        self.skipping_groups.add(group)
        self.warn(text)

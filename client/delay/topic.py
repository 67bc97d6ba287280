"""Creates and repairs the topics in which delayed records wait (see steps).

A producer creates a delay topic for its first delayed record (see administration/side_topics).
Another client may also make a broker create one. That one has too few partitions, and its retention
would delete waiting records. So producers and workers repair each delay topic before they use it.
"""

import asyncio
from collections import defaultdict
from dataclasses import dataclass
from typing import Final

from ...protocol.compression import MAX_DECOMPRESSED_BYTES
from ...protocol.errors import ErrorCode, KafkaError
from ...protocol.records import HEADER_BYTES, Record, build_batch
from ..administration.durability import keep_all
from ..administration.side_topics import (
    KEEP_ALL,
    MAX_BYTES,
    MAX_INT32,
    SideTopic,
    SideTopics,
    configs_of,
    look_up,
    room_for,
)
from ..administration.topics import create_partitions
from ..errors import KafkaTimeout
from ..network.network import Network
from ..network.outcome import raise_first, topic_outcome
from ..network.requests import retry
from ..produce.accumulator import record_bytes
from .steps import PARKED, PARTITION_COUNT, DelayedRecord, delay_topic_of

SEGMENT_BYTES: Final = 16 << 20
"""Small, because deleted records free the disk only in whole segments."""
MIN_RETENTION_MS: Final = 2 * 24 * 3600 * 1000
"""For a cluster that limits retention: a record stays in one step for up to 36 hours."""
MAX_RECORD_BYTES: Final = MAX_DECOMPRESSED_BYTES - 1024
"""A worker could not read a larger record with its ticket, nor the records behind it."""


@dataclass(slots=True)
class DelayTopic:
    """A delay topic that is ready; `max_record_bytes` is the limit of its records' own topic."""

    name: str
    id: bytes
    max_record_bytes: int
    is_outdated: bool = False

    def check_size(self, delayed: DelayedRecord, compression: int) -> None:
        """Raise MESSAGE_TOO_LARGE for a record that could not reach its topic when it is due."""
        size_bytes = HEADER_BYTES + record_bytes(delayed.key, delayed.value, delayed.headers)
        if size_bytes > MAX_RECORD_BYTES:
            message = (
                f"a delayed record may have {MAX_RECORD_BYTES} bytes, but this has {size_bytes}"
            )
            raise KafkaError.of(ErrorCode.MESSAGE_TOO_LARGE, message)
        if size_bytes <= self.max_record_bytes:
            return
        size_bytes = len(
            build_batch(
                [Record(0, 0, delayed.key, delayed.value, (*delayed.headers,))], compression
            )
        )
        if size_bytes > self.max_record_bytes:
            self.is_outdated = True  # The next record may find a higher limit.
            message = (
                f"a record of {size_bytes} bytes exceeds {MAX_BYTES}={self.max_record_bytes} "
                f"of topic {delayed.topic}: raise that config, also of {self.name}, or send "
                "smaller records"
            )
            raise KafkaError.of(ErrorCode.MESSAGE_TOO_LARGE, message)


class DelayTopics:
    """The delay topics of one producer."""

    def __init__(self, network: Network, side_topics: SideTopics) -> None:
        """Use a started network."""
        self._network = network
        self._side_topics = side_topics
        self.targets: dict[str, str] = {}
        """By the name of each prepared delay topic, the topic that its records will reach."""
        self._ready: dict[str, DelayTopic] = {}
        self._locks = defaultdict[str, asyncio.Lock](asyncio.Lock)

    async def prepare(self, topic: str, timeout_ms: int) -> DelayTopic:
        """Return the delay topic of `topic`, ready for use; raises the errors of the cluster."""
        if (ready := self.find(topic)) is not None:
            return ready
        name = delay_topic_of(topic)
        try:
            async with asyncio.timeout(timeout_ms / 1000), self._locks[topic]:
                ready = self.find(topic) or await self._prepare(topic, timeout_ms)
        except KafkaError as error:
            error.add_note(f"the delayed records of {topic!r} need the topic {name!r}")
            raise
        except TimeoutError:
            raise KafkaTimeout(f"topic {name!r} was not ready within {timeout_ms} ms") from None
        self._ready[topic], self.targets[name] = ready, topic
        return ready

    def find(self, topic: str) -> DelayTopic | None:
        """Return the delay topic if it was prepared, and has not been replaced since.

        Any thread can call this.
        """
        ready = self._ready.get(topic)
        if ready is None or ready.is_outdated:
            return None
        known = self._network.metadata.topics.get(ready.name)
        return ready if known and known.id == ready.id else None

    async def _prepare(self, topic: str, timeout_ms: int) -> DelayTopic:
        network, name = self._network, delay_topic_of(topic)
        found = (await look_up(network, [topic], timeout_ms))[topic]
        if found.error_code:  # It was deleted since the last refresh; create it as `send` would.
            await network.refresh(timeout_ms)
            await self._side_topics.wait_for(topic, timeout_ms)
        [of_topic] = await configs_of(network, [topic], timeout_ms)
        limit = int(of_topic[MAX_BYTES].value or 0) if MAX_BYTES in of_topic else 0
        tuning = {
            "message.timestamp.type": "LogAppendTime",  # No clock of a client can be refused.
            "segment.bytes": str(max(SEGMENT_BYTES, room_for(limit))),
        }
        wanted = SideTopic(name, [topic], PARTITION_COUNT, tuning=tuning)
        await self._side_topics.ensure(wanted, timeout_ms)
        await repair(network, name, timeout_ms)
        known = await network.topic_with(name, PARKED, timeout_ms)
        return DelayTopic(name, known.id, limit or MAX_INT32)


async def repair(network: Network, name: str, timeout_ms: int) -> bytes:
    """Give a delay topic unlimited retention and the partitions of its steps; return its id."""

    async def attempt(left_ms: int) -> bytes:
        found = (await look_up(network, [name], left_ms))[name]
        raise_first([topic_outcome(name, found.error_code, None)])
        try:
            await keep_all(network, name, left_ms, MIN_RETENTION_MS)
            if len(found.partitions) <= PARKED:
                await add_partitions(network, name, left_ms)
        except KafkaError as error:
            if error.code is not ErrorCode.TOPIC_AUTHORIZATION_FAILED:
                raise
            values = " ".join(f"{key}={value}" for key, value in KEEP_ALL.items())
            text = (
                f"topic {name!r} needs {PARTITION_COUNT} partitions and the configs {values}, but "
                "this client may not change it: change it yourself, or delete it if it is empty"
            )
            raise KafkaError.of(error.code, text) from error
        return found.topic_id

    return await retry(network, attempt, timeout_ms)


async def add_partitions(network: Network, name: str, timeout_ms: int) -> None:
    """Give a delay topic all its partitions; raises KafkaError."""
    outcomes = await create_partitions(network, {name: PARTITION_COUNT}, timeout_ms, False)
    # Another client may have added them just now.
    raise_first(e for e in outcomes if e.error_code != int(ErrorCode.INVALID_PARTITIONS))

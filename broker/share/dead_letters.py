"""Writes the dead letters of share groups (KIP-1191), with Kafka's headers and checks.

A dead letter goes to the partition with the same number, modulo the partitions of the dead letter
topic, with acks=all. It has the key, value and headers of its record only if the group asks for a
copy, and if the record still exists, is readable, and fits.

Unlike Kafka, the broker does not archive a record whose dead letter it cannot write. It logs why
and tries again. After a crash or a lost response, a dead letter may be written twice.
"""

import logging
from collections.abc import Iterator
from typing import TYPE_CHECKING, NamedTuple

from ...protocol.api.produce import (
    ProduceRequest,
    ProduceRequestPartition,
    ProduceRequestTopic,
    ProduceResponse,
)
from ...protocol.batch import HEADER_BYTES, read_header
from ...protocol.dead_letters import HEADER_PREFIX, TOPIC_ENABLED
from ...protocol.errors import ErrorCode
from ...protocol.primitives import ProtocolError
from ...protocol.records import BatchBuilder, Record, RecordHeader
from ..config.options import shown
from ..coordinator.node_parts import NodeParts
from ..coordinator.shard import NO_DEADLINE_MS, AppendWait
from ..log.files import CorruptLog, StorageError
from ..log.log import Log
from ..log.scan import open_batch
from ..replica.appending import ALL_ACKS
from ..replica.partition import Partition
from ..runtime.outcome import outcome
from ..runtime.refusal_log import RefusalLog
from .state import SharePartitionKey
from .window import Run, Status

if TYPE_CHECKING:
    from ..metadata.image import TopicImage
    from ..metadata.live_config import LiveConfig

REJECTED = "Offset rejected by client."
OVER_LIMIT = "Offset delivery count exceeded the threshold."
TOPIC_CONFIGS = {
    TOPIC_ENABLED: "true",
    "message.timestamp.type": "CreateTime",
}
"""The configs of a dead letter topic that the broker creates."""
MAX_LETTERS = 1000
"""Maximum number of dead letters in one batch."""
PRODUCE_TIMEOUT_MS = 25_000
_MAX_RECORD_OVERHEAD_BYTES, _MAX_HEADER_OVERHEAD_BYTES = 32, 10

log = logging.getLogger("minikafka.share")


class Written(NamedTuple):
    """The records below `end_offset` need no further dead letter; `letters` of them got one."""

    end_offset: int
    letters: int


class DeadLetters:
    """Writes dead letters to partitions on this node and on others."""

    def __init__(self, parts: NodeParts, live: LiveConfig) -> None:
        self._parts = parts
        self._live = live
        self._failures = RefusalLog(parts.loop.time)

    async def write(
        self, key: SharePartitionKey, source: Partition, runs: list[Run]
    ) -> Written | None:
        """Write one batch for the first records of these runs; return None after a failure."""
        name = self._parts.group_config(key.group_id).errors_deadletterqueue_topic_name
        if not name:
            return Written(runs[-1].end_offset, 0)
        if self._parts.clock.awaits_comparison():
            return None  # Retention would delete a letter whose timestamp is days behind.
        topic = await self._find_topic(name)
        if isinstance(topic, str):
            return self._failed(key, source, name, topic)
        try:
            builder, end_offset = self._letters(key.group_id, source, runs, topic)
        except (CorruptLog, StorageError) as error:
            return self._failed(key, source, name, str(error))
        index = key.partition % len(topic.partitions)
        if builder.record_count and (error := await self._produce(topic, index, builder.build())):
            return self._failed(key, source, name, f"partition {index} returns {error.name}")
        return Written(end_offset, builder.record_count)

    def _letters(
        self, group_id: str, source: Partition, runs: list[Run], topic: TopicImage
    ) -> tuple[BatchBuilder, int]:
        """Return the dead letters that fit into a batch, and the offset after their records."""
        copies = self._parts.group_config(group_id).errors_deadletterqueue_copy_record_enable
        max_bytes = self._live.of_topic(topic).max_message_bytes
        builder, now_ms = BatchBuilder(), self._parts.clock.now_ms()
        for record, status in _originals(source.log, runs, copies=copies):
            headers = _headers(group_id, source, record.offset, status)
            letter = _with_headers(record, headers)
            if not copies or HEADER_BYTES + _size_bytes(letter) > max_bytes:
                letter = Record(record.offset, -1, None, None, headers)
            is_full = builder.size_bytes + _size_bytes(letter) > max_bytes
            if builder.record_count and (is_full or builder.record_count == MAX_LETTERS):
                return builder, record.offset
            builder.append(now_ms, letter.key, letter.value, letter.headers)
        return builder, runs[-1].end_offset

    async def _find_topic(self, name: str) -> TopicImage | str:
        """Return the dead letter topic, or why it cannot be used."""
        config, topics = self._live.config, self._parts.image.topics
        prefix = config.errors_deadletterqueue_topic_name_prefix
        if not name.startswith(prefix):
            return f"its name must start with {prefix!r} (errors.deadletterqueue.topic.name.prefix)"
        if name not in topics and config.errors_deadletterqueue_auto_create_topics_enable:
            await self._parts.create_topic(name, TOPIC_CONFIGS)
        topic = topics.get(name)
        if topic is None:
            return "it does not exist; create it with errors.deadletterqueue.group.enable=true"
        if not self._live.of_topic(topic).errors_deadletterqueue_group_enable:
            return "it needs the config errors.deadletterqueue.group.enable=true"
        return topic

    def _failed(self, key: SharePartitionKey, source: Partition, topic: str, reason: str) -> None:
        message = "share group %s cannot write the dead letters of %s to topic %s, retrying: %s"
        values = shown(key.group_id), source, topic, reason
        self._failures.warn(log, (key.group_id, reason), message, *values)

    async def _produce(self, topic: TopicImage, index: int, batch: bytearray) -> ErrorCode:
        """Return NONE when all in-sync replicas have the batch."""
        if topic.partitions[index].leader == self._parts.config.node_id:
            return await self._append(self._parts.replicas.find(topic.name, index), batch)
        data = [ProduceRequestPartition(index=index, records=batch)]
        request = ProduceRequest(
            acks=ALL_ACKS,
            timeout_ms=PRODUCE_TIMEOUT_MS,
            topic_data=[
                ProduceRequestTopic(name=topic.name, topic_id=topic.topic_id, partition_data=data)
            ],
        )
        response = await self._parts.brokers.ask_leader(topic, index, request, ProduceResponse)
        if response is None:
            return ErrorCode.NETWORK_EXCEPTION
        return ErrorCode(response.responses[0].partition_responses[0].error_code)

    async def _append(self, partition: Partition | None, batch: bytearray) -> ErrorCode:
        if partition is None:
            return ErrorCode.NOT_LEADER_OR_FOLLOWER
        replicas = self._parts.replicas
        appended = replicas.append(partition, memoryview(batch), self._parts.clock.now_ms())
        replicas.settle_soon()
        error: ErrorCode = await outcome(
            lambda done: replicas.finish_after_write(
                AppendWait(partition, appended, done), NO_DEADLINE_MS
            )
        )
        return appended.error_code or (error and ErrorCode.NOT_LEADER_OR_FOLLOWER)


def _originals(source: Log, runs: list[Run], *, copies: bool) -> Iterator[tuple[Record, Status]]:
    """Yield the records of the runs; an empty one for each that is deleted or was not decoded."""
    batch_end, records = 0, None
    for run in runs:
        for offset in range(run.first_offset, run.end_offset):
            if offset >= max(batch_end, source.log_start_offset):
                batch_end, records = _read_batch(source, offset, copies=copies)
            if records is None:
                yield Record(offset, -1, None, None), run.status
            elif offset in records:
                yield records[offset], run.status


def _read_batch(source: Log, offset: int, *, copies: bool) -> tuple[int, dict[int, Record] | None]:
    """Return up to which offset the result holds, and the records by offset or None."""
    part = source.read(offset, 1, source.written_offset)
    if part is None:
        return source.written_offset, None
    header = read_header(part.read(0, HEADER_BYTES))
    if header.base_offset > offset:  # Compaction has removed the batch since its delivery.
        return header.base_offset, None
    if not copies and header.record_count == header.last_offset_delta + 1:
        return header.next_offset, None
    try:
        return header.next_offset, {each.offset: each for each in open_batch(part.read(), header)}
    except ProtocolError:
        return header.next_offset, None


def _headers(
    group_id: str, source: Partition, offset: int, status: Status
) -> tuple[RecordHeader, ...]:
    values = {
        "topic": source.topic,
        "partition": source.index,
        "offset": offset,
        "group": group_id,
        "delivery.count": status.delivery_count,
        "message": REJECTED if status.is_rejected else OVER_LIMIT,
    }
    return tuple((HEADER_PREFIX + name, str(value).encode()) for name, value in values.items())


def _with_headers(record: Record, headers: tuple[RecordHeader, ...]) -> Record:
    own = (each for each in record.headers if not each[0].startswith(HEADER_PREFIX))
    return record._replace(headers=(*own, *headers))


def _size_bytes(record: Record) -> int:
    """Return an upper bound of the encoded size."""
    overhead_bytes = _MAX_RECORD_OVERHEAD_BYTES + _MAX_HEADER_OVERHEAD_BYTES * len(record.headers)
    return record.size_bytes + overhead_bytes

"""Reads a whole topic, for `Kafka.records` and `Kafka.wait_for_records`."""

from typing import Final

from ..client.errors import KafkaTimeout
from ..client.finite_consumer import FiniteConsumer, OpenTransaction
from ..client.record import ConsumerRecord
from ..client.work.real_time import monotonic_s
from ..protocol.topic_partition import TopicPartition

POLL_MS: Final = 20
LAST_POLL_MS: Final = 1000


async def read_topic(
    consumer: FiniteConsumer, topic: str, end_s: float, wait_ms: int | None
) -> tuple[list[ConsumerRecord], str]:
    """Return the records, and a message if a transaction still hides others after `wait_ms`.

    Starts and closes the consumer. Raises KafkaTimeout if no records arrive after `end_s`.
    """
    async with consumer:
        names = [TopicPartition(topic, each) for each in await consumer.partitions_for_topic(topic)]
        ends, hidden = await consumer.log_offsets(names), ""
        try:
            await consumer.wait_for_transactions(ends, wait_ms)
        except OpenTransaction as error:
            hidden = f'{error}: end it first, or pass isolation_level="read_uncommitted"'
            ends = await consumer.end_offsets(names)
        consumer.assign(names)
        found = await _read_up_to(consumer, ends, end_s)
    return sorted(found, key=lambda record: (record.partition, record.offset)), hidden


async def _read_up_to(
    consumer: FiniteConsumer, ends: dict[TopicPartition, int], end_s: float
) -> list[ConsumerRecord]:
    async def is_behind() -> bool:
        return any([await consumer.position(name) < end for name, end in ends.items()])

    found: list[ConsumerRecord] = []
    while await is_behind():
        is_late = monotonic_s() > end_s
        try:
            found.append(await consumer.getone(LAST_POLL_MS if is_late else POLL_MS))
        except KafkaTimeout:  # The last offsets can be aborted records and markers.
            if is_late and await is_behind():
                raise
        for records in (await consumer.getmany()).values():
            found += records
    return found

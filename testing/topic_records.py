"""Reads a whole topic, for `Kafka.records` and `Kafka.wait_for_records`."""

from typing import Final

from ..client.consume.ends import Ends
from ..client.errors import OpenTransaction
from ..client.finite_consumer import FiniteConsumer
from ..client.record import ConsumerRecord

POLL_RECORDS: Final = 5000


async def read_topic(
    consumer: FiniteConsumer, topic: str, wait_ms: int | None
) -> tuple[list[ConsumerRecord], str]:
    """Return the records, and a message if a transaction still hides others after `wait_ms`.

    Starts and closes the consumer. Raises KafkaTimeout if no records arrive.
    """
    found: list[ConsumerRecord] = []
    ends, hidden = Ends(transaction_wait_ms=wait_ms), ""
    async with consumer:
        consumer.assign([(topic, each) for each in await consumer.partitions_for_topic(topic)])
        try:
            while batches := await consumer.getmany_before(ends, POLL_RECORDS):
                for records in batches.values():
                    found += records
        except OpenTransaction as error:
            hidden = f'{error}: end it first, or pass isolation_level="read_uncommitted"'
    return sorted(found, key=lambda record: (record.partition, record.offset)), hidden

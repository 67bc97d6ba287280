"""Writes records to partitions of a reader's broker, and reads them."""

from typing import Any, Final

from ...protocol.api.fetch import FetchRequest, FetchRequestPartition, FetchRequestTopic
from ...protocol.api.list_offsets import (
    ListOffsetsRequest,
    ListOffsetsRequestPartition,
    ListOffsetsRequestTopic,
)
from ...protocol.api.metadata import MetadataRequest, MetadataRequestTopic
from ...protocol.api.produce import ProduceRequest, ProduceRequestPartition, ProduceRequestTopic
from ...protocol.batch import iterate_batches
from ...protocol.primitives import ProtocolError
from ...protocol.records import BatchBuilder, iterate
from .missing import Missing, expect
from .programs import FOREVER_MS, ReaderBroker, expect_success

ACKS_ALL: Final = -1
CONSUMER: Final = -1
EARLIEST: Final = -2
LATEST: Final = -1
MAX_RECORDS: Final = 100_000
"""Far more than any check writes to a partition."""
TIME_MS: Final = 1_700_000_000_000


def batch_of(
    *values: str, producer_id: int = -1, epoch: int = -1, sequence: int = -1, time_ms: int = TIME_MS
) -> bytes:
    """Return a batch as a producer sends it. Its records are 10 ms apart."""
    builder = BatchBuilder()
    for number, value in enumerate(values):
        builder.append(time_ms + 10 * number, None, value.encode())
    return bytes(builder.build(0, producer_id, epoch, sequence))


def create(broker: ReaderBroker, topic: str) -> None:
    """Let the broker create a topic, as a client does before it uses one."""
    broker.ask(MetadataRequest(topics=[MetadataRequestTopic(name=topic)]))


def produce_request(
    topic: str, batch: bytes, acks: int = ACKS_ALL, timeout_ms: int = FOREVER_MS
) -> ProduceRequest:
    """Return the request that writes a batch to partition 0."""
    partition = ProduceRequestPartition(index=0, records=batch)
    topics = [ProduceRequestTopic(name=topic, partition_data=[partition])]
    return ProduceRequest(acks=acks, timeout_ms=timeout_ms, topic_data=topics)


def produced(response: Any) -> Any:
    """Return the part of a response to `produce_request` that is about its partition."""
    return _only([each for topic in response.responses for each in topic.partition_responses])


def produce(broker: ReaderBroker, topic: str, batch: bytes, acks: int = ACKS_ALL) -> Any:
    """Write a batch to partition 0, and return the part of the response about it."""
    return produced(broker.ask(produce_request(topic, batch, acks)))


def fetch_request(
    topic: str, *offsets: int, max_wait_ms: int = 0, follower: int = CONSUMER
) -> FetchRequest:
    """Return the request that reads partition 0 from the first offset on, 1 from the second."""
    partitions = [
        FetchRequestPartition(partition=number, fetch_offset=offset, partition_max_bytes=1_000_000)
        for number, offset in enumerate(offsets)
    ]
    topics = [FetchRequestTopic(topic=topic, partitions=partitions)]
    return FetchRequest(replica_id=follower, max_wait_ms=max_wait_ms, min_bytes=1, topics=topics)


def fetched(response: Any) -> dict[int, str]:
    """Return the values of partition 0 in a response to `fetch_request`, by their offsets."""
    partitions = [each for topic in response.responses for each in topic.partitions]
    partition = _only([each for each in partitions if each.partition_index == 0])
    expect_success(partition.error_code, "Fetch")
    try:
        batches = iterate_batches(partition.records or b"")
        records = [record for batch in batches for record in iterate(batch)]
    except ProtocolError as error:
        problem = f"The field entries of a Fetch response cannot be read: {error}."
        raise Missing(problem, "Return the bytes of the file as they are.") from error
    return {each.offset: bytes(each.value or b"").decode(errors="replace") for each in records}


def fetch(broker: ReaderBroker, topic: str, offset: int = 0) -> dict[int, str]:
    """Return the values that a consumer gets from an offset on, by their offsets."""
    values: dict[int, str] = {}
    while more := fetched(broker.ask(fetch_request(topic, offset))):
        expect(
            min(more) <= offset <= max(more),
            f"Fetch from offset {offset} returns the offsets {min(more)} to {max(more)}.",
            "Return the bytes of the file from the batch with this offset on.",
        )
        values |= more
        expect(
            len(values) <= MAX_RECORDS,
            "Fetch returns more records than were written.",
            "Return the bytes of the file as they are.",
        )
        offset = max(more) + 1
    return values


def find_offset(broker: ReaderBroker, topic: str, time_ms: int) -> int:
    """Return the offset that ListOffsets finds in partition 0."""
    partition = ListOffsetsRequestPartition(partition_index=0, timestamp=time_ms)
    topics = [ListOffsetsRequestTopic(name=topic, partitions=[partition])]
    response = broker.ask(ListOffsetsRequest(replica_id=CONSUMER, topics=topics))
    found = _only([each for topic in response.topics for each in topic.partitions])
    expect_success(found.error_code, "ListOffsets")
    return found.offset


def _only(partitions: list[Any]) -> Any:
    expect(
        len(partitions) == 1,
        f"A response has {len(partitions)} results for the partition of its request.",
        "Return an entry for each topic, and in it one for each partition.",
    )
    return partitions[0]

"""TxnOffsetCommit over a real connection: both protocols, errors, and stable offsets."""

import asyncio
from collections.abc import Callable

import pytest

from minikafka.broker.transaction.markers import Results, TransactionEnd, append_markers
from minikafka.broker.transaction.participation import Participation
from minikafka.broker.transaction.transaction import ProducerEpoch
from minikafka.protocol.api.offset_fetch import (
    OffsetFetchRequest,
    OffsetFetchRequestGroup,
    OffsetFetchRequestTopics,
)
from minikafka.protocol.api.txn_offset_commit import (
    TxnOffsetCommitRequest,
    TxnOffsetCommitRequestPartition,
    TxnOffsetCommitRequestTopic,
)
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.markers import Marker
from minikafka.protocol.primitives import ZERO_UUID

from ...support.parts import parts_of
from ...support.waiting import until
from ..in_process import ServedNode
from ..transaction.raw_producer import RawProducer
from .group_member import GROUP, Consumer, RawMember, committed

pytestmark = pytest.mark.usefixtures("slow_disk")

FIRST_VERSION_THAT_ADDS = 5


async def commit(
    producer: RawProducer,
    offset: int,
    version: int = 5,
    *,
    topic: str = "orders",
    topic_id: bytes = ZERO_UUID,
    text: str = "",
    group_id: str = GROUP,
    member: RawMember | None = None,
) -> ErrorCode:
    """Commit an offset of partition 0 in the producer's transaction."""
    partition = TxnOffsetCommitRequestPartition(
        partition_index=0, committed_offset=offset, committed_metadata=text
    )
    request = TxnOffsetCommitRequest(
        transactional_id=producer.transactional_id,
        group_id=group_id,
        producer_id=producer.producer_id,
        producer_epoch=producer.epoch,
        topics=[TxnOffsetCommitRequestTopic(name=topic, topic_id=topic_id, partitions=[partition])],
    )
    if member is not None:
        request.member_id, request.generation_id = member.member_id, member.generation
    answer = await producer.client.call(request, version)
    return ErrorCode(answer.topics[0].partitions[0].error_code)


async def stability(node: ServedNode) -> ErrorCode:
    """Return the error code of a request for the stable offset."""
    topics = [OffsetFetchRequestTopics(name="orders", partition_indexes=[0])]
    groups = [OffsetFetchRequestGroup(group_id=GROUP, topics=topics)]
    answer = await node.call(OffsetFetchRequest(groups=groups, require_stable=True), 9)
    return ErrorCode(answer.groups[0].topics[0].partitions[0].error_code)


@pytest.fixture
async def producer(node: ServedNode) -> RawProducer:
    """A producer with an id, a topic, and a group without members."""
    await node.create("orders")
    await RawMember.of(node)
    producer = await RawProducer.of(node)
    assert await producer.initialize() == ErrorCode.NONE
    return producer


@pytest.mark.parametrize("version", range(6))
async def test_an_offset_takes_effect_when_the_transaction_commits(
    node: ServedNode, producer: RawProducer, version: int
) -> None:
    end_version = 5 if version >= FIRST_VERSION_THAT_ADDS else 4
    for offset, is_commit, expected in ((7, True, 7), (8, False, 7), (9, True, 9)):
        if version < FIRST_VERSION_THAT_ADDS:
            assert await producer.add_offsets(GROUP) == ErrorCode.NONE
        assert await commit(producer, offset, version) == ErrorCode.NONE
        assert await stability(node) == ErrorCode.UNSTABLE_OFFSET_COMMIT
        assert await producer.end(end_version, commit=is_commit) == ErrorCode.NONE
        assert await stability(node) == ErrorCode.NONE
        assert await committed(node) == expected


@pytest.mark.parametrize(
    ("version", "error"),
    [(3, ErrorCode.INVALID_TXN_STATE), (4, ErrorCode.TRANSACTION_ABORTABLE)],
)
async def test_an_old_producer_must_add_the_group_first(
    producer: RawProducer, version: int, error: ErrorCode
) -> None:
    assert await commit(producer, 7, version) == error


async def test_a_fenced_producer_commits_no_offsets(
    node: ServedNode, producer: RawProducer
) -> None:
    other = await RawProducer.of(node)
    assert await other.initialize() == ErrorCode.NONE
    assert await commit(producer, 7) == ErrorCode.INVALID_PRODUCER_EPOCH
    assert await commit(other, 8) == ErrorCode.NONE


async def test_a_transaction_can_begin_before_the_last_one_has_its_marker(
    node: ServedNode, producer: RawProducer, monkeypatch: pytest.MonkeyPatch
) -> None:
    """After a failover, the marker may arrive while the coordinator adds the partition."""
    assert await commit(producer, 7) == ErrorCode.NONE
    waiting: list[Callable[[Results], None]] = []
    monkeypatch.setattr(Participation, "ensure", lambda *question: waiting.append(question[-1]))
    server = parts_of(node.node).server
    producer.epoch += 1
    answer = asyncio.create_task(commit(producer, 8))
    await until(lambda: waiting)
    name = server.context.groups.log_of(GROUP).log_name
    last = TransactionEnd(ProducerEpoch(producer.producer_id, producer.epoch), Marker(True, 0), 2)
    append_markers(
        last, [name], parts_of(node.node).replicas, 0, waiting[0]
    )  # Then the answer: NONE.
    assert await answer == ErrorCode.NONE


async def test_a_member_of_a_consumer_group_commits_with_its_epoch(
    node: ServedNode, producer: RawProducer
) -> None:
    consumer, member = Consumer(node, "a"), await RawMember.of(node)
    await consumer.join()
    await Consumer(node, "b").join()
    await consumer.beat()
    member.member_id, member.generation = "a", consumer.epoch - 1
    assert await commit(producer, 7, member=member) == ErrorCode.NONE
    member.generation -= 1
    assert await commit(producer, 8, member=member) == ErrorCode.ILLEGAL_GENERATION
    by_id = {"topic": "", "topic_id": consumer.topics[0].topic_id}
    assert await commit(producer, 8, 6, member=member, **by_id) == ErrorCode.STALE_MEMBER_EPOCH


async def test_a_former_member_commits_no_offsets(node: ServedNode, producer: RawProducer) -> None:
    member = await RawMember.of(node)
    await member.settle()
    assert await commit(producer, 7, member=member) == ErrorCode.NONE
    member.generation -= 1
    assert await commit(producer, 7, member=member) == ErrorCode.ILLEGAL_GENERATION
    member.member_id = "unknown"
    assert await commit(producer, 7, member=member) == ErrorCode.UNKNOWN_MEMBER_ID


async def test_version_6_names_topics_by_id(node: ServedNode) -> None:
    topic_id = await node.create("orders")
    await RawMember.of(node)
    producer = await RawProducer.of(node)
    assert await producer.initialize() == ErrorCode.NONE
    assert await commit(producer, 7, 6, topic_id=topic_id) == ErrorCode.NONE
    assert await commit(producer, 8, 6, topic_id=bytes(16)) == ErrorCode.UNKNOWN_TOPIC_ID
    assert await producer.end(5, commit=True) == ErrorCode.NONE
    assert await committed(node) == 7


async def test_invalid_offsets_are_refused(producer: RawProducer) -> None:
    unknown = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    assert await commit(producer, 7, topic="none") == unknown
    assert await commit(producer, 7, text="x" * 4097) == ErrorCode.OFFSET_METADATA_TOO_LARGE
    assert await commit(producer, 7, group_id="") == ErrorCode.INVALID_GROUP_ID

"""Positions after an election whose new leader lacks records that were read (KIP-320)."""

import asyncio
from collections.abc import Callable
from typing import Any

import pytest

from minikafka import Consumer, LogTruncation, TopicPartition
from minikafka.protocol.api.api_versions import ApiVersion
from minikafka.protocol.api.fetch import FetchRequest
from minikafka.protocol.api.offset_for_leader_epoch import (
    EpochEndOffset,
    OffsetForLeaderEpochRequest,
    OffsetForLeaderEpochResponse,
    OffsetForLeaderEpochResponseTopic,
)
from minikafka.protocol.errors import ErrorCode

from ...support.waiting import until
from ...transport.scripted_broker import FETCH, LIST_OFFSETS, METADATA, ScriptedBroker
from ..cluster import Cluster
from .fetches import asked_offsets, batch_at, consumer_of, fetch_with, offsets_from, values

OFFSET_FOR_LEADER_EPOCH = 23
T0 = TopicPartition("t", 0)
NEW_EPOCH = 4


def epoch_ends(*ends: tuple[int, int] | ErrorCode) -> Callable[[Any], OffsetForLeaderEpochResponse]:
    """Return a handler: the n-th request gets the n-th (epoch, end offset) or error."""
    left = list(ends)

    def handle(_: OffsetForLeaderEpochRequest) -> OffsetForLeaderEpochResponse:
        end = left.pop(0)
        if isinstance(end, ErrorCode):
            found = EpochEndOffset(partition=0, error_code=int(end))
        else:
            found = EpochEndOffset(
                partition=0, error_code=0, leader_epoch=end[0], end_offset=end[1]
            )
        return OffsetForLeaderEpochResponse(
            topics=[OffsetForLeaderEpochResponseTopic(topic="t", partitions=[found])]
        )

    return handle


@pytest.fixture(autouse=True)
def log(cluster: Cluster, scripted: ScriptedBroker) -> None:
    """Records 7, 8 and 9 of epoch 3, and a new leader epoch after the first fetch."""
    cluster.epoch = 3
    records = batch_at(7, b"7", b"8", b"9")

    def fetch(request: FetchRequest) -> Any:
        partition = request.topics[0].partitions[0]
        if cluster.epoch != NEW_EPOCH:
            cluster.epoch = NEW_EPOCH
            return fetch_with(records)(request)
        is_fenced = partition.current_leader_epoch not in (-1, NEW_EPOCH)
        return fetch_with(ErrorCode.FENCED_LEADER_EPOCH if is_fenced else b"")(request)

    scripted.handlers |= {LIST_OFFSETS: offsets_from, FETCH: fetch}


async def read_on(consumer: Consumer, broker: ScriptedBroker) -> int:
    """Read the records, and return the offset of the first fetch in the new epoch."""
    assert await values(consumer, 3) == [b"7", b"8", b"9"]
    while (
        len(fetches := broker.requests_of(FETCH)) == 1
        or fetches[-1].topics[0].partitions[0].current_leader_epoch == 3
    ):
        assert await consumer.getmany(timeout_ms=10) == {}
    return asked_offsets(broker)[-1]


async def test_a_position_in_the_new_leaders_log_is_kept(scripted):
    scripted.handlers[OFFSET_FOR_LEADER_EPOCH] = epoch_ends((3, 10))
    async with consumer_of(scripted) as consumer:
        assert await read_on(consumer, scripted) == 10
    (request,) = scripted.requests_of(OFFSET_FOR_LEADER_EPOCH)
    (partition,) = request.topics[0].partitions
    assert request.replica_id == -1
    assert (partition.leader_epoch, partition.current_leader_epoch) == (3, NEW_EPOCH)


async def test_after_a_truncation_reading_continues_at_the_first_changed_offset(scripted, caplog):
    scripted.handlers[OFFSET_FOR_LEADER_EPOCH] = epoch_ends((3, 8))
    async with consumer_of(scripted) as consumer:
        assert await read_on(consumer, scripted) == 8
    assert "t-0 was truncated at offset 8, below this consumer's position 10" in caplog.text


async def test_an_epoch_unknown_to_the_new_leader_resets_the_position(scripted):
    scripted.handlers[OFFSET_FOR_LEADER_EPOCH] = epoch_ends((-1, -1))
    async with consumer_of(scripted) as consumer:
        assert await read_on(consumer, scripted) == 7


async def test_without_a_reset_policy_a_truncation_raises_with_its_offset(scripted):
    scripted.handlers[OFFSET_FOR_LEADER_EPOCH] = epoch_ends((3, 8))
    consumer = Consumer(
        bootstrap_servers=scripted.bootstrap_servers, auto_offset_reset="none", retry_backoff_ms=1
    )
    consumer.assign([T0])
    consumer.seek(T0, 7)
    async with consumer:
        assert await values(consumer, 3) == [b"7", b"8", b"9"]
        with pytest.raises(LogTruncation, match=r"t-0 .*offset 8") as caught:
            await consumer.getone(timeout_ms=10_000)
        assert caught.value.offset == 8
        consumer.seek(T0, caught.value.offset)
        assert await consumer.getmany(timeout_ms=10) == {}


async def test_a_leader_that_changes_before_the_first_record_is_read_is_checked(
    scripted,
):
    """After `seek`, only the fetched records have the epoch of the position."""
    scripted.handlers[OFFSET_FOR_LEADER_EPOCH] = epoch_ends((3, 8))
    async with consumer_of(scripted) as consumer:
        consumer.seek(T0, 7)
        metadata = consumer._require_running().network.metadata
        await until(lambda: metadata.partition("t", 0).leader_epoch == NEW_EPOCH)
        await asyncio.sleep(0.1)  # The consumer does not fetch before the records are read.
        assert await read_on(consumer, scripted) == 8


async def test_errors_of_the_check_are_retried(scripted):
    codes = (ErrorCode.UNKNOWN_LEADER_EPOCH, ErrorCode.UNKNOWN_SERVER_ERROR)
    scripted.handlers[OFFSET_FOR_LEADER_EPOCH] = epoch_ends(*codes, (3, 10))
    async with consumer_of(scripted) as consumer:
        assert await read_on(consumer, scripted) == 10


@pytest.mark.parametrize(("key", "last_version"), [(OFFSET_FOR_LEADER_EPOCH, 2), (METADATA, 8)])
async def test_old_brokers_get_no_epoch_requests(scripted, key, last_version):
    """Before version 9 of Metadata (Kafka 2.4), leader epochs are not reliable."""
    versions = [each for each in scripted.versions if each.api_key != key]
    scripted.versions = [
        *versions,
        ApiVersion(api_key=key, min_version=1, max_version=last_version),
    ]
    async with consumer_of(scripted) as consumer:
        assert await read_on(consumer, scripted) == 10
    assert scripted.requests_of(OFFSET_FOR_LEADER_EPOCH) == []
    if key == METADATA:
        epochs = {
            each.topics[0].partitions[0].current_leader_epoch
            for each in scripted.requests_of(FETCH)
        }
        assert epochs == {-1}

"""The lag of groups with committed offsets, and of share groups."""

from itertools import count
from typing import Any

import pytest

from minikafka import AdminClient, OffsetAndMetadata, TopicPartition
from minikafka.client.administration.groups import GroupDescription, GroupMember
from minikafka.client.administration.lag import PartitionLag, measure_lag, partition_lags, total_lag
from minikafka.client.administration.positions import Position, write_offsets
from minikafka.protocol.api import ApiKey
from minikafka.protocol.api.list_offsets import (
    ListOffsetsResponse,
    ListOffsetsResponsePartition,
    ListOffsetsResponseTopic,
)
from minikafka.protocol.api.metadata import MetadataRequest, MetadataRequestTopic
from minikafka.protocol.api.offset_fetch import (
    OffsetFetchResponse,
    OffsetFetchResponseGroup,
    OffsetFetchResponsePartitions,
    OffsetFetchResponseTopics,
)

from ...transport.scripted_broker import LIST_OFFSETS, METADATA, ScriptedBroker
from ..cluster import Cluster
from ..coordination import FIND_COORDINATOR, coordinated_by
from .administering import EMPTY, FULL


@pytest.mark.parametrize(
    ("position", "end", "is_share", "lag"),
    [
        (Position(4), 10, False, 6),
        (Position(0), 0, False, 0),
        (Position(50), 10, False, 0),
        (Position(), 10, False, None),
        (Position(4), None, False, None),
        (Position(4, share_lag=1), 10, True, 1),
        (Position(4, share_lag=1), None, True, 1),
        (Position(4), 10, True, None),
    ],
)
def test_lag_is_the_distance_to_the_end_or_the_count_of_the_broker(position, end, is_share, lag):
    ends = {} if end is None else {FULL: end}
    lags = partition_lags([FULL], {FULL: position}, ends, is_share)
    assert lags == {FULL: (position.offset, end, lag)}


@pytest.mark.parametrize(
    ("lags", "total"), [([1, 0, 2], 3), ([0], 0), ([1, None], None), ([], None)]
)
def test_a_total_is_known_only_if_all_its_parts_are(lags, total):
    assert total_lag(PartitionLag(0, 0, each) for each in lags) == total


@pytest.mark.parametrize("kind", ["classic", "consumer", "share"])
async def test_partitions_with_a_position_or_a_member_are_measured(operator, kind):
    gone = TopicPartition("gone", 0)
    await write_offsets(operator, "g", kind == "share", {FULL: OffsetAndMetadata(4)})
    member = GroupMember("m", None, "c", "", (), (EMPTY, gone))
    group = GroupDescription("g", "Stable", "", "", None, (member,), kind)
    assert [*(await measure_lag(operator, group)).items()] == [
        (gone, (None, None, None)),
        (FULL, (4, 10, 6)),
        (EMPTY, (None, 0, None)),
    ]


async def test_end_offsets_are_read_after_committed_offsets() -> None:
    clock = count(1)  # The group keeps up, while a record is written between two requests.

    def committed(_: Any) -> OffsetFetchResponse:
        offset = OffsetFetchResponsePartitions(
            partition_index=0, committed_offset=next(clock), metadata="", error_code=0
        )
        topic = OffsetFetchResponseTopics(name="t", partitions=[offset])
        group = OffsetFetchResponseGroup(group_id="g", topics=[topic])
        return OffsetFetchResponse(groups=[group])

    def ends(_: Any) -> ListOffsetsResponse:
        end = ListOffsetsResponsePartition(partition_index=0, error_code=0, offset=next(clock))
        topic = ListOffsetsResponseTopic(name="t", partitions=[end])
        return ListOffsetsResponse(topics=[topic])

    member = GroupMember("m", None, "c", "10.0.0.7", ("t",), (TopicPartition("t", 0),))
    group = GroupDescription("g", "Stable", "consumer", "range", None, (member,))
    async with ScriptedBroker({ApiKey.OFFSET_FETCH: committed, LIST_OFFSETS: ends}) as broker:
        broker.handlers[FIND_COORDINATOR] = coordinated_by(1)
        metadata = Cluster(broker).metadata
        only_topic = MetadataRequest(topics=[MetadataRequestTopic(name="t")])
        broker.handlers[METADATA] = lambda _: metadata(only_topic)
        async with AdminClient(bootstrap_servers=broker.bootstrap_servers) as admin:
            (row,) = (await measure_lag(admin, group)).values()
    assert row.offset is not None
    assert row.end == row.offset + 1
    assert row.lag == 1

"""No request to delete records is sent if their offsets may have got other records."""

from contextlib import nullcontext
from dataclasses import replace
from unittest import mock

import pytest

from minikafka import KafkaError, TopicPartition
from minikafka.worker import deleting

P0, P1, P2 = (TopicPartition("t", each) for each in range(3))


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        ({}, [(1, 0), (2, 1)]),
        ({"topic_id": b"new"}, []),
        ({"outage_count": 1}, []),
        ({"epochs": {P0: 5, P1: 6}}, [(1, 0)]),
        ({"leaders": {P1: 2}}, [(2, 1)]),
        ({"asked_ms": -1}, None),
        ({"network": mock.AsyncMock(outage_count=1)}, None),
    ],
    ids=["same", "new topic", "outage", "new epoch", "no leader", "suspended", "late outage"],
)
async def test_each_leader_deletes_only_in_its_unchanged_partitions(change, expected):
    async def connect(leader: int, _):
        async def request(message, *_):
            [topic] = message.topics
            assert topic.expected_id == b"id"
            sent.extend((leader, each.partition_index) for each in topic.partitions)
            return mock.Mock(topics=[])

        return mock.Mock(request=request)

    sent, network = [], mock.MagicMock(outage_count=0, connection=connect)
    network.now_ms.return_value = deleting.MAX_CHECK_AGE_MS
    leaders = {P0: 1, P1: 2, P2: 2}
    seen = deleting.SeenTopic(network, "t", b"id", dict.fromkeys(leaders, 5), leaders, 0, 0)
    later = mock.patch.object(deleting, "see_topic", return_value=replace(seen, **change))
    with later, pytest.raises(KafkaError) if expected is None else nullcontext():
        assert len(await seen.delete_below({P0: 7, P1: 7})) == len(expected)
    assert sorted(sent) == (expected or [])

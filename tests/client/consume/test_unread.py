"""Which partitions count as added."""

import pytest

from minikafka import TopicPartition
from minikafka.client.consume.unread import UnreadPartitions
from minikafka.client.network.metadata import PartitionInfo, TopicInfo

T0, T1, T2 = (TopicPartition("t", index) for index in range(3))


def topic(count: int, topic_id: bytes = b"id") -> TopicInfo:
    partitions = [PartitionInfo(index, 1, 0, (), ()) for index in range(count)]
    return TopicInfo.of("t", topic_id, False, partitions)


def grown(until_ms: float = float("inf")) -> UnreadPartitions:
    unread = UnreadPartitions()
    assert unread.note_topic(topic(1), 0) == []
    assert unread.note_topic(topic(2), until_ms) == [T1]
    return unread


def test_a_partition_is_added_even_before_the_metadata_has_it():
    assert [grown().is_added(each, 10**12) for each in (T0, T1, T2)] == [False, True, True]


def test_a_group_that_may_never_commit_does_not_go_back_later():
    unread = grown(150)
    assert [unread.is_added(T1, now_ms) for now_ms in (149, 150)] == [True, False]


def test_old_metadata_and_a_new_topic_add_nothing():
    unread = grown()
    for each in (topic(1), topic(2), topic(3, b"other")):
        assert unread.note_topic(each, 200) == []
    assert not unread.is_added(T2, 200)


@pytest.mark.parametrize("subscribed", ["t", "other"])
def test_only_subscribed_topics_are_remembered(subscribed):
    unread = grown()
    unread.keep_only({subscribed})
    kept = {unread.is_added(T1, 200), unread.is_added(T2, 200)}
    assert kept == {subscribed == "t"}

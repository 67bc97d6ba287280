"""Which partitions count as new."""

import re

import pytest

from minikafka import ErrorCode, TopicPartition
from minikafka.client.consume.unread import UnreadPartitions
from minikafka.client.network.metadata import Metadata, PartitionInfo, TopicInfo
from minikafka.client.network.requests import EARLIEST

T0, T1, T2 = (TopicPartition("t", index) for index in range(3))
UNKNOWN, REFUSED = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, ErrorCode.TOPIC_AUTHORIZATION_FAILED


def topic(count: int, topic_id: bytes = b"id") -> TopicInfo:
    partitions = [PartitionInfo(index, 1, 0, (), ()) for index in range(count)]
    return TopicInfo.of("t", topic_id, False, partitions)


def note(unread, answer: TopicInfo | ErrorCode | None, at_ms=0, *, has_all=False) -> list[dict]:
    """Note what the metadata says about `t`; new partitions count as such until 150 ms."""
    metadata = Metadata(0, 0, allow_auto_create=False)
    metadata.has_all_topics = has_all
    if answer is not None:
        (metadata.topics if isinstance(answer, TopicInfo) else metadata.errors)["t"] = answer
    return unread.note(["t"], metadata, at_ms, 150)


def starts(unread: UnreadPartitions, now_ms: int = 0) -> list[int | None]:
    return [unread.start_of(each, now_ms) for each in (T0, T1, T2)]


def grown() -> UnreadPartitions:
    unread = UnreadPartitions()
    assert note(unread, topic(1)) == []
    assert note(unread, topic(2)) == [{T1: EARLIEST}]
    return unread


def test_a_partition_is_new_even_before_the_metadata_has_it():
    assert starts(grown()) == [None, EARLIEST, EARLIEST]


def test_a_group_that_may_never_commit_does_not_go_back_later():
    assert [grown().start_of(T1, now_ms) for now_ms in (149, 150)] == [EARLIEST, None]


def test_a_broker_that_lags_or_has_no_ids_makes_nothing_new():
    unread = grown()
    for each in (topic(1), UNKNOWN, topic(2, bytes(16)), topic(2)):
        assert note(unread, each) == []
    assert starts(unread) == starts(grown())


def test_all_partitions_of_a_recreated_topic_are_new():
    unread = grown()
    assert note(unread, topic(1, b"other")) == []
    assert starts(unread) == [EARLIEST] * 3


@pytest.mark.parametrize("subscribed", ["t", "other"])
def test_only_subscribed_topics_are_remembered(subscribed):
    unread = grown()
    unread.keep_only({subscribed})
    assert starts(unread) == (starts(grown()) if subscribed == "t" else [None] * 3)


@pytest.mark.parametrize(
    ("answers", "has_all", "start"),
    [
        ([None], False, None),
        ([UNKNOWN], False, EARLIEST),
        ([UNKNOWN, REFUSED], False, EARLIEST),
        ([REFUSED, REFUSED], False, 2),
        ([UNKNOWN], True, 1),
    ],
)
def test_only_a_topic_that_did_not_exist_starts_at_its_beginning(answers, has_all, start):
    unread = UnreadPartitions()
    for at_ms, answer in enumerate(answers, 1):
        note(unread, answer, at_ms, has_all=has_all)
    assert unread.start_of(T0, 0) == start
    note(unread, topic(2), 9)
    assert starts(unread) == [start, start, EARLIEST]


@pytest.mark.parametrize(
    ("earlier", "has_all", "start"), [("t", True, 5), ("t", False, None), ("other", True, None)]
)
def test_a_topic_is_new_if_a_full_list_lacked_it_for_the_same_pattern(earlier, has_all, start):
    unread = UnreadPartitions()
    unread.keep_only((), re.compile(earlier))
    note(unread, None, 5, has_all=has_all)
    unread.keep_only({"t"}, re.compile("t"))
    note(unread, topic(1), 9, has_all=True)
    assert unread.start_of(T0, 0) == start

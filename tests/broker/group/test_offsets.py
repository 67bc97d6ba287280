"""The committed offsets of a group: writes, transactions, and expiration."""

import pytest

from minikafka.broker.group.offsets import Change, CommittedOffset, Offsets

PRODUCER = 7
TOPIC_ID, DELETED_ID = b"t" * 16, b"d" * 16


def offset(number, timestamp_ms=1, topic_id=TOPIC_ID):
    return CommittedOffset(number, -1, "", timestamp_ms, topic_id)


def offsets(*rows):
    """Return the committed offsets of these topics, partitions and times."""
    made = Offsets({TOPIC_ID})
    for topic, partition, timestamp_ms in rows:
        made.apply(Change((topic, partition), offset(7, timestamp_ms)))
    return made


def test_the_last_commit_of_a_partition_counts():
    made = offsets(("a", 0, 1), ("a", 0, 2))
    assert made.find("a", 0).timestamp_ms == 2
    assert made.by_topic() == {"a": [0]}


def test_an_offset_can_be_deleted_twice():
    made = offsets(("a", 0, 1), ("b", 1, 1))
    made.apply(Change(("a", 0), None))
    made.apply(Change(("a", 0), None))
    assert made.find("a", 0) is None
    assert made.by_topic() == {"b": [1]}


def test_offsets_are_sorted():
    made = offsets(("b", 1, 1), ("b", 0, 1), ("a", 5, 1))
    assert list(made.by_topic().items()) == [("a", [5]), ("b", [0, 1])]


def test_an_offset_expires_when_it_and_the_empty_group_are_too_old():
    made = offsets(("a", 0, 10), ("a", 1, 200))
    assert made.expired(100, 50, set()) == [("a", 0)]
    assert made.expired(100, 100, set()) == []


def test_in_a_group_with_members_only_offsets_of_unsubscribed_topics_expire():
    made = offsets(("a", 0, 10), ("b", 0, 10))
    assert made.expired(100, None, {"b"}) == [("a", 0)]


def test_a_change_counts_for_readers_when_replicated_and_for_expiration_at_once():
    made = offsets(("a", 0, 10))
    renewed = Change(("a", 0), offset(8, 200))
    made.begin(renewed)
    assert made.find("a", 0).offset == 7
    assert made.expired(100, None, set()) == []
    made.end(renewed, is_safe=True)
    assert made.find("a", 0).offset == 8


def test_newest_assumes_that_all_writes_succeed():
    made = offsets(("a", 0, 10), ("a", 1, 10))
    changes = [Change(("a", 0), None), Change(("a", 0), offset(8)), Change(("a", 1), None)]
    for change in changes:
        made.begin(change)
    assert made.newest() == {("a", 0): offset(8)}
    made.end(changes[0], is_safe=True)
    assert made.find("a", 0) is None
    made.end(changes[1], is_safe=False)
    made.end(changes[2], is_safe=False)
    assert list(made.newest()) == [("a", 1)]


def test_an_offset_in_a_transaction_is_pending_from_its_write_to_the_marker():
    made = offsets(("a", 0, 1))
    change = Change(("a", 0), offset(8), PRODUCER)
    made.begin(change)
    assert made.pending() == {("a", 0)}
    assert made.newest() == {("a", 0): offset(7)}
    made.end(change, is_safe=True)
    assert made.pending() == {("a", 0)}
    assert made.find("a", 0) == offset(7)
    made.end_transaction(PRODUCER, is_commit=True)
    assert made.pending() == set()
    assert made.find("a", 0) == offset(8)


def test_an_aborted_offset_vanishes():
    made = offsets(("a", 0, 1))
    made.apply(Change(("a", 0), offset(8), PRODUCER))
    made.apply(Change(("a", 1), offset(8), PRODUCER))
    assert made.partitions() == {("a", 0), ("a", 1)}
    made.end_transaction(PRODUCER, is_commit=False)
    assert made.newest() == {("a", 0): offset(7)}


def test_an_offset_that_was_not_written_is_not_pending():
    made = offsets()
    first, second = (Change(("a", 0), offset(each), PRODUCER) for each in (1, 2))
    made.apply(first)
    made.begin(second)
    made.end(second, is_safe=False)
    made.end_transaction(PRODUCER, is_commit=True)
    assert made.find("a", 0) == offset(1)


def test_a_pending_offset_does_not_let_the_committed_one_expire():
    made = offsets(("a", 0, 10), ("a", 1, 10))
    made.apply(Change(("a", 0), offset(8), PRODUCER))
    assert made.expired(100, None, set()) == [("a", 1)]
    made.end_transaction(PRODUCER, is_commit=False)
    assert made.expired(100, None, set()) == [("a", 0), ("a", 1)]


def test_deleting_an_offset_deletes_the_pending_one():
    made = offsets(("a", 0, 10))
    made.apply(Change(("a", 0), offset(8), PRODUCER))
    made.apply(Change(("a", 0), None))
    made.end_transaction(PRODUCER, is_commit=True)
    assert made.partitions() == set()


def test_an_offset_is_hidden_as_soon_as_its_topic_is_deleted():
    topic_ids = {TOPIC_ID, DELETED_ID}
    made = Offsets(topic_ids)
    made.apply(Change(("a", 0), offset(7, topic_id=DELETED_ID)))
    made.apply(Change(("b", 0), offset(8)))
    assert made.find("a", 0).offset == 7
    topic_ids.remove(DELETED_ID)
    assert made.find("a", 0) is None
    assert made.by_topic() == {"b": [0]}
    assert made.of_deleted_topics() == {("a", 0)}


@pytest.mark.parametrize("write", [Offsets.begin, Offsets.apply])
@pytest.mark.parametrize("producer_id", [-1, PRODUCER])
def test_no_tombstone_is_due_once_the_new_topic_has_an_offset(write, producer_id):
    made = offsets()
    write(made, Change(("a", 1), offset(7, topic_id=DELETED_ID), producer_id))
    made.apply(Change(("a", 0), offset(7, topic_id=DELETED_ID)))
    write(made, Change(("a", 0), offset(2), producer_id))
    assert made.of_deleted_topics() == {("a", 1)}

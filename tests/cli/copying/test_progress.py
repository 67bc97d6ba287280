"""The position at which a copy resumes, and the translation of committed offsets."""

import pytest

from minikafka.cli.copying.progress import CopyProgress, PartitionCopy

SOURCE = [10, 11, 13, 14, 17, 20, 21, 22]


def copied(copy: PartitionCopy) -> list[int]:
    """Return the offsets of the records that the copy writes."""
    return [offset for offset in SOURCE if offset >= copy.start and copy.is_new(offset)]


def test_a_first_copy_writes_every_record_and_translates_offsets():
    copy = PartitionCopy(CopyProgress(10, 0), 0, [5, 10, 12, 13, 22, 23])
    assert copied(copy) == SOURCE
    assert copy.progress == CopyProgress(23, 8)
    moved = {offset: copy.translate(offset) for offset in (5, 10, 12, 13, 22, 23)}
    assert moved == {5: 0, 10: 0, 12: 2, 13: 2, 22: 7, 23: 8}


@pytest.mark.parametrize("written", [0, 1, 3])
def test_a_copy_resumes_after_records_written_since_the_last_save(written: int):
    copy = PartitionCopy(CopyProgress(18, 5), 5 + written, [])
    assert copy.start == 17
    assert copied(copy) == [20, 21, 22][written:]
    assert copy.progress == CopyProgress(23, 8)


def test_a_resumed_copy_reads_older_records_only_to_translate_offsets():
    copy = PartitionCopy(CopyProgress(18, 5), 5, [14, 21])
    assert copy.start == 14
    assert copied(copy) == [20, 21, 22]
    assert (copy.translate(14), copy.translate(21)) == (3, 6)


def test_a_copy_without_new_records_changes_nothing():
    copy = PartitionCopy(CopyProgress(23, 8), 8, [23])
    assert copied(copy) == []
    assert copy.progress == CopyProgress(23, 8)
    assert copy.translate(23) == 8


def test_compaction_between_two_copies_does_not_move_a_group_past_unread_records():
    copy = PartitionCopy(CopyProgress(1000, 990), 990, [5, 500, 1000], is_compacted=True)
    for offset in range(900, 1000):  # Compaction has deleted the records from 500 to 899.
        copy.is_new(offset)
    assert [copy.translate(offset) for offset in (5, 500, 1000)] == [0, 490, 990]


@pytest.mark.parametrize(
    ("checked", "stored"), [(3, 0), (9, 0), (10, 10), (12, 12), (2**40, 2**31 + 9)]
)
def test_a_commit_stores_how_far_the_source_is_checked_outside_its_metadata(checked, stored):
    progress = CopyProgress(10, 7)
    commit = progress.as_commit("cluster/topic", checked)
    assert (commit.offset, commit.metadata) == (7, "cluster/topic 10")
    assert progress.checked_in(commit) == stored


def test_the_source_is_checked_up_to_its_first_gap():
    copy = PartitionCopy(CopyProgress(10, 0), 0, [], checked=10)
    copied(copy)
    assert copy.checked == 12

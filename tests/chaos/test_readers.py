"""A group may read an offset again, but a skipped, doubled or aborted record is found."""

import pytest

from ..support.adapters.client import Row
from .readers import Reader
from .transactions import differences

WRITTEN = [[b"a", b"b", b"c"], [], []]


def reader_of(offsets: str, values: str) -> Reader:
    """Return a group that has read these one-letter values at these offsets of partition 0."""
    reader = Reader("confluent", "orders", "billing", "earliest")
    both = zip(offsets, values, strict=True)
    reader.note(Row(0, int(offset), value.encode()) for offset, value in both)
    return reader


def test_a_group_may_go_back_after_a_rebalance():
    assert not reader_of("010", "aba").has_reached_end(WRITTEN)
    reader = reader_of("01012", "ababc")
    assert reader.has_reached_end(WRITTEN)
    assert differences(WRITTEN, reader.contents) == []


@pytest.mark.parametrize(
    ("offsets", "values", "fault"),
    [
        ("02", "ac", "record 1 is b'b', its copy b'c'"),
        ("0123", "abbc", "record 2 is b'c', its copy b'b'"),
        ("0123", "axbc", "record 1 is b'b', its copy b'x'"),
    ],
    ids=["skipped", "doubled", "aborted"],
)
def test_any_other_difference_is_a_fault(offsets, values, fault):
    assert differences(WRITTEN, reader_of(offsets, values).contents) == [f"partition 0: {fault}"]

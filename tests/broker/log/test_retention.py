"""Which of a log's oldest segments can be deleted."""

from dataclasses import dataclass

import pytest
from hypothesis import given
from hypothesis import strategies as st

from minikafka.broker.log.retention import Retention, count_below_start, count_deletable

NOW_MS = 1_000_000
AGE = Retention(retention_ms=1000)
SIZE = Retention(retention_bytes=100)


@dataclass
class Piece:
    """The attributes of a segment that retention uses."""

    base_offset: int
    next_offset: int
    size_bytes: int
    newest_ms: int


def pieces(*each: tuple[int, int]) -> list[Piece]:
    """Return segments of ten offsets each, from (size, age in ms)."""
    return [
        Piece(index * 10, index * 10 + (10 if size else 0), size, NOW_MS - age)
        for index, (size, age) in enumerate(each)
    ]


def count(
    segments: list[Piece], retention: Retention, log_start: int = 0, high_watermark: int = 1000
) -> int:
    return count_deletable(segments, retention, log_start, high_watermark, NOW_MS)


@pytest.mark.parametrize(
    ("ages", "deleted"),
    [
        ([1001, 1001, 5], 2),
        ([1000, 1001, 5], 0),  # not too old yet, so it and all later ones stay
        ([1001, 1000, 1001], 1),
        ([1001, 1001, 1001], 3),  # the active one as well
        ([5, 5000, 5], 0),
        ([-9_000_000, 5000, 5000], 0),  # a timestamp in the future
        ([5000, -9_000_000, 5000], 1),
    ],
)
def test_segments_are_deleted_if_their_newest_record_is_too_old(ages, deleted):
    assert count(pieces(*((10, age) for age in ages)), AGE) == deleted


@pytest.mark.parametrize(
    ("sizes", "deleted"),
    [
        ([50, 50], 0),
        ([50, 50, 49], 0),  # the others have less than retention.bytes
        ([50, 50, 50], 1),
        ([50, 50, 50, 50], 2),
        ([500], 0),
        ([1, 500], 1),
        ([50, 50, 50, 0], 1),
        ([], 0),
    ],
)
def test_segments_are_deleted_while_the_others_have_retention_bytes(sizes, deleted):
    assert count(pieces(*((size, 0) for size in sizes)), SIZE) == deleted


def test_with_retention_bytes_of_zero_all_segments_are_deleted():
    assert count(pieces((50, 0), (50, 0)), Retention(retention_bytes=0)) == 2


@pytest.mark.parametrize(("log_start", "deleted"), [(0, 0), (9, 0), (10, 1), (29, 2), (30, 3)])
def test_segments_below_the_log_start_are_always_deleted(log_start, deleted):
    """Also the active segment, if the log start is at its end."""
    assert count(pieces(*[(10, 0)] * 3), Retention(), log_start) == deleted


@pytest.mark.parametrize(("high_watermark", "deleted"), [(9, 0), (10, 1), (29, 2), (30, 3)])
def test_segments_above_the_high_watermark_stay(high_watermark, deleted):
    segments = pieces(*[(10, 5000)] * 3)
    assert count(segments, AGE, high_watermark=high_watermark) == deleted
    assert count(segments, Retention(retention_bytes=0), 0, high_watermark) == deleted


def test_an_empty_active_segment_stays():
    assert count(pieces((10, 5000), (0, 5000)), AGE) == 1
    assert count(pieces((0, 5000)), AGE) == 0


def test_the_limits_apply_one_after_another():
    segments = pieces((50, 0), (50, 0), (50, 5000), (50, 0), (50, 0))
    both = Retention(retention_ms=1000, retention_bytes=150)
    assert count(segments, both, log_start=10) == 3


@given(
    st.lists(st.tuples(st.integers(1, 100), st.integers(-500, 3000)), max_size=8),
    st.integers(0, 80),
    st.integers(0, 80),
    st.integers(-1, 400),
    st.integers(-1, 2000),
)
def test_the_first_remaining_segment_is_within_all_limits(
    each, log_start, high_watermark, size, age
):
    segments = pieces(*each)
    deleted = count(segments, Retention(age, size), log_start, high_watermark)
    assert all(one.next_offset <= high_watermark for one in segments[:deleted])
    kept = segments[deleted:]
    if kept and kept[0].next_offset <= high_watermark:
        assert age < 0 or NOW_MS - kept[0].newest_ms <= age
        assert size < 0 or sum(one.size_bytes for one in kept[1:]) < size
        assert len(kept) == 1 or kept[1].base_offset > log_start


@pytest.mark.parametrize(
    ("sizes", "log_start", "expected"),
    [
        ((5, 5), 9, 0),
        ((5, 5), 10, 1),
        ((5, 5), 19, 1),
        ((5, 5), 20, 2),
        ((5, 0), 10, 1),
        ((0,), 0, 0),
    ],
)
def test_a_follower_deletes_only_segments_below_the_log_start(
    sizes: tuple[int, ...], log_start: int, expected: int
) -> None:
    assert count_below_start(pieces(*((size, 0) for size in sizes)), log_start) == expected

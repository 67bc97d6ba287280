"""Each acquired offset becomes a record, a gap or a release."""

import pickle

from hypothesis import given
from hypothesis import strategies as st

from minikafka import ErrorCode
from minikafka.client.share.acquired import acquired_of
from minikafka.protocol.api.share_acknowledge import GAP, RELEASE
from minikafka.protocol.markers import Marker, build_marker

from .fetches import batch, corrupt, fetched

GZIP = 1


def decode(*batches: bytes, acquired, max_bytes: int = 1 << 20):
    return acquired_of("t", b"id", fetched(*batches, acquired=acquired), max_bytes, check_crcs=True)


@given(
    st.lists(st.sampled_from(["records", "marker", "missing", "corrupt"]), max_size=5),
    st.lists(st.tuples(st.integers(0, 3), st.integers(1, 5)), max_size=5),
)
def test_each_acquired_offset_is_accounted_for_once_and_no_record_is_a_gap(kinds, steps):
    batches, kind_at = [], {}
    for kind in kinds:
        first = len(kind_at)
        kind_at |= dict.fromkeys(range(first, first + (1 if kind == "marker" else 3)), kind)
        if kind == "marker":
            batches.append(bytes(build_marker(Marker(True, 0), 7, 0, 0, first)))
        elif kind != "missing":
            batches.append((corrupt if kind == "corrupt" else bytes)(batch(first, first + 2)))
    ranges, end = [], 0
    for count, (skipped, size) in enumerate(steps, start=1):
        ranges.append((end + skipped, end + skipped + size - 1, count))
        end += skipped + size
    counts = {offset: count for first, last, count in ranges for offset in range(first, last + 1)}

    result = decode(*batches, acquired=ranges)

    assert [(each.offset, int(each.value), each.delivery_count) for each in result.records] == [
        (n, n, count) for n, count in counts.items() if kind_at.get(n) == "records"
    ]
    others = [(n, kind) for first, last, kind in result.others for n in range(first, last + 1)]
    assert [n for n, _ in others] == [n for n in counts if kind_at.get(n) != "records"]
    for offset, kind in others:
        if kind_at.get(offset) != "missing":
            assert kind == (GAP if kind_at.get(offset) == "marker" else RELEASE)
    assert len(result.errors) == kinds.count("corrupt")


def test_a_huge_gap_is_one_range():
    result = decode(batch(2**40, 2**40), acquired=[(0, 2**40, 1)])
    assert result.others == [(0, 2**40 - 1, GAP)]


def test_a_large_compressed_batch_is_read_in_parts():
    result = decode(batch(0, 1999, GZIP), acquired=[(3, 3, 2), (400, 1500, 1)])
    assert [each.offset for each in result.records] == [3, *range(400, 1501)]
    assert result.others == []


def test_a_batch_above_the_limit_is_released():
    result = decode(batch(0, 99, GZIP), acquired=[(0, 9, 1)], max_bytes=100)
    assert [each.code for each in result.errors] == [ErrorCode.MESSAGE_TOO_LARGE]
    assert (result.records, result.others) == ([], [(0, 9, RELEASE)])


def test_a_record_keeps_its_delivery_count_in_another_process():
    (record,) = decode(batch(0, 0), acquired=[(0, 0, 3)]).records
    assert pickle.loads(pickle.dumps(record)).delivery_count == 3  # noqa: S301


def test_first_deliveries_beyond_the_room_for_values_are_released():
    partition = fetched(batch(0, 4, GZIP), acquired=[(0, 3, 1), (4, 4, 2)])
    found = acquired_of("t", b"id", partition, 1 << 20, check_crcs=True, room_bytes=1)
    assert [each.offset for each in found.records] == [0, 1, 4]
    assert found.others == [(2, 2, RELEASE), (3, 3, RELEASE)]

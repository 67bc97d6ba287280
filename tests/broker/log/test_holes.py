"""A survey yields no batch at a wrong offset, whatever a disk does to a segment in place."""

from itertools import accumulate, pairwise
from random import Random

import pytest

from minikafka.broker.log.holes import Hole, survey
from minikafka.broker.log.salvage import padding
from minikafka.broker.log.scan import MAX_OFFSET, NO_GAPS, SECTOR_BYTES, Expectations
from minikafka.protocol.batch import HEADER_BYTES, read_header
from minikafka.protocol.records import Record, build_batch

from ...sim.disk import SimulatedDisk
from ...sim.files import SimulatedFiles
from ...support import effort

COUNTS = (1, 2, 1, 1, 4, 1)
"""The number of records in each batch. Small powers of two let one bit move it by whole batches."""


def segment(base_offset: int, first_value_bytes: int = 0) -> list[bytes]:
    values = [b"x" * first_value_bytes, *(b"%d" % each for each in range(1, len(COUNTS)))]
    offsets = accumulate(COUNTS, initial=base_offset)
    return [
        bytes(build_batch([Record(0, 1, None, value)] * count, base_offset=offset, leader_epoch=1))
        for value, count, offset in zip(values, COUNTS, offsets, strict=False)
    ]


def surveyed(intact: list[bytes], content: bytes, *, is_end_known: bool) -> set[int]:
    """Return the indexes of the batches that a survey accepts, and check their offsets."""
    files, headers = SimulatedFiles(SimulatedDisk(), is_instant=True), [*map(read_header, intact)]
    file = files.open("/segment.log", create=True)
    file.append([content])
    base_offset, end_offset = headers[0].base_offset, headers[-1].next_offset
    ends = (end_offset, end_offset) if is_end_known else (base_offset, MAX_OFFSET)
    expected = Expectations(NO_GAPS)
    expected.has_right_epoch = lambda header: header.partition_leader_epoch == 1
    parts = survey(file, base_offset, *ends, expected)
    found = [each[1] for each in parts if each and not isinstance(each, Hole)]
    assert set(found) <= set(headers)
    return set(map(headers.index, found))


def flipped(content: bytes, *bits: int) -> bytes:
    changed = bytearray(content)
    for bit in bits:
        changed[bit // 8] ^= 1 << bit % 8
    return bytes(changed)


def starts_of(intact: list[bytes]) -> list[int]:
    return list(accumulate(map(len, intact[:-1]), initial=0))


@pytest.mark.parametrize("is_end_known", [True, False])
def test_a_flipped_bit_in_a_header_costs_only_that_batch(is_end_known):
    intact = segment(0)
    for index, start in enumerate(starts_of(intact)):
        for bit in effort.sample(range(8 * start, 8 * (start + HEADER_BYTES))):
            found = surveyed(intact, flipped(b"".join(intact), bit), is_end_known=is_end_known)
            assert found == set(range(len(intact))) - {index}, bit


@pytest.mark.parametrize("lost", [1, 2])
def test_a_flipped_offset_after_damaged_batches_has_no_witness(lost):
    intact = segment(0)
    starts = starts_of(intact)
    for index in range(lost, len(intact)):
        in_values = [8 * (end - 2) for _, end in pairwise(starts[index - lost : index + 1])]
        for bit in range(8):
            content = flipped(b"".join(intact), *in_values, 8 * (starts[index] + 7) + bit)
            assert index not in surveyed(intact, content, is_end_known=True)


@pytest.mark.parametrize("is_end_known", [True, False])
@pytest.mark.parametrize("skipped", [1, 253, 65_533])
@pytest.mark.parametrize("fill", [bytes, Random(1).randbytes], ids=["zeros", "garbage"])
def test_a_bad_sector_moves_no_batch_wherever_its_boundary_is(fill, skipped, is_end_known):
    """An empty first batch lets the offsets grow, so that their upper bytes are not all zeros."""
    # Each byte of the first value moves the later batches one byte closer to the boundary.
    for value_bytes in range(SECTOR_BYTES):
        intact = [bytes(padding(0, skipped, 1)[0]), *segment(skipped, value_bytes)]
        content, starts = b"".join(intact), starts_of(intact)
        if not any(0 <= SECTOR_BYTES - each < HEADER_BYTES for each in effort.sample(starts[::-1])):
            continue
        first, rest = content[:SECTOR_BYTES], content[SECTOR_BYTES:]
        later = {index for index, start in enumerate(starts) if start >= SECTOR_BYTES}
        assert later <= surveyed(intact, fill(len(first)) + rest, is_end_known=is_end_known)
        earlier = {index for index, end in enumerate(starts[1:]) if end <= SECTOR_BYTES}
        assert earlier <= surveyed(intact, first + fill(len(rest)), is_end_known=is_end_known)

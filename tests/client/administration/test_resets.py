"""Resets of committed offsets and of start offsets."""

import pytest

from minikafka import OffsetAndMetadata
from minikafka.client.administration.positions import Position, read_offsets
from minikafka.client.administration.resets import apply_reset, plan_reset
from minikafka.client.administration.start_position import (
    AtOffset,
    AtTime,
    Beginning,
    End,
    LastOffsets,
)

from .administering import EMPTY, FULL


async def test_a_plan_has_only_valid_offsets(operator):
    for start, after in [
        (Beginning(), 2),
        (End(), 10),
        (AtOffset(0), 2),
        (AtOffset(7), 7),
        (AtOffset(99), 10),
        (LastOffsets(3), 7),
        (AtTime(4500), 5),
        (AtTime(99_000), 10),
    ]:
        plan = await plan_reset(operator, [EMPTY, FULL], {FULL: Position(4)}, start)
        assert [*plan.items()] == [(FULL, (4, after, 2, 10)), (EMPTY, (None, 0, 0, 0))], start


@pytest.mark.parametrize("is_share", [False, True])
async def test_a_reset_changes_only_the_partitions_of_its_plan(operator, is_share):
    await apply_reset(operator, "g", is_share, await plan_reset(operator, [FULL, EMPTY], {}, End()))
    await apply_reset(operator, "g", is_share, await plan_reset(operator, [FULL], {}, Beginning()))
    offsets = await read_offsets(operator, "g", is_share)
    assert offsets == {FULL: OffsetAndMetadata(2), EMPTY: OffsetAndMetadata(0)}

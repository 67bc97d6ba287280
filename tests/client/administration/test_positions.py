"""Committed offsets and start offsets, read and written in the same way."""

import pytest

from minikafka import OffsetAndMetadata, TopicPartition
from minikafka.client.administration.positions import (
    Position,
    find_group,
    in_existing_topics,
    is_share_group,
    read_offsets,
    read_positions,
    write_offsets,
)
from minikafka.client.administration.share_offsets import ShareOffset

from .administering import EMPTY, FULL


@pytest.mark.parametrize(
    ("is_share", "position"), [(False, Position(4, "note")), (True, Position(4, share_lag=6))]
)
async def test_written_offsets_create_a_group_of_their_type(operator, is_share, position):
    assert await find_group(operator, "g") is None
    assert await read_positions(operator, "g", is_share) == {}
    await write_offsets(operator, "g", is_share, {FULL: OffsetAndMetadata(4, "note")})
    assert is_share_group(await find_group(operator, "g")) == is_share
    assert await read_positions(operator, "g", is_share) == {FULL: position}
    assert await read_offsets(operator, "g", is_share) == {
        FULL: OffsetAndMetadata(4, position.metadata)
    }


async def test_a_partition_that_a_share_group_has_not_started_has_no_offset():
    class Admin:
        async def list_share_group_offsets(self, name):
            return {FULL: ShareOffset(None, None), EMPTY: ShareOffset(0, 0)}

    assert (await read_positions(Admin(), "g", True))[FULL] == Position()
    assert await read_offsets(Admin(), "g", True) == {EMPTY: OffsetAndMetadata(0)}


async def test_partitions_of_deleted_topics_are_left_out(operator):
    names = [EMPTY, TopicPartition("gone", 0), FULL]
    assert await in_existing_topics(operator, names) == [FULL, EMPTY]

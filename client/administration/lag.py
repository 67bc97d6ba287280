"""The lag of a group of any type: how many offsets it has yet to finish.

    position                  end: the high watermark
    |                         |
    | ......... lag ......... |

A share group may have finished records above its position. They do not count, and only the broker
knows them. So the lag of a share group comes from `broker/group/lag.py`, as does that in the
metrics. `Consumer.lag` is another figure: it counts from what one consumer has read.

Read the positions before the ends. In the other order, a group that keeps up would seem to be ahead
of the log.
"""

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from ...protocol.topic_partition import TopicPartition
from ..network.requests import LATEST
from .groups import GroupDescription
from .positions import (
    Admin,
    Position,
    Positions,
    in_existing_topics,
    in_whole_topics,
    is_share_group,
    read_positions,
)


class PartitionLag(NamedTuple):
    """The position of a group in one partition, its end, and the lag; None if unknown."""

    offset: int | None
    end: int | None
    lag: int | None


async def measure_lag(admin: Admin, group: GroupDescription) -> dict[TopicPartition, PartitionLag]:
    """Return the lag in each partition of the topics in which a group has a position or member."""
    is_share = is_share_group(group)
    positions = await read_positions(admin, group.group_id, is_share)
    names = {*positions, *(each for member in group.members for each in member.assignment)}
    names.update(await in_whole_topics(admin, names))
    return partition_lags(names, positions, await _read_ends(admin, names), is_share)


def partition_lags(
    names: Iterable[TopicPartition],
    positions: Positions,
    ends: Mapping[TopicPartition, int],
    is_share: bool,
) -> dict[TopicPartition, PartitionLag]:
    """Return the lag in these partitions, in order; positions and ends may be missing."""
    return {
        name: _partition_lag(positions.get(name, Position()), ends.get(name), is_share)
        for name in sorted(names)
    }


def total_lag(partitions: Iterable[PartitionLag]) -> int | None:
    """Return the sum of the lags; None if there are none, or if one is unknown."""
    lags = [each.lag for each in partitions]
    return None if not lags or None in lags else sum(filter(None, lags))


def _partition_lag(position: Position, end: int | None, is_share: bool) -> PartitionLag:
    offset = position.offset
    if is_share:
        return PartitionLag(offset, end, position.share_lag)
    if offset is None or end is None:
        return PartitionLag(offset, end, None)
    # A truncated log or a recreated topic may end before the committed offset.
    return PartitionLag(offset, end, max(end - offset, 0))


async def _read_ends(admin: Admin, names: Iterable[TopicPartition]) -> dict[TopicPartition, int]:
    """Return the end of each partition that exists and has a leader."""
    existing = await in_existing_topics(admin, names)
    topics = await admin.describe_topics(sorted({each.topic for each in existing}))
    led = {TopicPartition(each.name, index) for each in topics for index in each.available}
    found = await admin.list_offsets({each: LATEST for each in existing if each in led})
    return {name: each.offset for name, each in found.items()}

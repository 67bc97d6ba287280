"""Resets the positions of a group of any type.

    read_positions -> plan_reset -> apply_reset

A dry run ends after the plan. The broker refuses the last step while the group has members.
"""

from collections.abc import Collection, Mapping
from typing import NamedTuple

from ...protocol.topic_partition import TopicPartition
from ..network.requests import EARLIEST, LATEST, NO_OFFSET
from ..record import OffsetAndMetadata
from .positions import Admin, Position, Positions, write_offsets
from .start_position import AtOffset, AtTime, StartPosition, start_offset


class PartitionReset(NamedTuple):
    """The old and the new position in a partition with the offsets [beginning, end)."""

    before: int | None
    after: int
    beginning: int
    end: int


class Shift(NamedTuple):
    """A move by this many offsets from the group's position; a negative one goes back (KIP-122)."""

    distance: int


class NothingToShift(ValueError):
    """The group has no position in a partition."""


def target(start: StartPosition | Shift, name: TopicPartition, before: int | None) -> StartPosition:
    """Return where a reset moves a group that is at the offset `before`; raises NothingToShift."""
    if not isinstance(start, Shift):
        return start
    if before is None:
        raise NothingToShift(f"the group has no offset to shift in {name.topic}-{name.partition}")
    return AtOffset(before + start.distance)


async def plan_reset(
    admin: Admin,
    names: Collection[TopicPartition],
    positions: Positions,
    start: StartPosition | Shift,
) -> dict[TopicPartition, PartitionReset]:
    """Return the reset of these partitions to `start`, in order; raises if one does not exist."""
    beginnings = await admin.list_offsets(dict.fromkeys(names, EARLIEST))
    ends = await admin.list_offsets(dict.fromkeys(names, LATEST))
    times = dict.fromkeys(names, start.time_ms) if isinstance(start, AtTime) else {}
    found = await admin.list_offsets(times)
    at_time = {name: each.offset for name, each in found.items() if each.offset != NO_OFFSET}
    plan: dict[TopicPartition, PartitionReset] = {}
    for name in sorted(names):
        beginning, end = beginnings[name].offset, ends[name].offset
        before = positions.get(name, Position()).offset
        after = start_offset(target(start, name, before), beginning, end, at_time.get(name))
        plan[name] = PartitionReset(before, after, beginning, end)
    return plan


async def apply_reset(
    admin: Admin, group_id: str, is_share: bool, plan: Mapping[TopicPartition, PartitionReset]
) -> None:
    """Set the new positions of a plan, without the metadata of the old ones."""
    offsets = {name: OffsetAndMetadata(each.after) for name, each in plan.items()}
    await write_offsets(admin, group_id, is_share, offsets)

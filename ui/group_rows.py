"""Groups of all types as values for JSON.

A group has one `Position` in each partition: its committed offset, or the start offset of a share
group. A partition of a share group can have several members, and has a `window` while a minikafka
broker delivers it.
"""

from collections.abc import Iterable, Mapping
from dataclasses import asdict
from typing import Any, NamedTuple, TypeAlias

from ..client.admin import GroupDescription, GroupListing, GroupMember
from ..client.administration.groups import CLASSIC, SHARE
from ..client.cluster import PartitionOffsets
from ..protocol.control import ShareWindow
from ..protocol.topic_partition import TopicPartition


class Position(NamedTuple):
    """Where a group is in a partition; only share groups have `lag`, which their broker counts."""

    offset: int | None = None
    lag: int | None = None


Positions: TypeAlias = Mapping[TopicPartition, Position]
Ends: TypeAlias = Mapping[TopicPartition, PartitionOffsets | None]


def listed_group(group: GroupListing, positions: Positions, ends: Ends) -> dict[str, Any]:
    """Return a group with its lag in the partitions of `ends`; None if a part of it is unknown."""
    lags = [_lag(group.type, each, ends[name]) for name, each in positions.items() if name in ends]
    return {
        "group_id": group.group_id,
        "state": group.state,
        "protocol_type": group.protocol_type,
        "type": group.type or CLASSIC,
        "lag": None if not lags or None in lags else sum(filter(None, lags)),
    }


def partitions_of(group: GroupDescription | None, positions: Positions) -> list[TopicPartition]:
    """Return the partitions in which a group has a position or a member, in order."""
    members = () if group is None else group.members
    held = (each for member in members for each in (*member.assignment, *_target(member)))
    return sorted({*positions, *held})


def described_group(
    group_id: str,
    group: GroupDescription | None,
    positions: Positions,
    ends: Ends,
    windows: Iterable[ShareWindow],
) -> dict[str, Any]:
    """Return a group with members and partitions; `group` is None for an unknown type."""
    kind, members = (None, ()) if group is None else (group.type, group.members)
    owners: dict[TopicPartition, list[str]] = {}
    for member in members:
        for name in member.assignment:
            owners.setdefault(name, []).append(member.member_id)
    targets = {name: member.member_id for member in members for name in _target(member)}
    window_of = {(each.topic, each.partition): _window(each) for each in windows}

    def partition(name: TopicPartition) -> dict[str, Any]:
        position, offsets = positions.get(name, Position()), ends.get(name)
        return {
            "topic": name.topic,
            "partition": name.partition,
            "offset": position.offset,
            "end": None if offsets is None else offsets.high_watermark,
            "lag": _lag(kind, position, offsets),
            "member_ids": owners.get(name, []),
            "target_id": targets.get(name),
            "window": window_of.get(name),
        }

    return {
        "group_id": group_id,
        "type": kind,
        "state": group and group.state,
        "protocol_type": group and group.protocol_type,
        "assignor": group and group.protocol,
        "epoch": group and group.epoch,
        "assignment_epoch": group and group.assignment_epoch,
        "coordinator_id": group and group.coordinator and group.coordinator.id,
        "members": [_member(each) for each in members],
        "partitions": [partition(each) for each in partitions_of(group, positions)],
    }


def _target(member: GroupMember) -> tuple[TopicPartition, ...]:
    return member.target_assignment or ()


def _lag(kind: str | None, position: Position, offsets: PartitionOffsets | None) -> int | None:
    """Return the number of records that the group has not finished; None if that is unknown."""
    if kind == SHARE:
        return position.lag
    if position.offset is None or offsets is None:
        return None
    return max(offsets.high_watermark - position.offset, 0)


def _member(member: GroupMember) -> dict[str, Any]:
    """Return a member; its `name` is the one in the events."""
    prefix = f"{member.client_id}-"  # The id of a classic member starts with it.
    return {
        "member_id": member.member_id,
        "name": member.instance_id or prefix + member.member_id.removeprefix(prefix)[:8],
        "instance_id": member.instance_id,
        "client_id": member.client_id,
        "host": member.host,
        "type": member.type,
        "epoch": member.epoch,
        "topics": member.topics,
        "pattern": member.pattern,
        "assignment": member.assignment,
        "target": member.target_assignment,
    }


def _window(window: ShareWindow) -> dict[str, Any]:
    return asdict(window) | {"runs": [run._asdict() for run in window.runs]}

"""Reads groups with their members and positions; `group_rows` turns them into JSON."""

import asyncio
from collections.abc import Iterable
from typing import Final

from ..client.admin import AdminClient, GroupListing
from ..client.administration.permissions import if_allowed
from ..client.administration.positions import (
    Position,
    Positions,
    committed_positions,
    find_group,
    is_share_group,
    read_positions,
)
from ..client.cluster import Cluster, Partition
from ..client.errors import KafkaError, KafkaTimeout
from ..protocol.control import ShareWindow
from ..protocol.errors import ErrorCode
from ..protocol.topic_partition import TopicPartition
from .group_rows import Ends, described_group, listed_group, partitions_of, totals
from .reading import (
    PART_TIMEOUT_S,
    ClusterReader,
    Fields,
    or_nothing,
    partitions_in,
)

type Groups = dict[str, tuple[GroupListing, Positions]]
"""Groups with their positions, by group id."""

MAX_READERS: Final = 5
GROUPS_PER_REQUEST: Final = 200
EMPTY: Final = "Empty"


class GroupReader:
    """Describes the groups of one cluster."""

    def __init__(self, reader: ClusterReader) -> None:
        self._reader = reader
        self._last_groups: dict[int, Groups] = {}
        """The last known groups of each node that coordinates some."""

    async def list_groups(self, topic: str | None = None) -> list[Fields]:
        """Return all groups with their lag, in order of name.

        With a topic, return the groups that have offsets in it, with their lag there. If
        a coordinator does not answer, its groups keep their last state, but `is_old` and no lag.
        """
        groups, old, ends = await self._reader.shared("groups", self._find_groups_and_ends)
        if topic is not None:
            ends = {name: each for name, each in ends.items() if name.topic == topic}
        cluster = await self._reader.fresh()
        return [
            listed_group(group, {}, ends) | {"is_old": True}
            if group_id in old
            else listed_group(group, _in_whole_topics(cluster, positions, positions), ends)
            for group_id, (group, positions) in sorted(groups.items())
            if topic is None or any(name in ends for name in positions)
        ]

    async def describe_group(self, group_id: str) -> Fields:
        """Return the members of a group, and its position and lag in each partition."""
        _, admin = await self._reader.connect()
        group = await find_group(admin, group_id)
        is_share = is_share_group(group)
        reading = read_positions(admin, group_id, is_share)
        # The start offsets come from other nodes than the members.
        positions = await (or_nothing(reading, PART_TIMEOUT_S) if is_share else reading) or {}
        if group is None and not positions:
            message = f"the cluster has no group {group_id!r}"
            raise KafkaError.of(ErrorCode.GROUP_ID_NOT_FOUND, message)
        cluster = await self._reader.fresh()
        positions = _in_whole_topics(cluster, partitions_of(group, positions), positions)
        partitions = _existing(cluster, positions)
        ends, windows = await asyncio.gather(
            self._ends_of(partitions),
            self._windows_of(group_id, partitions if is_share else ()),
        )
        described = described_group(group_id, group, positions, ends, windows)
        return described | totals(group, positions, ends)

    async def describe_readers(self, topic: str, index: int) -> list[Fields]:
        """Return at most MAX_READERS groups of a partition, with only this partition.

        Groups with members come first. Omits the groups whose coordinator does not answer.
        """
        groups, _, _ = await self._reader.shared("groups", self._find_groups_and_ends)
        listed = [group for group, positions in groups.values() if (topic, index) in positions]
        listed.sort(key=lambda group: (group.state == EMPTY, group.group_id))
        requests = (self.describe_group(each.group_id) for each in listed[:MAX_READERS])
        found = await asyncio.gather(*(or_nothing(each, 2 * PART_TIMEOUT_S) for each in requests))
        return [
            group | {"partitions": [row]}
            for group in filter(None, found)
            for row in group["partitions"]
            if (row["topic"], row["partition"]) == (topic, index)
        ]

    async def _find_groups_and_ends(self) -> tuple[Groups, set[str], Ends]:
        """Return the result of `_find_groups`, and the offsets of the groups' topics."""
        groups, old = await self._find_groups()
        names = {name for _, offsets in groups.values() for name in offsets}
        cluster = await self._reader.fresh()
        partitions = _existing(cluster, _in_whole_topics(cluster, names, {}))
        return groups, old, await self._ends_of(partitions)

    async def _ends_of(self, partitions: list[Partition]) -> Ends:
        unknown = dict.fromkeys(TopicPartition(each.topic, each.index) for each in partitions)
        return unknown | await self._reader.offsets_of(partitions)

    async def find_groups(self) -> Groups:
        """Return all groups with their positions; raises KafkaTimeout if no node answers."""
        return (await self._find_groups())[0]

    async def _find_groups(self) -> tuple[Groups, set[str]]:
        """Return all groups, and the ids of those whose positions are from an earlier answer."""
        node_ids = [each.id for each in (await self._reader.fresh()).brokers]
        answers = await asyncio.gather(*map(self._groups_of, node_ids))
        if all(answer is None for answer in answers):
            raise KafkaTimeout("cannot read the consumer groups from any broker")
        found = {
            node_id: answer
            for node_id, answer in zip(node_ids, answers, strict=True)
            if answer is not None
        }
        missed = await asyncio.gather(
            *(
                self._update_share_group(groups, group)
                for groups in found.values()
                for group, _ in groups.values()
                if is_share_group(group)
            )
        )
        self._last_groups |= found
        groups: Groups = {}
        # New answers come last, because a group may have moved away from a silent node.
        for node_id in sorted(node_ids, key=lambda node_id: node_id in found):
            groups |= self._last_groups.get(node_id, {})
        return groups, set(groups).difference(*found.values()).union(*missed)

    async def _groups_of(self, node_id: int) -> Groups | None:
        """Return the groups that a node coordinates, or None if it does not answer.

        Share groups have their last positions.
        """
        _, admin = await self._reader.connect()
        groups = await self._reader.ask(node_id, admin.list_groups(brokers=[node_id]))
        if groups is None:
            return None
        names = [each.group_id for each in groups if not is_share_group(each)]
        try:
            committed = await _committed_by(admin, names, node_id)
        except KafkaError:
            return None
        last = self._last_groups.get(node_id, {})
        positions = {name: each for name, (group, each) in last.items() if is_share_group(group)}
        positions |= committed
        return {each.group_id: (each, positions.get(each.group_id, {})) for each in groups}

    async def _update_share_group(self, groups: Groups, group: GroupListing) -> set[str]:
        """Replace the positions of a share group in `groups`; return its id if they are late."""
        _, admin = await self._reader.connect()
        found = await or_nothing(read_positions(admin, group.group_id, True), PART_TIMEOUT_S)
        if found is None:
            return {group.group_id}
        groups[group.group_id] = group, found
        return set()

    async def _windows_of(
        self, group_id: str, partitions: Iterable[Partition]
    ) -> list[ShareWindow]:
        """Return the windows of a share group that the leaders of these partitions report."""
        cluster, _ = await self._reader.connect()
        leaders = {each.leader for each in partitions if each.leader is not None}
        if not leaders or not await self._reader.detect_minikafka():
            return []
        answers = await asyncio.gather(
            *(or_nothing(cluster.share_windows(each, group_id), PART_TIMEOUT_S) for each in leaders)
        )
        return [window for answer in answers for window in answer or ()]


async def _committed_by(admin: AdminClient, names: list[str], node_id: int) -> dict[str, Positions]:
    """Return the positions of a coordinator's groups.

    Thousands of groups take seconds, so they are read in parts, each with its own time limit.
    """
    positions: dict[str, Positions] = {}
    for begin in range(0, len(names), GROUPS_PER_REQUEST):
        part = names[begin : begin + GROUPS_PER_REQUEST]
        found = await if_allowed(admin.list_offsets_of_groups(part, node_id))
        if found is None:  # DESCRIBE on the cluster lists all groups, but shows no offsets.
            found = {name: await if_allowed(admin.list_group_offsets(name)) or {} for name in part}
        positions |= {name: committed_positions(each) for name, each in found.items()}
    return positions


def _in_whole_topics(
    cluster: Cluster, names: Iterable[TopicPartition], positions: Positions
) -> Positions:
    """Add an empty position for each partition in the topics of `names` that has none."""
    topics = filter(None, map(cluster.topics.get, {each.topic for each in names}))
    whole = (TopicPartition(each.topic, each.index) for each in partitions_in(topics))
    return {**dict.fromkeys(whole, Position()), **positions}


def _existing(cluster: Cluster, names: Iterable[TopicPartition]) -> list[Partition]:
    """Return these partitions, without those of deleted topics."""
    partitions = {name: topic.partitions for name, topic in cluster.topics.items()}
    return [
        partitions[name][index]
        for name, index in names
        if name in partitions and index < len(partitions[name])
    ]

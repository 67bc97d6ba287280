"""The positions of a group of any type: reads and writes them.

    classic and consumer groups   the committed offset: the next record that the group will read
    share groups                  the start offset: the oldest record that is not finished

The two have different APIs, and this module chooses between them for `lag.py` and `resets.py`.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple, Protocol

from ...protocol.errors import ErrorCode, KafkaError
from ...protocol.topic_partition import TopicPartition
from ..group.offsets import CommittedOffsets, Offsets
from ..network.metadata import TopicInfo
from ..network.requests import OffsetAndTimestamp
from ..record import OffsetAndMetadata
from .groups import SHARE, GroupDescription, GroupListing
from .share_offsets import ShareOffset


class Admin(Protocol):
    """The calls of `AdminClient` that positions, lag and resets need; it is in a higher layer."""

    async def list_topics(self, *, include_internal: bool) -> list[str]:
        """Return the names of all topics."""
        ...

    async def describe_topics(self, names: Sequence[str]) -> list[TopicInfo]:
        """Return these topics."""
        ...

    async def list_offsets(
        self, times: Mapping[TopicPartition, int]
    ) -> dict[TopicPartition, OffsetAndTimestamp]:
        """Return the first offset at or after each time."""
        ...

    async def describe_groups(self, names: Sequence[str]) -> dict[str, GroupDescription]:
        """Return these groups."""
        ...

    async def list_group_offsets(self, name: str) -> CommittedOffsets:
        """Return the committed offsets of a group."""
        ...

    async def list_share_group_offsets(self, name: str) -> Mapping[TopicPartition, ShareOffset]:
        """Return the start offsets of a share group."""
        ...

    async def alter_group_offsets(self, name: str, offsets: Offsets) -> None:
        """Commit offsets."""
        ...

    async def alter_share_group_offsets(
        self, name: str, offsets: Mapping[TopicPartition, int]
    ) -> None:
        """Set start offsets."""
        ...


class Position(NamedTuple):
    """Where a group is in one partition; `offset` is None until it has started there."""

    offset: int | None = None
    metadata: str = ""
    """The text that was committed with the offset; a share group has none."""
    share_lag: int | None = None
    """The lag of a share group, as the broker has counted it."""


type Positions = Mapping[TopicPartition, Position]


async def find_group(admin: Admin, group_id: str) -> GroupDescription | None:
    """Return a group; None if it does not exist, or has a type that this client does not know."""
    try:
        return (await admin.describe_groups([group_id]))[group_id]
    except KafkaError as error:
        if error.code is not ErrorCode.GROUP_ID_NOT_FOUND:
            raise
        return None


def is_share_group(group: GroupDescription | GroupListing | None) -> bool:
    """Return whether a group has start offsets; an unknown group has committed offsets."""
    return group is not None and group.type == SHARE


async def read_positions(admin: Admin, group_id: str, is_share: bool) -> Positions:
    """Return the positions of a group in all partitions for which it has state."""
    if not is_share:
        return committed_positions(await admin.list_group_offsets(group_id))
    found = await admin.list_share_group_offsets(group_id)
    return {name: Position(each.start_offset, share_lag=each.lag) for name, each in found.items()}


def committed_positions(offsets: CommittedOffsets) -> Positions:
    """Return committed offsets as positions, for callers that read many groups at once."""
    return {name: Position(each.offset, each.metadata) for name, each in offsets.items()}


async def read_offsets(admin: Admin, group_id: str, is_share: bool) -> CommittedOffsets:
    """Return the positions that have an offset, in the form that `write_offsets` takes."""
    if not is_share:
        return await admin.list_group_offsets(group_id)  # With their leader epochs.
    return {
        name: OffsetAndMetadata(each.offset)
        for name, each in (await read_positions(admin, group_id, is_share)).items()
        if each.offset is not None
    }


async def write_offsets(
    admin: Admin, group_id: str, is_share: bool, offsets: CommittedOffsets
) -> None:
    """Set positions, and create the group if necessary; the broker refuses if it has members."""
    if is_share:
        starts = {name: each.offset for name, each in offsets.items()}
        await admin.alter_share_group_offsets(group_id, starts)
    else:
        await admin.alter_group_offsets(group_id, offsets)


async def in_whole_topics(admin: Admin, names: Iterable[TopicPartition]) -> list[TopicPartition]:
    """Return all partitions of the existing topics among these, in order.

    A group reads whole topics, also if it has committed in only some of their partitions.
    """
    topics = sorted({each.topic for each in await in_existing_topics(admin, names)})
    found = await admin.describe_topics(topics)
    return [TopicPartition(topic.name, each.index) for topic in found for each in topic.partitions]


async def in_existing_topics(admin: Admin, names: Iterable[TopicPartition]) -> list[TopicPartition]:
    """Return these partitions in order, without those of deleted topics.

    A position or an assignment can outlast its topic, and requests for its offsets would fail.
    """
    existing = set(await admin.list_topics(include_internal=True))
    return sorted(each for each in names if each.topic in existing)

"""Copies the offsets of groups, so that each continues at the same record."""

from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from ..client.administration.permissions import if_allowed
from ..client.administration.positions import is_share_group, read_offsets, write_offsets
from ..client.administration.remedy import Remedy, naming
from ..client.network.requests import LATEST
from ..client.record import OffsetAndMetadata
from ..protocol.acl_command import grant
from ..protocol.errors import ErrorCode, KafkaError
from ..protocol.topic_partition import TopicPartition
from ..tasks.admin.copying import NewOffsets
from ..tasks.formats.names import is_delay_name
from ..tasks.progress import first_unmoved, without_lost
from .progress import COPY_GROUP, PartitionCopy
from .run import Run, Side


class Group(NamedTuple):
    """A group whose offsets are copied."""

    name: str
    is_share: bool


Offsets = Mapping[TopicPartition, OffsetAndMetadata]
Groups = Mapping[Group, Offsets]
"""The committed offsets of each group, or the start offsets of a share group."""


async def read_groups(
    source: Side, partitions: Sequence[TopicPartition], left_out: Iterable[str] = ()
) -> Groups:
    """Return the groups with committed offsets for these partitions, except those `left_out`."""
    listed = [Group(each.group_id, is_share_group(each)) for each in await source.list_groups()]
    skipped = {COPY_GROUP, *left_out}
    found = {each: await read_offsets(source, *each) for each in listed if each.name not in skipped}
    for topic in filter(is_delay_name, {each.topic for each in partitions} - skipped):
        # Its group commits with the topic's id, so workers would ignore those commits in a copy.
        if starts := await if_allowed(first_unmoved(source, topic)):
            moved = {step: OffsetAndMetadata(start) for step, start in starts.items() if start}
            found[Group(topic, is_share=False)] = moved
    wanted = set(partitions)
    groups = {
        group: {each: offset for each, offset in offsets.items() if each in wanted}
        for group, offsets in found.items()
    }
    return {group: offsets for group, offsets in groups.items() if offsets}


async def write_groups(
    run: Run, groups: Groups, copies: Mapping[TopicPartition, PartitionCopy | NewOffsets]
) -> int:
    """Set the offsets of each group at the destination, but never back; return how many groups."""
    target, count = run.destination, 0
    for group, offsets in groups.items():
        await _warn_of_lost(run, group, offsets)
        remedy = Remedy(
            target.connector, grant(operation="read", group=group.name), case="at the destination"
        )
        try:
            with naming(remedy):
                existing = await read_offsets(target, *group)
        except KafkaError as error:
            if not group.is_share or error.code is not ErrorCode.UNSUPPORTED_VERSION:
                raise
            text = f"left out share group {group.name!r}: the destination has no share groups"
            run.lacks(text, is_usual=True)
            continue
        moved = {
            each: OffsetAndMetadata(copies[each].translate(committed.offset), committed.metadata)
            for each, committed in offsets.items()
        }
        ahead = {
            each: offset
            for each, offset in moved.items()
            if each not in existing or existing[each].offset < offset.offset
        }
        with naming(remedy):
            await write_offsets(target, *group, ahead)
        count += 1
    return count


async def _warn_of_lost(run: Run, group: Group, offsets: Offsets) -> None:
    """Warn of each commit that is beyond the end of its leader epoch.

    It is copied as it is, because some programs commit a constant epoch, although nothing is lost.
    """
    ends = await run.source.list_offsets(dict.fromkeys(offsets, LATEST))
    for name, commit in (await without_lost(run.source, dict(offsets), ends)).items():
        if commit.offset < offsets[name].offset:
            run.warn(
                f"group {group.name!r} has committed offset {offsets[name].offset} of "
                f"{name.topic}-{name.partition} with leader epoch {offsets[name].leader_epoch}, "
                f"which ends at offset {commit.offset}. If the source has lost records, the group "
                "has not read those in between: move it back with `minikafka group reset-offsets` "
                "at the destination"
            )

"""Copies the offsets of groups, so that each continues at the same record."""

from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from ...client.administration.permissions import if_allowed
from ...client.administration.positions import is_share_group, read_offsets, write_offsets
from ...client.administration.remedy import Remedy, naming
from ...client.network.requests import EARLIEST, LATEST
from ...client.record import OffsetAndMetadata
from ...hosting.shell_command import shell_command
from ...protocol.acl_command import grant
from ...protocol.errors import ErrorCode, KafkaError
from ...protocol.topic_partition import TopicPartition
from ...tasks.admin.copying import NewOffsets
from ...tasks.formats.names import is_delay_name
from ...tasks.progress import first_unmoved, without_lost
from ...worker.partitions.finished import decode_finished
from .progress import COPY_GROUP, PartitionCopy
from .run import Run, Side, content


class Group(NamedTuple):
    """A group whose offsets are copied."""

    name: str
    is_share: bool


type Offsets = Mapping[TopicPartition, OffsetAndMetadata]
type Groups = Mapping[Group, Offsets]
"""The committed offsets of each group, or the start offsets of a share group."""
type Copies = Mapping[TopicPartition, PartitionCopy | NewOffsets]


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


async def write_groups(run: Run, groups: Groups, copies: Copies) -> int:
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
        await _warn_of_skipped(run, group, offsets, existing, copies)
        _warn_of_repeated(run, group, offsets)
        count += 1
    return count


async def _warn_of_skipped(
    run: Run, group: Group, offsets: Offsets, existing: Offsets, copies: Copies
) -> None:
    """Warn of each topic in which the `existing` offsets at the destination skip records.

    The group is not moved back, because its consumers may have moved before the producers.
    """
    for topic in sorted({name.topic for name in offsets}):
        for name in (each for each in existing if each.topic == topic and each in copies):
            if await _skips(run, name, copies[name], offsets.get(name), existing[name].offset):
                options = "--topic", topic, "--to", "beginning"
                reset = shell_command("minikafka group reset-offsets", group.name, options=options)
                run.skips(
                    group.name,
                    f"group {group.name!r} is further ahead in {topic} at the destination than at "
                    "the source, so it will skip records. Unless it has processed them there, run "
                    f"`{reset}` at the destination, and copy again to set its offsets",
                )
                break


async def _skips(
    run: Run,
    name: TopicPartition,
    copy: PartitionCopy | NewOffsets,
    commit: OffsetAndMetadata | None,
    position: int,
) -> bool:
    """Return whether a `position` at the destination is beyond a record that is unread.

    `commit` is the group's commit at the source. Without one, all records count as unread.
    """
    safe = 0 if commit is None else copy.translate(commit.offset)
    if position <= safe or position <= (await run.destination.offsets_at([name], EARLIEST))[name]:
        return False
    if commit is None or isinstance(copy, NewOffsets) or position > copy.upper_bound(commit.offset):
        return True
    # In a compacted topic, the translation may be too low, and an earlier copy may have set the
    # exact offset. Only the records can tell.
    passed = await _hashes(run.destination, name, range(safe, position))
    unread = await _hashes(run.source, name, range(commit.offset, copy.progress.source))
    return not passed.isdisjoint(unread)


async def _hashes(side: Side, name: TopicPartition, offsets: range) -> set[int]:
    return {hash(content(each)) async for records in side.read(name, offsets) for each in records}


def _warn_of_repeated(run: Run, group: Group, offsets: Offsets) -> None:
    """Warn if a worker's commit lists finished records; that list is valid only at the source."""
    names = [e for e, commit in offsets.items() if decode_finished(commit, group.name, e.partition)]
    for topic in sorted({name.topic for name in names}):
        # Before the final run, workers are running, and most of their commits have such a list.
        (run.warn if run.is_final else run.say)(
            f"group {group.name!r} has finished records of {topic} behind an unfinished one, and "
            "will process them again at the destination: to avoid that, let its workers catch up "
            "at the source, and copy again"
        )


async def _warn_of_lost(run: Run, group: Group, offsets: Offsets) -> None:
    """Warn of each commit that is beyond the end of its leader epoch.

    It is copied as it is, because some programs commit a constant epoch, although nothing is lost.
    """
    ends = await run.source.list_offsets(dict.fromkeys(offsets, LATEST))
    for name, commit in (await without_lost(run.source, dict(offsets), ends)).items():
        if commit.offset < offsets[name].offset:
            run.skips(
                group.name,
                f"group {group.name!r} has committed offset {offsets[name].offset} of "
                f"{name.topic}-{name.partition} with leader epoch {offsets[name].leader_epoch}, "
                f"which ends at offset {commit.offset}. If the source has lost records, the group "
                "has not read those in between: move it back with `minikafka group reset-offsets` "
                "at the destination",
            )

"""Finds out which jobs of a queue are finished, in a consumer group or a share group."""

from collections.abc import Mapping
from typing import NamedTuple

from ..client.admin import AdminClient
from ..client.administration.positions import find_group, is_share_group
from ..client.delay.steps import STEP_COUNT
from ..client.group.offsets import CommittedOffsets
from ..client.network.requests import EARLIEST, LATEST, OffsetAndTimestamp, epoch_end_offsets
from ..client.record import OffsetAndMetadata
from ..protocol.primitives import NO_EPOCH
from ..protocol.topic_partition import TopicPartition
from ..worker import decode_finished


class GroupKind(NamedTuple):
    """Whether a group is a share group, and its number of members."""

    is_share: bool
    member_count: int

    def __str__(self) -> str:
        return "share group" if self.is_share else "consumer group"


class Progress(NamedTuple):
    """A partition has the offsets from `first` to below `end`; all below `start` are finished.

    `finished_count` is the number of finished records above `start`.
    """

    first: int
    start: int
    end: int
    finished_count: int


async def group_kind(admin: AdminClient, group_id: str) -> GroupKind | None:
    """Return the kind of a group; None if it does not exist."""
    found = await find_group(admin, group_id)
    return None if found is None else GroupKind(is_share_group(found), len(found.members))


async def progress_of(
    admin: AdminClient, group_id: str, topic: str, is_share: bool
) -> dict[TopicPartition, Progress]:
    """Return the progress of a group in all partitions of a topic; raises KafkaError."""
    [found] = await admin.describe_topics([topic])
    names = [TopicPartition(topic, partition) for partition in range(len(found.partitions))]
    return await progress_in(admin, group_id, names, is_share)


async def progress_in(
    admin: AdminClient, group_id: str, names: list[TopicPartition], is_share: bool
) -> dict[TopicPartition, Progress]:
    """Return the progress of a group in these partitions; raises KafkaError."""
    firsts = await admin.list_offsets(dict.fromkeys(names, EARLIEST))
    starts: dict[TopicPartition, tuple[int, int]] = {}
    if is_share:
        # Before the lag: a record that arrives in between must not look like a finished one.
        ends = await admin.list_offsets(dict.fromkeys(names, LATEST))
        for name, (start, lag) in (await admin.list_share_group_offsets(group_id, names)).items():
            if start is not None and start >= firsts[name].offset and lag == 0:
                # Kafka's start offset trails the last acceptances.
                starts[name] = ends[name].offset, 0
            elif start is not None:
                starts[name] = start, 0 if lag is None else ends[name].offset - start - lag
    else:
        commits = await admin.list_group_offsets(group_id, names)
        ends = await admin.list_offsets(dict.fromkeys(names, LATEST))
        for name, commit in (await without_lost(admin, commits, ends)).items():
            finished = decode_finished(commit, group_id, name.partition)
            starts[name] = commit.offset, 0 if finished is None else finished.size

    def progress(name: TopicPartition) -> Progress:
        first, end = firsts[name].offset, ends[name].offset
        start, count = starts.get(name, (first, 0))
        if start < first:  # Records were deleted, and the group has not noticed yet.
            return Progress(first, first, end, 0)
        return Progress(first, min(start, end), end, max(count, 0))

    return {name: progress(name) for name in names}


async def first_unmoved(admin: AdminClient, delay_topic: str) -> dict[TopicPartition, int]:
    """Return for each step of a delay topic the first offset that no worker has moved on.

    A commit is ignored if its metadata names another topic id. Raises KafkaError.
    """
    [topic] = await admin.describe_topics([delay_topic])
    steps = [TopicPartition(delay_topic, each.index) for each in topic.partitions[:STEP_COUNT]]
    firsts = await admin.list_offsets(dict.fromkeys(steps, EARLIEST))
    commits = await admin.list_group_offsets(delay_topic, steps)
    own = {name: each for name, each in commits.items() if each.metadata in ("", topic.id.hex())}
    moved = await without_lost(admin, own, await admin.list_offsets(dict.fromkeys(own, LATEST)))
    return {name: max(each.offset, moved.get(name, each).offset) for name, each in firsts.items()}


async def without_lost(
    admin: AdminClient, commits: CommittedOffsets, ends: Mapping[TopicPartition, OffsetAndTimestamp]
) -> CommittedOffsets:
    """Return what still holds of these commits if the logs have lost records; raises KafkaError.

    New jobs may have the offsets of lost ones. So a commit counts only up to the end of its leader
    epoch (KIP-320). It is left out if the leader does not know that epoch, or if it is still beyond
    the log. `ends` are the LATEST offsets, listed after the commits.
    """
    earlier = {
        name: commit.leader_epoch
        for name, commit in commits.items()
        if commit.leader_epoch not in (NO_EPOCH, ends[name].leader_epoch)
    }
    network = admin._require_running()  # pyright: ignore[reportPrivateUsage]
    timeout_ms = admin._timeout_ms  # pyright: ignore[reportPrivateUsage]
    found = dict(commits)
    for name, end in (await epoch_end_offsets(network, earlier, timeout_ms)).items():
        if end < commits[name].offset:
            found[name] = OffsetAndMetadata(end)
    return {name: each for name, each in found.items() if 0 <= each.offset <= ends[name].offset}

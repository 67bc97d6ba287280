"""Commands that give the vote of a node to its disk, add voters, or replace a lost majority. PURE.

`raft.voters` explains the records, and why these changes are safe.
"""

from collections.abc import Collection, Set
from dataclasses import replace

from ...protocol.errors import ErrorCode
from ...protocol.restored_epochs import first_epoch_after_restore
from ..metadata.image import Image
from ..metadata.records import FormatUpgraded, ProducerIdsReserved
from ..raft.messages import NO_NODE, ReplicaKey
from ..raft.records import MetadataRecord, VoterRemoved
from ..raft.voters import majority_of, voter_pinned
from .command import CommandResult
from .features import FORMAT_WITH_ADDED_VOTERS, FORMAT_WITH_VOTER_CHANGES
from .partitions import all_partitions, change_records
from .restores import moved_epoch

MIN_GROWN_VOTERS = 3
SKIPPED_PRODUCER_IDS = 1_000_000
SKIPPED_PARTITION_EPOCHS = 10_000
"""A recovered quorum skips the producer ids and the epochs that the lost voters may have used."""


def admit_voter(
    image: Image, voter_ids: Collection[int], node: ReplicaKey, *, may_replace: bool
) -> CommandResult:
    """Take the next step that gives `node` the vote of its id, if there is one.

    If another disk has the vote, the step is to remove it. That needs `may_replace`, storage
    format 2, and a majority of other disks. The next call then pins the disk of `node`.
    """
    pinned = image.voters.get(node.node_id)
    if node.node_id not in voter_ids or pinned == node.directory_id:
        return CommandResult([])
    if pinned is None:
        return CommandResult([voter_pinned(node)])
    is_dispensable = len(image.voters) > majority_of(len(voter_ids))
    if may_replace and is_dispensable and image.format >= FORMAT_WITH_VOTER_CHANGES:
        return CommandResult([VoterRemoved(voter_id=node.node_id)])
    return CommandResult([])


def add_voters(image: Image, sole: ReplicaKey, broker_ids: Set[int]) -> CommandResult:
    """Let brokers vote beside the sole voter. The records must be one batch of that voter's log."""
    added = sorted(broker_ids - {sole.node_id})
    if added and {sole.node_id, *added} == set(image.voter_ids):
        return CommandResult([])
    if reason := _why_not_add(image, sole.node_id, added):
        return CommandResult([], ErrorCode.INVALID_REQUEST, reason)
    disks = [sole, *(ReplicaKey(each, image.brokers[each].directory_id) for each in added)]
    upgrade = FormatUpgraded(format=max(image.format, FORMAT_WITH_ADDED_VOTERS))
    return CommandResult([upgrade, *map(voter_pinned, disks)])


def _why_not_add(image: Image, own_id: int, added: list[int]) -> str | None:
    if len(image.voter_ids) > 1:
        return f"its cluster already has the voters {list(image.voter_ids)}, which cannot change"
    if image.voter_ids != (own_id,):
        return f"node {own_id} is not a voter; use the directory of the only voter"
    if 1 + len(added) < MIN_GROWN_VOTERS:
        return "name at least two new voters: it takes three to survive the failure of one"
    if unknown := [each for each in added if each not in image.brokers]:
        return (
            f"node {unknown[0]} is not a broker of its cluster; start that node with --join first"
        )
    return None


def recover_quorum(image: Image, survivor: ReplicaKey) -> list[MetadataRecord]:
    """Return the records that leave `survivor` as the only disk with a vote.

    Any disks of the other voters can then elect it. Its image may be outdated, so no replica counts
    as in sync any more, and each partition elects its longest log.
    """
    first_epoch = first_epoch_after_restore(image.first_leader_epoch, 0, 0)
    records: list[MetadataRecord] = [
        FormatUpgraded(format=max(image.format, FORMAT_WITH_VOTER_CHANGES))
    ]
    for topic, before in all_partitions(image):
        after = replace(
            before,
            leader=NO_NODE,
            isr=(),
            elr=(),
            leader_epoch=moved_epoch(before.leader_epoch, image, first_epoch),
            partition_epoch=before.partition_epoch + SKIPPED_PARTITION_EPOCHS,
        )
        records += change_records(topic, before, after)
    next_id = image.next_producer_id + SKIPPED_PRODUCER_IDS
    return [
        *records,
        ProducerIdsReserved(
            broker_id=survivor.node_id, next_producer_id=next_id, first_leader_epoch=first_epoch
        ),
        *(VoterRemoved(voter_id=each) for each in sorted(image.voters) if each != survivor.node_id),
        voter_pinned(survivor),
    ]

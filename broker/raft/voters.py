"""Which disks vote, and the records that change this (KIP-853). PURE.

A vote belongs to a node together with its disk, because a node with another disk does not know what
it has voted for and acknowledged. The log says which disk that is:

    VoterPinned    voter_id, directory_id    this disk votes for the id
    VoterRemoved   voter_id                  no disk votes for the id

A record takes effect on each node when it is appended, and loses it if it is truncated. To replace
a disk, the leader removes the old one, waits until that is committed, and pins the new one. Each
majority of the voters in between is also one of those before and of those after. Two nodes that
disagree about the voters therefore cannot both lead.

While the log names less than a majority of the disks, no leader could be elected by this rule. Any
disk then votes for the other ids. This is the case when a cluster is created, and after `minikafka
recover-quorum`.

The ids of the voters, and so the size of a majority, change at most once: `minikafka add-voters`
appends a batch that pins further ids to the log of a stopped sole voter. Two rules keep the old
quorum and the new one from both having a leader:

- A node starts as the sole voter only if its whole log, committed or not, names no other voter.
- A node stands for election only if its log names all configured voters. It then has that batch,
  and so everything that the sole voter has committed. The other nodes still vote.

Difference from Kafka: there, voters are added and removed one by one while the cluster runs.
"""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from .messages import ReplicaKey
from .records import ClusterCreated, VoterPinned, VoterRemoved

NO_DISK = ""
"""The directory id of a voter whose disk is not pinned."""


def majority_of(voter_count: int) -> int:
    """Return the smallest number of voters that is more than half of them."""
    return voter_count // 2 + 1


def has_vote(voters: Mapping[int, str], node: ReplicaKey) -> bool:
    """Return whether `node` votes; `voters` has the directory id of each voter, or NO_DISK."""
    pinned = voters.get(node.node_id)
    if pinned == NO_DISK:
        return sum(each != NO_DISK for each in voters.values()) < majority_of(len(voters))
    return pinned == node.directory_id


def voter_pinned(voter: ReplicaKey) -> VoterPinned:
    """Return the record that gives the vote of an id to a disk."""
    return VoterPinned(voter_id=voter.node_id, directory_id=voter.directory_id)


def voter_changes(records: Iterable[Any]) -> Iterator[ReplicaKey]:
    """Yield each voter that the records change, with its new disk or NO_DISK."""
    for record in records:
        match record:
            case ClusterCreated():
                yield from (ReplicaKey(each, NO_DISK) for each in record.voter_ids)
            case VoterPinned():
                yield ReplicaKey(record.voter_id, record.directory_id)
            case VoterRemoved():
                yield ReplicaKey(record.voter_id, NO_DISK)
            case _:
                pass

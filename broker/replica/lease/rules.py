"""How long the followers extend a lease, what shows a successor, and what rules one out. PURE."""

from collections.abc import Callable, Collection, Mapping
from math import inf
from typing import NamedTuple

from ....protocol.api.metadata import MetadataResponse
from ...raft.voters import majority_of


class Leadership(NamedTuple):
    """A partition whose leader is to be confirmed."""

    key: tuple[bytes, int]
    """The topic id and the index."""
    leader_epoch: int
    """The epoch at the start of the confirmation."""
    is_held: bool
    """Whether this broker still serves the partition in that epoch."""
    in_sync_followers: Collection[int]
    """The other brokers in the maximal ISR, which includes those that are about to join."""
    replicas: Collection[int]
    elr: Collection[int]
    """The eligible leader replicas (KIP-966)."""


def extended_until_ms(
    node_id: int,
    followers: Collection[int],
    voters: Collection[int],
    fetched_ms: Mapping[int, float],
    session_timeout_ms: int,
) -> float:
    """Return until when a broker may lead without the controller; -inf if it may not.

    `followers` are the other brokers in the maximal ISR of any partition that it leads, and
    `fetched_ms` has the monotonic time of each broker's last fetch. Within the last session
    timeout, the broker needs a fetch from:

    1. Each of these followers, of which there must be one. Its successor would be among them, and
       stops fetching when it takes over.
    2. A majority of the voters, counting itself. The controller needs a majority too, so one of
       these voters takes part in any decision to fence the broker, and stops fetching when it
       applies that decision. Otherwise, a leader and its follower that are cut off together would
       accept records for a deleted topic for ever.

    Records with acks=all do not depend on this rule: the high watermark waits for the successor,
    which confirms nothing to its predecessor. The rule limits how long a replaced leader gives
    stale answers, and acknowledges records with acks=1 that will be lost.
    """
    if not followers or not voters:
        return -inf
    heard_ms = {**fetched_ms, node_id: inf}
    followers_ms = min(heard_ms.get(each, -inf) for each in followers)
    majority_ms = sorted(heard_ms.get(each, -inf) for each in voters)[-majority_of(len(voters))]
    return min(followers_ms, majority_ms) + session_timeout_ms


def shows_successor(
    metadata: MetadataResponse, node_id: int, leader_epochs: Mapping[tuple[bytes, int], int]
) -> bool:
    """Whether a follower's metadata shows that this broker is fenced, or has lost a partition.

    `leader_epochs` has the partitions that this broker leads, by topic id and index. An older epoch
    or an unknown topic proves nothing, because the follower's metadata may be behind.
    """
    return _is_fenced(metadata, node_id) or _has_later_leader(metadata, node_id, leader_epochs)


def awaited_replicas(
    node_id: int,
    partitions: Collection[Leadership],
    is_alive: Callable[[int], bool],
    responses: Mapping[int, MetadataResponse],
) -> set[int] | None:
    """Return the replicas that have yet to confirm this leader; None if it has lost a partition.

    `responses` has the metadata of the replicas that have responded since the confirmation began.
    An empty set means that the leader's state was current at that time. This needs no clock and no
    controller. A successor goes unnoticed only after an unclean election, or if it and all its
    in-sync followers were down when the leader was cut off.
    """
    if not all(each.is_held for each in partitions):
        return None
    epochs = {each.key: each.leader_epoch for each in partitions}
    if any(_has_later_leader(each, node_id, epochs) for each in responses.values()):
        return None
    needed: set[int] = set()
    for each in partitions:
        # The first successor is usually one of these, and knows of its own election before it
        # accepts a write. Any of them may be the one, so a majority is not enough.
        needed.update(each.in_sync_followers)
        # Below min.insync.replicas, it may also be an eligible leader replica, even one that seems
        # to be down. But that commits nothing until other replicas follow it.
        if each.elr:
            needed.update(filter(is_alive, each.replicas))
    # A replica that lists the leader as fenced may be ahead of it, or may not have heard of its
    # return yet. Like a missing response, that proves nothing, and many clients would pass an error
    # on to the application. So the leader waits, as it does for a write: until the replica agrees
    # or leaves the ISR, or until the lease ends.
    agreeing = {replica for replica, each in responses.items() if not _is_fenced(each, node_id)}
    return needed - agreeing - {node_id}


def _is_fenced(metadata: MetadataResponse, node_id: int) -> bool:
    return all(each.node_id != node_id for each in metadata.brokers)


def _has_later_leader(
    metadata: MetadataResponse, node_id: int, leader_epochs: Mapping[tuple[bytes, int], int]
) -> bool:
    return any(
        each.leader_epoch > leader_epochs.get((topic.topic_id, each.partition_index), inf)
        for topic in metadata.topics
        for each in topic.partitions
        if each.leader_id != node_id
    )

"""How long the followers extend a lease, what shows a successor, and what rules one out. PURE."""

from collections.abc import Callable, Collection, Mapping
from enum import Enum, auto
from math import inf
from typing import NamedTuple

from ....protocol.api.metadata import MetadataResponse
from ...raft.voters import majority_of


class View(Enum):
    """What the metadata of another replica says about a leader."""

    AGREES = auto()
    FENCED = auto()
    """It knows no successor, but does not list the leader as running."""
    REPLACED = auto()


class Leadership(NamedTuple):
    """A partition whose leader is to be confirmed."""

    is_held: bool
    """Whether this broker still serves it in the epoch in which the confirmation began."""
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


def view_of(
    metadata: MetadataResponse, node_id: int, leader_epochs: Mapping[tuple[bytes, int], int]
) -> View:
    """Return whether a follower's metadata shows this broker as fenced, or a partition as lost.

    `leader_epochs` has the partitions that this broker leads, by topic id and index. An older epoch
    or an unknown topic proves nothing, because the follower's metadata may be behind.
    """
    for topic in metadata.topics:
        for each in topic.partitions:
            known_epoch = leader_epochs.get((topic.topic_id, each.partition_index), inf)
            if each.leader_epoch > known_epoch and each.leader_id != node_id:
                return View.REPLACED
    is_listed = node_id in [each.node_id for each in metadata.brokers]
    return View.AGREES if is_listed else View.FENCED


def awaited_replicas(
    node_id: int,
    partitions: Collection[Leadership],
    is_alive: Callable[[int], bool],
    views: Mapping[int, View],
) -> set[int] | None:
    """Return the replicas that have yet to confirm this leader; None if it has lost a partition.

    `views` has the replicas that have responded since the confirmation began. An empty set means
    that the leader's state was current at that time. This needs no clock and no controller. A
    successor goes unnoticed only after an unclean election, or if it and all its in-sync followers
    were down when the leader was cut off.
    """
    if View.REPLACED in views.values():
        return None
    needed: set[int] = set()
    for each in partitions:
        if not each.is_held:
            return None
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
    return {each for each in needed if each != node_id and views.get(each) is not View.AGREES}

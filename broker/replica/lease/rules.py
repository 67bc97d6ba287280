"""How long the followers extend a lease, and what ends an extension early. PURE."""

from collections.abc import Collection, Mapping
from math import inf

from ....protocol.api.metadata import MetadataResponse
from ...raft.voters import majority_of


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
    is_fenced = all(each.node_id != node_id for each in metadata.brokers)
    return is_fenced or any(
        each.leader_epoch > leader_epochs.get((topic.topic_id, each.partition_index), inf)
        for topic in metadata.topics
        for each in topic.partitions
        if each.leader_id != node_id
    )

"""The assignors of consumer groups, which run in the coordinator (KIP-848). PURE.

    uniform   as even as the subscriptions allow, and moves as few partitions as possible
    range     divides each topic into ranges, so that equal partitions of topics stay together

They use the algorithms of the classic strategies `sticky` and `range` in `protocol/assignors.py`.
"""

from collections.abc import Callable, Mapping
from typing import Final

from ....protocol.assignors import Assignment, MemberSubscription, RangeAssignor, assign_sticky

type Assign = Callable[[Mapping[str, int], Mapping[str, MemberSubscription]], Assignment]
"""Gets the partition count of each topic, and the members; `owned` is their last target."""


def assign_uniform(
    partition_counts: Mapping[str, int], members: Mapping[str, MemberSubscription]
) -> Assignment:
    """Assign the partitions evenly, and keep as many as possible with their members."""
    wants = {member_id: member.topics for member_id, member in members.items()}
    kept = {
        member_id: [each for each in member.owned if each.topic in topics]
        for member_id, member in members.items()
        for topics in (set(member.topics),)
    }
    if len(set(wants.values())) == 1:
        # The shares are known. Cutting to them saves a search among all members for each move.
        share, larger_count = divmod(sum(partition_counts.values()), len(members))
        for rank, owned in enumerate(sorted(kept.values(), key=len, reverse=True)):
            owned.sort(key=lambda each: (each.partition, each.topic))
            del owned[share + (rank < larger_count) :]
    owners = {each: member_id for member_id, owned in kept.items() for each in owned}
    return assign_sticky(partition_counts, wants, owners)


SERVER_ASSIGNORS: Final[Mapping[str, Assign]] = {
    "uniform": assign_uniform,
    "range": RangeAssignor().assign,
}

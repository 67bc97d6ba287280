"""The assignor of share groups, which Kafka calls `simple` (KIP-932). PURE.

Members with the same subscription divide its partitions among them. With more members than
partitions, several read each partition, and every member gets one or two:

    2 members, 3 partitions    A: 0 2    B: 1
    3 members, 2 partitions    A: 0 1    B: 0    C: 1

A member keeps its partitions if the balance allows it, since a move releases acquired records.
"""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from itertools import islice

from ..modern.records import PartitionId

NAME = "simple"


def assign(
    partitions: Sequence[PartitionId], previous: Mapping[str, Collection[PartitionId]]
) -> dict[str, set[PartitionId]]:
    """Divide partitions among the members in `previous`, which has their last assignments."""
    if not partitions:
        return {}
    sharing = -(-len(previous) // len(partitions))
    places = Counter(dict.fromkeys(partitions, sharing))
    """How many more members each partition can get."""
    least, extra = divmod(places.total(), len(previous))
    members = sorted(previous, key=lambda each: (-len(previous[each]), each))
    quotas = {member: least + (rank < extra) for rank, member in enumerate(members)}
    targets: dict[str, set[PartitionId]] = {}
    for member, quota in quotas.items():
        targets[member] = set(sorted(each for each in previous[member] if places[each])[:quota])
        places.subtract(targets[member])
    free = (each for turn in range(sharing) for each in partitions if places[each] > turn)
    for member, quota in quotas.items():
        targets[member].update(islice(free, quota - len(targets[member])))
    return targets

"""Assigns the partitions of a consumer group to its members. PURE.

The group's leader assigns partitions to all members, with an assignor that every member supports:

    name                 example: topics t0 and t1 of three partitions each, members A and B
    range                divides each topic into ranges    A t0p0 t0p1 t1p0 t1p1   B t0p2 t1p2
    roundrobin           assigns partitions in turn        A t0p0 t0p2 t1p1   B t0p1 t1p0 t1p2
    sticky               balanced, and moves as few        starts like roundrobin
                         partitions as possible (KIP-54)
    cooperative-sticky   the same, and members keep        starts like roundrobin
                         reading meanwhile (KIP-429)

Members are served in the order of their ids; static members first, in the order of their instance
ids, so that one that restarts with another member id gets its partitions back (KIP-345).

With the first three, members give up all partitions before they join again. With cooperative-sticky
they keep them, so moving a partition takes two generations: in the first nobody gets it, its owner
gives it up and joins again, and the second assigns it to the new owner.

Members report the partitions that they own. If two report the same one, the higher generation wins;
with equal generations neither owns it. Data that cannot be decoded reports nothing.

The leader may be a client in another language or an old version, so names, order and bytes are
those of Kafka's Java client. Not supported: racks (KIP-881), which only affect the distance between
members and their partitions.

`assign_sticky` works in three steps:

    1. keep       each member keeps what it owns and still wants
    2. assign     each remaining partition goes to the least loaded member that wants it
    3. balance    while a member has at least two partitions more than another, one of them moves;
                  first only those assigned in step 2, then all

Sometimes only a third member can balance two others:

    A has 3, wants x      A ──x──▶ B ──y──▶ C      A has 2
    B has 2, wants x, y                            B has 2
    C has 1, wants y                               C has 2

So balancing searches for the shortest such path, and moves one partition along each of its steps.
When no path is left, no other assignment is more balanced: these are the optimal semi-matchings of
Harvey, Ladner, Lovász and Tamir (2006). If all members want the same topics, their shares differ by
at most one, and no more partitions have moved than that requires.

Partitions wanted by the same members form a *pool*, and any partition of a pool will do for a step.
A group has few pools, so the search looks at members and pools, not at partitions.

The partitions of step 2 move first so that a cooperative group settles: those withheld in one
generation are assigned in the next with the same result, without taking others from their owners.
"""

from abc import ABC, abstractmethod
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from heapq import heapify, heapreplace
from itertools import chain, cycle
from operator import attrgetter
from struct import Struct
from typing import Final, NamedTuple

from .codec import decode, encode
from .consumer_protocol import OwnedTopicPartitions, StickyAssignorUserData
from .primitives import ProtocolError
from .topic_partition import TopicPartition

NO_GENERATION: Final = -1

_GENERATION: Final = Struct(">i")  # all that a cooperative-sticky member adds to its subscription

type Assignment = dict[str, list[TopicPartition]]
"""The partitions of each member, in order."""


@dataclass(frozen=True, slots=True)
class MemberSubscription:
    """The topics of a member, and the partitions that it reports to own."""

    topics: tuple[str, ...]
    owned: tuple[TopicPartition, ...] = ()
    generation: int = NO_GENERATION
    """The generation in which it owned them, -1 if it is not reported."""
    user_data: bytes | None = None
    instance_id: str | None = None
    """The `group.instance.id` of a static member."""


class Assignor(ABC):
    """A strategy for the assignment; it has no state."""

    name: str
    """The name that members send to the coordinator."""
    is_cooperative = False
    """Whether members keep their partitions while they join again."""

    def user_data(self, owned: Sequence[TopicPartition], generation: int) -> bytes | None:
        """Return the data that this member sends to the leader's assignor, or None.

        `owned` are the member's partitions; `generation` is -1 if it has owned none yet.
        """
        return None

    @abstractmethod
    def assign(
        self, partition_counts: Mapping[str, int], members: Mapping[str, MemberSubscription]
    ) -> Assignment:
        """Assign the partitions of these topics; every member gets an entry, even an empty one."""


class RangeAssignor(Assignor):
    """Divides each topic into ranges; equal partitions of similar topics get the same member."""

    name = "range"

    def assign(
        self, partition_counts: Mapping[str, int], members: Mapping[str, MemberSubscription]
    ) -> Assignment:
        """Assign ranges of equal length; the first members get one more if there is a remainder."""
        wants = _wants(members)
        assignment: Assignment = {member: [] for member in wants}
        for topic, count in sorted(partition_counts.items()):
            subscribers = [member for member, topics in wants.items() if topic in topics]
            end = 0
            for number, member in enumerate(subscribers):
                length, remainder = divmod(count, len(subscribers))
                first, end = end, end + length + (number < remainder)
                assignment[member] += (TopicPartition(topic, each) for each in range(first, end))
        return assignment


class RoundRobinAssignor(Assignor):
    """Assigns partitions in turn, and skips members that do not want them."""

    name = "roundrobin"

    def assign(
        self, partition_counts: Mapping[str, int], members: Mapping[str, MemberSubscription]
    ) -> Assignment:
        """Assign by topic name and partition number; the turn continues from topic to topic."""
        wants = _wants(members)
        assignment: Assignment = {member: [] for member in wants}
        wanted = set[str]().union(*wants.values())
        turns = cycle(wants)
        for topic in sorted(wanted & partition_counts.keys()):
            for index in range(partition_counts[topic]):
                member = next(member for member in turns if topic in wants[member])
                assignment[member].append(TopicPartition(topic, index))
        return assignment


class StickyAssignor(Assignor):
    """Balances the partitions, and moves as few as possible."""

    name = "sticky"

    def user_data(self, owned: Sequence[TopicPartition], generation: int) -> bytes | None:
        """Return the partitions given up before joining again; nothing for a new member."""
        if not owned and generation == NO_GENERATION:
            return None
        data = StickyAssignorUserData(
            previous_assignment=partitions_by_topic(owned), generation=generation
        )
        return b"".join(encode(data, 1))

    def assign(
        self, partition_counts: Mapping[str, int], members: Mapping[str, MemberSubscription]
    ) -> Assignment:
        """Assign as `assign_sticky` does."""
        claims = {name: _claim_of_sticky(member) for name, member in members.items()}
        return assign_sticky(partition_counts, _wants(members), _owners(claims))


class CooperativeStickyAssignor(Assignor):
    """Like `StickyAssignor`, but only the partitions that move are interrupted."""

    name = "cooperative-sticky"
    is_cooperative = True

    def user_data(self, owned: Sequence[TopicPartition], generation: int) -> bytes:
        """Return the generation, for leaders that do not read it from the subscription."""
        return _GENERATION.pack(generation)

    def assign(
        self, partition_counts: Mapping[str, int], members: Mapping[str, MemberSubscription]
    ) -> Assignment:
        """Assign like sticky, but withhold partitions that another member has to give up first."""
        claims = {name: _claim_of_cooperative(member) for name, member in members.items()}
        owners = _owners(claims)
        claimed = frozenset[TopicPartition]().union(
            *(claim.partitions for claim in claims.values())
        )
        assignment = assign_sticky(partition_counts, _wants(members), owners)
        return {
            member: [
                partition
                for partition in partitions
                if owners.get(partition) == member or partition not in claimed
            ]
            for member, partitions in assignment.items()
        }


ASSIGNORS: Final[Mapping[str, Assignor]] = {
    assignor.name: assignor
    for assignor in (
        RangeAssignor(),
        RoundRobinAssignor(),
        StickyAssignor(),
        CooperativeStickyAssignor(),
    )
}
"""The assignors by name."""


def assign_sticky(
    partition_counts: Mapping[str, int],
    wants: Mapping[str, Collection[str]],
    owners: Mapping[TopicPartition, str],
) -> Assignment:
    """Assign the partitions, and keep as many as possible with their owners.

    `wants` has the topics of each member; members named first are preferred.
    """
    numbers = {member: number for number, member in enumerate(wants)}
    balancer = _Balancer(len(numbers), _pools(partition_counts, wants))
    owned, rest = balancer.keep({each: numbers.get(name, -1) for each, name in owners.items()})
    added = balancer.assign(rest)
    balancer.balance(added)
    for share, more in zip(owned, added, strict=True):
        for pool, partitions in more.items():
            share.setdefault(pool, []).extend(partitions)
    balancer.balance(owned)
    return {member: sorted(chain(*owned[number].values())) for member, number in numbers.items()}


def partitions_by_topic(partitions: Iterable[TopicPartition]) -> list[OwnedTopicPartitions]:
    """Group partitions by topic, as the messages between members carry them."""
    topics: dict[str, OwnedTopicPartitions] = {}
    for topic, partition in partitions:
        entry = topics.setdefault(topic, OwnedTopicPartitions(topic=topic, partitions=[]))
        entry.partitions.append(partition)
    return list(topics.values())


def partitions_of(topics: Iterable[OwnedTopicPartitions]) -> list[TopicPartition]:
    """Return the partitions that `partitions_by_topic` grouped."""
    return [TopicPartition(each.topic, index) for each in topics for index in each.partitions]


class _Claim(NamedTuple):
    """The partitions that a member reports to own, and in which generation."""

    partitions: frozenset[TopicPartition]
    generation: int


def _claim_of_sticky(member: MemberSubscription) -> _Claim:
    """Return the partitions that a member reports in its user data, because it gave them up."""
    user_data = _decode_sticky(member.user_data)
    if user_data is None:
        return _Claim(frozenset(member.owned), member.generation)
    return _Claim(frozenset(partitions_of(user_data.previous_assignment)), user_data.generation)


def _claim_of_cooperative(member: MemberSubscription) -> _Claim:
    """Return the partitions that a member still owns, with the generation.

    Old clients report the generation in the user data instead of the subscription.
    """
    generation = member.generation
    if generation == NO_GENERATION:
        generation = _decode_generation(member.user_data)
    return _Claim(frozenset(member.owned), generation)


def _decode_sticky(user_data: bytes | None) -> StickyAssignorUserData | None:
    """Decode the user data of a sticky member; None if there is none, or it is invalid."""
    if user_data is None:
        return None
    for version in (1, 0):
        try:
            return decode(StickyAssignorUserData, memoryview(user_data), version)[0]
        except ProtocolError:
            continue
    return None


def _decode_generation(user_data: bytes | None) -> int:
    """Decode the generation of a cooperative-sticky member; librdkafka sends a longer form."""
    if user_data is not None and len(user_data) == _GENERATION.size:
        return _GENERATION.unpack(user_data)[0]
    sticky = _decode_sticky(user_data)
    return NO_GENERATION if sticky is None else sticky.generation


def _owners(claims: Mapping[str, _Claim]) -> dict[TopicPartition, str]:
    """Return the owner of each partition: the only one to claim it in the highest generation."""
    highest: dict[TopicPartition, tuple[int, str | None]] = {}
    for member, claim in claims.items():
        for partition in claim.partitions:
            generation, _ = highest.get(partition, (None, None))
            if generation is None or claim.generation > generation:
                highest[partition] = claim.generation, member
            elif claim.generation == generation:
                highest[partition] = generation, None
    return {partition: owner for partition, (_, owner) in highest.items() if owner is not None}


def _wants(members: Mapping[str, MemberSubscription]) -> dict[str, frozenset[str]]:
    """Return the topics of each member, in the order in which members are served."""

    def static_first(member: str) -> tuple[bool, str, str]:
        instance_id = members[member].instance_id
        return instance_id is None, instance_id or "", member

    return {
        member: frozenset(members[member].topics) for member in sorted(members, key=static_first)
    }


type _Share = dict[int, list[TopicPartition]]
"""A member's partitions by the index of their pool; the last one of each pool moves first."""

type _Step = tuple[int, int]
"""The member that a partition comes from, and the index of its pool."""

_BY_INDEX: Final = attrgetter("partition", "topic")
"""The order of kept partitions: those that move then come from many topics."""


@dataclass(frozen=True, slots=True)
class _Pool:
    """The partitions that the same members want; members are numbered in their order."""

    members: tuple[int, ...]
    partitions: list[TopicPartition]


def _pools(
    partition_counts: Mapping[str, int], wants: Mapping[str, Collection[str]]
) -> list[_Pool]:
    """Return all wanted partitions, starting with the pools that the fewest members want.

    Members that want several pools then get less of the later ones, which keeps them balanced.
    """
    members_of: dict[str, list[int]] = {}
    for number, topics in enumerate(wants.values()):
        for topic in set(topics) & partition_counts.keys():
            members_of.setdefault(topic, []).append(number)
    pools: dict[tuple[int, ...], _Pool] = {}
    for topic, numbers in members_of.items():
        members = tuple(numbers)
        pool = pools.setdefault(members, _Pool(members, []))
        pool.partitions.extend(
            TopicPartition(topic, index) for index in range(partition_counts[topic])
        )
    return sorted(pools.values(), key=lambda pool: (len(pool.members), pool.members))


class _Balancer:
    """Distributes the pools; keeps the number of partitions of each member."""

    def __init__(self, member_count: int, pools: list[_Pool]) -> None:
        self._pools = pools
        self._loads = [0] * member_count

    def keep(self, owners: Mapping[TopicPartition, int]) -> tuple[list[_Share], _Share]:
        """Return the partitions that each member keeps, and the rest."""
        shares: list[_Share] = [{} for _ in self._loads]
        rest: _Share = {}
        for index, pool in enumerate(self._pools):
            members = frozenset(pool.members)
            for partition in sorted(pool.partitions, key=_BY_INDEX):
                owner = owners.get(partition, -1)
                share = shares[owner] if owner in members else rest
                share.setdefault(index, []).append(partition)
        self._loads = [sum(map(len, share.values())) for share in shares]
        return shares, rest

    def assign(self, rest: _Share) -> list[_Share]:
        """Assign each partition to the least loaded member that wants it."""
        shares: list[_Share] = [{} for _ in self._loads]
        for index, partitions in rest.items():
            members = [(self._loads[member], member) for member in self._pools[index].members]
            heapify(members)
            for partition in sorted(partitions):
                load, member = members[0]
                shares[member].setdefault(index, []).append(partition)
                heapreplace(members, (load + 1, member))
                self._loads[member] += 1
        return shares

    def balance(self, shares: list[_Share]) -> None:
        """Move partitions of these shares until no move improves the balance."""
        load_of = self._loads.__getitem__
        unsettled: list[int] = list(range(len(shares)))
        while unsettled:
            source = max(unsettled, key=load_of)
            lowest = min(map(load_of, unsettled))
            if lowest > self._loads[source] - 2:
                return
            steps, target = self._search(source, lowest, shares)
            if target is None:
                # The members reached can exchange partitions only with each other.
                unsettled = [member for member in unsettled if member not in steps]
            else:
                self._move(shares, steps, target)

    def _search(
        self, source: int, lowest: int, shares: list[_Share]
    ) -> tuple[dict[int, _Step | None], int | None]:
        """Search the nearest member with at least two partitions fewer than `source`.

        Returns the last step of the path to each member reached, and that member or None.
        """
        steps: dict[int, _Step | None] = {source: None}
        tried: set[int] = set()
        last = [source]
        while last:
            reached: list[int] = []
            for giver, pool, taker in self._steps_from(last, shares, tried):
                if taker not in steps:
                    steps[taker] = giver, pool
                    reached.append(taker)
                    if self._loads[taker] == lowest:
                        return steps, taker
            least = min(reached, key=self._loads.__getitem__, default=source)
            if self._loads[least] <= self._loads[source] - 2:
                return steps, least
            last = reached
        return steps, None

    def _steps_from(
        self, members: list[int], shares: list[_Share], tried: set[int]
    ) -> Iterator[tuple[int, int, int]]:
        """Yield (giver, pool, taker) for each possible move, except for pools tried before."""
        for giver in members:
            for pool, partitions in shares[giver].items():
                if partitions and pool not in tried:
                    tried.add(pool)
                    for taker in self._pools[pool].members:
                        yield giver, pool, taker

    def _move(self, shares: list[_Share], steps: dict[int, _Step | None], target: int) -> None:
        """Move one partition along each step of the path to `target`."""
        self._loads[target] += 1
        taker = target
        while step := steps[taker]:
            giver, pool = step
            shares[taker].setdefault(pool, []).append(shares[giver][pool].pop())
            taker = giver
        self._loads[taker] -= 1

"""Checks during the run that each partition has one owner in the group (invariant I11).

    coordinator   no two members of a consumer group have, or still revoke, the same partition
    members       if the listeners of two members have the same partition, one of them is fenced:
                  it has left or was removed. A member gets records only of its own partitions

Like `watch`, the checks read private attributes of the node.
"""

from collections import Counter
from collections.abc import Iterable
from typing import Any

from minikafka.broker.group.consumer.group import ConsumerGroup
from minikafka.broker.group.shard import GroupState
from minikafka.protocol.api.consumer_group_heartbeat import STATIC_LEAVE_EPOCH

from ..support.parts import parts_of
from .machine import Machine


class Owners:
    """The owners of the partitions of one topic in one group."""

    def __init__(self, group_id: str, machines: list[Machine]) -> None:
        self.violations: list[str] = []
        self.counts = Counter[str]()
        """How often the group has changed its protocol, and members have got partitions."""
        self._group_id = group_id
        self._machines = machines
        self._held: dict[str, set[int]] = {}
        """The partitions that each member has as it sees it, by member id."""
        self._newest_epoch = -1
        """The highest leader epoch in which a node has coordinated the group."""
        self._type = ""

    def check_coordinator(self, machine: Machine) -> None:
        """Check the group after a node has written to `__consumer_offsets`."""
        group = self._group_on(machine)
        if group is None:
            return
        group_type = group.summarize().group_type
        if group_type != self._type and self._type:
            self.counts[f"change to {group_type}"] += 1
        self._type = group_type
        if isinstance(group, ConsumerGroup):
            members = group.members.values()
            owners = Counter(
                each for member in members for each in member.assigned | member.revoking
            )
            for (_, index), count in owners.items():
                if count > 1:
                    self._report(f"partition {index} has {count} owners on {machine.name}")

    def assign(self, member_id: str, partitions: Iterable[int]) -> None:
        """Note that the listener of a member has got these partitions."""
        held = self._held[member_id] = set(partitions)
        self.counts["assignment"] += bool(held)
        known = self._known_members()
        for other, theirs in self._held.items():
            if other != member_id and held & theirs and {member_id, other} <= known:
                self._report(f"the members {other} and {member_id} have {sorted(held & theirs)}")

    def revoke(self, member_id: str, partitions: Iterable[int]) -> None:
        """Note that the listener of a member has given up or lost these partitions."""
        self._held.get(member_id, set()).difference_update(partitions)

    def check_records(self, member_id: str, partitions: Iterable[int]) -> None:
        """Check the partitions from which a member has got records."""
        if foreign := set(partitions) - self._held.get(member_id, set()):
            self._report(f"member {member_id} gets records of {sorted(foreign)}, which it lacks")

    def is_stable(self, partition_count: int) -> bool:
        """Whether the group is stable, and its members have each partition once."""
        group = self._newest_group()
        held = [index for each in self._known_members() for index in self._held.get(each, ())]
        is_complete = sorted(held) == list(range(partition_count))
        return is_complete and group.summarize().state == "Stable"

    def _known_members(self) -> set[str]:
        """Return the ids of the members that are certainly not fenced."""
        group = self._newest_group()
        if isinstance(group, ConsumerGroup):
            return {key for key, each in group.members.items() if each.epoch != STATIC_LEAVE_EPOCH}
        return set() if group is None else {each.member_id for each in group.describe().members}

    def _newest_group(self) -> Any:
        """Return the group in the newest coordinator; None unless that one has it in memory."""
        return next(filter(None, map(self._group_on, self._machines)), None)

    def _group_on(self, machine: Machine) -> Any:
        """Return the group on a node, unless a later coordinator has taken it over."""
        coordinator = (
            parts_of(machine.node).coordinators.groups.running if machine.is_ready else None
        )
        shards = () if coordinator is None else coordinator._shards.values()
        for shard in shards:
            state: GroupState | None = shard.groups.get(self._group_id)
            if state and shard.is_current and shard.leader_epoch >= self._newest_epoch:
                self._newest_epoch = shard.leader_epoch
                return state.group
        return None

    def _report(self, sentence: str) -> None:
        if f"one owner: {sentence}" not in self.violations:
            self.violations.append(f"one owner: {sentence}")

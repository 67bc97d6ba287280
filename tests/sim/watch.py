"""Checks the invariants of a running cluster after each iteration of the event loop (I1-I10).

Only nodes that ran in this iteration are checked. Records are committed when any node has them
below its high watermark. They are then read, and compared with the logs of all nodes.

    whole        the leader with the newest epoch has all committed records                 I1
    in sync      so does each running member of the ISR and the ELR                         I2
    superset     the maximal ISR of a leader includes the ISR and the ELR, unless its ISR is
                 too small to acknowledge records                                           I3
    same         all nodes have identical bytes below their high watermarks                 I4, I5
    kept         committed records remain on each node that has them; a high watermark never
                 decreases while the node is running                                        I6, I9
    early        records that clients read, or that were acknowledged, are committed        I7
    chosen       a broker that may have lost records is in no ISR or ELR after its start, and
                 leads no partition, except as the last replica                             I8
    one leader   each epoch of a partition and of the quorum has only one leader            I9
    metadata     the same invariants are true for the metadata log                          I10
    one owner    each partition has one owner in the group; see `owners`                    I11

A log with damaged files is not read until its node has repaired it; its copies on other nodes are.

The checks read private attributes of the node by name, so they must be adapted when these are
renamed.
"""

from bisect import bisect_right
from collections.abc import Iterator
from typing import Any, NamedTuple
from zlib import crc32

from minikafka.broker.coordinator.registry import OFFSETS_TOPIC
from minikafka.protocol.batch import read_header
from minikafka.protocol.records import iterate_batches

from ..support.parts import parts_of
from .machine import Machine
from .owners import Owners

GROUP = "billing"
"""The group that reads the topic of all clients."""
SCRATCH = "scratch"
"""The topic that is deleted and created again."""
COMPACTED = "keys"
"""The topic of `compacted`, whose replicas do not have the same bytes."""
METADATA_LOG = ("__cluster_metadata", 0)
READ_BYTES = 1 << 20
type Name = tuple[str, int]


class Committed(NamedTuple):
    """A committed batch."""

    base_offset: int
    next_offset: int
    epoch: int
    checksum: int


class Replica(NamedTuple):
    """The current state of one log on one node."""

    log: Any
    end_offset: int
    high_watermark: int
    is_leader: bool
    epoch: int
    partition: Any = None
    """None for the metadata log."""


class Damage(NamedTuple):
    """A damaged file that its node may not have repaired yet."""

    machine: Machine
    folder: str
    """The directory of the file's log; empty for a file of the whole node."""
    lives: int
    passes: int
    """The node's starts before the damage, and its background passes since the last one."""

    def is_in(self, name: Name) -> bool:
        """Whether the file belongs to this log."""
        return self.folder == f"{name[0]}-{name[1]}"

    def is_found(self) -> bool:
        """Whether a whole background pass has followed, and no replica waits for its repair."""
        if not self.machine.is_ready or not parts_of(self.machine.node).has_parts:
            return False
        replicas = parts_of(self.machine.node).replicas
        controller = parts_of(self.machine.node).controller
        passes = self.passes + 2 if self.machine.lives == self.lives else 1
        is_waiting = replicas.unserved or any(each.damage for each in replicas.partitions.values())
        return replicas.faults.passes >= passes and not (is_waiting or controller.damage)


class LastState:
    """The state of a log on one node at the last check."""

    def __init__(self, log: Any) -> None:
        self.log = log
        self.end_offset = 0
        self.high_watermark = 0
        self.led_epoch = -1
        self.compared = 0
        """The offset up to which its records were compared with the committed ones."""


class Watch:
    """The invariants of a cluster; see the module."""

    def __init__(self, machines: list[Machine]) -> None:
        self.violations: list[str] = []
        self.owners = Owners(GROUP, machines)
        self.damage: Damage | None = None
        self.looks = 0
        self.leader_changes = 0
        self.moves = 0
        """The number of times that the leader of a log changed to another node."""
        self._last_leader: dict[Name, int] = {}
        self._newest: tuple[int, Any] = -1, None
        """The highest committed offset of the metadata log, and the image at this offset."""
        self._machines = machines
        self._committed: dict[Name, list[Committed]] = {}
        self._seen: dict[tuple[str, Name], LastState] = {}
        self._states: dict[str, dict[Name, tuple[Any, ...]]] = {}
        """The result of `states_of` at the last check, by process."""
        self._leaders: dict[tuple[Name, int], int] = {}

    def committed_offset(self, name: Name) -> int:
        """Return the offset up to which records of a log are known to be committed."""
        batches = self._committed.get(name)
        return batches[-1].next_offset if batches else 0

    def check_visible(self, client: str, name: Name, offset: int) -> None:
        """Check an offset that a client read, or that was acknowledged."""
        committed = self.committed_offset(name)
        if offset >= committed and not (self.damage and self.damage.is_in(name)):
            self._report(
                f"early: {client} has {name[0]}-{name[1]}@{offset}, {committed} is committed"
            )

    def note_damage(self, machine: Machine, folder: str) -> None:
        """Note that a file of a running node is about to be damaged."""
        self.damage = Damage(
            machine, folder, machine.lives, parts_of(machine.node).replicas.faults.passes
        )

    def can_lose_data_of(self, machine: Machine) -> bool:
        """Whether each partition has two other running replicas that are in sync."""
        image = self.newest_image()
        running = {
            each.config.node_id for each in self._machines if each is not machine and each.is_ready
        }
        return image is not None and all(
            len(running.intersection(partition.isr)) > 1
            for topic in image.topics.values()
            if topic.name != SCRATCH
            for partition in topic.partitions.values()
        )

    def has_copies_without(self, *machines: Machine) -> bool:
        """Whether the other machines have all committed records of each partition."""
        others = {
            each.config.node_id
            for each in self._machines
            if each not in machines and not each.may_have_lost
        }
        return all(others & {*each.isr, *each.elr} for each in self._partitions())

    def has_recovered(self, machine: Machine) -> bool:
        """Whether a node is in sync in all its partitions, and votes with its disk if it should."""
        if not machine.is_ready:
            return False
        me = parts_of(machine.node).controller.quorum.me
        votes = self.newest_image().voters.get(me.node_id) == me.directory_id
        held = [each for each in self._partitions() if me.node_id in each.replicas]
        return (votes or not machine.config.voters) and all(me.node_id in each.isr for each in held)

    def leader_of(self, name: Name) -> Machine | None:
        """Return the machine that leads a partition, if there is one."""
        leader = self._image(name).leader
        return next((each for each in self._machines if each.config.node_id == leader), None)

    def _partitions(self) -> list[Any]:
        topics = self.newest_image().topics.values()
        return [each for topic in topics for each in topic.partitions.values()]

    def check(self, machine: Machine) -> None:
        """Check a node after it has run."""
        if machine.node is None or machine.process is None:
            return
        self.looks += 1
        self._update_image(machine.node)
        damage = self.damage
        if (
            damage
            and damage.machine is machine
            and damage.is_found()
            and self.has_recovered(machine)
        ):
            self.damage = None
            self._states.pop(machine.process.name, None)  # Compare the log that was left out.
        for each in self._machines:
            if each.may_have_lost:
                self._check_new_broker(each)
        states, before = states_of(machine.node), self._states.get(machine.process.name, {})
        if states != before:
            self._states[machine.process.name] = states
            for name, state in states.items():
                # The committed batches of these two topics are replaced by others.
                if state != before.get(name) and name[0] not in (SCRATCH, COMPACTED):
                    self._check_log(machine, name, Replica(*state))

    def _check_log(self, machine: Machine, name: Name, replica: Replica) -> None:
        life = machine.process.name, name
        seen = self._seen.get(life)
        if seen is None or seen.log is not replica.log:  # A partition may be removed and return.
            seen = self._seen[life] = LastState(replica.log)
        if replica.is_leader and seen.led_epoch != replica.epoch:
            seen.led_epoch = replica.epoch
            self._check_leader(machine, name, replica)
        self._check_replica(machine, name, replica, seen)
        if name[0] == OFFSETS_TOPIC and replica.is_leader:
            self.owners.check_coordinator(machine)

    def _check_replica(
        self, machine: Machine, name: Name, replica: Replica, seen: LastState
    ) -> None:
        where = f"{name[0]}-{name[1]} on {machine.name}"
        if replica.high_watermark < seen.high_watermark:
            self._report(
                f"kept: the high watermark of {where} decreases from {seen.high_watermark} "
                f"to {replica.high_watermark}"
            )
        if replica.end_offset < min(seen.end_offset, seen.high_watermark):
            self._report(
                f"kept: {where} is truncated to {replica.end_offset}, below its high watermark"
            )
        if replica.high_watermark > replica.end_offset:
            self._report(
                f"kept: the high watermark {replica.high_watermark} of {where} is beyond its "
                f"end {replica.end_offset}"
            )
        is_damaged = self.damage and self.damage.machine is machine and self.damage.is_in(name)
        if replica.high_watermark > seen.compared and not is_damaged:
            self._compare(where, name, replica, seen)
            self._check_members(name)
            self._check_maximal_isr(where, name, replica)
        seen.end_offset, seen.high_watermark = replica.end_offset, replica.high_watermark

    def _compare(self, where: str, name: Name, replica: Replica, seen: LastState) -> None:
        known = self._committed.setdefault(name, [])
        first = bisect_right(known, seen.compared, key=lambda each: each.next_offset)
        by_offset = {each.base_offset: each for each in known[first:]}
        # A repair closes the active segment of an internal topic, so the cleaner may rewrite it.
        compacted_offset = replica.partition.compacted_offset if replica.partition else 0
        for batch in batches_of(replica.log, seen.compared, replica.high_watermark):
            before = by_offset.get(batch.base_offset)
            if before is not None and batch.next_offset <= compacted_offset:
                before = before._replace(checksum=batch.checksum)
            if before is not None and before != batch:
                self._report(f"same: {where} has {batch}, committed is {before}")
            elif before is None and batch.base_offset < self.committed_offset(name):
                self._report(f"same: {where} has {batch}, but other nodes have another batch")
            elif before is None:
                if batch.base_offset != self.committed_offset(name):
                    self._report(f"same: {where} has a gap before {batch}")
                known.append(batch)
        seen.compared = replica.high_watermark

    def _check_leader(self, machine: Machine, name: Name, replica: Replica) -> None:
        node_id = machine.config.node_id
        key = name, replica.epoch
        if key not in self._leaders:
            self._leaders[key] = node_id
            self.leader_changes += 1
            self.moves += self._last_leader.get(name, node_id) != node_id
            self._last_leader[name] = node_id
        elif self._leaders[key] != node_id:
            self._report(
                f"one leader: nodes {self._leaders[key]} and {node_id} lead {name[0]}-{name[1]} "
                f"in epoch {replica.epoch}"
            )
        newest = max(epoch for each, epoch in self._leaders if each == name)
        committed = self.committed_offset(name)
        if replica.epoch == newest and replica.end_offset < committed:
            self._report(
                f"whole: {machine.name} leads {name[0]}-{name[1]} in epoch {replica.epoch} and "
                f"ends at {replica.end_offset}; {committed} is committed"
            )

    def _check_members(self, name: Name) -> None:
        """Check that each running member of the ISR and the ELR has all committed records."""
        members, committed = self._members(name), self.committed_offset(name)
        for machine in self._machines:
            if machine.config.node_id in members and machine.is_ready and machine.node is not None:
                state = states_of(machine.node).get(name)
                if state is not None and (replica := Replica(*state)).end_offset < committed:
                    self._report(
                        f"in sync: {machine.name} is in the ISR or ELR of {name[0]}-{name[1]} and "
                        f"ends at {replica.end_offset}; {committed} is committed"
                    )

    def _check_maximal_isr(self, where: str, name: Name, replica: Replica) -> None:
        """Check that the high watermark depends on all replicas that may be elected."""
        in_sync, image = replica.partition and replica.partition.role.in_sync, self._image(name)
        if in_sync is None or image is None or image.leader_epoch != replica.epoch:
            return
        least = in_sync.effective_min_isr(replica.partition.config.min_insync_replicas)
        missing = {*image.isr, *getattr(image, "elr", ())} - set(in_sync.maximal_isr)
        if missing and len(in_sync.isr) >= least:
            self._report(f"superset: {where} advances its high watermark without {sorted(missing)}")

    def _check_new_broker(self, machine: Machine) -> None:
        """Check the ISRs after a broker that may have lost records has registered again."""
        session = getattr(getattr(parts_of(machine.node), "member", None), "_session", None)
        image, node_id = self.newest_image(), machine.config.node_id
        if session is None or image is None or node_id not in image.brokers:
            return
        if image.brokers[node_id].incarnation != session._registration.incarnation:
            return
        machine.may_have_lost = False
        for topic in image.topics.values():
            for index, partition in topic.partitions.items():
                trusted = {*partition.isr, *partition.elr, partition.leader}
                if node_id in trusted and len(trusted) > 1:
                    where = f"{machine.name}, which may have lost records of {topic.name}-{index}"
                    self._report(f"chosen: {where}: {partition}")

    def _members(self, name: Name) -> set[int]:
        """Return the members of the ISR and the ELR."""
        image = self._image(name)
        return set() if image is None else {*image.isr, *getattr(image, "elr", ())}

    def _image(self, name: Name) -> Any:
        """Return the newest known state of a partition."""
        image = self.newest_image()
        topic = image.topics.get(name[0]) if image is not None else None
        return topic.partitions.get(name[1]) if topic is not None else None

    def newest_image(self) -> Any:
        """Return the newest metadata image that any node has had."""
        return self._newest[1]

    def _update_image(self, node: Any) -> None:
        controller = getattr(parts_of(node), "controller", None)
        if controller is not None and controller.committed_offset >= self._newest[0]:
            self._newest = controller.committed_offset, controller.image

    def _report(self, sentence: str) -> None:
        if sentence not in self.violations:
            self.violations.append(sentence)


def states_of(node: Any) -> dict[Name, tuple[Any, ...]]:
    """Return the fields of `Replica` for all open logs of a node, the metadata log first.

    This runs after each iteration, and plain tuples are much faster.
    """
    states: dict[Name, tuple[Any, ...]] = {}
    controller = getattr(parts_of(node), "controller", None)
    if controller is not None and (committed := controller.committed_offset) is not None:
        log = getattr(controller._log, "log", controller._log)
        leads = getattr(controller, "is_active", True)
        states[METADATA_LOG] = log, log.log_end_offset, committed, leads, controller.epoch
    if (manager := getattr(parts_of(node), "replicas", None)) is not None:
        for name, each in manager.partitions.items():
            log, epoch = each.log, each.leader_epoch
            states[name] = log, log.log_end_offset, each.high_watermark, each.is_leader, epoch, each
    return states


def batches_of(log: Any, from_offset: int, end_offset: int) -> Iterator[Committed]:
    """Yield the batches of a log between two offsets."""
    offset = max(from_offset, log.log_start_offset)
    while offset < end_offset:
        piece = log.read(offset, READ_BYTES, end_offset, verify=False)
        if piece is None:
            return
        for batch in iterate_batches(piece.read()):
            header = read_header(batch)
            offset = header.next_offset
            yield Committed(
                header.base_offset, offset, header.partition_leader_epoch, crc32(bytes(batch))
            )

"""Chapter 10: a controller and three replicas that follow a reader's rules.

The invariant: each replica that the controller considers in sync has all acknowledged records.
Each part adds a way to break it.

    part 1   the controller fences brokers, and appoints leaders
    part 2   followers truncate their logs, to follow a new leader (KIP-101)
    part 3   leaders propose other in-sync replicas, and learn the decision late (KIP-497)
    part 4   proposals arrive after the partition has changed
    part 5   followers that are behind ask to join

The controller never fails: that is chapter 9. Left out: lost disks, and eligible leader replicas.
"""

from collections.abc import Iterator
from dataclasses import dataclass, field
from random import Random
from typing import Any, Final, NamedTuple

from ..checks.missing import Missing, expect
from .given import Partition, Record, Replica
from .reader_code import Functions, ReaderCode, shown
from .story import Node
from .world import Move, Part, World, listed

CONTROLLER: Final = "controller"
MIN_IN_SYNC: Final = 2
FAILURES: Final = {
    "write": (1, 3),
    "fetch": (4, 8),
    "fence": (0.3, 1),
    "crash": (0, 0.4),
    "learn": (2, 5),
}
CHANGES: Final = {**FAILURES, "propose": (2, 4), "decide": (1, 4)}


@dataclass
class Broker:
    """A broker with its replica. `partition` is what it has last read in the metadata log."""

    functions: Functions
    partition: Partition
    log: list[Record]
    high_watermark: int = 0
    epoch_start: int = 0
    truncated_epoch: int = 0
    ends: dict[str, int] = field(default_factory=dict[str, int])
    proposed: set[str] = field(default_factory=set[str])


class Proposal(NamedTuple):
    """A request on its way to the controller, and the hint if accepting it breaks the invariant."""

    partition: Partition
    hint: str


class Replicas(World):
    """One partition on three brokers. At first A leads, and all are in sync."""

    PARTS = (
        Part("Part 1: a new leader has all acknowledged records.", 300, FAILURES),
        Part("Part 2: followers delete the right records.", 400, FAILURES),
        Part("Part 3: the leader waits for every replica that may lead next.", 400, CHANGES),
        Part("Part 4: the controller refuses outdated proposals.", 500, CHANGES),
        Part("Part 5: a follower joins when it is safe.", 1200, CHANGES),
    )
    SIZES = (3,)
    HARD_CASES = (
        # Only a replica that is not in sync is alive.
        "1, 3, fence C, learn A, write A, fetch B A, fetch B A, fence B, fence A, learn C",
        # A leader has never seen its follower's last epoch (KIP-279). The reader's code decides
        # whether B or C leads first.
        "2, 3, write A, fetch C A, fence A, write B, fence B, learn B, fetch B C",
        "2, 3, write A, fetch B A, fence A, write C, fence C, learn C, fetch C B",
        # One question about an epoch is not enough: the logs have no epoch in common.
        "2, 3, skip_failovers A, fetch B A",
        # A record is acknowledged while a follower joins.
        "3, 3, fence C, learn A, learn C, fetch C A, propose A C, decide A, write A, fetch B A,"
        "fetch B A",
        # The leader and its epoch are still the same when an outdated proposal arrives.
        "4, 3, propose A C, fence B, learn A, write A, fetch C A, fetch C A, decide A",
        # A new leader's high watermark is below a record that the old one has acknowledged.
        "5, 3, fence C, learn A, write A, fetch B A, fetch B A lost, fence A, learn C,"
        "fetch C B lost, propose B C, decide B",
    )
    LEGEND = "0a is the record a of leader epoch 0. The bar is a replica's high watermark."

    def __init__(self, code: ReaderCode, part: int, size: int) -> None:
        super().__init__(code, part, size)
        self._partition = Partition("A", 0, 0, {*self.names})
        self._controller = code.start()
        self._brokers = {name: Broker(code.start(), self._partition, []) for name in self.names}
        self._alive = {*self.names}
        self._proposals: dict[str, list[Proposal]] = {name: [] for name in self.names}
        self._acknowledged: list[Record] = []
        self._last_value = ""
        self._outdated_hint = ""
        """Once an outdated proposal is accepted, it is the likely cause of any failure."""

    def random_moves(self, kind: str, chance: Random) -> list[Move]:
        """Prefer moves of brokers that consider themselves the leader."""
        if kind in ("fence", "crash", "learn"):
            return [Move(kind, chance.choice(self.names))]
        is_able = self._proposals.get if kind == "decide" else self._leads
        node = chance.choice([*filter(is_able, self.names)] or self.names)
        other = chance.choice(self.names.replace(node, ""))
        if kind == "fetch":
            fates = chance.choices(("", "", "", "lost"), k=chance.choice((1, 2)))
            return [Move(kind, other, node, fate) for fate in fates]
        fate = chance.choice(("", "retry" if kind == "write" else "oldest"))
        return [Move(kind, node, other, fate)]

    def write(self, move: Move) -> None:
        """Let a leader append a record that a producer has sent with acks=all."""
        if not self._leads(name := move.node):
            return
        me, last = self._brokers[name], self._last_value
        if move.fate == "retry" and last and all(each.value != last for each in me.log):
            me.log.append(Record(me.partition.leader_epoch, last))
            self.tell(f"The producer sends {last} again, and {name} appends it as {me.log[-1]}.")
        else:
            me.log.append(self.new_record(me.partition.leader_epoch))
            self.tell(f"{name} appends {me.log[-1]}.")
        self._last_value = me.log[-1].value
        self._acknowledge(name)

    def fetch(self, move: Move) -> None:
        """Let a broker fetch from a leader, unless it knows a newer one or has to truncate."""
        _, name, other, fate = move
        me, leader = self._brokers[name], self._brokers[other]
        epoch = leader.partition.leader_epoch
        if not self._leads(other) or me.partition.leader_epoch > epoch:
            return
        if name not in self._alive and me.partition.leader != other:
            return  # Other brokers read of a new leader without a step of their own.
        if me.truncated_epoch < epoch and (self.part == 1 or self._truncate(name, other)):
            return
        leader.ends[name] = end = len(me.log)
        self.tell(f"{name} fetches from {other} at offset {end}.", other, name)
        self._acknowledge(other)
        if fate == "lost":
            self.hold_back("The response is lost.")
        else:
            me.log += leader.log[end:]
            me.high_watermark = min(leader.high_watermark, len(me.log))

    def fence(self, move: Move) -> None:
        """Let the controller give up on a broker, which keeps running."""
        if (name := move.node) in self._alive:
            self.tell(f"The controller gets no heartbeats from {name}, and fences it.")
            self._remove(name)

    def crash(self, move: Move) -> None:
        """Restart a broker with nothing but its log and its leader epoch."""
        name, me = move.node, self._brokers[move.node]
        self.tell(f"{name} crashes, is fenced, and starts again.")
        self._brokers[name] = Broker(self.code.start(), me.partition._replace(leader=None), me.log)
        self._remove(name)

    def learn(self, move: Move) -> None:
        """Let a broker send a heartbeat, and read the controller's decisions."""
        if (name := move.node) not in self._alive:
            self.tell(f"{name} is back, and reads the metadata log.", CONTROLLER, name)
            self._alive.add(name)
            if self._partition.leader is None:
                self._elect(self._partition.in_sync)
        elif self._brokers[name].partition != self._partition:
            self.tell(f"{name} reads the metadata log.", CONTROLLER, name)
        else:
            return
        self._read(name, self._partition)
        self._acknowledge(name)

    def propose(self, move: Move) -> None:
        """Let a leader ask to remove a follower that seems slow, or to add one."""
        _, name, other, _ = move
        me = self._brokers[name]
        if not self._leads(name) or me.proposed:
            return
        if other in me.partition.in_sync:
            self.tell(f"{name} proposes to remove {other}, which seems slow.", name, CONTROLLER)
        elif other in me.ends and self._may_join(name, other):
            self.tell(f"{name} proposes to add {other}.", name, CONTROLLER)
        else:
            return
        me.proposed = me.partition.in_sync ^ {other}
        wanted = me.partition._replace(in_sync=me.proposed)
        self._proposals[name].append(Proposal(wanted, self._joining_hint(name, other)))
        self._acknowledge(name)

    def decide(self, move: Move) -> None:
        """Deliver the newest or the oldest proposal of a broker to the controller."""
        name, index = move.node, 0 if move.fate == "oldest" else -1
        if not self._proposals[name]:
            return
        wanted, hint = self._proposals[name][index]
        is_current = wanted.partition_epoch == self._partition.partition_epoch
        if self.part < 4 and not is_current:
            return
        del self._proposals[name][index]
        members, arrow = _letters(wanted.in_sync), (name, CONTROLLER)
        self.tell(f"The controller gets {name}'s proposal in_sync={members}.", *arrow)
        arguments = _copy(self._partition), _copy(wanted)
        if self.part < 4 or self.code.decide(self._controller, "may_change", *arguments):
            self.tell(f"The controller accepts {name}'s proposal in_sync={members}.", *arrow)
            self._change(in_sync=wanted.in_sync)
            if not is_current:
                self._outdated_hint = (
                    f"What has changed since {name} made its proposal? How can may_change tell?"
                )
            self.check_rules(hint)
        else:
            self.tell(f"The controller refuses {name}'s proposal in_sync={members}.", *arrow)
            expect(
                not is_current,
                "No progress: the controller refuses a proposal, although nothing has changed.",
                "A proposal has the epochs that the leader knew. What does may_change expect?",
            )

    def skip_failovers(self, _: Move) -> None:
        """Begin with the logs [0a 2c] and [1b 3d]. A story that leads there would be too long."""
        records = [self.new_record(epoch) for epoch in range(4)]
        self.tell("After three failovers, A leads again. B has led in between, and is not in sync.")
        self._change(leader_epoch=3, in_sync={"A"})
        for name, log in (("A", records[1::2]), ("B", records[::2])):
            self._brokers[name].log = log[:1]
            self._read(name, self._partition)
            self._brokers[name].log = log

    def check_rules(self, hint: str = "") -> None:
        """Test the invariant. A move that can break it calls this at once, with its own hint."""
        for name in sorted(self._partition.in_sync):
            if record := self._lacked_by(name):
                if name == self._partition.leader:
                    problem = f"{record} was acknowledged, but the leader {name} does not have it."
                else:
                    problem = (
                        f"{record} was acknowledged, but {name} does not have it. The controller "
                        f"considers {name} in sync, and may appoint it at any moment."
                    )
                raise Missing(problem, self._outdated_hint or hint)

    def settle(self) -> Iterator[Move]:
        """Let the in-sync replicas acknowledge a record, and another one join under load."""
        name = self._partition.leader
        if name is None or (self.part == 1 and self._partition.leader_epoch):
            return
        me = self._brokers[name]
        yield from (Move("decide", name), Move("learn", name), Move("write", name))
        in_sync = self._partition.in_sync
        for other in sorted(in_sync - {name}):
            yield from self._catch_up(other, name)
            expect(
                me.ends.get(other) == len(me.log),  # Only a fenced broker fails to fetch.
                f"No progress: {name} has to wait for {other}, which is in sync but fenced.",
                self._outdated_hint,
            )
        expect(
            len(in_sync) < MIN_IN_SYNC or me.high_watermark == len(me.log),
            f"No progress: all in-sync replicas have {me.log[-1]}, but it is not acknowledged.",
            self._outdated_hint
            or "What is the leader still waiting for? The high watermark is a number of records.",
        )
        if self.part == 5 and (other := min({*self.names} - in_sync, default=None)):
            yield Move("learn", other)
            yield from self._catch_up(other, name)
            yield from (Move("write", name), Move("propose", name, other))
            expect(
                me.proposed,
                f"No progress: {other} lacks only a record that has just arrived, but cannot join.",
                "While producers write, a follower is always a little behind. Which records does "
                "it really need?",
            )

    def picture(self) -> list[Node]:
        """Return the controller's decisions, and each broker's log and view of them."""
        facts = [*self._facts(self._partition), f"alive={_letters(self._alive)}"]
        nodes = [Node(CONTROLLER, f"leader={self._partition.leader}", facts, None, 0)]
        for name, me in self._brokers.items():
            role, facts = "follower", [""] * len(facts)
            if self._leads(name):
                proposed = f"proposed={_letters(me.proposed)}" if self.part >= 3 else ""
                role, facts = "leader", [*self._facts(me.partition), proposed]
            nodes.append(Node(name, role, facts, [*map(str, me.log)], me.high_watermark))
        return nodes

    def _facts(self, partition: Partition) -> list[str]:
        return [
            f"leader_epoch={partition.leader_epoch}",
            f"partition_epoch={partition.partition_epoch}" if self.part >= 4 else "",
            f"in_sync={_letters(partition.in_sync)}",
        ]

    def _catch_up(self, name: str, leader: str) -> Iterator[Move]:
        for _ in ("truncate", "copy", "confirm"):
            if self._brokers[leader].ends.get(name) != len(self._brokers[leader].log):
                yield Move("fetch", name, leader)

    def _leads(self, name: str) -> bool:
        return self._brokers[name].partition.leader == name

    def _lacked_by(self, name: str) -> Record | None:
        log = self._brokers[name].log
        if log[: len(self._acknowledged)] == self._acknowledged:
            return None
        return next((each for each in self._acknowledged if each not in log), None)

    def _change(self, **changes: Any) -> None:
        epoch = self._partition.partition_epoch + 1
        self._partition = self._partition._replace(partition_epoch=epoch, **changes)

    def _remove(self, name: str) -> None:
        self._alive.discard(name)
        in_sync = self._partition.in_sync - {name} or {name}  # The last one has all records.
        if name == self._partition.leader:
            self._elect(in_sync)
        else:
            self._change(in_sync=in_sync)

    def _elect(self, in_sync: set[str]) -> None:
        name = self.code.call(self._controller, "choose_leader", {*in_sync}, {*self._alive})
        if name not in (None, *self.names):
            place = self.code.place("choose_leader")
            raise Missing(f"{place} returns {shown(name)}, not the name of a broker or None.", "")
        epoch = self._partition.leader_epoch + 1
        self._change(leader=name, leader_epoch=epoch, in_sync=in_sync | {*(name or "")})
        if name is None:
            self.add("The partition has no leader.")
            expect(
                not in_sync & self._alive,
                "No progress: the partition has no leader, although a broker could lead it safely.",
                "When does choose_leader really have to wait?",
            )
            return
        self.add(f"{name} becomes the leader.")
        expect(
            name in self._alive,
            f"No progress: the new leader {name} is fenced.",
            "Which brokers can the controller reach?",
        )
        self._read(name, self._partition)
        self.check_rules("Which brokers are certain to have it? What if none of them is alive?")

    def _read(self, name: str, partition: Partition) -> None:
        me = self._brokers[name]
        if partition.leader_epoch != me.partition.leader_epoch:
            me.ends, me.epoch_start = {}, len(me.log)
        me.partition, me.proposed = partition, set()

    def _truncate(self, name: str, other: str) -> bool:
        """Let a broker begin to follow a leader, and return whether it has deleted records."""
        me, leader = self._brokers[name], self._brokers[other]
        self.tell(f"{name} begins to follow {other}.", other, name)
        self._read(name, leader.partition)
        me.truncated_epoch = leader.partition.leader_epoch
        arguments = self._view(name), [*leader.log]
        end = self.code.offset(me.functions, "truncation_point", len(me.log), *arguments)
        me.log, deleted = me.log[:end], me.log[end:]
        me.high_watermark = min(me.high_watermark, end)
        if deleted:
            self.tell(
                f"{name} begins to follow {other}, and deletes {listed(deleted)}.", other, name
            )
        if me.log != leader.log[:end]:
            raise Missing(
                f"The logs disagree: {name} keeps {me.log[-1]}, which its leader does not have.",
                "Two logs can have different records at one offset. What tells them apart?",
            )
        self.check_rules(f"Could {name} know that it was acknowledged? Did it have to delete it?")
        return bool(deleted)

    def _acknowledge(self, name: str) -> None:
        if not self._leads(name):
            return
        me, replicas = self._brokers[name], self._waits_for(name)
        arguments = self._view(name), {*replicas}
        end = self.code.offset(me.functions, "next_high_watermark", len(me.log), *arguments)
        me.high_watermark = max(me.high_watermark, end)
        if not (records := [each for each in me.log[:end] if each not in self._acknowledged]):
            return
        self._acknowledged += records
        self.add(f"{name} acknowledges {listed(records)}.")
        if replicas >= self._partition.in_sync:
            self.check_rules("How many of the replicas does next_high_watermark wait for?")
        else:
            self.check_rules(_waiting_hint(name))
        expect(
            sum(records[-1] in each.log for each in self._brokers.values()) >= MIN_IN_SYNC,
            f"{records[-1]} was acknowledged, but only one disk has it.",
            "What does min.insync.replicas promise?",
        )

    def _waits_for(self, name: str) -> set[str]:
        me = self._brokers[name]
        if self.part < 3:
            return me.partition.in_sync
        result = self.code.call(me.functions, "waits_for", self._view(name))
        is_collection = type(result) in (set, frozenset, list, tuple)
        if not is_collection or any(each not in (*self.names,) for each in result):
            place = self.code.place("waits_for")
            raise Missing(f"{place} returns {shown(result)}, not a set of names of brokers.", "")
        return {*result, name}

    def _may_join(self, name: str, other: str) -> bool:
        me = self._brokers[name]
        if other not in self._alive:
            return False
        if self.part < 5:
            return me.ends[other] == len(me.log)
        self.tell(f"{name} considers adding {other}, which has fetched at offset {me.ends[other]}.")
        return self.code.decide(me.functions, "may_join", self._view(name), me.ends[other])

    def _joining_hint(self, name: str, other: str) -> str:
        me, record = self._brokers[name], self._lacked_by(other)
        if record is None:
            return _waiting_hint(name)
        if record in me.log[: me.high_watermark]:
            return f"What did {other} lack when may_join let it in?"
        return (
            f"{name} does not know that the leader before it has acknowledged {record}. Which of "
            "its records could have been acknowledged in this way?"
        )

    def _view(self, name: str) -> Replica:
        me = self._brokers[name]
        ends = {**dict.fromkeys(self.names, 0), **me.ends, name: len(me.log)}
        sets = {*me.partition.in_sync}, {*me.proposed}
        return Replica(name, [*me.log], me.high_watermark, *sets, ends, me.epoch_start, MIN_IN_SYNC)


def _waiting_hint(leader: str) -> str:
    return (
        f"When {leader} acknowledged it, could it know whether its proposal would be accepted? "
        "Which replicas may lead next in either case?"
    )


def _copy(partition: Partition) -> Partition:
    return partition._replace(in_sync={*partition.in_sync})


def _letters(names: set[str]) -> str:
    return "".join(sorted(names)) or "-"

"""A simulated quorum for tests: real Raft state machines, with lists for clocks, network and disks.

Messages are in `wire` until a test delivers, loses or duplicates them. Writes stay with their node
until they are finished, or lost in a crash. `Law` checks the guarantees of Raft after every step.
"""

from dataclasses import dataclass, field, replace
from random import Random
from typing import Any

from minikafka.broker.controller.voters import admit_voter
from minikafka.broker.metadata.image import Image
from minikafka.broker.raft.messages import (
    Append,
    Commit,
    ProposalResult,
    RaftFetchResponse,
    ReplicaKey,
    SaveVote,
    SendRequest,
    SendResponse,
    Truncate,
    Vote,
)
from minikafka.broker.raft.raft import Raft, State
from minikafka.broker.raft.raft_log import RaftLog
from minikafka.broker.raft.records import MetadataRecord
from minikafka.broker.raft.timeouts import DEFAULT_TIMEOUTS
from minikafka.broker.raft.voters import voter_pinned


@dataclass(frozen=True)
class Record:
    """A record with its epoch; two different ones at the same offset are an error in Raft."""

    epoch: int
    value: Any


@dataclass(frozen=True)
class Message:
    """A request or response; it belongs to one run of the node that sent the request."""

    source: int
    to: int
    asker_life: int
    number: int
    content: Any
    is_answer: bool


@dataclass
class Disk:
    """The data that survives a crash."""

    directory_id: str
    vote: Vote = field(default_factory=Vote)
    batches: list[Any] = field(default_factory=list)
    records: list[Record] = field(default_factory=list)
    """The records in the batches, by offset."""

    def perform(self, write):
        match write:
            case SaveVote():
                assert write.vote.epoch >= self.vote.epoch
                is_new = write.vote.epoch > self.vote.epoch
                assert is_new or self.vote.candidate in (None, write.vote.candidate), "two votes"
                self.vote = write.vote
            case Append():
                self.append(write.batches)
            case Truncate():
                assert any(each.base_offset == write.offset for each in self.batches)
                self.batches = [each for each in self.batches if each.base_offset < write.offset]
                self.records = self.records[: write.offset]

    def append(self, batches):
        self.batches = [*self.batches, *batches]
        new = [Record(batch.epoch, value) for batch in batches for value in batch.data]
        self.records = [*self.records, *new]

    def read(self, start, end, limit):
        found = [each for each in self.batches if start <= each.base_offset < end]
        return tuple(found[:limit])


class Node:
    """A node: its disk and, while it runs, its state machine."""

    def __init__(self, node_id):
        self.id = node_id
        self.disk = Disk(f"disk-{node_id}")
        self.disks = {self.disk.directory_id: self.disk}
        """All disks that the node ever had."""
        self.life = 0
        self.raft = None
        self.writes = []
        self.is_full = False
        self.applied = []
        self.outcomes = {}


class World:
    def __init__(
        self,
        voters=3,
        observers=0,
        seed=0,
        *,
        slow_disks=False,
        initial_records=(),
        timeouts=DEFAULT_TIMEOUTS,
    ):
        self.timeouts = timeouts
        self.now_ms = 0
        self.random = Random(seed)
        self.slow_disks = slow_disks
        self.initial_records = initial_records
        self.batches_in_answer = 3
        self.voter_ids = list(range(1, voters + 1))
        self.directories = dict.fromkeys(self.voter_ids, "")
        self.nodes = {each: Node(each) for each in range(1, voters + observers + 1)}
        self.wire = []
        self.responses = []
        """All responses that were ever sent."""
        self.cuts = set()
        self.transcript = []
        self.law = Law(self)
        for node_id in self.nodes:
            self.boot(node_id)

    def boot(self, node_id):
        """Start a node with the data on its disk."""
        node = self.nodes[node_id]
        node.life += 1
        log = RaftLog()
        log.append(node.disk.batches)
        me = ReplicaKey(node_id, node.disk.directory_id)
        random = self.random_of(node_id)
        node.raft = Raft(me, self.directories, node.disk.vote, log, random, self.timeouts)
        node.applied = []
        is_replaced = len(node.disks) > 1
        effects = node.raft.start(self.now_ms, self.initial_records, cluster_exists=is_replaced)
        self.perform(node, effects)

    def random_of(self, node_id):
        """Return the generator for a new run of a node."""
        return Random(self.random.random())

    def crash(self, node_id, durable_batches=0):
        """Stop a node. Only the first `durable_batches` of an unfinished write are on disk."""
        node = self.nodes[node_id]
        node.raft = None
        for write in node.writes:
            if isinstance(write, Append):
                node.disk.append(write.batches[:durable_batches])
            elif durable_batches:
                node.disk.perform(write)
        node.writes = []
        self.law.look()

    def wipe(self, node_id, directory_id):
        """Give a stopped node an empty disk, or one that it had before."""
        node = self.nodes[node_id]
        node.disk = node.disks.setdefault(directory_id, Disk(directory_id))

    def admit(self, leader_id, node_id):
        """Let a leader take one step to give a node its vote, as the active controller would."""
        leader, node = self.nodes[leader_id], self.nodes[node_id]
        is_idle = leader.applied == leader.disk.records and not leader.writes
        if leader.raft.state is not State.LEADER or not is_idle:
            return
        voter = ReplicaKey(node_id, node.disk.directory_id)
        may_replace = leader.raft.can_replace_voter(voter, self.now_ms)
        image = image_of(each.value for each in leader.applied)
        if records := admit_voter(image, self.voter_ids, voter, may_replace=may_replace).records:
            self.perform(leader, leader.raft.propose(None, tuple(records)))

    def admit_all(self):
        """Let time pass until the disks of all running voters have their votes."""
        for _ in range(3):
            self.run(1500)
            for node_id in self.voter_ids:
                if self.raft(node_id) is not None:
                    self.admit(self.leader(), node_id)
                    self.run(100)

    def raft(self, node_id):
        return self.nodes[node_id].raft

    def perform(self, node, effects):
        while effects:
            effect, *effects = effects
            match effect:
                case SaveVote() | Append() | Truncate():
                    assert not node.writes, "two writes at a time"
                    node.writes.append(effect)
                    if not self.slow_disks:
                        effects += self.written(node)
                case SendRequest():
                    self.send(node, effect.to, node.life, effect.number, effect.request)
                case SendResponse():
                    self.answer(node, effect)
                case Commit():
                    self.apply(node, effect.high_watermark)
                case ProposalResult():
                    node.outcomes[effect.handle] = effect.outcome.value
        self.law.look()

    def written(self, node):
        """Finish the current write, or let it fail because the disk is full."""
        write = node.writes.pop()
        if node.is_full and not isinstance(write, Truncate):
            return node.raft.write_failed(self.now_ms)
        assert not getattr(write, "is_trial", False) or write.vote == node.disk.vote
        node.disk.perform(write)
        return write.then(self.now_ms)

    def send(self, node, to, asker_life, number, content, *, is_answer=False):
        self.wire.append(Message(node.id, to, asker_life, number, content, is_answer))

    def answer(self, node, effect):
        may_pass = Append | Truncate if isinstance(effect.response, RaftFetchResponse) else ()
        assert all(isinstance(each, may_pass) for each in node.writes), "an answer before its write"
        response, (to, life, number) = effect.response, effect.handle
        if effect.read is not None:
            batches = node.disk.read(*effect.read, self.batches_in_answer)
            response = replace(response, batches=batches)
        self.send(node, to, life, number, response, is_answer=True)
        self.responses.append(self.wire[-1])

    def apply(self, node, high_watermark):
        records = node.disk.records[len(node.applied) : high_watermark]
        node.applied += records
        assert len(node.applied) == high_watermark
        self.law.committed(node)

    def finish_write(self, node_id):
        node = self.nodes[node_id]
        if node.writes:
            self.perform(node, self.written(node))

    def deliver(self, index=0, *, keep=False):
        """Deliver a message if the connection works and the receiver is running."""
        message = self.wire[index] if keep else self.wire.pop(index)
        node = self.nodes[message.to]
        if node.raft is None or (message.source, message.to) in self.cuts:
            return
        self.note(message)
        if not message.is_answer:
            handle = message.source, message.asker_life, message.number
            effects = node.raft.receive_request(handle, message.content, self.now_ms)
        elif message.asker_life != node.life:
            return
        else:
            effects = node.raft.receive_response(message.number, message.content, self.now_ms)
        self.perform(node, effects)

    def tell_who_is_gone(self, node_id):
        """Report the failure of all pending fetches to a stopped node."""
        for node in self.nodes.values():
            if node.raft is not None and node.raft._fetching.target == node_id:
                self.perform(
                    node, node.raft.request_failed(node.raft._fetching.open_number, self.now_ms)
                )

    def note(self, message):
        kind = type(message.content).__name__
        if kind in ("VoteRequest", "VoteResponse"):
            what = "pre-vote" if message.content.is_pre_vote else "vote"
            if kind == "VoteResponse":
                what += " granted" if message.content.is_granted else " refused"
            epoch = message.content.epoch
            self.transcript.append(f"{message.source} to {message.to}: {what}, epoch {epoch}")

    def settle(self):
        """Deliver all messages."""
        for _ in range(1000):
            if not self.wire:
                return
            self.deliver()
        raise AssertionError("they talk without end")

    def tick(self, node_id):
        node = self.nodes[node_id]
        for _ in range(10):
            deadline = node.raft and node.raft.deadline_ms()
            if deadline is None or deadline > self.now_ms:
                return
            self.perform(node, node.raft.tick(self.now_ms))
        raise AssertionError("a deadline that tick does not move")

    def step(self, *awake):
        """Deliver one message; if there is none, let 10 ms pass for these nodes."""
        if self.wire:
            self.deliver()
            return
        self.now_ms += 10
        for node_id in awake:
            self.tick(node_id)

    def run(self, ms, *, but=()):
        """Let time pass for all nodes except `but`, and deliver all messages."""
        until_ms = self.now_ms + ms
        awake = [each for each in self.nodes if each not in but]
        while True:
            for node_id in awake:
                self.tick(node_id)
            self.settle()
            rafts = [self.raft(each) for each in awake if self.raft(each) is not None]
            deadlines = [each.deadline_ms() for each in rafts]
            next_ms = min((each for each in deadlines if each is not None), default=until_ms)
            if next_ms >= until_ms:
                self.now_ms = until_ms
                return
            self.now_ms = max(self.now_ms + 1, next_ms)

    def stand(self, node_id):
        """Let this node be the first that misses the leader."""
        self.now_ms += 2000
        self.tick(node_id)
        self.settle()

    def elect(self, node_id):
        """Let this node become leader and get followers."""
        self.stand(node_id)
        self.run(200)
        assert self.leader() == node_id

    def propose(self, node_id, *values):
        """Propose values and return the handle."""
        node = self.nodes[node_id]
        handle = f"proposal {values}"
        self.perform(node, node.raft.propose(handle, values))
        return handle

    def ask(self, node_id, request):
        """Give a request to a node, and return its response instead of delivering it."""
        handle = request.sender.node_id, 0, 0
        effects = self.raft(node_id).receive_request(handle, request, self.now_ms)
        self.perform(self.nodes[node_id], effects)
        self.finish_write(node_id)
        return self.wire.pop().content

    def isolate(self, *node_ids):
        """Cut the connections between these nodes and the others."""
        others = set(self.nodes) - set(node_ids)
        self.cuts |= {(a, b) for a in node_ids for b in others}
        self.cuts |= {(b, a) for a in node_ids for b in others}

    def heal(self):
        self.cuts.clear()

    def leader(self):
        """Return the leader with the highest epoch."""
        leaders = [
            (node.raft.epoch, node.id)
            for node in self.nodes.values()
            if node.raft is not None and node.raft.state is State.LEADER
        ]
        return max(leaders)[1] if leaders else None

    def states(self):
        return [node.raft and node.raft.state.value for node in self.nodes.values()]

    def values(self, node_id):
        """Return the proposed values in a node's log, without the records of leaders."""
        return [each.value for each in self.nodes[node_id].disk.records if is_proposed(each)]

    def applied(self, node_id):
        return [each.value for each in self.nodes[node_id].applied if is_proposed(each)]


class Law:
    """The guarantees of Raft, checked after every step (figure 3 of the Raft paper)."""

    def __init__(self, world):
        self.world = world
        self.leaders = {}
        self.ledger = []
        """Committed records in order, each with the epoch in which its commit was first known."""
        self.epochs = {}
        self.watermarks = {}
        self.seen = []

    def committed(self, node):
        """Check that all nodes apply the same records (state machine safety)."""
        for offset, record in enumerate(node.applied):
            if offset == len(self.ledger):
                self.ledger.append((record, node.raft.epoch))
            assert self.ledger[offset][0] == record, f"offset {offset} is committed twice"
        if node.raft.state is State.LEADER:
            assert node.applied[-1].epoch == node.raft.epoch, (
                "committed without a record of its own"
            )
        self.ledger_is_safe()

    def look(self):
        for node in self.world.nodes.values():
            if node.raft is not None:
                self.look_at(node)
        seen = [node.disk.records for node in self.world.nodes.values()]
        if [id(each) for each in seen] != [id(each) for each in self.seen]:
            self.seen = seen
            self.logs_match()
            self.ledger_is_safe()

    def look_at(self, node):
        raft, life = node.raft, (node.id, node.life)
        assert raft.epoch >= self.epochs.get(raft.me, 0)
        assert raft.vote == node.disk.vote, "an epoch or vote that the disk does not know"
        assert raft.log.end.offset == len(node.disk.records), "a log that the disk does not have"
        assert raft.log.high_watermark >= self.watermarks.get(life, 0)
        assert raft.log.high_watermark == len(node.applied)
        assert node.disk.records[: len(node.applied)] == node.applied, "committed, and cut"
        self.epochs[raft.me] = raft.epoch
        self.watermarks[life] = raft.log.high_watermark
        if raft.state is State.LEADER:
            self.look_at_leader(node)

    def look_at_leader(self, node):
        """Check that an epoch has one leader, with all records committed in earlier epochs."""
        leader = self.leaders.setdefault(node.raft.epoch, (node.id, node.life))
        assert leader == (node.id, node.life), f"two leaders in epoch {node.raft.epoch}"
        earlier = [record for record, epoch in self.ledger if epoch < node.raft.epoch]
        assert node.disk.records[: len(earlier)] == earlier, "a leader without what is committed"

    def logs_match(self):
        """Check that logs with the same epoch at an offset are identical up to it."""
        logs = [node.disk.records for node in self.world.nodes.values()]
        for index, one in enumerate(logs):
            for other in logs[:index]:
                common = min(len(one), len(other))
                same = [at for at in range(common) if one[at].epoch == other[at].epoch]
                assert not same or one[: same[-1] + 1] == other[: same[-1] + 1], "logs differ"

    def ledger_is_safe(self):
        """Check that a majority of the voters has every committed record on disk."""
        committed = [record for record, _ in self.ledger]
        voters = [self.world.nodes[each] for each in self.world.voter_ids]
        having = sum(
            any(disk.records[: len(committed)] == committed for disk in node.disks.values())
            for node in voters
        )
        assert having > len(voters) // 2, "what is committed is not on a majority"


def key(node_id):
    """Return a node with its first disk."""
    return ReplicaKey(node_id, f"disk-{node_id}")


def pins(count):
    """Return the records that pin the first disks of the first `count` voters."""
    return tuple(voter_pinned(key(each)) for each in range(1, count + 1))


def image_of(values):
    """Return the image of a cluster in format 2 after these values of records."""
    image = Image(format=2)
    for value in values:
        if isinstance(value, MetadataRecord):
            image.apply(value)
    return image


def is_proposed(record):
    return not isinstance(record.value, MetadataRecord)

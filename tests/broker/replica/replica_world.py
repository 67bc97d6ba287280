"""A partition on three brokers: real logs on simulated disks, the real controller, no network.

    world = World()
    world.produce(1, b"a")                      append, write and flush on broker 1
    world.fetch(2)                              one whole Fetch from broker 2 to its leader
    question = world.ask(2)                     or its steps, in any order, or incomplete:
    answer = world.answer(question)
    world.hear(question, answer)

The controller's decisions are records in `log`; a broker knows one after applying it. `settled()`
lets all brokers apply all records. Proposed ISR changes wait in `proposals`. `acked` contains all
acknowledgements, and `check` compares them with the logs.
"""

from dataclasses import dataclass, field, replace
from random import Random
from types import SimpleNamespace
from typing import Any

from minikafka.broker.config.broker import BrokerConfig
from minikafka.broker.config.topic import TopicConfig
from minikafka.broker.controller.alterations import Alteration, OptionChange, alter_configs
from minikafka.broker.controller.brokers import change_broker_state, register_broker
from minikafka.broker.controller.command import CommandResult
from minikafka.broker.controller.elections import elect_leaders
from minikafka.broker.controller.isr import alter_partition
from minikafka.broker.controller.log_ends import LogEnds
from minikafka.broker.controller.partitions import Election
from minikafka.broker.handlers.shared import follower_fetch
from minikafka.broker.log.offset_checkpoints import OffsetCheckpoints
from minikafka.broker.metadata.image import Image, PartitionImage
from minikafka.broker.metadata.records import (
    BrokerRegistered,
    BrokerState,
    PartitionChanged,
    PartitionCreated,
    TopicConfigsChanged,
    TopicCreated,
)
from minikafka.broker.raft.records import MetadataRecord
from minikafka.broker.replica import appending, leading
from minikafka.broker.replica.fetcher import RequestedPartition, apply_response
from minikafka.broker.replica.in_sync import IsrProposal
from minikafka.broker.replica.manager import ReplicaManager
from minikafka.broker.replica.partition import AppendResult, Partition
from minikafka.broker.replica.store import PartitionIdentity, PartitionStore
from minikafka.broker.requests.exchange import Session
from minikafka.protocol.api.describe_configs import ConfigResourceType
from minikafka.protocol.api.fetch import (
    FetchRequest,
    FetchRequestPartition,
    FetchRequestTopic,
    FetchResponse,
    FetchResponsePartition,
    ReplicaState,
)
from minikafka.protocol.api.incremental_alter_configs import AlterConfigOperation
from minikafka.protocol.control import (
    AlterPartition,
    IsrMember,
    PartitionIsr,
    RegisterBroker,
)
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.records import iterate, iterate_batches

from ...sim.crash import Way, crash
from ...sim.disk import SimulatedDisk
from ...sim.files import SimulatedFiles
from ...sim.log_run import finish
from ..controller.story import result_of
from ..in_process import SetClock, batch_of

TOPIC_ID = b"\x01" * 16
DATA_DIR = "/data"
WALL_MS = 1_700_000_000_000
MAX_LAG_MS = 10_000
BROKERS = (1, 2, 3)


class Clock:
    """Replaces the event loop of a manager without tasks."""

    def __init__(self) -> None:
        self.now_ms = 1_000_000

    def time(self) -> float:
        """Return monotonic seconds."""
        return self.now_ms / 1000

    def create_task(self, task: Any) -> None:
        """Do nothing: the tests start the flushes."""
        task.close()


@dataclass(frozen=True)
class Question:
    """A Fetch in transit."""

    follower_id: int
    leader_id: int
    broker_epoch: int
    asked: RequestedPartition
    partition: FetchRequestPartition


@dataclass(frozen=True)
class Acked:
    """A record with an acknowledgement."""

    offset: int
    value: bytes


@dataclass
class Broker:
    """The process and the disk of one broker."""

    id: int
    clock: Clock
    disk: SimulatedDisk = field(default_factory=SimulatedDisk)
    image: Image = field(default_factory=Image)
    applied: int = 0
    epoch: int = -1
    is_running: bool = True
    is_suspended: bool = True
    partition: Partition | None = None
    waiting: list[tuple[AppendResult, bytes]] = field(default_factory=list)

    def start(self, config: TopicConfig) -> None:
        """Start a process with the data on the disk; it serves nothing before it is unfenced."""
        files = SimulatedFiles(self.disk, is_instant=True)
        files.make_directory(DATA_DIR)
        self.checkpoints = OffsetCheckpoints(files, DATA_DIR)
        self.store = PartitionStore(
            files,
            DATA_DIR,
            SetClock(WALL_MS),
            self.checkpoints,
            flush="fsync",
            is_clean=False,
            max_lag_ms=MAX_LAG_MS,
        )
        self.replicas = ReplicaManager(files, self.clock)  # type: ignore[arg-type]
        self.config = config
        self.partition = None
        self.is_running = True

    def apply(self, record: MetadataRecord) -> None:
        """Apply one record of the metadata log, like the replica host."""
        self.image.apply(record)
        self.applied += 1
        if isinstance(record, PartitionCreated | PartitionChanged):
            self.take_role()
        elif isinstance(record, TopicConfigsChanged) and self.partition is not None:
            min_isr = int(record.changes["min.insync.replicas"])
            self.partition.configure(TopicConfig(min_insync_replicas=min_isr))
        elif isinstance(record, BrokerRegistered) and record.broker_id == self.id:
            self.epoch = record.epoch
        broker = self.image.brokers.get(self.id)
        if broker is not None and self.partition is not None:
            self.suspend(broker.state is BrokerState.FENCED or broker.epoch != self.epoch)

    def suspend(self, is_suspended: bool) -> None:
        """Lose the lease, or get it again."""
        self.is_suspended = is_suspended
        self.partition.suspend(is_suspended)

    def take_role(self) -> None:
        """Lead or follow according to this broker's metadata."""
        image = self.image.topics["orders"].partitions[0]
        if self.partition is None:
            identity = PartitionIdentity("orders", TOPIC_ID, 0)
            self.partition = self.store.open(identity, self.config)
            self.is_suspended = True  # It is not registered yet.
            self.replicas.add(self.partition)
        if image.leader == self.id:
            brokers, now_ms = self.image.brokers, self.clock.now_ms
            self.partition.lead(image, brokers, now_ms, is_suspended=self.is_suspended)
        else:
            self.partition.follow(image)
        self.flush()

    def flush(self) -> None:
        """Flush all written records."""
        partition = self.partition
        assert partition is not None
        point = partition.log.begin_flush()
        self.store._files.flush_now(point.files)
        partition.log.flushed(point)
        partition.advance_high_watermark(self.clock.now_ms)

    def save_checkpoints(self) -> None:
        """Write the checkpoints."""
        assert self.partition is not None
        finish(self.store.save_epochs([self.partition]))
        self.checkpoints.save_now({self.partition.log_name: self.partition.confirmed}, ())


class World:
    """Three brokers, the controller, and the messages between them (see the module)."""

    def __init__(self, min_isr: int = 2, *, leader: int = 1) -> None:
        self.clock = Clock()
        self.wall = SetClock(WALL_MS)
        self.config = BrokerConfig()
        self.topic_config = TopicConfig(min_insync_replicas=min_isr)
        self.log: list[MetadataRecord] = []
        self.image = Image()
        self.acked: list[Acked] = []
        self.proposals: list[tuple[int, IsrProposal]] = []
        self.random = Random(1)
        self.brokers = {each: Broker(each, self.clock) for each in BROKERS}
        for broker in self.brokers.values():
            broker.start(self.topic_config)
            self._listen(broker)
        for each in BROKERS:
            self._decide(self._registration(each, "first", is_lossless=True))
            self.stand(each, BrokerState.UNFENCED)
        configs = {"min.insync.replicas": str(min_isr)}
        topic = TopicCreated(topic_id=TOPIC_ID, name="orders", configs=configs)
        partition = PartitionCreated(
            topic_id=TOPIC_ID,
            index=0,
            replicas=tuple(BROKERS),
            isr=tuple(BROKERS),
            leader=leader,
            leader_epoch=0,
            partition_epoch=0,
        )
        self._decide(CommandResult([topic, partition]))
        self.settled()

    @property
    def now(self) -> PartitionImage:
        """Return the partition in the controller's metadata."""
        return self.image.topics["orders"].partitions[0]

    def partition(self, broker_id: int) -> Partition:
        """Return a broker's replica."""
        found = self.brokers[broker_id].partition
        assert found is not None
        return found

    def settled(self, *broker_ids: int) -> None:
        """Let these brokers, or all that run, apply the controller's decisions."""
        for broker_id in broker_ids or BROKERS:
            while self.apply_next(broker_id):
                pass

    def apply_next(self, broker_id: int) -> bool:
        """Let a broker apply one record; return False if it has applied all."""
        broker = self.brokers[broker_id]
        if not broker.is_running or broker.applied == len(self.log):
            return False
        broker.apply(self.log[broker.applied])
        self.collect(broker_id)
        return True

    def stand(self, broker_id: int, state: BrokerState) -> None:
        """Let the controller fence or unfence a broker, or let it leave."""
        epoch = self.image.brokers[broker_id].epoch
        self._decide(
            result_of(change_broker_state(self.image, self.config, broker_id, epoch, state))
        )

    def set_min_isr(self, min_isr: int) -> None:
        """Change the topic's option."""
        self.topic_config = TopicConfig(min_insync_replicas=min_isr)
        change = OptionChange("min.insync.replicas", AlterConfigOperation.SET, str(min_isr))
        alteration = Alteration(ConfigResourceType.TOPIC, "orders", [change])
        self._decide(alter_configs(self.image, self.config, alteration))

    def elect(self, leader: int) -> None:
        """Fence and unfence leaders until `leader` leads; it must be in the ISR or ELR."""
        assert leader in (*self.now.isr, *self.now.elr)
        while self.now.leader != leader:
            old = self.now.leader
            self.stand(old, BrokerState.FENCED)
            self.stand(old, BrokerState.UNFENCED)

    def elect_unclean(self) -> None:
        """Elect any available replica if there is no leader."""
        partitions = [("orders", 0)]
        self._decide(
            result_of(
                elect_leaders(self.image, self.config, partitions, Election.UNCLEAN, LogEnds())
            )
        )

    def produce(self, leader_id: int, *values: bytes, acks: int = -1) -> AppendResult:
        """Append and flush."""
        appended = self.append(leader_id, *values, acks=acks)
        self.brokers[leader_id].flush()
        self.collect(leader_id)
        return appended

    def append(self, leader_id: int, *values: bytes, acks: int = -1) -> AppendResult:
        """Append and write, without a flush."""
        broker, partition = self.brokers[leader_id], self.partition(leader_id)
        appended = appending.append(partition, memoryview(batch_of(*values)), WALL_MS, acks)
        partition.write()
        if acks == -1 and not appended.error_code:
            broker.waiting += [(appended, value) for value in values[-1:]]
        return appended

    def collect(self, broker_id: int) -> None:
        """Acknowledge all replicated records, and collect the proposed ISR changes."""
        broker = self.brokers[broker_id]
        partition = broker.partition
        if partition is None:
            return
        still: list[tuple[AppendResult, bytes]] = []
        for appended, value in broker.waiting:
            outcome = partition.acks_outcome(appended)
            if outcome is ErrorCode.NONE:
                self.acked.append(Acked(appended.next_offset - 1, value))
            elif outcome is None:
                still.append((appended, value))
        broker.waiting = still

    def ask(self, follower_id: int, leader_id: int | None = None) -> Question | None:
        """Return a follower's next Fetch to its leader; None if there is none."""
        broker, partition = self.brokers[follower_id], self.partition(follower_id)
        asked = RequestedPartition.of(partition, 1 << 20)
        leader_id = partition.leader_id if leader_id is None else leader_id
        if asked is None or partition.is_led_here or leader_id < 0:
            return None
        return Question(follower_id, leader_id, broker.epoch, asked, asked.request())

    def answer(self, question: Question) -> FetchResponsePartition:
        """Return the response of the receiving broker."""
        return self.respond(question).responses[0].partitions[0]

    def respond(self, question: Question, **fields: Any) -> FetchResponse:
        """Return the whole response; `fields` replace those of the request."""
        broker = self.brokers[question.leader_id]
        request = FetchRequest(
            replica_state=ReplicaState(
                replica_id=question.follower_id, replica_epoch=question.broker_epoch
            ),
            max_wait_ms=0,
            min_bytes=1,
            topics=[FetchRequestTopic(topic_id=TOPIC_ID, partitions=[question.partition])],
        )
        context = SimpleNamespace(
            config=self.config,
            controller=SimpleNamespace(image=broker.image),
            replicas=broker.replicas,
            clock=SimpleNamespace(steady_s=lambda: 0.0),
        )
        exchange = SimpleNamespace(session=Session(""), version=15)
        request = replace(request, **fields)
        response = follower_fetch.handle(exchange, request, context)  # type: ignore[arg-type]
        assert response is not None
        for topic in response.responses:
            for answer in topic.partitions:
                if answer.records:  # As received: bytes, not a slice of a file.
                    answer.records = memoryview(answer.records.read())  # type: ignore[attr-defined]
        self.collect(question.leader_id)
        return response

    def hear(self, question: Question, answer: FetchResponsePartition) -> bool:
        """Apply the response and flush; return False if it came too late."""
        broker = self.brokers[question.follower_id]
        if question.asked.partition is not broker.partition or not question.asked.is_current:
            return False
        asked, files, now_ms = question.asked, broker.replicas.files, self.wall.now_ms()
        has_lease = not broker.is_suspended
        apply_response(
            asked.partition, answer, files, now_ms, broker.id, asked.to_verify, has_lease
        )
        broker.flush()
        return True

    def fetch(self, *follower_ids: int, rounds: int = 1) -> FetchResponsePartition:
        """Perform whole Fetches of these followers in turn; return the last response."""
        answer = None
        for _ in range(rounds):
            for follower_id in follower_ids:
                question = self.ask(follower_id)
                assert question is not None
                answer = self.answer(question)
                self.hear(question, answer)
        assert answer is not None
        return answer

    def propose(self, leader_id: int) -> IsrProposal:
        """Return a leader's proposed ISR change."""
        proposal = self.partition(leader_id).isr_proposal
        assert proposal is not None
        return proposal

    def decide_isr(self, leader_id: int, proposal: IsrProposal) -> ErrorCode:
        """Let the controller decide a proposal, and return its response."""
        members = tuple(IsrMember(*each) for each in proposal.members)
        wanted = PartitionIsr(TOPIC_ID, 0, proposal.leader_epoch, proposal.partition_epoch, members)
        question = AlterPartition(leader_id, self.brokers[leader_id].epoch, (wanted,))
        decision = self._decide(result_of(alter_partition(self.image, self.config, question)))
        if decision.error_code:
            return decision.error_code
        (altered,) = decision.value.partitions
        return ErrorCode[altered.error]

    def change_isr(self, leader_id: int) -> ErrorCode:
        """Propose, decide, respond, and let the leader apply the decision."""
        proposal = self.propose(leader_id)
        answer = self.decide_isr(leader_id, proposal)
        self.hear_isr(leader_id, proposal, answer)
        self.settled(leader_id)
        return answer

    def hear_isr(self, leader_id: int, proposal: IsrProposal, answer: ErrorCode) -> bool:
        """Pass the controller's response to the leader; return True if it will retry."""
        partition = self.partition(leader_id)
        is_asked_again = leading.isr_answered(partition, proposal, answer)
        partition.advance_high_watermark(self.clock.now_ms)
        self.collect(leader_id)
        return is_asked_again

    def crash(self, broker_id: int, way: Way = Way.NOTHING) -> None:
        """Cut the power of a broker's machine; unflushed data is lost."""
        broker = self.brokers[broker_id]
        broker.is_running = False
        broker.waiting = []
        broker.disk = crash(broker.disk, way, self.random)

    def restart(self, broker_id: int, *, wiped: bool = False, is_lossless: bool = True) -> None:
        """Restart and register a broker; `wiped`: with an empty disk."""
        broker = self.brokers[broker_id]
        if wiped:
            broker.disk = SimulatedDisk()
        broker.start(self.topic_config)
        self._listen(broker)
        for record in self.log[broker.applied :]:  # A node opens its partitions after this.
            broker.image.apply(record)
        broker.applied = len(self.log)
        if "orders" in broker.image.topics:
            broker.take_role()
        incarnation = f"from {len(self.log)}"
        self._decide(
            self._registration(broker_id, incarnation, is_lossless=is_lossless and not wiped)
        )

    def values(self, broker_id: int) -> dict[int, bytes]:
        """Return the values in a broker's log, by offset."""
        partition = self.partition(broker_id)
        log, found = partition.log, dict[int, bytes]()
        offset = log.log_start_offset
        while offset < log.written_offset:
            part = partition.read(offset, 1 << 20, True, log.written_offset)
            assert part is not None
            for batch in iterate_batches(part.read()):
                found.update({each.offset: each.value or b"" for each in iterate(batch)})
            offset = part.end_offset
        return found

    def kept_aside(self, broker_id: int) -> dict[str, list[bytes]]:
        """Return the values in a broker's .cut files, by file name."""
        files = self.brokers[broker_id].replicas.files
        directory = self.partition(broker_id).log.directory
        return {
            name: [
                record.value or b""
                for batch in iterate_batches(files.read_bytes(f"{directory}/{name}"))
                for record in iterate(batch)
            ]
            for name in files.list_directory(directory)
            if name.endswith(".cut")
        }

    def check(self) -> None:
        """Check the invariants I1, I2, I3 and I5 of replication."""
        now = self.now
        min_isr = min(self.topic_config.min_insync_replicas, len(now.replicas))
        for broker_id in {*now.isr, *now.elr, now.leader} - {-1}:
            self._check_acked(broker_id)
        for broker in self.brokers.values():
            partition = broker.partition
            if partition is None or not broker.is_running or partition.role.in_sync is None:
                continue
            if partition.leader_epoch == now.leader_epoch and len(partition.isr) >= min_isr:
                known = partition.role.in_sync.maximal_isr
                assert known >= {*now.isr, *now.elr}, f"I3: {known} lacks some of {now}"
        self._check_logs_agree()

    def _check_acked(self, broker_id: int) -> None:
        if not self.brokers[broker_id].is_running or self.brokers[broker_id].partition is None:
            return
        values = self.values(broker_id)
        for acked in self.acked:
            found = values.get(acked.offset)
            assert found == acked.value, f"I1, I2: broker {broker_id} has {found} for {acked}"

    def _check_logs_agree(self) -> None:
        running = [b.id for b in self.brokers.values() if b.is_running and b.partition is not None]
        for first in running:
            for second in running:
                end = min(
                    self.partition(first).high_watermark, self.partition(second).high_watermark
                )
                ours, theirs = self.values(first), self.values(second)
                for offset in range(end):
                    assert ours.get(offset) == theirs.get(offset), (
                        f"I5: brokers {first} and {second} differ at offset {offset}"
                    )

    def _listen(self, broker: Broker) -> None:
        def proposed(partition: Partition) -> None:
            proposal = partition.isr_proposal
            assert proposal is not None
            self.proposals.append((broker.id, proposal))

        broker.replicas.on_isr_proposal = proposed

    def _registration(
        self, broker_id: int, incarnation: str, *, is_lossless: bool
    ) -> CommandResult:
        registration = RegisterBroker(
            broker_id, incarnation, f"host-{broker_id}", 9092, is_lossless
        )
        epoch = len(self.log)
        return result_of(
            register_broker(self.image, self.config, registration, epoch, BrokerState.FENCED)
        )

    def _decide(self, decision: CommandResult) -> CommandResult:
        for record in decision.records:
            self.image.apply(record)
            self.log.append(record)
        return decision

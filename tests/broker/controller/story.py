"""One partition's life as a table: what happens, and what the partition is after it.

                    leader replicas        isr     elr   last epochs
    move 1 4        1      1 +4 -2 -3      1 2 3   -     -    0 1

`play` carries out the left column; leadership.txt has many such tables. A replica that a
reassignment adds has a +, one that it removes a -, and one that only an earlier reassignment wanted
a ~. The epochs are the leader's and the partition's.

    fence B, unfence B, leave B   the state of a broker
    restart B                     another process registers, and has all that was on its disk
    crash B                       the same, and it may have lost records
    new disk B                    the same with another disk; it claims to have lost nothing
    log B EPOCH END               the broker reports the end of its log; `log B` for an empty one
    damaged B, full B             the broker reports a fault of its replica; it stays full
    return B                      another process registers unfenced, as the active controller's own
    unregister B                  nobody expects it back
    isr B B …                     the leader asks for this ISR, with what it knows
    elect preferred, unclean      a client asks for an election
    move B B …, cancel            a client asks for other replicas, or not any more

What is refused is told at the end of its line.
"""

from dataclasses import replace
from random import Random

from minikafka.broker.config.broker import BrokerConfig
from minikafka.broker.controller.brokers import (
    change_broker_state,
    register_broker,
    unregister_broker,
)
from minikafka.broker.controller.command import CommandResult
from minikafka.broker.controller.elections import elect_leaders, elect_longest_logs
from minikafka.broker.controller.faults import remove_faulty
from minikafka.broker.controller.isr import alter_partition
from minikafka.broker.controller.log_ends import LogEnds
from minikafka.broker.controller.partitions import Election
from minikafka.broker.controller.reassignments import alter_reassignments
from minikafka.broker.controller.topics import NewTopic, create_topic
from minikafka.broker.metadata.image import Image, PartitionImage
from minikafka.broker.metadata.records import BrokerState
from minikafka.broker.runtime.step_type import Steps
from minikafka.protocol.control import (
    AlterPartition,
    FaultyReplica,
    IsrMember,
    LogDetails,
    LogEnd,
    PartitionIsr,
    RegisterBroker,
    ReportFaults,
    ReportLogEnds,
)

ORDERS = ("orders", 0)
STANDINGS = {
    "fence": BrokerState.FENCED,
    "unfence": BrokerState.UNFENCED,
    "leave": BrokerState.LEAVING,
}
SETUPS: dict[str, tuple[tuple[int, ...], int, bool]] = {
    "_": ((1, 2, 3), 2, False),
    "min-isr 1": ((1, 2, 3), 1, False),
    "unclean": ((1, 2, 3), 2, True),
    "replicas 2": ((1, 2), 1, False),
    "replicas 1": ((1,), 2, False),
}
"""Replicas, min.insync.replicas and unclean.leader.election.enable, by the head of a table."""
COLUMNS = (16, 7, 16, 8, 6, 5, 4)


def result_of(steps: Steps[CommandResult]) -> CommandResult:
    """Run all steps of a command."""
    try:
        while True:
            next(steps)
    except StopIteration as end:
        return end.value


class Story:
    """Five brokers that live, and a topic of one partition."""

    def __init__(
        self, replicas: tuple[int, ...] = (1, 2, 3), min_isr: int = 2, unclean: bool = False
    ) -> None:
        self.image = Image()
        self.config = BrokerConfig()
        self.next_epoch = 1
        self.log_ends = LogEnds()
        self.full_brokers: set[int] = set()
        self.disks = dict.fromkeys(range(1, 6), 0)
        for broker_id in range(1, 6):
            self.register(broker_id, state=BrokerState.UNFENCED)
        options = {
            "min.insync.replicas": str(min_isr),
            "unclean.leader.election.enable": str(unclean).lower(),
        }
        topic = NewTopic("orders", -1, -1, {0: replicas}, options)
        self.commit(create_topic(self.image, self.config, topic, Random(1)))

    @property
    def partition(self) -> PartitionImage:
        """What the partition is."""
        return self.image.topics["orders"].partitions[0]

    def commit(self, decision: CommandResult) -> CommandResult:
        """Apply what was decided."""
        for record in decision.records:
            self.image.apply(record)
        return decision

    def register(
        self,
        broker_id: int,
        *,
        is_lossless: bool = True,
        has_crashed: bool = False,
        state: BrokerState = BrokerState.FENCED,
    ) -> CommandResult:
        """A process begins; each is another incarnation."""
        epoch = self.next_epoch
        self.next_epoch += 1
        registration = RegisterBroker(broker_id, f"i{epoch}", "h", 1, is_lossless)
        directory_id = f"d{self.disks.get(broker_id)}"
        registration = replace(registration, directory_id=directory_id, has_crashed=has_crashed)
        return self.commit(
            result_of(register_broker(self.image, self.config, registration, epoch, state))
        )

    def stand(self, broker_id: int, state: BrokerState) -> CommandResult:
        """A broker is what it is from now on."""
        epoch = self.image.brokers[broker_id].epoch
        return self.commit(
            result_of(change_broker_state(self.image, self.config, broker_id, epoch, state))
        )

    def report(self, broker_id: int, last_epoch: int = -1, end_offset: int = 0, **fields) -> None:
        """A broker reports the end of its log; `fields` are those of the request."""
        topic_id, leader_epoch = self.image.topics["orders"].topic_id, self.partition.leader_epoch
        ends = (LogEnd(topic_id, 0, leader_epoch, last_epoch, end_offset),)
        epoch = self.image.brokers[broker_id].epoch
        fields.setdefault("details", (LogDetails(last_epoch),))
        self.log_ends.add(ReportLogEnds(broker_id, epoch, ends, **fields))
        self.commit(result_of(elect_longest_logs(self.image, self.config, ends, self.log_ends)))

    def report_fault(self, broker_id: int, *, is_damaged: bool) -> None:
        """A broker reports that its replica is damaged, or else has no room."""
        self.full_brokers |= set() if is_damaged else {broker_id}
        replica = FaultyReplica(self.image.topics["orders"].topic_id, 0, is_damaged)
        epoch, is_full = self.image.brokers[broker_id].epoch, broker_id in self.full_brokers
        report = ReportFaults(broker_id, epoch, is_full, (replica,))
        self.commit(result_of(remove_faulty(self.image, self.config, report, self.full_brokers)))

    def isr(self, *members: int) -> PartitionIsr:
        """An ISR that the leader wants, knowing all that there is to know."""
        topic, partition, brokers = self.image.topics["orders"], self.partition, self.image.brokers
        return PartitionIsr(
            topic.topic_id,
            0,
            partition.leader_epoch,
            partition.partition_epoch,
            tuple(
                IsrMember(each, brokers[each].epoch if each in brokers else 1) for each in members
            ),
        )

    def alter(self, wanted: PartitionIsr, broker_id: int | None = None) -> str:
        """The leader, or another, asks for an ISR; the name of the error, if it is one."""
        sender = self.partition.leader if broker_id is None else broker_id
        epoch = self.image.brokers[sender].epoch
        question = AlterPartition(sender, epoch, (wanted,))
        decision = self.commit(result_of(alter_partition(self.image, self.config, question)))
        (answer,) = decision.value.partitions
        return answer.error

    def play(self, line: str) -> str:
        """Let it happen; the error, if it is refused."""
        verb, *words = line.split()
        numbers = tuple(int(word) for word in words if word.lstrip("-").isdigit())
        if verb in STANDINGS:
            self.stand(numbers[0], STANDINGS[verb])
        elif verb in ("restart", "crash", "return"):
            state = BrokerState.UNFENCED if verb == "return" else BrokerState.FENCED
            self.register(numbers[0], is_lossless=verb != "crash", state=state)
        elif verb == "new":
            self.disks[numbers[0]] += 1
            self.register(numbers[0])
        elif verb == "log":
            self.report(*numbers)
        elif verb in ("damaged", "full"):
            self.report_fault(numbers[0], is_damaged=verb == "damaged")
        elif verb == "unregister":
            self.commit(result_of(unregister_broker(self.image, self.config, numbers[0])))
        elif verb == "isr":
            return self.alter(self.isr(*numbers))
        elif verb == "elect":
            election = Election(words[0])
            decision = result_of(
                elect_leaders(self.image, self.config, [ORDERS], election, self.log_ends)
            )
            return self.commit(decision).value[ORDERS].name
        elif verb in ("move", "cancel"):
            targets = {ORDERS: numbers if verb == "move" else None}
            decision = alter_reassignments(self.image, self.config, targets)
            refusal = self.commit(decision).value[ORDERS]
            return refusal.error_code.name if refusal else "NONE"
        else:
            raise ValueError(line)
        return "NONE"

    def line(self, happening: str) -> str:
        """What happened, and what the partition is now."""
        error = self.play(happening)
        at = self.partition
        last = str(at.last_known_leader) if at.last_known_leader >= 0 else "-"
        replicas = [f"{_mark(at, each)}{each}" for each in at.replicas]
        cells = (
            happening,
            str(at.leader) if at.leader >= 0 else "-",
            *(" ".join(map(str, each)) or "-" for each in (replicas, at.isr, at.elr)),
            last,
            f"{at.leader_epoch} {at.partition_epoch}",
        )
        row = "".join(cell.ljust(width) for cell, width in zip(cells, COLUMNS, strict=True))
        return f"{row}{'' if error == 'NONE' else error}".rstrip()


def _mark(partition: PartitionImage, replica: int) -> str:
    is_added, is_removed = replica in partition.adding, replica in partition.removing
    return {(True, False): "+", (False, True): "-", (True, True): "~"}.get(
        (is_added, is_removed), ""
    )


def play(table: str) -> str:
    """Play the left column of a table, and return the table as it comes out."""
    head, *lines = table.splitlines()
    story = Story(*SETUPS[head[: COLUMNS[0]].strip()])
    return "\n".join([head, *(story.line(line[: COLUMNS[0]].strip()) for line in lines)])

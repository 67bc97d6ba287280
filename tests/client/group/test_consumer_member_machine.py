"""Members of the consumer protocol, with slow users and lost messages: one owner for a partition.

The coordinator is a model of Kafka's. It frees a partition as soon as a heartbeat lacks it.
"""

from dataclasses import dataclass, field

from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, rule

from minikafka.client.errors import KafkaTimeout
from minikafka.protocol.errors import ErrorCode

from ...support import effort
from .group_world import HEARTBEAT_MS
from .scripted_member import ScriptedMember

NAMES, PARTITIONS = "ab", 3
names = st.sampled_from(NAMES)


@dataclass
class Seat:
    """A member as the coordinator knows it."""

    epoch: int = 0
    previous_epoch: int = 0
    assigned: set[int] = field(default_factory=set[int])
    revoking: set[int] = field(default_factory=set[int])


class ConsumerGroup(RuleBasedStateMachine):
    """Each step lets a member send, receive, or begin or end a change."""

    @initialize(is_static=st.booleans(), holds_partitions=st.booleans())
    def start(self, **options):
        self.members = {name: ScriptedMember(name, **options) for name in NAMES}
        self.seats = {name: Seat() for name in NAMES}
        self.owners, self.epoch = [NAMES[0]] * PARTITIONS, 1
        self.responses = {}
        self.changes = {}

    @rule(owners=st.lists(names, min_size=PARTITIONS, max_size=PARTITIONS))
    def assign(self, owners):
        self.owners = owners
        self.epoch += 1

    @rule(name=names)
    def send(self, name):
        if heartbeat := self.members[name].sent(HEARTBEAT_MS):
            self.responses[name] = self.coordinate(name, *heartbeat)

    @rule(name=names, is_lost=st.sampled_from([False, False, False, True]))
    def receive(self, name, is_lost):
        if response := self.responses.pop(name, None):
            self.members[name].respond(*([KafkaTimeout("lost")] if is_lost else response))

    @rule(name=names)
    def exchange(self, name):
        self.receive(name, False)
        self.send(name)

    @rule(name=names)
    def poll(self, name):
        member = self.members[name].member
        if self.changes.pop(name, None):
            member.end_change(0)
        else:
            member.release(member.leaving[:1], 0)
            self.changes[name] = member.begin_change()

    def coordinate(self, name, epoch, claimed):
        seat = self.seats[name]
        if epoch < 0:
            return [epoch]
        is_repeated = epoch == seat.previous_epoch and claimed is not None
        if epoch not in (0, seat.epoch) and not (is_repeated and seat.assigned >= set(claimed)):
            return [ErrorCode.FENCED_MEMBER_EPOCH]
        before = set(seat.assigned)
        target = {index for index, owner in enumerate(self.owners) if owner == name}
        if not seat.revoking:
            seat.revoking, seat.assigned = seat.assigned - target, seat.assigned & target
        if claimed is not None and seat.revoking.isdisjoint(claimed):
            seat.revoking = set()
        if not seat.revoking and seat.assigned <= target:
            taken = {n for each in self.seats.values() for n in each.assigned | each.revoking}
            seat.assigned |= target - taken
            if seat.epoch != self.epoch:
                seat.previous_epoch, seat.epoch = seat.epoch, self.epoch
        is_sent = claimed is not None or seat.assigned != before
        return [seat.epoch, set(seat.assigned) if is_sent else None]

    def owned(self, name):
        change = self.changes.get(name)
        owned = self.members[name].member.owned + (change.owned if change else ())
        return {each.partition for each in owned}

    @invariant()
    def a_user_owns_only_what_the_coordinator_reserves_for_it(self):
        for name, seat in self.seats.items():
            assert self.owned(name) <= seat.assigned | seat.revoking

    def teardown(self):
        """Without faults, each member gets its target."""
        if hasattr(self, "members"):
            for name in NAMES * (4 * PARTITIONS + 4):
                self.exchange(name)
                self.poll(name)
                self.a_user_owns_only_what_the_coordinator_reserves_for_it()
            assert all(index in self.owned(name) for index, name in enumerate(self.owners))


TestConsumerGroup = ConsumerGroup.TestCase
TestConsumerGroup.settings = settings(
    max_examples=effort.scaled(40), stateful_step_count=50, deadline=None
)

"""Random events for a consumer group: no partition has two owners, and the group converges.

Members of both protocols join, leave, crash and lose responses, and topics change. After each step
the log describes the same group as the memory. `make sequences` tries more examples.
"""

from dataclasses import dataclass, replace

from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, rule

from minikafka.broker.group.consumer.group import ConsumerHeartbeat
from minikafka.broker.group.kind import Identity
from minikafka.broker.group.offsets import Change
from minikafka.protocol.errors import ErrorCode, Refusal

from ....support import effort
from .script import REBALANCE_MS, SESSION_MS, World

NAMES = ("a", "b", "static", "regex", "eager", "cooperative")
CLASSIC = ("eager", "cooperative")
names = st.sampled_from(NAMES)
subscriptions = st.sampled_from([("t",), ("u",), ("t", "u")])


@dataclass
class Client:
    """What a client knows. It reads `owned`, and takes its time to follow `assigned`."""

    member_id: str
    topics: tuple[str, ...]
    epoch: int = 0
    owned: frozenset = frozenset()
    assigned: frozenset = frozenset()
    is_unsure: bool = True
    """Whether its next request must have all values; a classic member must join."""


class ConsumerGroupMachine(RuleBasedStateMachine):
    def __init__(self):
        super().__init__()
        self.world, self.clients = World(max_size=100), {}
        self.now_ms = self.start_count = 0

    @property
    def group(self):
        return self.world.group

    @initialize(first=names)
    def begin(self, first):
        self.world.set_topic("t", 4)
        self.world.set_topic("u", 3)
        self.step(first, is_lost=False, follows=True)

    @rule(name=names, is_lost=st.sampled_from([False, False, True]), follows=st.booleans())
    def step(self, name, is_lost, follows):
        if name not in self.clients:
            self.start_count += 1
            self.clients[name] = Client(f"{name}{self.start_count}", ("t",))
        client = self.clients[name]
        (self.classic_step if name in CLASSIC else self.consumer_step)(name, client, is_lost)
        if follows:
            client.owned = client.assigned

    @rule(order=st.permutations(NAMES))
    def round(self, order):
        for name in order:
            if name in self.clients:
                self.step(name, is_lost=False, follows=True)

    def consumer_step(self, name, client, is_lost):
        heartbeat = self.heartbeat_of(name, client.epoch)
        if client.owned == client.assigned or client.is_unsure:
            # A client that is taking partitions lists them, as Java's does.
            heartbeat = replace(heartbeat, owned=client.owned | client.assigned)
        if client.is_unsure:
            is_regex = name == "regex"
            heartbeat = replace(
                heartbeat,
                rebalance_timeout_ms=REBALANCE_MS,
                topic_names=frozenset(() if is_regex else client.topics),
                regex="|".join(client.topics) if is_regex else "",
            )
        reply = self.group.heartbeat(heartbeat, self.now_ms)
        client.is_unsure = is_lost
        if isinstance(reply, Refusal):
            self.clients[name] = Client(client.member_id, client.topics)
        elif not is_lost:
            client.epoch = reply.epoch
            client.assigned = client.assigned if reply.assignment is None else reply.assignment

    def classic_step(self, name, client, is_lost):
        identity = Identity(client.member_id, None, client.epoch)
        if not client.is_unsure and not self.group.classic_heartbeat(identity, self.now_ms):
            return
        client.owned = client.assigned = frozenset() if name == "eager" else client.assigned
        live = self.world.image.topic_names
        owned = [(live[topic_id], index) for topic_id, index in client.owned if topic_id in live]
        joined = self.world.classic_join(client.member_id, list(client.topics), owned, self.now_ms)
        client.epoch, client.is_unsure = joined.generation, True
        error, partitions = self.world.classic_sync(
            identity._replace(generation=client.epoch), self.now_ms
        )
        if not is_lost and not error:
            client.assigned = self.world.ids(partitions)
            client.is_unsure = not client.owned <= client.assigned

    def heartbeat_of(self, name, epoch):
        instance_id = name if name == "static" else None
        member_id = self.clients[name].member_id
        return ConsumerHeartbeat(member_id=member_id, epoch=epoch, instance_id=instance_id)

    @rule(name=names, is_clean=st.booleans())
    def stop(self, name, is_clean):
        if name in self.clients and is_clean:
            if name in CLASSIC:
                self.group.leave(Identity(self.clients[name].member_id), self.now_ms)
            else:
                self.group.heartbeat(self.heartbeat_of(name, -1 - (name == "static")), self.now_ms)
        self.clients.pop(name, None)

    @rule(name=names, topics=subscriptions)
    def subscribe(self, name, topics):
        if name in self.clients:
            self.clients[name].topics, self.clients[name].is_unsure = topics, True

    @rule(topic=st.sampled_from("tu"), grows=st.booleans())
    def change_topic(self, topic, grows):
        found = self.world.image.topics.get(topic)
        self.world.set_topic(topic, grows and 2 + (len(found.partitions) if found else 0))

    @rule(duration_ms=st.sampled_from([10, 10, 9000, REBALANCE_MS]))
    def wait(self, duration_ms):
        self.now_ms += duration_ms
        if (deadline_ms := self.group.deadline_ms()) is not None and deadline_ms <= self.now_ms:
            self.group.tick(self.now_ms)
        for name, client in self.clients.items():
            if client.member_id not in self.group.members:  # It notices that it was removed.
                self.clients[name] = Client(client.member_id, client.topics)

    @rule(random=st.randoms(use_true_random=True))
    def failover(self, random):
        self.world.group = self.world.loaded(
            self.now_ms, lambda log: random.sample([*log], len(log))
        )

    @invariant()
    def no_partition_has_two_owners(self):
        live = self.world.image.topic_names
        held = [each for client in self.clients.values() for each in client.owned | client.assigned]
        held = [each for each in held if each[0] in live]
        assert len(held) == len(set(held))

    @invariant()
    def an_owner_may_commit(self):
        live = self.world.image.topic_names
        for name, client in self.clients.items():
            if name not in CLASSIC and client.owned:
                owned = [
                    Change((live[id_], index), None) for id_, index in client.owned if id_ in live
                ]
                identity = Identity(client.member_id, None, client.epoch)
                assert self.group.check_commit(identity, owned, self.now_ms) is ErrorCode.NONE

    @invariant()
    def the_log_describes_the_memory(self):
        if self.world.save():
            assert stored(self.world.loaded(self.now_ms)) == stored(self.group)
            assert self.world.log.keys() <= set(self.group.stored_keys())

    def teardown(self):
        for duration_ms in (*[10] * 4, *[SESSION_MS // 5] * 6, *[10] * 6):
            self.wait(duration_ms)
            self.round(NAMES)
        topics = self.world.image.topics
        assert self.group.state == ("Stable" if self.clients else "Empty")
        wanted = {name for client in self.clients.values() for name in client.topics} & set(topics)
        partitions = [(name, index) for name in wanted for index in topics[name].partitions]
        owned = [each for client in self.clients.values() for each in client.owned]
        assert sorted(owned) == sorted(self.world.ids(partitions))


def stored(group):
    members = {
        member_id: replace(member, expires_ms=0, deadline=None, unlisted=frozenset())
        for member_id, member in group.members.items()
    }
    return members, group.epoch, group.assignment_epoch, group.matches, group.subscribed_topics()


TestConsumerGroup = ConsumerGroupMachine.TestCase
TestConsumerGroup.settings = settings(
    max_examples=effort.scaled(60),
    stateful_step_count=40,
    deadline=None,
)

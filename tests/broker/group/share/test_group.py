"""The state machine of a share group and its assignor: golden scripts, and their properties.

    join a jobs,mail | beat a | leave a     a heartbeat of the member a; the first subscribes
    topic jobs 3 | drop jobs                a topic is created or grows, or is deleted
    initialized | deleted                   the share coordinator has done all its work
    delete jobs                             an administrator deletes offsets
    failover                                the group is read from its records

Indented lines show the response, the line in the log, and the work for the share coordinator.
"""

from collections import Counter
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from minikafka.broker.coordinator.table import Table
from minikafka.broker.group.modern.group import Heartbeat, Settings
from minikafka.broker.group.records import decode_key
from minikafka.broker.group.share.assignors import assign
from minikafka.broker.group.share.group import ShareGroup
from minikafka.broker.metadata.image import Image, TopicImage
from minikafka.protocol.errors import Refusal

from ....support import effort
from ....support.golden import Scene, scenes

SETTINGS = Settings(session_timeout_ms=10**9, heartbeat_interval_ms=5000, max_size=1000)


class Player:
    """A share group, its log and the epochs that its members know."""

    def __init__(self):
        self.image, self.log, self.epochs, self.now_ms = Image(), Table(), {}, 0
        self.group = ShareGroup("g", self.image, lambda: SETTINGS)

    def play(self, line):
        """Perform a command, and return it with its effects."""
        command, *words = line.split()
        self.now_ms += 1000
        effects = [getattr(self, command)(*words), self.group.take_log_line()]
        for key, value in self.group.take_records(0):
            self.log.add(key, value)
        if self.group.initializing:
            effects.append(f"initialize {self.names(self.group.initializing)}")
        effects += (f"delete {self.image.topic_names.get(each)}" for each in self.group.deleting)
        return "\n  ".join([line, *filter(None, effects)])

    def names(self, partitions):
        names = self.image.topic_names
        return " ".join(sorted(f"{names.get(each)}-{index}" for each, index in partitions))

    def beat(self, member, epoch=None, **fields):
        epoch = self.epochs.get(member, 1) if epoch is None else epoch
        heartbeat = Heartbeat(member_id=member, epoch=epoch, client_id="w", **fields)
        self.group.refresh_topics()
        reply = self.group.heartbeat(heartbeat, self.now_ms)
        if isinstance(reply, Refusal):
            return reply.error_code.name
        self.epochs[member] = max(1, reply.epoch)
        news = "" if reply.assignment is None else f" [{self.names(reply.assignment)}]"
        return f"epoch {reply.epoch}{news}"

    def join(self, member, topics):
        return self.beat(member, 0, topic_names=frozenset(topics.split(",")))

    def leave(self, member):
        return self.beat(member, -1)

    def topic(self, name, count):
        new = TopicImage(name, self.now_ms.to_bytes(16), {})
        topic = self.image.topics.setdefault(name, new)
        topic.partitions |= dict.fromkeys(range(int(count)))
        self.image.topic_names[topic.topic_id] = name

    def drop(self, name):
        if topic := self.image.topics.pop(name, None):
            del self.image.topic_names[topic.topic_id]

    def initialized(self):
        self.group.end_initialization([*self.group.initializing])

    def delete(self, name):
        if self.group.is_empty and name in self.image.topics:
            self.group.begin_deletion([self.image.topics[name].topic_id])

    def deleted(self):
        self.group.end_deletion([*self.group.deleting])

    def failover(self):
        self.group = ShareGroup("g", self.image, lambda: SETTINGS)
        for key, value, _ in self.log.records():
            self.group.restore(decode_key(key), value)
        self.group.start(self.now_ms)


@scenes(Path(__file__).with_name("group.txt"))
def test_a_share_group(scene: Scene) -> None:
    player = Player()
    commands = [line for line in scene.text.splitlines() if not line.startswith(" ")]
    scene.check("\n".join(map(player.play, commands)))


@pytest.mark.parametrize(
    ("commands", "from_the_start"),
    [
        ("", ""),
        ("failover", ""),
        ("topic t 3; beat a", "t-2"),
        ("initialized; topic t 4; beat a", "t-2 t-3"),
        ("initialized; topic t 3; beat a; failover", "t-2"),
        ("initialized; topic t 3; failover", "t-2"),
        ("initialized; leave a; topic t 3; join a t", "t-2"),
        ("initialized; topic u 1; join a t,u", ""),
        ("initialized; drop t; topic t 3; beat a", ""),
        ("initialized; topic t 3; beat a; leave a; delete t; deleted; join a t", ""),
    ],
)
def test_only_partitions_that_are_added_to_a_known_topic_start_at_0(commands, from_the_start):
    player = Player()
    for command in filter(None, ["topic t 2", "join a t", *commands.split("; ")]):
        player.play(command)
    group = player.group
    assert group.initializing
    added = [each for each in group.initializing if group.start_offset(each) == 0]
    assert player.names(added) == from_the_start


COMMANDS = st.sampled_from(
    [
        *(f"join {member} {topics}" for member in "abc" for topics in ("t", "t,u")),
        *(f"{command} {member}" for command in ("beat", "leave") for member in "abc"),
        *("topic t 1", "topic t 3", "topic u 2", "drop t", "delete t", "deleted"),
        *("initialized", "failover") * 2,
    ]
)


@settings(max_examples=effort.scaled(40))
@given(st.lists(COMMANDS, min_size=8, max_size=25))
def test_members_get_only_partitions_with_a_state_and_in_the_end_all(commands):
    player = Player()
    for command in commands:
        player.play(command)
        group, existing = player.group, player.image.topic_names
        for member in group.members.values():
            assert {each for each in member.assigned if each[0] in existing} <= group.initialized
    members = [*player.group.members]
    beats = [f"beat {each}" for each in members]
    for command in "deleted", *beats, "initialized", "failover", *beats:
        player.play(command)
    topics = player.image.topics.values()
    wanted = {
        member.member_id: {
            (topic.topic_id, index)
            for topic in topics
            for index in topic.partitions
            if topic.name in member.topic_names
        }
        for member in player.group.members.values()
    }
    assigned = {each: player.group.members[each].assigned for each in members}
    assert set().union(*assigned.values()) == set().union(*wanted.values())
    for each in members:
        assert assigned[each] <= wanted[each]
        assert bool(assigned[each]) == bool(wanted[each])
    assert {key for key, _ in player.log.items()} <= set(player.group.stored_keys())


@settings(max_examples=effort.scaled(60))
@given(st.lists(st.tuples(st.sets(st.integers(0, 12), min_size=1), st.integers(1, 9)), max_size=5))
def test_assignments_are_complete_balanced_and_sticky(steps):
    targets = {}
    for members, count in steps:
        partitions = [(b"t", index) for index in range(count)]
        previous = {str(each): targets.get(str(each), set()) for each in members}
        targets = assign(partitions, previous)
        sharing = Counter(each for target in targets.values() for each in target)
        sizes = [len(targets[each]) for each in previous]
        assert sharing.keys() == set(partitions)
        assert max(sharing.values()) <= -(-len(members) // count)
        assert max(1, max(sizes) - 1) <= min(sizes)
        again = assign(partitions, targets)
        assert all(targets[each] <= again[each] for each in targets)


def test_records_have_the_bytes_that_kafka_writes():
    topic_id = "d98cffdeb6754b459a4044cccb8fd46f"
    image = Image(topic_names={bytes.fromhex(topic_id): "jobs"})
    image.topics["jobs"] = TopicImage("jobs", bytes.fromhex(topic_id), {}, dict.fromkeys([0, 1]))
    group = ShareGroup("g", image, lambda: SETTINGS)
    client = {"client_id": "raw", "client_host": "/127.0.0.1"}
    group.heartbeat(Heartbeat(member_id="a", epoch=0, topic_names=frozenset(["jobs"]), **client), 0)
    values = {key[1]: value.hex() for key, value in group.take_records(1798259886368)}
    assert values == {
        10: "000000047261770b2f3132372e302e302e3102056a6f627300",
        11: f"000000000002{group.topics_hash.to_bytes(8, signed=True).hex()}00",
        12: "000000000002010008000001a2b0a44920",
        13: "00000100",
        14: "00000000000200000000000100",
        15: f"000002{topic_id}056a6f627303000000000000000100010100",
    }


def test_a_heartbeat_without_a_change_looks_at_no_other_member():
    class Unlisted(dict):
        __iter__ = keys = values = items = None

    player = Player()
    for command in "topic t 2", "join a t", "join b t", "initialized", "beat a":
        player.play(command)
    group = player.group
    group.members, group.initialized = Unlisted(group.members), None
    reply = group.heartbeat(Heartbeat(member_id="a", epoch=group.epoch, client_id="w"), 10**6)
    assert reply == ("a", group.epoch, SETTINGS.heartbeat_interval_ms, None)
    assert group.take_records(0) == []

"""The state machine of a consumer group: golden scripts, its cost, and the bytes of its records."""

import sys
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from minikafka.broker.group.consumer.assignors import assign_uniform
from minikafka.broker.group.consumer.group import ConsumerHeartbeat
from minikafka.broker.group.consumer.records import MemberMetadataValue
from minikafka.broker.group.modern.records import encode_value
from minikafka.broker.group.records import modern_key
from minikafka.protocol.assignors import MemberSubscription, assign_sticky
from minikafka.protocol.consumer_protocol import decode_versioned

from ....support.golden import Scene, scenes
from .script import Player, World, play


@scenes(Path(__file__).with_name("group.txt"))
def test_a_consumer_group(scene: Scene) -> None:
    scene.check(play(scene.text))


@pytest.mark.parametrize(
    ("software", "owners", "now_ms", "count"),
    [
        ("kgo", "a", 2000, 1),
        ("rdkafka", "a", 2000, 0),
        ("rdkafka", "ab", 2000, 2),
        ("rdkafka", "a", 7000, 1),
    ],
)
def test_librdkafka_gets_its_first_partitions_together_unless_an_owner_is_late(
    software: str, owners: str, now_ms: int, count: int
) -> None:
    def beat(name: str, now_ms: int) -> None:
        member = group.members.get(name)
        heartbeat = ConsumerHeartbeat(
            member_id=name,
            epoch=member.epoch if member else 0,
            software=software,
            rebalance_timeout_ms=60_000,
            topic_names=frozenset("t"),
            owned=member.assigned if member else frozenset(),
        )
        group.heartbeat(heartbeat, now_ms)

    world = World()
    world.set_topic("t", 6)
    group = world.group
    for name in "ab" * 4:
        beat(name, 0)
    beat("c", 1000)
    for name in owners * 2 + "c":
        beat(name, now_ms)
    assert len(group.members["c"].assigned) == count


def calls_in(action) -> int:
    """Return the number of function calls, also of those in C."""
    events = []
    sys.setprofile(lambda *_: events.append(None))
    try:
        action()
    finally:
        sys.setprofile(None)
    return len(events)


def crowd(count: int) -> tuple[World, int]:
    """Let members join, one in each ms; return their group and the number of its assignments."""
    world, epochs = World(count), set()
    world.set_topic("t", count)
    for number in range(count):
        join = ConsumerHeartbeat(member_id=str(number), epoch=0, topic_names=frozenset("t"))
        epochs.add(world.group.heartbeat(join, number).epoch)
    return world, len(epochs)


def test_a_heartbeat_costs_the_same_with_1000_members_and_few_joins_cause_an_assignment() -> None:
    def cost(count: int) -> int:
        world, assignment_count = crowd(count)
        assert assignment_count <= 20
        group = world.group
        for member in [*group.members.values()] * 3:
            values = {
                "member_id": member.member_id,
                "epoch": member.epoch,
                "owned": member.assigned,
            }
            group.heartbeat(ConsumerHeartbeat(**values), 2000)
        assert group.state == "Stable"
        group.take_records(0)
        heartbeat = ConsumerHeartbeat(member_id="0", epoch=group.epoch)
        calls = calls_in(lambda: (group.heartbeat(heartbeat, 3000), group.deadline_ms()))
        assert world.save() == 0
        return calls

    assert cost(1000) == cost(10)


def test_uniform_does_not_search_all_members_for_each_move() -> None:
    def cost(count: int) -> int:
        counts = {"t": 2 * count}
        first = MemberSubscription(("t",))
        owned = tuple(assign_uniform(counts, {"first": first})["first"])
        members = {str(number): first for number in range(count)}
        members["first"] = MemberSubscription(("t",), owned)
        return calls_in(lambda: assign_uniform(counts, members))

    assert cost(200) < 11 * cost(20)


@given(
    st.fixed_dictionaries({"t": st.integers(1, 9), "u": st.integers(1, 9)}),
    st.lists(st.sampled_from([("t",), ("t", "u"), ("t", "u"), ("t", "u")]), min_size=2, max_size=5),
    st.integers(1, 4),
)
def test_uniform_is_as_even_and_as_sticky_as_the_classic_strategy(counts, topics, earlier) -> None:
    wants = {str(number): each for number, each in enumerate(topics)}
    before = assign_sticky(counts, dict(list(wants.items())[:earlier]), {})
    owners = {partition: name for name, owned in before.items() for partition in owned}
    members = {name: MemberSubscription(wants[name], tuple(before.get(name, ()))) for name in wants}
    if ("t", "u") not in topics:
        counts = {"t": counts["t"]}

    def quality(assignment):
        kept = sum(owners.get(each) == name for name in assignment for each in assignment[name])
        return sorted(map(len, assignment.values())), kept

    assert quality(assign_uniform(counts, members)) == quality(assign_sticky(counts, wants, owners))


def test_the_records_are_those_of_kafka() -> None:
    """The bytes are from Kafka 4.4, except for the topic id, the hash and the timestamps."""
    player = Player()
    for line in ("0 topic t 2", "0 join a regex=t", "1 join b", "2 beat a"):
        player.play(line)
    topic = "02" + (1).to_bytes(16).hex()
    assert modern_key(8, "g", "a").hex() == "0008000167000161"
    for record_type, name, value in (
        (3, None, f"0000 00000003 010008 {player.group.topics_hash % 2**64:016x}"),
        (6, None, "0000 00000003 00"),
        (7, "b", f"0000 {topic} 02 00000001 00 00"),
        (8, "b", "0000 00000003 00000000 02 01 01 00"),
        (
            8,
            "a",
            f"0000 00000002 00000000 01 {topic} 02 00000000 010005 02 00000002"
            f"{topic} 02 00000001 010005 02 00000002 00",
        ),
        (16, "t", f"0000 02 0274 {bytes(16).hex()} 00"),
    ):
        assert player.log[modern_key(record_type, "g", name)] == bytes.fromhex(value)
    start = "0000 0269 0272 04726177 0b2f3132372e302e302e31 02 0274 01 0000ea60 00"
    member = decode_versioned(MemberMetadataValue, bytes.fromhex(f"{start} 01 00 01 00"))
    assert (member.instance_id, member.rack_id, member.classic_member_metadata) == ("i", "r", None)
    classic = bytes.fromhex(f"{start} 01 00 10 01 00002710 02 0672616e6765 0278 00 00")
    member = decode_versioned(MemberMetadataValue, classic)
    assert member.classic_member_metadata.session_timeout_ms == 10_000
    assert encode_value(member) == classic

"""Groups through two administrators: ours and confluent-kafka's say the same of the same group."""

from collections.abc import Iterator
from typing import Any

import pytest

from minikafka import KafkaError, OffsetAndMetadata, TopicPartition
from minikafka.protocol.errors import ErrorCode
from minikafka.sync import AdminClient
from minikafka.testing.broker import Broker

from ..support.adapters import client as clients
from ..support.adapters.client import Refused
from ..support.adapters.confluent_client import ConfluentClient, confluent, finish
from ..support.waiting import DEADLINE_S

PARTITIONS = 3
C_TEXT_END = "\0"
"""What confluent-kafka's binding sends behind a text."""


@pytest.fixture
def operator(shared_broker: Broker) -> Iterator[AdminClient]:
    """Our admin client."""
    with AdminClient(bootstrap_servers=shared_broker.bootstrap_servers) as admin:
        yield admin


@pytest.fixture(scope="module")
def foreign(shared_broker: Broker) -> Iterator[Any]:
    """confluent-kafka's admin client."""
    with ConfluentClient(shared_broker.bootstrap_servers).admin as admin:
        yield admin


@pytest.fixture
def group(shared_broker: Broker, anybody: clients.AdminClient, topic: str) -> Iterator[str]:
    """A group with two members, one of them static, that has committed for two partitions."""
    anybody.create_topic(topic, PARTITIONS)
    settings = {
        "bootstrap.servers": shared_broker.bootstrap_servers,
        "group.id": topic,
        "heartbeat.interval.ms": 300,
        "enable.auto.commit": False,
    }
    static = {"group.instance.id": "till-1", "client.id": "static"}
    members = [confluent.Consumer(settings), confluent.Consumer(settings | static)]
    for member in members:
        member.subscribe([topic])
    for _ in range(int(DEADLINE_S) * 10):
        for member in members:
            member.poll(0.05)
        if all(member.assignment() for member in members):
            break
    assert sum(len(member.assignment()) for member in members) == PARTITIONS
    wanted = [
        confluent.TopicPartition(topic, 0, 5, metadata="half way"),
        confluent.TopicPartition(topic, 2, 0),
    ]
    members[0].commit(offsets=wanted, asynchronous=False)
    yield topic
    for member in members:
        member.close()


def foreign_offsets(foreign: Any, group: str) -> dict[TopicPartition, int]:
    """What the foreign administrator reads: not the text, whose end its binding misses."""
    wanted = confluent.ConsumerGroupTopicPartitions(group)
    return {
        TopicPartition(each.topic, each.partition): each.offset
        for each in finish(foreign.list_consumer_group_offsets([wanted])).topic_partitions
    }


def test_both_list_the_same_groups(operator, foreign, group):
    theirs = foreign.list_consumer_groups().result(DEADLINE_S)
    assert not theirs.errors
    ours = operator.list_groups()
    assert group in {each.group_id for each in ours}
    assert {
        (each.group_id, (each.state or "").lower(), (each.type or "").lower()) for each in ours
    } == {
        (each.group_id, each.state.name.lower().replace("_", ""), each.type.name.lower())
        for each in theirs.valid
    }


def test_both_describe_a_group_in_the_same_way(operator, foreign, group):
    theirs = finish(foreign.describe_consumer_groups([group]))
    ours = operator.describe_groups([group])[group]
    assert (ours.group_id, ours.protocol) == (theirs.group_id, theirs.partition_assignor)
    assert ours.state.upper() == theirs.state.name
    assert ours.coordinator.id == theirs.coordinator.id
    assert ours.coordinator.port == theirs.coordinator.port
    our_members = {each.member_id: each for each in ours.members}
    assert our_members.keys() == {each.member_id for each in theirs.members}
    for their in theirs.members:
        our = our_members[their.member_id]
        assert our.instance_id == their.group_instance_id
        assert our.client_id == their.client_id
        assert f"/{our.host}" == their.host
        partitions = {(each.topic, each.partition) for each in their.assignment.topic_partitions}
        assert set(our.assignment) == partitions
    assert [each.topics for each in ours.members] == [(group,), (group,)]


def test_both_read_the_same_offsets(operator, foreign, group):
    ours = operator.list_group_offsets(group)
    assert {name: each.offset for name, each in ours.items()} == foreign_offsets(foreign, group)
    first, last = ours[TopicPartition(group, 0)], ours[TopicPartition(group, 2)]
    assert (first.offset, first.metadata.rstrip(C_TEXT_END)) == (5, "half way")
    assert last[:2] == (0, "")


def test_each_reads_what_the_other_has_altered(operator, foreign, anybody, topic):
    anybody.create_topic(topic, 1)
    partition = TopicPartition(topic, 0)
    altered = {partition: OffsetAndMetadata(7, "ours")}
    operator.alter_group_offsets(topic, altered)
    assert foreign_offsets(foreign, topic) == {partition: 7}
    wanted = confluent.ConsumerGroupTopicPartitions(
        topic, [confluent.TopicPartition(topic, 0, 3, metadata="theirs")]
    )
    finish(foreign.alter_consumer_group_offsets([wanted]))
    (found,) = operator.list_group_offsets(topic).values()
    assert (found.offset, found.metadata.rstrip(C_TEXT_END)) == (3, "theirs")
    finish(foreign.delete_consumer_groups([topic]))
    with pytest.raises(KafkaError) as caught:
        operator.describe_groups([topic])
    assert caught.value.code is ErrorCode.GROUP_ID_NOT_FOUND


def test_both_are_refused_while_there_are_members(operator, foreign, group):
    offsets = {TopicPartition(group, 0): 0}
    with pytest.raises(KafkaError, match="stop them"):
        operator.alter_group_offsets(group, offsets)
    with pytest.raises(KafkaError, match="stop them"):
        operator.delete_groups([group])
    wanted = confluent.ConsumerGroupTopicPartitions(group, [confluent.TopicPartition(group, 0, 0)])
    (altered,) = finish(foreign.alter_consumer_group_offsets([wanted])).topic_partitions
    assert altered.error.code() == ErrorCode.UNKNOWN_MEMBER_ID
    with pytest.raises(Refused, match="NON_EMPTY_GROUP"):
        finish(foreign.delete_consumer_groups([group]))


def test_a_static_member_that_is_gone_is_removed_and_the_others_take_over(operator, group):
    operator.remove_group_members(group, instance_ids=["till-1"])
    members = operator.describe_groups([group])[group].members
    assert {each.instance_id for each in members} == {None}

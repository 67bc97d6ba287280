"""Groups and assignments for the tests of the assignors."""

from dataclasses import replace

from hypothesis import strategies as st

from minikafka.protocol.assignors import ASSIGNORS
from minikafka.protocol.topic_partition import TopicPartition

TOPICS = ("t0", "t1", "t2", "t3")

counts = st.dictionaries(st.sampled_from(TOPICS), st.integers(0, 5), min_size=1)
"""Partition counts by topic."""


def parse(text):
    """Parse partitions such as `t0p0 t1p2`."""
    pairs = (each.split("p") for each in text.split())
    return [TopicPartition(topic, int(index)) for topic, index in pairs]


def owners_in(assignment):
    """Return the owner of each partition."""
    return {each: member for member, partitions in assignment.items() for each in partitions}


def wanted(partition_counts, wants):
    """Return the members that want each partition, without unwanted partitions."""
    return {
        TopicPartition(topic, index): takers
        for topic, count in partition_counts.items()
        if (takers := [member for member, topics in wants.items() if topic in topics])
        for index in range(count)
    }


def owning(members, assignment, generation):
    """Return the members as they join again after this assignment, with either sticky assignor."""
    return {
        name: replace(
            member,
            owned=tuple(assignment[name]),
            generation=generation,
            user_data=ASSIGNORS["sticky"].user_data(assignment[name], generation),
        )
        for name, member in members.items()
    }

"""Sticky assignments are balanced, move few partitions, and do not change without a reason."""

from collections import Counter

from hypothesis import given
from hypothesis import strategies as st

from minikafka.protocol.assignors import assign_sticky
from minikafka.protocol.topic_partition import TopicPartition

from .assignments import TOPICS, counts, owners_in, wanted

MEMBERS = ("A", "B", "C", "D", "E")

topics = st.sets(st.sampled_from(TOPICS)).map(frozenset)
unequal_wants = st.dictionaries(st.sampled_from(MEMBERS), topics, min_size=1)
equal_wants = st.builds(
    dict.fromkeys, st.lists(st.sampled_from(MEMBERS), min_size=1, unique=True), topics
)
partitions = st.builds(TopicPartition, st.sampled_from(TOPICS), st.integers(0, 5))
owners = st.dictionaries(partitions, st.sampled_from((*MEMBERS, "gone")), max_size=20)


def least_sum_of_squares(partition_counts, wants):
    """Return the sum for the most balanced assignment, found by trying all."""
    loads = {(0,) * len(wants)}
    place = {member: index for index, member in enumerate(wants)}
    for takers in wanted(partition_counts, wants).values():
        loads = {
            (*load[: place[taker]], load[place[taker]] + 1, *load[place[taker] + 1 :])
            for load in loads
            for taker in takers
        }
    return min(sum(each * each for each in load) for load in loads)


@given(counts, unequal_wants, owners)
def test_every_wanted_partition_goes_to_one_member_that_wants_it(partition_counts, wants, owners):
    assignment = assign_sticky(partition_counts, wants, owners)
    takers = wanted(partition_counts, wants)
    assert list(assignment) == list(wants)
    assert Counter(each for share in assignment.values() for each in share) == Counter(
        takers.keys()
    )
    assert all(member in takers[each] for each, member in owners_in(assignment).items())


@given(counts, equal_wants, owners)
def test_shares_differ_by_at_most_one_with_equal_topics(partition_counts, wants, owners):
    shares = [len(share) for share in assign_sticky(partition_counts, wants, owners).values()]
    assert max(shares) - min(shares) <= 1


@given(counts, equal_wants, owners)
def test_only_as_many_partitions_move_as_needed(partition_counts, wants, owners):
    assignment = assign_sticky(partition_counts, wants, owners)
    takers = wanted(partition_counts, wants)
    owned = Counter(owners[each] for each in takers if owners.get(each) in wants)
    share, one_more = divmod(len(takers), len(wants))
    could_stay = sum(
        min(count, share + (rank < one_more))
        for rank, count in enumerate(sorted(owned.values(), reverse=True))
    )
    stayed = sum(owners.get(each) == member for each, member in owners_in(assignment).items())
    assert stayed == could_stay


@given(
    st.dictionaries(st.sampled_from(TOPICS), st.integers(0, 3), min_size=1), unequal_wants, owners
)
def test_no_assignment_is_more_balanced(partition_counts, wants, owners):
    assignment = assign_sticky(partition_counts, wants, owners)
    squares = sum(len(share) ** 2 for share in assignment.values())
    assert squares == least_sum_of_squares(partition_counts, wants)


@given(counts, unequal_wants, owners)
def test_a_balanced_assignment_does_not_change(partition_counts, wants, owners):
    assignment = assign_sticky(partition_counts, wants, owners)
    assert assign_sticky(partition_counts, wants, owners_in(assignment)) == assignment


@given(counts, unequal_wants, owners, st.sets(partitions))
def test_assigning_withheld_partitions_moves_no_others(partition_counts, wants, owners, withheld):
    assignment = assign_sticky(partition_counts, wants, owners)
    still_owned = {
        each: owner for each, owner in owners_in(assignment).items() if each not in withheld
    }
    again = owners_in(assign_sticky(partition_counts, wants, still_owned))
    assert still_owned.items() <= again.items()


@given(counts, unequal_wants, owners, st.randoms(use_true_random=False))
def test_the_order_of_topics_and_owners_does_not_matter(partition_counts, wants, owners, random):
    def shuffled(mapping):
        return dict(random.sample(list(mapping.items()), len(mapping)))

    assert assign_sticky(partition_counts, wants, owners) == assign_sticky(
        shuffled(partition_counts), wants, shuffled(owners)
    )


def test_two_members_are_balanced_through_a_third():
    wants = {"A": {"x"}, "B": {"x", "y"}, "C": {"y"}}
    owners = {TopicPartition("x", index): "A" for index in range(3)}
    owners |= {TopicPartition("y", 0): "B", TopicPartition("y", 1): "B"}
    owners[TopicPartition("y", 2)] = "C"
    assert assign_sticky({"x": 3, "y": 3}, wants, owners) == {
        "A": [TopicPartition("x", 0), TopicPartition("x", 1)],
        "B": [TopicPartition("x", 2), TopicPartition("y", 0)],
        "C": [TopicPartition("y", 1), TopicPartition("y", 2)],
    }


def test_newly_assigned_partitions_move_before_owned_ones():
    # After step 2, A has o, x and y, and B has only w. Either o or x could move to B.
    wants = {"A": "oxy", "B": "owx", "D": "vy", "E": "ou"}
    partition_counts = {"o": 1, "u": 2, "v": 1, "w": 1, "x": 1, "y": 2}
    owned = {"A": "o", "B": "w", "D": "v"}
    owners = {TopicPartition(topic, 0): member for member, topic in owned.items()}
    owners |= {TopicPartition("u", index): "E" for index in range(2)}
    assignment = owners_in(assign_sticky(partition_counts, wants, owners))
    assert owners.items() <= assignment.items()
    assert assignment[TopicPartition("x", 0)] == "B"


def test_a_new_member_gets_partitions_of_many_topics():
    partition_counts = dict.fromkeys(TOPICS, 4)
    before = assign_sticky(partition_counts, {"A": TOPICS}, {})
    after = assign_sticky(partition_counts, {"A": TOPICS, "B": TOPICS}, owners_in(before))
    assert Counter(each.topic for each in after["B"]) == dict.fromkeys(TOPICS, 2)


def test_10_000_partitions_are_assigned_to_100_members():
    partition_counts = {f"t{number}": 100 for number in range(100)}
    wants = {f"m{number:03}": tuple(partition_counts) for number in range(100)}
    before = assign_sticky(partition_counts, wants, {})
    after = assign_sticky(
        partition_counts, wants | {"new": tuple(partition_counts)}, owners_in(before)
    )
    moved = owners_in(before).items() - owners_in(after).items()
    assert len(moved) == len(after["new"]) == 99

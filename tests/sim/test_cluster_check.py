"""Tests that each kind of violation is reported, and that valid histories have none."""

from copy import deepcopy

import pytest

from .as_events import report_on
from .cluster_check import check_history
from .cluster_history import (
    ClusterHistory,
    Commit,
    Count,
    Counting,
    Owned,
    Poll,
    Send,
)
from .good_history import A, B, C, good

FIRST, SECOND = Count("t1", 0, 0, 1), Count("t3", 0, 2, 2)
ABORTED = Count("t2", 0, 2, 2)


def counted() -> ClusterHistory:
    """Return a valid history with three transactions, of which one is aborted."""
    history = good()
    history.countings = [
        Counting("t1", [FIRST], "ok"),
        Counting("t2", [ABORTED], "fail"),
        Counting("t3", [SECOND], "info"),
    ]
    history.counts_read = [("c", (1, 0), FIRST.encode())]
    history.counts = {index: [(0, FIRST.encode()), (4, SECOND.encode())] for index in range(2)}
    return history


def complaints(history: ClusterHistory) -> set[str]:
    """Return the kinds of the violations that both checkers find."""
    own = {sentence.partition(":")[0] for sentence in check_history(history)}
    return own | set(report_on(history).violated)


def test_a_valid_history_has_no_violations():
    assert complaints(good()) == set()
    assert complaints(counted()) == set()
    assert complaints(ClusterHistory()) == set()


def test_a_lost_record():
    history = good()
    history.final[0] = history.final[0][:2]
    assert complaints(history) == {"lost"}


def test_a_record_at_another_offset_than_acknowledged():
    history = good()
    history.sends[0].offset = 1
    assert {"lost", "inconsistent-offsets"} <= complaints(history)


@pytest.mark.parametrize("outcome", ["info", "fail"])
def test_an_unacknowledged_record_may_be_missing(outcome):
    history = good()
    history.sends.append(Send("p2", 0, b"d", True, 7.0, 8.0, outcome))  # type: ignore[arg-type]
    assert complaints(history) == set()


def test_a_record_of_an_unsafe_producer_may_be_missing():
    history = good()
    history.sends.append(Send("p3", 0, b"d", False, 7.0, 8.0, "ok", 1))
    assert complaints(history) == set()


def test_two_consumers_read_two_values_at_one_offset():
    history = good()
    history.sends.append(Send("p3", 0, b"d", False, 7.0))
    history.polls.append(Poll("r2", False, 8.0, {0: [(2, b"d")]}))
    assert complaints(history) == {"inconsistent-offsets", "read-stability", "real-time-order"}


def test_a_record_with_two_offsets():
    history = good()
    history.final[0] = [*history.final[0], (3, C)]
    assert complaints(history) == {"duplicate"}


def test_a_record_with_two_offsets_beside_an_unsafe_producer():
    history = good()
    history.sends[0].is_safe = False
    history.final[0] = [*history.final[0], (3, C)]
    assert complaints(history) == {"duplicate"}


def test_a_record_of_an_unsafe_producer_may_have_two_offsets():
    history = good()
    history.sends[2].is_safe = False
    history.final[0] = [*history.final[0], (3, C)]
    assert complaints(history) == set()


def test_a_record_that_was_never_sent():
    history = good()
    history.final[0] = [*history.final[0], (3, b"d")]
    assert complaints(history) == {"phantom"}


def test_a_record_that_was_sent_to_another_partition():
    history = good()
    history.sends.append(Send("p2", 1, b"d", True, 7.0))
    history.final[0] = [*history.final[0], (3, b"d")]
    assert complaints(history) == {"phantom"}


def test_a_record_of_a_failed_send():
    history = good()
    history.sends.append(Send("p2", 0, b"d", True, 7.0, 8.0, "fail"))
    history.polls.append(Poll("r", False, 8.0, {0: [(3, b"d")]}))
    assert complaints(history) == {"G1a"}


def test_records_of_one_producer_in_another_order():
    history = good()
    first, second, _ = history.sends
    first.outcome = second.outcome = "info"
    history.sends[:2] = [second, first]
    assert complaints(history) == {"disordered"}


def test_records_of_two_producers_in_the_wrong_real_time_order():
    history = good()
    history.sends[2].began_s, history.sends[2].ended_s = 0.1, 0.2
    assert complaints(history) == {"real-time-order"}


def test_records_sent_at_the_same_time_may_be_in_any_order():
    history = good()
    history.sends[2].began_s = 0.1
    assert complaints(history) == set()


def test_a_consumer_that_skips_a_record_or_goes_back():
    history = good()
    history.polls[1].records = {0: [(2, C)]}
    assert complaints(history) == {"poll-skip"}
    history.polls[1].records = {0: [(0, A)]}
    assert complaints(history) == {"nonmonotonic-poll"}


def test_a_member_may_start_at_another_offset():
    history = good()
    history.polls.append(Poll("m", True, 9.0, {0: [(1, B), (2, C)]}))
    assert complaints(history) == set()
    history.polls[-1].records = {0: [(0, A), (2, C)]}
    assert complaints(history) == {"int-poll-skip", "read-stability"}


def test_a_gap_in_the_final_records():
    history = good()
    history.sends[1].outcome = "info"
    history.final[0] = [(0, A), (2, C)]
    assert complaints(history) == {"gap", "int-poll-skip", "read-stability"}


def test_a_commit_of_records_that_no_member_read():
    history = good()
    history.polls.pop()
    assert complaints(history) == {"unread"}


def test_a_lost_commit():
    history = good()
    history.committed = {0: 2}
    assert complaints(history) == {"commit-durability"}
    history.committed = {}
    assert complaints(history) == {"commit-durability"}


def test_a_commit_with_unknown_outcome_may_take_effect_late_or_never():
    history = good()
    history.commits.insert(0, Commit("m", {0: 1}, 2.0))
    for found in (1, 3):
        history.committed = {0: found}
        assert complaints(history) == set()
    history.commits[0].ended_s, history.commits[0].outcome = 3.0, "fail"
    history.committed = {0: 1}
    assert complaints(history) == {"commit-durability"}


def test_an_overwritten_commit_is_not_allowed():
    history = good()
    history.commits.insert(0, Commit("m", {0: 1}, 2.0, 3.0, "ok"))
    history.committed = {0: 1}
    assert complaints(history) == {"commit-durability"}


def test_two_members_own_a_partition_in_one_generation():
    history = good()
    history.owned = [Owned("m", 1, (0, 1)), Owned("m", 2, (0,)), Owned("n", 2, (1,))]
    assert complaints(history) == set()
    history.owned.append(Owned("o", 2, (0,)))
    assert complaints(history) == {"group-exclusivity"}


def test_a_member_with_a_decreasing_generation():
    history = good()
    history.owned = [Owned("m", 2, (0,)), Owned("m", 1, (1,))]
    assert complaints(history) == {"outdated"}


def test_a_recreated_topic_with_a_wrong_record():
    history = good()
    history.replaced = [(0, B, None)]
    assert complaints(history) == {"replaced"}


def test_a_new_offset_that_has_expired():
    assert complaints(ClusterHistory(expired=["a group"])) == {"expired"}


def test_two_replicas_that_differ():
    history = good()
    other = deepcopy(history.replicas[1])
    other.records[0] = (0, C)
    history.replicas.append(other)
    assert complaints(history) == {"ground-truth"}


def test_a_replica_with_a_missing_record_below_its_high_watermark():
    history = good()
    history.replicas[0].records = history.replicas[0].records[1:]
    assert complaints(history) == {"gap"}


def test_replicas_may_differ_above_their_high_watermarks():
    history = good()
    history.replicas[1].records = [(0, A), (1, B), (2, b"d")]
    assert complaints(history) == set()


def test_only_some_records_of_a_transaction_are_committed():
    history = counted()
    history.countings.append(Counting("t4", [Count("t4", 1, 0, 0)]))
    history.counts[0].append((6, Count("t4", 1, 0, 0).encode()))
    assert complaints(history) == {"torn"}


@pytest.mark.parametrize("outcome", ["ok", "fail"])
def test_a_transaction_with_the_opposite_of_its_outcome(outcome):
    history = counted()
    history.countings[0 if outcome == "fail" else 1].outcome = outcome
    assert complaints(history) == {"torn"}


def test_a_record_of_an_aborted_transaction_is_read():
    history = counted()
    history.counts_read.append(("c", (1, 2), ABORTED.encode()))
    assert complaints(history) == {"unstable"}


@pytest.mark.parametrize("again", [Count("t3", 0, 1, 2), Count("t3", 0, 3, 3)])
def test_a_record_is_counted_twice_or_not_at_all(again):
    history = counted()
    history.countings[2].counts = [again]
    history.counts = {index: [(0, FIRST.encode()), (4, again.encode())] for index in range(2)}
    assert complaints(history) == {"miscounted"}


def test_a_record_is_lost_if_only_a_later_one_of_its_producer_is_stored():
    history = good()
    history.implied = [history.sends[0]]
    assert complaints(history) == set()
    history.implied.append(Send("p2", 0, b"first", True, 4.0))
    assert complaints(history) == {"lost"}


@pytest.mark.parametrize(
    ("keys", "is_valid"),
    [({A, C}, True), ({A, B, C}, False), ({C}, False), ({A}, False)],
    ids=["the same", "a deleted key", "a lost key", "another outcome"],
)
def test_each_replica_of_a_compacted_topic_has_the_committed_keys(keys, is_valid):
    history = good()
    history.keys = {A: {True}, B: {False}, C: {True, False}}
    history.replica_keys = {1: {A, C}, 2: keys}
    assert complaints(history) == (set() if is_valid else {"miscompacted"})

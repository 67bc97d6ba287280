"""The rule by which followers extend a lease; tests/sim/test_extended_lease.py has clusters."""

from math import inf
from types import SimpleNamespace

import pytest

from minikafka.broker.replica.lease.rules import View, extended_until_ms, view_of


@pytest.mark.parametrize(
    ("followers", "voters", "fetched_ms", "end_ms"),
    [
        pytest.param([2, 3], [1, 2, 3], {2: 20, 3: 30}, 6020, id="the slowest follower"),
        pytest.param([2, 3], [1, 2, 3], {2: 20}, -inf, id="a follower never fetched"),
        pytest.param([3], [1, 2, 3], {2: 20, 3: 30}, 6030, id="a follower is out of sync"),
        pytest.param([], [1, 2, 3], {2: 20, 3: 30}, -inf, id="no follower is in sync"),
        pytest.param([2], [1, 2, 3, 4, 5], {2: 20}, -inf, id="a minority"),
        pytest.param([2], [1, 2, 3, 4], {2: 20}, -inf, id="half of the voters"),
        pytest.param([4], [1, 2, 3, 4, 5], {2: 20, 3: 30, 4: 40}, 6030, id="the latest majority"),
        pytest.param([4, 5], [1, 2, 3], {4: 40, 5: 50}, -inf, id="followers without a vote"),
        pytest.param([2], [2, 3, 4], {2: 20}, -inf, id="a leader without a vote"),
        pytest.param([2], [1], {2: 20}, 6020, id="the only voter"),
    ],
)
def test_a_leader_needs_its_followers_and_a_majority(followers, voters, fetched_ms, end_ms):
    assert extended_until_ms(1, followers, voters, fetched_ms, 6000) == end_ms


@pytest.mark.parametrize(
    ("leader_id", "epoch", "is_replaced"), [(2, 6, True), (2, 4, False), (1, 6, False)]
)
def test_a_successor_is_another_leader_with_a_later_epoch(leader_id, epoch, is_replaced):
    partition = SimpleNamespace(partition_index=0, leader_id=leader_id, leader_epoch=epoch)
    topic = SimpleNamespace(topic_id=b"orders", partitions=[partition])
    metadata = SimpleNamespace(brokers=[SimpleNamespace(node_id=1)], topics=[topic])
    assert view_of(metadata, 1, {(b"orders", 0): 5}) is (
        View.REPLACED if is_replaced else View.AGREES
    )

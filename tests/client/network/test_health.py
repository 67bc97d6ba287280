"""Which node a client asks, and which brokers it avoids."""

from random import Random

import pytest

from minikafka.client.network.health import AVOID_MS, LateBrokers, Node, Rotation, choose_node

NOW = 100_000


def test_each_late_broker_is_avoided_for_its_own_time():
    late = LateBrokers()
    late.note("a:1", 100)
    late.note("b:1", 200)
    for now_ms, expected in (AVOID_MS + 99, [100, 200]), (AVOID_MS + 100, [0, 200]):
        assert [late.at_ms(each, now_ms) for each in ("a:1", "b:1")] == expected


@pytest.mark.parametrize(
    ("better", "worse"),
    [
        (Node(1, waiting_count=1), Node(2, waiting_count=2)),
        (Node(1, waiting_count=9), Node(2)),
        (Node(1), Node(2, waiting_count=0, late_at_ms=NOW - 1, heard_ms=NOW)),
        (Node(-3), Node(2, retry_at_ms=NOW - AVOID_MS + 1)),
        (Node(1, retry_at_ms=NOW + 1), Node(2, retry_at_ms=NOW + 2)),
        (Node(1, late_at_ms=NOW - 2), Node(2, late_at_ms=NOW - 1)),
    ],
)
def test_a_request_goes_to_the_least_busy_node_or_else_to_the_next_to_try(better, worse):
    assert choose_node([better, worse], NOW) == choose_node([worse, better], NOW) == better.id


def test_an_old_failure_does_not_put_a_broker_behind_a_bootstrap_server():
    assert choose_node([Node(1, retry_at_ms=NOW - AVOID_MS), Node(-3)], NOW) == 1


@pytest.mark.parametrize(("late_at_ms", "expected"), [(0, 2), (NOW, 1)])
def test_the_controller_is_preferred_unless_it_is_late(late_at_ms, expected):
    nodes = [Node(1, waiting_count=0), Node(2, late_at_ms=late_at_ms)]
    assert choose_node(nodes, NOW, preferred=2) == expected


def test_second_opinions_come_from_each_broker_in_turn():
    rotation = Rotation(max)
    assert [rotation.pick([2, 0, 1]) for _ in range(4)] == [2, 0, 1, 2]
    assert [rotation.pick([1, 5]) for _ in range(3)] == [5, 1, 5]


def test_a_second_opinion_comes_from_any_broker_that_may_respond():
    able = [Node(0, 0), Node(1, retry_at_ms=NOW), Node(2, late_at_ms=NOW - 2, heard_ms=NOW - 1)]
    unable = [Node(3, retry_at_ms=NOW + 1), Node(4, late_at_ms=NOW - 1), Node(-3)]
    draw = Random(0).choice
    assert {choose_node(able + unable, NOW, draw=draw) for _ in range(100)} == {0, 1, 2}
    assert choose_node(unable, NOW, draw=draw) == -3

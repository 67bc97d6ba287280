"""Some seeds of the search, and proof that it can fail."""

from itertools import product

import pytest

from minikafka.broker.replica.lease.state import Lease

from . import faults, plan
from .former_leader import former_leader
from .plan import Episode, Plan, Slowness, draw
from .reused_name import reused_name
from .tolerated import FAULTS, OVERLAPPED, SECOND_FAULTS
from .world import LivenessWorld


@pytest.mark.long_except("5", "11")
@pytest.mark.parametrize("seed", [3, 5, 11])
def test_a_slow_cluster_keeps_working(seed):
    assert LivenessWorld(seed, draw(seed)).run() == []


@pytest.mark.long_except("a former leader doubles*", "a client keeps asking*")
@pytest.mark.parametrize(
    "seed",
    [
        pytest.param(28, id="a former leader doubles records, and sets consumers back"),
        pytest.param(72, id="a former coordinator ends a transaction"),
        pytest.param(310, id="a former leader refuses the first batch of a transaction"),
        pytest.param(174, id="a vote on a full disk stops groups"),
        pytest.param(92, id="a silent connection blocks a change of in-sync replicas"),
        pytest.param(336, id="the checks lose sight of a node that has moved"),
        pytest.param(86, id="a client keeps asking a node that is cut off"),
    ],
)
def test_a_seed_that_has_found_a_fault_passes(seed):
    assert LivenessWorld(seed, draw(seed)).run() == []


# Whether an unfair broker starves a partition depends on the timing, so one seed may miss it.
@pytest.mark.long_except("3")
@pytest.mark.parametrize("seed", range(1, 6))
def test_a_healthy_cluster_serves_each_partition(seed):
    assert LivenessWorld(seed, Plan()).run() == []


@pytest.mark.parametrize("hits_controller", [True, False], ids=["controller", "follower"])
def test_a_node_that_is_cut_off_serves_no_topic_whose_name_is_reused(hits_controller):
    assert LivenessWorld(2, Plan(episodes=[Episode(reused_name, hits_controller)])).run() == []


@pytest.mark.long
@pytest.mark.parametrize("seed", range(2, 61, 2))
def test_the_pauses_of_tolerated_faults_are_short(seed):
    assert LivenessWorld(seed, draw(seed)).run() == []


def test_the_seeds_draw_every_fault_and_every_kind_of_cluster():
    plans = [draw(seed) for seed in range(1, 201, 2)]
    assert {each for e in plans for each in e.earlier} == set(faults.EARLIER)
    assert {each for e in plans for each in e.failures} == set(faults.FAILURES)
    assert len({(len(e.nodes), e.is_secure, e.starts_slow, e.is_quiet) for e in plans}) == 16
    assert any(each.turns for each in plans)


def test_the_seeds_draw_every_tolerated_fault_with_every_second_fault():
    episodes = [each for seed in range(2, 501, 2) for each in draw(seed).episodes]
    assert {each.fault for each in episodes} == {*FAULTS, former_leader, reused_name}
    combinations = product(OVERLAPPED, (False, True), (None, *SECOND_FAULTS), (False, True))
    assert set(combinations) <= set(episodes)


def test_an_operation_that_exceeds_its_bound_is_reported(monkeypatch):
    monkeypatch.setattr(plan, "BASE_S", 0)
    monkeypatch.setitem(plan.UNITS, "write", 0.5)
    (violation, *_) = LivenessWorld(1, Plan([Slowness(0.5) for _ in range(3)])).run()
    assert violation.startswith("write at")


def test_an_acknowledgement_after_the_lease_is_reported(monkeypatch):
    monkeypatch.setattr(Lease, "check", lambda lease: None)
    monkeypatch.setattr(Lease, "_set_end", lambda lease, end_s: setattr(lease, "end_s", 0))
    world = LivenessWorld(1, Plan())
    monkeypatch.setattr("minikafka.broker.replica.lease.rules.extended_until_ms", lambda *_: 0)
    monkeypatch.setattr(f"{LivenessWorld.__module__}.MIN_SLOW_S", 0)
    assert any(each.startswith("ended:") for each in world.run())

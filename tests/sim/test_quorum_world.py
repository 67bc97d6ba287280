"""Runs quorums of real controllers with network faults: no committed command may be lost."""

from minikafka.broker.raft.raft import Raft

from ..support import effort
from ..support.invariants import take_violations
from .quorum_world import QuorumWorld

SEEDS = effort.rounds("MINIKAFKA_QUORUM_SEEDS", 3)


def test_no_seed_finds_a_violation_and_the_same_seed_has_the_same_trace():
    found: list[str] = []
    traces: list[tuple[str, int]] = []
    faults = leaders = decided = 0
    for seed in (*range(SEEDS), 0):
        world = QuorumWorld(seed)
        found += [f"seed {seed}: {violation}" for violation in world.run()]
        traces.append((world.loop.trace.hash, world.loop.turns))
        faults += world.nemesis.fired.total()
        leaders += world.watch.leader_changes
        decided += sum(each.is_done for each in world.submitted)
    print(
        f"\n{len(traces)} quorums: {faults} faults, {leaders} leaders, {decided} commands decided"
    )
    assert found == []
    assert leaders > len(traces)
    assert decided > 40 * len(traces)
    assert traces[0] == traces[-1]


def test_accepting_half_of_the_voters_as_a_majority_is_detected(monkeypatch):
    """This shows that the checks detect a quorum without a majority."""
    half = property(lambda raft: max(len(raft.voters) // 2, 1))
    monkeypatch.setattr(Raft, "_majority", half)
    assert any("same:" in violation for violation in QuorumWorld(1).run())
    take_violations()  # The nodes may notice it too.

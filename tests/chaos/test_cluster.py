"""Faults of every kind befall a cluster of three under load, and nothing is lost.

Each test runs with producers and consumers, and again with transactions.

A test run takes the first three faults, on one cluster. MINIKAFKA_CHAOS=N (`make chaos`) takes each
fault N times in a row, on a cluster of its own; MINIKAFKA_CHAOS_MINUTES=N takes random faults on
one cluster for so long. Each test prints one line of figures.

Disks are replaced in a test of their own: two with --long, and with MINIKAFKA_CHAOS each of the
three twice, in both flush modes.

With --long, clients of four libraries also meet mixed faults, as MINIKAFKA_SEED determines: those
of mixed_trial.py, and half of the pairs of overlapping faults (with MINIKAFKA_CHAOS, all pairs).
"""

import logging
import os
import time
from collections.abc import Callable, Iterator
from functools import partial
from random import Random

import pytest

from ..kafka import apache_kafka
from ..support import effort
from ..support.commands import run_process
from . import cluster_faults
from .cluster_faults import HOLD_S, KILLED_S, Fault
from .cluster_trial import ClusterTrial
from .mixed_trial import MixedTrial, fill_a_disk_and_lose_responses, recreate_a_topic
from .overlapping_faults import LASTING, PAIRS, SHORT_PAUSE_S, full_disk, kill, overlap, pause
from .rare_faults import RARE_FAULTS, do_without, replace_disk
from .transaction_trial import TransactionTrial

FAULTS = {**cluster_faults.FAULTS, **RARE_FAULTS}
ROUNDS = int(os.environ.get("MINIKAFKA_CHAOS", "0"))
MINUTES = float(os.environ.get("MINIKAFKA_CHAOS_MINUTES", "0"))
ANY, FIRST = "any_fault", "the_first_three_faults"
CHOSEN = [ANY] if MINUTES else list(FAULTS) if ROUNDS else [FIRST]

# Clients leave the sockets of failed connections to the garbage collector.
pytestmark = [pytest.mark.heavy, pytest.mark.filterwarnings("ignore::ResourceWarning")]


@pytest.fixture
def tell(
    capsys: pytest.CaptureFixture[str], caplog: pytest.LogCaptureFixture
) -> Callable[[str], None]:
    """Print a line that is seen even when the test passes."""
    caplog.set_level(logging.CRITICAL, "aiokafka")

    def print_line(line: str) -> None:
        with capsys.disabled():
            print(f"\n{line}")

    return print_line


def faults_of(name: str) -> Iterator[Fault]:
    """Yield the faults of a test."""
    if name != ANY:
        yield from list(FAULTS.values())[:3] if name == FIRST else [FAULTS[name]] * ROUNDS
        return
    random, end_s = Random(effort.seed()), time.monotonic() + MINUTES * 60
    while time.monotonic() < end_s:
        yield random.choice(list(FAULTS.values()))


@pytest.mark.parametrize(
    "trial_class", effort.variants([ClusterTrial, TransactionTrial], TransactionTrial)
)
@pytest.mark.parametrize("name", CHOSEN)
def test_a_cluster_gets_over_it_and_loses_nothing(tmp_path, tell, name, trial_class):
    began_s, count = time.monotonic(), 0
    with trial_class(tmp_path) as trial:
        for fault in faults_of(name):
            trial.suffer(fault)
            count += 1
        faults = trial.finish()
    tell(
        f"{name}, {count} faults: {trial.figures()}, "
        f"{len(faults)} records or transactions lost, repeated or incomplete, "
        f"everybody got on within {trial.slowest_s:.1f} s, {time.monotonic() - began_s:.0f} s"
    )
    assert not faults, faults[:10]


@pytest.mark.long
@pytest.mark.parametrize("flush", ["fsync", "os"] if ROUNDS else ["os"])
def test_a_cluster_outlives_its_disks(tmp_path, tell, flush):
    # Without node 3, the controller needs the votes of both replacements.
    replaced, stopped = ((1, 2, 3) * 2, (1, 2, 3)) if ROUNDS else ((1, 2), (3,))
    with ClusterTrial(tmp_path, "--flush", flush) as trial:
        for node_id in replaced:
            trial.suffer(partial(replace_disk, node_id))
        for node_id in stopped:
            trial.suffer(partial(do_without, node_id))
        faults = trial.finish()
    tell(f"--flush {flush}, {len(replaced)} disks replaced: {trial.figures()}, {len(faults)} lost")
    assert not faults, faults[:10]


def mixed_faults(random: Random) -> list[Callable[[MixedTrial], None]]:
    """Return the faults of a run with mixed load, in random order."""
    pairs = PAIRS if ROUNDS else [(each, random.choice((pause, kill))) for each in LASTING]
    coordinator_moves = random.choice([(pause, HOLD_S), (kill, KILLED_S)])
    faults = [
        *(partial(overlap, pair, random) for pair in pairs),
        *([partial(fill_a_disk_and_lose_responses, random)] if full_disk in LASTING else []),
        partial(recreate_a_topic, pause, SHORT_PAUSE_S, random),
        partial(recreate_a_topic, *coordinator_moves, random),
    ]
    return random.sample(faults, len(faults))


@pytest.mark.long
def test_mixed_faults_give_no_client_a_wrong_result(tmp_path, tell):
    if reason := apache_kafka.missing():
        pytest.skip(reason)
    chosen = mixed_faults(Random(effort.seed()))
    with MixedTrial(tmp_path) as trial:
        for fault in chosen:
            trial.suffer(fault)
        faults = trial.finish()
    tell(
        f"seed {effort.seed()}, {len(chosen)} mixed faults: {trial.figures()}, "
        f"all clients continued within {trial.slowest_s:.1f} s"
    )
    assert not faults, faults[:10]
    checked = run_process("check", str(tmp_path / "history.jsonl"), "--drained")
    assert checked.status == 0, checked

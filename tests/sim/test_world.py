"""Runs some seeds of whole simulated clusters, and tests that the search is reliable.

`make sim SEEDS=400` searches longer, and `make sim SEED=17` runs one seed.
"""

import os
import re
import subprocess
import sys

from ..support import effort
from ..support.checkout import ROOT
from ..support.invariants import take_violations
from ..support.waiting import SEARCH_TIMEOUT_S
from .search import stored_seeds
from .setup import Setup
from .world import run_seed

SEEDS = effort.rounds("MINIKAFKA_SIM_SEEDS", 2)
TRANSACTION_SEEDS = effort.rounds("MINIKAFKA_SIM_SEEDS", 1)
FIRST_SEED = 2
"""The first of two short runs: a node alone, and three nodes."""
SECONDS = float(os.environ.get("MINIKAFKA_SIM_SECONDS", "60"))


def search(*options: str) -> str:
    """Run seeds in a process of their own, with the same hashes of strings as `make sim`."""
    done = subprocess.run(
        [sys.executable, "-m", "tests.sim", "--stop", *options],
        cwd=ROOT,
        env={**os.environ, "PYTHONHASHSEED": "0"},
        capture_output=True,
        text=True,
        timeout=SEARCH_TIMEOUT_S,
        check=False,
    )
    print(done.stdout)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def test_no_seed_finds_a_violation_and_each_has_the_same_result_again():
    seeds = [str(seed) for seed in range(FIRST_SEED, FIRST_SEED + SEEDS)]
    output = search(*seeds, *seeds)
    results = re.findall(r"^(seed .*, trace \w+)", output, re.MULTILINE)
    assert len(results) == 2 * SEEDS
    assert results[:SEEDS] == results[SEEDS:]


def test_no_seed_finds_a_violation_of_transactions():
    limits = ("--seeds", str(TRANSACTION_SEEDS), "--seconds", str(SECONDS))
    search(*limits, "--nodes", "3", "--counters", "3")


def test_no_seed_misleads_a_producer_like_librdkafka():
    search("--overtaking", "--seeds", str(effort.rounds("MINIKAFKA_OVERTAKING_SEEDS", 3)))


def test_another_seed_has_another_trace():
    def trace(seed: int) -> str:
        return run_seed(Setup(seed, safety_s=1.0)).trace_hash

    assert trace(1) != trace(2)


def test_records_lost_by_a_power_failure_without_flushes_are_detected():
    """This shows that the simulation loses data, and that the checks detect it."""
    setup = Setup(1, flush="os", faults=("power",), safety_s=10.0, readers=0, members=0)
    found = run_seed(setup).violations
    assert any(each.startswith("lost:") for each in found), found
    take_violations()  # The nodes may notice it too.


def test_the_stored_seeds_can_be_read():
    assert all(seed >= 0 for seed in stored_seeds())

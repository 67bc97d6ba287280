"""Runs a few seeds of the whole queue; `make sim-queue SEEDS=200` searches longer."""

import re
import subprocess
import sys

import pytest

from .. import effort
from ..sim.test_world import ROOT, SEARCH_TIMEOUT_S

SEEDS = effort.rounds("MINIKAFKA_QUEUE_SEEDS", 4)


def search(*options: str) -> list[str]:
    """Return the counts and the duration of each seed; fails at a violation."""
    command = [sys.executable, "-m", "tests.queue_sim", "--stop", *options]
    done = subprocess.run(
        command, cwd=ROOT, capture_output=True, text=True, timeout=SEARCH_TIMEOUT_S, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return re.findall(r"^(seed .*), trace", done.stdout, re.MULTILINE)


def test_no_seed_finds_a_violation():
    assert len(search("--seeds", str(SEEDS))) == SEEDS


@pytest.mark.long
def test_a_seed_has_the_same_result_whatever_has_run_before_it():
    assert search("--seeds", "4")[2:] == search("--first", "3", "--seeds", "2")

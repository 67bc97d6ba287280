"""Runs a few seeds of the whole queue; `make sim-queue SEEDS=200` searches longer."""

import re
import subprocess
import sys
from itertools import count

import pytest

from ..support import effort
from ..support.checkout import ROOT
from ..support.waiting import SEARCH_TIMEOUT_S
from .seeds import theme_of
from .starts import block_event_loops, instruct_frozen_workers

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
@pytest.mark.parametrize("episode", [block_event_loops, instruct_frozen_workers])
def test_the_first_seed_with_late_workers_finds_no_violation(episode):
    seed = next(n for n in count(1) if (theme := theme_of(n)) and episode in theme.episodes)
    [result] = search("--first", str(seed), "--seeds", "1")
    assert episode.__name__ in result


@pytest.mark.long
def test_a_seed_has_the_same_result_whatever_has_run_before_it():
    assert search("--seeds", "4")[2:] == search("--first", "3", "--seeds", "2")

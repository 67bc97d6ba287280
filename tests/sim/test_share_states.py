"""Checks the crash states of the share coordinator; see `share_states`."""

from itertools import count

import pytest

from .. import effort
from .share_states import ShareSample

STATES = effort.rounds("MINIKAFKA_CRASH_STATES", 1500) // 80
FIRST_SEED = effort.seed(0)
MAX_SHOWN = 10


def test_a_crash_loses_no_confirmed_acknowledgement():
    states, found = 0, list[str]()
    for seed in count(FIRST_SEED):
        sample = ShareSample(seed, effort.reduced(20) / 100).run()
        states += sample.states
        found += map(str, sample.failures)
        if states >= STATES or len(found) > MAX_SHOWN:
            break
    print(f"\nshare state: {states:,} crash states, {len(found)} bad")
    if found:
        pytest.fail("\n".join(found[:MAX_SHOWN]), pytrace=False)

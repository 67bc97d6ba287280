"""Checks the crash states of a node with open transactions; see `transaction_states`."""

from itertools import count

import pytest

from .. import effort
from .transaction_states import TransactionSample

STATES = effort.rounds("MINIKAFKA_CRASH_STATES", 1500) // 40
FIRST_SEED = effort.seed(0)
MAX_SHOWN = 10


def test_a_crash_leaves_each_transaction_whole():
    states, found = 0, list[str]()
    for seed in count(FIRST_SEED):
        sample = TransactionSample(seed, effort.reduced(20) / 100).run()
        states += sample.states
        found += map(str, sample.failures)
        if states >= STATES or len(found) > MAX_SHOWN:
            break
    print(f"\ntransactions: {states:,} crash states, {len(found)} bad")
    if found:
        pytest.fail("\n".join(found[:MAX_SHOWN]), pytrace=False)

"""Checks the crash states of a node with open transactions; see `transaction_states`."""

from ..support import effort
from .transaction_states import TransactionSample

STATES = effort.rounds("MINIKAFKA_CRASH_STATES", 1500) // 40


def test_a_crash_leaves_each_transaction_whole():
    TransactionSample.search("transactions", STATES)

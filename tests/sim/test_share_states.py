"""Checks the crash states of the share coordinator; see `share_states`."""

from ..support import effort
from .share_states import ShareSample

STATES = effort.rounds("MINIKAFKA_CRASH_STATES", 1500) // 80


def test_a_crash_loses_no_confirmed_acknowledgement():
    ShareSample.search("share state", STATES)

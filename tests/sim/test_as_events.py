"""Tests that `minikafka.history` finds violations in the history of a simulated cluster.

`test_cluster_check` has the violations that only this checker finds.
"""

import pytest

from .as_events import report_on
from .cluster_history import ClusterHistory, Send
from .good_history import C, good


def test_a_correct_history_is_valid_and_complete():
    report = report_on(good())
    assert report.is_valid, report.text()
    assert report.records_sent == 3
    assert report.records_read == 9


def lose(history: ClusterHistory) -> None:
    """Remove the last record from all reads and disks."""
    history.final[0] = history.final[0][:2]
    history.polls = history.polls[:1]
    history.committed = {0: 1}
    history.commits[0].offsets = {0: 1}


def repeat(history: ClusterHistory) -> None:
    """Give a record a second offset."""
    history.final[0] = [*history.final[0], (3, C)]


@pytest.mark.parametrize(
    ("break_it", "checks"),
    [
        (lose, {"unseen"}),
        (repeat, {"duplicate"}),
    ],
)
def test_violations_are_found(break_it, checks):
    history = good()
    break_it(history)
    assert checks <= set(report_on(history).violated)


def test_unsafe_and_unacknowledged_records_may_be_lost():
    history = good()
    history.sends.append(Send("p3", 0, b"d", False, 7.0, 8.0, "ok", 1))
    history.sends.append(Send("p3", 0, b"e", True, 7.0))
    assert report_on(history).is_valid

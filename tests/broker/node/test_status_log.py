"""When a node reports a lost majority, and that it has caught up."""

from logging import INFO
from types import SimpleNamespace
from typing import Any

import pytest

from minikafka.broker.metadata.image import Image
from minikafka.broker.node.status_log import NO_MAJORITY_S, StatusLog


@pytest.mark.parametrize(("voters", "down", "lines"), [(3, 1, 0), (3, 2, 1), (2, 1, 1), (5, 2, 0)])
def test_a_long_election_is_reported_only_without_a_majority(voters, down, lines):
    status, missing = StatusLog(Image(), 1), dict.fromkeys(["node 2", "node 3"][:down], False)
    assert list(status.majority(0, voters, missing)) == []
    assert len(list(status.majority(NO_MAJORITY_S, voters, missing))) == lines


def test_a_node_has_caught_up_when_its_last_replica_is_in_sync():
    quick, slow = (SimpleNamespace(replicas=(1, 2), isr=isr) for isr in ((1, 2), (2,)))
    topics = {"orders": SimpleNamespace(partitions={0: quick, 1: slow})}
    image: Any = SimpleNamespace(topics=topics, is_alive=lambda _: True)
    status = StatusLog(image, 1)
    assert list(status.own_replicas()) == []
    slow.isr = (1, 2)
    line = INFO, "node 1 has caught up: all its replicas are in sync"
    assert [*status.own_replicas(), *status.own_replicas()] == [line]

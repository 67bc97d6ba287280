"""Consumers understand the error responses of each API that they use, and try again."""

import time

import pytest

from minikafka.testing import Broker

from ..support import effort
from .programs import PYTHON_CLIENTS, Program

pytestmark = pytest.mark.slow

ERRORS = {
    "Metadata": "LEADER_NOT_AVAILABLE",
    "FindCoordinator": "COORDINATOR_NOT_AVAILABLE",
    "JoinGroup": "COORDINATOR_LOAD_IN_PROGRESS",
    "SyncGroup": "REBALANCE_IN_PROGRESS",
    "OffsetFetch": "COORDINATOR_LOAD_IN_PROGRESS",
    "ListOffsets": "NOT_LEADER_OR_FOLLOWER",
    "Fetch": "NOT_LEADER_OR_FOLLOWER",
    "OffsetCommit": "COORDINATOR_LOAD_IN_PROGRESS",
}


@pytest.mark.parametrize("client", effort.variants(PYTHON_CLIENTS, "confluent-kafka"))
def test_a_consumer_reads_and_commits_after_an_error_of_each_api(client):
    with Broker() as broker:
        broker.produce("orders", b"first")
        broker.produce("orders", b"second")
        faults = {api: broker.faults.error(api, error, count=1) for api, error in ERRORS.items()}
        arguments = ("consume", broker.bootstrap_servers, "orders", "readers", "0")
        with Program(PYTHON_CLIENTS[client], *arguments) as program:
            assert program.wait(time.monotonic()).error == ""
        assert {api: fault.fired for api, fault in faults.items()} == dict.fromkeys(ERRORS, 1)

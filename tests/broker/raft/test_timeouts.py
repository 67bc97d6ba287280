"""Kafka's options for the time limits of Raft reach the state machine."""

from minikafka.broker.config.broker import BrokerConfig
from minikafka.broker.raft.timeouts import DEFAULT_TIMEOUTS, Timeouts
from minikafka.cli.node.kafka_properties import to_options

from ...support.parts import parts_of
from ..clusters import Cluster


def test_the_options_have_the_defaults_of_the_state_machine():
    config = BrokerConfig()
    assert (
        config.controller_quorum_election_timeout_ms,
        config.controller_quorum_fetch_timeout_ms,
        config.controller_quorum_request_timeout_ms,
        config.controller_quorum_retry_backoff_ms,
    ) == DEFAULT_TIMEOUTS


def test_no_time_limit_of_kafka_is_ignored_as_unknown():
    names = "election.timeout fetch.timeout request.timeout retry.backoff"
    names += " election.backoff.max append.linger"
    options, ignored = to_options({f"controller.quorum.{name}.ms": "0" for name in names.split()})
    assert ignored == []
    assert BrokerConfig.parse(options).controller_quorum_election_timeout_ms == 100


async def test_a_node_runs_raft_with_its_options(tmp_path):
    cluster = Cluster(
        tmp_path,
        controller_quorum_election_timeout_ms=400,
        controller_quorum_fetch_timeout_ms=9000,
        controller_quorum_request_timeout_ms=7000,
        controller_quorum_retry_backoff_ms=20,
    )
    try:
        await cluster.start(1, 2, 3)
        raft = parts_of(cluster.nodes[1]).controller.quorum._raft
        assert raft._timeouts == Timeouts(400, 9000, 7000, 20)
    finally:
        await cluster.stop()

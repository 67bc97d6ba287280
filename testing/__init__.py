"""Throwaway brokers and clusters for tests in Python.

    from minikafka.testing import Broker, Cluster

    with Broker() as broker:
        broker.create_topic("orders", partitions=3)
        broker.produce("orders", b"value", key=b"key")
        assert [record.value for record in broker.records("orders")] == [b"value"]

pytest_plugin   fixtures with brokers that are empty at the start of each test
kafka           the methods that Broker and Cluster share: topics and records
client          the client behind them; own_client is the name by which brokers know it
topic_records   reads a whole topic for them
queues          sends the jobs of an application to such a broker, lists them and runs them
queue_names     finds one of its queues by name
queue_run       one such run: workers that hand each job to the test
queue_ticks     the ticks of schedules in such a run
outboxes        empties the outboxes in such a run
environment     the variables through which the application finds that broker
broker          one broker: started, paused, stopped or killed; child is its process
cluster         several brokers that know each other
own_options     the options of -c that the kit sets itself, such as address and id
registry        a Schema Registry beside them
security        the certificates and settings of brokers with --secure
external        a cluster that was not started by the tests
fork_server     starts brokers quickly; forked_process is the parent's side
directories     temporary directories, which are removed even if the tests are killed
ports           free ports, which stay free while a broker is down
ledger          finds lost, duplicated, reordered and changed records
replica_files   compares the replicas of a partition on disk
node            the test port of a broker, by which tests control its inside
json_server     serves it as JSON over HTTP; json_client is its client
faults          errors, delays, lost connections, a full disk, ... on request
cluster_server  the same over HTTP for a whole cluster, for tests in any language
notices         warns of a test that does not check what it seems to
state           reset, snapshots and the clock; clock_file keeps the time of a broker
controlled_node what faults and state need from a broker

The classes are loaded on first use, because pytest imports this package in every run.
"""

from importlib import import_module
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from .broker import Broker, BrokerFailed
    from .cluster import Cluster
    from .faults import Fault, Faults, Redelivery, Stage
    from .kafka import Kafka
    from .notices import TestKitWarning
    from .queue_run import RunResult
    from .queues import Queues
    from .registry import Registry
    from .state import Snapshot

__all__ = [
    "Broker",
    "BrokerFailed",
    "Cluster",
    "Fault",
    "Faults",
    "Kafka",
    "Queues",
    "Redelivery",
    "Registry",
    "RunResult",
    "Snapshot",
    "Stage",
    "TestKitWarning",
]

_MODULES = {
    "Broker": "broker",
    "BrokerFailed": "broker",
    "Cluster": "cluster",
    "Fault": "faults",
    "Faults": "faults",
    "Kafka": "kafka",
    "Queues": "queues",
    "Redelivery": "faults",
    "Registry": "registry",
    "RunResult": "queue_run",
    "Snapshot": "state",
    "Stage": "faults",
    "TestKitWarning": "notices",
}


if not TYPE_CHECKING:  # Type checkers would accept any name.

    def __getattr__(name: str) -> Any:
        """Load a class on its first use (PEP 562)."""
        if name not in _MODULES:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        return getattr(import_module(f".{_MODULES[name]}", __name__), name)

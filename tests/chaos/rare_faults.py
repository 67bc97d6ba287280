"""Faults that a cluster meets once in years: replaced disks, long absences, rejected first batches.

The load of a trial would not show the last two, so they use topics of their own.
"""

import shutil
import sys
import time
from collections.abc import Iterator, Mapping
from functools import partial
from typing import Any
from uuid import uuid4

from minikafka import ElectionType, KafkaError, NewTopic, TopicPartition
from minikafka.sync import AdminClient, Producer

from ..stored.content import read_records
from ..support.adapters.confluent_client import confluent
from ..support.waiting import carry_out
from .cluster_faults import HOLD_S, Fault
from .cluster_trial import LIVENESS_S, LOOK_TIMEOUT_MS, ClusterTrial

COMPACTED_CONFIGS = {
    "cleanup.policy": "compact",
    "delete.retention.ms": "100",
    "segment.ms": "100",
    "min.cleanable.dirty.ratio": "0",
}
ROOM_BYTES = 500_000
FULL_S = 2.0


def replace_disk(node_id: int, trial: ClusterTrial) -> None:
    """A node dies with its disk, and is started with an empty one; no other command is given."""
    node = trial.cluster.brokers[node_id]
    trial.load.wait(lambda: _all_vote(trial), look_every_s=0.2)
    node.kill()
    shutil.rmtree(node.data_dir)
    node.start()
    trial.wait_until_in_sync()
    trial.load.wait(lambda: _all_vote(trial), look_every_s=0.2)


def do_without(node_id: int, trial: ClusterTrial) -> None:
    """While a node is stopped, the others have a controller and serve all clients."""
    node = trial.cluster.brokers[node_id]
    assert node.stop() == 0
    _create_topic(trial, [each for each in trial.cluster.brokers if each != node_id])
    trial.load.wait_for_progress(LIVENESS_S)
    node.start()


def stay_away_during_compaction(trial: ClusterTrial) -> None:
    """A replica misses a tombstone and the abort of a transaction, and leads when it is back."""
    away, *others = trial.cluster.brokers
    topic = _create_topic(trial, [away, *others], COMPACTED_CONFIGS)
    with Producer(
        bootstrap_servers=trial.cluster.bootstrap_servers, transactional_id=topic
    ) as producer:

        def commit(key: bytes, value: bytes | None) -> None:
            producer.begin_transaction()
            producer.send(topic, value, key=key)
            producer.commit_transaction()

        commit(b"deleted", b"old")
        producer.begin_transaction()
        producer.send(topic, b"never", key=b"aborted")
        producer.flush()
        trial.cluster.brokers[away].kill()
        producer.abort_transaction()
        commit(b"deleted", None)
        end_s = time.monotonic() + HOLD_S
        while time.monotonic() < end_s:  # Compaction needs new segments.
            commit(b"kept", b"new")
    trial.cluster.brokers[away].start()
    trial.wait_until_in_sync()
    trial.load.wait(lambda: _elect_preferred(trial, topic) == away, look_every_s=0.2)
    values = {each.key(): each.value() for each in _read_committed(trial, topic)}
    assert {key: value for key, value in values.items() if value} == {b"kept": b"new"}


def reject_a_first_batch(trial: ClusterTrial) -> None:
    """A leader's disk has no room for librdkafka's first batch, but for the second one."""
    import resource  # Windows lacks it, and imports this file for tests.

    leader = trial.leader()
    topic = _create_topic(trial, sorted(trial.cluster.brokers, key=lambda each: each != leader))
    values = [b"0" * (ROOM_BYTES + 1), *(b"%d" % each * (ROOM_BYTES - 1000) for each in (1, 2, 3))]
    options = {"enable.idempotence": True, "batch.num.messages": 1, "log_level": 0}
    producer = confluent.Producer(options | {"bootstrap.servers": trial.cluster.bootstrap_servers})
    producer.list_topics(topic)
    errors: list[object] = []
    pid = trial.cluster.brokers[leader].pid
    _, hard_limit = before = resource.prlimit(pid, resource.RLIMIT_FSIZE)
    resource.prlimit(pid, resource.RLIMIT_FSIZE, (ROOM_BYTES, hard_limit))
    for value in values:
        producer.produce(topic, value, on_delivery=lambda error, _: errors.append(error))
    producer.flush(FULL_S)
    resource.prlimit(pid, resource.RLIMIT_FSIZE, before)
    producer.flush(LIVENESS_S)
    assert errors == [None] * len(values)
    assert [each.value()[:1] for each in _read_committed(trial, topic)] == [b"0", b"1", b"2", b"3"]


def replace_the_leaders_disk(trial: ClusterTrial) -> None:
    """The disk of a leader is replaced."""
    replace_disk(trial.leader(), trial)


def replace_the_controllers_disk(trial: ClusterTrial) -> None:
    """The disk of the controller is replaced."""
    replace_disk(trial.controller(), trial)


RARE_FAULTS: Mapping[str, Fault] = {
    each.__name__: each
    for each in (
        replace_the_leaders_disk,
        replace_the_controllers_disk,
        stay_away_during_compaction,
        *([reject_a_first_batch] if sys.platform == "linux" else []),  # It needs prlimit.
    )
}


def _admin(trial: ClusterTrial) -> AdminClient:
    bootstrap = trial.cluster.bootstrap_servers
    return AdminClient(bootstrap_servers=bootstrap, request_timeout_ms=LOOK_TIMEOUT_MS)


def _all_vote(trial: ClusterTrial) -> bool:
    """Return whether each node fetches the metadata log as a voter, and has all of it."""
    try:
        with _admin(trial) as admin:
            quorum = admin.describe_quorum()
    except KafkaError:
        return False
    voters = {each.id for each in quorum.voters if each.lag == 0}
    return voters == set(trial.cluster.brokers) and not quorum.observers


def _create_topic(trial: ClusterTrial, replicas: list[int], configs: Mapping[str, str] = {}) -> str:
    """Create a topic with one partition, and return its name."""
    topic = NewTopic(f"rare-{uuid4().hex}", configs=configs, replica_assignments={0: replicas})
    with _admin(trial) as admin:
        carry_out(partial(admin.create_topics, [topic]))
    return topic.name


def _read_committed(trial: ClusterTrial, topic: str) -> Iterator[Any]:
    return read_records(trial.cluster.bootstrap_servers, topic, 0, 0, confluent.OFFSET_END)


def _elect_preferred(trial: ClusterTrial, topic: str) -> int | None:
    """Ask for the preferred leader of a topic; return its leader, if that is known."""
    try:
        with _admin(trial) as admin:
            admin.elect_leaders(ElectionType.PREFERRED, [TopicPartition(topic, 0)])
            return admin.describe_topics([topic])[0].partitions[0].leader
    except KafkaError:
        return None

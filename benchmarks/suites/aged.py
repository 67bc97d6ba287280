"""A node with a year of history (`tests/support/aged.py`) beside a young one; both grow to three.

The aged node has:

- a partition with a million batches of one record, from 1,000 producers and 1,000 leader epochs,
  whose first tenth is deleted;
- a partition with 100,000 aborted transactions;
- 100,000 topics that were created and deleted;
- 20,000 each of groups, share groups and transactional ids.

The young node has one of each. Kafka has the same records, groups and transactional ids, but no
deleted topics or leader changes, and its JVM is warm only for the fetches.

During each operation, another client sends a Metadata request to every node each 10 ms. The table
shows its longest wait in the CPU time that the node used meanwhile, which must stay below 250 ms,
and by the clock, which also includes the disk and the other processes. A partition "serves" when it
has acknowledged a record with `acks=all`. Only minikafka's starts, the fetches, the lists and the
leader change have three rounds. From the fetches until the next start, the background verification
is throttled, as if it had finished its pass.

The rows follow the procedures of docs/operations.md and docs/production.md, without faults of disks
or clocks. An upgrade, and each step of securing a running cluster, is a rolling restart. From "grow
to three voters" on, the clusters have three nodes. From "replace a disk" on, nine tenths of the
longest log are deleted.
"""

import shutil
import signal
import time
from collections.abc import Callable, Mapping
from contextlib import closing
from dataclasses import replace
from functools import partial
from typing import Final

from minikafka import TopicPartition
from minikafka.broker.coordinator.registry import INTERNAL_TOPICS
from minikafka.broker.share.state import SharePartitionKey
from minikafka.hosting.system.signals import SIGKILL
from minikafka.protocol.api.fetch import FetchResponse
from minikafka.protocol.api.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from minikafka.protocol.api.list_groups import ListGroupsRequest, ListGroupsResponse
from minikafka.sync import AdminClient
from minikafka.tests.support.aged import EVENTS, TOPICS, History, age

from .. import operations, wire
from ..cluster import Cluster
from ..operations import SHARDS, has_loaded, start_all, stop_all, takes_records, wait_for
from ..process import paused
from ..suite import Case, Effort, Figures, Rounds, Suite
from ..targets import KAFKA, MINIKAFKA, Setup, Target
from ..watcher import health_checks, watching

AGED: Final = replace(MINIKAFKA, name="aged")
YOUNG: Final = replace(MINIKAFKA, name="young")
HOUR_MS: Final = 3_600_000
DELETED_SHARE: Final = 0.1
"""The share of the longest log that is below its start."""
SMALL_BATCH_BYTES: Final = 200
FETCH_BYTES: Final = 1 << 20
OPTIONS: Final = {
    "offsets.topic.num.partitions": str(SHARDS),
    "transaction.state.log.num.partitions": str(SHARDS),
    "share.coordinator.state.topic.num.partitions": str(SHARDS),
}
SHORT_RETENTION: Final = {
    "offsets.retention.minutes": "1",
    "offsets.retention.check.interval.ms": "1000",
    "transactional.id.expiration.ms": "60000",
    "transaction.remove.expired.transaction.cleanup.interval.ms": "1000",
}

type Operation = Callable[[Cluster], object]


def _history(cluster: Cluster, effort: Effort) -> History:
    history = History().scaled(0 if cluster.target is YOUNG else effort.scale)
    return (
        history._replace(leader_changes=0, deleted_topics=0) if cluster.target.is_jvm else history
    )


def _age(cluster: Cluster, effort: Effort) -> None:
    history = _history(cluster, effort)
    with cluster.connect() as connection:
        for topic in TOPICS:
            connection.create_topic(topic, 1)
    wait_for(_has_internal_topics, cluster)
    stop_all(cluster, SIGKILL)
    age(cluster.nodes[1].data_dir, history, int(time.time() * 1000) - HOUR_MS)
    start_all(cluster)
    _delete_events(cluster, effort, DELETED_SHARE)
    wait_for(has_loaded, cluster)
    _wait_for_groups(cluster, effort)


def _wait_for_groups(cluster: Cluster, effort: Effort) -> None:
    """After a start, Kafka answers for a while as if the groups did not exist."""

    def lists_all_groups(cluster: Cluster) -> bool:
        with cluster.connect() as connection:
            listed = connection.ask(ListGroupsRequest(), ListGroupsResponse)
        return len(listed.groups) == 2 * _history(cluster, effort).ids

    wait_for(lists_all_groups, cluster)


def _delete_events(cluster: Cluster, effort: Effort, share: float) -> None:
    offset = int(_history(cluster, effort).batches * share)
    with AdminClient(bootstrap_servers=cluster.bootstrap) as admin:
        admin.delete_records({TopicPartition(EVENTS, 0): offset})


def _has_internal_topics(cluster: Cluster) -> bool:
    key = SharePartitionKey("group", bytes(range(16)), 0).coordinator_key
    with cluster.connect() as connection:
        for each in INTERNAL_TOPICS.values():
            request = FindCoordinatorRequest(coordinator_keys=[key], key_type=each.key_type)
            connection.ask(request, FindCoordinatorResponse)
    return all(
        len([*cluster.nodes[1].data_dir.glob(f"{topic}-*/partition.metadata")]) == SHARDS
        for topic in INTERNAL_TOPICS
    )


def _watched(cluster: Cluster, operation: Operation) -> Figures:
    """The waits include the loading of coordinators after the operation; its duration does not."""
    with watching(cluster) as figures:
        began_s = time.perf_counter()
        operation(cluster)
        figures["duration, ms"] = (time.perf_counter() - began_s) * 1000
        wait_for(has_loaded, cluster)
    return figures


def _once(operation: Operation, cluster: Cluster, effort: Effort) -> Rounds:
    yield _watched(cluster, operation)


def _on_copy(
    operation: Operation, options: Mapping[str, str], cluster: Cluster, effort: Effort
) -> Rounds:
    """The operation would end the node's age. The node itself stays down until it grows."""
    stop_all(cluster)
    with closing(Cluster(cluster.target, cluster.setup)) as copy:
        shutil.copytree(cluster.nodes[1].data_dir, copy.nodes[1].data_dir)
        copy.options[1] |= options
        figures = _watched(copy, operation)
    yield figures


def _grow_if_single(cluster: Cluster) -> None:
    if len(cluster.nodes) == 1:
        operations.grow(cluster)
        wait_for(has_loaded, cluster)


def _on_three(operation: Operation, cluster: Cluster, effort: Effort, *, rounds: int = 1) -> Rounds:
    _grow_if_single(cluster)
    for _ in range(rounds):
        yield _watched(cluster, operation)


def _with_new_disks(operation: Operation, cluster: Cluster, effort: Effort) -> Rounds:
    """The growth has shown a copy of the whole log, so most of it is deleted to save time."""
    _grow_if_single(cluster)
    _delete_events(cluster, effort, 1 - DELETED_SHARE)
    yield from _on_three(operation, cluster, effort)


def _case(name: str, measure: Callable[[Cluster, Effort], Rounds], *beside: Target) -> Case:
    return Case(
        name, measure, None, without=[each for each in (YOUNG, KAFKA) if each not in beside]
    )


def _start(signal_number: int, cluster: Cluster, effort: Effort) -> Rounds:
    """Only the last round waits for the coordinators, which takes longest."""

    def ms_until(condition: Callable[[Cluster], object]) -> float:
        wait_for(condition, cluster)
        return (time.perf_counter() - cluster.launched_s) * 1000

    for rounds_left in reversed(range(1 if cluster.target.is_jvm else effort.rounds)):
        cluster.fill(EVENTS, wire.make_batch(100, key=b"key"), effort.count(1_000))
        stop_all(cluster, signal_number)
        with watching(cluster) as waits:
            cluster.launch()
            figures = {"until partitions serve, ms": ms_until(takes_records)}
            if not rounds_left:
                if cluster.target.is_jvm:
                    _wait_for_groups(cluster, effort)
                figures["until all groups are served, ms"] = ms_until(has_loaded)
                figures["memory, MB"] = cluster.memory_bytes() / 1e6
        if not rounds_left:
            yield figures | waits
            return
        with paused(cluster.pids):  # It would go on loading during the turns of the others.
            yield figures


def _fetch_cpu_us(cluster: Cluster, topic: str, offsets: range) -> float:
    """Return the CPU time for each MB, of one fetch from each offset."""
    size_bytes = 0
    with cluster.connect() as connection, cluster.meter() as meter:
        for offset in offsets:
            request = wire.fetch_request(topic, offset, FETCH_BYTES)
            (partition,) = connection.ask(request, FetchResponse).responses[0].partitions
            wire.check(partition, f"fetch from {topic}")
            size_bytes += len(partition.records)
    return meter.cpu_us(size_bytes / 1e6)


def _fetch(cluster: Cluster, effort: Effort) -> Rounds:
    end, step = _history(cluster, effort).batches, FETCH_BYTES // SMALL_BATCH_BYTES
    small = range(int(end * DELETED_SHARE), end - step, step)
    with cluster.topic() as topic:
        cluster.fill(topic, wire.make_batch(1_000_000), len(small))
        reads = {"200 B": (EVENTS, small), "1 MB": (topic, range(len(small)))}
        if not cluster.target.is_jvm:
            stop_all(cluster)
            # The background verification would count as the cost of the fetches.
            cluster.options[1]["log.verify.max.bytes.per.second"] = "1024"
            start_all(cluster)
            cluster.options.clear()
            wait_for(has_loaded, cluster)
            first = {
                f"{size}, first read after a restart, µs per MB": _fetch_cpu_us(cluster, *read)
                for size, read in reads.items()
            }
        else:  # A new JVM would measure its compiler.
            first = {}
            for read in [*reads.values()] * 10:
                _fetch_cpu_us(cluster, *read)
        while True:
            yield {
                f"{size}, µs per MB": _fetch_cpu_us(cluster, *read) for size, read in reads.items()
            } | first


def _describe_groups(cluster: Cluster, effort: Effort) -> Rounds:
    count = _history(cluster, effort).ids
    while True:
        yield _watched(cluster, partial(operations.describe_groups, count=count))


def _delete_groups(cluster: Cluster, effort: Effort) -> Rounds:
    count = _history(cluster, effort).scaled(0.05).ids
    yield _watched(cluster, partial(operations.delete_share_groups, count=count))


def _delete_unflushed(cluster: Cluster, effort: Effort) -> Rounds:
    topic = cluster.create_topic()
    cluster.fill(topic, wire.make_batch(1_000_000), effort.count(2_000))

    def delete(cluster: Cluster) -> None:
        with cluster.connect() as connection:
            connection.delete_topic(topic)
        data_dir = cluster.nodes[1].data_dir
        wire.wait_until(lambda: not any(data_dir.glob(f"{topic}-*")), "the removal of the files")

    yield _watched(cluster, delete)


def _rotate_secrets(cluster: Cluster, effort: Effort) -> Rounds:
    _grow_if_single(cluster)
    stop_all(cluster)
    with watching(cluster, health_checks) as figures:
        operations.rotate_secrets(cluster)
    yield figures


SUITE: Final = Suite(
    "aged",
    [AGED, YOUNG, KAFKA],
    [
        _case("start", partial(_start, signal.SIGTERM), YOUNG, KAFKA),
        _case("start after `kill -9`", partial(_start, SIGKILL), YOUNG, KAFKA),
        _case("broker CPU of raw fetches, by batch size", _fetch, KAFKA),
        _case("list and describe all groups", _describe_groups, YOUNG, KAFKA),
        _case("commands for monitoring", partial(_once, operations.monitor), YOUNG),
        _case("read the metrics", partial(_once, operations.scrape), YOUNG),
        _case("save and restore records", partial(_once, operations.copy_records)),
        _case("copy a topic from another cluster", partial(_once, operations.copy_topic)),
        _case("delete 2 GB that were just written", _delete_unflushed, KAFKA),
        _case("delete 1,000 share groups", _delete_groups),
        _case("start, and expire all ids", partial(_on_copy, operations.expire, SHORT_RETENTION)),
        _case("start, and delete the topic of all groups", partial(_on_copy, operations.free, {})),
        _case("grow to three voters", partial(_once, operations.grow), YOUNG),
        _case("leader change", partial(_on_three, operations.change_leader, rounds=3), YOUNG),
        _case("rolling restart", partial(_on_three, operations.restart_in_turn), YOUNG),
        _case("add and remove a broker", partial(_on_three, operations.add_and_remove_broker)),
        _case("replace a disk", partial(_with_new_disks, operations.replace_disk)),
        _case("back up and restore", partial(_on_three, operations.back_up_and_restore)),
        _case("recover from a lost majority", partial(_with_new_disks, operations.recover_quorum)),
        _case("secure, and rotate secrets", _rotate_secrets),
    ],
    Setup(has_metrics=True, options=OPTIONS),
    prepare=_age,
)

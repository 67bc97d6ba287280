"""Nodes with the history of a year (`tests/aged.py`), beside young ones."""

import shutil
import signal
import time
from collections.abc import Callable, Generator
from contextlib import closing, contextmanager, nullcontext
from dataclasses import replace
from functools import partial
from typing import Final

from minikafka import TopicPartition
from minikafka.broker.coordinator.registry import INTERNAL_TOPICS
from minikafka.broker.share.state import SharePartitionKey
from minikafka.protocol.api.fetch import FetchResponse
from minikafka.protocol.api.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from minikafka.protocol.api.list_groups import ListGroupsRequest, ListGroupsResponse
from minikafka.sync import AdminClient
from minikafka.tests.aged import EVENTS, TOPICS, History, age

from .. import operations, wire
from ..cluster import Cluster
from ..operations import has_loaded, start_all, stop_all, takes_records, wait_for
from ..process import paused
from ..suite import Case, Effort, Figures, Rounds, Suite
from ..targets import KAFKA, MINIKAFKA, Setup
from ..watcher import health_checks, watching

AGED: Final = replace(MINIKAFKA, name="aged")
YOUNG: Final = replace(MINIKAFKA, name="young")
HOUR_MS: Final = 3_600_000
DELETED_SHARE: Final = 0.1
"""The share of the longest log that is below its start."""
SMALL_BATCH_BYTES: Final = 200
FETCH_BYTES: Final = 1 << 20
OPTIONS: Final = {
    "offsets.topic.num.partitions": "8",
    "transaction.state.log.num.partitions": "8",
    "share.coordinator.state.topic.num.partitions": "8",
}


def _history(cluster: Cluster, effort: Effort) -> History:
    history = History().scaled(0 if cluster.target is YOUNG else effort.scale)
    return (
        history._replace(leader_changes=0, deleted_topics=0) if cluster.target.is_jvm else history
    )


def _age(cluster: Cluster, effort: Effort) -> None:
    history = _history(cluster, effort)
    with cluster.connect() as connection:
        for topic in TOPICS:
            connection.create_topic(topic, 1, len(cluster.nodes))
    wait_for(_has_internal_topics, cluster)
    stop_all(cluster, signal.SIGKILL)
    directories = [node.data_dir for node in cluster.nodes.values()]
    age(directories, history, int(time.time() * 1000) - HOUR_MS)
    start_all(cluster)
    with AdminClient(bootstrap_servers=cluster.bootstrap) as admin:
        admin.delete_records({TopicPartition(EVENTS, 0): int(history.batches * DELETED_SHARE)})

    def has_all_groups(cluster: Cluster) -> bool:
        count = 0
        for node in cluster.nodes.values():
            with closing(wire.Connection(node.address)) as connection:
                count += len(connection.ask(ListGroupsRequest(), ListGroupsResponse).groups)
        return count == 2 * history.ids

    wait_for(has_loaded, cluster)
    wait_for(has_all_groups, cluster)


def _has_internal_topics(cluster: Cluster) -> bool:
    key = SharePartitionKey("group", bytes(range(16)), 0).coordinator_key
    with cluster.connect() as connection:
        for each in INTERNAL_TOPICS.values():
            request = FindCoordinatorRequest(coordinator_keys=[key], key_type=each.key_type)
            connection.ask(request, FindCoordinatorResponse)
    return all(
        len([*node.data_dir.glob(f"{topic}-*/partition.metadata")]) == int(count)
        for node in cluster.nodes.values()
        for topic, count in zip(INTERNAL_TOPICS, OPTIONS.values(), strict=True)
    )


@contextmanager
def _copy_of(cluster: Cluster) -> Generator[Cluster]:
    """Run a copy of a single node, for an operation that would end its age. The node stops."""
    if cluster.pids:
        stop_all(cluster)
    with closing(Cluster(cluster.target, cluster.setup)) as copy:
        shutil.copytree(cluster.nodes[1].data_dir, copy.nodes[1].data_dir)
        start_all(copy)
        yield copy


def _watched(cluster: Cluster, operation: Callable[[Cluster], object]) -> Figures:
    """The waits include the loading of coordinators after the operation; its duration does not."""
    with watching(cluster) as figures:
        began_s = time.perf_counter()
        operation(cluster)
        figures["duration, ms"] = (time.perf_counter() - began_s) * 1000
        wait_for(has_loaded, cluster)
    return figures


def _case(
    name: str,
    operation: Callable[[Cluster], object],
    *,
    on_kafka: bool = False,
    on_copy: bool = False,
    repeats: bool = False,
) -> Case:
    def measure(cluster: Cluster, effort: Effort) -> Rounds:
        for _ in range(effort.rounds if repeats else 1):
            if not (on_copy or cluster.pids):
                start_all(cluster)
                wait_for(has_loaded, cluster)
            with _copy_of(cluster) if on_copy else nullcontext(cluster) as measured:
                figures = _watched(measured, operation)
            yield figures

    return Case(name, measure, None, without=[] if on_kafka else [KAFKA])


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
            start_all(cluster)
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
    count = _history(cluster, effort).scaled(0.1).ids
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
    stop_all(cluster)
    with watching(cluster, health_checks) as figures:
        operations.rotate_secrets(cluster)
    yield figures


ONE_NODE: Final = Suite(
    "aged",
    [AGED, YOUNG, KAFKA],
    [
        Case("start", partial(_start, signal.SIGTERM), None),
        Case("start after `kill -9`", partial(_start, signal.SIGKILL), None),
        Case("broker CPU of raw fetches, by batch size", _fetch, None, without=[YOUNG]),
        Case("list and describe all groups", _describe_groups, None),
        _case("commands for monitoring", operations.monitor),
        _case("read the metrics", operations.scrape),
        _case("save and restore records", operations.copy_records),
        _case("copy a topic to another cluster", operations.copy_topic),
        Case("delete 2 GB that were just written", _delete_unflushed, None, without=[YOUNG]),
        Case("delete 2,000 share groups", _delete_groups, None, without=[YOUNG, KAFKA]),
        _case("restart, and all ids expire", operations.expire_ids, on_copy=True),
        _case("grow to three voters", operations.grow, on_copy=True),
        _case("delete the topic of all groups", operations.make_room, on_kafka=True),
    ],
    Setup(has_metrics=True, options=OPTIONS),
    prepare=_age,
)
THREE_NODES: Final = Suite(
    "aged-cluster",
    [AGED, YOUNG],
    [
        _case("leader change", operations.change_leader, repeats=True),
        _case("rolling restart", operations.restart_in_turn),
        _case("add and remove a broker", operations.add_and_remove_broker),
        _case("replace a disk", operations.replace_disk),
        _case("back up and restore", operations.back_up_and_restore),
        _case("recover from a lost majority", operations.recover_quorum),
        Case("secure, and rotate secrets", _rotate_secrets, None, without=[YOUNG]),
    ],
    Setup(3, has_metrics=True, options=OPTIONS),
    prepare=_age,
)

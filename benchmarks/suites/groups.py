"""Consumer groups of the consumer protocol (KIP-848), and share groups (KIP-932).

The members are consumers of confluent-kafka. Only for the cost of heartbeats, a raw socket sends
them, so that no client library limits their rate.

While a member joins, the benchmark measures how long the consumption of each partition pauses. A
partition gets a record every 10 ms, so a shorter pause does not show. With librdkafka, the duration
of a join depends on the heartbeat interval.

The share group works off a backlog of records of 100 bytes, and acknowledges each explicitly.
"""

import threading
import time
import uuid
from collections import defaultdict
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from functools import partial
from itertools import cycle, pairwise
from multiprocessing.connection import wait
from typing import Any, Final

from confluent_kafka import Consumer

from minikafka.protocol.api.consumer_group_heartbeat import (
    ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatRequestTopic,
    ConsumerGroupHeartbeatResponse,
)
from minikafka.protocol.api.find_coordinator import GROUP
from minikafka.protocol.api.share_group_heartbeat import (
    ShareGroupHeartbeatRequest,
    ShareGroupHeartbeatResponse,
)

from .. import wire
from ..cluster import Cluster
from ..jobs import share_member
from ..process import DEADLINE_S, Child, Python, child, paused
from ..suite import Case, Effort, Rounds, Suite
from ..targets import KAFKA, MINIKAFKA, Setup

PARTITIONS: Final = 12
RECORD_EVERY_S: Final = 0.01
SHARE_MEMBERS: Final = 10
BATCH_RECORDS: Final = 150
"""So many records of 100 bytes fill a batch of 16 KB."""
SILENCE_S: Final = 0.3
SETTLED_S: Final = 1.2
"""Kafka computes an assignment at most once a second."""
COORDINATOR_NOT_READY: Final = (14, 15, 16)


class Member(threading.Thread):
    """A confluent-kafka consumer that notes when the records of each partition arrive."""

    def __init__(self, bootstrap: str, topic: str) -> None:
        super().__init__()
        self.owned: set[int] = set()
        self.assigned_s = 0.0
        self.arrivals_s: defaultdict[int, list[float]] = defaultdict(list)
        self._is_over = False
        settings = {"bootstrap.servers": bootstrap, "group.id": topic, "group.protocol": "consumer"}
        self._consumer = Consumer(settings)
        self._consumer.subscribe([topic], on_assign=self._assign, on_revoke=self._revoke)

    def __enter__(self) -> Member:
        self.start()
        return self

    def __exit__(self, *error: object) -> None:
        self._is_over = True
        self.join()

    def run(self) -> None:
        while not self._is_over:
            message = self._consumer.poll(0.1)
            if message is not None and not message.error():
                self.arrivals_s[message.partition()].append(time.perf_counter())
        self._consumer.close()

    def _assign(self, consumer: Consumer, partitions: list[Any]) -> None:
        if partitions:
            self.assigned_s = time.perf_counter()
        self.owned = self.owned | {each.partition for each in partitions}

    def _revoke(self, consumer: Consumer, partitions: list[Any]) -> None:
        self.owned = self.owned - {each.partition for each in partitions}

    def longest_pause_s(self, partitions: set[int], began_s: float, ended_s: float) -> float:
        """Return the longest time without a record that one of these partitions had."""
        return max(
            later - earlier
            for partition in partitions
            for earlier, later in pairwise(
                [
                    began_s,
                    *(t for t in self.arrivals_s[partition] if began_s < t < ended_s),
                    ended_s,
                ]
            )
        )


def _joins(cluster: Cluster, effort: Effort) -> Rounds:
    """Start three members; then a fourth joins while each partition gets a record every 10 ms."""
    with cluster.connect() as connection:
        connection.await_coordinator(GROUP)
    while True:
        with cluster.topic(PARTITIONS) as topic, ExitStack() as stack:
            began_s = time.perf_counter()
            members = [stack.enter_context(Member(cluster.bootstrap, topic)) for _ in range(3)]
            start_s = _await_balance(members) - began_s
            request = wire.produce_request(topic, wire.make_batch(100), range(PARTITIONS))
            connection = stack.enter_context(cluster.connect())
            stack.enter_context(connection.repeating(request, RECORD_EVERY_S))
            wire.wait_until(partial(_all_read, members), "a record of each partition")
            quiet_s, before = time.perf_counter(), [each.owned for each in members]
            time.sleep(effort.seconds(2))
            join_s = time.perf_counter()
            fourth = stack.enter_context(Member(cluster.bootstrap, topic))
            joined_s = _await_balance([*members, fourth])
            time.sleep(max(0.0, join_s + effort.seconds(2) - time.perf_counter()))
            end_s = time.perf_counter()
            kept = [(each, each.owned & owned) for each, owned in zip(members, before, strict=True)]
            during_s = max(each.longest_pause_s(own, join_s, end_s) for each, own in kept)
            before_s = max(each.longest_pause_s(own, quiet_s, join_s) for each, own in kept)
        yield {
            "three new members have their partitions, ms": start_s * 1000,
            "a fourth has its partitions, ms": (joined_s - join_s) * 1000,
            "longest pause of those that stay, during that join, ms": during_s * 1000,
            "their longest pause without a join, ms": before_s * 1000,
        }


def _await_balance(members: Sequence[Member]) -> float:
    """Return the time at which all members had the same number of partitions."""
    share = PARTITIONS // len(members)
    wire.wait_until(lambda: all(len(each.owned) == share for each in members), "the assignment")
    return max(each.assigned_s for each in members)


def _all_read(members: Sequence[Member]) -> bool:
    return all(partition in each.arrivals_s for each in members for partition in each.owned)


def _shares(cluster: Cluster, effort: Effort) -> Rounds:
    """Write a backlog while ten members are held back, and let them work it off."""
    with cluster.topic() as topic, cluster.connect() as connection, ExitStack() as stack:
        members = [
            stack.enter_context(child(Python(), share_member.work, cluster.bootstrap, topic))
            for _ in range(SHARE_MEMBERS)
        ]
        request = wire.produce_request(topic, wire.make_batch(100, BATCH_RECORDS))

        def all_have_records() -> bool:
            for _ in members:
                connection.produce(request)
            return all(each.pipe.poll() for each in members)

        wire.wait_until(all_have_records, "the members of the share group")
        while True:
            while _acknowledged(members, SILENCE_S):
                pass
            batches = effort.count(2_000)
            with paused([each.pid for each in members]):
                for _ in range(batches):
                    connection.produce(request)
            left = records = batches * BATCH_RECORDS
            with cluster.meter() as meter:
                while left > 0:
                    if not (count := _acknowledged(members, DEADLINE_S)):
                        raise TimeoutError(f"{left} records did not reach the share group")
                    left -= count
            yield {
                "records/s": records / meter.seconds,
                "broker CPU, µs per record": meter.cpu_us(records),
            }


def _acknowledged(members: Sequence[Child], timeout_s: float) -> int:
    """Wait for the next reports of the members, and return their number of records."""
    return sum(pipe.recv() for pipe in wait([each.pipe for each in members], timeout_s))


def _consumer_join(topic: str) -> Any:
    return ConsumerGroupHeartbeatRequest(
        group_id=topic,
        member_id=uuid.uuid4().hex,
        member_epoch=0,
        rebalance_timeout_ms=300_000,
        subscribed_topic_names=[topic],
        topic_partitions=[],
    )


def _share_join(topic: str) -> Any:
    return ShareGroupHeartbeatRequest(
        group_id=topic, member_id=uuid.uuid4().hex, member_epoch=0, subscribed_topic_names=[topic]
    )


def _heartbeats(join: Callable[[str], Any], size: int, cluster: Cluster, effort: Effort) -> Rounds:
    """Send the heartbeats of a settled group, one at a time; the topic has 100 partitions."""
    with cluster.topic(effort.count(100)) as topic, cluster.connect() as connection:
        connection.await_coordinator(GROUP)
        requests = [join(topic) for _ in range(effort.count(size))]
        quiet_since_s = time.monotonic()
        while time.monotonic() < quiet_since_s + effort.seconds(SETTLED_S):
            if _beat(connection, requests):
                quiet_since_s = time.monotonic()
        while True:
            while _beat(connection, requests):
                pass
            frames, count = cycle([connection.frame(each) for each in requests]), 0
            with cluster.meter() as meter:
                while meter.elapsed_s() < effort.seconds(0.5):
                    connection.socket.sendall(next(frames))
                    wire.receive_frame(connection.socket)
                    count += 1
            yield {"broker CPU, µs": meter.cpu_us(count)}


def _beat(connection: wire.Connection, requests: list[Any]) -> bool:
    """Send each member's heartbeat, and replace it with the next; return whether any differs."""
    sent = requests.copy()
    for index, request in enumerate(sent):
        is_share = isinstance(request, ShareGroupHeartbeatRequest)
        kind = ShareGroupHeartbeatResponse if is_share else ConsumerGroupHeartbeatResponse
        response = connection.ask(request, kind)
        if response.error_code in COORDINATOR_NOT_READY:
            return True
        wire.check(response, "heartbeat")
        requests[index] = following = type(request)(
            group_id=request.group_id,
            member_id=request.member_id,
            member_epoch=response.member_epoch,
        )
        if response.assignment is not None and not is_share:
            following.topic_partitions = [
                ConsumerGroupHeartbeatRequestTopic(topic_id=t.topic_id, partitions=t.partitions)
                for t in response.assignment.topic_partitions
            ]
    return requests != sent


SUITE: Final = Suite(
    "groups",
    [MINIKAFKA, KAFKA],
    [
        *(
            Case(f"heartbeat, {kind} group of {size:,}", partial(_heartbeats, join, size), seconds)
            for kind, join in (("consumer", _consumer_join), ("share", _share_join))
            for size, seconds in ((10, 6), (1_000, 2))
        ),
        Case("consumer group, 12 partitions", _joins, warm_up_s=None),
        Case("share group of 10, one partition", _shares, warm_up_s=20),
    ],
    Setup(options={"group.share.max.size": "1000"}),
    packages=["confluent-kafka"],
)

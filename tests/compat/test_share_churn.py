"""A share group under churn: each record is accepted once, or delivered until its limit.

Members of ours and of confluent-kafka are processes (share_worker). They are killed, and paused for
longer than their locks, while they hold records; others leave and join. On three nodes, brokers are
killed too. `deliveries` judges the story. The suite has one round on one node; `make churn` has 20
(MINIKAFKA_ROUNDS) on one node and on three. MINIKAFKA_SEED repeats the choices of an earlier run.
"""

import os
import signal
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from random import Random

import pytest
from confluent_kafka import Producer

from minikafka import ConfigChange, ConfigResource, KafkaError, NewTopic, TopicPartition
from minikafka.sync import AdminClient
from minikafka.testing.cluster import Cluster

from ..support import effort
from .deliveries import Delivery, Rules, deliveries_of
from .ownership import Event
from .share_worker import KINDS
from .team import Team, Worker, team

IS_LONG = "MINIKAFKA_ROUNDS" in os.environ
ROUNDS = int(os.environ.get("MINIKAFKA_ROUNDS", "1"))
SEED = effort.seed()
DEADLINE_S = 120.0
PARTITIONS = 2
LIMIT = 5
LOCK_MS = 2000 if IS_LONG else 1000
FEED_COUNT = 10
"""So many records are written each time that the test looks at its members."""
OPTIONS = {
    "group.share.delivery.count.limit": LIMIT,
    "group.share.min.record.lock.duration.ms": LOCK_MS,
    "group.share.record.lock.duration.ms": LOCK_MS,
    "group.share.min.heartbeat.interval.ms": 500,
    "group.share.heartbeat.interval.ms": 500,
    "group.share.min.session.timeout.ms": 3000,
    "group.share.session.timeout.ms": 3000,
}


class ShareWorker(Worker):
    MODULE = "tests.compat.share_worker"


@dataclass(slots=True)
class ShareChurn:
    """What is done to the members and the brokers of a group that has the name of its topic."""

    cluster: Cluster
    admin: AdminClient
    topic: str
    team: Team
    random: Random
    producer: Producer
    members: list[Worker] = field(default_factory=list)

    def add(self, kind: str) -> None:
        member = ShareWorker(kind, self.cluster.bootstrap_servers, self.topic)
        self.team.workers.append(member)
        self.members.append(member)

    def wait(self, condition: Callable[[], bool], what: str) -> None:
        """Write records until the condition holds."""

        def feed_and_check() -> bool:
            assert not self.team.count("failed"), self.team.report()
            for _ in range(FEED_COUNT):
                self.producer.produce(self.topic, b"", partition=self.random.randrange(PARTITIONS))
            return condition()

        self.team.wait(feed_and_check, what)

    def settle(self) -> None:
        """Wait until each member has acknowledged more records."""
        counts = {member: member.count("acknowledged") for member in self.members}
        self.wait(lambda: all(m.count("acknowledged") > n for m, n in counts.items()), "all work")

    def kill_one(self, kind: str) -> None:
        member = self._stalled(kind)
        member.signal(signal.SIGKILL)
        self.members.remove(member)
        self.add(kind)

    def pause_one(self, kind: str) -> None:
        """Let it sleep until another member has got one of its records; then it acknowledges."""
        member = self._stalled(kind)
        member.signal(signal.SIGSTOP)
        held = deliveries_of(list(member.events))[-1]
        self.wait(
            lambda: self._start_offsets().get(held.partition, 0) > held.offset, "locks expire"
        )
        member.signal(signal.SIGCONT)

    def let_one_leave(self, kind: str) -> None:
        member = self._choose(kind)
        member.signal(signal.SIGTERM)
        self.members.remove(member)
        self.add(kind)

    def kill_a_broker(self, _kind: str) -> None:
        """Each one leads a partition of the topic, or of the group's state."""
        broker = self.random.choice(list(self.cluster.brokers.values()))
        broker.kill()
        self.settle()
        broker.start()
        self.wait(self._is_in_sync, "the broker has caught up")

    def finish(self) -> dict[int, int]:
        """Wait until the group has finished all records; return the end offsets."""
        assert self.producer.flush(DEADLINE_S) == 0
        names = [TopicPartition(self.topic, index) for index in range(PARTITIONS)]
        found = self.admin.list_offsets(dict.fromkeys(names, -1))
        ends = {name.partition: each.offset for name, each in found.items()}
        self.team.wait(lambda: self._start_offsets() == ends, "every record is finished")
        return ends

    def _choose(self, kind: str) -> Worker:
        return self.random.choice([each for each in self.members if each.kind == kind])

    def _stalled(self, kind: str) -> Worker:
        """Return a member that holds records, and keeps them."""
        member = self._choose(kind)
        count = member.count("stalled")
        member.process.send_signal(signal.SIGUSR1)
        self.wait(lambda: member.count("stalled") > count, "a member holds records")
        return member

    def _start_offsets(self) -> dict[int, int]:
        found = self.admin.list_share_group_offsets(self.topic)
        return {name.partition: each.start_offset or 0 for name, each in found.items()}

    def _is_in_sync(self) -> bool:
        topics = self.admin.describe_topics([self.topic, "__share_group_state"])
        return all(len(p.in_sync_replicas) == len(p.replicas) for t in topics for p in t.partitions)


@pytest.fixture(scope="module", params=[1, 3] if IS_LONG else [1], ids="{}-nodes".format)
def cluster(request) -> Iterator[Cluster]:
    options = [word for name, value in OPTIONS.items() for word in ("-c", f"{name}={value}")]
    with Cluster(*options, nodes=request.param) as cluster:
        yield cluster


@pytest.mark.parametrize("number", range(1, ROUNDS + 1))
def test_a_share_group_under_churn_loses_nothing_and_repeats_no_acceptance(
    number, cluster, topic, tmp_path
):
    servers, node_count = cluster.bootstrap_servers, len(cluster.brokers)
    random = Random(f"{SEED} {number}")
    steps = [ShareChurn.kill_one, ShareChurn.pause_one, ShareChurn.let_one_leave]
    if IS_LONG:
        plan = [(step, kind) for step in steps for kind in KINDS]
    else:
        plan = list(zip(steps[:2], random.sample(list(KINDS), 2), strict=True))
    plan += [(ShareChurn.kill_a_broker, "")] * (2 if node_count > 1 else 0)
    random.shuffle(plan)
    with AdminClient(bootstrap_servers=servers) as admin, team(servers, topic, DEADLINE_S) as made:
        start = ConfigChange("share.auto.offset.reset", "earliest")
        admin.incremental_alter_configs({ConfigResource.group(topic): [start]})
        admin.create_topics([NewTopic(topic, PARTITIONS, node_count)])
        producer = Producer({"bootstrap.servers": servers, "log_level": 0})
        churn = ShareChurn(cluster, admin, topic, made, random, producer)
        try:
            for kind in [*KINDS] * (2 if IS_LONG else 1):
                churn.add(kind)
            for step, kind in plan:
                churn.settle()
                step(churn, kind)
            churn.settle()
            end_offsets = churn.finish()
            for member in churn.members:
                member.end()  # and so read its last words
            deliveries = [each for one in made.workers for each in deliveries_of(one.events)]
            rules = Rules(LIMIT, LOCK_MS / 1000, do_leaders_change=node_count > 1)
            findings = rules.judge(deliveries, end_offsets)
            print(
                f"\n   round {number:2} on {node_count} nodes: {len(deliveries):6,} deliveries of "
                f"{sum(end_offsets.values()):6,} records, {len(findings)} faults",
                end=" ",
            )
            assert not findings, findings[:5]
        except AssertionError, KafkaError:
            made.write_story(tmp_path / "story.jsonl")
            (tmp_path / "brokers.log").write_text(cluster.log)
            print(f"\n   round {number:2} failed, seed {SEED}: see {tmp_path}")
            raise


def delivery(at_s: float, count: int = 1, accepts: bool = True, code: int = 0) -> list[Delivery]:
    """Return a delivery of the only record, which is held for a second."""
    return deliveries_of(
        [
            Event(at_s, "acquired", [at_s - 0.1, [[0, 0, count, accepts]]]),
            Event(at_s + 1, "acknowledging"),
            Event(at_s + 1.1, "acknowledged", [[0, code]] if code else []),
        ]
    )


@pytest.mark.parametrize(
    ("deliveries", "faults"),
    [
        (delivery(0, accepts=False) + delivery(2, count=2), []),
        (delivery(0, count=LIMIT, accepts=False), []),
        ([], ["lost"]),
        (delivery(0, code=121), ["lost"]),
        (delivery(0, count=LIMIT + 1), ["beyond the limit"]),
        (delivery(0, code=121) + delivery(0.5, count=2), ["held twice"]),
        (delivery(0) + delivery(2, count=2, accepts=False), ["delivered again"]),
    ],
)
def test_the_judge_finds_each_fault(deliveries, faults):
    findings = Rules(LIMIT, lock_s=5, do_leaders_change=False).judge(deliveries, {0: 1})
    assert [each.partition(":")[0] for each in findings] == faults

"""A cluster under load that faults befall, and what has to be true of it in the end.

    three nodes ── a faulty network between them
    producers      confluent-kafka, aiokafka and ours: acks=all, idempotent, defaults otherwise
    committers     confluent-kafka and ours: groups that commit what they read
    witnesses      senders and readers on a topic of their own, at an easy pace, with a history

After each fault is mended, every producer and every committer gets on within LIVENESS_S, and every
replica is in sync again. In the end: each acknowledged record is there once and in order; the
replicas of each partition are the same, byte for byte; no acknowledged commit is lost; and the
history of the witnesses is one that a queue may have.
"""

import asyncio
import threading
import time
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from itertools import count, takewhile
from pathlib import Path

from minikafka import KafkaError
from minikafka.sync import AdminClient
from minikafka.testing.replica_files import differing_partitions

from ..history.workload import PARTITIONS as WITNESSED_PARTITIONS
from ..history.workload import TOPIC as WITNESSED
from ..history.workload import Workload
from ..support.agreement import Cluster
from ..support.waiting import DEADLINE_S
from .cluster_faults import Fault
from .committers import COMMITTERS, Commits
from .load import Load
from .producers import PARTITIONS, PRODUCERS, Produce
from .proxy import separate_network

TOPIC = "shared"
REPLICAS = 3
DRIVERS: Mapping[str, Produce] = {
    name: PRODUCERS[name] for name in ("confluent", "aiokafka", "minikafka")
}
LIVENESS_S = 60.0
IN_SYNC_LOOK_EVERY_S = 0.2
"""Each look opens connections."""
LOOK_TIMEOUT_MS = 5000
CLEANER_BACKOFF_MS = 500
"""Short enough for several compactions during one fault."""


class ClusterTrial:
    """One cluster and its drivers; `with` starts and ends them."""

    topic = TOPIC
    compared_topics: Sequence[str] = (TOPIC, WITNESSED, "__consumer_offsets")
    """The topics whose replicas are compared in the end."""
    producers = DRIVERS
    pause_s = 0.02
    """Between two rounds of a witness, or two transactions of a writer."""
    commit_pause_s = 0.0

    def __init__(self, directory: Path, *options: str, environment: Mapping[str, str] = {}) -> None:
        """`options` are those of `minikafka serve`, for every node."""
        self._options = ("-c", f"log.cleaner.backoff.ms={CLEANER_BACKOFF_MS}", *options)
        self._directory = directory
        self._environment = environment
        self.commits = {name: Commits(f"group-{name}") for name in COMMITTERS}
        self._witnesses: list[Workload] = []
        self.slowest_s = 0.0
        """The longest that anybody needed to get on after a fault was mended."""
        self.witnessed = 0
        """How many records the history has in the end."""

    def __enter__(self) -> ClusterTrial:
        with ExitStack() as stack:
            self.network = stack.enter_context(separate_network())
            self.cluster = stack.enter_context(
                Cluster(
                    *self._options,
                    data_dir=self._directory,
                    route=self.network.link,
                    environment=self._environment,
                )
            )
            self._create_topics()
            bootstrap = self.cluster.bootstrap_servers
            self.load = Load(bootstrap, self.topic, self.producers, is_idempotent=True)
            stack.callback(self.load.stop)
            stack.callback(self.network.heal)
            self._begin_work()
            self._stack = stack.pop_all()
        return self

    def __exit__(self, *error: object) -> None:
        self._stack.close()

    def suffer(self, fault: Fault) -> None:
        """Let this happen, and see that everybody gets on afterwards."""
        self.load.wait_for_progress(LIVENESS_S)
        fault(self)
        began_s = time.monotonic()
        self.load.wait_for_progress(LIVENESS_S)
        self.slowest_s = max(self.slowest_s, time.monotonic() - began_s)
        self.wait_until_in_sync()

    def leader(self) -> int:
        """The leader of a partition that is not the controller, if there is such a one."""
        with self._admin() as admin:
            controller = admin.describe_quorum().leader_id
            (topic,) = admin.describe_topics([self.topic])
        leaders = [each.leader for each in topic.partitions]
        return next((each for each in leaders if each != controller), leaders[0])

    def controller(self) -> int:
        """The active controller."""
        with self._admin() as admin:
            leader_id = admin.describe_quorum().leader_id
        assert leader_id is not None
        return leader_id

    def wait_until_in_sync(self) -> None:
        """Return when every replica of every partition is in sync."""
        self.load.wait(
            lambda: is_in_sync(self.cluster.bootstrap_servers),
            DEADLINE_S,
            look_every_s=IN_SYNC_LOOK_EVERY_S,
        )

    def finish(self) -> Sequence[object]:
        """Stop the load, and compare what is there with what was acknowledged."""
        self.load.stop()
        self.wait_until_in_sync()
        faults = self._faults()
        # kill -9, since what counts is what is on disk, whatever a clean stop would have mended.
        self.cluster.kill()
        differing = self.differing_partitions()
        assert not differing, f"the replicas differ: {differing}"
        return faults

    def differing_partitions(self) -> list[str]:
        """Return the partitions whose replicas differ on disk."""
        data_dirs = [node.data_dir for node in self.cluster.brokers.values()]
        return [
            each
            for topic in self.compared_topics
            for each in differing_partitions(data_dirs, topic)
        ]

    def figures(self) -> str:
        """Return what was done, in a few words."""
        return (
            f"{self.load.acknowledged()} records acknowledged, "
            f"{sum(each.acknowledged_count for each in self.commits.values())} commits, "
            f"a history of {self.witnessed} records is valid"
        )

    def _create_topics(self) -> None:
        self.cluster.create_topic(self.topic, PARTITIONS, replicas=REPLICAS)
        self.cluster.create_topic(WITNESSED, len(WITNESSED_PARTITIONS), replicas=REPLICAS)

    def _begin_work(self) -> None:
        """Start everything but the producers."""
        for name, commits in self.commits.items():
            self.load.begin(COMMITTERS[name], TOPIC, commits, self.commit_pause_s)
        self.load.begin(_witness, self._witnesses, self.pause_s)
        # A witness has connected before the first fault.
        self.load.wait(lambda: any(each.events for each in self._witnesses))

    def _faults(self) -> Sequence[object]:
        """Check what clients saw, and return the faults of records."""
        self._check_commits()
        for witness in self._witnesses:
            report = witness.judge(self._directory / "history.jsonl")
            assert report.is_valid, report.text()
            assert report.proves_something
            self.witnessed += report.records_sent
        return self.load.faults()

    def _check_commits(self) -> None:
        for commits in self.commits.values():
            with self._admin() as admin:
                found = admin.list_group_offsets(commits.group)
            lost = commits.lost({each: offset.offset for each, offset in found.items()})
            assert not lost, f"{commits.group}: {lost}"

    def _admin(self) -> AdminClient:
        return AdminClient(bootstrap_servers=self.cluster.bootstrap_servers)


def is_in_sync(bootstrap: str) -> bool:
    """Return whether every replica of every partition is in sync."""
    try:
        with AdminClient(bootstrap_servers=bootstrap, request_timeout_ms=LOOK_TIMEOUT_MS) as admin:
            topics = admin.describe_topics()
    except KafkaError:
        return False
    return all(
        set(each.in_sync_replicas) == set(each.replicas) and each.leader >= 0
        for topic in topics
        for each in topic.partitions
    )


def _witness(
    bootstrap: str, witnesses: list[Workload], pause_s: float, stop: threading.Event
) -> None:
    async def run() -> None:
        workload = Workload(bootstrap, pause_s=pause_s)
        witnesses.append(workload)
        await workload.run(lambda: takewhile(lambda _: not stop.is_set(), count()))

    asyncio.run(run())

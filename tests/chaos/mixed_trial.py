"""A cluster with all kinds of load at once, from librdkafka, aiokafka, Java and our client.

Transactions run beside the producers, committers and witnesses of a `ClusterTrial`, all at a
moderate rate. A group of each other library follows both topics (readers.py), and a third topic is
deleted and created again (recreated_topic.py).

Two faults aim at responses that another library may misread: `fill_a_disk_and_lose_responses` and
`recreate_a_topic`.
"""

import time
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, suppress
from functools import partial
from pathlib import Path
from random import Random

from minikafka import ElectionType, KafkaError, TopicPartition
from minikafka.sync import AdminClient

from ..support.waiting import DEADLINE_MS
from .cluster_faults import World
from .cluster_trial import IN_SYNC_LOOK_EVERY_S, TOPIC, ClusterTrial
from .overlapping_faults import full_disk
from .producers import PARTITIONS, Produce, produce
from .rare_faults import FULL_S
from .readers import PAUSE_S, READERS, Reader, catch_up, follow
from .recreated_topic import RECREATED, RecreatedTopic
from .transaction_trial import TransactionTrial
from .transactions import TRANSACTIONS, committed_values, differences

CLIENTS = (*READERS, "minikafka")
RECORD_PAUSE_S = 0.1
PRODUCE_DELAY_MS = 50
QUEUED_BATCHES = 3
MAX_ATTEMPTS = 3
PIPELINING = "confluent-pipelining"

PACED: Mapping[str, Produce] = {
    name: partial(produce, name, pause_s=RECORD_PAUSE_S) for name in CLIENTS
} | {
    # librdkafka sends a batch behind others only while they have fewer than five records together.
    PIPELINING: partial(produce, "confluent", pause_s=RECORD_PAUSE_S, batch_num_messages=1)
}


class MixedTrial(TransactionTrial):
    """See the module; it needs Java."""

    topic = TOPIC
    compared_topics = (
        *{*ClusterTrial.compared_topics, *TransactionTrial.compared_topics, RECREATED},
    )
    producers = PACED
    writers = CLIENTS
    # aiokafka commits offsets in a transaction without its member id, so no group can fence it.
    copiers = ("confluent", "Java", "minikafka")
    pause_s = 0.5
    commit_pause_s = PAUSE_S

    def __init__(self, directory: Path) -> None:
        super().__init__(directory)
        # With "latest", a group that is wrongly told that it has no offsets skips records.
        self._readers = {
            topic: [Reader(name, topic, f"{topic}-{name}", "latest") for name in READERS]
            for topic in (TOPIC, TRANSACTIONS)
        }

    def figures(self) -> str:
        """Return what was done, in a few words."""
        return (
            f"{ClusterTrial.figures(self)}, {super().figures()}, "
            f"a topic was recreated {self.recreated.deletions} times"
        )

    def elect_preferred_leaders(self) -> None:
        """Spread leaders and coordinators over all nodes again; faults leave them on a few."""

        def elect() -> bool:
            with suppress(KafkaError), self._admin() as admin:
                admin.elect_leaders(ElectionType.PREFERRED)
            return self.has_preferred_leaders()

        self.load.wait(elect, look_every_s=IN_SYNC_LOOK_EVERY_S)

    def has_preferred_leaders(self) -> bool:
        """Return whether each partition is led by its first replica."""
        with suppress(KafkaError), self._admin() as admin:
            partitions = [each for topic in admin.describe_topics() for each in topic.partitions]
            return all(each.leader == each.replicas[0] for each in partitions)
        return False

    def non_controllers(self) -> list[int]:
        """Return the nodes whose failure needs no election, which would delay everything else."""
        controller = self.controller()
        return [each for each in self.cluster.brokers if each != controller]

    def _create_topics(self) -> None:
        ClusterTrial._create_topics(self)
        super()._create_topics()
        with self._admin() as admin:
            for topic, readers in self._readers.items():
                starts = {TopicPartition(topic, each): 0 for each in range(PARTITIONS)}
                for reader in readers:
                    admin.alter_group_offsets(reader.name, starts)
        self.recreated = RecreatedTopic(self.cluster)
        faults = self.recreated.write_and_read()
        assert not faults, faults[:10]

    def _begin_work(self) -> None:
        ClusterTrial._begin_work(self)
        super()._begin_work()
        for readers in self._readers.values():
            for reader in readers:
                self.load.begin(follow, reader)

    def _faults(self) -> Sequence[object]:
        bootstrap = self.cluster.bootstrap_servers
        faults = list(ClusterTrial._faults(self))
        for topic, readers in self._readers.items():
            written = committed_values(bootstrap, topic)
            catch_up(bootstrap, readers, written)
            for reader in readers:
                faults += [
                    f"{reader.name}: {each}" for each in differences(written, reader.contents)
                ]
        return [*faults, *super()._faults()]


def fill_a_disk_and_lose_responses(random: Random, trial: MixedTrial) -> None:
    """One leader's disk is full for some seconds, while another leader's responses are lost.

    If the first refuses the batches behind a failed write as out of order, librdkafka begins a new
    epoch. It then sends the batches that the second has stored with new sequence numbers.
    """
    is_reversed = random.choice((False, True))
    for _ in range(MAX_ATTEMPTS):  # On a busy machine, leaders also move without a fault.
        trial.elect_preferred_leaders()
        if _hit_two_leaders(trial, *sorted(trial.non_controllers(), reverse=is_reversed)):
            return


def _hit_two_leaders(trial: MixedTrial, full: int, silent: int) -> bool:
    """Cause both faults, and return whether the nodes were still leaders at that time."""
    faults = trial.cluster.faults
    print(f"full_disk at node {full}, and lost responses at node {silent}")
    delay = partial(faults.delay, "Produce", node=full, topic=TOPIC)
    with (
        faults.disconnect("Produce", when="after", node=silent, topic=TOPIC),
        # Requests queue up until the disk is full, and then arrive one by one. So there are batches
        # behind the first one that fails, however busy the machine is.
        delay(DEADLINE_MS) as queueing,
        delay(PRODUCE_DELAY_MS),
    ):
        sent = trial.load.ledgers[PIPELINING]
        goal = sent.sent_count + QUEUED_BATCHES * PARTITIONS
        trial.load.wait(lambda: sent.sent_count >= goal)
        are_leaders = trial.has_preferred_leaders()
        with full_disk(trial, full):
            queueing.end()
            time.sleep(FULL_S)
        time.sleep(FULL_S)
    return are_leaders


def recreate_a_topic(
    fault: Callable[[World, int], AbstractContextManager[None]],
    time_s: float,
    random: Random,
    trial: MixedTrial,
) -> None:
    """A topic is deleted and created again just after a coordinator of its groups has failed."""
    trial.elect_preferred_leaders()
    nodes, node_id = trial.cluster.brokers, random.choice(trial.non_controllers())
    print(f"{fault.__name__} at node {node_id} for {time_s} s, and a recreated topic")
    healthy = next(node for each, node in nodes.items() if each != node_id)
    with AdminClient(bootstrap_servers=healthy.bootstrap_servers) as admin:
        admin.list_topics()  # A new connection might lead to the failed node.
        # The creation may wait for the failed node, which must not prolong the fault.
        with ThreadPoolExecutor(1) as thread, fault(trial, node_id):
            replaced = thread.submit(trial.recreated.replace, admin)
            time.sleep(time_s)
        replaced.result()
    nodes[node_id].wait_until_ready()
    trial.wait_until_in_sync()
    faults = trial.recreated.write_and_read()
    assert not faults, faults[:10]

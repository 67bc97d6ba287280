"""A broker joins a cluster under load, takes its share of the partitions, and leaves again.

Nothing is lost meanwhile: who produces and who commits are those of the faults (ClusterTrial).
"""

import subprocess
import sys
from collections import Counter
from collections.abc import Mapping
from functools import partial
from itertools import chain
from pathlib import Path

import pytest

from minikafka import TopicPartition

from ..support.waiting import DEADLINE_S, MAX_ATTEMPTS, carry_out
from .cluster_trial import IN_SYNC_LOOK_EVERY_S, REPLICAS, AdminClient, ClusterTrial

WIDE_PARTITIONS = 12
NEWCOMER = 4

# Clients leave the sockets of failed connections to the garbage collector.
pytestmark = [pytest.mark.heavy, pytest.mark.filterwarnings("ignore::ResourceWarning")]


@pytest.fixture
def trial(tmp_path: Path):
    with ClusterTrial(tmp_path) as trial:
        yield trial


@pytest.mark.long
def test_partitions_move_to_a_broker_that_joins_and_back_and_nothing_is_lost(trial):
    trial.cluster.create_topic("wide", WIDE_PARTITIONS, replicas=REPLICAS)
    trial.load.wait_for_progress()  # The topic of the committed offsets has to move, too.
    trial.cluster.join()
    reassign(trial, "1,2,3,4")
    wait_until_moved(trial, {1, 2, 3, NEWCOMER})
    trial.load.wait_for_progress()

    reassign(trial, "1,2,3")
    wait_until_moved(trial, {1, 2, 3})
    assert trial.cluster.brokers.pop(NEWCOMER).stop() == 0
    with admin(trial) as client:
        carry_out(partial(client.unregister_broker, NEWCOMER))
        trial.load.wait(
            lambda: [each.id for each in client.describe_cluster().brokers] == [1, 2, 3],
            look_every_s=IN_SYNC_LOOK_EVERY_S,
        )
    trial.load.wait_for_progress()

    assert not trial.finish()


def reassign(trial: ClusterTrial, brokers: str) -> None:
    """Run `minikafka topic reassign --all` to its end."""
    command = [sys.executable, "-m", "minikafka.cli.main", "topic", "reassign", "--all"]
    command += ["--brokers", brokers, "--bootstrap", trial.cluster.bootstrap_servers]
    for _ in range(MAX_ATTEMPTS):
        process = subprocess.run(
            command, capture_output=True, text=True, timeout=DEADLINE_S, check=False
        )
        if "another controller is taking over" not in process.stderr:
            break
    # A preferred leader may be out of contact for a moment when it should take over.
    assert process.returncode == 0 or "all partitions were moved" in process.stderr, process.stderr


def replicas_of(trial: ClusterTrial) -> Mapping[TopicPartition, tuple[int, ...]]:
    """Which brokers each partition is on."""
    with admin(trial) as client:
        return {
            TopicPartition(topic.name, each.index): tuple(each.replicas)
            for topic in client.describe_topics()
            for each in topic.partitions
        }


def wait_until_moved(trial: ClusterTrial, nodes: set[int]) -> None:
    """Wait until these nodes share the replicas equally, and no node has other directories.

    Some nodes may still describe the former replicas at first.
    """

    def is_moved() -> bool:
        replicas = replicas_of(trial)
        held = Counter(chain.from_iterable(replicas.values()))
        return (
            held.keys() == nodes
            and all(len(ids) == REPLICAS for ids in replicas.values())
            and max(held.values()) - min(held.values()) <= 1
            and all(
                directories(node.data_dir)
                == {f"{each.topic}-{each.partition}" for each, ids in replicas.items() if id in ids}
                for id, node in trial.cluster.brokers.items()
            )
        )

    trial.load.wait(is_moved, DEADLINE_S, look_every_s=IN_SYNC_LOOK_EVERY_S)


def directories(data_dir: Path) -> set[str]:
    """The partitions that have a directory there; one that is being deleted counts as well."""
    return {each.name for each in data_dir.iterdir() if each.is_dir()} - {"__cluster_metadata-0"}


def admin(trial: ClusterTrial) -> AdminClient:
    return AdminClient(bootstrap_servers=trial.cluster.bootstrap_servers)

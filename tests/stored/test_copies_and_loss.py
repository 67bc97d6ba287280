"""The copied queues and the leader epochs that 0.7.0 has stored still count.

Both archives have the queue "chores" with jobs of the task `work(kind)`. The cluster has received
it from `topic copy`, paused and with a job in each state. The single node has lost its last records
in a power failure, and has new ones at their offsets. Only the leader epochs in a worker's commit
and in the note of a resend show that these are new.
"""

import json
from datetime import timedelta
from typing import Any

import pytest

from minikafka.tasks import Queue, current_attempt
from minikafka.testing import Queues

from ..support.agreement import Cluster
from ..support.commands import run_process, running
from ..support.waiting import block_until
from .archives import cluster_of

pytestmark = pytest.mark.slow

RELEASE = "0.7.0"
HANDLER = """
def handle(record):
    open(record.value.decode() + ".seen", "w").close()
"""


def rows_of(cluster: Cluster, command: str) -> list[Any]:
    """Run a command, and return its JSON objects."""
    done = run_process(*command.split(), "-ojson", MINIKAFKA_BOOTSTRAP=cluster.bootstrap_servers)
    assert done.status == 0, done.err
    return [json.loads(line) for line in done.out.splitlines()]


@pytest.mark.long
def test_the_jobs_of_a_copied_queue_keep_their_states(tmp_path):
    queue, calls = Queue("chores", partitions=1, keep_done=timedelta(days=3650)), []

    @queue.task
    def work(kind: str) -> None:
        calls.append((kind, current_attempt()))

    with cluster_of(RELEASE, "tasks-cluster", tmp_path) as cluster, Queues(cluster) as queues:
        jobs = rows_of(cluster, "queue jobs chores --task work")
        assert {each["arguments"].strip("'\""): each["state"] for each in jobs} == {
            "cancelled": "cancelled",
            "dead": "dead",
            "dead-cancelled": "cancelled",
            "dead-resent": "done",
            "delayed": "delayed",
            "finished": "done",
            "retrying": "retrying",
            "waiting": "waiting",
        }
        assert rows_of(cluster, "queue show chores")[0]["is_paused"]
        rows_of(cluster, "queue resume chores")
        rows_of(cluster, "dead-letters resend chores")
        block_until(lambda: queues.run(queue) and len(calls) >= 4, lambda: calls)
        assert sorted(calls) == [("dead", 1), ("delayed", 1), ("retrying", 2), ("waiting", 1)]


def test_new_records_at_the_offsets_of_lost_ones_are_not_skipped(tmp_path, monkeypatch):
    def seen() -> set[str]:
        return {each.stem for each in tmp_path.glob("*.seen")}

    with cluster_of(RELEASE, "tasks-lone", tmp_path) as cluster:
        letters = rows_of(cluster, "dead-letters list chores")
        assert [each["is_resent"] for each in letters] == [True, False]
        (tmp_path / "app.py").write_text(HANDLER)
        monkeypatch.setenv("MINIKAFKA_BOOTSTRAP", cluster.bootstrap_servers)
        with running(tmp_path, "worker", "app:handle", "--topic", "orders", "--group", "billing"):
            block_until(lambda: len(seen()) >= 3, seen)
        assert seen() == {"new-1", "new-2", "new-3"}

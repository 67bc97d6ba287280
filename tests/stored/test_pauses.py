"""The pause, the cancellation, the receipt and the events that 0.6.0 has stored still count.

The archives have the paused queue "chores" with four jobs of the task `work(state)`: finished (with
a receipt), rejected (its hook has run), waiting and cancelled. An outbox that is never migrated has
two events. The single node was restored from a backup, and the cluster has grown from one voter.
"""

from datetime import timedelta
from functools import partial

import pytest
from sqlalchemy import MetaData, NullPool, create_engine

from minikafka.tasks import Job, Queue
from minikafka.tasks.sqlalchemy import Outbox
from minikafka.testing import Queues

from ..support import effort
from ..support.commands import run_process
from .archives import NODES, cluster_of


@pytest.mark.parametrize("archive", effort.variants(NODES, "tasks-lone"))
def test_the_queue_is_paused_and_then_runs_only_the_waiting_job(archive, tmp_path):
    engine = create_engine(f"sqlite:///{tmp_path}/database/app.db", poolclass=NullPool)
    outbox, calls = Outbox(engine, MetaData()), []
    queue = Queue("chores", partitions=2, keep_done=timedelta(days=3650), outbox=outbox)

    @queue.task
    def work(state: str) -> None:
        calls.append(state)

    @work.on_dead
    def give_up(job: Job, error: object) -> None:
        calls.append("hook")

    with cluster_of("0.6.0", archive, tmp_path) as cluster, Queues(cluster) as queues:
        command = partial(run_process, "queue", MINIKAFKA_BOOTSTRAP=cluster.bootstrap_servers)
        receipts = command("jobs", "chores", "--state", "done", "-o", "json")
        assert "finished" in receipts.out
        assert "paused" in command("show", "chores").err
        assert command("resume", "chores").status == 0
        queues.run(queue)
        assert calls == ["waiting"]
        assert [Job.parse(each.value).args for each in queues.dead_letters(queue)] == [["rejected"]]
        with engine.begin() as connection:
            outbox.publish(connection, "orders", b"arrived", key=b"alice")
        events = [each.value for each in queues.published("orders")]
        assert events == [b"paid", b"shipped", b"arrived"]

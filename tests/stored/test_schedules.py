"""The schedule, the retries and SQLAlchemy's outbox that 0.5.0 has stored go on in this version.

The archives have the queue "chores" with the last tick of a schedule, and five jobs of the task
`work(state)`: finished, failed (and then named by `queue retry`), postponed, waiting, and one in an
outbox that is never migrated. Of the topics old-0 to old-299, all but three are deleted.
"""

import asyncio
import time
from datetime import timedelta

import pytest
from sqlalchemy import MetaData, NullPool, create_engine

from minikafka.sync import AdminClient
from minikafka.tasks import Queue, current_attempt
from minikafka.tasks.sqlalchemy import Outbox
from minikafka.tasks.worker.scheduler import Scheduler
from minikafka.testing import Queues

from ..support import effort
from .archives import NODES, cluster_of


@pytest.mark.parametrize("archive", effort.variants(NODES, "tasks-lone"))
def test_each_unfinished_job_runs_and_the_missed_tick_is_sent(archive, tmp_path):
    engine = create_engine(f"sqlite:///{tmp_path}/database/app.db", poolclass=NullPool)
    queue, attempts = Queue("chores", partitions=2, outbox=Outbox(engine, MetaData())), []

    @queue.task
    def work(state: str) -> None:
        attempts.append((state, current_attempt()))

    async def start_scheduler(now_ms: int) -> None:
        scheduler = Scheduler(queue, lambda: now_ms, now_ms)
        await scheduler.send_due(now_ms)
        await scheduler.close()

    with cluster_of("0.5.0", archive, tmp_path) as cluster, Queues(cluster) as queues:
        queues.run(queue)
        assert sorted(attempts) == [("failed", 2), ("outbox", 1), ("postponed", 1), ("waiting", 1)]
        work.schedule(every=timedelta(seconds=20), args=["tick"])
        after_tick_ms = int(time.time()) // 20 * 20_000 + 1000
        asyncio.run(start_scheduler(after_tick_ms))  # A new schedule would miss no tick.
        assert [job.args for job in queues.enqueued(queue)] == [["tick"]]
        with AdminClient(bootstrap_servers=cluster.bootstrap_servers) as admin:
            kept = {each for each in admin.list_topics() if each.startswith("old-")}
        assert kept == {"old-0", "old-100", "old-200"}

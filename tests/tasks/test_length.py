"""The counts of `Queue.length`."""

from datetime import timedelta

import pytest

from minikafka import KafkaError
from minikafka.tasks import Queue, Reject, Retry

from ..support.waiting import block_until


async def test_a_queue_counts_its_jobs_before_and_after_the_first_worker(queue, queues):
    @queue.task
    def end(how):
        if how:
            raise {"reject": Reject(), "retry": Retry(timedelta(hours=1))}[how]

    assert queue.length() == (0, 0, 0, 0)
    queue.enqueue_many(map(end.job, ["", "reject", "retry"]))
    end.using(run_after=timedelta(days=1)).enqueue("")
    length = await queue.alength()
    assert (length, length.is_exact) == ((3, 1, 0, 0), True)
    await queues.arun(queue)
    expected = {"waiting": 0, "delayed": 2, "retrying": 1, "dead": 1}
    block_until(lambda: queue.length()._asdict() == expected)


def test_a_cluster_that_is_down_is_an_error(closed_address):
    with pytest.raises(KafkaError):
        Queue("mail", bootstrap_servers=closed_address, enqueue_timeout_s=0.2).length()

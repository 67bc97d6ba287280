"""A job's whole way through a node in the test's process, so that `make test-quick` runs it."""

import asyncio

import pytest

from minikafka.hosting.addresses import format_address
from minikafka.tasks import Queue, QueueWorker, current_attempt
from minikafka.tasks.sending import close_senders

from ..broker.in_process import serving
from ..support.waiting import until


@pytest.mark.parametrize("share", [True, False], ids=["share", "fallback"])
async def test_a_job_is_stored_retried_and_deleted(tmp_path, share):
    async with serving(tmp_path / "node") as node:
        queue = Queue(
            "mail",
            share=share,
            partitions=1,
            retry_backoff_s=0.01,
            enqueue_timeout_s=60,
            bootstrap_servers=format_address(*node.address),
        )
        calls = []

        @queue.task
        async def welcome(user):
            calls.append((user, current_attempt()))
            if current_attempt() == 1:
                raise ConnectionError

        await welcome.aenqueue(7)
        await asyncio.to_thread(close_senders, queue._cluster)
        log = node.partition(queue.names.topic).log
        assert log.log_end_offset == 1

        async with QueueWorker(queue) as worker:
            running = asyncio.create_task(worker.run())
            await until(lambda: worker.statistics.done)
            while log.log_start_offset < log.log_end_offset:
                await worker._upkeep.delete_finished()
        await running
        assert calls == [(7, 1), (7, 2)]
        assert log.log_start_offset == 2

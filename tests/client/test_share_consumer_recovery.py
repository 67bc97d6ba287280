"""A share consumer goes on after a cancellation and after a refusal."""

import asyncio
import contextlib

import pytest

from minikafka import ShareConsumer, WrongCredentials
from minikafka.client.lifecycle import tasks

from ..support.waiting import DEADLINE_MS, DEADLINE_S
from ..transport.secure_front import PASSWORD, SecureFront
from .interruption import MAX_POINTS, Interruption
from .shared_topic import Queue, summary


@pytest.mark.long_except("after", "always")
@pytest.mark.parametrize("moment", ["before", "after", "all", "always"])
async def test_a_cancellation_at_any_point_loses_no_record(shared_broker, moment, monkeypatch):
    async def process(member, number):
        async with member:
            async for record in member:
                await asyncio.sleep(0)
                processed.add(int(record.value))
                member.acknowledge(record)
                await member.commit()
                if number in processed:
                    return

    servers = shared_broker.bootstrap_servers
    monkeypatch.setattr(tasks, "RESTART_S", 0.001)
    queue, processed = await Queue(servers).create(delivery_count_limit=10), set()
    member = queue.member(retry_backoff_ms=1)
    for point in range(MAX_POINTS):
        await queue.write(range(point, point + 1))
        cut = Interruption(servers, point, moment)
        await cut.run(process(member, point))
        async with asyncio.timeout(DEADLINE_S):
            if point not in processed:
                await process(member, point)
            while len(asyncio.all_tasks()) > 1:  # The client leaves no task behind.
                await asyncio.sleep(0)
        if not cut.has_happened:
            break
    assert processed == set(range(point + 1))


async def test_a_refused_password_is_raised_until_it_is_corrected(shared_broker):
    queue = await Queue(shared_broker.bootstrap_servers).create()
    await queue.write(range(2))
    front = SecureFront(queue.servers)
    options = front.options(group_id=queue.name, retry_backoff_ms=10, max_poll_records=1)
    member = ShareConsumer(queue.name, **options, default_api_timeout_ms=DEADLINE_MS)
    async with front:
        await member.start()
        await member.acknowledge(await member.getone())
    front.password = "changed"
    async with front:
        with pytest.raises(WrongCredentials):
            await member.getone()
    front.password = PASSWORD
    async with front, asyncio.timeout(DEADLINE_S):
        batches = {}
        while not batches:
            with contextlib.suppress(WrongCredentials):
                batches = await member.getmany(DEADLINE_MS)
        await member.close()
    assert summary(batches[queue.name, 0]) == [(1, 1)]

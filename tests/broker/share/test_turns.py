"""Each replicated partition of a session gets its turn, although its writes are the slowest."""

from contextlib import asynccontextmanager

import pytest

from minikafka.broker.log.files import StorageError
from minikafka.broker.replica.partition import Partition
from minikafka.broker.runtime.outcome import outcome
from minikafka.broker.share.partition import MIN_LATE_MS
from minikafka.protocol.api.delete_topics import DeleteTopicsRequest
from minikafka.protocol.api.share_acknowledge import ACCEPT
from minikafka.protocol.api.share_fetch import ShareFetchRequest

from ...support.waiting import until
from ..in_process import SetClock, run_stepped, serving
from .member import FEW, ONE, HeldWrites, Member, Queue, acquired

LATE_S = MIN_LATE_MS / 1000


@pytest.fixture(autouse=True)
def with_followers(monkeypatch):
    monkeypatch.setattr(Partition, "is_alone", False)


@asynccontextmanager
async def two_partitions(path):
    """Yield a queue with records, and a member whose session has both partitions, in order."""
    async with serving(path, clock=SetClock(), **FEW) as served:
        queue = await Queue.create(served, partitions=2)
        member = await queue.member("a")
        assert await member.take() == []
        for index in (0, 1):
            await queue.produce(9, index=index)
        yield queue, member


async def delivering(member: Member) -> list[int]:
    """Return the partitions with records in the next response."""
    (topic,) = (await member.client.receive(ShareFetchRequest)).responses
    return [each.partition_index for each in topic.partitions if each.acquired_records]


async def fetch_with_slow_write(queue, member, writes, loop, delay_s, *acks) -> list[int]:
    """Let the held write end `delay_s` after that of the other partition."""
    writes.resume.clear()
    count = writes.count
    member.client.send(member.fetch_request(*acks, **ONE))
    await until(lambda: writes.count > count and sum(not e.is_idle for e in queue.shares) == 1)
    loop.advance(delay_s)
    await queue.served.call(DeleteTopicsRequest(topics=[]))  # The timers that are due have run.
    writes.resume.set()
    await until(lambda: queue.shares.is_idle)
    return await delivering(member)


@pytest.mark.parametrize("slow", [0, 1])
@pytest.mark.parametrize("named", [2, 3], ids=["alone", "beside an error"])
def test_partitions_take_turns_whichever_is_confirmed_first(tmp_path, slow, named):
    async def test(loop):
        async with two_partitions(tmp_path) as (queue, member):
            writes, member.partitions = HeldWrites(queue, slow), named
            turns = [await fetch_with_slow_write(queue, member, writes, loop, 0) for _ in range(4)]
            assert turns == [[0], [1], [0], [1]]

    run_stepped(test)


def test_a_late_partition_is_passed_over_but_one_that_stays_slow_is_awaited(tmp_path):
    async def test(loop):
        async with two_partitions(tmp_path) as (queue, member):
            writes = HeldWrites(queue, 0)
            turns = [
                await fetch_with_slow_write(queue, member, writes, loop, 4 * LATE_S)
                for _ in range(4)
            ]
            assert turns == [[1], [0], [1], [0]]

    run_stepped(test)


def test_a_failed_share_coordinator_stops_only_its_own_partitions(tmp_path):
    async def test(loop):
        async with two_partitions(tmp_path) as (queue, member):
            writes = HeldWrites(queue, 0)
            member.client.send(member.fetch_request(**ONE))
            await until(lambda: writes.count)
            loop.advance(4 * LATE_S)
            assert await delivering(member) == [1]
            member.client.send(member.fetch_request(**ONE))
            assert await delivering(member) == [1]

    run_stepped(test)


def test_a_fetch_is_confirmed_while_its_acknowledgements_are_written(tmp_path):
    async def test(loop):
        async with two_partitions(tmp_path) as (queue, member):
            assert await member.take(**ONE) == [(0, 0, 1)]
            await until(lambda: queue.shares.is_idle)
            writes = HeldWrites(queue)
            member.client.send(member.fetch_request((0, 0, ACCEPT), **ONE))
            await until(lambda: writes.count == 2)
            writes.resume.set()
            assert await delivering(member) == [1]

    run_stepped(test)


def test_a_partition_that_cannot_be_read_loses_its_turn(tmp_path, monkeypatch):
    def fail(wanted):
        raise StorageError("the disk has failed")

    async def test(loop):
        async with two_partitions(tmp_path) as (queue, member):
            monkeypatch.setattr(queue.shares.find(queue.key), "acquire", fail)
            writes = HeldWrites(queue, 1)
            turns = [await fetch_with_slow_write(queue, member, writes, loop, 0) for _ in range(2)]
            assert turns == [[], [1]]

    run_stepped(test)


def test_a_partition_that_is_served_again_during_the_wait_has_records_and_no_error(tmp_path):
    """Clients ignore the records beside an error, so they would stay locked."""

    async def test(loop):
        async with two_partitions(tmp_path) as (queue, member):
            writes, returning = HeldWrites(queue, 0), queue.served.partition("jobs", 1)
            returning.suspend(True)
            member.client.send(member.fetch_request())
            await until(lambda: writes.count)
            returning.suspend(False)
            share = queue.shares.find(queue.key._replace(partition=1))
            await outcome(share.confirm)
            writes.resume.set()
            (topic,) = (await member.client.receive(ShareFetchRequest)).responses
            results = [(each.error_code, acquired(each)) for each in topic.partitions]
            assert results == [(0, [(0, 8, 1)])] * 2

    run_stepped(test)

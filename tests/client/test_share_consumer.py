"""Tests of the share consumer with a real broker; tests/compat/scenarios has more.

test_share_acknowledging.py has those of the default mode.
"""

import asyncio
import contextlib
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from minikafka import (
    AdminClient,
    DeserializationError,
    ErrorCode,
    KafkaError,
    Producer,
    ShareRecord,
    TopicPartition,
    sync,
)
from minikafka.client.share import fetcher
from minikafka.client.share.pace import Pace
from minikafka.testing.broker import Broker

from ..support.waiting import DEADLINE_MS, DEADLINE_S, block_until, until
from .shared_topic import Queue, summary, take

IMPLICIT = {"acknowledgement_mode": "implicit"}


@pytest.fixture(scope="module")
def servers(shared_broker: Broker) -> str:
    return shared_broker.bootstrap_servers


@pytest.fixture
async def queue(servers: str) -> Queue:
    """The numbers 0 to 4 in one batch."""
    queue = await Queue(servers).create()
    await queue.write(range(5))
    return queue


async def test_members_share_a_partition_and_get_only_what_they_ask_for(queue):
    async with queue.member(**IMPLICIT) as first, queue.member(**IMPLICIT) as second:
        assert summary(await take(first, 2)) == [(0, 1), (1, 1)]
        assert summary(await take(second, 2)) == [(2, 1), (3, 1)]
        assert first.assignment() == second.assignment() == {TopicPartition(queue.name, 0)}
        assert first.lock_timeout_ms == 30_000
        assert await first.commit() == await second.commit() == {}
    assert await queue.rest() == [(4, 1)]


async def test_a_fast_loop_gathers_its_implicit_acceptances(queue, monkeypatch):
    monkeypatch.setattr(fetcher, "ACCEPT_EVERY_MS", DEADLINE_MS)
    monkeypatch.setattr(Pace, "count", lambda *_: 5)
    sent, send = [], fetcher.ShareFetcher._send_acknowledgement
    monkeypatch.setattr(
        fetcher.ShareFetcher, "_send_acknowledgement", lambda *a: sent.append(a) or send(*a)
    )
    async with queue.member(**IMPLICIT) as member:
        for _ in range(4):
            record = await member.getone()
            await asyncio.sleep(0)
            await until(lambda: not any(leader.acknowledging for _, leader, *_ in sent))
        assert len(sent) == 1
        await member.acknowledge(record)  # A caller that waits takes the gathered ones along.
        assert len(sent) == 2
    assert await queue.rest() == [(4, 2)]


async def test_a_record_of_a_deleted_topic_does_not_accept_its_successor(queue):
    async with queue.member(acknowledgement_mode="explicit") as member:
        (old,) = await take(member, 1)
        async with AdminClient(bootstrap_servers=queue.servers) as admin:
            await admin.delete_topics([queue.name])
        await (await queue.create()).write(range(7, 8))
        (new,) = await take(member, 1)
        with pytest.raises(KafkaError):
            await member.acknowledge(old)
        assert (new.offset, member.holds(new)) == (old.offset, True)
    assert await queue.rest() == [(7, 2)]


async def test_records_are_acknowledged_one_by_one_in_any_order(queue):
    async with queue.member(acknowledgement_mode="explicit") as member:
        records = await take(member, 2) + await take(member, 3)
        await member.acknowledge(records[4])
        member.acknowledge(records[3], "renew")
        member.acknowledge(records[2], "reject")
        member.acknowledge(records[1], "release")
        member.acknowledge(records[0], "renew")
        member.acknowledge(records[0])
        assert await member.commit() == {}
        assert [member.holds(each) for each in records] == [False, False, False, True, False]
    assert await queue.rest() == [(1, 2), (3, 2)]


async def test_a_second_acknowledgement_fails_alone(queue):
    async with queue.member() as member:
        first, second = await take(member, 2)
        results = [member.acknowledge(each) for each in (first, first, second)]
        errors = await asyncio.gather(*results, return_exceptions=True)
        assert [each and each.code for each in errors] == [
            None,
            ErrorCode.INVALID_RECORD_STATE,
            None,
        ]
        assert await member.commit() == {(queue.name, 0): errors[1]}
        assert await member.commit() == {}


@pytest.mark.parametrize("is_caught_inside", [False, True])
async def test_a_record_whose_processing_raises_is_delivered_again(queue, is_caught_inside):
    async def process(member):
        async for record in member:
            _ = 1 / (int(record.value) - 2)

    if is_caught_inside:
        async with queue.member(max_poll_records=1, **IMPLICIT) as member:
            with pytest.raises(ZeroDivisionError):
                await process(member)
    else:
        with pytest.raises(ZeroDivisionError):
            async with queue.member(max_poll_records=1, **IMPLICIT) as member:
                await process(member)
    assert await queue.rest() == [(2, 2), (3, 1), (4, 1)]


async def test_a_task_that_only_makes_the_call_has_not_processed_its_record(queue):
    with contextlib.suppress(LookupError):
        async with queue.member(acquire_mode="batch_optimized", **IMPLICIT) as member:
            await asyncio.create_task(member.getone())  # A task of its own, which then ends.
            await asyncio.gather(member.getone(), member.getmany(DEADLINE_MS, 1))
            raise LookupError
    assert await queue.rest() == [(1, 2), (2, 2), (3, 2), (4, 2)]


async def test_a_task_that_ends_in_any_way_has_not_confirmed_its_record(queue):
    async def process(member, end):
        record = await member.getone()
        taken.append(record)
        await end

    taken: list[ShareRecord] = []
    ends = [asyncio.Future() for _ in range(4)]
    async with queue.member(max_poll_records=1, **IMPLICIT) as member:
        workers = []
        for end in ends:
            workers.append(asyncio.create_task(process(member, end)))
            await until(lambda: len(taken) == len(workers))
        ends[0].set_result(None)
        ends[1].set_exception(ZeroDivisionError())
        workers[2].cancel()
        await asyncio.wait(workers[:3])
    workers[3].cancel()
    assert await queue.rest() == [(0, 2), (1, 2), (2, 2), (3, 2), (4, 1)]


async def test_records_that_were_fetched_and_not_handed_out_are_released(queue):
    async with queue.member(acquire_mode="batch_optimized", **IMPLICIT) as member:
        assert summary(await take(member, 2)) == [(0, 1), (1, 1)]
        await member.commit()
    assert await queue.rest() == [(2, 2), (3, 2), (4, 2)]


async def test_markers_are_skipped_and_compressed_batches_of_all_partitions_are_read(servers):
    queue = await Queue(servers).create(2)
    async with Producer(bootstrap_servers=servers, transactional_id=queue.name) as producer:
        for number in range(3):
            async with producer.transaction():
                await producer.send(queue.name, b"%d" % number, partition=0)
    await queue.write(range(3, 600), partition=1, compression_type="gzip")
    async with queue.member(value_deserializer=int, **IMPLICIT) as member:
        records = [await member.getone() for _ in range(600)]
        assert await member.commit() == {}
    assert summary(records) == [(number, 1) for number in range(600)]
    assert await queue.rest() == []


async def test_a_record_that_cannot_be_deserialized_ends_at_the_delivery_limit(servers):
    queue = await Queue(servers).create(delivery_count_limit=2)
    await queue.write(range(3))
    results = []
    async with queue.member(
        value_deserializer=lambda data: 2 // (int(data) - 1), **IMPLICIT
    ) as member:
        while len(results) < 4:
            try:
                results.append((await member.getone()).value)
            except KafkaError as error:
                results.append((error.code, type(error.__cause__)))
    assert results.count((ErrorCode.INVALID_RECORD, ZeroDivisionError)) == 2
    assert {-2, 2} < set(results)
    assert await queue.rest() == []


def test_each_thread_of_a_blocking_member_acknowledges_its_own_records(servers):
    queue = asyncio.run(Queue(servers).create())
    asyncio.run(queue.write(range(5)))
    with (
        ThreadPoolExecutor(1) as other,
        queue.member(sync.ShareConsumer, max_poll_records=1, **IMPLICIT) as member,
    ):
        assert other.submit(member.getone).result().offset == 0
        (rejected,) = member.getmany(DEADLINE_MS)[queue.name, 0]
        member.acknowledge(rejected, "reject")
        for record in member:
            if record.offset == 3:
                break
    assert asyncio.run(queue.rest()) == [(0, 2), (3, 2), (4, 1)]


@pytest.mark.parametrize(
    ("last_line", "first_left"), [("member.commit()", 1), ("", 0), ("raise SystemExit", 0)]
)
async def test_a_program_that_never_closes_accepts_only_if_it_commits(queue, last_line, first_left):
    options = f"group_id={queue.name!r}, bootstrap_servers={queue.servers!r}"
    program = (
        "from minikafka.sync import ShareConsumer\n"
        f"member = ShareConsumer({queue.name!r}, {options}, **{IMPLICIT}).start()\n"
        f"print(member.getone().offset)\n{last_line}"
    )
    command = [sys.executable, "-c", program]
    done = await asyncio.to_thread(subprocess.run, command, capture_output=True, timeout=DEADLINE_S)
    assert done.stdout == b"0\n"
    assert done.stderr.count(b"\n") == done.stderr.count(b"call commit()") == 1 - first_left
    assert [number for number, _ in await queue.rest()] == list(range(first_left, 5))


@pytest.mark.parametrize("read", ["getone", "getmany"])
@pytest.mark.parametrize("error", [KeyboardInterrupt, ValueError])
def test_a_blocking_deserializer_that_raises_accepts_no_record(servers, read, error):
    def deserialize(data: bytes) -> int:
        threads.append(threading.current_thread())
        if len(threads) == 2:
            raise error
        return int(data)

    def take_some() -> list[ShareRecord]:
        if read == "getone":
            return [member.getone()]
        return [each for records in member.getmany(100, 3).values() for each in records]

    def has_taken_all() -> bool:
        try:
            records.extend(take_some())
        except (KeyboardInterrupt, DeserializationError) as caught:
            errors.append(caught)
        return len(records) >= 5

    queue, threads, records, errors = asyncio.run(Queue(servers).create()), [], [], []
    asyncio.run(queue.write(range(5)))
    with queue.member(sync.ShareConsumer, value_deserializer=deserialize, **IMPLICIT) as member:
        block_until(has_taken_all)
        member.acknowledge(records[-1], "reject")
        assert member.commit() == {}
    assert sorted(each.value for each in records) == list(range(5))
    assert [each.delivery_count for each in records if each.value == 1] == [2]
    assert set(threads) == {threading.current_thread()}
    assert len(errors) == 1
    assert error is KeyboardInterrupt or errors[0].record.value == b"1"

"""ShareFetch and ShareAcknowledge on one node: sessions, acquisition, waiting, and the log."""

import logging
from dataclasses import replace

import pytest

from minikafka import Acl
from minikafka.broker.log.scan import Gaps
from minikafka.broker.share import request as share_request
from minikafka.broker.share.partition import OVERTIME_MS
from minikafka.broker.share.persister import Persister
from minikafka.broker.share.window import ShareCounters
from minikafka.protocol.api.delete_records import (
    DeleteRecordsRequest,
    DeleteRecordsRequestPartition,
    DeleteRecordsRequestTopic,
)
from minikafka.protocol.api.delete_topics import DeleteTopicsRequest
from minikafka.protocol.api.share_acknowledge import ACCEPT, REJECT, RELEASE, RENEW
from minikafka.protocol.api.share_fetch import RECORD_LIMIT, ShareFetchRequestForgottenTopic
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.records import assign_offset, read_header

from ...support.parts import parts_of
from ...support.waiting import until
from ..handlers.other_brokers import change
from ..handlers.with_acls import with_acls
from ..in_process import (
    LONG_WAIT_MS,
    SetClock,
    as_after_kill,
    batch_of,
    produce_request,
    records_of,
    run_stepped,
    serving,
)
from ..transaction.raw_producer import PRODUCER, RawProducer
from .member import FEW, GROUP, ONE, HeldWrites, Member, Queue, acquired

NONE = ErrorCode.NONE
RENEWING = {"is_renew_ack": True, "min_bytes": 0, "max_bytes": 0, "max_records": 0}


async def delete_records(served, offset):
    partition = DeleteRecordsRequestPartition(partition_index=0, offset=offset)
    topic = DeleteRecordsRequestTopic(name="jobs", partitions=[partition])
    await served.call(DeleteRecordsRequest(topics=[topic], timeout_ms=LONG_WAIT_MS))


async def test_members_share_the_batches_of_a_partition(queue, caplog):
    caplog.set_level(logging.INFO, "minikafka.share")
    await queue.produce(3, 3, 3, 3)
    a, b = await queue.member("a"), await queue.member("b")
    first = await a.fetch(max_records=4)
    assert acquired(first) == [(0, 5, 1)]
    assert [each.offset for each in records_of(first)] == [*range(6)]
    assert await b.take(max_records=4, share_acquire_mode=RECORD_LIMIT) == [(6, 9, 1)]
    assert await b.ack((0, 0, ACCEPT)) is ErrorCode.INVALID_RECORD_STATE
    acks = (0, 2, ACCEPT), (3, 5, REJECT, RELEASE, ACCEPT)
    assert await a.take(*acks) == [(4, 4, 2), (10, 11, 1)]
    assert await b.take((6, 9, RELEASE), max_bytes=1) == [(6, 8, 2)]
    assert (await queue.stored())[2:] == (4, 1)
    counters = ShareCounters(acquired=16, accepted=4, released=5, rejected=1, given_up=1)
    assert queue.shares.counters == {queue.key: counters}
    assert [each.args[1] for each in caplog.records][1:] == ["offset 3", "offset 4"]


@pytest.mark.parametrize("limit", ["max_bytes", "max_records"])
async def test_a_fetch_with_a_limit_of_0_only_acknowledges(queue, limit):
    await queue.produce(1, 1)
    a = await queue.member("a")
    assert await a.take(**ONE) == [(0, 0, 1)]
    assert await a.take((0, 0, ACCEPT), max_wait_ms=LONG_WAIT_MS, **{limit: 0}) == []
    assert (await queue.stored()).start_offset == 1
    assert await (await queue.member("b")).take() == [(1, 1, 1)]


async def test_a_session_counts_its_requests(queue):
    async def error(request):
        return (await a.client.call(request)).error_code

    a = await queue.member("a")
    assert await error(a.fetch_request(share_session_epoch=1)) == ErrorCode.SHARE_SESSION_NOT_FOUND
    assert await a.ack(share_session_epoch=-1) is ErrorCode.SHARE_SESSION_NOT_FOUND
    assert await a.ack(share_session_epoch=0) is ErrorCode.INVALID_SHARE_SESSION_EPOCH
    for options in ({"member_id": None}, {"group_id": ""}, {"share_acquire_mode": 2}):
        request = a.fetch_request(share_session_epoch=0, **options)
        assert await error(request) == ErrorCode.INVALID_REQUEST
    request = a.fetch_request((0, 0, ACCEPT), share_session_epoch=0)
    assert await error(request) == ErrorCode.INVALID_REQUEST
    await queue.produce(1)
    for expected in ([(0, 0, 1)], []):
        a.epoch = 0
        assert await a.take() == expected
    assert await a.ack(share_session_epoch=2) is ErrorCode.INVALID_SHARE_SESSION_EPOCH
    assert await a.ack((0, 0, ACCEPT), share_session_epoch=1) is NONE


async def test_the_end_of_a_session_releases_its_records_and_makes_room(queue):
    await queue.produce(2, 2)
    a, b, c, d = [await queue.member(name) for name in "abcd"]
    assert await a.take(max_records=1) == [(0, 1, 1)]
    assert await b.take() == [(2, 3, 1)]
    await queue.wait(c)
    refused = await d.client.call(d.fetch_request())
    assert refused.error_code == ErrorCode.SHARE_SESSION_LIMIT_REACHED
    assert await a.ack((0, 0, ACCEPT), share_session_epoch=-1) is NONE
    assert acquired(await c.fetched()) == [(1, 1, 2)]
    d.epoch = 0
    await queue.wait(d)
    b.client.abort()
    assert acquired(await d.fetched()) == [(2, 3, 2)]
    assert await c.take((1, 1, ACCEPT), share_session_epoch=-1) == []
    d.client.abort()
    await until(lambda: not list(queue.shares))
    assert await (await queue.member("e")).take() == [(2, 3, 3)]


async def test_a_session_moves_to_the_connection_of_its_last_request(queue):
    a = await queue.member("a")
    await queue.wait(a)
    old, a.client = a.client, await queue.served.connect()
    assert await a.take() == []
    assert acquired(await Member(old, "a", queue.topic_id).fetched()) == []
    connections = parts_of(queue.served.node).server._connections
    count = len(connections)
    old.abort()
    await until(lambda: len(connections) < count)
    await queue.produce(1)
    assert await a.take() == [(0, 0, 1)]


async def test_waiting_members_get_records_in_turn(queue):
    members = [await queue.member(name) for name in "abc"]
    for each in members:
        await queue.wait(each, **ONE)
    await queue.produce(2)
    assert [acquired(await each.fetched()) for each in members[:2]] == [[(0, 0, 1)], [(1, 1, 1)]]
    assert await members[0].take((0, 0, RELEASE)) == []
    assert acquired(await members[2].fetched()) == [(0, 0, 2)]


async def test_a_fetch_waits_for_room_in_the_window_and_for_min_bytes(queue):
    await queue.configure(share_partition_max_record_locks=100)
    await queue.produce(100, 1)
    a, b = await queue.member("a"), await queue.member("b")
    assert await a.take() == [(0, 99, 1)]
    assert await a.ack((1, 99, ACCEPT)) is NONE
    await queue.wait(b, min_bytes=200)
    assert await a.ack((0, 0, ACCEPT)) is NONE
    await queue.produce(1, 1)
    assert acquired(await b.fetched()) == [(100, 102, 1)]
    await queue.produce(1)
    assert await b.take(min_bytes=200, max_wait_ms=1) == [(103, 103, 1)]


async def test_a_session_takes_its_partitions_in_turn_and_forgets_them(served):
    async def served_partitions(**options):
        response = await a.client.call(a.fetch_request(**options))
        return [each.partition_index for topic in response.responses for each in topic.partitions]

    queue = await Queue.create(served, partitions=2)
    a = await queue.member("a")
    assert await served_partitions() == [0, 1]
    for index in (0, 1):
        await queue.produce(4, index=index)
    assert [await served_partitions(topics=[], **ONE) for _ in range(3)] == [[0], [1], [0]]
    forgotten = [ShareFetchRequestForgottenTopic(topic_id=queue.topic_id, partitions=[0])]
    assert await served_partitions(topics=[], forgotten_topics_data=forgotten) == [1]


def test_a_lock_expires_unless_it_is_renewed(tmp_path):
    async def test(loop):
        async with serving(tmp_path, clock=SetClock(), **FEW) as served:
            queue = await Queue.create(served)
            await queue.produce(3)
            a, b = await queue.member("a"), await queue.member("b")
            assert await a.take() == [(0, 2, 1)]
            await queue.wait(b)
            loop.advance(15)
            assert await a.ack((0, 0, RENEW)) is ErrorCode.INVALID_REQUEST
            refused = await a.client.call(a.fetch_request(is_renew_ack=True))
            assert refused.error_code == ErrorCode.INVALID_REQUEST
            a.epoch -= 1
            assert await a.take((0, 0, RENEW), **RENEWING) == []
            assert await a.ack((1, 1, RENEW), is_renew_ack=True) is NONE
            loop.advance(15)
            assert acquired(await b.fetched()) == [(2, 2, 2)]
            assert await a.ack((2, 2, ACCEPT)) is ErrorCode.INVALID_RECORD_STATE
            loop.advance(15)
            assert await b.take(max_wait_ms=LONG_WAIT_MS) == [(0, 1, 2)]

    run_stepped(test)


@pytest.mark.parametrize(
    ("reset", "start"), [("earliest", 1), ("latest", 4), ("by_duration:PT1S", 3)]
)
async def test_a_new_group_starts_where_its_config_says(served, reset, start):
    queue = await Queue.create(served, start_offset=-1)
    await queue.produce(3)
    parts_of(served.node).clock.advance(2000)
    now_ms = parts_of(served.node).clock.now_ms()
    await served.produce("jobs", batch_of(b"new", timestamps=(now_ms,)))
    await delete_records(served, 1)
    await queue.configure(share_auto_offset_reset=reset)
    assert await (await queue.member("a")).take() == [(start, 3, 1)] * (start < 4)
    assert (await queue.stored()).start_offset == start


@pytest.mark.parametrize(
    ("isolation", "while_open", "after_commit"),
    [
        ("read_committed", [(2, 2, 1)], [(4, 6, 1)]),
        ("read_uncommitted", [(0, 2, 1), (4, 6, 1)], []),
    ],
)
async def test_the_broker_filters_transactions(
    queue, slow_disk, isolation, while_open, after_commit
):
    async def send():
        ids = producer.producer_id, producer.epoch, 0
        batch = batch_of(b"a", b"b", producer=ids, transactional=True)
        request = replace(produce_request("jobs", batch), transactional_id=PRODUCER)
        await queue.served.call(request, 12)
        await queue.produce(1)

    await queue.configure(share_isolation_level=isolation)
    producer, a = await RawProducer.of(queue.served), await queue.member("a")
    await producer.initialize()
    await send()
    assert await producer.end(commit=False) is NONE
    await send()
    assert await a.take() == while_open
    assert await producer.end() is NONE
    await until(lambda: queue.served.partition("jobs").last_stable_offset == 8)
    assert await a.take() == after_commit
    assert (
        await a.take(*[(first, last, ACCEPT) for first, last, _ in while_open + after_commit]) == []
    )
    assert (await queue.stored()).start_offset == 8


async def test_gaps_and_deleted_records_do_not_stop_a_group(queue):
    partition = queue.served.partition("jobs")
    partition.storage.allow_gaps(partition, Gaps(9000, 0))
    for offset in (5000, 9000):  # As compaction leaves a log.
        batch = batch_of(b"a", b"b")
        assign_offset(batch, offset, partition.leader_epoch)
        partition.log.stage(memoryview(batch), read_header(batch))
    await queue.produce(2)
    a, b = await queue.member("a"), await queue.member("b")
    assert await a.take() == [(5000, 5001, 1)]
    await queue.wait(b)
    await delete_records(queue.served, 9001)
    assert acquired(await b.fetched()) == [(9001, 9003, 1)]
    assert await a.ack((5000, 5001, RELEASE)) is NONE
    assert (await queue.stored()).start_offset == 9001


async def test_acknowledgements_are_confirmed_by_one_shared_write(queue, tmp_path):
    await queue.produce(4)
    members = [await queue.member(name) for name in "abc"]
    for offset, each in enumerate(members):
        assert await each.take(**ONE) == [(offset, offset, 1)]
    writes, counters = HeldWrites(queue), queue.shares.counters[queue.key]
    for offset, each in enumerate(members):
        each.client.send(each.ack_request((offset, offset, ACCEPT)))
        await until(lambda: counters.accepted > offset and writes.count)  # noqa: B023
    assert await members[0].client.is_silent(
        await queue.served.connect(), DeleteTopicsRequest(topics=[])
    )
    writes.resume.set()
    assert [await each.acknowledged() for each in members] == [NONE] * 3
    assert writes.count == 2
    async with serving(as_after_kill(tmp_path / "node"), clock=SetClock()) as restarted:
        a = await Queue(restarted, queue.topic_id).member("a")
        assert await a.take() == [(3, 3, 1)]


@pytest.mark.parametrize("was_slow", [False, True])
def test_a_fetch_waits_longer_if_the_last_write_of_one_partition_was_slow(tmp_path, was_slow):
    async def test(loop):
        async with serving(tmp_path, clock=SetClock(), **FEW) as served:
            queue = await Queue.create(served, partitions=2)
            await queue.produce(2)
            a, b = await queue.member("a"), await queue.member("b")
            assert await a.take(**ONE) == [(0, 0, 1)]
            await queue.stored()
            writes, share = HeldWrites(queue), queue.shares.find(queue.key)
            a.client.send(a.ack_request((0, 0, ACCEPT)))
            await until(lambda: writes.count)
            loop.advance(0.6 * OVERTIME_MS / 1000 * was_slow)
            writes.resume.set()
            assert await a.acknowledged() is NONE
            writes.resume.clear()
            b.client.send(b.fetch_request())
            await until(lambda: share.waiting)
            loop.advance(OVERTIME_MS / 1000 + 0.1)
            await served.call(DeleteTopicsRequest(topics=[]))  # The timers that are due have run.
            writes.resume.set()
            assert acquired(await b.fetched()) == [(1, 1, 1)] * was_slow

    run_stepped(test)


async def test_a_write_with_an_unknown_result_confirms_nothing(queue, monkeypatch):
    async def lost(*_):
        return ErrorCode.COORDINATOR_NOT_AVAILABLE

    await queue.produce(2)
    a = await queue.member("a")
    assert await a.take() == [(0, 1, 1)]
    with monkeypatch.context() as patch:
        patch.setattr(queue.shares._host.persister, "write", lost)
        assert await a.ack((0, 0, ACCEPT)) is ErrorCode.REQUEST_TIMED_OUT
    assert await a.take() == [(0, 1, 1)]
    writes = HeldWrites(queue)
    with monkeypatch.context() as patch:
        patch.setattr(share_request, "CONFIRM_TIMEOUT_MS", 1)
        assert await a.ack((0, 0, ACCEPT)) is ErrorCode.REQUEST_TIMED_OUT
        assert await a.ack((0, 0, ACCEPT)) is ErrorCode.REQUEST_TIMED_OUT
    writes.resume.set()
    assert await a.ack((0, 0, ACCEPT)) is NONE


async def test_a_new_session_notices_that_the_offsets_were_reset_or_deleted(queue):
    await queue.produce(2)
    lingering, b, c = [await queue.member(name) for name in "abc"]
    assert await lingering.take() == [(0, 1, 1)]
    assert await lingering.ack((0, 1, ACCEPT)) is NONE
    assert await queue.states.reset(queue.key, 1) is NONE
    assert await b.take() == [(1, 1, 1)]
    assert await queue.states.delete(queue.key) is NONE
    assert (await c.fetch()).error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION


async def test_a_group_beyond_the_end_of_the_log_skips_no_new_record(served):
    queue = await Queue.create(served, start_offset=10)
    await queue.produce(2)
    a = await queue.member("a")
    await queue.wait(a)
    await queue.produce(1)
    assert acquired(await a.fetched()) == [(2, 2, 1)]


async def test_a_group_gets_the_records_that_replace_those_lost_in_an_unclean_election(queue):
    await queue.produce(1, 1, 1)
    a, partition = await queue.member("a"), queue.served.partition("jobs")
    assert await a.take() == [(0, 2, 1)]
    assert await a.ack((0, 2, ACCEPT)) is NONE
    partition.log.truncate_to(1)
    partition.high_watermark = 1
    change(queue.served, "jobs", leader=partition.leader_id)
    await queue.produce(4)
    partition.elections.lossy_epoch = partition.leader_epoch
    partition.replicas += (2,)  # A sole replica would check the state in any case.
    assert await a.take() == [(1, 4, 1)]


@pytest.mark.parametrize("reset_fails", [False, True])
@pytest.mark.parametrize("accepted", [(0, 2), (1, 2)], ids=["start offset", "batch"])
async def test_a_group_gets_the_records_that_replace_those_lost_in_a_power_failure(
    queue, tmp_path, monkeypatch, accepted, reset_fails
):
    """With `--flush os`, the disk may have the group's state, and lack the records in it."""

    async def fail_once(*_):
        monkeypatch.undo()
        return ErrorCode.COORDINATOR_NOT_AVAILABLE

    await queue.produce(3)
    a = await queue.member("a")
    assert await a.take() == [(0, 2, 1)]
    assert await a.ack((*accepted, ACCEPT)) is NONE
    data_dir = as_after_kill(tmp_path / "node")
    [segment] = data_dir.glob("jobs-0/*.log")
    segment.write_bytes(b"")
    for file in ("last-run", "recovery-point-offset-checkpoint", "replication-offset-checkpoint"):
        (data_dir / file).unlink(missing_ok=True)
    async with serving(data_dir, clock=SetClock()) as restarted:
        queue = Queue(restarted, queue.topic_id)
        await queue.produce(4)
        if reset_fails:
            monkeypatch.setattr(Persister, "reset", fail_once)
        assert await (await queue.member("b")).take() == [(0, 3, 1)]


async def test_the_deletion_of_the_topic_ends_waiting_fetches_and_the_state(queue):
    a = await queue.member("a")
    await queue.wait(a)
    await queue.served.call(DeleteTopicsRequest(topic_names=["jobs"], timeout_ms=LONG_WAIT_MS), 5)
    result = await a.fetched()
    assert (result.error_code, result.current_leader.leader_id) == (ErrorCode.UNKNOWN_TOPIC_ID, -1)
    assert list(queue.shares) == []


async def test_clear_drops_sessions_and_locks(queue):
    await queue.produce(1)
    a, b = await queue.member("a"), await queue.member("b")
    assert await a.take() == [(0, 0, 1)]
    await queue.wait(b)
    await queue.shares.clear()
    assert acquired(await b.fetched()) == []
    assert await a.ack((0, 0, ACCEPT)) is ErrorCode.SHARE_SESSION_NOT_FOUND
    assert await (await queue.member("c")).take() == [(0, 0, 1)]


async def test_a_waiting_fetch_loses_its_permission(tmp_path):
    async with with_acls(tmp_path, clock=SetClock(), **FEW) as node:
        queue = await Queue.create(node.served)
        of_group = Acl("User:a", "read", "group", GROUP)
        await node.set_acls(of_group, Acl("User:a", "read", "topic", "jobs"))
        a = Member(await node.connect("User:a"), "a", queue.topic_id)
        await queue.wait(a)
        await node.set_acls(of_group)
        await queue.produce(1)
        result = await a.fetched()
        assert (result.error_code, acquired(result)) == (ErrorCode.TOPIC_AUTHORIZATION_FAILED, [])
        assert await a.ack((0, 0, ACCEPT)) is ErrorCode.TOPIC_AUTHORIZATION_FAILED

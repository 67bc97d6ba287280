"""When the start of a group is committed, and when a missing commit is reported."""

import asyncio
from unittest.mock import AsyncMock

import pytest

from minikafka import (
    Consumer,
    ErrorCode,
    KafkaError,
    NoOffset,
    RebalanceListener,
    TopicPartition,
    Worker,
)
from minikafka.client.consume import start_commits
from minikafka.client.consume.commits import Commits
from minikafka.client.group.offsets import Commit
from minikafka.client.record import OffsetAndMetadata

from ...support.waiting import DEADLINE_MS, until
from ...transport.scripted_broker import SILENCE
from ..scripted_group import JOIN_GROUP, OFFSET_COMMIT, OFFSET_FETCH, member_at, take
from .simulated_group import KINDS, Member, SimulatedGroup

T0, T1 = TopicPartition("t", 0), TopicPartition("t", 1)
MANUAL = {"auto_offset_reset": "latest"}
AUTOMATIC = {**MANUAL, "enable_auto_commit": True, "auto_commit_interval_ms": 10 * DEADLINE_MS}


@pytest.fixture(params=["classic", "consumer"])
def group_protocol(request) -> str:
    return request.param


def warnings(caplog) -> list[str]:
    return [each.message for each in caplog.records if each.name == start_commits.log.name]


async def read_new_record(group, consumer) -> None:
    group.values += 1
    assert await take(consumer, 1) == [group.values - 1]


async def poll_until(consumer, condition) -> None:
    async with asyncio.timeout(DEADLINE_MS / 1000):
        while not condition():
            assert not await consumer.getmany(5)


@pytest.mark.parametrize("refusals", [0, 5])
async def test_the_start_is_committed_before_the_first_record(scripted, group, caplog, refusals):
    group.commit_codes += [ErrorCode.REBALANCE_IN_PROGRESS] * refusals
    async with member_at(scripted, **AUTOMATIC) as consumer:
        await read_new_record(group, consumer)
        assert group.commits == [{T0: 10}]
        await read_new_record(group, consumer)
        assert group.commits == [{T0: 10}]
    assert not warnings(caplog)


async def test_a_start_by_duration_is_committed(scripted, group):
    async with member_at(scripted, **AUTOMATIC | {"auto_offset_reset": "by_duration:PT1H"}) as each:
        await poll_until(each, lambda: group.commits == [{T0: 10}])


@pytest.mark.parametrize(("reset", "committed"), [("earliest", {}), ("latest", {T0: 0})])
@pytest.mark.parametrize("options", [MANUAL, AUTOMATIC])
async def test_a_fixed_start_needs_no_commit(scripted, group, caplog, options, reset, committed):
    group.committed |= committed
    async with member_at(scripted, **options | {"auto_offset_reset": reset}) as consumer:
        assert await take(consumer, 1) == [0]
        assert not group.commits
    assert not warnings(caplog)


async def test_a_refused_commit_is_only_logged(scripted, group, caplog):
    group.commit_codes.append(ErrorCode.GROUP_AUTHORIZATION_FAILED)
    async with member_at(scripted, **AUTOMATIC) as consumer:
        await read_new_record(group, consumer)
        assert not group.commits
    assert len(warnings(caplog)) == 1


async def test_the_wait_for_the_commit_is_bounded(scripted, group, caplog, monkeypatch):
    monkeypatch.setattr(start_commits, "START_COMMIT_MS", 50)
    group.commit_codes += [ErrorCode.REBALANCE_IN_PROGRESS] * 100_000
    async with member_at(scripted, **AUTOMATIC) as consumer:
        await read_new_record(group, consumer)
        group.commit_codes.clear()
    assert len(warnings(caplog)) == 1


async def test_a_listener_finds_no_commit_and_chooses_the_start(scripted, group):
    class Listener(RebalanceListener):
        async def on_partitions_assigned(self, assigned):
            await consumer.position(T0)
            assert [await consumer.committed(T0) for _ in range(3)] == [None] * 3
            consumer.seek(T0, 4)

    consumer = member_at(scripted, **AUTOMATIC)
    consumer.subscribe(["t"], listener=Listener())
    async with consumer:
        assert await take(consumer, 1) == [4]
        assert group.commits == [{T0: 4}]


@pytest.mark.parametrize("own", [None, 3])
async def test_after_assign_the_program_comes_first(scripted, group, own):
    consumer = Consumer(bootstrap_servers=scripted.bootstrap_servers, group_id="g", **AUTOMATIC)
    consumer.assign([T0])
    async with consumer:
        await consumer.position(T0)
        assert [await consumer.committed(T0) for _ in range(3)] == [None] * 3
        if own:
            await consumer.commit({T0: own})
        await read_new_record(group, consumer)
        assert group.commits == [{T0: own or 10}]


@pytest.mark.parametrize("then", ["works", "closes", "rebalances"])
async def test_a_start_that_is_found_late_is_committed(scripted, group, monkeypatch, then):
    monkeypatch.setattr(start_commits, "LOOKUP_MS", DEADLINE_MS)
    may_respond = asyncio.Event()

    async def fetch_offsets(request):
        await may_respond.wait()
        return group.fetch_offsets(request)

    scripted.handlers[OFFSET_FETCH] = fetch_offsets
    async with member_at(scripted, **AUTOMATIC) as consumer:
        await poll_until(consumer, consumer.assignment)
        await consumer.getmany(5)
        asyncio.get_running_loop().call_later(0.05, may_respond.set)
        if then == "works":
            await until(lambda: group.commits)
        elif then == "rebalances":
            consumer.subscribe(["other"])
            await poll_until(consumer, lambda: T0 not in consumer.assignment())
        else:
            await consumer.close()
        assert group.commits[0] == {T0: 10}


@pytest.mark.parametrize("group_protocol", ["classic"])
@pytest.mark.parametrize("earlier", [{}, {T1: 7}])
async def test_a_leader_assigns_an_added_partition_when_it_has_an_offset(
    cluster, scripted, group, earlier
):
    async with member_at(scripted, **AUTOMATIC) as consumer:
        await read_new_record(group, consumer)
        await consumer.commit()
        group.committed |= earlier
        group.commit_codes += [ErrorCode.REBALANCE_IN_PROGRESS] * 10
        at_join = []

        def join(request):
            at_join.append(group.committed.get(T1))
            return group.join(request)

        scripted.handlers[JOIN_GROUP] = join
        cluster.leaders[1] = 1
        consumer._feed.request_refresh()
        assert await take(consumer, 1) == at_join == [earlier.get(T1, 0)]


@pytest.mark.parametrize("group_protocol", ["consumer"])
@pytest.mark.parametrize("options", [AUTOMATIC, MANUAL])
async def test_an_old_partition_that_is_taken_over_starts_at_its_end(
    cluster, scripted, group, options
):
    class Listener(RebalanceListener):
        def on_partitions_assigned(self, assigned):
            consumer.pause(*assigned - {T0})

    cluster.leaders[1], group.withdrawn = 1, {1}
    consumer = member_at(scripted, **options)
    consumer.subscribe(["t"], listener=Listener())
    async with consumer:
        await read_new_record(group, consumer)
        group.withdrawn = set()
        await poll_until(consumer, lambda: T1 in consumer.positions())
        assert consumer.positions()[T1] == 11


async def test_an_added_partition_has_no_start_without_a_reset_policy(cluster, scripted, group):
    group.committed[T0] = 10
    async with member_at(scripted, **AUTOMATIC | {"auto_offset_reset": "none"}) as consumer:
        await read_new_record(group, consumer)
        cluster.leaders[1] = 1
        consumer._feed.request_refresh()
        with pytest.raises(NoOffset):
            await take(consumer, 1)


async def test_a_later_subscription_does_not_trust_old_metadata(cluster, scripted, group):
    async with member_at(scripted, **MANUAL) as consumer:
        await consumer.unsubscribe()
        cluster.leaders[1] = 1
        consumer.subscribe(["t"])
        await poll_until(consumer, lambda: T1 in consumer.positions())
        assert consumer.positions()[T1] == 10


@pytest.mark.parametrize("way", [None, "commit", "transaction", "seek", "early seek", "unknown"])
async def test_a_program_is_warned_only_of_a_missing_commit(
    scripted, group, caplog, monkeypatch, way
):
    async with member_at(scripted, **MANUAL) as consumer:
        if way == "early seek":
            await consumer.seek_to_end()
        await read_new_record(group, consumer)
        assert not scripted.requests_of(OFFSET_COMMIT)
        if way == "commit":
            await consumer.commit()
        elif way == "transaction":
            group.committed[T0] = 11
        elif way == "seek":
            consumer.seek(T0, 2)
        elif way == "unknown":
            monkeypatch.setattr(start_commits, "LOOKUP_MS", 20)
            scripted.handlers[OFFSET_FETCH] = lambda _: SILENCE
    assert ["t-0" in each for each in warnings(caplog)] == ([] if way else [True])


async def test_lost_partitions_are_reported_once(scripted, group, caplog):
    async with member_at(scripted, **MANUAL) as consumer:
        await read_new_record(group, consumer)
        await group.expel(consumer)
        await poll_until(consumer, lambda: warnings(caplog) and consumer.positions() == {T0: 11})
    assert len(warnings(caplog)) == 1


class CommittingMember(Member):
    """Follows the advice of the warning."""

    async def on_partitions_assigned(self, assigned):
        await self.consumer.commit({each: await self.consumer.position(each) for each in assigned})


@pytest.mark.slow
@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize(("program", "count"), [(Member, 1), (CommittingMember, 0)])
def test_a_second_member_joins_before_the_first_commit(caplog, kind, program, count):
    async def story(group):
        for _ in range(2):
            await group.until(program(group, enable_auto_commit=False).consumer.positions)

    SimulatedGroup(kind).run(story)
    assert len(warnings(caplog)) == count


@pytest.mark.slow
@pytest.mark.parametrize("exactly_once", [False, True])
def test_a_worker_commits_each_start_before_it_calls_the_handler(monkeypatch, exactly_once):
    outside_transactions = []

    def note(commits, commit, *more, request=Commits._request):
        outside_transactions.append(commit)
        return request(commits, commit, *more)

    async def story(group):
        async def handle(record):
            assert await consumer.committed(("t", record.partition)) is not None
            group.processed.append((("t", record.partition), record.offset))

        consumer = group.consumer(isolation_level="read_committed")
        options = {"commit_interval_ms": 5000, "exactly_once": exactly_once}
        async with Worker(consumer, handle, **options) as worker:
            await group.write()
            running = asyncio.create_task(worker.run())
            await group.check_all_processed()
            await group.add_partitions()
            await group.check_all_processed()
        await running

    monkeypatch.setattr(Commits, "_request", note)
    SimulatedGroup("eager").run(story)
    assert bool(outside_transactions) != exactly_once


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("leaves", ["close", "rebalance"])
@pytest.mark.parametrize("late", [0, 5])
def test_a_delayed_commit_of_a_start_does_not_outlast_a_handover(kind, leaves, late):
    added = [TopicPartition("t", index) for index in range(2, 6)]

    async def story(group):
        member = Member(group)
        owner = member.consumer
        await group.until(owner.positions)
        await group.add_partitions(len(added))
        await group.check_all_processed()
        await owner.commit(dict.fromkeys(added, OffsetAndMetadata(1, "note")))
        # As from another member: the owner does not learn of this commit.
        commits = owner._running.group.commits
        delayed = Commit(dict.fromkeys(added, OffsetAndMetadata(late)), None)
        assert not await commits._commit_once(delayed, commits._network.now_ms() + 1000)
        if leaves == "close":
            member.reading.cancel()
            await owner.close()
        else:
            Member(group, enable_auto_commit=False)
        await group.until(lambda: leaves == "close" or not owner.assignment() >= set(added))
        await asyncio.sleep(1)
        moved = added if leaves == "close" else set(added) - owner.assignment()
        stored = await group.admin.list_group_offsets("g")
        assert {(stored[each].offset, stored[each].metadata) for each in moved} == {(1, "note")}
        assert sorted(group.processed) == sorted(group.written)

    SimulatedGroup(kind).run(story)


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("commits_again", [False, True])
def test_a_crash_after_a_delayed_commit_repeats_only_the_new_partition(kind, commits_again):
    added = TopicPartition("t", 2)

    async def story(group):
        member = Member(group)
        owner = member.consumer
        await group.until(owner.positions)
        await group.add_partitions()
        await group.check_all_processed()
        await owner.commit()
        commits = owner._running.group.commits
        delayed = Commit({added: OffsetAndMetadata(0)}, None)
        assert not await commits._commit_once(delayed, commits._network.now_ms() + 1000)
        if commits_again:
            await group.write()
            await group.check_all_processed()
            await owner.commit()
        member.kill()
        await group.write()
        Member(group)
        await group.check_all_processed()
        repeated = [] if commits_again else [(added, 0)]
        assert sorted(group.processed) == sorted([*group.written, *repeated])

    SimulatedGroup(kind).run(story)


@pytest.mark.parametrize(
    ("reset", "earlier", "is_restored"),
    [
        ("latest", {}, True),
        ("latest", {T0: 0}, True),
        ("latest", {T0: 3}, False),
        ("earliest", {}, False),
    ],
)
async def test_a_commit_is_restored_only_where_a_start_may_have_replaced_it(
    scripted, group, reset, earlier, is_restored
):
    group.committed |= earlier
    async with member_at(scripted, **AUTOMATIC | {"auto_offset_reset": reset}) as consumer:
        group.values += 1
        (offset,) = await take(consumer, 1)
        await consumer.commit()
        group.committed[T0] = 0
    assert group.committed[T0] == (offset + 1 if is_restored else 0)


async def test_a_refusal_to_restore_a_commit_does_not_fail_close(scripted, group):
    async with member_at(scripted, **AUTOMATIC) as consumer:
        await read_new_record(group, consumer)
        await consumer.commit()
        group.committed[T0] = 0
        group.commit_codes.append(ErrorCode.GROUP_AUTHORIZATION_FAILED)
    assert not group.commit_codes
    assert group.has_left


async def test_a_commit_from_before_reading_again_is_not_restored(scripted, group):
    async with member_at(scripted, **AUTOMATIC) as consumer:
        await read_new_record(group, consumer)
        await consumer.commit()
        group.committed[T0] = 0  # As in a cluster that was restored from a backup.
        consumer._feed.read_again()
        assert await consumer.position(T0) == 0
    assert group.committed[T0] == 0


@pytest.mark.parametrize("options", [AUTOMATIC, MANUAL])
async def test_only_with_auto_commit_a_partition_stays_added(cluster, scripted, group, options):
    async with member_at(scripted, **options) as consumer:
        await read_new_record(group, consumer)
        cluster.leaders[1] = 1
        consumer._feed.request_refresh()
        await until(lambda: consumer._running.network.metadata.partition(*T1))
        much_later_ms = 10**15
        unread = consumer._running.fetcher.positions.unread
        assert (unread.start_of(T1, much_later_ms) is not None) == (options is AUTOMATIC)


async def test_close_repeats_a_commit_without_a_lookup(scripted, group):
    async with member_at(scripted, **AUTOMATIC) as consumer:
        await read_new_record(group, consumer)
        await consumer.commit()
        lookups = len(scripted.requests_of(OFFSET_FETCH))
    assert group.commits == [{T0: 10}, {T0: 11}, {T0: 11}]
    assert len(scripted.requests_of(OFFSET_FETCH)) == lookups


async def test_close_keeps_the_offset_of_a_transaction(scripted, group):
    async with member_at(scripted, **AUTOMATIC) as consumer:
        await read_new_record(group, consumer)
        group.committed[T0] = 11
    assert group.committed[T0] == 11


async def test_a_rewind_is_kept_although_its_commit_seemed_to_fail(scripted, group):
    async with member_at(scripted, **AUTOMATIC) as consumer:
        await read_new_record(group, consumer)
        await consumer.commit()
        group.commit_codes.append(ErrorCode.UNKNOWN_SERVER_ERROR)
        with pytest.raises(KafkaError):
            await consumer.commit({T0: 0})
        group.committed[T0] = 0
    assert group.committed[T0] == 0


@pytest.mark.parametrize("refusals", [0, 5])
async def test_a_program_finds_no_commit_and_the_start_follows_its_seeks(scripted, group, refusals):
    async with member_at(scripted, **AUTOMATIC) as consumer:
        await read_new_record(group, consumer)
        for offset in (0, 7):
            assert await consumer.committed(T0) is None
            consumer.seek(T0, offset)
            group.commit_codes += [ErrorCode.REBALANCE_IN_PROGRESS] * refusals
            assert await take(consumer, 1) == [offset]
            assert group.committed[T0] == offset


@pytest.mark.parametrize("seeks_first", [True, False])
async def test_a_commit_of_the_program_is_reported_and_stays(scripted, group, seeks_first):
    async with member_at(scripted, **AUTOMATIC) as consumer:
        await read_new_record(group, consumer)
        if seeks_first:
            consumer.seek(T0, 4)
        await consumer.commit({T0: 10})
        consumer.seek(T0, 4)
        assert await take(consumer, 1) == [4]
        assert await consumer.committed(T0) == 10


@pytest.mark.parametrize("kind", KINDS)
def test_the_start_is_reported_once_a_regular_commit_is_due(kind):
    async def story(group):
        consumer = Member(group, auto_commit_interval_ms=20_000).consumer
        await asyncio.sleep(10)
        assert (await group.admin.list_group_offsets("g"))[T0].offset == 1
        assert await consumer.committed(T0) is None
        await asyncio.sleep(11)
        assert await consumer.committed(T0) == 1

    SimulatedGroup(kind).run(story)


def test_the_last_commit_has_changed_and_unchanged_positions():
    async def story(group):
        async with group.consumer(
            auto_commit_interval_ms=60_000, enable_auto_commit=True
        ) as consumer:
            await group.write()
            await take(consumer, 2)
            assert await consumer.getmany() == {}
            await consumer.commit({T0: 2})
            commits = consumer._running.group.commits
            delayed = Commit({T0: OffsetAndMetadata(0)}, None)
            assert not await commits._commit_once(delayed, commits._network.now_ms() + 1000)
        stored = await group.admin.list_group_offsets("g")
        assert (stored[T0].offset, stored[T1].offset) == (2, 2)

    SimulatedGroup("eager").run(story)


@pytest.mark.parametrize("is_automatic", [True, False])
def test_close_sends_no_optional_request_to_a_dead_coordinator(is_automatic):
    async def story(group):
        async with group.consumer(enable_auto_commit=is_automatic) as consumer:
            await group.write()
            await take(consumer, 2)
            if is_automatic:
                await consumer.commit()
            group.machine(1).kill()
            await asyncio.sleep(1)
            request = consumer._running.coordinator.request = AsyncMock(
                side_effect=KafkaError("down")
            )
        request.assert_not_called()

    SimulatedGroup("eager").run(story)

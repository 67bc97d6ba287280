"""The consumer's session: subscriptions, rebalances, the rebalance listener, and commits."""

import asyncio
import contextlib
import logging
from collections.abc import Callable
from typing import Any

import pytest

from minikafka import AdminClient, Consumer, KafkaError, NewTopic, Producer, TopicPartition
from minikafka.client.consume.session import Listeners, RebalanceListener
from minikafka.client.errors import ClientNotRunning, KafkaTimeout
from minikafka.protocol.api.leave_group import LeaveGroupRequest
from minikafka.protocol.errors import ErrorCode, IllegalGeneration, InvalidRecord
from minikafka.testing.broker import Broker

from ...support.waiting import DEADLINE_MS, DEADLINE_S, until
from ...transport.scripted_broker import SILENCE, ScriptedBroker
from ..scripted_group import (
    JOIN_GROUP,
    LEAVE_GROUP,
    OFFSET_COMMIT,
    SYNC_GROUP,
    ScriptedGroup,
    member_at,
    take,
)

COUNT = 120
T0 = TopicPartition("t", 0)


async def create(broker: Broker, *names: str, partitions: int = 2, count: int = 10) -> None:
    """Create topics, each with the numbers below `count`, distributed over its partitions."""
    async with AdminClient(bootstrap_servers=broker.bootstrap_servers) as admin:
        await admin.create_topics([NewTopic(name, partitions, 1) for name in names])
    async with Producer(
        bootstrap_servers=broker.bootstrap_servers, partitioner="round_robin"
    ) as producer:
        for name in names:
            for number in range(count):
                await producer.send(name, b"%d" % number)


@pytest.fixture(params=["classic", "consumer"])
def group_protocol(request: pytest.FixtureRequest) -> str:
    """The tests with a scripted group run with both protocols."""
    return request.param


classic_only = pytest.mark.parametrize("group_protocol", ["classic"])


def consumer_of(broker: Broker, *topics: str, **options: Any) -> Consumer:
    """Return a consumer that reads from the beginning, without a group by default."""
    defaults: dict[str, Any] = {
        "auto_offset_reset": "earliest",
        "fetch_max_wait_ms": 20,
        "metadata_max_age_ms": 50,
        "enable_auto_commit": True,
    }
    if options.get("group_protocol") != "consumer":
        defaults["heartbeat_interval_ms"] = 50
    return Consumer(*topics, bootstrap_servers=broker.bootstrap_servers, **defaults | options)


def partitions(name: str, count: int) -> set[TopicPartition]:
    """Return all partitions of a topic."""
    return {TopicPartition(name, index) for index in range(count)}


async def until_assigned(consumer: Consumer, wanted: set[TopicPartition]) -> int:
    """Read until exactly these partitions are assigned; return the number of records."""
    count = 0
    async with asyncio.timeout(DEADLINE_S):
        while consumer.assignment() != wanted:
            batches = await consumer.getmany(timeout_ms=20)
            count += sum(map(len, batches.values()))
    return count


async def test_a_new_subscription_continues_at_the_committed_offset(shared_broker):
    await create(shared_broker, "again")
    async with consumer_of(shared_broker, "again", group_id="again") as consumer:
        numbers = await take(consumer, 6)
        await consumer.commit()
        await consumer.unsubscribe()
        assert consumer.assignment() == consumer.subscription() == set()
        assert await consumer.getmany(timeout_ms=20) == {}
        consumer.subscribe(["again"])
        numbers += await take(consumer, 4)
        assert sorted(numbers) == list(range(10))
        await consumer.unsubscribe()
        consumer.assign([("again", 1)])
        assert consumer.assignment() == {("again", 1)}


async def test_unsubscribe_completes_if_the_listener_fails(shared_broker):
    class Failing(RebalanceListener):
        def on_partitions_revoked(self, revoked: set[TopicPartition]) -> None:
            raise ZeroDivisionError

    await create(shared_broker, "failing")
    consumer = consumer_of(shared_broker, group_id="failing")
    consumer.subscribe(["failing"], listener=Failing())
    async with consumer:
        numbers = (await take(consumer, 3))[:2]  # The last one is not confirmed.
        with pytest.raises(ZeroDivisionError):
            await consumer.unsubscribe()
        assert consumer.assignment() == set()
        assert await consumer.getmany(timeout_ms=20) == {}
        consumer.subscribe(["failing"])
        assert sorted(numbers + await take(consumer, 8)) == list(range(10))


@pytest.mark.parametrize("group_id", [None, "patterns"])
async def test_a_pattern_selects_new_topics(shared_broker, group_id):
    prefix = f"pattern-{group_id}"
    await create(shared_broker, f"{prefix}-a")
    consumer = consumer_of(shared_broker, group_id=group_id)
    consumer.subscribe(pattern=f"{prefix}-.*")
    async with consumer:
        assert len(await take(consumer, 10)) == 10
        await create(shared_broker, f"{prefix}-b")
        assert sorted(await take(consumer, 10)) == list(range(10))
        assert consumer.subscription() == {f"{prefix}-a", f"{prefix}-b"}
        assert len(consumer.assignment()) == 4


async def test_without_a_group_a_pattern_has_its_ends_when_start_returns(shared_broker):
    await create(shared_broker, "matched-at-start")
    consumer = consumer_of(shared_broker, group_id=None, auto_offset_reset="latest")
    consumer.subscribe(pattern="matched-at-.*")
    async with consumer:
        assert len(consumer.positions()) == 2


@pytest.mark.parametrize("group_id", [None, "growing"])
async def test_added_partitions_are_read_from_the_beginning(shared_broker, group_id):
    name = f"growing-{group_id}"
    await create(shared_broker, name, partitions=1)
    options = {"auto_offset_reset": "latest"} if group_id is None else {}
    async with consumer_of(shared_broker, name, group_id=group_id, **options) as consumer:
        count = await until_assigned(consumer, partitions(name, 1))
        async with AdminClient(bootstrap_servers=shared_broker.bootstrap_servers) as admin:
            await admin.create_partitions({name: 3})
        async with Producer(bootstrap_servers=shared_broker.bootstrap_servers) as producer:
            await producer.send_and_wait(name, b"77", partition=2)
        while (await take(consumer, 1)) != [77]:
            count += 1
        assert count == (0 if group_id is None else 10)
        await until_assigned(consumer, partitions(name, 3))


@pytest.mark.parametrize("group_id", [None, "swap"])
async def test_a_new_subscription_replaces_the_previous_one(shared_broker, group_id):
    left, right = f"swap-left-{group_id}", f"swap-right-{group_id}"
    await create(shared_broker, left, right)
    async with consumer_of(shared_broker, left, group_id=group_id) as consumer:
        await take(consumer, 10)
        consumer.subscribe([right])
        assert sorted(await take(consumer, 10)) == list(range(10))
        assert consumer.assignment() == partitions(right, 2)
        assert consumer.subscription() == {right}


async def test_partitions_assigned_before_start_continue_at_the_committed_offset(shared_broker):
    await create(shared_broker, "assigned-early", partitions=1)
    for numbers in (range(4), range(4, 10)):
        consumer = consumer_of(shared_broker, group_id="assigned-early")
        consumer.assign([("assigned-early", 0)])
        async with consumer:
            assert await take(consumer, len(numbers)) == list(numbers)
            await consumer.commit()


async def test_assign_commits_the_positions_of_the_previous_partitions(shared_broker):
    await create(shared_broker, "assigned-anew", partitions=2)
    async with consumer_of(shared_broker, group_id="assigned-anew") as consumer:
        consumer.assign([("assigned-anew", 0)])
        await take(consumer, 3)
        consumer.assign([("assigned-anew", 1)])
        await take(consumer, 1)
        await consumer.commit()
        assert await consumer.committed(("assigned-anew", 0)) == 2


async def test_assign_commits_also_while_an_earlier_commit_is_running(scripted, group):
    async with Consumer(bootstrap_servers=scripted.bootstrap_servers, group_id="g") as consumer:
        consumer.assign([T0])
        first, second = await anext(consumer.batches(2, DEADLINE_MS))
        consumer.acknowledge(first)
        consumer._running.group.begin_auto_commit()
        consumer.acknowledge(second)
        consumer.assign([])
    assert group.commits == [{T0: 1}, {T0: 2}]


async def test_a_partition_that_is_assigned_again_continues_after_its_last_commit(scripted, group):
    async with Consumer(bootstrap_servers=scripted.bootstrap_servers, group_id="g") as consumer:
        consumer.assign([T0])
        first, second = await anext(consumer.batches(2, DEADLINE_MS))
        consumer.acknowledge(first)
        consumer._running.group.begin_auto_commit()
        consumer.acknowledge(second)
        consumer.assign([])
        consumer.assign([T0])
        assert await consumer.position(T0) == 2


async def test_an_assign_that_gives_up_nothing_queues_no_commit(scripted, group):
    async with Consumer(bootstrap_servers=scripted.bootstrap_servers, group_id="g") as consumer:
        consumer.assign([T0])
        first, *others = await anext(consumer.batches(3, DEADLINE_MS))
        consumer.acknowledge(first)
        consumer._running.group.begin_auto_commit()
        for record in others:
            consumer.acknowledge(record)
            consumer.assign([T0])
    assert group.commits == [{T0: 1}, {T0: 3}]


async def test_a_running_consumer_can_subscribe_to_a_missing_topic(shared_broker):
    async with consumer_of(shared_broker, group_id="later") as consumer:
        consumer.subscribe(["not-yet"])
        assert await consumer.getmany(timeout_ms=50) == {}
        await create(shared_broker, "not-yet")
        assert sorted(await take(consumer, 10)) == list(range(10))


@pytest.mark.parametrize("group_id", [None, "g"])
@pytest.mark.parametrize(
    "code", [ErrorCode.TOPIC_AUTHORIZATION_FAILED, ErrorCode.INVALID_TOPIC_EXCEPTION]
)
async def test_a_refused_topic_raises_its_error_until_it_is_available(
    scripted, cluster, group, group_id, code
):
    cluster.topic_error = code
    consumer = member_at(scripted, group_id=group_id)
    await consumer.unsubscribe()
    async with consumer:
        consumer.subscribe(["t"])
        for _ in range(2):
            with pytest.raises(KafkaError, match="topic 't': ") as caught:
                await consumer.getone(timeout_ms=DEADLINE_MS)
            assert caught.value.code is code
        cluster.topic_error = ErrorCode.NONE
        consumer.subscribe(["t"])
        assert await take(consumer, 2) == [0, 1]


@pytest.mark.parametrize("group_id", [None, "g"])
async def test_a_missing_topic_is_logged_and_named_after_a_timeout(
    scripted, cluster, group, group_id, caplog, monkeypatch
):
    monkeypatch.setattr("minikafka.client.network.missing_topics.WARN_AFTER_MS", 0)
    cluster.topic_error = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    consumer = member_at(scripted, group_id=group_id)
    await consumer.unsubscribe()
    async with consumer:
        consumer.subscribe(["t"])
        await until(lambda: "topic 't' does not exist" in caplog.text)
        with pytest.raises(KafkaTimeout, match=r"no partitions assigned .*topic 't': .*not exist"):
            await consumer.getone(timeout_ms=1)


async def test_close_raises_in_waiting_tasks_and_later_calls(shared_broker):
    await create(shared_broker, "closed", count=0)
    consumer = await consumer_of(shared_broker, "closed", group_id="closed").start()
    waiting = asyncio.create_task(consumer.getone(timeout_ms=DEADLINE_MS))
    async with asyncio.timeout(DEADLINE_S):
        while not consumer.assignment():
            await asyncio.sleep(0)
            assert not waiting.done()
    await asyncio.gather(consumer.close(), consumer.close())
    with pytest.raises(ClientNotRunning):
        await asyncio.wait_for(waiting, 5)
    for use in (consumer.getone(), consumer.getmany(), consumer.commit()):
        with pytest.raises(ClientNotRunning, match="closed"):
            await use


@pytest.fixture
async def topic(shared_broker: Broker, request: pytest.FixtureRequest) -> str:
    """A topic for this test, with the numbers 0 to 119 in four partitions."""
    name = request.node.name.replace("[", "-").replace("]", "")
    await create(shared_broker, name, partitions=4, count=COUNT)
    return name


def reader_of(broker: Broker, topic: str, **options: Any) -> Consumer:
    """Return a member of a group with the name of the topic."""
    return consumer_of(broker, topic, group_id=topic, auto_commit_interval_ms=60_000, **options)


async def read(consumer: Consumer, numbers: list[int], until: Callable[[], bool]) -> None:
    """Read a few records at a time until the condition holds."""
    while not until():
        for records in (await consumer.getmany(timeout_ms=20, max_records=5)).values():
            numbers.extend(int(record.value) for record in records)


@pytest.mark.parametrize(
    "options",
    [
        {"partition_assignment_strategy": "range"},
        {"partition_assignment_strategy": "cooperative-sticky"},
        {"group_protocol": "consumer"},
        {"group_protocol": "consumer", "group_remote_assignor": "range"},
    ],
)
async def test_members_share_the_partitions_and_read_each_record_once(
    shared_broker, topic, options
):
    numbers: list[int] = []
    async with asyncio.timeout(DEADLINE_S), reader_of(shared_broker, topic, **options) as first:
        await read(first, numbers, lambda: len(first.assignment()) == 4)
        async with reader_of(shared_broker, topic, **options) as second:

            def share() -> bool:
                return len(first.assignment()) == len(second.assignment()) == 2

            await asyncio.gather(*(read(each, numbers, share) for each in (first, second)))
            assert first.assignment().isdisjoint(second.assignment())
        await read(first, numbers, lambda: len(first.assignment()) == 4 and len(numbers) >= COUNT)
    assert sorted(numbers) == list(range(COUNT))


async def test_close_commits_all_but_the_record_at_which_a_loop_ends(shared_broker, topic):
    numbers: list[int] = []
    is_interrupted = False
    while len(numbers) < COUNT:
        async with reader_of(shared_broker, topic) as consumer:
            async for record in consumer:
                if len(numbers) == 30 and not is_interrupted:
                    is_interrupted = True
                    break
                numbers.append(int(record.value))
                if len(numbers) == COUNT:
                    break
    assert sorted(numbers) == list(range(COUNT))


async def test_close_after_an_exception_leaves_out_the_failed_record(shared_broker, topic):
    async def fail() -> None:
        async with reader_of(shared_broker, topic) as consumer:
            async for record in consumer:
                raise ZeroDivisionError(record.value)

    with pytest.raises(ZeroDivisionError):
        await fail()
    async with reader_of(shared_broker, topic) as consumer:
        assert sorted(await take(consumer, COUNT)) == list(range(COUNT))


async def read_one_by_one(consumer: Consumer) -> None:
    """Read records until the consumer raises an error."""
    while True:
        await consumer.getone(timeout_ms=DEADLINE_MS)


async def read_many(consumer: Consumer) -> None:
    """Read records until the consumer raises an error."""
    while True:
        await consumer.getmany(timeout_ms=DEADLINE_MS)


async def read_in_a_loop(consumer: Consumer) -> None:
    """Read records until the consumer raises an error."""
    async for _ in consumer:
        pass


@pytest.mark.parametrize("read_on", [read_one_by_one, read_many, read_in_a_loop])
async def test_other_tasks_get_turns_while_a_large_batch_is_read(scripted, group, read_on):
    turns = 0

    async def count_turns() -> None:
        nonlocal turns
        while True:
            await asyncio.sleep(0)
            turns += 1

    def parse(value: bytes) -> int:
        nonlocal turns
        if value == b"0":
            turns = 0
        return 1 // (2999 - int(value))  # fails at the last record

    group.values = 3000
    async with member_at(scripted, value_deserializer=parse) as consumer:
        other = asyncio.create_task(count_turns())
        with pytest.raises(KafkaError, match="t-0 offset 2999"):
            await read_on(consumer)
        other.cancel()
        assert turns >= 5


@pytest.mark.parametrize("read_on", [read_one_by_one, read_many, read_in_a_loop])
async def test_a_record_that_cannot_be_decoded_commits_those_before_it(scripted, group, read_on):
    def parse(value: bytes) -> int:
        return 12 // (4 - int(value))

    with pytest.raises(InvalidRecord, match="t-0 offset 4"):
        async with member_at(scripted, enable_auto_commit=True, value_deserializer=parse) as reader:
            await read_on(reader)
    assert group.committed == {T0: 4}


async def test_a_consumer_that_reads_no_record_commits_nothing(scripted, group):
    group.committed = {T0: 3}
    consumer = Consumer(group_id="g", bootstrap_servers=scripted.bootstrap_servers)
    consumer.assign([T0])
    async with consumer:
        assert await consumer.position(T0) == 3
        group.committed = {T0: 9}  # by the members of the group
    assert group.committed == {T0: 9}


async def test_a_timeout_at_the_end_of_the_records_commits_them(scripted, group):
    async def read_to_the_end() -> None:
        async with member_at(scripted, enable_auto_commit=True) as consumer:
            await take(consumer, 10)
            await consumer.getone(timeout_ms=20)

    with pytest.raises(KafkaTimeout):
        await read_to_the_end()
    assert group.committed == {T0: 10}


async def poll_one(consumer: Consumer) -> None:
    """Ask for a record, and ignore that there is none."""
    with contextlib.suppress(KafkaTimeout):
        await consumer.getone(timeout_ms=20)


async def poll_many(consumer: Consumer) -> None:
    """Ask for records, although there are none."""
    assert await consumer.getmany(timeout_ms=20) == {}


@pytest.mark.parametrize("poll", [poll_one, poll_many])
async def test_an_empty_poll_acknowledges_also_if_an_exception_follows(scripted, group, poll):
    async def fail() -> None:
        async with member_at(scripted, enable_auto_commit=True) as consumer:
            await take(consumer, 10)
            await poll(consumer)
            raise ZeroDivisionError

    with pytest.raises(ZeroDivisionError):
        await fail()
    assert group.committed == {T0: 10}


@pytest.mark.parametrize(("group_id", "next_offset"), [("g", 2), (None, 3)])
async def test_after_a_restart_only_a_group_reads_the_failed_record_again(
    scripted, group, group_id, next_offset
):
    async def fail() -> None:
        async with consumer:
            async for record in consumer:
                if record.offset == 2:
                    raise ZeroDivisionError

    consumer = member_at(scripted, group_id=group_id, enable_auto_commit=True)
    with pytest.raises(ZeroDivisionError):
        await fail()
    async with consumer:
        assert await take(consumer, 3) == [next_offset, next_offset + 1, next_offset + 2]


@pytest.mark.parametrize("group_id", ["g", None])
async def test_a_seek_between_close_and_start_is_kept(scripted, group, group_id):
    consumer = Consumer(
        bootstrap_servers=scripted.bootstrap_servers, group_id=group_id, max_unacknowledged=2
    )
    consumer.assign([T0])
    consumer.seek(T0, 0)
    for offset in (0, 5):
        consumer.seek(T0, offset)
        async with consumer:
            assert await take(consumer, 2) == [offset, offset + 1]


async def test_cancelling_a_waiting_loop_commits_its_records(shared_broker, topic):
    numbers: list[int] = []

    async def read_on() -> None:
        async with reader_of(shared_broker, topic) as consumer:
            async for record in consumer:
                numbers.append(int(record.value))
                if len(numbers) == COUNT:
                    all_read.set()

    all_read = asyncio.Event()
    reader = asyncio.create_task(read_on())
    await asyncio.wait_for(all_read.wait(), DEADLINE_S)
    await asyncio.sleep(0)  # lets the loop wait for the next record
    reader.cancel()
    with pytest.raises(asyncio.CancelledError):
        await reader
    async with reader_of(shared_broker, topic) as consumer:
        assert await consumer.committed((topic, 0)) is not None
        assert await consumer.getmany(timeout_ms=300) == {}


async def test_auto_commit_excludes_records_that_are_being_processed(scripted, group):
    async with member_at(scripted, enable_auto_commit=True, auto_commit_interval_ms=5) as consumer:
        for number in range(10):
            assert await take(consumer, 1) == [number]
            group.heartbeat_generation = 0
            await until(lambda: group.heartbeat_generation)
            assert group.committed.get(T0, 0) <= number
    assert group.committed == {T0: 9}
    offsets = [commit[T0] for commit in group.commits]
    assert offsets == sorted(offsets)
    assert len(offsets) > 2


class Slow(RebalanceListener):
    """Blocks until the test sets `may_end`."""

    def __init__(self) -> None:
        self.begun = 0
        self.ended = 0
        self.may_end = asyncio.Event()

    async def on_partitions_assigned(self, assigned: set[TopicPartition]) -> None:
        """Wait for the test."""
        self.begun += 1
        await self.may_end.wait()
        self.ended += 1

    async def on_partitions_revoked(self, revoked: set[TopicPartition]) -> None:
        """Wait for the test."""
        await self.may_end.wait()


@pytest.mark.parametrize("is_cancelled", [True, False])
async def test_a_rebalance_completes_if_the_user_stops_waiting(scripted, group, is_cancelled):
    listener = Slow()
    consumer = member_at(scripted)
    consumer.subscribe(["t"], listener=listener)
    async with consumer:
        while not listener.begun:
            if is_cancelled:
                with pytest.raises(TimeoutError):
                    await asyncio.wait_for(consumer.getone(timeout_ms=DEADLINE_MS), 0.1)
            else:
                assert await consumer.getmany(timeout_ms=50) == {}
        assert await consumer.getmany(timeout_ms=0) == {}
        listener.may_end.set()
        assert await take(consumer, 10) == list(range(10))
        assert (listener.begun, listener.ended) == (1, 1)


async def test_close_waits_for_a_running_rebalance(scripted, group):
    listener = Slow()
    consumer = member_at(scripted)
    consumer.subscribe(["t"], listener=listener)
    await consumer.start()
    while not listener.begun:
        await consumer.getmany(timeout_ms=20)
    closing = asyncio.create_task(consumer.close())
    await asyncio.sleep(0)
    listener.may_end.set()
    async with asyncio.timeout(DEADLINE_S):
        await closing
    assert listener.ended == 1
    assert not group.is_known


async def test_close_cancels_a_listener_after_the_timeout(scripted, group, caplog):
    listener = Slow()
    consumer = member_at(scripted, default_api_timeout_ms=500)
    consumer.subscribe(["t"], listener=listener)
    await consumer.start()
    while not listener.begun:
        await consumer.getmany(timeout_ms=20)
    with caplog.at_level(logging.WARNING):
        async with asyncio.timeout(DEADLINE_S):
            await consumer.close()
    assert "last rebalance" in caplog.text


async def test_getmany_returns_in_time_while_a_commit_waits(scripted, group):
    async with member_at(scripted, enable_auto_commit=True) as consumer:
        await take(consumer, 1)
        scripted.handlers[OFFSET_COMMIT] = lambda _: SILENCE
        consumer.subscribe(["u"])
        async with asyncio.timeout(DEADLINE_MS / 2000):
            assert await consumer.getmany(timeout_ms=50) == {}
        del scripted.handlers[OFFSET_COMMIT]
        ScriptedGroup(scripted)
        scripted.hang_up()


async def test_close_ends_in_time_without_the_coordinator(scripted, group, caplog):
    consumer = member_at(scripted, enable_auto_commit=True, default_api_timeout_ms=500)
    await consumer.start()
    await take(consumer, 1)
    scripted.handlers[OFFSET_COMMIT] = lambda _: SILENCE
    with caplog.at_level(logging.WARNING):
        async with asyncio.timeout(5):
            await consumer.close()
    assert "auto-commit failed: t-0" in caplog.text


async def test_a_lost_partition_that_returns_continues_at_the_committed_offset(scripted, group):
    async with member_at(scripted, enable_auto_commit=True) as consumer:
        assert await take(consumer, 4) == [0, 1, 2, 3]
        await group.expel(consumer)
        group.committed = {T0: 8}  # by the owner in between
        assert await take(consumer, 2) == [8, 9]
    assert group.commits == [{T0: 9}]


async def test_a_commit_after_losing_the_membership_raises(scripted, group):
    async with member_at(scripted) as consumer:
        record = await consumer.getone(timeout_ms=DEADLINE_MS)
        await group.expel(consumer)
        group.committed = {T0: 8}
        for offsets in (record, None, {T0: 1}):
            with pytest.raises(KafkaError, match=r"t-0 .* group 'g'") as caught:
                await consumer.commit(offsets)
            assert caught.value.code is ErrorCode.ILLEGAL_GENERATION
        assert group.committed == {T0: 8}
        assert await take(consumer, 1) == [8]
        await consumer.commit()
        assert group.committed == {T0: 9}


async def test_close_after_losing_the_membership_commits_nothing(scripted, group):
    async with member_at(scripted, enable_auto_commit=True) as consumer:
        await take(consumer, 4)
        await group.expel(consumer)
    assert group.commits == []


async def test_a_commit_after_max_poll_interval_raises(scripted, group, caplog):
    async with member_at(scripted, max_poll_interval_ms=60) as consumer:
        record = await consumer.getone(timeout_ms=DEADLINE_MS)
        with caplog.at_level(logging.WARNING):
            await until(lambda: group.has_left)
        assert "60 ms" in caplog.text
        with pytest.raises(IllegalGeneration, match=r"t-0 was not .*max_poll_interval_ms"):
            await consumer.commit(record)
        assert await take(consumer, 1) == [0]


async def test_max_poll_interval_starts_after_an_empty_poll(scripted, group):
    group.values = 0
    async with member_at(scripted, max_poll_interval_ms=60) as consumer:
        while not consumer.assignment():
            await consumer.getmany(timeout_ms=20)
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(consumer.getone(timeout_ms=DEADLINE_MS), 0.02)
        await until(lambda: group.has_left)


@classic_only
async def test_close_does_not_join_again(scripted, group):
    consumer = member_at(scripted)

    def leave(request: LeaveGroupRequest) -> Any:
        assert consumer._running is not None
        for callback in consumer._running.network.on_change:
            callback()  # as after new metadata
        return group.leave(request)

    scripted.handlers[LEAVE_GROUP] = leave
    async with consumer:
        await take(consumer, 1)
    assert scripted.requests_of(LEAVE_GROUP)
    assert len(scripted.requests_of(JOIN_GROUP)) == 1


async def test_a_consumer_with_assigned_partitions_commits_without_membership(scripted, group):
    async with Consumer(
        bootstrap_servers=scripted.bootstrap_servers, group_id="g", enable_auto_commit=True
    ) as consumer:
        consumer.assign([T0])
        await take(consumer, 4)
    (request,) = scripted.requests_of(OFFSET_COMMIT)
    assert (request.generation_id_or_member_epoch, request.member_id) == (-1, "")
    assert group.committed == {T0: 3}
    assert not scripted.requests_of(JOIN_GROUP)


class CallRecorder(RebalanceListener):
    """Records its calls; one method is plain, the other async."""

    def __init__(self) -> None:
        self.calls: list[tuple[str, set[TopicPartition]]] = []

    def on_partitions_revoked(self, revoked: set[TopicPartition]) -> None:
        """Record the call."""
        self.calls.append(("revoked", revoked))

    async def on_partitions_assigned(self, assigned: set[TopicPartition]) -> None:
        """Record the call."""
        await asyncio.sleep(0)
        self.calls.append(("assigned", assigned))


class LossRecorder(CallRecorder):
    """Also records lost partitions."""

    def on_partitions_lost(self, lost: set[TopicPartition]) -> None:
        """Record the call."""
        self.calls.append(("lost", lost))


def listening(broker: ScriptedBroker, listener: RebalanceListener, **options: object) -> Consumer:
    """Return a member with this listener."""
    consumer = member_at(broker, **options)
    consumer.subscribe(["t"], listener=listener)
    return consumer


async def test_assigned_is_called_before_the_first_record_and_revoked_at_close(scripted, group):
    listener = CallRecorder()
    async with listening(scripted, listener) as consumer:
        await take(consumer, 1)
        assert listener.calls == [("assigned", {T0})]
    assert listener.calls == [("assigned", {T0}), ("revoked", {T0})]


@classic_only
async def test_an_eager_rebalance_revokes_all_partitions_first(scripted, group):
    listener = CallRecorder()
    async with listening(scripted, listener, metadata_max_age_ms=20) as consumer:
        await take(consumer, 1)
        consumer.subscribe(["t", "u"], listener=listener)
        while len(consumer.assignment()) < 2:
            await consumer.getmany(timeout_ms=50)
        assert listener.calls[1:] == [("revoked", {T0}), ("assigned", {T0, ("u", 0)})]


async def test_lost_partitions_are_reported_as_revoked_by_default(scripted, group):
    for listener, word in ((CallRecorder(), "revoked"), (LossRecorder(), "lost")):
        async with listening(scripted, listener) as consumer:
            await take(consumer, 1)
            await group.expel(consumer)
            await take(consumer, 1)
        heard = [("assigned", {T0}), (word, {T0}), ("assigned", {T0}), ("revoked", {T0})]
        assert listener.calls == heard


async def test_close_reports_lost_partitions_as_lost(scripted, group):
    listener = LossRecorder()
    async with listening(scripted, listener) as consumer:
        await take(consumer, 1)
        await group.expel(consumer)
    assert listener.calls == [("assigned", {T0}), ("lost", {T0})]


@classic_only
async def test_the_listener_can_commit_revoked_partitions(scripted, group):
    class Committing(RebalanceListener):
        async def on_partitions_revoked(self, revoked: set[TopicPartition]) -> None:
            await consumer.commit()

    consumer = listening(scripted, Committing())
    async with consumer:
        await take(consumer, 2)
        consumer.subscribe(["t", "u"], listener=Committing())
        assert await take(consumer, 1) in ([2], [0])
        assert group.commits[0] == {T0: 2}
        await take(consumer, 1)
    assert len(group.commits) == 2


async def test_the_listener_cannot_commit_lost_partitions(scripted, group):
    class Committing(RebalanceListener):
        error: KafkaError | None = None

        async def on_partitions_revoked(self, revoked: set[TopicPartition]) -> None:
            try:
                await consumer.commit({T0: 1})
            except KafkaError as error:
                self.error = error

    listener = Committing()
    consumer = listening(scripted, listener)
    async with consumer:
        await take(consumer, 1)
        await group.expel(consumer)
        await take(consumer, 1)
        assert listener.error is not None
        assert listener.error.code is ErrorCode.ILLEGAL_GENERATION
    assert group.commits == [{T0: 1}]  # from close


async def test_the_listener_can_seek_in_assigned_partitions(scripted, group):
    class Seeking(RebalanceListener):
        def on_partitions_assigned(self, assigned: set[TopicPartition]) -> None:
            for each in assigned:
                consumer.seek(each, 7)

    group.committed = {T0: 2}
    consumer = listening(scripted, Seeking())
    async with consumer:
        assert await take(consumer, 3) == [7, 8, 9]


async def test_an_exception_of_the_listener_does_not_stop_the_rebalance(scripted, group):
    class Failing(CallRecorder):
        def on_partitions_revoked(self, revoked: set[TopicPartition]) -> None:
            super().on_partitions_revoked(revoked)
            raise ZeroDivisionError("the disk is full")

    listener = Failing()
    consumer = listening(scripted, listener)
    await consumer.start()
    assert await take(consumer, 1) == [0]
    await group.expel(consumer)
    group.committed = {T0: 5}
    with pytest.raises(ZeroDivisionError):
        await consumer.getone(timeout_ms=DEADLINE_MS)
    assert await take(consumer, 1) == [5]
    assert listener.calls == [("assigned", {T0}), ("revoked", {T0}), ("assigned", {T0})]
    with pytest.raises(ZeroDivisionError):
        await consumer.close()
    assert not group.is_known


async def test_a_listener_cannot_fetch_records(scripted, group):
    class Reading(RebalanceListener):
        async def on_partitions_assigned(self, assigned: set[TopicPartition]) -> None:
            await consumer.getone()

    consumer = listening(scripted, Reading())
    async with consumer:
        with pytest.raises(RuntimeError, match="listener"):
            await consumer.getone(timeout_ms=DEADLINE_MS)
        assert await take(consumer, 1) == [0]


async def test_a_listener_can_unsubscribe(scripted, group):
    class Leaving(RebalanceListener):
        async def on_partitions_assigned(self, assigned: set[TopicPartition]) -> None:
            await consumer.unsubscribe()

    consumer = listening(scripted, Leaving())
    async with consumer:
        async with asyncio.timeout(DEADLINE_S):
            while not group.has_left:
                assert await consumer.getmany(timeout_ms=20) == {}
        assert await consumer.getmany(timeout_ms=20) == {}
        assert consumer.assignment() == set()


async def test_a_listener_can_unsubscribe_when_its_partitions_are_revoked(scripted, group):
    class Leaving(RebalanceListener):
        async def on_partitions_revoked(self, revoked: set[TopicPartition]) -> None:
            await consumer.unsubscribe()

    consumer = listening(scripted, Leaving())
    async with consumer:
        await take(consumer, 1)
        consumer.subscribe(["u"], listener=Leaving())
        async with asyncio.timeout(DEADLINE_S):
            while not group.has_left or consumer.assignment():
                assert await consumer.getmany(timeout_ms=0) == {}
        assert await consumer.getmany(timeout_ms=20) == {}
        assert consumer.assignment() == set()


async def test_a_listener_that_unsubscribes_is_called_once(scripted, group):
    class Leaving(CallRecorder):
        async def on_partitions_revoked(self, revoked: set[TopicPartition]) -> None:
            super().on_partitions_revoked(revoked)
            await consumer.unsubscribe()

    listener = Leaving()
    consumer = listening(scripted, listener)
    async with consumer:
        await take(consumer, 1)
        consumer.subscribe(["u"], listener=listener)
        async with asyncio.timeout(DEADLINE_S):
            while not group.has_left:
                assert await consumer.getmany(timeout_ms=20) == {}
    assert listener.calls == [("assigned", {T0}), ("revoked", {T0})]


async def test_several_listeners_are_called_in_turn():
    heard: list[tuple[str, set[TopicPartition]]] = []

    class Plain(RebalanceListener):
        def on_partitions_revoked(self, revoked: set[TopicPartition]) -> None:
            heard.append(("revoked", revoked))

    class Waits(RebalanceListener):
        async def on_partitions_lost(self, lost: set[TopicPartition]) -> None:
            heard.append(("lost", lost))

    both = Listeners(Waits(), Plain())
    await both.on_partitions_assigned({T0})
    await both.on_partitions_revoked({T0})
    await both.on_partitions_lost({T0})
    assert heard == [("revoked", {T0}), ("lost", {T0}), ("revoked", {T0})]


@pytest.mark.parametrize("resumes", [False, True], ids=["paused", "resumed meanwhile"])
@classic_only
async def test_a_kept_partition_stays_paused_in_an_eager_rebalance(
    scripted, cluster, group, resumes
):
    cluster.leaders = {0: 1, 1: 1}
    async with member_at(scripted) as consumer:

        async def poll_until(count: int) -> None:
            while len(consumer.assignment()) != count:
                await consumer.getmany(timeout_ms=1)

        async def held_join(request):
            await may_join.wait()  # Otherwise one poll could cover the whole rebalance.
            return group.join(request)

        await poll_until(2)
        may_join, scripted.handlers[JOIN_GROUP] = asyncio.Event(), held_join
        consumer.pause(T0)
        consumer.subscribe(["t", "u"])
        await poll_until(0)
        assert consumer.paused() == {T0}
        if resumes:
            consumer.resume(T0)
        may_join.set()
        await poll_until(4)
        assert consumer.paused() == (set() if resumes else {T0})


@classic_only
async def test_a_partition_that_appears_during_sync_group_is_assigned(cluster, scripted, group):
    async def sync(request):
        cluster.leaders[1] = 1
        await consumer._running.network.refresh(DEADLINE_MS)
        return group.sync(request)

    scripted.handlers[SYNC_GROUP] = sync
    async with member_at(scripted) as consumer:
        while len(consumer.assignment()) < 2:
            await consumer.getmany(10)

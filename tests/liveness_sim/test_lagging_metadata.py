"""A node whose metadata is old catches up before it starts a share group or removes records."""

import asyncio
from contextlib import AsyncExitStack, suppress
from functools import partial
from itertools import count, pairwise
from unittest.mock import AsyncMock, patch

import pytest

from minikafka import (
    AdminClient,
    ConfigChange,
    ConfigResource,
    Consumer,
    NewTopic,
    Producer,
    ShareConsumer,
    TopicPartition,
)
from minikafka.broker.controller.catching_up import PAUSE_S, CatchingUp
from minikafka.broker.log.files import StorageFailed
from minikafka.broker.raft.link import ControllerUnavailable
from minikafka.broker.replica.housekeeping import FREE_INTERVAL_S
from minikafka.broker.share.persister import Persister
from minikafka.broker.share.state import SharePartitionKey
from minikafka.protocol.control import AutoCreateTopics, Done, Refused
from minikafka.protocol.errors import ErrorCode

from ..broker.node.roles import controller_of
from ..support.parts import parts_of
from .cluster import NetworkWorld, played

MONTH_MS = 30 * 86_400_000


def delay_metadata(world, machine, lag_s):
    """Let a node apply each record this long after the active controller."""
    controller, loop = controller_of(machine), asyncio.get_running_loop()
    apply_batch, committed_s = controller._apply_batch, {}

    async def apply_late(epoch, records):
        since_s = committed_s.get(records[-1].offset, loop.time())
        await asyncio.sleep(since_s + lag_s - loop.time())
        await apply_batch(epoch, records)

    listeners = controller_of(world.controller).listeners
    listeners.append(lambda _, offset: committed_s.setdefault(offset, loop.time()))
    controller._apply_batch = apply_late


async def configure(world, resource, name, value):
    async with AdminClient(bootstrap_servers=world.bootstrap) as admin:
        await admin.incremental_alter_configs({resource: [ConfigChange(name, value)]})


async def values_within(member, seconds):
    values = []
    with suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            async for record in member:
                values.append(record.value)
                member.acknowledge(record)
    return values


def log_of(machine, topic):
    return parts_of(machine.node).replicas.find(topic, 0).log


async def fill_jobs(world, leader):
    """Create a topic with one record, and the internal topics of share groups."""
    options = {"bootstrap_servers": world.bootstrap}
    replicas = {0: [leader.config.node_id]}
    async with AdminClient(**options) as admin, Producer(**options) as producer:
        await admin.create_topics([NewTopic("jobs", replica_assignments=replicas)])
        await producer.send_and_wait("jobs", b"first")
    await read_jobs(world, "earlier")


async def read_jobs(world, group_id):
    """Return when a new share group has got that record."""
    member = ShareConsumer("jobs", group_id=group_id, bootstrap_servers=world.bootstrap)
    async with asyncio.timeout(100), member:
        record = await member.getone(100_000)
        assert record.value == b"first"
        member.acknowledge(record)


async def retention_by_hand(world, leader, catch_up):
    """Create `jobs`; return a function that makes one check of retention and returns the start."""
    housekeeping = parts_of(leader.node).housekeeping
    await housekeeping.stop()
    housekeeping._catch_up = catch_up
    async with AdminClient(bootstrap_servers=world.bootstrap) as admin:
        replicas = {0: [leader.config.node_id]}
        await admin.create_topics([NewTopic("jobs", replica_assignments=replicas)])

    async def check():
        async with asyncio.timeout(5 * FREE_INTERVAL_S):
            await leader.process.create_task(housekeeping.delete_old_segments())
        return log_of(leader, "jobs").log_start_offset

    return check


async def write_expired(world):
    async with Producer(bootstrap_servers=world.bootstrap) as producer:
        await producer.send_and_wait("jobs", b"old", timestamp_ms=world.now_ms - MONTH_MS)


async def roll(machine):
    async def on_the_node():
        log_of(machine, "jobs").roll()

    await machine.process.create_task(on_the_node())


def compacted_on(leader):
    replicas, configs = {0: [leader.config.node_id]}, {"cleanup.policy": "compact"}
    return NewTopic("jobs", replica_assignments=replicas, configs=configs)


async def write_versions(producer, leader):
    """Fill a closed segment with three values of one key."""
    for value in (b"0", b"1", b"2"):
        await producer.send_and_wait("jobs", value, key=b"k")
    await roll(leader)


async def values_of_jobs(world):
    options = {"bootstrap_servers": world.bootstrap, "auto_offset_reset": "earliest"}
    async with Consumer("jobs", **options) as consumer:
        return [record.value async for record in consumer.until_end()]


@pytest.mark.parametrize("lag_s", [20, 45])
def test_a_share_group_starts_where_its_config_says_while_other_configs_change(lag_s):
    async def story(world):
        async def keep_changing():
            for number in count(20_000):
                other = ConfigResource.group("other")
                await configure(world, other, "share.record.lock.duration.ms", str(number))
                await asyncio.sleep(3)

        leader = world.others(world.controller)[0]
        await fill_jobs(world, leader)
        delay_metadata(world, leader, lag_s)
        changing = asyncio.create_task(keep_changing())
        await read_jobs(world, "g")
        assert changing.cancel()

    assert NetworkWorld().play(story) == []


@played
async def test_a_share_group_that_starts_at_the_end_gets_what_is_written_during_the_wait(world):
    leader, options = world.others(world.controller)[0], {"bootstrap_servers": world.bootstrap}
    await fill_jobs(world, leader)
    delay_metadata(world, leader, 20)
    await configure(world, ConfigResource.group("other"), "share.auto.offset.reset", "earliest")
    member = ShareConsumer("jobs", group_id="g", configure_group=False, **options)
    async with Producer(**options) as producer, member:
        reading = asyncio.create_task(values_within(member, 40))
        await asyncio.sleep(12)
        await producer.send_and_wait("jobs", b"second")
        assert await reading == [b"second"]


@played
async def test_a_share_group_with_given_offsets_skips_aborted_records_and_has_dead_letters(world):
    leader, options = world.others(world.controller)[0], {"bootstrap_servers": world.bootstrap}
    await fill_jobs(world, leader)
    async with Producer(transactional_id="x", **options) as producer:
        with suppress(KeyError):
            async with producer.transaction():
                await producer.send_and_wait("jobs", b"aborted")
                raise KeyError
    async with AdminClient(**options) as admin:
        await admin.alter_share_group_offsets("g", {TopicPartition("jobs", 0): 0})
        replicas = {0: [world.controller.config.node_id]}
        await admin.create_topics([NewTopic("dlq.g", replica_assignments=replicas)])
    delay_metadata(world, leader, 45)
    async with ShareConsumer("jobs", group_id="g", **options) as member:
        member.acknowledge(await member.getone(100_000), "reject")
        assert await values_within(member, 20) == []
    assert log_of(world.controller, "dlq.g").log_end_offset == 1


@played
async def test_a_share_group_that_has_begun_needs_no_controller(world):
    leader = world.others(world.controller)[0]
    await fill_jobs(world, leader)
    parts_of(leader.node).coordinators.parts.catch_up = AsyncMock(return_value=False)
    async with Producer(bootstrap_servers=world.bootstrap) as producer:
        await producer.send_and_wait("jobs", b"first")
    await read_jobs(world, "earlier")


async def write_ahead_of_config(world, replication_factor, retention_ms, lag_s):
    """Write an old record before its leader applies the new retention; return the replicas."""
    leader, options = world.others(world.controller)[0], {"bootstrap_servers": world.bootstrap}
    machines = [leader, *world.others(leader)][:replication_factor]
    replicas = {0: [each.config.node_id for each in machines]}
    async with AdminClient(**options) as admin, Producer(**options) as producer:
        await admin.create_topics([NewTopic("jobs", replica_assignments=replicas)])
        await producer.send_and_wait("other", b"")  # The producer has its id now.
        delay_metadata(world, leader, lag_s)
        await configure(world, ConfigResource.topic("jobs"), "retention.ms", retention_ms)
        await producer.send_and_wait("jobs", b"old", timestamp_ms=world.now_ms - MONTH_MS)
    return machines


@pytest.mark.parametrize(
    ("retention_ms", "lag_s", "start"), [("-1", 15, 0), ("-1", 80, 0), ("1000", 15, 1)]
)
def test_retention_follows_a_config_that_was_set_before_the_write(retention_ms, lag_s, start):
    async def story(world):
        await write_ahead_of_config(world, 3, retention_ms, lag_s)
        await asyncio.sleep(lag_s + 45)
        assert [log_of(each, "jobs").log_start_offset for each in world.machines] == [start] * 3

    assert NetworkWorld(log_retention_check_interval_ms=5000).play(story) == []


@pytest.mark.parametrize("replication_factor", [1, 3])
def test_a_leader_with_a_full_disk_follows_a_retention_that_it_has_not_applied(replication_factor):
    async def story(world):
        machines = await write_ahead_of_config(world, replication_factor, "-1", 120)
        for machine in world.machines:
            machine.disk.capacity_bytes = machine.disk.used_bytes()
        await asyncio.sleep(160)
        assert {log_of(each, "jobs").log_start_offset for each in machines} == {0}

    assert NetworkWorld(log_retention_check_interval_ms=5000).play(story) == []


async def delete_first_record(world, leader):
    """Write a record into a segment of its own, and move the log start past it."""
    await write_expired(world)
    await roll(leader)
    async with AdminClient(bootstrap_servers=world.bootstrap) as admin:
        await admin.delete_records({("jobs", 0): 1})


def segments_of(leader):
    return [each.base_offset for each in log_of(leader, "jobs").segments]


@pytest.mark.parametrize("is_silent", [False, True], ids=["refused", "never caught up"])
def test_a_node_that_cannot_catch_up_frees_only_the_space_of_deleted_records(is_silent):
    async def fail():
        return await asyncio.Event().wait() if is_silent else False

    async def story(world):
        leader = world.others(world.controller)[0]
        check = await retention_by_hand(world, leader, fail)
        await delete_first_record(world, leader)
        await write_expired(world)
        with suppress(TimeoutError):
            async with asyncio.timeout(FREE_INTERVAL_S + 1):
                await check()
        assert (segments_of(leader), log_of(leader, "jobs").log_start_offset) == ([1], 1)

    assert NetworkWorld().play(story) == []


@played
async def test_retention_keeps_freeing_space_while_it_waits_for_the_configs(world):
    leader, answered = world.others(world.controller)[0], asyncio.Event()
    check = await retention_by_hand(world, leader, answered.wait)
    await write_expired(world)
    checking = asyncio.create_task(check())
    await asyncio.sleep(FREE_INTERVAL_S + 1)
    async with AdminClient(bootstrap_servers=world.bootstrap) as admin:
        await admin.delete_records({("jobs", 0): 1})
    assert segments_of(leader) == [0]
    await asyncio.sleep(FREE_INTERVAL_S)
    assert segments_of(leader) == [1]
    answered.set()
    await checking


@played
async def test_a_stopped_check_of_retention_cancels_its_wait_for_the_configs(world):
    answer = asyncio.get_running_loop().create_future()

    async def catch_up():
        return await answer

    check = await retention_by_hand(world, world.others(world.controller)[0], catch_up)
    await write_expired(world)
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(check(), 1)
    await asyncio.sleep(1)
    assert answer.cancelled()


@played
async def test_retention_reports_a_disk_that_fails_during_the_wait_for_the_configs(world):
    leader, failure = world.others(world.controller)[0], StorageFailed("the disk failed")
    check = await retention_by_hand(world, leader, asyncio.Event().wait)
    await write_expired(world)
    parts = parts_of(leader.node)
    with (
        patch.object(parts.store, "save_log_starts", side_effect=failure),
        patch.object(parts.replicas, "on_failure") as on_failure,
    ):
        assert await check() == 0
    on_failure.assert_called_once_with(failure)


@played
async def test_retention_waits_for_the_configs_however_long_that_takes(world):
    async def catch_up():
        await asyncio.sleep(3 * FREE_INTERVAL_S + 1)
        return True

    check = await retention_by_hand(world, world.others(world.controller)[0], catch_up)
    await write_expired(world)
    assert await check() == 1


@played
async def test_retention_does_not_ask_the_controller_if_nothing_has_expired(world):
    catch_up = AsyncMock()
    check = await retention_by_hand(world, world.others(world.controller)[0], catch_up)
    async with Producer(bootstrap_servers=world.bootstrap) as producer:
        await producer.send_and_wait("jobs", b"new")
    assert await check() == 0
    catch_up.assert_not_awaited()


@pytest.mark.parametrize("retention_ms", [None, "20000"], ids=["same config", "new config"])
def test_retention_leaves_alone_what_expires_while_the_node_catches_up(retention_ms):
    """Its retention may have been raised in time, but after the controller's answer."""

    async def story(world):
        async def catch_up():
            if retention_ms:
                await configure(world, jobs, "retention.ms", retention_ms)
            await asyncio.sleep(25)
            return True

        leader, jobs = world.others(world.controller)[0], ConfigResource.topic("jobs")
        check = await retention_by_hand(world, leader, catch_up)
        await configure(world, jobs, "retention.ms", "1" if retention_ms else "20000")
        await write_expired(world)
        await roll(leader)
        async with Producer(bootstrap_servers=world.bootstrap) as producer:
            await producer.send_and_wait("jobs", b"new")
        await asyncio.sleep(1)
        assert [await check(), await check()] == [0 if retention_ms else 1, 2]

    assert NetworkWorld().play(story) == []


@pytest.mark.parametrize(
    ("name", "value", "values"),
    [
        ("cleanup.policy", "delete", [b"0", b"1", b"2"]),
        ("min.compaction.lag.ms", "3600000", [b"0", b"1", b"2"]),
        ("delete.retention.ms", "1", [b"2"]),
    ],
)
def test_compaction_follows_a_config_that_was_set_before_the_write(name, value, values):
    async def story(world):
        leader, options = world.others(world.controller)[0], {"bootstrap_servers": world.bootstrap}
        async with AdminClient(**options) as admin, Producer(**options) as producer:
            await admin.create_topics([compacted_on(leader)])
            await producer.send_and_wait("other", b"")  # The producer has its id now.
            delay_metadata(world, leader, 40)
            await configure(world, ConfigResource.topic("jobs"), name, value)
            await write_versions(producer, leader)
        await asyncio.sleep(60)
        assert await values_of_jobs(world) == values

    assert NetworkWorld(log_cleaner_backoff_ms=5000).play(story) == []


@pytest.mark.parametrize("obstacle", ["no controller", "clock jump", "truncation", "none"])
def test_compaction_does_not_begin_after_an_obstacle_during_the_wait(obstacle):
    async def story(world):
        async def catch_up():
            if obstacle == "clock jump":
                housekeeping._clock.wall.is_trusted = lambda: False
            if obstacle == "truncation":
                log_of(leader, "jobs").truncations += 1
            return obstacle != "no controller"

        leader, options = world.others(world.controller)[0], {"bootstrap_servers": world.bootstrap}
        housekeeping = parts_of(leader.node).housekeeping
        await housekeeping.stop()
        housekeeping._catch_up = catch_up
        async with AdminClient(**options) as admin, Producer(**options) as producer:
            await admin.create_topics([compacted_on(leader)])
            await write_versions(producer, leader)
        await leader.process.create_task(housekeeping.compact_dirty_logs())
        assert len(await values_of_jobs(world)) == (1 if obstacle == "none" else 3)

    assert NetworkWorld().play(story) == []


@played
async def test_a_new_share_group_starts_when_the_controller_answers_again(world):
    leader = world.others(world.controller)[0]
    await fill_jobs(world, leader)
    controller, loop = controller_of(leader), asyncio.get_running_loop()
    send, asked_s = controller.send_request, []

    async def refuse(request, timeout_ms):
        if request != AutoCreateTopics(()):
            return await send(request, timeout_ms)
        asked_s.append(loop.time())
        if len(asked_s) == 1:
            raise ControllerUnavailable("there is no active controller")
        return Refused("NOT_CONTROLLER", "") if len(asked_s) == 2 else await send(request, 1000)

    controller.send_request = refuse
    await read_jobs(world, "g")
    assert len(asked_s) == 3
    assert all(later - each >= PAUSE_S - 0.001 for each, later in pairwise(asked_s))


@played
async def test_the_callers_that_wait_for_an_answer_of_the_controller_share_the_next_request(world):
    follower = world.others(world.controller)[0]
    controller, parts = controller_of(follower), parts_of(follower.node).coordinators.parts
    with patch.object(controller, "send_request", wraps=controller.send_request) as send:
        calls = [follower.process.create_task(parts.catch_up()) for _ in range(50)]
        assert await asyncio.gather(*calls) == [True] * 50
    assert [each.args[0] for each in send.call_args_list].count(AutoCreateTopics(())) == 2


@played
async def test_a_controller_that_may_have_a_successor_does_not_count_as_caught_up(world):
    first = world.controller
    controller, parts = controller_of(first), parts_of(first.node).coordinators.parts
    assert await first.process.create_task(parts.catch_up())
    with patch.object(type(controller.quorum), "is_confirmed", False):
        assert not await first.process.create_task(parts.catch_up())


@played
async def test_a_controller_that_may_have_a_successor_still_tries_to_create_a_topic(world):
    first = world.controller
    controller = controller_of(first)
    with patch.object(type(controller.quorum), "is_confirmed", False):
        await first.process.create_task(controller.send_request(AutoCreateTopics(("t",)), 1000))
    assert "t" in controller.image.topics


@played
async def test_a_node_that_lacks_only_the_last_record_has_not_caught_up(world):
    follower = world.others(world.controller)[0]
    controller, parts = controller_of(follower), parts_of(follower.node).coordinators.parts
    apply_batch = controller._apply_batch

    async def apply_late(epoch, records):
        await asyncio.sleep(5)
        await apply_batch(epoch, records)

    async with AdminClient(bootstrap_servers=world.bootstrap) as admin:
        change = ConfigChange("share.auto.offset.reset", "earliest")
        # The first config of any group takes two records.
        await admin.incremental_alter_configs({ConfigResource.group("earlier"): [change]})
        await follower.process.create_task(parts.catch_up())
        controller._apply_batch = apply_late
        await admin.incremental_alter_configs({ConfigResource.group("g"): [change]})
    assert controller.committed_offset == controller_of(world.controller).committed_offset - 1
    assert await follower.process.create_task(parts.catch_up())
    assert parts.group_config("g").share_auto_offset_reset == "earliest"


def catching_up_with(send_request):
    return CatchingUp(AsyncMock(send_request=send_request)).catch_up


@played
async def test_the_callers_that_share_a_request_to_the_controller_share_its_failure(world):
    async def stay_silent(request, timeout_ms):
        await asyncio.sleep(timeout_ms / 1000)
        raise ControllerUnavailable("the controller did not answer")

    catch_up = catching_up_with(stay_silent)
    assert await asyncio.gather(catch_up(), catch_up(), catch_up()) == [False] * 3


@played
async def test_a_cancelled_request_to_the_controller_answers_no_other_caller(world):
    requests = asyncio.Queue()

    async def send_request(request, timeout_ms):
        requests.put_nowait(answer := asyncio.get_running_loop().create_future())
        return await answer

    catch_up = catching_up_with(send_request)
    first, second, third = (asyncio.create_task(catch_up()) for _ in range(3))
    (await requests.get()).set_result(Done(1))
    await requests.get()
    second.cancel()
    async with asyncio.timeout(1):
        (await requests.get()).set_result(Refused("NOT_CONTROLLER", ""))
    assert (await first, await third) == (True, False)


@pytest.mark.parametrize(
    ("has_caught_up", "starts"), [(True, [1, 2, 2]), (False, [0, 0, 0])], ids=["current", "refused"]
)
def test_retention_keeps_up_with_the_writes(has_caught_up, starts):
    async def story(world):
        leader = world.others(world.controller)[0]
        check = await retention_by_hand(world, leader, AsyncMock(return_value=has_caught_up))
        await write_expired(world)
        assert await check() == starts[0]
        await write_expired(world)
        assert [await check(), await check()] == starts[1:]

    assert NetworkWorld().play(story) == []


@played
async def test_retention_leaves_alone_what_is_written_while_the_node_catches_up(world):
    asked, answered = asyncio.Event(), asyncio.Event()

    async def catch_up():
        asked.set()
        return await answered.wait()

    check = await retention_by_hand(world, world.others(world.controller)[0], catch_up)
    await write_expired(world)
    checking = asyncio.create_task(check())
    await asked.wait()
    await write_expired(world)
    answered.set()
    assert [await checking, await check()] == [0, 2]


@played
async def test_a_share_group_whose_start_was_not_stored_catches_up_again(world):
    leader, write = world.others(world.controller)[0], Persister.write
    await fill_jobs(world, leader)
    failing, changed = asyncio.Event(), asyncio.Event()

    async def fail_once(*arguments):
        if failing.is_set():
            return await write(*arguments)
        failing.set()
        await changed.wait()
        return ErrorCode.COORDINATOR_NOT_AVAILABLE

    options = {"bootstrap_servers": world.bootstrap, "configure_group": False}
    with patch.object(Persister, "write", fail_once):
        async with ShareConsumer("jobs", group_id="g", **options) as member:
            reading = asyncio.create_task(values_within(member, 30))
            await failing.wait()
            delay_metadata(world, leader, 10)
            await configure(world, ConfigResource.group("g"), "share.auto.offset.reset", "earliest")
            changed.set()
            assert await reading == [b"first"]


@pytest.mark.parametrize(
    ("has_left", "values"), [(False, [b"second"]), (True, [])], ids=["same member", "later member"]
)
def test_a_share_group_at_the_end_gets_what_is_written_during_a_failed_load(has_left, values):
    async def story(world):
        async def fail_until_written(*arguments):
            if written.is_set():
                return await write(*arguments)
            failing.set()
            await asyncio.sleep(1)
            return ErrorCode.COORDINATOR_NOT_AVAILABLE

        options = {"bootstrap_servers": world.bootstrap}
        new_member = partial(ShareConsumer, "jobs", group_id="g", configure_group=False, **options)
        await fill_jobs(world, world.others(world.controller)[0])
        failing, written, write = asyncio.Event(), asyncio.Event(), Persister.write
        with patch.object(Persister, "write", fail_until_written):
            async with Producer(**options) as producer, AsyncExitStack() as members:
                member = await members.enter_async_context(new_member())
                while not failing.is_set():
                    assert await values_within(member, 1) == []
                await producer.send_and_wait("jobs", b"second")
                assert await values_within(member, 5) == []
                if has_left:
                    await members.aclose()
                    await asyncio.sleep(5)
                    member = await members.enter_async_context(new_member())
                written.set()
                assert await values_within(member, 20) == values

    assert NetworkWorld().play(story) == []


@pytest.mark.parametrize(("event", "start"), [("a member leaves", 1), ("all sessions end", 2)])
def test_a_share_group_keeps_the_start_of_a_failed_load_while_it_has_a_session(event, start):
    async def story(world):
        async def fail_to_load():
            shares.sessions.open("g", "staying")
            leaving = shares.sessions.open("g", "leaving")
            shares.open(key, partition).close(ErrorCode.COORDINATOR_NOT_AVAILABLE)
            if event == "a member leaves":
                shares.close_session(leaving)
            else:
                await shares.clear()

        async def load_again():
            return shares.open(key, partition).max_start_offset

        leader = world.others(world.controller)[0]
        await fill_jobs(world, leader)
        parts = parts_of(leader.node)
        shares, partition = parts.coordinators.shares.running, parts.replicas.find("jobs", 0)
        key = SharePartitionKey("g", parts.coordinators.parts.image.topics["jobs"].topic_id, 0)
        await leader.process.create_task(fail_to_load())
        async with Producer(bootstrap_servers=world.bootstrap) as producer:
            await producer.send_and_wait("jobs", b"second")
        assert await leader.process.create_task(load_again()) == start

    assert NetworkWorld().play(story) == []


@played
async def test_a_caller_asks_the_controller_while_an_earlier_one_waits_for_its_records(world):
    applied, controller = asyncio.Event(), AsyncMock()
    controller.send_request.return_value = Done(1)
    controller.wait_until_applied = lambda _: applied.wait()
    catch_up = CatchingUp(controller).catch_up
    calls = asyncio.gather(catch_up(), catch_up())
    await asyncio.sleep(1)
    assert controller.send_request.await_count == 2
    applied.set()
    assert await calls == [True, True]

"""A node whose clock is far from that of the others deletes nothing by age."""

import pytest

from minikafka.broker.controller.clocks import MAX_SKEW_MS, UNKNOWN_TIME
from minikafka.broker.node.cluster_clock import MAX_SILENCE_S, ClusterClock
from minikafka.broker.runtime.process import ExpirationClock
from minikafka.protocol.records import iterate, iterate_batches

from ...sim.three_nodes import ThreeNodes
from ...support.parts import parts_of
from ..in_process import SetClock

DAY_MS = 86_400_000
WARNING = "deletes nothing by age"


def compare(clock: ClusterClock, cluster_time_ms: int) -> None:
    clock.compare(clock.read(), cluster_time_ms)


def test_nothing_expires_before_the_first_comparison(caplog):
    system = SetClock()
    clock = ClusterClock(system)
    expiration = ExpirationClock(clock)
    compare(clock, UNKNOWN_TIME)
    assert expiration.before_ms(DAY_MS) < 0
    assert WARNING not in caplog.text
    assert clock.awaits_comparison()
    system.advance(int(MAX_SILENCE_S * 1000))
    compare(clock, UNKNOWN_TIME)
    assert WARNING in caplog.text
    assert not clock.awaits_comparison()
    compare(clock, system.now + MAX_SKEW_MS)
    assert expiration.before_ms(DAY_MS) == system.now - DAY_MS


def test_a_slow_start_causes_no_warning_about_clocks(caplog):
    system = SetClock()
    clock = ClusterClock(system)
    system.advance(int(MAX_SILENCE_S * 1000))
    compare(clock, UNKNOWN_TIME)  # The other nodes have not sent their first heartbeats yet.
    system.advance(int(MAX_SILENCE_S * 1000) - 1000)
    compare(clock, UNKNOWN_TIME)
    assert WARNING not in caplog.text
    system.advance(2000)
    compare(clock, UNKNOWN_TIME)
    assert WARNING in caplog.text


def test_a_jump_counts_before_the_next_comparison():
    system = SetClock()
    clock = ClusterClock(system)
    compare(clock, system.now)
    system.now += DAY_MS
    assert not clock.is_trusted()


@pytest.mark.parametrize("error_ms", [DAY_MS, -DAY_MS])
def test_a_wrong_node_uses_the_time_of_the_cluster_until_its_own_is_right(error_ms, caplog):
    system, right_ms = SetClock(SetClock().now + error_ms), SetClock().now
    clock = ClusterClock(system)
    for cluster_time_ms in (right_ms, right_ms, UNKNOWN_TIME):
        compare(clock, cluster_time_ms)
        assert (clock.now_ms(), clock.is_trusted()) == (right_ms, False)
    assert caplog.text.count(WARNING) == 1
    system.now = right_ms + 5
    assert clock.now_ms() == right_ms
    compare(clock, right_ms)
    assert (clock.now_ms(), clock.is_trusted()) == (right_ms + 5, True)


def test_a_late_response_does_not_make_a_clock_wrong():
    system = SetClock()
    clock = ClusterClock(system)
    sent = clock.read()
    system.advance(DAY_MS)
    clock.compare(sent, sent.time_ms)
    assert clock.is_trusted()


@pytest.mark.parametrize("node_id", [1, 2, 3])
def test_a_leader_that_starts_with_a_wrong_clock_deletes_nothing(node_id, caplog):
    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([node_id])
        await nodes.stop(1, 2, 3)
        nodes.machine(node_id).clock.ahead_ms = 8 * DAY_MS
        await nodes.start(1, 2, 3)
        await nodes.checks()
        assert nodes.replica(node_id).is_leader
        assert nodes.replica(node_id).log.log_start_offset == 0
        assert caplog.text.count(WARNING) == 1

    ThreeNodes().run(test)


def test_a_controller_with_a_wrong_clock_does_not_stop_retention_on_the_others():
    async def test(nodes: ThreeNodes) -> None:
        wrong = nodes.controller.config.node_id
        nodes.machine(wrong).clock.ahead_ms = 8 * DAY_MS
        await nodes.fill(
            [*(each for each in (1, 2, 3) if each != wrong), wrong], retention_ms="9000"
        )
        await nodes.until(lambda: nodes.first_stored() == [10, 10, 10])
        trusted = {
            each
            for each, one in enumerate(nodes.machines, 1)
            if parts_of(one.node).clock.is_trusted()
        }
        assert trusted == {1, 2, 3} - {wrong}

    ThreeNodes().run(test)


def test_retention_goes_on_after_the_clock_of_the_leader_was_ahead():
    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1, 2, 3], retention_ms="30000")
        nodes.machine(1).clock.ahead_ms = 8 * DAY_MS
        await nodes.checks()
        assert nodes.first_stored() == [0, 0, 0]
        nodes.machine(1).clock.ahead_ms = 0
        await nodes.until(lambda: nodes.first_stored() == [10, 10, 10])

    ThreeNodes().run(test)


@pytest.mark.parametrize("timestamp_type", ["CreateTime", "LogAppendTime"])
def test_the_next_leader_keeps_what_a_leader_with_a_clock_behind_has_stored(timestamp_type):
    async def test(nodes: ThreeNodes) -> None:
        nodes.machine(1).clock.ahead_ms = -8 * DAY_MS
        await nodes.checks(2)
        await nodes.fill([1, 2, 3], message_timestamp_type=timestamp_type)
        await nodes.stop(1)
        await nodes.checks()
        assert [nodes.replica(each).log.log_start_offset for each in (2, 3)] == [0, 0]

    ThreeNodes().run(test)


def test_a_follower_that_starts_with_a_wrong_clock_keeps_tombstones_and_producers():
    async def write(nodes: ThreeNodes) -> None:
        for _ in range(10):
            await (await nodes.producer.send("orders", b"value", key=b"filler"))
        await nodes.checks()

    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1, 2, 3], cleanup_policy="compact", min_cleanable_dirty_ratio="0")
        await (await nodes.producer.send("orders", None, key=b"0"))
        await write(nodes)
        await nodes.stop(3)
        nodes.machine(3).clock.ahead_ms = 8 * DAY_MS
        await nodes.start(3)
        await nodes.checks()
        replica = nodes.replica(3)
        assert replica.producers.last_offsets()
        await write(nodes)
        batch = next(iterate_batches(replica.read(10, 1, at_least_one=True).read()))
        assert [(each.offset, each.value) for each in iterate(batch)] == [(10, None)]

    ThreeNodes(log_flush_offset_checkpoint_interval_ms=1000).run(test)


def test_a_clock_that_is_set_back_stamps_nothing_before_the_cluster_agrees():
    system = SetClock()
    clock, right_ms = ClusterClock(system), system.now
    compare(clock, right_ms)
    system.now -= 8 * DAY_MS
    assert clock.now_ms() == right_ms
    compare(clock, UNKNOWN_TIME)
    assert clock.now_ms() == right_ms
    compare(clock, system.now)
    assert clock.now_ms() == system.now


def test_a_node_that_was_suspended_knows_the_time_at_once():
    system = SetClock()
    clock = ClusterClock(system)
    compare(clock, system.now)
    system.now += DAY_MS
    assert clock.now_ms() == system.now

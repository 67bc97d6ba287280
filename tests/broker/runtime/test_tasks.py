"""No background work of a node dies unnoticed."""

import ast
import asyncio
from collections import Counter
from contextvars import Context
from pathlib import Path

import pytest

import minikafka.broker
from minikafka.broker.controller import controller
from minikafka.broker.coordinator.shard import Shard
from minikafka.broker.node.parts import NodeError
from minikafka.broker.raft.metadata_log import MetadataLog
from minikafka.broker.replica.fetcher import LeaderFetcher
from minikafka.broker.runtime.tasks import RESTART_S, TaskFailed, guarded, start_task
from minikafka.protocol.topic_partition import TopicPartition

from ...sim.three_nodes import ThreeNodes
from ...support.parts import parts_of
from ..in_process import batch_of, produce_request, serving

STARTERS = {
    *("create_task", "ensure_future", "Task", "TaskGroup", "run_coroutine_threadsafe"),
    *("call_later", "call_at", "Thread", "Timer", "start_new_thread", "run_in_executor"),
}
WITHOUT_THE_RULE = {
    "runtime/tasks.py": (1, "it is the rule"),
    "node/node.py": (1, "the start, which is awaited"),
    "node/node_process.py": (1, "the start, which is awaited"),
    "network/scheduler.py": (1, "one request"),
    "network/control_port.py": (3, "one connection"),
    "network/flow.py": (1, "one connection"),
    "network/secure_connection.py": (2, "one connection"),
    "raft/link.py": (1, "one request with its handshake, whose caller waits for it"),
    "peers/brokers.py": (2, "one request, and one connection"),
    "coordinator/coordinator.py": (1, "it sets its next timer before it does the work"),
    "group/timers.py": (2, "one deadline of one group, whose next request sets it again"),
    "group/share/service.py": (1, "one change of a group, whose next change starts it again"),
    "transaction/coordinator.py": (1, "one request"),
    "transaction/markers.py": (1, "one request"),
    "transaction/shard.py": (2, "the delay of one write"),
    "share/leader.py": (1, "a share partition is closed, and loaded again by its next request"),
    "share/partition.py": (3, "one deadline of a share partition"),
    "replica/fetcher.py": (1, "the time limit of one request"),
    "replica/housekeeping.py": (1, "one wait for the newest configs, which is awaited"),
    "replica/lease/confirmation.py": (2, "the time limit and the pauses of one request"),
    "handlers/offset_fetch.py": (1, "it closes one connection"),
    "replica/movements.py": (3, "it ends with the requests of a watcher"),
    "runtime/events.py": (1, "it ends with the requests of a watcher"),
    "log/files.py": (3, "a flush gives its exception to the caller; the others do one job"),
}
"""File -> how many tasks, timers and threads it starts by itself, and why it may."""


def name_of(node: ast.AST) -> str:
    function = getattr(node, "func", None)
    return getattr(function, "attr", None) or getattr(function, "id", "")


def test_every_task_timer_and_thread_follows_the_rule_or_has_a_reason():
    root, found = Path(minikafka.broker.__file__).parent, Counter()
    for path in root.rglob("*.py"):
        for node in ast.walk(ast.parse(path.read_text())):
            if name_of(node) in STARTERS and "guarded" not in map(name_of, node.args):
                found[path.relative_to(root).as_posix()] += 1
    assert dict(found) == {path: count for path, (count, _) in WITHOUT_THE_RULE.items()}


class Bug(Exception):
    pass


def fail(*_):
    raise Bug


@pytest.mark.parametrize(
    ("part", "method"),
    [("checkpointer", "save"), ("replicas", "_flushed")],
    ids=["started with the node", "started by a request"],
)
async def test_a_task_that_fails_stops_its_node_and_no_other(
    tmp_path, monkeypatch, caplog, part, method
):
    options = {"log_flush_offset_checkpoint_interval_ms": 10}
    async with serving(tmp_path / "a", **options) as node, serving(tmp_path / "b") as other:
        await node.create("orders")
        client = await node.connect()
        monkeypatch.setattr(getattr(parts_of(node.node), part), method, fail)
        client.send(produce_request("orders", batch_of()), 9)
        failure = await node.failure()
        assert (type(failure), type(failure.error)) == (TaskFailed, Bug)
        assert [each.exc_info[0] for each in caplog.records if each.exc_info] == [Bug]
        assert not other.node.stopping.done()


async def test_a_task_that_fails_during_the_start_ends_it(tmp_path, monkeypatch):
    monkeypatch.setattr(MetadataLog, "append", fail)
    with pytest.raises(NodeError) as raised:
        async with serving(tmp_path):
            pass
    assert isinstance(raised.value.__cause__, TaskFailed)


async def test_a_cancelled_task_is_not_a_failure(tmp_path):
    async with serving(tmp_path) as node:
        task = start_task(asyncio.Event().wait(), "waiting")
        task.cancel()
        await asyncio.wait([task])
        assert not node.node.stopping.done()


async def test_a_failure_outside_any_node_is_only_logged(caplog):
    Context().run(guarded(fail, "a timer"))
    assert [each.exc_info[0] for each in caplog.records if each.exc_info] == [Bug]


def test_a_timer_that_fails_stops_its_node(monkeypatch):
    async def test(nodes: ThreeNodes) -> None:
        stopping = nodes.machine(2).node.stopping
        monkeypatch.setattr(parts_of(nodes.machine(2).node).replicas, "shrink_isrs", fail)
        await nodes.until(lambda: not nodes.machine(2).is_on)
        assert isinstance(stopping.result().error, Bug)
        assert [each.is_on for each in nodes.machines] == [True, False, True]

    ThreeNodes().run(test)


def test_a_controller_with_a_full_queue_of_commands_still_changes_its_own_isr(monkeypatch):
    async def test(nodes: ThreeNodes) -> None:
        leader, follower = nodes.controller, nodes.others(nodes.controller)[0]
        leader_id = leader.config.node_id
        await nodes.fill([leader_id, follower.config.node_id], min_insync_replicas="1")
        monkeypatch.setattr(controller, "MAX_QUEUED_COMMANDS", 0)
        follower.hang_disk()
        await nodes.producer.send("orders", b"next")
        await nodes.until(lambda: not leader.is_on or nodes.replica(leader_id).isr == (leader_id,))
        assert leader.is_on
        follower.release_disk()

    ThreeNodes().run(test)


def test_replication_starts_again_after_a_failure(monkeypatch):
    async def test(nodes: ThreeNodes) -> None:
        errors = []
        nodes.loop.set_exception_handler(lambda _, context: errors.append(context["exception"]))
        await nodes.fill([1, 2])
        with monkeypatch.context() as patch:
            patch.setattr(LeaderFetcher, "_fetch_once", fail)
            await nodes.until(lambda: errors)
        async with asyncio.timeout(RESTART_S + 1):
            await nodes.producer.send_and_wait("orders", b"next")
            await nodes.until(lambda: nodes.replica(2).high_watermark == 11)
        assert [type(each) for each in errors] == [Bug]

    ThreeNodes().run(test)


def test_a_coordinator_loads_its_state_again_after_a_failure(monkeypatch):
    async def test(nodes: ThreeNodes) -> None:
        errors = []
        nodes.loop.set_exception_handler(lambda _, context: errors.append(context["exception"]))
        await nodes.fill([1, 2, 3])
        offsets = {TopicPartition("orders", 0): 7}
        await nodes.admin.alter_group_offsets("shop", offsets)
        await nodes.stop(1, 2, 3)
        with monkeypatch.context() as patch:
            patch.setattr(Shard, "load", fail)
            await nodes.start(1, 2, 3)
            listing = asyncio.create_task(nodes.admin.list_group_offsets("shop"))
            await nodes.until(lambda: errors)
        assert [each.offset for each in (await listing).values()] == [7]
        assert all(each.is_on for each in nodes.machines)

    ThreeNodes().run(test)

"""Follows a record, a replicated write, a failover and a job, for the tour.

Each path is a list of steps, which chooses how much detail a reader gets. A scenario runs the real
code while `sys.setprofile` watches its calls, and fails unless the steps run in this order and in
these processes. The files and the descriptions in the tables come from the functions that ran.

A scenario is watched from its hundredth request on: a connection's first one is not typical.

A step is named `Class.method` or `module.function`, without folders, so it survives a move.
"""

import asyncio
import inspect
import logging
import sys
import tempfile
from collections.abc import Awaitable, Callable, Generator, Mapping, Sequence
from contextlib import contextmanager
from functools import reduce
from pathlib import Path
from types import FrameType
from typing import Any
from unittest.mock import patch

from minikafka import NewTopic
from minikafka.tasks import Queue, QueueWorker
from minikafka.tasks.sending import Sender

from ..broker.in_process import batch_of, fetch_request, produce_request, serving
from ..sim.process import PROCESS
from ..sim.three_nodes import ThreeNodes

ROOT = Path(__file__).parents[2].resolve()
CLIENT_HOST = "127.0.2.1"
EARLIER_REQUESTS = 99
WITHOUT_SHORTCUT = {
    "Shortcut.handle": "produce.handle",
    "ShortcutWait.finish": "ProduceWait.finish",
}
"""The steps of the produce shortcut, and those that a first request takes in their place."""

type Step = tuple[str, str]
"""The role of a process, "" for any; and the name of a function."""


def steps(role: str, *names: str) -> list[Step]:
    """Return consecutive steps of one process."""
    return [(role, name) for name in names]


PRODUCE = steps(
    "",
    "Connection.buffer_updated",
    "Connection._handle_request",
    "Dispatcher.dispatch",
    "Shortcut.handle",
    "appending.append",
    "Scheduler.end_event",
    "ReplicaManager.settle",
    "Log.write",
    "Purgatory.park",
    "Files.flush",
    "Log.flushed",
    "ShortcutWait.finish",
    "Connection.send_responses",
)
FETCH = steps("", "fetch.handle", "PartitionReader.read", "Log.read", "Connection.send_responses")
REPLICATED_WRITE = [
    *steps("leader", "Log.write", "leading.read_for"),
    *steps("follower", "following.append_as_follower", "ReplicaManager.flush"),
    *steps("follower", "LeaderFetcher._next_request"),
    *steps("leader", "leading.follower_fetched", "Partition.advance_high_watermark"),
    *steps("leader", "ShortcutWait.finish"),
]
FAILOVER = [
    *steps("controller", "Liveness.connection_closed", "Liveness.tick"),
    *steps("controller", "brokers.change_broker_state", "partitions.update_partition"),
    *steps("controller", "Raft.propose"),
    *steps("new leader", "ReplicaHost.apply", "Partition.lead"),
    *steps("producer", "Metadata.update", "Sender._send"),
]
JOB = [
    *steps("application", "Job.create", "Sender.send", "Producer.send"),
    *steps("broker", "Shortcut.handle", "Window.acquire"),
    *steps("worker", "Dispatcher.dispatch", "Job.parse", "Queue.call"),
    *steps("broker", "Window.acknowledge", "ShareShard.begin_write"),
    *steps("worker", "Upkeep.delete_finished"),
]


class Recording:
    """The calls that match a list of steps, after `earlier` requests of the same kind."""

    def __init__(self, wanted: Sequence[Step], earlier: int) -> None:
        replaced = {} if earlier else WITHOUT_SHORTCUT
        self.earlier = earlier
        self._wanted = [(role, replaced.get(name, name)) for role, name in wanted]
        self._functions: list[Callable[..., Any]] = []
        self._hosts: Mapping[str, str] = {}

    @contextmanager
    def watching(self, hosts: Mapping[str, str] | None = None) -> Generator[None]:
        """Watch the calls of this thread; `hosts` has the simulated host of a role that has one."""
        self._hosts, previous = hosts or {}, sys.getprofile()
        sys.setprofile(self._note)
        try:
            yield
        finally:
            sys.setprofile(previous)

    def _note(self, frame: FrameType, event: str, _: Any) -> None:
        if event != "call" or len(self._functions) == len(self._wanted):
            return
        role, name = self._wanted[len(self._functions)]
        module, qualified = frame.f_globals.get("__name__", ""), frame.f_code.co_qualname
        if not module.startswith("minikafka.") or not f"{module}.{qualified}".endswith(f".{name}"):
            return
        process = PROCESS.get()
        if role not in self._hosts or (process and process.host == self._hosts[role]):
            self._functions.append(reduce(getattr, qualified.split("."), sys.modules[module]))

    def table(self) -> str:
        """Return the steps as a table, with a column for the processes if there are several."""
        missing = self._wanted[len(self._functions) :]
        assert not missing, (
            f"{missing[0]} is not called as step {len(self._functions) + 1}: "
            "update tests/support/record_path.py"
        )
        rows = [["step", "process", "function", "purpose"], ["---"] * 4]
        for number, function in enumerate(self._functions, 1):
            role, _ = self._wanted[number - 1]
            path = Path(inspect.getfile(function)).resolve().relative_to(ROOT).as_posix()
            summary = (inspect.getdoc(function) or "").partition("\n")[0]
            rows.append([str(number), role, f"`{path}::{function.__qualname__}`", summary])
        if len({role for role, _ in self._wanted}) == 1:
            rows = [[row[0], *row[2:]] for row in rows]
        return "\n".join(f"| {' | '.join(row)} |" for row in rows)


def produce_path(earlier: int = EARLIER_REQUESTS) -> str:
    """Return the table for a produce request with acks=all."""
    return asyncio.run(_write_and_read(earlier))[0].table()


def fetch_path(earlier: int = EARLIER_REQUESTS) -> str:
    """Return the table for a fetch request."""
    return asyncio.run(_write_and_read(earlier))[1].table()


async def _write_and_read(earlier: int) -> tuple[Recording, Recording]:
    """Use a real node: the simulator replaces its sockets and its threads."""
    produced, fetched = Recording(PRODUCE, earlier), Recording(FETCH, earlier)
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as directory:
        async with serving(Path(directory)) as node:
            await node.create("orders")
            client = await node.connect()
            produce, fetch = produce_request("orders", batch_of()), fetch_request("orders", 0)
            for recording, request, version in (produced, produce, 9), (fetched, fetch, 12):
                for _ in range(earlier):
                    await client.call(request, version)
                with recording.watching():
                    await client.call(request, version)
    return produced, fetched


def replicated_write_path(earlier: int = EARLIER_REQUESTS) -> str:
    """Return the table for a record with acks=all and two replicas."""
    return _simulated(REPLICATED_WRITE, _write, earlier)


async def _write(cluster: ThreeNodes, recording: Recording) -> None:
    leader, follower = await _create_orders(cluster, replicas=2)
    hosts = _hosts(cluster, {"leader": leader, "follower": follower})
    await _send(cluster, recording.earlier)
    await cluster.checks(1)  # Until the follower's fetch request waits again.
    with recording.watching(hosts):
        await cluster.producer.send_and_wait("orders", b"apples")


def failover_path(earlier: int = EARLIER_REQUESTS) -> str:
    """Return the table for a leader that is killed while a producer writes."""
    return _simulated(FAILOVER, _fail_over, earlier)


async def _fail_over(cluster: ThreeNodes, recording: Recording) -> None:
    leader, successor, controller = await _create_orders(cluster, replicas=3)
    await _send(cluster, max(recording.earlier, 1))
    hosts = _hosts(cluster, {"controller": controller, "new leader": successor})
    with recording.watching(hosts | {"producer": CLIENT_HOST}):
        cluster.machine(leader).kill()
        await cluster.producer.send_and_wait("orders", b"pears")


def job_path(earlier: int = EARLIER_REQUESTS) -> str:
    """Return the table for a job of a queue, from its creation to its deletion."""
    return _simulated(JOB, _run_job, earlier)


async def _run_job(cluster: ThreeNodes, recording: Recording) -> None:
    mail = Queue("mail", partitions=1, bootstrap_servers=cluster.bootstrap)

    @mail.task
    async def welcome(user_id: int) -> None: ...

    # `enqueue` would run the sender in another thread, outside the simulated network.
    sender = Sender(mail._cluster, mail._topic, timeout_s=30, is_share=True)
    hosts = {"application": CLIENT_HOST, "worker": CLIENT_HOST}
    with patch("time.time", lambda: cluster.now_ms / 1000):
        for number in range(recording.earlier):
            await sender.send([welcome.job(number)])
        with recording.watching(hosts):
            await sender.send([welcome.job(7)])
            await sender.close()
            async with QueueWorker(mail) as worker:
                await worker.run(until=lambda statistics: statistics.done > recording.earlier)


def _simulated(
    wanted: Sequence[Step],
    scenario: Callable[[ThreeNodes, Recording], Awaitable[None]],
    earlier: int,
) -> str:
    recording, cluster = Recording(wanted, earlier), ThreeNodes()
    previous = logging.root.manager.disable
    logging.disable(logging.ERROR)  # The scenarios cause failures.
    try:
        cluster.run(lambda _: scenario(cluster, recording))
    finally:
        logging.disable(previous)
    cluster.loop.set_exception_handler(lambda *_: None)  # The nodes have ended within requests.
    return recording.table()


async def _create_orders(cluster: ThreeNodes, replicas: int) -> list[int]:
    """Create a partition and return its nodes: the leader first, and the controller last."""
    nodes = sorted((1, 2, 3), key=lambda each: cluster.machine(each) is cluster.controller)[
        :replicas
    ]
    await cluster.admin.create_topics([NewTopic("orders", replica_assignments={0: nodes})])
    await cluster.checks(1)  # Until the fetch requests of the followers wait at the leader.
    return nodes


async def _send(cluster: ThreeNodes, requests: int) -> None:
    for _ in range(requests):
        await cluster.producer.send_and_wait("orders", b"apples")


def _hosts(cluster: ThreeNodes, nodes: Mapping[str, int]) -> dict[str, str]:
    return {role: cluster.machine(node_id).host for role, node_id in nodes.items()}

"""What the processes of a queue log while brokers are down."""

import asyncio
import logging
from collections import defaultdict
from collections.abc import Awaitable, Callable, Iterator

import pytest

from minikafka import AdminClient, Consumer, NewTopic, Producer

from ..sim.process import PROCESS
from ..support.effort import variants
from .programs import Program, SenderProgram, WorkerProgram
from .stage import LOCK_S, Setup
from .world import QueueWorld

type Lines = dict[str, list[str]]
type Event = Callable[[QueueWorld], Awaitable[None]]


@pytest.fixture
def lines(quiet, caplog) -> Iterator[Lines]:
    """The warnings of the clients, by the role of their process."""
    found: Lines = defaultdict(list)

    def collect(record: logging.LogRecord) -> bool:
        role = getattr(PROCESS.get(), "name", "").partition("-")[0]
        if role in ("worker", "sender", "reader") and record.name != "minikafka.simulation":
            found[role].append(record.getMessage())
        return True

    logging.disable(logging.INFO)
    caplog.handler.addFilter(collect)
    yield found
    caplog.handler.removeFilter(collect)


def start_reader(world: QueueWorld, replicas: int) -> None:
    """Start a process with a plain producer and consumer of a topic of its own."""

    async def live() -> None:
        options = {"bootstrap_servers": world.bootstrap}
        async with AdminClient(**options) as admin:
            await admin.create_topics([NewTopic("plain", 3, replicas)])
        async with (
            Producer(**options) as producer,
            Consumer("plain", group_id="g", auto_offset_reset="earliest", **options) as consumer,
        ):
            while True:
                await producer.send("plain", b"x")
                consumer.acknowledge(await consumer.getmany(timeout_ms=1000))
                await asyncio.sleep(1)

    Program(world, "reader").process.create_task(live())


def play(setup: Setup, event: Event, replicas: int | None = None) -> None:
    """Let an event happen to a worker, a sender and a reader that have all done some work."""

    async def story(world: QueueWorld) -> None:
        WorkerProgram(world)
        sender = SenderProgram(world)
        start_reader(world, replicas or setup.nodes)
        await sender.send(world.job())
        await asyncio.sleep(8)
        with world.disturbed():
            await event(world)
            await world.heal()
            await asyncio.sleep(12)
        await sender.send(world.job())

    assert QueueWorld(setup).play(story) == []


def kinds(lines: list[str]) -> list[str]:
    """Shorten the lines about the whole cluster to a word."""
    return ["lost" if "not responded" in e else "back" if "is back" in e else e for e in lines]


@pytest.mark.long_except("1-True-stop")
@pytest.mark.parametrize(
    ("nodes", "share", "way"), [(1, True, "stop"), (1, False, "kill"), (3, True, "kill")]
)
def test_an_outage_gives_each_process_a_warning_a_reminder_and_an_end(lines, nodes, share, way):
    async def outage(world: QueueWorld) -> None:
        for machine in world.machines:
            getattr(machine, way)()
        await asyncio.sleep(80)

    play(Setup(nodes=nodes, share=share, has_neighbour=True, has_hook=True), outage)
    expected = {role: ["lost", "lost", "back"] for role in ("worker", "sender", "reader")}
    assert {role: kinds(each) for role, each in lines.items()} == expected


@pytest.mark.long
def test_a_frozen_broker_is_an_outage_too(lines):
    async def freeze(world: QueueWorld) -> None:
        world.machines[0].pause()
        await asyncio.sleep(45)
        world.machines[0].resume()

    play(Setup(), freeze)
    assert kinds(lines["worker"]) == ["lost", "back"]


@pytest.mark.parametrize("nodes", variants([1, 3], 1))
def test_a_restart_of_each_node_gives_no_warning(lines, nodes):
    async def restart(world: QueueWorld) -> None:
        for machine in world.machines:
            await world.shut_down(machine)
            await asyncio.sleep(5)
            await world.heal()

    play(Setup(nodes=nodes), restart)
    assert lines == {}


@pytest.mark.parametrize("has_expired", [False, True], ids=["restart", "expiry"])
def test_the_lost_lock_of_a_running_job_gives_a_warning_only_if_it_has_expired(lines, has_expired):
    async def story(world: QueueWorld) -> None:
        worker = WorkerProgram(world)
        await SenderProgram(world).send(world.job(duration_s=3 * LOCK_S))
        await world.until(lambda: worker.running)
        with world.disturbed():
            if has_expired:
                worker.process.pause()
                await asyncio.sleep(LOCK_S + 1)
                worker.process.resume()
            else:
                await world.shut_down(world.machines[0])
                await world.heal()
            await asyncio.sleep(LOCK_S)

    assert QueueWorld(Setup()).play(story) == []
    assert any("lost their locks" in each for each in lines["worker"]) == has_expired


@pytest.mark.long
def test_one_lost_broker_is_reported_where_it_leaves_partitions_without_a_leader(lines):
    async def lose_one(world: QueueWorld) -> None:
        await world.shut_down(world.machines[0])
        await asyncio.sleep(30)

    play(Setup(nodes=3), lose_one, replicas=1)
    [line] = lines.pop("reader")
    assert "'plain'" in line
    assert "LEADER_NOT_AVAILABLE" in line
    assert lines == {}

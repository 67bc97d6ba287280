"""What nodes and commands say while other nodes are down."""

import asyncio
import logging
import re

import pytest

from minikafka import AdminClient, KafkaError, KafkaTimeout, NewTopic, Producer, WrongCredentials
from minikafka.broker.node import cluster_member, status_log
from minikafka.cli import majority
from minikafka.cli.majority import MajorityWatch
from minikafka.transport.connector import Connector

from .cluster import played

REMIND_S = 30


@pytest.fixture
def count(caplog, monkeypatch):
    """Return a function that counts the log lines with a pattern."""
    caplog.set_level(logging.INFO)
    monkeypatch.setattr(status_log, "REMIND_S", REMIND_S)
    monkeypatch.setattr(cluster_member, "DELAY_REPEAT_S", REMIND_S)
    return lambda pattern: sum(bool(re.search(pattern, each)) for each in caplog.messages)


async def create_orders(world):
    await asyncio.sleep(2)
    async with AdminClient(bootstrap_servers=world.bootstrap) as admin:
        await admin.create_topics([NewTopic("orders", 3)])


def test_each_node_says_once_that_another_has_gone_and_is_back(count):
    async def story(world):
        await create_orders(world)
        world.machine(1).kill()
        await asyncio.sleep(1.5 * REMIND_S)
        await world.heal()
        await asyncio.sleep(5)
        for line in "is down", "has been down", "is back after":
            assert count(f"^node 1 {line}") == count(rf"^node \d {line}") == 2
        assert count("^node 1 has caught up") == count(r"^node \d has caught up") == 1
        assert count("majority") == 0

    played(story)()


def test_a_waiting_start_repeats_its_reason_rarely(count):
    async def story(world):
        for machine in world.machines:
            machine.kill()
        world.machine(1).start()
        await asyncio.sleep(1.5 * REMIND_S)
        assert (count("still starting .* no majority"), count("Errno")) == (2, 0)

    played(story)()


@pytest.mark.parametrize("fault", ["kill", "lose_power"])
@pytest.mark.parametrize("lost", [1, 2])
def test_node_and_command_name_a_lost_majority_but_not_a_failover(count, fault, lost):
    async def story(world):
        await create_orders(world)
        watch, lines = MajorityWatch(), lost - 1
        watching = asyncio.create_task(watch.run(world.bootstrap, Connector()))
        async with Producer(bootstrap_servers=world.bootstrap) as producer:
            await (await producer.send("orders", b"apples"))
            for machine in [world.controller, *world.others(world.controller)][:lost]:
                getattr(machine, fault)()
            await producer.send("orders", b"pears")
            for _ in range(2):
                await asyncio.sleep(10)
                assert count("^waiting, because no controller .* 1 of 3 nodes") == lines
                assert count("1 of 3 voters is reachable, and a majority needs 2") == lines
                assert count("majority") == 2 * lines
            assert bool(watch.explain(KafkaTimeout("late"), "late")) == bool(lines)
            assert not watch.explain(WrongCredentials("wrong"), "wrong")
            await world.heal()
        await asyncio.sleep(10)
        assert count("majority of the voters is reachable again") == lines
        assert not watch.explain(KafkaTimeout("late"), "late")
        watching.cancel()

    played(story)()


def test_the_cause_outlasts_a_check_between_a_commands_failure_and_its_report(monkeypatch):
    async def story(world):
        await create_orders(world)
        watch, checked = MajorityWatch(), asyncio.Event()
        is_client_delayed = majority.is_client_delayed

        def check(servers: str) -> bool:
            checked.set()
            return is_client_delayed(servers)

        monkeypatch.setattr(majority, "is_client_delayed", check)
        watching = asyncio.create_task(watch.run(world.bootstrap, Connector()))
        for machine in [world.controller, *world.others(world.controller)][:2]:
            machine.kill()
        async with AdminClient(
            bootstrap_servers=world.bootstrap, request_timeout_ms=10_000
        ) as admin:
            with pytest.raises(KafkaError) as failure:
                await admin.create_topics([NewTopic("late")])
        checked.clear()
        await checked.wait()
        assert watch.explain(failure.value, "late")
        watching.cancel()

    played(story)()

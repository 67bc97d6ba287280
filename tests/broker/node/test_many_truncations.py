"""A former leader returns, and has to remove records from many partitions."""

import asyncio

import pytest

from minikafka.client.admin import NewTopic
from minikafka.client.producer import Producer

from ...sim.three_nodes import ThreeNodes
from ...support.parts import parts_of
from .roles import by_role, controller_of

pytestmark = pytest.mark.slow
PARTITIONS = 20
PREFERRED = 0


async def write(producer, value: bytes) -> None:
    await asyncio.gather(
        *[await producer.send("orders", value, partition=each) for each in range(PARTITIONS)]
    )


def count_blocking_flushes(machine, monkeypatch) -> list:
    files, flushed = parts_of(machine.node).files, []
    flush_now = files.flush_now
    monkeypatch.setattr(files, "flush_now", lambda each: (flushed.extend(each), flush_now(each)))
    return flushed


def add_checkpoint_before_truncations(machine, monkeypatch) -> None:
    """Let a regular checkpoint come between the preparation and the truncations."""
    parts = parts_of(machine.node)
    prepare = parts.store.before_truncations

    async def prepare_and_save(offsets) -> None:
        await prepare(offsets)
        await parts.checkpointer.save()

    monkeypatch.setattr(parts.store, "before_truncations", prepare_and_save)


@pytest.mark.parametrize("case", ["usual", "new epoch", "checkpoint"])
def test_the_truncations_flush_nothing_in_the_event_loop(monkeypatch, case):
    async def test(nodes):
        active, former, other = machines = by_role(nodes)
        ids = [each.config.node_id for each in (former, other, active)]
        topic = NewTopic("orders", replica_assignments=dict.fromkeys(range(PARTITIONS), ids))
        await nodes.admin.create_topics([topic])
        await write(nodes.producer, b"kept")
        if case == "new epoch":  # The truncation then also removes an epoch from its file.
            await nodes.stop(ids[0])
            await nodes.start(ids[0])
        replicas = [parts_of(former.node).replicas.find("orders", n) for n in range(PARTITIONS)]
        await nodes.until(lambda: all(len(each.isr) == 3 for each in replicas))
        await nodes.admin.elect_leaders(PREFERRED)
        await nodes.until(lambda: all(each.is_leader and each.high_watermark for each in replicas))
        for each in (active, other):
            nodes.loop.network.cut(former.host, each.host)
            nodes.loop.network.cut(each.host, former.host)
        options = {"acks": 1, "enable_idempotence": False, "wall_clock": lambda: nodes.now_ms / 1e3}
        async with Producer(bootstrap_servers=f"{former.host}:9092", **options) as producer:
            await write(producer, b"lost")
        await nodes.until(lambda: not controller_of(active).image.is_alive(ids[0]))
        await write(nodes.producer, b"new")
        await asyncio.sleep(10)
        checkpoints = parts_of(former.node).store.checkpoints
        assert all(checkpoints.find(each.log_name).recovery_point > 1 for each in replicas)

        if case == "checkpoint":
            add_checkpoint_before_truncations(former, monkeypatch)
        flushed = count_blocking_flushes(former, monkeypatch)
        nodes.loop.network.heal_all()
        await nodes.until(lambda: all(each.log.truncations for each in replicas))
        await nodes.until(lambda: all(each.high_watermark == 2 for each in replicas))
        assert flushed == []
        for each in replicas:
            logs = [parts_of(m.node).replicas.find("orders", each.index).log for m in machines]
            assert len({tuple(log.headers(0)) for log in logs}) == 1

    ThreeNodes().run(test)

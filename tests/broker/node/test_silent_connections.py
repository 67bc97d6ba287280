"""One connection between two nodes loses all its packets, while new connections work."""

import asyncio

import pytest

from minikafka.broker.controller.controller import MAX_DECISION_MS
from minikafka.client.admin import NewTopic
from minikafka.client.producer import Producer
from minikafka.protocol.control import Done, ReportFaults

from ...sim.three_nodes import ThreeNodes
from ...support.parts import parts_of
from .roles import by_role, controller_of, create

pytestmark = pytest.mark.slow
MAX_PAUSE_S = 10


def silence(transport) -> None:
    """Drop everything that either end of a simulated connection sends."""
    transport.outgoing.send = transport.incoming.send = lambda _: None


def silence_link(machine, to, purpose: str) -> None:
    silence(controller_of(machine)._peers._links[to.config.node_id, purpose]._connection._socket)


def test_writes_resume_although_a_change_of_the_isr_is_lost():
    async def test(nodes):
        active, leader, follower = by_role(nodes)
        await nodes.fill([each.config.node_id for each in (leader, follower, active)])
        replica, follower_id = nodes.replica(leader.config.node_id), follower.config.node_id
        await nodes.stop(follower_id)
        await nodes.start(follower_id)
        await nodes.until(lambda: len(replica.isr) == 3)
        await nodes.stop(follower_id)
        silence_link(leader, active, "in sync")
        await nodes.start(follower_id)
        await nodes.until(lambda: replica.isr_proposal is not None)
        follower.kill()
        async with asyncio.timeout(MAX_PAUSE_S):
            assert (await nodes.producer.send_and_wait("orders", b"pears")).offset == 10

    ThreeNodes().run(test)


@pytest.mark.parametrize("is_answered", [True, False])
def test_a_request_waits_for_a_slow_controller_until_its_connection_dies(is_answered):
    async def test(nodes):
        active, asking, _ = by_role(nodes)
        handled = []

        async def handle_slowly(request, _connection):
            handled.append(request)
            await asyncio.sleep(MAX_DECISION_MS / 1000 / 2)
            return Done(7)

        controller_of(active).request_handlers[ReportFaults] = handle_slowly
        request = controller_of(asking).request_decision(ReportFaults(1, 1, False, ()), 1000)
        deciding = asking.process.create_task(request)
        await asyncio.sleep(20)
        assert not deciding.done()
        if is_answered:
            assert (await deciding, len(handled)) == (Done(7), 1)
        else:
            silence_link(asking, active, "requests")
            await asyncio.sleep(MAX_PAUSE_S)
            assert "did not answer ReportFaults" in str(deciding.exception())

    ThreeNodes().run(test)


def test_a_follower_stays_in_sync_if_its_connection_dies():
    async def test(nodes):
        await nodes.fill([1, 2, 3])
        await asyncio.sleep(1)
        epoch = nodes.replica(1).partition_epoch
        fetcher = parts_of(nodes.machine(2).node).replica_host.fetcher
        silence(fetcher._leaders[1]._connection._transport)
        async with asyncio.timeout(MAX_PAUSE_S):
            await nodes.producer.send_and_wait("orders", b"pears")
        assert nodes.replica(1).partition_epoch == epoch

    ThreeNodes().run(test)


def test_transactions_resume_if_the_connection_for_their_markers_dies():
    async def test(nodes):
        first, second, third = nodes.machines
        await create(nodes, "orders", first, second, third)
        topic = NewTopic("__transaction_state", replica_assignments={0: [2, 3, 1]})
        await nodes.admin.create_topics([topic])
        options = {"transactional_id": "till", "wall_clock": lambda: nodes.now_ms / 1000}
        async with Producer(bootstrap_servers=nodes.bootstrap, **options) as producer:

            async def commit():
                async with producer.transaction():
                    await producer.send("orders", b"pears")

            await commit()
            await nodes.until(lambda: nodes.replica(1).high_watermark == 2)
            await asyncio.sleep(1)
            brokers = parts_of(second.node).coordinators.parts.brokers
            (attempt,) = brokers._connections.values()
            silence(attempt.result()._transport)
            async with asyncio.timeout(MAX_PAUSE_S):
                await commit()
                await nodes.until(lambda: nodes.replica(1).high_watermark == 4)

    ThreeNodes(transaction_state_log_num_partitions=1).run(test)

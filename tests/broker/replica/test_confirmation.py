"""A leader knows that it has no successor only when all its in-sync followers have said so.

In confirmation.txt, broker 1 leads in epoch 5, and brokers 2 and 3 follow. From `confirm` on, each
line has the decision after `->`. tests/sim/test_confirmed_apis.py has the requests of clients.
"""

import asyncio
from pathlib import Path
from types import SimpleNamespace

import pytest

from minikafka.broker.replica.lease.confirmation import MAX_SHARING, MAX_WAIT_S, Confirmations
from minikafka.broker.replica.lease.rules import Leadership, awaited_replicas, view_of
from minikafka.broker.runtime.outcome import outcome

from ...sim.three_nodes import ThreeNodes
from ...support.golden import Scene, scenes
from ...support.parts import parts_of
from ..handlers.other_brokers import OTHER, change, register
from ..in_process import ServedNode


def metadata(leader_id=1, epoch=5, brokers=(1, 2, 3), topic_id=b"orders"):
    partition = SimpleNamespace(partition_index=0, leader_id=leader_id, leader_epoch=epoch)
    return SimpleNamespace(
        brokers=[SimpleNamespace(node_id=each) for each in brokers],
        topics=[SimpleNamespace(topic_id=topic_id, partitions=[partition])],
    )


@scenes(Path(__file__).with_name("confirmation.txt"))
def test_the_rule(scene: Scene):
    partition = Leadership(True, {2, 3}, (1, 2, 3), ())
    running, responses, lines, has_begun = {1, 2, 3}, {}, [], False
    for line in scene.text.splitlines():
        step = line.partition("->")[0].strip()
        match step.split():
            case ["confirm"]:
                has_begun = True
            case ["isr", *ids]:
                partition = partition._replace(in_sync_followers={*map(int, ids)} - {1})
            case ["elr", *ids]:
                partition = partition._replace(elr={*map(int, ids)})
            case ["down", replica]:
                running.remove(int(replica))
            case ["resign"]:
                partition = partition._replace(is_held=False)
            case [replica, "names", leader, "in", "epoch", epoch]:
                responses[int(replica)] = metadata(int(leader), int(epoch))
            case [replica, "lacks", "the", "topic"]:
                responses[int(replica)] = metadata(2, 9, topic_id=b"another")
            case [replica, "lacks", "the", "leader"]:
                responses[int(replica)] = metadata(brokers=(2, 3))
            case _:
                pytest.fail(f"unknown step: {step}")
        views = {each: view_of(responses[each], 1, {(b"orders", 0): 5}) for each in responses}
        awaited = awaited_replicas(1, [partition], running.__contains__, views)
        waiting = " ".join(["waits for", *map(str, sorted(awaited or ()))])
        decision = "refused" if awaited is None else waiting if awaited else "confirmed"
        lines.append(f"{step:24} -> {decision}" if has_begun else step)
    scene.check("\n".join(lines))


async def test_a_suspended_leader_without_followers_is_refused(node: ServedNode):
    await node.create("orders")
    node.partition("orders").suspend(True)
    results: list[bool] = []
    confirmations = parts_of(node.node).server.context.confirmations
    confirmations.confirm([node.partition("orders")], results.append)
    assert results == [False]


async def test_a_leader_that_is_elected_again_during_the_wait_is_refused(node: ServedNode):
    """Another broker has led in between, so the response may be from outdated state."""
    await node.create("orders")
    register(node)
    change(node, "orders", replicas=[1, OTHER], isr=[1, OTHER])
    silent = SimpleNamespace(send=lambda *_: None)
    image, loop = parts_of(node.node).controller.image, asyncio.get_running_loop()
    confirmations = Confirmations(1, image, lambda: silent, loop)
    leads = outcome(lambda done: confirmations.confirm([node.partition("orders")], done))
    change(node, "orders", leader=OTHER)
    change(node, "orders", leader=1, isr=[1])
    confirmations.roles_changed()
    assert await leads is False


async def test_the_confirmations_behind_a_request_share_the_next_one(node: ServedNode):
    """The first response may be older than they are, and a request for each would take long."""
    await node.create("orders")
    await node.create("parcels")
    register(node)
    for name in ("orders", "parcels"):
        change(node, name, replicas=[1, OTHER], isr=[1, OTHER])
    requests, results = [], []

    def send(_replica, request, _response_class, done, _is_useful) -> None:
        requests.append(([each.name for each in request.topics], done))

    image, loop = parts_of(node.node).controller.image, asyncio.get_running_loop()
    confirmations = Confirmations(1, image, lambda: SimpleNamespace(send=send), loop)
    for name in ["orders", "parcels", *["orders"] * MAX_SHARING]:
        confirmations.confirm([node.partition(name)], results.append)
    seen = []
    while requests:
        [(names, done)], requests[:] = requests, []
        done(metadata())
        seen.append((names, len(results)))
    assert seen == [
        (["orders"], 1),
        (["orders", "parcels"], 1 + MAX_SHARING),
        (["orders"], 2 + MAX_SHARING),
    ]
    confirmations.confirm([node.partition("orders")], results.append)
    requests.pop()[1](metadata())
    assert results == [True] * (3 + MAX_SHARING)


def confirm(nodes: ThreeNodes) -> asyncio.Task[bool]:
    leader = nodes.machine(1)
    confirmations = parts_of(leader.node).server.context.confirmations

    async def run() -> bool:
        return await outcome(lambda done: confirmations.confirm([nodes.replica(1)], done))

    return leader.process.create_task(run())


@pytest.mark.parametrize("silent_id", [2, 3])
def test_one_follower_does_not_confirm_for_a_silent_one(silent_id):
    """The silent one may be the successor, whose election the other has not learned yet."""

    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1, 2, 3])
        nodes.machine(silent_id).pause()
        assert await confirm(nodes)
        assert silent_id not in nodes.replica(1).isr
        nodes.machine(silent_id).resume()

    ThreeNodes().run(test)


@pytest.mark.parametrize(("refusing_s", "is_confirmed"), [(3, True), (MAX_WAIT_S + 1, False)])
def test_a_follower_that_stays_in_sync_is_asked_again_for_some_time(refusing_s, is_confirmed):
    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1, 2, 3])
        faults = parts_of(nodes.machine(2).node).server.dispatcher.before

        def refuse_metadata(exchange, _request) -> bool:
            if is_refused := exchange.route.api.handler == "metadata":
                exchange.close("a test")
            return is_refused

        faults.append(refuse_metadata)
        confirming = confirm(nodes)
        await asyncio.sleep(refusing_s)
        faults.remove(refuse_metadata)
        assert await confirming == is_confirmed
        assert len(nodes.replica(1).isr) == 3

    ThreeNodes().run(test)


def test_a_leader_that_is_cut_off_refuses_when_its_lease_ends():
    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1, 2, 3])
        for each in (2, 3):
            nodes.loop.network.cut(nodes.machine(each).host, nodes.machine(1).host)
        confirming = confirm(nodes)
        await nodes.until(lambda: not nodes.replica(1).is_leader)
        async with asyncio.timeout(0.1):  # Simulated time.
            assert not await confirming
        nodes.loop.network.heal_all()

    ThreeNodes().run(test)

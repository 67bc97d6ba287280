"""A leader knows that it has no successor only when all its in-sync followers have said so."""

import pytest

from minikafka.broker.runtime.outcome import outcome

from ...sim.three_nodes import ThreeNodes
from ...support.parts import parts_of


@pytest.mark.parametrize("silent_id", [2, 3])
def test_one_follower_does_not_confirm_for_a_silent_one(silent_id):
    """The silent one may be the successor, whose election the other has not learned yet."""

    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1, 2, 3])
        leader, silent = nodes.machine(1), nodes.machine(silent_id)
        parts = parts_of(leader.node).server.context.coordinators.parts

        async def confirm() -> bool:
            return await outcome(lambda done: parts.confirm_leadership([nodes.replica(1)], done))

        assert await leader.process.create_task(confirm())
        silent.pause()
        assert not await leader.process.create_task(confirm())
        silent.resume()

    ThreeNodes().run(test)

"""The replicas confirm a leader only for the epoch in which a batch was sent."""

from minikafka import TopicPartition
from minikafka.client.network.former_leaders import still_leads

from ...sim.three_nodes import ThreeNodes

PREFERRED = 0


def test_a_broker_that_leads_again_does_not_confirm_its_earlier_epoch():
    """In between, it has copied the batches of another leader, perhaps the refused one too."""

    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1, 2, 3])
        network, orders = nodes.producer._running.network, TopicPartition("orders", 0)
        first_epoch = nodes.replica(1).leader_epoch
        assert await still_leads(network, orders, 1, first_epoch)
        await nodes.stop(1)
        await nodes.start(1)
        await nodes.until(lambda: nodes.is_in_sync)
        await nodes.admin.elect_leaders(PREFERRED)
        await nodes.checks()
        await network.refresh(5000)
        epoch = nodes.replica(1).leader_epoch
        assert await still_leads(network, orders, 1, epoch)
        for earlier in (first_epoch, epoch - 1):
            assert not await still_leads(network, orders, 1, earlier)

    ThreeNodes().run(test)

"""A fault that has ended leaves nothing behind, also while the metadata does not change."""

import asyncio

import pytest

from minikafka.broker.raft.messages import EpochAndOffset, VoteRequest
from minikafka.client.admin import NewTopic
from minikafka.client.errors import KafkaError

from ...sim.three_nodes import ThreeNodes
from .roles import by_role, controller_of, create

pytestmark = pytest.mark.slow


def test_groups_commit_again_after_a_full_disk_has_failed_a_pre_vote():
    async def test(nodes):
        active, full, other = by_role(nodes)
        await create(nodes, "orders", full, other, active)
        await create(nodes, "__consumer_offsets", full, other, active)
        await nodes.admin.alter_group_offsets("kitchen", {("orders", 0): 1})
        await asyncio.sleep(2)
        quorum, epoch = controller_of(full).quorum, controller_of(full).epoch
        end_offset = quorum.end_offset
        other.pause()  # Otherwise, the two would elect another controller.
        active.pause()
        full.fill_disk(is_full=True)
        await nodes.until(lambda: not quorum.has_leader)
        end = EpochAndOffset(epoch, end_offset)
        request = VoteRequest(epoch, controller_of(other).quorum.me, end, True)
        full.process.create_task(quorum.handle_request(request))
        await nodes.until(lambda: quorum.write_error is not None)
        active.resume()
        await nodes.until(lambda: quorum.has_leader)
        other.resume()
        full.fill_disk(is_full=False)
        async with asyncio.timeout(5):
            await nodes.admin.alter_group_offsets("kitchen", {("orders", 0): 2})
        assert (quorum.epoch, quorum.end_offset) == (epoch, end_offset)

    ThreeNodes(offsets_topic_num_partitions=1).run(test)


def test_a_failed_write_is_remembered_while_the_metadata_is_missing(caplog):
    """Otherwise the node would coordinate groups between its attempts, and log each of them."""

    async def test(nodes):
        active, full, other = by_role(nodes)
        await asyncio.sleep(2)
        full.fill_disk(is_full=True)
        await create(nodes, "orders", active, other)
        await asyncio.sleep(5)
        assert controller_of(full).may_lack_metadata
        assert caplog.text.count("cannot write the metadata log") == 1
        full.fill_disk(is_full=False)
        await nodes.until(lambda: not controller_of(full).may_lack_metadata)

    ThreeNodes().run(test)


def test_a_controller_stays_after_all_disks_were_full():
    async def test(nodes):
        active = controller_of(by_role(nodes)[0])
        await asyncio.sleep(2)
        epoch = active.epoch
        for each in nodes.machines:
            each.fill_disk(is_full=True)
        with pytest.raises(KafkaError):
            await nodes.admin.create_topics([NewTopic("refused")])
        await asyncio.sleep(8)
        for each in nodes.machines:
            each.fill_disk(is_full=False)
        await asyncio.sleep(70)
        assert (active.is_active, active.epoch) == (True, epoch)

    ThreeNodes().run(test)

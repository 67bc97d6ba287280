"""Commands that concern all partitions run in steps, whose size does not grow with the cluster."""

import asyncio

import pytest

from minikafka.broker.controller import brokers
from minikafka.broker.controller.command import CommandResult
from minikafka.broker.controller.topics import new_partition
from minikafka.broker.metadata.records import BrokerState, TopicCreated
from minikafka.broker.runtime.steps import ENTRIES_PER_STEP
from minikafka.protocol.errors import ErrorCode

from ...support.controllers import CONFIG, populated


@pytest.mark.parametrize("count", [100, 1000])
async def test_a_broker_is_fenced_in_steps_and_batches_of_one_size(tmp_path, monkeypatch, count):
    controller, records, decided = await populated(tmp_path), [], [0]
    for number in range(count):
        topic = TopicCreated(topic_id=number.to_bytes(16), name=f"t{number}", configs={})
        records += topic, new_partition(controller.image, topic.topic_id, 0, (1,))
    await controller.submit(lambda _: CommandResult(records))

    def counted(*arguments, update=brokers.update_partition):
        decided[-1] += 1
        return update(*arguments)

    def fence(image):
        return brokers.change_broker_state(image, CONFIG, 1, 1, BrokerState.FENCED)

    monkeypatch.setattr(brokers, "update_partition", counted)
    monkeypatch.setattr("minikafka.broker.controller.controller.MAX_CHANGES_PER_BATCH", 70)
    fencing = asyncio.create_task(controller.submit(fence))
    while not fencing.done():
        offset = controller.committed_offset
        decided.append(0)
        await asyncio.sleep(0)
        assert controller.committed_offset - offset <= 70
    assert max(decided) <= 70 < count <= sum(decided)
    assert not controller.image.is_alive(1)
    await controller.close()


async def test_a_command_ends_when_its_controller_resigns_between_two_steps(tmp_path):
    controller = await populated(tmp_path)

    def command(_):
        controller.is_active = False
        yield ENTRIES_PER_STEP
        pytest.fail("the image may have changed")

    assert (await controller.submit(command)).error_code is ErrorCode.NOT_CONTROLLER
    await controller.close()

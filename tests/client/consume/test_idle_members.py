"""The warning about an earlier consumer of the same group that was left open."""

import asyncio
import uuid

import pytest

from minikafka import Consumer
from minikafka.client.consume import idle_members

from ...support.waiting import DEADLINE_MS, until


@pytest.fixture(params=["classic", "consumer"])
def new_consumer(shared_broker, monkeypatch, request):
    """A function that creates consumers of one group, whose topic has a record."""
    monkeypatch.setattr(idle_members, "IDLE_S", 0.01)
    topic = uuid.uuid4().hex
    shared_broker.produce(topic, b"value")
    return lambda group_id=topic: Consumer(
        topic,
        bootstrap_servers=shared_broker.bootstrap_servers,
        group_id=group_id,
        enable_auto_commit=True,
        group_protocol=request.param,
        auto_offset_reset="earliest",
    )


async def warnings(caplog) -> list[str]:
    """Return the warnings after all checks so far: timers of one loop run in order."""
    await asyncio.sleep(2 * idle_members.IDLE_S)
    return [each.getMessage() for each in caplog.records if each.name == idle_members.log.name]


async def test_one_warning_names_the_consumer_that_has_stopped_reading(new_consumer, caplog):
    async with new_consumer() as earlier:
        await earlier.getone(DEADLINE_MS)
        async with new_consumer() as later:
            (warning,) = await warnings(caplog)
            assert earlier.group_metadata().member_id in warning
            await later.getmany()
            assert await warnings(caplog) == [warning]


async def test_a_consumer_that_never_read_matters_once_the_new_one_reads(new_consumer, caplog):
    async with new_consumer() as earlier, new_consumer() as later:
        await until(lambda: earlier._running.group._driver.member.is_member)
        assert not await warnings(caplog)
        await later.getmany()
        assert len(await warnings(caplog)) == 1


async def test_other_groups_and_consumers_that_read_or_closed_cause_none(new_consumer, caplog):
    async def assert_silent(consumer: Consumer) -> None:
        async with consumer:
            await consumer.getmany()
            assert not await warnings(caplog)

    async with new_consumer() as earlier:
        await earlier.getone(DEADLINE_MS)
        await assert_silent(new_consumer(uuid.uuid4().hex))
        reading = asyncio.create_task(earlier.getone(DEADLINE_MS))
        await assert_silent(new_consumer())
        reading.cancel()
    await assert_silent(new_consumer())


async def test_a_consumer_that_polls_without_getting_records_causes_none(new_consumer, caplog):
    async with new_consumer() as earlier:
        await earlier.getone(DEADLINE_MS)
        # The check is called directly, because its timer could fire before the poll.
        local = earlier._running.group._local
        activity = local._activity()
        assert not await earlier.getmany()
        local._warn_if_idle(local, activity)
        assert not await warnings(caplog)

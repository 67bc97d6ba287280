"""What happens between the start of a group's consumer and its first read."""

import asyncio
import uuid

import pytest

import minikafka
from minikafka import NoOffset, RebalanceListener, TopicPartition
from minikafka.client.consume import positions
from minikafka.client.consume.first_assignment import HANDOVER_MS, FirstAssignment, LogEnd, Start
from minikafka.client.network.requests import EARLIEST
from minikafka.sync import AdminClient, Consumer

from ...support.waiting import DEADLINE_MS, DEADLINE_S, block_until
from .simulated_group import SimulatedGroup

T0, T1 = TopicPartition("t", 0), TopicPartition("t", 1)
END = LogEnd(b"id", 7, 0)


def test_a_start_is_used_once_and_only_for_the_first_partitions():
    first = FirstAssignment()
    first.note_ends({T0: END, T1: END})
    first.note_ends({T0: END._replace(offset=9)})
    first.assign([T0], 0)
    first.assign([T0, T1], 0)
    assert [first.take(each) for each in (T0, T0, T1)] == [Start(end=END), Start(), Start()]


@pytest.mark.parametrize(("now_ms", "start"), [(1, Start(EARLIEST)), (HANDOVER_MS, Start())])
def test_partitions_count_as_the_first_only_soon_after_an_empty_assignment(now_ms, start):
    first = FirstAssignment()
    first.seek(EARLIEST)
    first.assign([], 0)
    first.assign([T0], now_ms)
    assert first.take(T0) == start


@pytest.fixture
def topic(shared_broker) -> str:
    """A topic with one record."""
    name = uuid.uuid4().hex
    shared_broker.create_topic(name, partitions=1)
    shared_broker.produce(name, b"old")
    return name


@pytest.fixture(params=["classic", "consumer"])
def options(shared_broker, topic, request) -> dict:
    return {
        "bootstrap_servers": shared_broker.bootstrap_servers,
        "group_id": topic,
        "group_protocol": request.param,
        "auto_offset_reset": "latest",
        "fetch_max_wait_ms": 10,
        "default_api_timeout_ms": DEADLINE_MS,
    }


@pytest.fixture(autouse=True)
def _patient_lookups(monkeypatch):
    monkeypatch.setattr(positions, "LEADER_WAIT_MS", DEADLINE_MS)


@pytest.mark.parametrize("way", ["topic", "pattern", "assign"])
def test_a_new_group_gets_the_records_since_its_start(shared_broker, topic, options, way):
    consumer = Consumer(**options)
    if way == "assign":
        consumer.assign([(topic, 0)])
    else:
        consumer.subscribe(**{"topics": [topic]} if way == "topic" else {"pattern": topic})
    with consumer:
        shared_broker.produce(topic, b"new")
        assert consumer.getone().value == b"new"


def test_a_later_subscription_gets_the_records_since_then(shared_broker, topic, options):
    with Consumer(**options) as consumer:
        consumer.subscribe([topic])
        first = consumer._asyncio_client._running.fetcher.positions.first_assignment
        block_until(lambda: first._ends)
        shared_broker.produce(topic, b"new")
        assert consumer.getone().value == b"new"


@pytest.mark.parametrize("has_group", [True, False])
def test_a_seek_to_the_beginning_applies_to_the_first_partitions(topic, options, has_group):
    with Consumer(**options | ({} if has_group else {"group_id": None})) as consumer:
        consumer.subscribe([topic])
        consumer.seek_to_beginning()
        assert consumer.getone().value == b"old"


@pytest.mark.parametrize("reset", ["earliest", "latest", "none"])
def test_a_seek_to_the_end_means_the_end_at_that_time(shared_broker, topic, options, reset):
    with Consumer(topic, **options | {"auto_offset_reset": reset}) as consumer:
        shared_broker.produce(topic, b"before the seek")
        consumer.seek_to_end()
        shared_broker.produce(topic, b"new")
        assert consumer.getone().value == b"new"


@pytest.fixture
def begun(shared_broker, topic) -> None:
    """The group has committed the old record. A second partition has a record and no commit."""
    shared_broker.produce(topic, b"next")
    with AdminClient(bootstrap_servers=shared_broker.bootstrap_servers) as admin:
        admin.alter_group_offsets(topic, {TopicPartition(topic, 0): 1})
        admin.create_partitions({topic: 2})
    shared_broker.produce(topic, b"other", partition=1)


@pytest.mark.usefixtures("begun")
@pytest.mark.parametrize(
    "seek",
    [Consumer.seek_to_beginning, Consumer.seek_to_end, lambda consumer: consumer.seek_to_time(0)],
    ids=["beginning", "end", "time"],
)
def test_after_an_early_seek_a_group_with_commits_reads_nothing(topic, options, seek):
    with Consumer(topic, **options) as consumer:
        seek(consumer)
        for _ in range(2):
            with pytest.raises(NoOffset, match=f"{topic}-0.*on_partitions_assigned"):
                consumer.getone()
        consumer.seek_to_beginning()
        values = []
        for record in consumer.until_end():
            values.append(record.value)
            consumer.acknowledge(record)
    assert sorted(values) == [b"next", b"old", b"other"]


@pytest.mark.usefixtures("begun")
def test_a_refused_seek_ends_a_read_to_the_end_and_keeps_the_commits(topic, options):
    with Consumer(topic, **options) as consumer:
        consumer.seek_to_beginning()
        with pytest.raises(NoOffset):
            next(iter(consumer.until_end()))
    with Consumer(topic, **options) as consumer:
        assert consumer.getone().value == b"next"


def test_only_a_seek_to_the_beginning_agrees_with_a_commit_of_0(shared_broker, topic, options):
    with AdminClient(bootstrap_servers=shared_broker.bootstrap_servers) as admin:
        admin.alter_group_offsets(topic, {TopicPartition(topic, 0): 0})
    with Consumer(topic, **options) as consumer:
        consumer.seek_to_end()
        with pytest.raises(NoOffset):
            consumer.getone()
    with Consumer(topic, **options) as consumer:
        consumer.seek_to_beginning()
        assert consumer.getone().value == b"old"


@pytest.mark.usefixtures("begun")
async def test_a_refused_seek_ends_a_worker(topic, options):
    consumer = minikafka.Consumer(topic, **options)
    async with asyncio.timeout(DEADLINE_S), minikafka.Worker(consumer, pytest.fail) as worker:
        await consumer.seek_to_beginning()
        with pytest.raises(NoOffset):
            await worker.run()


@pytest.mark.parametrize("protocol", ["eager", "cooperative", "consumer"])
def test_a_seek_stays_refused_after_a_rebalance(protocol):
    async def story(group):
        await group.admin.alter_group_offsets("g", {T0: 1, T1: 1})
        async with group.consumer() as consumer:
            await consumer.seek_to_beginning()
            with pytest.raises(NoOffset):
                await consumer.getmany(10_000)
            async with group.consumer() as other:
                while not other.assignment():
                    await asyncio.gather(
                        consumer.getmany(500), other.getmany(500), return_exceptions=True
                    )
                with pytest.raises(NoOffset):
                    await consumer.getmany(10_000)

    SimulatedGroup(protocol).run(story)


def test_a_refused_seek_also_holds_back_the_partitions_without_a_commit():
    async def story(group):
        await group.admin.alter_group_offsets("g", {T0: 1})
        async with group.consumer() as consumer:
            await consumer.seek_to_beginning()
            for _ in range(3):
                with pytest.raises(NoOffset):
                    await consumer.getmany(10_000)
                await asyncio.sleep(1)  # simulated time, in which a fetch could bring records

    SimulatedGroup("eager").run(story)


def test_a_seek_waits_for_a_topic_that_is_about_to_appear():
    async def story(group):
        async with group.consumer(group_id=None) as consumer:
            consumer.subscribe(["t1"])
            seek = asyncio.create_task(consumer.seek_to_beginning())
            await asyncio.sleep(1)
            assert not seek.done()
            await group.create_topic()
            await seek
            assert consumer.assignment() == {("t1", 0), ("t1", 1)}

    SimulatedGroup("eager").run(story)


def test_a_seek_of_one_partition_is_refused_before_the_first_read(topic, options):
    with Consumer(topic, **options) as consumer, pytest.raises(ValueError, match=topic):
        consumer.seek((topic, 0), 0)


def test_a_seek_of_the_listener_replaces_an_earlier_one(topic, options):
    class Listener(RebalanceListener):
        def on_partitions_assigned(self, assigned):
            consumer.seek_to_beginning(*assigned)

    with Consumer(**options) as consumer:
        consumer.subscribe([topic], listener=Listener())
        consumer.seek_to_end()
        assert consumer.getone().value == b"old"


@pytest.mark.parametrize("has_commit", [False, True])
def test_a_slow_lookup_of_the_end_warns_unless_there_is_a_commit(monkeypatch, caplog, has_commit):
    async def story(group):
        if has_commit:
            await group.admin.alter_group_offsets("g", {T0: 1, T1: 1})
        with monkeypatch.context() as patch:
            patch.setattr(positions, "LEADER_WAIT_MS", 1)  # less than a round trip
            consumer = await group.consumer().start()
        await consumer.getmany(10_000)
        await consumer.close()

    SimulatedGroup("eager").run(story)
    warnings = [each.message for each in caplog.records if each.name == positions.log.name]
    assert ["t-0, t-1" in each for each in warnings] == ([] if has_commit else [True])

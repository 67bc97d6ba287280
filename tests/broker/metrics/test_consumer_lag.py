"""Consumer lag in records and in seconds."""

import pytest
import pytest_asyncio

from minikafka import AdminClient, Consumer, NewTopic, Producer, TopicPartition
from minikafka.broker.metrics import consumer_lag, other_leaders
from minikafka.broker.replica import deleting
from minikafka.hosting.addresses import format_address
from minikafka.protocol.records import iterate, read_header
from minikafka.protocol.rewrite import rewrite

from ...support.parts import parts_of
from ...support.waiting import until
from ..clusters import Cluster
from ..group.moving import recreate
from ..in_process import ServedNode, SetClock, batch_of, serving
from .pages import commit, samples_of

RECORDS, SECONDS = "kafka_consumergroup_lag", "kafka_consumergroup_lag_seconds"
START_MS = SetClock().now
LABELS = {"consumergroup": "kitchen", "topic": "orders", "partition": "0"}


async def test_the_lag_of_a_real_group(tmp_path):
    async with serving(tmp_path / "node", metrics="127.0.0.1:0") as node:
        address = format_address(*node.node.client_address)
        await node.create("orders")
        async with Producer(bootstrap_servers=address) as producer:
            for number in range(5):
                await producer.send_and_wait("orders", b"%d" % number)
        async with Consumer(
            "orders",
            bootstrap_servers=address,
            group_id="kitchen",
            auto_offset_reset="earliest",
            enable_auto_commit=False,
        ) as consumer:
            for _ in range(3):
                await consumer.getone()
            await consumer.commit()
            samples = await samples_of(node.node)
    labels = {"consumergroup": "kitchen", "topic": "orders", "partition": "0"}
    assert samples.value("kafka_consumergroup_current_offset", **labels) == 3
    assert samples.value(RECORDS, **labels) == 2
    assert 0 < samples.value(SECONDS, **labels) < 60
    assert samples.value("kafka_consumergroup_members", consumergroup="kitchen") == 1


async def test_the_lag_in_seconds_is_the_age_of_the_first_unread_record(tmp_path):
    clock, labels = SetClock(), {"consumergroup": "kitchen", "topic": "orders", "partition": "0"}
    async with serving(tmp_path / "node", clock=clock, metrics="127.0.0.1:0") as node:
        await node.create("orders")
        for age_s in (40, 30, 20):
            await node.produce("orders", batch_of(timestamps=(clock.now - age_s * 1000,)))
        ages = list[float]()
        for offset in (0, 1, 2, 2, 3):
            await commit(node, "kitchen", "orders", offset)
            ages.append((await samples_of(node.node)).value(SECONDS, **labels))
            clock.now += 1000
    assert ages == [40, 31, 22, 23, 0]


async def test_a_new_topic_does_not_inherit_the_age_of_a_deleted_one(tmp_path):
    clock, ages = SetClock(), list[float]()
    async with serving(tmp_path / "node", clock=clock, metrics="127.0.0.1:0") as node:
        await node.create("orders")
        for age_s in (40, 5):
            await recreate(node)
            await node.produce("orders", batch_of(timestamps=(clock.now - age_s * 1000,)))
            await commit(node, "kitchen", "orders", 0)
            ages.append((await samples_of(node.node)).value(SECONDS, **LABELS))
    assert ages == [40, 5]


async def test_a_topic_with_append_times_counts_from_the_append(tmp_path):
    clock, labels = SetClock(), {"consumergroup": "kitchen", "topic": "orders", "partition": "0"}
    async with serving(tmp_path / "node", clock=clock, metrics="127.0.0.1:0") as node:
        await node.create("orders", message_timestamp_type="LogAppendTime")
        await node.produce("orders", batch_of(timestamps=(1,)))
        clock.now += 5000
        await commit(node, "kitchen", "orders", 0)
        assert (await samples_of(node.node)).value(SECONDS, **labels) == 5


async def test_a_group_behind_deleted_records_continues_at_the_log_start(tmp_path):
    clock, labels = SetClock(), {"consumergroup": "kitchen", "topic": "orders", "partition": "0"}
    async with serving(tmp_path / "node", clock=clock, metrics="127.0.0.1:0") as node:
        await node.create("orders")
        for age_s in (40, 30):
            await node.produce("orders", batch_of(timestamps=(clock.now - age_s * 1000,)))
        await commit(node, "kitchen", "orders", 0)
        assert (await samples_of(node.node)).value(SECONDS, **labels) == 40
        partition = parts_of(node.node).replicas.partitions["orders", 0]
        deleting.delete_records(partition, 1)
        assert (await samples_of(node.node)).value(SECONDS, **labels) == 30


async def test_records_without_a_timestamp_have_no_age(tmp_path):
    async with serving(tmp_path / "node", metrics="127.0.0.1:0") as node:
        await node.create("orders")
        await node.produce("orders", batch_of(timestamps=(-1,)))
        await commit(node, "kitchen", "orders", 0)
        samples = await samples_of(node.node)
    assert RECORDS in [*samples]
    assert SECONDS not in [*samples]


async def test_leaders_on_other_nodes_are_asked(tmp_path, monkeypatch):
    monkeypatch.setattr(other_leaders, "TIMEOUT_MS", 60_000)
    nodes = Cluster(tmp_path, metrics="127.0.0.1:0")
    await nodes.start(1, 2, 3)
    address = format_address(*nodes.nodes[1].client_address)
    async with AdminClient(bootstrap_servers=address) as admin:
        await admin.create_topics([NewTopic("orders", 6, 1)])
    async with Producer(bootstrap_servers=address) as producer:
        for partition in range(6):
            for _ in range(partition):
                await producer.send_and_wait("orders", b"apples", partition=partition)
    async with Consumer(bootstrap_servers=address, group_id="kitchen") as consumer:
        partitions = [TopicPartition("orders", each) for each in range(6)]
        consumer.assign(partitions)
        await consumer.commit(dict.fromkeys(partitions, 1))
    lags, ages = await lags_of(nodes)
    assert lags == {"0": 0, "1": 0, "2": 1, "3": 2, "4": 3, "5": 4}
    assert [partition for partition, age_s in sorted(ages.items()) if age_s > 0] == [*"2345"]
    await nodes.stop()


async def lags_of(nodes: Cluster) -> tuple[dict[str, float], dict[str, float]]:
    """Return the lag of each partition in records and in seconds, from whichever node has it."""
    pages = [await samples_of(node) for node in nodes.nodes.values()]
    records, seconds = (
        {
            labels["partition"]: page.value(name, **labels)
            for page in pages
            for labels in page.labels_of(name)
        }
        for name in (RECORDS, SECONDS)
    )
    return records, seconds


@pytest.fixture
def clock() -> SetClock:
    return SetClock()


@pytest_asyncio.fixture(params=["a replica here", "only the leader"])
async def node(request, tmp_path, clock, monkeypatch):
    """A node with a topic, which it reads from its own log, or with requests like another node."""
    async with serving(tmp_path / "node", clock=clock, metrics="127.0.0.1:0") as node:
        await node.create("orders")
        if request.param == "only the leader":
            monkeypatch.setattr(other_leaders, "TIMEOUT_MS", 60_000)
            monkeypatch.setattr(other_leaders, "peer_address", lambda *_: node.address)
            monkeypatch.setattr(consumer_lag, "_read_batch", lambda *_: None)
        yield node


async def lag_s(node: ServedNode, offset: int) -> float:
    """Commit an offset, and return the lag in seconds."""
    await commit(node, "kitchen", "orders", offset)
    return (await samples_of(node.node)).value(SECONDS, **LABELS)


def transactional_producer(node: ServedNode) -> Producer:
    return Producer(bootstrap_servers=format_address(*node.address), transactional_id="cook")


async def write(producer: Producer, *ages_s: int) -> None:
    """Begin a transaction, and write a batch for each age."""
    await producer.begin_transaction()
    for each in ages_s:
        await producer.send_and_wait("orders", b"x", timestamp_ms=START_MS - each * 1000)


async def test_markers_and_aborted_records_are_not_unread(node, clock):
    partition = node.partition("orders")
    async with transactional_producer(node) as producer:
        await write(producer, 50)
        await producer.commit_transaction()
        await until(lambda: partition.last_stable_offset == 2)
        clock.now += 1000
        assert [await lag_s(node, 0), await lag_s(node, 1)] == [51, 0]
        await write(producer, 40, 30)
        assert await lag_s(node, 1) == 41  # An open transaction may still commit.
        await producer.abort_transaction()
        await until(lambda: partition.last_stable_offset == 5)
        assert await lag_s(node, 1) == 0
        await write(producer, 20)
        await producer.commit_transaction()
        assert await lag_s(node, 1) == 21


async def test_a_long_search_continues_at_the_next_measurement(node, monkeypatch):
    monkeypatch.setattr(consumer_lag, "MAX_BATCHES", 3)
    async with transactional_producer(node) as producer:
        await write(producer, 50, 40, 30)
        await producer.abort_transaction()
    await until(lambda: node.partition("orders").last_stable_offset == 4)
    await node.produce("orders", batch_of(timestamps=(START_MS - 20_000,)))
    await commit(node, "kitchen", "orders", 0)
    assert SECONDS not in [*await samples_of(node.node)]
    assert await lag_s(node, 0) == 20


async def test_records_before_the_offset_in_its_batch_do_not_count(node):
    timestamps = (START_MS - 900_000, START_MS - 30_000, START_MS - 20_000)
    await node.produce("orders", batch_of(b"a", b"b", b"c", timestamps=timestamps))
    assert [await lag_s(node, offset) for offset in range(4)] == [900, 30, 20, 0]


async def test_a_compacted_batch_has_the_age_of_its_remaining_records(node):
    timestamps = tuple(START_MS - each * 1000 for each in (3400, 3300, 3200, 3100))
    whole = batch_of(b"a", None, b"c", b"d", timestamps=timestamps)
    kept = list(iterate(whole))[1:3]
    compacted = bytearray(rewrite(read_header(whole), kept, START_MS + 86_400_000))
    partition = node.partition("orders")
    partition.log.stage(memoryview(compacted), read_header(compacted))
    partition.write()
    await node.produce("orders", batch_of(timestamps=(START_MS - 20_000,)))
    assert [await lag_s(node, offset) for offset in range(5)] == [3300, 3300, 3200, 20, 20]

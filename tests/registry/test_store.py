"""An id means one schema: with two registries, lost responses, failovers and compaction."""

import asyncio
import json

import pytest

from minikafka import AdminClient, ConfigResource, Producer
from minikafka.cli import main
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.registry import routes
from minikafka.registry.topic import TOPIC, Topic, describe
from minikafka.testing import Broker, Cluster
from minikafka.testing.kafka import Kafka

from ..support.registries import Api, numbered, registry_of
from ..support.waiting import block_until


@pytest.fixture
def empty(shared_broker: Broker) -> Broker:
    shared_broker.recover()
    shared_broker.reset()
    return shared_broker


async def register_many(apis: list[Api], numbers: range) -> dict[int, int]:
    """Let the registries compete for ids and for the versions of one subject."""
    calls = (apis[each % len(apis)].register("orders", numbered(each)) for each in numbers)
    return dict(zip(await asyncio.gather(*calls), numbers, strict=True))


async def check_ids(kafka: Kafka, ids: dict[int, int], count: int) -> None:
    """Check the log as Confluent would read it, and with a new registry."""
    records = await asyncio.to_thread(kafka.records, TOPIC)
    stored = [json.loads(each.value) for each in records if b'"SCHEMA"' in each.key]
    assert [(each["id"], each["version"]) for each in stored] == [
        (n + 1, n + 1) for n in range(count)
    ]
    assert len(ids) == count
    async with registry_of(kafka) as api:
        for schema_id, number in ids.items():
            assert await api.ok(f"GET /schemas/ids/{schema_id}/schema") == json.loads(
                numbered(number)
            )


async def test_registries_that_compete_write_each_id_and_version_once(empty):
    async with registry_of(empty) as one, registry_of(empty) as other:
        ids = await register_many([one, other], range(20))
        empty.clock.advance(days=2)  # The broker forgets the producer.
        ids |= await register_many([one, other], range(20, 30))
        assert await one.ok("GET /schemas") == await other.ok("GET /schemas")
    await check_ids(empty, ids, 30)


async def test_a_batch_that_arrives_late_is_not_written(empty, monkeypatch):
    append, late = Topic.append, []

    async def delay(*arguments):
        monkeypatch.undo()
        late.append(arguments)
        for number in range(1, 8):  # More batches than a broker remembers.
            await other.register("orders", numbered(number))
        await append(*arguments)

    async with registry_of(empty) as one, registry_of(empty) as other:
        await one.register("orders", numbered(0))
        monkeypatch.setattr(Topic, "append", delay)
        assert await one.register("orders", numbered(8)) == 9
    assert late
    await check_ids(empty, {number + 1: number for number in range(9)}, 9)


async def test_a_change_whose_response_is_lost_is_made_once(empty, monkeypatch):
    append = Topic.append

    async def lose_response(*arguments):
        await append(*arguments)
        raise KafkaError.of(ErrorCode.NETWORK_EXCEPTION)

    monkeypatch.setattr(Topic, "append", lose_response)
    async with registry_of(empty) as api:
        assert [await api.register("a", numbered(each)) for each in (1, 2)] == [1, 2]
        assert await api.ok("DELETE /subjects/a/versions/latest") == 2
        assert await api.ok("GET /subjects/a/versions") == [1]


@pytest.mark.long
async def test_ids_survive_the_death_of_the_leader():
    async with (
        Cluster(nodes=3) as cluster,
        registry_of(cluster) as one,
        registry_of(cluster) as other,
    ):
        ids = await register_many([one, other], range(4))
        leader = one.server.store._reading.location.leader
        writing = asyncio.create_task(register_many([one, other], range(4, 40)))
        while one.server.store.state.max_id < 8:
            await one.ok("GET /subjects")
        cluster.brokers[leader].kill()
        ids |= await writing
        await check_ids(cluster, ids, 40)


@pytest.mark.slow
async def test_the_topic_is_durable_although_a_node_is_down_at_the_first_write():
    unsafe = "-c", "min.insync.replicas=1", "-c", "unclean.leader.election.enable=true"
    async with Cluster(*unsafe, nodes=3) as cluster:
        await asyncio.to_thread(cluster.brokers[3].stop)
        async with registry_of(cluster) as api, AdminClient(**cluster.client_options) as admin:
            assert await api.register("a", '"int"') == 1
            (configs,) = (await admin.describe_configs([ConfigResource.topic(TOPIC)])).values()
            (topic,) = (await describe(api.server.store._network)).topics
    assert len(topic.partitions[0].replica_nodes) == 3
    names = "min.insync.replicas", "unclean.leader.election.enable", "flush.messages"
    assert [configs[name].value for name in names] == ["2", "false", "1"]


async def test_compaction_frees_no_id(empty):
    configs = {"cleanup.policy": "compact", "segment.ms": "1000", "min.cleanable.dirty.ratio": "0"}
    empty.create_topic(TOPIC, configs=configs)
    async with registry_of(empty) as api:
        await api.register("a", numbered(1))
        empty.produce(
            TOPIC, b'{"id": 7, "sch', b'{"keytype":"SCHEMA","subject":"a","version":2,"magic":1}'
        )
        assert await api.register("a", numbered(2)) == 8
        await api.ok("DELETE /subjects/a")
        await api.ok("DELETE /subjects/a?permanent=true")

    def is_compacted() -> bool:
        empty.clock.advance(days=2)
        empty.produce(TOPIC, None, b'{"keytype":"NOOP","magic":0}')
        return not any(b'"SCHEMA"' in each.key for each in empty.records(TOPIC))

    block_until(is_compacted)
    async with registry_of(empty) as api:
        assert await api.register("a", numbered(3)) == 9
        await api.ok("PUT /mode/b", {"mode": "IMPORT"})
        assert await api.code("POST /subjects/b/versions", {"schema": '"int"', "id": 8}) == 42205


async def test_the_repair_of_a_damaged_log_frees_no_id(broker):
    async with registry_of(broker) as api:
        assert [await api.register("a", numbered(each)) for each in (1, 2)] == [1, 2]
        broker.stop()
        (segment,) = broker.data_dir.glob(f"{TOPIC}-0/*.log")
        segment.write_bytes(segment.read_bytes().replace(b"field2", b"damage"))
        assert main.run(["log", "repair", "--skip", str(segment.parent)]) == 0
    broker.start()
    async with registry_of(broker) as api:
        assert await api.register("a", numbered(3)) > 2


async def test_a_foreign_record_is_reported(empty, caplog):
    async with registry_of(empty) as api:
        await api.register("a", numbered(1))
        async with Producer(bootstrap_servers=empty.bootstrap_servers) as producer:
            written = await producer.send_and_wait(TOPIC, b"hello", b"key")
        assert await api.register("a", numbered(2)) == 3
    reports = [each.args[0] for each in caplog.records if each.name == "minikafka.registry"]
    assert reports == [written.offset]


async def test_a_topic_that_would_lose_schemas_gets_none(empty):
    empty.create_topic(TOPIC)
    empty.produce(TOPIC, b"hello", b"key")
    async with registry_of(empty) as api:
        assert await api.code("POST /subjects/a/versions", {"schema": '"int"'}) == 50001
    assert len(empty.records(TOPIC)) == 1


async def test_an_empty_topic_that_a_reader_has_created_becomes_compacted(empty):
    empty.create_topic(TOPIC)
    async with registry_of(empty) as api, AdminClient(**empty.client_options) as admin:
        assert await api.register("a", '"int"') == 1
        (configs,) = (await admin.describe_configs([ConfigResource.topic(TOPIC)])).values()
    assert (configs["cleanup.policy"].value, configs["flush.messages"].value) == ("compact", "1")


async def test_schemas_follow_reset_and_restore(empty):
    async with registry_of(empty) as api:
        await api.register("a", numbered(1))
        saved = empty.snapshot()
        for number in (2, 3):
            assert await api.register(f"b{number}", numbered(number)) == 2
            empty.restore(saved)
            assert await api.ok("GET /subjects") == ["a"]
        empty.reset()
        assert await api.code("GET /schemas/ids/1") == 40403
        assert await api.register("c", numbered(4)) == 1
        empty.restore(saved)
        assert await api.ok("GET /schemas/ids/1/schema") == json.loads(numbered(1))


async def test_known_ids_are_found_while_the_cluster_is_down(empty, monkeypatch):
    async with registry_of(empty) as api:
        await api.register("a", numbered(1))
        empty.kill()
        with monkeypatch.context() as patch:
            patch.setattr(routes, "PATIENCE_S", 0.05)
            assert await api.code("GET /schemas/ids/1") == 200
            unknown = asyncio.create_task(api.code("GET /schemas/ids/2"))
            await asyncio.to_thread(empty.start)
        assert await unknown == 40403
        assert await api.register("a", numbered(2)) == 2


async def test_a_single_node_is_reached_although_it_advertises_another_port(empty):
    other = f"127.0.0.1:{empty.port}"
    async with Broker("--advertise", other) as broker, registry_of(broker, is_direct=True) as api:
        assert await api.register("a", numbered(1)) == 1
    async with registry_of(empty) as api:
        assert await api.ok("GET /subjects") == []

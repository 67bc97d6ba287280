"""Tests of the cluster view with a real node and with scripted brokers without a control plane."""

import asyncio
import socket

import pytest

from minikafka import AdminClient, Cluster, KafkaError, NewTopic, Producer, TopicPartition
from minikafka.client.cluster import PartitionOffsets
from minikafka.client.errors import CannotConnect, ClientNotRunning, UnsupportedByCluster
from minikafka.protocol.api.describe_configs import (
    DescribeConfigsRequest,
    DescribeConfigsResourceResult,
    DescribeConfigsResponse,
    DescribeConfigsResult,
)
from minikafka.protocol.api.list_offsets import (
    LATEST_TIMESTAMP,
    ListOffsetsRequest,
    ListOffsetsResponse,
    ListOffsetsResponsePartition,
    ListOffsetsResponseTopic,
)
from minikafka.protocol.api.metadata import MetadataRequest, MetadataRequestTopic
from minikafka.protocol.control_frame import CONTROL_LISTENER
from minikafka.protocol.errors import BrokerNotAvailable, ErrorCode, UnknownTopicOrPartition
from minikafka.testing.broker import Broker

from ..support.agreement import Cluster as LocalCluster
from ..support.waiting import DEADLINE_S
from ..transport.scripted_broker import LIST_OFFSETS, METADATA, ScriptedBroker
from .cluster import Cluster as ScriptedCluster

DESCRIBE_CONFIGS = 32


async def create(node: Broker, *topics: NewTopic) -> None:
    async with AdminClient(bootstrap_servers=node.bootstrap_servers) as admin:
        await admin.create_topics(list(topics))


async def produce(node: Broker, topic: str, count: int, size_bytes: int = 100) -> None:
    async with Producer(bootstrap_servers=node.bootstrap_servers) as producer:
        for _ in range(count):
            await producer.send_and_wait(topic, bytes(size_bytes))


async def test_brokers_topics_and_partitions_are_described(shared_broker):
    await create(shared_broker, NewTopic("view-b", 3, 1), NewTopic("view-a", 1, 1))
    async with Cluster(bootstrap_servers=shared_broker.bootstrap_servers) as cluster:
        (broker,) = cluster.brokers
        assert (broker.id, broker.host, broker.port) == (1, "127.0.0.1", shared_broker.port)
        assert (broker.rack, broker.is_controller) == (None, True)
        assert cluster.id
        names = list(cluster.topics)
        assert names == sorted(names)
        assert {"view-a", "view-b"} <= set(names)
        topic = cluster.topics["view-b"]
        assert (topic.name, topic.is_internal, len(topic.id)) == ("view-b", False, 16)
        assert [each.index for each in topic.partitions] == [0, 1, 2]
        partition = topic.partitions[2]
        assert (partition.leader, partition.leader_epoch) == (1, 0)
        assert partition.replicas == partition.in_sync_replicas == (1,)
        assert partition == cluster.topics["view-b"].partitions[2]
        assert repr(partition) == "Partition(topic='view-b', index=2)"


async def test_offsets_of_many_partitions_come_together(shared_broker):
    await create(shared_broker, NewTopic("many-a", 2, 1), NewTopic("many-b", 1, 1))
    await produce(shared_broker, "many-b", 3)
    async with Cluster(bootstrap_servers=shared_broker.bootstrap_servers) as cluster:
        found = await cluster.offsets([("many-a", 1), ("many-b", 0)])
        assert found == {
            ("many-a", 1): PartitionOffsets(0, 0, None),
            ("many-b", 0): PartitionOffsets(0, 3, None),
        }


async def test_offsets_are_found_in_a_cluster_with_many_topics(shared_broker, monkeypatch):
    monkeypatch.setattr("minikafka.client.network.metadata.MAX_TRACKED_TOPICS", 0)
    await create(shared_broker, NewTopic("one-of-many", 1, 1))
    async with Cluster(bootstrap_servers=shared_broker.bootstrap_servers) as cluster:
        assert len(await cluster.offsets([("one-of-many", 0)])) == 1


async def test_an_error_names_a_missing_topic(shared_broker):
    async with Cluster(bootstrap_servers=shared_broker.bootstrap_servers) as cluster:
        assert "nobody" not in cluster.topics
        assert cluster.topics.get("nobody") is None
        with pytest.raises(KafkaError, match="no topic 'nobody'") as caught:
            _ = cluster.topics["nobody"]
        assert caught.value.code is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION


async def test_views_show_the_latest_metadata(shared_broker):
    bootstrap = shared_broker.bootstrap_servers
    await create(shared_broker, NewTopic("lively", 1, 1))
    async with (
        Cluster(bootstrap_servers=bootstrap) as cluster,
        AdminClient(bootstrap_servers=bootstrap) as admin,
    ):
        topic = cluster.topics["lively"]
        await admin.create_partitions({"lively": 3})
        await admin.create_topics([NewTopic("newcomer", 1, 1)])
        assert len(topic.partitions) == 1
        await cluster.refresh()
        assert len(topic.partitions) == 3
        assert "newcomer" in cluster.topics
        last = topic.partitions[2]
        await admin.delete_topics(["lively"])
        await cluster.refresh()
        for look in (lambda: topic.partitions, lambda: last.leader):
            with pytest.raises(KafkaError, match="no topic 'lively'") as caught:
                look()
            assert caught.value.code is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
        await admin.create_topics([NewTopic("lively", 1, 1)])
        await cluster.refresh()
        with pytest.raises(UnknownTopicOrPartition, match=r"'lively' .*partition 2"):
            await last.offsets()


async def test_offsets_and_segments_match_the_leaders_log(broker):
    await create(broker, NewTopic("orders", 1, 1, {"segment.bytes": "1000"}))
    await produce(broker, "orders", 30)
    async with Cluster(bootstrap_servers=broker.bootstrap_servers) as cluster:
        partition = cluster.topics["orders"].partitions[0]
        assert await partition.offsets() == PartitionOffsets(0, 30, 30)
        assert await partition.offsets(replica=1) == PartitionOffsets(0, 30, 30)
        segments = await partition.segments()
        files = sorted((broker.data_dir / "orders-0").glob("*.log"))
        assert [each.name for each in segments] == [file.name for file in files]
        assert [each.size_bytes for each in segments] == [file.stat().st_size for file in files]
        assert len(segments) > 3
        assert sum(each.record_count for each in segments) == 30
        await produce(broker, "orders", 1)
        assert (await partition.segments())[-1].next_offset == 31


async def test_many_segments_take_several_responses(broker, monkeypatch):
    await create(broker, NewTopic("orders", 1, 1, {"segment.bytes": "300"}))
    await produce(broker, "orders", 20)
    async with Cluster(bootstrap_servers=broker.bootstrap_servers) as cluster:
        partition = cluster.topics["orders"].partitions[0]
        whole = await partition.segments()
        monkeypatch.setattr("minikafka.client.cluster.MAX_ELEMENTS", 3)
        assert await partition.segments() == whole
        assert len(whole) > 6


async def test_concurrent_requests_get_their_own_responses(broker):
    await create(broker, NewTopic("orders", 8, 1))
    async with Cluster(bootstrap_servers=broker.bootstrap_servers) as cluster:
        partitions = cluster.topics["orders"].partitions
        answers = await asyncio.gather(*(each.segments() for each in partitions))
        assert [len(each) for each in answers] == [1] * 8


async def test_events_are_read(broker):
    await create(broker, NewTopic("orders", 2, 1))
    async with Cluster(bootstrap_servers=broker.bootstrap_servers) as cluster:
        events = [event async for event in cluster.events()]
        assert [event.offset for event in events] == list(range(len(events)))
        kinds = [event.record["type"] for event in events]
        assert kinds[:3] == ["ControllerElected", "ClusterCreated", "BrokerRegistered"]
        assert kinds[-3:] == ["TopicCreated", "PartitionCreated", "PartitionCreated"]
        assert [event async for event in cluster.events(len(events))] == []
        assert [event async for event in cluster.events(2)] == events[2:]
        with pytest.raises(KafkaError, match="offset 1000") as caught:
            await anext(cluster.events(1000))
        assert caught.value.code is ErrorCode.OFFSET_OUT_OF_RANGE


async def test_a_restarted_node_is_found_again(broker):
    await create(broker, NewTopic("orders", 1, 1))
    async with Cluster(bootstrap_servers=broker.bootstrap_servers) as cluster:
        partition = cluster.topics["orders"].partitions[0]
        assert len(await partition.segments()) == 1
        broker.stop()
        broker.start()  # Its control plane has another port now.
        assert len(await partition.segments()) == 1


@pytest.mark.slow
@pytest.mark.broker_process
async def test_a_partition_is_found_after_it_has_moved():
    async with (
        asyncio.timeout(DEADLINE_S),
        LocalCluster(nodes=2) as nodes,
        AdminClient(bootstrap_servers=nodes.bootstrap_servers) as admin,
        Cluster(bootstrap_servers=nodes.bootstrap_servers) as cluster,
    ):
        await admin.create_topics([NewTopic("t", replica_assignments={0: [1]})])
        while "t" not in cluster.topics:  # The other broker may learn of it later.
            await cluster.refresh()
        partition = cluster.topics["t"].partitions[0]
        await admin.alter_partition_reassignments({TopicPartition("t", 0): [2]})
        while await admin.list_partition_reassignments():
            await asyncio.sleep(0.01)
        assert await partition.offsets() == PartitionOffsets(0, 0, 0)


@pytest.mark.slow
@pytest.mark.broker_process
async def test_a_broker_has_the_replicas_that_it_stores():
    async with (
        asyncio.timeout(DEADLINE_S),
        LocalCluster(nodes=2) as nodes,
        AdminClient(bootstrap_servers=nodes.bootstrap_servers) as admin,
        Producer(bootstrap_servers=nodes.bootstrap_servers) as producer,
        Cluster(bootstrap_servers=nodes.bootstrap_servers) as cluster,
    ):
        await admin.create_topics(
            [
                NewTopic("spread", replica_assignments={0: [1], 1: [2]}),
                NewTopic("lone", replica_assignments={0: [1]}),
                NewTopic("copied", replica_assignments={0: [1, 2]}),
            ]
        )
        await producer.send_and_wait("copied", b"v")
        while len(cluster.topics) < 3:
            await cluster.refresh()
        first, second = cluster.brokers
        assert list(first.topics) == ["copied", "lone", "spread"]
        assert list(second.topics) == ["copied", "spread"]
        assert [each.index for each in second.topics["spread"].partitions] == [1]
        with pytest.raises(UnknownTopicOrPartition):
            _ = second.topics["lone"]
        leader, follower = (each.topics["copied"].partitions[0] for each in (first, second))
        assert (leader.is_leader, follower.is_leader, follower.is_in_sync) == (True, False, True)
        nodes.brokers[1].kill()  # So the answers can only come from the follower.
        assert [each.record_count for each in await follower.segments()] == [1]
        assert (await follower.offsets()).end == 1


async def test_use_before_start_or_after_close_is_an_error(shared_broker):
    with pytest.raises(ClientNotRunning, match="not been started"):
        _ = Cluster().topics
    with pytest.raises(TypeError, match="did you mean bootstrap_servers"):
        Cluster(bootstrap_server="x")
    await create(shared_broker, NewTopic("closed-view", 1, 1))
    async with Cluster(bootstrap_servers=shared_broker.bootstrap_servers) as cluster:
        partition = cluster.topics["closed-view"].partitions[0]
    for look in (lambda: cluster.brokers, lambda: partition.leader):
        with pytest.raises(ClientNotRunning, match="is closed"):
            look()
    with pytest.raises(ClientNotRunning):
        await partition.segments()


class KafkaBroker(ScriptedCluster):
    """A cluster with one scripted broker that responds like Kafka, without a control plane."""

    def __init__(self, broker: ScriptedBroker, *listener: str) -> None:
        super().__init__(broker)
        self.listener = listener
        broker.handlers[METADATA] = self.metadata
        broker.handlers[DESCRIBE_CONFIGS] = self.describe_configs
        broker.handlers[LIST_OFFSETS] = self.list_offsets

    def metadata(self, request: MetadataRequest):
        names = [MetadataRequestTopic(name="t")] if request.topics is None else request.topics
        return super().metadata(MetadataRequest(topics=names))

    def describe_configs(self, request: DescribeConfigsRequest) -> DescribeConfigsResponse:
        (resource,) = request.resources
        assert (resource.resource_name, resource.configuration_keys) == ("1", [CONTROL_LISTENER])
        configs = [
            DescribeConfigsResourceResult(
                name=CONTROL_LISTENER, value=value, read_only=True, is_sensitive=False, synonyms=[]
            )
            for value in self.listener
        ]
        result = DescribeConfigsResult(
            error_code=0, error_message=None, resource_type=4, resource_name="1", configs=configs
        )
        return DescribeConfigsResponse(results=[result])

    def list_offsets(self, request: ListOffsetsRequest) -> ListOffsetsResponse:
        offset = 70 if request.topics[0].partitions[0].timestamp == LATEST_TIMESTAMP else 30
        partition = ListOffsetsResponsePartition(
            partition_index=0, error_code=0, offset=offset, timestamp=-1
        )
        return ListOffsetsResponse(
            topics=[ListOffsetsResponseTopic(name="t", partitions=[partition])]
        )


async def test_without_a_control_plane_only_segments_are_unsupported():
    async with ScriptedBroker() as broker:
        KafkaBroker(broker)
        async with Cluster(bootstrap_servers=broker.bootstrap_servers) as cluster:
            partition = cluster.topics["t"].partitions[0]
            assert await partition.offsets() == PartitionOffsets(30, 70, None)
            replica = cluster.brokers[0].topics["t"].partitions[0]
            assert await replica.offsets() == PartitionOffsets(30, 70, None)
            for ask in (
                replica.segments(),
                partition.segments(),
                partition.movements(),
                anext(cluster.events()),
                cluster.node_events(1),
            ):
                with pytest.raises(UnsupportedByCluster, match=r"broker 1 .*minikafka"):
                    await ask


async def test_a_replica_that_lags_is_not_in_sync_and_does_not_get_the_leaders_offsets():
    class Lagging(KafkaBroker):
        def metadata(self, request: MetadataRequest):
            response = super().metadata(request)
            for topic in response.topics:
                topic.partitions[0].replica_nodes.append(1)
            return response

    async with ScriptedBroker() as broker:
        Lagging(broker).leaders[0] = 2
        async with Cluster(bootstrap_servers=broker.bootstrap_servers) as cluster:
            (replica,) = cluster.brokers[0].topics["t"].partitions
            assert not replica.is_in_sync
            with pytest.raises(UnsupportedByCluster):
                await replica.offsets()


async def test_offsets_do_not_need_a_reachable_control_plane():
    with socket.create_server(("127.0.0.1", 0)) as closed:
        address = f"127.0.0.1:{closed.getsockname()[1]}"
    async with ScriptedBroker() as broker:
        KafkaBroker(broker, address)
        async with Cluster(bootstrap_servers=broker.bootstrap_servers) as cluster:
            partition = cluster.topics["t"].partitions[0]
            with pytest.raises(CannotConnect, match=f"control plane at {address}"):
                await partition.segments()
            assert await partition.offsets() == PartitionOffsets(30, 70, None)


async def test_an_invalid_control_plane_address_is_an_error():
    async with ScriptedBroker() as broker:
        KafkaBroker(broker, "somewhere:else")
        async with Cluster(bootstrap_servers=broker.bootstrap_servers) as cluster:
            with pytest.raises(CannotConnect, match="control plane") as caught:
                await cluster.topics["t"].partitions[0].segments()
            assert "'somewhere:else' is not HOST:PORT" in str(caught.value)


async def test_metadata_without_some_partitions_cannot_be_read():
    async with ScriptedBroker() as broker:
        kafka = KafkaBroker(broker)
        async with Cluster(bootstrap_servers=broker.bootstrap_servers) as cluster:
            kafka.leaders = {1: 1}
            with pytest.raises(CannotConnect, match="metadata"):
                await cluster.refresh()


async def test_a_partition_without_a_leader_is_a_retriable_error():
    async with ScriptedBroker() as broker:
        kafka = KafkaBroker(broker)
        kafka.leaders = {0: -1}
        async with Cluster(bootstrap_servers=broker.bootstrap_servers) as cluster:
            partition = cluster.topics["t"].partitions[0]
            assert partition.leader is None
            with pytest.raises(KafkaError, match=r"t-0 .*leader") as caught:
                await partition.segments()
            assert caught.value.retriable


async def test_events_come_from_the_successor_of_a_controller_that_has_stopped():
    async with ScriptedBroker() as broker, ScriptedBroker() as controller:
        kafka = KafkaBroker(broker)
        kafka.brokers[2], kafka.controller_id = controller, 2
        async with Cluster(bootstrap_servers=broker.bootstrap_servers) as cluster:
            await controller.stop()
            kafka.controller_id = 1
            with pytest.raises(UnsupportedByCluster, match=r"broker 1 .*minikafka"):
                await anext(cluster.events())


async def test_an_error_names_a_removed_broker():
    async with ScriptedBroker() as broker, ScriptedBroker() as second:
        kafka = KafkaBroker(broker)
        kafka.brokers[2] = second
        async with Cluster(bootstrap_servers=broker.bootstrap_servers) as cluster:
            _, other = cluster.brokers
            assert (other.port, other.is_controller) == (second.port, False)
            del kafka.brokers[2]
            await cluster.refresh()
            assert len(cluster.brokers) == 1
            with pytest.raises(BrokerNotAvailable, match="broker 2"):
                _ = other.host

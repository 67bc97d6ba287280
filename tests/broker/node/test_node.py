"""A whole node: refused starts, clean shutdowns, and failures of the disk."""

import asyncio
import socket

import pytest

from minikafka.broker.config.broker import BrokerConfig
from minikafka.broker.config.options import ConfigError
from minikafka.broker.controller.command import CommandResult
from minikafka.broker.log.checkpoints import (
    CLEAN_SHUTDOWN,
    HIGH_WATERMARK,
    META_PROPERTIES,
    RECOVERY_POINT,
)
from minikafka.broker.log.last_run import LAST_RUN
from minikafka.broker.node.cluster_member import BrokerIdTaken
from minikafka.broker.node.node import Node
from minikafka.broker.node.node_process import run_until_stopped
from minikafka.broker.node.parts import NodeError
from minikafka.broker.raft.messages import UnknownRecord
from minikafka.protocol.api.init_producer_id import InitProducerIdRequest
from minikafka.protocol.api.metadata import MetadataRequest, MetadataRequestTopic, MetadataResponse
from minikafka.protocol.api.produce import ProduceRequest
from minikafka.protocol.errors import ErrorCode
from minikafka.testing.broker import Broker

from ...support.controllers import VoterAdded
from ...support.parts import parts_of
from ...support.waiting import until
from ..in_process import (
    RawClient,
    as_after_kill,
    batch_of,
    fetch_request,
    listing,
    produce_request,
    records_of,
    serving,
)
from ..replica.unreliable_files import BROKEN, FULL, UnreliableFiles


async def refused(config: BrokerConfig) -> str:
    with pytest.raises(NodeError) as error:
        await Node(config).start()
    return str(error.value)


@pytest.mark.posix
async def test_the_data_directory_may_be_a_symbolic_link(tmp_path):
    (tmp_path / "disk").mkdir()
    (tmp_path / "data").symlink_to(tmp_path / "disk")
    for _ in range(2):
        async with serving(tmp_path / "data") as served:
            if parts_of(served.node).controller.image.topics:
                assert (await served.produce("orders", batch_of(b"again"))).base_offset == 1
            else:
                await served.create("orders")
                await served.produce("orders", batch_of(b"once"))
    assert (tmp_path / "disk" / "orders-0").is_dir()


async def test_a_busy_port_is_reported_and_leaves_no_directory(tmp_path):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        config = BrokerConfig(listen=f"127.0.0.1:{port}", data_dir=str(tmp_path / "node"))
        assert f"cannot listen on 127.0.0.1:{port}" in await refused(config)
    assert not (tmp_path / "node").exists()


async def test_a_second_node_on_a_data_directory_changes_nothing(tmp_path):
    data_dir = tmp_path / "node"
    async with serving(data_dir) as node:
        await node.create("t")
        before = listing(data_dir)
        config = BrokerConfig(listen="127.0.0.1:0", data_dir=str(data_dir))
        assert str(data_dir) in await refused(config)
        assert listing(data_dir) == before


async def test_the_directory_of_another_node_is_refused_unchanged(tmp_path):
    data_dir = tmp_path / "node"
    async with serving(data_dir):
        pass
    before = listing(data_dir)
    config = BrokerConfig(node_id=2, listen="127.0.0.1:0", data_dir=str(data_dir))
    assert "belongs to node 1, but this is node 2" in await refused(config)
    assert listing(data_dir) == before


async def test_a_data_directory_that_cannot_be_created_is_reported(tmp_path):
    (tmp_path / "file").write_bytes(b"in the way")
    config = BrokerConfig(listen="127.0.0.1:0", data_dir=str(tmp_path / "file" / "node"))
    assert "\n" not in await refused(config)
    assert listing(tmp_path) == {"file": b"in the way"}


@pytest.mark.parametrize("host", ["0.0.0.0", "[::]", "example.invalid"])
async def test_other_interfaces_require_insecure_listen(tmp_path, host):
    config = BrokerConfig(listen=f"{host}:0", data_dir=str(tmp_path / "node"))
    with pytest.raises(ConfigError, match="--insecure-listen"):
        await Node(config).start()
    assert not (tmp_path / "node").exists()


async def test_a_clean_shutdown_writes_the_marker_and_a_start_removes_it(tmp_path):
    data_dir = tmp_path / "node"
    async with serving(data_dir):
        assert not (data_dir / CLEAN_SHUTDOWN).exists()
    assert (data_dir / CLEAN_SHUTDOWN).exists()
    async with serving(data_dir):
        assert not (data_dir / CLEAN_SHUTDOWN).exists()


async def test_the_cluster_id_is_kept_in_meta_properties(tmp_path):
    data_dir = tmp_path / "node"
    ids: list[str | None] = []
    for _ in range(2):
        async with serving(data_dir) as node:
            answer: MetadataResponse = await node.call(MetadataRequest(topics=[]), 12)
            ids.append(answer.cluster_id)
    assert ids[0] == ids[1]
    assert f"cluster.id={ids[0]}" in (data_dir / META_PROPERTIES).read_text()
    assert (data_dir / LAST_RUN).exists()


async def test_a_cluster_gets_the_id_of_the_option(tmp_path):
    data_dir = tmp_path / "node"
    async with serving(data_dir, cluster_id="4L6g3nShT-eMCtK--X86sw") as node:
        answer: MetadataResponse = await node.call(MetadataRequest(topics=[]), 12)
        assert answer.cluster_id == "4L6g3nShT-eMCtK--X86sw"
    config = BrokerConfig(listen="127.0.0.1:0", data_dir=str(data_dir), cluster_id="other")
    message = "belongs to cluster 4L6g3nShT-eMCtK--X86sw, but cluster.id is other"
    assert message in await refused(config)


async def test_by_default_each_client_gets_the_address_it_uses(tmp_path):
    async with serving(tmp_path / "node") as node:
        answer: MetadataResponse = await node.call(MetadataRequest(topics=[]), 12)
        [broker] = answer.brokers
        assert (broker.host, broker.port) == node.node.client_address


async def test_a_refused_start_releases_port_and_lock(tmp_path):
    data_dir = tmp_path / "node"
    async with serving(data_dir):
        pass
    stranger = Node(BrokerConfig(node_id=2, listen="127.0.0.1:0", data_dir=str(data_dir)))
    with pytest.raises(NodeError):
        await stranger.start()
    host, port = stranger.client_address
    async with serving(data_dir, listen=f"{host}:{port}") as node:  # While `stranger` is held.
        assert node.address == (host, port)


async def test_a_metadata_log_of_a_newer_version_is_reported(tmp_path):
    data_dir = tmp_path / "node"
    async with serving(data_dir) as node:
        with pytest.raises(UnknownRecord):
            await parts_of(node.node).controller.submit(lambda image: CommandResult([VoterAdded()]))
    message = await refused(BrokerConfig(listen="127.0.0.1:0", data_dir=str(data_dir)))
    assert "VoterAdded" in message
    assert "\n" not in message


@pytest.mark.parametrize("name", [RECOVERY_POINT, HIGH_WATERMARK])
@pytest.mark.parametrize("content", [b"1\n0\n", b"0\n2\norders 0 1\n", b"\xff\xfe"])
async def test_a_damaged_checkpoint_is_reported_and_replaced(tmp_path, name, content, caplog):
    async with serving(tmp_path) as node:
        await node.create("orders")
    (tmp_path / name).write_bytes(content)
    async with serving(tmp_path):
        assert f"{tmp_path}/{name}" in caplog.text
        assert b"orders 0 0" in (tmp_path / name).read_bytes()


@pytest.mark.parametrize(
    ("name", "content", "reason"),
    [
        (META_PROPERTIES, b"version=2\nnode.id=1\n", "unsupported version '2'"),
        (META_PROPERTIES, b"", "unsupported version None"),
    ],
)
async def test_a_foreign_or_damaged_file_is_reported(tmp_path, name, content, reason):
    data_dir = tmp_path / "node"
    async with serving(data_dir) as node:
        await node.create("orders")
    (data_dir / name).write_bytes(content)
    message = await refused(BrokerConfig(listen="127.0.0.1:0", data_dir=str(data_dir)))
    assert f"{data_dir}/{name}" in message
    assert reason in message
    assert "\n" not in message
    assert (data_dir / name).read_bytes() == content
    assert (data_dir / "orders-0" / "00000000000000000000.log").exists()


async def test_a_full_disk_at_the_start_is_reported(tmp_path):
    files = UnreliableFiles()
    files.append_error = FULL
    config = BrokerConfig(listen="127.0.0.1:0", data_dir=str(tmp_path / "node"))
    with pytest.raises(NodeError, match=str(FULL)):
        await Node(config, files=files).start()


async def test_a_full_disk_refuses_topics_and_records_until_there_is_space(tmp_path):
    files = UnreliableFiles()
    async with serving(tmp_path / "node", files=files) as node:
        await node.create("orders")
        files.append_error = FULL
        produced = await node.produce("orders", batch_of())
        assert produced.error_code == ErrorCode.KAFKA_STORAGE_ERROR
        looked = await node.call(MetadataRequest(topics=[MetadataRequestTopic(name="new")]), 9)
        assert looked.topics[0].error_code == ErrorCode.LEADER_NOT_AVAILABLE
        asked = InitProducerIdRequest(transactional_id=None, transaction_timeout_ms=1)
        assert (await node.call(asked)).error_code == ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
        files.append_error = None
        assert (await node.produce("orders", batch_of())).base_offset == 0
        await node.create("new")


async def test_a_failed_fsync_ends_the_node_without_a_marker(tmp_path):
    files = UnreliableFiles()
    data_dir = tmp_path / "node"
    node = Node(BrokerConfig(listen="127.0.0.1:0", data_dir=str(data_dir)), files=files)
    running = asyncio.ensure_future(run_until_stopped(node))
    await until(lambda: node.client_address[1] and hasattr(parts_of(node).server, "context"))
    client = await RawClient.connect(node.client_address)
    await client.call(MetadataRequest(topics=[MetadataRequestTopic(name="orders")]), 9)
    files.flush_error = BROKEN
    client.send(produce_request("orders", batch_of()), 9)
    assert await running == 1
    assert not (data_dir / CLEAN_SHUTDOWN).exists()
    assert await client.closed_by_peer() == b""  # The record was never acknowledged.
    await client.close()
    # The page cache cannot be trusted, although the machine has not rebooted.
    assert not (data_dir / LAST_RUN).exists()
    async with serving(as_after_kill(data_dir)) as restarted:
        assert restarted.partition("orders").leader_epoch == 1


async def stopping_with_a_batch(data_dir, files):
    """Stop a node while it flushes a batch; return it, its `run` and the waiting client."""
    node = Node(BrokerConfig(listen="127.0.0.1:0", data_dir=str(data_dir)), files=files)
    running = asyncio.ensure_future(run_until_stopped(node))
    await until(lambda: node.client_address[1] and hasattr(parts_of(node).server, "context"))
    client = await RawClient.connect(node.client_address)
    await client.call(MetadataRequest(topics=[MetadataRequestTopic(name="orders")]), 9)
    files.hold()
    client.send(produce_request("orders", batch_of()), 9)
    await files.held()
    node.stopping.set_result(None)
    return node, running, client


async def test_a_failed_fsync_during_a_shutdown_is_remembered(tmp_path):
    files = UnreliableFiles()
    data_dir = tmp_path / "node"
    _, running, client = await stopping_with_a_batch(data_dir, files)
    files.flush_error = BROKEN
    files.release()
    assert await running == 1
    assert await client.closed_by_peer() == b""
    await client.close()
    assert not (data_dir / CLEAN_SHUTDOWN).exists()
    assert not (data_dir / LAST_RUN).exists()


async def test_a_node_whose_replacement_starts_during_its_shutdown_sends_all_responses(tmp_path):
    files = UnreliableFiles()
    node, running, client = await stopping_with_a_batch(tmp_path / "node", files)
    node.fail(BrokerIdTaken("another process has registered as broker 1"))
    files.release()
    produced = await client.receive(ProduceRequest, 9)
    assert produced.responses[0].partition_responses[0].error_code == ErrorCode.NONE
    await client.close()
    assert await running == 0


@pytest.mark.parametrize("acks", [0, 1, -1])
async def test_nothing_is_acknowledged_after_a_failed_fsync(tmp_path, acks):
    files = UnreliableFiles()
    async with serving(tmp_path / "node", files=files) as node:
        await node.create("orders")
        files.flush_error = BROKEN
        client, late = await node.connect(), await node.connect()
        client.send(produce_request("orders", batch_of()), 9)
        assert await client.closed_by_peer() == b""
        late.send(produce_request("orders", batch_of(), acks=acks), 9)
        assert await late.closed_by_peer() == b""
        files.flush_error = None


async def test_a_clean_restart_keeps_topics_records_and_epochs(tmp_path):
    data_dir = tmp_path / "node"
    async with serving(data_dir) as node:
        topic_id = await node.create("orders", partitions=2)
        await node.produce("orders", batch_of(b"a"), index=1)
    async with serving(data_dir) as node:
        topic = parts_of(node.node).controller.image.topics["orders"]
        assert topic.topic_id == topic_id
        assert [each.leader_epoch for each in topic.partitions.values()] == [0, 0]
        assert [each.value for each in await node.records("orders", index=1)] == [b"a"]


async def test_an_interrupted_start_does_not_count_as_a_clean_shutdown(tmp_path):
    data_dir = tmp_path / "node"
    async with serving(data_dir) as node:
        await node.create("orders")
    async with serving(data_dir):
        killed = as_after_kill(data_dir)
    assert not (killed / CLEAN_SHUTDOWN).exists()


@pytest.mark.slow
def test_kill_9_and_a_restart_keep_every_acknowledged_record(tmp_path):
    """With a real process, uvloop, SIGKILL, and the same port after the restart."""
    process = Broker(data_dir=tmp_path / "node").start()

    async def produce(values: range) -> None:
        client = await RawClient.connect(("127.0.0.1", process.port))
        await client.call(MetadataRequest(topics=[MetadataRequestTopic(name="orders")]), 9)
        for value in values:
            batch = batch_of(b"%d" % value, producer=(77, 0, value))
            answer = await client.call(produce_request("orders", batch), 9)
            assert answer.responses[0].partition_responses[0].error_code == ErrorCode.NONE
        await client.close()

    async def count() -> int:
        client = await RawClient.connect(("127.0.0.1", process.port))
        answer = await client.call(fetch_request("orders", 0, max_wait_ms=0), 12)
        await client.close()
        return len(records_of(answer.responses[0].partitions[0]))

    try:
        asyncio.run(produce(range(30)))
        process.kill()
        process.start()
        assert asyncio.run(count()) == 30
        asyncio.run(produce(range(28, 40)))  # Two records are sent again.
        assert process.stop() == 0
        assert (tmp_path / "node" / CLEAN_SHUTDOWN).exists()
        process.start()
        assert asyncio.run(count()) == 40
    finally:
        process.kill()

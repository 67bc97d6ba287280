"""Nodes of a cluster that cannot start, or not yet: each reports the reason in one sentence.

A refused start changes nothing in its directory, and never creates a second cluster.
"""

import asyncio
import logging
import re
import shutil
import signal
import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from minikafka.broker.config.broker import BrokerConfig
from minikafka.broker.log.last_run import LAST_RUN
from minikafka.broker.node import cluster_member
from minikafka.broker.node.node import Node
from minikafka.broker.node.parts import NodeError
from minikafka.protocol.api.create_topics import CreateTopicsRequest, CreateTopicsRequestTopic
from minikafka.protocol.errors import ErrorCode
from minikafka.testing.broker import Broker
from minikafka.testing.ports import ReservedPorts

from ...support.parts import parts_of
from ...support.waiting import DEADLINE_S, block_until, until
from ..clusters import Cluster
from ..in_process import batch_of, fetch_request, listing, records_of, serving
from ..replica.unreliable_files import BROKEN, UnreliableFiles

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def stopped(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The directories node-1 to node-4 of a stopped cluster; node 4 has no vote."""
    directory = tmp_path_factory.mktemp("stopped")

    async def live() -> None:
        nodes = Cluster(directory)
        await nodes.start(1, 2, 3)
        await nodes.start(4, join=nodes.control(1))
        await nodes.stop()

    asyncio.run(live())
    return directory


@pytest.fixture
def log_interval(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let a node log every second what its start is waiting for."""
    monkeypatch.setattr(cluster_member, "DELAY_LOG_INTERVAL_S", 1.0)
    monkeypatch.setattr(cluster_member, "DELAY_REPEAT_S", 1.0)


@asynccontextmanager
async def running(directory: Path, *node_ids: int) -> AsyncIterator[Cluster]:
    """Run a cluster whose voters are these nodes."""
    nodes = Cluster(directory)
    try:
        await nodes.start(*node_ids)
        yield nodes
    finally:
        await nodes.stop()


def contents(data_dir: Path) -> dict[str, bytes]:
    """Return the contents of a directory, without the files that recovery rebuilds."""
    return {name: data for name, data in listing(data_dir).items() if not name.endswith("index")}


async def refused(config: BrokerConfig) -> str:
    """Return the message of a failing start, which must not change any file."""
    data_dir = Path(config.data_dir)
    before = contents(data_dir)
    async with asyncio.timeout(DEADLINE_S):
        with pytest.raises(NodeError) as error:
            await Node(config).start()
    assert contents(data_dir) == before
    assert "\n" not in str(error.value)
    return str(error.value)


@pytest.mark.long
async def test_a_node_of_another_cluster_stops_and_the_cluster_continues(tmp_path, stopped):
    shutil.copytree(stopped / "node-3", tmp_path / "node-3")
    shutil.copytree(stopped / "node-4", tmp_path / "node-4")
    async with running(tmp_path, 1, 2) as nodes:
        own = parts_of(nodes.nodes[1]).controller.cluster_id
        for config in (nodes.config(3), nodes.config(4, join=nodes.control(1))):
            sentence = await refused(config)
            assert f"{config.data_dir}: " in sentence
            assert f"'{own}'" in sentence
            assert "--data-dir" in sentence
            assert "another cluster" in sentence
        assert await nodes.leader()


async def test_a_node_that_has_founded_its_own_cluster_joins_as_the_manual_says(tmp_path):
    async with running(tmp_path, 1, 2) as nodes:
        async with serving(nodes.data_dir(3), node_id=3) as alone:
            await alone.create("stray")
        for config in (nodes.config(3), nodes.config(3, join=nodes.control(1))):
            assert "another cluster" in await refused(config)
        nodes.data_dir(3).rename(tmp_path / "aside")
        await nodes.start(3)
        images = [parts_of(nodes.nodes[each]).controller.image for each in (1, 3)]
        assert images[0].cluster_id == images[1].cluster_id
        async with serving(tmp_path / "aside", node_id=3) as alone:
            assert "stray" in parts_of(alone.node).controller.image.topics


@pytest.mark.parametrize(
    ("node_id", "told", "sentence"),
    [
        (
            3,
            {"voters": ""},
            "started standalone, but its cluster has voters 1, 2, 3",
        ),
        (3, {"voters": "3"}, "was started with voter 3"),
        (3, {"voters": "1, 3"}, "was started with voters 1, 3"),
        (3, {"join": "127.0.0.1:1"}, "was started with --join"),
        (4, {"voters": ""}, "has voters 1, 2, 3"),
        (4, {"voters": "4"}, "was started with voter 4"),
    ],
)
async def test_a_data_directory_stores_the_voters_of_its_cluster(
    tmp_path, stopped, node_id, told, sentence
):
    shutil.copytree(stopped / f"node-{node_id}", tmp_path / f"node-{node_id}")
    nodes = Cluster(tmp_path)
    if voters := told.get("voters"):
        told = {"voters": nodes.voters(*map(int, voters.split(",")))}
    assert sentence in await refused(nodes.config(node_id, **told))


@pytest.mark.parametrize("is_killed", [False, True])
async def test_a_voter_refuses_a_standalone_nodes_directory(tmp_path, is_killed):
    nodes = Cluster(tmp_path)
    async with serving(nodes.data_dir(1)) as node:
        await node.create("orders")
        if is_killed:
            shutil.copytree(nodes.data_dir(1), tmp_path / "killed")
    if is_killed:
        shutil.rmtree(nodes.data_dir(1))
        (tmp_path / "killed").rename(nodes.data_dir(1))
    answer = await refused(nodes.config(1))
    assert "voters 1," in answer
    assert "add-voters" in answer
    assert "started with --join" in await refused(nodes.config(1, join=nodes.control(2)))


async def test_a_standalone_node_can_become_the_only_voter(tmp_path):
    nodes = Cluster(tmp_path)
    async with serving(nodes.data_dir(1)) as node:
        await node.create("orders")
        await node.produce("orders", batch_of(b"a"))
    try:
        await nodes.start(1, voters=nodes.voters(1))
        await nodes.start(2, join=nodes.control(1))
        fetched = await nodes.call(1, fetch_request("orders", 0), 12)
        assert [each.value for each in records_of(fetched.responses[0].partitions[0])] == [b"a"]
        assert set(parts_of(nodes.nodes[2]).controller.image.brokers) == {1, 2}
    finally:
        await nodes.stop(*sorted(nodes.nodes, reverse=True))


@pytest.mark.usefixtures("log_interval")
async def test_a_standalone_node_cannot_be_joined(tmp_path, caplog):
    nodes = Cluster(tmp_path)
    async with serving(tmp_path / "alone") as alone:
        host, port = alone.node.control_address
        starting = asyncio.ensure_future(Node(nodes.config(4, join=f"{host}:{port}")).start())
        reason = "does not accept other nodes: restart node 1 with --voters"
        await until(lambda: re.search(f"is still starting .* {reason}", caplog.text))
        starting.cancel()
        await asyncio.wait([starting])
        assert set(parts_of(alone.node).controller.image.brokers) == {1}


async def test_a_broker_id_in_use_is_refused_and_its_broker_continues(tmp_path, caplog):
    async with running(tmp_path, 1, 2, 3) as nodes:
        await nodes.start(4, join=nodes.control(1))
        other = BrokerConfig(
            node_id=4,
            join=nodes.control(2),
            listen="127.0.0.1:0",
            controller_listen="127.0.0.1:0",
            data_dir=str(tmp_path / "other"),
            broker_session_timeout_ms=500,
        )
        async with asyncio.timeout(DEADLINE_S):
            with pytest.raises(NodeError) as error:
                await Node(other).start()
        port = nodes.nodes[4].client_address[1]
        sentence = (
            f"broker id 4 is registered by another process at 127.0.0.1:{port}, which is running "
            "or has just stopped"
        )
        assert f"{sentence}; start one of the two with another --node-id" == str(error.value)
        assert f"1 s: {sentence}" in caplog.text
        voter = nodes.config(
            2,
            join=nodes.control(1),
            listen="127.0.0.1:0",
            controller_listen="127.0.0.1:0",
            data_dir=str(tmp_path / "voter"),
        )
        async with asyncio.timeout(DEADLINE_S):
            with pytest.raises(NodeError, match=r"node 2 .*voter"):
                await Node(voter).start()
        assert parts_of(nodes.nodes[4]).controller.image.is_alive(4)


async def test_a_cluster_that_stopped_cleanly_starts_without_waiting_for_its_sessions(
    tmp_path, stopped, caplog
):
    shutil.copytree(stopped, tmp_path, dirs_exist_ok=True)
    async with running(tmp_path, 1, 2, 3) as nodes:
        await nodes.start(4, join=nodes.control(1))
        assert "registered by another process" not in caplog.text


async def test_the_address_of_a_voter_can_change(tmp_path, stopped):
    shutil.copytree(stopped, tmp_path, dirs_exist_ok=True)
    nodes = Cluster(tmp_path)
    moved = nodes.control(5)
    voters = f"{nodes.voters(1, 2)},3@{moved}"
    try:
        await nodes.start(1, 2, voters=voters)
        await nodes.start(3, voters=voters, controller_listen=moved)
        assert all(parts_of(each).controller.image.is_alive(3) for each in nodes.nodes.values())
    finally:
        await nodes.stop()


async def test_a_copy_of_a_cleanly_stopped_directory_is_refused(tmp_path, stopped):
    shutil.copytree(stopped, tmp_path, dirs_exist_ok=True)
    async with running(tmp_path, 1, 2, 3) as nodes:
        await nodes.start(4, join=nodes.control(1))
        copy = nodes.config(
            4,
            join=nodes.control(2),
            listen="127.0.0.1:0",
            controller_listen="127.0.0.1:0",
            data_dir=str(shutil.copytree(stopped / "node-4", tmp_path / "copy")),
            broker_session_timeout_ms=500,
        )
        async with asyncio.timeout(DEADLINE_S):
            with pytest.raises(NodeError, match="broker id 4"):
                await Node(copy).start()
        assert parts_of(nodes.nodes[4]).controller.image.is_alive(4)


@pytest.mark.usefixtures("log_interval")
async def test_different_voter_lists_are_logged_and_form_no_cluster(tmp_path, caplog):
    nodes = Cluster(tmp_path)
    configs = (nodes.config(1), nodes.config(2, voters=nodes.voters(1, 2)))
    starting = [asyncio.ensure_future(Node(each).start()) for each in configs]
    sentences = [
        rf"node {one} is still starting after \d+ s: no majority of voters {told} is reachable: "
        for one, told in ((1, "1, 2, 3"), (2, "1, 2"))
    ]
    await until(lambda: all(re.search(each, caplog.text) for each in sentences))
    expected = "node 2 was started with voters [1, 2], this node with [1, 2, 3]: --voters must"
    await until(lambda: expected in caplog.text)
    for each in starting:
        each.cancel()
    await asyncio.wait(starting)
    for node_id in (1, 2):
        assert b"cluster.id=\n" in (nodes.data_dir(node_id) / "meta.properties").read_bytes()


async def test_more_replicas_than_brokers_are_refused(tmp_path):
    async with running(tmp_path, 1, 2, 3) as nodes:
        topic = CreateTopicsRequestTopic(name="orders", num_partitions=1, replication_factor=4)
        for node_id in (1, 2, 3):
            answer = await nodes.call(node_id, CreateTopicsRequest(topics=[topic]), 7)
            (refusal,) = answer.topics
            assert refusal.error_code == ErrorCode.INVALID_REPLICATION_FACTOR
            assert (
                refusal.error_message
                == "the replication factor must be between 1 and the number of brokers (3), not 4"
            )


@pytest.mark.long
def test_a_voter_without_a_quorum_waits_logs_it_and_can_stop(tmp_path):
    reserved = ReservedPorts(3)
    control, client, second = reserved.numbers
    with socket.create_server(("127.0.0.1", 0)) as silent:
        mute = silent.getsockname()[1]
        voters = f"1@127.0.0.1:{control},2@127.0.0.1:{second},3@127.0.0.1:{mute}"
        node = Broker(
            "--voters", voters, data_dir=tmp_path / "node-1", port=client, controller_port=control
        )
        node.launch()
        try:
            pattern = (
                r"still starting after \d+ s: no majority of voters 1, 2, 3 is reachable: .*"
                rf"cannot connect to the control plane at 127\.0\.0\.1:{second}"
            )
            block_until(lambda: re.search(pattern, node.log) is not None)
            mute_line = rf"still starting .*the control plane at 127\.0\.0\.1:{mute} did not answer"
            block_until(lambda: re.search(mute_line, node.log) is not None)
            node.send_signal(signal.SIGINT)
            assert node.wait() == 0
            assert "Traceback" not in node.log
        finally:
            node.kill()


async def test_a_disk_failure_ends_a_waiting_start(tmp_path):
    files = UnreliableFiles()
    async with running(tmp_path, 1, 2, 3) as nodes:
        controller = (await nodes.leader()).config.node_id
        behind, away = (each for each in nodes.nodes if each != controller)
        # A voter with outdated metadata cannot be elected, and nothing is committed without its
        # disk.
        await nodes.stop(behind)
        topic = CreateTopicsRequestTopic(name="orders", num_partitions=1, replication_factor=2)
        await nodes.call(controller, CreateTopicsRequest(topics=[topic]), 7)
        await nodes.stop(away)
        broken = Node(nodes.config(behind), files=files)
        starting = asyncio.ensure_future(broken.start())
        await until(
            lambda: (
                starting.done() or (parts_of(broken).member and parts_of(broken).member._session)
            )
        )
        files.flush_error = BROKEN  # For the record of this broker's registration.
        async with asyncio.timeout(DEADLINE_S):
            with pytest.raises(NodeError, match=f"node-{behind}: {BROKEN}"):
                await starting
        assert not (nodes.data_dir(behind) / LAST_RUN).exists()
        await nodes.start(behind)  # The addresses and the lock are free again.


@pytest.mark.long
@pytest.mark.usefixtures("log_interval")
async def test_a_broker_without_a_reachable_controller_logs_it_regularly(tmp_path, caplog):
    caplog.set_level(logging.WARNING)
    nodes = Cluster(tmp_path)
    starting = asyncio.ensure_future(Node(nodes.config(4, join=nodes.control(1))).start())
    pattern = r"still starting after (\d+) s: cannot get the list of voters"
    await until(lambda: len(re.findall(pattern, caplog.text)) == 2)
    first_s, second_s = map(int, re.findall(pattern, caplog.text))
    assert first_s < second_s
    assert all("still starting" in each for each in caplog.messages)
    starting.cancel()
    await asyncio.wait([starting])

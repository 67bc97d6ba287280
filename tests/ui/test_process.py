"""`minikafka serve --ui`, `minikafka cluster --ui` and `minikafka ui` as processes."""

import asyncio
import re
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager

import pytest
from aiohttp import ClientConnectionError, ClientSession

from minikafka import NewTopic
from minikafka.testing.ports import ReservedPorts

from ..support.agreement import create_topics
from ..support.waiting import DEADLINE_S
from .pages import Page

pytestmark = pytest.mark.slow

URL = re.compile(r"web UI.*: (http://127\.0\.0\.1:\d+)/#token=(\S+)$")


@contextmanager
def started(*arguments: str, lines: int) -> Iterator[tuple[subprocess.Popen[str], list[str]]]:
    """Start `minikafka ARGUMENTS`, and return the process and the first lines of its output."""
    command = [sys.executable, "-m", "minikafka.cli.main", *arguments]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout is not None
            yield process, [process.stdout.readline().strip() for _ in range(lines)]
        finally:
            process.send_signal(signal.SIGTERM)
            assert process.wait(DEADLINE_S) in (0, -signal.SIGKILL)


def opened(line: str) -> tuple[ClientSession, str]:
    """Return a session for the URL in a line, and its token."""
    found = URL.fullmatch(line)
    assert found, line
    return ClientSession(found[1]), found[2]


async def test_serve_shows_the_node_and_its_metrics(tmp_path):
    options = ("--listen", "127.0.0.1:0", "--metrics", "127.0.0.1:0", "--ui", "127.0.0.1:0")
    with started("serve", *options, "--data-dir", str(tmp_path), lines=2) as (process, lines):
        session, token = opened(lines[1])
        async with session, asyncio.timeout(DEADLINE_S):
            cluster = await Page(session, token).get("/api/cluster")
            assert (cluster["is_reachable"], cluster["can_write"]) == (True, True)
            async with session.get("/metrics") as response:
                assert "kafka_server_kafkaserver_brokerstate 3" in await response.text()
            process.kill()
            process.wait()
            while await is_open(session):  # The UI ends as well, soon after the node.
                await asyncio.sleep(0.05)


async def is_open(session: ClientSession) -> bool:
    """Return whether the server still accepts connections."""
    try:
        async with session.get("/"):
            return True
    except ClientConnectionError:
        return False


async def test_the_page_shows_a_failover(tmp_path):
    options = ("--port", "0", "--data-dir", str(tmp_path), "-c", "broker.session.timeout.ms=2000")
    with started("cluster", "--ui", "127.0.0.1:0", *options, lines=2) as (_, lines):
        bootstrap = lines[0].rpartition(" ")[2]
        await asyncio.to_thread(create_topics, bootstrap, NewTopic("orders", 3, 3))
        session, token = opened(lines[1])
        async with session, asyncio.timeout(DEADLINE_S):
            page = Page(session, token)
            await page.get("/api/topics")
            cluster = await page.get("/api/cluster")
            assert [each["leads"] for each in cluster["nodes"]] == [1, 1, 1]
            assert (await page.request("POST", "/api/nodes/3/kill")).status == 200
            while [each["leads"] for each in cluster["nodes"]][2]:
                (topic,) = await page.get("/api/topics")
                assert (topic["name"], topic["records"]) == ("orders", 0)
                cluster = await page.get("/api/cluster")
            assert [each["state"] for each in cluster["nodes"]][2] == "unavailable"
            topic = await page.wait_for(
                "/api/topics/orders",
                lambda found: {each["leader"] for each in found["partitions"]} <= {1, 2},
            )
            assert [each["end_offset"] for each in topic["partitions"]] == [0, 0, 0]
            async with session.get("/metrics") as response:
                metrics = await response.text()
            assert 'kafka_server_kafkaserver_brokerstate{instance="node-1"} 3' in metrics
            assert 'up{instance="node-3"} 0' in metrics
            assert (await page.request("POST", "/api/nodes/3/start")).status == 200
            assert (await page.get("/api/cluster"))["nodes"][2]["state"] == "running"


@pytest.mark.long
async def test_an_experiment_ends_before_the_nodes_stop(tmp_path):
    options = ("--ui", "127.0.0.1:0", "--nodes", "1", "--port", "0", "--data-dir", str(tmp_path))
    with started("cluster", *options, lines=2) as (process, lines):
        session, token = opened(lines[1])
        async with session:
            answer = await Page(session, token).request("POST", "/api/experiment")
        assert answer.status == 200
        process.terminate()
        assert process.wait() == 0
    with started("cluster", *options, lines=2) as (_, lines):
        session, token = opened(lines[1])
        async with session:
            assert (await Page(session, token).get("/api/picture"))["topics"] == []


async def test_the_command_waits_for_a_cluster():
    closed = ReservedPorts(1)
    bootstrap = f"127.0.0.1:{closed.numbers[0]}"
    with started("ui", "-b", bootstrap, "--listen", "127.0.0.1:0", lines=1) as (_, lines):
        session, token = opened(lines[0])
        async with session, asyncio.timeout(DEADLINE_S):
            assert not (await Page(session, token).get("/api/cluster"))["is_reachable"]


async def test_the_command_ui_accepts_the_name_of_its_proxy(shared_broker, monkeypatch):
    monkeypatch.setenv("MINIKAFKA_UI_URL", "https://hub.example/{port}/")
    options = ("-b", shared_broker.bootstrap_servers, "--listen", "127.0.0.1:0")
    with started("ui", *options, lines=1) as (_, [line]):
        port, token = line.partition("https://hub.example/")[2].split("/#token=")
        async with ClientSession(f"http://127.0.0.1:{port}") as session:
            assert (await Page(session, token).get("/api/cluster", Host="hub.example"))["can_write"]
            assert (await Page(session, "").request("GET", "/api/cluster")).status == 403

"""The steps of docs/security.md secure a running cluster, and nothing is lost."""

import asyncio
import re
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from minikafka import Acl, AdminClient, Consumer, KafkaError, NewTopic, Producer
from minikafka.cli.client_config import ClientConfig
from minikafka.cli.command import Bootstrap
from minikafka.cli.inspect.doctor import broker_findings
from minikafka.protocol.control import ANSWERS, ReadEvents, WhoVotes
from minikafka.protocol.peer_release import PREVIOUS_RELEASE
from minikafka.testing.broker import Broker
from minikafka.testing.ports import ReservedPorts
from minikafka.transport.connector import PLAINTEXT, Connector

from ..broker.security.secured import client_context
from ..support.certificates import HOST, authority_pem, identity
from ..support.checkout import ROOT
from ..support.listeners import sasl_ssl
from ..support.releases import unpack
from ..support.waiting import DEADLINE_MS, until

PARTITIONS = 3
PORTS = (9092, 9094, 19092)
ADMIN, APP = (sasl_ssl(user, "password", "SCRAM-SHA-512") for user in ("admin", "app"))


def documented_steps() -> list[str]:
    page = (ROOT / "docs/security.md").read_text()
    section = page.partition("## Secure a running cluster")[2].partition("\n## ")[0]
    return re.findall(r"```properties\n(.*?)```", section, re.DOTALL)


class Node(Broker):
    """A node whose options grow with each step."""

    def __init__(self, node_id: int, ports: list[int], voters: str, directory: Path) -> None:
        data_dir = directory / f"node-{node_id}"
        super().__init__(
            *("--voters", voters, "--flush", "os"),
            data_dir=data_dir,
            node_id=node_id,
            port=ports[0],
            controller_port=ports[2],
            environment={"PYTHONPATH": str(directory / "release")},
        )
        self.ports = dict(zip(PORTS, ports, strict=True))
        self._added: dict[str, str] = {}

    @property
    def command(self) -> list[str]:
        command = super().command
        if "listeners" in self._added:
            for replaced in ("--listen", "--controller-listen"):
                del command[command.index(replaced) : command.index(replaced) + 2]
        return command + [f"-c{name}={value}" for name, value in self._added.items()]

    def restart_with(self, step: str) -> None:
        step = re.sub(r"kafka-1:(\d+)", lambda found: f"{HOST}:{self.ports[int(found[1])]}", step)
        step = step.replace("/etc/minikafka", str(self.data_dir.parent))
        assert self.stop() == 0
        self._added |= dict(line.split("=", 1) for line in step.split())
        self.environment = {}
        self.start()


class Load:
    """Sends numbers with acks=all; a record that fails ends the test."""

    def __init__(self) -> None:
        self.acknowledged = 0

    @asynccontextmanager
    async def running(self, **client) -> AsyncIterator[None]:
        is_wanted = True

        async def send() -> None:
            while is_wanted:
                number = self.acknowledged
                await producer.send_and_wait("load", b"%d" % number, partition=number % PARTITIONS)
                self.acknowledged += 1
                await asyncio.sleep(0.01)

        async with Producer(**client, acks="all") as producer, asyncio.TaskGroup() as tasks:
            tasks.create_task(send())
            yield
            is_wanted = False

    async def progress(self) -> None:
        goal = self.acknowledged + PARTITIONS
        await until(lambda: self.acknowledged >= goal)


async def wait_until_in_sync(**client) -> None:
    async with AdminClient(**client) as admin:
        while True:
            (topic,) = await admin.describe_topics(["load"])
            if all(len(each.in_sync_replicas) == 3 for each in topic.partitions):
                return
            await asyncio.sleep(0.05)


async def warnings_of_doctor(servers: str) -> str:
    bootstrap = Bootstrap(servers, ClientConfig(servers, ADMIN, {}))
    findings = await broker_findings(bootstrap, is_expected=True)
    return " ".join(each.what for each in findings if each.check == "nodes")


async def assert_closed_to_strangers(node: Node, cluster_id: str) -> None:
    with pytest.raises(KafkaError):
        await PLAINTEXT.connect(HOST, node.ports[9092])
    for stranger in (PLAINTEXT, Connector(client_context())):
        servers = f"{HOST}:{node.ports[9094]}"
        with pytest.raises(KafkaError):
            await AdminClient(bootstrap_servers=servers, connector=stranger).start()
        for request in (WhoVotes(), ReadEvents()):
            connection = await stranger.connect_control(HOST, node.ports[19092], DEADLINE_MS)
            _, response = await connection.exchange(request, cluster_id, ANSWERS)
            connection.close()
            assert response.error in ("CLUSTER_AUTHORIZATION_FAILED", "SASL_AUTHENTICATION_FAILED")


async def secure(nodes: list[Node]) -> None:
    plain, secured = (
        ",".join(f"{HOST}:{each.ports[port]}" for each in nodes) for port in PORTS[:2]
    )
    as_admin = {"bootstrap_servers": secured, "connector": ADMIN}
    as_app = {"bootstrap_servers": secured, "connector": APP}
    load, (add_secret, add_listener, use_tls, remove_plaintext) = Load(), documented_steps()

    async def roll(step: str, port: int, connector: Connector) -> None:
        for node in nodes:
            await asyncio.to_thread(node.restart_with, step)
            own = f"{HOST}:{node.ports[port]}"
            await wait_until_in_sync(bootstrap_servers=own, connector=connector)
            await load.progress()

    async with AdminClient(bootstrap_servers=plain) as admin:
        await admin.create_topics([NewTopic("load", PARTITIONS, 3)])
        cluster_id = (await admin.describe_cluster()).cluster_id
    async with load.running(bootstrap_servers=plain):
        await roll(add_secret, 9092, PLAINTEXT)
        await roll(add_listener, 9092, PLAINTEXT)
        async with AdminClient(**as_admin) as admin:
            await admin.set_user("app", "password")
        await load.progress()
    async with load.running(**as_app):
        await roll(use_tls, 9094, ADMIN)
        assert (await warnings_of_doctor(secured)).count("controller.accept.plaintext") == 3
        async with AdminClient(**as_admin) as admin:
            await admin.create_acls([Acl("User:app", "write", "topic", "load")])
        await roll(remove_plaintext, 9094, ADMIN)
    assert "controller.accept.plaintext" not in await warnings_of_doctor(secured)
    for node in nodes:
        assert "INSECURE: the control port also accepts" in node.log
        await assert_closed_to_strangers(node, cluster_id)
    async with Consumer("load", **as_admin, auto_offset_reset="earliest") as consumer:
        numbers = [int((await consumer.getone()).value) for _ in range(load.acknowledged)]
    assert sorted(numbers) == list(range(load.acknowledged))


@pytest.mark.long
def test_a_cluster_is_upgraded_and_secured_node_by_node_under_load(tmp_path):
    unpack(PREVIOUS_RELEASE, tmp_path / "release")
    files = {
        "secret": "a secret of sixteen bytes and more",
        "node.pem": "".join(identity()),
        "ca.pem": authority_pem(),
        "first-user": "admin:password",
    }
    for name, content in files.items():
        (tmp_path / name).touch(0o600)
        (tmp_path / name).write_text(content)
    reserved = ReservedPorts(9)
    ports = {node_id: reserved.numbers[node_id - 1 :: 3] for node_id in (1, 2, 3)}
    voters = ",".join(f"{node_id}@{HOST}:{own[2]}" for node_id, own in ports.items())
    nodes = [Node(node_id, own, voters, tmp_path) for node_id, own in ports.items()]
    try:
        for node in nodes:
            node.launch()
        for node in nodes:
            node.wait_until_ready()
        asyncio.run(asyncio.wait_for(secure(nodes), 300))
        assert not any("Traceback" in node.log for node in nodes)
    finally:
        for node in nodes:
            node.close()

"""While the control port is attacked, a node of the cluster is answered, on old and new links."""

import asyncio
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from random import Random

import pytest

from minikafka.broker.raft.link import ControllerUnavailable, Link
from minikafka.protocol.control import AutoCreateTopics, Done
from minikafka.protocol.node_proof import ClusterSecret
from minikafka.testing.broker import Broker
from minikafka.testing.ports import ReservedPorts
from minikafka.transport.connector import Connector

from ..support.waiting import DEADLINE_MS, DEADLINE_S

SECRET = b"a secret of sixteen bytes and more"
ATTACK_S = 600
"""Longer than the whole test, which ends the attack: a node that only responds later fails."""
REQUEST = AutoCreateTopics(("__consumer_offsets",))
QUESTIONS = 100
LIMIT_REACHED = "closing the oldest one"


async def answer(link: Link) -> None:
    """Ask until it is answered: a new connection may be driven out before it has greeted."""
    async with asyncio.timeout(DEADLINE_S):
        while True:
            try:
                assert isinstance(await link.send_request(REQUEST, 2000), Done)
                return
            except ControllerUnavailable:
                await asyncio.sleep(0.01)


@asynccontextmanager
async def attack(node: Broker) -> AsyncIterator[None]:
    """Attack the control port; the block starts when it has as many connections as it accepts."""
    command = ["-m", "tests.hostile.attacker", str(node.port), str(node.controller_port)]
    attacker = await asyncio.create_subprocess_exec(
        sys.executable, *command, str(ATTACK_S), "1", "control plane"
    )
    try:
        async with asyncio.timeout(DEADLINE_S):
            while LIMIT_REACHED not in node.log and attacker.returncode is None:
                await asyncio.sleep(0.05)
        yield
        assert attacker.returncode is None
    finally:
        if attacker.returncode is None:
            attacker.kill()
        await attacker.wait()


async def ask_during_attack(node: Broker) -> None:
    """Get each answer on a link from before the attack, and on a new one."""
    cluster_id = ""

    def link() -> Link:
        address = ("127.0.0.1", node.controller_port)
        return Link(
            Connector(),
            address,
            lambda: cluster_id,
            lambda _: None,
            ClusterSecret(SECRET),
            Random(1),
        )

    old = link()
    await old.get_voters(DEADLINE_MS)
    cluster_id = old._their_cluster_id
    async with attack(node):
        for _ in range(QUESTIONS):
            assert isinstance(await old.send_request(REQUEST, DEADLINE_MS), Done)
            new = link()
            await answer(new)
            new.close()
    old.close()


@pytest.mark.long
def test_a_node_is_answered_while_the_control_port_is_attacked(tmp_path):
    secret = tmp_path / "secret"
    secret.write_bytes(SECRET)
    secret.chmod(0o600)
    reserved = ReservedPorts(2)
    port, control_port = reserved.numbers
    node = Broker(
        *("--voters", f"1@127.0.0.1:{control_port}", "--cluster-secret-file", str(secret)),
        data_dir=tmp_path / "node-1",
        port=port,
        controller_port=control_port,
    ).start()

    try:
        asyncio.run(ask_during_attack(node))
        assert node.is_running
        assert "Traceback" not in node.log
        assert node.stop() == 0
    finally:
        node.kill()

"""The cluster secret: only peers that prove to know it can send the requests of nodes."""

import asyncio
import errno
import logging
import os
from collections.abc import AsyncIterator, Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import pytest_asyncio

from minikafka.broker.config.broker import BrokerConfig
from minikafka.broker.config.options import ConfigError
from minikafka.broker.node.node import Node
from minikafka.broker.raft.link import WHO_VOTES
from minikafka.broker.security.control_access import FAILURE_DELAY_S
from minikafka.protocol.control import (
    Challenge,
    Events,
    Hello,
    Proof,
    ReadEvents,
    Refused,
    Voters,
)
from minikafka.protocol.control_frame import MAX_REQUEST_BYTES, SIZE
from minikafka.protocol.node_proof import (
    CLIENT_ROLE,
    NONCE_BYTES,
    SERVER_ROLE,
    ClusterSecret,
    Handshake,
)

from ...support.parts import parts_of
from ...support.waiting import until
from ..controller.quorum_cluster import cluster
from ..in_process import ServedNode, serving
from .node_requests import NONCE, SECRET, WRITING
from .peer import Peer


@pytest_asyncio.fixture
async def guarded(tmp_path: Path) -> AsyncIterator[ServedNode]:
    """Return a node with a secret."""
    (tmp_path / "secret").write_bytes(SECRET + b"\n")
    (tmp_path / "secret").chmod(0o600)
    async with serving(tmp_path / "node", cluster_secret_file=str(tmp_path / "secret")) as node:
        yield node


async def challenged(node: ServedNode) -> tuple[Peer, Handshake]:
    """Return a peer that has received a challenge, and the greeting of both sides."""
    peer = await Peer.connect(node)
    challenge = await peer.ask(Hello(NONCE))
    assert isinstance(challenge, Challenge)
    assert len(challenge.nonce) == NONCE_BYTES
    return peer, Handshake(NONCE, challenge.nonce, peer.cluster_id, peer.cluster_id)


@pytest.mark.parametrize("question", WRITING, ids=lambda each: type(each).__name__)
async def test_only_requests_of_nodes_need_a_proof(guarded: ServedNode, question: Any) -> None:
    end_offset = parts_of(guarded.node).controller.end_offset
    peer = await Peer.connect(guarded)
    for _ in range(2):
        answer = await peer.ask(question)
        assert isinstance(answer, Refused)
        assert answer.error == "CLUSTER_AUTHORIZATION_FAILED"
        assert "--cluster-secret-file" in answer.message
        assert isinstance(await peer.ask(ReadEvents()), Events)
        assert isinstance(
            await peer.ask(Hello(NONCE)), Challenge
        )  # A challenge alone does not give access.
    assert parts_of(guarded.node).controller.end_offset == end_offset
    peer.abort()


async def test_both_sides_prove_that_they_know_the_secret(guarded: ServedNode) -> None:
    peer, handshake = await challenged(guarded)
    secret = ClusterSecret(SECRET)
    answer = await peer.ask(Proof(secret.prove(CLIENT_ROLE, handshake)))
    assert isinstance(answer, Proof)
    assert secret.is_proof(answer.proof, SERVER_ROLE, handshake)
    assert isinstance(await peer.ask(WHO_VOTES), Voters)
    peer.abort()


async def test_a_wrong_proof_is_refused_after_a_delay_and_closes_the_connection(
    guarded: ServedNode, caplog: pytest.LogCaptureFixture
) -> None:
    loop = asyncio.get_running_loop()
    other = ClusterSecret(b"another secret altogether")
    right = ClusterSecret(SECRET)
    wrong_proofs: list[Callable[[Handshake], bytes]] = [
        lambda handshake: other.prove(CLIENT_ROLE, handshake),
        lambda handshake: right.prove(SERVER_ROLE, handshake),
        lambda handshake: right.prove(
            CLIENT_ROLE, replace(handshake, client_nonce=bytes(NONCE_BYTES))
        ),
        lambda handshake: right.prove(
            CLIENT_ROLE, replace(handshake, server_nonce=bytes(NONCE_BYTES))
        ),
        lambda handshake: right.prove(CLIENT_ROLE, replace(handshake, client_cluster_id="another")),
        lambda handshake: right.prove(CLIENT_ROLE, replace(handshake, server_cluster_id="")),
        lambda handshake: right.prove(CLIENT_ROLE, handshake)[:-1],
        lambda _: b"",
    ]
    for prove_wrong in wrong_proofs:
        peer, handshake = await challenged(guarded)
        began_s = loop.time()
        answer = await peer.ask(Proof(prove_wrong(handshake)))
        assert loop.time() - began_s >= FAILURE_DELAY_S * 0.9
        assert isinstance(answer, Refused)
        assert answer.error == "CLUSTER_AUTHORIZATION_FAILED"
        assert await peer.closed_by_peer() == b""
        assert (
            f"closing the connection from {peer.name} to the control plane: "
            "the peer has a different cluster secret" in caplog.text
        )
        await peer.close()
    assert SECRET.decode() not in caplog.text


async def test_a_recorded_proof_is_useless(guarded: ServedNode) -> None:
    peer, handshake = await challenged(guarded)
    overheard = Proof(ClusterSecret(SECRET).prove(CLIENT_ROLE, handshake))
    assert isinstance(await peer.ask(overheard), Proof)
    other, second = await challenged(guarded)
    assert second.server_nonce != handshake.server_nonce
    assert isinstance(await other.ask(overheard), Refused)
    await other.close()
    alone = await Peer.connect(guarded)  # Without a new challenge, the proof is invalid.
    assert isinstance(await alone.ask(overheard), Refused)
    assert isinstance(await alone.ask(WHO_VOTES), Refused)
    for each in (peer, alone):
        each.abort()


async def test_large_requests_need_a_proof(guarded: ServedNode) -> None:
    peer, _ = await challenged(guarded)
    peer.send_bytes(SIZE.pack(MAX_REQUEST_BYTES + 1))
    assert await peer.closed_by_peer() == b""
    await peer.close()


async def test_nodes_with_the_same_secret_form_a_cluster(tmp_path: Path) -> None:
    async with cluster(tmp_path, started=False) as nodes:
        for each in (1, 2, 3):
            nodes[each].members = replace(nodes[each].members, secret=ClusterSecret(SECRET))
            await nodes[each].start()
        await nodes.settle()
        observer = nodes.observe(4, 1)
        observer.members = replace(observer.members, secret=ClusterSecret(SECRET))
        await observer.start()
        await nodes.settle()


@pytest.mark.long
@pytest.mark.parametrize("other", [ClusterSecret(b"another secret altogether"), None])
async def test_nodes_with_different_secrets_refuse_each_other(
    tmp_path: Path, other: ClusterSecret | None, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.WARNING)
    sentence = "different secrets" if other is not None else "has no cluster secret"
    async with cluster(tmp_path, started=False) as nodes:
        for each in (1, 2, 3):
            secret = other if each == 3 else ClusterSecret(SECRET)
            nodes[each].members = replace(nodes[each].members, secret=secret)
        await nodes[3].start()
        await nodes[1].start()
        await until(lambda: sentence in caplog.text)
        assert [each.controller.leader_id for each in nodes.up] == [-1, -1]
        await nodes[2].start()
        await until(lambda: nodes[1].controller.leader_id in (1, 2))
        await until(lambda: nodes[3].controller.blocked_by)
        assert nodes[3].controller.end_offset == 0


@pytest.mark.parametrize(
    ("content", "sentence"),
    [
        (None, os.strerror(errno.ENOENT)),
        (b"", "the cluster secret must have 16 to 4096 bytes, not 0"),
        (b"  short \n", "must have 16 to 4096 bytes, not 5"),
        (b"x" * 5000, "must have 16 to 4096 bytes, not 5000"),
    ],
)
async def test_a_node_does_not_start_with_an_unusable_secret(
    tmp_path: Path, content: bytes | None, sentence: str
) -> None:
    file = tmp_path / "secret"
    if content is not None:
        file.write_bytes(content)
    config = BrokerConfig(
        listen="127.0.0.1:0", data_dir=str(tmp_path / "node"), cluster_secret_file=str(file)
    )
    with pytest.raises(ConfigError, match=sentence) as error:
        await Node(config).start()
    assert str(file) in str(error.value)
    assert not (tmp_path / "node").exists()


@pytest.mark.posix
async def test_a_secret_file_that_others_can_read_causes_a_warning(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    file = tmp_path / "secret"
    file.write_bytes(SECRET)
    file.chmod(0o644)
    async with serving(tmp_path / "node", cluster_secret_file=str(file)):
        assert f"access {file}" in caplog.text


def test_the_secret_is_not_printed() -> None:
    assert "horse" not in f"{ClusterSecret(SECRET)!r} {ClusterSecret(SECRET)}"


async def test_a_standalone_node_refuses_the_requests_of_nodes(
    node: ServedNode, peer: Peer
) -> None:
    end_offset = parts_of(node.node).controller.end_offset
    for question in WRITING[1:]:
        answer = await peer.ask(question)
        assert isinstance(answer, Refused)
        assert (
            answer.message
            == "node 1 runs standalone and does not accept other nodes; restart it with --voters"
        )
    assert parts_of(node.node).controller.end_offset == end_offset

"""TLS on a real node: client certificates, renewal, limits, and records through it."""

import asyncio
import logging
import ssl
from random import Random

import pytest
import trustme

from minikafka.broker.network import server
from minikafka.broker.security import admission, keystore
from minikafka.protocol.api.fetch import FetchRequest
from minikafka.protocol.api.produce import ProduceRequest
from minikafka.protocol.api.sasl_handshake import SaslHandshakeRequest
from minikafka.transport.send_buffer import PIECE_BYTES

from ...support.certificates import HOST, authority, identity
from ...support.waiting import until
from ..in_process import batch_of, fetch_request, produce_request, records_of, run_stepped
from .secured import METADATA, client_context, log_in, secured

REQUIRED = {"ssl.client.auth": "required"}
LARGE_FETCH = fetch_request("t", 0, max_bytes=50 << 20, partition_max_bytes=50 << 20)
in_loop = pytest.mark.asyncio


def named(name: str) -> tuple[str, str]:
    """Return a certificate with the subject CN=name,OU=Jobs,O=Shop, and its key."""
    leaf = authority().issue_cert(
        HOST, common_name=name, organization_name="Shop", organization_unit_name="Jobs"
    )
    return leaf.cert_chain_pems[0].bytes().decode(), leaf.private_key_pem.bytes().decode()


async def principal_with(node, certificate=None, listener="SSL") -> str | None:
    try:
        client = await node.open(listener, ssl=client_context(certificate))
    except OSError:
        return None
    return await node.principal_of(client)


@in_loop
@pytest.mark.parametrize(
    ("mode", "without", "subject"),
    [
        ("required", None, "CN=alice,OU=Jobs,O=Shop"),
        ("requested", "User:ANONYMOUS", "CN=alice,OU=Jobs,O=Shop"),
        ("none", "User:ANONYMOUS", "ANONYMOUS"),
    ],
)
async def test_the_certificate_of_a_client_is_its_principal(tmp_path, mode, without, subject):
    async with secured(tmp_path, {"ssl.client.auth": mode}) as node:
        assert await principal_with(node, named("alice")) == f"User:{subject}"
        assert await principal_with(node) == without


@in_loop
@pytest.mark.parametrize("mode", ["required", "requested"])
async def test_expired_and_foreign_certificates_are_refused_in_one_line(tmp_path, mode, caplog):
    async with secured(tmp_path, {"ssl.client.auth": mode}) as node:
        own = trustme.CA()
        self_signed = own.cert_pem.bytes().decode(), own.private_key_pem.bytes().decode()
        for certificate in (identity(expired=True), identity(issuer=own), self_signed) * 3:
            assert await principal_with(node, certificate) is None
        await until(lambda: node.server.admission.failures["SSL"] == 9)
        assert node.handled == []
    assert [(each.levelno, each.exc_info) for each in caplog.records] == 3 * [
        (logging.WARNING, None)
    ]


@in_loop
async def test_a_certificate_without_a_rule_is_refused(tmp_path):
    rules = {"listener.name.ssl.ssl.principal.mapping.rules": "RULE:^CN=(A.*),OU=.*$/$1/L"}
    async with secured(tmp_path, REQUIRED | rules) as node:
        assert await principal_with(node, named("Alice")) == "User:alice"
        assert await principal_with(node, named("Bob")) is None


@in_loop
async def test_a_certificate_does_not_replace_sasl(tmp_path):
    async with secured(tmp_path, {"listener.name.sasl_ssl.ssl.client.auth": "required"}) as node:
        assert await principal_with(node, named("bob"), "SASL_SSL") is None
        assert node.server.admission.successes == {}
        client = await node.open(ssl=client_context(named("bob")))
        assert (await log_in(client, "PLAIN")).error_code == 0
        assert await node.principal_of(client) == "User:alice"
        with pytest.raises((OSError, asyncio.IncompleteReadError)):
            await node.logged_in()


@in_loop
async def test_the_general_client_auth_does_not_apply_to_sasl_ssl(tmp_path):
    async with secured(tmp_path, REQUIRED) as node:
        assert await node.principal_of(await node.logged_in()) == "User:alice"


@in_loop
async def test_only_enabled_versions_of_tls_are_used(tmp_path):
    old = client_context()
    old.maximum_version = ssl.TLSVersion.TLSv1_2
    async with secured(tmp_path, {"listener.name.ssl.ssl.enabled.protocols": "TLSv1.3"}) as node:
        assert (await log_in(await node.open("SASL_SSL", ssl=old), "PLAIN")).error_code == 0
        with pytest.raises(ssl.SSLError) as caught:
            await node.open("SSL", ssl=old)
        assert "PROTOCOL_VERSION" in caught.value.reason


@in_loop
async def test_a_renewal_needs_no_restart_and_a_bad_one_changes_nothing(
    tmp_path, monkeypatch, caplog
):
    async def presented() -> bytes:
        return (await node.open("SSL"))._writer.get_extra_info("ssl_object").getpeercert(True)

    monkeypatch.setattr(keystore, "RENEWAL_INTERVAL_S", 0)
    file, (chain, key) = tmp_path / "ssl.keystore.location", identity()
    async with secured(tmp_path) as node:
        client, old = await node.open("SSL"), await presented()
        expired, other_key = "".join(identity(expired=True)), identity()[1]
        for bad in ("", chain + key[:100], key + chain + chain[:99], chain + other_key, expired):
            file.write_text(bad)
            assert [await presented(), await presented()] == [old, old]
        assert len(caplog.records) == 4  # Both halves have the same problem.
        file.unlink()
        assert await presented() == old
        file.write_text(key + chain)
        assert await presented() == ssl.PEM_cert_to_DER_cert(chain)
        assert await node.principal_of(client) == "User:ANONYMOUS"


@in_loop
async def test_a_renewed_truststore_counts_for_new_connections(tmp_path, monkeypatch):
    monkeypatch.setattr(keystore, "RENEWAL_INTERVAL_S", 0)
    other = trustme.CA()
    async with secured(tmp_path, REQUIRED) as node:
        other.cert_pem.write_to_path(tmp_path / "ssl.truststore.location")
        assert await principal_with(node, identity()) is None
        assert await principal_with(node, identity(issuer=other))


@in_loop
async def test_a_client_refuses_the_certificate_of_another_host_and_others_go_on(tmp_path):
    async with secured(tmp_path) as node:
        with pytest.raises(ssl.SSLCertVerificationError):
            await node.open("SSL", server_hostname="other.example")
        assert await principal_with(node) == "User:ANONYMOUS"


def test_half_finished_handshakes_end_after_ten_seconds(tmp_path):
    async def test(loop):
        async with secured(tmp_path) as node:
            user = await node.logged_in()
            silent, halfway, without_sasl = [
                await node.open("SSL", ssl=None),
                await node.open("SASL_SSL", ssl=None),
                await node.open("SASL_SSL"),
            ]
            halfway.send_bytes(b"\x16\x03\x01\x02\x00\x01")
            await without_sasl.call(SaslHandshakeRequest(mechanism="PLAIN"))
            loop.advance(11)
            for client in (silent, halfway, without_sasl):
                assert await client.closed_by_peer() == b""
            assert await node.principal_of(user) == "User:alice"

    run_stepped(test)


@in_loop
@pytest.mark.parametrize("limit", ["unauthenticated", "max.connections"])
async def test_strangers_cannot_keep_a_client_out(tmp_path, monkeypatch, limit):
    options = {"max.connections": "7"} if limit == "max.connections" else {}
    monkeypatch.setattr(admission, "MAX_UNAUTHENTICATED", 1000 if options else 5)
    async with secured(tmp_path, options) as node:
        user = await node.logged_in()
        strangers = [await node.open("SASL_SSL", ssl=None) for _ in range(20)]
        assert await strangers[12].closed_by_peer() == b""
        assert await node.principal_of(await node.logged_in()) == "User:alice"
        assert await node.principal_of(user) == "User:alice"
        await until(lambda: sum(node.server.count_connections().values()) <= 7)


@in_loop
async def test_the_host_with_the_most_strangers_loses_one(tmp_path, monkeypatch):
    monkeypatch.setattr(admission, "MAX_UNAUTHENTICATED", 5)
    async with secured(tmp_path) as node:
        slow = await node.open("SASL_PLAINTEXT")
        await until(node.server.count_connections)
        (connection,) = node.server._connections
        node.server.admission.leave(connection)
        connection.session.peer_host = f"not {HOST}"
        node.server.admission.enter(connection)
        strangers = [await node.open("SASL_PLAINTEXT") for _ in range(20)]
        assert await strangers[15].closed_by_peer() == b""
        assert (await log_in(slow, "PLAIN")).error_code == 0


async def filled(node) -> list[bytes]:
    """Write 24 MB through TLS without waiting for responses: more than the sockets can hold."""
    await node.create("t")
    client, random = await node.open("SSL"), Random(1)
    values = [random.randbytes(size) for size in [900_000] * 27 + [100] * 600]
    random.shuffle(values)
    for value in values:
        client.send(produce_request("t", batch_of(value)), 9)
    for _ in values:
        response = await client.receive(ProduceRequest, 9)
        assert response.responses[0].partition_responses[0].error_code == 0
    return values


async def stalled(node):
    """Return a client that does not read its large fetch, once the node has had to pause."""
    client = await node.open("SSL")
    client.stop_reading()
    before_bytes = node.server._memory_bytes
    client.send(LARGE_FETCH, 12)
    await until(lambda: node.server._memory_bytes >= before_bytes + PIECE_BYTES)
    return client


@in_loop
async def test_a_slow_consumer_holds_one_piece_and_outlasts_the_deletion_of_its_segment(tmp_path):
    async with secured(tmp_path) as node:
        values = await filled(node)
        client = await stalled(node)
        assert node.server._memory_bytes < 2 * PIECE_BYTES
        for segment in (tmp_path / "node/t-0").glob("*.log"):
            segment.unlink()
        client.resume_reading()
        partition = (await client.receive(FetchRequest, 12)).responses[0].partitions[0]
        assert [each.value for each in records_of(partition)] == values
        await until(lambda: node.server._memory_bytes == 0)


@in_loop
async def test_stalled_consumers_count_as_memory_and_a_cut_segment_closes_them(
    tmp_path, monkeypatch
):
    async with secured(tmp_path) as node:
        await filled(node)
        monkeypatch.setattr(server, "MAX_MEMORY_BYTES", PIECE_BYTES * 3 // 2)
        clients = [await stalled(node), await node.open("SSL")]
        clients[1].stop_reading()
        clients[1].send(LARGE_FETCH, 12)
        await until(lambda: node.server.count_connections()["SSL"] == 2)  # With the producer.
        (segment,) = (tmp_path / "node/t-0").glob("*.log")
        segment.write_bytes(b"")
        for client in clients:
            client.resume_reading()
            assert len(await client.closed_by_peer()) < 20_000_000
        assert (await (await node.open("SSL")).call(METADATA)).brokers

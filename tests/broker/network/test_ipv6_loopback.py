"""A node on 127.0.0.1 also serves the clients for which localhost is ::1."""

import errno
import socket

import pytest

from minikafka.protocol.api.metadata import MetadataRequest

from ..in_process import RawClient, serving


@pytest.fixture
def ipv6():
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        pytest.skip("this machine has no IPv6")


@pytest.mark.parametrize(("listen", "host"), [("127.0.0.1:0", "127.0.0.1"), ("[::1]:0", "::1")])
async def test_a_client_on_ipv6_counts_as_one_of_the_configured_host(ipv6, tmp_path, listen, host):
    async with serving(tmp_path, listen=listen) as node:
        _, port = node.node.ports.clients["PLAINTEXT"]
        client = await RawClient.connect(("::1", port))
        [broker] = (await client.call(MetadataRequest(topics=[]), 12)).brokers
        assert (broker.host, broker.port) == (host, port)
        assert {each.session.peer_host for each in node.node.parts.server._connections} == {host}
        await client.close()
    with pytest.raises(ConnectionRefusedError):
        await RawClient.connect(("::1", port))


async def test_listeners_are_taken_literally(ipv6, tmp_path):
    defaults = {"listen": "127.0.0.1:9092", "controller_listen": ""}
    async with serving(tmp_path, listeners="PLAINTEXT://127.0.0.1:0", **defaults) as node:
        with pytest.raises(ConnectionRefusedError):
            await RawClient.connect(("::1", node.node.ports.clients["PLAINTEXT"][1]))


@pytest.mark.parametrize(
    ("method", "code"), [("__init__", errno.EAFNOSUPPORT), ("bind", errno.EADDRINUSE)]
)
async def test_a_node_starts_without_ipv6(tmp_path, monkeypatch, method, code):
    original = getattr(socket.socket, method)

    def refuse_ipv6(self, *arguments, **options):
        if socket.AF_INET6 in (self.family, *arguments[:1]):
            raise OSError(code, "refused")
        return original(self, *arguments, **options)

    monkeypatch.setattr(socket.socket, method, refuse_ipv6)
    async with serving(tmp_path) as node:
        assert (await node.call(MetadataRequest(topics=[]), 12)).brokers

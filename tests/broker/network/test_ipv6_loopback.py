"""A node on 127.0.0.1 also serves the clients for which localhost is ::1."""

import errno
import socket

import pytest

from minikafka.broker.network.server import Server
from minikafka.protocol.api.metadata import MetadataRequest
from minikafka.testing.ports import ReservedPorts

from ...support.ipv6 import needs_ipv6, port_taken_on_ipv6
from ..in_process import RawClient, serving

pytestmark = needs_ipv6
CONTROL = "CONTROL://127.0.0.1:0"


@pytest.fixture
def only_loopback(monkeypatch):
    """Let a listener without a host bind 127.0.0.1, so that no test opens a port to the network."""
    bind = Server.bind

    def bind_locally(self, host, *arguments, **options):
        return bind(self, host.replace("0.0.0.0", "127.0.0.1"), *arguments, **options)

    monkeypatch.setattr(Server, "bind", bind_locally)
    return {
        "listen": "127.0.0.1:9092",
        "controller_listen": "",
        "controller_listener_names": "CONTROL",
        "insecure_listen": True,
    }


@pytest.mark.parametrize(("listen", "host"), [("127.0.0.1:0", "127.0.0.1"), ("[::1]:0", "::1")])
async def test_a_client_on_ipv6_counts_as_one_of_the_configured_host(tmp_path, listen, host):
    async with serving(tmp_path, listen=listen) as node:
        _, port = node.node.ports.clients["PLAINTEXT"]
        client = await RawClient.connect(("::1", port))
        [broker] = (await client.call(MetadataRequest(topics=[]), 12)).brokers
        assert (broker.host, broker.port) == (host, port)
        assert {each.session.peer_host for each in node.node.parts.server._connections} == {host}
        await client.close()
    with pytest.raises(ConnectionRefusedError):
        await RawClient.connect(("::1", port))


async def test_listeners_are_taken_literally(tmp_path):
    defaults = {"listen": "127.0.0.1:9092", "controller_listen": ""}
    async with serving(tmp_path, listeners="PLAINTEXT://127.0.0.1:0", **defaults) as node:
        with pytest.raises(ConnectionRefusedError):
            await RawClient.connect(("::1", node.node.ports.clients["PLAINTEXT"][1]))


@pytest.mark.parametrize(
    ("method", "code"), [("__init__", errno.EAFNOSUPPORT), ("bind", errno.EADDRINUSE)]
)
async def test_a_node_starts_without_ipv6(tmp_path, monkeypatch, method, code, caplog):
    original = getattr(socket.socket, method)

    def refuse_ipv6(self, *arguments, **options):
        if socket.AF_INET6 in (self.family, *arguments[:1]):
            raise OSError(code, "refused")
        return original(self, *arguments, **options)

    monkeypatch.setattr(socket.socket, method, refuse_ipv6)
    async with serving(tmp_path) as node:
        assert (await node.call(MetadataRequest(topics=[]), 12)).brokers
    assert ("localhost:" in caplog.text) == (code == errno.EADDRINUSE)


async def test_each_listener_without_a_host_accepts_ipv6_as_ipv4(tmp_path, only_loopback):
    options = {
        "listeners": f"D://[::1]:0,A://0.0.0.0:0,B://:0,C://:0,{CONTROL}",
        "advertised_listeners": "A://a:1,B://b:1,C://c:1",
    }
    async with serving(tmp_path, **options, **only_loopback) as node:
        ports = {name: port for name, (_, port) in node.node.ports.clients.items()}
        with pytest.raises(ConnectionRefusedError):
            await RawClient.connect(("::1", ports["A"]))
        for name, peer in ("B", "127.0.0.1"), ("C", "127.0.0.1"), ("D", "::1"):
            client = await RawClient.connect(("::1", ports[name]))
            await client.call(MetadataRequest(topics=[]), 12)
            sessions = [each.session for each in node.node.parts.server._connections]
            assert [each.peer_host for each in sessions if each.listener == name] == [peer]
            await client.close()


async def test_an_own_listener_on_ipv6_is_not_another_program(tmp_path, only_loopback, caplog):
    [port] = (reserved := ReservedPorts(1)).numbers
    options = {
        "listeners": f"A://:{port},B://[::1]:{port},{CONTROL}",
        "advertised_listeners": "A://a:1",
    }
    async with serving(tmp_path, **options, **only_loopback):
        client = await RawClient.connect(("::1", *reserved.numbers))
        assert (await client.call(MetadataRequest(topics=[]), 12)).brokers[0].host == "::1"
        await client.close()
    assert f"localhost:{port}" not in caplog.text


async def test_a_literal_listener_warns_of_another_program_too(tmp_path, only_loopback, caplog):
    with port_taken_on_ipv6() as port:
        async with serving(tmp_path, listeners=f"A://127.0.0.1:{port},{CONTROL}", **only_loopback):
            pass
    assert [e.levelname for e in caplog.records if f"[::1]:{port}" in e.message] == ["WARNING"]


async def test_an_own_listener_on_all_of_ipv6_is_not_another_program(tmp_path, caplog):
    async with serving(tmp_path) as node:
        server = node.node.parts.server
        with port_taken_on_ipv6() as port:
            server._bound["::", port] = "B"  # A real one would open a port to the network.
            await server._claim_localhost(port, "PLAINTEXT")
    assert f"localhost:{port}" not in caplog.text

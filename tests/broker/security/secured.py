"""A node with a listener of each protocol, and raw clients for them."""

import asyncio
import ssl
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

from minikafka.broker.config.broker import SECURITY_PROTOCOLS, BrokerConfig
from minikafka.broker.node.node import Node
from minikafka.hosting.text_files.pem import load_identity
from minikafka.protocol import sasl, scram
from minikafka.protocol.api.metadata import MetadataRequest
from minikafka.protocol.api.sasl_authenticate import SaslAuthenticateRequest
from minikafka.protocol.api.sasl_handshake import SaslHandshakeRequest

from ...support.certificates import HOST, authority_pem, identity
from ...support.parts import parts_of
from ..in_process import RawClient, ServedNode

USER, PASSWORD = "alice", "pä:ss \u00adwörd\u2168"
"""SASLprep would change this password; Kafka does not apply it."""
MECHANISMS = ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512")
METADATA = MetadataRequest(topics=[])


def secure_options(directory: Path) -> dict[str, str]:
    """Write the files of a node, unless they exist, and return its options."""
    files = {
        "ssl.keystore.location": lambda: "".join(identity()),
        "ssl.truststore.location": authority_pem,
        "sasl.first.user.file": lambda: f"{USER}:{PASSWORD}\n",
    }
    for name, content in files.items():
        if not (directory / name).exists():
            (directory / name).write_text(content(), encoding="utf-8")
    return {name: str(directory / name) for name in files} | {
        "listeners": ",".join(f"{name}://{HOST}:0" for name in SECURITY_PROTOCOLS),
        "data.dir": str(directory / "node"),
        "sasl.enabled.mechanisms": ",".join(MECHANISMS),
        "connection.failed.authentication.delay.ms": "0",
    }


def without_unused(options: dict[str, str]) -> dict[str, str]:
    """Leave out the options for TLS or SASL if no listener has it, since a node refuses them."""
    protocols = options["listeners"] or options["security.inter.broker.protocol"]
    protocols += options.get("listener.security.protocol.map", "")
    unused = tuple(f"{each.lower()}." for each in ("SSL", "SASL") if each not in protocols)
    return {name: text for name, text in options.items() if not name.startswith(unused)}


def client_context(certificate: tuple[str, str] | None = None) -> ssl.SSLContext:
    """Return a context that trusts the authority, and presents this certificate and key."""
    context = ssl.create_default_context(cadata=authority_pem())
    if certificate is not None:
        load_identity(context, *certificate, None, "the client's key")
    return context


class SecuredNode(ServedNode):
    """Its shortcuts use the listener PLAINTEXT."""

    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self.server = parts_of(node).server
        self.handled: list[tuple[str, str]] = []
        """The API and the principal of each request that has got as far as the hooks."""
        self._secure_clients: list[RawClient] = []
        self.server.dispatcher.before.append(
            lambda each, _: self.handled.append((each.route.api.handler, each.session.principal))
        )

    @property
    def bootstrap(self) -> str:
        return "{}:{}".format(*self.address)

    async def open(self, listener: str = "SASL_SSL", **options: Any) -> RawClient:
        """Connect to a listener; options are those of `open_connection`."""
        if listener.endswith("SSL") and "ssl" not in options:
            options["ssl"] = client_context()
        address = self.node.ports.clients[listener]
        self._secure_clients.append(RawClient(*await asyncio.open_connection(*address, **options)))
        return self._secure_clients[-1]

    async def logged_in(self, mechanism: str = "PLAIN", listener: str = "SASL_SSL") -> RawClient:
        client = await self.open(listener)
        assert (await log_in(client, mechanism)).error_code == 0
        return client

    async def accepts(self, mechanism: str, user: str, password: str) -> bool:
        client = await self.open("SASL_PLAINTEXT")
        return (await log_in(client, mechanism, user, password)).error_code == 0

    async def principal_of(self, client: RawClient) -> str | None:
        """Return the principal of the client's next request; None if the node closes instead."""
        try:
            await client.call(METADATA)
        except asyncio.IncompleteReadError, OSError:
            return None
        return self.handled[-1][1]

    async def close(self) -> None:
        for client in self._secure_clients:
            client.abort()
        await super().close()


@asynccontextmanager
async def secured(
    directory: Path, options: dict[str, str] | None = None
) -> AsyncIterator[SecuredNode]:
    node = Node(BrokerConfig.parse(without_unused(secure_options(directory) | (options or {}))))
    await node.start()
    served = SecuredNode(node)
    try:
        yield served
    finally:
        await served.close()


async def say(client: RawClient, message: bytes) -> Any:
    return await client.call(SaslAuthenticateRequest(auth_bytes=message))


async def log_in(client: RawClient, mechanism: str, user: str = USER, password: str = PASSWORD):
    """Authenticate; return the last response."""
    response = await client.call(SaslHandshakeRequest(mechanism=mechanism))
    if response.error_code:
        return response
    if mechanism == sasl.PLAIN:
        return await say(client, sasl.plain_message(user, password))
    own = scram.ScramClient(mechanism, user, "nonce")
    salting = own.read_challenge(bytes((await say(client, own.first())).auth_bytes))
    response = await say(client, own.final(scram.salt_password(mechanism, password, *salting)))
    if not response.error_code:
        own.verify(bytes(response.auth_bytes))
    return response

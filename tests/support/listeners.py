"""Options for listeners with names, TLS and SASL."""

from pathlib import Path

from minikafka import AdminClient
from minikafka.broker.config.broker import STANDARD_AUTHORIZER
from minikafka.protocol.api.metadata import MetadataRequest
from minikafka.transport.connector import Connector
from minikafka.transport.login import Login

from ..broker.in_process import RawClient
from ..broker.network.node_requests import SECRET
from ..broker.security.secured import PASSWORD, USER, SecuredNode, client_context
from .certificates import HOST

NO_LISTEN = {"listen": "127.0.0.1:9092", "controller_listen": ""}
"""The defaults, which the helpers of these tests would change."""
ACLS = {"authorizer.class.name": STANDARD_AUTHORIZER, "super.users": f"User:{USER}"}
CERTIFICATES = {"ssl.client.auth": "required", "ssl.principal.mapping.rules": "RULE:.+/peer/"}


async def advertised(address: tuple[str, int]) -> dict[int, tuple[str, int]]:
    """Return the addresses of all brokers that a client of this listener gets."""
    client = await RawClient.connect(address)
    try:
        answer = await client.call(MetadataRequest(topics=[]), 12)
    finally:
        await client.close()
    return {each.node_id: (each.host, each.port) for each in answer.brokers}


def listeners(*names: str) -> dict[str, str]:
    """The options for these listeners; the control port has the security of the first."""
    return {
        "listeners": ",".join(f"{name}://{HOST}:0" for name in names),
        "inter.broker.listener.name": names[0],
    }


def secret_file(directory: Path, secret: bytes = SECRET) -> dict[str, str]:
    path = directory / f"secret-{secret.hex()}"
    path.write_bytes(secret)
    path.chmod(0o600)
    return {"cluster.secret.file": str(path)}


def sasl_ssl(user: str = USER, password: str = PASSWORD, mechanism: str = "PLAIN") -> Connector:
    return Connector(client_context(), Login(mechanism, user, password))


def admin_of(node: SecuredNode, listener: str, connector: Connector) -> AdminClient:
    address = "{}:{}".format(*node.node.ports.clients[listener])
    return AdminClient(bootstrap_servers=address, connector=connector)

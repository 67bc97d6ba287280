"""Checks which other nodes this node can reach, for `minikafka doctor`.

The controller does not notice a broken link between two nodes that both reach it. The two may not
notice it either, until one of them needs the other. So the check opens new connections.
"""

import asyncio
from collections.abc import Awaitable
from contextlib import closing
from typing import Final

from ...hosting.addresses import Address, format_address
from ...protocol.control import ANSWERS, BrokenLink, CheckSecurity, LinkReport
from ...protocol.errors import KafkaError
from ...transport.connector import Connector
from ..config.addresses import peer_listener
from ..config.broker import BrokerConfig
from ..metadata.image import Image
from .addresses import peer_address

TIMEOUT_MS: Final = 5000


async def check_links(
    config: BrokerConfig, image: Image, connector: Connector, control_connector: Connector
) -> LinkReport:
    """Connect to all other brokers that are alive, and report the attempts that fail."""
    attempts: list[Awaitable[BrokenLink | None]] = []
    for node_id in sorted(filter(image.is_alive, image.brokers.keys() - {config.node_id})):
        if address := peer_address(node_id, image.brokers, config.routes, peer_listener(config)):
            attempts.append(_attempt(node_id, address, _reach_broker(connector, node_id, address)))
        # Two followers need each other's control port only when the controller has failed.
        if address := config.voter_addresses.get(node_id):
            attempts.append(_attempt(node_id, address, _reach_voter(control_connector, address)))
    return LinkReport(tuple(filter(None, await asyncio.gather(*attempts))))


async def _attempt(node_id: int, address: Address, reaching: Awaitable[None]) -> BrokenLink | None:
    try:
        async with asyncio.timeout(TIMEOUT_MS / 1000):
            await reaching
    except KafkaError, OSError:
        return BrokenLink(node_id, format_address(*address))
    return None


async def _reach_broker(connector: Connector, node_id: int, address: Address) -> None:
    (await connector.connect_peer(node_id, *address, timeout_ms=TIMEOUT_MS)).close()


async def _reach_voter(connector: Connector, address: Address) -> None:
    with closing(await connector.connect_control(*address, TIMEOUT_MS)) as connection:
        # Wait for a response: a hang-up before the voter has finished its side of the TLS handshake
        # would make it warn. It refuses a request without a cluster id, and logs nothing.
        await connection.exchange(CheckSecurity(), "", ANSWERS)

"""Checks at the start of a program that its cluster can be reached.

Producers and consumers retry for minutes, because a broker may be restarting. At the start, the
likely reason is a wrong address.
"""

from random import Random
from typing import Final

from ...transport.connector import Connector
from ..errors import CannotConnect, KafkaTimeout
from ..options.config import parse_servers
from .network import Network, NetworkSettings

BOOTSTRAP_TIMEOUT_MS: Final = 10_000
ADVERTISED_TIMEOUT_MS: Final = 5000


async def reach_cluster(
    servers: str | list[str], connector: Connector, timeout_ms: int = BOOTSTRAP_TIMEOUT_MS
) -> None:
    """Raise CannotConnect if no bootstrap server responds within `timeout_ms`.

    Raises KafkaTimeout if no broker can be reached at the address that it advertises.
    """
    settings = NetworkSettings(
        parse_servers(servers), connector=connector, request_timeout_ms=timeout_ms
    )
    network = Network(settings, Random())
    try:
        await network.start()
    except KafkaTimeout as error:
        raise CannotConnect(str(error)) from error
    try:
        await network.reach_any_broker(ADVERTISED_TIMEOUT_MS)
    finally:
        await network.close()

"""Tells the user of a command that the cluster has lost the majority of its voters.

Kafka's protocol has no error for that. Clients see only its effects, such as timeouts and
NOT_LEADER_OR_FOLLOWER. So while a command is delayed, a second client looks for the cause.
"""

import asyncio
import logging
from contextlib import suppress
from typing import Final

from ..client.admin import AdminClient, BrokerAddress
from ..client.errors import KafkaError, KafkaTimeout
from ..client.network.retry_log import is_client_delayed
from ..client.network.retry_warnings import is_unavailability
from ..transport.connector import Connector
from ..transport.errors import remedy_for

CHECK_S: Final = 1.0
PAUSE_S: Final = 4.0
"""The time between two searches for the cause."""
NODE_TIMEOUT_MS: Final = 2000
CONTROLLER_TIMEOUT_MS: Final = 4000
"""Longer than an election, and short enough to explain a command's timeout of 10 s."""
NO_CONTROLLER: Final = "no controller responds"

log = logging.getLogger("minikafka.client")


class MajorityWatch:
    """Warns once for each loss of the majority, and adds it to the command's error."""

    def __init__(self) -> None:
        self._cause = ""

    async def run(self, servers: str, connector: Connector) -> None:
        """Watch until cancelled. This sends nothing while the command's clients are served."""
        while True:
            if is_client_delayed(servers):
                known, self._cause = self._cause, await _lost_majority(servers, connector)
                if self._cause and not known:
                    log.warning("waiting, because %s", self._cause)
                await asyncio.sleep(PAUSE_S)
            else:
                # A failed command closes its clients before it reports its error. So the cause
                # stays for one more interval.
                await asyncio.sleep(CHECK_S)
                self._cause = ""

    def explain(self, error: KafkaError, message: str) -> str:
        """Return the text to append to the message for an error; "" if there is nothing to add."""
        is_effect = self._cause and is_unavailability(error)
        return f". The cause: {self._cause}" if is_effect and NO_CONTROLLER not in message else ""


async def _lost_majority(servers: str, connector: Connector) -> str:
    """Return a sentence if nodes are down and no controller responds, otherwise ""."""
    with suppress(KafkaError):
        async with AdminClient(
            bootstrap_servers=servers, connector=connector, request_timeout_ms=CONTROLLER_TIMEOUT_MS
        ) as admin:
            nodes = (await admin.describe_cluster(include_fenced_brokers=True)).brokers
            errors = await asyncio.gather(*(_error_of(connector, each) for each in nodes))
            are_silent = {
                f"node {node.id}": isinstance(error, KafkaTimeout)
                for node, error in zip(nodes, errors, strict=True)
                if error is not None
            }
            if are_silent and None in errors and await _is_controller_silent(admin):
                return (
                    f"{NO_CONTROLLER}, and electing one needs a majority of the voters. Only "
                    f"{errors.count(None)} of {len(nodes)} nodes can be reached: "
                    + remedy_for(are_silent)
                )
    return ""


async def _error_of(connector: Connector, node: BrokerAddress) -> KafkaError | None:
    try:
        connection = await connector.connect(node.host, node.port, timeout_ms=NODE_TIMEOUT_MS)
    except KafkaError as error:
        return error
    connection.abort("the check has ended")
    return None


async def _is_controller_silent(admin: AdminClient) -> bool:
    try:
        await admin.describe_quorum()
    except KafkaError as error:
        return is_unavailability(error)
    return False

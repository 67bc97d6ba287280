"""The users of `minikafka demo --secure`: one may only write the topic, one only read it."""

import asyncio
import secrets
from typing import Any, Final

from ...client.admin import AdminClient
from ...client.errors import AuthenticationFailed
from ...protocol.acls import Acl, AclOperation, ResourceType
from ...testing.cluster import Cluster
from ..node.cluster_watch import DEADLINE_S, POLL_S
from .writer import TOPIC

OPERATIONS: Final = {"writer": AclOperation.WRITE, "reader": AclOperation.READ}


async def add_user(nodes: Cluster, name: str) -> dict[str, Any]:
    """Add a user of OPERATIONS, and return the options of its clients once all nodes know it."""
    password = secrets.token_hex()
    async with AdminClient(**nodes.client_options) as admin:
        await admin.create_acls([Acl(f"User:{name}", OPERATIONS[name], ResourceType.TOPIC, TOPIC)])
        await admin.set_user(name, password)  # A node that has the user has the ACL too.
    options = nodes.client_options | {"sasl_plain_username": name, "sasl_plain_password": password}
    for node in nodes.brokers.values():
        await _log_in(options | {"bootstrap_servers": node.bootstrap_servers})
    return options


async def _log_in(options: dict[str, Any]) -> None:
    loop = asyncio.get_running_loop()
    end_s = loop.time() + DEADLINE_S
    while True:
        try:
            async with AdminClient(**options):
                return
        except AuthenticationFailed:
            if loop.time() > end_s:
                raise
            await asyncio.sleep(POLL_S)

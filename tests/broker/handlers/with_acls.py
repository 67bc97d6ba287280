"""A node with ACLs, on whose plaintext listener a test chooses the principal of a connection."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

from minikafka import Acl, AclFilter
from minikafka.broker.config.broker import STANDARD_AUTHORIZER
from minikafka.broker.node.node import Node
from minikafka.broker.requests.exchange import Exchange
from minikafka.protocol.acls import entry_fields, filter_fields, resource_fields
from minikafka.protocol.api.api_versions import ApiVersionsRequest
from minikafka.protocol.api.create_acls import CreateAclsRequest, CreateAclsRequestCreation
from minikafka.protocol.api.delete_acls import DeleteAclsRequest, DeleteAclsRequestFilter

from ...support.parts import parts_of
from ..in_process import RawClient, ServedNode, serving

WITH_ACLS = {"authorizer_class_name": STANDARD_AUTHORIZER, "super_users": "User:ANONYMOUS"}


async def set_acls(admin: ServedNode | RawClient, *acls: Acl, principal: str | None = None) -> None:
    """Replace all ACLs, or those of one principal."""
    wanted = DeleteAclsRequestFilter(**filter_fields(AclFilter(principal)))
    assert not (await admin.call(DeleteAclsRequest(filters=[wanted]))).filter_results[0].error_code
    creations = [
        CreateAclsRequestCreation(
            **resource_fields(each, "resource_pattern_type"), **entry_fields(each)
        )
        for each in acls
    ]
    if creations:
        created = await admin.call(CreateAclsRequest(creations=creations))
        assert not any(each.error_code for each in created.results), created


async def log_in(client: RawClient, node: Node, principal: str, *, is_node: bool = False) -> None:
    """Set what authentication would set in the session of a new connection."""

    def authenticate(exchange: Exchange, request: Any) -> bool:
        if getattr(request, "client_software_name", "") == "login":
            exchange.session.principal, exchange.session.is_node = principal, is_node
        return False

    hooks = parts_of(node).server.dispatcher.before
    hooks.append(authenticate)
    await client.call(
        ApiVersionsRequest(client_software_name="login", client_software_version="1"), 3
    )
    hooks.remove(authenticate)


class NodeWithAcls:
    """The connection of `served` belongs to a super user."""

    def __init__(self, served: ServedNode) -> None:
        self.served = served

    async def connect(self, principal: str, *, is_node: bool = False) -> RawClient:
        client = await self.served.connect()
        await log_in(client, self.served.node, principal, is_node=is_node)
        return client

    async def set_acls(self, *acls: Acl) -> None:
        await set_acls(self.served, *acls)


@asynccontextmanager
async def with_acls(data_dir: Path, **options: Any) -> AsyncIterator[NodeWithAcls]:
    few = {"offsets_topic_num_partitions": 1, "transaction_state_log_num_partitions": 1}
    async with serving(data_dir, **WITH_ACLS | few | options) as served:
        await served.connect()
        yield NodeWithAcls(served)

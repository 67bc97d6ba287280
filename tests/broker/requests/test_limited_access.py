"""On a listener with authentication, clients cannot act as nodes."""

import pytest

from minikafka.broker.config.broker import STANDARD_AUTHORIZER

from .. import permission_table as table
from ..security.secured import USER, secured

ACLS = {"authorizer.class.name": STANDARD_AUTHORIZER}
OF_NODES = [each for each in table.CASES if each.needs == table.NODES]


@pytest.mark.parametrize(
    ("options", "may_act_as_node", "may_produce"),
    [
        ({}, False, True),
        ({"super.users": f"User:{USER}"}, True, True),
        (ACLS, False, False),
        (ACLS | {"allow.everyone.if.no.acl.found": "true"}, False, True),
        (ACLS | {"super.users": f"User:{USER}"}, True, True),
    ],
)
async def test_only_super_users_act_as_nodes_without_an_acl(
    tmp_path, options, may_act_as_node, may_produce
):
    async def is_allowed(client, case: table.Case) -> bool:
        version = case.served_versions()[0]
        request = table.request_of(case, version, table.MISSING, bytes(16))
        return not table.denials(await client.call(request, version))

    async with secured(tmp_path, options) as node:
        client = await node.logged_in(listener="SASL_PLAINTEXT")
        assert {await is_allowed(client, each) for each in OF_NODES} == {may_act_as_node}
        assert await is_allowed(client, table.CASES[0]) == may_produce
        if not options:  # Nothing changes on a plaintext listener.
            assert {await is_allowed(node, each) for each in OF_NODES} == {True}

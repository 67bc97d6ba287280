"""The table of permissions gets the same denials from our broker and from Apache Kafka."""

import asyncio
import ssl

import pytest

from minikafka import AclFilter, AdminClient
from minikafka.protocol.api.sasl_authenticate import SaslAuthenticateRequest
from minikafka.protocol.api.sasl_handshake import SaslHandshakeRequest

from ..broker import permission_table as table
from ..broker.handlers.with_acls import set_acls, with_acls
from ..broker.in_process import RawClient, ServedNode
from ..support.waiting import DEADLINE_S
from .secure_listeners import PASSWORDS, STRANGER

STRICTER = {
    "delete_topics": "Kafka tells a client that may only describe a topic that it is missing",
    "offset_delete": "Kafka reports a missing group in place of the denied topics",
    "delete_share_group_offsets": "Kafka reports a missing group in place of the denied topics",
    "describe_log_dirs": "before version 3, Kafka returns an empty list without an error",
}
"""The cases that we deny with some ACLs with which Kafka allows them, and the reasons."""


async def connect(address: str, **options) -> RawClient:
    host, port = address.split(":")
    return RawClient(*await asyncio.open_connection(host, int(port), **options))


async def connect_stranger(secure) -> RawClient:
    context = ssl.create_default_context(cafile=secure.authority)
    client = await connect(secure.addresses["SASL_SSL"], ssl=context)
    await client.call(SaslHandshakeRequest(mechanism="PLAIN"), 1)
    login = SaslAuthenticateRequest(auth_bytes=f"\0{STRANGER}\0{PASSWORDS['PLAIN']}".encode())
    assert not (await client.call(login, 1)).error_code
    return client


async def answers_of_kafka(apache_kafka):
    """Yield each scenario with Kafka's responses."""
    apache_kafka.set_feature("group.version", 1)
    apache_kafka.set_feature("share.version", 1)
    root = await connect(apache_kafka.bootstrap_servers)
    client = await connect_stranger(apache_kafka.secure)
    async with AdminClient(bootstrap_servers=apache_kafka.bootstrap_servers) as admin:
        topic_id = await ServedNode.create(root, table.TOPIC)
        try:
            for scenario in table.scenarios():
                await set_acls(root, *scenario.acls, principal=table.PRINCIPAL)
                async with asyncio.timeout(DEADLINE_S):  # The controller knows them first.
                    wanted = AclFilter(table.PRINCIPAL)
                    while set(await admin.describe_acls(wanted)) != set(scenario.acls):
                        pass
                yield scenario, await table.responses(client, scenario, topic_id)
        finally:
            await set_acls(root, principal=table.PRINCIPAL)
            await client.close()
            await root.close()


@pytest.mark.long
async def test_we_allow_nothing_that_kafka_denies(apache_kafka, tmp_path):
    different, stricter = [], set()
    async with with_acls(tmp_path) as node:
        topic_id = await node.served.create(table.TOPIC)
        client = await node.connect(table.PRINCIPAL)
        async for scenario, theirs in answers_of_kafka(apache_kafka):
            await node.set_acls(*scenario.acls)
            for key, ours in (await table.responses(client, scenario, topic_id)).items():
                denied, expected = table.denials(ours), table.denials(theirs[key])
                if denied and denied != expected and key[0] in STRICTER:
                    stricter.add(key[0])
                elif outcome(ours) != outcome(theirs[key]):
                    different.append((scenario.name, *key, outcome(ours), outcome(theirs[key])))
    assert different == []
    assert stricter == STRICTER.keys()


def outcome(response):
    return table.denials(response), table.values_of(response, "authorized_operations")

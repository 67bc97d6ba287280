"""Real serializers use the registry, and `minikafka consume` and the web UI show their records."""

import json
import shutil
import subprocess
from pathlib import Path

import pytest
from confluent_kafka.schema_registry import (
    AsyncSchemaRegistryClient,
    SchemaRegistryClient,
)

from ..support.adapters.installed import NODE_MODULES, node_command
from ..support.waiting import DEADLINE_S
from ..ui.pages import open_page
from .serializers import CASES, IN_HEADER, ORDER, context, serialize

each_case = pytest.mark.parametrize("case", CASES, ids=lambda case: case.type)


@pytest.fixture
def client(registry):
    with SchemaRegistryClient(registry.client_config) as opened:
        yield opened


@pytest.mark.long_except("id-AVRO", "guid-JSON", "id-PROTOBUF")
@each_case
@pytest.mark.parametrize("conf", [{}, IN_HEADER], ids=["id", "guid"])
def test_confluent_kafka_reads_what_it_has_written(registry, client, case, conf):
    where = context(f"sync-{case.type}")
    data = serialize(client, case, where, **conf)
    assert case.deserializer(client)(data, where) == case.value()  # It has cached the response.
    with SchemaRegistryClient(registry.client_config) as other:
        assert case.deserializer(other)(data, where) == case.value()
        looking_up = case.serializer(other, **conf, **{"auto.register.schemas": False})
        assert looking_up(case.value(), context(where.topic)) == data


@each_case
async def test_confluent_kafka_does_so_with_asyncio(registry, case):
    where = context(f"asyncio-{case.type}")
    async with (
        AsyncSchemaRegistryClient(registry.client_config) as one,
        AsyncSchemaRegistryClient(registry.client_config) as other,
    ):
        await one.register_schema(*case.used_version())
        data = await (await case.serializer(one, is_async=True))(case.value(), where)
        assert await (await case.deserializer(other, is_async=True))(data, where) == case.value()


def test_javascript_and_python_read_each_other(registry, client):
    if not (NODE_MODULES / "@kafkajs/confluent-schema-registry").exists() or not shutil.which(
        "node"
    ):
        pytest.skip("needs Node.js and `make kafkajs`")
    where = {case: context(f"python-{case.type}") for case in CASES}
    conf = {"PROTOBUF": {"skip.known.types": False}}
    records = [serialize(client, case, where[case], **conf.get(case.type, {})) for case in CASES]
    cases = [
        case._asdict() | {"value": ORDER, "record": record.hex()}
        for case, record in zip(CASES, records, strict=True)
    ]
    command = [*node_command(Path(__file__).with_name("kafkajs_client.js")), registry.url]
    output = subprocess.check_output(command, input=json.dumps(cases).encode(), timeout=DEADLINE_S)
    for case, result in zip(CASES, json.loads(output), strict=True):
        data = bytes.fromhex(result["record"])
        if case.type == "PROTOBUF":  # That client leaves out the index of the message.
            data = data[:5] + b"\0" + data[5:]
        assert result["read"] == ORDER
        assert case.deserializer(client)(data, where[case]) == case.value()


@pytest.fixture(scope="module")
def orders(registry, shared_broker) -> list[bytes]:
    """The values of topic `orders`: an order in each format and framing, then two of no schema."""
    values = []
    with SchemaRegistryClient(registry.client_config) as client:
        for case in CASES:
            for conf in ({}, IN_HEADER):
                where = context(f"orders-{case.type}")
                values.append(serialize(client, case, where, **conf))
                shared_broker.produce("orders", values[-1], values[0], headers=where.headers)
    for value in (b"\0\0\0\7\7unknown", values[0] + b"!"):
        values.append(value)
        shared_broker.produce("orders", value)
    return values


def test_consume_writes_json_only_if_it_is_asked_to(minikafka, shared_broker, orders):
    def consume(*options: str) -> list[str]:
        arguments = "consume", "orders", "--exit-at-end", "-b", shared_broker.bootstrap_servers
        return minikafka(*arguments, *options).out.splitlines()

    assert list(map(json.loads, consume("--decode", "--max", "6"))) == [ORDER] * 6
    assert consume("--decode", "--format", r"%S\n") == [str(len(each)) for each in orders]
    decoded, plain = (
        [json.loads(line) for line in consume("-o", "json", *each)] for each in (["--decode"], [])
    )
    assert [(each["key"], each["value"]) for each in decoded[:6]] == [(ORDER, ORDER)] * 6
    assert decoded[6:] == plain[6:]
    assert plain[2]["value"].encode() == orders[2]


async def test_the_web_ui_shows_and_searches_the_json(shared_broker, orders):
    async with open_page(shared_broker.bootstrap_servers) as page:
        rows = (await page.get("/api/topics/orders/messages"))["messages"]
        found = (await page.get("/api/topics/orders/messages?filter=250"))["messages"]
    assert [json.loads(row["value"].get("decoded", "0")) for row in rows] == [ORDER] * 6 + [0, 0]
    assert found == rows[:6]

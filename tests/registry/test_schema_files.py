"""`minikafka produce` reads schemas as people save them, with the files that they use."""

import json
from pathlib import Path

import pytest
from confluent_kafka.schema_registry import SchemaRegistryClient

from minikafka.registry import schema_file

from ..support.registries import call, record
from .producing import LINE
from .producing import run as run
from .schemas import field
from .serializers import CASES, context, serialize

AVRO, JSON, PROTOBUF = CASES
with_cases = pytest.mark.parametrize("case", CASES, ids=lambda case: case.type)


def save(files: dict[str, object]) -> str:
    """Write files as Windows does; return the name of the first."""
    for name, content in files.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        text = content if isinstance(content, str) else json.dumps(content, indent=2)
        Path(name).write_text(text, "utf-16", newline="\r\n")
    return next(iter(files))


@with_cases
def test_a_response_of_a_registry_and_its_string_stand_for_their_schema(tmp_path, case):
    kind = {} if case is AVRO else {"schemaType": case.type}
    for content in ({"id": 4, "schema": case.used} | kind, case.used):
        (path := tmp_path / "saved.json").write_text(json.dumps(content))
        assert schema_file.read(path)[:2] == (case.type, case.used)


@pytest.mark.parametrize(
    ("content", "kind"),
    [
        ({"type": "string", "logicalType": "uuid"}, "AVRO"),
        ({"type": "array", "items": ["null", "string"]}, "AVRO"),
        ({"type": "object", "schema": "shop"}, "JSON"),
        ({"title": "Count", "minimum": 1}, "JSON"),
    ],
)
def test_the_content_of_a_json_file_decides_its_format(tmp_path, content, kind):
    (path := tmp_path / "a.json").write_text(json.dumps(content))
    assert schema_file.read(path).type == kind


UNUSABLE = {
    "error": {"a.json": {"error_code": 40401, "message": "Subject not found."}},
    "record": {"a.json": {"id": 7, "items": [{"price": 1}]}},
    "envelope": {"a.json": {"schema": {"type": "struct"}, "payload": {}}},
    "missing": {"a.json": {"allOf": [{"$ref": "b.json"}, {"$ref": "c.json"}]}, "b.json": {}},
    "cycle": {"a.json": {"items": {"$ref": "b.json"}}, "b.json": {"items": {"$ref": "a.json"}}},
    "broken": {"a.json": {"$ref": "b.json"}, "b.json": "{"},
    "ambiguous": {"a.avsc": '"Order"', "b.avsc": record(field("long"))},
    "protobuf": {"a.proto": 'import "b.proto"; message A {}'},
}


@pytest.mark.parametrize("name", UNUSABLE)
def test_a_file_that_cannot_be_used_registers_nothing(run, registry, name):
    before = call(registry.url, "GET /subjects").body
    assert run(f"produce unusable --value-schema {save(UNUSABLE[name])}", '{"price":1}').status == 1
    assert call(registry.url, "GET /subjects").body == before


def json_files(**more: str):
    return {
        "shop/order.json": more | {"properties": {"total": {"$ref": "../common/money.json"}}},
        "common/money.json": {
            "properties": {"cents": {"$ref": "#/$defs/b"}},
            "$defs": {"b": {"$ref": "./count.json#/definitions/a"}},
        },
        "common/count.json": {"definitions": {"a": {"type": "integer"}}},
    }


TREES = {
    "avro": (
        AVRO,
        {
            "order.avsc": AVRO.schema,
            "money.avsc": record(field(["int", "Order", "Tip"], "cents"), name="shop.Money"),
            "more.json": f"[{record(name='shop.Tip')}]",
            "unrelated.json": "{",
        },
    ),
    "json": (JSON, json_files()),
    "json-with-id": (JSON, json_files(**{"$id": "file:///schemas/shop/order.json"})),
    "protobuf": (
        PROTOBUF,
        {
            "shop/order.proto": f'// import "old.proto";\n{PROTOBUF.schema}',
            PROTOBUF.name: PROTOBUF.used,
        },
    ),
}


@pytest.mark.parametrize("topic", TREES)
def test_confluent_kafka_reads_a_record_whose_schema_has_several_files(
    run, registry, shared_broker, topic
):
    case, files = TREES[topic]
    command = f"produce {topic} --value-schema {save(files)}"
    assert (result := run(command, LINE)).status == 0, result
    assert "cents" in run(command, '{"item": "", "total": {"cents": "x"}}').err
    (written,) = shared_broker.records(topic)
    with SchemaRegistryClient(registry.client_config) as client:
        assert case.deserializer(client)(written.value, context(topic)) == case.value()
        assert client.get_versions(f"{topic}-value") == [1]


@with_cases
@pytest.mark.long_except("AVRO", "JSON")
def test_files_find_the_version_of_a_serializer_until_an_import_changes(run, registry, case):
    topic = f"registered-{case.type}"
    used = {"AVRO": "money.avsc", "JSON": "Money.json"}.get(case.type, case.name)
    changed = case.used.replace('"int"', '"long"').replace("integer", "number").replace("32", "64")
    with SchemaRegistryClient(registry.client_config) as client:
        serialize(client, case, context(topic))
        save({"saved": call(registry.url, f"GET /subjects/{topic}-value/versions/1").body})
        assert run(f"produce {topic} --value-schema saved", LINE).status == 0
        for text, versions in (case.used, [1]), (changed, [1, 2]):
            save({"order": case.schema, used: text})
            assert (result := run(f"produce {topic} --value-schema order", LINE)).status == 0, (
                result
            )
            assert client.get_versions(f"{topic}-value") == versions

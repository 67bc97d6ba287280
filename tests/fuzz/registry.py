"""What the Schema Registry reads: its topic, schemas, and the records of serializers."""

import json
from base64 import b64decode, b64encode
from collections.abc import Iterator
from contextlib import suppress
from functools import cache
from unittest.mock import patch
from uuid import UUID

from minikafka.client.record import ConsumerRecord
from minikafka.registry import records
from minikafka.registry.decoding import VALUE_HEADER, Decoder
from minikafka.registry.formats import protobuf, questions
from minikafka.registry.formats.parsed import Parsed
from minikafka.registry.formats.parsing import parse
from minikafka.registry.schema import Reference, Schema, Version
from minikafka.registry.state import State
from minikafka.transport.connector import Connector

from . import documents
from .choices import Choices


def _record(name: str, **types: object) -> dict:
    fields = [{"name": field, "type": kind} for field, kind in types.items()]
    return {"type": "record", "name": name, "fields": fields}


_AVRO = (
    _record(
        "shop.Order",
        price={"type": "bytes", "logicalType": "decimal", "precision": 4, "scale": 2},
        day={"type": "int", "logicalType": "date"},
        at={"type": "long", "logicalType": "timestamp-micros"},
        time={"type": "int", "logicalType": "time-millis"},
        id={"type": "string", "logicalType": "uuid"},
        notes={"type": "map", "values": {"type": "array", "items": "float"}},
        next=["null", "Order"],
    ),
    {"type": "enum", "name": "State", "symbols": ["A", "B"], "default": "A", "aliases": ["Old"]},
    {"type": "fixed", "name": "Sum", "size": 1, "logicalType": "decimal", "precision": 2},
    {
        "type": "record",
        "name": "Line",
        "namespace": "shop",
        "fields": [
            {"name": "a", "type": "int", "default": 1, "aliases": ["b"], "order": "ignore"},
            {"name": "c", "type": ["null", "Used"]},
        ],
    },
)
_AVRO_USED = (("Used", json.dumps(_record("shop.Used", a="int"))),)
_AVRO_ORDER = b"\2\x6e\2\2\2\x48" + str(UUID(int=1)).encode() + b"\2\2a\2\0\0\x80\x3f\0\0\0"

_JSON = (
    {"properties": {"a": {"$ref": "#/definitions/b"}}, "definitions": {"b": {"enum": [1, "a"]}}},
    {"properties": {"a": {"default": 1}}, "patternProperties": {"^a": True}, "required": ["a"]},
    {"$ref": "#/$defs/a", "$defs": {"a": {"oneOf": [{"items": [True], "maxItems": 1}]}}},
    {"$id": "urn:order", "anyOf": [{"$ref": "used.json"}, {"multipleOf": 0.5, "maximum": 7}]},
    {
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "prefixItems": [{"$ref": "#"}],
        "maxItems": 2,
        "unevaluatedItems": False,
    },
    {
        "$schema": "http://json-schema.org/draft-04/schema#",
        "id": "order",
        "dependencies": {"a": ["b"]},
        "not": {"type": "string"},
    },
)
_JSON_USED = (("used.json", '{"type": "string"}'),)

_PROTOBUF = """syntax = "proto2";
package shop;

import "google/protobuf/any.proto";
import "google/protobuf/struct.proto";
import "google/protobuf/timestamp.proto";

option java_package = "shop";

message Order {
  reserved 20 to 30;
  extensions 100 to max;
  optional string id = 1 [default = "a", deprecated = true];
  map<string, .shop.State> states = 2;
  oneof detail {
    .google.protobuf.Timestamp at = 3;
    .google.protobuf.Any any = 4;
    .google.protobuf.Value value = 5;
  }
  repeated group Note = 6 {
    repeated float marks = 7 [packed = true];
  }
}
enum State {
  OPEN = 0;
}

service Shop {
  rpc Buy (stream .shop.Order) returns (.shop.Order);
}
"""

_FIRST = Version("a", 1, 1, "first", Schema("AVRO", '"int"'))
_CHANGES = (
    _FIRST,
    Version("b", 2, 2, "g", Schema("AVRO", "{}", (Reference("n", "a", 1),), '{"metadata": 1}')),
    records.VersionRemoved("a", 1),
    records.SubjectDeleted("a", 1),
    records.SubjectCleared(None),
    records.Setting("CONFIG", "a", {"compatibilityLevel": "FULL"}),
    records.Setting("MODE", None, {"mode": "IMPORT"}),
    records.IdRetired(1, "first"),
    records.WriteEnded(2, "token"),
)
_PAIRS = [[each and json.loads(each) for each in records.encode(change)] for change in _CHANGES]


def schemas_topic(data: bytes) -> None:
    """A change that can be written again, None, or ValueError; the highest id never falls."""
    text = documents.document(Choices(data), _PAIRS)
    key, _, value = text[1:-1].partition(b"}, ")  # An array of the key and the value
    state = State()
    state.replay(*records.encode(_FIRST))
    change = None
    with suppress(ValueError):
        change = state.replay(key + b"}", None if value == b"null" else value)
    assert state.max_id >= _FIRST.id
    if change is not None:
        assert type(records.decode(*records.encode(change))) is type(change)
    if isinstance(change, Version):
        with suppress(ValueError):
            state.dependencies(change.schema)


def avro_schemas(data: bytes) -> None:
    """ValueError, or a schema that has a canonical text, can be compared, and decodes."""
    _schema_in_json("AVRO", data, _AVRO, _AVRO_USED)


def json_schemas(data: bytes) -> None:
    """ValueError, or a schema that has a canonical text, can be compared, and decodes."""
    _schema_in_json("JSON", data, _JSON, _JSON_USED)


def _schema_in_json(kind: str, data: bytes, samples, used) -> None:
    text = documents.document(Choices(data), samples).decode(errors="replace")
    try:
        canonical = questions.spellings(questions.Source(kind, text, used), True, True)[-1]
    except ValueError:
        return
    schema = parse(kind, text, used)
    with suppress(ValueError):
        schema.check_new()
    assert schema.meaning(normalize=False)
    assert parse(kind, canonical, used).text(normalize=True) == canonical
    _use(schema, [parse(kind, json.dumps(each), used) for each in samples])


def protobuf_schemas(data: bytes) -> None:
    """A descriptor gives ValueError, or a schema that has a text, can be compared, and decodes.

    The compiler is a process with a time limit, and too slow for this. Its stand-in accepts the
    text of every descriptor.
    """
    sample = parse("PROTOBUF", _PROTOBUF, ())

    def compiled(text: str, _) -> bytes:
        if not text.startswith(("syntax = ", "edition = ")):
            raise ValueError("it is not a .proto file")
        return data

    try:
        with patch.object(protobuf, "_compile", compiled):
            schema = protobuf.ParsedSchema(b64encode(data).decode(), ())
    except ValueError:
        return
    assert schema.text(normalize=True)
    _use(schema, [sample])


def _use(schema: Parsed, others: list[Parsed]) -> None:
    for other in (schema, *others):
        with suppress(RecursionError):  # The rules report it as a problem.
            assert all(schema.problems(other) + other.problems(schema))
    for payload in (b"\0", b"\2", b"\2\0", _AVRO_ORDER):
        with suppress(ValueError, RecursionError):
            schema.encoder()(json.loads(schema.decode(payload)))
    for value in (None, 1.5, "a", [1], {"a": 1, "id": "b"}):
        with suppress(ValueError, RecursionError):
            schema.encoder()(value)


@cache
def _decoder() -> Decoder:
    """It knows one schema of each format, and has no network."""
    with patch("minikafka.registry.decoding.new_network"):
        decoder = Decoder("", Connector())
    texts = {"AVRO": json.dumps(_AVRO[0]), "JSON": "{}", "PROTOBUF": _PROTOBUF}
    for number, schema in enumerate(texts.items(), 1):
        version = Version("a", number, number, str(UUID(int=number)), Schema(*schema))
        decoder._store.state.replay(*records.encode(version))
    return decoder


def framed_values(data: bytes) -> None:
    """JSON on one line, or None. The first byte is the length of the header with the guid."""
    choices = Choices(data)
    headers = ((VALUE_HEADER, choices.take(choices.below(32))),)
    record = ConsumerRecord("orders", 0, 0, 0, 0, None, choices.rest(), headers, 0)
    if (text := _decoder().decode(record, is_key=False)) is not None:
        assert b"\n" not in text
        json.loads(text)


def topic_seeds() -> Iterator[bytes]:
    return documents.seeds(_PAIRS)


def avro_seeds() -> Iterator[bytes]:
    return documents.seeds(_AVRO)


def json_seeds() -> Iterator[bytes]:
    return documents.seeds(_JSON)


def protobuf_seeds() -> Iterator[bytes]:
    yield b64decode(parse("PROTOBUF", _PROTOBUF, ()).serialized())


def value_seeds() -> Iterator[bytes]:
    for number, payload in (
        (1, _AVRO_ORDER),
        (2, b'{"a": [1.5,\n"b"]}'),
        (3, b"\0\x0a\1a\x12\5\x0a\1b\x10\0\x1a\4\x08\1\x10\1"),
        (3, b"\0\x22\x13\x0a\x0c./shop.Order\x12\3\x0a\1a"),
        (3, b"\0\x2a\x09\x11\0\0\0\0\0\0\xf0\x3f"),
        (3, b"\4\0\2\x3a\4\0\0\x80\x3f"),
    ):
        yield b"\0\0" + number.to_bytes(4) + payload
        yield b"\x11\1" + number.to_bytes(16) + payload

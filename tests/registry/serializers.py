"""An order with a reference to money in each format, and confluent-kafka's classes for it."""

import json
from base64 import b64decode
from functools import cache
from typing import Any, NamedTuple

from confluent_kafka.schema_registry import (
    Schema,
    SchemaReference,
    avro,
    header_schema_id_serializer,
    json_schema,
    protobuf,
)
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import json_format, timestamp_pb2
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message_factory import GetMessageClass

from minikafka.registry.formats.parsing import parse

from ..support.registries import record

ORDER = {"item": "사과", "total": {"cents": 250}}
IN_HEADER = {"schema.id.serializer": header_schema_id_serializer}


class Case(NamedTuple):
    """The schema of an order, which uses that of money by a name."""

    type: str
    used: str
    name: str
    schema: str

    def serializer(self, client, is_async: bool = False, **conf: Any):
        """Return a serializer; with `is_async`, it is awaitable."""
        kind = self._class("Serializer", is_async)
        if self.type == "PROTOBUF":  # It registers its references itself.
            return kind(order_class(), client, conf=conf)
        references = [SchemaReference(self.name, f"money-{self.type}", 1)]
        schema = Schema(self.schema, self.type, references)
        return kind(schema_str=schema, schema_registry_client=client, conf=conf)

    def deserializer(self, client, is_async: bool = False):
        """Return a deserializer that takes its schemas from the registry."""
        kind = self._class("Deserializer", is_async)
        first = order_class() if self.type == "PROTOBUF" else None
        arguments = () if self.type == "AVRO" else (first,)
        return kind(*arguments, schema_registry_client=client)

    def used_version(self) -> tuple[str, Schema]:
        """Return the subject and the schema to register first."""
        return f"money-{self.type}", Schema(self.used, self.type)

    def value(self) -> Any:
        """Return ORDER as the serializer takes it."""
        return json_format.ParseDict(ORDER, order_class()()) if self.type == "PROTOBUF" else ORDER

    def _class(self, role: str, is_async: bool):
        module, name = {
            "AVRO": (avro, "Avro"),
            "JSON": (json_schema, "JSON"),
            "PROTOBUF": (protobuf, "Protobuf"),
        }[self.type]
        return getattr(module, f"{'Async' * is_async}{name}{role}")


def _object(title: str, **properties: Any) -> str:
    fields = {"$id": f"https://shop.example/{title}.json", "title": title, "type": "object"}
    return json.dumps(fields | {"properties": properties})


CASES = (
    Case(
        "AVRO",
        record({"name": "cents", "type": "int"}, name="Money", namespace="shop"),
        "shop.Money",
        record(
            {"name": "item", "type": "string"}, {"name": "total", "type": "Money"}, namespace="shop"
        ),
    ),
    Case(
        "JSON",
        _object("Money", cents={"type": "integer"}),
        "https://shop.example/Money.json",
        _object(
            "Order", item={"type": "string"}, total={"$ref": "https://shop.example/Money.json"}
        ),
    ),
    Case(
        "PROTOBUF",
        'syntax = "proto3"; package shop; message Money { int32 cents = 1; }',
        "shop/money.proto",
        """syntax = "proto3"; package shop;
        import "shop/money.proto"; import "google/protobuf/timestamp.proto";
        message Order { string item = 1; Money total = 2; google.protobuf.Timestamp time = 3; }""",
    ),
)


@cache
def order_class() -> type:
    """Return the class that protoc would generate for the order."""
    case, pool = CASES[2], DescriptorPool()
    pool.AddSerializedFile(timestamp_pb2.DESCRIPTOR.serialized_pb)
    files = (case.name, case.used, ()), ("order.proto", case.schema, ((case.name, case.used),))
    for name, text, used in files:
        file = FileDescriptorProto.FromString(b64decode(parse(case.type, text, used).serialized()))
        file.name = name
        pool.Add(file)
    return GetMessageClass(pool.FindMessageTypeByName("shop.Order"))


def context(topic: str) -> SerializationContext:
    """Return the context of a value, with room for headers."""
    return SerializationContext(topic, MessageField.VALUE, [])


def serialize(client, case: Case, where: SerializationContext, **conf: Any) -> bytes:
    """Register the schemas of a case, and return ORDER as a record's value."""
    client.register_schema(*case.used_version())
    return case.serializer(client, **conf)(case.value(), where)

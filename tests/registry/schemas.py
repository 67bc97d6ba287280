"""Avro and Protobuf schemas that several test files use."""

import json

from minikafka.registry.formats.parsing import parse

from ..support.registries import record


def avro(text: str, **used: str):
    return parse("AVRO", text, tuple(used.items()))


def field(kind, name: str = "price", **more):
    return {"name": name, "type": kind, **more}


def enum(*symbols: str, **more):
    return {"type": "enum", "name": "State", "symbols": symbols, **more}


TIME = {"type": "long", "logicalType": "timestamp-millis"}
MONEY = {"type": "bytes", "logicalType": "decimal", "precision": 40, "scale": 2}
PAID, REFUNDED = (json.loads(record(field("int"), name=each)) for each in ("Paid", "Refunded"))


def proto(text: str, **used: str):
    return parse("PROTOBUF", text, tuple(used.items()))


ENTRY = "message TagsEntry { option map_entry = true; string key = 1; string value = 2; }"
LINE, TIP = "message Line { string dish = 1; }", "message Tip { string waiter = 1; }"


def bill(*parts: str) -> str:
    tags = "repeated TagsEntry" if ENTRY in parts else "map<string, string>"
    return (
        f'syntax = "proto3"; message Day {{ message Bill {{ {tags} tags = 1; {"".join(parts)} }} }}'
    )

"""A schema is found by its meaning, and whatever is stored goes on working."""

import json

import pytest

from minikafka.registry import parsers
from minikafka.registry.formats import parsing
from minikafka.registry.schema import Reference

from ..support.registries import numbered, record
from .schemas import ENTRY, LINE, TIP, bill, enum, field, proto

NOTE = field("string", "note", default="")


def compact(text: str) -> str:
    return json.dumps(json.loads(text), separators=(",", ":"))


async def found_id(api, text: str, **more) -> int:
    return (await api.ok("POST /subjects/a", {"schema": text, **more}))["id"]


async def test_a_respelled_schema_has_the_same_id_in_another_subject(api):
    in_file = record(field({"type": "long", "doc": "cents"}, order="ascending", aliases=[]))
    assert await api.register("a", in_file) == await api.register("b", record(field("long")))


@pytest.mark.parametrize(
    "more", [{"doc": "a"}, {"default": 1}, {"order": "ignore"}, {"aliases": ["a"]}, {"unit": "a"}]
)
async def test_an_attribute_that_java_keeps_makes_a_new_version(api, more):
    await api.register("a", record(field("long")))
    assert await api.register("a", record(field("long", **more))) == 2


async def test_stored_versions_with_one_meaning_keep_their_ids(api):
    files = [
        record(field("long", **each)) for each in ({"order": "ascending"}, {}, {"aliases": []})
    ]
    ids = [api.server.store.put("a", compact(each)) for each in files]
    assert [await found_id(api, each) for each in files] == ids
    assert [await api.register("a", each) for each in files] == ids
    assert await api.register("b", files[0]) == ids[0]
    assert await api.register("a", record(field("long"), NOTE)) == 4


@pytest.mark.parametrize(
    ("kind", "stored", "successor"),
    [
        ("AVRO", record(field("string", default=None)), record(field("string"))),
        ("AVRO", record(field("int", "zip-code"), namespace="night-shift"), record(NOTE)),
        (
            "AVRO",
            record(field(enum("A", "b-c", default="D"))),
            record(field(enum("A", default="A"))),
        ),
        ("AVRO", record(name="my-order"), record(aliases=["my-order"])),
        ("JSON", '{"properties": {"a": {"required": true}}}', '{"properties": {"a": {}}}'),
    ],
)
async def test_a_stricter_rule_holds_only_for_new_schemas(api, kind, stored, successor):
    body = {"schemaType": kind, "schema": stored}
    assert await api.code("POST /subjects/a/versions", body) == 42201
    api.server.store.put("a", f" {stored}", kind)
    assert await found_id(api, stored, schemaType=kind) == await api.register("a", **body) == 1
    assert (await api.ok("POST /compatibility/subjects/a/versions", body))["is_compatible"]
    await api.ok("PUT /mode/b", {"mode": "IMPORT"})
    assert await api.register("b", **body, id=1) == 1
    assert await api.register("a", successor, schemaType=kind) == 2


async def test_a_stored_reference_may_break_the_rules_and_name_the_latest_version(api):
    latest = Reference("Money", "money", -1)
    api.server.store.put("money", record(field("int", "a-b", default=""), name="Money"))
    api.server.store.put("a", compact(record(field("Money"))), "AVRO", latest)
    assert await found_id(api, record(field("Money")), references=[latest._asdict()]) == 2
    assert await api.register("a", record(field("Money"), NOTE), references=[latest._asdict()]) == 3


async def test_a_stored_schema_beyond_parser_or_limits_is_found(api, monkeypatch):
    monkeypatch.setattr(parsing, "MAX_SCHEMA_CHARACTERS", 200)
    for text in ("unknown syntax", record(doc="x" * 200)):
        assert api.server.store.put("a", text) == await found_id(api, text)
    assert await api.register("a", record()) == 3


@pytest.mark.slow
async def test_a_writer_with_other_message_indexes_gets_its_own_version(api):
    parts = (LINE, TIP), (LINE, TIP, ENTRY), (ENTRY, LINE, TIP)
    assert await api.register("a", bill(*parts[0]), schemaType="PROTOBUF") == 1
    assert await found_id(api, bill(*parts[2]), schemaType="PROTOBUF") == 1
    ids = [await api.register("a", bill(*each), schemaType="PROTOBUF") for each in parts]
    assert ids == [await found_id(api, bill(*each), schemaType="PROTOBUF") for each in parts]
    assert ids == [1, 1, 2]


OLD_BILL = """syntax = "proto3";

message Day {
  message Bill {
    map<string, string> tags = 1;
    message Line {
      string dish = 1;
    }
    message Tip {
      string waiter = 1;
    }
  }
}
"""


@pytest.mark.slow
async def test_a_protobuf_text_of_an_earlier_release_keeps_its_id_and_its_indexes(api):
    api.server.store.put("a", OLD_BILL, "PROTOBUF")
    for parts in ((LINE, TIP), (ENTRY, LINE, TIP)):
        assert await api.register("a", bill(*parts), schemaType="PROTOBUF") == 1
    assert proto(OLD_BILL).decode(b"\6\0\0\2") == '{"dish": ""}'


@pytest.mark.slow
async def test_a_oneof_is_found_where_java_prints_it(api):
    oneof, other = "oneof o { bool a = 1; }", "optional bool b = 2;"
    await api.register("a", f"message A {{ {oneof} {other} }}", schemaType="PROTOBUF")
    assert await found_id(api, f"message A {{ {other} {oneof} }}", schemaType="PROTOBUF") == 1


async def test_the_parser_has_no_more_work_with_a_longer_history(api, monkeypatch):
    asked, answer, counts = [], parsers.answer, set()
    await api.register("a", numbered(0))
    monkeypatch.setattr(parsers, "answer", lambda each: asked.append(each) or answer(each))
    for number in range(1, 20):
        asked.clear()
        await api.register("a", numbered(number))
        counts.add(len(asked))
    assert len(counts) == 1

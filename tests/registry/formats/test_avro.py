"""Avro schemas: equivalence, changes, invalid ones, and decoding."""

import json
from io import BytesIO

import fastavro
import pytest

from minikafka.registry.formats import json_text

from ...support.registries import record
from ..schemas import MONEY, PAID, REFUNDED, TIME, avro, enum, field


def test_equivalent_schemas_have_one_text_which_keeps_all_attributes():
    plain = (
        '{"type":"record","name":"Order","namespace":"shop","doc":"주문","fields":['
        '{"name":"next","type":["null","Order"]},'
        '{"name":"price","type":"double","default":1.10,"z":1,"a":2}]}'
    )
    other = """\ufeff{"fields": [{"type": [{"type": "null"}, "shop.Order"], "name": "next"},\r
        {"z": 1, "default": 1.10, "a": 2, "type": {"type": "double"}, "name": "price"}],
        "doc": "주문", "name": "shop.Order", "type": "record"}"""
    assert avro(other).text(normalize=False) == plain
    assert avro(other).text(normalize=True) == plain.replace('"z":1,"a":2', '"a":2,"z":1')


@pytest.mark.parametrize(
    ("writer", "reader", "is_readable"),
    [
        ([], [field("int", default=0)], True),
        ([], [field("int")], False),
        ([], [field(enum("A", default="A"))], False),
        ([field("int")], [], True),
        ([field("int")], [field("long")], True),
        ([field("long")], [field("int")], False),
        ([field("int", "cost")], [field("int", aliases=["cost"])], True),
        ([field("int")], [field(["null", "int"])], True),
        ([field(["null", "int"])], [field("int")], False),
        ([field(enum("A", "B"))], [field(enum("A"))], False),
        ([field(enum("A", "B"))], [field(enum("A", default="A"))], True),
        (
            [field(["null", json.loads(record(field("long"), name="Line"))], "line")],
            [field(["null", json.loads(record(field("int"), name="Line"))], "line")],
            False,
        ),
    ],
)
def test_a_refused_change_names_the_field(writer, reader, is_readable):
    found = avro(record(*reader)).problems(avro(record(*writer)))
    assert (found == []) is is_readable
    assert is_readable or any(".price:" in each for each in found)


def test_an_alias_is_in_the_namespace_of_its_record():
    old = avro(record(name="Old", namespace="shop"))
    assert avro(record(namespace="shop", aliases=["Old"])).problems(old) == []
    assert avro(record(namespace="shop")).problems(old)


def test_a_change_in_a_reference_counts():
    text = record(field("shop.Money", "total"))
    old, new = (record(field(kind), name="shop.Money") for kind in ("int", "string"))
    assert "Money.price" in avro(text, money=new).problems(avro(text, money=old))[0]
    assert avro('"shop.Money"', money=old).text(normalize=False) == '"shop.Money"'


@pytest.mark.parametrize(
    "text",
    [
        *("", "{", "7", "NaN", '"Order"', '{"type":"record"}', '{"type":[1]}', '["int","int"]'),
        record(field("nothing")),
        record(field("int"), field("int")),
        record(field("int", "a b")),
        record({"name": "a"}),
        record(field("string", default=None)),
        record(field("int", default=2**31)),
        record(field({"type": "map", "values": ["null", "long"]}, default={"a": "1"})),
        record(field(enum("A")), field(enum("B"), "other")),
        '"int" /* open',
        record(namespace=3),
        record(aliases=[3]),
        '{"type":"record","name":"A","fields":3}',
        pytest.param('{"type":"array","items":' * 200 + '"int"' + "}" * 200, id="deep"),
        pytest.param("[" * 100_000, id="deeper"),
        pytest.param(record(doc="x" * 1_000_000), id="large"),
    ],
)
async def test_an_invalid_schema_is_refused(api, text):
    assert await api.code("POST /subjects/a/versions", {"schema": text}) == 42201


def test_comments_are_no_part_of_a_schema_or_its_references():
    money = record(name="Money", doc="a // b /* c */")
    schema = avro('/* "a\n */ "Money" // b', money=f"// Licence\r\n{money}")
    assert json.loads(schema.resolved()) == json.loads(money)


def test_a_record_becomes_json():
    day = {"type": "int", "logicalType": "date"}
    money = {"type": "bytes", "logicalType": "decimal", "precision": 4, "scale": 2}
    schema = avro(record(field(day, "day"), field(money), field(["double", "int", "bytes"], "n")))
    assert schema.decode(b"\2\2\x6e\2\2") == '{"day": "1970-01-02", "price": "1.10", "n": 1}'


def test_a_decimal_of_64_kib_stays_bytes():
    schema = avro('{"type":"bytes","logicalType":"decimal","precision":4}')
    assert json.loads(schema.decode(b"\x80\x80\x08" + b"\1" * 65536)).keys() == {"base64"}


@pytest.mark.parametrize(
    ("kind", "stored", "shown"),
    [
        (["null", "string"], None, None),
        (["bytes", "string"], "soup", "soup"),
        (["bytes", "string"], b"a", {"bytes": "YQ=="}),
        (["double", "int", "long"], ("long", -(2**63)), -(2**63)),
        (["float", "int", "double"], ("double", 1.0), 1.0),
        (["int", "boolean"], True, True),
        ("float", float("-inf"), "-Infinity"),
        ("double", float("nan"), "NaN"),
        (TIME, -1, "1969-12-31T23:59:59.999000+00:00"),
        (["null", TIME], 2**63 - 1, 2**63 - 1),
        ({"type": "int", "logicalType": "time-millis"}, 1500, "00:00:01.500000"),
        (MONEY, (10**39 + 1).to_bytes(17), f"{10**37}.01"),
        (MONEY, b"\x80", "-1.28"),
        (MONEY | {"type": "fixed", "name": "F", "size": 2, "precision": 3}, b"\0\1", "0.01"),
        (
            {"type": "map", "values": {"type": "array", "items": "bytes"}},
            {"a": [b"a"]},
            {"a": ["YQ=="]},
        ),
        ([PAID, REFUNDED], ("Paid", {"price": 1}), {"price": 1}),
        ([PAID, REFUNDED], ("Refunded", {"price": 1}), {"Refunded": {"price": 1}}),
        (enum("A", "B"), "B", "B"),
    ],
)
def test_the_bytes_of_another_library_become_json_and_the_same_bytes_again(kind, stored, shown):
    schema, data = avro(record(field(kind))), BytesIO()
    fastavro.schemaless_writer(data, kind, stored)
    text = schema.decode(data.getvalue())
    assert text == json.dumps({"price": shown})
    assert schema.encoder()(json_text.load(text)) == data.getvalue()


def test_a_value_that_other_readers_fail_on_is_shown_as_it_is_stored():
    schema = avro(record(field({"type": "int", "logicalType": "time-millis"}, "at"), field(MONEY)))
    assert json.loads(schema.decode(b"\1\0")) == {"at": -1, "price": {"base64": ""}}


def test_a_missing_field_gets_its_default_and_a_wrapper_names_a_branch():
    schema = avro(record(field(MONEY, default="\xff"), field(["int", "long"], "count")))
    assert schema.encoder()({"count": {"long": 1}}) == b"\2\xff\2\2"


@pytest.mark.parametrize(
    ("kind", "value"),
    [
        *(("int", each) for each in ("2147483648", "1.5", "true", '"1"', "null", "1e999999")),
        *((MONEY, each) for each in ("0.001", "1e38", '"NaN"', '"Infinity"', '"1,5"')),
        *((TIME, f'"2026-01-31T10:00:00{each}"') for each in ("", ".0001Z", ".0000001Z")),
        *((PAID, each) for each in ("{}", '{"price": 1, "other": 2}', "[]")),
        ("float", "1e39"),
        ("bytes", '"a b"'),
        ([PAID, {"type": "map", "values": ["int", "Paid"]}, "bytes"], '{"bytes": {"price": {}}}'),
        ("string", '"\\ud800"'),
        (["null", "int", enum("A")], '"B"'),
    ],
)
def test_a_value_is_never_rounded_or_dropped_and_the_error_names_its_field(kind, value):
    lines = {"type": "array", "items": json.loads(record(field(kind), name="Line"))}
    encode = avro(record(field(["null", lines], "lines"))).encoder()
    with pytest.raises(ValueError, match=r"lines\[0\]\.price"):
        encode(json_text.load(f'{{"lines": [{{"price": {value}}}]}}'))


@pytest.mark.parametrize("payload", [b"", b"\0\0", b"\xfe\xff\xff\x0f\0"])
def test_other_bytes_and_endless_arrays_are_not_decoded(payload):
    with pytest.raises(ValueError, match=r"."):
        avro('{"type":"array","items":"null"}').decode(payload)

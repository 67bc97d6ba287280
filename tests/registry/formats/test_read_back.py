"""The usual reader of a format gets the value that was meant, or the line is refused by its field.

Each example begins with a type, a value in JSON, and its meaning. A drawn schema surrounds them.
"""

import json
import struct
from base64 import b64decode, b64encode
from datetime import UTC, datetime, timedelta, timezone
from decimal import Decimal
from functools import cache
from io import BytesIO

import fastavro
import jsonschema
import pytest
from google.protobuf import duration_pb2, struct_pb2, timestamp_pb2, wrappers_pb2
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message_factory import GetMessageClass
from hypothesis import given, settings
from hypothesis import strategies as st

from minikafka.cli.records.record_format import parse_json
from minikafka.registry.formats import json_text
from minikafka.registry.formats.parsing import parse

from ...support import effort
from ..schemas import MONEY, PAID, REFUNDED, TIME, avro, enum, field

REFUSED = object()
LONGS = st.integers(-(2**63), 2**63 - 1)
DOUBLES = st.floats(allow_nan=False, allow_infinity=False)
MOMENTS = st.datetimes(
    datetime(2, 1, 1),
    datetime(9998, 1, 1),
    timezones=st.sampled_from([UTC, timezone(timedelta(hours=-3.5))]),
)


def valid(kind, meanings, spell=lambda each: each):
    return meanings.map(lambda each: (kind, spell(each), each))


def invalid(kind, *values):
    return [(kind, each, REFUSED) for each in values]


def base64(data: bytes) -> str:
    return b64encode(data).decode()


def check(encode, read, value, meant) -> None:
    """Check the rule for a record whose only field is `price`."""
    line = parse_json(json_text.dump({"price": value}).encode(errors="backslashreplace"))
    if meant is REFUSED:
        with pytest.raises(ValueError, match="price"):
            encode(line)
    else:
        assert read(encode(line)) == meant


def nested(value, layers: list[str]):
    for each in layers if value is not REFUSED else ():
        value = {"array": [value], "map": {"a": value}, "record": {"a": value}}.get(each, value)
    return value


LAYERS = st.lists(st.sampled_from(["array", "map", "record", "optional"]), unique=True)
FLOATS = st.one_of(
    valid("double", DOUBLES),
    st.integers(-(10**6), 10**6).map(
        lambda n: ("float", Decimal(n) / 100, struct.unpack("f", struct.pack("f", n / 100))[0])
    ),
    st.sampled_from([("double", 10**23, 1e23), ("float", "-Infinity", float("-inf"))]),
)
NO_FLOATS = [
    *invalid("float", 2**24 + 1, 10**39, "1e39", Decimal("1e-50"), True),
    *invalid("double", 2**53 + 1, 10**400, Decimal("1e-400"), "1e999", "1_0"),
]


def logical(kind: str, name: str):
    return {"type": kind, "logicalType": name}


UUID, DAY = logical("string", "uuid"), logical("int", "date")
PRICES = st.integers(-(10**9), 10**9).map(lambda cents: Decimal(cents).scaleb(-2))
AVRO_VALUES = st.one_of(
    FLOATS,
    valid("long", LONGS),
    valid("boolean", st.booleans()),
    valid("string", st.text() | st.sampled_from(["NaN", "YQ==", "2026-01-31", "A"])),
    valid("bytes", st.binary(), base64),
    valid(enum("A", "ABCD"), st.sampled_from(["A", "ABCD"])),
    valid(UUID, st.uuids(), str),
    valid(DAY, st.dates(), str),
    valid(logical("long", "time-micros"), st.times(), str),
    valid(logical("long", "timestamp-micros"), MOMENTS, datetime.isoformat),
    valid(MONEY, PRICES, str),
    valid(MONEY | {"type": "fixed", "name": "Money", "size": 17}, PRICES),
    *(valid(each, st.just({"price": 1})) for each in (PAID, REFUNDED)),
    valid(
        {"type": "map", "values": "string"},
        st.dictionaries(st.sampled_from(["bytes", "base64", "string", "map"]), st.just("YQ==")),
    ),
)
AVRO_MISTAKES = [
    *NO_FLOATS,
    *invalid(UUID, "", "order-17", "0" * 32, {"base64": "YQ=="}),
    *invalid("string", {"base64": "/w=="}),
    *invalid(DAY, 20260131, "31.01.2026"),
    *invalid(TIME, 1_769_853_600_000_000, "0001-01-01T00:00:00+09:00", "2026-01-31T10.5Z"),
    *invalid(logical("long", "local-timestamp-millis"), 1_769_853_600_000_000),
    *invalid(logical("int", "time-millis"), -1, 86_400_000, 2**31 - 1, "1500", "10:30.5"),
    *invalid(MONEY, "\t9", "1_0", {"base64": ""}, {"base64": base64(b"\x7f" * 20)}),
    *invalid(logical("bytes", "big-decimal"), "1234"),
]


def avro_record(kind, layers=()):
    for each in layers:
        kind = {
            "array": {"type": "array", "items": kind},
            "map": {"type": "map", "values": kind},
            "record": {"type": "record", "name": "Line", "fields": [field(kind, "a")]},
            "optional": kind if isinstance(kind, list) else ["null", kind],
        }[each]
    return {"type": "record", "name": "Order", "fields": [field(kind)]}


def check_avro(kind, value, meant, layers) -> None:
    schema = avro_record(kind, layers)
    check(
        avro(json.dumps(schema)).encoder(),
        lambda data: fastavro.schemaless_reader(BytesIO(data), schema)["price"],
        nested(value, layers),
        nested(meant, layers),
    )


@settings(max_examples=effort.scaled(400))
@given(AVRO_VALUES, LAYERS)
def test_fastavro_reads_what_was_meant(example, layers):
    check_avro(*example, layers)


@settings(max_examples=effort.scaled(15))
@given(LAYERS)
def test_what_fastavro_would_misread_is_refused(layers):
    for each in AVRO_MISTAKES:
        check_avro(*each, layers)


def branch_name(example) -> str:
    kind = example[0]
    return kind if isinstance(kind, str) else kind.get("name", kind["type"])


@settings(max_examples=effort.scaled(300))
@given(st.lists(AVRO_VALUES, min_size=2, max_size=6, unique_by=branch_name))
def test_each_branch_of_a_union_keeps_its_value_in_a_copy_through_json(examples):
    union = [kind for kind, _, _ in examples]
    for index, (kind, _, meant) in enumerate(examples):
        fastavro.schemaless_writer(data := BytesIO(), kind, meant)
        shown = avro(json.dumps(union)).decode(bytes([2 * index]) + data.getvalue())
        check_avro(union, json_text.load(shown), meant, [])


@given(st.sampled_from([MONEY, {"type": "bytes"}]), st.text("0123456789Aa", min_size=1, max_size=4))
def test_bytes_in_avros_own_json_are_not_taken_for_digits_or_base64(kind, text):
    check_avro(["null", kind], {"bytes": text}, REFUSED, [])
    line = PAID | {"fields": [field(kind), field(["null", "int"], "count")]}
    check_avro(line, {"price": text, "count": {"int": 1}}, REFUSED, [])


@pytest.mark.parametrize("content", [Decimal("0.57"), {"base64": "OQ=="}])
def test_a_named_branch_takes_the_forms_that_are_not_ambiguous(content):
    check_avro(["null", MONEY], {"bytes": content}, Decimal("0.57"), [])


WELL_KNOWN = {
    "Duration": lambda message: message.ToNanoseconds(),
    "Timestamp": lambda message: message.ToDatetime(UTC),
    "Int64Value": lambda message: message.value,
    "Value": lambda message: message.number_value,
}
PROTOBUF_TYPES = ("sint64", "uint32", "float", "double", "string", "bytes", "State", *WELL_KNOWN)
SHAPES = {
    "optional": "optional {} price = 1;",
    "array": "repeated {} price = 1;",
    "map": "map<string, {}> price = 1;",
    "oneof": "oneof choice {{ {} price = 1; }}",
}
PROTOBUF_VALUES = st.one_of(
    FLOATS,
    *(
        valid(kind, LONGS, spell)
        for kind in ("sint64", "Int64Value")
        for spell in (int, str, "{}e0".format, lambda each: Decimal(f"{each}.0"))
    ),
    valid("string", st.text()),
    valid("bytes", st.binary(), base64),
    valid("bytes", st.binary(), lambda each: b64encode(each, b"-_").decode().rstrip("=")),
    valid("State", st.integers(0, 2), ["NEW", "PAID", 2].__getitem__),
    valid("Duration", LONGS, lambda nanos: f"{Decimal(nanos).scaleb(-9):f}s"),
    valid("Timestamp", MOMENTS, datetime.isoformat),
    valid("Value", DOUBLES),
)
PROTOBUF_MISTAKES = [
    *NO_FLOATS,
    *invalid("sint64", Decimal("1.00000000000000000001"), "1e-400", "1e999999999", 2**63, True),
    *invalid("uint32", -1),
    *invalid("State", 1.5, True, "LOST"),
    *invalid("bytes", "a b", 1),
    *invalid("Duration", "1.5e-3s", "0.0000000001s"),
    *invalid("Timestamp", "2026-01-31T10:00:00.5e-1Z", "2026-01-31T10:00:00+0900:00"),
    *invalid("Value", 2**53 + 1, Decimal("1e999")),
]


@cache
def protobuf_schema():
    """Return one schema with all combinations, because each run of the compiler is a process."""
    text, pool = 'syntax = "proto3"; enum State { NEW = 0; PAID = 1; }', DescriptorPool()
    text += "message Twice { int32 unit_price = 1; map<int32, int32> prices = 2; }"
    for each in (duration_pb2, struct_pb2, timestamp_pb2, wrappers_pb2):
        pool.AddSerializedFile(each.DESCRIPTOR.serialized_pb)
        text += f'import "{each.DESCRIPTOR.name}";'
    for kind in PROTOBUF_TYPES:
        name = f"google.protobuf.{kind}" if kind in WELL_KNOWN else kind
        text += "".join(
            f"message {each}_{kind} {{ {SHAPES[each].format(name)} }}" for each in SHAPES
        )
    schema = parse("PROTOBUF", text, ())
    pool.AddSerializedFile(b64decode(schema.serialized()))
    return schema, pool


def check_protobuf(kind, value, meant, shape) -> None:
    (schema, pool), name = protobuf_schema(), f"{shape}_{kind}"

    def read(data: bytes):
        found = GetMessageClass(pool.FindMessageTypeByName(name)).FromString(data[2:]).price
        found = found[0] if shape == "array" else found["a"] if shape == "map" else found
        return WELL_KNOWN[kind](found) if kind in WELL_KNOWN else found

    check(schema.encoder(name), read, nested(value, [shape]), meant)


@pytest.mark.slow
@settings(max_examples=effort.scaled(400))
@given(PROTOBUF_VALUES, st.sampled_from(list(SHAPES)))
def test_protobuf_reads_what_was_meant(example, shape):
    check_protobuf(*example, shape)


@pytest.mark.slow
@pytest.mark.parametrize("shape", SHAPES)
def test_what_protobuf_would_change_is_refused(shape):
    for each in PROTOBUF_MISTAKES:
        check_protobuf(*each, shape)


@pytest.mark.slow
@pytest.mark.parametrize(
    "value", [{"unit_price": 1, "unitPrice": 2}, {"prices": {"1": 1, "01": 2}}]
)
def test_protobuf_drops_no_value_that_is_given_twice(value):
    with pytest.raises(ValueError, match="price"):
        protobuf_schema()[0].encoder("Twice")(value)


JSON_RULES = [
    {"type": "integer"},
    {"minimum": 0.5},
    {"maxLength": 1, "pattern": r"^\w*$"},
    {"prefixItems": [{"type": "string"}]},
    {"$ref": "#/definitions/any", "type": "string"},
]
DRAFTS = [{}, *({"$schema": f"http://json-schema.org/draft-0{each}/schema#"} for each in "47")]


@given(
    st.sampled_from(JSON_RULES),
    st.sampled_from(DRAFTS),
    LONGS | st.floats(-1e15, 1e15) | st.text(),
    LAYERS,
)
def test_json_is_written_if_and_only_if_pythons_deserializer_accepts_it(rule, draft, drawn, layers):
    for each in layers:
        rule = {
            "array": {"items": rule},
            "map": {"additionalProperties": rule},
            "record": {"properties": {"a": rule}},
            "optional": {"anyOf": [{"type": "null"}, rule]},
        }[each]
    schema = draft | {"properties": {"price": rule}, "definitions": {"any": {}}}
    encode = parse("JSON", json.dumps(schema), ()).encoder()
    reader = jsonschema.validators.validator_for(schema)(schema)
    for each in (drawn, [drawn], 1.0):
        line = {"price": nested(each, layers)}
        check(encode, json.loads, line["price"], line if reader.is_valid(line) else REFUSED)
    for each in (float("nan"), "\ud800"):
        check(encode, json.loads, nested(each, layers), REFUSED)


@pytest.mark.parametrize(
    ("pattern", "match", "other"),
    [
        (r"^\p{L}+$", "Zoë주", "Z0"),
        (r"^[\w-.]+@[a-c]$", "a-b.c@b", "a@-"),
        (r"^[^\P{gc=Lu}A]\\p$", r"É\p", r"A\p"),
        (r"^(?<a>.)(?<!b)[(?<]\k<a>$", "a<a", "aPa"),
        (r"^\u{1F34E}\cI[^]$", "🍎\t\n", "🍎I\n"),
    ],
)
def test_patterns_may_be_in_the_dialect_of_javascript(pattern, match, other):
    names = {"patternProperties": {pattern: {}}, "additionalProperties": False}
    used = json.dumps(DRAFTS[-1] | {"$defs": {"b": names | {"pattern": pattern}}})
    encode = parse(
        "JSON", '{"properties": {"price": {"$ref": "a#/$defs/b"}}}', (("a", used),)
    ).encoder()
    for good, bad in (match, other), ({match: 1}, {other: 1}):
        check(encode, json.loads, good, {"price": good})
        check(encode, json.loads, bad, REFUSED)

"""Compares the encoding of every message in every version with that of the package `kio`.

For each version of a message, both codecs must write the same bytes, and must read each other's.
The messages are built from minikafka's declarations, so new fields are tested automatically. kio's
declarations are generated from Kafka's schema files, so wrong declarations in minikafka are
detected.

There are three kinds of values: `Bare` omits all optional fields, `Full` sets all fields, and
`Drawn` uses a random generator with a seed from hypothesis. If hypothesis drew each small value
itself, the tests would take ten times as long.
"""

import dataclasses
import io
import types
import typing
import uuid
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from functools import cached_property

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from kio.index import load_request_schema, load_response_schema
from kio.schema.errors import ErrorCode as KioErrorCode
from kio.serial import entity_reader, entity_writer

from minikafka.protocol.api import declared_apis, request_class, response_class
from minikafka.protocol.codec import decode, encode, source
from minikafka.protocol.primitives import BYTES, RECORDS, STRING, ZERO_UUID, ProtocolError
from minikafka.protocol.schema import Array, schema_of

from ..support import effort

pytestmark = pytest.mark.slow

EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
LAST_MS = 2**41  # in the year 2039; kio uses floats, which are not exact for later times
RANGES = {
    "b": (-(2**7), 2**7 - 1),
    "h": (-(2**15), 2**15 - 1),
    "H": (0, 2**16 - 1),
    "i": (-(2**31), 2**31 - 1),
    "I": (0, 2**32 - 1),
    "q": (-(2**63), 2**63 - 1),
}
ALPHABET = "ab./\0ß漢\N{CAT FACE}"
LONG = "grüße-" * 20 + "\N{CAT FACE}"
CODES = [int(code) for code in KioErrorCode]
KINDS = {"request": (request_class, load_request_schema)}
KINDS["response"] = (response_class, load_response_schema)
NEWER_THAN_KIO = {(18, 5), (28, 6), (42, 3)}
"""API key and version of messages that Kafka 4.4 added."""
OWN_TAG = 16_000
"""That of the topic id in DeleteRecords and the claims in ShareFetch, which Kafka does not have."""


@dataclasses.dataclass(frozen=True)
class Case:
    """One version of one message."""

    cls: type
    key: int
    version: int
    load: Callable[[int, int], type]

    @cached_property
    def kio(self):
        """kio's class. Its import is slow, so the collection of tests does not need it."""
        return self.load(self.key, self.version)


def versions_of(key, ours, theirs):
    """Return a case for each version that kio has."""
    cls = ours(key)
    versions = schema_of(cls).versions
    return [
        Case(cls, key, version, theirs)
        for version in range(versions.first, versions.last + 1)
        if (key, version) not in NEWER_THAN_KIO
    ]


MESSAGES = [versions_of(key, *kind) for key in sorted(declared_apis()) for kind in KINDS.values()]
every_message = pytest.mark.parametrize(
    "versions", MESSAGES, ids=lambda versions: versions[0].cls.__name__
)


class Bare:
    """Omits all optional values: null, empty arrays, no tagged fields."""

    def null(self):
        return True

    def tag(self):
        return False

    def count(self):
        return 0

    def value(self, declaration, kafka_type):
        return declaration.type.zero


class Full:
    """Sets all fields; a long `text` results in lengths of two bytes."""

    def __init__(self, text):
        self.text = text

    def null(self):
        return False

    def tag(self):
        return True

    def count(self):
        return 2

    def value(self, declaration, kafka_type):
        if kafka_type == "error_code":
            return 74
        if declaration.type is STRING:
            return self.text
        if declaration.type in (BYTES, RECORDS):
            return self.text.encode()
        return {"?": True, "b": 5, "d": 0.5, "16s": bytes(range(16))}.get(
            declaration.type.format, 0x1234
        )


class Drawn:
    """Selects random values, often the minimum or maximum of a type."""

    def __init__(self, random):
        self.random = random

    def null(self):
        return self.random.random() < 0.5

    def tag(self):
        return self.random.random() < 0.5

    def count(self):
        return self.random.choice((0, 1, 1, 2))

    def value(self, declaration, kafka_type):
        if kafka_type == "error_code":
            return self.random.choice(CODES)
        if kafka_type in ("datetime_i64", "timedelta_i64"):
            return self.random.choice((-1, 0, self.random.randint(0, LAST_MS)))
        if declaration.type is STRING:
            return "".join(self.random.choices(ALPHABET, k=self.random.choice((0, 1, 9, 150))))
        if declaration.type in (BYTES, RECORDS):
            return self.random.randbytes(self.random.choice((0, 1, 9, 200)))
        return self.fixed(declaration.type.format)

    def fixed(self, format):
        match format:
            case "?":
                return self.random.random() < 0.5
            case "d":
                return self.random.choice((0.0, -0.5, self.random.uniform(-1e300, 1e300)))
            case "16s":
                return self.random.choice((ZERO_UUID, self.random.randbytes(16)))
        low, high = RANGES[format]
        return self.random.choice((0, -1 if low else 1, low, high, self.random.randint(low, high)))


def build(cls, kio, version, source):
    """Return a message or structure of minikafka's class, with values from `source`."""
    fields = kio_fields(kio)
    chosen = {}
    for declaration in schema_of(cls).fields:
        if version not in declaration.versions or declaration.tag == OWN_TAG:
            continue
        if declaration.tag is not None and not source.tag():
            continue
        if version in declaration.nullable and source.null():
            chosen[declaration.name] = None
        else:
            field = kio_field(fields, declaration.name)
            chosen[declaration.name] = one_value(declaration, field, version, source)
    return cls(**chosen)


def one_value(declaration, field, version, source):
    kafka_type = field.metadata.get("kafka_type")
    if isinstance(declaration.type, Array):
        element = dataclasses.replace(declaration, type=declaration.type.element)
        return [element_value(element, field, version, source) for _ in range(source.count())]
    if isinstance(declaration.type, type):
        return build(declaration.type, entity_of(field.type), version, source)
    value = source.value(declaration, kafka_type)
    if kafka_type == "datetime_i64" and types.NoneType not in typing.get_args(field.type):
        return max(value, 0)  # kio cannot write -1 (no time) here.
    return value


def element_value(element, field, version, source):
    if isinstance(element.type, type):
        return build(element.type, entity_of(field.type), version, source)
    return source.value(element, field.metadata.get("kafka_type"))


def kio_fields(kio):
    return {field.name: field for field in dataclasses.fields(kio)}


def kio_field(fields, name):
    """Return kio's field of this name; its names have no unit if the type is a duration or date."""
    if name == "generation_id" and name not in fields:  # Kafka 4.4 has renamed that of one request.
        name = "generation_id_or_member_epoch"
    return fields.get(name) or fields[name.removesuffix("_ms")]


def entity_of(annotation):
    """Return the entity class in `Entity`, `Entity | None` or `tuple[Entity, ...] | None`."""
    if isinstance(annotation, types.UnionType) or typing.get_origin(annotation) is typing.Union:
        annotation = next(a for a in typing.get_args(annotation) if a is not types.NoneType)
    arguments = typing.get_args(annotation)
    return arguments[0] if arguments else annotation


def to_kio(message, kio, version):
    """Return the message as an entity of kio."""
    fields = kio_fields(kio)
    values = {}
    for declaration in schema_of(type(message)).fields:
        if version in declaration.versions and declaration.tag != OWN_TAG:
            field = kio_field(fields, declaration.name)
            values[field.name] = kio_value(getattr(message, declaration.name), field, version)
    assert values.keys() == fields.keys()
    return kio(**values)


def kio_value(value, field, version):
    if isinstance(value, list):
        return tuple(kio_value(item, field, version) for item in value)
    if dataclasses.is_dataclass(value):
        return to_kio(value, entity_of(field.type), version)
    if value is None:
        return None
    match field.metadata.get("kafka_type"):
        case "uuid":
            return None if value == ZERO_UUID else uuid.UUID(bytes=value)
        case "timedelta_i32" | "timedelta_i64":
            return timedelta(milliseconds=value)
        case "datetime_i64":
            return None if value == -1 else EPOCH + timedelta(milliseconds=value)
        case "error_code":
            return KioErrorCode(value)
        case _:
            return value


def our_bytes(message, version):
    return b"".join(bytes(chunk) for chunk in encode(message, version))


def kio_bytes(entity):
    buffer = io.BytesIO()
    entity_writer(type(entity))(buffer, entity)
    return buffer.getvalue()


def check(case, message):
    entity = to_kio(message, case.kio, case.version)
    encoded = our_bytes(message, case.version)
    assert encoded == kio_bytes(entity)
    assert entity_reader(case.kio)(encoded, 0) == (entity, len(encoded))
    assert decode(case.cls, memoryview(encoded), case.version) == (message, len(encoded))


@every_message
def test_kio_agrees_on_messages_without_optional_values(versions):
    for case in versions:
        check(case, build(case.cls, case.kio, case.version, Bare()))


@every_message
def test_kio_agrees_on_messages_with_all_fields(versions):
    for case in versions:
        check(case, build(case.cls, case.kio, case.version, Full(LONG)))


@every_message
@settings(max_examples=effort.scaled(8), database=None)
@given(random=st.randoms(use_true_random=True))
def test_kio_agrees_on_random_messages(versions, random):
    for case in versions:
        check(case, build(case.cls, case.kio, case.version, Drawn(random)))


@every_message
def test_kio_declares_the_same_key_tags_nulls_and_defaults(versions):
    schema = schema_of(versions[0].cls)
    for case in versions:
        assert (case.version in schema.flexible) == case.kio.__flexible__
        assert schema.key == case.kio.__api_key__
        check_declarations(case.cls, case.kio, case.version)


def check_declarations(cls, kio, version):
    fields = kio_fields(kio)
    for declaration in schema_of(cls).fields:
        if version not in declaration.versions or declaration.tag == OWN_TAG:
            continue
        field = kio_field(fields, declaration.name)
        assert field.metadata.get("tag") == declaration.tag
        # kio reads a zero uuid and a timestamp of -1 as None: not nullable on the wire.
        if field.metadata.get("kafka_type") not in ("uuid", "datetime_i64"):
            assert (types.NoneType in typing.get_args(field.type)) == (
                version in declaration.nullable
            )
        if field.default is not dataclasses.MISSING:
            assert kio_value(declaration.fresh_default(), field, version) == field.default
        element = getattr(declaration.type, "element", declaration.type)
        if isinstance(element, type):
            check_declarations(element, entity_of(field.type), version)


@every_message
def test_an_unknown_tagged_field_is_skipped(versions):
    for case in versions:
        if case.version in schema_of(case.cls).flexible:
            check_unknown_tag(case)


def check_unknown_tag(case):
    message = build(case.cls, case.kio, case.version, Bare())
    encoded = our_bytes(message, case.version)
    assert encoded.endswith(b"\0")
    extended = encoded[:-1] + b"\x02" + b"\x62\x03new" + b"\x63\x00"
    assert decode(case.cls, memoryview(extended), case.version) == (message, len(extended))


def different(versions):
    """Yield the versions, each with a message; but only one of those that are decoded alike."""
    seen = set()
    for case in versions:
        encoded = our_bytes(build(case.cls, case.kio, case.version, Full("ß")), case.version)
        decoder = source(case.cls, case.version).partition("def decode")[2]
        if (decoder, encoded) not in seen:
            seen.add((decoder, encoded))
            yield case, encoded


@every_message
def test_an_incomplete_message_is_a_protocol_error(versions):
    for case, encoded in different(versions):
        for length in effort.sample(range(len(encoded))):
            with pytest.raises(ProtocolError):
                decode(case.cls, memoryview(encoded)[:length], case.version)


@every_message
def test_a_damaged_byte_results_in_a_message_or_a_protocol_error(versions):
    positions = []
    for case, encoded in different(versions):
        for position in effort.sample(range(len(encoded))):
            for value in {0x00, 0x7F, 0x80, 0xFF} - {encoded[position]}:
                damaged = bytearray(encoded)
                damaged[position] = value
                try:
                    decode(case.cls, memoryview(damaged), case.version)
                except ProtocolError as error:
                    positions.append(error.position)
    assert None not in positions

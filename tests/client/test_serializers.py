"""Tests of the serializers: round trips, and values that they refuse."""

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from minikafka.serializers import (
    json_deserializer,
    json_serializer,
    msgpack_deserializer,
    msgpack_serializer,
    utf8_deserializer,
    utf8_serializer,
)

TEXT = st.text(st.characters(exclude_categories=["Cs"]))
LEAVES = st.none() | st.booleans() | st.integers(-(2**63), 2**63 - 1) | TEXT
JSON = st.recursive(
    LEAVES, lambda inner: st.lists(inner) | st.dictionaries(TEXT, inner), max_leaves=10
)


@given(TEXT)
def test_utf8_round_trip(text):
    assert utf8_deserializer(utf8_serializer(text)) == text


@given(JSON)
def test_json_round_trip(value):
    assert json_deserializer(json_serializer(value)) == value


@given(JSON)
def test_msgpack_round_trip(value):
    assert msgpack_deserializer(msgpack_serializer(value)) == value


def test_json_is_compact_utf8():
    assert json_serializer({"a": [1, "é"]}) == '{"a":[1,"é"]}'.encode()


def test_msgpack_keeps_bytes_and_keys_of_any_type():
    value = {1: b"\xff", "a": [b""]}
    assert msgpack_deserializer(msgpack_serializer(value)) == value


@pytest.mark.parametrize(
    ("serializer", "value", "sentence"),
    [
        (utf8_serializer, b"x", "utf8_serializer takes str, not bytes"),
        (utf8_serializer, "a\udc80", "utf8_serializer takes str without surrogates"),
        (json_serializer, b"x", "json_serializer takes .*bytes is not JSON serializable"),
        (json_serializer, {("a",): 1}, "json_serializer takes .*keys must be str"),
        (json_serializer, float("nan"), "json_serializer takes .*not JSON compliant"),
        (msgpack_serializer, {1, 2}, "msgpack_serializer takes .*can not serialize 'set'"),
        (msgpack_serializer, 2**64, "msgpack_serializer takes .*out of range"),
    ],
)
def test_an_unsupported_value_is_a_type_error(serializer, value, sentence):
    with pytest.raises(TypeError, match=sentence):
        serializer(value)


def test_a_recursive_value_is_a_type_error():
    endless: list[Any] = []
    endless.append(endless)
    for serializer in (json_serializer, msgpack_serializer):
        with pytest.raises(TypeError, match="takes"):
            serializer(endless)


@pytest.mark.parametrize(
    ("deserializer", "data", "sentence"),
    [
        (utf8_deserializer, b"a\xff", "invalid UTF-8: invalid start byte at byte 1"),
        (json_deserializer, b"{", "invalid JSON: Expecting property name"),
        (json_deserializer, b"\xff", "invalid JSON: .*utf-8"),
        (json_deserializer, b"[" * 100_000, "invalid JSON"),
        (msgpack_deserializer, b"", "invalid msgpack: Unpack failed"),
        (msgpack_deserializer, b"\xc1", "invalid msgpack: FormatError"),
        (msgpack_deserializer, b"\x01\x02", "invalid msgpack: .*extra data"),
        (msgpack_deserializer, b"\x81\x90\x01", "invalid msgpack: .*unhashable"),
        (msgpack_deserializer, b"\x91" * 3000, "invalid msgpack: StackError"),
        (msgpack_deserializer, b"\xdd\xff\xff\xff\xff", "invalid msgpack: .*exceeds"),
    ],
)
def test_invalid_bytes_are_a_value_error(deserializer, data, sentence):
    with pytest.raises(ValueError, match=sentence):
        deserializer(data)

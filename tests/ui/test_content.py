"""Records as text for people."""

import json

import msgpack
import pytest

from minikafka.ui.content import MAX_HEADERS, contains, describe, describe_record, share


@pytest.mark.parametrize(
    ("data", "content"),
    [
        (None, None),
        (b"", {"text": ""}),
        ("안녕 <b>".encode(), {"text": "안녕 <b>"}),
        (b"42", {"text": "42"}),
        (b"{not json", {"text": "{not json"}),
        (b"\xff\x00", {"base64": "/wA="}),
        (b"\x93\x01", {"base64": "kwE="}),
        (b"\x81\x90\x01", {"base64": "gZAB"}),
        (b"[" * 100_000, {"text": "[" * 100_000}),
    ],
)
def test_text_stays_as_it_is(data, content):
    assert describe(data, 1 << 20) == content


def test_json_and_msgpack_are_formatted():
    value = {"id": 2**60, "names": ["배", None]}
    pretty = json.dumps(value, indent=2, ensure_ascii=False)
    assert describe(json.dumps(value).encode(), 1000)["json"] == pretty
    assert describe(msgpack.packb(value), 1000)["json"] == pretty
    odd = msgpack.packb({1: b"\xff", "at": msgpack.Timestamp(5), "ext": msgpack.ExtType(1, b"x")})
    readable = json.loads(describe(odd, 1000)["json"])
    assert readable["1"] == {"base64": "/w=="}


@pytest.mark.parametrize(
    "text", ['{"price": 1.10}', "[12345678901234567890.123]", '{"id": 1, "id": 2}', '[{"a": 1E5}]']
)
def test_json_that_would_change_is_not_formatted(text):
    assert describe(text.encode(), 1000) == {"text": text}
    assert "json" in describe(b'{"price": 1.5, "id": 1}', 1000)


def test_msgpack_keys_that_are_equal_as_text_are_not_formatted():
    assert "json" not in describe(msgpack.packb({1: b"\xff", "1": 2}), 1000)


def test_long_content_is_cut():
    assert describe(b"x" * 100, 10) == {"text": "x" * 10, "size_bytes": 100}
    assert describe("가나다".encode(), 7) == {"text": "가나", "size_bytes": 9}
    assert describe(b"\xff" * 100, 3) == {"base64": "////", "size_bytes": 100}


def test_the_filter_ignores_case():
    assert contains("Größe".encode(), "größe")
    assert contains(b"\xffAbc", "abc")
    assert contains(b'{"Unit":"KG"}', '"unit": "kg"')
    assert not contains(None, "")


@pytest.mark.parametrize("depth", [40, 900])
def test_content_that_would_grow_too_much_is_not_formatted(depth):
    text = "[" * depth + "1," * 5000 + "1" + "]" * depth
    assert describe(text.encode(), 40_000) == {"text": text}
    assert "json" not in describe(b"\x91" * depth + msgpack.packb([1] * 5000), 40_000)


def test_deep_json_is_not_formatted():
    assert "json" in describe(b"[" * 50 + b"]" * 50, 1 << 20)
    assert "json" not in describe(b"[" * 51 + b"]" * 51, 1 << 20)


def test_control_characters_count_with_their_escapes():
    assert describe(bytes(100), 100) == {"text": "\0" * 50, "size_bytes": 100}


@pytest.mark.parametrize(
    ("sizes", "limits"),
    [([0, 0], [0, 0]), ([10, 0, 40], [20, 0, 80]), ([500, 10, 70], [45, 10, 45])],
)
def test_only_the_largest_parts_are_cut(sizes, limits):
    assert share(sizes, 100) == limits


def test_key_value_and_headers_share_one_limit():
    record = describe_record(b"key", b"v" * 100, [("n" * 100, None), ("a", b"h" * 100)], 34)
    assert record == {
        "key": {"text": "key"},
        "value": {"text": "v" * 10, "size_bytes": 100},
        "headers": [["n" * 10 + "…", None], ["a", {"text": "h" * 10, "size_bytes": 100}]],
        "more_headers": 0,
        "is_cut": True,
    }


@pytest.mark.parametrize(("max_bytes", "is_cut"), [(1000, False), (800, True)])
def test_decoded_content_gets_its_share_by_its_own_size(max_bytes, is_cut):
    key, value = b'"a long key"', b'"%b"' % (b"v" * 900)
    record = describe_record(b"\xff" * 6, b"\xff" * 700, [], max_bytes, [key, value])
    assert record["key"]["decoded"] == key.decode()
    assert (record["value"]["decoded"] != value.decode(), record["is_cut"]) == (is_cut, is_cut)


@pytest.mark.parametrize("more", [0, 7])
def test_further_headers_are_counted(more):
    record = describe_record(None, b"", [("", b"")] * (MAX_HEADERS + more), 1000)
    assert len(record["headers"]) == MAX_HEADERS
    assert (record["more_headers"], record["is_cut"]) == (more, more > 0)

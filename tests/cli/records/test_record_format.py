"""The output formats of `minikafka consume`: kcat's tokens, and JSON."""

import json

import pytest

from minikafka.cli.records.record_format import DEFAULT_FORMAT, json_lines, parse_format
from minikafka.client.record import ConsumerRecord

RECORD = ConsumerRecord("t", 2, 7, 1000, 0, b"k", b"va\xff", (("a", b"1"), ("b", None)), 0)
NULLS = RECORD._replace(key=None, value=None, headers=())


@pytest.mark.parametrize(
    ("text", "written"),
    [
        (DEFAULT_FORMAT, b"va\xff\n"),
        ("%t [%p] %o", b"t [2] 7"),
        ("%k=%v=%s", b"k=va\xff=va\xff"),
        ("%K,%S,%T,%h", b"1,3,1000,a=1,b="),
        (r"\t\n\r\\\x41", b"\t\n\r\\A"),
        ("100%% %v", b"100% va\xff"),
        ("", b""),
    ],
)
def test_tokens_are_replaced_and_other_text_stays(text: str, written: bytes) -> None:
    assert parse_format(text)([RECORD]) == written


def test_null_is_written_as_nothing_and_its_length_is_minus_1() -> None:
    assert parse_format("%k|%K|%v|%S|%h")([NULLS]) == b"|-1||-1|"


@pytest.mark.parametrize("text", ["%q", "%", r"\q", "\\", r"\x4"])
def test_an_unknown_token_is_rejected_with_a_list(text: str) -> None:
    with pytest.raises(ValueError, match="use %t %p"):
        parse_format(text)


def test_json_is_one_line_with_binary_data_in_base64() -> None:
    line = json_lines([RECORD])
    assert line.count(b"\n") == 1
    assert json.loads(line) == {
        "topic": "t",
        "partition": 2,
        "offset": 7,
        "timestamp": 1000,
        "timestamp_type": "CreateTime",
        "key": "k",
        "value": {"base64": "dmH/"},
        "headers": [["a", "1"], ["b", None]],
    }


def test_json_distinguishes_null_from_empty() -> None:
    fields = json.loads(json_lines([NULLS._replace(value=b"")]))
    assert fields["key"] is None
    assert fields["value"] == ""


def test_json_in_ascii_has_the_same_content() -> None:
    record = RECORD._replace(value="café 사과 🍎 \\é \x7f".encode(), headers=(("é", b"1"),))
    plain, escaped = json_lines([record]), json_lines([record], is_ascii=True)
    assert (plain.isascii(), escaped.isascii(), b"\x7f" in escaped) == (False, True, False)
    assert json.loads(escaped) == json.loads(plain)


def test_many_records_are_formatted_in_order() -> None:
    records = [RECORD._replace(offset=each, value=b"%s") for each in range(3)]
    assert parse_format(r"%o\x25%v;")(records) == b"0%%s;1%%s;2%%s;"
    assert [json.loads(each)["offset"] for each in json_lines(records).splitlines()] == [0, 1, 2]
    assert parse_format("%v;")([]) == json_lines([]) == b""

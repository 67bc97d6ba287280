"""Converts keys, values and headers of records to JSON, for people to read. PURE.

    b"hello"         {"text": "hello"}
    b'{"a": 1}'      {"text": "{\"a\": 1}", "json": "{\n  \"a\": 1\n}"}
    b"\x81\xa1a\x01" {"base64": "gaFhAQ==", "json": "{\n  \"a\": 1\n}"}          (msgpack)
    None             None

`json` is formatted text instead of a value, because JavaScript would round large integers. It is
missing if it would change a number, such as 1.10 to 1.1, or drop one of two fields with the same
name. It is also missing if it would be too deep or too long: indentation can make text a thousand
times longer. Long content is cut, and then has `size_bytes`, the size of the whole.

Content with a schema of a Schema Registry also has `decoded`: JSON, formatted if that is possible.
"""

import json
import re
from base64 import b64encode
from collections.abc import Iterable, Sequence
from itertools import zip_longest
from typing import Any, Final, cast

import msgpack

from ..protocol.records import RecordHeader

MAX_DEPTH: Final = 50
MAX_HEADERS: Final = 100
MAX_GROWTH: Final = 2
"""Formatted text may be this many times as long as the limit for its content."""
MAX_SEARCHED_BYTES: Final = 256 << 10
"""The limit for content that a search formats; a page shows less of each record."""
BINARY: Final = re.compile(r"[\x00-\x08\x0b\x0c\x0e-\x1a\x1c-\x1f\x7f\ufffd]")
HEX_SEARCH: Final = re.compile("[0-9a-f]{2}( [0-9a-f]{2})+")
MIN_BASE64_SEARCH: Final = 8
"""A shorter text, or a single byte in hex, would be in most binary records."""
JSON_BEGIN: Final = ("{", "[")
MSGPACK_MAPS_AND_ARRAYS: Final = frozenset({*range(0x80, 0xA0), *range(0xDC, 0xE0)})
"""The first bytes of maps and arrays; other content would often look like msgpack by chance."""


def describe_record(
    key: bytes | None,
    value: bytes | None,
    headers: Sequence[RecordHeader],
    max_bytes: int,
    decoded: Sequence[bytes | None] = (),
) -> dict[str, Any]:
    """Return key, value and headers, which share `max_bytes`; `decoded` is for the first two.

    `more_headers` is the number of headers left out; `is_cut` tells whether anything is missing.
    """
    shown = headers[:MAX_HEADERS]
    parts = [key, value, *(part for name, each in shown for part in (name.encode(), each))]
    forms = zip_longest(parts, decoded)
    sizes = [max(len(part or b""), len(data or b"")) for part, data in forms]
    limits = share(sizes, max_bytes)
    contents = list(map(describe, parts, limits))
    for each, data, limit in zip(contents, decoded, limits, strict=False):
        if each is not None and data is not None:
            each["decoded"] = _format_decoded(data, limit)
    is_cut = any("size_bytes" in each for each in contents if each is not None)
    return {
        "key": contents[0],
        "value": contents[1],
        "headers": [
            [name["text"] + ("…" if "size_bytes" in name else ""), each]
            for name, each in zip(contents[2::2], contents[3::2], strict=True)
            if name is not None
        ],
        "more_headers": len(headers) - len(shown),
        "is_cut": is_cut or sum(sizes) > max_bytes or len(headers) > len(shown),
    }


def share(sizes: Sequence[int], total: int) -> list[int]:
    """Divide `total` among parts: only the largest get less than their size, and all the same."""
    left, largest = total, total
    for index, size in enumerate(sorted(sizes)):
        if size > (equal := left // (len(sizes) - index)):
            largest = equal
            break
        left -= size
    kept = [min(size, largest) for size in sizes]
    used = sum(kept) or 1
    return [size * total // used for size in kept]  # What is left over is room for formatting.


def describe(data: bytes | None, max_bytes: int) -> dict[str, Any] | None:
    """Return the content for JSON, cut to `max_bytes`."""
    if data is None:
        return None
    try:
        text = data.decode()
    except UnicodeDecodeError:
        content: dict[str, Any] = {"base64": b64encode(data[:max_bytes]).decode()}
        readable = _format_msgpack(data, max_bytes) if len(data) <= max_bytes else None
    else:
        if len(json.dumps(data[:max_bytes].decode(errors="ignore"))) - 2 > 3 * max_bytes:
            max_bytes //= 2  # In the response, a control character takes six bytes.
        content = {"text": data[:max_bytes].decode(errors="ignore")}
        readable = _format_json(text, max_bytes) if len(data) <= max_bytes else None
    if readable is not None:
        content["json"] = readable
    if len(data) > max_bytes:
        content["size_bytes"] = len(data)
    return content


def contains(data: bytes | None, text: str) -> bool:
    """Return whether a form in which the page shows the content has a text, in lower case.

    Line breaks and indentation count as one space, as in the list of records.
    """
    if data is None:
        return False
    raw = data.decode(errors="replace")
    lower, words = raw.lower(), text.split()
    if text in lower:
        return True
    forms: list[str | None] = []
    # Formatting is slow, and changes only the spaces and the escapes of JSON.
    if "\\" in raw or "".join(words) in "".join(lower.split()):
        forms += raw, _format_json(raw, MAX_SEARCHED_BYTES)
    if "\ufffd" in raw:
        forms.append(_format_msgpack(data, MAX_SEARCHED_BYTES))
        forms.append(b64encode(data).decode() if len(text) >= MIN_BASE64_SEARCH else None)
    if HEX_SEARCH.fullmatch(wanted := " ".join(words)) and BINARY.search(raw):
        forms.append(data.hex(" "))
    return bool(wanted) and any(wanted in " ".join(e.lower().split()) for e in forms if e)


def _format_json(text: str, max_bytes: int) -> str | None:
    """Return an object or an array with indentation; None for other text."""
    if not text.lstrip().startswith(JSON_BEGIN):
        return None
    try:
        return _format(json.loads(text, parse_float=_exact, object_pairs_hook=_unique), max_bytes)
    except ValueError, RecursionError:
        return None


def _format_decoded(data: bytes, max_bytes: int) -> str:
    text = data[:max_bytes].decode(errors="ignore")
    return f"{text}…" if len(data) > max_bytes else _format_json(text, max_bytes) or text


def _format_msgpack(data: bytes, max_bytes: int) -> str | None:
    """Return a map or an array as JSON with indentation; None for other bytes."""
    if not data or data[0] not in MSGPACK_MAPS_AND_ARRAYS:
        return None
    try:
        value: Any = cast(Any, msgpack).unpackb(
            data, strict_map_key=False, object_pairs_hook=_unique
        )
        return _format(value, max_bytes)
    except ValueError, TypeError, RecursionError, msgpack.UnpackException:
        # A TypeError: the key of a map is an array or a map.
        return None


def _format(value: Any, max_bytes: int) -> str:
    """Return JSON with indentation; raises ValueError as soon as it is too deep or too long."""
    pieces: list[str] = []
    room = MAX_GROWTH * max_bytes
    encoder = json.JSONEncoder(indent=2, ensure_ascii=False)
    for piece in encoder.iterencode(_plain(value, MAX_DEPTH)):
        room -= len(piece)
        if room < 0:
            raise ValueError("too long")
        pieces.append(piece)
    return "".join(pieces)


def _exact(text: str) -> float:
    """Return a number that is written like this; raises ValueError if there is none."""
    number = float(text)
    if repr(number) != text:
        raise ValueError(f"{text} would become {number}")
    return number


def _unique(pairs: Iterable[tuple[Any, Any]]) -> dict[Any, Any]:
    """Return the fields of an object; raises ValueError if two have the same name."""
    fields: dict[Any, Any] = {}
    for name, value in pairs:
        if name in fields:
            raise ValueError(f"two fields have the name {name!r}")
        fields[name] = value
    return fields


def _plain(value: Any, depth: int) -> Any:
    """Replace bytes, timestamps, extension types, and keys that are not text, which JSON lacks."""
    if depth == 0:
        raise ValueError("too deep")
    match value:
        case dict():
            items = cast(dict[Any, Any], value).items()
            return _unique(
                (
                    key if isinstance(key, str) else str(_plain(key, depth - 1)),
                    _plain(each, depth - 1),
                )
                for key, each in items
            )
        case list() | tuple():
            return [_plain(each, depth - 1) for each in cast(list[Any], value)]
        case bytes():
            return {"base64": b64encode(value).decode()}
        case None | bool() | int() | float() | str():
            return value
        case _:
            return str(value)

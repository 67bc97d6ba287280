"""The subject and the period of validity of a certificate in DER (RFC 5280). PURE.

Python's `ssl` verifies certificates. But it shows neither the dates of a node's own certificate,
nor the encoding of a client's name, on which Java's way to write that name depends. ACLs that were
written for Kafka contain the name as Java writes it (`X500Principal.getName`, RFC 2253).
"""

import re
from collections.abc import Iterator
from datetime import UTC, datetime
from typing import Final, NamedTuple

_VERSION_TAG: Final = 0xA0
_UTC_TIME_TAG: Final = 0x17
_KEYWORDS: Final = {
    "2.5.4.3": "CN",
    "2.5.4.6": "C",
    "2.5.4.7": "L",
    "2.5.4.8": "ST",
    "2.5.4.9": "STREET",
    "2.5.4.10": "O",
    "2.5.4.11": "OU",
    "0.9.2342.19200300.100.1.1": "UID",
    "0.9.2342.19200300.100.1.25": "DC",
}
_ENCODINGS: Final = {12: "utf-8", 19: "ascii", 20: "latin-1", 22: "ascii", 30: "utf-16-be"}
"""By tag: UTF8String, PrintableString, T61String, IA5String, BMPString."""
_SPECIAL: Final = re.compile(r'[,=+<>#;"\\]')
_MAX_OID_BYTES: Final = 128


class Certificate(NamedTuple):
    """The facts of a certificate that the broker needs."""

    subject: str
    """Such as "CN=alice,O=Example": the last part of the name comes first."""
    not_before: datetime
    not_after: datetime


class _Element(NamedTuple):
    tag: int
    content: bytes
    encoded: bytes


def read_certificate(der: bytes) -> Certificate:
    """Read a certificate without verifying it; raises ValueError."""
    (certificate,) = _elements(der)
    signed, _, _ = _elements(certificate.content)
    fields = [each for each in _elements(signed.content) if each.tag != _VERSION_TAG]
    _serial, _algorithm, _issuer, validity, subject, *_ = fields
    not_before, not_after = map(_time, _elements(validity.content))
    parts = [
        "+".join(map(_attribute, _elements(each.content))) for each in _elements(subject.content)
    ]
    return Certificate(",".join(reversed(parts)), not_before, not_after)


def _elements(data: bytes) -> Iterator[_Element]:
    """Yield the elements that follow each other in `data`: tag, length, content."""
    position = 0
    while position < len(data):
        tag, length = data[position : position + 2]
        start = position + 2
        if length & 0x80:  # The number of bytes that hold the length.
            start += length & 0x7F
            length = int.from_bytes(data[position + 2 : start])
        end = start + length
        if end > len(data):
            raise ValueError("an element of the certificate is cut short")
        yield _Element(tag, data[start:end], data[position:end])
        position = end


def _time(element: _Element) -> datetime:
    text = element.content.decode("ascii")
    if element.tag == _UTC_TIME_TAG:
        text = ("20" if text < "50" else "19") + text
    return datetime.strptime(text, "%Y%m%d%H%M%SZ").replace(tzinfo=UTC)


def _attribute(element: _Element) -> str:
    """Return TYPE=VALUE; a value that is not text, or has a type without a keyword, is in hex."""
    kind, value = _elements(element.content)
    oid = _oid(kind.content)
    if oid in _KEYWORDS and value.tag in _ENCODINGS:
        return f"{_KEYWORDS[oid]}={_escape(value.content.decode(_ENCODINGS[value.tag]))}"
    return f"{_KEYWORDS.get(oid, oid)}=#{value.encoded.hex()}"


def _escape(text: str) -> str:
    """Escape a value, so that it cannot look like several parts of a name."""
    text = _SPECIAL.sub(r"\\\g<0>", text).replace("\0", r"\00")
    start, end = len(text) - len(text.lstrip(" \r")), len(text.rstrip(" \r"))
    return "".join(each if start <= at < end else f"\\{each}" for at, each in enumerate(text))


def _oid(content: bytes) -> str:
    if not 0 < len(content) <= _MAX_OID_BYTES or content[-1] & 0x80:
        raise ValueError("an object identifier of the certificate is malformed")
    numbers = [0]
    for byte in content:
        numbers[-1] = numbers[-1] << 7 | byte & 0x7F
        if not byte & 0x80:
            numbers.append(0)
    first, *rest, _ = numbers
    root = min(first // 40, 2)
    return ".".join(map(str, (root, first - 40 * root, *rest)))

"""Converts the keys, values and headers that a program sends to `bytes`. PURE.

A buffer is an object that exposes its memory (PEP 3118), such as a bytearray or a NumPy array. Its
`len` counts items, which may have several bytes each. So the producer converts it before anything
measures, hashes or encodes it.
"""

import re
from collections.abc import Mapping, Sequence
from typing import Any, Final

from ...protocol.records import RecordHeader

PLAIN_TYPES: Final = frozenset({bytes, type(None)})
"""Keys and values of exactly these types need no conversion, and cannot change."""

# Parts of a buffer's format, as in "T{i:count:O:item:}".
_FIELD_NAME: Final = re.compile(":[^:]*:")
_STRUCTURE: Final = "T"
_OBJECT: Final = "O"
_CHARACTERS: Final = ("u", "w")


def as_bytes(data: Any) -> bytes | None:
    """Return all bytes of a buffer, in row-major order; None for None.

    Raises TypeError for other types, and ValueError for a buffer that cannot be read. NumPy's
    strings and single numbers are buffers too, but they are refused like `str` and `int`.
    """
    if data is None or type(data) is bytes:
        return data
    if type(data) is bytearray:
        return bytes(data)
    with memoryview(data) as view:
        if view.format.endswith(_CHARACTERS):
            raise TypeError("text has to be encoded")
        if _OBJECT in _FIELD_NAME.sub("", view.format):
            raise TypeError("an array of objects contains only their addresses")
        is_scalar = getattr(data, "ndim", view.ndim) == 0
        if is_scalar and not (isinstance(data, bytes) or view.format.startswith(_STRUCTURE)):
            raise TypeError("a single number has to be encoded")
        return view.tobytes()


def value_as_bytes(value: Any) -> bytes | None:
    """Convert a value like `as_bytes`; an empty one of any type, such as "", needs no encoding."""
    return b"" if hasattr(value, "__len__") and len(value) == 0 else as_bytes(value)


def header_pairs(headers: Mapping[str, Any] | Sequence[RecordHeader]) -> Sequence[RecordHeader]:
    """Return a copy of the headers as (name, value) pairs; raises the errors of `as_bytes`."""
    pairs: Any = headers
    if type(headers) is not list and isinstance(headers, Mapping):  # The first check is faster.
        pairs = headers.items()
    return [(name, value if type(value) is bytes else as_bytes(value)) for name, value in pairs]

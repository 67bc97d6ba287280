"""Names the field at which a response of a reader's broker stops making sense.

The decoder of the protocol is compiled for speed, and knows only positions. This one walks through
the declaration of the message. It knows the versions of the chapters, which are not flexible.
"""

import struct
from io import BytesIO

from ...protocol.primitives import INT16, INT32, STRING, Fixed, Variable
from ...protocol.schema import Array, FieldType, schema_of


class _BadField(Exception):
    """Its text names the field."""


def first_bad_field(message: type, version: int, content: bytes) -> str | None:
    """Return a clause about the first field that does not fit into the content, if there is one."""
    file = BytesIO(content)
    last = "it is the first field"

    def number(kind: Fixed, name: str) -> int:
        if len(data := file.read(kind.size_bytes)) < kind.size_bytes:
            raise _BadField(f"it ends before the field {name}")
        return struct.unpack(f">{kind.format}", data)[0]

    def length(kind: Fixed, name: str) -> int:
        found, left = number(kind, name), len(content) - file.tell()
        if not -1 <= found <= left:
            raise _BadField(f"the field {name} has the length {found}, with {left} bytes left")
        return max(found, 0)

    def walk(kind: FieldType, name: str) -> None:
        nonlocal last
        match kind:
            case Fixed():
                last = f"the number before it is {name} = {number(kind, name)}"
            case Variable():
                file.read(length(INT16 if kind == STRING else INT32, name))
            case Array():
                for index in range(length(INT32, name)):
                    walk(kind.element, f"{name}[{index}]")
            case _:
                for field in schema_of(kind).fields:
                    if version in field.versions:
                        walk(field.type, f"{name}.{field.name}".lstrip("."))

    try:
        walk(message, "")
    except _BadField as bad:
        return f"{bad}; {last}"
    return None

"""Schemas and their versions, as values. PURE."""

from hashlib import md5
from typing import Any, Final, NamedTuple, cast
from uuid import UUID

AVRO: Final = "AVRO"
JSON: Final = "JSON"
PROTOBUF: Final = "PROTOBUF"
MAX_INT32: Final = 2**31 - 1
"""The highest id and the highest version."""


class Reference(NamedTuple):
    """A version of another subject, under the name by which a schema uses it."""

    name: str
    subject: str
    version: int


class Schema(NamedTuple):
    """All that an id stands for."""

    type: str
    text: str
    references: tuple[Reference, ...] = ()
    contract: str = ""
    """A JSON object with `metadata` and `ruleSet`, if another registry has stored them."""

    def guid(self) -> str:
        """Return a digest of the text and the references, in the form of a UUID."""
        digest = md5(_bytes(self.text), usedforsecurity=False)
        for name, subject, version in self.references:
            digest.update(_bytes(name + subject) + version.to_bytes(4, signed=True))
        digest.update(_bytes(self.contract))
        return str(UUID(bytes=digest.digest()))


class Version(NamedTuple):
    """A schema in a subject. After a soft deletion, its id still finds it."""

    subject: str
    number: int
    id: int
    guid: str
    schema: Schema
    is_deleted: bool = False


def schema_of(fields: dict[str, Any]) -> Schema:
    """Return the schema in a request or a record, without a contract; raises ValueError."""
    text, kind = fields.get("schema"), fields.get("schemaType") or AVRO
    references: object = fields.get("references") or []
    if not isinstance(text, str) or not isinstance(kind, str):
        raise ValueError('"schema" and "schemaType" must be strings')
    if not isinstance(references, list):
        raise ValueError('"references" must be a list')
    return Schema(kind, text, tuple(map(_reference_of, cast(list[object], references))))


def is_positive_int32(value: object) -> bool:
    """Return whether a value of JSON can be an id or a version."""
    return type(value) is int and 0 < value <= MAX_INT32


def _reference_of(fields: object) -> Reference:
    match fields:
        case {"name": str(name), "subject": str(subject), "version": int(version)} if (
            version == -1 or is_positive_int32(version)
        ):
            return Reference(name, subject, version)
        case _:
            raise ValueError('a reference needs a "name", a "subject" and a "version"')


def _bytes(text: str) -> bytes:
    return text.encode(errors="surrogatepass")

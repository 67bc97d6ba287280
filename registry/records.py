"""The records of the topic `_schemas`: keys and values in JSON, as Confluent writes them. PURE.

    keytype          rest of the key    value                             as
    SCHEMA           subject, version   id, schema, references, deleted   Version
                                        null                              VersionRemoved
    DELETE_SUBJECT   subject            version                           SubjectDeleted
    CLEAR_SUBJECT    subject            subject                           SubjectCleared
    CONFIG, MODE     subject or null    the settings, or null             Setting
    NOOP             retired            guid                              IdRetired
    NOOP                                maxId, write                      WriteEnded

The last two are ours. They have the type NOOP, which other registries skip.
"""

import json
import re
from typing import Any, Final, Literal, NamedTuple, cast

from .schema import AVRO, MAX_INT32, Schema, Version, is_positive_int32, schema_of

type Fields = dict[str, Any]
type SettingKind = Literal["CONFIG", "MODE"]

CONTRACT_FIELDS: Final = ("metadata", "ruleSet")
_ID: Final = re.compile(rb'"id"\s*:\s*(\d{1,10})\b')


class VersionRemoved(NamedTuple):
    """The hard deletion of a version."""

    subject: str
    number: int


class SubjectDeleted(NamedTuple):
    """The soft deletion of all versions up to this one."""

    subject: str
    last_number: int


class SubjectCleared(NamedTuple):
    """The hard deletion of all soft-deleted versions; None stands for all subjects."""

    subject: str | None


class Setting(NamedTuple):
    """The config or the mode of a subject, or of all for None. Empty `fields` remove it."""

    kind: SettingKind
    subject: str | None
    fields: Fields


class IdRetired(NamedTuple):
    """The schema that an id stood for until its hard deletion; compaction keeps this record."""

    id: int
    guid: str


class WriteEnded(NamedTuple):
    """The last record of each write; by the random `token`, its writer knows it."""

    max_id: int
    token: str


type Change = (
    Version | VersionRemoved | SubjectDeleted | SubjectCleared | Setting | IdRetired | WriteEnded
)


def encode(change: Change) -> tuple[bytes, bytes | None]:
    """Return the key and the value of a record."""
    key, value = _fields(change)
    return _dump(key), _dump(value) if value else None


def decode(key: bytes | None, value: bytes | None) -> Change | None:
    """Return the change in a record, or None if it has none; ValueError if it is unknown."""
    fields = {} if value is None else _load(value)
    match _load(key or b""), fields:
        case {"keytype": "SCHEMA", "subject": str(subject), "version": int(number)}, _:
            if subject.startswith(":."):
                raise ValueError("contexts are not supported")
            if value is None:
                return VersionRemoved(subject, number)
            return _version(subject, number, fields)
        case {"keytype": "CONFIG" | "MODE" as kind} as named, _:
            settings = {name: each for name, each in fields.items() if each is not None}
            settings.pop("subject", None)
            return Setting(kind, _subject(named), settings)
        case {"keytype": "DELETE_SUBJECT", "subject": str(subject)}, {"version": int(number)}:
            return SubjectDeleted(subject, number)
        case {"keytype": "CLEAR_SUBJECT"} as named, _ if value is not None:
            return SubjectCleared(_subject(named))
        case {"keytype": "NOOP", "retired": int(schema_id)}, {"guid": str(guid)}:
            return IdRetired(schema_id, guid)
        case {"keytype": "NOOP"}, {"maxId": int(max_id), "write": str(token)}:
            return WriteEnded(max_id, token)
        case {"keytype": kind}, _ if kind == "NOOP" or value is None:
            return None
        case _:
            raise ValueError("its type is unknown, or a field is missing")


def ids_in(value: bytes | None) -> list[int]:
    """Return all that looks like the id of a schema in a record that cannot be decoded."""
    return [number for number in map(int, _ID.findall(value or b"")) if number <= MAX_INT32]


def schema_fields(schema: Schema) -> Fields:
    """Return a schema as it is in records and responses."""
    references = [each._asdict() for each in schema.references]
    return {
        "schemaType": schema.type,
        **({"references": references} if references else {}),
        **json.loads(schema.contract or "{}"),
        "schema": schema.text,
    }


def version_fields(version: Version) -> Fields:
    """Return a version as it is in records and responses."""
    subject, number, schema_id, guid, schema, is_deleted = version
    names = {"subject": subject, "version": number, "id": schema_id, "guid": guid}
    return names | schema_fields(schema) | {"deleted": is_deleted}


def _fields(change: Change) -> tuple[Fields, Fields | None]:
    match change:
        case Version(subject, number):
            value = version_fields(change)
            if value["schemaType"] == AVRO:
                del value["schemaType"]
            return _schema_key(subject, number), value
        case VersionRemoved(subject, number):
            return _schema_key(subject, number), None
        case SubjectDeleted(subject, number):
            return _key("DELETE_SUBJECT", subject), {"subject": subject, "version": number}
        case SubjectCleared(subject):
            return _key("CLEAR_SUBJECT", subject), {"subject": subject}
        case Setting(kind, subject, fields):
            return _key(kind, subject), fields and {"subject": subject, **fields}
        case IdRetired(schema_id, guid):
            return {"magic": 0, "keytype": "NOOP", "retired": schema_id}, {"guid": guid}
        case WriteEnded(max_id, token):
            # In the usual order, this would be the key under which Confluent writes tombstones.
            return {"magic": 0, "keytype": "NOOP"}, {"maxId": max_id, "write": token}


def _key(kind: str, subject: str | None) -> Fields:
    return {"keytype": kind, "subject": subject, "magic": 0}


def _schema_key(subject: str, number: int) -> Fields:
    return {"keytype": "SCHEMA", "subject": subject, "version": number, "magic": 1}


def _version(subject: str, number: int, fields: Fields) -> Version:
    if not is_positive_int32(fields.get("id")) or not is_positive_int32(number):
        raise ValueError("its id or its version is invalid")
    schema = schema_of(fields)
    if contract := {name: fields[name] for name in CONTRACT_FIELDS if fields.get(name)}:
        schema = schema._replace(contract=json.dumps(contract))
    guid = str(fields.get("guid") or schema.guid())
    return Version(subject, number, fields["id"], guid, schema, fields.get("deleted") is True)


def _subject(key: Fields) -> str | None:
    return None if key.get("subject") is None else str(key["subject"])


def _load(data: bytes) -> Fields:
    try:
        fields: object = json.loads(data)
    except ValueError, RecursionError:
        fields = None
    if not isinstance(fields, dict):
        raise ValueError("its key or its value is not a JSON object")
    return cast(Fields, fields)


def _dump(fields: Fields) -> bytes:
    text = json.dumps(fields, ensure_ascii=False, separators=(",", ":"))
    return text.encode(errors="backslashreplace")  # For a lone surrogate, that is JSON's escape.

"""Protobuf schemas, as text or as a descriptor in Base64, and the rules for their changes.

Fields are compared by their numbers, as on the wire. These changes are refused; they are those of
Protobuf's guide "Updating A Message Type", and Confluent's for names:

    the package changes, or the reader lacks a message of the writer
    a field gets a type with another encoding, or a message or an enum with another name
    a field of numbers becomes repeated or stops being so
    only one side requires a field
    the reader lacks a field of a oneof, or has fields in one oneof that the writer can set together
"""

import json
from base64 import b64decode, b64encode
from collections.abc import Iterator
from copy import deepcopy
from functools import lru_cache
from typing import Any, Final

from google.protobuf.descriptor_pb2 import FieldDescriptorProto as Field
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message import DecodeError

from ...protocol.records import encode_varint
from . import protobuf_maps, protobuf_values
from .parsed import Dependencies, Encode
from .protobuf_options import VERBATIM_FILE
from .protobuf_text import file_text, is_in_oneof
from .protoc import FILE_NAME, compile_file, is_built_in, with_built_in

ENCODINGS: Final = (
    {Field.TYPE_INT32, Field.TYPE_UINT32, Field.TYPE_INT64, Field.TYPE_UINT64}
    | {Field.TYPE_BOOL, Field.TYPE_ENUM},
    {Field.TYPE_SINT32, Field.TYPE_SINT64},
    {Field.TYPE_FIXED32, Field.TYPE_SFIXED32},
    {Field.TYPE_FIXED64, Field.TYPE_SFIXED64},
    {Field.TYPE_STRING, Field.TYPE_BYTES},
)
"""The types that can replace each other."""
UNPACKED: Final = (Field.TYPE_STRING, Field.TYPE_BYTES, Field.TYPE_MESSAGE, Field.TYPE_GROUP)
CACHED_FILES: Final = 1024


class ParsedSchema:
    """A Protobuf schema; see `Parsed`."""

    def __init__(self, text: str, dependencies: Dependencies) -> None:
        imports: list[FileDescriptorProto] = []
        for name, used in dependencies:
            if not is_built_in(name):
                imports.append(_descriptor(used, imports))
                imports[-1].name = name
                protobuf_maps.adopt_written_entries(imports[-1])
        self._is_descriptor = _from_base64(text) is not None
        self._load(_descriptor(text, imports), imports)
        # Old stored schemas have exactly this form, wherever the writer had its entries.
        has_old_form = text == self._text(self._file, keeps_indexes=False)
        if self._is_descriptor:  # A client can send any, and only text that compiles may be stored.
            self._file = _descriptor(self._text(self._file), imports)
        if not has_old_form:
            protobuf_maps.move_entries_last(self._file)
        protobuf_maps.adopt_written_entries(self._file)
        self._load(self._file, imports)
        self._is_ambiguous = has_old_form and text != self._text(self._file)
        self._declaring = _declaring_file(self._file, imports)

    def _load(self, file: FileDescriptorProto, imports: list[FileDescriptorProto]) -> None:
        self._file, self._pool = file, DescriptorPool()
        file.name = FILE_NAME
        names = {f"{file.package}.{each.name}" for each in file.message_type}
        options = [] if "google.protobuf.FileOptions" in names else [VERBATIM_FILE]
        try:
            for each in with_built_in([*imports, file, *options]):
                self._pool.Add(each)
            self._descriptor: Any = self._pool.FindFileByName(FILE_NAME)
        except (TypeError, KeyError) as error:
            raise ValueError(str(error)) from error

    def check_new(self) -> None:
        """Do nothing: the compiler has the same rules for all schemas."""

    def text(self, *, normalize: bool) -> str:
        """Return the canonical text; `normalize` sorts imports, fields and values."""
        return self._text(self._file, normalize=normalize)

    def as_normalized_by_writer(self) -> str:
        """Return the text for a serializer with `normalize.schemas`.

        Java's, which sends text, then skips the entries of maps when it counts messages.
        """
        file = deepcopy(self._file)
        if not self._is_descriptor:
            protobuf_maps.move_entries_last(file)
        return self._text(file, normalize=True)

    def meaning(self, *, normalize: bool) -> str:
        """Return a text without the places of entries, and with oneofs last, as Java prints it."""
        file = deepcopy(self._file)
        for _, message in protobuf_maps.messages(file):
            if message.oneof_decl:
                message.field.sort(key=is_in_oneof)
        return self._text(file, normalize=normalize, keeps_indexes=False)

    def indexes(self) -> str | None:
        """Return all messages with their indexes; None if the writer's indexes are not known."""
        return None if self._is_ambiguous else str(dict(_paths(self._file.message_type)))

    def _text(
        self, file: FileDescriptorProto, *, normalize: bool = False, keeps_indexes: bool = True
    ) -> str:
        try:
            return file_text(file, self._pool, normalize=normalize, keeps_indexes=keeps_indexes)
        except (DecodeError, LookupError) as error:
            raise ValueError(f"the descriptor has an invalid option: {error}") from error

    def serialized(self) -> str:
        """Return the descriptor in Base64, for `format=serialized`."""
        return b64encode(self._file.SerializeToString()).decode()

    def problems(self, writer: ParsedSchema) -> list[str]:
        """Return why this schema cannot read all messages of the other one."""
        ours, theirs = self._descriptor, writer._descriptor
        if ours.package != theirs.package:
            return [f"the package is '{ours.package}', but '{theirs.package}' for the writer"]
        return list(_compare_all(ours.message_types_by_name, theirs.message_types_by_name, set()))

    def decode(self, payload: bytes) -> str:
        """Return a message in Protobuf's JSON mapping, with the field names of the schema."""
        try:
            return self._decode(*_split_indexes(payload))
        except ValueError:
            return self._decode([0], payload)  # kafkajs writes no indexes.

    def encoder(self, message: str | None = None) -> Encode:
        """Return a function that writes a message, by default the first; raises ValueError."""
        paths = dict(_paths(self._declaring.message_type))
        if not paths:
            raise ValueError("it has no message")
        name = (message or next(iter(paths))).lstrip(".")
        name = name if name in paths else name.removeprefix(f"{self._declaring.package}.")
        if name not in paths:
            raise ValueError(f"it has no message {message!r}, only {', '.join(paths):.500}")
        kind, indexes = self._message(name), _join_indexes(paths[name])
        return lambda value: indexes + protobuf_values.encode(kind, value)

    def _decode(self, indexes: list[int], data: bytes) -> str:
        nested, names = self._declaring.message_type, list[str]()
        try:
            for index in indexes:
                message = protobuf_maps.message_at(nested, index)
                nested, names = message.nested_type, [*names, message.name]
        except IndexError:
            raise ValueError(f"no message has the indexes {indexes}") from None
        fields = protobuf_values.decode(self._message(".".join(names)), data)
        return json.dumps(fields, ensure_ascii=False)

    def _message(self, name: str) -> Any:
        return self._pool.FindMessageTypeByName(f"{self._declaring.package}.{name}".lstrip("."))


def _declaring_file(
    file: FileDescriptorProto, imports: list[FileDescriptorProto]
) -> FileDescriptorProto:
    """Return the file in which indexes count. One with only a public import stands for that."""
    if file.message_type or len(file.public_dependency) != 1:
        return file
    name = file.dependency[file.public_dependency[0]]
    return next((each for each in with_built_in(imports, [name]) if each.name == name), file)


def _paths(messages: Any) -> Iterator[tuple[str, list[int]]]:
    """Yield the name and the indexes of each message that a record can have."""
    for index, message in enumerate(messages):
        if not message.options.map_entry:
            yield message.name, [index]
            for name, indexes in _paths(message.nested_type):
                yield f"{message.name}.{name}", [index, *indexes]


def _from_base64(text: str) -> FileDescriptorProto | None:
    """Return None for the text of a .proto file, which has other characters."""
    try:
        return FileDescriptorProto.FromString(b64decode(text.strip(), validate=True))
    except ValueError, DecodeError:
        return None


def _descriptor(text: str, imports: list[FileDescriptorProto]) -> FileDescriptorProto:
    """Return a new descriptor from Base64, or from text."""
    if (file := _from_base64(text)) is not None:
        return file
    used = tuple(each.SerializeToString() for each in imports)
    return FileDescriptorProto.FromString(_compile(text, used))


@lru_cache(CACHED_FILES)
def _compile(text: str, imports: tuple[bytes, ...]) -> bytes:
    return compile_file(text, map(FileDescriptorProto.FromString, imports)).SerializeToString()


def _join_indexes(indexes: list[int]) -> bytes:
    return b"\0" if indexes == [0] else b"".join(map(encode_varint, [len(indexes), *indexes]))


def _split_indexes(payload: bytes) -> tuple[list[int], bytes]:
    """Return the path to the message in its file, and the rest: a count and indexes, in zigzag."""
    numbers: list[int] = []
    number = shift = 0
    for position, byte in enumerate(payload[:100], 1):
        number, shift = number | (byte & 0x7F) << shift, shift + 7
        if byte < 0x80:
            numbers.append(number >> 1)
            number = shift = 0
            if len(numbers) > numbers[0]:
                return numbers[1:] or [0], payload[position:]
    raise ValueError("the indexes of the message are incomplete")


def _compare_all(ours: Any, theirs: Any, seen: set[tuple[str, str]]) -> Iterator[str]:
    """Compare the messages of a file or a message, which are given by name."""
    for name, written in theirs.items():
        if written.GetOptions().map_entry:
            continue
        if name not in ours:
            yield f"message {_name(written)}: the reader lacks it"
            continue
        yield from _compare(ours[name], written, seen)
        yield from _compare_all(ours[name].nested_types_by_name, written.nested_types_by_name, seen)


def _compare(reader: Any, writer: Any, seen: set[tuple[str, str]]) -> Iterator[str]:
    if (reader.full_name, writer.full_name) in seen:
        return
    seen.add((reader.full_name, writer.full_name))
    ours, theirs = reader.fields_by_number, writer.fields_by_number
    for number in sorted({*ours, *theirs}):
        one, other = ours.get(number), theirs.get(number)
        field: Any = one or other
        name = f"field {_name(reader)}.{field.name} ({number})"
        if (one is None or other is None) and field.is_required:
            yield f"{name}: it is required, but the {'writer' if one else 'reader'} lacks it"
        elif one is None and _oneof(other) in set(map(_oneof, reader.fields)) - {None}:
            yield f"{name}: the reader's oneof {_oneof(other)} lacks it"
        elif one is not None and other is not None:
            if problem := _field_problem(one, other):
                yield f"{name}: {problem}"
            elif one.message_type is not None:
                yield from _compare(one.message_type, other.message_type, seen)
    for oneof in reader.oneofs:
        written = [theirs[each.number] for each in oneof.fields if each.number in theirs]
        if len({_oneof(each) or each.number for each in written}) > 1:
            names = ", ".join(each.name for each in written)
            yield f"oneof {_name(reader)}.{oneof.name}: the writer can set several of {names}"


def _field_problem(reader: Any, writer: Any) -> str:
    ours, theirs = _type_name(reader), _type_name(writer)
    if reader.type == writer.type:
        is_readable = ours == theirs
    else:
        is_readable = any({reader.type, writer.type} <= each for each in ENCODINGS)
    if not is_readable:
        return f"its type is {ours}, but {theirs} for the writer"
    if reader.is_repeated != writer.is_repeated and reader.type not in UNPACKED:
        return "it is repeated on one side only"
    if reader.is_required and not writer.is_required:
        return "only the reader requires it"
    return ""


def _type_name(field: Any) -> str:
    named = field.message_type or field.enum_type
    if named is None:
        return Field.Type.Name(field.type).removeprefix("TYPE_").lower()
    return "map" if field.message_type and named.GetOptions().map_entry else _name(named)


def _name(kind: Any) -> str:
    """Return the name of a message or an enum without its package."""
    return kind.full_name.removeprefix(f"{kind.file.package}.")


def _oneof(field: Any) -> str | None:
    """Return the name of the field's oneof; that of an optional field of proto3 does not count."""
    oneof = field.containing_oneof
    if oneof is None or (len(oneof.fields) == 1 and oneof.name.endswith(f"_{field.name}")):
        return None
    return oneof.name

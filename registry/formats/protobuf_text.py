"""Writes the descriptor of a file as its text.

Python's serializers register descriptors, and other clients need text. The text is canonical: it
has no comments, and all types have their full names. Messages keep their order, because records
refer to them by position. For that reason, the entry of a map is written out if another message
follows it; see `protobuf_maps`.
"""

from collections.abc import Iterable, Iterator
from typing import Any, Final, cast

from google.protobuf import text_encoding, text_format
from google.protobuf.descriptor_pb2 import (
    DescriptorProto,
    Edition,
    EnumDescriptorProto,
    FileDescriptorProto,
    ServiceDescriptorProto,
)
from google.protobuf.descriptor_pb2 import FieldDescriptorProto as Field
from google.protobuf.message_factory import GetMessageClass

from .protobuf_options import VERBATIM_NUMBER

type Messages = dict[str, DescriptorProto]
"""The messages of one scope in their order, by their full names."""

MAX_FIELD_NUMBER: Final = 2**29 - 1
MAX_ENUM_NUMBER: Final = 2**31 - 1


def file_text(
    file: FileDescriptorProto, pool: Any, *, normalize: bool, keeps_indexes: bool = True
) -> str:
    """Return the text. `pool` has the file, for custom options; `normalize` sorts by number.

    Without `keeps_indexes`, all maps are `map<K, V>`, and all fields precede the nested messages.
    """
    return "".join(f"{line}\n" for line in _Writer(file, pool, normalize, keeps_indexes).file())


class _Writer:
    def __init__(
        self, file: FileDescriptorProto, pool: Any, normalize: bool, keeps_indexes: bool
    ) -> None:
        self._file, self._pool, self._normalize = file, pool, normalize
        self._keeps_indexes = keeps_indexes

    def file(self) -> Iterator[str]:
        file = self._file
        if file.syntax == "editions":
            yield f'edition = "{Edition.Name(file.edition).removeprefix("EDITION_")}";'
        else:
            yield f'syntax = "{file.syntax or "proto2"}";'
        if file.package:
            yield f"package {file.package};"
        imports = [
            f"import {'public ' * (index in file.public_dependency)}{_quoted(name)};"
            for index, name in enumerate(file.dependency)
        ]
        scope = f".{file.package}" if file.package else ""
        messages = {f"{scope}.{each.name}": each for each in file.message_type}
        implied = self._implied(messages, file.extension)
        for section in (
            sorted(imports) if self._normalize else imports,
            self._option_lines(file),
            self._types(file, messages, implied),
            [line for each in file.service for line in self._service(each)],
        ):
            yield from ["", *section] if section else ()

    def _implied(self, messages: Messages, fields: Iterable[Field]) -> Messages:
        """Return the messages that fields declare: groups, and the entries of `map<K, V>`."""
        names = {each.type_name for each in fields if self._is_group(each)}
        for name, message in reversed(messages.items()):
            if message.options.map_entry:
                names.add(name)
            elif self._keeps_indexes:
                break
        return {name: each for name, each in messages.items() if name in names}

    def _messages(self, pending: Messages, implied: Messages, last: str = "") -> Iterator[str]:
        """Take messages out of `pending`, up to the `last`; write those that are not implied."""
        for name in list(pending):
            message = pending.pop(name)
            if name not in implied:
                yield from _block(f"message {message.name}", self._message(name, message))
            if name == last:
                return

    def _types(self, scope: Any, pending: Messages, implied: Messages) -> list[str]:
        """Return the remaining declarations of a file or a message."""
        lines = list(self._messages(pending, implied))
        for enum in scope.enum_type:
            lines += _block(f"enum {enum.name}", self._enum(enum))
        for each in scope.extension:
            lines += _block(f"extend {each.extendee}", self._field(each, implied))
        return lines

    def _message(self, name: str, message: DescriptorProto) -> Iterator[str]:
        nested = {f"{name}.{each.name}": each for each in message.nested_type}
        yield from self._option_lines(message)
        ranges = [(each.start, each.end - 1) for each in message.reserved_range]
        yield from self._reserved(ranges, message.reserved_name, MAX_FIELD_NUMBER)
        for each in message.extension_range:
            numbers = _range(each.start, each.end - 1, MAX_FIELD_NUMBER)
            yield f"extensions {numbers}{_brackets(self._options(each))};"
        fields = self._sorted(message.field)
        oneofs: dict[int, list[Field]] = {}
        for field in filter(is_in_oneof, fields):
            oneofs.setdefault(field.oneof_index, []).append(field)
        implied = self._implied(nested, (*fields, *message.extension))
        for field in fields:
            if self._keeps_indexes and field.type_name in implied and field.type_name in nested:
                yield from self._messages(nested, implied, field.type_name)
            if not is_in_oneof(field):
                yield from self._field(field, implied)
            elif members := oneofs.pop(field.oneof_index, None):
                oneof: Any = message.oneof_decl[int(field.oneof_index)]
                lines = [line for each in members for line in self._field(each, implied)]
                yield from _block(f"oneof {oneof.name}", self._option_lines(oneof) + lines)
        yield from self._types(message, nested, implied)

    def _field(self, field: Field, implied: Messages) -> Iterator[str]:
        options = self._options(field)
        if field.json_name and field.json_name != _json_name(field.name):
            options.insert(0, f"json_name = {_quoted(field.json_name)}")
        if field.HasField("default_value"):
            options.insert(0, f"default = {_default(field)}")
        end, inner = f"= {field.number}{_brackets(options)}", implied.get(field.type_name)
        if inner is not None and inner.options.map_entry:
            yield f"map<{', '.join(map(_type, inner.field))}> {field.name} {end};"
        elif inner is not None and self._is_group(field):
            head = f"{self._label(field)}group {inner.name} {end}"
            yield from _block(head, self._message(field.type_name, inner))
        else:
            yield f"{self._label(field)}{_type(field)} {field.name} {end};"

    def _label(self, field: Field) -> str:
        if field.label == Field.LABEL_REPEATED:
            return "repeated "
        if self._file.syntax in ("", "proto2") and not is_in_oneof(field):
            return "required " if field.label == Field.LABEL_REQUIRED else "optional "
        return "optional " if field.proto3_optional else ""

    def _is_group(self, field: Field) -> bool:
        return field.type == Field.TYPE_GROUP and self._file.syntax != "editions"

    def _enum(self, enum: EnumDescriptorProto) -> Iterator[str]:
        yield from self._option_lines(enum)
        ranges = [(each.start, each.end) for each in enum.reserved_range]
        yield from self._reserved(ranges, enum.reserved_name, MAX_ENUM_NUMBER)
        for each in (*enum.value[:1], *self._sorted(enum.value[1:])):  # The first is the default.
            yield f"{each.name} = {each.number}{_brackets(self._options(each))};"

    def _service(self, service: ServiceDescriptorProto) -> Iterator[str]:
        lines = self._option_lines(service)
        for each in service.method:
            head = (
                f"rpc {each.name} ({'stream ' * each.client_streaming}{each.input_type}) "
                f"returns ({'stream ' * each.server_streaming}{each.output_type})"
            )
            options = self._option_lines(each)
            lines += _block(head, options) if options else [f"{head};"]
        return _block(f"service {service.name}", lines)

    def _reserved(
        self, ranges: list[tuple[int, int]], names: Iterable[str], last: int
    ) -> list[str]:
        numbers = [_range(*each, last) for each in (sorted(ranges) if self._normalize else ranges)]
        quoted = list(names if self._file.syntax == "editions" else map(_quoted, names))
        quoted = sorted(quoted) if self._normalize else quoted
        return [f"reserved {', '.join(each)};" for each in (numbers, quoted) if each]

    def _sorted(self, items: Iterable[Any]) -> list[Any]:
        return sorted(items, key=lambda each: each.number) if self._normalize else list(items)

    def _option_lines(self, owner: Any) -> list[str]:
        return [f"option {each};" for each in self._options(owner)]

    def _options(self, owner: Any) -> list[str]:
        """Return each option as NAME = VALUE."""
        if not owner.HasField("options"):
            return []
        # Only a class from the file's own pool knows its custom options.
        kind = self._pool.FindMessageTypeByName(owner.options.DESCRIPTOR.full_name)
        options: Any = GetMessageClass(kind).FromString(owner.options.SerializeToString())
        found: list[str] = []
        for field, value in sorted(options.ListFields(), key=lambda each: each[0].number):
            name = f"({field.full_name})" if field.is_extension else field.name
            for each in value if field.is_repeated else [value]:
                is_verbatim = field.number == VERBATIM_NUMBER
                found.append(str(each) if is_verbatim else f"{name} = {_option_value(field, each)}")
        return found


def is_in_oneof(field: Field) -> bool:
    """Return whether a field is in a oneof; that of an optional field of proto3 does not count."""
    return field.HasField("oneof_index") and not field.proto3_optional


def _block(head: str, lines: Iterable[str]) -> Iterator[str]:
    yield f"{head} {{"
    yield from (f"  {line}" for line in lines)
    yield "}"


def _brackets(options: list[str]) -> str:
    return f" [{', '.join(options)}]" if options else ""


def _range(first: int, last: int, highest: int) -> str:
    return str(first) if first == last else f"{first} to {'max' if last == highest else last}"


def _type(field: Field) -> str:
    return field.type_name or Field.Type.Name(field.type).removeprefix("TYPE_").lower()


def _default(field: Field) -> str:
    if field.type == Field.TYPE_BYTES:  # It is escaped already.
        return f'"{field.default_value}"'
    return _quoted(field.default_value) if field.type == Field.TYPE_STRING else field.default_value


def _option_value(field: Any, value: Any) -> str:
    if field.message_type is not None:
        return f"{{ {text_format.MessageToString(value, as_one_line=True)} }}"
    if field.enum_type is not None:
        return field.enum_type.values_by_number[value].name
    return _quoted(value) if isinstance(value, str | bytes) else str(value).lower()


def _quoted(text: str | bytes) -> str:
    return f'"{text_encoding.CEscape(cast(bytes, text), as_utf8=isinstance(text, str))}"'


def _json_name(name: str) -> str:
    first, *others = name.split("_")
    return first + "".join(each[:1].upper() + each[1:] for each in others)

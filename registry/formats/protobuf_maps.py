"""The entries of Protobuf's maps, and their places among the nested messages.

A map is a repeated field of a nested message, its entry. A record names its message by position, so
writer and reader must agree on where the entries count:

    the schema is                  an entry counts
    a descriptor                   at its place in `nested_type`
    text that writes it out        where it stands; Java prints generated classes in this way
    text with `map<K, V>`          after all other messages, as in Confluent's Java serializers
    old text in the registry       where its field stands, as in Google's compiler
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Any

from google.protobuf.descriptor_pb2 import DescriptorProto, FileDescriptorProto
from google.protobuf.descriptor_pb2 import FieldDescriptorProto as Field
from google.protobuf.unknown_fields import UnknownFieldSet

from .protobuf_options import MAP_ENTRY, VERBATIM_NUMBER


def messages(file: FileDescriptorProto) -> Iterator[tuple[str, DescriptorProto]]:
    """Yield all messages at any depth, each with its full name after a dot."""

    def walk(scope: str, nested: Sequence[DescriptorProto]) -> Iterator[tuple[str, Any]]:
        for each in nested:
            yield f"{scope}.{each.name}", each
            yield from walk(f"{scope}.{each.name}", each.nested_type)

    return walk(f".{file.package}" if file.package else "", file.message_type)


def move_entries_last(file: FileDescriptorProto) -> None:
    """Put the entries of each message after its other nested messages."""
    for _, message in messages(file):
        if message.nested_type:
            message.nested_type.sort(key=lambda each: each.options.map_entry)


def adopt_written_entries(file: FileDescriptorProto) -> None:
    """Turn the entries that a text has written out into real ones.

    One that `map<K, V>` cannot express stays an ordinary message, which has the same encoding.
    """
    uses = Counter(field.type_name for _, message in messages(file) for field in message.field)
    for name, message in messages(file):
        entries = {f"{name}.{each.name}": each for each in message.nested_type if _is_entry(each)}
        for field in message.field:
            entry = entries.get(field.type_name)
            if entry is None or field.label != Field.LABEL_REPEATED or uses[field.type_name] > 1:
                continue
            words = (each[:1].upper() + each[1:] for each in field.name.split("_"))
            if (proper := f"{''.join(words)}Entry").lower() == entry.name.lower():
                entry.name, field.type_name = proper, f"{name}.{proper}"
                entry.options.Clear()
                entry.options.map_entry = True


def message_at(nested: Sequence[DescriptorProto], index: int) -> DescriptorProto:
    """Return the message that a writer means by an index; raises IndexError.

    No writer means an entry, so an index that leads to one was counted in the other way.
    """
    if not nested[index].options.map_entry:
        return nested[index]
    others = [each for each in nested if not each.options.map_entry]
    return others[index if index < len(others) else index - len(nested)]


def _is_entry(message: DescriptorProto) -> bool:
    unknown: Any = UnknownFieldSet(message.options)
    options = [(each.field_number, each.data) for each in unknown]
    return (
        options == [(VERBATIM_NUMBER, MAP_ENTRY.encode())]
        and [(each.name, each.number) for each in message.field] == [("key", 1), ("value", 2)]
        and all(each.label == Field.LABEL_OPTIONAL for each in message.field)
        and not any(len(UnknownFieldSet(each.options)) for each in message.field)
        and not (message.nested_type or message.enum_type or message.oneof_decl)
    )

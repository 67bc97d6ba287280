"""Takes options through Google's compiler that only Confluent's parser accepts.

Confluent's parser does not resolve options. So its clients send `option map_entry = true`, the
options of confluent/meta.proto without an import, and options without a declaration. Before
the compiler sees such an option, it becomes a string in an extension of ours:

    string name = 1 [(personal) = true];
    string name = 1 [(.minikafka_verbatim.Field) = "(personal) = true"];

The descriptor keeps that string, and `protobuf_text` writes it as the option again.
"""

import re
from collections.abc import Iterator
from typing import Any, Final, NamedTuple

from google.protobuf import descriptor_pb2, text_encoding
from google.protobuf.descriptor_pb2 import FieldDescriptorProto as Field
from google.protobuf.descriptor_pb2 import FileDescriptorProto

MAP_ENTRY: Final = "map_entry = true"
META_FILE: Final = "confluent/meta.proto"
OPTIONS_FILE: Final = "google/protobuf/descriptor.proto"
VERBATIM_NUMBER: Final = 487_654_321
_BLOCKS: Final = {"enum": "Enum", "oneof": "Oneof", "service": "Service", "rpc": "Method"}
VERBATIM_FILE: Final = FileDescriptorProto(
    name="minikafka-verbatim.proto",
    package="minikafka_verbatim",
    dependency=[OPTIONS_FILE],
    extension=[
        Field(
            name=owner,
            number=VERBATIM_NUMBER,
            label=Field.LABEL_REPEATED,
            type=Field.TYPE_STRING,
            extendee=f".google.protobuf.{owner}Options",
        )
        for owner in ("File", "Message", "Field", "EnumValue", "ExtensionRange", *_BLOCKS.values())
    ],
)
_TOKEN: Final = re.compile(
    r"""//[^\n]*|/\*.*?(?:\*/|\Z)|("(?:[^"\\\n]|\\.)*+"?|'(?:[^'\\\n]|\\.)*+'?|[\w.+-]+|\S)""", re.S
)
_EXTENDS_OPTIONS: Final = re.compile(r"\bextend\s+\.?google\.protobuf\.\w+Options\b")
_META: Final = re.compile(r"\.?confluent\.(file|message|field|enum|enum_value)_meta")
_ASSIGNMENT: Final = re.compile(
    r"""(\([\w.]+\)|\w)[\w.()]* = ([\w.+-]+|".*"|'.*'|\{.*\}|\[.*\])""", re.S
)


class _Option(NamedTuple):
    owner: str
    """The kind of declaration that has the option, such as Field."""
    words: list[str]
    start: int
    end: int


def rewritten(text: str, extensions: set[str] | None) -> str:
    """Return a text for the compiler, in which every line keeps its number.

    `extensions` has the names that the imports declare, without their packages. With None, the
    compiler gets no custom option to resolve.
    """
    options, own_extensions = _scan(text)
    declared = set[str]() if extensions is None else extensions | own_extensions
    parts: list[str] = []
    extends_options = own_extensions and _EXTENDS_OPTIONS.search(text)
    imports = {OPTIONS_FILE} if extends_options and OPTIONS_FILE not in text else set[str]()
    position = 0
    for owner, words, start, end in options:
        spelled = _spelled(words)
        if not _ASSIGNMENT.fullmatch(spelled):
            continue
        is_unknown = not _is_declared(owner, words, declared)
        if extensions is not None and _META.fullmatch(words[1]):
            # Without the dot, a package such as io.confluent would hide the declaration.
            option = f"(.{spelled.lstrip('(.')}"
            imports.update([META_FILE] if is_unknown else [])
        elif is_unknown or (owner, spelled) == ("Message", MAP_ENTRY):
            escaped = text_encoding.CEscape(spelled.encode(errors="replace"), as_utf8=False)
            option = f'(.{VERBATIM_FILE.package}.{owner}) = "{escaped}"'
            imports.add(VERBATIM_FILE.name)
        else:
            continue
        parts += text[position:start], " ", option, "\n" * text.count("\n", start, end)
        position = end
    return "".join([*parts, text[position:], *(f'\nimport "{each}";' for each in sorted(imports))])


def extension_names(scope: Any) -> Iterator[str]:
    """Yield the names of the extensions in a file or a message, as `rewritten` takes them."""
    yield from (each.name.lower() for each in scope.extension)
    for each in scope.message_type if isinstance(scope, FileDescriptorProto) else scope.nested_type:
        yield from extension_names(each)


def _is_declared(owner: str, words: list[str], extensions: set[str]) -> bool:
    if words[0] == "(":
        return words[1].rpartition(".")[2].lower() in extensions
    standard = getattr(descriptor_pb2, f"{owner}Options").DESCRIPTOR.fields_by_name
    return words[0].partition(".")[0] in (*standard, "default", "json_name")


def _scan(text: str) -> tuple[list[_Option], set[str]]:
    """Return the options of a file and the names of its extensions; the compiler finds errors."""
    tokens = (each for each in _TOKEN.finditer(text) if each[1])
    options: list[_Option] = []
    extensions: set[str] = set()
    blocks: list[str] = []
    statement: list[str] = []
    for token in tokens:
        word, block = token[0], blocks[-1] if blocks else None
        if word == "option" and not statement:
            options += _options(tokens, "File" if block is None else _BLOCKS.get(block, "Message"))
        elif word == "[":
            owner = "ExtensionRange" if statement[:1] == ["extensions"] else "Field"
            options += _options(tokens, "EnumValue" if block == "enum" else owner)
        elif word in ("{", "}", ";"):
            if word == "{":
                blocks += statement[:1]
            elif word == "}":
                del blocks[-1:]
            statement.clear()
        else:
            if word == "=" and block == "extend" and statement:
                extensions.add(statement[-1].lower())
            statement.append(word)
    return options, extensions


def _options(tokens: Iterator[re.Match[str]], owner: str) -> Iterator[_Option]:
    """Read options up to the end of the statement, or up to the closing bracket.

    Values of messages get a colon after each name and no separators, whatever the text has.
    """
    words: list[str] = []
    opened: list[str] = []
    start = 0
    for token in tokens:
        word, is_in_message = token[0], opened[-1:] == ["{"]
        start = start if words else token.start()
        if not opened and word in (",", ";", "]"):
            yield _Option(owner, words, start, token.start())
            if word != ",":
                return
            words = []
        elif not (is_in_message and word in (",", ";")):
            words += [":", word] if is_in_message and word == "{" and words[-1] != ":" else [word]
            if word in ("{", "["):
                opened.append(word)
            elif word in ("}", "]"):
                del opened[-1:]


def _spelled(words: list[str]) -> str:
    equals = words.index("=") if "=" in words else 0
    value = (each if each in (":", ",") else f" {each}" for each in words[equals:])
    return "".join([*words[:equals], *value])

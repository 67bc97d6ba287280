"""Compiles the text of a .proto file with Google's compiler, and knows the built-in files.

The compiler runs as a process, so that no input can crash or hang the registry. It sees a temporary
directory with one file, and gets all imports as descriptors: no name in a schema becomes a path.
"""

import os
import re
import subprocess
import sys
from collections.abc import Iterable
from functools import cache
from importlib import import_module
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

from google.protobuf.descriptor_pb2 import FileDescriptorProto, FileDescriptorSet

from ...hosting.interpreter import PYTHON_VARIABLES
from ...hosting.system.processes import OUT_OF_TIME
from .parsing import MAX_CPU_S
from .protobuf_options import VERBATIM_FILE, extension_names, rewritten

FILE_NAME: Final = "minikafka-schema.proto"
PROGRAM: Final = f"""
import sys
from grpc_tools._protoc_compiler import run_main
from minikafka.hosting.system.processes import cpu_time_limit
with cpu_time_limit({MAX_CPU_S}):
    sys.exit(run_main([each.encode() for each in sys.argv]))
"""
GOOGLE_FILE: Final = re.compile(r"(google/(?:protobuf|type)/[a-z_]+)\.proto")
CONFLUENT_FILES: Final = {
    "confluent/meta.proto": """
        package confluent; import "google/protobuf/descriptor.proto";
        message Meta {
          string doc = 1; map<string, string> params = 2;
          repeated string tags = 3; repeated Rule rules = 4;
        }
        message Rule { string name = 1; string doc = 2; string expr = 3; string sql = 4; }
        extend google.protobuf.FileOptions { Meta file_meta = 1088; }
        extend google.protobuf.MessageOptions { Meta message_meta = 1088; }
        extend google.protobuf.FieldOptions { Meta field_meta = 1088; }
        extend google.protobuf.EnumOptions { Meta enum_meta = 1088; }
        extend google.protobuf.EnumValueOptions { Meta enum_value_meta = 1088; }""",
    "confluent/type/decimal.proto": """
        package confluent.type;
        message Decimal { bytes value = 1; uint32 precision = 2; int32 scale = 3; }""",
    "confluent/type/variant.proto": """
        package confluent.type; message Variant { bytes metadata = 1; bytes value = 2; }""",
    "confluent/types/decimal.proto": 'import public "confluent/type/decimal.proto";',
}
"""The declarations that Confluent's serializers import without a reference."""
_IMPORT: Final = re.compile(r"""["']((?:google|confluent)/[\w/]+\.proto)["']""")


def compile_file(text: str, imports: Iterable[FileDescriptorProto]) -> FileDescriptorProto:
    """Return the descriptor of a file; raises ValueError with the compiler's messages."""
    files = with_built_in(imports, _IMPORT.findall(text))
    resolving = rewritten(text, {name for each in files for name in extension_names(each)})
    try:
        file = _run_compiler(resolving, files)
    except ValueError:  # An option may have a declaration that it does not fit, or cannot see.
        if (verbatim := rewritten(text, None)) == resolving:
            raise
        file = _run_compiler(verbatim, files)
    if file.dependency[-1:] == [VERBATIM_FILE.name]:
        del file.dependency[-1]
    return file


def _run_compiler(text: str, imports: list[FileDescriptorProto]) -> FileDescriptorProto:
    files = with_built_in([*imports, VERBATIM_FILE], _IMPORT.findall(text))
    with TemporaryDirectory(prefix="minikafka-") as directory:
        Path(directory, FILE_NAME).write_bytes(text.encode(errors="replace"))
        Path(directory, "in").write_bytes(FileDescriptorSet(file=files).SerializeToString())
        options = ["--descriptor_set_in=in", "--descriptor_set_out=out", "--retain_options"]
        command = [sys.executable, "-P", "-c", PROGRAM, "-I.", *options, FILE_NAME]
        done = subprocess.run(
            command,
            cwd=directory,
            env={**os.environ, **PYTHON_VARIABLES},
            stdin=subprocess.DEVNULL,
            capture_output=True,
        )
        if done.returncode == OUT_OF_TIME:
            raise ValueError(f"it cannot be compiled within {MAX_CPU_S:g} s of CPU time")
        if done.returncode:
            lines = (
                done.stderr.decode(errors="replace").replace(f"{FILE_NAME}:", "line ").splitlines()
            )
            raise ValueError(" ".join(each for each in lines if not _is_warning(each)))
        return FileDescriptorSet.FromString(Path(directory, "out").read_bytes()).file[0]


def with_built_in(
    files: Iterable[FileDescriptorProto], names: Iterable[str] = ()
) -> list[FileDescriptorProto]:
    """Add the built-in files that these import or that are named; each follows its imports."""
    given = {each.name: each for each in files}
    found: dict[str, FileDescriptorProto] = {}
    seen: set[str] = set()

    def add(name: str) -> None:
        if name not in seen and (file := _built_in(name) or given.get(name)) is not None:
            seen.add(name)
            for each in file.dependency:
                add(each)
            found[name] = file

    for name in (*given, *names):
        add(name)
    return list(found.values())


def is_built_in(name: str) -> bool:
    """Return whether a schema can import this file without a reference."""
    return _built_in(name) is not None


def _built_in(name: str) -> FileDescriptorProto | None:
    if name in CONFLUENT_FILES:
        return _confluent_file(name)
    if (google := GOOGLE_FILE.fullmatch(name)) is None:
        return None
    try:
        module: Any = import_module(f"{google[1].replace('/', '.')}_pb2")
    except ModuleNotFoundError:
        return None
    return FileDescriptorProto.FromString(module.DESCRIPTOR.serialized_pb)


@cache
def _confluent_file(name: str) -> FileDescriptorProto:
    file = compile_file(f'syntax = "proto3"; {CONFLUENT_FILES[name]}', ())
    file.name = name
    return file


def _is_warning(line: str) -> bool:
    return "warning:" in line.lower() or re.match(r"W\d{4} ", line) is not None

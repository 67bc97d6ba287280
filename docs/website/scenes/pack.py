"""Compiles the Python files of the scenes. `pack.mjs` runs this in Pyodide, during the build.

A browser would spend most of the start on compiling. So both kinds of scene start here once, and
each module that they have imported is replaced by its bytecode, also in the standard library. The
other modules stay as source, which is smaller, unless they are among those of UNUSED.
"""

import marshal
import re
import sys
import zipimport
from functools import cache
from importlib import import_module
from importlib.util import MAGIC_NUMBER
from types import CodeType
from typing import Final
from zipfile import ZipFile

UNCHECKED_HEADER: Final = MAGIC_NUMBER + (1).to_bytes(4, "little") + bytes(8)
"""The header of bytecode that is valid without its source (PEP 552)."""
TRIAL_S: Final = 5
UNUSED: Final = re.compile(
    r"minikafka/(docs|registry|testing|tests)/|encodings/(cp|iso|mac)"
    r"|(_pyrepl|argparse|doctest|mailbox|optparse|pdb|pydoc|tarfile|unittest|wsgiref|xml|xmlrpc)\b"
)
"""Files that no scene imports later, if it has not done so at its start."""


def try_scenes() -> None:
    """Start both kinds of scene, and make the first requests; raises RuntimeError if one fails."""
    # It would compile each module twice, and keep nothing.
    zipimport._compile_source = _compile  # pyright: ignore[reportAttributeAccessIssue]
    import_module(".stand_ins", __package__)
    server = import_module(".server", __package__).Server()
    server.request(1, "POST", "/api/scene/partition")
    server.request(2, "POST", "/api/scene/flow")
    replies = server.advance(TRIAL_S)
    server.request(3, "GET", "/api/cluster")
    server.request(4, "GET", "/api/topics/orders/messages")
    server.request(5, "POST", "/api/flow/second")
    replies += server.advance(1)
    if replies.count('"status": 200') != 5:
        raise RuntimeError(f"the scenes do not start: {replies}")


def compile_archive(source: str, target: str) -> None:
    """Copy a zip file on `sys.path`, with bytecode for the imported modules, and uncompressed."""
    imported = {getattr(module, "__file__", None) for module in list(sys.modules.values())}
    with ZipFile(source) as sources, ZipFile(target, "w") as packed:
        for entry in sources.infolist():
            name, content = entry.filename, sources.read(entry)
            if (path := f"{source}/{name}") in imported:
                name += "c"
                content = UNCHECKED_HEADER + marshal.dumps(_compile(path, content))
            elif UNUSED.match(name):
                continue
            packed.writestr(name, content)


@cache
def _compile(path: str, source: bytes) -> CodeType:
    """Return bytecode; only Pyodide's own modules need their docstrings."""
    return compile(source, path, "exec", dont_inherit=True, optimize=0 if "pyodide/" in path else 2)

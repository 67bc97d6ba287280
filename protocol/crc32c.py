"""CRC-32C (Castagnoli, RFC 3720): the checksum of record batches and of producer snapshots.

The extension module `_crc32c` of the package `crc32c` calculates it in C, with the CPU's own
instruction if there is one.

The package's `__init__` imports importlib.metadata to find its own version, which takes more than
30 ms, a large part of a broker's start. Therefore the extension module is loaded from its file,
without the package. If the file is not found (another layout, a zip file), the package is imported
normally: this is slower, with the same result.

Invariant: memoryviews are not copied.
"""

from collections.abc import Callable
from importlib.machinery import PathFinder
from importlib.util import find_spec, module_from_spec
from typing import Final, cast

from .primitives import Buffer

_POLYNOMIAL: Final = 0x105EC76F1
"""Castagnoli's, with its bits reversed."""


def _load() -> Callable[[Buffer, int], int]:
    """Return the checksum function written in C, if possible without importing its package."""
    package = find_spec("crc32c")
    spec = PathFinder.find_spec("_crc32c", package and package.submodule_search_locations)
    if spec is None or spec.loader is None:
        import crc32c as package_module

        return cast("Callable[[Buffer, int], int]", package_module.crc32c)
    module = module_from_spec(spec)
    spec.loader.exec_module(module)
    return cast("Callable[[Buffer, int], int]", module.crc32c)


native_crc32c = _load()
"""`crc32c` without the cost of a Python call, for loops over many small batches."""


def crc32c(data: Buffer, value: int = 0) -> int:
    """Return the CRC-32C of `data` as an unsigned 32-bit number.

    `value` is the checksum of the bytes before `data`.
    """
    return native_crc32c(data, value)


def completion(data: Buffer, checksum: int) -> bytes:
    """Return the only four bytes after `data` with which the whole has this checksum."""
    difference = crc32c(bytes(4), crc32c(data)) ^ checksum
    for _ in range(32):  # The steps of the CRC, backwards.
        difference = difference << 1 ^ (_POLYNOMIAL if difference >> 31 else 0)
    return difference.to_bytes(4, "little")

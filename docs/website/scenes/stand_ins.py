"""Gives Pyodide the few modules and functions that minikafka needs of a real system.

Import this module first, and only in Pyodide.
"""

import asyncio
import ctypes
import os
import sys
import time
from importlib.machinery import ModuleSpec
from importlib.util import module_from_spec
from types import SimpleNamespace

CASTAGNOLI = 0x82F63B78
ALL_BITS = 0xFFFFFFFF
DESCRIPTORS = 1 << 16


def _remainder(byte: int) -> int:
    for _ in range(8):
        byte = byte >> 1 ^ CASTAGNOLI * (byte & 1)
    return byte


_REMAINDERS = [_remainder(byte) for byte in range(256)]


def _crc32c(data: bytes, value: int = 0) -> int:
    value ^= ALL_BITS
    for byte in bytes(data):
        value = _REMAINDERS[(value ^ byte) & 0xFF] ^ value >> 8
    return value ^ ALL_BITS


def _getrlimit(_resource: int) -> tuple[int, int]:
    return DESCRIPTORS, DESCRIPTORS


def _empty_library(_name: str | None) -> SimpleNamespace:
    return SimpleNamespace()


def _add_module(name: str, **content: object) -> None:
    module = sys.modules[name] = module_from_spec(ModuleSpec(name, None))
    vars(module).update(content)


_add_module("crc32c", crc32c=_crc32c)
_add_module("resource", RLIMIT_NOFILE=0, RLIM_INFINITY=-1, getrlimit=_getrlimit)
time.thread_time = time.process_time
os.__dict__.update(preadv=None)  # Only its name is looked up: the simulated disk has its own.
ctypes.CDLL = _empty_library  # There is no C library that could return memory.
asyncio._set_running_loop(None)  # Pyodide's own loop would keep the simulated one from running.

"""Tells the threads of the operating system from the greenlets that gevent puts in their place."""

import _thread
from types import BuiltinFunctionType


def are_threads_green() -> bool:
    """Return whether a library has replaced Python's threads."""
    return not isinstance(_thread.start_new_thread, BuiltinFunctionType)

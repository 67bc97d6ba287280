"""Warnings about a test that does not check what it seems to check."""

import inspect
import sys
import traceback
import warnings
from collections.abc import Generator
from contextlib import contextmanager

from ..protocol.errors import public


@public
class TestKitWarning(UserWarning):
    """The test passes, but probably without testing what its author intended."""

    __test__ = False  # Pytest would collect a class with this name.


def warn(message: str) -> None:
    """Give a TestKitWarning at the line that has called the test kit."""
    frames = (frame for frame, _ in traceback.walk_stack(inspect.currentframe()))
    modules = (str(frame.f_globals.get("__name__")) for frame in frames)
    depth = next((n for n, name in enumerate(modules) if not name.startswith(f"{__package__}.")), 0)
    warnings.warn(message, TestKitWarning, stacklevel=depth + 1)


@contextmanager
def as_messages() -> Generator[None]:
    """Print the warnings of a block as messages of a command, without their place in the source."""
    with warnings.catch_warnings(record=True, action="always", category=TestKitWarning) as caught:
        yield
    for message in dict.fromkeys(str(each.message) for each in caught):
        print(f"minikafka: warning: {message}", file=sys.stderr)

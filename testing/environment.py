"""The environment variables through which a program under test finds its cluster."""

import contextlib
import os
import tempfile
from collections import Counter
from collections.abc import Generator, Mapping
from typing import Final

from ..client.options.config_file import BOOTSTRAP_VARIABLE, VARIABLE

ADDRESS_VARIABLES: Final = ("KAFKA_BOOTSTRAP_SERVERS", "BOOTSTRAP_SERVERS", BOOTSTRAP_VARIABLE)

_open_blocks: Final = Counter[tuple[str, str]]()
"""For each name and value that `set_variables` has set, how many of its blocks are still open."""


@contextlib.contextmanager
def variables_for(client_config: Mapping[str, str]) -> Generator[None]:
    """In a `with` block, let the variables name the cluster with this config."""
    # Windows could not open a NamedTemporaryFile a second time.
    with tempfile.TemporaryDirectory() as directory:
        with open(os.path.join(directory, "client.properties"), "w", encoding="utf-8") as file:
            file.writelines(f"{name}={value}\n" for name, value in client_config.items())
        inner: dict[str, str] = dict.fromkeys(ADDRESS_VARIABLES, client_config["bootstrap.servers"])
        if os.environ.get(VARIABLE) or "security.protocol" in client_config:
            inner[VARIABLE] = file.name
        with set_variables(inner):
            yield


@contextlib.contextmanager
def set_variables(inner: Mapping[str, str]) -> Generator[None]:
    """In a `with` block, give environment variables these values."""
    outer = {name: os.environ[name] for name in inner if name in os.environ}
    os.environ.update(inner)
    _open_blocks.update(inner.items())
    try:
        yield
    finally:
        _open_blocks.subtract(inner.items())
        for name, value in inner.items():
            _restore(name, value, outer)


def remove_leftovers(before: Mapping[str, str]) -> None:
    """Restore the variables that still have a value from a block that has ended.

    If `monkeypatch` changes a variable inside a block and ends after it, it puts the block's value
    back. `before` is the environment at the start of the test.
    """
    for name, value in [each for each, count in _open_blocks.items() if not count]:
        del _open_blocks[name, value]
        _restore(name, value, before)


def _restore(name: str, value: str, outer: Mapping[str, str]) -> None:
    if os.environ.get(name) != value:
        return  # Another fixture has restored it already, as `monkeypatch` does.
    if name in outer:
        os.environ[name] = outer[name]
    else:
        del os.environ[name]

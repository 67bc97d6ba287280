"""The environment variables through which a program under test finds its cluster."""

import contextlib
import os
import sys
import tempfile
from collections import Counter
from collections.abc import Generator, Iterable, Mapping
from typing import Final

from ..client.options.config_file import BOOTSTRAP_VARIABLE, VARIABLE
from ..hosting.inheritance import pass_on_variables

ADDRESS_VARIABLES: Final = ("KAFKA_BOOTSTRAP_SERVERS", "BOOTSTRAP_SERVERS", BOOTSTRAP_VARIABLE)

_open_blocks: Final = Counter[tuple[str, str]]()
"""For each name and value that `set_variables` has set, how many of its blocks are still open."""


@contextlib.contextmanager
def variables_for(
    client_config: Mapping[str, str], names: Iterable[str] = ADDRESS_VARIABLES
) -> Generator[None]:
    """In a `with` block, let these variables and the client config name this cluster."""
    inner = dict.fromkeys(names, client_config["bootstrap.servers"])
    pass_on_variables([VARIABLE])  # A fork server may have it from an earlier test.
    with contextlib.ExitStack() as stack:
        if os.environ.get(VARIABLE) or "security.protocol" in client_config:
            # Windows could not open a NamedTemporaryFile a second time.
            directory = stack.enter_context(tempfile.TemporaryDirectory())
            inner[VARIABLE] = os.path.join(directory, "client.properties")
            with open(inner[VARIABLE], "w", encoding="utf-8") as file:
                file.writelines(f"{name}={value}\n" for name, value in client_config.items())
        stack.callback(_let_queues_read_again)
        stack.enter_context(set_variables(inner))
        _let_queues_read_again()
        yield


def _let_queues_read_again() -> None:
    """A queue outlives a test, and would keep the address that it has found in an earlier one."""
    if cluster := sys.modules.get("minikafka.tasks.cluster"):
        cluster.forget_variables()


@contextlib.contextmanager
def set_variables(inner: Mapping[str, str]) -> Generator[None]:
    """In a `with` block, give environment variables these values."""
    outer = {name: os.environ[name] for name in inner if name in os.environ}
    os.environ.update(inner)
    pass_on_variables(inner)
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

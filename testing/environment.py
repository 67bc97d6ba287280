"""The environment variables through which a program under test finds its cluster."""

import contextlib
import os
import tempfile
from collections.abc import Generator, Mapping
from typing import Final

from ..client.options.config_file import BOOTSTRAP_VARIABLE, VARIABLE

ADDRESS_VARIABLES: Final = ("KAFKA_BOOTSTRAP_SERVERS", "BOOTSTRAP_SERVERS", BOOTSTRAP_VARIABLE)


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
    try:
        yield
    finally:
        for name, value in inner.items():
            if os.environ.get(name) != value:
                continue  # Another fixture has restored it already, as `monkeypatch` does.
            if name in outer:
                os.environ[name] = outer[name]
            else:
                del os.environ[name]

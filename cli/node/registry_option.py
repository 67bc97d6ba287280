"""The option --registry of the commands that start nodes, which starts a Schema Registry."""

import logging
from collections.abc import Generator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Final

import click

from ..failure import Failure

if TYPE_CHECKING:
    from ...registry.settings import Listener

DEFAULT_ADDRESS: Final = "127.0.0.1:8081"

registry_option: Final = click.option(
    "--registry",
    is_flag=False,
    flag_value=DEFAULT_ADDRESS,
    metavar="[HOST:PORT]",
    help=f"Run a Schema Registry too; default address: {DEFAULT_ADDRESS}.",
)


@contextmanager
def reported() -> Generator[None]:
    """Raise Failure if the registry or the web UI cannot start in the block."""
    from ...hosting.side_server import CannotServe  # Imported on use, for a fast start.

    try:
        yield
    except CannotServe as error:
        raise Failure(str(error)) from error


def listen_for_registry(address: str, option: str, *, is_insecure: bool) -> Listener:
    """Listen on the address of the registry, the value of `option`; raises Failure."""
    from ...registry.settings import Listener

    with reported():
        listener = Listener(address, option, is_insecure=is_insecure)
    if listener.warning:
        logging.getLogger("minikafka.registry").warning("%s", listener.warning)
    return listener

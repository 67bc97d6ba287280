"""Adds to the error of a missing permission the `minikafka acl add` command that grants it.

A response does not say which operation was denied, and the next request would often be denied too.
So the code that knows the purpose, such as a worker or a command, names all that this needs:

    with naming(Remedy(connector, grant("producer", queue="mail"))):
        await send(record)

The innermost remedy is the most precise, so an error keeps the first one that it gets.
"""

from collections.abc import Generator
from contextlib import contextmanager
from typing import Final

from ...hosting.shell_command import shell_command
from ...protocol.acl_command import ACL_ADD, Grant, grant_options
from ...protocol.errors import KafkaError
from ...transport.connector import Connector
from .permissions import is_denial

TO_ALLOW: Final = "; to allow it"
UNKNOWN_USER: Final = "User:NAME"
"""A placeholder: only the broker knows the principal for a certificate or a token."""
SEE_LOG: Final = "run the `minikafka acl add` that the broker has logged"


class Remedy:
    """The grants that the user of a connector needs for some purpose."""

    def __init__(self, connector: Connector, *grants: Grant, case: str = "") -> None:
        """`case`, such as "at the source", tells it from other remedies for the same error."""
        self._principal = connector.principal or UNKNOWN_USER
        self._grants = [each for each in grants if each]
        self._case = f" {case}" if case else ""

    def __str__(self) -> str:
        """Return the end of an error message; it points to the broker's log if it has no grant."""
        options = [grant_options(self._principal, each) for each in self._grants]
        commands = (shell_command(ACL_ADD, options=each) for each in options if each)
        line = " && ".join(commands) if all(options) else ""
        return f"{TO_ALLOW}{self._case}: {line or SEE_LOG}"


def how_to_allow(error: BaseException, *remedies: Remedy) -> str:
    """Return the text to append to an error; "" unless it is a denial without a remedy."""
    return "".join(map(str, remedies)) if is_denial(error) and TO_ALLOW not in str(error) else ""


def add_remedy(error: BaseException, *remedies: Remedy) -> None:
    """Append `how_to_allow` to the message of an error, which keeps its type and traceback."""
    if text := how_to_allow(error, *remedies):
        error.args = (f"{error}{text}",)


@contextmanager
def naming(*remedies: Remedy) -> Generator[None]:
    """Call `add_remedy` for the error of a `with` block."""
    try:
        yield
    except KafkaError as error:
        add_remedy(error, *remedies)
        raise

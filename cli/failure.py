"""Exit statuses, and the exceptions that end a command with one sentence on stderr.

    0    success
    1    failure
    2    wrong usage: an invalid option, value or input file
    3    no broker can be reached
    130  Ctrl-C (128 + SIGINT, as in shells)

Commands raise `Failure`, or click's UsageError for 2; `main` prints the sentence.
"""

from typing import Final

import click

from ..hosting.printable import printable

DONE: Final = 0
FAILED: Final = 1
WRONG_USAGE: Final = 2
CANNOT_CONNECT: Final = 3
INTERRUPTED: Final = 130


class Failure(click.ClickException):
    """The command failed; `message` is one sentence for the user."""

    exit_code = FAILED

    def format_message(self) -> str:
        """Return the message as one printable line: it may quote names that clients chose."""
        return printable(" ".join(self.message.split()))


class NoBroker(Failure):
    """No broker can be reached."""

    exit_code = CANNOT_CONNECT

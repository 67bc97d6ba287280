"""The option --secure of the commands that start nodes; secure.py has what it does."""

import os
from typing import Final

import click

secure_option: Final = click.option(
    "--secure",
    is_flag=True,
    help="Turn on TLS, passwords and ACLs; creates certificates and a first user.",
)


def refuse_to_open(data_dir: str | os.PathLike[str]) -> None:
    """Raise click.UsageError if --secure has been used with this data directory."""
    from ...broker.node.data_dir import SECURITY_DIRECTORY  # Not at the top, as in `serve`.

    if os.path.lexists(path := os.path.join(data_dir, SECURITY_DIRECTORY)):
        raise click.UsageError(
            f"{data_dir} has secured data: add --secure; to start without it, which may open the "
            f"data to everyone, move {path} elsewhere"
        )

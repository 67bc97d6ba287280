"""`minikafka authority`: replaces the authority of `--secure` in two steps, without an outage."""

import os
from collections.abc import Callable
from pathlib import Path
from typing import Any, Final

import click
from click.core import ParameterSource

from ...broker.config.options import ConfigError
from ...broker.node.data_dir import SECURITY_DIRECTORY, data_dir_of
from ..failure import Failure
from .node_options import build_config

FIRST_NODE: Final = Path("minikafka-data/node-1", SECURITY_DIRECTORY)


def authority_options[Command: Callable[..., Any]](command: Command) -> Command:
    """Add the options whose values `find_authority` takes."""
    command = click.option(
        "--config",
        "file",
        metavar="FILE",
        envvar="MINIKAFKA_CONFIG",
        help="File with the data.dir of that node; default: $MINIKAFKA_CONFIG.",
    )(command)
    command = click.option(
        "--data-dir", metavar="DIR", help="Data directory of the node that has the authority."
    )(command)
    return click.option(
        "--authority",
        type=click.Path(file_okay=False, path_type=Path),
        metavar="DIR",
        default=FIRST_NODE,
        help="Directory of the authority; default: the folder `security` in the data directory "
        "that `serve` would use.",
    )(command)


def find_authority(authority: Path, data_dir: str | None, file: str | None) -> Path:
    """Return the directory of the authority; raises click.UsageError."""
    if click.get_current_context().get_parameter_source("authority") is not ParameterSource.DEFAULT:
        return authority
    given = {"data.dir": data_dir} if data_dir else {}
    config = build_config(given, os.environ, file, lambda _: None)
    return Path(data_dir_of(config), SECURITY_DIRECTORY)


@click.group()
def authority() -> None:
    """Replace the authority of a secured cluster.

    \b
    1. Run `authority add`, and give the new ca.pem to all nodes and clients.
    2. Give each node a new certificate, from `certificate --renew`.
    3. Run `authority prune`, and give ca.pem to all nodes and clients again.

    \b
    Example:
      minikafka authority add --authority authority
    """


@authority.command()
@authority_options
def add(authority: Path, data_dir: str | None, file: str | None) -> None:
    """Create a new authority, and trust it beside the old one.

    \b
    Example:
      minikafka authority add --data-dir /var/lib/minikafka
    """
    from ...broker.security.directory import SecurityDirectory  # Not at the top: it loads slowly.

    files = SecurityDirectory(find_authority(authority, data_dir, file))
    try:
        files.add_authority()
    except ConfigError as error:
        raise Failure(str(error)) from error
    click.echo(f"added an authority to {files.authority}; it signs all new certificates")


@authority.command()
@authority_options
def prune(authority: Path, data_dir: str | None, file: str | None) -> None:
    """Stop trusting all authorities but the one that signs.

    \b
    Example:
      minikafka authority prune --data-dir /var/lib/minikafka
    """
    from ...broker.security.directory import SecurityDirectory  # Not at the top, as above.

    files = SecurityDirectory(find_authority(authority, data_dir, file))
    try:
        count = files.prune_authorities()
    except ConfigError as error:
        raise Failure(str(error)) from error
    click.echo(f"old authorities removed from {files.authority}: {count}")

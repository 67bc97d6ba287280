"""`minikafka certificate`: writes the files that a further node needs for `--secure`."""

from pathlib import Path
from typing import Final

import click

from ...broker.config.options import ConfigError
from ...broker.node.data_dir import SECURITY_DIRECTORY
from ..failure import Failure

FIRST_NODE: Final = Path("minikafka-data/node-1", SECURITY_DIRECTORY)


@click.command()
@click.argument("hosts", metavar="HOST...", nargs=-1, required=True)
@click.option(
    "--to",
    "target",
    type=click.Path(file_okay=False, path_type=Path),
    metavar="DIR",
    required=True,
    help="Directory for the files of the node.",
)
@click.option(
    "--authority",
    type=click.Path(file_okay=False, path_type=Path),
    metavar="DIR",
    default=FIRST_NODE,
    show_default=True,
    help="Directory with the authority; created if it has none.",
)
def certificate(hosts: tuple[str, ...], target: Path, authority: Path) -> None:
    """Create the files of a further node of a secured cluster.

    HOST is each name or address under which clients and other nodes reach that node. Copy DIR to
    the folder `security` in its data directory, and start it with --secure. The key of the
    authority stays on this machine.

    \b
    Example:
      minikafka certificate 10.0.0.2 kafka-2.example.com --to node-2/security
    """
    # Not at the top: `minikafka --help` does not need the library for certificates.
    from ...broker.security.certificates import normal_host
    from ...broker.security.directory import SecurityDirectory

    try:
        names = list(map(normal_host, hosts))
    except ValueError as error:
        raise click.BadParameter(str(error)) from error
    source, node = SecurityDirectory(authority), SecurityDirectory(target)
    try:
        if not source.is_complete:
            source.create()
            click.echo(f"created an authority and a first user in {authority}")
        source.equip(node, names)
    except ConfigError as error:
        raise Failure(str(error)) from error
    click.echo(f"{target} has the files of the node at {', '.join(names)}")

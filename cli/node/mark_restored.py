"""`minikafka mark-restored`: writes the marker of broker/node/restore_marker.py."""

import click

from ...broker.node.restore_marker import write_marker
from .stopped_node import data_dir_argument, stored_metadata


@click.command("mark-restored")
@data_dir_argument
def mark_restored(data_dir: str) -> None:
    """Prepare a restored backup for its start.

    Run this for each restored data directory, before you start its node. The cluster then skips the
    leader epochs and schema ids that it may have used since the backup. Otherwise, running
    consumers can hang or miss records, and one id can stand for two schemas.

    The command changes no record, and repeating it does no harm.

    \b
    Examples:
      minikafka mark-restored minikafka-data/node-1
    """
    with stored_metadata(data_dir, "mark") as stored:
        write_marker(stored)
    click.echo(
        f"Node {stored.owner.node_id} is marked as restored. Start the nodes when all are marked, "
        "and then restart all clients."
    )
